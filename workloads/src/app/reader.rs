//! Reads one partition as a `read_committed` consumer does.

use kafka_protocol::ResponseError;
use kafka_protocol::records::Record;
use wire::fetched_batches;
use wire::records::decode_batches;
use wire::requests::{self, EARLIEST, LATEST};
use wire::{Router, TopicPartition, WireError, check_code, versions};

use crate::clients::protocol::client::REQUEST_TIMEOUT;
use crate::clients::protocol::observe::omitted;
use crate::clients::protocol::reads::find_partition;

const READ_COMMITTED: i8 = 1;
const MAX_FETCH_BYTES: i32 = 1 << 20;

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
        let listed = data.aborted_transactions.as_deref().unwrap_or_default();
        let (mut records, mut next) = (Vec::new(), self.next);
        for batch in fetched_batches(data.records.clone().unwrap_or_default(), listed) {
            let (decoded, _) = decode_batches(batch.bytes, self.next)
                .map_err(|error| WireError::malformed(&self.tp.0, &error))?;
            let is_visible =
                |it: &Record| !batch.is_aborted && !it.control && it.offset >= self.next;
            records.extend(decoded.into_iter().filter(is_visible));
            next = next.max(batch.end);
        }
        self.next = next;
        (self.last_stable, self.high_watermark) = (data.last_stable_offset, data.high_watermark);
        Ok(records)
    }

    fn check_code(&mut self, code: i16) -> Result<(), WireError> {
        check_code(&self.tp.0, code).inspect_err(|_| self.router.invalidate_leaders())
    }
}

/// Returns the number of partitions of `topic`.
pub(super) async fn count_partitions(mut router: Router, topic: &str) -> Result<i32, WireError> {
    let response = router.send_to_any(versions::METADATA, &requests::metadata(&[topic])).await?;
    let found = response.topics.first().ok_or_else(|| omitted(topic))?;
    check_code(topic, found.error_code)?;
    Ok(i32::try_from(found.partitions.len()).unwrap_or(i32::MAX))
}
