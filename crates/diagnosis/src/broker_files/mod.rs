//! Diagnoses what imported broker files show: logs, dumps, data directories and the output of tools.
//!
//! | purpose | file |
//! |---|---|
//! | each partition's table of offsets, its inequalities and what it lacks | `offsets/` |
//! | other findings from those files alone | `survey.rs`, `logged_losses.rs`, `log_ends.rs`, `offset_resets.rs`, `replica_files.rs`, `replica_keys.rs`, `segment_damage.rs`, `described.rs` |
//! | the outages that they show | `health/` |
//! | their summary | `overview/` |

pub(super) mod described;
pub(super) mod health;
pub(super) mod log_ends;
pub(super) mod logged_losses;
#[cfg(test)]
mod logged_tests;
pub(super) mod offset_resets;
pub(super) mod offsets;
pub mod overview;
pub(super) mod replica_files;
pub(super) mod replica_keys;
pub(super) mod segment_damage;
pub(super) mod survey;
