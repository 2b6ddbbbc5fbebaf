//! Visibility: consumers read only committed records, and a committed record stays committed.

pub(super) mod committed_prefix;
pub(super) mod early_high_watermark;
pub(super) mod raw_fetch;
pub(super) mod served_batches;
pub(super) mod under_replicated;
pub(super) mod vanished;
