//! Checks that a heartbeating member may rejoin late, and that silent members expire.

use std::time::{Duration, Instant};

use history::conformance::Disturbance;
use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::JoinGroupResponse;
use tokio::time::sleep;

use super::attempt::Attempt;
use super::groups::{ask_to_join, assignment, heartbeat, join_within, place, state, wish_to_join};
use super::membership::{Group, Membership, Who, find};
use super::observation::{Abort, require_success};

/// Session timeout. May be below the broker's `group.min.session.timeout.ms`.
const SESSION_MS: i32 = 1_000;
/// Rejoin delay of the slow member: above its session timeout and below its rebalance timeout.
const JOINS_AFTER: Duration = Duration::from_millis(1_400);
/// Rebalance timeout of the other member. The coordinator must use the maximum over all members.
const SHORTER_MS: i32 = 700;
/// A longer gap between a member's requests may let its session expire.
const MAX_GAP: Duration = Duration::from_millis(900);
const BETWEEN_HEARTBEATS: Duration = Duration::from_millis(100);

pub(super) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    let group = find(attempt).await?;
    let check = "join-short-session";
    let joined_at = Instant::now();
    let nobody = Who::default();
    let response =
        join_within(attempt, check, &group, &nobody, (SESSION_MS, &[("x", "first")])).await?;
    if Error::try_from_code(response.error_code) == Some(Error::InvalidSessionTimeout) {
        return Err(Abort::skipped(check, "group.min.session.timeout.ms is above 1000"));
    }
    attempt.code(check, &group.at, None, response.error_code)?;
    let first = place(&response, None);
    let synced_at = Instant::now();
    let synced =
        assignment(attempt, "sync-single-member", &group, (&first, "x"), ("a", true)).await;
    detect_stall(attempt, joined_at);
    synced?;

    let check = "late-rejoin";
    let hasty = wish_to_join(&group, &nobody, (SESSION_MS, &[("x", "second")]))
        .with_rebalance_timeout_ms(SHORTER_MS);
    let (late, other) = tokio::try_join!(
        rejoin_late(attempt, check, &group, &first, synced_at),
        ask_to_join(attempt, check, &group, hasty)
    )?;
    attempt.code(check, &group.at, None, late.error_code)?;
    attempt.code(check, &group.at, None, other.error_code)?;
    attempt.compare(check, &group.at, &late.generation_id, &other.generation_id);
    attempt.compare(check, &group.at, &first.who.member, &late.member_id);

    // Both members now stop sending heartbeats.
    let check = "session-expiry";
    // The coordinator may delete an empty group without offsets at any time.
    let is_empty = async |attempt: &Attempt| {
        Ok(matches!(&*state(attempt, check, &group).await?, "Empty" | "Dead"))
    };
    attempt.await_state(check, &group.at, &true, is_empty).await
}

/// Sends heartbeats during a rebalance for longer than the session timeout, then rejoins.
async fn rejoin_late(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    member: &Membership,
    mut last_sent: Instant,
) -> Result<JoinGroupResponse, Abort> {
    let started = Instant::now();
    while started.elapsed() < JOINS_AFTER {
        let sent = Instant::now();
        let code = heartbeat(attempt, check, group, member).await?;
        detect_stall(attempt, last_sent);
        last_sent = sent;
        if code != Error::RebalanceInProgress.code() {
            require_success(check, &group.at, code)?;
            // The other member's JoinGroup has not arrived yet.
            detect_stall(attempt, started);
        }
        sleep(BETWEEN_HEARTBEATS).await;
    }
    let response =
        join_within(attempt, check, group, &member.who, (SESSION_MS, &[("x", "first")])).await?;
    detect_stall(attempt, last_sent);
    Ok(response)
}

/// Uses the wall clock, as the coordinator's session timer does.
fn detect_stall(attempt: &Attempt, since: Instant) {
    if since.elapsed() >= MAX_GAP {
        attempt.disturb(Disturbance::Stall);
    }
}
