//! Metadata log entries, which are batches of records, and the image built by applying them.

use replication::metadata::{Image, Record};
use replication::types::TopicId;
use serde::{Deserialize, Serialize};
use tracing::error;

/// Records that are committed atomically.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub records: Vec<Record>,
}

/// The metadata image that results from applying the log's entries.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Metadata(pub Image);

impl Metadata {
    /// Returns the ID of topic `name`, or `None` if the topic or the partition does not exist.
    pub(crate) fn topic_id(&self, name: &str, partition: i32) -> Option<TopicId> {
        let topic = self.0.topic_by_name(name)?;
        topic.partitions.contains_key(&partition).then_some(topic.id)
    }

    /// Applies the entry at `index`.
    pub(crate) fn apply(&mut self, index: i64, change: &Entry) {
        for record in &change.records {
            if let Err(rejected) = self.0.apply(index, record) {
                // Log and skip the record. A rejection is a bug, but every node skips the same
                // record, so their images stay equal.
                error!(index, %rejected, "committed metadata record does not apply to the image");
            }
        }
    }
}
