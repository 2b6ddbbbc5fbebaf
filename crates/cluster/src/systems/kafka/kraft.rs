//! Formats and launches Kafka nodes in KRaft mode.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use history::{Capability, LogPattern};

use crate::backend::BackendError;
use crate::nodes::config::server_properties::{self, config_file};
use crate::nodes::node::{CONTROLLER_PORT, Launch, NodeSpec};
use crate::nodes::node_logs::log_patterns;
use crate::nodes::system::{ClockSource, System, SystemError, SystemOptions};
use crate::systems::kafka::agent::FailpointAgent;
use crate::systems::kafka::config::settings;
use crate::systems::kafka::coverage::{COVERAGE_DIR, CoverageAgent};
use crate::systems::kafka::distribution::Distribution;
use crate::systems::kafka::jvm::{HEAP, JVM, JvmOptions, STOCK};

/// The in-repo broker's config for eligible leader replicas (KIP-966). The rig accepts it for Kafka
/// too, so one override decides it in both systems.
pub const ELR: &str = "eligible.leader.replicas.enable";
/// A cluster feature (KIP-890) that the rig accepts as a config.
const TRANSACTION_VERSION: &str = "transaction.version";
/// The release whose features the cluster starts with, which the rig accepts as a config.
const METADATA_VERSION: &str = "metadata.version";
/// The feature level of a dynamic quorum (KIP-853), which the rig accepts as a config.
pub const DYNAMIC_QUORUM: (&str, &str) = ("kraft.version", "1");

/// A script that fails unless the image contains the library `$1`. The dynamic loader would only
/// warn, and leave the clock unchanged.
const REQUIRE_FAKETIME: &str = "[ -f \"$1\" ] || { echo \"clock skew needs $1 in the image; \
                                rebuild it with: highwater image build\"; exit 1; }";

/// An Apache Kafka distribution and its cluster-wide options.
#[derive(Clone, Debug)]
pub struct Kafka {
    distribution: Distribution,
    options: SystemOptions,
    cluster_id: String,
    /// Path of libfaketime, if per-node clocks are enabled.
    faketime: Option<PathBuf>,
    agent: Option<FailpointAgent>,
    coverage: Option<CoverageAgent>,
    jvm: JvmOptions,
}

impl Kafka {
    /// The capabilities of the default release, in the order in which Kafka gained them.
    pub const CAPABILITIES: &[Capability] = &[
        Capability::ReplicaProbes,
        Capability::KafkaDiskFormat,
        Capability::Transactions,
        Capability::Failpoints,
        Capability::DynamicBrokerConfigs,
        Capability::TieredStorage,
        Capability::MultipleLogDirs,
        Capability::DynamicQuorum,
        Capability::ConsumerGroupProtocol,
        Capability::ShareGroups,
    ];

    /// Returns the capabilities of one release.
    pub fn capabilities_of(version: &str) -> &'static [Capability] {
        let release = apache_release(version).unwrap_or((u32::MAX, 0));
        let first_release = |capability: &Capability| match capability {
            Capability::TieredStorage => (3, 6),
            Capability::MultipleLogDirs => (3, 7),
            Capability::DynamicQuorum => (3, 9),
            Capability::ConsumerGroupProtocol => (4, 0),
            Capability::ShareGroups => (4, 2),
            _ => (0, 0),
        };
        &Self::CAPABILITIES[..Self::CAPABILITIES.partition_point(|it| first_release(it) <= release)]
    }

    /// Creates the system. The cluster id is derived from `seed`.
    ///
    /// # Errors
    /// Fails if per-node clocks are enabled and libfaketime is not installed.
    pub fn new(
        distribution: Distribution,
        options: SystemOptions,
        seed: u64,
    ) -> Result<Self, BackendError> {
        let find = || {
            if distribution.runs_in_container() { Ok(debian_faketime()) } else { find_faketime() }
        };
        let faketime = options.own_clocks.then(find).transpose()?;
        let (cluster_id, jvm) = (cluster_id(seed), JvmOptions::default());
        Ok(Self { distribution, options, cluster_id, faketime, agent: None, coverage: None, jvm })
    }

    /// Gives the nodes the user's JVM flags and log levels.
    #[must_use]
    pub fn with_jvm(self, jvm: JvmOptions) -> Self {
        Self { jvm, ..self }
    }

    /// Makes the nodes load `agent`, if there is one.
    #[must_use]
    pub fn with_agent(self, agent: Option<FailpointAgent>) -> Self {
        Self { agent, ..self }
    }

    /// Makes the nodes record their coverage, if there is an agent for that.
    #[must_use]
    pub fn with_coverage(self, coverage: Option<CoverageAgent>) -> Self {
        Self { coverage, ..self }
    }

    fn has_dynamic_quorum(&self) -> bool {
        self.options.overrides.get(DYNAMIC_QUORUM.0).is_some_and(|it| it == DYNAMIC_QUORUM.1)
    }

    /// Returns the commands that format the node's storage with these arguments for its `quorum`.
    fn format(&self, node: &NodeSpec, quorum: &[&str]) -> Vec<Launch> {
        let config = config_file(node).display().to_string();
        let mut arguments = vec!["format", "-t", &self.cluster_id, "-c", &config];
        arguments.extend(quorum);
        // In Kafka, ELR is a cluster feature that is set when formatting, not a node config.
        match self.options.overrides.get(ELR).map(String::as_str) {
            Some("false") => arguments.extend(["--feature", "eligible.leader.replicas.version=0"]),
            Some("true") => arguments.extend(["--feature", "eligible.leader.replicas.version=1"]),
            _ => {}
        }
        let level = self.options.overrides.get(TRANSACTION_VERSION);
        let feature = level.map(|level| format!("{TRANSACTION_VERSION}={level}"));
        arguments.extend(feature.iter().flat_map(|feature| ["--feature", feature]));
        if let Some(release) = self.options.overrides.get(METADATA_VERSION) {
            arguments.extend(["--release-version", release]);
        }
        let flags = [JVM.as_slice(), &["-Xmx128m"]].concat();
        let format = self.java(node, &flags, "kafka.tools.StorageTool", &arguments);
        let library = self.faketime.iter().filter(|_| self.distribution.runs_in_container());
        let check = library
            .map(|path| Launch::new(["sh", "-c", REQUIRE_FAKETIME, "sh", &path.to_string_lossy()]));
        check.chain([format]).collect()
    }

    fn log_config_file(node: &NodeSpec) -> PathBuf {
        node.config_dir().join("log4j2.properties")
    }

    fn log4j1_config_file(node: &NodeSpec) -> PathBuf {
        node.config_dir().join("log4j.properties")
    }

    fn java(&self, node: &NodeSpec, flags: &[&str], class: &str, arguments: &[&str]) -> Launch {
        let mut argv = vec![self.distribution.java.clone()];
        argv.extend(flags.iter().map(|flag| (*flag).to_owned()));
        argv.extend(self.distribution.jvm_flags.iter().cloned());
        argv.push(format!("-Djava.io.tmpdir={}", node.dir.join("tmp").display()));
        argv.push(format!("-Dlog4j2.configurationFile={}", Self::log_config_file(node).display()));
        argv.push(format!(
            "-Dlog4j.configuration=file:{}",
            Self::log4j1_config_file(node).display()
        ));
        argv.push("-cp".to_owned());
        argv.push(self.distribution.classpath.clone());
        argv.push(class.to_owned());
        argv.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        let mut launch = Launch::new(argv);
        launch.read_only.clone_from(&self.distribution.needs);
        // Without a locale, Java supports only ASCII file names.
        launch.env.insert("LC_ALL".to_owned(), "C.UTF-8".to_owned());
        launch
    }
}

impl System for Kafka {
    fn name(&self) -> &'static str {
        "kafka"
    }

    fn version(&self) -> &str {
        &self.distribution.version
    }

    fn settings(&self, node: &NodeSpec, all: &[NodeSpec]) -> BTreeMap<String, String> {
        let mut settings = settings(node, all, &self.options);
        settings.remove(ELR);
        settings.remove(TRANSACTION_VERSION);
        settings.remove(METADATA_VERSION);
        settings.remove(DYNAMIC_QUORUM.0);
        if self.has_dynamic_quorum() {
            let servers = list_controllers(all, |it| it.endpoint(CONTROLLER_PORT));
            settings.remove("controller.quorum.voters");
            settings.entry("controller.quorum.bootstrap.servers".to_owned()).or_insert(servers);
        }
        settings
    }

    fn write_config(&self, node: &NodeSpec, all: &[NodeSpec]) -> Result<(), SystemError> {
        server_properties::write(node, &self.settings(node, all))?;
        let write = |path: PathBuf, text| {
            fs::write(&path, text).map_err(|reason| SystemError::Write {
                node: node.name,
                path,
                reason,
            })
        };
        if let Some(agent) = &self.agent {
            agent.install(node).map_err(|reason| SystemError::Write {
                node: node.name,
                path: node.failpoints_dir(),
                reason,
            })?;
        }
        if let Some(coverage) = &self.coverage {
            let path = node.dir.join(COVERAGE_DIR);
            coverage.install(node).map_err(|reason| SystemError::Write {
                node: node.name,
                path,
                reason,
            })?;
        }
        let [log4j2, log4j1] = self.jvm.log_configs();
        write(Self::log_config_file(node), log4j2)?;
        write(Self::log4j1_config_file(node), log4j1)
    }

    fn capabilities(&self) -> &[Capability] {
        Self::capabilities_of(&self.distribution.version)
    }

    fn log_patterns(&self) -> Vec<LogPattern> {
        [log_patterns::jvm(), log_patterns::libc(), log_patterns::kafka_events()].concat()
    }

    fn clock(&self) -> ClockSource {
        ClockSource::ThreadDump
    }

    fn prepare(&self, node: &NodeSpec, all: &[NodeSpec]) -> Vec<Launch> {
        if !self.has_dynamic_quorum() {
            return self.format(node, &[]);
        } else if !node.role.is_controller() {
            return self.prepare_replacement(node, all);
        }
        // A directory ID has the format of a cluster ID.
        let voters = list_controllers(all, |it| {
            let id = it.name.id();
            format!("{id}@{}:{}", it.endpoint(CONTROLLER_PORT), cluster_id(!u64::from(id)))
        });
        self.format(node, &["--initial-controllers", &voters])
    }

    fn prepare_replacement(&self, node: &NodeSpec, _all: &[NodeSpec]) -> Vec<Launch> {
        self.format(node, &["--no-initial-controllers"])
    }

    fn launch(&self, node: &NodeSpec, _all: &[NodeSpec]) -> Launch {
        let config = config_file(node).display().to_string();
        let quick = [JVM.as_slice(), &HEAP].concat();
        let flags = if self.options.stock_jvm { &STOCK } else { quick.as_slice() };
        let coverage = self.coverage.iter().flat_map(|_| CoverageAgent::jvm_flags());
        let agents: Vec<_> =
            coverage.chain(self.agent.as_ref().map(|_| FailpointAgent::jvm_flag(node))).collect();
        let flags = flags.iter().copied().chain(agents.iter().map(String::as_str));
        let flags: Vec<&str> = flags.chain(self.jvm.effective_flags()).collect();
        let mut launch = self.java(node, &flags, "kafka.Kafka", &[&config]);
        let agents = self.jvm.flags.iter().filter_map(|flag| JvmOptions::agent_of(flag));
        // Any other agent can only be part of an image.
        launch.read_only.extend(agents.filter(|it| it.exists()).map(Path::to_owned));
        match &self.faketime {
            Some(library) if self.distribution.runs_in_container() => {
                with_faketime(launch, node, library)
            }
            Some(library) => with_faketime(launch.reading(library), node, library),
            None => launch,
        }
    }
}

fn list_controllers(all: &[NodeSpec], format: impl Fn(&NodeSpec) -> String) -> String {
    all.iter().filter(|it| it.role.is_controller()).map(format).collect::<Vec<_>>().join(",")
}

/// Returns the major and minor Apache Kafka release of `version`. Confluent adds 4 to the major one.
pub fn apache_release(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split('.').map(|number| number.parse::<u32>().ok());
    let (major, minor) = (numbers.next()??, numbers.next()??);
    Some((if version.contains("-c") && major >= 7 { major - 4 } else { major }, minor))
}

/// Checks that libfaketime is installed, which clock skew on Kafka nodes requires.
pub fn check_clock_support() -> Result<(), BackendError> {
    find_faketime().map(drop)
}

fn debian_faketime() -> PathBuf {
    format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH).into()
}

/// Finds the multithreaded libfaketime, trying Debian's path first.
fn find_faketime() -> Result<PathBuf, BackendError> {
    let others = ["/usr/lib64", "/usr/lib"].map(|dir| format!("{dir}/faketime/libfaketimeMT.so.1"));
    let mut candidates = [debian_faketime()].into_iter().chain(others.map(PathBuf::from));
    candidates.find(|path| path.is_file()).ok_or_else(|| BackendError::Missing {
        what: "clock skew for Kafka",
        reason: "libfaketimeMT.so.1 is not installed".to_owned(),
        remedy: "Install it (Debian: apt-get install faketime).".to_owned(),
    })
}

/// Preloads libfaketime to skew the wall clock by the offset in the node's clock file. Monotonic
/// clocks and file timestamps are unaffected.
fn with_faketime(mut launch: Launch, node: &NodeSpec, library: &Path) -> Launch {
    let settings = [
        ("LD_PRELOAD", library.display().to_string()),
        ("FAKETIME_TIMESTAMP_FILE", node.clock_file().display().to_string()),
        ("FAKETIME_CACHE_DURATION", "1".to_owned()),
        ("DONT_FAKE_MONOTONIC", "1".to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        // Disable libfaketime's monotonic clock workaround. With some glibc versions, it makes
        // every timed wait in the JVM return immediately, so the node spins.
        ("FAKETIME_FORCE_MONOTONIC_FIX", "0".to_owned()),
        ("NO_FAKE_STAT", "1".to_owned()),
    ];
    launch.env.extend(settings.map(|(name, value)| (name.to_owned(), value)));
    launch
}

/// Derives a cluster id, 16 bytes in URL-safe base64, from the seed.
pub fn cluster_id(seed: u64) -> String {
    use sha2::{Digest, Sha256};
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let hash = Sha256::digest(format!("highwater cluster {seed}"));
    let bits = |index: usize| {
        // 22 digits of 6 bits cover 128 bits; the last digit has 4 bits of padding.
        (0..6).fold(0_u8, |digit, bit| {
            let at = index * 6 + bit;
            let set = at < 128 && hash[at / 8] & (0x80 >> (at % 8)) != 0;
            digit << 1 | u8::from(set)
        })
    };
    let id: String = (0..22).map(|index| char::from(ALPHABET[usize::from(bits(index))])).collect();
    // Derive another id if this one starts with a dash, which Kafka's tools would parse as a flag.
    if id.starts_with('-') { cluster_id(seed.wrapping_add(1 << 63).wrapping_add(1)) } else { id }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_id_is_valid_and_determined_by_seed() {
        for seed in 0..200 {
            let id = cluster_id(seed);
            assert_eq!(id.len(), 22);
            assert!(!id.starts_with('-'), "{id}");
            assert!("AQgw".contains(id.chars().last().unwrap()), "{id} has nonzero padding bits");
            assert_eq!(id, cluster_id(seed));
        }
        assert_ne!(cluster_id(1), cluster_id(2));
    }

    #[test]
    fn capabilities_depend_on_the_release() {
        for (version, newest) in [
            ("3.5.2", Capability::DynamicBrokerConfigs),
            ("7.6.1-ccs", Capability::TieredStorage),
            ("3.8.1", Capability::MultipleLogDirs),
            ("3.9.1", Capability::DynamicQuorum),
            ("4.0.0", Capability::ConsumerGroupProtocol),
            ("4.2.0", Capability::ShareGroups),
        ] {
            assert_eq!(Kafka::capabilities_of(version).last(), Some(&newest), "{version}");
        }
    }
}
