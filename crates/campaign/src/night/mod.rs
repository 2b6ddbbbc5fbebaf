//! Runs a test matrix every night and reports the changes since earlier nightlies. A test case is one
//! combination of the matrix, one scenario or one seeded bug.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `suite.rs`, `selector.rs` | expand a suite file into test cases | read scenario files |
//! | `case.rs` | one test case, and the test cases of a shard | yes |
//! | `software.rs` | the flags that select the software under test, and its builds | hashes files |
//! | `host.rs` | sets the test cases up, and lists those that cannot run on this host | no |
//! | `agenda.rs` | chooses the next run | yes |
//! | `run.rs` | executes runs concurrently | no |
//! | `scratch.rs` | keeps the runs in progress on another disk | no |
//! | `executed.rs` | the code coverage of Kafka's builds, and their changed methods | no |
//! | `entry.rs` | the stored result of one run | except for file I/O |
//! | `store.rs` | stored nights: resuming, history and quota | no |
//! | `shards.rs` | chooses among the attempts of a shard | yes |
//! | `merge.rs` | copies shards into one night | no |
//! | `news.rs` | changes since earlier nightlies | yes |
//! | `untested.rs` | test cases without a verdict | yes |
//! | `shortfall.rs` | systems whose steered runs reached too few risky states | yes |
//! | `triage.rs` | which findings are known, and which scenarios to repeat | yes |
//! | `course.rs` | alternates between the runs and the next three rows | no |
//! | `conclusion.rs` | updates the entries and the register of findings | no |
//! | `follow_up.rs`, `turn.rs`, `origin.rs` | spend a part of the budget on the open findings | no |
//! | `explanations.rs` | runs `explain` for them | no |
//! | `acceptances.rs` | stores acceptances where the suite keeps them | no |
//! | `follow_up_time.rs` | when the follow-up starts, and how long it may take | yes |
//! | `summary.rs` | the result of a night | yes |
//! | `outline.rs`, `junit.rs` | describe a summary as a report, and as test cases | yes |
//! | `stored.rs` | the reports of stored nights, and their trend | no |

mod acceptances;
mod agenda;
mod case;
mod conclusion;
mod course;
mod entry;
mod executed;
mod explanations;
mod follow_up;
mod follow_up_time;
mod host;
mod junit;
mod merge;
mod news;
mod origin;
mod outline;
#[cfg(test)]
mod recorded_tests;
mod run;
mod scratch;
mod selector;
mod shards;
mod shortfall;
mod software;
mod store;
mod stored;
mod suite;
mod summary;
#[cfg(test)]
mod tests;
mod triage;
#[cfg(test)]
mod triage_tests;
mod turn;
mod untested;

pub use acceptances::{accept, reopen, split};
pub use case::{TestCase, cases_of_shard};
pub use conclusion::conclude;
pub use course::play;
pub use entry::{Entry, entries};
pub use explanations::explain_findings;
pub use follow_up::FollowUps;
pub use follow_up_time::FollowUpTime;
pub use host::{describe_builds, fetch, keep, label_builds, prepare_cases};
pub use junit::junit;
pub use merge::merge;
pub use origin::relative_system_of;
pub use outline::progress;
pub use run::Night;
pub use store::{Manifest, SUMMARY_FILE, Store};
pub use stored::{check_formats, night_names, point, stored_report, trend};
pub use suite::{FollowUpPlan, Suite, built_in, generated};
pub use summary::{Frame, Summary, summary};
