//! Dynamic configs (IncrementalAlterConfigs, KIP-339).

use std::collections::BTreeMap;

use crate::controller::{
    ClusterState, ControllerError, ErrorKind, lowest_min_isr, min_isr, topics,
};
use crate::metadata::settings::{self, Kind, Setting};
use crate::metadata::without_effect::is_without_effect;
use crate::metadata::{Record, Resource, throttles};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    Set(String),
    Delete,
    /// Adds values to a list config.
    Append(String),
    /// Removes values from a list config.
    Subtract(String),
}

/// Alters the configs of one resource atomically. Fails on an unknown resource, unknown config or
/// invalid value.
pub fn alter(
    cluster: ClusterState<'_>,
    resource: &Resource,
    operations: &[(String, Operation)],
) -> Result<Vec<Record>, ControllerError> {
    // Deleting an unset config is a no-op even if its name is unknown, because tools clear possible
    // leftovers.
    let is_in_vain = |(name, operation): &&(String, Operation)| {
        *operation == Operation::Delete && cluster.image.setting(resource, name).is_none()
    };
    let records = operations
        .iter()
        .filter(|operation| !is_in_vain(operation))
        .map(|(name, operation)| {
            let setting = setting_of(resource, name)?;
            let value = value_after(cluster, resource, name, setting, operation)?;
            check_internal(resource, name, value.as_deref())?;
            Ok(Record::Setting { resource: resource.clone(), name: name.clone(), value })
        })
        .collect::<Result<_, _>>()?;
    match resource {
        Resource::Topic(name) if cluster.image.topic_by_name(name).is_none() => {
            Err(ControllerError::new(
                ErrorKind::UnknownTopicOrPartition,
                format!("topic {name} does not exist"),
            ))
        }
        Resource::Broker(id) if cluster.image.broker(*id).is_none() => Err(ControllerError::new(
            ErrorKind::BrokerIdNotRegistered,
            format!("broker {id} is not registered"),
        )),
        _ if operations.iter().any(|(name, _)| name == lowest_min_isr::MIN_ISR) => {
            Ok(min_isr::with_partition_changes(cluster, resource, records))
        }
        _ => Ok(records),
    }
}

/// Rejects a change after which retention would delete a coordinator's state.
fn check_internal(
    resource: &Resource,
    name: &str,
    value: Option<&str>,
) -> Result<(), ControllerError> {
    match resource {
        Resource::Topic(topic)
            if topics::is_internal(topic)
                && name == "cleanup.policy"
                && value != Some("compact") =>
        {
            let reason = format!("{topic} requires cleanup.policy `compact`");
            Err(ControllerError::new(ErrorKind::InvalidConfig, reason))
        }
        _ => Ok(()),
    }
}

/// Replaces all configs of a resource with `requested`. Fails like [`alter`].
pub fn replace(
    cluster: ClusterState<'_>,
    resource: &Resource,
    requested: &BTreeMap<String, String>,
) -> Result<Vec<Record>, ControllerError> {
    let known = cluster.image.settings_of(resource).into_keys();
    let gone =
        known.filter(|name| !requested.contains_key(name)).map(|name| (name, Operation::Delete));
    let set = requested.iter().map(|(name, value)| (name.clone(), Operation::Set(value.clone())));
    alter(cluster, resource, &gone.chain(set).collect::<Vec<_>>())
}

/// Looks up a config definition. Returns `None` for ignored broker configs, which are stored
/// unvalidated.
fn setting_of(
    resource: &Resource,
    name: &str,
) -> Result<Option<&'static Setting>, ControllerError> {
    let found = match resource {
        Resource::Topic(_) => settings::find(name),
        Resource::Group(_) => settings::find_of_group(name),
        Resource::User(_) => None,
        Resource::Broker(_) | Resource::AllBrokers if is_without_effect(name) => return Ok(None),
        Resource::Broker(_) | Resource::AllBrokers => {
            settings::find_by_broker_name(name).or_else(|| throttles::find_rate(name))
        }
    };
    found.map(Some).ok_or_else(|| {
        ControllerError::new(
            ErrorKind::InvalidConfig,
            format!("{name} is not a dynamic config of this resource"),
        )
    })
}

fn value_after(
    cluster: ClusterState<'_>,
    resource: &Resource,
    name: &str,
    setting: Option<&Setting>,
    operation: &Operation,
) -> Result<Option<String>, ControllerError> {
    let invalid = |reason: String| ControllerError::new(ErrorKind::InvalidConfig, reason);
    let is_list =
        setting.is_some_and(|setting| matches!(setting.kind, Kind::SomeOf(_) | Kind::Replicas));
    let now = || {
        let default = setting.map_or("", |setting| setting.default);
        let value = cluster.image.setting(resource, name).unwrap_or(default);
        let parts = value.split(',').map(str::trim).filter(|part| !part.is_empty());
        parts.map(str::to_owned).collect::<Vec<String>>()
    };
    let value = match operation {
        Operation::Delete => return Ok(None),
        Operation::Set(value) => value.clone(),
        Operation::Append(_) | Operation::Subtract(_) if !is_list => {
            return Err(ControllerError::new(
                ErrorKind::InvalidConfig,
                format!("{name} is not a list"),
            ));
        }
        Operation::Append(more) => {
            let mut parts = now();
            parts.push(more.clone());
            parts.join(",")
        }
        Operation::Subtract(less) => {
            let mut parts = now();
            parts.retain(|part| !less.split(',').any(|gone| gone.trim() == part));
            parts.join(",")
        }
    };
    setting.map_or(Ok(value.clone()), |setting| setting.accept(&value)).map_err(invalid).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::testing::Cluster;
    use crate::types::NodeId;

    fn topic() -> Resource {
        Resource::Topic("t".to_owned())
    }

    fn one(
        cluster: &Cluster,
        resource: &Resource,
        name: &str,
        operation: Operation,
    ) -> Result<Vec<Record>, ControllerError> {
        alter(cluster.state(), resource, &[(name.to_owned(), operation)])
    }

    #[test]
    fn list_config_supports_append_subtract_and_delete() {
        let mut cluster = Cluster::of(1).with_topic("t", &[&[1]]);
        let now = |cluster: &Cluster| {
            cluster.image().setting(&topic(), "cleanup.policy").map(str::to_owned)
        };
        let append = Operation::Append("compact".to_owned());
        cluster.apply(&one(&cluster, &topic(), "cleanup.policy", append).unwrap());
        assert_eq!(now(&cluster).as_deref(), Some("delete,compact"));
        let subtract = Operation::Subtract("delete".to_owned());
        cluster.apply(&one(&cluster, &topic(), "cleanup.policy", subtract).unwrap());
        assert_eq!(now(&cluster).as_deref(), Some("compact"));
        cluster.apply(&one(&cluster, &topic(), "cleanup.policy", Operation::Delete).unwrap());
        assert_eq!(now(&cluster), None);
    }

    #[test]
    fn replace_deletes_omitted_configs() {
        let mut cluster = Cluster::of(1).with_topic("t", &[&[1]]);
        for (name, value) in [("retention.ms", "5"), ("segment.ms", "7")] {
            let set = Operation::Set(value.to_owned());
            cluster.apply(&one(&cluster, &topic(), name, set).unwrap());
        }
        let requested = |name: &str| BTreeMap::from([(name.to_owned(), "9".to_owned())]);
        cluster.apply(&replace(cluster.state(), &topic(), &requested("segment.ms")).unwrap());
        assert_eq!(cluster.image().settings_of(&topic()), requested("segment.ms"));
        assert!(replace(cluster.state(), &topic(), &requested("no.such")).is_err());
    }

    #[test]
    fn internal_topic_can_neither_lose_its_compaction_nor_grow() {
        let name = "__consumer_offsets";
        let mut cluster = Cluster::of(1).with_topic(name, &[&[1]]);
        let (topic, policy) = (Resource::Topic(name.to_owned()), "cleanup.policy");
        cluster.apply(&one(&cluster, &topic, policy, Operation::Set("compact".into())).unwrap());
        for rejected in [
            one(&cluster, &topic, policy, Operation::Append("delete".into())),
            one(&cluster, &topic, policy, Operation::Delete),
            replace(cluster.state(), &topic, &BTreeMap::new()),
        ] {
            assert_eq!(rejected.unwrap_err().kind, ErrorKind::InvalidConfig);
        }
        let grown = topics::grow(cluster.state(), name, 2, None, 0);
        assert_eq!(grown.unwrap_err().kind, ErrorKind::InvalidPartitions);
    }

    /// kafka-reassign-partitions clears throttles whether or not they are set.
    #[test]
    fn deleting_unset_config_is_noop() {
        let cluster = Cluster::of(1).with_topic("t", &[&[1]]);
        for name in ["retention.ms", "leader.replication.throttled.replicas"] {
            assert_eq!(one(&cluster, &topic(), name, Operation::Delete).unwrap(), []);
        }
    }

    #[test]
    fn ignored_broker_config_is_still_stored() {
        let mut cluster = Cluster::of(1).with_topic("t", &[&[1]]);
        let name = "sasl.kerberos.min.time.before.relogin";
        let set = || Operation::Set("58000".to_owned());
        let broker = Resource::Broker(NodeId(1));
        cluster.apply(&one(&cluster, &broker, name, set()).unwrap());
        assert_eq!(cluster.image().setting(&broker, name), Some("58000"));
        assert_eq!(
            one(&cluster, &topic(), name, set()).unwrap_err().kind,
            ErrorKind::InvalidConfig
        );
    }

    /// As in Kafka, the group does not have to exist.
    #[test]
    fn configs_can_be_set_on_a_group() {
        let mut cluster = Cluster::of(1);
        let group = Resource::Group("g".to_owned());
        let set = || Operation::Set("50000".to_owned());
        let name = "consumer.session.timeout.ms";
        cluster.apply(&one(&cluster, &group, name, set()).unwrap());
        assert_eq!(cluster.image().setting(&group, name), Some("50000"));
        assert!(one(&cluster, &group, "retention.ms", set()).is_err());
    }

    #[test]
    fn invalid_alterations_are_rejected() {
        let cluster = Cluster::of(1).with_topic("t", &[&[1]]);
        let set = |value: &str| Operation::Set(value.to_owned());
        let kind = |resource: &Resource, name: &str, operation: Operation| {
            one(&cluster, resource, name, operation).unwrap_err().kind
        };
        assert_eq!(kind(&topic(), "no.such", set("1")), ErrorKind::InvalidConfig);
        assert_eq!(kind(&topic(), "retention.ms", set("-2")), ErrorKind::InvalidConfig);
        let append = Operation::Append("1".to_owned());
        assert_eq!(kind(&topic(), "retention.ms", append), ErrorKind::InvalidConfig);
        let append = Operation::Append("false".to_owned());
        assert_eq!(kind(&topic(), "preallocate", append), ErrorKind::InvalidConfig);
        let other = Resource::Topic("x".to_owned());
        assert_eq!(kind(&other, "retention.ms", set("1")), ErrorKind::UnknownTopicOrPartition);
        assert_eq!(kind(&other, "retention.ms", set("-2")), ErrorKind::InvalidConfig);
        let broker = Resource::Broker(NodeId(9));
        assert_eq!(kind(&broker, "log.retention.ms", set("1")), ErrorKind::BrokerIdNotRegistered);
        assert!(one(&cluster, &Resource::AllBrokers, "log.retention.ms", set("1")).is_ok());
    }

    #[test]
    fn list_values_are_deduplicated() {
        let mut cluster = Cluster::of(1).with_topic("t", &[&[1]]);
        let name = "cleanup.policy";
        let append = |words: &str| Operation::Append(words.to_owned());
        cluster.apply(&one(&cluster, &topic(), name, append("delete, compact")).unwrap());
        assert_eq!(cluster.image().setting(&topic(), name), Some("delete,compact"));
        let subtract = |words: &str| Operation::Subtract(words.to_owned());
        let mut emptied = cluster.clone();
        emptied.apply(&one(&cluster, &topic(), name, subtract("compact,delete")).unwrap());
        assert_eq!(emptied.image().setting(&topic(), name), Some(""));
        emptied.apply(&one(&emptied, &topic(), name, append("compact")).unwrap());
        assert_eq!(emptied.image().setting(&topic(), name), Some("compact"));
        let error = one(&cluster, &topic(), name, append("burn")).unwrap_err();
        assert_eq!(error.kind, ErrorKind::InvalidConfig);
    }

    /// A topic config has a different name at broker level, but the same valid values.
    #[test]
    fn broker_config_uses_broker_name_and_topic_validation() {
        let cluster = Cluster::of(1);
        let kind = |name: &str, value: &str| {
            let set = Operation::Set(value.to_owned());
            one(&cluster, &Resource::Broker(NodeId(1)), name, set).map_err(|error| error.kind)
        };
        assert!(kind("log.retention.ms", "5").is_ok());
        assert_eq!(kind("log.retention.ms", "soon"), Err(ErrorKind::InvalidConfig));
        assert_eq!(kind("retention.ms", "5"), Err(ErrorKind::InvalidConfig));
        assert_eq!(kind("", "5"), Err(ErrorKind::InvalidConfig));
    }

    #[test]
    fn altering_configs_of_a_user_is_rejected() {
        let cluster = Cluster::of(1);
        let set = Operation::Set("1".to_owned());
        let error =
            one(&cluster, &Resource::User("u".to_owned()), "retention.ms", set).unwrap_err();
        assert_eq!(error.kind, ErrorKind::InvalidConfig);
    }

    #[test]
    fn altering_one_config_keeps_the_others() {
        let mut cluster = Cluster::of(1).with_topic("t", &[&[1]]);
        for name in ["retention.ms", "segment.ms"] {
            let set = Operation::Set("5".to_owned());
            cluster.apply(&one(&cluster, &topic(), name, set).unwrap());
        }
        assert_eq!(cluster.image().settings_of(&topic()).len(), 2);
    }

    #[test]
    fn append_to_unset_list_keeps_its_default() {
        let mut cluster = Cluster::of(1).with_topic("t", &[&[1]]);
        let append = Operation::Append("compact".to_owned());
        cluster.apply(&one(&cluster, &topic(), "cleanup.policy", append).unwrap());
        assert_eq!(
            cluster.image().settings_of(&topic())["cleanup.policy"].clone(),
            "delete,compact"
        );
    }

    #[test]
    fn replace_removes_omitted_configs() {
        let mut cluster = Cluster::of(1).with_topic("t", &[&[1]]);
        cluster.set("t", "retention.ms", "5");
        let requested = BTreeMap::from([("segment.ms".to_owned(), "7".to_owned())]);
        cluster.apply(&replace(cluster.state(), &topic(), &requested).unwrap());
        assert_eq!(cluster.image().settings_of(&topic()).len(), 1);
    }

    #[test]
    fn replica_is_throttled_if_it_is_listed_and_its_broker_has_a_rate() {
        let mut cluster = Cluster::of(2).with_topic("t", &[&[1, 2], &[1, 2]]);
        let replicas = "leader.replication.throttled.replicas";
        let rate = "leader.replication.throttled.rate";
        let topic = Resource::Topic("t".to_owned());
        let mut set = |resource: &Resource, name: &str, value: &str| {
            let change = (name.to_owned(), Operation::Set(value.to_owned()));
            let records = alter(cluster.state(), resource, &[change]).ok()?;
            cluster.apply(&records);
            let of = |(broker, index)| {
                throttles::rate(cluster.image(), &throttles::LEADER, NodeId(broker), &topic, index)
            };
            Some([(1, 0), (1, 1), (2, 1)].map(of))
        };
        assert_eq!(set(&topic, replicas, "0:1, 1:2"), Some([None; 3]));
        assert_eq!(set(&Resource::AllBrokers, rate, "7"), Some([Some(7), None, Some(7)]));
        let broker = Resource::Broker(NodeId(2));
        assert_eq!(set(&broker, rate, "9"), Some([Some(7), None, Some(9)]));
        assert_eq!(set(&topic, replicas, "*"), Some([Some(7), Some(7), Some(9)]));
        for invalid in ["0", "0:x", "*,0:1"] {
            assert_eq!(set(&topic, replicas, invalid), None, "{invalid}");
        }
        assert_eq!(set(&broker, rate, "-1"), None);
    }
}
