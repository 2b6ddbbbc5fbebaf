//! Operators' properties files, which the config flags take as `@FILE`.
//!
//! A file is written for another cluster, so it cannot be applied as a whole. `rules.rs` decides
//! for each property whether the run can use it. Those that it can use replace `@FILE` among the
//! configs, and the plan keeps a [`ConfigFile`] to trace them back to their lines.
//!
//! Invariants:
//!
//! - A value leaves this module only if its config is known and it is a number or a keyword. No
//!   credential, address, path or class reaches a plan, a message, a node or a client, whatever its
//!   name is.
//! - Every property is applied, reported as not applied, or rejected with its line.
//! - A process reads a file once, so all runs of a campaign get the same configs.

mod clients;
mod effect;
mod read;
mod record;
mod rules;
#[cfg(test)]
mod tests;

pub(crate) use self::read::{expand, print_once};
pub use self::record::Applied;
pub(crate) use self::record::ConfigFile;
pub(crate) use self::rules::Recipient;
