//! Transaction markers: the control batches that commit or abort a transaction on a partition.

use bytes::{Buf as _, BufMut as _};
use replication::types::Offset;

use crate::log::batch::{
    Batch, CONTROL, Contents, HEADER_BYTES, TRANSACTIONAL, reseal, unsealed_header,
};
use crate::log::records::{RecordsError, each_record, put_length, rebased};

/// Control record keys: version 0, then the type.
const ABORT_KEY: [u8; 4] = [0, 0, 0, 0];
const COMMIT_KEY: [u8; 4] = [0, 0, 0, 1];

/// A producer ID and epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerEpoch {
    pub id: i64,
    pub epoch: i16,
}

/// The result of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Commit,
    Abort,
}

impl Outcome {
    /// Converts the boolean of an EndTxn or WriteTxnMarkers request.
    pub(crate) const fn from_committed(committed: bool) -> Self {
        if committed { Self::Commit } else { Self::Abort }
    }
}

/// A commit or abort marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    pub producer: ProducerEpoch,
    pub outcome: Outcome,
    /// Leader epoch of the decision's record in `__transaction_state`. A later coordinator resends
    /// the marker with the same epoch.
    pub coordinator_epoch: i32,
    /// The offset after that record. With the epoch, it identifies a resent marker. It follows
    /// Kafka's fields in the record value. `None` for a marker from an admin client.
    pub decided_at: Option<Offset>,
}

impl Marker {
    /// Encodes the marker as a control batch at offset 0.
    pub(crate) fn encode(&self, now_ms: i64) -> Vec<u8> {
        let mut value = vec![0, 0];
        value.put_i32(self.coordinator_epoch);
        value.extend(self.decided_at.iter().flat_map(|offset| offset.0.to_be_bytes()));
        let key = if self.outcome == Outcome::Commit { COMMIT_KEY } else { ABORT_KEY };
        // Attributes, timestamp delta and offset delta.
        let mut record = vec![0, 0, 0];
        for field in [&key[..], &value] {
            put_length(&mut record, field.len());
            record.put_slice(field);
        }
        // Header count.
        record.put_u8(0);

        let mut batch = unsealed_header(
            CONTROL | TRANSACTIONAL,
            1,
            now_ms,
            (self.producer.id, self.producer.epoch, -1),
        );
        put_length(&mut batch, record.len());
        batch.put_slice(&record);
        let contents =
            Contents { codec: 0, count: 1, max_timestamp: now_ms, delete_horizon_ms: None };
        reseal(&mut batch, contents);
        batch
    }

    /// Decodes a complete batch. Returns `None` unless it is a transaction marker.
    pub(crate) fn decode(bytes: &[u8], batch: &Batch) -> Option<Self> {
        if !batch.is_control() {
            return None;
        }
        let mut marker = None;
        each_record(bytes, batch, |record| {
            marker = record.key.zip(record.value).and_then(|it| Self::from_record(batch, it));
        })
        .ok()?;
        marker
    }

    fn from_record(batch: &Batch, (key, value): (&[u8], &[u8])) -> Option<Self> {
        let outcome = match key.try_into().ok()? {
            COMMIT_KEY => Outcome::Commit,
            ABORT_KEY => Outcome::Abort,
            _ => return None,
        };
        let mut value = value.get(2..)?;
        Some(Self {
            producer: batch.producer(),
            outcome,
            coordinator_epoch: value.try_get_i32().ok()?,
            decided_at: value.try_get_i64().ok().map(Offset),
        })
    }
}

impl Batch {
    /// Returns the batch's producer ID and epoch.
    pub(crate) const fn producer(&self) -> ProducerEpoch {
        ProducerEpoch { id: self.producer_id, epoch: self.producer_epoch }
    }
}

/// Returns a copy of a control batch that compaction may remove after `horizon_ms` (KIP-534).
pub(super) fn with_delete_horizon(
    bytes: &[u8],
    batch: &Batch,
    horizon_ms: i64,
) -> Result<Vec<u8>, RecordsError> {
    let (header, records) = bytes.split_at(HEADER_BYTES);
    let mut out = header.to_vec();
    out.extend(rebased(records, batch.count, horizon_ms.wrapping_sub(batch.base_timestamp))?);
    let (count, max_timestamp) = (batch.count, batch.max_timestamp);
    let delete_horizon_ms = Some(horizon_ms);
    reseal(&mut out, Contents { codec: 0, count, max_timestamp, delete_horizon_ms });
    Ok(out)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use kafka_protocol::records::RecordBatchDecoder;

    use super::*;

    #[test]
    fn marker_round_trips_and_is_a_valid_control_batch() {
        for (outcome, decided_at) in [(Outcome::Commit, Some(Offset(9))), (Outcome::Abort, None)] {
            let producer = ProducerEpoch { id: 7, epoch: 3 };
            let marker = Marker { producer, outcome, coordinator_epoch: 5, decided_at };
            let plain = marker.encode(1_000);
            let expiring = with_delete_horizon(&plain, &Batch::header(&plain).unwrap(), 9_000);
            for bytes in [plain, expiring.unwrap()] {
                assert_eq!(Marker::decode(&bytes, &Batch::header(&bytes).unwrap()), Some(marker));
                let set = RecordBatchDecoder::decode(&mut Bytes::from(bytes)).unwrap();
                let record = &set.records[0];
                assert!(record.control && record.transactional);
                assert_eq!(record.timestamp, 1_000);
                assert_eq!(record.key.as_ref().unwrap()[3], u8::from(outcome == Outcome::Commit));
            }
        }
    }
}
