//! State shared by all clients of a run.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::QueuePlan;
use crate::background_close::BackgroundClose;
use crate::journal::Journal;
use crate::partitions::PartitionTable;

/// Context shared by all clients of a run.
#[derive(Clone)]
pub struct Context {
    pub(crate) plan: Arc<QueuePlan>,
    pub(crate) bootstrap: Arc<str>,
    pub(crate) journal: Arc<Journal>,
    pub(crate) partitions: Arc<PartitionTable>,
    pub(crate) closing: BackgroundClose,
    /// While set, producers skip their scheduled sends.
    pub(crate) writes_paused: Arc<AtomicBool>,
}

impl Context {
    /// The brokers' client addresses, as `host:port,...`.
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// Records an observation as the event `custom.NAME`, which checkers find in `History::custom`.
    pub fn observe(&self, name: &str, value: serde_json::Value) {
        self.journal.observe(&format!("custom.{name}"), value);
    }
}
