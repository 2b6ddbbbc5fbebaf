//! Compares two systems' runs of a scenario step by step.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `timeline.rs` | the steps and partition states of one run | yes |
//! | `roles.rs` | names nodes by their roles | yes |
//! | `lag.rs` | decides whether timing explains unequal states | yes |
//! | `align.rs` | aligns two timelines and classifies each value | yes |
//! | `deliberate.rs` | the documented differences | yes |
//! | `report.rs`, `page.rs` | text, Markdown, JSON and HTML output | yes |
//! | `runs.rs` | plays scenarios and loads stored runs | no |

mod align;
mod deliberate;
mod lag;
mod page;
mod report;
mod roles;
mod runs;
#[cfg(test)]
mod tests;
mod timeline;

pub use page::page;
pub use runs::{Side, compare_stored, play_missing};
