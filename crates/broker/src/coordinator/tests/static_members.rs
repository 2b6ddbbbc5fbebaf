//! Static membership (KIP-345) and empty groups.

use std::time::Duration;

use super::super::subscription::tests::reads;
use super::*;

/// Joins the group as a static member.
pub(super) async fn join_as(
    coordinator: &Arc<Coordinator>,
    member: &str,
    instance: &str,
    version: i16,
) -> JoinGroupResponse {
    let mut request = join_request(member, Some(instance));
    request.protocols[0].metadata = reads(&["t"]);
    // Consumers offer several protocols, but only the selected one is stored.
    request.protocols.push(
        JoinGroupRequestProtocol::default()
            .with_name(text("roundrobin"))
            .with_metadata(reads(&["t"])),
    );
    coordinator.join_group(request, &Caller { api_version: version, ..caller() }).await
}

/// Creates a stable group of `i1`, the leader, and `i2`.
pub(super) async fn pair(coordinator: &Arc<Coordinator>) -> [JoinGroupResponse; 2] {
    let first = join_as(coordinator, "", "i1", 5).await;
    let id = first.member_id.to_string();
    sync(coordinator, &first, &[(&id, b"all")]).await.unwrap();
    let other = Arc::clone(coordinator);
    let joining = tokio::spawn(async move { join_as(&other, "", "i2", 5).await });
    while beat(coordinator, &first).await == 0 {
        tokio::task::yield_now().await;
    }
    let first = join_as(coordinator, &id, "i1", 5).await;
    let second = joining.await.unwrap();
    let other = (Arc::clone(coordinator), second.clone());
    let syncing = tokio::spawn(async move { sync(&other.0, &other.1, &[]).await });
    let given = [(id.as_str(), &b"a"[..]), (second.member_id.as_str(), b"b")];
    assert_eq!(sync(coordinator, &first, &given).await.unwrap(), &b"a"[..]);
    assert_eq!(syncing.await.unwrap().unwrap(), &b"b"[..]);
    [first, second]
}

/// Regression: the new coordinator knew only the old member ID and fenced the rejoined member.
#[tokio::test(start_paused = true)]
async fn rejoined_static_member_is_not_fenced_after_failover() {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    let [first, second] = pair(&coordinator).await;
    for (instance, before, given) in [("i1", &first, &b"a"[..]), ("i2", &second, b"b")] {
        let back = join_as(&coordinator, "", instance, 5).await;
        assert_eq!((back.error_code, back.generation_id), (0, before.generation_id), "{instance}");
        assert_ne!(back.member_id, before.member_id);
        assert_ne!(
            back.leader, back.member_id,
            "as leader, the member would recompute the assignment"
        );
        assert_eq!(sync(&coordinator, &back, &[]).await.unwrap(), given);
        take_over(&coordinator, memory.elect(memory.end())).await;
        assert_eq!(beat(&coordinator, &back).await, 0);
        assert_eq!(sync(&coordinator, &back, &[]).await.unwrap(), given);
    }
    let leads = join_as(&coordinator, "", "i1", 9).await;
    assert!(leads.skip_assignment && leads.leader == leads.member_id && leads.members.len() == 2);
}

/// Regression: the leader's assignment used the old member ID, so the member got no partitions.
#[tokio::test(start_paused = true)]
async fn static_member_rejoining_during_rebalance_gets_assignment() {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    let [first, second] = pair(&coordinator).await;
    let id = first.member_id.to_string();
    // The leader rejoins to trigger a rebalance. The second member rejoins too, then restarts
    // before the assignment is sent.
    let other = (Arc::clone(&coordinator), second.member_id.to_string());
    let rejoins = tokio::spawn(async move { join_as(&other.0, &other.1, "i2", 5).await });
    let joined = join_as(&coordinator, &id, "i1", 5).await;
    assert_eq!(rejoins.await.unwrap().generation_id, joined.generation_id);
    let other = Arc::clone(&coordinator);
    let back = tokio::spawn(async move { join_as(&other, "", "i2", 5).await });
    tokio::task::yield_now().await;
    let late = sync(&coordinator, &joined, &[(&id, b"a"), (&second.member_id, b"b")]).await;
    assert_eq!(late, Err(ResponseError::RebalanceInProgress.code()));
    let joined = join_as(&coordinator, &id, "i1", 5).await;
    let back = back.await.unwrap();
    assert_eq!(back.generation_id, joined.generation_id);
    let given = [(id.as_str(), &b"a"[..]), (back.member_id.as_str(), b"b")];
    sync(&coordinator, &joined, &given).await.unwrap();
    assert_eq!(sync(&coordinator, &back, &[]).await.unwrap(), &b"b"[..]);
}

/// Regression: group deletion and offset resets were blocked for a session timeout.
#[tokio::test(start_paused = true)]
async fn emptied_group_stays_empty_after_failover() {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    let joined = join(&coordinator, "").await;
    let member = joined.member_id.to_string();
    sync(&coordinator, &joined, &[(&member, b"all")]).await.unwrap();
    assert_eq!(commit(&coordinator, 1, &member, 7).await, 0);
    // The first append fails.
    memory.refuses.store(true, Ordering::Relaxed);
    assert_eq!(leave(&coordinator, &joined).await, 0);
    memory.refuses.store(false, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_secs(2)).await;
    take_over(&coordinator, memory.elect(memory.end())).await;
    assert_eq!(commit(&coordinator, -1, "", 3).await, 0);
    assert_eq!(delete(&coordinator).await, 0);
    tokio::time::sleep(Duration::from_secs(2)).await;
    take_over(&coordinator, memory.elect(memory.end())).await;
    assert!(
        coordinator.lock().values().all(|shard| shard.groups.is_empty()),
        "the group reappeared"
    );
}

/// Regression: starting ten consumers together caused ten rebalances.
#[tokio::test(start_paused = true)]
async fn the_first_rebalance_waits_for_late_members() {
    let memory: Arc<Memory> = Arc::default();
    let delay = Duration::from_secs(3);
    let settings = GroupSettings { initial_rebalance_delay: delay, ..settings() };
    let coordinator = Coordinator::new(settings, Arc::clone(&memory) as Arc<dyn OffsetsTopic>);
    take_over(&coordinator, memory.elect(memory.end())).await;
    let mut joining = Vec::new();
    for _ in 0..3 {
        let coordinator = Arc::clone(&coordinator);
        joining.push(tokio::spawn(async move { join(&coordinator, "").await }));
        tokio::time::sleep(delay * 2 / 3).await;
    }
    for joined in joining {
        assert_eq!(joined.await.unwrap().generation_id, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn offsets_of_unsubscribed_topics_can_be_deleted() {
    use kafka_protocol::messages::OffsetDeleteRequest;
    use kafka_protocol::messages::offset_delete_request::{
        OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
    };
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    let joined = join_as(&coordinator, "", "i1", 5).await;
    let member = joined.member_id.to_string();
    sync(&coordinator, &joined, &[(&member, b"all")]).await.unwrap();
    let topic = |name: &str| {
        let partition = OffsetDeleteRequestPartition::default().with_partition_index(0);
        OffsetDeleteRequestTopic::default()
            .with_name(TopicName(text(name)))
            .with_partitions(vec![partition])
    };
    let request = OffsetDeleteRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_topics(vec![topic("t"), topic("old"), topic("deleted")]);
    let result = coordinator.offset_delete(request, &caller()).await;
    assert_eq!(result.error_code, 0);
    let codes: Vec<i16> = result.topics.iter().map(|it| it.partitions[0].error_code).collect();
    let unknown = ResponseError::UnknownTopicOrPartition.code();
    assert_eq!(codes, [ResponseError::GroupSubscribedToTopic.code(), 0, unknown]);
}

#[tokio::test(start_paused = true)]
async fn newer_api_versions_report_unknown_group() {
    let coordinator = coordinator(&Arc::default()).await;
    let partition = OffsetCommitRequestPartition::default();
    let topic = OffsetCommitRequestTopic::default()
        .with_name(TopicName(text("t")))
        .with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text("no such group")))
        .with_generation_id_or_member_epoch(1)
        .with_topics(vec![topic]);
    let mut codes = Vec::new();
    for api_version in [8, 9] {
        let caller = Caller { api_version, ..caller() };
        let response = coordinator.offset_commit(request.clone(), &caller).await;
        codes.push(response.topics[0].partitions[0].error_code);
    }
    let requested = [ResponseError::IllegalGeneration, ResponseError::GroupIdNotFound];
    assert_eq!(codes, requested.map(|error| error.code()));
}
