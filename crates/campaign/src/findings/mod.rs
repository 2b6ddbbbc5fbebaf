//! Follows each defect from night to night.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `fingerprint.rs` | the occurrences that an acceptance covers | yes |
//! | `life.rs` | one finding's nights, state and acceptance | yes |
//! | `follow_up.rs` | the attempts that follow a failure up, and what they show | yes |
//! | `conclusions.rs` | describes that for users | yes |
//! | `baseline.rs` | accepts the findings that the baseline has too | yes |
//! | `filed.rs` | the acceptances in a known-issues file | except for that file |
//! | `register.rs` | all findings, and the changes that nights and users make | yes |
//! | `file.rs` | stores the register | no |
//! | `listing.rs` | describes the register for users | yes |
//! | `locate.rs` | resolves an id to a run and a violation | no |
//! | `new_finding.rs` | groups the findings of a campaign by defect | yes |

mod baseline;
mod conclusions;
mod file;
mod filed;
mod fingerprint;
mod follow_up;
mod life;
mod listing;
mod locate;
mod new_finding;
mod register;
#[cfg(test)]
mod tests;

pub(crate) use conclusions::{Conclusions, results_flag};
pub(crate) use fingerprint::Run;
#[cfg(test)]
pub(crate) use follow_up::tests::{play, tried};
pub(crate) use follow_up::{
    FollowUp, MAX_ATTEMPTS, Ownership, RegressionTest, Stage, TEST_FILE, Task, Tried, Which,
};
pub(crate) use life::Stamp;
pub use life::State;
pub(crate) use life::Tracked;
pub(crate) use listing::{NightRow, headline, minute};
pub use locate::{Located, locate};
pub(crate) use new_finding::{Defects, NewFinding, NewFindings, Sighting};
pub use register::Register;
pub(crate) use register::{digest, is_digest};
