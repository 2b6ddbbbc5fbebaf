//! Visibility of committed offsets, and their recovery after failover.

use super::*;

async fn committed_after_a_deletion_and_a_failover() -> Option<i64> {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    assert_eq!(commit(&coordinator, -1, "", 5).await, 0);
    assert_eq!(delete(&coordinator).await, 0);
    take_over(&coordinator, memory.elect(memory.end())).await;
    fetch(&coordinator).await
}

#[tokio::test(start_paused = true)]
async fn deleted_offsets_stay_deleted_after_failover() {
    assert_eq!(committed_after_a_deletion_and_a_failover().await, None);
}

/// Deletes a commit-only group after a failover and returns the error code.
async fn is_deleted_after_a_failover() -> i16 {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    assert_eq!(commit(&coordinator, -1, "", 5).await, 0);
    take_over(&coordinator, memory.elect(memory.end())).await;
    delete(&coordinator).await
}

#[tokio::test(start_paused = true)]
async fn commit_only_group_can_be_deleted_after_failover() {
    assert_eq!(is_deleted_after_a_failover().await, 0);
}

async fn fetch_during_replication() -> Option<i64> {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    memory.is_slow.store(true, Ordering::Relaxed);
    let commits = Arc::clone(&coordinator);
    tokio::spawn(async move { commit(&commits, -1, "", 5).await });
    while memory.end() == Offset(0) {
        tokio::task::yield_now().await;
    }
    fetch(&coordinator).await
}

/// An unreplicated offset could be lost on failover, which would appear to rewind the group.
#[tokio::test(start_paused = true)]
async fn offset_is_not_visible_until_replicated() {
    assert_eq!(fetch_during_replication().await, None);
}

/// Commits to partition 0, an unknown partition and partition 1. Returns the stored offsets.
async fn committed_around_an_unknown_partition() -> [Option<i64>; 2] {
    let coordinator = coordinator(&Arc::default()).await;
    let result = commit_at_once(&coordinator, &[0, 99, 1], -1, "", 7).await;
    assert_eq!(result, [0, ResponseError::UnknownTopicOrPartition.code(), 0]);
    fetch_both(&coordinator).await
}

#[tokio::test(start_paused = true)]
async fn rejected_partition_does_not_affect_other_commits() {
    assert_eq!(committed_around_an_unknown_partition().await, [Some(7), Some(7)]);
}

async fn committed_twice_before_a_failover() -> Option<i64> {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    assert_eq!(commit(&coordinator, -1, "", 5).await, 0);
    assert_eq!(commit(&coordinator, -1, "", 9).await, 0);
    take_over(&coordinator, memory.elect(memory.end())).await;
    fetch(&coordinator).await
}

#[tokio::test(start_paused = true)]
async fn latest_commit_survives_failover() {
    assert_eq!(committed_twice_before_a_failover().await, Some(9));
}
