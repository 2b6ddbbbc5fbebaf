//! The `deleted` event.

use serde::{Deserialize, Serialize};

/// Event name (`f`) of a [`DeletedValue`].
pub(crate) const DELETED: &str = "deleted";

/// The partitions of an intentionally deleted topic, to which no guarantees apply any more. If the
/// topic is recreated, its partitions get new names in the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedValue {
    /// The partitions, as the clients' operations name them.
    pub keys: Vec<String>,
}
