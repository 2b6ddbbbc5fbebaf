//! A topic that shows whether the cluster was stable during an attempt.
//!
//! Each broker is the only replica of one partition, whose leader epoch therefore changes only when
//! that broker is fenced or restarted. A config of the topic serves as a metadata barrier.

use std::collections::BTreeMap;
use std::time::SystemTime;

use history::conformance::Disturbance;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::MetadataResponse;
use wire::{Pool, requests, versions};

use super::exchange::{TIMEOUT_MS, bounded, poll, retry, send};
use super::observation::{Abort, require_success};
use crate::clients::protocol::marker::{Freshness, Marker};

pub(crate) const TOPIC: &str = "highwater-canary";
const CHECK: &str = "metadata-barrier";
/// The config used as a metadata barrier. It holds wall-clock microseconds rather than run time,
/// because sessions are also replayed outside of a run.
const MARKER: Marker = Marker { topic: TOPIC, config: "delete.retention.ms" };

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
    pub(crate) async fn barrier(&self) -> Result<(), Abort> {
        let started_us = now_us();
        for broker in &self.brokers {
            let is_current = async || {
                let exchange = async {
                    MARKER
                        .poll(&mut *Pool::shared().lease(broker).await?, started_us, now_us())
                        .await
                };
                match bounded(CHECK, broker, exchange).await? {
                    Freshness::AsOf(_) => Ok(true),
                    Freshness::Stale { write_error_code } => {
                        require_success(CHECK, broker, write_error_code).map(|()| false)
                    }
                }
            };
            poll(CHECK, broker, &true, is_current).await?;
        }
        Ok(())
    }

    /// Checks whether the cluster was stable. Returns `None` if no broker has been fenced since the
    /// attempt started.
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
    send(CHECK, broker, versions::METADATA, &requests::metadata(&[TOPIC])).await
}

/// Returns the leader epoch of each partition that has a leader.
fn leader_epochs(metadata: &MetadataResponse) -> BTreeMap<i32, i32> {
    let partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    let online = partitions.filter(|partition| partition.leader_id.0 >= 0);
    online.map(|partition| (partition.partition_index, partition.leader_epoch)).collect()
}

async fn create(broker: &str, metadata: &MetadataResponse) -> Result<(), Abort> {
    let replicas: Vec<_> = metadata.brokers.iter().map(|broker| vec![broker.node_id.0]).collect();
    let request =
        requests::create_topics(vec![requests::new_assigned_topic(TOPIC, &replicas)], TIMEOUT_MS);
    let response = send(CHECK, broker, versions::CREATE_TOPICS, &request).await?;
    let codes = response.topics.iter().map(|topic| topic.error_code);
    codes
        .filter(|code| *code != ResponseError::TopicAlreadyExists.code())
        .try_for_each(|code| require_success(CHECK, broker, code))
}

fn now_us() -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_micros()).unwrap_or(u64::MAX)
}
