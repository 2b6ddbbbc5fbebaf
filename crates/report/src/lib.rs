//! Presents verdicts and histories: terminal reports, explanations and HTML pages.
//!
//! This crate has no stable API.

mod application_events;
pub mod bundle;
pub mod document;
pub mod explain;
mod fault_context;
pub mod figures;
#[cfg(test)]
#[path = "../../../checkers/src/fixture.rs"]
#[allow(dead_code, reason = "the tests of the diagnosis use the rest")]
mod fixture;
pub mod inputs;
mod notices;
pub mod offset_events;
pub mod page;
mod permissions;
pub mod plain_text;
pub mod statistics;
pub mod table;
pub mod terminal;
#[cfg(test)]
mod tests;
mod timeline_event;
mod transaction_events;
mod unsafe_configs;
pub mod verdict_summary;

pub use notices::Notices;
