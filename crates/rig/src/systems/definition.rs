//! The traits through which the driver plans, installs and configures a system.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cluster::AuxiliaryPlan;
use cluster::compose::Original;
use cluster::docker::{ImageChoice, ImageInfo};
use cluster::{NodeName, Role, System, SystemOptions};
use history::Capability;
use nemesis::{FaultKind, Needs};
use tokio::runtime::Runtime;
use tracing_subscriber::filter::Targets;

use super::kafka_configs::{self, ConfigError};
use super::software::{BackendKind, Software};
use super::tuning::Tuning;
use crate::process::exit::Failure;

/// A system's properties that are known before it is installed.
pub trait Definition: Sync {
    /// Returns the version that `--system NAME` selects.
    fn default_version(&self) -> &'static str;

    /// Returns the capabilities of the default version.
    fn capabilities(&self) -> &'static [Capability];

    /// Returns the same list as [`System::capabilities`].
    fn capabilities_of(&self, _version: &str) -> &'static [Capability] {
        self.capabilities()
    }

    /// Locates the software, and downloads it if necessary. Blocks the thread. Called again inside
    /// the sandbox, which has no network, so downloads must be cached.
    fn install(&self, software: Software<'_>) -> Result<Arc<dyn Installation>, Failure>;

    /// Returns true if [`Self::install`] may download something, after checking what it can without
    /// downloading.
    fn check_download(&self, _software: Software<'_>) -> Result<bool, Failure> {
        Ok(false)
    }

    /// Returns the services that must run before the nodes start.
    fn services(&self) -> Option<AuxiliaryPlan> {
        None
    }

    /// Returns true if only the running brokers can tell their API versions and IDs.
    fn needs_discovery(&self) -> bool {
        false
    }

    /// Returns the time after which other brokers take over from a failed one, if that is declared.
    fn failover_time(&self) -> Option<Duration> {
        None
    }

    /// Returns the time after which the controller fences a silent broker, if the rig cannot set it.
    fn session_timeout(&self) -> Option<Duration> {
        None
    }

    /// Returns the only backend that can run the system, if it has no choice.
    fn required_backend(&self) -> Option<BackendKind> {
        None
    }

    /// Returns the system-specific flags that apply.
    fn flags(&self) -> &'static [SystemFlag] {
        &[]
    }

    fn tuning(&self) -> Tuning {
        Tuning::CONSERVATIVE
    }

    fn topology(&self) -> Topology {
        Topology::KRAFT
    }

    /// Returns false if the nodes would never see broker config `name`.
    fn receives_config(&self, _name: &str) -> bool {
        true
    }

    /// Returns the configs that the nodes agree on, if the rig cannot set them.
    fn fixed_configs(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    /// Returns true if the nodes implement only the broker configs of the rig's tables.
    fn rejects_unknown_configs(&self) -> bool {
        false
    }

    /// Names the missing feature, if the system cannot provide `needs` on any host.
    fn lacks(&self, _needs: Needs) -> Option<&'static str> {
        None
    }

    /// Names what the system lacks for `fault`, beyond its needs and the capabilities.
    fn lacks_for(&self, _fault: FaultKind) -> Option<&'static str> {
        None
    }

    /// Returns true if a fault can block replication without the controllers' traffic.
    fn has_broker_listener(&self) -> bool {
        self.lacks(Needs::Relays).is_none()
    }

    /// Validates a topic config override.
    fn check_topic_config(&self, name: &str, value: &str) -> Result<(), ConfigError> {
        kafka_configs::check_topic_config(name, value)
    }

    /// Validates the value of `--node-log`.
    fn check_log_filter(&self, _filter: &Targets) -> Result<(), String> {
        Ok(())
    }

    /// Validates the name of a broker config override.
    fn check_broker_config(&self, _name: &str) -> Result<(), ConfigError> {
        Ok(())
    }

    /// Validates the configs that these nodes would have, without installing the system.
    fn check_nodes(
        &self,
        _roles: &[(NodeName, Role)],
        _options: SystemOptions,
    ) -> Result<(), ConfigError> {
        Ok(())
    }

    /// Validates a node's complete config before the node starts.
    fn check_node_config(&self, _config: BTreeMap<String, String>) -> Result<(), ConfigError> {
        Ok(())
    }

    /// Checks this system's own prerequisites for faults that require `needs`. Clock skew depends
    /// on the system's cooperation, so it is unavailable by default.
    fn check_prerequisite(&self, needs: Needs, _backend: BackendKind) -> Result<(), Failure> {
        match needs {
            Needs::Clocks => Err(Failure::unavailable("this system does not support clock skew")),
            _ => Ok(()),
        }
    }

    /// Builds the container image of `version`, from the distribution in `home` if given.
    fn build_image(
        &self,
        _runtime: &Runtime,
        _version: &str,
        _home: Option<&Path>,
    ) -> Result<ImageInfo, Failure> {
        Err(Failure::usage("this system has no container image to build"))
    }
}

/// The clusters that a system can form.
#[derive(Clone, Copy, Debug)]
pub struct Topology {
    /// The ID of the first node. The others follow consecutively.
    pub(crate) first_id: u32,
    pub(crate) max_brokers: u32,
    /// True if nodes can be dedicated controllers.
    pub(crate) has_controllers: bool,
    /// True if only one node serves clients at a time.
    pub(crate) has_standbys: bool,
    /// The role of each node, if the rig cannot choose them. The brokers come first.
    pub(crate) fixed_roles: Option<&'static [Role]>,
}

impl Topology {
    pub(super) const KRAFT: Self = Self {
        first_id: 1,
        max_brokers: u32::MAX,
        has_controllers: true,
        has_standbys: false,
        fixed_roles: None,
    };

    /// Returns the numbers of brokers and of dedicated controllers, if the rig cannot choose them.
    pub(crate) fn fixed_size(self) -> Option<(u32, u32)> {
        let roles = self.fixed_roles?;
        let count = |is_broker| {
            roles.iter().filter(|it| it.is_broker() == is_broker).count().try_into().ok()
        };
        count(true).zip(count(false))
    }
}

/// A system's software, ready to run.
pub trait Installation: Debug + Send + Sync {
    /// Configures the software for one cluster.
    fn configure(&self, setup: Setup<'_>) -> Result<Box<dyn System>, Failure>;

    /// Returns the image that the Docker backend runs, if there is one.
    fn image(&self) -> Option<ImageChoice> {
        None
    }

    /// Returns the Compose file whose services the Docker backend runs as the nodes, if there is one.
    fn original(&self) -> Option<Arc<Original>> {
        None
    }

    /// Returns the directory below [`Setup::dir`] that all nodes write to, if there is one.
    fn shared_dir(&self) -> Option<&Path> {
        None
    }

    /// Returns the files on the host that identify the build, in a stable order.
    fn files(&self) -> Vec<PathBuf> {
        Vec::new()
    }

    /// Asks the software for its version, if the plan cannot know that. Blocks the thread.
    fn reported_version(&self) -> Option<String> {
        None
    }

    /// Returns the commit from which the software was built, if it records that. Blocks the thread.
    fn commit(&self) -> Option<String> {
        None
    }

    /// Returns each file that a copy of the build needs, and its path below the one that selects that
    /// copy. Empty if the rig cannot copy the build, or can download it again.
    fn files_to_copy(&self) -> Vec<(PathBuf, PathBuf)> {
        Vec::new()
    }

    /// Returns the versions of the system and its runtime, by name, to be stored with the run.
    fn versions(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }
}

/// Parameters of [`Installation::configure`].
pub struct Setup<'a> {
    pub(crate) software: Software<'a>,
    pub(crate) brokers: u32,
    pub options: SystemOptions,
    /// The directory that holds the node directories.
    pub dir: &'a Path,
    /// Seed for the cluster ID.
    pub seed: u64,
}

/// A command-line option that only some systems accept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SystemFlag {
    Version,
    KafkaHome,
    KafkaImage,
    NodeLog,
    JvmOption,
    FollowerReads,
    LogDirs,
    TieredStorage,
    UpgradeTo,
    Program,
    Coverage,
}

impl SystemFlag {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Version => "NAME:VERSION",
            Self::KafkaHome => "--kafka-home",
            Self::KafkaImage => "--kafka-image",
            Self::NodeLog => "--node-log",
            Self::JvmOption => "--jvm-option",
            Self::FollowerReads => "--follower-reads",
            Self::LogDirs => "--log-dirs",
            Self::TieredStorage => "--tiered-storage",
            Self::UpgradeTo => "--upgrade-to",
            Self::Program => "--program",
            Self::Coverage => "--coverage",
        }
    }
}
