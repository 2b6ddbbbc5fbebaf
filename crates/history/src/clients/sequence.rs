//! The `sequence-refused` event: a batch that an idempotent producer could not write.

use serde::{Deserialize, Serialize};

/// Event name (`f`) of a [`SequenceRefusedValue`].
pub(crate) const SEQUENCE_REFUSED: &str = "sequence-refused";

/// A producer's oldest pending batch, which the leader repeatedly rejected as out of sequence after
/// recovery, while no other batch was in flight.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SequenceRefusedValue {
    /// The partition.
    pub key: String,
    pub producer_id: i64,
    /// The batch's base sequence. All earlier sequence numbers were acknowledged.
    pub sequence: i32,
    /// The Kafka error name of the last response.
    pub error: String,
    /// The number of consecutive rejections.
    pub tries: u32,
}
