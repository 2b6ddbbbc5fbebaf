//! A topic that shows whether the cluster was stable during an attempt.
//!
//! Each broker is the only replica of one partition, whose leader epoch therefore changes only when
//! that broker is fenced or restarted. A config of the topic serves as a metadata barrier.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use cluster::probe::{METADATA_VERSIONS, metadata_request, topic_name};
use history::Key;
use history::conformance::Disturbance;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    CreateTopicsRequest, IncrementalAlterConfigsRequest, MetadataResponse,
};
use kafka_protocol::protocol::StrBytes;

use super::exchange::{TIMEOUT_MS, poll, retry, send};
use super::observation::{Abort, require_success};
use crate::protocol::messages::now_ms;
use crate::protocol::topic_settings::{DESCRIBE, TOPIC_RESOURCE, describe_topic, own};

pub(crate) const TOPIC: &str = "highwater-canary";
const CHECK: &str = "metadata-barrier";
/// Holds the time of the latest barrier. It has no effect on an empty topic.
const BARRIER_CONFIG: &str = "delete.retention.ms";
const CREATE_TOPICS: RangeInclusive<i16> = 5..=7;
const ALTER_CONFIGS: RangeInclusive<i16> = 0..=1;

/// The canary topic's state at the start of an attempt.
pub(crate) struct Canary {
    brokers: Vec<String>,
    leader_epochs: BTreeMap<i32, i32>,
}

impl Canary {
    /// Creates the topic if necessary and waits until all of `brokers` are unfenced.
    pub(crate) async fn start(brokers: &[String]) -> Result<Self, Abort> {
        let first = brokers.first().map_or("", String::as_str);
        retry(async || {
            let metadata = metadata(first).await?;
            let leader_epochs = leader_epochs(&metadata);
            if leader_epochs.len() >= brokers.len() {
                return Ok(Self { brokers: brokers.to_vec(), leader_epochs });
            }
            if leader_epochs.is_empty() && metadata.brokers.len() >= brokers.len() {
                create(first, &metadata).await?;
            }
            Err(Abort::no_leader(CHECK, first))
        })
        .await
    }

    /// Waits until every broker has applied all metadata that was committed before this call.
    ///
    /// Brokers apply the metadata log in order, so a config value written after the call started
    /// is proof, whichever concurrent barrier wrote it.
    pub(crate) async fn barrier(&self) -> Result<(), Abort> {
        let started_ms = now_ms();
        for broker in &self.brokers {
            let is_current = async || {
                let is_current = read_barrier(broker).await? > Some(started_ms);
                if !is_current {
                    // Written on each poll, because a delayed older write may replace the value.
                    write_barrier(broker).await?;
                }
                Ok(is_current)
            };
            poll(CHECK, broker, &true, is_current).await?;
        }
        Ok(())
    }

    /// Returns `None` if no broker has been fenced since the start.
    pub(crate) async fn disturbance(&self) -> Option<Disturbance> {
        let current = async {
            self.barrier().await.ok()?;
            metadata(self.brokers.first()?).await.ok()
        };
        let Some(metadata) = current.await else { return Some(Disturbance::Unverified) };
        (leader_epochs(&metadata) != self.leader_epochs).then_some(Disturbance::BrokerFenced)
    }
}

async fn metadata(broker: &str) -> Result<MetadataResponse, Abort> {
    send(CHECK, broker, METADATA_VERSIONS, 0, &metadata_request(&[Key::new(TOPIC, 0)])).await
}

/// Returns the leader epoch of each partition that has a leader.
fn leader_epochs(metadata: &MetadataResponse) -> BTreeMap<i32, i32> {
    let partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    let online = partitions.filter(|partition| partition.leader_id.0 >= 0);
    online.map(|partition| (partition.partition_index, partition.leader_epoch)).collect()
}

async fn create(broker: &str, metadata: &MetadataResponse) -> Result<(), Abort> {
    let assignments = (0..).zip(&metadata.brokers).map(|(partition, replica)| {
        CreatableReplicaAssignment::default()
            .with_partition_index(partition)
            .with_broker_ids(vec![replica.node_id])
    });
    let topic = CreatableTopic::default()
        .with_name(topic_name(TOPIC))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(assignments.collect());
    let request =
        CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
    let response = send(CHECK, broker, CREATE_TOPICS, 0, &request).await?;
    let codes = response.topics.iter().map(|topic| topic.error_code);
    codes
        .filter(|code| *code != ResponseError::TopicAlreadyExists.code())
        .try_for_each(|code| require_success(CHECK, broker, code))
}

async fn read_barrier(broker: &str) -> Result<Option<i64>, Abort> {
    let request = describe_topic(TOPIC, Some(BARRIER_CONFIG));
    let response = send(CHECK, broker, DESCRIBE, 0, &request).await?;
    let configs = own(response.results);
    Ok(configs.get(BARRIER_CONFIG).and_then(|value| value.parse().ok()))
}

async fn write_barrier(broker: &str) -> Result<(), Abort> {
    let config = AlterableConfig::default()
        .with_name(StrBytes::from_static_str(BARRIER_CONFIG))
        .with_value(Some(StrBytes::from_string(now_ms().to_string())));
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC_RESOURCE)
        .with_resource_name(StrBytes::from_static_str(TOPIC))
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let response = send(CHECK, broker, ALTER_CONFIGS, 0, &request).await?;
    response.responses.iter().try_for_each(|one| require_success(CHECK, broker, one.error_code))
}
