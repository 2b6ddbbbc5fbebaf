//! Separates the findings that a team has accepted from new ones.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `issue.rs` | one known issue | yes |
//! | `fit.rs` | the findings that it matches | yes |
//! | `list.rs` | the known issues of a campaign, on each build | yes |
//! | `accepted.rs` | the scope of an issue that is an accepted finding | yes |
//! | `sameness.rs` | whether two runs have failed in the same way | yes |
//! | `releases.rs` | the releases of Kafka | yes |
//! | `versions.rs` | the releases that have a defect | yes |
//! | `last_day.rs` | the day on which an issue or an acceptance ends | yes |
//! | `file.rs` | loads, validates and edits known-issues files | no |
//! | `candidates.rs` | the known bugs that fit imported broker files, or a run | reads the run |
//! | `notices.rs` | the known issues in the report of a single run | reads the run |
//! | `status.rs` | which issues reproduced | yes |

mod accepted;
#[cfg(test)]
mod alias_tests;
mod candidates;
mod file;
mod fit;
mod issue;
mod last_day;
mod list;
#[cfg(test)]
mod matching_tests;
#[cfg(test)]
mod notice_tests;
mod notices;
#[cfg(test)]
mod planted_loss_tests;
mod releases;
mod sameness;
mod status;
#[cfg(test)]
pub(crate) mod tests;
mod versions;

pub(crate) use accepted::Accepted;
pub(crate) use candidates::scenario_of;
pub use candidates::{candidates, defect_of};
pub(crate) use file::{BUILT_IN_NAME, edit, names_mechanism, to_toml};
pub use file::{built_in, load};
pub(crate) use issue::Issue;
pub use last_day::DEFAULT_ACCEPTANCE;
pub(crate) use last_day::LastDay;
pub use list::KnownIssues;
pub(crate) use notices::is_known_in_any_version;
pub use notices::{notices, notices_of_run};
pub use releases::last_release_up_to;
pub(crate) use releases::{is_release, releases_around};
pub(crate) use sameness::{counterparts, is_same_defect, lacking};
pub(crate) use status::{IssueStatus, statuses};
pub(crate) use versions::numeric_version;
