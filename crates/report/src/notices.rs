//! What follows the headline of an invalid verdict.

use serde::Serialize;

/// Says whether a failure is known, and what to do about it.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Notices {
    /// A sentence on each known issue that the verdict shows.
    pub known_issues: Vec<String>,
    /// A sentence on the violations that are none of them.
    pub not_known: Option<String>,
    /// The command that follows the failure up.
    pub next: Option<String>,
}
