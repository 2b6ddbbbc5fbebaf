//! One request of every API. None asks for all topics, groups or users unless its API must.

use std::net::TcpListener;

use kafka_protocol::messages::{self as m, BrokerId, GroupId, ProducerId};

use crate::Fallible;
use crate::cluster::{Cluster, To};
use crate::requests::{Producer, TIMEOUT_MS, TOPIC_RESOURCE, text, topic};

/// The offset that a session reads. It deletes only earlier ones.
pub(crate) const OLD_OFFSET: i64 = 100;
const BROKER_RESOURCE: i8 = 4;
/// The broker that a session pretends to be.
const OWN_ID: BrokerId = BrokerId(9);

pub(crate) async fn run(cluster: &mut Cluster, number: i64) -> Fallible {
    cluster.alternate_leaders().await?;
    log(cluster, number).await?;
    metadata(cluster).await?;
    configs(cluster, number).await?;
    security(cluster).await?;
    classic_group(cluster).await?;
    consumer_group(cluster).await?;
    offsets(cluster).await?;
    transaction(cluster).await?;
    broker_life(cluster, number).await
}

async fn log(cluster: &mut Cluster, number: i64) -> Fallible {
    use m::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
    use m::fetch_request::{FetchPartition, FetchTopic};
    use m::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
    use m::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};

    for _ in 0..3 {
        cluster.produce(To::First, &Producer::PLAIN).await?;
    }
    let partition = message!(FetchPartition { fetch_offset: OLD_OFFSET, partition_max_bytes: 200 });
    let topics = vec![message!(FetchTopic { topic: topic("t"), partitions: vec![partition] })];
    let request = message!(m::FetchRequest { isolation_level: 1, topics: topics });
    cluster.call(To::First, 12, &request, |it| it.responses[0].partitions[0].error_code).await?;

    let partitions = vec![message!(ListOffsetsPartition { timestamp: -1 })];
    let topics = vec![message!(ListOffsetsTopic { name: topic("t"), partitions: partitions })];
    let request = message!(m::ListOffsetsRequest {
        replica_id: BrokerId(-1),
        isolation_level: 1,
        topics: topics
    });
    cluster.call(To::First, 7, &request, |it| it.topics[0].partitions[0].error_code).await?;

    let partitions = vec![OffsetForLeaderPartition::default()];
    let topics = vec![message!(OffsetForLeaderTopic { topic: topic("t"), partitions: partitions })];
    let request = message!(m::OffsetForLeaderEpochRequest { topics: topics });
    cluster.call(To::First, 4, &request, |it| it.topics[0].partitions[0].error_code).await?;

    let partitions = vec![message!(DeleteRecordsPartition { offset: number + 1 })];
    let topics = vec![message!(DeleteRecordsTopic { name: topic("t"), partitions: partitions })];
    let request = message!(m::DeleteRecordsRequest { topics: topics, timeout_ms: TIMEOUT_MS });
    cluster.call(To::First, 2, &request, |it| it.topics[0].partitions[0].error_code).await?;

    let described = message!(m::describe_producers_request::TopicRequest {
        name: topic("t"),
        partition_indexes: vec![0]
    });
    let request = message!(m::DescribeProducersRequest { topics: vec![described] });
    cluster.call(To::First, 0, &request, |it| it.topics[0].partitions[0].error_code).await?;

    let described = message!(m::describe_log_dirs_request::DescribableLogDirTopic {
        topic: topic("t"),
        partitions: vec![0]
    });
    let request = message!(m::DescribeLogDirsRequest { topics: Some(vec![described]) });
    cluster.call(To::First, 4, &request, |it| it.error_code).await.map(drop)
}

async fn metadata(cluster: &mut Cluster) -> Fallible {
    use m::describe_quorum_request::{PartitionData, TopicData};
    use m::list_partition_reassignments_request::ListPartitionReassignmentsTopics;

    cluster.call(To::First, 0, &m::ApiVersionsRequest::default(), |it| it.error_code).await?;
    cluster.call(To::First, 1, &m::DescribeClusterRequest::default(), |it| it.error_code).await?;
    let described = message!(m::metadata_request::MetadataRequestTopic { name: Some(topic("t")) });
    let request = message!(m::MetadataRequest { topics: Some(vec![described]) });
    cluster.call(To::First, 12, &request, |it| it.topics[0].error_code).await?;

    let described =
        message!(m::describe_topic_partitions_request::TopicRequest { name: topic("t") });
    let request = message!(m::DescribeTopicPartitionsRequest { topics: vec![described] });
    cluster.call(To::First, 0, &request, |it| it.topics[0].error_code).await?;

    let listed =
        message!(ListPartitionReassignmentsTopics { name: topic("t"), partition_indexes: vec![0] });
    let request = message!(m::ListPartitionReassignmentsRequest { topics: Some(vec![listed]) });
    cluster.call(To::Controller, 0, &request, |it| it.error_code).await?;

    let quorum = message!(TopicData {
        topic_name: topic("__cluster_metadata"),
        partitions: vec![PartitionData::default()]
    });
    let request = message!(m::DescribeQuorumRequest { topics: vec![quorum] });
    cluster.call(To::Controller, 1, &request, |it| it.error_code).await?;

    let request = message!(m::FindCoordinatorRequest { key: text("g") });
    cluster.call(To::First, 3, &request, |it| it.error_code).await.map(drop)
}

async fn configs(cluster: &mut Cluster, number: i64) -> Fallible {
    use m::alter_configs_request::{AlterConfigsResource, AlterableConfig};
    use m::describe_configs_request::DescribeConfigsResource;

    cluster.configure("retention.ms", 1_000_000_000 + number).await?;
    // This replaces all configs, so it has a topic of its own.
    let scratch = "idle.scratch";
    cluster.create(&[scratch.to_owned()], &[1]).await?;
    let config =
        message!(AlterableConfig { name: text("retention.ms"), value: Some(text("1000000000")) });
    let resource = message!(AlterConfigsResource {
        resource_type: TOPIC_RESOURCE,
        resource_name: text(scratch),
        configs: vec![config]
    });
    let request = message!(m::AlterConfigsRequest { resources: vec![resource] });
    cluster.call(To::Controller, 2, &request, |it| it.responses[0].error_code).await?;

    let resource = message!(DescribeConfigsResource {
        resource_type: TOPIC_RESOURCE,
        resource_name: text("t"),
        configuration_keys: None
    });
    let request = message!(m::DescribeConfigsRequest { resources: vec![resource] });
    cluster.call(To::First, 4, &request, |it| it.results[0].error_code).await?;

    let request = message!(m::ListConfigResourcesRequest { resource_types: vec![BROKER_RESOURCE] });
    cluster.call(To::First, 1, &request, |it| it.error_code).await?;

    let grown = message!(m::create_partitions_request::CreatePartitionsTopic {
        name: topic(scratch),
        count: 2,
        assignments: None
    });
    let request =
        message!(m::CreatePartitionsRequest { topics: vec![grown], timeout_ms: TIMEOUT_MS });
    cluster.call(To::Controller, 3, &request, |it| it.results[0].error_code).await?;
    delete(cluster, scratch).await
}

async fn delete(cluster: &mut Cluster, name: &str) -> Fallible {
    let request =
        message!(m::DeleteTopicsRequest { topic_names: vec![topic(name)], timeout_ms: TIMEOUT_MS });
    cluster.call(To::Controller, 5, &request, |it| it.responses[0].error_code).await.map(drop)
}

async fn security(cluster: &mut Cluster) -> Fallible {
    // The broker has no authorizer, and rejects these three.
    cluster.call(To::First, 3, &m::DescribeAclsRequest::default(), |_| 0).await?;
    cluster.call(To::First, 3, &m::CreateAclsRequest::default(), |_| 0).await?;
    cluster.call(To::First, 3, &m::DeleteAclsRequest::default(), |_| 0).await?;
    cluster
        .call(To::First, 1, &m::DescribeClientQuotasRequest::default(), |it| it.error_code)
        .await?;
    cluster.set_password("user").await?;
    let user =
        message!(m::describe_user_scram_credentials_request::UserName { name: text("user") });
    let request = message!(m::DescribeUserScramCredentialsRequest { users: Some(vec![user]) });
    cluster.call(To::First, 0, &request, |it| it.results[0].error_code).await.map(drop)
}

async fn classic_group(cluster: &mut Cluster) -> Fallible {
    let group = || GroupId(text("classic"));
    let protocol =
        message!(m::join_group_request::JoinGroupRequestProtocol { name: text("range") });
    let request = message!(m::JoinGroupRequest {
        group_id: group(),
        session_timeout_ms: TIMEOUT_MS,
        rebalance_timeout_ms: TIMEOUT_MS,
        protocol_type: text("other"),
        protocols: vec![protocol],
    });
    let joined = cluster.call(To::First, 3, &request, |it| it.error_code).await?;
    let (member, generation) = (|| joined.member_id.clone(), joined.generation_id);
    let request = message!(m::SyncGroupRequest {
        group_id: group(),
        generation_id: generation,
        member_id: member()
    });
    cluster.call(To::First, 3, &request, |it| it.error_code).await?;
    let request = message!(m::HeartbeatRequest {
        group_id: group(),
        generation_id: generation,
        member_id: member()
    });
    cluster.call(To::First, 3, &request, |it| it.error_code).await?;
    let request = message!(m::DescribeGroupsRequest { groups: vec![group()] });
    cluster.call(To::First, 5, &request, |it| it.groups[0].error_code).await?;
    let request = message!(m::LeaveGroupRequest { group_id: group(), member_id: member() });
    cluster.call(To::First, 2, &request, |it| it.error_code).await?;
    cluster.call(To::First, 4, &m::ListGroupsRequest::default(), |it| it.error_code).await.map(drop)
}

async fn consumer_group(cluster: &mut Cluster) -> Fallible {
    let group = || GroupId(text("consumer"));
    let request = message!(m::ConsumerGroupHeartbeatRequest {
        group_id: group(),
        member_id: text("member"),
        rebalance_timeout_ms: TIMEOUT_MS,
        subscribed_topic_names: Some(vec![topic("t")]),
        topic_partitions: Some(Vec::new()),
    });
    cluster.call(To::First, 1, &request, |it| it.error_code).await?;
    let request = message!(m::ConsumerGroupDescribeRequest { group_ids: vec![group()] });
    cluster.call(To::First, 1, &request, |it| it.groups[0].error_code).await?;
    let request = message!(m::ConsumerGroupHeartbeatRequest {
        group_id: group(),
        member_id: text("member"),
        member_epoch: -1
    });
    cluster.call(To::First, 1, &request, |it| it.error_code).await.map(drop)
}

async fn offsets(cluster: &mut Cluster) -> Fallible {
    use m::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};

    let group = || GroupId(text("g"));
    cluster.commit_offset("g").await?;
    let request =
        message!(m::OffsetFetchRequest { group_id: group(), topics: None, require_stable: true });
    cluster.call(To::First, 7, &request, |it| it.error_code).await?;
    let partitions = vec![OffsetDeleteRequestPartition::default()];
    let topics =
        vec![message!(OffsetDeleteRequestTopic { name: topic("t"), partitions: partitions })];
    let request = message!(m::OffsetDeleteRequest { group_id: group(), topics: topics });
    cluster.call(To::First, 0, &request, |it| it.error_code).await?;
    cluster.commit_offset("g").await?;
    let request = message!(m::DeleteGroupsRequest { groups_names: vec![group()] });
    cluster.call(To::First, 2, &request, |it| it.results[0].error_code).await.map(drop)
}

async fn transaction(cluster: &mut Cluster) -> Fallible {
    use m::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};

    let producer = cluster.init_producer("session").await?;
    cluster.produce_in_transaction(&producer).await?;
    cluster.commit_in_transaction(&producer, "transactional").await?;
    let request = message!(m::DescribeTransactionsRequest {
        transactional_ids: Vec::from_iter(producer.name.clone())
    });
    cluster.call(To::First, 0, &request, |it| it.transaction_states[0].error_code).await?;
    cluster.call(To::First, 0, &m::ListTransactionsRequest::default(), |it| it.error_code).await?;
    cluster.end_transaction(&producer, true).await?;

    let topics =
        vec![message!(WritableTxnMarkerTopic { name: topic("t"), partition_indexes: vec![0] })];
    let marker = message!(WritableTxnMarker {
        producer_id: ProducerId(999_999),
        transaction_result: true,
        topics: topics
    });
    let request = message!(m::WriteTxnMarkersRequest { markers: vec![marker] });
    cluster
        .call(To::Peers, 1, &request, |it| it.markers[0].topics[0].partitions[0].error_code)
        .await
        .map(drop)
}

/// Registers as a broker, shrinks the ISR of a partition that it leads, and is unregistered.
async fn broker_life(cluster: &mut Cluster, number: i64) -> Fallible {
    use m::alter_partition_request::{PartitionData, TopicData};

    // The other nodes connect to it, and get no response.
    let socket = TcpListener::bind("127.0.0.1:0")?;
    let listener = message!(m::broker_registration_request::Listener {
        name: text("BROKER"),
        host: text("127.0.0.1"),
        port: socket.local_addr()?.port()
    });
    let request = message!(m::BrokerRegistrationRequest {
        broker_id: OWN_ID,
        cluster_id: text("highwater"),
        listeners: vec![listener]
    });
    let epoch = cluster.call(To::Controller, 3, &request, |it| it.error_code).await?.broker_epoch;
    let request = message!(m::BrokerHeartbeatRequest {
        broker_id: OWN_ID,
        broker_epoch: epoch,
        current_metadata_offset: epoch
    });
    cluster.call(To::Controller, 1, &request, |it| it.error_code).await?;
    let request =
        message!(m::AllocateProducerIdsRequest { broker_id: OWN_ID, broker_epoch: epoch });
    cluster.call(To::Controller, 0, &request, |it| it.error_code).await?;

    let name = format!("led-{number}");
    let created = cluster.create(std::slice::from_ref(&name), &[OWN_ID.0, 2]).await?;
    let partition = message!(PartitionData { new_isr: vec![OWN_ID] });
    let shrunk =
        message!(TopicData { topic_id: created.topics[0].topic_id, partitions: vec![partition] });
    let request = message!(m::AlterPartitionRequest {
        broker_id: OWN_ID,
        broker_epoch: epoch,
        topics: vec![shrunk]
    });
    cluster.call(To::Controller, 2, &request, |it| it.topics[0].partitions[0].error_code).await?;
    delete(cluster, &name).await?;

    let request = message!(m::UnregisterBrokerRequest { broker_id: OWN_ID });
    cluster.call(To::Controller, 0, &request, |it| it.error_code).await.map(drop)
}
