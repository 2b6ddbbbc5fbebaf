//! Consumer groups (KIP-848) in the coordinator: storage, fencing, listing and conversion.

use kafka_protocol::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    DescribeGroupsRequest, ListGroupsRequest, OffsetDeleteRequest, TxnOffsetCommitRequest,
};

use super::*;
use crate::coordinator::transactional::check_member;

fn group_id() -> GroupId {
    GroupId(text("g"))
}

fn version(api_version: i16) -> Caller {
    Caller { api_version, ..caller() }
}

/// Returns a heartbeat of member `m`, which joins with epoch 0.
fn heartbeat(epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group_id())
        .with_member_id(text("m"))
        .with_member_epoch(epoch)
        .with_rebalance_timeout_ms(20_000)
        .with_subscribed_topic_names(Some(vec![TopicName(text("t"))]))
        .with_topic_partitions((epoch == 0).then(Vec::new))
}

async fn send(coordinator: &Coordinator, epoch: i32) -> ConsumerGroupHeartbeatResponse {
    coordinator.consumer_group_heartbeat(heartbeat(epoch), &version(1)).await
}

async fn commit_as(coordinator: &Coordinator, member: &str, epoch: i32, api_version: i16) -> i16 {
    let topic = OffsetCommitRequestTopic::default()
        .with_name(TopicName(text("t")))
        .with_partitions(vec![OffsetCommitRequestPartition::default().with_committed_offset(7)]);
    let request = OffsetCommitRequest::default()
        .with_group_id(group_id())
        .with_generation_id_or_member_epoch(epoch)
        .with_member_id(text(member))
        .with_topics(vec![topic]);
    let response = coordinator.offset_commit(request, &version(api_version)).await;
    response.topics[0].partitions[0].error_code
}

/// Returns the type and state of each group.
async fn list(coordinator: &Coordinator) -> Vec<String> {
    let groups = coordinator.list_groups(ListGroupsRequest::default(), &caller()).await.groups;
    groups.iter().map(|group| format!("{} {}", group.group_type, group.group_state)).collect()
}

#[tokio::test(start_paused = true)]
async fn g7_offset_requests_require_the_current_member_epoch() {
    let coordinator = coordinator(&Arc::default()).await;
    assert_eq!(send(&coordinator, 0).await.member_epoch, 2);
    let (stale, unknown) = (ResponseError::StaleMemberEpoch, ResponseError::UnknownMemberId);
    for (member, epoch, of_commit, of_fetch, of_transaction) in [
        ("m", 2, None, None, None),
        ("m", 3, Some(stale), Some(stale), Some(ResponseError::IllegalGeneration)),
        ("other", 2, Some(unknown), Some(unknown), Some(unknown)),
        ("", -1, Some(unknown), None, None),
    ] {
        let code = |error: Option<ResponseError>| error.map_or(0, |error| error.code());
        assert_eq!(commit_as(&coordinator, member, epoch, 9).await, code(of_commit));
        let group = OffsetFetchRequestGroup::default()
            .with_group_id(group_id())
            .with_member_id(Some(text(member)))
            .with_member_epoch(epoch);
        let request = OffsetFetchRequest::default().with_groups(vec![group]);
        let fetched = coordinator.offset_fetch(request, &version(9)).await;
        assert_eq!(fetched.groups[0].error_code, code(of_fetch));
        let request = TxnOffsetCommitRequest::default()
            .with_group_id(group_id())
            .with_member_id(text(member))
            .with_generation_id_or_member_epoch(epoch);
        let checked = coordinator.with_shard("g", |_, shard| check_member(shard, &request, &[]));
        assert_eq!(checked.err(), of_transaction);
    }
    assert_eq!(commit_as(&coordinator, "m", 2, 8).await, ResponseError::UnsupportedVersion.code());
    send(&coordinator, -1).await;
    assert_eq!(commit_as(&coordinator, "", -1, 8).await, 0);
}

#[tokio::test(start_paused = true)]
async fn g7_commit_with_an_earlier_epoch_is_accepted_until_the_partition_is_released() {
    let coordinator = coordinator(&Arc::default()).await;
    send(&coordinator, 0).await;
    let stale = ResponseError::StaleMemberEpoch.code();
    for (epoch, topics, code) in [(2, &["t", "unknown"][..], 0), (3, &[], stale)] {
        let topics = topics.iter().map(|name| TopicName(text(name))).collect();
        let request = heartbeat(epoch)
            .with_subscribed_topic_names(Some(topics))
            .with_topic_partitions(Some(Vec::new()));
        let response = coordinator.consumer_group_heartbeat(request, &version(1)).await;
        assert_eq!(response.member_epoch, epoch + 1);
        assert_eq!(commit_as(&coordinator, "m", 2, 9).await, code);
    }
}

#[tokio::test(start_paused = true)]
async fn g8_heartbeat_succeeds_only_once_the_group_is_committed() {
    let memory: Arc<Memory> = Arc::default();
    let first = coordinator(&memory).await;
    let unavailable = ResponseError::CoordinatorNotAvailable.code();
    memory.refuses.store(true, Ordering::Relaxed);
    assert_eq!(send(&first, 0).await.error_code, unavailable);
    assert!(list(&first).await.is_empty());
    memory.refuses.store(false, Ordering::Relaxed);
    memory.is_slow.store(true, Ordering::Relaxed);
    assert_eq!(send(&first, 0).await.error_code, unavailable);
    let end = memory.end();
    assert_eq!(send(&first, 0).await.error_code, unavailable);
    assert_eq!(memory.end(), end, "the retry must wait although it wrote nothing");
    memory.commit_all();
    let joined = send(&first, 0).await;
    assert_eq!(joined.assignment.as_ref().unwrap().topic_partitions[0].partitions.len(), 10);
    assert_eq!(send(coordinator(&memory).await.as_ref(), 2).await, joined);
}

#[tokio::test(start_paused = true)]
async fn g9_only_an_empty_group_changes_its_protocol_and_it_keeps_its_offsets() {
    let memory: Arc<Memory> = Arc::default();
    let first = coordinator(&memory).await;
    let classic = join(&first, "").await;
    sync(&first, &classic, &[]).await.unwrap();
    assert_eq!(commit(&first, 1, &classic.member_id, 42).await, 0);
    assert_eq!(send(&first, 0).await.error_code, ResponseError::GroupIdNotFound.code());
    assert_eq!(leave(&first, &classic).await, 0);
    assert_eq!(send(&first, 0).await.error_code, 0);

    let second = coordinator(&memory).await;
    assert_eq!(list(&second).await, ["consumer Stable"]);
    assert_eq!(fetch(&second).await, Some(42));
    let rejected = second.join_group(join_request("", None), &caller()).await;
    assert_eq!(rejected.error_code, ResponseError::InconsistentGroupProtocol.code());
    assert_eq!(send(&second, -1).await.error_code, 0);
    sync(&second, &join(&second, "").await, &[]).await.unwrap();

    let third = coordinator(&memory).await;
    assert_eq!(list(&third).await, ["classic Stable"]);
    assert_eq!(fetch(&third).await, Some(42));
}

#[tokio::test(start_paused = true)]
async fn group_is_described_and_cannot_be_deleted_until_its_member_expires() {
    let memory: Arc<Memory> = Arc::default();
    let first = coordinator(&memory).await;
    send(&first, 0).await;
    assert_eq!(commit_as(&first, "m", 2, 9).await, 0);
    let not_found = ResponseError::GroupIdNotFound.code();
    let ids = vec![group_id(), GroupId(text("other"))];
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(ids);
    let described = first.consumer_group_describe(&request).await.groups;
    assert_eq!(
        (described[0].assignor_name.as_str(), described[1].error_code),
        ("uniform", not_found)
    );
    assert_eq!(described[0].members[0].assignment.topic_partitions[0].topic_name.as_str(), "t");
    let request = DescribeGroupsRequest::default().with_groups(vec![group_id()]);
    assert_eq!(first.describe_groups(request, &version(6)).await.groups[0].error_code, not_found);
    let topic = OffsetDeleteRequestTopic::default()
        .with_name(TopicName(text("t")))
        .with_partitions(vec![OffsetDeleteRequestPartition::default()]);
    let request = OffsetDeleteRequest::default().with_group_id(group_id()).with_topics(vec![topic]);
    let code = first.offset_delete(request, &caller()).await.topics[0].partitions[0].error_code;
    assert_eq!(code, ResponseError::GroupSubscribedToTopic.code());

    let second = coordinator(&memory).await;
    tokio::time::sleep(Duration::from_secs(44)).await;
    assert_eq!(delete(&second).await, ResponseError::NonEmptyGroup.code());
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(list(&second).await, ["consumer Empty"]);
    assert_eq!(delete(&second).await, 0);
    for coordinator in [second, coordinator(&memory).await] {
        assert!(list(&coordinator).await.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn group_configs_override_the_broker_configs_within_their_bounds() {
    let memory: Arc<Memory> = Arc::default();
    let configs =
        [("consumer.heartbeat.interval.ms", "1"), ("consumer.session.timeout.ms", "50000")];
    memory.group_configs.lock().unwrap().extend(configs);
    let coordinator = coordinator(&memory).await;
    assert_eq!(send(&coordinator, 0).await.heartbeat_interval_ms, 5_000);
    tokio::time::sleep(Duration::from_secs(49)).await;
    assert_eq!(list(&coordinator).await, ["consumer Stable"]);
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(send(&coordinator, 1).await.error_code, ResponseError::UnknownMemberId.code());
}

#[tokio::test(start_paused = true)]
async fn offsets_expire_only_once_the_group_is_empty() {
    let coordinator = coordinator(&Arc::default()).await;
    send(&coordinator, 0).await;
    assert_eq!(commit_as(&coordinator, "m", 2, 9).await, 0);
    let (now, retention) = (Instant::now(), Duration::ZERO);
    let when = expiry::ExpiryClock { now, now_ms: i64::MAX, retention };
    assert!(expiry::expired(&coordinator.lock()[&0], when).is_empty());
    send(&coordinator, -1).await;
    assert_eq!(expiry::expired(&coordinator.lock()[&0], when).len(), 2);
}

#[tokio::test(start_paused = true)]
async fn invalid_heartbeats_are_rejected_with_a_reason_and_create_no_group() {
    let coordinator = coordinator(&Arc::default()).await;
    let (join, invalid) = (|| heartbeat(0), ResponseError::InvalidRequest);
    for (request, error) in [
        (join().with_member_id(text("")), invalid),
        (join().with_group_id(GroupId(text(""))), invalid),
        (join().with_subscribed_topic_names(None), invalid),
        (join().with_topic_partitions(None), invalid),
        (join().with_rebalance_timeout_ms(-1), invalid),
        (heartbeat(-2), invalid),
        (heartbeat(1), ResponseError::GroupIdNotFound),
        (join().with_server_assignor(Some(text("sticky"))), ResponseError::UnsupportedAssignor),
        (
            join().with_subscribed_topic_regex(Some(text("["))),
            ResponseError::InvalidRegularExpression,
        ),
    ] {
        let response = coordinator.consumer_group_heartbeat(request, &version(1)).await;
        assert_eq!((response.error_code, response.error_message.is_some()), (error.code(), true));
    }
    assert!(list(&coordinator).await.is_empty());
    let anonymous = join().with_member_id(text(""));
    let response = coordinator.consumer_group_heartbeat(anonymous, &version(0)).await;
    assert!(!response.member_id.unwrap().is_empty(), "version 0 assigns the member ID");
}

#[tokio::test(start_paused = true)]
async fn description_has_the_partitions_in_revocation_and_the_epoch_of_an_empty_group() {
    let coordinator = coordinator(&Arc::default()).await;
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group_id()]);
    let epoch = send(&coordinator, 0).await.member_epoch;
    let unsubscribe = heartbeat(epoch).with_subscribed_topic_names(Some(Vec::new()));
    coordinator.consumer_group_heartbeat(unsubscribe, &version(1)).await;
    let member = &coordinator.consumer_group_describe(&request).await.groups[0].members[0];
    assert_eq!(member.assignment.topic_partitions[0].partitions.len(), 10);
    assert_eq!(member.subscribed_topic_regex, Some(text("")));
    assert_eq!(send(&coordinator, -1).await.heartbeat_interval_ms, 0);
    let group = &coordinator.consumer_group_describe(&request).await.groups[0];
    assert_eq!((group.group_epoch, group.assignment_epoch), (4, 4));
}

#[tokio::test(start_paused = true)]
async fn classic_group_reports_its_protocol_only_while_it_is_stable() {
    let coordinator = coordinator(&Arc::default()).await;
    for (api_version, name) in [(6, Some(text(""))), (7, None)] {
        let request = join_request("unknown", None);
        assert_eq!(
            coordinator.join_group(request, &version(api_version)).await.protocol_name,
            name
        );
    }
    let protocol = async || {
        let request = DescribeGroupsRequest::default().with_groups(vec![group_id()]);
        coordinator.describe_groups(request, &caller()).await.groups.remove(0).protocol_data
    };
    let joined = join(&coordinator, "").await;
    assert_eq!(protocol().await.as_str(), "");
    sync(&coordinator, &joined, &[]).await.unwrap();
    assert_eq!(protocol().await.as_str(), "range");
}
