//! Follows each defect from night to night.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `defect.rs` | attributes the violations of one run to defects | yes |
//! | `fingerprint.rs` | the occurrences that an acceptance covers | yes |
//! | `life.rs` | one finding's nights, state and acceptance | yes |
//! | `ledger.rs` | all findings, and the changes that nights and users make | yes |
//! | `file.rs` | stores the ledger | no |
//! | `listing.rs` | describes the ledger for users | yes |

mod defect;
mod file;
mod fingerprint;
mod ledger;
mod life;
mod listing;
#[cfg(test)]
mod tests;

pub(crate) use defect::{LOST_WRITE, Located, attribute, is_recovery_check};
pub(crate) use fingerprint::Run;
pub use ledger::Ledger;
pub(crate) use ledger::{digest, is_digest};
pub(crate) use life::Stamp;
pub use life::{State, Tracked};
pub(crate) use listing::minute;
