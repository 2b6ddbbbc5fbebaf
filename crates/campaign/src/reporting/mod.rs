//! The report of a night or a hunt. A campaign describes its result once, as a [`Report`], and every
//! format shows the same parts in the same order: status, facts, findings and what was not tested.
//! The details follow, except in a terminal that has not asked for them.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `content.rs` | the parts of a report, as stored in `report.json` | yes |
//! | `finding.rs` | the entry of one finding, and its commands | yes |
//! | `details.rs` | risky states and known issues | yes |
//! | `text.rs` | a terminal and Markdown | yes |
//! | `page.rs` | HTML, with the trend over nights | yes |
//! | `finding_page.rs` | the page of one finding of the register | yes |
//! | `files.rs` | finds the runs of the findings, and stores the report | no |

mod content;
mod details;
mod files;
mod finding;
mod finding_page;
mod page;
mod text;

pub(crate) use content::{Item, RunCounts, Section, duration_text};
pub use content::{Report, Status};
pub(crate) use details::{pair_items, section_of};
pub(crate) use finding::{Reported, Standing};
pub use finding_page::{FindingLinks, finding_body};
pub(crate) use page::standalone;
pub use page::{Links, Point, STYLE, page_body, status_label};
pub use text::Extent;
