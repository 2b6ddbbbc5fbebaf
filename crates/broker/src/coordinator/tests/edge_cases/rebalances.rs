//! Rebalance timeouts and notifications.

use super::*;

/// The rebalance timeouts are 20 s and 5 s. After 6 s the first member has not rejoined.
#[test]
fn rebalance_uses_longest_member_timeout() {
    let (mut group, now) = (Group::default(), Instant::now());
    joins(&mut group, "first", now);
    let second = NewMember { rebalance_timeout: Duration::from_secs(5), ..new_member("second") };
    group.join(second, "consumer", oneshot::channel().0, Duration::ZERO, now);
    group.tick(now + Duration::from_secs(6));
    assert!(group.members.contains_key("first"));
}

/// A new member is assigned an ID and rejoins with it (KIP-394).
#[test]
fn pending_member_id_stops_delaying_rebalance_once_member_joins() {
    let (mut group, now) = (Group::default(), Instant::now());
    group.given_ids.insert("first".to_owned(), now + Duration::from_secs(10));
    joins(&mut group, "first", now);
    assert_eq!(group.generation, 1);
}

/// A member left waiting for its `SyncGroup` response would not rejoin, which stalls the rebalance.
#[test]
fn new_rebalance_fails_pending_sync_group() {
    let (mut group, now) = (Group::default(), Instant::now());
    joins(&mut group, "first", now);
    let (response, mut share) = oneshot::channel();
    group.wait_for_assignment("first", response);
    joins(&mut group, "second", now);
    assert_eq!(share.try_recv().ok(), Some(Err(ResponseError::RebalanceInProgress)));
}

/// A member that is not notified of the rebalance would be removed before it rejoins.
#[tokio::test(start_paused = true)]
async fn heartbeat_reports_rebalance_in_progress() {
    let coordinator = coordinator(&Arc::default()).await;
    let joined = begins_a_rebalance(&coordinator).await;
    assert_eq!(beat(&coordinator, &joined).await, ResponseError::RebalanceInProgress.code());
}
