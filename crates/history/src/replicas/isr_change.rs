//! The `isr-change` observer event: `AlterPartition` requests and their responses.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Event name (`f`) of an [`IsrChangeValue`].
pub const ISR_CHANGE: &str = "isr-change";

/// An `AlterPartition` exchange, recorded when the controller sends the response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IsrChangeValue {
    /// The node name of the requesting leader, such as `n1`.
    pub by: String,
    /// The node name of the responding controller.
    pub controller: String,
    pub topic_id: String,
    pub partition: i32,
    /// The proposed ISR as (broker id, broker epoch known to the leader). The epoch is -1 if
    /// absent.
    pub isr: Vec<(i32, i64)>,
    /// The partition epoch in the request.
    pub builds_on: i32,
    /// Broker epochs of the proposed members, from registrations observed before the request was
    /// delivered.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub registered: BTreeMap<i32, i64>,
    /// Proposed members that had already requested a controlled shutdown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shutting_down: Vec<i32>,
    /// The error name, or [`crate::SERVED`] if the change was applied.
    pub answer: String,
    /// The partition epoch in the response.
    pub partition_epoch: i32,
}
