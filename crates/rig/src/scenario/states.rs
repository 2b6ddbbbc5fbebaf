//! Samples each broker's partition states during a scenario, for `compare --scenarios`.
//!
//! Sampling runs beside the steps and never delays them, because many scenarios race a broker
//! timeout. The events are raw responses; the comparison assigns them to steps afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use cluster::probe::{LogOffset, offsets, partition_view, stable_offsets};
use cluster::{Cluster, NodeName, NodeSpec};
use history::internal::ObserverEvent;
use history::{Key, Record};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Event name (`f`) of a [`BrokerState`].
pub const BROKER_STATE: &str = "broker-state";
/// Interval between samples while no step ends.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);

/// One broker's responses to Metadata and `ListOffsets`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerState {
    pub node: NodeName,
    /// Time of the first request, in nanoseconds since the start of the run.
    pub requested_ns: u64,
    /// The brokers that the node lists as alive.
    pub brokers: BTreeSet<NodeName>,
    /// `None` if the broker did not respond.
    pub partitions: Option<BTreeMap<String, PartitionState>>,
}

/// A partition as one broker reports it. Only the leader is queried for offsets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionState {
    pub leader: Option<NodeName>,
    pub leader_epoch: i32,
    pub isr: BTreeSet<NodeName>,
    pub replicas: Vec<NodeName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub high_watermark: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_end: Option<i64>,
    /// Sampled only in runs with transactions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_stable: Option<i64>,
    /// The error that `ListOffsets` returned in place of the high watermark.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Adds one task per broker that samples it periodically and whenever `step_ends` changes.
pub(crate) fn sample_states(
    tasks: &mut JoinSet<()>,
    cluster: &Cluster,
    recorder: &Arc<dyn Record>,
    step_ends: &watch::Receiver<()>,
    has_transactions: bool,
) {
    for node in cluster.nodes().iter().filter(|node| node.role.is_broker()) {
        let (node, keys) = (node.clone(), cluster.keys().to_vec());
        let (recorder, mut step_ends) = (Arc::clone(recorder), step_ends.clone());
        tasks.spawn(async move {
            loop {
                let state = query(&node, &keys, recorder.now_ns(), has_transactions).await;
                recorder.record(ObserverEvent::BrokerState(json!(state)).into());
                tokio::select! {
                    Ok(()) = step_ends.changed() => {}
                    () = sleep(SAMPLE_INTERVAL) => {}
                }
            }
        });
    }
}

async fn query(
    node: &NodeSpec,
    keys: &[Key],
    requested_ns: u64,
    has_transactions: bool,
) -> BrokerState {
    let silent =
        BrokerState { node: node.name, requested_ns, brokers: BTreeSet::new(), partitions: None };
    let mut view = partition_view(slice::from_ref(node), keys).await;
    let Some(Ok(metadata)) = view.answers.remove(&node.name) else { return silent };
    let mut led = keys.to_vec();
    led.retain(|key| metadata.keys.get(key).is_some_and(|view| view.leader == Some(node.name)));
    let mut stable = Vec::new();
    if has_transactions {
        stable = stable_offsets(slice::from_ref(node), &led, requested_ns).await;
    }
    let stable: BTreeMap<_, _> =
        stable.into_iter().map(|it| (it.partition, it.last_stable)).collect();
    let high_watermarks = offsets(node, &led, LogOffset::HighWatermark).await.unwrap_or_default();
    let log_ends = offsets(node, &led, LogOffset::End).await.unwrap_or_default();
    let partitions = metadata.keys.into_iter().map(|(key, view)| {
        let high_watermark = high_watermarks.get(&key);
        let state = PartitionState {
            leader: view.leader,
            leader_epoch: view.leader_epoch,
            isr: view.isr,
            replicas: view.replicas,
            high_watermark: high_watermark.cloned().and_then(Result::ok),
            log_end: log_ends.get(&key).cloned().and_then(Result::ok),
            last_stable: stable.get(key.as_str()).copied(),
            error: high_watermark.cloned().and_then(Result::err),
        };
        (key.to_string(), state)
    });
    BrokerState { brokers: metadata.brokers, partitions: Some(partitions.collect()), ..silent }
}
