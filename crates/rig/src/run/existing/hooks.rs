//! Reads hooks files, and heals or reports the faults that a run left active.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cluster::compose::Project;
use cluster::deadline::Deadline;
use cluster::kubernetes::{PodMap, Scope};
use nemesis::hooks::{Healed, HookFile, Hooks, Journal, JournalError, Service};
use nemesis::{Limits, PodFaults};
use tracing::{info, warn};

use crate::plan::Plan;
use crate::process::exit::Failure;
use crate::process::quoting::{sanitized, shell_path};
use crate::process::text_file::written_text;
use crate::process::toml_error::describe;
use crate::store::{RunDir, near};

/// Time for a rig that is exiting to release its journal.
const LOCK_TIMEOUT: Duration = Duration::from_secs(60);
const LOCK_BACKOFF: Duration = Duration::from_millis(50);

/// The implementation of the faults on an existing cluster.
#[derive(Clone)]
pub enum Faults {
    /// A hooks file. The path is absolute, so that `heal` works from any directory.
    File(HookFile, PathBuf),
    Pods(PodFaults),
    Project(Arc<Project>),
}

/// The faults on an existing cluster, and their limits.
#[derive(Clone)]
pub struct HookSource {
    pub faults: Faults,
    pub limits: Limits,
    shows_output: bool,
}

impl HookSource {
    pub fn read(path: &Path, shows_output: bool) -> Result<Self, Failure> {
        let text = written_text(path)?;
        let file = toml::from_str(&text).map_err(|error| {
            let (line, message) = describe(&text, &error);
            let line = line.map_or_default(|line| format!(":{line}"));
            Failure::bad_data(format!("{}{line}: {}", path.display(), without_value(&message)))
        })?;
        let path = fs::canonicalize(path).map_err(|_| {
            Failure::usage("--hooks must be a regular file, which `highwater heal` can read again")
        })?;
        Ok(Self { faults: Faults::File(file, path), limits: Limits::default(), shows_output })
    }

    pub const fn for_pods(faults: PodFaults, limits: Limits) -> Self {
        Self { faults: Faults::Pods(faults), limits, shows_output: false }
    }

    pub fn for_project(project: Project, limits: Limits) -> Self {
        Self { faults: Faults::Project(Arc::new(project)), limits, shows_output: false }
    }

    /// Returns a source that can heal the faults of project `name`, but inject none.
    pub fn for_healing_project(name: &str) -> Self {
        Self::for_project(Project::for_healing(name), Limits::default())
    }

    pub fn project(&self) -> Option<&Arc<Project>> {
        match &self.faults {
            Faults::Project(project) => Some(project),
            Faults::File(..) | Faults::Pods(_) => None,
        }
    }

    /// Returns a source that can heal the faults on the pods of `scope`, but inject none.
    pub fn for_healing(scope: Scope) -> Self {
        let map = PodMap { scope, ..PodMap::default() };
        Self::for_pods(PodFaults { map, image: None }, Limits::default())
    }

    /// Starts a new journal in `run`.
    pub fn begin(&self, run: &RunDir, plan: &Plan) -> Result<Hooks, Failure> {
        let existing = plan.cluster.existing.clone().unwrap_or_default();
        let service = Service {
            brokers: existing.brokers.into_values().collect(),
            controllers: self.project().map_or_default(|it| it.controllers()),
            security_protocol: existing.security_protocol,
            recovery_limit_ms: plan.recovery_limit_ms,
        };
        let journal = match &self.faults {
            Faults::File(_, path) => Journal::create(run.path(), path, service),
            Faults::Pods(faults) => {
                Journal::create_for_pods(run.path(), &faults.map.scope, service)
            }
            Faults::Project(project) => {
                Journal::create_for_project(run.path(), project.name(), service)
            }
        };
        let journal = journal.map_err(|error| {
            Failure::internal(format!("cannot create the fault journal: {error}"))
        })?;
        Ok(self.resume(journal).with_limits(self.limits))
    }

    /// Heals the faults that `run` left active, whichever way it ended.
    pub async fn heal_remaining(&self, run: &RunDir) {
        let deadline = Deadline::after(LOCK_TIMEOUT);
        let journal = loop {
            match Journal::open(run.path()) {
                Ok(journal) => break journal,
                Err(JournalError::Locked) if deadline.expiry().is_none() => {
                    tokio::time::sleep(LOCK_BACKOFF).await;
                }
                // The run has injected nothing, or `require_healed` reports the error.
                Err(_) => return,
            }
        };
        // A command can fail because it prints to a terminal that is gone.
        let hooks = self.resume(journal).show_output(false);
        let healing = hooks.heal_all(|fault, result| match result {
            Ok(Healed::Serving) => info!("healed {fault}"),
            Ok(Healed::Removed) => warn!("nothing remains of {fault}: its container was removed"),
            Err(error) => warn!("cannot heal {fault}: {error}"),
        });
        healing.await;
    }

    pub fn resume(&self, journal: Journal) -> Hooks {
        match &self.faults {
            Faults::File(file, path) => {
                Hooks::new(file.clone(), path, journal).show_output(self.shows_output)
            }
            Faults::Pods(faults) => Hooks::for_pods(faults.clone(), journal),
            Faults::Project(project) => Hooks::for_project(Arc::clone(project), journal),
        }
    }
}

/// Removes the offending value, which may be a secret, from a serde error message.
fn without_value(message: &str) -> String {
    match message.rsplit_once(", expected ").filter(|_| message.starts_with("invalid ")) {
        Some((_, "a sequence")) => {
            r#"expected a list such as ["program", "argument"]; hooks do not use a shell"#
                .to_owned()
        }
        Some((_, expected)) => format!("expected {expected}"),
        None => sanitized(message),
    }
}

/// Fails if `run` has ended and its journal is unreadable or has faults that were not healed.
pub fn require_healed(run: &RunDir) -> Result<(), Failure> {
    let faults: Vec<String> = match Journal::open(run.path()) {
        Ok(journal) => journal.unhealed().iter().map(ToString::to_string).collect(),
        Err(JournalError::Locked) => Vec::new(),
        Err(JournalError::Io(error)) if error.kind() == ErrorKind::NotFound => Vec::new(),
        Err(error) => vec![format!("cannot read {}: {error}", Journal::FILE_NAME)],
    };
    if faults.is_empty() {
        return Ok(());
    }
    Err(Failure::unavailable(format!(
        "FAULTS MAY STILL BE ACTIVE: {}; run `highwater heal {}`",
        faults.join(", "),
        shell_path(&near(run.path()))
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_line_and_cause_but_no_values() {
        for (text, expected) in [
            ("[faults.kil]", ":1: unknown fault `kil`; did you mean `kill`?"),
            ("[faults.spoof]", ":1: hooks cannot implement `spoof`"),
            ("[faults.kill]\ninject.comand = ['s3cret']", ":2: unknown key `comand`; did you mean"),
            ("[faults.kill]\ninject.command = 'curl -u s3cret'", ":2: expected a list"),
            ("[faults.kill]\ninject = 's3cret'", ":2: expected a table with `command` or `url`"),
            ("[faults.kill]\ninject = ['curl', 's3cret']", ":2: expected a table with `command`"),
            ("[faults.kill]\ninject.command = ['${s3cret']", ":2: `${` must start a placeholder"),
            ("[faults.kill]\ninject.command = ['${host}']", ":2: a broker's advertised host"),
            ("[faults.kill]\ninject.command = ['s3cret']", ":1: missing field `verify`"),
        ] {
            let file = tempfile::NamedTempFile::new().unwrap();
            fs::write(&file, text).unwrap();
            let message = HookSource::read(file.path(), false).err().unwrap().message;
            assert!(message.contains(expected) && !message.contains("s3cret"), "{message}");
        }
    }

    #[test]
    fn unreadable_journal_does_not_count_as_healed() {
        let dir = tempfile::tempdir().unwrap();
        let run = RunDir::open(dir.path().to_owned());
        assert!(require_healed(&run).is_ok());
        fs::write(dir.path().join(Journal::FILE_NAME), "damaged\n").unwrap();
        assert!(require_healed(&run).unwrap_err().message.contains("line 1 is invalid"));
    }

    #[tokio::test]
    async fn faults_are_healed_after_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let (run, path) = (RunDir::open(dir.path().to_owned()), dir.path().join("hooks.toml"));
        let hooks = "[faults.pause]\ninject.command = ['true']\nverify.command = ['false']\n\
                     heal.command = ['touch', 'healed-${id}']";
        fs::write(&path, hooks).unwrap();
        let injection = r#"{"id":1,"fault":"pause","node":{"name":"n2","endpoint":null}}"#;
        let journal = format!("{{\"entry\":\"inject\",\"number\":0,\"injection\":{injection}}}\n");
        fs::write(dir.path().join(Journal::FILE_NAME), journal).unwrap();
        HookSource::read(&path, false).unwrap().heal_remaining(&run).await;
        assert!(dir.path().join("healed-2").exists() && require_healed(&run).is_ok());
    }
}
