//! The cache of Kafka distributions. Maven downloads each version once.

use std::env;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};

use super::{DEFAULT_VERSION, bounded};

const POM: &str = include_str!("../../../docker/kafka/pom.xml");
/// Timeout for downloading 43 MB from a possibly distant repository.
const FETCH_TIMEOUT: Duration = Duration::from_secs(600);
const LOCK_TIMEOUT: Duration = Duration::from_mins(15);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Prefixes of the temporary directories for downloads and CDS training runs. Any that exist when
/// the lock is acquired were left by a killed rig.
const SCRATCH: [&str; 2] = ["fetching-", "training-"];

/// Creates and returns the cache directory under `XDG_CACHE_HOME` or `~/.cache`.
pub fn dir() -> Result<PathBuf, String> {
    let absolute =
        |name: &str| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let dir = absolute("XDG_CACHE_HOME")
        .or_else(|| absolute("HOME").map(|home| home.join(".cache")))
        .map(|cache| cache.join("highwater"))
        .ok_or("no cache directory: set XDG_CACHE_HOME or HOME to an absolute path")?;
    fs::create_dir_all(&dir)
        .map_err(|error| format!("cannot create the cache directory {}: {error}", dir.display()))?;
    Ok(dir)
}

/// Locks `cache` exclusively until the guard is dropped or the process exits.
///
/// # Errors
/// Times out if another process holds the lock for too long.
pub(super) fn lock(cache: &Path, progress: &mut dyn FnMut(&str)) -> Result<Flock<File>, String> {
    let path = cache.join("lock");
    let lock_error =
        |error: &dyn std::fmt::Display| format!("cannot lock {}: {error}", path.display());
    let mut file = File::create(&path).map_err(|error| lock_error(&error))?;
    let started_at = Instant::now();
    let mut is_announced = false;
    loop {
        match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Ok(lock) => {
                remove_scratch(cache);
                return Ok(lock);
            }
            Err((back, Errno::EAGAIN | Errno::EINTR)) => file = back,
            Err((_, error)) => return Err(lock_error(&error)),
        }
        if started_at.elapsed() > LOCK_TIMEOUT {
            let waited = LOCK_TIMEOUT.as_secs();
            return Err(lock_error(&format!("another run has held it for more than {waited} s")));
        }
        if !is_announced {
            progress("waiting for another run to release the cache lock");
            is_announced = true;
        }
        thread::sleep(POLL_INTERVAL);
    }
}

fn remove_scratch(cache: &Path) {
    for entry in fs::read_dir(cache).into_iter().flatten().flatten() {
        let name = entry.file_name();
        if SCRATCH.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            // Ignore an error: a leftover directory only wastes disk space.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// The reason that Kafka's jars are unavailable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Missing {
    /// There is no such release.
    Release(String),
    /// The download failed on this host.
    Download(String),
}

impl From<String> for Missing {
    fn from(reason: String) -> Self {
        Self::Download(reason)
    }
}

/// Returns the cached jar directory of `version`, downloading it with Maven on first use.
///
/// # Errors
/// Fails if the cache is not writable, Maven is missing, the version does not exist or the download
/// times out.
pub(super) fn jars(
    cache: &Path,
    version: &str,
    progress: &mut dyn FnMut(&str),
) -> Result<PathBuf, Missing> {
    dependencies(cache, Project { name: "Kafka", prefix: "kafka", pom: POM }, version, progress)
}

/// Returns true if [`jars`] would run Maven.
pub(super) fn would_download(version: &str) -> bool {
    is_release(version) && dir().is_ok_and(|it| !it.join(format!("kafka-{version}/libs")).is_dir())
}

/// A Maven project whose dependencies vary with the property `kafka.version`.
#[derive(Clone, Copy)]
pub(super) struct Project<'a> {
    pub(super) name: &'a str,
    /// The name of its directory in the cache, without the version.
    pub(super) prefix: &'a str,
    pub(super) pom: &'a str,
}

/// Creates a temporary directory in `cache`. The caller must hold the lock.
pub(super) fn scratch_dir(cache: &Path) -> std::io::Result<tempfile::TempDir> {
    tempfile::Builder::new().prefix(SCRATCH[0]).tempdir_in(cache)
}

/// Like [`jars`], for any project.
pub(super) fn dependencies(
    cache: &Path,
    Project { name, prefix, pom }: Project<'_>,
    version: &str,
    progress: &mut dyn FnMut(&str),
) -> Result<PathBuf, Missing> {
    let home = cache.join(format!("{prefix}-{version}"));
    let libs = home.join("libs");
    if libs.is_dir() {
        return Ok(libs);
    }
    if !is_release(version) {
        return Err(Missing::Release(format!(
            "expected MAJOR.MINOR.PATCH, such as {DEFAULT_VERSION}"
        )));
    }
    // Lock the cache, so that only one of several concurrent runs downloads the version.
    let _lock = lock(cache, progress)?;
    if libs.is_dir() {
        return Ok(libs);
    }
    progress(&format!("downloading {name} {version} with Maven to {}", home.display()));
    let fresh = scratch_dir(cache)
        .map_err(|error| format!("cannot create a directory in {}: {error}", cache.display()))?;
    fetch(pom, version, fresh.path())?;
    // Rename atomically, so that an interrupted download is never used.
    fs::create_dir_all(&home)
        .and_then(|()| fs::rename(fresh.path().join("libs"), &libs))
        .map_err(|error| format!("cannot move the download into the cache: {error}"))?;
    Ok(libs)
}

/// Returns true for a version such as `4.1.1` or `4.2.0-rc1`.
fn is_release(version: &str) -> bool {
    let (numbers, _) = version.split_once('-').unwrap_or((version, ""));
    let mut parts = numbers.split('.');
    let are_numbers =
        parts.by_ref().take(3).filter(|part| part.parse::<u32>().is_ok()).count() == 3;
    are_numbers && parts.next().is_none()
}

fn fetch(pom_text: &str, version: &str, dir: &Path) -> Result<(), Missing> {
    let pom = dir.join("pom.xml");
    fs::write(&pom, pom_text)
        .map_err(|error| format!("cannot write {}: {error}", pom.display()))?;
    let mut maven = Command::new("mvn");
    maven
        .args(["--quiet", "--batch-mode", "-Dstyle.color=never", "--file"])
        .arg(&pom)
        .args(["dependency:copy-dependencies", "-DincludeScope=runtime"])
        .arg(format!("-DoutputDirectory={}", dir.join("libs").display()))
        .arg(format!("-Dkafka.version={version}"));
    let output = bounded::output(&mut maven, FETCH_TIMEOUT)
        .map_err(|error| format!("the Maven download failed: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let printed = String::from_utf8_lossy(&output.stdout);
    if printed.contains("Could not find artifact") {
        return Err(Missing::Release("not found in the Maven repository".to_owned()));
    }
    Err(Missing::Download(format!("the Maven download failed ({})", first_error(&printed))))
}

/// Extracts Maven's first error message, without the trailing help text.
fn first_error(printed: &str) -> String {
    let line = printed.lines().find(|line| line.contains("[ERROR]")).unwrap_or("no output");
    // Each escape character is followed by a colour code such as `[0m`.
    let plain =
        |part: &str| part.split_once('m').map_or(String::new(), |(_, rest)| rest.to_owned());
    let mut parts = line.split('\u{1b}');
    let first = parts.next().unwrap_or_default().to_owned();
    let line = parts.fold(first, |line, part| line + &plain(part)).replace("[ERROR]", "");
    line.split(" -> [Help").next().unwrap_or_default().trim().chars().take(400).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cached_version_needs_no_maven_and_no_lock() {
        let cache = tempfile::tempdir().unwrap();
        let libs = cache.path().join("kafka-9.9.9/libs");
        fs::create_dir_all(&libs).unwrap();
        let _held = lock(cache.path(), &mut |_| {}).unwrap();
        assert_eq!(jars(cache.path(), "9.9.9", &mut |_| {}), Ok(libs));
    }

    #[test]
    fn waiter_acquires_lock_after_release() {
        let cache = tempfile::tempdir().unwrap();
        let held = lock(cache.path(), &mut |_| {}).unwrap();
        let mut held = Some(held);
        let mut messages = Vec::new();
        // The progress callback runs once while the lock is held, and releases it.
        let second = lock(cache.path(), &mut |text| {
            messages.push(text.to_owned());
            drop(held.take());
        });
        assert!(second.is_ok());
        assert_eq!(messages.len(), 1, "{messages:?}");
    }

    #[test]
    fn locking_removes_only_stale_temporary_directories() {
        let cache = tempfile::tempdir().unwrap();
        for name in ["fetching-abc", "training-def", "kafka-4.4.0"] {
            fs::create_dir(cache.path().join(name)).unwrap();
        }
        drop(lock(cache.path(), &mut |_| {}).unwrap());
        let mut left: Vec<_> =
            fs::read_dir(cache.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, ["kafka-4.4.0", "lock"]);
    }

    #[test]
    fn malformed_version_is_rejected_without_download() {
        let cache = tempfile::tempdir().unwrap();
        for version in ["4.1", "latest", "4.1.1.1", "v4.1.1", ""] {
            let mut messages = Vec::new();
            let first_error =
                jars(cache.path(), version, &mut |text| messages.push(text.to_owned()));
            assert!(matches!(first_error, Err(Missing::Release(_))), "{version}: {first_error:?}");
            assert!(messages.is_empty(), "{messages:?}");
        }
        assert!(is_release("4.1.1") && is_release("4.2.0-rc1"));
    }

    #[test]
    fn maven_output_is_reduced_to_first_error() {
        let printed = "\n[ERROR] Failed to execute goal on project x: no such version -> [Help 1]\n[ERROR] \n[ERROR] To see the full stack trace";
        assert_eq!(first_error(printed), "Failed to execute goal on project x: no such version");
        assert_eq!(first_error("[\u{1b}[1;31mERROR\u{1b}[m] \u{1b}[0mNo plugin"), "no output");
        assert_eq!(
            first_error("[ERROR] \u{1b}[0mNo \u{1b}[1mplugin\u{1b}[m found"),
            "No plugin found"
        );
        assert_eq!(first_error(""), "no output");
    }
}
