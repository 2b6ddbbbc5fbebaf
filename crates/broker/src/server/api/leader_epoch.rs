//! OffsetsForLeaderEpoch: looks up an epoch's end offset in the leader's log (R22).

use std::sync::Arc;

use kafka_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use kafka_protocol::messages::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, offset_for_leader_epoch_request,
};
use replication::types::LeaderEpoch;
use uuid::Uuid;

use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, handled_by};
use crate::server::services::{NodeServices, TopicRef};
use crate::wire::field::{Request, array, int32, string};

pub(in crate::server) static OFFSET_FOR_LEADER_EPOCH: ServedApi = ServedApi::by_brokers(
    (2, 4),
    Request::of::<OffsetForLeaderEpochRequest>(&[
        int32("replica_id").since(3),
        array("topics").of::<offset_for_leader_epoch_request::OffsetForLeaderTopic>(&[
            string("topic"),
            array("partitions").of::<offset_for_leader_epoch_request::OffsetForLeaderPartition>(&[
                int32("partition"),
                int32("current_leader_epoch"),
                int32("leader_epoch"),
            ]),
        ]),
    ]),
    handled_by!(handle),
);

async fn handle(
    request: OffsetForLeaderEpochRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> OffsetForLeaderEpochResponse {
    let topics = request.topics.iter().map(|topic| {
        let of = TopicRef { name: &topic.topic, id: Uuid::nil() };
        let partitions = topic.partitions.iter().map(|requested| {
            let known = (requested.current_leader_epoch >= 0)
                .then_some(LeaderEpoch(requested.current_leader_epoch));
            let response = EpochEndOffset::default().with_partition(requested.partition);
            let undefined =
                |response: EpochEndOffset| response.with_leader_epoch(-1).with_end_offset(-1);
            let found = services.replica(of, requested.partition).and_then(|replica| {
                replica.end_of_epoch(LeaderEpoch(requested.leader_epoch), known)
            });
            match found {
                Ok(Some(end)) => response.with_leader_epoch(end.epoch.0).with_end_offset(end.end.0),
                Ok(None) => undefined(response),
                Err(error) => undefined(response).with_error_code(error.code()),
            }
        });
        OffsetForLeaderTopicResult::default()
            .with_topic(topic.topic.clone())
            .with_partitions(partitions.collect())
    });
    OffsetForLeaderEpochResponse::default().with_topics(topics.collect())
}
