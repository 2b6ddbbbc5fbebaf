//! The coverage files of one build.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, ensure};
use cluster::kafka::{COVERAGE_DIR, CoverageAgent};
use tracing::{info, warn};

use super::methods::{Executed, Methods};
use super::probes::Probes;

const PROBES_FILE: &str = "jacoco.exec";
const METHODS_FILE: &str = "methods.tsv.zst";
/// Suffices for `JOB/rerun/NAME/TIMESTAMP/NODE`.
const MAX_DEPTH: usize = 4;

/// The directory with the execution data of all runs on a build, and its analysis.
#[derive(Clone, Debug)]
pub struct CoverageFiles(PathBuf);

impl CoverageFiles {
    /// Returns the files of the run or the hunt in `dir`.
    pub fn of(dir: &Path) -> Self {
        Self(dir.join("executed"))
    }

    /// Returns the files of one of a night's builds, which the flags `software` select.
    pub(crate) fn of_build(night: &Path, software: &str) -> Self {
        Self(Self::of(night).0.join(crate::findings::digest(software)))
    }

    /// Adds what the nodes of the runs in `dir` have recorded. A failure only lowers the coverage.
    pub fn add(&self, dir: &Path) {
        let (stored, mut probes) = (self.0.join(PROBES_FILE), Probes::default());
        let recorded = recorded_in(dir, MAX_DEPTH);
        if recorded.is_empty() {
            return;
        }
        for file in recorded.iter().chain(stored.exists().then_some(&stored)) {
            if fs::read(file).ok().and_then(|it| probes.add(&it)).is_none() {
                warn!("cannot read the coverage in {}", file.display());
            }
        }
        if !probes.is_empty()
            && let Err(error) = self.write(PROBES_FILE, &probes.to_file())
        {
            warn!("{error:#}");
        }
    }

    /// Like [`Self::analyze`], and sums up the result.
    pub fn executed(&self, jars: &[PathBuf]) -> Result<Executed> {
        Ok(self.analyze(jars)?.executed(None))
    }

    pub(crate) fn has_probes(&self) -> bool {
        self.0.join(PROBES_FILE).exists()
    }

    /// Maps the execution data to the methods in `jars`, and stores those. Blocks the thread.
    pub(crate) fn analyze(&self, jars: &[PathBuf]) -> Result<Methods> {
        let probes = self.0.join(PROBES_FILE);
        ensure!(self.has_probes(), "no run with a verdict has recorded any");
        ensure!(!jars.is_empty(), "the jars are in an image; {} has the data", probes.display());
        let agent = CoverageAgent::resolve(&mut |text| info!("{text}"))?;
        let text = agent.analyze(&probes, jars).map_err(|error| anyhow!(error))?;
        let methods =
            Methods::parse(&text).map_err(|error| anyhow!("JaCoCo's analysis: {error}"))?;
        self.store(&methods)?;
        Ok(methods)
    }

    pub(crate) fn store(&self, methods: &Methods) -> Result<()> {
        self.write(METHODS_FILE, &zstd::encode_all(methods.to_string().as_bytes(), 0)?)
    }

    /// Returns the stored analysis, if there is one.
    pub(crate) fn methods(&self) -> Result<Option<Methods>> {
        let path = self.0.join(METHODS_FILE);
        let read = || match fs::File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            file => {
                let text = String::from_utf8(zstd::decode_all(file?)?)?;
                Methods::parse(&text).map(Some).map_err(|error| anyhow!(error))
            }
        };
        read().with_context(|| format!("cannot read {}", path.display()))
    }

    /// Replaces a file atomically, because a killed night resumes with it.
    fn write(&self, name: &str, bytes: &[u8]) -> Result<()> {
        let (path, temporary) = (self.0.join(name), self.0.join("new"));
        fs::create_dir_all(&self.0)
            .and_then(|()| fs::write(&temporary, bytes))
            .and_then(|()| fs::rename(&temporary, &path))
            .with_context(|| format!("cannot write {}", path.display()))
    }
}

/// Lists the execution data of the nodes below `dir`. Links such as `latest` would repeat it.
fn recorded_in(dir: &Path, depth: usize) -> Vec<PathBuf> {
    let entries = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten();
    let own = entries(&dir.join(COVERAGE_DIR)).map(|it| it.path());
    let own: Vec<_> = own.filter(|it| it.extension().is_some_and(|it| it == "exec")).collect();
    if !own.is_empty() || depth == 0 {
        return own;
    }
    let dirs = entries(dir).filter(|it| it.file_type().is_ok_and(|it| it.is_dir()));
    dirs.flat_map(|it| recorded_in(&it.path(), depth - 1)).collect()
}
