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
        pub use crate::bundle::{Bundle, Defect};
    }
    pub mod document {
        pub use crate::document::Document;
    }
    pub mod explain {
        pub use crate::explain::{
            Basis, Context, Diagnosed, Diagnosis, Explanation, Screenful, config_citation,
            diagnose, diagnose_run, diagnose_with_configs, explain, explanation_report,
            overview_report, subjects,
        };
    }
    pub mod figures {
        pub use crate::figures::{Figures, Latencies, UnderFault, figures};
    }
    pub mod inputs {
        pub use crate::inputs::inputs_report;
    }
    pub mod offset_events {
        pub use crate::offset_events::{PartitionOffset, events_at, offset_report};
    }
    pub mod page {
        pub use crate::page::{
            Known, STYLE, head, inert, leave_page, page_of_input, page_of_run, svg_chart, url_path,
        };
    }
    pub mod plain_text {
        pub use crate::plain_text::{sanitized, shell_path, wrapped};
    }
    pub mod statistics {
        pub use crate::statistics::{
            Experiment, Interval, Samples, Shift, Spread, median_interval, permutation_test,
            spread, welch_test, wilson_interval,
        };
    }
    pub mod table {
        pub use crate::table::{Format, Table, Text};
    }
    pub mod terminal {
        pub use crate::terminal::{
            Shown, headline, known_issues, run_report, verdict_report, warnings,
        };
    }
    pub mod verdict_summary {
        pub use crate::verdict_summary::summary_rows;
    }
}
