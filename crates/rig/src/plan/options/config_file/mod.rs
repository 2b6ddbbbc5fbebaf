//! Operators' config files, which the config flags take as `@FILE`.
//!
//! A file is written for another cluster, so it cannot be applied as a whole. The configs that the
//! run can use replace `@FILE`, and the plan keeps a [`ConfigFile`] to trace them back to their lines.
//!
//! | step | in | result |
//! |---|---|---|
//! | read the text | `read.rs` | a `Source` |
//! | decide the format, and read it | `format/` | `Contents`: the properties of each node or topic |
//! | decide on each property | `rules.rs`, `clients.rs` | a `Decision` |
//! | reconcile the nodes of each role | `combine.rs` | a `ConfigFile` |
//! | tell omitted from unknown configs | `durability.rs` | Kafka's defaults, or an error |
//! | compare with the final plan | `effect.rs` | caveats |
//!
//! Invariants:
//!
//! - A value leaves this module only if its config is known and it is a number or a keyword. No
//!   credential, address, path or class reaches a plan, a message, a node or a client, whatever its
//!   name is.
//! - Every property is applied, reported as not applied, or rejected with its line.
//! - No run starts with a durability config whose value is unknown.
//! - A file of which nothing is applied is rejected, unless it describes brokers, or only lacks values.
//! - A process reads a file once, so all runs of a campaign get the same configs.

mod clients;
mod combine;
mod contents;
mod durability;
mod effect;
mod format;
mod read;
mod record;
mod rules;
mod source;
#[cfg(test)]
mod tests;

pub(crate) use self::read::{expand, print_once};
pub use self::record::Applied;
pub(crate) use self::record::ConfigFile;
pub(crate) use self::rules::{Recipient, is_planned};
