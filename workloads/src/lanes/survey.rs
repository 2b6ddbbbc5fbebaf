//! Reads the metadata of all lanes from every broker, while no lane acts.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use history::lane::{Configs, LaneEvent, TopicView, View, expires_soon};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::DescribeUserScramCredentialsRequest;
use tokio::sync::OwnedMutexGuard;
use wire::requests::{self, config_resource, resource};
use wire::{Connection, WireError, check_code, versions};

use super::brokers::{Brokers, MARKER_TOPIC, Retry};
use super::lane::Lane;
use crate::clients::protocol::client::send;
use crate::clients::protocol::configs::topic_overrides;
use crate::clients::protocol::observe::omitted;
use crate::shared::lane_support::LaneFeature;

/// The topic and broker configs that the models depend on.
const DEFAULTS: &[&str] = &[
    "cleanup.policy",
    "delete.retention.ms",
    "group.consumer.assignment.interval.ms",
    "group.consumer.session.timeout.ms",
    "group.share.delivery.count.limit",
    "group.share.record.lock.duration.ms",
    "log.durability",
    "log.flush.interval.messages",
    "log.retention.check.interval.ms",
    "max.message.bytes",
    "message.timestamp.type",
    "min.insync.replicas",
    "producer.id.expiration.ms",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
    "transactional.id.expiration.ms",
    "unclean.leader.election.enable",
];

type Credentials = BTreeMap<String, Vec<(i8, i32)>>;

pub(super) struct Snapshot {
    broker: i32,
    defaults: Configs,
    topics: BTreeMap<String, TopicView>,
    users: Option<Credentials>,
}

/// Records each lane's view on each broker that responds within `budget`.
pub(super) async fn survey(
    brokers: &Brokers,
    lanes: &mut [OwnedMutexGuard<Lane>],
    budget: Duration,
) {
    let survey = brokers.now_us();
    let topics: Vec<&str> = lanes.iter().map(|lane| lane.names.topic.as_str()).collect();
    let mut snapshots = Vec::new();
    for broker in brokers.ids() {
        let topics = &topics;
        snapshots.push(async move {
            let mut retry = Retry::within(budget);
            loop {
                let result = snapshot(brokers, broker, topics, survey).await;
                brokers.set_suspected(broker, result.is_err());
                if result.is_ok() || !retry.again().await {
                    return result.inspect_err(|error| tracing::debug!("survey of lanes: {error}"));
                }
            }
        });
    }
    let snapshots = join_all(snapshots).await;
    // Without a barrier a view may be outdated, unless the final reads have preceded it.
    let is_current = brokers.support.barrier.is_ok() || !budget.is_zero();
    for Snapshot { broker, defaults, mut topics, users } in snapshots.into_iter().flatten() {
        for lane in &mut *lanes {
            if lane.defaults.insert(defaults.clone()) {
                lane.record(LaneEvent::Defaults(defaults.clone()));
            }
            let topic = topics.remove(&lane.names.topic);
            lane.topic.expires = topic.as_ref().is_some_and(|it| expires(&it.configs, &defaults));
            let credentials =
                users.as_ref().map(|it| it.get(&lane.names.id).cloned().unwrap_or_default());
            if is_current {
                lane.record(LaneEvent::View(View { broker, survey, topic, credentials }));
            }
        }
    }
}

/// Returns true if a topic with these overrides deletes its records within seconds.
fn expires(overrides: &Configs, defaults: &Configs) -> bool {
    let value = |name: &str| overrides.get(name).or_else(|| defaults.get(name));
    expires_soon(|name, condition| value(name).is_some_and(|it| condition(it)))
}

/// Uses one connection, which rules out a restart after the barrier.
pub(super) async fn snapshot(
    brokers: &Brokers,
    broker: i32,
    topics: &[&str],
    required_us: u64,
) -> Result<Snapshot, WireError> {
    let mut connection = brokers.connect(broker).await?;
    brokers.catch_up(&mut connection, required_us).await?;
    let is_plain = brokers.support.is_plain;
    let defaults = if brokers.support.has(LaneFeature::TopicConfigs) {
        defaults(&mut connection, broker, is_plain).await?
    } else {
        Configs::new()
    };
    let topics = describe_topics(brokers, &mut connection, topics).await?;
    // A plain lane has no user.
    let users = if is_plain { None } else { describe_users(&mut connection).await? };
    Ok(Snapshot { broker, defaults, topics, users })
}

async fn defaults(
    connection: &mut Connection,
    broker: i32,
    is_plain: bool,
) -> Result<Configs, WireError> {
    let keys = || Some(DEFAULTS.iter().map(|&name| name.into()).collect());
    let request = requests::describe_configs(vec![
        config_resource(resource::BROKER, &broker.to_string(), keys()),
        config_resource(resource::TOPIC, MARKER_TOPIC, keys()),
    ]);
    let mut defaults = Configs::new();
    let results = send(connection, versions::DESCRIBE_CONFIGS, &request).await?.results;
    if results.iter().all(|it| it.resource_type != resource::TOPIC) {
        return Err(omitted(MARKER_TOPIC));
    }
    for result in results {
        // A stateless broker may have no configs of its own.
        if !(is_plain && result.resource_type == resource::BROKER) {
            check_code("DescribeConfigs", result.error_code)?;
        }
        let configs = result.configs.into_iter();
        defaults
            .extend(configs.filter_map(|it| Some((it.name.to_string(), it.value?.to_string()))));
    }
    Ok(defaults)
}

async fn describe_topics(
    brokers: &Brokers,
    connection: &mut Connection,
    names: &[&str],
) -> Result<BTreeMap<String, TopicView>, WireError> {
    let metadata = brokers.describe(connection, names).await?;
    let resources = names.iter().map(|name| config_resource(resource::TOPIC, name, None)).collect();
    let request = requests::describe_configs(resources);
    let mut results = BTreeMap::new();
    let has_configs = brokers.support.has(LaneFeature::TopicConfigs);
    if has_configs {
        let described = send(connection, versions::DESCRIBE_CONFIGS, &request).await?.results;
        results.extend(described.into_iter().map(|it| (it.resource_name.to_string(), it)));
    }
    let mut topics = BTreeMap::new();
    for mut topic in metadata {
        if topic.error_code == ResponseError::UnknownTopicOrPartition.code() {
            continue;
        }
        let name = topic.name.unwrap_or_default().0.to_string();
        let result = results.remove(&name).or_else(|| (!has_configs).then(Default::default));
        let result = result.ok_or_else(|| omitted(&name))?;
        check_code(&name, topic.error_code).and(check_code(&name, result.error_code))?;
        topic.partitions.sort_by_key(|it| it.partition_index);
        let replicas =
            topic.partitions.iter().map(|it| it.replica_nodes.iter().map(|id| id.0).collect());
        let (id, configs) = (topic.topic_id.to_string(), topic_overrides([result]));
        topics.insert(name, TopicView { id, configs, replicas: replicas.collect() });
    }
    Ok(topics)
}

async fn describe_users(connection: &mut Connection) -> Result<Option<Credentials>, WireError> {
    let request = DescribeUserScramCredentialsRequest::default().with_users(None);
    let response = match send(connection, versions::SCRAM_CREDENTIALS, &request).await {
        Err(WireError::Unsupported { .. }) => return Ok(None),
        Ok(it) if it.error_code == ResponseError::UnsupportedVersion.code() => return Ok(None),
        result => result?,
    };
    check_code("DescribeUserScramCredentials", response.error_code)?;
    let users = response.results.iter().map(|result| {
        let credentials = result.credential_infos.iter().map(|it| (it.mechanism, it.iterations));
        (result.user.to_string(), credentials.collect())
    });
    Ok(Some(users.collect()))
}
