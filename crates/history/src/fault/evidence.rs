//! What an injection or heal observed on one of its targets.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::expiry::Expiry;

/// The observations that readers depend on. They are stored in one object with the fault's other
/// observations, which are only displayed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    /// The exit code of the process that the fault killed or shut down.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<i32>,
    /// The duration of an operation that completed, such as a shutdown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub took_ms: Option<u64>,
    /// How long a process kept running after SIGTERM, until it was killed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hung_ms: Option<u64>,
    /// Why the wait for that process ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiry: Option<Expiry>,
    /// True if the process had exited before its disk was repaired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_by_itself: Option<bool>,
    /// True if a fault that erases disks left this one intact.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub disk_kept: bool,
    /// True if a node that a hook has isolated from the brokers did not respond to a client either.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub clients_cut: bool,
    /// The first lost offset of each partition whose log was torn, if no other file was changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost_from: Option<BTreeMap<String, i64>>,
    /// For each log that was read after the damage, the offset below which its records are intact.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub kept_below: BTreeMap<String, i64>,
    /// The offset at which a log begins, if the fault has removed its first segment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub removed_below: Option<i64>,
    /// The intercepted file system call. It is a `cluster::Crashed` if the process was killed there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Json>,
    /// The call at which the restarted process was killed again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub and_at: Option<Json>,
    /// The delay of a file system call that the fault did not fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub late_ms: Option<u64>,
    /// The number of calls that reached a failpoint.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reached: Option<u64>,
    /// The number of client messages that a rule intercepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub intercepted: Option<u64>,
    /// The same for messages between nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped: Option<u64>,
    /// The number of identical retries of a rejected `AlterPartition` request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeated: Option<u64>,
}

impl Evidence {
    /// Creates the evidence of a process that exited with `code`.
    pub fn exited(code: i32) -> Self {
        Self { code: Some(code), ..Self::default() }
    }

    /// Returns the stored form of this evidence, together with the fields of the object `details`.
    pub fn with_details(&self, details: Json) -> Json {
        let objects = [details, json!(self)].into_iter().filter_map(|value| match value {
            Json::Object(fields) => Some(fields),
            _ => None,
        });
        Json::Object(objects.flatten().collect())
    }

    /// Reads stored evidence, which may be any JSON value. A field of another type is a detail that
    /// happens to have the same name, and does not hide the other fields.
    pub fn from_stored(stored: Json) -> Self {
        let Json::Object(mut fields) = stored else { return Self::default() };
        fields.retain(|name, value| Self::deserialize(json!({ name: value })).is_ok());
        Self::deserialize(Json::Object(fields)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn details_are_stored_but_not_read() {
        let stored = Evidence::exited(1).with_details(json!({ "gone": true, "reached": "n2" }));
        assert_eq!(stored, json!({ "code": 1, "gone": true, "reached": "n2" }));
        assert_eq!(Evidence::from_stored(stored), Evidence::exited(1));
        assert_eq!(Evidence::from_stored(json!([137])), Evidence::default());
    }
}
