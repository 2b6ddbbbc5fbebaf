//! Follows each defect from night to night.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `fingerprint.rs` | the occurrences that an acceptance covers | yes |
//! | `life.rs` | one finding's nights, state and acceptance | yes |
//! | `ledger.rs` | all findings, and the changes that nights and users make | yes |
//! | `file.rs` | stores the ledger | no |
//! | `listing.rs` | describes the ledger for users | yes |
//! | `locate.rs` | resolves an id to a run and a violation | no |
//! | `new_finding.rs` | groups the findings of a campaign by defect | yes |

mod file;
mod fingerprint;
mod ledger;
mod life;
mod listing;
mod locate;
mod new_finding;
#[cfg(test)]
mod tests;

pub(crate) use fingerprint::Run;
pub use ledger::Ledger;
pub(crate) use ledger::{digest, is_digest};
pub(crate) use life::Stamp;
pub use life::{State, Tracked};
pub(crate) use listing::minute;
pub use locate::{Located, locate};
pub(crate) use new_finding::{Defects, NewFinding, NewFindings, Sighting};
