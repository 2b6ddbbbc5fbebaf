//! Snapshots of each broker's view of topics, configs and SCRAM users.

use std::collections::BTreeMap;

use kafka_protocol::messages::DescribeUserScramCredentialsRequest;
use wire::requests::resource;
use wire::{
    Connection, TopicPartition, WireError, broker_addresses, check_code, requests, versions,
};

use super::{BROKERS, Item, Reported};
use crate::clients::protocol::configs::{format_configs, from_sources, topic_overrides};
use crate::conformance::canary;

/// The dynamic per-broker and cluster-wide config sources.
const DYNAMIC_BROKER_SOURCES: [i8; 2] = [2, 3];

/// Leaders and configs of the non-internal topics.
#[derive(Debug, Default)]
pub(super) struct Topics {
    leaders: BTreeMap<TopicPartition, LeaderPartition>,
    configs: BTreeMap<String, BTreeMap<String, String>>,
}

/// A partition to query on its leader.
#[derive(Clone, Debug)]
pub(super) struct LeaderPartition {
    pub(super) tp: TopicPartition,
    /// Leader epoch.
    pub(super) epoch: i32,
    /// Topic config overrides.
    pub(super) configs: BTreeMap<String, String>,
    broker: String,
}

impl Topics {
    /// Groups the partitions by leader address.
    pub(super) fn by_leader(&self) -> BTreeMap<String, Vec<LeaderPartition>> {
        let mut all: BTreeMap<String, Vec<LeaderPartition>> = BTreeMap::new();
        for led in self.leaders.values() {
            let configs = self.configs.get(&led.tp.0).cloned().unwrap_or_default();
            all.entry(led.broker.clone())
                .or_default()
                .push(LeaderPartition { configs, ..led.clone() });
        }
        all
    }
}

/// Adds the metadata of `broker` to `items` and returns its topics.
pub(super) async fn collect(
    connection: &mut Connection,
    broker: &str,
    is_baseline: bool,
    items: &mut BTreeMap<Item, Reported>,
) -> Result<Topics, WireError> {
    let mut insert = |check: &'static str, subject: &str, value: String| {
        let item = Item { check, subject: subject.to_owned(), copy_of: Some(broker.to_owned()) };
        items.insert(item, Reported::new(broker, value));
    };
    let request = requests::metadata_of_all_topics();
    let seen = connection.send(versions::METADATA, &request).await?;
    let brokers = broker_addresses(&seen);
    insert(BROKERS, "", format!("{brokers:?}"));
    let mut topics = Topics::default();
    for topic in seen.topics.iter().filter(|topic| topic.error_code == 0) {
        let Some(name) = topic.name.as_ref().map(|name| name.0.to_string()) else { continue };
        let replicas: BTreeMap<i32, Vec<i32>> = topic
            .partitions
            .iter()
            .map(|entry| {
                (entry.partition_index, entry.replica_nodes.iter().map(|id| id.0).collect())
            })
            .collect();
        insert("topic-id", &name, topic.topic_id.to_string());
        // A pending reassignment changes the replicas once they are in sync.
        let is_in_sync =
            topic.partitions.iter().all(|entry| entry.isr_nodes.len() == entry.replica_nodes.len());
        if is_in_sync || !is_baseline {
            insert("replicas", &name, format!("{replicas:?}"));
        }
        if topic.is_internal || name == canary::TOPIC {
            continue;
        }
        topics.configs.insert(name.clone(), BTreeMap::new());
        for entry in &topic.partitions {
            let Some(broker) = brokers.get(&entry.leader_id.0).cloned() else { continue };
            let tp = (name.clone(), entry.partition_index);
            let led = LeaderPartition {
                tp: tp.clone(),
                epoch: entry.leader_epoch,
                configs: BTreeMap::new(),
                broker,
            };
            topics.leaders.insert(tp, led);
        }
    }
    let resources =
        topics.configs.keys().map(|name| requests::config_resource(resource::TOPIC, name, None));
    let request = requests::describe_configs(resources.collect());
    for described in connection.send(versions::DESCRIBE_CONFIGS, &request).await?.results {
        let name = described.resource_name.to_string();
        check_code(&name, described.error_code)?;
        let own = topic_overrides([described]);
        insert("topic-configs", &name, format_configs(&own));
        topics.configs.insert(name, own);
    }
    if let Some(id) = brokers.iter().find(|(_, at)| *at == broker).map(|(id, _)| id.to_string()) {
        let resource = requests::config_resource(resource::BROKER, &id, None);
        let request = requests::describe_configs(vec![resource]);
        let described = connection.send(versions::DESCRIBE_CONFIGS, &request).await?.results;
        let set = from_sources(described, &DYNAMIC_BROKER_SOURCES);
        insert("broker-configs", "", format_configs(&set));
    }
    insert("scram-users", "", users(connection, broker).await?);
    Ok(topics)
}

async fn users(connection: &mut Connection, broker: &str) -> Result<String, WireError> {
    let request = DescribeUserScramCredentialsRequest::default().with_users(None);
    let mut users = BTreeMap::new();
    let response = connection.send(versions::SCRAM_CREDENTIALS, &request).await?;
    check_code(broker, response.error_code)?;
    for user in response.results {
        let credentials =
            user.credential_infos.iter().map(|entry| (entry.mechanism, entry.iterations));
        users.insert(user.user.to_string(), credentials.collect::<BTreeMap<_, _>>());
    }
    Ok(format!("{users:?}"))
}
