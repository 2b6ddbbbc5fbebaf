//! Records the messages with a known meaning in the nodes' logs, as they are written.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cluster::{Cluster, LogTail, NodeName};
use history::internal::ObserverEvent;
use history::{NodeEvent, Record};
use tokio::sync::broadcast::{Receiver, Sender};
use tracing::debug;

/// Short enough for a triggered fault to start while the event's effects still spread.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

pub(super) struct NodeLogs {
    tails: Mutex<Vec<(NodeName, LogTail)>>,
    recorder: Arc<dyn Record>,
    triggers: Vec<NodeEvent>,
    triggered: Sender<(NodeName, NodeEvent)>,
}

impl NodeLogs {
    pub(super) fn new(
        cluster: &Cluster,
        recorder: Arc<dyn Record>,
        triggers: Vec<NodeEvent>,
    ) -> Self {
        let patterns = cluster.system().log_patterns();
        let tails =
            cluster.nodes().iter().map(|node| (node.name, LogTail::new(node.clone(), &patterns)));
        Self { tails: Mutex::new(tails.collect()), recorder, triggers, triggered: Sender::new(16) }
    }

    /// Returns a receiver of the events that trigger faults.
    pub(super) fn subscribe(&self) -> Receiver<(NodeName, NodeEvent)> {
        self.triggered.subscribe()
    }

    /// Records the messages that were written since the last call.
    pub(super) fn poll(&self) {
        for (node, tail) in &mut *self.tails.lock().unwrap_or_else(PoisonError::into_inner) {
            let events =
                tail.poll().inspect_err(|error| debug!("{node}: cannot read its log: {error}"));
            for value in events.unwrap_or_default() {
                self.recorder.record(ObserverEvent::NodeLog(value.clone()).into());
                if self.triggers.contains(&value.event) {
                    // Sending fails only if no schedule is running.
                    let _ = self.triggered.send((*node, value.event));
                }
            }
        }
    }

    /// Polls until dropped.
    pub(super) async fn follow(self: Arc<Self>) {
        loop {
            self.poll();
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
