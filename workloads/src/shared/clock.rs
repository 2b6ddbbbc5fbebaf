//! The wall clock, on which the timestamps of records are based.

use std::time::{SystemTime, UNIX_EPOCH};

/// Returns the wall-clock time in epoch milliseconds.
pub(crate) fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_millis()).unwrap_or(0)
}
