//! Durability: an acknowledged record survives, unless its removal was requested.
//!
//! `model/survival/` decides the fate of each record. `lost_write.rs` reports it for sends and
//! polls, and fills in the ledger through `tally.rs`.
//! `deleted_keys.rs` finds the values that return after their deletion.
//! The other checks find records that one replica lacked, although consumers could read them back.

pub(crate) mod deleted_keys;
pub(crate) mod final_ends;
pub(crate) mod log_start;
pub(crate) mod lost_write;
pub(crate) mod tally;
