//! `ListOffsets`: looks up the earliest or latest offset, or the offset for a timestamp.

use std::collections::BTreeSet;
use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::list_offsets_request::ListOffsetsPartition;
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse, list_offsets_request};
use replication::types::{BrokerEpoch, LeaderEpoch, NodeId, Offset};
use uuid::Uuid;

use crate::blocking;
use crate::replica::{FetchedByFollower, Isolation, Partition, Requester};
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, handled_by};
use crate::server::services::{NodeServices, TopicRef};
use crate::wire::field::{Request, array, int8, int32, int64, string};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
/// The offset with the greatest timestamp (KIP-734).
const MAX_TIMESTAMP: i64 = -3;
/// The local log start offset. This broker has no tiered storage.
const EARLIEST_LOCAL: i64 = -4;
/// The last offset in tiered storage (KIP-1005), of which there is none.
const LATEST_TIERED: i64 = -5;
/// The first offset that awaits its upload to tiered storage (KIP-1023), of which there is none.
const EARLIEST_PENDING_UPLOAD: i64 = -6;
const NOT_FOUND: TimestampOffset = (-1, Offset::UNDEFINED, None);
/// First version with `LATEST_TIERED`.
const FIRST_WITH_TIERED: i16 = 9;
/// First version with `EARLIEST_PENDING_UPLOAD`.
const FIRST_WITH_PENDING_UPLOAD: i16 = 11;
/// First version with leader epochs.
const FIRST_WITH_EPOCHS: i16 = 4;
/// Kafka's debugging replica ID, used to query a replica's own log end offset.
const OBSERVER: i32 = -2;

pub(in crate::server) static LIST_OFFSETS: ServedApi = ServedApi::by_brokers(
    (1, 11),
    Request::of::<ListOffsetsRequest>(&[
        int32("replica_id"),
        int8("isolation_level").since(2),
        array("topics").of::<list_offsets_request::ListOffsetsTopic>(&[
            string("name"),
            array("partitions").of::<ListOffsetsPartition>(&[
                int32("partition_index"),
                int32("current_leader_epoch").since(4),
                int64("timestamp"),
            ]),
        ]),
        // This limits only lookups in tiered storage.
        int32("timeout_ms").since(10),
    ]),
    handled_by!(handle),
);

async fn handle(
    request: ListOffsetsRequest,
    incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> ListOffsetsResponse {
    let origin = match request.replica_id.0 {
        OBSERVER => Requester::Observer,
        id if id >= 0 => Requester::Follower(FetchedByFollower {
            from: NodeId(id),
            broker_epoch: BrokerEpoch::BYPASS,
            log_start: Offset::UNDEFINED,
            cleaned_to: Offset::ZERO,
        }),
        _ => Requester::Consumer { leader_only: true },
    };
    let version = incoming.header.api_version;
    let is_read_committed = matches!(origin, Requester::Consumer { .. })
        && Isolation::from_level(request.isolation_level) == Isolation::ReadCommitted;
    let (mut topics, mut searched) = (Vec::with_capacity(request.topics.len()), BTreeSet::new());
    for topic in request.topics {
        let of = TopicRef { name: &topic.name, id: Uuid::nil() };
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for requested in topic.partitions {
            let (index, timestamp) = (requested.partition_index, requested.timestamp);
            let lookup = move |replica: &Partition| {
                let found = find(replica, &requested, &origin)?;
                if is_read_committed {
                    return Ok(stable(found, timestamp, replica.last_stable_offset()?));
                }
                Ok(found)
            };
            let reads_records = timestamp >= 0 || timestamp == MAX_TIMESTAMP;
            let found = match services.replica(of, index) {
                Err(error) => Err(error),
                Ok(_) if version < first_version_with(timestamp) => {
                    Err(ResponseError::UnsupportedVersion)
                }
                Ok(replica) if !reads_records => lookup(&replica),
                Ok(replica) if searched.insert(replica.id) => {
                    let found = blocking::LOOKUPS.run(move || lookup(&replica)).await;
                    found.unwrap_or(Err(ResponseError::UnknownServerError))
                }
                // Kafka rejects every repeated partition. Each repetition could decompress a batch.
                Ok(_) => Err(ResponseError::InvalidRequest),
            };
            let (timestamp, offset, epoch) = found.unwrap_or(NOT_FOUND);
            let epoch = epoch.filter(|_| version >= FIRST_WITH_EPOCHS);
            partitions.push(
                ListOffsetsPartitionResponse::default()
                    .with_partition_index(index)
                    .with_error_code(found.err().map_or(0, |error| error.code()))
                    .with_timestamp(timestamp)
                    .with_offset(offset.0)
                    .with_leader_epoch(epoch.map_or(-1, |epoch| epoch.0)),
            );
        }
        topics.push(
            ListOffsetsTopicResponse::default().with_name(topic.name).with_partitions(partitions),
        );
    }
    ListOffsetsResponse::default().with_topics(topics)
}

const fn first_version_with(timestamp: i64) -> i16 {
    match timestamp {
        LATEST_TIERED => FIRST_WITH_TIERED,
        EARLIEST_PENDING_UPLOAD => FIRST_WITH_PENDING_UPLOAD,
        _ => 0,
    }
}

type TimestampOffset = (i64, Offset, Option<LeaderEpoch>);

/// T12: limits the result of a lookup to the last stable offset.
fn stable(found: TimestampOffset, timestamp: i64, last_stable_offset: Offset) -> TimestampOffset {
    match timestamp {
        EARLIEST | EARLIEST_LOCAL => found,
        LATEST => (found.0, found.1.min(last_stable_offset), found.2),
        _ if found.1 < last_stable_offset => found,
        _ => NOT_FOUND,
    }
}

fn find(
    replica: &Partition,
    requested: &ListOffsetsPartition,
    origin: &Requester,
) -> Result<TimestampOffset, ResponseError> {
    let known = (requested.current_leader_epoch >= 0)
        .then_some(LeaderEpoch(requested.current_leader_epoch));
    match requested.timestamp {
        LATEST => replica.latest(origin, known).map(|(offset, epoch)| (-1, offset, Some(epoch))),
        EARLIEST | EARLIEST_LOCAL => {
            replica.earliest(origin, known).map(|(offset, epoch)| (-1, offset, epoch))
        }
        LATEST_TIERED | EARLIEST_PENDING_UPLOAD => {
            replica.earliest(origin, known).map(|_| NOT_FOUND)
        }
        MAX_TIMESTAMP => {
            replica.offset_of_max_timestamp(origin, known).map(|place| place.unwrap_or(NOT_FOUND))
        }
        timestamp if timestamp >= 0 => replica
            .offset_for_timestamp(origin, timestamp, known)
            .map(|place| place.unwrap_or(NOT_FOUND)),
        _ => Err(ResponseError::UnsupportedVersion),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::tests::edge_cases::leader_with;

    /// Clients interpret any offset other than -1 as a matching record.
    #[test]
    fn timestamp_after_last_record_finds_no_offset() {
        let leader = leader_with(3);
        let requested = ListOffsetsPartition::default().with_timestamp(9_999);
        let consumer = Requester::Consumer { leader_only: true };
        assert_eq!(find(&leader.partition, &requested, &consumer).unwrap().1, Offset::UNDEFINED);
    }
}
