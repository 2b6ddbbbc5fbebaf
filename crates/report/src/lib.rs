//! Presents verdicts and histories: terminal reports, explanations and HTML pages.

pub(crate) mod document;
pub(crate) mod explain;
pub(crate) mod fault_context;
pub(crate) mod figures;
#[cfg(test)]
#[path = "../../checkers/src/diagnosis/fixture.rs"]
#[allow(dead_code, reason = "the tests of the diagnosis use the rest")]
mod fixture;
pub(crate) mod inputs;
pub(crate) mod offset_events;
pub(crate) mod page;
mod permissions;
pub(crate) mod plain_text;
pub(crate) mod serve;
pub(crate) mod table;
pub(crate) mod terminal;
#[cfg(test)]
mod tests;
pub(crate) mod timeline_event;
pub(crate) mod transaction_events;
pub(crate) mod verdict_summary;
