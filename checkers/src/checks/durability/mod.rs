//! Durability: an acknowledged record survives, unless its removal was requested.

pub(super) mod extra_ledger;
pub(super) mod extra_topics;
pub(super) mod extra_unacknowledged;
pub(super) mod final_ends;
pub(super) mod lost_write;
