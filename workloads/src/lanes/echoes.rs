//! Compares each response with its own request, and records the fields that contradict it.
//!
//! A lane sends requests for one subject, and so could take any entry of a response for the result.
//! Real clients match the entries by their names and indexes, and apply a misaddressed one to another
//! partition. These comparisons need no state, and hold whatever faults are active. A response with
//! an error for the whole request need have no entries.

use std::fmt::Debug;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use history::ObserverEvent;
use history::lane::{LaneEvent, LaneValue, Mismatch};
use kafka_protocol::messages::{self, ApiKey};
use kafka_protocol::protocol::StrBytes;
use wire::Api;
use wire::records::{decode_batches, split_batch};

use super::values::commit_metadata;
use crate::shared::clock::now_ms;
use crate::shared::journal::Journal;

/// From this epoch on, `EndTxn` may return a new producer ID.
const EXHAUSTED_EPOCH: i16 = i16::MAX - 2;

tokio::task_local! {
    static WITNESS: Witness;
}

/// Records the mismatches of one lane.
pub(super) struct Witness {
    pub(super) lane: String,
    pub(super) journal: Arc<Journal>,
}

impl Witness {
    /// Attributes the responses that `work` receives to the lane.
    pub(super) fn watch<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        WITNESS.scope(self, Box::pin(work))
    }
}

/// Records the first mismatch of `response`, unless the request is on behalf of all lanes.
pub(super) fn compare<R: Echo>(request: &R, response: &R::Response) {
    if let Err(mismatch) = request.check(response) {
        let _ = WITNESS.try_with(|Witness { lane, journal }| {
            let event =
                LaneEvent::Mismatch(Mismatch { api: api_name(request.api_key()), ..mismatch });
            let value = LaneValue { lane: lane.clone(), wall_ms: now_ms(), event };
            journal.observe(ObserverEvent::Lane(value));
        });
    }
}

pub(super) fn api_name(key: i16) -> String {
    ApiKey::try_from(key).map_or_else(|()| format!("API {key}"), |api| format!("{api:?}"))
}

type Checked = Result<(), Mismatch>;

/// A request that determines some fields of its response.
pub(super) trait Echo: Api {
    fn check(&self, _response: &Self::Response) -> Checked {
        Ok(())
    }
}

fn mismatch(field: &str, expected: String, found: &dyn Debug) -> Checked {
    let (api, field, found) = (String::new(), field.into(), format!("{found:?}"));
    Err(Mismatch { api, field, expected, found, omits_partitions: false })
}

fn equal<T: PartialEq + Debug>(field: &str, expected: &T, found: &T) -> Checked {
    if expected == found { Ok(()) } else { mismatch(field, format!("{expected:?}"), found) }
}

fn at_least(field: &str, limit: i64, found: i64) -> Checked {
    if found >= limit { Ok(()) } else { mismatch(field, format!("at least {limit}"), &found) }
}

/// A negative `limit` is none.
fn epoch_at_most(limit: i32, found: i32) -> Checked {
    if (0..found).contains(&limit) {
        return mismatch("leader epoch", format!("at most {limit}"), &found);
    }
    Ok(())
}

fn sorted<T: Ord>(entries: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut entries = Vec::from_iter(entries);
    entries.sort();
    entries
}

/// Requires one entry for each requested subject, in any order.
fn entries<T: Ord + Debug>(
    requested: impl IntoIterator<Item = T>,
    found: impl IntoIterator<Item = T>,
) -> Checked {
    equal("entries", &sorted(requested), &sorted(found))
}

/// Like [`entries`], for a response that may omit some.
fn some_entries<T: Ord + Debug>(
    requested: impl IntoIterator<Item = T>,
    found: impl IntoIterator<Item = T>,
) -> Checked {
    let found = sorted(found);
    let present: Vec<T> = requested.into_iter().filter(|it| found.contains(it)).collect();
    entries(present, found)
}

/// Iterates over the topic and index of each partition in a list of topics.
macro_rules! partitions {
    ($topics:expr, $name:ident, $partitions:ident $(, $index:ident)?) => {
        $topics.iter().flat_map(|topic| {
            topic.$partitions.iter().map(move |it| (topic.$name.as_str(), (*it)$(.$index)?))
        })
    };
}

macro_rules! echoes {
    ($($type:ident $(|$request:ident, $response:ident| $check:expr)?;)+) => {$(
        impl Echo for messages::$type {
            $(fn check(&self, $response: &Self::Response) -> Checked {
                let $request = self;
                $check
            })?
        }
    )+};
}

echoes! {
    AddOffsetsToTxnRequest;
    ConsumerGroupDescribeRequest;
    ConsumerGroupHeartbeatRequest;
    DescribeConfigsRequest;
    DescribeTopicPartitionsRequest;
    DescribeUserScramCredentialsRequest;
    FindCoordinatorRequest;
    HeartbeatRequest;
    InitProducerIdRequest;
    LeaveGroupRequest;
    ListPartitionReassignmentsRequest;
    AddPartitionsToTxnRequest |request, response| entries(
        partitions!(request.v3_and_below_topics, name, partitions),
        partitions!(response.results_by_topic_v3_and_below, name, results_by_partition, partition_index),
    );
    AlterConfigsRequest |request, response| entries(
        request.resources.iter().map(|it| (it.resource_type, &it.resource_name)),
        response.responses.iter().map(|it| (it.resource_type, &it.resource_name)),
    );
    AlterPartitionReassignmentsRequest |request, response| entries(
        partitions!(request.topics, name, partitions, partition_index).filter(|_| response.error_code == 0),
        partitions!(response.responses, name, partitions, partition_index).filter(|_| response.error_code == 0),
    );
    AlterUserScramCredentialsRequest |request, response| entries(
        request.deletions.iter().map(|it| &it.name).chain(request.upsertions.iter().map(|it| &it.name)),
        response.results.iter().map(|it| &it.user),
    );
    CreatePartitionsRequest |request, response| entries(
        request.topics.iter().map(|it| &it.name),
        response.results.iter().map(|it| &it.name),
    );
    CreateTopicsRequest |request, response| entries(
        request.topics.iter().map(|it| &it.name),
        response.topics.iter().map(|it| &it.name),
    );
    DeleteGroupsRequest |request, response| entries(
        &request.groups_names,
        response.results.iter().map(|it| &it.group_id),
    );
    DeleteRecordsRequest |request, response| delete_records(request, response);
    DeleteTopicsRequest |request, response| delete_topics(request, response);
    DescribeGroupsRequest |request, response| entries(
        &request.groups,
        response.groups.iter().map(|it| &it.group_id),
    );
    DescribeProducersRequest |request, response| entries(
        partitions!(request.topics, name, partition_indexes),
        partitions!(response.topics, name, partitions, partition_index),
    );
    DescribeTransactionsRequest |request, response| entries(
        &request.transactional_ids,
        response.transaction_states.iter().map(|it| &it.transactional_id),
    );
    ElectLeadersRequest |request, response| match &request.topic_partitions {
        Some(topics) if response.error_code == 0 => entries(
            partitions!(topics, topic, partitions),
            partitions!(response.replica_election_results, topic, partition_result, partition_id),
        ),
        _ => Ok(()),
    };
    EndTxnRequest |request, response| end_txn(request, response);
    FetchRequest |request, response| fetch(request, response);
    IncrementalAlterConfigsRequest |request, response| entries(
        request.resources.iter().map(|it| (it.resource_type, &it.resource_name)),
        response.responses.iter().map(|it| (it.resource_type, &it.resource_name)),
    );
    JoinGroupRequest |request, response| join_group(request, response);
    ListOffsetsRequest |request, response| list_offsets(request, response);
    MetadataRequest |request, response| metadata(request, response);
    OffsetCommitRequest |request, response| entries(
        partitions!(request.topics, name, partitions, partition_index),
        partitions!(response.topics, name, partitions, partition_index),
    );
    OffsetDeleteRequest |request, response| match response.error_code {
        0 => entries(
            partitions!(request.topics, name, partitions, partition_index),
            partitions!(response.topics, name, partitions, partition_index),
        ),
        _ => Ok(()),
    };
    OffsetFetchRequest |request, response| offset_fetch(request, response);
    OffsetForLeaderEpochRequest |request, response| epoch_ends(request, response);
    ProduceRequest |request, response| produce(request, response);
    SyncGroupRequest |request, response| match response.error_code {
        0 => protocol(request.protocol_type.as_ref(), response.protocol_type.as_ref())
            .and(protocol(request.protocol_name.as_ref(), response.protocol_name.as_ref())),
        _ => Ok(()),
    };
    TxnOffsetCommitRequest |request, response| entries(
        partitions!(request.topics, name, partitions, partition_index),
        partitions!(response.topics, name, partitions, partition_index),
    );
}

fn produce(request: &messages::ProduceRequest, response: &messages::ProduceResponse) -> Checked {
    entries(
        partitions!(request.topic_data, name, partition_data, index),
        partitions!(response.responses, name, partition_responses, index),
    )?;
    let results = response.responses.iter().flat_map(|it| &it.partition_responses);
    results.filter(|it| it.error_code == 0).try_for_each(|it| at_least("offset", 0, it.base_offset))
}

fn delete_records(
    request: &messages::DeleteRecordsRequest,
    response: &messages::DeleteRecordsResponse,
) -> Checked {
    entries(
        partitions!(request.topics, name, partitions, partition_index),
        partitions!(response.topics, name, partitions, partition_index),
    )?;
    let requested = request.topics.iter().flat_map(|it| &it.partitions);
    let pairs = requested.zip(response.topics.iter().flat_map(|it| &it.partitions));
    pairs.filter(|(_, found)| found.error_code == 0).try_for_each(|(requested, found)| {
        at_least("low watermark", requested.offset, found.low_watermark)
    })
}

/// Older versions lack these fields.
fn protocol(requested: Option<&StrBytes>, found: Option<&StrBytes>) -> Checked {
    requested.zip(found).map_or(Ok(()), |(requested, found)| equal("protocol", requested, found))
}

/// Only the leader gets the members. A static leader that restarts is told its former ID.
fn join_group(
    request: &messages::JoinGroupRequest,
    response: &messages::JoinGroupResponse,
) -> Checked {
    let Some(own) = request.protocols.first().filter(|_| response.error_code == 0) else {
        return Ok(());
    };
    protocol(Some(&request.protocol_type), response.protocol_type.as_ref())?;
    protocol(Some(&own.name), response.protocol_name.as_ref())?;
    let members = || response.members.iter();
    if response.leader == response.member_id {
        let entries = members().filter(|it| it.member_id == response.leader);
        let found: Vec<_> = entries.map(|it| &it.metadata).collect();
        equal("leader's own metadata", &vec![&own.metadata], &found)
    } else if !response.members.is_empty() && members().all(|it| it.member_id != response.leader) {
        mismatch("leader", "one of the members".to_owned(), &response.leader)
    } else {
        Ok(())
    }
}

fn delete_topics(
    request: &messages::DeleteTopicsRequest,
    response: &messages::DeleteTopicsResponse,
) -> Checked {
    let found = response.responses.iter();
    if request.topics.is_empty() {
        entries(request.topic_names.iter().map(Some), found.map(|it| it.name.as_ref()))
    } else {
        entries(request.topics.iter().map(|it| it.topic_id), found.map(|it| it.topic_id))
    }
}

/// Transaction version 2 bumps the epoch with each transaction, and only it returns a producer.
fn end_txn(request: &messages::EndTxnRequest, response: &messages::EndTxnResponse) -> Checked {
    let (sent, found) = (request.producer_epoch, response.producer_epoch);
    if response.error_code != 0 || response.producer_id.0 < 0 || sent >= EXHAUSTED_EPOCH {
        return Ok(());
    }
    equal("producer ID", &request.producer_id.0, &response.producer_id.0)?;
    at_least("producer epoch", i64::from(sent) + 1, found.into())
}

/// A throttled response is empty. Depending on its version, a topic has a name or an ID.
fn fetch(request: &messages::FetchRequest, response: &messages::FetchResponse) -> Checked {
    let has_names = response.responses.iter().any(|it| !it.topic.is_empty());
    let key = |name: &str, id: uuid::Uuid| if has_names { name.to_owned() } else { id.to_string() };
    let requested = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |it| (key(&topic.topic, topic.topic_id), it.partition))
    });
    let found = response.responses.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(move |it| (key(&topic.topic, topic.topic_id), it.partition_index))
    });
    some_entries(requested, found)?;
    let requested = request.topics.iter().flat_map(|it| &it.partitions);
    for (requested, found) in requested.zip(response.responses.iter().flat_map(|it| &it.partitions))
    {
        let records = found.records.clone().unwrap_or_default();
        // A damaged disk can yield any headers, and then the read fails anyway.
        batch_headers(records.clone(), requested.current_leader_epoch)
            .or_else(|it| decode_batches(records, 0).map_or(Ok(()), |_| Err(it)))?;
    }
    Ok(())
}

/// A consumer continues after a batch's last offset, and remembers its leader epoch. That includes
/// the batches of which it delivers nothing, and which a lane therefore does not record.
fn batch_headers(mut records: Bytes, leader_epoch: i32) -> Checked {
    let mut previous_end = 0;
    while let Some((mut batch, end)) = split_batch(&mut records) {
        let (Ok(base), Ok(_length), Ok(epoch)) =
            (batch.try_get_i64(), batch.try_get_i32(), batch.try_get_i32())
        else {
            break;
        };
        at_least("base offset of a batch", previous_end, base)?;
        at_least("last offset of a batch", base, end - 1)?;
        epoch_at_most(leader_epoch, epoch)?;
        previous_end = end;
    }
    Ok(())
}

fn list_offsets(
    request: &messages::ListOffsetsRequest,
    response: &messages::ListOffsetsResponse,
) -> Checked {
    entries(
        partitions!(request.topics, name, partitions, partition_index),
        partitions!(response.topics, name, partitions, partition_index),
    )?;
    let requested = request.topics.iter().flat_map(|it| &it.partitions);
    let pairs = requested.zip(response.topics.iter().flat_map(|it| &it.partitions));
    pairs.filter(|(_, found)| found.error_code == 0).try_for_each(|(requested, found)| {
        epoch_at_most(requested.current_leader_epoch, found.leader_epoch)
    })
}

fn epoch_ends(
    request: &messages::OffsetForLeaderEpochRequest,
    response: &messages::OffsetForLeaderEpochResponse,
) -> Checked {
    entries(
        partitions!(request.topics, topic, partitions, partition),
        partitions!(response.topics, topic, partitions, partition),
    )?;
    let requested = request.topics.iter().flat_map(|it| &it.partitions);
    let pairs = requested.zip(response.topics.iter().flat_map(|it| &it.partitions));
    pairs.filter(|(_, found)| found.error_code == 0).try_for_each(|(requested, found)| {
        epoch_at_most(requested.leader_epoch, found.leader_epoch)
    })
}

/// A subscription by pattern skips internal topics, and no topic of a lane is one.
fn metadata(request: &messages::MetadataRequest, response: &messages::MetadataResponse) -> Checked {
    let Some(requested) = &request.topics else { return Ok(()) };
    some_entries(requested.iter().map(|it| &it.name), response.topics.iter().map(|it| &it.name))?;
    response.topics.iter().filter(|it| it.error_code == 0).try_for_each(|topic| {
        equal("internal flag", &false, &topic.is_internal)?;
        let indexes = sorted(topic.partitions.iter().map(|it| it.partition_index));
        let omits_partitions =
            indexes.is_sorted_by(|a, b| a < b) && indexes.iter().all(|it| *it >= 0);
        entries((0..).take(indexes.len()), indexes)
            .map_err(|it| Mismatch { omits_partitions, ..it })
    })
}

/// An omitted partition has no offset. The length of a commit's metadata determines its text.
fn offset_fetch(
    request: &messages::OffsetFetchRequest,
    response: &messages::OffsetFetchResponse,
) -> Checked {
    let Some(topics) = request.topics.as_ref().filter(|_| response.error_code == 0) else {
        return Ok(());
    };
    some_entries(
        partitions!(topics, name, partition_indexes),
        partitions!(response.topics, name, partitions, partition_index),
    )?;
    let partitions = response.topics.iter().flat_map(|it| &it.partitions);
    let mut texts =
        partitions.filter(|it| it.error_code == 0).filter_map(|it| it.metadata.as_ref());
    texts.try_for_each(|it| equal("metadata", &commit_metadata(it.len()).as_str(), &it.as_str()))
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use kafka_protocol::messages::{EndTxnRequest, EndTxnResponse, FetchResponse};
    use kafka_protocol::records::Compression;
    use wire::records::{Payload, ProducerId, encode_batch};
    use wire::requests::{self, Target, topic_name};

    use super::*;

    #[test]
    fn fetch_response_may_be_empty_but_has_no_other_entry() {
        let target = Target { topic: "t", partition: 1, leader_epoch: 3 };
        let request = requests::fetch(&[target.at(0)], 1);
        let is_accepted = |name, indexes: &[i32]| {
            let partitions =
                indexes.iter().map(|it| PartitionData::default().with_partition_index(*it));
            let topic = FetchableTopicResponse::default()
                .with_topic(topic_name(name))
                .with_partitions(partitions.collect());
            request.check(&FetchResponse::default().with_responses(vec![topic])).is_ok()
        };
        assert!(is_accepted("t", &[1]) && is_accepted("t", &[]));
        assert!(!is_accepted("u", &[1]) && !is_accepted("t", &[0]) && !is_accepted("t", &[1, 1]));
    }

    #[test]
    fn batches_of_one_response_do_not_overlap() {
        let batch = encode_batch(ProducerId::NONE, -1, vec![Payload::default()], Compression::None);
        let rest = batch.unwrap().split_off(size_of::<i64>());
        let is_accepted = |bases: [i64; 2]| {
            let batches = bases.map(|base| [&base.to_be_bytes(), &rest[..]].concat());
            batch_headers(batches.concat().into(), 0).is_ok()
        };
        assert_eq!([[4, 5], [4, 9], [4, 4]].map(is_accepted), [true, true, false]);
    }

    #[test]
    fn epoch_is_compared_only_with_a_known_limit() {
        let accepted =
            [(3, 3), (3, 4), (-1, 4), (0, -1)].map(|it| epoch_at_most(it.0, it.1).is_ok());
        assert_eq!(accepted, [true, false, true, true]);
    }

    #[test]
    fn end_txn_bumps_the_epoch_until_that_is_exhausted() {
        let is_accepted = |sent, (id, epoch): (i64, i16)| {
            let request =
                EndTxnRequest::default().with_producer_id(7.into()).with_producer_epoch(sent);
            let response = EndTxnResponse::default().with_producer_id(id.into());
            request.check(&response.with_producer_epoch(epoch)).is_ok()
        };
        assert!(is_accepted(1, (7, 2)) && is_accepted(1, (-1, -1)));
        assert!(is_accepted(i16::MAX - 1, (8, 0)));
        assert!(!is_accepted(1, (7, 1)) && !is_accepted(1, (8, 2)));
    }
}
