//! The `record-check` observer event: the result of comparing records with what was sent.

use serde::{Deserialize, Serialize};

pub(crate) const RECORD_CHECK: &str = "record-check";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordCheckValue {}
