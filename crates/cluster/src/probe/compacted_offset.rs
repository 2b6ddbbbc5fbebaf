//! Checks whether compaction has removed the record at an offset.

use std::time::Duration;

use history::Key;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::PartitionData;
use wire::records::decode_batches;
use wire::requests::NO_EPOCH;
use wire::{error_name, requests};

use super::client::{fetched_partitions, send, target};
use super::versions;
use crate::nodes::node::NodeSpec;

const FETCH_TIMEOUT: Duration = Duration::from_secs(2);

/// Succeeds if a consumer of `leader` passes `offset` without receiving a record for it. Otherwise,
/// describes the actual state.
pub async fn check_compacted(leader: &NodeSpec, key: &Key, offset: i64) -> Result<(), String> {
    let node = leader.name;
    let position = target(key, NO_EPOCH).ok_or("invalid partition name")?.at(offset);
    // A broker returns the first batch whatever its size.
    let request = requests::fetch(&[position], 1);
    let response = send(leader, versions::FETCH, &request, FETCH_TIMEOUT).await;
    let response = response.map_err(|error| error.to_string())?;
    let (_, data) = fetched_partitions(&response).next().ok_or("Fetch omitted the partition")?;
    lacks_record(data, offset).map_err(|state| format!("{node}: {state}"))
}

fn lacks_record(data: &PartitionData, offset: i64) -> Result<(), String> {
    if let Some(error) = ResponseError::try_from_code(data.error_code) {
        return Err(format!("Fetch failed with {}", error_name(error)));
    }
    let batches = data.records.clone().unwrap_or_default();
    let (records, next) = decode_batches(batches, offset).map_err(|error| error.to_string())?;
    if records.iter().any(|record| record.offset == offset) {
        Err(format!("offset {offset} has a record"))
    } else if next == offset {
        Err(format!("Fetch returned no batch, and the high watermark is {}", data.high_watermark))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::records::Compression;
    use wire::records::{NO_SEQUENCE, Payload, ProducerId, encode_batch};

    use super::*;

    #[test]
    fn offset_is_compacted_only_if_the_fetched_batch_is_past_it() {
        let records = vec![Payload::default()];
        let batch = encode_batch(ProducerId::NONE, NO_SEQUENCE, records, Compression::None);
        let mut batch = batch.unwrap().to_vec();
        batch[..8].copy_from_slice(&3_i64.to_be_bytes());
        let data = PartitionData::default().with_records(Some(batch.into()));
        assert_eq!(lacks_record(&data, 1), Ok(()));
        assert_eq!(lacks_record(&data, 3).unwrap_err(), "offset 3 has a record");
        assert!(lacks_record(&PartitionData::default(), 1).is_err(), "it may be uncommitted");
        assert!(lacks_record(&data.with_error_code(6), 1).is_err());
    }
}
