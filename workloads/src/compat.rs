//! Items kept for source compatibility.
#![allow(deprecated, reason = "the deprecated items refer to each other")]

use std::time::Duration;

use tokio::sync::Mutex;

use crate::queue::clients::QueueClients;
use crate::registry::{EXTRA_TOPICS, select, with_queue};
use crate::shared::stop::Stop;
use crate::shared::summary::QueueSummary;
use crate::shared::thread::ClientError;
use crate::users::ScriptedUsers;
use crate::workload::client_set::ClientSet;
use crate::workload::{ClusterControl, Workload};

/// The topic for lookups and `DeleteRecords`, in the stored histories of the `log` workload.
pub const LEDGER: &str = "highwater-ledger";
pub const LEDGER_PARTITIONS: i32 = 2;
/// The compacted topic in those histories. It has one partition.
pub const COMPACTED: &str = "highwater-compacted";
/// The topic with time-based retention in those histories. It has one partition.
pub const EXPIRING: &str = "highwater-expiring";
/// The `retention.ms` of [`EXPIRING`].
pub const EXPIRES_AFTER_MS: i64 = 1_000;
/// The recreated topic in the stored histories of the `admin` workload.
pub const REMADE: &str = "highwater-remade";

/// Returns true if, for this seed, [`COMPACTED`] retained tombstones for the whole run.
pub const fn keeps_deletions(seed: u64) -> bool {
    seed % 4 >= 2
}

/// Returns true if, for this seed, [`EXPIRING`] was also compacted.
pub const fn compacts_expiring(seed: u64) -> bool {
    seed.is_multiple_of(3)
}

/// A workload, as listed by `highwater workloads`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
#[deprecated(note = "use `registry::REGISTRY`")]
pub struct WorkloadInfo {
    /// The name on the command line.
    pub name: &'static str,
    /// A one-sentence description.
    pub summary: &'static str,
    /// The reason why the workload cannot run, if any.
    pub unavailable: Option<&'static str>,
}

/// All workloads.
#[doc(hidden)]
#[deprecated(note = "use `registry::REGISTRY`")]
pub const WORKLOADS: &[WorkloadInfo] = &[WorkloadInfo {
    name: "queue",
    summary: "Producers write unique integers to the partitions of several topics at an open-loop \
              rate while consumers read them back by assign and in groups.",
    unavailable: None,
}];

impl QueueClients {
    fn hosted(&self) -> &ClientSet {
        self.hosted.get_or_init(|| {
            let others = select(if self.context().plan.extra_topics { &EXTRA_TOPICS } else { &[] });
            ClientSet::new(with_queue(&others))
        })
    }

    fn hosted_users(&self) -> &Mutex<ScriptedUsers> {
        self.hosted_users.get_or_init(|| Mutex::new(ScriptedUsers::new(&self.context())))
    }

    /// Sets the workloads that [`run`](Self::run) adds to `queue`. Their topics must exist.
    #[must_use]
    #[expect(clippy::needless_pass_by_value, reason = "the signature is released")]
    pub fn with_workloads(mut self, workloads: Vec<&'static dyn Workload>) -> Self {
        self.hosted = ClientSet::new(with_queue(&workloads)).into();
        self
    }

    /// Runs the workloads until the plan's time limit or `stop`. Later calls run only `queue`.
    ///
    /// # Errors
    /// Fails if the driver rejects the config, or a thread cannot be spawned or panics.
    pub async fn run(&self, seed: u64, stop: &Stop) -> Result<QueueSummary, ClientError> {
        self.hosted().run(&self.context(), seed, stop).await
    }

    /// Creates or deletes a SCRAM user, which [`finish_extra`](Self::finish_extra) reads back.
    ///
    /// # Errors
    /// Returns the last error if no attempt succeeds within `limit`.
    pub async fn set_user(&self, user: &str, exists: bool, limit: Duration) -> Result<(), String> {
        self.hosted_users().lock().await.set(user, exists, limit).await
    }

    /// Reads the SCRAM users back, and calls [`Clients::finish`](crate::Clients::finish).
    pub async fn finish_extra(&self, limit: Duration, expiry_limit: Option<Duration>) {
        self.hosted_users().lock().await.0.finish(limit).await;
        self.hosted().finish(limit, expiry_limit).await;
    }

    /// Returns true if a workload needs [`restart`](Self::restart).
    pub async fn restarts_nodes(&self) -> bool {
        self.hosted().restarts_nodes().await
    }

    /// Lets each workload in turn restart nodes.
    pub async fn restart(&self, control: &mut dyn ClusterControl) {
        self.hosted().restart(control).await;
    }

    /// Retries the pipelined producers' pending batches for `limit`.
    pub async fn settle(&self, limit: Duration) {
        self.hosted().settle(limit).await;
    }

    /// Commits the closing transactions, retrying for `timeout`.
    pub async fn closing_transactions(&self, timeout: Duration) {
        self.hosted().write_closing(timeout).await;
    }

    /// Repeats the other workloads' final reads after [`restart`](Self::restart).
    pub async fn reread_extra(&self, limit: Duration) {
        self.hosted().read_back(limit).await;
    }
}
