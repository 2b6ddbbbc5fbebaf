//! Builds the fetcher's requests to a leader, and decodes the responses.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::fetch_request::{
    FetchPartition, FetchTopic, ForgottenTopic, ReplicaState,
};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, ListOffsetsRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use replication::leader_epoch_cache::EpochEnd;
use replication::types::{LeaderEpoch, Offset};

use super::FetcherContext;
use crate::net::connection::Connection;
use crate::replica::cleaned_to;
use crate::replica::follow::FromLeader;
use crate::replica::leader_session::LeaderSession;
use crate::replica::partition_fetch::{CHECKS_EPOCHS_TAG, PartitionFetch};

const LIST_OFFSETS_VERSION: i16 = 7;
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

/// Iterates over `all`, rotated by `turn`.
pub(super) fn round_robin<T>(all: &BTreeSet<T>, turn: usize) -> impl Iterator<Item = &T> {
    let first = turn % all.len().max(1);
    all.iter().skip(first).chain(all.iter().take(first))
}

/// Builds a Fetch request with the partitions that changed in `session`. Their order rotates so that
/// the response size limit does not starve the last ones of a leader that keeps no session.
pub(super) fn request(
    context: &FetcherContext,
    session: &mut LeaderSession,
    turn: usize,
) -> FetchRequest {
    let settings = &context.settings;
    let (mut topics, mut forgotten): (Vec<FetchTopic>, _) = (Vec::new(), Vec::new());
    for id in round_robin(&session.take_unsent(), turn) {
        let Some(PartitionFetch { partition, epoch, from, .. }) = session.fetches.get(id) else {
            let topic = ForgottenTopic::default().with_topic_id(id.topic.0);
            forgotten.extend((session.id != 0).then(|| topic.with_partitions(vec![id.index])));
            continue;
        };
        let partition = FetchPartition::default()
            .with_partition(id.index)
            .with_current_leader_epoch(epoch.0)
            .with_fetch_offset(from.offset.0)
            .with_last_fetched_epoch(from.last_epoch.map_or(-1, |epoch| epoch.0))
            .with_log_start_offset(from.log_start.0)
            .with_partition_max_bytes(settings.partition_bytes)
            .with_unknown_tagged_fields(cleaned_to::to_tags(partition.cleaned_to()));
        // Rotation can split a topic's partitions between the start and the end.
        let is_begun = topics.first().is_some_and(|topic| topic.topic_id == id.topic.0);
        let started = if is_begun { topics.first_mut() } else { topics.last_mut() };
        match started {
            Some(topic) if topic.topic_id == id.topic.0 => topic.partitions.push(partition),
            _ => topics.push(
                FetchTopic::default().with_topic_id(id.topic.0).with_partitions(vec![partition]),
            ),
        }
    }
    FetchRequest::default()
        .with_replica_state(
            ReplicaState::default()
                .with_replica_id(BrokerId(context.me.0))
                .with_replica_epoch(context.broker_epoch.borrow().0),
        )
        .with_min_bytes(settings.min_bytes)
        .with_max_bytes(settings.response_bytes)
        .with_session_id(session.id)
        .with_session_epoch(session.epoch)
        .with_forgotten_topics_data(forgotten)
        .with_topics(topics)
        .with_unknown_tagged_field(CHECKS_EPOCHS_TAG, Bytes::new())
}

pub(super) fn from_leader(response: PartitionData) -> Result<FromLeader, ResponseError> {
    if let Some(error) = response.error_code.err() {
        return Err(error);
    }
    let (epoch, end) = (response.diverging_epoch.epoch, response.diverging_epoch.end_offset);
    let diverging = EpochEnd { epoch: LeaderEpoch(epoch), end: Offset(end) };
    Ok(FromLeader {
        records: response.records.unwrap_or_default(),
        high_watermark: Offset(response.high_watermark),
        log_start: Offset(response.log_start_offset),
        all_cleaned_to: cleaned_to::from_tags(&response.unknown_tagged_fields),
        diverging: (epoch >= 0 && end >= 0).then_some(diverging),
    })
}

/// Returns the leader's log start and end offsets.
pub(super) async fn leader_range(
    context: &FetcherContext,
    connection: &mut Connection,
    requested: &PartitionFetch,
) -> Result<(Offset, Offset), String> {
    let latest = leader_offset(context, connection, requested, LATEST).await?;
    Ok((leader_offset(context, connection, requested, EARLIEST).await?, latest))
}

async fn leader_offset(
    context: &FetcherContext,
    connection: &mut Connection,
    requested: &PartitionFetch,
    timestamp: i64,
) -> Result<Offset, String> {
    let partition = ListOffsetsPartition::default()
        .with_partition_index(requested.partition.id.index)
        .with_current_leader_epoch(requested.epoch.0)
        .with_timestamp(timestamp);
    let topic = TopicName(StrBytes::from_string(requested.partition.topic.to_string()));
    let request =
        ListOffsetsRequest::default().with_replica_id(BrokerId(context.me.0)).with_topics(vec![
            ListOffsetsTopic::default().with_name(topic).with_partitions(vec![partition]),
        ]);
    let limit: Duration = context.settings.socket_timeout;
    let response = connection
        .call(LIST_OFFSETS_VERSION, &request, limit)
        .await
        .map_err(|error| error.to_string())?;
    let reply = response
        .topics
        .first()
        .and_then(|topic| topic.partitions.first())
        .ok_or("the ListOffsets response omits the partition")?;
    match reply.error_code.err() {
        None => Ok(Offset(reply.offset)),
        Some(error) => Err(format!("{error:?}")),
    }
}
