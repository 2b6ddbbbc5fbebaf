//! The in-repo broker, which is part of this executable.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fs, io};

use broker::config::Config;
use broker::topic_settings::{SETTINGS, find};
use cluster::docker::{Engine, ImageChoice, ImageInfo, build_broker_images};
use cluster::highwater::{Highwater, Program};
use cluster::kafka::output_within;
use cluster::{BackendError, NodeName, NodeSpec, Role, System, SystemOptions, no_such};
use history::Capability;
use nemesis::Needs;
use tokio::runtime::Runtime;

use super::definition::{Definition, Installation, Setup, SystemFlag};
use super::kafka_configs::ConfigError;
use super::software::{BackendKind, Software};
use super::tuning::Tuning;
use crate::process::console::print_notice;
use crate::process::exit::Failure;

/// Timeout for `highwater --version`.
const VERSION_TIMEOUT: Duration = Duration::from_secs(10);

static OWN_COMMIT: OnceLock<&str> = OnceLock::new();

/// Records the commit of this executable. Only the top crate knows it, so that a new commit does not
/// rebuild the others.
pub fn set_own_commit(commit: &'static str) {
    OWN_COMMIT.get_or_init(|| commit);
}

pub(super) struct InRepoBroker;

impl Definition for InRepoBroker {
    fn default_version(&self) -> &'static str {
        env!("CARGO_PKG_VERSION")
    }

    fn capabilities(&self) -> &'static [Capability] {
        Highwater::CAPABILITIES
    }

    fn install(&self, software: Software<'_>) -> Result<Arc<dyn Installation>, Failure> {
        Ok(Arc::new(
            software
                .build
                .program()
                .map(|path| Executable(path.to_owned()))
                .map_or_else(Executable::current, Ok)?,
        ))
    }

    fn flags(&self) -> &'static [SystemFlag] {
        &[
            SystemFlag::NodeLog,
            SystemFlag::FollowerReads,
            SystemFlag::UpgradeTo,
            SystemFlag::Program,
        ]
    }

    fn tuning(&self) -> Tuning {
        Tuning {
            recovery_limit: "10s",
            typical_run_ms: 30_000,
            all_episodes_ms: 60_000,
            cpu_percent: 40,
            tolerates_short_timeouts: true,
            starts_slowly: false,
            resumes_pipelined_producers: true,
            tolerates_unsynced_power_off: true,
            fsync_config: ("log.durability", "fsync"),
            extension_configs: &[
                "eligible.leader.replicas.enable",
                "leader.elections.per.pass",
                "metadata.log.entries.between.snapshots",
            ],
            background_configs: &[],
        }
    }

    fn rejects_unknown_configs(&self) -> bool {
        true
    }

    fn check_topic_config(&self, name: &str, value: &str) -> Result<(), ConfigError> {
        let names = SETTINGS.iter().map(|config| config.name);
        let config = find(name).ok_or_else(|| no_such("topic config", name, names));
        config.and_then(|config| config.check(value)).map_err(ConfigError::Rejected)
    }

    fn check_nodes(
        &self,
        roles: &[(NodeName, Role)],
        options: SystemOptions,
    ) -> Result<(), ConfigError> {
        let system = Highwater::new(Program::InImage, self.default_version(), options, 0);
        // The backend assigns the real addresses and directories.
        let nodes: Vec<_> = roles
            .iter()
            .copied()
            .zip(1..)
            .map(|((name, role), host)| {
                NodeSpec::new(name, role, [127, 0, 0, host].into(), "/node".into())
            })
            .collect();
        nodes.iter().try_for_each(|node| self.check_node_config(system.settings(node, &nodes)))
    }

    fn check_node_config(&self, config: BTreeMap<String, String>) -> Result<(), ConfigError> {
        let parsed = Config::from_settings(config);
        parsed.map(drop).map_err(|error| ConfigError::Rejected(error.to_string()))
    }

    /// The broker skews its own clock, so no fault needs additional software.
    fn check_prerequisite(&self, _needs: Needs, _backend: BackendKind) -> Result<(), Failure> {
        Ok(())
    }

    fn build_image(
        &self,
        runtime: &Runtime,
        _version: &str,
        _home: Option<&Path>,
    ) -> Result<ImageInfo, Failure> {
        let Executable(path) = Executable::current()?;
        let engine = runtime.block_on(Engine::connect()).map_err(BackendError::from)?;
        Ok(runtime.block_on(build_broker_images(&engine, &path, &print_notice))?)
    }
}

#[derive(Debug)]
struct Executable(PathBuf);

impl Executable {
    fn current() -> Result<Self, Failure> {
        std::env::current_exe().map(Self).map_err(|error| {
            Failure::internal(format!("cannot locate the current executable: {error}"))
        })
    }

    fn is_current(&self) -> bool {
        Self::current().is_ok_and(|current| current.0 == self.0)
    }

    /// Returns the output for `arguments`, unless the file is a script, which may expect only those
    /// that start a broker.
    fn query(&self, arguments: &[&str]) -> Option<String> {
        let mut magic = [0; 4];
        fs::File::open(&self.0).ok()?.read_exact(&mut magic).ok()?;
        if magic != *b"\x7fELF" {
            return None;
        }
        let output = output_within(Command::new(&self.0).args(arguments), VERSION_TIMEOUT).ok()?;
        String::from_utf8(output.stdout).ok()
    }

    fn query_version(&self) -> Option<String> {
        Some(self.query(&["--version"])?.lines().next()?.strip_prefix("highwater ")?.to_owned())
    }

    /// Links or copies the executable into `dir`, so that restarted nodes run the same binary even
    /// after a rebuild.
    fn pin_in(&self, dir: &Path, is_other_build: bool) -> Result<PathBuf, Failure> {
        let mut parent = dir.join("program");
        if is_other_build {
            let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&self.0);
            parent.push(format!("{hash:016x}"));
        }
        let path = parent.join("highwater");
        fs::create_dir_all(&parent)
            .and_then(|()| match fs::hard_link(&self.0, &path) {
                // Fall back to copying, because hard links fail across file systems and for other
                // users' files.
                Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                    fs::copy(&self.0, &path).map(drop)
                }
                _ => Ok(()),
            })
            .map_err(|error| Failure::unavailable(format!("{}: {error}", path.display())))?;
        Ok(path)
    }
}

impl Installation for Executable {
    fn configure(&self, setup: Setup<'_>) -> Result<Box<dyn System>, Failure> {
        let Setup { software, options, dir, seed, .. } = setup;
        let program = match software.backend {
            BackendKind::Docker if software.build.program().is_none() => Program::InImage,
            _ => Program::OnHost(self.pin_in(dir, software.build.program().is_some())?),
        };
        let broker = Highwater::new(program, software.version, options, seed);
        Ok(Box::new(broker.logging(software.node_log.map(str::to_owned))))
    }

    fn files(&self) -> Vec<PathBuf> {
        vec![self.0.clone()]
    }

    fn reported_version(&self) -> Option<String> {
        (!self.is_current())
            .then(|| self.query_version().unwrap_or_else(|| "(unknown version)".into()))
    }

    fn commit(&self) -> Option<String> {
        if self.is_current() {
            return OWN_COMMIT.get().map(|it| (*it).to_owned());
        }
        // The output is `highwater-broker VERSION (COMMIT)`.
        let text = self.query(&["broker", "--version"])?;
        let commit = text.trim_end().strip_suffix(')')?.rsplit_once('(')?.1;
        commit.bytes().all(|it| it.is_ascii_hexdigit()).then(|| commit.to_owned())
    }

    fn files_to_copy(&self) -> Vec<(PathBuf, PathBuf)> {
        vec![(self.0.clone(), PathBuf::new())]
    }

    fn image(&self) -> Option<ImageChoice> {
        // Other builds are mounted instead, because concurrent runs share the image's tag.
        Self::current().ok().map(|Self(path)| ImageChoice::Highwater(path))
    }
}
