//! Snapshots of each broker's view of topics, configs and SCRAM users.

use std::collections::BTreeMap;

use cluster::probe::{Dialogue as Connection, METADATA_VERSIONS, ProbeError};
use kafka_protocol::messages::{
    DescribeConfigsRequest, DescribeUserScramCredentialsRequest, MetadataRequest,
};

use super::{BROKERS, Item, Said};
use crate::admin::scram_users::SCRAM;
use crate::conformance::canary;
use crate::protocol::brokers::{TopicPartition, refused};
use crate::protocol::topic_settings::{
    DESCRIBE, TOPIC_RESOURCE, describe_resource, from_sources, own, told,
};

/// Config resource type of a broker. `OF_BROKERS` lists the dynamic per-broker and cluster-wide
/// config sources.
const BROKER_RESOURCE: i8 = 4;
const OF_BROKERS: [i8; 2] = [2, 3];

/// Leaders and configs of the non-internal topics.
#[derive(Debug, Default)]
pub(super) struct Topics {
    leaders: BTreeMap<TopicPartition, Led>,
    settings: BTreeMap<String, BTreeMap<String, String>>,
}

/// A partition to query on its leader.
#[derive(Clone, Debug)]
pub(super) struct Led {
    pub(super) place: TopicPartition,
    /// Leader epoch.
    pub(super) epoch: i32,
    /// Topic config overrides.
    pub(super) settings: BTreeMap<String, String>,
    by: String,
}

impl Topics {
    /// Groups the partitions by leader address.
    pub(super) fn by_leader(&self) -> BTreeMap<String, Vec<Led>> {
        let mut all: BTreeMap<String, Vec<Led>> = BTreeMap::new();
        for led in self.leaders.values() {
            let settings = self.settings.get(&led.place.0).cloned().unwrap_or_default();
            all.entry(led.by.clone()).or_default().push(Led { settings, ..led.clone() });
        }
        all
    }
}

/// Adds the metadata of broker `by` to `said` and returns its topics.
pub(super) async fn ask(
    connection: &mut Connection,
    by: &str,
    is_baseline: bool,
    said: &mut BTreeMap<Item, Said>,
) -> Result<Topics, ProbeError> {
    let mut note = |check: &'static str, subject: &str, value: String| {
        let item = Item { check, subject: subject.to_owned(), copy_of: Some(by.to_owned()) };
        said.insert(item, Said::new(by, value));
    };
    let request = MetadataRequest::default().with_topics(None);
    let seen = connection.ask(METADATA_VERSIONS, &request).await?;
    let brokers: BTreeMap<i32, String> = seen
        .brokers
        .iter()
        .map(|one| (one.node_id.0, format!("{}:{}", one.host, one.port)))
        .collect();
    note(BROKERS, "", format!("{brokers:?}"));
    let mut topics = Topics::default();
    for topic in seen.topics.iter().filter(|topic| topic.error_code == 0) {
        let Some(name) = topic.name.as_ref().map(|name| name.0.to_string()) else { continue };
        let replicas: BTreeMap<i32, Vec<i32>> = topic
            .partitions
            .iter()
            .map(|one| (one.partition_index, one.replica_nodes.iter().map(|id| id.0).collect()))
            .collect();
        note("topic-id", &name, topic.topic_id.to_string());
        // A pending reassignment changes the replicas once they are in sync.
        let is_in_sync =
            topic.partitions.iter().all(|one| one.isr_nodes.len() == one.replica_nodes.len());
        if is_in_sync || !is_baseline {
            note("replicas", &name, format!("{replicas:?}"));
        }
        if topic.is_internal || name == canary::TOPIC {
            continue;
        }
        topics.settings.insert(name.clone(), BTreeMap::new());
        for one in &topic.partitions {
            let Some(by) = brokers.get(&one.leader_id.0).cloned() else { continue };
            let place = (name.clone(), one.partition_index);
            let led = Led {
                place: place.clone(),
                epoch: one.leader_epoch,
                settings: BTreeMap::new(),
                by,
            };
            topics.leaders.insert(place, led);
        }
    }
    let resources =
        topics.settings.keys().map(|name| describe_resource(TOPIC_RESOURCE, name, None));
    let request = DescribeConfigsRequest::default().with_resources(resources.collect());
    for described in connection.ask(DESCRIBE, &request).await?.results {
        let name = described.resource_name.to_string();
        refused(&name, described.error_code)?;
        let own = own([described]);
        note("topic-configs", &name, told(&own));
        topics.settings.insert(name, own);
    }
    if let Some(id) = brokers.iter().find(|(_, at)| *at == by).map(|(id, _)| id.to_string()) {
        let resource = describe_resource(BROKER_RESOURCE, &id, None);
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
        let described = connection.ask(DESCRIBE, &request).await?.results;
        let set = from_sources(described, &OF_BROKERS);
        note("broker-configs", "", told(&set));
    }
    note("scram-users", "", users(connection, by).await?);
    Ok(topics)
}

async fn users(connection: &mut Connection, by: &str) -> Result<String, ProbeError> {
    let request = DescribeUserScramCredentialsRequest::default().with_users(None);
    let mut users = BTreeMap::new();
    let response = connection.ask(SCRAM, &request).await?;
    refused(by, response.error_code)?;
    for user in response.results {
        let credentials = user.credential_infos.iter().map(|one| (one.mechanism, one.iterations));
        users.insert(user.user.to_string(), credentials.collect::<BTreeMap<_, _>>());
    }
    Ok(format!("{users:?}"))
}
