//! Runs a test matrix every night and reports the changes since earlier nightlies. A cell is one
//! combination of the matrix, one scenario or one seeded bug.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `suite.rs` | expands a suite file into cells | yes |
//! | `agenda.rs` | chooses the next run | yes |
//! | `run.rs` | executes runs concurrently | no |
//! | `entry.rs` | the stored result of one run | except for file I/O |
//! | `news.rs` | changes since earlier nightlies | yes |
//! | `summary.rs` | text, Markdown and JSON summaries | yes |
//! | `junit.rs` | `JUnit` XML report | yes |

mod agenda;
mod entry;
mod junit;
mod news;
mod run;
mod suite;
mod summary;

pub(crate) use agenda::Agenda;
pub(crate) use entry::{Entry, entries};
pub(crate) use junit::junit;
pub(crate) use run::{Night, run};
pub(crate) use suite::{BUILT_IN, Cell, cells};
pub(crate) use summary::{Frame, Summary, markdown, summary, text};
