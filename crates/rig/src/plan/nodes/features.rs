//! Optional features of a cluster: zones, follower reads, several log directories, tiered storage and a
//! second release to upgrade to.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cluster::kafka::{DYNAMIC_QUORUM, ELR, FAULTY_REMOTE_STORAGE, KafkaBuild};
use cluster::kafka::{TIERED_TOPIC_CONFIGS, apache_release};
use cluster::{NodeName, log_dir_configs};
use history::{Capability, Effect};
use nemesis::FaultKind;
use semver::Version;
use serde::{Deserialize, Serialize};

use super::system::{BuildSource, SystemChoice, SystemKind, executable, split_build};
use crate::plan::{ClusterPlan, Plan};
use crate::process::exit::Failure;
use crate::systems::SystemFlag;

const MAX_LOG_DIRS: u32 = 16;
const AUTO_JOIN: &str = "controller.quorum.auto.join.enable";

const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// Features that take several configs each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Features {
    /// Give each broker its own rack unless there are zones, and spread the consumers over the racks.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) follower_reads: bool,
    /// Log directories per broker, if there are several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_dirs: Option<u32>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tiered_storage: bool,
    /// The number of zones. A node's zone, and a broker's rack, is its ID modulo this number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zones: Option<u32>,
}

impl Features {
    /// Returns the broker configs. The system adds those of tiered storage, which name its plugin.
    pub(crate) fn broker_configs(self) -> BTreeMap<String, String> {
        let mut configs = self.log_dirs.map_or_default(log_dir_configs);
        let mut set = |name: &str, value: String| configs.insert(name.to_owned(), value);
        if self.follower_reads {
            set("broker.rack", "rack-{{id}}".to_owned());
            set("replica.selector.class", RACK_AWARE_SELECTOR.to_owned());
        }
        if let Some(zones) = self.zones {
            set("broker.rack", format!("rack-{{{{id%{zones}}}}}"));
        }
        configs
    }
}

/// The release that the nodes move to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UpgradePlan {
    pub version: String,
    /// A build of Kafka, or an executable with the in-repo broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<PathBuf>,
    /// Return to the initial release instead of finalizing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) rolls_back: bool,
}

impl UpgradePlan {
    /// Parses the value of `--upgrade-to` for `cluster`.
    pub(crate) fn parse(text: &str, cluster: &ClusterPlan) -> Result<Self, Failure> {
        let invalid = |reason: String| Failure::usage(format!("--upgrade-to {text}: {reason}"));
        cluster.system.check_flag(SystemFlag::UpgradeTo)?;
        if Version::parse(text).is_ok() {
            return Err(invalid(format!("name the system too, as in kafka:{text}")));
        }
        let (version, path) = if !text.contains('/') || split_build(text).is_some() {
            let SystemChoice { system, version, build } =
                SystemChoice::resolve(text, None).map_err(|failure| invalid(failure.message))?;
            if build.image().is_some() {
                return Err(invalid("it takes a release or a path, but no image".to_owned()));
            }
            if system != cluster.system {
                return Err(invalid(format!(
                    "the cluster runs {}; add --system {system}",
                    cluster.system
                )));
            }
            (version, build.path().map(Path::to_owned))
        } else if cluster.system.accepts(SystemFlag::KafkaHome) {
            let home =
                Path::new(text).canonicalize().map_err(|error| invalid(error.to_string()))?;
            (KafkaBuild::locate(&home).map_err(invalid)?.version, Some(home))
        } else {
            let program = executable(Path::new(text)).map_err(|it| invalid(it.to_owned()))?;
            (cluster.version.clone(), Some(program))
        };
        let releases = apache_release(&version).zip(apache_release(&cluster.version));
        if releases.is_some_and(|(to, from)| to < from) {
            return Err(invalid(format!(
                "it cannot read the metadata of {}; to test a downgrade, start with {version} and \
                 add --rollback",
                cluster.version
            )));
        }
        Ok(Self { version, path, rolls_back: false })
    }
}

impl ClusterPlan {
    /// Returns true if this release of the system declares `capability`.
    pub(crate) fn supports(&self, capability: Capability) -> bool {
        self.system.definition().capabilities_of(&self.version).contains(&capability)
    }

    pub fn has_dynamic_quorum(&self) -> bool {
        self.has_config(DYNAMIC_QUORUM) && self.supports(Capability::DynamicQuorum)
    }

    pub(crate) fn has_remote_faults(&self) -> bool {
        self.has_config(FAULTY_REMOTE_STORAGE)
    }

    fn has_config(&self, (name, value): (&str, &str)) -> bool {
        self.system_config.get(name).is_some_and(|it| it == value)
    }

    /// Returns the plan of the same cluster after its upgrade.
    pub(crate) fn upgraded(&self) -> Option<Self> {
        let UpgradePlan { version, path, .. } = self.upgrade.clone()?;
        let build = match path {
            Some(path) if self.system.accepts(SystemFlag::KafkaHome) => {
                BuildSource::Directory(path)
            }
            Some(path) => BuildSource::Executable(path),
            None => BuildSource::Release,
        };
        Some(Self { version, build, upgrade: None, ..self.clone() })
    }

    /// Returns the reason why the cluster cannot have its features.
    pub(crate) fn check_features(&self) -> Result<(), String> {
        let Features { follower_reads, log_dirs, tiered_storage, zones } = self.features;
        if let Some(zones) = zones {
            self.check_zones(zones).map_err(|reason| format!("--zones {zones}: {reason}"))?;
        }
        if let Some(count) = log_dirs.filter(|count| !(2..=MAX_LOG_DIRS).contains(count)) {
            return Err(format!("--log-dirs {count}: must be from 1 to {MAX_LOG_DIRS}"));
        }
        if tiered_storage && log_dirs.is_some() && apache_release(&self.version) == Some((3, 7)) {
            return Err("--tiered-storage with --log-dirs needs Kafka 3.8 or later".to_owned());
        }
        if let Some(level) = self.system_config.get(DYNAMIC_QUORUM.0).filter(|it| *it != "0")
            && self.system.accepts(SystemFlag::KafkaHome)
            && !self.has_dynamic_quorum()
        {
            return Err(format!("kraft.version={level}: must be 0, or 1 from Kafka 3.9 on"));
        }
        if self.system == SystemKind::Kafka && self.system_config.contains_key(ELR) {
            let is_available = self.formatted_release().is_none_or(|it| it >= (4, 0));
            if self.requested_elr().is_none_or(|is_on| is_on && !is_available) {
                return Err(format!("{ELR} must be false, or true from Kafka 4.0 on"));
            }
        }
        for (is_used, flag, capability) in [
            (follower_reads, SystemFlag::FollowerReads, None),
            (log_dirs.is_some(), SystemFlag::LogDirs, Some(Capability::MultipleLogDirs)),
            (tiered_storage, SystemFlag::TieredStorage, Some(Capability::TieredStorage)),
            (self.upgrade.is_some(), SystemFlag::UpgradeTo, None),
            (self.build.program().is_some(), SystemFlag::Program, None),
        ] {
            if !is_used {
                continue;
            }
            self.system.check_flag(flag).map_err(|failure| failure.message)?;
            if let Some(needed) = capability.filter(|needed| !self.supports(*needed)) {
                let (flag, release) = (flag.name(), self.label());
                return Err(format!("{flag} needs the capability {needed}, which {release} lacks"));
            }
        }
        Ok(())
    }

    fn check_zones(&self, zones: u32) -> Result<(), String> {
        if zones < 2 || !self.brokers.is_multiple_of(zones) {
            return Err(format!(
                "must be at least 2, and divide the {} brokers evenly",
                self.brokers
            ));
        }
        if self.existing.is_some() || !self.system.accepts(SystemFlag::FollowerReads) {
            return Err(format!("the rig cannot set the racks of {}", self.label()));
        }
        if self.system_config.contains_key("broker.rack") {
            return Err("cannot be combined with the config broker.rack".to_owned());
        }
        Ok(())
    }

    /// Returns the nodes of each zone, including dedicated controllers.
    pub(crate) fn zones(&self) -> Vec<Vec<NodeName>> {
        let count = self.features.zones.unwrap_or(0);
        let nodes = || self.roles().into_iter().map(|(node, _)| node);
        (0..count).map(|zone| nodes().filter(|node| node.id() % count == zone).collect()).collect()
    }

    /// Returns what the cluster lacks for `fault`, such as `--log-dirs 2 or more`.
    pub(crate) fn lacks_for(&self, fault: FaultKind) -> Option<&'static str> {
        if self.existing.is_some() {
            return None;
        }
        if let Some(lacking) = self.system.definition().lacks_for(fault) {
            return Some(lacking);
        }
        if fault.is_failpoint() && !self.supports(Capability::Failpoints) {
            return Some("the capability failpoints");
        }
        fault.spec().effects.iter().find_map(|effect| match effect {
            Effect::VoterChange if !self.has_dynamic_quorum() => {
                Some("Kafka 3.9 or later with the config kraft.version=1")
            }
            // Such a controller undoes its own removal.
            Effect::VoterChange if self.has_config((AUTO_JOIN, "true")) => {
                Some("controller.quorum.auto.join.enable=false")
            }
            Effect::RemoteStoreFailure if !self.features.tiered_storage => Some("--tiered-storage"),
            Effect::DiskLoss if self.controllers == 0 && fault.needs_dedicated_controllers() => {
                Some("dedicated --controllers")
            }
            Effect::LogDirFailure | Effect::LogDirMove if self.features.log_dirs.is_none() => {
                Some("--log-dirs 2 or more")
            }
            Effect::ReleaseChange if self.upgrade.is_none() => Some("--upgrade-to"),
            Effect::BrokerConfigChange if !self.supports(Capability::DynamicBrokerConfigs) => {
                Some("the capability dynamic-broker-configs")
            }
            _ => None,
        })
    }
}

impl Plan {
    /// Adds the topic and consumer configs of the cluster's features, keeping the user's.
    pub(crate) fn add_feature_configs(&mut self) {
        let features = self.cluster.features;
        for (name, value) in TIERED_TOPIC_CONFIGS.iter().filter(|_| features.tiered_storage) {
            self.topic_config.entry((*name).to_owned()).or_insert_with(|| (*value).to_owned());
        }
        if features.follower_reads {
            let brokers = self.cluster.roles().into_iter().filter(|(_, role)| role.is_broker());
            let racks: Vec<u32> = match features.zones {
                Some(zones) => (0..zones).collect(),
                None => brokers.map(|(node, _)| node.id()).collect(),
            };
            let racks: Vec<String> = racks.iter().map(|rack| format!("rack-{rack}")).collect();
            let configs = &mut self.queue.consumer.extra;
            configs.entry("client.rack".to_owned()).or_insert_with(|| racks.join(","));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(flags: &str) -> Result<Plan, String> {
        crate::plan::options::patch::tests::plan(flags).map_err(|failure| failure.message)
    }

    #[test]
    fn stored_features_remain_readable() {
        let flags = "--system kafka:3.9.1 --follower-reads --log-dirs 2 --upgrade-to kafka:4.4.0 \
                     --rollback --nemesis kill --nemesis-trigger election --pause-writes --seed 1";
        let text = include_str!("../../../../../tests/stored/plan-6fddd58c.json");
        let stored: Plan = serde_json::from_str(text).unwrap();
        let planned = plan(flags).unwrap();
        assert_eq!(stored.cluster.features, planned.cluster.features);
        assert_eq!(stored.cluster.upgrade, planned.cluster.upgrade);
        assert_eq!(stored.nemesis, planned.nemesis);
    }

    #[test]
    fn features_and_faults_are_rejected_where_they_cannot_work() {
        for (flags, error) in [
            ("--log-dirs 2", "needs --system kafka"),
            ("--system kafka:3.6.2 --log-dirs 2", "which kafka 3.6.2 lacks"),
            ("--system kafka --nemesis log-dir-error", "needs --log-dirs"),
            ("--system kafka --backend docker --kafka-home a --kafka-image b", "each name a build"),
            ("--nemesis replace-disk", "needs dedicated --controllers"),
            ("--upgrade-to kafka:4.4.0", "add --system kafka"),
            ("--system kafka:3.9.1 --upgrade-to 4.4.0", "as in kafka:4.4.0"),
            ("--system kafka:4.4.0 --upgrade-to kafka:3.9.1", "add --rollback"),
            ("--system kafka:3.7.2 --tiered-storage --log-dirs 2", "3.8 or later"),
            ("--system kafka:3.8.1 --system-config kraft.version=1", "from Kafka 3.9 on"),
            ("--upgrade-to ./missing", "not an executable"),
            ("--upgrade-to highwater --nemesis-rhythm incidents", "steady or bursts"),
            ("--system kafka:3.9.1 --consumer-config group.protocol=consumer", "3.9.1 lacks"),
        ] {
            let actual = plan(flags).unwrap_err();
            assert!(actual.contains(error), "{flags}: {actual}");
        }
    }

    #[test]
    fn confluent_build_has_the_limits_of_its_apache_release() {
        let flags = "--system kafka:3.8.0 --tiered-storage --log-dirs 2";
        let mut cluster = plan(flags).unwrap().cluster;
        cluster.version = "7.8.0-ccs".to_owned();
        assert_eq!(cluster.check_features(), Ok(()));
        cluster.version = "7.7.0-ccs".to_owned();
        assert!(cluster.check_features().unwrap_err().contains("3.8 or later"));
    }

    #[test]
    fn features_add_their_configs_and_survive_in_a_history() {
        let flags = "--system kafka:3.9.1 --upgrade-to kafka:4.4.0 --follower-reads --log-dirs 2";
        let plan = plan(flags).unwrap().portable();
        assert_eq!(plan.queue.consumer.extra["client.rack"], "rack-1,rack-2,rack-3");
        let upgraded = plan.cluster.upgraded().unwrap();
        assert_eq!(upgraded.version, "4.4.0");
        let configs = upgraded.system_options().overrides;
        assert_eq!(configs["log.dirs"], "{{data-dir}}/disk1,{{data-dir}}/disk2");
        assert_eq!(configs["broker.rack"], "rack-{{id}}");
    }

    #[test]
    fn zones_divide_the_nodes_evenly_and_are_needed_by_their_target() {
        let cluster = plan("--brokers 4 --controllers 1 --zones 2 --target zone").unwrap().cluster;
        let nodes = |ids: &[u32]| ids.iter().copied().map(NodeName::new).collect::<Vec<_>>();
        assert_eq!(cluster.zones(), [nodes(&[2, 4]), nodes(&[1, 3, 5])]);
        assert_eq!(cluster.system_options().overrides["broker.rack"], "rack-{{id%2}}");
        for (flags, reason) in [
            ("--zones 2", "divide the 3 brokers"),
            ("--zones 0", "at least 2"),
            ("--zones 3 --system-config broker.rack=a", "broker.rack"),
            ("--target zone", "needs --zones"),
        ] {
            assert!(plan(flags).unwrap_err().contains(reason), "{flags}");
        }
    }
}
