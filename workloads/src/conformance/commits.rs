//! Checks `OffsetCommit` and `OffsetFetch`.

use kafka_protocol::ResponseError as Error;
use wire::requests;
use wire::requests::{Commit, Member};
use wire::versions::Versions;

use super::attempt::Attempt;
use super::coordinator::Group;
use super::observation::{Abort, require_success};

/// The topic whose offsets the suites commit.
pub(super) const LEDGER: &str = "highwater-ledger";

/// `OffsetCommit` versions that carry the leader epoch and identify topics by name.
pub(super) const COMMIT_VERSIONS: Versions = 6..=9;
/// `OffsetFetch` versions that carry the leader epoch and query one group per request.
const FETCH_VERSIONS: Versions = 5..=7;

/// Checks that the coordinator accepts valid commits and rejects invalid ones.
pub(super) async fn run(
    attempt: &mut Attempt,
    group: &Group,
    alone: &Member,
    first: &Member,
) -> Result<(), Abort> {
    let long = "x".repeat(5_000);
    let unknown_topic = format!("{}-nowhere", attempt.name);
    for (check, identity, topic, (offset, note), expected) in [
        ("commit", first, LEDGER, (7, "a note"), None),
        ("commit-stale-generation", alone, LEDGER, (8, ""), Some(Error::IllegalGeneration)),
        (
            "commit-oversized-metadata",
            first,
            LEDGER,
            (9, &*long),
            Some(Error::OffsetMetadataTooLarge),
        ),
        (
            "commit-unknown-topic",
            first,
            &unknown_topic,
            (7, ""),
            Some(Error::UnknownTopicOrPartition),
        ),
    ] {
        let offset = Offset { topic, next: offset, note };
        commit(attempt, check, group, identity, offset, expected).await?;
    }
    let check = "fetch-offset";
    committed(attempt, check, group, Some((LEDGER, 7, "a note"))).await?;
    // Each partition in a request succeeds or fails independently.
    let check = "commit-partial-failure";
    let offsets = [&*unknown_topic, LEDGER].map(|topic| Offset { topic, next: 10, note: "" });
    let actual = codes(attempt, check, group, first, &offsets).await?;
    attempt.compare(check, &group.coordinator, &offsets.len(), &actual.len());
    for (expected, code) in [Some(Error::UnknownTopicOrPartition), None].into_iter().zip(actual) {
        attempt.code(check, &group.coordinator, expected, code)?;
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
    group: &Group,
    member: &Member,
    offset: Offset<'_>,
    expected: Option<Error>,
) -> Result<(), Abort> {
    for code in codes(attempt, check, group, member, &[offset]).await? {
        attempt.code(check, &group.coordinator, expected, code)?;
    }
    Ok(())
}

/// Sends `OffsetCommit` and returns the error code of each partition.
pub(super) async fn codes(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    identity: &Member,
    offsets: &[Offset<'_>],
) -> Result<Vec<i16>, Abort> {
    let commits: Vec<_> = offsets
        .iter()
        .map(|offset| Commit {
            topic: offset.topic,
            partition: 0,
            offset: offset.next,
            leader_epoch: 0,
            metadata: offset.note,
        })
        .collect();
    let request = requests::offset_commit(&group.id, identity, &commits);
    let response = attempt.send(check, &group.coordinator, COMMIT_VERSIONS, &request).await?;
    let results = response.topics.iter().flat_map(|topic| &topic.partitions);
    Ok(results.map(|result| result.error_code).collect())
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
    attempt.eventually(check, &group.coordinator, &Vec::from_iter(expected), fetched).await
}

/// Returns the group's offsets as (topic, offset, metadata), restricted to `filter` if given.
pub(super) async fn fetched(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    filter: Option<(&str, &[i32])>,
) -> Result<Vec<(String, i64, String)>, Abort> {
    let request = requests::offset_fetch(&group.id, filter);
    let response = attempt.send(check, &group.coordinator, FETCH_VERSIONS, &request).await?;
    require_success(check, &group.coordinator, response.error_code)?;
    let mut actual = Vec::new();
    for topic in &response.topics {
        for entry in &topic.partitions {
            let note = entry.metadata.as_ref().map_or_default(ToString::to_string);
            actual.push((topic.name.0.to_string(), entry.committed_offset, note));
        }
    }
    actual.sort();
    Ok(actual)
}
