//! The store of runs: `results/<name>/<UTC timestamp>/`.
//!
//! | file | contents | written |
//! |---|---|---|
//! | `test.json` | plan, versions and configs | before startup, and again once configs are known |
//! | `cleanup.json` | what to remove from an existing cluster | before creating it; deleted after removing it |
//! | `history.jsonl` | all events | during the run; a valid one then replaces it with `history.jsonl.zst` |
//! | `nemesis.log` | nemesis events as text | during the run |
//! | `driver.log` | the rig's log | during the run |
//! | `n1/`, `n2/`, … | node configs and logs, and data until it is removed | during the run |
//! | `file-calls.json` | the nodes' file system calls, if traced | after the faults |
//! | `verdict.json` | checker results | last |

pub mod build;
pub(crate) mod build_hashes;
pub mod campaign_dir;
pub mod input;

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use checkers::GapOrigin;
use checkers::Verdict;
use chrono::{DateTime, SecondsFormat, Utc};
use cluster::security::is_secret;
use cluster::{CallSeen, NodeName};
use history::format::Format;
use nix::unistd::{AccessFlags, access};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Map, Value};
use tempfile::Builder;

use crate::migrate::{TEST_FILE, first_format};
use crate::plan::Plan;
use crate::process::exit::Failure;
use crate::store::build::Build;

const FILE_CALLS: Format = first_format("file-calls.json");

/// The contents of `test.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TestFile {
    pub plan: Plan,
    /// Start time in UTC, in RFC 3339 format.
    pub started_at: String,
    /// Software versions by component name.
    pub versions: BTreeMap<String, String>,
    /// The software under test. `None` if it is unknown, as that of an existing cluster is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<Build>,
    /// The configs that the rig set, by node and name.
    pub settings: Value,
    /// The effective configs that the nodes reported after startup, including defaults.
    #[serde(serialize_with = "without_secrets")]
    pub effective_settings: Value,
    /// Cluster startup time.
    pub(crate) ready_ms: Option<u64>,
    /// Set if the nodes were created, but the cluster did not become ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub startup_failure: Option<GapOrigin>,
}

/// Omits the credentials among each node's configs. Only some systems withhold them.
fn without_secrets<S: Serializer>(nodes: &Value, serializer: S) -> Result<S::Ok, S::Error> {
    let mut nodes = nodes.clone();
    let configs = nodes.as_object_mut().into_iter().flat_map(Map::values_mut);
    for configs in configs.filter_map(Value::as_object_mut) {
        configs.retain(|name, _| !is_secret(name));
    }
    nodes.serialize(serializer)
}

impl TestFile {
    /// Creates the metadata of a run that starts now.
    pub fn begin(plan: Plan, versions: BTreeMap<String, String>) -> Self {
        Self {
            plan,
            started_at: now_text(),
            versions,
            build: None,
            settings: Value::Null,
            effective_settings: Value::Null,
            ready_ms: None,
            startup_failure: None,
        }
    }
}

/// The file system calls that each node made, by kind of file.
pub(crate) type FileCallsSeen = BTreeMap<NodeName, Vec<CallSeen>>;

/// The directory of one run.
#[derive(Clone, Debug)]
pub struct RunDir(PathBuf);

/// Creates `results` if necessary, and returns a usage failure unless it is writable.
///
/// Call this before checking host prerequisites, so that a bad flag gives the same error on every
/// host.
pub fn can_store_in(results: &Path) -> Result<(), Failure> {
    let writable =
        || access(results, AccessFlags::W_OK | AccessFlags::X_OK).map_err(io::Error::from);
    fs::create_dir_all(results).and_then(|()| writable()).map_err(|error| {
        Failure::usage(format!("--results: cannot write to {}: {error}", results.display()))
    })
}

/// Creates a directory in `parent` that is named after `time`, or after the next free millisecond
/// if a concurrent run took that name. Returns its absolute path.
fn create_timestamped(parent: &Path, mut time: DateTime<Utc>) -> io::Result<PathBuf> {
    fs::create_dir_all(parent)?;
    loop {
        let dir = parent.join(time.format("%Y%m%dT%H%M%S%.3fZ").to_string());
        match fs::create_dir(&dir) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                time += chrono::Duration::milliseconds(1);
            }
            created => return created.and_then(|()| dir.canonicalize()),
        }
    }
}

impl RunDir {
    /// Creates a run directory and points both `NAME/latest` and the top-level `latest` at it.
    pub fn create(results: &Path, name: &str) -> Result<Self, Failure> {
        let dir = Self::create_beside(results, name)?;
        let stamp = dir.0.file_name().unwrap_or_default();
        // The symlink is optional, so tolerate file systems that do not support it.
        let _ = point_latest(&results.join("latest"), &Path::new(name).join(stamp));
        Ok(dir)
    }

    /// Creates the directory of a campaign and points only `NAME/latest` at it. The top-level
    /// `latest` keeps pointing at the most recent single run.
    pub fn create_beside(results: &Path, name: &str) -> Result<Self, Failure> {
        let parent = results.join(name);
        let dir = create_timestamped(&parent, Utc::now()).map_err(|error| {
            let parent = parent.display();
            Failure::usage(format!(
                "--results: cannot create the run directory in {parent}: {error}"
            ))
        })?;
        let _ = point_latest(&parent.join("latest"), dir.file_name().unwrap_or_default().as_ref());
        Ok(Self(dir))
    }

    /// Deletes a run that was rejected before it started, and points the `latest` links at the
    /// newest remaining runs.
    pub fn discard(&self, results: &Path) {
        let _ = fs::remove_dir_all(&self.0);
        let Some(name) = self.0.parent().and_then(Path::file_name) else { return };
        let parent = results.join(name);
        let mut own = subdirectories(&parent).unwrap_or_default();
        own.sort();
        let own = own.pop().and_then(|run| Some(PathBuf::from(run.file_name()?)));
        let all = list(results).unwrap_or_default().pop();
        let all = all.and_then(|run| Some(run.0.strip_prefix(results).ok()?.to_owned()));
        for (link, newest) in [(parent.join("latest"), own), (results.join("latest"), all)] {
            let _ = match newest {
                Some(newest) => point_latest(&link, &newest),
                None if link.is_symlink() => fs::remove_file(&link),
                None => Ok(()),
            };
        }
        // Remove the parent directory if it is empty. This fails harmlessly if it holds other runs.
        let _ = fs::remove_dir(&parent);
    }

    /// Wraps an existing run directory.
    pub fn open(dir: PathBuf) -> Self {
        Self(dir)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the path of the history, or of its compressed form if only that exists.
    pub fn history(&self) -> PathBuf {
        let plain = self.0.join("history.jsonl");
        let packed = self.0.join("history.jsonl.zst");
        if !plain.exists() && packed.exists() { packed } else { plain }
    }

    /// Writes `test.json`.
    pub fn write_test(&self, test: &TestFile) -> Result<()> {
        write_json(&self.0.join("test.json"), &TEST_FILE.stamp(test))
    }

    /// Reads `test.json`.
    pub fn read_test(&self) -> Result<TestFile> {
        read_stored(TEST_FILE, &self.0.join("test.json"))
    }

    /// Writes `file-calls.json`.
    pub(crate) fn write_file_calls(&self, seen: &FileCallsSeen) -> Result<()> {
        write_json(&self.0.join("file-calls.json"), &FILE_CALLS.stamp(seen))
    }

    /// Reads `file-calls.json`. Returns an empty map if no calls were traced.
    pub fn read_file_calls(&self) -> Result<FileCallsSeen> {
        let path = self.0.join("file-calls.json");
        if path.exists() { read_stored(FILE_CALLS, &path) } else { Ok(FileCallsSeen::new()) }
    }

    /// Writes `verdict.json`.
    pub fn write_verdict(&self, verdict: &Verdict) -> Result<()> {
        write_json(&self.0.join("verdict.json"), verdict)
    }

    /// Reads `verdict.json`. Returns `None` if the run has no verdict.
    pub fn read_verdict(&self) -> Result<Option<Verdict>> {
        let path = self.0.join("verdict.json");
        if path.exists() { read_json(&path).map(Some) } else { Ok(None) }
    }

    /// Removes the files that the next run in this directory must create.
    pub(super) fn remove_history(&self) {
        for name in ["history.jsonl", "nemesis.log"] {
            let _ = fs::remove_file(self.0.join(name));
        }
    }

    /// Returns the paths that each round on a shared cluster writes anew.
    pub(super) fn files_of_round(&self) -> impl Iterator<Item = PathBuf> {
        let names = ["history.jsonl", "nemesis.log", "test.json", "file-calls.json"];
        names.into_iter().map(|name| self.0.join(name))
    }

    /// Removes the copy of this program that the nodes ran. It is needed only while they can
    /// restart; `test.json` records its version.
    pub fn remove_program(&self) {
        let _ = fs::remove_dir_all(self.0.join("program"));
    }

    /// Removes the nodes' data, temporary files and executable. For a valid run, the history is
    /// sufficient.
    pub fn remove_data(&self) {
        self.remove_program();
        for node in subdirectories(&self.0).unwrap_or_default() {
            // Ignore errors: leftover files only use disk space.
            for part in ["data", "tmp"] {
                let _ = fs::remove_dir_all(node.join(part));
            }
            let _ = fs::remove_file(node.join("data.img"));
        }
    }
}

/// Lists the runs under `results`, oldest first.
pub fn list(results: &Path) -> Result<Vec<RunDir>> {
    let mut runs = Vec::new();
    for name in subdirectories(results)? {
        runs.extend(
            subdirectories(&name)?.into_iter().filter(|run| run.join("test.json").exists()),
        );
    }
    runs.sort_by(|a, b| a.file_name().cmp(&b.file_name()));
    Ok(runs.into_iter().map(RunDir).collect())
}

/// Returns the newest run under `results`. Unlike [`find`], ignores the working directory.
pub fn newest(results: &Path) -> Option<RunDir> {
    list(results).ok()?.pop()
}

/// Returns the run that wrote `file`, if that is one of its own files and not a history or a node's
/// log, which can be read alone.
pub fn run_of_file(file: &Path) -> Option<RunDir> {
    const OF_RUNS: [&str; 6] = [
        "test.json",
        "verdict.json",
        "report.html",
        "file-calls.json",
        "nemesis.log",
        "driver.log",
    ];
    const OF_JOBS: [&str; 4] = ["entry.json", "plan.json", "rounds.json", "output.log"];
    let name = file.file_name()?.to_str().filter(|_| file.is_file())?;
    let dir = file.parent().filter(|dir| *dir != Path::new("")).unwrap_or(Path::new("."));
    let run = match name {
        _ if OF_RUNS.contains(&name) => dir.to_owned(),
        _ if OF_JOBS.contains(&name) && dir.join("output.log").exists() => dir.join("latest"),
        _ => return None,
    };
    // Other tools write files with these names too.
    Some(RunDir(run)).filter(|run| run.read_test().is_ok())
}

/// Resolves `text` to a run. Accepts a run directory, one of its own files, a directory that contains
/// `latest`, `NAME/TIMESTAMP`, `NAME` for its latest run, or `latest`.
pub fn find(results: &Path, text: &str) -> Result<RunDir> {
    let (here, stored) = (PathBuf::from(text), results.join(text));
    if let Some(run) = run_of_file(&here) {
        return Ok(run);
    }
    let candidates = [here.clone(), stored.clone(), stored.join("latest"), here.join("latest")];
    candidates.into_iter().find(|dir| dir.join("test.json").exists()).map(RunDir).with_context(
        || {
            if subdirectories(results).is_ok_and(|names| names.is_empty()) {
                return format!(
                    "run `{text}` not found: {} has no runs; create one with `highwater test`",
                    results.display()
                );
            }
            format!(
                "run `{text}` not found as a path or in {}; see `highwater runs`",
                results.display()
            )
        },
    )
}

/// Makes `path` relative to the working directory for display, if it is inside it.
pub fn near(path: &Path) -> PathBuf {
    let here = std::env::current_dir().ok().and_then(|here| here.canonicalize().ok());
    let below = here.and_then(|here| path.strip_prefix(here).ok().map(Path::to_owned));
    below.unwrap_or_else(|| path.to_owned())
}

/// Returns the current UTC time in RFC 3339 format.
pub fn now_text() -> String {
    Utc::now().to_rfc3339_opts(SecondsFormat::Millis, true)
}

pub(super) fn subdirectories(dir: &Path) -> Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error).with_context(|| format!("cannot read {}", dir.display())),
    };
    Ok(entries
        .flatten()
        // Skip the `latest` symlinks, which would list a run twice.
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|entry| entry.path())
        .collect())
}

/// Replaces a symlink atomically. Anything else with its name is the user's, and stays.
fn point_latest(link: &Path, target: &Path) -> io::Result<()> {
    if link.exists() && !link.is_symlink() {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    let fresh = Builder::new().make_in(link.with_file_name("."), |path| symlink(target, path))?;
    Ok(fresh.persist(link)?)
}

/// Writes a JSON file atomically.
pub fn write_json(path: &Path, value: &impl Serialize) -> Result<()> {
    let write = || -> Result<()> {
        let mut text = serde_json::to_vec_pretty(value)?;
        text.push(b'\n');
        let mode = Permissions::from_mode(0o666);
        let mut fresh = Builder::new().permissions(mode).tempfile_in(path.with_file_name("."))?;
        fresh.write_all(&text)?;
        fresh.as_file().sync_all()?;
        fresh.persist(path)?;
        Ok(())
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// Reads a JSON file of any known version of `format`.
pub(crate) fn read_stored<T: DeserializeOwned>(format: Format, path: &Path) -> Result<T> {
    let read = || -> Result<T> { Ok(format.parse(&fs::read(path)?)?) };
    read().with_context(|| format!("cannot read {}", path.display()))
}

/// Reads and deserializes a JSON file.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T> {
    let text =
        fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    serde_json::from_str(&text).with_context(|| format!("{} is broken", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_the_user_survive_links_and_temporary_files_with_their_names() {
        let results = tempfile::tempdir().unwrap();
        let own = ["latest", "latest.new", "a.json.new"].map(|name| results.path().join(name));
        for path in &own {
            fs::write(path, "mine").unwrap();
        }
        write_json(&results.path().join("a.json"), &1).unwrap();
        RunDir::create(results.path(), "name").unwrap().discard(results.path());
        assert_eq!(own.map(|path| fs::read_to_string(path).unwrap()), ["mine"; 3]);
    }

    #[test]
    fn runs_that_start_in_the_same_millisecond_get_their_own_directories() {
        let results = tempfile::tempdir().unwrap();
        let create = || create_timestamped(results.path(), DateTime::UNIX_EPOCH).unwrap();
        assert!(create().ends_with("19700101T000000.000Z"));
        assert!(create().ends_with("19700101T000000.001Z"));
    }
}
