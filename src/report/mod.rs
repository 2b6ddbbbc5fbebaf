//! Presents verdicts and histories: terminal reports, explanations and HTML pages.

pub(crate) mod anomaly_order;
pub(crate) mod diagnosis;
pub(crate) mod document;
pub(crate) mod explain;
pub(crate) mod fault_context;
pub(crate) mod figures;
pub(crate) mod history_lines;
pub(crate) mod inputs;
pub(crate) mod offset_events;
pub(crate) mod page;
mod permissions;
pub(crate) mod plain_text;
pub(crate) mod serve;
pub(crate) mod table;
pub(crate) mod terminal;
pub(crate) mod timeline_event;
pub(crate) mod transaction_events;
pub(crate) mod transaction_log;
pub(crate) mod verdict_summary;
