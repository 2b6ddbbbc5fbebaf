//! Which of Kafka's code the runs of a campaign have executed.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `probes.rs` | merges the execution data of nodes | yes |
//! | `methods.rs` | the methods of a build, their branches, and those that changed | yes |
//! | `files.rs` | collects, analyzes and stores both for one build | no |
//! | `outline.rs` | describes the result for a report | yes |

mod files;
mod methods;
mod outline;
mod probes;

pub use files::CoverageFiles;
pub(crate) use methods::Executed;
pub(crate) use methods::Methods;
