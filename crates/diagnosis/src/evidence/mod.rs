//! Reads from a history what the recognizers need. Nothing here names a cause.
//!
//! | purpose | file |
//! |---|---|
//! | lost records to ranges | `losses.rs`, `cuts.rs` |
//! | the evidence about one range | `case.rs`, `course.rs`, `failover.rs` |
//! | its sources in a run | `timeline.rs`, `false_offsets.rs`, `probes.rs`, `faults.rs`, `transaction_log.rs` |
//! | its sources in imported broker logs | `broker_logs.rs`, `incarnations.rs`, `epochs.rs` |

pub(super) mod broker_logs;
pub(super) mod case;
pub(super) mod course;
pub(super) mod cuts;
pub(super) mod epochs;
pub(super) mod failover;
mod false_offsets;
pub(super) mod faults;
pub(super) mod incarnations;
pub(super) mod losses;
pub(super) mod probes;
pub(super) mod timeline;
pub mod transaction_log;
