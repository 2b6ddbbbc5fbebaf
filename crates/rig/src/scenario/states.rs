//! Samples each broker's partition states during a scenario, for `compare --scenarios`.
//!
//! Every broker is sampled in the background. At each checkpoint, the scenario also waits until the
//! samples stop changing. That wait is short, because many scenarios race a broker's timeout: it
//! covers the requests in flight, but no timer. Only after the last step can it be long
//! (`Plan::hold_states_ms`). The events are raw responses, which the comparison interprets.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use cluster::deadline::{Deadline, Stopwatch, timeout};
use cluster::probe::{LogOffset, offsets, partition_view, stable_offsets};
use cluster::{Cluster, NodeName, NodeSpec};
use futures_util::future::join_all;
use history::ObserverEvent;
use history::{Key, Record};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::plan::Plan;

/// Event name (`f`) of a [`BrokerState`].
pub const BROKER_STATE: &str = "broker-state";
/// Interval between background samples.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// Interval between the samples of a checkpoint, and the time for which they must not change.
const QUIET_TIME: Duration = Duration::from_millis(50);
/// The same time while a Fetch request or a transaction marker could still advance an offset.
pub const PENDING_QUIET_TIME: Duration = Duration::from_millis(300);
const CHECKPOINT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Time after which a checkpoint goes on without a broker. A paused one never responds.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(300);
/// The timeout of a long wait, as a multiple of its quiet time. One timer may start another.
const MAX_HOLDS: u32 = 3;

/// The checkpoint at which a sample was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointMark {
    /// The number of the last step before the checkpoint.
    pub after_step: u64,
    /// True if the state was still changing at the checkpoint's timeout.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_overdue: bool,
}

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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<CheckpointMark>,
}

impl BrokerState {
    const fn silent(node: NodeName, requested_ns: u64) -> Self {
        Self { node, requested_ns, brokers: BTreeSet::new(), partitions: None, checkpoint: None }
    }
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

impl PartitionState {
    /// Returns true if the high watermark or the last stable offset can advance without a write.
    fn is_pending(&self) -> bool {
        self.high_watermark < self.log_end
            || self.last_stable.is_some() && self.last_stable < self.high_watermark
    }
}

/// A recorder of the brokers' states.
#[derive(Clone)]
pub(crate) struct Sampler {
    brokers: Vec<NodeSpec>,
    keys: Vec<Key>,
    recorder: Arc<dyn Record>,
    has_transactions: bool,
    hold: Option<Duration>,
}

impl Sampler {
    /// Returns `None` unless `plan` records states.
    pub(crate) fn new(plan: &Plan, cluster: &Cluster, recorder: &Arc<dyn Record>) -> Option<Self> {
        let hold = plan.hold_states_ms.map(Duration::from_millis);
        (plan.record_states || hold.is_some()).then(|| Self {
            brokers: cluster.nodes().iter().filter(|it| it.role.is_broker()).cloned().collect(),
            keys: cluster.keys().to_vec(),
            recorder: Arc::clone(recorder),
            // A plan that holds may have only the steps before a scenario's first transaction.
            has_transactions: plan.has_transactions() || hold.is_some(),
            hold,
        })
    }

    /// Adds one task per broker that samples it periodically.
    pub(crate) fn spawn(&self, tasks: &mut JoinSet<()>) {
        for node in self.brokers.clone() {
            let sampler = self.clone();
            tasks.spawn(async move {
                loop {
                    sampler.sample(&node, None, false).await;
                    sleep(SAMPLE_INTERVAL).await;
                }
            });
        }
    }

    /// Samples all brokers until their states are stable. Under load, offsets never are.
    pub(crate) async fn checkpoint(&self, after_step: u64, is_last: bool, is_loaded: bool) {
        let hold = self.hold.filter(|_| is_last);
        let deadline = Deadline::after(hold.map_or(CHECKPOINT_TIMEOUT, |time| time * MAX_HOLDS));
        let mut brokers: Vec<&NodeSpec> = self.brokers.iter().collect();
        let (mut previous, mut since_change) = (None, Stopwatch::start());
        loop {
            let mark = CheckpointMark { after_step, is_overdue: deadline.expiry().is_some() };
            let unchanged_for = since_change.effective();
            let samples = brokers.iter().map(|node| self.sample(node, Some(mark), hold.is_none()));
            let states = responses(join_all(samples).await, is_loaded);
            let is_pending =
                states.values().flat_map(BTreeMap::values).any(PartitionState::is_pending);
            let quiet = hold.unwrap_or(if is_pending { PENDING_QUIET_TIME } else { QUIET_TIME });
            let is_unchanged = previous.as_ref() == Some(&states);
            if mark.is_overdue || is_unchanged && unchanged_for >= quiet {
                return;
            }
            brokers.retain(|node| hold.is_some() || states.contains_key(&node.name));
            if !is_unchanged {
                (previous, since_change) = (Some(states), Stopwatch::start());
            }
            sleep(if hold.is_some() { SAMPLE_INTERVAL } else { QUIET_TIME }).await;
        }
    }

    async fn sample(
        &self,
        node: &NodeSpec,
        checkpoint: Option<CheckpointMark>,
        is_urgent: bool,
    ) -> BrokerState {
        let requested_ns = self.recorder.now_ns();
        let state = query(node, &self.keys, requested_ns, self.has_transactions);
        let state = if is_urgent {
            timeout(RESPONSE_TIMEOUT, state).await.ok()
        } else {
            Some(Box::pin(state).await)
        };
        let state = state.unwrap_or_else(|| BrokerState::silent(node.name, requested_ns));
        let state = BrokerState { checkpoint, ..state };
        self.recorder.record(ObserverEvent::BrokerState(json!(state)).into());
        state
    }
}

/// Returns the partitions of each broker that responded, under load without their offsets.
fn responses(
    samples: Vec<BrokerState>,
    is_loaded: bool,
) -> BTreeMap<NodeName, BTreeMap<String, PartitionState>> {
    let mut responses: BTreeMap<_, _> =
        samples.into_iter().filter_map(|it| Some((it.node, it.partitions?))).collect();
    for state in responses.values_mut().flat_map(BTreeMap::values_mut).filter(|_| is_loaded) {
        (state.high_watermark, state.log_end, state.last_stable) = (None, None, None);
    }
    responses
}

async fn query(
    node: &NodeSpec,
    keys: &[Key],
    requested_ns: u64,
    has_transactions: bool,
) -> BrokerState {
    let silent = BrokerState::silent(node.name, requested_ns);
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
