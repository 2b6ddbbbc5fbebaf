//! The interface between a run and its workloads.

pub(crate) mod client_set;
pub(crate) mod context;

use std::time::Duration;

use async_trait::async_trait;
use cluster::probe::TopicSpec;
use cluster::{Cluster, NodeName};
use futures_util::future::BoxFuture;
use history::Capability;

use self::context::Context;
use crate::shared::stop::Stop;

/// Declares what a workload needs, and creates its clients.
pub trait Workload: Sync {
    /// The name for `--workload`.
    fn name(&self) -> &'static str;

    /// A one-line description for `highwater workloads`.
    fn summary(&self) -> &'static str;

    /// Broker configs to apply unless the user sets them.
    fn broker_configs(&self) -> &[(&str, &str)] {
        &[]
    }

    /// Topics to create before the first fault. A topic that several workloads list is created once.
    fn topics(&self, _setup: &Setup<'_>) -> Vec<TopicSpec> {
        Vec::new()
    }

    /// The minimum number of `queue` topics, for a workload that uses them.
    fn min_queue_topics(&self) -> usize {
        1
    }

    /// The clients' transactional IDs. If there are any, the run needs a system and a client with
    /// transactions, and observes the last stable offsets of the `queue` topics.
    fn transactional_ids(&self) -> Vec<String> {
        Vec::new()
    }

    /// The groups that commit offsets of the `queue` topics. The run fetches them at its end.
    fn groups(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns true if each `load on` of a scenario starts new clients, and not only the first.
    fn repeats(&self) -> bool {
        false
    }

    /// Creates the clients without connecting. All their randomness must derive from `seed`.
    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients>;
}

/// The clients of one workload, with one method per phase, in order.
///
/// Clients only record what they observe, errors included. Checkers decide whether it is correct.
#[async_trait(?Send)]
pub trait Clients: Send {
    /// Runs during the faults, until `duration` has elapsed or `stop` is requested. Unlike the
    /// other phases it may run on a spawned task, so its future must be `Send`.
    fn run<'a>(&'a mut self, _duration: Duration, _stop: &'a Stop) -> BoxFuture<'a, ()> {
        Box::pin(async move {})
    }

    /// Completes pending operations and reads the state back from the recovered cluster.
    async fn finish(&mut self, _recovered: Recovered) {}

    /// Returns true if the run must call [`restart`](Self::restart).
    fn restarts_nodes(&self) -> bool {
        false
    }

    /// Restarts nodes while all other clients are idle, and leaves the cluster recovered.
    async fn restart(&mut self, _control: &mut dyn ClusterControl) {}

    /// Resolves the pending writes to the `queue` partitions, before any closing write.
    async fn settle(&mut self, _timeout: Duration) {}

    /// Writes once more to the `queue` partitions of the recovered cluster, after open transactions
    /// have ended and before the final reads. Called only in runs with transactions.
    async fn write_closing(&mut self, _timeout: Duration) {}

    /// Reads acknowledged records back again, after any workload has restarted nodes.
    async fn read_back(&mut self, _timeout: Duration) {}
}

/// The properties of a run that determine a workload's topics.
#[derive(Clone, Copy, Debug)]
pub struct Setup<'a> {
    pub seed: u64,
    pub replication_factor: i16,
    pub capabilities: &'a [Capability],
}

/// The conditions for [`Clients::finish`].
#[derive(Clone, Copy, Debug)]
pub struct Recovered {
    /// Timeout for each wait.
    pub timeout: Duration,
    /// Timeout for retention to delete expired records. `None` if the system's first retention
    /// check comes too late to wait for.
    pub retention_timeout: Option<Duration>,
    /// A queue consumer failed to close and may still be a group member.
    pub(crate) has_stuck_consumers: bool,
    /// A workload will restart nodes, after which [`Clients::read_back`] is called.
    pub(crate) precedes_restart: bool,
}

/// Node operations for [`Clients::restart`]. The history records them as faults.
#[async_trait(?Send)]
pub trait ClusterControl {
    fn cluster(&self) -> &Cluster;

    /// Kills one node with SIGKILL.
    async fn kill(&mut self, node: NodeName);

    /// Starts the killed nodes and waits for recovery.
    async fn start_killed(&mut self);

    /// Stops all nodes, with SIGTERM if `graceful`, then starts them and waits for recovery.
    async fn restart_all(&mut self, graceful: bool);
}
