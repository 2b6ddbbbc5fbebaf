//! OffsetCommit, OffsetFetch and OffsetDelete.

use std::collections::BTreeSet;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::offset_commit_request::OffsetCommitRequestPartition;
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::offset_delete_request::OffsetDeleteRequestTopic;
use kafka_protocol::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use kafka_protocol::messages::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse,
    OffsetFetchRequest, OffsetFetchResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use tokio::time::Instant;

use super::group::{Group, GroupState};
use super::membership::known_member;
use super::shard::{Change, Shard};
use super::subscription::topics;
use super::{Caller, Committed, Coordinator, TopicPartition, text};
use crate::clock;

/// The protocol type of consumers.
const CONSUMERS: &str = "consumer";
/// First `OffsetFetch` version that supports multiple groups.
const FIRST_WITH_GROUPS: i16 = 8;
/// The first version of OffsetCommit in which an unknown group is `GROUP_ID_NOT_FOUND`, and not `ILLEGAL_GENERATION` (KIP-848).
const FIRST_WITH_UNKNOWN_GROUP: i16 = 9;
/// First `OffsetCommit` version that members of a consumer group may use.
const FIRST_WITH_MEMBER_EPOCH: i16 = 9;
/// Maximum size of the copies of the group ID for one request, whose records each contain one.
const MAX_GROUP_ID_BYTES: usize = 4 << 20;

/// Fails if the records for `partitions` offsets of `group` would be too large.
pub(super) fn check_size(group: &str, partitions: usize) -> Result<(), ResponseError> {
    let fits = group.len().saturating_mul(partitions) <= MAX_GROUP_ID_BYTES;
    if fits { Ok(()) } else { Err(ResponseError::InvalidCommitOffsetSize) }
}

impl Coordinator {
    /// Handles `OffsetCommit`. The response and the offsets' visibility both wait for replication.
    pub(crate) async fn offset_commit(
        &self,
        request: OffsetCommitRequest,
        caller: &Caller,
    ) -> OffsetCommitResponse {
        let metadata = self.check_metadata().await;
        let requested = self.validate_commit(&request);
        let changes: Vec<Change> = requested.iter().filter_map(|(_, it)| it.clone().ok()).collect();
        let started = self.with_shard(&request.group_id, |partition, shard| {
            metadata?;
            may_commit(shard, &request, &changes, caller.api_version)?;
            self.write_all(partition, shard, &changes)
        });
        let outcome = match started {
            Err(error) => Err(error),
            Ok(None) => Ok(()),
            Ok(Some(written)) => self.kept(written).await,
        };
        let mut requested = requested.into_iter();
        let topics = request.topics.iter().map(|topic| {
            let partitions =
                requested.by_ref().take(topic.partitions.len()).map(|(index, requested)| {
                    let error = match (requested, outcome) {
                        (Err(ResponseError::UnknownTopicOrPartition), _) => {
                            Some(ResponseError::UnknownTopicOrPartition)
                        }
                        (requested, Ok(())) => requested.err(),
                        (_, Err(error)) => Some(error),
                    };
                    OffsetCommitResponsePartition::default()
                        .with_partition_index(index)
                        .with_error_code(error.map_or(0, |error| error.code()))
                });
            OffsetCommitResponseTopic::default()
                .with_name(topic.name.clone())
                .with_partitions(partitions.collect())
        });
        OffsetCommitResponse::default().with_topics(topics.collect())
    }

    /// Returns the change or error for each partition, in request order.
    fn validate_commit(
        &self,
        request: &OffsetCommitRequest,
    ) -> Vec<(i32, Result<Change, ResponseError>)> {
        let timestamp_ms = clock::wall_ms();
        let group = request.group_id.to_string();
        let size = check_size(&group, request.topics.iter().map(|it| it.partitions.len()).sum());
        let change = |topic: &str, partition: &OffsetCommitRequestPartition| {
            size?;
            let index = partition.partition_index;
            let position = (partition.committed_offset, partition.committed_leader_epoch);
            let metadata = partition.committed_metadata.as_deref();
            let committed =
                self.validate_offset((topic, index), position, metadata, timestamp_ms)?;
            let topic_partition = (topic.to_owned(), index);
            Ok(Change::Offset { group: group.clone(), topic_partition, committed: Some(committed) })
        };
        let topics = request.topics.iter();
        topics
            .flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)))
            .map(|(topic, partition)| (partition.partition_index, change(&topic.name, partition)))
            .collect()
    }

    /// Checks that the partition exists and the metadata is within its limit.
    pub(super) fn validate_offset(
        &self,
        (topic, index): (&str, i32),
        (offset, leader_epoch): (i64, i32),
        metadata: Option<&str>,
        timestamp_ms: i64,
    ) -> Result<Committed, ResponseError> {
        let topic_id =
            self.store.topic_id(topic, index).ok_or(ResponseError::UnknownTopicOrPartition)?;
        let metadata = metadata.unwrap_or_default().to_owned();
        if metadata.len() > self.settings.metadata_max_bytes {
            return Err(ResponseError::OffsetMetadataTooLarge);
        }
        Ok(Committed { offset, leader_epoch, metadata, timestamp_ms, topic: Some(topic_id) })
    }

    pub(crate) async fn offset_fetch(
        &self,
        request: OffsetFetchRequest,
        caller: &Caller,
    ) -> OffsetFetchResponse {
        let metadata = self.check_metadata().await;
        let fetch = |group: &str, topics: Option<&[(String, Vec<i32>)]>| {
            let fetched = self.fetch_stable(group, topics, request.require_stable)?;
            metadata.map(|()| fetched)
        };
        if caller.api_version >= FIRST_WITH_GROUPS {
            let groups = request.groups.iter().map(|group| {
                let topics = group.topics.as_ref().map(|topics| {
                    requested(topics.iter().map(|topic| (&topic.name, &topic.partition_indexes)))
                });
                let response =
                    OffsetFetchResponseGroup::default().with_group_id(group.group_id.clone());
                let fetched =
                    self.may_fetch(group).and_then(|()| fetch(&group.group_id, topics.as_deref()));
                match fetched {
                    Err(error) => response.with_error_code(error.code()),
                    Ok(topics) => response.with_topics(topics.into_iter().map(of_group).collect()),
                }
            });
            return OffsetFetchResponse::default().with_groups(groups.collect());
        }
        let topics = request.topics.as_ref().map(|topics| {
            requested(topics.iter().map(|topic| (&topic.name, &topic.partition_indexes)))
        });
        match fetch(&request.group_id, topics.as_deref()) {
            Err(error) => {
                // Version 1 has only per-partition error codes.
                let topics = topics.unwrap_or_default().into_iter().map(|(name, indexes)| {
                    let partitions = indexes.into_iter().map(|index| (index, Err(error))).collect();
                    alone((name, partitions))
                });
                OffsetFetchResponse::default()
                    .with_error_code(error.code())
                    .with_topics(topics.collect())
            }
            Ok(topics) => {
                OffsetFetchResponse::default().with_topics(topics.into_iter().map(alone).collect())
            }
        }
    }

    /// G7: checks the member epoch, if the request names a member of a consumer group.
    fn may_fetch(&self, request: &OffsetFetchRequestGroup) -> Result<(), ResponseError> {
        let member_id = request.member_id.as_deref().unwrap_or_default();
        if member_id.is_empty() && request.member_epoch < 0 {
            return Ok(());
        }
        self.with_shard(&request.group_id, |_, shard| {
            let group = shard.consumer_groups.get(request.group_id.as_str());
            group.map_or(Ok(()), |group| group.check_member(member_id, request.member_epoch))
        })
    }

    /// T15: with `require_stable`, reports `UNSTABLE_OFFSET_COMMIT` for offsets that an open
    /// transaction may still replace (KIP-447).
    fn fetch_stable(
        &self,
        group: &str,
        topics: Option<&[(String, Vec<i32>)]>,
        require_stable: bool,
    ) -> Result<Vec<FetchResult>, ResponseError> {
        // Check first: a transaction that commits before the offsets are read is then included.
        let unstable: BTreeSet<TopicPartition> = if require_stable {
            self.with_shard(group, |_, shard| Ok(shard.unstable(group)))?
        } else {
            BTreeSet::new()
        };
        let check = |(topic, partitions): Fetched| {
            let partitions = partitions.into_iter().map(|(index, committed)| {
                let is_stable = unstable.is_empty() || !unstable.contains(&(topic.clone(), index));
                (index, is_stable.then_some(committed).ok_or(ResponseError::UnstableOffsetCommit))
            });
            let partitions = partitions.collect();
            (topic, partitions)
        };
        Ok(self.fetch(group, topics)?.into_iter().map(check).collect())
    }

    fn fetch(
        &self,
        group: &str,
        topics: Option<&[(String, Vec<i32>)]>,
    ) -> Result<Vec<Fetched>, ResponseError> {
        self.with_shard(group, |_, shard| {
            let known = shard.offsets.of(group);
            let of = |topic: &str, index: i32| {
                let topic_partition = (topic.to_owned(), index);
                let committed = known.and_then(|known| known.get(&topic_partition));
                committed.filter(|committed| self.counts(&topic_partition, committed)).cloned()
            };
            Ok(if let Some(topics) = topics {
                topics
                    .iter()
                    .map(|(topic, indexes)| {
                        let found = indexes.iter().map(|index| (*index, of(topic, *index)));
                        (topic.clone(), found.collect())
                    })
                    .collect()
            } else {
                let mut all: Vec<Fetched> = Vec::new();
                let known = known.into_iter().flatten();
                for (topic_partition, committed) in
                    known.filter(|(topic_partition, it)| self.counts(topic_partition, it))
                {
                    let (topic, index) = topic_partition;
                    let found = (*index, Some(committed.clone()));
                    match all.last_mut().filter(|(name, _)| name == topic) {
                        Some((_, partitions)) => partitions.push(found),
                        None => all.push((topic.clone(), vec![found])),
                    }
                }
                all
            })
        })
    }

    /// Deletes offsets of topics to which no member subscribes.
    pub(crate) async fn offset_delete(
        &self,
        request: OffsetDeleteRequest,
        _caller: &Caller,
    ) -> OffsetDeleteResponse {
        let started = self.with_shard(&request.group_id, |partition, shard| {
            let group = shard
                .groups
                .get(request.group_id.as_str())
                .ok_or(ResponseError::GroupIdNotFound)?;
            if group.state != GroupState::Empty && group.protocol_type != CONSUMERS {
                // Reject the request: only consumer subscriptions can be parsed to see which topics
                // are in use.
                return Err(ResponseError::NonEmptyGroup);
            }
            let partitions = request.topics.iter().map(|topic| topic.partitions.len());
            check_size(&request.group_id, partitions.sum())?;
            let consumers = shard.consumer_groups.get(request.group_id.as_str());
            let errors = request.topics.iter().flat_map(|topic| {
                let is_subscribed = group.reads(&topic.name)
                    || consumers.is_some_and(|group| group.subscribes_to(&topic.name));
                self.not_deleted(topic, is_subscribed)
            });
            let errors: Vec<Option<ResponseError>> = errors.collect();
            let changes = deletions(&request, &errors);
            Ok((errors, self.write_all(partition, shard, &changes)?))
        });
        let errors = match started {
            Err(error) => Err(error),
            Ok((errors, None)) => Ok(errors),
            Ok((errors, Some(written))) => self.kept(written).await.map(|()| errors),
        };
        let mut errors = match errors {
            Err(error) => return OffsetDeleteResponse::default().with_error_code(error.code()),
            Ok(errors) => errors.into_iter(),
        };
        let topics = request.topics.iter().map(|topic| {
            let partitions =
                topic.partitions.iter().zip(errors.by_ref()).map(|(partition, error)| {
                    OffsetDeleteResponsePartition::default()
                        .with_partition_index(partition.partition_index)
                        .with_error_code(error.map_or(0, |error| error.code()))
                });
            OffsetDeleteResponseTopic::default()
                .with_name(topic.name.clone())
                .with_partitions(partitions.collect())
        });
        OffsetDeleteResponse::default().with_topics(topics.collect())
    }

    /// Returns the error for each partition, or `None` if its offset can be deleted.
    fn not_deleted(
        &self,
        topic: &OffsetDeleteRequestTopic,
        is_subscribed: bool,
    ) -> Vec<Option<ResponseError>> {
        let in_use = is_subscribed.then_some(ResponseError::GroupSubscribedToTopic);
        let partitions = topic.partitions.iter().map(|partition| {
            match self.store.topic_id(&topic.name, partition.partition_index) {
                None => Some(ResponseError::UnknownTopicOrPartition),
                Some(_) => in_use,
            }
        });
        partitions.collect()
    }
}

impl Group {
    /// Returns true if any member subscribes to `topic` or has an unreadable subscription.
    fn reads(&self, topic: &str) -> bool {
        let protocol = self.protocol.as_deref();
        self.members.values().any(|member| {
            topics(&member.subscription(protocol)).is_none_or(|topics| topics.contains(topic))
        })
    }
}

/// Returns tombstones for the partitions without an error.
fn deletions(request: &OffsetDeleteRequest, errors: &[Option<ResponseError>]) -> Vec<Change> {
    let topics = request.topics.iter();
    let topic_partitions = topics.flat_map(|topic| {
        topic.partitions.iter().map(|one| (topic.name.to_string(), one.partition_index))
    });
    let gone = topic_partitions.zip(errors).filter(|(_, error)| error.is_none());
    gone.map(|(topic_partition, _)| Change::Offset {
        group: request.group_id.to_string(),
        topic_partition,
        committed: None,
    })
    .collect()
}

fn requested<'a>(
    topics: impl Iterator<Item = (&'a TopicName, &'a Vec<i32>)>,
) -> Vec<(String, Vec<i32>)> {
    topics.map(|(name, partitions)| (name.to_string(), partitions.clone())).collect()
}

/// A topic and the committed offsets of its partitions.
type Fetched = (String, Vec<(i32, Option<Committed>)>);

/// A topic and the committed offset or error of each partition.
type FetchResult = (String, Vec<(i32, Result<Option<Committed>, ResponseError>)>);

/// Returns offset, leader epoch and metadata for `OffsetFetch`. They default to -1, -1 and empty.
fn offset_epoch_metadata(committed: Option<Committed>) -> (i64, i32, Option<StrBytes>) {
    committed.map_or((-1, -1, Some(StrBytes::default())), |committed| {
        (committed.offset, committed.leader_epoch, Some(text(committed.metadata)))
    })
}

fn alone((name, partitions): FetchResult) -> OffsetFetchResponseTopic {
    let partitions = partitions.into_iter().map(|(index, committed)| {
        let error = committed.as_ref().err().map_or(0, ResponseError::code);
        let (offset, leader_epoch, metadata) = offset_epoch_metadata(committed.unwrap_or(None));
        OffsetFetchResponsePartition::default()
            .with_partition_index(index)
            .with_error_code(error)
            .with_committed_offset(offset)
            .with_committed_leader_epoch(leader_epoch)
            .with_metadata(metadata)
    });
    OffsetFetchResponseTopic::default()
        .with_name(TopicName(text(name)))
        .with_partitions(partitions.collect())
}

fn of_group((name, partitions): FetchResult) -> OffsetFetchResponseTopics {
    let partitions = partitions.into_iter().map(|(index, committed)| {
        let error = committed.as_ref().err().map_or(0, ResponseError::code);
        let (offset, leader_epoch, metadata) = offset_epoch_metadata(committed.unwrap_or(None));
        OffsetFetchResponsePartitions::default()
            .with_partition_index(index)
            .with_error_code(error)
            .with_committed_offset(offset)
            .with_committed_leader_epoch(leader_epoch)
            .with_metadata(metadata)
    });
    OffsetFetchResponseTopics::default()
        .with_name(TopicName(text(name)))
        .with_partitions(partitions.collect())
}

/// Accepts commits from members of the current generation or with a valid member epoch (G7), or
/// from any client if the group is empty.
fn may_commit(
    shard: &mut Shard,
    request: &OffsetCommitRequest,
    changes: &[Change],
    api_version: i16,
) -> Result<(), ResponseError> {
    let generation = request.generation_id_or_member_epoch;
    if let Some(group) = shard.consumer_groups.get(request.group_id.as_str()) {
        let partitions = changes.iter().filter_map(|change| match change {
            Change::Offset { topic_partition: (_, index), committed: Some(committed), .. } => {
                Some((committed.topic?, *index))
            }
            _ => None,
        });
        group.check_commit(&request.member_id, generation, &partitions.collect::<Vec<_>>())?;
        let is_supported = generation < 0 || api_version >= FIRST_WITH_MEMBER_EPOCH;
        return if is_supported { Ok(()) } else { Err(ResponseError::UnsupportedVersion) };
    }
    let group: Option<&mut Group> = shard.groups.get_mut(request.group_id.as_str());
    if generation < 0 {
        return match group {
            Some(group) if group.state != GroupState::Empty => Err(ResponseError::UnknownMemberId),
            _ => Ok(()),
        };
    }
    if group.is_none() {
        return Err(if api_version >= FIRST_WITH_UNKNOWN_GROUP {
            ResponseError::GroupIdNotFound
        } else {
            ResponseError::IllegalGeneration
        });
    }
    let group = known_member(
        shard,
        &request.group_id,
        &request.member_id,
        request.group_instance_id.as_deref(),
        Some(generation),
    )?;
    if group.state == GroupState::CompletingRebalance {
        return Err(ResponseError::RebalanceInProgress);
    }
    // A commit counts as a heartbeat.
    group.heard(&request.member_id, Instant::now());
    Ok(())
}
