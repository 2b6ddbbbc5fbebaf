//! Optional steps between the last fault and the final read.

use serde::{Deserialize, Serialize};

/// The optional steps selected by the flags of `highwater test`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastSteps {
    /// Kill and restart all nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub final_restart: bool,
    /// Run a preferred leader election.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) final_election: bool,
}
