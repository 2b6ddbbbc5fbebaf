//! Finds the current value of a record key, as a `read_committed` consumer would.

use history::Key;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::PartitionData;
use wire::records::decode_batches;
use wire::requests::NO_EPOCH;
use wire::{error_name, fetched_batches, requests};

use super::client::{REQUEST_TIMEOUT, fetched_partitions, send, target};
use super::log_bounds::EARLIEST;
use super::offsets::offsets;
use super::transactions::READ_COMMITTED;
use super::versions;
use crate::nodes::node::NodeSpec;

const FETCH_BYTES: i32 = 1 << 20;

/// Reads `partition` from `leader` up to its last stable offset. Returns the offset of the last
/// record with `key`, unless that is a tombstone.
///
/// # Errors
/// Describes why the read could not be completed.
pub async fn value_offset(
    leader: &NodeSpec,
    partition: &Key,
    key: &str,
) -> Result<Option<i64>, String> {
    let starts = offsets(leader, [partition], EARLIEST).await.map_err(|error| error.to_string())?;
    let next = starts.get(partition).cloned().ok_or("ListOffsets omitted the partition")??;
    let (mut read, mut end) = (KeyRead { key, next, value: None }, i64::MAX);
    while read.next < end {
        let from = read.next;
        let position = target(partition, NO_EPOCH).ok_or("invalid partition name")?.at(from);
        let request =
            requests::fetch(&[position], FETCH_BYTES).with_isolation_level(READ_COMMITTED);
        let response = send(leader, versions::FETCH, &request, REQUEST_TIMEOUT).await;
        let response = response.map_err(|error| error.to_string())?;
        let (_, data) =
            fetched_partitions(&response).next().ok_or("Fetch omitted the partition")?;
        read.add(data)?;
        // A broker without transactions may report no last stable offset.
        let stable = Some(data.last_stable_offset).filter(|it| *it >= 0);
        end = end.min(stable.unwrap_or(data.high_watermark));
        if read.next == from && from < end {
            return Err(format!("Fetch returned no batch at offset {from}, below {end}"));
        }
    }
    Ok(read.value)
}

struct KeyRead<'a> {
    key: &'a str,
    next: i64,
    /// The offset of the key's value so far.
    value: Option<i64>,
}

impl KeyRead<'_> {
    fn add(&mut self, data: &PartitionData) -> Result<(), String> {
        if let Some(error) = ResponseError::try_from_code(data.error_code) {
            return Err(format!("Fetch failed with {}", error_name(error)));
        }
        let aborted = data.aborted_transactions.as_deref().unwrap_or_default();
        for batch in fetched_batches(data.records.clone().unwrap_or_default(), aborted) {
            let (records, next) =
                decode_batches(batch.bytes, self.next).map_err(|error| error.to_string())?;
            let last = records.iter().rfind(|it| {
                !it.control
                    && it.offset >= self.next
                    && it.key.as_deref() == Some(self.key.as_bytes())
            });
            if let Some(record) = last.filter(|_| !batch.is_aborted) {
                self.value = record.value.is_some().then_some(record.offset);
            }
            self.next = next;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::records::Compression;
    use wire::records::{NO_SEQUENCE, Payload, ProducerId, encode_batch};

    use super::*;

    #[test]
    fn last_record_of_a_key_is_its_value_unless_it_is_a_tombstone() {
        let records =
            [("a", true), ("b", true), ("a", true), ("b", false)].map(|(key, has_value)| Payload {
                key: Some(key.into()),
                value: has_value.then(|| "v".into()),
                ..Payload::default()
            });
        let batch = encode_batch(ProducerId::NONE, NO_SEQUENCE, records.into(), Compression::None);
        let data = PartitionData::default().with_records(Some(batch.unwrap()));
        let value = |key, next| {
            let mut read = KeyRead { key, next, value: None };
            read.add(&data).map(|()| (read.value, read.next))
        };
        assert_eq!(value("a", 0), Ok((Some(2), 4)));
        assert_eq!([value("b", 0), value("c", 0), value("a", 3)], [const { Ok((None, 4)) }; 3]);
    }
}
