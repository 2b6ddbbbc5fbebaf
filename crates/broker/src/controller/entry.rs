//! The metadata log's state is the image; an entry is a batch of records.

use replication::metadata::{Image, Record};
use serde::{Deserialize, Serialize};
use tracing::error;

/// Records that are committed atomically.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub records: Vec<Record>,
}

/// The image as the state of the metadata log.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Metadata(pub Image);

impl Metadata {
    /// Applies the entry at `index`.
    pub fn apply(&mut self, index: i64, change: &Entry) {
        for record in &change.records {
            if let Err(rejected) = self.0.apply(index, record) {
                // This is a bug, but all nodes skip the same record, so their images stay equal.
                error!(index, %rejected, "committed metadata record does not apply to the image");
            }
        }
    }
}
