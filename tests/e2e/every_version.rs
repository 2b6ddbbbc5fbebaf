//! Sends every version of every API advertised to clients. The broker must respond in the requested
//! version, even where newer versions have additional fields.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddrV4, TcpStream};
use std::time::Duration;

use broker::server::api_versions::SERVED_APIS;
use broker::wire::field::{Field, Value};
use bytes::{Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_configs_request as whole_configs;
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialDeletion;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_producers_request::TopicRequest as ProducersOf;
use kafka_protocol::messages::describe_quorum_request as quorum;
use kafka_protocol::messages::describe_topic_partitions_request::TopicRequest;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterPartitionReassignmentsRequest, AlterUserScramCredentialsRequest,
    ApiKey, ApiVersionsRequest, BrokerId, ConsumerGroupDescribeRequest,
    ConsumerGroupHeartbeatRequest, CreatePartitionsRequest, CreateTopicsRequest,
    DeleteGroupsRequest, DeleteRecordsRequest, DeleteTopicsRequest, DescribeConfigsRequest,
    DescribeGroupsRequest, DescribeLogDirsRequest, DescribeProducersRequest, DescribeQuorumRequest,
    DescribeTopicPartitionsRequest, DescribeUserScramCredentialsRequest, ElectLeadersRequest,
    FetchRequest, FindCoordinatorRequest, GroupId, HeartbeatRequest,
    IncrementalAlterConfigsRequest, InitProducerIdRequest, JoinGroupRequest, LeaveGroupRequest,
    ListGroupsRequest, ListOffsetsRequest, ListPartitionReassignmentsRequest, MetadataRequest,
    OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, OffsetForLeaderEpochRequest,
    ProduceRequest, RequestHeader, SyncGroupRequest, TopicName, UnregisterBrokerRequest,
};
use kafka_protocol::protocol::{Encodable as _, Request, StrBytes};
use kafka_protocol::records::{
    Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use uuid::Uuid;

use crate::driver::eventually;
use crate::loopback::{Loopback, call};

/// The topic that requests refer to.
const TOPIC: &str = "t";
/// A topic that does not exist.
const NONE: &str = "none";
const GROUP: &str = "g";
const CONSUMER_GROUP: &str = "consumers";

/// A client for one node that tracks the API versions sent and the requests that got no valid
/// response.
struct Requester {
    node: SocketAddrV4,
    topic_id: Uuid,
    asked: BTreeMap<i16, Vec<i16>>,
    missed: Vec<String>,
}

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}

fn topic(name: &'static str) -> TopicName {
    TopicName(text(name))
}

fn group() -> GroupId {
    GroupId(text(GROUP))
}

impl Requester {
    fn call<R: Request>(&mut self, version: i16, request: &R) -> Option<R::Response> {
        let versions = self.asked.entry(R::KEY).or_default();
        if versions.last() != Some(&version) {
            versions.push(version);
        }
        match call(self.node, version, request) {
            Ok(response) => Some(response),
            Err(error) => {
                let key = ApiKey::try_from(R::KEY).expect("an API");
                self.missed.push(format!("{key:?} {version}: {error}"));
                None
            }
        }
    }
}

/// Tests every node, which covers the partition leader, both followers and the group coordinator.
pub(crate) fn every_advertised_version_is_served() {
    let cluster = Loopback::up(
        "auto.create.topics.enable=false\ngroup.initial.rebalance.delay.ms=0\n\
         offsets.topic.replication.factor=3\noffsets.topic.num.partitions=1\n",
    );
    let topic_id = set_up(cluster.clients[0]);
    let for_clients: Vec<ApiKey> =
        announced(cluster.clients[0]).into_iter().map(|(key, ..)| key).collect();
    for node in cluster.clients.iter().chain(&cluster.controllers) {
        let mut announced = announced(*node);
        // Controllers also advertise APIs that only brokers may use.
        announced.retain(|(key, ..)| for_clients.contains(key));
        assert!(!announced.is_empty());
        let mut requester =
            Requester { node: *node, topic_id, asked: BTreeMap::new(), missed: Vec::new() };
        for (key, min, max) in &announced {
            for version in *min..=*max {
                requester.of(*key, version);
            }
        }
        let missed = requester.missed.join("\n");
        assert!(missed.is_empty(), "no response:\n{missed}\n{}", cluster.warnings());
        for (key, min, max) in announced {
            let asked = requester.asked.get(&(key as i16)).cloned().unwrap_or_default();
            assert_eq!(asked, (min..=max).collect::<Vec<_>>(), "{key:?} has no test request");
        }
    }
}

/// Returns each API that the node advertises, with its minimum and maximum version.
fn announced(node: SocketAddrV4) -> Vec<(ApiKey, i16, i16)> {
    let announced = call(node, 0, &ApiVersionsRequest::default()).expect("versions");
    let api = |api: &ApiVersion| {
        let key = ApiKey::try_from(api.api_key).expect("a known API");
        // As in Kafka, Produce is advertised from v0 for old clients, but rejected below v3.
        let min = if key == ApiKey::Produce { 3 } else { api.min_version };
        (key, min, api.max_version)
    };
    announced.api_keys.iter().map(api).collect()
}

/// Creates the topic and waits for a leader, a full ISR and a group coordinator. Returns the topic
/// ID.
fn set_up(node: SocketAddrV4) -> Uuid {
    let made = CreateTopicsRequest::default().with_timeout_ms(10_000).with_topics(vec![
        CreatableTopic::default()
            .with_name(topic(TOPIC))
            .with_num_partitions(1)
            .with_replication_factor(3),
    ]);
    eventually("the topic to be created", || {
        call(node, 5, &made).is_ok_and(|made| {
            made.topics.iter().all(|topic| {
                [0, ResponseError::TopicAlreadyExists.code()].contains(&topic.error_code)
            })
        })
    });
    let mut id = Uuid::nil();
    let all = MetadataRequest::default().with_topics(None);
    eventually("a leader", || {
        call(node, 12, &all).is_ok_and(|metadata| {
            let Some(topic) = metadata.topics.first() else { return false };
            id = topic.topic_id;
            topic
                .partitions
                .iter()
                .all(|partition| partition.leader_id.0 > 0 && partition.isr_nodes.len() == 3)
        })
    });
    let find = FindCoordinatorRequest::default().with_key(text(GROUP));
    eventually("a coordinator", || call(node, 3, &find).is_ok_and(|found| found.error_code == 0));
    id
}

impl Requester {
    /// Sends all test requests for API `key` at `version`.
    fn of(&mut self, key: ApiKey, version: i16) {
        match key {
            ApiKey::Produce
            | ApiKey::Fetch
            | ApiKey::ListOffsets
            | ApiKey::InitProducerId
            | ApiKey::OffsetForLeaderEpoch => self.record_apis(key, version),
            ApiKey::OffsetCommit
            | ApiKey::OffsetFetch
            | ApiKey::FindCoordinator
            | ApiKey::OffsetDelete
            | ApiKey::DescribeGroups
            | ApiKey::ListGroups
            | ApiKey::DeleteGroups => self.group_apis(key, version),
            ApiKey::JoinGroup
            | ApiKey::SyncGroup
            | ApiKey::Heartbeat
            | ApiKey::LeaveGroup
            | ApiKey::ConsumerGroupDescribe
            | ApiKey::ConsumerGroupHeartbeat => self.membership_apis(key, version),
            ApiKey::CreateTopics
            | ApiKey::DeleteTopics
            | ApiKey::CreatePartitions
            | ApiKey::DeleteRecords
            | ApiKey::ElectLeaders
            | ApiKey::AlterPartitionReassignments
            | ApiKey::UnregisterBroker
            | ApiKey::AlterConfigs
            | ApiKey::IncrementalAlterConfigs => self.alter_apis(key, version),
            _ => self.describe_apis(key, version),
        }
    }

    fn record_apis(&mut self, key: ApiKey, version: i16) {
        match key {
            ApiKey::Produce => {
                for (name, records) in [(TOPIC, batch()), (TOPIC, Bytes::new()), (NONE, batch())] {
                    let mut request = produce(name, records);
                    if version >= 13 {
                        request.topic_data[0].topic_id =
                            if name == TOPIC { self.topic_id } else { Uuid::max() };
                    }
                    self.call(version, &request);
                }
            }
            ApiKey::Fetch => {
                for (name, offset) in [(TOPIC, 0), (TOPIC, 1 << 40), (NONE, 0)] {
                    let partition = FetchPartition::default()
                        .with_fetch_offset(offset)
                        .with_partition_max_bytes(1 << 20);
                    // Fetch past the end of epoch 0, as a client with a divergent position would.
                    let partition = if version >= 12 && offset > 0 {
                        partition.with_last_fetched_epoch(0)
                    } else {
                        partition
                    };
                    let of = FetchTopic::default().with_partitions(vec![partition]);
                    let of = if version >= 13 {
                        of.with_topic_id(if name == TOPIC { self.topic_id } else { Uuid::max() })
                    } else {
                        of.with_topic(topic(name))
                    };
                    let fetch = FetchRequest::default().with_topics(vec![of]);
                    self.call(version, &fetch.with_session_epoch(-1));
                }
            }
            ApiKey::ListOffsets => {
                for (name, timestamp) in [(TOPIC, -1), (TOPIC, -2), (TOPIC, 0), (NONE, -1)] {
                    let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
                    let of = ListOffsetsTopic::default().with_name(topic(name));
                    let of = of.with_partitions(vec![partition]);
                    let list = ListOffsetsRequest::default().with_replica_id(BrokerId(-1));
                    self.call(version, &list.with_topics(vec![of]));
                }
            }
            ApiKey::InitProducerId => {
                self.call(version, &InitProducerIdRequest::default());
            }
            ApiKey::OffsetForLeaderEpoch => {
                let of = OffsetForLeaderTopic::default()
                    .with_topic(topic(TOPIC))
                    .with_partitions(vec![OffsetForLeaderPartition::default()]);
                let request = OffsetForLeaderEpochRequest::default().with_topics(vec![of]);
                self.call(version, &request);
            }
            _ => {}
        }
    }

    fn group_apis(&mut self, key: ApiKey, version: i16) {
        match key {
            ApiKey::OffsetCommit => {
                let partition = OffsetCommitRequestPartition::default().with_committed_offset(1);
                let of = OffsetCommitRequestTopic::default()
                    .with_name(topic(TOPIC))
                    .with_partitions(vec![partition]);
                let commit = OffsetCommitRequest::default().with_group_id(group());
                self.call(version, &commit.with_topics(vec![of]));
            }
            ApiKey::OffsetFetch => {
                for whole in [false, true] {
                    if !whole || version >= 2 {
                        self.call(version, &offset_fetch(version, whole));
                    }
                }
            }
            ApiKey::FindCoordinator => {
                let find = FindCoordinatorRequest::default();
                let keys = vec![text(GROUP)];
                let by_key = if version >= 4 {
                    find.with_coordinator_keys(keys)
                } else {
                    find.with_key(text(GROUP))
                };
                self.call(version, &by_key);
                if version >= 1 {
                    // Key type 1 requests a transaction coordinator.
                    self.call(version, &by_key.with_key_type(1));
                }
            }
            ApiKey::OffsetDelete => {
                let of = OffsetDeleteRequestTopic::default()
                    .with_name(topic(TOPIC))
                    .with_partitions(vec![OffsetDeleteRequestPartition::default()]);
                let delete = OffsetDeleteRequest::default().with_group_id(group());
                self.call(version, &delete.with_topics(vec![of]));
            }
            ApiKey::DescribeGroups => {
                let groups = vec![group(), GroupId(text(NONE))];
                self.call(version, &DescribeGroupsRequest::default().with_groups(groups));
            }
            ApiKey::ListGroups => {
                self.call(version, &ListGroupsRequest::default());
            }
            _ => {
                let groups = vec![GroupId(text(NONE))];
                self.call(version, &DeleteGroupsRequest::default().with_groups_names(groups));
            }
        }
    }

    fn membership_apis(&mut self, key: ApiKey, version: i16) {
        match key {
            ApiKey::ConsumerGroupHeartbeat => {
                let joins = ConsumerGroupHeartbeatRequest::default()
                    .with_group_id(GroupId(text(CONSUMER_GROUP)))
                    .with_member_id(text("m"))
                    .with_rebalance_timeout_ms(10_000)
                    .with_subscribed_topic_names(Some(vec![topic(TOPIC)]))
                    .with_topic_partitions(Some(Vec::new()));
                self.call(version, &joins);
            }
            ApiKey::ConsumerGroupDescribe => {
                let groups = vec![GroupId(text(CONSUMER_GROUP)), group(), GroupId(text(NONE))];
                self.call(version, &ConsumerGroupDescribeRequest::default().with_group_ids(groups));
            }
            ApiKey::JoinGroup => {
                let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
                let join = JoinGroupRequest::default()
                    .with_group_id(GroupId(StrBytes::from_string(format!("joined-{version}"))))
                    .with_session_timeout_ms(10_000)
                    .with_rebalance_timeout_ms(10_000)
                    .with_protocol_type(text("consumer"))
                    .with_protocols(vec![protocol]);
                let first = self.call(version, &join);
                // From v4, the first response only assigns a member ID.
                if let Some(first) = first.filter(|first| first.error_code != 0) {
                    self.call(version, &join.with_member_id(first.member_id));
                }
            }
            ApiKey::SyncGroup => {
                self.call(version, &SyncGroupRequest::default().with_group_id(group()));
            }
            ApiKey::Heartbeat => {
                self.call(version, &HeartbeatRequest::default().with_group_id(group()));
            }
            _ => {
                let leave = LeaveGroupRequest::default().with_group_id(group());
                let leave = if version >= 3 {
                    leave.with_members(vec![MemberIdentity::default().with_member_id(text("m"))])
                } else {
                    leave.with_member_id(text("m"))
                };
                self.call(version, &leave);
            }
        }
    }

    fn alter_apis(&mut self, key: ApiKey, version: i16) {
        match key {
            ApiKey::CreateTopics => {
                let name = StrBytes::from_string(format!("made-{version}-{}", self.node.port()));
                for _ in ["the topic is created", "the entry exists"] {
                    let made = CreatableTopic::default()
                        .with_name(TopicName(name.clone()))
                        .with_num_partitions(1)
                        .with_replication_factor(1);
                    let made = CreateTopicsRequest::default().with_topics(vec![made]);
                    self.call(version, &made.with_timeout_ms(10_000));
                }
            }
            ApiKey::DeleteTopics => {
                let gone = DeleteTopicsRequest::default().with_timeout_ms(10_000);
                let gone = if version >= 6 {
                    let name = Some(topic(NONE));
                    gone.with_topics(vec![DeleteTopicState::default().with_name(name)])
                } else {
                    gone.with_topic_names(vec![topic(NONE)])
                };
                self.call(version, &gone);
            }
            ApiKey::CreatePartitions => {
                let more = CreatePartitionsTopic::default().with_name(topic(NONE)).with_count(2);
                let more = CreatePartitionsRequest::default().with_topics(vec![more]);
                self.call(version, &more.with_timeout_ms(10_000));
            }
            ApiKey::DeleteRecords => {
                let of = DeleteRecordsTopic::default()
                    .with_name(topic(TOPIC))
                    .with_partitions(vec![DeleteRecordsPartition::default()]);
                let delete = DeleteRecordsRequest::default().with_topics(vec![of]);
                self.call(version, &delete.with_timeout_ms(10_000));
            }
            ApiKey::ElectLeaders => {
                for name in [TOPIC, NONE] {
                    let of = TopicPartitions::default().with_topic(topic(name));
                    let of = vec![of.with_partitions(vec![0])];
                    let elect = ElectLeadersRequest::default().with_timeout_ms(10_000);
                    self.call(version, &elect.with_topic_partitions(Some(of)));
                }
            }
            ApiKey::AlterPartitionReassignments => {
                let partition = ReassignablePartition::default().with_replicas(None);
                let of = ReassignableTopic::default()
                    .with_name(topic(TOPIC))
                    .with_partitions(vec![partition]);
                let request = AlterPartitionReassignmentsRequest::default().with_timeout_ms(10_000);
                self.call(version, &request.with_topics(vec![of]));
            }
            ApiKey::UnregisterBroker => {
                let unknown = UnregisterBrokerRequest::default().with_broker_id(BrokerId(99));
                self.call(version, &unknown);
            }
            ApiKey::AlterConfigs => {
                let setting = whole_configs::AlterableConfig::default()
                    .with_name(text("retention.ms"))
                    .with_value(Some(text("777000000")));
                let of = whole_configs::AlterConfigsResource::default()
                    .with_resource_type(2)
                    .with_resource_name(text(TOPIC))
                    .with_configs(vec![setting]);
                self.call(version, &AlterConfigsRequest::default().with_resources(vec![of]));
            }
            _ => {
                let change = AlterableConfig::default()
                    .with_name(text("retention.ms"))
                    .with_value(Some(text("777000000")));
                let of = AlterConfigsResource::default()
                    .with_resource_type(2)
                    .with_resource_name(text(TOPIC))
                    .with_configs(vec![change]);
                let request = IncrementalAlterConfigsRequest::default();
                self.call(version, &request.with_resources(vec![of]));
            }
        }
    }

    fn describe_apis(&mut self, key: ApiKey, version: i16) {
        match key {
            ApiKey::ApiVersions => {
                let request = ApiVersionsRequest::default()
                    .with_client_software_name(text("a"))
                    .with_client_software_version(text("1"));
                let old = ApiVersionsRequest::default();
                self.call(version, if version >= 3 { &request } else { &old });
            }
            ApiKey::Metadata => {
                // Request all topics. In v0, an empty list means all.
                let all = MetadataRequest::default();
                let all = if version == 0 { all } else { all.with_topics(None) };
                self.call(version, &all);
                let named = [TOPIC, NONE]
                    .map(|name| MetadataRequestTopic::default().with_name(Some(topic(name))));
                let named = MetadataRequest::default().with_topics(Some(named.to_vec()));
                self.call(version, &named);
            }
            ApiKey::DescribeConfigs => {
                let of = [(2, text(TOPIC)), (4, text("1"))].map(|(kind, name)| {
                    DescribeConfigsResource::default()
                        .with_resource_type(kind)
                        .with_resource_name(name)
                        .with_configuration_keys(None)
                });
                let request = DescribeConfigsRequest::default().with_resources(of.to_vec());
                self.call(version, &request);
            }
            ApiKey::DescribeLogDirs => {
                self.call(version, &DescribeLogDirsRequest::default().with_topics(None));
            }
            ApiKey::ListPartitionReassignments => {
                let request = ListPartitionReassignmentsRequest::default().with_topics(None);
                self.call(version, &request.with_timeout_ms(10_000));
            }
            ApiKey::DescribeQuorum => {
                let of = quorum::TopicData::default()
                    .with_topic_name(topic("__cluster_metadata"))
                    .with_partitions(vec![quorum::PartitionData::default()]);
                self.call(version, &DescribeQuorumRequest::default().with_topics(vec![of]));
            }
            ApiKey::AlterUserScramCredentials => {
                let unknown = ScramCredentialDeletion::default().with_name(text("unknown"));
                let request = AlterUserScramCredentialsRequest::default();
                self.call(version, &request.with_deletions(vec![unknown.with_mechanism(1)]));
            }
            ApiKey::DescribeUserScramCredentials => {
                let all = DescribeUserScramCredentialsRequest::default().with_users(None);
                self.call(version, &all);
            }
            ApiKey::DescribeProducers => {
                let of = ProducersOf::default().with_name(topic(TOPIC));
                let of = vec![of.with_partition_indexes(vec![0])];
                self.call(version, &DescribeProducersRequest::default().with_topics(of));
            }
            ApiKey::DescribeTopicPartitions => {
                let of = vec![TopicRequest::default().with_name(topic(TOPIC))];
                let request = DescribeTopicPartitionsRequest::default().with_topics(of);
                self.call(version, &request.with_response_partition_limit(10));
            }
            _ => self.minimal_request(key, version),
        }
    }
}

impl Requester {
    /// Sends a minimal request, for APIs that have no dedicated one above.
    fn minimal_request(&mut self, key: ApiKey, version: i16) {
        self.asked.entry(key as i16).or_default().push(version);
        let api = SERVED_APIS.iter().find(|api| api.request.key == key as i16);
        let request = &api.expect("an API").request;
        let mut body = Vec::new();
        write_minimal(request.fields, version, request.is_flexible(version), &mut body);
        if let Err(error) = call_raw(self.node, key, version, &body) {
            self.missed.push(format!("{key:?} {version}: {error}"));
        }
    }
}

/// Encodes a minimal body: numbers are zero, strings and arrays empty, and nullable structs null.
fn write_minimal(fields: &[Field], version: i16, flexible: bool, body: &mut Vec<u8>) {
    for field in fields.iter().filter(|field| field.is_in(version) && field.tag.is_none()) {
        match field.value {
            Value::Struct(..) if !field.is_array && field.is_nullable_in(version) => {
                body.push(0xff);
            }
            Value::Struct(fields, _) if !field.is_array => {
                write_minimal(fields, version, flexible, body);
            }
            // Compact encodings store length + 1; 0 means null.
            Value::String | Value::Bytes if flexible => body.push(1),
            _ if field.is_array && flexible => body.push(1),
            _ if field.is_array => body.extend([0; 4]),
            value => body.resize(body.len() + value.least_bytes(version, flexible), 0),
        }
    }
    if flexible {
        body.push(0);
    }
}

/// Sends a raw request body and checks the response's correlation ID.
fn call_raw(node: SocketAddrV4, key: ApiKey, version: i16, body: &[u8]) -> io::Result<()> {
    const CORRELATION_ID: i32 = 7;
    let header = RequestHeader::default()
        .with_request_api_key(key as i16)
        .with_request_api_version(version)
        .with_correlation_id(CORRELATION_ID);
    let mut frame = BytesMut::new();
    header.encode(&mut frame, key.request_header_version(version)).map_err(io::Error::other)?;
    frame.extend_from_slice(body);
    let mut stream = TcpStream::connect(node)?;
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    let length = u32::try_from(frame.len()).map_err(io::Error::other)?;
    stream.write_all(&length.to_be_bytes())?;
    stream.write_all(&frame)?;
    let mut begin = [0; 8];
    stream.read_exact(&mut begin)?;
    assert_eq!(begin[4..], CORRELATION_ID.to_be_bytes());
    Ok(())
}

/// Encodes a batch with one record.
fn batch() -> Bytes {
    let record = Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: -1,
        producer_epoch: -1,
        timestamp_type: TimestampType::Creation,
        offset: 0,
        sequence: -1,
        timestamp: 0,
        key: None,
        value: Some(Bytes::from_static(b"value")),
        headers: kafka_protocol::indexmap::IndexMap::default(),
    };
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    let mut bytes = BytesMut::new();
    RecordBatchEncoder::encode(&mut bytes, [&record], &options).expect("a batch");
    bytes.freeze()
}

fn produce(name: &'static str, records: Bytes) -> ProduceRequest {
    let partition = PartitionProduceData::default().with_records(Some(records));
    let of =
        TopicProduceData::default().with_name(topic(name)).with_partition_data(vec![partition]);
    ProduceRequest::default().with_acks(-1).with_timeout_ms(10_000).with_topic_data(vec![of])
}

/// Builds an `OffsetFetch` request for the test topic, or for all topics if `whole` is set.
fn offset_fetch(version: i16, whole: bool) -> OffsetFetchRequest {
    if version >= 8 {
        let of = OffsetFetchRequestTopics::default()
            .with_name(topic(TOPIC))
            .with_partition_indexes(vec![0]);
        let of = OffsetFetchRequestGroup::default()
            .with_group_id(group())
            .with_topics((!whole).then(|| vec![of]));
        return OffsetFetchRequest::default().with_groups(vec![of]);
    }
    let of =
        OffsetFetchRequestTopic::default().with_name(topic(TOPIC)).with_partition_indexes(vec![0]);
    OffsetFetchRequest::default().with_group_id(group()).with_topics((!whole).then(|| vec![of]))
}
