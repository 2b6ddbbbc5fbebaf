//! Presents verdicts and histories: terminal reports, explanations and HTML pages.

mod application_events;
mod bundle;
mod document;
mod explain;
mod fault_context;
mod figures;
#[cfg(test)]
#[path = "../../../checkers/src/diagnosis/fixture.rs"]
#[allow(dead_code, reason = "the tests of the diagnosis use the rest")]
mod fixture;
mod inputs;
mod offset_events;
mod page;
mod permissions;
mod plain_text;
mod statistics;
mod table;
mod terminal;
#[cfg(test)]
mod tests;
mod timeline_event;
mod transaction_events;
mod unsafe_configs;
mod verdict_summary;

/// Items that only Highwater's own crates use.
#[doc(hidden)]
pub mod internal {
    pub mod bundle {
        pub use crate::bundle::*;
    }
    pub mod document {
        pub use crate::document::*;
    }
    pub mod explain {
        pub use crate::explain::*;
    }
    pub mod figures {
        pub use crate::figures::*;
    }
    pub mod inputs {
        pub use crate::inputs::*;
    }
    pub mod offset_events {
        pub use crate::offset_events::*;
    }
    pub mod page {
        pub use crate::page::*;
    }
    pub mod plain_text {
        pub use crate::plain_text::*;
    }
    pub mod statistics {
        pub use crate::statistics::*;
    }
    pub mod table {
        pub use crate::table::*;
    }
    pub mod terminal {
        pub use crate::terminal::*;
    }
    pub mod verdict_summary {
        pub use crate::verdict_summary::*;
    }
}
