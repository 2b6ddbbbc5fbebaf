//! The first event of a history, which has the version of the format and the run's plan.

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::format::{Format, FormatError};

/// Event name (`f`) of a [`Header`].
pub const HEADER: &str = "header";
/// The version of the histories that this build writes.
pub const VERSION: u64 = 2;

const FORMAT: Format = Format {
    name: "the history",
    version: VERSION,
    upgrade: |_, _| Err(format!("the header needs a `format` from 2 to {VERSION}")),
};

/// What wrote a history, and so which events it must have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Header {
    Run {
        /// The requested plan. The `plan` event has it as it was fitted to the brokers.
        plan: Json,
    },
    Watch,
    Import,
}

impl Header {
    pub(crate) fn read(value: &Json) -> Result<Self, FormatError> {
        FORMAT.read(value.clone())
    }

    pub(crate) fn to_json(&self) -> Json {
        serde_json::json!(FORMAT.stamp(self))
    }
}
