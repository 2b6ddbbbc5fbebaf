//! Faults that the user implements with commands or HTTP requests, for clusters that the rig did
//! not start. `docs/existing-cluster.md#hooks` describes the file.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `template.rs` | text with `${...}` placeholders | yes |
//! | `file.rs` | the contents of a hooks file | yes |
//! | `injection.rs` | a fault on one node or link, and its placeholder values | reads the environment |
//! | `action.rs` | runs one command or request | no |
//! | `journal.rs` | the durable record of faults that may be active | no |
//! | `limits.rs` | when a fault may be injected | no |
//! | `executor.rs` | journals, injects, verifies and heals | no |
//! | `project.rs` | the same for the containers of a Compose project | no |
//! | `awaited.rs`, `service.rs` | completes a heal once its nodes serve again | no |
//! | `excuses.rs` | which impairments the run's faults account for | yes |
//! | `watchdog.rs` | heals early when the cluster gets worse than the faults made it | no |
//! | `hooked.rs` | adapts hooks to the runner | no |

mod action;
mod awaited;
mod excuses;
mod executor;
mod file;
mod hooked;
mod injection;
mod isr_evidence;
mod journal;
pub(crate) mod limits;
pub(crate) mod project;
mod service;
mod template;
#[cfg(test)]
mod tests;
mod watchdog;

pub use executor::{Healed, HookError, Hooks};
pub use file::HookFile;
pub(crate) use hooked::Hooked;
pub use injection::{Injection, UnresolvedPlaceholder};
pub use journal::{Journal, JournalError, Service};
