//! The observer event that gives the record keys of scripted sends.

use serde::{Deserialize, Serialize};

/// Event name (`f`) recorded before the sends. Other records have a unique key or none.
pub(crate) const KEYED_RECORDS: &str = "keyed-records";

/// Values that are sent with the same record key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyedRecordsValue {
    pub partition: String,
    pub key: String,
    pub tombstones: bool,
    pub values: Vec<i64>,
}
