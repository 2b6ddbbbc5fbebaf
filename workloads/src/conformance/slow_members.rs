//! Checks that a heartbeating member may rejoin late, and that silent members expire.

use std::time::{Duration, Instant};

use history::conformance::Disturbance;
use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::JoinGroupResponse;
use tokio::time::sleep;
use wire::requests::Member;

use super::attempt::Attempt;
use super::coordinator::{Group, find};
use super::groups::{
    assignment, heartbeat, join_request, join_with_session_timeout, joined_member, send_join, state,
};
use super::observation::{Abort, require_success};

/// Session timeout. May be below the broker's `group.min.session.timeout.ms`.
const SESSION_MS: i32 = 1_000;
/// Rejoin delay of the slow member: above its session timeout and below its rebalance timeout.
const REJOIN_DELAY: Duration = Duration::from_millis(1_400);
/// Rebalance timeout of the other member. The coordinator must use the maximum over all members.
const SHORT_REBALANCE_TIMEOUT_MS: i32 = 700;
/// Maximum time between a member's requests. A longer gap may let its session expire.
const MAX_GAP: Duration = Duration::from_millis(900);
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let group = find(attempt).await?;
    let check = "join-short-session";
    let joined_at = Instant::now();
    let new_member = Member::unjoined();
    let response = join_with_session_timeout(
        attempt,
        check,
        &group,
        &new_member,
        SESSION_MS,
        &[("x", "first")],
    )
    .await?;
    if Error::try_from_code(response.error_code) == Some(Error::InvalidSessionTimeout) {
        return Err(Abort::skipped(check, "group.min.session.timeout.ms is above 1000"));
    }
    attempt.code(check, &group.coordinator, None, response.error_code)?;
    let first = joined_member(&response, None);
    let synced_at = Instant::now();
    let synced = assignment(attempt, "sync-single-member", &group, &first, "x", "a", true).await;
    detect_stall(attempt, joined_at);
    synced?;

    let check = "late-rejoin";
    let short_timeout_join = join_request(&group, &new_member, SESSION_MS, &[("x", "second")])
        .with_rebalance_timeout_ms(SHORT_REBALANCE_TIMEOUT_MS);
    let (late, other) = tokio::try_join!(
        rejoin_late(attempt, check, &group, &first, synced_at),
        send_join(attempt, check, &group, short_timeout_join)
    )?;
    attempt.code(check, &group.coordinator, None, late.error_code)?;
    attempt.code(check, &group.coordinator, None, other.error_code)?;
    attempt.compare(check, &group.coordinator, &late.generation_id, &other.generation_id);
    attempt.compare(check, &group.coordinator, &first.id, &late.member_id);

    // Both members now stop sending heartbeats.
    let check = "session-expiry";
    // The coordinator may delete an empty group without offsets at any time.
    let is_empty = async |attempt: &Attempt| {
        Ok(matches!(&*state(attempt, check, &group).await?, "Empty" | "Dead"))
    };
    attempt.await_state(check, &group.coordinator, &true, is_empty).await
}

/// Sends heartbeats during a rebalance for longer than the session timeout, then rejoins.
async fn rejoin_late(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    member: &Member,
    mut last_sent: Instant,
) -> Result<JoinGroupResponse, Abort> {
    let started = Instant::now();
    while started.elapsed() < REJOIN_DELAY {
        let sent = Instant::now();
        let code = heartbeat(attempt, check, group, member).await?;
        detect_stall(attempt, last_sent);
        last_sent = sent;
        if code != Error::RebalanceInProgress.code() {
            require_success(check, &group.coordinator, code)?;
            // The other member's JoinGroup has not arrived yet.
            detect_stall(attempt, started);
        }
        sleep(HEARTBEAT_INTERVAL).await;
    }
    let response =
        join_with_session_timeout(attempt, check, group, member, SESSION_MS, &[("x", "first")])
            .await?;
    detect_stall(attempt, last_sent);
    Ok(response)
}

/// Marks the attempt as disturbed if `MAX_GAP` has elapsed. Uses the wall clock, as the
/// coordinator's session timer does.
fn detect_stall(attempt: &Attempt, since: Instant) {
    if since.elapsed() >= MAX_GAP {
        attempt.disturb(Disturbance::Stall);
    }
}
