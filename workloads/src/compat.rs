//! Items kept for source compatibility.
#![allow(deprecated, reason = "the deprecated items refer to each other")]

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use crate::admin::scram_users::ScriptedUsers;
use crate::client_set::ClientSet;
use crate::codec::Codec;
use crate::plan::ProducerPlan;
use crate::registry::{EXTRA_TOPICS, select, with_queue};
use crate::{ClientError, ClusterControl, Context, QueueClients, QueueSummary, Stop, Workload};

/// The config in [`ProducerPlan::extra`] that stores a codec that [`Compression`] lacks.
const CODEC_CONFIG: &str = "compression.type";

/// The compression codec for record batches. For zstd, set `compression.type` in
/// [`ProducerPlan::extra`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Compression {
    #[default]
    None,
    Gzip,
    Snappy,
    Lz4,
}

/// Stores `codec` in `plan`, whose fields and their types are frozen.
pub fn set_codec(plan: &mut ProducerPlan, codec: Codec) {
    plan.extra.remove(CODEC_CONFIG);
    plan.compression = match codec {
        Codec::None => Compression::None,
        Codec::Gzip => Compression::Gzip,
        Codec::Snappy => Compression::Snappy,
        Codec::Lz4 => Compression::Lz4,
        Codec::Zstd => {
            plan.extra.insert(CODEC_CONFIG.to_owned(), codec.as_str().to_owned());
            Compression::None
        }
    };
}

/// Removes and returns the codec that [`set_codec`] stored. Only the user's configs stay in `extra`.
pub fn take_codec(plan: &mut ProducerPlan) -> Codec {
    let is_zstd = plan.extra.get(CODEC_CONFIG).is_some_and(|name| name == Codec::Zstd.as_str());
    match std::mem::take(&mut plan.compression) {
        Compression::None if is_zstd => {
            plan.extra.remove(CODEC_CONFIG);
            Codec::Zstd
        }
        Compression::None => Codec::None,
        Compression::Gzip => Codec::Gzip,
        Compression::Snappy => Codec::Snappy,
        Compression::Lz4 => Codec::Lz4,
    }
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

/// The clients of a program that runs its phases through [`QueueClients`]. Highwater's runs own
/// their [`ClientSet`] and leave this one unused.
pub(crate) struct Hosted {
    clients: ClientSet,
    users: Mutex<ScriptedUsers>,
}

impl Hosted {
    pub(crate) fn new(context: &Context) -> Self {
        let others = select(if context.plan.extra_topics { &EXTRA_TOPICS } else { &[] });
        let users = Mutex::new(ScriptedUsers::new(context));
        Self { clients: ClientSet::new(with_queue(&others)), users }
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = String> {
        self.clients.groups()
    }
}

impl QueueClients {
    /// Sets the workloads that [`run`](Self::run) adds to `queue`. Their topics must exist.
    #[must_use]
    #[expect(clippy::needless_pass_by_value, reason = "the signature is released")]
    pub fn with_workloads(mut self, workloads: Vec<&'static dyn Workload>) -> Self {
        self.hosted.clients = ClientSet::new(with_queue(&workloads));
        self
    }

    /// Runs the workloads until the plan's time limit or `stop`. Later calls run only `queue`.
    ///
    /// # Errors
    /// Fails if the driver rejects the config, or a thread cannot be spawned or panics.
    pub async fn run(&self, seed: u64, stop: &Stop) -> Result<QueueSummary, ClientError> {
        self.hosted.clients.run(&self.context(), seed, stop).await
    }

    /// Creates or deletes a SCRAM user, which [`finish_extra`](Self::finish_extra) reads back.
    ///
    /// # Errors
    /// Returns the last error if no attempt succeeds within `limit`.
    pub async fn set_user(&self, user: &str, exists: bool, limit: Duration) -> Result<(), String> {
        self.hosted.users.lock().await.set(user, exists, limit).await
    }

    /// Reads the SCRAM users back, and calls [`Clients::finish`](crate::Clients::finish).
    pub async fn finish_extra(&self, limit: Duration, expiry_limit: Option<Duration>) {
        self.hosted.users.lock().await.0.finish(limit).await;
        self.hosted.clients.finish(limit, expiry_limit).await;
    }

    /// Returns true if a workload needs [`restart`](Self::restart).
    pub async fn restarts_nodes(&self) -> bool {
        self.hosted.clients.restarts_nodes().await
    }

    /// Lets each workload in turn restart nodes.
    pub async fn restart(&self, control: &mut dyn ClusterControl) {
        self.hosted.clients.restart(control).await;
    }

    /// Retries the pipelined producers' pending batches for `limit`.
    pub async fn settle(&self, limit: Duration) {
        self.hosted.clients.settle(limit).await;
    }

    /// Commits the closing transactions, retrying for `timeout`.
    pub async fn closing_transactions(&self, timeout: Duration) {
        self.hosted.clients.write_closing(timeout).await;
    }

    /// Repeats the other workloads' final reads after [`restart`](Self::restart).
    pub async fn reread_extra(&self, limit: Duration) {
        self.hosted.clients.read_back(limit).await;
    }
}
