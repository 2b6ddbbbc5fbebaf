//! Records the controller's decisions while they are committed, so that neither a snapshot nor a lost
//! disk can remove them first.
//!
//! Each controller has its own polling task, so a paused one delays no other. `source.rs` sends the
//! requests, and `tail.rs` turns the responses into events. Every history starts with the whole
//! state, so that a round on a shared cluster can be checked alone.

mod source;
mod tail;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cluster::deadline::Deadline;
use cluster::{Cluster, NodeSpec};
use futures_util::future::join_all;
use history::ObserverEvent;
use history::Record;
use history::decision::{
    ConfigResource, DecisionValue, GapReason, MetadataChange, RECORDED_CONFIGS,
};
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::source::Source;
use self::tail::Tail;
use crate::plan::Plan;

/// The precision with which a decision is timed.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for reading to the end of the log, before the workload and after it.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// A run that gives up is unknown.
const MAX_ATTEMPTS: u32 = 6;
const CATCH_UP_BACKOFF: Duration = Duration::from_millis(20);

/// Records decisions until it is finished or dropped.
#[derive(Default)]
pub(crate) struct Decisions {
    reader: Option<Arc<Reader>>,
    tasks: JoinSet<()>,
}

impl Decisions {
    /// Records the current state, or why that is impossible.
    pub(crate) async fn start(plan: &Plan, cluster: &Cluster, recorder: Arc<dyn Record>) -> Self {
        let Some(source) = Source::of(cluster) else {
            record(&*recorder, DecisionValue::Gap { reason: GapReason::Inaccessible });
            return Self::default();
        };
        if plan.probing.interval_ms == 0 {
            return Self::default();
        }
        let nodes = cluster.nodes().to_vec();
        let reader = Arc::new(Reader { source, nodes, recorder, tail: Mutex::default() });
        if let Err(reason) = reader.catch_up_patiently().await {
            record(&*reader.recorder, DecisionValue::Gap { reason });
            return Self::default();
        }
        let controllers = reader.nodes.iter().filter(|node| node.role.is_controller());
        let controllers = controllers.map(|node| node.name.id().cast_signed()).collect();
        let changes = [static_configs(cluster), reader.tail().start()].concat();
        record(&*reader.recorder, DecisionValue::Start { controllers, changes });
        let tasks = reader.nodes.iter().map(|node| Arc::clone(&reader).follow(node.clone()));
        Self { tasks: tasks.collect(), reader: Some(reader) }
    }

    /// Records the remaining decisions, and whether any are missing.
    pub(crate) async fn finish(mut self) {
        let Some(reader) = self.reader else { return };
        self.tasks.shutdown().await;
        let last = match reader.catch_up_patiently().await {
            Ok(asked_ns) => reader.tail().end(asked_ns),
            Err(reason) => DecisionValue::Gap { reason },
        };
        record(&*reader.recorder, last);
    }
}

fn record(recorder: &dyn Record, value: DecisionValue) {
    recorder.record(ObserverEvent::Decision(value).into());
}

fn static_configs(cluster: &Cluster) -> Vec<MetadataChange> {
    let of_nodes = cluster.settings().into_iter().flat_map(|(node, configs)| {
        let recorded = configs.into_iter().filter(|(name, _)| RECORDED_CONFIGS.contains(&&**name));
        recorded.map(move |(name, value)| {
            let resource = ConfigResource::Static(node.id().cast_signed());
            MetadataChange::Config { resource, name, value: Some(value) }
        })
    });
    of_nodes.collect()
}

struct Reader {
    source: Source,
    nodes: Vec<NodeSpec>,
    recorder: Arc<dyn Record>,
    tail: Mutex<Tail>,
}

impl Reader {
    fn tail(&self) -> MutexGuard<'_, Tail> {
        self.tail.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn follow(self: Arc<Self>, node: NodeSpec) {
        loop {
            sleep(POLL_INTERVAL).await;
            self.poll(&node).await;
        }
    }

    /// Reads from `node` until it has nothing new. Returns false if it never responded.
    async fn poll(&self, node: &NodeSpec) -> bool {
        // A broker may still have the entries that a restarted controller has only in its snapshot.
        let is_fallback = self.source == Source::AdminPage && self.tail().is_behind_snapshot();
        let (mut previous, mut has_responded) = (None, false);
        loop {
            let request = self.tail().request(node.name);
            if !(node.role.is_controller() || is_fallback)
                || previous.replace(request) == Some(request)
            {
                return has_responded;
            }
            let asked_ns = self.recorder.now_ns();
            let Some(response) = self.source.read(node, request).await else { continue };
            has_responded = true;
            // The lock keeps the events in the order of the log.
            let mut tail = self.tail();
            for value in tail.accept(request, asked_ns, response) {
                record(&*self.recorder, value);
            }
        }
    }

    /// Catches up while no fault is active, when only a busy host can keep a controller from responding.
    async fn catch_up_patiently(&self) -> Result<u64, GapReason> {
        let mut result = self.catch_up().await;
        for _ in 1..MAX_ATTEMPTS {
            if result != Err(GapReason::Unavailable) {
                break;
            }
            result = self.catch_up().await;
        }
        result
    }

    /// Reads to the end of the log. Returns a time, within this call, at which nothing was unread.
    async fn catch_up(&self) -> Result<u64, GapReason> {
        let (since_ns, deadline) =
            (self.recorder.now_ns(), Deadline::for_attempt(CATCH_UP_TIMEOUT));
        loop {
            let responded = join_all(self.nodes.iter().map(|node| self.poll(node))).await;
            let result = self.tail().complete_since(since_ns);
            if result.is_ok() || !responded.contains(&true) {
                return result;
            }
            tokio::select! {
                biased;
                _ = deadline.expired() => return result,
                () = sleep(CATCH_UP_BACKOFF) => {}
            }
        }
    }
}
