//! What a topic's retention and compaction configs let a broker discard.
//!
//! A lagging broker may still act on a former value. A survey shows that each broker has received the
//! new one, and the next survey that it has also applied it to its logs. From then on, the former
//! value excuses only the removal of the records that were sent earlier.

use crate::lanes::rules::broken::Now;

/// The topic configs that decide which records may be removed.
pub(crate) const CLEANUP_CONFIGS: &[&str] =
    &["cleanup.policy", "delete.retention.ms", "retention.bytes", "retention.ms"];

/// The number of views of each broker after which a former value has ended.
pub(crate) const VIEWS_TO_SETTLE: u32 = 2;

/// What the most permissive of some values let a broker discard.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cleanup {
    pub(crate) deletes_any: bool,
    pub(crate) drops_remote_log: bool,
    pub(crate) retention_ms: Option<i64>,
    /// `None` if the topic was not compacted.
    pub(crate) tombstone_ms: Option<i64>,
    pub(crate) producer_expiration_ms: i64,
}

impl Cleanup {
    pub(crate) fn may_expire(self, time_ms: i64, now: &Now) -> bool {
        self.deletes_any
            || self.drops_remote_log
            || self.retention_ms.is_some_and(|ms| now.may_have_elapsed(time_ms, ms))
    }
}

/// The [`Cleanup`] of each record of a topic.
#[derive(Clone, Debug)]
pub(crate) struct CleanupConfigs {
    pub(crate) ever: Cleanup,
    /// Each event at which a value ended, with what applies to later records. Oldest first.
    pub(crate) narrowed: Vec<(u64, Cleanup)>,
}

impl CleanupConfigs {
    /// Returns what applies to a record that was first sent in the event at `index`.
    pub(crate) fn since(&self, index: u64) -> Cleanup {
        self.narrowed.iter().rfind(|(ended, _)| *ended < index).map_or(self.ever, |(_, it)| *it)
    }
}
