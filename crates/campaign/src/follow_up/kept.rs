//! The copies of earlier builds in `results/nightly/builds/`, on which findings are bisected.
//!
//! A build's directory is named after its hash. A file that equals the one in the previous build is a
//! hard link to it, so the libraries of a Kafka take their space once. An image is kept only as its ID.
//! `builds.json` lists the builds, oldest first.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use nix::fcntl::{Flock, FlockArg};
use rig::plan::ClusterPlan;
use rig::process::exit::Failure;
use rig::store::build::Build;
use rig::store::write_json;
use serde::{Deserialize, Serialize};

use super::systems::is_same_system;
use crate::directories::subdirectories;
use crate::findings::Tried;
use crate::migrate::KEPT_BUILDS;
use crate::stored_file;

const DIR: &str = "nightly/builds";
const INDEX_FILE: &str = "builds.json";
/// The name of the executable or the distribution in a build's directory.
pub(super) const ENTRY: &str = "build";
/// The builds of one system that stay even if no finding needs them, as far as the quota allows.
const MAX_UNNEEDED: usize = 30;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Kept {
    /// The value of `--system` in the suite.
    system: String,
    /// The name of that system, without its build.
    kind: String,
    build: Build,
}

impl Kept {
    /// Returns `None` for an image.
    fn dir_name(&self) -> Option<String> {
        let hash = self.build.sha256.as_ref()?;
        Some(hash.chars().filter(char::is_ascii_hexdigit).take(16).collect())
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct KeptBuilds {
    builds: Vec<Kept>,
    #[serde(skip)]
    dir: PathBuf,
}

/// A build that a suite tests now.
pub(crate) struct Current<'a> {
    pub(crate) system: &'a str,
    pub(crate) cluster: &'a ClusterPlan,
    pub(crate) build: &'a Build,
}

impl Current<'_> {
    fn can_be_kept(&self) -> bool {
        self.cluster.build.image().is_some() || !self.build.files_to_copy().is_empty()
    }
}

impl KeptBuilds {
    pub(super) fn read(results: &Path) -> Result<Self, Failure> {
        let dir = results.join(DIR);
        let stored = stored_file::read_or_default(KEPT_BUILDS, &dir.join(INDEX_FILE))?;
        Ok(Self { dir, ..stored })
    }

    /// Returns the name under which a suite has kept builds of `system`.
    pub(super) fn name_of(&self, system: &str) -> Option<&str> {
        self.builds.iter().map(|it| it.system.as_str()).find(|it| is_same_system(it, system))
    }

    /// Keeps `current`, and then removes builds until the rest fit into `quota_bytes`. Those that are
    /// `needed` go last. Blocks the thread.
    pub(crate) fn update(
        results: &Path,
        current: &[Current<'_>],
        needed: &[&Build],
        quota_bytes: u64,
    ) -> Result<Self, Failure> {
        let dir = results.join(DIR);
        let context = || format!("cannot keep the builds in {}", dir.display());
        let lock = || -> anyhow::Result<Flock<File>> {
            fs::create_dir_all(&dir)?;
            let file = File::create(dir.join("lock"))?;
            Ok(Flock::lock(file, FlockArg::LockExclusive).map_err(|it| it.1)?)
        };
        let _lock = lock().with_context(context)?;
        let index = dir.join(INDEX_FILE);
        let stored: Self = stored_file::read_or_default(KEPT_BUILDS, &index)?;
        let update = || -> anyhow::Result<Self> {
            let mut kept = Self { dir: dir.clone(), ..stored };
            current.iter().filter(|it| it.can_be_kept()).try_for_each(|it| kept.add(it))?;
            let needed: Vec<_> =
                needed.iter().copied().chain(current.iter().map(|it| it.build)).collect();
            while let Some(position) =
                next_to_remove(&kept.builds, &needed, kept.bytes() > quota_bytes)
            {
                kept.builds.remove(position);
            }
            write_json(&index, &KEPT_BUILDS.stamp(&kept))?;
            let listed: Vec<_> = kept.builds.iter().filter_map(|it| kept.dir_of(it)).collect();
            subdirectories(&dir)
                .iter()
                .filter(|it| !listed.contains(it))
                .try_for_each(fs::remove_dir_all)?;
            Ok(kept)
        };
        Ok(update().with_context(context)?)
    }

    fn dir_of(&self, kept: &Kept) -> Option<PathBuf> {
        kept.dir_name().map(|name| self.dir.join(name))
    }

    fn add(&mut self, Current { system, cluster, build }: &Current<'_>) -> io::Result<()> {
        let new = Kept {
            system: (*system).to_owned(),
            kind: cluster.system.name().to_owned(),
            build: (*build).clone(),
        };
        let previous = self.builds.iter().rfind(|it| it.system == *system);
        if let Some(dir) = self.dir_of(&new).filter(|dir| !dir.exists()) {
            copy(build, &dir, previous.and_then(|it| self.dir_of(it)).as_deref())?;
        }
        // An unchanged build keeps its first label. One that returns takes its new place in the order.
        if !previous.is_some_and(|it| {
            it.build.is_same(build) && (it.build.label.is_some() || build.label.is_none())
        }) {
            self.builds.retain(|it| it.system != *system || !it.build.is_same(build));
            self.builds.push(new);
        }
        Ok(())
    }

    /// Returns the disk space of the listed builds.
    pub(crate) fn bytes(&self) -> u64 {
        let mut sizes = BTreeMap::new();
        let mut paths: Vec<_> = self.builds.iter().filter_map(|it| self.dir_of(it)).collect();
        while let Some(path) = paths.pop() {
            paths.extend(fs::read_dir(&path).into_iter().flatten().flatten().map(|it| it.path()));
            sizes.extend(
                path.symlink_metadata()
                    .ok()
                    .filter(fs::Metadata::is_file)
                    .map(|it| (it.ino(), it.len())),
            );
        }
        sizes.values().sum()
    }

    /// Returns the value of `--system` that selects the copy of `build`.
    pub(crate) fn system_of(&self, build: &Build) -> Option<String> {
        let kept = self.builds.iter().find(|it| it.build.is_same(build))?;
        let location = match self.dir_of(kept) {
            Some(dir) => dir.join(ENTRY).display().to_string(),
            None => format!("docker://{}", kept.build.image.as_ref()?),
        };
        Some(format!("{}@{location}", kept.kind))
    }

    /// Returns the builds of `system` that were kept before `build`, oldest first.
    pub(crate) fn before(&self, system: &str, build: &Build) -> Vec<Tried> {
        let own = self.builds.iter().filter(|it| it.system == system);
        let earlier = own.take_while(|it| !it.build.is_same(build));
        earlier.map(|it| Tried::new(it.system.clone(), it.build.clone())).collect()
    }

    /// Returns those of `current` that could have been kept, but did not fit.
    pub(crate) fn omitted<'a>(&self, current: &'a [Current<'a>]) -> impl Iterator<Item = &'a str> {
        current
            .iter()
            .filter(|it| it.can_be_kept() && self.system_of(it.build).is_none())
            .map(|it| it.system)
    }
}

/// Returns the position of the build to remove next.
fn next_to_remove(builds: &[Kept], needed: &[&Build], is_over_quota: bool) -> Option<usize> {
    let is_needed = |it: &Kept| needed.iter().any(|build| build.is_same(&it.build));
    let is_old = |position: usize| {
        builds[position..].iter().filter(|it| it.system == builds[position].system).count()
            > MAX_UNNEEDED
    };
    let mut unneeded = (0..builds.len()).filter(|position| !is_needed(&builds[*position]));
    if is_over_quota {
        let has_files = |position: &usize| builds[*position].dir_name().is_some();
        unneeded.chain(0..builds.len()).find(has_files)
    } else {
        unneeded.find(|position| is_old(*position))
    }
}

/// Copies the files of `build` to `dir`, and links those that the build in `previous` has too.
pub(super) fn copy(build: &Build, dir: &Path, previous: Option<&Path>) -> io::Result<()> {
    // Joining an empty path would add a slash.
    let path_in = |dir: &Path, name: &Path| {
        dir.join(ENTRY).components().chain(name.components()).collect::<PathBuf>()
    };
    let draft = dir.with_extension("new");
    // Ignore the error: only a killed night leaves one.
    let _ = fs::remove_dir_all(&draft);
    for (source, name) in build.files_to_copy() {
        let target = path_in(&draft, name);
        target.parent().map_or(Ok(()), fs::create_dir_all)?;
        let twin = previous.map(|dir| path_in(dir, name)).filter(|it| has_same_content(it, source));
        if twin.is_none_or(|twin| fs::hard_link(twin, &target).is_err()) {
            fs::copy(source, &target)?;
        }
    }
    fs::rename(draft, dir)
}

fn has_same_content(one: &Path, other: &Path) -> bool {
    let length = |path: &Path| path.metadata().map(|it| it.len()).ok();
    length(one) == length(other)
        && fs::read(one).is_ok_and(|one| fs::read(other).is_ok_and(|other| one == other))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    struct Fixture(tempfile::TempDir);

    impl Fixture {
        /// Keeps a script of 100 bytes that differs by `number`.
        fn keep(&self, number: usize, needed: &[&Build], quota_bytes: u64) -> (Build, KeptBuilds) {
            let program = self.0.path().join("broker");
            fs::write(&program, format!("{number:0100}")).unwrap();
            fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
            let build = rig::plan::nodes::system::BuildSource::Executable(program);
            let cluster = ClusterPlan { build, ..ClusterPlan::default() };
            let build = Build::installed(&cluster).unwrap();
            let current =
                [Current { system: "highwater@./broker", cluster: &cluster, build: &build }];
            let kept = KeptBuilds::update(self.0.path(), &current, needed, quota_bytes).unwrap();
            (build, kept)
        }
    }

    fn hashes(builds: &[&Build]) -> Vec<Option<String>> {
        builds.iter().map(|it| it.sha256.clone()).collect()
    }

    #[test]
    fn copy_outlasts_its_source_and_a_build_that_returns_moves_to_the_end() {
        let fixture = Fixture(tempfile::tempdir().unwrap());
        let [(first, _), (second, _), _, (last, kept)] =
            [1, 2, 1, 3].map(|it| fixture.keep(it, &[], u64::MAX));
        let before = kept.before("highwater@./broker", &last);
        assert_eq!(
            hashes(&before.iter().map(|it| &it.build).collect::<Vec<_>>()),
            hashes(&[&second, &first])
        );
        let system = kept.system_of(&second).unwrap();
        assert_eq!(
            fs::read_to_string(system.strip_prefix("highwater@").unwrap()).unwrap(),
            format!("{:0100}", 2)
        );
        assert_eq!(kept.bytes(), 300);
    }

    #[test]
    fn quota_removes_the_oldest_build_that_no_finding_needs() {
        let fixture = Fixture(tempfile::tempdir().unwrap());
        let [(first, _), (second, _)] = [1, 2].map(|it| fixture.keep(it, &[], 200));
        let (third, kept) = fixture.keep(3, &[&first], 200);
        assert_eq!(
            [first, second, third].map(|it| kept.system_of(&it).is_some()),
            [true, false, true]
        );
        assert_eq!(subdirectories(&kept.dir).len(), 2);
        assert_eq!(fixture.keep(4, &[], 99).1.bytes(), 0);
    }

    #[test]
    fn index_of_the_first_format_is_read_completely() {
        let stored: serde_json::Value = include_str!("builds-1.json").parse().unwrap();
        let kept: KeptBuilds = KEPT_BUILDS.read(stored.clone()).unwrap();
        assert_eq!(serde_json::json!(kept), stored);
    }
}
