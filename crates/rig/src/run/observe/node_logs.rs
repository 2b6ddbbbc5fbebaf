//! Records the messages with a known meaning in the nodes' logs, as they are written.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use cluster::{Cluster, LogTail, NodeName, NodeSpec, log_patterns};
use cluster::{external_kills, take_final_shortages, take_shortages};
use history::ObserverEvent;
use history::{Key, LogPattern, NodeEvent, Record, ShortageValue};
use import::kafka_node_events;
use tokio::sync::broadcast::{Receiver, Sender};
use tracing::debug;

use super::shortages;

/// Short enough for a triggered fault to start while the event's effects still spread.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// A node with a full disk reports it continuously, so its shortages are recorded less often.
const SHORTAGE_INTERVAL: Duration = Duration::from_secs(1);
/// A step that waits for one kind of event may miss it in a larger burst of others.
const MAX_UNREAD_EVENTS: usize = 4096;

pub(crate) struct NodeLogs {
    tails: Mutex<Vec<(NodeName, LogTail)>>,
    recorder: Arc<dyn Record>,
    logged: Sender<(NodeName, NodeEvent)>,
    /// The run's partitions, if the cluster has others, whose configs the checkers do not know.
    own_keys: Option<Vec<Key>>,
}

/// Returns a reader that recognizes Kafka's messages as an import does, and others by `patterns`.
fn tail(node: NodeSpec, patterns: &[LogPattern]) -> LogTail {
    let of_kafka = log_patterns::kafka_events();
    if !of_kafka.iter().all(|pattern| patterns.contains(pattern)) {
        return LogTail::new(node, patterns);
    }
    let others: Vec<_> = patterns.iter().filter(|it| !of_kafka.contains(it)).cloned().collect();
    LogTail::new(node, &others).with_parser(kafka_node_events)
}

impl NodeLogs {
    pub(crate) fn new(cluster: &Cluster, recorder: Arc<dyn Record>) -> Self {
        let patterns = cluster.system().log_patterns();
        let tails = cluster.nodes().iter().map(|node| (node.name, tail(node.clone(), &patterns)));
        Self {
            tails: Mutex::new(tails.collect()),
            recorder,
            logged: Sender::new(MAX_UNREAD_EVENTS),
            own_keys: cluster.is_external().then(|| cluster.observed_keys()),
        }
    }

    /// Also reads the logs of the dedicated `controllers` of an existing cluster, which has only brokers
    /// as nodes.
    pub(crate) fn add_controllers(
        &self,
        cluster: &Cluster,
        controllers: impl Iterator<Item = NodeName>,
    ) {
        let Some(broker) = cluster.nodes().first() else { return };
        let patterns = cluster.system().log_patterns();
        let tails = controllers.map(|name| {
            let dir = broker.dir.with_file_name(name.to_string());
            (name, tail(NodeSpec { name, dir, ..broker.clone() }, &patterns))
        });
        self.tails.lock().unwrap_or_else(PoisonError::into_inner).extend(tails);
    }

    /// Takes over the positions of `previous`, which then reads nothing more.
    pub(crate) fn continue_after(&self, previous: &Self) {
        let tails =
            std::mem::take(&mut *previous.tails.lock().unwrap_or_else(PoisonError::into_inner));
        *self.tails.lock().unwrap_or_else(PoisonError::into_inner) = tails;
    }

    /// Returns a receiver of the events, which can start steps.
    pub(crate) fn subscribe(&self) -> Receiver<(NodeName, NodeEvent)> {
        self.logged.subscribe()
    }

    /// Records the messages that were written since the last call.
    pub(crate) fn poll(&self) {
        for (node, tail) in &mut *self.tails.lock().unwrap_or_else(PoisonError::into_inner) {
            let events =
                tail.poll().inspect_err(|error| debug!("{node}: cannot read its log: {error}"));
            for value in events.unwrap_or_default() {
                if let Some((keys, partition)) =
                    self.own_keys.as_ref().zip(value.partition.as_deref())
                    && !keys.contains(&Key::from(partition))
                {
                    continue;
                }
                self.recorder.record(ObserverEvent::NodeLog(value.clone()).into());
                // Sending fails only if no program is running.
                let _ = self.logged.send((*node, value.event));
            }
        }
    }

    /// Returns the shortages that were logged since the last call.
    pub(crate) fn take_shortages(&self) -> Vec<ShortageValue> {
        let mut tails = self.tails.lock().unwrap_or_else(PoisonError::into_inner);
        tails.iter_mut().flat_map(|(_, tail)| take_shortages(tail)).collect()
    }

    /// Like [`Self::take_shortages`], with unfinished lines and externally killed processes.
    pub(crate) async fn take_final_shortages(&self, cluster: &Cluster) -> Vec<ShortageValue> {
        let mut kills = external_kills(cluster).await;
        let mut tails = self.tails.lock().unwrap_or_else(PoisonError::into_inner);
        tails
            .iter_mut()
            .flat_map(|(node, tail)| take_final_shortages(tail, kills.remove(&*node)))
            .collect()
    }

    /// Records messages and shortages until dropped.
    pub(crate) async fn follow(self: Arc<Self>) {
        let mut shortages_due = Instant::now();
        loop {
            self.poll();
            if Instant::now() >= shortages_due {
                shortages::record(self.take_shortages(), &*self.recorder);
                shortages_due = Instant::now() + SHORTAGE_INTERVAL;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
