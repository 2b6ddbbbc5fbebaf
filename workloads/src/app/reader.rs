//! Reads one partition as a `read_committed` consumer does.

use std::collections::BTreeSet;

use kafka_protocol::ResponseError;
use kafka_protocol::records::Record;
use wire::records::decode_batches;
use wire::requests::{self, EARLIEST, LATEST};
use wire::{Router, TopicPartition, WireError, check_code, versions};

use crate::protocol::client::REQUEST_TIMEOUT;
use crate::protocol::observe::omitted;
use crate::protocol::reads::find_partition;

const READ_COMMITTED: i8 = 1;
const MAX_FETCH_BYTES: i32 = 1 << 20;
/// The key of an abort marker: version 0 and type 0.
const ABORT_MARKER_KEY: [u8; 4] = [0; 4];

pub(super) struct Reader {
    router: Router,
    pub(super) tp: TopicPartition,
    /// The next offset to fetch.
    pub(super) next: i64,
    /// The partition's offsets in the last Fetch response.
    pub(super) last_stable: i64,
    pub(super) high_watermark: i64,
}

impl Reader {
    pub(super) const fn new(router: Router, tp: TopicPartition) -> Self {
        Self { router, tp, next: 0, last_stable: 0, high_watermark: 0 }
    }

    /// Returns the log start offset and the high watermark.
    pub(super) async fn bounds(&mut self) -> Result<(i64, i64), WireError> {
        Ok((self.list_offset(EARLIEST).await?, self.list_offset(LATEST).await?))
    }

    async fn list_offset(&mut self, timestamp: i64) -> Result<i64, WireError> {
        let (tp, request) = (&self.tp, requests::list_offset(&self.tp, timestamp));
        let sent =
            self.router.send_to_leader(tp, versions::LIST_OFFSETS, &request, REQUEST_TIMEOUT);
        let response = sent.await?;
        let listed = response.topics.first().and_then(|topic| topic.partitions.first());
        let listed = listed.ok_or_else(|| omitted(&self.tp.0))?;
        self.check_code(listed.error_code).map(|()| listed.offset)
    }

    /// Returns the next committed records. If the position is outside the log, moves it to the
    /// nearer end and returns the error.
    pub(super) async fn fetch(&mut self) -> Result<Vec<Record>, WireError> {
        let request = requests::fetch_from(&[(self.tp.clone(), self.next)], MAX_FETCH_BYTES)
            .with_isolation_level(READ_COMMITTED);
        let sent = self.router.send_to_leader(&self.tp, versions::FETCH, &request, REQUEST_TIMEOUT);
        let response = sent.await?;
        self.check_code(response.error_code)?;
        let data = find_partition(&response, &self.tp).ok_or_else(|| omitted(&self.tp.0))?;
        if data.error_code == ResponseError::OffsetOutOfRange.code() {
            let (start, end) = self.bounds().await?;
            self.next = self.next.min(end).max(start);
        }
        self.check_code(data.error_code)?;
        let (records, next) = decode_batches(data.records.clone().unwrap_or_default(), self.next)
            .map_err(|error| WireError::malformed(&self.tp.0, &error))?;
        let aborted = data.aborted_transactions.iter().flatten();
        let aborted = aborted.map(|it| (it.first_offset, it.producer_id.0)).collect();
        let mut records = committed(records, aborted);
        records.retain(|record| record.offset >= self.next);
        self.next = next;
        (self.last_stable, self.high_watermark) = (data.last_stable_offset, data.high_watermark);
        Ok(records)
    }

    fn check_code(&mut self, code: i16) -> Result<(), WireError> {
        check_code(&self.tp.0, code).inspect_err(|_| self.router.invalidate_leaders())
    }
}

/// Removes the markers and the aborted records from one Fetch response. `aborted` has the first
/// offset and the producer ID of each aborted transaction in it, which lasts until its marker.
fn committed(mut records: Vec<Record>, mut aborted: BTreeSet<(i64, i64)>) -> Vec<Record> {
    let mut aborting = BTreeSet::new();
    records.retain(|record| {
        while aborted.first().is_some_and(|(first_offset, _)| *first_offset <= record.offset) {
            aborting.extend(aborted.pop_first().map(|(_, producer)| producer));
        }
        if record.control && record.key.as_deref() == Some(&ABORT_MARKER_KEY[..]) {
            aborting.remove(&record.producer_id);
        }
        !(record.control || (record.transactional && aborting.contains(&record.producer_id)))
    });
    records
}

/// Returns the number of partitions of `topic`.
pub(super) async fn count_partitions(mut router: Router, topic: &str) -> Result<i32, WireError> {
    let response = router.send_to_any(versions::METADATA, &requests::metadata(&[topic])).await?;
    let found = response.topics.first().ok_or_else(|| omitted(topic))?;
    check_code(topic, found.error_code)?;
    Ok(i32::try_from(found.partitions.len()).unwrap_or(i32::MAX))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use kafka_protocol::records::Compression;
    use wire::records::{Payload, ProducerId, encode_batch};

    use super::*;

    #[test]
    fn aborted_records_and_markers_are_removed() {
        const ABORT: Option<[u8; 4]> = Some([0, 0, 0, 0]);
        const COMMIT: Option<[u8; 4]> = Some([0, 0, 0, 1]);
        let batch = encode_batch(ProducerId::NONE, -1, vec![Payload::default()], Compression::None);
        let plain = decode_batches(batch.unwrap(), 0).unwrap().0.remove(0);
        // Producer 1 commits, aborts and commits again, while producer 2 commits.
        let log = [
            (1, None),
            (1, COMMIT),
            (1, None),
            (2, None),
            (-1, None),
            (2, COMMIT),
            (1, None),
            (1, ABORT),
            (1, None),
            (1, COMMIT),
        ];
        let records = (0..).zip(log).map(|(offset, (producer_id, marker))| Record {
            offset,
            producer_id,
            transactional: producer_id >= 0,
            control: marker.is_some(),
            key: marker.map(|key| Bytes::copy_from_slice(&key)),
            ..plain.clone()
        });
        let visible = committed(records.collect(), [(2, 1)].into());
        assert_eq!(visible.iter().map(|it| it.offset).collect::<Vec<_>>(), [0, 3, 4, 8]);
    }
}
