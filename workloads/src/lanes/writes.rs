//! Sends one [`Request`] on a connection, and extracts the error code and the reply.

use history::lane::{
    AdminRequest, Batch, Committed, Configs, GroupRequest, Member, NewTopic, Producer, Reply,
    Request, Txn, TxnRequest,
};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AlterConfigsRequest, EndTxnRequest,
    InitProducerIdRequest, TxnOffsetCommitRequest,
};
use uuid::Uuid;
use wire::requests::{self, Commit, JoinOptions, topic_name};
use wire::{Connection, WireError, versions};

use super::batches;
use super::brokers::CREATE_TOPICS;
use super::routes::Names;
use super::transcript::send;
use super::values::commit_metadata;
use crate::clients::protocol::observe::omitted;
use crate::clients::protocol::topic_admin::TIMEOUT_MS;
use crate::users::alter_credential;

/// Members send no heartbeats, so the session is the longest that brokers allow by default.
const JOIN: JoinOptions = JoinOptions {
    protocol_type: "lane",
    session_timeout_ms: 1_800_000,
    rebalance_timeout_ms: 1_000,
};
const PROTOCOL: &str = "lane";

/// An error code, and the reply that applies if it is zero.
type Response = Result<(i16, Reply), WireError>;

/// An error code, a reply, and the `LogAppendTime` of a batch.
pub(super) type Received = (i16, Reply, Option<i64>);

pub(super) async fn perform(
    connection: &mut Connection,
    names: &Names,
    request: &Request,
) -> Result<Received, WireError> {
    let response = match request {
        Request::Admin(request) => admin(connection, names, request).await,
        Request::Produce(batch) => {
            return first(&produce(connection, names, &[batch]).await?).cloned();
        }
        Request::DeleteRecords { partition, before } => {
            let request = requests::delete_records(&names.topic, *partition, *before, TIMEOUT_MS);
            let response = send(connection, versions::DELETE_RECORDS, &request).await?;
            let result = first(&first(&response.topics)?.partitions)?;
            Ok((result.error_code, Reply::Offset(result.low_watermark)))
        }
        Request::Txn(request) => transaction(connection, names, *request).await,
        Request::Group(request) => group(connection, names, request).await,
    };
    response.map(|(code, reply)| (code, reply, None))
}

pub(super) fn first<T>(entries: &[T]) -> Result<&T, WireError> {
    entries.first().ok_or_else(|| omitted("the broker"))
}

async fn admin(connection: &mut Connection, names: &Names, request: &AdminRequest) -> Response {
    let topic = names.topic.as_str();
    let code = match request {
        AdminRequest::Create(new) => return create(connection, topic, new, false).await,
        AdminRequest::Validate(new) => return create(connection, topic, new, true).await,
        AdminRequest::NewProducer => return init(connection, &requests::init_producer_id()).await,
        AdminRequest::Delete { id } => {
            let id: Uuid = id.parse().unwrap_or_default();
            let (versions, request) = if id.is_nil() {
                (
                    versions::DELETE_TOPICS_BY_NAME,
                    requests::delete_topics_by_name(&[topic], TIMEOUT_MS),
                )
            } else {
                (versions::DELETE_TOPICS_BY_ID, requests::delete_topics_by_id(&[id], TIMEOUT_MS))
            };
            first(&send(connection, versions, &request).await?.responses)?.error_code
        }
        AdminRequest::AddPartitions { total, replicas } => {
            let replicas = replicas.as_ref().map(std::slice::from_ref);
            let topics = vec![requests::new_partitions(topic, *total, replicas)];
            let request = requests::create_partitions(topics, TIMEOUT_MS);
            first(&send(connection, versions::CREATE_PARTITIONS, &request).await?.results)?
                .error_code
        }
        AdminRequest::Configure { name, value } => {
            let request = requests::set_topic_config(topic, name, value.as_deref());
            let response = send(connection, versions::INCREMENTAL_ALTER_CONFIGS, &request).await?;
            first(&response.responses)?.error_code
        }
        AdminRequest::ReplaceConfigs(configs) => {
            let request = replace_configs(topic, configs);
            first(&send(connection, versions::ALTER_CONFIGS, &request).await?.responses)?.error_code
        }
        AdminRequest::Reassign { partition, replicas } => {
            let request = requests::reassignment(topic, *partition, replicas.as_deref());
            let response = send(connection, versions::ALTER_REASSIGNMENTS, &request).await?;
            match response.error_code {
                0 => first(&first(&response.responses)?.partitions)?.error_code,
                code => code,
            }
        }
        AdminRequest::Elect { partition } => {
            let request =
                requests::elect_leaders(Some(&[(topic.to_owned(), *partition)]), TIMEOUT_MS);
            let response = send(connection, versions::ELECT_LEADERS, &request).await?;
            match response.error_code {
                0 => {
                    first(&first(&response.replica_election_results)?.partition_result)?.error_code
                }
                code => code,
            }
        }
        AdminRequest::SetUser { mechanism, iterations } => {
            let request = alter_credential(&names.id, *mechanism, *iterations);
            first(&send(connection, versions::SCRAM_CREDENTIALS, &request).await?.results)?
                .error_code
        }
    };
    Ok((code, Reply::Done))
}

async fn create(
    connection: &mut Connection,
    name: &str,
    new: &NewTopic,
    validate_only: bool,
) -> Response {
    let configs = requests::topic_configs(&new.configs.iter().collect::<Vec<_>>());
    let topic = requests::new_assigned_topic(name, &new.replicas).with_configs(configs);
    let request =
        requests::create_topics(vec![topic], TIMEOUT_MS).with_validate_only(validate_only);
    let response = send(connection, CREATE_TOPICS, &request).await?;
    let result = first(&response.topics)?;
    Ok((result.error_code, Reply::TopicId(result.topic_id.to_string())))
}

fn replace_configs(topic: &str, configs: &Configs) -> AlterConfigsRequest {
    let configs = configs.clone().into_iter().map(|(name, value)| {
        AlterableConfig::default().with_name(name.into()).with_value(Some(value.into()))
    });
    let resource = AlterConfigsResource::default()
        .with_resource_type(requests::resource::TOPIC)
        .with_resource_name(topic.to_owned().into())
        .with_configs(configs.collect());
    AlterConfigsRequest::default().with_resources(vec![resource])
}

/// Sends the batches of one producer in one request. Returns the result of each.
pub(super) async fn produce(
    connection: &mut Connection,
    names: &Names,
    all: &[&Batch],
) -> Result<Vec<Received>, WireError> {
    let batch = first(all)?;
    let data = all.iter().map(|it| Ok((it.partition, batches::encode(&names.lane, it)?)));
    let data = data.collect::<Result<Vec<_>, WireError>>()?;
    let request = requests::produce([(names.topic.as_str(), data)], TIMEOUT_MS)
        .with_acks(batch.acks)
        .with_transactional_id(batch.txn.map(|_| names.transactional_id()));
    // The API version selects the transaction version, here and in the other APIs.
    let versions = if batch.txn.is_some_and(|txn| txn.v2) { 12..=12 } else { versions::PRODUCE };
    let response = send(connection, versions, &request).await?;
    let results = &first(&response.responses)?.partition_responses;
    let result_of = |batch: &&Batch| {
        let result = results.iter().find(|it| it.index == batch.partition);
        let result = result.ok_or_else(|| omitted("the broker"))?;
        let append_time_ms = Some(result.log_append_time_ms).filter(|it| *it >= 0);
        Ok((result.error_code, Reply::Offset(result.base_offset), append_time_ms))
    };
    all.iter().map(result_of).collect()
}

async fn init(connection: &mut Connection, request: &InitProducerIdRequest) -> Response {
    let response = send(connection, 3..=5, request).await?;
    let producer = Producer { id: response.producer_id.0, epoch: response.producer_epoch };
    Ok((response.error_code, Reply::Producer(producer)))
}

async fn transaction(connection: &mut Connection, names: &Names, request: TxnRequest) -> Response {
    let id = names.transactional_id();
    match request {
        TxnRequest::Init { timeout_ms, resume } => {
            let request = InitProducerIdRequest::default()
                .with_transactional_id(Some(id))
                .with_transaction_timeout_ms(timeout_ms)
                .with_producer_id(resume.map_or(-1, |it| it.id).into())
                .with_producer_epoch(resume.map_or(-1, |it| it.epoch));
            init(connection, &request).await
        }
        TxnRequest::AddPartition { txn, partition } => {
            let topic = AddPartitionsToTxnTopic::default()
                .with_name(topic_name(&names.topic))
                .with_partitions(vec![partition]);
            let request = AddPartitionsToTxnRequest::default()
                .with_v3_and_below_transactional_id(id)
                .with_v3_and_below_producer_id(txn.producer.id.into())
                .with_v3_and_below_producer_epoch(txn.producer.epoch)
                .with_v3_and_below_topics(vec![topic]);
            let topics = send(connection, 0..=3, &request).await?.results_by_topic_v3_and_below;
            Ok((first(&first(&topics)?.results_by_partition)?.partition_error_code, Reply::Done))
        }
        TxnRequest::AddOffsets { txn } => {
            let request = AddOffsetsToTxnRequest::default()
                .with_transactional_id(id)
                .with_producer_id(txn.producer.id.into())
                .with_producer_epoch(txn.producer.epoch)
                .with_group_id(names.group());
            Ok((send(connection, 0..=4, &request).await?.error_code, Reply::Done))
        }
        TxnRequest::End { txn, commit } => {
            let request = EndTxnRequest::default()
                .with_transactional_id(id)
                .with_producer_id(txn.producer.id.into())
                .with_producer_epoch(txn.producer.epoch)
                .with_committed(commit);
            let response = send(connection, if txn.v2 { 5..=5 } else { 0..=4 }, &request).await?;
            let next = Producer { id: response.producer_id.0, epoch: response.producer_epoch };
            Ok((response.error_code, if next.id < 0 { Reply::Done } else { Reply::Producer(next) }))
        }
    }
}

fn identity(member: Option<&Member>) -> requests::Member {
    member.map_or_else(requests::Member::unjoined, |member| requests::Member {
        id: member.id.clone().into(),
        instance: member.is_static.then(|| "instance".into()),
        generation: member.generation,
    })
}

async fn group(connection: &mut Connection, names: &Names, request: &GroupRequest) -> Response {
    let group = names.group();
    let code = match request {
        &GroupRequest::Commit { partition, value, ref member, txn } => {
            let Committed { offset, leader_epoch, metadata_bytes } = value;
            let (member, metadata) = (identity(member.as_ref()), &commit_metadata(metadata_bytes));
            let commit = Commit { topic: &names.topic, partition, offset, leader_epoch, metadata };
            if let Some(txn) = txn {
                let request = txn_offset_commit(names, txn, member, commit);
                let response =
                    send(connection, if txn.v2 { 5..=5 } else { 3..=4 }, &request).await?;
                first(&first(&response.topics)?.partitions)?.error_code
            } else {
                let request = requests::offset_commit(&group, &member, &[commit]);
                // Members of a consumer group need version 9.
                let response = send(connection, 7..=9, &request).await?;
                first(&first(&response.topics)?.partitions)?.error_code
            }
        }
        GroupRequest::DeleteOffset { partition } => {
            let request = requests::offset_delete(&group, &names.topic, *partition);
            let response = send(connection, versions::OFFSET_DELETE, &request).await?;
            match response.error_code {
                0 => first(&first(&response.topics)?.partitions)?.error_code,
                code => code,
            }
        }
        GroupRequest::Delete => {
            let request = requests::delete_group(&group);
            first(&send(connection, versions::DELETE_GROUPS, &request).await?.results)?.error_code
        }
        GroupRequest::Join { member, assignment } => {
            return join(connection, names, member.clone(), assignment).await;
        }
        GroupRequest::Leave { member } => {
            let request = requests::leave_group(&group, vec![identity(Some(member))]);
            send(connection, versions::LEAVE_GROUP, &request).await?.error_code
        }
    };
    Ok((code, Reply::Done))
}

fn txn_offset_commit(
    names: &Names,
    txn: Txn,
    member: requests::Member,
    commit: Commit<'_>,
) -> TxnOffsetCommitRequest {
    let partition = TxnOffsetCommitRequestPartition::default()
        .with_partition_index(commit.partition)
        .with_committed_offset(commit.offset)
        .with_committed_leader_epoch(commit.leader_epoch)
        .with_committed_metadata(Some(commit.metadata.to_owned().into()));
    let topic = TxnOffsetCommitRequestTopic::default()
        .with_name(topic_name(commit.topic))
        .with_partitions(vec![partition]);
    TxnOffsetCommitRequest::default()
        .with_transactional_id(names.transactional_id())
        .with_group_id(names.group())
        .with_producer_id(txn.producer.id.into())
        .with_producer_epoch(txn.producer.epoch)
        .with_generation_id_or_member_epoch(member.generation)
        .with_member_id(member.id)
        .with_group_instance_id(member.instance)
        .with_topics(vec![topic])
}

async fn join(
    connection: &mut Connection,
    names: &Names,
    mut member: Member,
    assignment: &str,
) -> Response {
    let group = names.group();
    let mut request =
        requests::join_group(&group, &identity(Some(&member)), JOIN, &[(PROTOCOL, assignment)]);
    let mut joined = send(connection, versions::JOIN_GROUP, &request).await?;
    if joined.error_code == ResponseError::MemberIdRequired.code() {
        request.member_id = joined.member_id;
        joined = send(connection, versions::JOIN_GROUP, &request).await?;
    }
    if joined.error_code != 0 {
        return Ok((joined.error_code, Reply::Done));
    }
    (member.id, member.generation) = (joined.member_id.to_string(), joined.generation_id);
    let (own, assignments) = (identity(Some(&member)), [(&joined.member_id, assignment)]);
    let request = requests::sync_group(&group, &own, JOIN.protocol_type, PROTOCOL, assignments);
    let synced = send(connection, versions::SYNC_GROUP, &request).await?;
    let assignment = String::from_utf8_lossy(&synced.assignment).into_owned();
    Ok((synced.error_code, Reply::Joined { member, assignment }))
}
