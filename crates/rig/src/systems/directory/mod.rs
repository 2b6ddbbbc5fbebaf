//! A system at a path: a directory that its `system.toml` describes (`--system ./DIR`), or a
//! [Compose file](super::compose).

mod manifest;
mod nodes;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU32;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use cluster::AuxiliaryPlan;
use cluster::compose::is_compose_file;
use cluster::node::{BROKER_PORT, CONTROLLER_PORT};
use history::Capability;
use nemesis::Needs;

use self::manifest::{FILE, Manifest, unused_config};
use self::nodes::Located;
use super::compose::ComposeSystem;
use super::definition::{Definition, Installation, Topology};
use super::kafka_configs::ConfigError;
use super::source::SourceError;
use crate::process::exit::Failure;
use crate::systems::software::{BackendKind, Software};

/// The directory of a system. Only an absolute path is ever read: a history stores `./NAME`, which
/// identifies the system in reports and cannot be run.
pub struct SystemDir {
    path: String,
    name: &'static str,
    manifest: OnceLock<Result<&'static Manifest, SourceError>>,
    compose: Option<ComposeSystem>,
}

impl SystemDir {
    /// Returns the handle for a stored path without accessing it. Each distinct path is leaked
    /// once, which keeps `SystemKind` `Copy`.
    pub(super) fn stored(path: &str) -> &'static Self {
        static KNOWN: Mutex<BTreeMap<String, &SystemDir>> = Mutex::new(BTreeMap::new());
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        known.entry(path.to_owned()).or_insert_with(|| {
            let (path, name) = (path.to_owned(), &*name_of(path).leak());
            let is_file = is_compose_file(path.as_ref()) && !Self::exists(&path);
            let compose = is_file.then(|| ComposeSystem::new(&path, name));
            Box::leak(Box::new(Self { path, name, manifest: OnceLock::new(), compose }))
        })
    }

    /// Opens the directory, its `system.toml` or the Compose file that the user named.
    pub(crate) fn open(text: &str) -> Result<&'static Self, Failure> {
        let path = Path::new(text);
        let dir = if path.ends_with(FILE) { path.with_file_name(".") } else { path.to_owned() };
        let files = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
        if let Some(file) =
            files.map(|it| path.join(it)).iter().find(|it| it.is_file() && !Self::exists(text))
        {
            let file = file.display();
            return Err(Failure::usage(format!(
                "--system {text} has no {FILE}; did you mean `{file}`?"
            )));
        }
        let located = match path.file_name().filter(|_| is_compose_file(path) && path.is_file()) {
            // Compose resolves a file's paths beside a link to it.
            Some(name) => path.with_file_name(".").canonicalize().map(|it| it.join(name)),
            None => dir.canonicalize(),
        };
        let dir = located.map_err(|error| Failure::usage(format!("--system {text}: {error}")))?;
        let system = Self::stored(&dir.to_string_lossy());
        match &system.compose {
            Some(compose) => compose.load().map(|_| system),
            None => system.manifest().map(|_| system),
        }
    }

    pub(super) fn definition(&'static self) -> &'static dyn Definition {
        self.compose.as_ref().map_or(self, |compose| compose)
    }

    /// Returns true if `dir` describes a system.
    pub(crate) fn exists(dir: &str) -> bool {
        Path::new(dir).join(FILE).is_file()
    }

    pub(super) const fn name(&self) -> &'static str {
        self.name
    }

    pub(super) fn path(&self) -> &str {
        &self.path
    }

    pub(crate) fn absolute_path(&self) -> Option<&str> {
        self.path.starts_with('/').then_some(&self.path)
    }

    fn manifest(&self) -> Result<&'static Manifest, Failure> {
        let dir = self.absolute_path().ok_or_else(|| {
            Failure::usage(format!("the directory of {} is unknown; use --system ./DIR", self.name))
        })?;
        let read = || Manifest::read(dir.as_ref()).map(|manifest| &*Box::leak(Box::new(manifest)));
        let manifest = self.manifest.get_or_init(read).as_ref().copied();
        manifest.map_err(|error| Failure::bad_data(error.to_string()))
    }

    /// Finds a program in the directory or, unless its name contains a slash, on the `PATH`.
    fn locate(&self, program: &str) -> Result<String, Failure> {
        let on_path = || which::which(program).ok().filter(|_| !program.contains('/'));
        let found = which::which(Path::new(&self.path).join(program)).ok().or_else(on_path);
        found.map(|path| path.display().to_string()).ok_or_else(|| {
            Failure::unavailable(format!(
                "{}/{FILE}: program `{program}` is missing or not executable; build or install it",
                self.path
            ))
        })
    }
}

/// Derives a name that is safe in paths and terminals, and differs from the built-in systems'.
fn name_of(path: &str) -> String {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_');
    let name = path.rsplit('/').next().unwrap_or_default().replace(|c| !is_legal(c), "-");
    match name.trim_matches(['.', '-']) {
        "" => "custom".to_owned(),
        name @ ("kafka" | "highwater") => format!("custom-{name}"),
        name => name.to_owned(),
    }
}

/// The methods that cannot fail fall back to defaults, so that a stored run can be displayed after
/// its system's directory is gone.
impl Definition for SystemDir {
    fn default_version(&self) -> &'static str {
        self.manifest().map_or("", Manifest::version)
    }

    fn capabilities(&self) -> &'static [Capability] {
        self.manifest().map_or(&[], |manifest| &manifest.capabilities)
    }

    fn topology(&self) -> Topology {
        self.manifest().map_or(Topology::KRAFT, |manifest| Topology {
            first_id: manifest.first_id.unwrap_or(1),
            max_brokers: manifest.max_brokers.map_or(u32::MAX, NonZeroU32::get),
            has_controllers: manifest.listens_on(CONTROLLER_PORT),
            has_standbys: manifest.standby,
            fixed_roles: None,
        })
    }

    fn services(&self) -> Option<AuxiliaryPlan> {
        Some(self.manifest().ok()?.services(self.path.as_ref()))
    }

    fn needs_discovery(&self) -> bool {
        true
    }

    fn failover_time(&self) -> Option<Duration> {
        self.manifest().ok()?.failover_time
    }

    fn install(&self, software: Software<'_>) -> Result<Arc<dyn Installation>, Failure> {
        let (name, manifest) = (self.name, self.manifest()?);
        let lacks = |key, backend| {
            Failure::usage(format!("{}/{FILE} has no `{key}`; use --backend {backend}", self.path))
        };
        let program = match software.backend {
            BackendKind::Namespaces => {
                self.locate(manifest.program.as_ref().ok_or_else(|| lacks("program", "docker"))?)?
            }
            BackendKind::Docker => {
                manifest.image.as_ref().ok_or_else(|| lacks("image", "namespaces"))?.program.clone()
            }
        };
        Ok(Arc::new(Located {
            name,
            dir: self.path.clone().into(),
            manifest,
            program,
            backend: software.backend,
        }))
    }

    fn check_broker_config(&self, name: &str) -> Result<(), ConfigError> {
        if self.receives_config(name) {
            Ok(())
        } else {
            Err(ConfigError::Rejected(unused_config(name)))
        }
    }

    fn receives_config(&self, name: &str) -> bool {
        self.manifest().ok().is_none_or(|manifest| manifest.uses_config(name))
    }

    fn lacks(&self, needs: Needs) -> Option<&'static str> {
        match needs {
            Needs::Clocks => Some("support for clock skew"),
            Needs::Relays if !self.manifest().ok()?.listens_on(BROKER_PORT) => {
                Some("an inter-broker listener on port 9091")
            }
            _ => None,
        }
    }

    fn check_prerequisite(&self, needs: Needs, _backend: BackendKind) -> Result<(), Failure> {
        self.lacks(needs).map_or(Ok(()), |feature| {
            Err(Failure::unavailable(format!(
                "{} lacks {feature}, which the fault needs",
                self.name
            )))
        })
    }
}

impl PartialEq for SystemDir {
    fn eq(&self, other: &Self) -> bool {
        self.path == other.path
    }
}

impl Eq for SystemDir {}

impl fmt::Debug for SystemDir {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.path, formatter)
    }
}
