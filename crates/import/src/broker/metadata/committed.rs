//! The committed batches in a controller's Fetch response.

use super::record::{Record, split};
use crate::broker::batches::{HEADER_BYTES, Part, Scan};

/// Metadata records that were committed together.
#[derive(Debug)]
pub struct MetadataBatch {
    pub first: i64,
    /// The last offset, inclusive.
    pub last: i64,
    /// The epoch of the metadata quorum.
    pub epoch: i32,
    pub(super) records: Vec<Record>,
}

impl MetadataBatch {
    /// Decodes Kafka's batches below `high_watermark`. Returns `None` if one is malformed.
    pub fn decode_committed(bytes: &[u8], high_watermark: i64) -> Option<Vec<Self>> {
        let mut batches = Vec::new();
        for (part, bytes) in Scan::new(bytes) {
            let batch = match part {
                Part::Batch(batch) if batch.mark.last >= high_watermark => break,
                Part::Batch(batch) if batch.is_valid => batch,
                // A response may end within a batch.
                Part::Torn | Part::Padding => break,
                Part::Batch(_) | Part::Invalid { .. } => return None,
            };
            let values =
                split(bytes.get(HEADER_BYTES..)?)?.into_iter().filter(|_| !batch.is_marker);
            let records = values.map(|(_, it)| Record::from_bytes(it)).collect::<Option<_>>()?;
            let mark = batch.mark;
            batches.push(Self { first: mark.first, last: mark.last, epoch: mark.epoch, records });
        }
        Some(batches)
    }
}
