//! Edge cases of group membership and offset commits.

mod offsets;
mod rebalances;

use kafka_protocol::messages::OffsetDeleteRequest;
use kafka_protocol::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use tokio::sync::oneshot;

use super::static_members::{join_as, pair};
use super::*;
use crate::coordinator::group::{Group, NewMember};

const UNKNOWN: i16 = ResponseError::UnknownMemberId.code();

async fn commit_after_session_timeout() -> (i16, Option<i64>) {
    let coordinator = coordinator(&Arc::default()).await;
    let joined = join(&coordinator, "").await;
    let old = joined.member_id.to_string();
    sync(&coordinator, &joined, &[(&old, b"all")]).await.unwrap();
    tokio::time::sleep(Duration::from_secs(12)).await;
    let joined = join(&coordinator, "").await;
    let new = joined.member_id.to_string();
    sync(&coordinator, &joined, &[(&new, b"all")]).await.unwrap();
    assert_eq!(commit(&coordinator, joined.generation_id, &new, 9).await, 0);
    let late = commit(&coordinator, 1, &old, 4).await;
    (late, fetch(&coordinator).await)
}

#[tokio::test(start_paused = true)]
async fn commit_from_expired_member_is_rejected() {
    assert_eq!(commit_after_session_timeout().await, (UNKNOWN, Some(9)));
}

async fn heartbeat_after_replacement() -> i16 {
    let coordinator = coordinator(&Arc::default()).await;
    let joined = coordinator.join_group(join_request("", Some("i")), &caller()).await;
    sync(&coordinator, &joined, &[(&joined.member_id, b"all")]).await.unwrap();
    let back = coordinator.join_group(join_request("", Some("i")), &caller()).await;
    assert_eq!(back.error_code, 0);
    let request = HeartbeatRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id)
        .with_group_instance_id(Some(text("i")));
    coordinator.heartbeat(request, &caller()).await.error_code
}

#[tokio::test(start_paused = true)]
async fn replaced_static_member_is_fenced() {
    assert_eq!(heartbeat_after_replacement().await, ResponseError::FencedInstanceId.code());
}

async fn fetches_while_loading() -> (i16, Option<i64>) {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    assert_eq!(commit(&coordinator, -1, "", 5).await, 0);
    coordinator.elected(0, memory.elect(memory.end()));
    let topic = OffsetFetchRequestTopic::default()
        .with_name(TopicName(text("t")))
        .with_partition_indexes(vec![3]);
    let request = OffsetFetchRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_topics(Some(vec![topic]));
    let response = coordinator.offset_fetch(request, &caller()).await;
    (response.error_code, response.topics.first().map(|it| it.partitions[0].committed_offset))
}

#[tokio::test(start_paused = true)]
async fn loading_coordinator_returns_load_in_progress() {
    let loads = ResponseError::CoordinatorLoadInProgress.code();
    assert_eq!(fetches_while_loading().await, (loads, Some(-1)));
}

fn new_member(id: &str) -> NewMember {
    NewMember {
        id: id.to_owned(),
        instance_id: None,
        client_id: "c".to_owned(),
        client_host: "/127.0.0.1".to_owned(),
        session_timeout: Duration::from_secs(10),
        rebalance_timeout: Duration::from_secs(20),
        protocols: vec![("range".to_owned(), Bytes::new())],
    }
}

fn joins(group: &mut Group, id: &str, now: Instant) {
    group.join(new_member(id), "consumer", oneshot::channel().0, Duration::ZERO, now);
}

#[tokio::test(start_paused = true)]
async fn remaining_member_becomes_group_leader() {
    let (mut group, now) = (Group::default(), Instant::now());
    joins(&mut group, "first", now);
    joins(&mut group, "second", now);
    group.remove("first", now);
    assert_eq!((group.generation, group.members.len()), (2, 1));
    assert_eq!(group.joined("second").leader, "second");
}

async fn generation_for_another_subscription() -> i32 {
    let coordinator = coordinator(&Arc::default()).await;
    let joined = join(&coordinator, "").await;
    let mut request = join_request(&joined.member_id, None);
    request.protocols[0].metadata = Bytes::from_static(b"another topic");
    coordinator.join_group(request, &caller()).await.generation_id
}

#[tokio::test(start_paused = true)]
async fn subscription_change_triggers_rebalance() {
    assert_eq!(generation_for_another_subscription().await, 2);
}

async fn late_heartbeat_after_failover() -> i16 {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    let joined = join(&coordinator, "").await;
    sync(&coordinator, &joined, &[(&joined.member_id, b"all")]).await.unwrap();
    take_over(&coordinator, memory.elect(memory.end())).await;
    tokio::time::sleep(Duration::from_secs(15)).await;
    beat(&coordinator, &joined).await
}

#[tokio::test(start_paused = true)]
async fn session_timeout_survives_failover() {
    assert_eq!(late_heartbeat_after_failover().await, UNKNOWN);
}

async fn commit_lower_offset() -> Option<i64> {
    let coordinator = coordinator(&Arc::default()).await;
    assert_eq!(commit(&coordinator, -1, "", 9).await, 0);
    assert_eq!(commit(&coordinator, -1, "", 4).await, 0);
    fetch(&coordinator).await
}

#[tokio::test(start_paused = true)]
async fn group_can_commit_lower_offset() {
    assert_eq!(commit_lower_offset().await, Some(4));
}

async fn heartbeat_after_session_timeout() -> i16 {
    let coordinator = coordinator(&Arc::default()).await;
    let joined = coordinator.join_group(join_request("", Some("i")), &caller()).await;
    sync(&coordinator, &joined, &[(&joined.member_id, b"all")]).await.unwrap();
    tokio::time::sleep(Duration::from_secs(12)).await;
    beat(&coordinator, &joined).await
}

/// If a dead static member stayed in the group, its partitions would never be reassigned.
#[tokio::test(start_paused = true)]
async fn static_member_is_removed_after_session_timeout() {
    assert_eq!(heartbeat_after_session_timeout().await, UNKNOWN);
}

/// Returns the `SyncGroup` result of a member whose assignment changes from `b` to `c`.
async fn sync_before_leader() -> Bytes {
    let coordinator = coordinator(&Arc::default()).await;
    let [leader, member] = pair(&coordinator).await;
    let (id, other) = (leader.member_id.to_string(), member.member_id.to_string());
    let again = Arc::clone(&coordinator);
    let rejoins = tokio::spawn(async move { join_as(&again, &other, "i2", 5).await });
    let leader = join_as(&coordinator, &id, "i1", 5).await;
    let member = rejoins.await.unwrap();
    let waits = (Arc::clone(&coordinator), member.clone());
    let asks = tokio::spawn(async move { sync(&waits.0, &waits.1, &[]).await });
    tokio::task::yield_now().await;
    let given = [(id.as_str(), &b"a"[..]), (member.member_id.as_str(), b"c")];
    sync(&coordinator, &leader, &given).await.unwrap();
    asks.await.unwrap().unwrap()
}

#[tokio::test(start_paused = true)]
async fn sync_group_returns_assignment_of_current_generation() {
    assert_eq!(sync_before_leader().await, &b"c"[..]);
}

/// Returns the committed offset after failover to a leader that has the commit above its high
/// watermark.
async fn is_known_to_the_next_leader() -> Option<i64> {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    assert_eq!(commit(&coordinator, -1, "", 5).await, 0);
    memory.is_slow.store(true, Ordering::Relaxed);
    memory.progress.send_modify(|(_, committed)| *committed = Offset(0));
    coordinator.elected(0, memory.elect(memory.end()));
    tokio::time::sleep(Duration::from_secs(1)).await;
    memory.commit_all();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(coordinator.lock().values().all(|shard| shard.loaded));
    fetch(&coordinator).await
}

#[tokio::test(start_paused = true)]
async fn commit_above_new_leader_high_watermark_survives_failover() {
    assert_eq!(is_known_to_the_next_leader().await, Some(5));
}

async fn left_when_the_first_is_deleted() -> [Option<i64>; 2] {
    let coordinator = coordinator(&Arc::default()).await;
    for partition in 0..2 {
        assert_eq!(commit_at(&coordinator, partition, -1, "", 7).await, 0);
    }
    let partition = OffsetDeleteRequestPartition::default().with_partition_index(0);
    let topic = OffsetDeleteRequestTopic::default()
        .with_name(TopicName(text("t")))
        .with_partitions(vec![partition]);
    let request =
        OffsetDeleteRequest::default().with_group_id(GroupId(text("g"))).with_topics(vec![topic]);
    assert_eq!(coordinator.offset_delete(request, &caller()).await.error_code, 0);
    fetch_both(&coordinator).await
}

#[tokio::test(start_paused = true)]
async fn offset_delete_keeps_other_partitions() {
    assert_eq!(left_when_the_first_is_deleted().await, [None, Some(7)]);
}

/// Joins one member, then starts a rebalance with a second.
async fn begins_a_rebalance(coordinator: &Arc<Coordinator>) -> JoinGroupResponse {
    let joined = join(coordinator, "").await;
    sync(coordinator, &joined, &[(&joined.member_id, b"all")]).await.unwrap();
    let other = Arc::clone(coordinator);
    tokio::spawn(async move { join(&other, "").await });
    while coordinator.lock()[&0].groups["g"].members.len() < 2 {
        tokio::task::yield_now().await;
    }
    joined
}

async fn commits_before_it_joins_again() -> i16 {
    let coordinator = coordinator(&Arc::default()).await;
    let joined = begins_a_rebalance(&coordinator).await;
    commit(&coordinator, joined.generation_id, &joined.member_id, 7).await
}

/// If the commit were rejected, the partitions' next owner would consume the records again.
#[tokio::test(start_paused = true)]
async fn member_can_commit_before_rejoining() {
    assert_eq!(commits_before_it_joins_again().await, 0);
}

/// The session timeout is 10 s and the rebalance timeout 20 s.
async fn heartbeat_during_rebalance() -> i16 {
    let coordinator = coordinator(&Arc::default()).await;
    let joined = begins_a_rebalance(&coordinator).await;
    for _ in 0..3 {
        tokio::time::sleep(Duration::from_secs(4)).await;
        beat(&coordinator, &joined).await;
    }
    beat(&coordinator, &joined).await
}

#[tokio::test(start_paused = true)]
async fn heartbeating_member_has_rebalance_timeout_to_rejoin() {
    assert_eq!(heartbeat_during_rebalance().await, ResponseError::RebalanceInProgress.code());
}

async fn is_known_after_failback() -> Option<i64> {
    let memory: Arc<Memory> = Arc::default();
    let first = coordinator(&memory).await;
    assert_eq!(commit(&first, -1, "", 5).await, 0);
    first.resigned(0);
    let second = coordinator(&memory).await;
    assert_eq!(commit(&second, -1, "", 9).await, 0);
    second.resigned(0);
    take_over(&first, memory.elect(memory.end())).await;
    fetch(&first).await
}

#[tokio::test(start_paused = true)]
async fn reelected_coordinator_loads_intervening_commits() {
    assert_eq!(is_known_after_failback().await, Some(9));
}

/// Two of three members prefer a protocol that the third does not support.
#[tokio::test(start_paused = true)]
async fn selected_protocol_is_supported_by_all_members() {
    let (mut group, now) = (Group::default(), Instant::now());
    for (id, known) in
        [("1", &["sticky", "range"][..]), ("2", &["sticky", "range"]), ("3", &["range"])]
    {
        joins(&mut group, id, now);
        let protocols = known.iter().map(|name| ((*name).to_owned(), Bytes::new()));
        group.members.get_mut(id).unwrap().protocols = protocols.collect();
    }
    assert_eq!(group.vote().unwrap(), "range");
}

async fn assignment_after_rejoin() -> Bytes {
    let coordinator = coordinator(&Arc::default()).await;
    pair(&coordinator).await;
    let back = join_as(&coordinator, "", "i2", 5).await;
    sync(&coordinator, &back, &[]).await.unwrap()
}

/// If the member lost its assignment, its partitions would have no consumer until the next
/// rebalance.
#[tokio::test(start_paused = true)]
async fn rejoined_static_member_keeps_assignment() {
    assert_eq!(assignment_after_rejoin().await, &b"b"[..]);
}

async fn committed_after_a_deletion() -> Option<i64> {
    let coordinator = coordinator(&Arc::default()).await;
    assert_eq!(commit(&coordinator, -1, "", 5).await, 0);
    assert_eq!(delete(&coordinator).await, 0);
    fetch(&coordinator).await
}

#[tokio::test(start_paused = true)]
async fn deleted_group_has_no_committed_offsets() {
    assert_eq!(committed_after_a_deletion().await, None);
}

/// Returns the error code of a commit whose coordinator changes while it is being replicated.
async fn commits_while_the_group_moves() -> i16 {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    memory.is_slow.store(true, Ordering::Relaxed);
    let waits = Arc::clone(&coordinator);
    let commits = tokio::spawn(async move { commit(&waits, -1, "", 5).await });
    tokio::time::sleep(Duration::from_millis(10)).await;
    memory.elect(memory.end());
    commits.await.unwrap()
}

/// Without this error, the client would retry the same broker instead of finding the new
/// coordinator.
#[tokio::test(start_paused = true)]
async fn commit_during_failover_returns_not_coordinator() {
    assert_eq!(commits_while_the_group_moves().await, ResponseError::NotCoordinator.code());
}

async fn heartbeat_after_rejoin_and_failover() -> i16 {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    pair(&coordinator).await;
    let rejoined = join_as(&coordinator, "", "i2", 5).await;
    take_over(&coordinator, memory.elect(memory.end())).await;
    beat(&coordinator, &rejoined).await
}

/// The next coordinator reads from the log which member id belongs to an instance id.
#[tokio::test(start_paused = true)]
async fn rejoined_static_member_survives_coordinator_failover() {
    assert_eq!(heartbeat_after_rejoin_and_failover().await, 0);
}

async fn committed_after_its_topic_was_recreated() -> Option<i64> {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    assert_eq!(commit(&coordinator, -1, "", 100).await, 0);
    coordinator.topics_deleted(&memory.recreate());
    fetch(&coordinator).await
}

#[tokio::test(start_paused = true)]
async fn recreated_topic_has_no_committed_offsets() {
    assert_eq!(committed_after_its_topic_was_recreated().await, None);
}

/// Lets a group's only member leave, fails over, then deletes the group and returns the error code.
async fn deletes_a_group_that_was_left() -> i16 {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    let joined = join(&coordinator, "").await;
    sync(&coordinator, &joined, &[(&joined.member_id, b"all")]).await.unwrap();
    assert_eq!(leave(&coordinator, &joined).await, 0);
    take_over(&coordinator, memory.elect(memory.end())).await;
    delete(&coordinator).await
}

#[tokio::test(start_paused = true)]
async fn emptied_group_can_be_deleted_after_failover() {
    assert_eq!(deletes_a_group_that_was_left().await, 0);
}

#[tokio::test(start_paused = true)]
async fn member_id_is_not_reused_after_its_member_leaves() {
    let coordinator = coordinator(&Arc::default()).await;
    let first = join(&coordinator, "").await;
    assert_eq!(leave(&coordinator, &first).await, 0);
    assert_ne!(join(&coordinator, "").await.member_id, first.member_id);
}
