//! `ListOffsets`: looks up the earliest or latest offset, or the offset for a timestamp.

use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::list_offsets_request::ListOffsetsPartition;
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse, list_offsets_request};
use replication::types::{BrokerEpoch, LeaderEpoch, NodeId, Offset};
use uuid::Uuid;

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
/// First version with leader epochs.
const FIRST_WITH_EPOCHS: i16 = 4;
/// Kafka's debugging replica ID, used to query a replica's own log end offset.
const OBSERVER: i32 = -2;

pub(in crate::server) static LIST_OFFSETS: ServedApi = ServedApi::by_brokers(
    (1, 9),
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
        }),
        _ => Requester::Consumer { leader_only: true },
    };
    let supports_epochs = incoming.header.api_version >= FIRST_WITH_EPOCHS;
    let is_read_committed = matches!(origin, Requester::Consumer { .. })
        && Isolation::from_level(request.isolation_level) == Isolation::ReadCommitted;
    let topics = request.topics.iter().map(|topic| {
        let of = TopicRef { name: &topic.name, id: Uuid::nil() };
        let partitions = topic.partitions.iter().map(|requested| {
            let found = services.replica(of, requested.partition_index).and_then(|replica| {
                let found = find(&replica, requested, &origin)?;
                if is_read_committed {
                    return Ok(stable(found, requested.timestamp, replica.last_stable_offset()?));
                }
                Ok(found)
            });
            let response = ListOffsetsPartitionResponse::default()
                .with_partition_index(requested.partition_index);
            match found {
                Ok((timestamp, offset, epoch)) => {
                    response.with_timestamp(timestamp).with_offset(offset.0).with_leader_epoch(
                        epoch.filter(|_| supports_epochs).map_or(-1, |epoch| epoch.0),
                    )
                }
                Err(error) => response
                    .with_error_code(error.code())
                    .with_timestamp(-1)
                    .with_offset(-1)
                    .with_leader_epoch(-1),
            }
        });
        ListOffsetsTopicResponse::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    ListOffsetsResponse::default().with_topics(topics.collect())
}

type TimestampOffset = (i64, Offset, Option<LeaderEpoch>);

/// T12: limits the result of a lookup to the last stable offset.
fn stable(found: TimestampOffset, timestamp: i64, last_stable_offset: Offset) -> TimestampOffset {
    match timestamp {
        EARLIEST | EARLIEST_LOCAL => found,
        LATEST => (found.0, found.1.min(last_stable_offset), found.2),
        _ if found.1 < last_stable_offset => found,
        _ => (-1, Offset::UNDEFINED, None),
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
        MAX_TIMESTAMP => replica
            .offset_of_max_timestamp(origin, known)
            .map(|place| place.unwrap_or((-1, Offset::UNDEFINED, None))),
        timestamp if timestamp >= 0 => replica
            .offset_for_timestamp(origin, timestamp, known)
            .map(|place| place.unwrap_or((-1, Offset::UNDEFINED, None))),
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
