//! Converts responses to JSON, field by field. The protocol library has no such conversion.

use bytes::{Buf as _, Bytes};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{self, BrokerId, GroupId, ProducerId, TopicName, TransactionalId};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::TimestampType;
use serde_json::{Map, Value as Json, json};
use uuid::Uuid;
use wire::error_name;
use wire::records::{Payload, decode_batches, split_batch};

use super::batches::digest;

/// The size of a batch's header, and of its fields before the leader epoch.
const HEADER_BYTES: usize = 61;
const LOG_OVERHEAD: usize = 12;

pub(super) trait Fields {
    fn to_json(&self) -> Json;
}

impl<T: Fields> Fields for Option<T> {
    fn to_json(&self) -> Json {
        self.as_ref().map_or(Json::Null, T::to_json)
    }
}

impl<T: Fields> Fields for Vec<T> {
    fn to_json(&self) -> Json {
        self.iter().map(T::to_json).collect()
    }
}

macro_rules! values {
    ($($($type:ty),+ => |$it:ident| $json:expr;)+) => {$($(
        impl Fields for $type {
            fn to_json(&self) -> Json {
                let $it = self;
                $json.into()
            }
        }
    )+)+};
}

values! {
    bool, i8, i16, i32, i64 => |it| *it;
    BrokerId, ProducerId => |it| it.0;
    StrBytes, GroupId, TopicName, TransactionalId => |it| it.as_str();
    Uuid => |it| it.to_string();
    Bytes => |it| it.escape_ascii().to_string();
}

fn object(fields: &[(&str, &dyn Fields)]) -> Json {
    let entries = fields.iter().map(|(name, value)| {
        let value = value.to_json();
        let code = value.as_i64().filter(|_| name.ends_with("error_code"));
        let error = code.and_then(|it| i16::try_from(it).ok()).map(ResponseError::try_from_code);
        let value = error.map_or(value, |it| it.map_or("NONE".to_owned(), error_name).into());
        ((*name).to_owned(), value)
    });
    Json::Object(entries.collect::<Map<_, _>>())
}

/// The complete batches in the records of a Fetch response.
struct Batches<'a>(&'a Option<Bytes>);

impl Fields for Batches<'_> {
    fn to_json(&self) -> Json {
        let Some(mut rest) = self.0.clone() else { return Json::Null };
        std::iter::from_fn(|| split_batch(&mut rest)).map(|(bytes, _)| batch(&bytes)).collect()
    }
}

fn batch(bytes: &Bytes) -> Json {
    let (Some(mut header), Ok((records, _))) =
        (bytes.get(..HEADER_BYTES), decode_batches(bytes.clone(), 0))
    else {
        return json!("a corrupt batch");
    };
    let records = records.into_iter().map(|it| {
        // A marker's value has the epoch of its coordinator.
        let value = it.value.filter(|_| !it.control);
        let payload = Payload { key: it.key, value, time_ms: 0, headers: it.headers };
        // With `LogAppendTime`, consumers use the batch's largest timestamp instead.
        let timestamp = (it.timestamp_type == TimestampType::Creation).then_some(it.timestamp);
        json!({ "offset": it.offset, "timestamp": timestamp, "digest": digest(&payload) })
    });
    let base_offset = header.split_off(..LOG_OVERHEAD).map(|mut it| it.get_i64());
    let (leader_epoch, magic, _crc) = (header.get_i32(), header.get_i8(), header.get_u32());
    json!({
        "base_offset": base_offset,
        "leader_epoch": leader_epoch,
        "magic": magic,
        "attributes": header.get_i16(),
        "last_offset_delta": header.get_i32(),
        "base_timestamp": header.get_i64(),
        "max_timestamp": header.get_i64(),
        "producer_id": header.get_i64(),
        "producer_epoch": header.get_i16(),
        "base_sequence": header.get_i32(),
        "records": records.collect::<Json>(),
    })
}

/// Implements [`Fields`] for the structs in modules of [`messages`].
macro_rules! structs {
    (@value $value:expr) => { $value };
    (@value $value:expr, $wrapper:ident) => { &$wrapper($value) };
    ($($module:ident { $($type:ident: $($field:ident $(= $wrapper:ident)?)+;)+ })+) => {
        $($(impl Fields for messages::$module::$type {
            fn to_json(&self) -> Json {
                object(&[$((stringify!($field), structs!(@value &self.$field $(, $wrapper)?))),+])
            }
        })+)+

        #[test]
        fn every_field_of_the_protocol_library_is_listed() {
            $($(tests::assert_complete(&messages::$module::$type::default());)+)+
        }
    };
}

structs! {
    add_offsets_to_txn_response {
        AddOffsetsToTxnResponse: throttle_time_ms error_code;
    }
    add_partitions_to_txn_response {
        AddPartitionsToTxnResponse: throttle_time_ms error_code results_by_transaction
            results_by_topic_v3_and_below;
        AddPartitionsToTxnPartitionResult: partition_index partition_error_code;
        AddPartitionsToTxnResult: transactional_id topic_results;
        AddPartitionsToTxnTopicResult: name results_by_partition;
    }
    alter_configs_response {
        AlterConfigsResponse: throttle_time_ms responses;
        AlterConfigsResourceResponse: error_code error_message resource_type resource_name;
    }
    alter_partition_reassignments_response {
        AlterPartitionReassignmentsResponse: throttle_time_ms allow_replication_factor_change
            error_code error_message responses;
        ReassignablePartitionResponse: partition_index error_code error_message;
        ReassignableTopicResponse: name partitions;
    }
    alter_user_scram_credentials_response {
        AlterUserScramCredentialsResponse: throttle_time_ms results;
        AlterUserScramCredentialsResult: user error_code error_message;
    }
    consumer_group_describe_response {
        ConsumerGroupDescribeResponse: throttle_time_ms groups;
        Assignment: topic_partitions;
        DescribedGroup: error_code error_message group_id group_state group_epoch assignment_epoch
            assignor_name members authorized_operations;
        Member: member_id instance_id rack_id member_epoch client_id client_host
            subscribed_topic_names subscribed_topic_regex assignment target_assignment member_type;
        TopicPartitions: topic_id topic_name partitions;
    }
    consumer_group_heartbeat_response {
        ConsumerGroupHeartbeatResponse: throttle_time_ms error_code error_message member_id
            member_epoch heartbeat_interval_ms assignment;
        Assignment: topic_partitions;
        TopicPartitions: topic_id partitions;
    }
    create_partitions_response {
        CreatePartitionsResponse: throttle_time_ms results;
        CreatePartitionsTopicResult: name error_code error_message;
    }
    create_topics_response {
        CreateTopicsResponse: throttle_time_ms topics;
        CreatableTopicConfigs: name value read_only config_source is_sensitive;
        CreatableTopicResult: name topic_id error_code error_message topic_config_error_code
            num_partitions replication_factor configs;
    }
    delete_groups_response {
        DeleteGroupsResponse: throttle_time_ms results;
        DeletableGroupResult: group_id error_code;
    }
    delete_records_response {
        DeleteRecordsResponse: throttle_time_ms topics;
        DeleteRecordsPartitionResult: partition_index low_watermark error_code;
        DeleteRecordsTopicResult: name partitions;
    }
    delete_topics_response {
        DeleteTopicsResponse: throttle_time_ms responses;
        DeletableTopicResult: name topic_id error_code error_message;
    }
    describe_configs_response {
        DescribeConfigsResponse: throttle_time_ms results;
        DescribeConfigsResourceResult: name value read_only config_source is_sensitive synonyms
            config_type documentation;
        DescribeConfigsResult: error_code error_message resource_type resource_name configs;
        DescribeConfigsSynonym: name value source;
    }
    describe_groups_response {
        DescribeGroupsResponse: throttle_time_ms groups;
        DescribedGroup: error_code error_message group_id group_state protocol_type protocol_data
            members authorized_operations;
        DescribedGroupMember: member_id group_instance_id client_id client_host member_metadata
            member_assignment;
    }
    describe_producers_response {
        DescribeProducersResponse: throttle_time_ms topics;
        PartitionResponse: partition_index error_code error_message active_producers;
        ProducerState: producer_id producer_epoch last_sequence last_timestamp coordinator_epoch
            current_txn_start_offset;
        TopicResponse: name partitions;
    }
    describe_topic_partitions_response {
        DescribeTopicPartitionsResponse: throttle_time_ms topics next_cursor;
        Cursor: topic_name partition_index;
        DescribeTopicPartitionsResponsePartition: error_code partition_index leader_id leader_epoch
            replica_nodes isr_nodes eligible_leader_replicas last_known_elr offline_replicas;
        DescribeTopicPartitionsResponseTopic: error_code name topic_id is_internal partitions
            topic_authorized_operations;
    }
    describe_transactions_response {
        DescribeTransactionsResponse: throttle_time_ms transaction_states;
        TopicData: topic partitions;
        TransactionState: error_code transactional_id transaction_state transaction_timeout_ms
            transaction_start_time_ms producer_id producer_epoch topics;
    }
    describe_user_scram_credentials_response {
        DescribeUserScramCredentialsResponse: throttle_time_ms error_code error_message results;
        CredentialInfo: mechanism iterations;
        DescribeUserScramCredentialsResult: user error_code error_message credential_infos;
    }
    elect_leaders_response {
        ElectLeadersResponse: throttle_time_ms error_code replica_election_results;
        PartitionResult: partition_id error_code error_message;
        ReplicaElectionResult: topic partition_result;
    }
    end_txn_response {
        EndTxnResponse: throttle_time_ms error_code producer_id producer_epoch;
    }
    fetch_response {
        FetchResponse: throttle_time_ms error_code session_id responses node_endpoints;
        AbortedTransaction: producer_id first_offset;
        EpochEndOffset: epoch end_offset;
        FetchableTopicResponse: topic topic_id partitions;
        LeaderIdAndEpoch: leader_id leader_epoch;
        NodeEndpoint: node_id host port rack;
        PartitionData: partition_index error_code high_watermark last_stable_offset log_start_offset
            diverging_epoch current_leader snapshot_id aborted_transactions preferred_read_replica
            records = Batches;
        SnapshotId: end_offset epoch;
    }
    find_coordinator_response {
        FindCoordinatorResponse: throttle_time_ms error_code error_message node_id host port
            coordinators;
        Coordinator: key node_id host port error_code error_message;
    }
    heartbeat_response {
        HeartbeatResponse: throttle_time_ms error_code;
    }
    incremental_alter_configs_response {
        IncrementalAlterConfigsResponse: throttle_time_ms responses;
        AlterConfigsResourceResponse: error_code error_message resource_type resource_name;
    }
    init_producer_id_response {
        InitProducerIdResponse: throttle_time_ms error_code producer_id producer_epoch
            ongoing_txn_producer_id ongoing_txn_producer_epoch;
    }
    join_group_response {
        JoinGroupResponse: throttle_time_ms error_code generation_id protocol_type protocol_name
            leader skip_assignment member_id members;
        JoinGroupResponseMember: member_id group_instance_id metadata;
    }
    leave_group_response {
        LeaveGroupResponse: throttle_time_ms error_code members;
        MemberResponse: member_id group_instance_id error_code;
    }
    list_offsets_response {
        ListOffsetsResponse: throttle_time_ms topics;
        ListOffsetsPartitionResponse: partition_index error_code timestamp offset leader_epoch;
        ListOffsetsTopicResponse: name partitions;
    }
    list_partition_reassignments_response {
        ListPartitionReassignmentsResponse: throttle_time_ms error_code error_message topics;
        OngoingPartitionReassignment: partition_index replicas adding_replicas removing_replicas;
        OngoingTopicReassignment: name partitions;
    }
    metadata_response {
        MetadataResponse: throttle_time_ms brokers cluster_id controller_id topics
            cluster_authorized_operations error_code;
        MetadataResponseBroker: node_id host port rack;
        MetadataResponsePartition: error_code partition_index leader_id leader_epoch replica_nodes
            isr_nodes offline_replicas;
        MetadataResponseTopic: error_code name topic_id is_internal partitions
            topic_authorized_operations;
    }
    offset_commit_response {
        OffsetCommitResponse: throttle_time_ms topics;
        OffsetCommitResponsePartition: partition_index error_code;
        OffsetCommitResponseTopic: name topic_id partitions;
    }
    offset_delete_response {
        OffsetDeleteResponse: error_code throttle_time_ms topics;
        OffsetDeleteResponsePartition: partition_index error_code;
        OffsetDeleteResponseTopic: name partitions;
    }
    offset_fetch_response {
        OffsetFetchResponse: throttle_time_ms topics error_code groups;
        OffsetFetchResponseGroup: group_id topics error_code;
        OffsetFetchResponsePartition: partition_index committed_offset committed_leader_epoch
            metadata error_code;
        OffsetFetchResponsePartitions: partition_index committed_offset committed_leader_epoch
            metadata error_code;
        OffsetFetchResponseTopic: name partitions;
        OffsetFetchResponseTopics: name topic_id partitions;
    }
    offset_for_leader_epoch_response {
        OffsetForLeaderEpochResponse: throttle_time_ms topics;
        EpochEndOffset: error_code partition leader_epoch end_offset;
        OffsetForLeaderTopicResult: topic partitions;
    }
    produce_response {
        ProduceResponse: responses throttle_time_ms node_endpoints;
        BatchIndexAndErrorMessage: batch_index batch_index_error_message;
        LeaderIdAndEpoch: leader_id leader_epoch;
        NodeEndpoint: node_id host port rack;
        PartitionProduceResponse: index error_code base_offset log_append_time_ms log_start_offset
            record_errors error_message current_leader;
        TopicProduceResponse: name topic_id partition_responses;
    }
    sync_group_response {
        SyncGroupResponse: throttle_time_ms error_code protocol_type protocol_name assignment;
    }
    txn_offset_commit_response {
        TxnOffsetCommitResponse: throttle_time_ms topics;
        TxnOffsetCommitResponsePartition: partition_index error_code;
        TxnOffsetCommitResponseTopic: name partitions;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fmt::Debug;

    use history::internal::lane::{Batch, Codec, Producer, RecordShape};
    use kafka_protocol::messages::fetch_response::PartitionData;

    use super::*;
    use crate::lanes::batches::{encode, new_record};

    pub(super) fn assert_complete(value: &(impl Fields + Debug)) {
        let text = format!("{value:#?}");
        let own = text.lines().filter_map(|line| line.strip_prefix("    ")?.split_once(':'));
        let names = own.map(|it| it.0).filter(|it| !it.starts_with([' ', 'u']) || *it == "user");
        let json = value.to_json();
        let listed: BTreeSet<_> = json.as_object().unwrap().keys().map(String::as_str).collect();
        assert_eq!(listed, names.collect(), "{text}");
    }

    #[test]
    fn error_codes_have_names_and_batches_are_decoded() {
        let batch = Batch {
            partition: 0,
            acks: -1,
            codec: Codec::Zstd,
            sequence: Some((Producer { id: 7, epoch: 2 }, 3)),
            txn: None,
            records: vec![new_record("a", 1, RecordShape::default(), 100)],
            max_time_ms: Some(101),
        };
        let records = Some(encode("a", &batch).unwrap());
        let json = PartitionData::default().with_error_code(1).with_records(records).to_json();
        assert_eq!(json["error_code"], "OFFSET_OUT_OF_RANGE");
        let found = &json["records"][0];
        let names =
            ["attributes", "max_timestamp", "producer_id", "producer_epoch", "base_sequence"];
        assert_eq!(names.map(|it| found[it].as_i64().unwrap()), [4, 101, 7, 2, 3]);
        assert_eq!(found["records"][0]["digest"], batch.records[0].digest);
    }
}
