//! Builds a JVM class data sharing (CDS) archive to speed up broker startup.
//!
//! The archive is built once per Kafka distribution and JVM, by starting and stopping one broker.
//! The JVM validates the archive against its class path and ignores it on a mismatch, so a stale
//! archive is harmless. If none can be built, brokers start without one. Each takes about 50 MB, so
//! building one removes those that are no longer used.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use sha2::{Digest as _, Sha256};

use super::bounded;
use super::jvm::{HEAP, JVM, LOG_CONFIG};
use crate::mechanisms::netlink;
use crate::shared::host::netns::NetworkNamespace;

/// The start of the names of the archives in the cache, and of their failure markers.
pub(super) const PREFIX: &str = "classes-";
/// Startup timeout. A single broker starts in 2 to 4 s on an idle host.
const START_TIMEOUT: Duration = Duration::from_secs(90);
/// Shutdown timeout, which includes about 3 s for writing the archive.
const DUMP_TIMEOUT: Duration = Duration::from_secs(90);
const FORMAT_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The message that Kafka 4.x logs when it is ready.
const STARTED: &str = "Kafka Server started";
/// Cluster id of the broker that is started to build the archive. It has no peers, so any 16 bytes
/// in base64 work.
const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAA";

/// The inputs of a CDS archive.
#[derive(Clone, Copy, Debug)]
pub(super) struct Recipe<'a> {
    /// Path of the `java` executable.
    pub(super) java: &'a Path,
    /// The version line of `java -version`.
    pub(super) java_version: &'a str,
    /// Every jar, in the order of the class path.
    pub(super) jars: &'a [PathBuf],
    /// The jars as a `-cp` argument.
    pub(super) classpath: &'a str,
}

/// The cache state of an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ArchiveState {
    /// The archive exists at this path.
    Archive(PathBuf),
    /// An earlier build failed.
    BuildFailed,
    /// No build has been attempted.
    Nothing,
}

impl Recipe<'_> {
    /// Hashes everything that invalidates an archive: the JVM, and each jar's path, size and mtime.
    fn fingerprint(&self) -> String {
        let mut hash = Sha256::new();
        hash.update(format!("{}\n{}\n", self.java.display(), self.java_version));
        for jar in self.jars {
            let (bytes, seconds) = fs::metadata(jar).map_or((0, 0), |meta| {
                let age =
                    meta.modified().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
                (meta.len(), age.map_or(0, |age| age.as_secs()))
            });
            hash.update(format!("{} {bytes} {seconds}\n", jar.display()));
        }
        hex::encode(&hash.finalize()[..8])
    }

    fn archive(&self, dir: &Path) -> PathBuf {
        dir.join(format!("{PREFIX}{}.jsa", self.fingerprint()))
    }

    /// Returns the path of the marker file that records why the build failed.
    fn note(&self, dir: &Path) -> PathBuf {
        dir.join(format!("{PREFIX}{}.failed", self.fingerprint()))
    }

    /// Looks up the archive in `dir`.
    pub(super) fn known(&self, dir: &Path) -> ArchiveState {
        let archive = self.archive(dir);
        if archive.is_file() {
            ArchiveState::Archive(archive)
        } else if self.note(dir).is_file() {
            ArchiveState::BuildFailed
        } else {
            ArchiveState::Nothing
        }
    }

    /// Builds the archive in `dir`, or writes a failure marker there. The caller must hold the lock
    /// on `dir` and be inside the sandbox, where the broker can have its own network namespace and
    /// dies with the rig.
    pub(super) fn make(&self, dir: &Path, progress: &mut dyn FnMut(&str)) -> Option<PathBuf> {
        progress(
            "building a class data sharing archive to speed up Kafka's startup (first use only)",
        );
        let archive = self.archive(dir);
        match self.train(dir, &archive) {
            Ok(()) => Some(archive),
            Err(reason) => {
                let note = self.note(dir);
                progress(&format!(
                    "cannot build a class data sharing archive, so brokers will start more \
                     slowly: {reason}. To retry, remove {}",
                    note.display()
                ));
                // Ignore a write error: without the marker, the next run retries the build.
                let _ = fs::write(note, reason);
                None
            }
        }
    }

    /// Formats storage, starts one broker and stops it, which makes the JVM dump its loaded
    /// classes.
    fn train(&self, dir: &Path, archive: &Path) -> Result<(), String> {
        let scratch = tempfile::Builder::new()
            .prefix("training-")
            .tempdir_in(dir)
            .map_err(|error| format!("cannot create a directory in {}: {error}", dir.display()))?;
        let at = scratch.path();
        let write = |name: &str, text: &str| {
            fs::write(at.join(name), text).map_err(|error| format!("cannot write {name}: {error}"))
        };
        write("server.properties", &properties(at))?;
        write("log4j2.properties", LOG_CONFIG)?;
        let mut format = self.java(at, &[]);
        format.args(["kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c"]);
        let formatted = bounded::output(format.arg(at.join("server.properties")), FORMAT_TIMEOUT)?;
        if !formatted.status.success() {
            return Err(format!("formatting failed: {}", last_line(&formatted.stderr)));
        }
        let fresh = at.join("classes.jsa");
        let mut broker = self.broker(at, &fresh)?;
        let outcome = until_started(&mut broker, &at.join("broker.log")).and_then(|()| {
            kill(Pid::from_raw(broker.id().cast_signed()), Signal::SIGTERM)
                .map_err(|error| format!("cannot stop the broker: {error}"))?;
            bounded::wait(&mut broker, DUMP_TIMEOUT)
        });
        bounded::end(&mut broker);
        outcome?;
        fs::rename(&fresh, archive)
            .map_err(|error| format!("the JVM did not write the archive: {error}"))
    }

    /// Spawns a broker in a new network namespace, which isolates it and avoids port conflicts.
    fn broker(&self, at: &Path, archive: &Path) -> Result<Child, String> {
        let log = File::create(at.join("broker.log")).map_err(|error| error.to_string())?;
        let errors = log.try_clone().map_err(|error| error.to_string())?;
        let mut java = self.java(at, &[format!("-XX:ArchiveClassesAtExit={}", archive.display())]);
        java.arg("kafka.Kafka").arg(at.join("server.properties"));
        java.stdin(Stdio::null()).stdout(log).stderr(errors);
        let started = NetworkNamespace::create().and_then(|network| {
            network.inside(|| {
                netlink::set_link_up("lo")?;
                java.spawn()
            })
        });
        started.map_err(|error| format!("cannot start the broker: {error}"))
    }

    fn java(&self, at: &Path, flags: &[String]) -> Command {
        let mut command = Command::new(self.java);
        command
            .args(JVM)
            .args(HEAP)
            .args(flags)
            .arg(format!("-Djava.io.tmpdir={}", at.display()))
            .arg(format!("-Dlog4j2.configurationFile={}", at.join("log4j2.properties").display()))
            .args(["-cp", self.classpath])
            .env("LC_ALL", "C.UTF-8");
        command
    }
}

fn properties(at: &Path) -> String {
    format!(
        "process.roles=broker,controller\nnode.id=1\n\
         controller.quorum.voters=1@127.0.0.1:9093\ncontroller.listener.names=CONTROLLER\n\
         listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093\n\
         log.cleaner.dedupe.buffer.size=8388608\nlog.dirs={}\n",
        at.join("data").display().to_string().replace('\\', "\\\\")
    )
}

fn until_started(broker: &mut Child, log: &Path) -> Result<(), String> {
    let started_at = Instant::now();
    loop {
        let printed = fs::read(log).unwrap_or_default();
        if String::from_utf8_lossy(&printed).contains(STARTED) {
            return Ok(());
        }
        match broker.try_wait() {
            Ok(None) => {}
            Ok(Some(status)) => {
                return Err(format!("the broker exited with {status}: {}", last_line(&printed)));
            }
            Err(error) => return Err(format!("cannot get the broker's status: {error}")),
        }
        if started_at.elapsed() > START_TIMEOUT {
            return Err(format!(
                "the broker did not start within {} s: {}",
                START_TIMEOUT.as_secs(),
                last_line(&printed)
            ));
        }
        thread::sleep(POLL_INTERVAL);
    }
}

fn last_line(printed: &[u8]) -> String {
    let text = String::from_utf8_lossy(printed);
    text.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("no output").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recipe<'a>(java: &'a Path, jars: &'a [PathBuf]) -> Recipe<'a> {
        Recipe { java, java_version: "17", jars, classpath: "none" }
    }

    #[test]
    fn fingerprint_depends_on_java_and_jars() {
        let dir = tempfile::tempdir().unwrap();
        let jars = [dir.path().join("a.jar"), dir.path().join("b.jar")];
        for jar in &jars {
            fs::write(jar, "jar").unwrap();
        }
        let java = Path::new("/usr/bin/java");
        let first = recipe(java, &jars).fingerprint();
        assert_eq!(first, recipe(java, &jars).fingerprint());
        assert_ne!(first, recipe(java, &jars[..1]).fingerprint());
        assert_ne!(first, recipe(Path::new("/opt/java"), &jars).fingerprint());
        fs::write(&jars[1], "another jar").unwrap();
        assert_ne!(first, recipe(java, &jars).fingerprint());
    }

    #[test]
    fn failed_build_is_reported_and_not_retried() {
        let dir = tempfile::tempdir().unwrap();
        let recipe = recipe(Path::new("/no/such/java"), &[]);
        let mut messages = Vec::new();
        assert_eq!(recipe.known(dir.path()), ArchiveState::Nothing);
        assert_eq!(recipe.make(dir.path(), &mut |text| messages.push(text.to_owned())), None);
        assert!(
            messages[1].contains("/no/such/java") && messages[1].contains(".failed"),
            "{messages:?}"
        );
        assert_eq!(recipe.known(dir.path()), ArchiveState::BuildFailed);
        let left: Vec<_> = fs::read_dir(dir.path()).unwrap().collect();
        assert_eq!(left.len(), 1, "only the failure marker remains: {left:?}");
    }
}
