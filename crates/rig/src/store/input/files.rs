//! Resolves command-line arguments to the files that they name.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Read, Seek as _};
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use checkers::Verdict;
use import::Source;

use crate::process::exit::Failure;
use crate::process::quoting::shell_path;
use crate::store::campaign_dir::CampaignDir;
use crate::store::{self, RunDir};

/// A file that can be read repeatedly.
pub(super) struct InputFile {
    pub(super) path: PathBuf,
    name: String,
    /// A temporary copy, if the input is a pipe.
    copy: Option<File>,
    is_discovered: bool,
}

impl InputFile {
    fn new(path: &Path) -> Result<Self, Failure> {
        let is_stdin = path == Path::new("-");
        let name = if is_stdin { "stdin".to_owned() } else { path.display().to_string() };
        let copy = || -> io::Result<File> {
            let mut copy = tempfile::tempfile()?;
            if is_stdin {
                io::copy(&mut io::stdin().lock(), &mut copy)?;
            } else {
                io::copy(&mut File::open(path)?, &mut copy)?;
            }
            Ok(copy)
        };
        let is_pipe = is_stdin || fs::metadata(path).is_ok_and(|file| file.file_type().is_fifo());
        let copy = is_pipe.then(copy).transpose().map_err(|error| bad_data(&name, error))?;
        let path = if is_stdin { name.as_str().into() } else { path.to_owned() };
        Ok(Self { path, name, copy, is_discovered: false })
    }

    fn discovered(path: PathBuf) -> Self {
        Self { name: path.display().to_string(), path, copy: None, is_discovered: true }
    }
}

impl Source for InputFile {
    fn name(&self) -> &str {
        &self.name
    }

    fn open(&self) -> io::Result<Box<dyn Read + '_>> {
        // Opening a pipe would block.
        if self.is_discovered && !self.path.is_file() {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let Some(mut copy) = self.copy.as_ref() else {
            return Ok(Box::new(File::open(&self.path)?));
        };
        copy.rewind()?;
        Ok(Box::new(copy))
    }

    fn is_discovered(&self) -> bool {
        self.is_discovered
    }

    fn size(&self) -> u64 {
        let metadata = self.copy.as_ref().map_or_else(|| self.path.metadata(), File::metadata);
        metadata.map_or(0, |file| file.len())
    }
}

/// Returns the files that `path` names, and the run if it names one.
pub(super) fn resolve(
    path: &Path,
    results: &Path,
) -> Result<(Vec<InputFile>, Option<RunDir>), Failure> {
    let name = path.to_string_lossy();
    let packed = path.with_added_extension("zst");
    if !path.exists() && packed.is_file() {
        return resolve(&packed, results);
    }
    if let Some(campaign) = CampaignDir::find(results, path) {
        let (kind, dir) = (campaign.kind, shell_path(&campaign.path));
        let reason = format!("this is a {kind}, not a run; `highwater runs {dir}` lists its runs");
        return Err(bad_data(&name, reason));
    }
    let is_file = path.exists() && !path.is_dir();
    if path == Path::new("-") || (is_file && store::run_of_file(path).is_none()) {
        if path.ends_with("verdict.json") && store::read_json::<Verdict>(path).is_ok() {
            return Err(bad_data(&name, "this is only a verdict; give its run or its history"));
        }
        if path.extension().is_some_and(|it| it == "html") {
            return Err(bad_data(&name, "this is a report; give its run or its history"));
        }
        return Ok((vec![InputFile::new(path)?], None));
    }
    let run = match store::find(results, &name) {
        Ok(run) => Some(run),
        Err(_) if path.is_dir() => None,
        Err(error) if name == "latest" => return Err(Failure::bad_data(format!("{error:#}"))),
        Err(error) => return Err(Failure::bad_data(format!("no such file, and {error:#}"))),
    };
    let history = run.clone().unwrap_or_else(|| RunDir::open(path.to_owned())).history();
    if history.exists() {
        return Ok((vec![InputFile::new(&history)?], run));
    }
    let mut paths = Vec::new();
    if run.is_none() {
        walk(path, &mut paths).map_err(|error| bad_data(&name, error))?;
        paths.sort();
    }
    if paths.is_empty() {
        let reason = match run {
            Some(run) => format!(
                "the run has no history.jsonl or history.jsonl.zst, which a campaign deletes if the \
                 run passed or exceeds --keep; `highwater show {0}` prints its verdict, and \
                 `highwater test --plan {1}` repeats it",
                shell_path(run.path()),
                shell_path(&run.path().join("test.json"))
            ),
            None => "the directory has no files; expected a run, or the logs of brokers or clients"
                .to_owned(),
        };
        return Err(bad_data(&name, reason));
    }
    Ok((paths.into_iter().map(InputFile::discovered).collect(), run))
}

/// Lists the files under `directory`, except hidden ones.
fn walk(directory: &Path, paths: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().as_encoded_bytes().starts_with(b".") {
            continue;
        }
        if entry.file_type()?.is_dir() {
            walk(&entry.path(), paths)?;
        } else {
            paths.push(entry.path());
        }
    }
    Ok(())
}

pub(super) fn bad_data(name: &str, error: impl Display) -> Failure {
    Failure::bad_data(format!("{name}: {error}"))
}
