//! Checks `OffsetCommit` and `OffsetFetch`.

use std::ops::RangeInclusive;

use cluster::probe::topic_name;
use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest};
use kafka_protocol::protocol::StrBytes;

use super::attempt::Attempt;
use super::membership::{Group, Membership};
use super::observation::{Abort, require_success};
use crate::log::topics::LEDGER;

/// `OffsetCommit` versions that carry the leader epoch and identify topics by name.
pub(super) const COMMIT: RangeInclusive<i16> = 6..=9;
/// `OffsetFetch` versions that carry the leader epoch and query one group per request.
const COMMITTED: RangeInclusive<i16> = 5..=7;

/// Checks that the coordinator accepts valid commits and rejects invalid ones.
pub(super) async fn ask(
    attempt: &mut Attempt,
    group: &Group,
    alone: &Membership,
    first: &Membership,
) -> Result<(), Abort> {
    let long = "x".repeat(5_000);
    let nowhere = format!("{}-nowhere", attempt.name);
    for (check, place, topic, (offset, note), expected) in [
        ("commit", first, LEDGER, (7, "a note"), None),
        ("commit-stale-generation", alone, LEDGER, (8, ""), Some(Error::IllegalGeneration)),
        (
            "commit-oversized-metadata",
            first,
            LEDGER,
            (9, &*long),
            Some(Error::OffsetMetadataTooLarge),
        ),
        ("commit-unknown-topic", first, &nowhere, (7, ""), Some(Error::UnknownTopicOrPartition)),
    ] {
        let offset = Offset { topic, next: offset, note };
        commit(attempt, check, (group, place), offset, expected).await?;
    }
    let check = "fetch-offset";
    committed(attempt, check, group, Some((LEDGER, 7, "a note"))).await?;
    // Each partition in a request succeeds or fails independently.
    let check = "commit-partial-failure";
    let offsets = [&*nowhere, LEDGER].map(|topic| Offset { topic, next: 10, note: "" });
    let actual = codes(attempt, check, (group, first), &offsets).await?;
    attempt.compare(check, &group.at, &offsets.len(), &actual.len());
    for (expected, code) in [Some(Error::UnknownTopicOrPartition), None].into_iter().zip(actual) {
        attempt.code(check, &group.at, expected, code)?;
    }
    committed(attempt, check, group, Some((LEDGER, 10, ""))).await
}

/// An offset commit for partition 0.
pub(super) struct Offset<'a> {
    pub(super) topic: &'a str,
    /// The next offset to consume.
    pub(super) next: i64,
    pub(super) note: &'a str,
}

/// Commits an offset as a member or standalone consumer, and checks the error code.
pub(super) async fn commit(
    attempt: &mut Attempt,
    check: &'static str,
    member: (&Group, &Membership),
    offset: Offset<'_>,
    expected: Option<Error>,
) -> Result<(), Abort> {
    for code in codes(attempt, check, member, &[offset]).await? {
        attempt.code(check, &member.0.at, expected, code)?;
    }
    Ok(())
}

/// Sends `OffsetCommit` and returns the error code of each partition.
pub(super) async fn codes(
    attempt: &Attempt,
    check: &'static str,
    (group, place): (&Group, &Membership),
    offsets: &[Offset<'_>],
) -> Result<Vec<i16>, Abort> {
    let topics = offsets.iter().map(|offset| {
        let partition = OffsetCommitRequestPartition::default()
            .with_committed_offset(offset.next)
            .with_committed_leader_epoch(0)
            .with_committed_metadata(Some(StrBytes::from_string(offset.note.to_owned())));
        OffsetCommitRequestTopic::default()
            .with_name(topic_name(offset.topic))
            .with_partitions(vec![partition])
    });
    let request = OffsetCommitRequest::default()
        .with_group_id(group.id.clone())
        .with_generation_id_or_member_epoch(place.generation)
        .with_member_id(place.who.member.clone())
        .with_topics(topics.collect());
    let response = attempt.send(check, &group.at, COMMIT, &request).await?;
    let said = response.topics.iter().flat_map(|topic| &topic.partitions);
    Ok(said.map(|said| said.error_code).collect())
}

/// Waits until `expected` (topic, offset, metadata) is the group's only offset, or until it has
/// none. Offsets may be deleted asynchronously.
pub(super) async fn committed(
    attempt: &mut Attempt,
    check: &'static str,
    group: &Group,
    expected: Option<(&str, i64, &str)>,
) -> Result<(), Abort> {
    let fetched = async |attempt: &Attempt| fetched(attempt, check, group, None).await;
    let expected =
        expected.map(|(topic, offset, note)| (topic.to_owned(), offset, note.to_owned()));
    attempt.eventually(check, &group.at, &Vec::from_iter(expected), fetched).await
}

/// Returns the group's offsets as (topic, offset, metadata), restricted to `of` if given.
pub(super) async fn fetched(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    of: Option<(&str, &[i32])>,
) -> Result<Vec<(String, i64, String)>, Abort> {
    let topics = of.map(|(topic, partitions)| {
        let topic = OffsetFetchRequestTopic::default()
            .with_name(topic_name(topic))
            .with_partition_indexes(partitions.to_vec());
        vec![topic]
    });
    let request = OffsetFetchRequest::default().with_group_id(group.id.clone()).with_topics(topics);
    let response = attempt.send(check, &group.at, COMMITTED, &request).await?;
    require_success(check, &group.at, response.error_code)?;
    let mut actual = Vec::new();
    for topic in &response.topics {
        for one in &topic.partitions {
            let note = one.metadata.as_ref().map(ToString::to_string).unwrap_or_default();
            actual.push((topic.name.0.to_string(), one.committed_offset, note));
        }
    }
    actual.sort();
    Ok(actual)
}
