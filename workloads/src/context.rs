//! State shared by all clients of a run.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::QueuePlan;
use crate::background_close::BackgroundClose;
use crate::journal::Journal;
use crate::partitions::PartitionTable;

/// Context shared by all clients of a run.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) plan: Arc<QueuePlan>,
    pub(crate) bootstrap: Arc<str>,
    pub(crate) journal: Arc<Journal>,
    pub(crate) partitions: Arc<PartitionTable>,
    pub(crate) closing: BackgroundClose,
    /// While set, producers skip their scheduled sends.
    pub(crate) writes_paused: Arc<AtomicBool>,
}
