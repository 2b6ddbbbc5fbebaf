//! Steered episodes about followers that leave and join the ISR.

use std::time::Duration;

use cluster::relay::{ErrorCode, Message};
use history::lane::CriticalMoment::{Away, Elected, Returned, Tail};
use history::risky_state::RiskyState as S;

use super::super::faults::{Nodes as _, isr_requests, isr_responses, on, requests, responses};
use super::{
    ALWAYS, F, L, MAX_AWAITED_LAG_MS, REACTION_MS, RETRY_MS, Recipe, Steered, WRITES_MS,
    replication,
};
use crate::nodes::selector::Selector::Controllers;
use crate::program::condition::Condition::{
    Alive, CatchesUp, Intercepted, IsrHas, IsrLacks, LeaderIs,
};
use crate::program::constructors::NodeFault::{Kill, Stop};
use crate::program::step::Action;

/// Time allowed for a fast node to commit records that wait for no timeout.
const FAST_COMMIT_MS: u64 = 1_500;
/// Time allowed for any other expected change, beyond the timeouts that it waits for.
const EXPECTATION_MS: u64 = 6_000;
/// Prolongs a controlled shutdown, but is too short to time out a heartbeat.
const HEARTBEAT_DELAY: Duration = Duration::from_millis(250);

pub(super) const RECIPES: &[Recipe] = &[
    Recipe {
        name: "lagging follower is elected",
        aims: &[S::LaggingFollower, S::ElectedAfterJoining, S::SimultaneousFailures],
        applies: |config, _| config.lag_ms <= MAX_AWAITED_LAG_MS,
        build: lagging_follower_is_elected,
    },
    Recipe {
        name: "fenced follower returns",
        aims: &[S::FencedFollower, S::IsrChangeRejected, S::ControlledShutdown],
        applies: ALWAYS,
        build: fenced_follower_returns,
    },
    Recipe {
        name: "follower stalls while joining",
        aims: &[S::IsrChangePending, S::IsrChangeLate, S::EmptyEpoch],
        applies: ALWAYS,
        build: follower_stalls_while_joining,
    },
    Recipe {
        name: "follower restarts while joining",
        aims: &[S::IsrChangeLate, S::ElectedAfterRestart],
        applies: ALWAYS,
        build: follower_restarts_while_joining,
    },
];

/// The episodes that would give the lanes of a round no new state.
pub(super) const RECIPES_OF_CYCLES: &[Recipe] = &[Recipe {
    name: "leader misses an expansion",
    aims: &[S::IsrChangePending, S::IsrChangeLate, S::IsrChangeRejected],
    applies: ALWAYS,
    build: leader_misses_expansion,
}];

/// `F` keeps fetching without progress. It must leave the ISR (R6, R13) and stay out (R1, R5). Over a
/// slow link, it must then catch up (R20) and join (R8, R17). All other replicas fail at once, and it
/// must be elected even where it is last in the order (R27).
fn lagging_follower_is_elected(it: &mut Steered<'_>) {
    let shrink_ms = 2 * it.config.lag_ms;
    let unanswered = it.inject(&replication("L", "F").drop());
    it.signal(Tail(L));
    it.write_busy(WRITES_MS);
    it.try_await(it.of(IsrLacks, "F"), shrink_ms);
    it.dwell(Away(F));
    it.sleep_ms(RETRY_MS);
    it.probe();
    it.push(Action::Writes(false));
    it.then_expect_commit_without_f(shrink_ms + REACTION_MS);
    it.push(Action::Writes(true));
    let delay = it.state.steering.tolerable_delay;
    let slow = delay.map(|delay| (it.inject(&replication("L", "F").delay(delay)), delay));
    it.heal(&unanswered);
    it.announce(Returned(F));
    for _ in 0..2 {
        it.sleep_ms(WRITES_MS);
        it.probe();
    }
    if let Some((slow, delay)) = slow {
        // The delay may leave it less bandwidth than the load needs. It has enough if it works off its
        // backlog, until the leader's newest records are only the response in flight and one more away.
        let catches_up = it.of(CatchesUp, "F");
        it.try_await(catches_up.clone(), REACTION_MS);
        it.then_await(catches_up.clone(), REACTION_MS);
        it.then_attempt(Action::Await(catches_up, 2 * delay));
        it.then_await(Alive("F".selectors()), REACTION_MS);
        it.then_expect(it.of(IsrHas, "F"), it.config.lag_ms + EXPECTATION_MS);
        it.heal(&slow);
    }
    it.pause_transactions();
    let last = it.state.focus.mirror.as_ref().unwrap_or(&it.state.focus.partition).clone();
    let is_in_sync = IsrHas(last.clone(), "F".selectors());
    it.try_await(is_in_sync.clone(), REACTION_MS);
    it.push(Action::Writes(false));
    it.take_down(("L", "G"));
    it.then_await(is_in_sync, RETRY_MS);
    it.then_expect(LeaderIs(last, "F".selectors()), EXPECTATION_MS);
    it.announce(Elected);
}

/// `F` is fenced while it is caught up, and then stalls. `L` must not wait for it (R2, R17), nor
/// lower its high watermark once `F` is unfenced (R18). The ISR expansion is lost and then rejected,
/// and must still succeed (R15, R16). `L` then hands over to `F` in a controlled shutdown (R28).
fn fenced_follower_returns(it: &mut Steered<'_>) {
    let fenced = it.fence("F");
    it.then_await(it.of(IsrLacks, "F"), REACTION_MS);
    let stall = it.then_inject(&replication("L", "F").hold());
    it.then_sleep_ms(WRITES_MS);
    let is_fast = it.state.steering.has_fast_nodes && it.state.steering.tolerable_delay.is_some();
    it.then_expect_commit_without_f(if is_fast { FAST_COMMIT_MS } else { EXPECTATION_MS });
    it.probe();
    it.dwell(Away(F));
    let lost = it.inject(&isr_requests().drop());
    it.bring_back(&fenced, "F");
    it.probe();
    it.heal(&stall);
    it.until_intercepted(&lost);
    it.announce(Returned(F));
    it.sleep_ms(WRITES_MS);
    let rejected = it.inject(&isr_requests().reject(ErrorCode::INELIGIBLE_REPLICA));
    it.heal(&lost);
    it.until_intercepted(&rejected);
    // The shutdown changes the partitions, which would free a leader that is stuck.
    it.recover();
    it.inject(&responses(Message::BROKER_HEARTBEAT, Controllers, "L").delay(HEARTBEAT_DELAY));
    it.signal(Away(L));
    it.inject(&on(Stop, "L"));
    it.announce(Elected);
}

/// `F` stalls while its ISR expansions are pending. `L` must keep waiting for it (R9), because it is
/// elected once the request arrives. The request of `G` arrives after that, and is stale (R35).
/// Where `G` is elected, `F` misses that and the return to `L`, and must resume fetching (R31, R32).
fn follower_stalls_while_joining(it: &mut Steered<'_>) {
    let fenced = it.fence("F");
    it.dwell(Away(F));
    let pending = it.inject(&isr_requests().hold());
    let late = it.inject(&requests(Message::ALTER_PARTITION, "G", Controllers).hold());
    it.bring_back(&fenced, "F");
    it.until_intercepted(&pending);
    let stall = it.inject(&replication("L", "F").hold());
    it.signal(Tail(L));
    it.outlast_lag();
    it.heal(&pending);
    it.probe();
    // The next request would remove the follower again.
    it.inject(&isr_requests().hold());
    it.probe();
    it.hold_metadata("F");
    // A restart would give the controller another reason to reject the late request.
    let deposed = it.fence("L");
    it.announce(Elected);
    it.bring_back(&deposed, "L");
    it.heal(&late);
    it.heal(&stall);
    let Some(mirror) = it.state.focus.mirror.clone() else { return };
    it.try_await(IsrHas(mirror.clone(), "L".selectors()), REACTION_MS);
    it.then_attempt(Action::Elect(mirror));
    it.then_sleep_ms(RETRY_MS);
}

/// `F` crashes during its ISR expansions. `L` gets its response after `F` has left again (R12). The
/// request of `G` arrives after the restart, with an old broker epoch (R3, R36). The next episode
/// begins with the election of `F`.
fn follower_restarts_while_joining(it: &mut Steered<'_>) {
    let fenced = it.fence("F");
    it.dwell(Away(F));
    // Unlike its first request, the in-repo broker's retry has all of the leader's partitions.
    let lost = it.inject(&isr_requests().drop());
    let response = it.inject(&isr_responses().hold());
    let request = it.inject(&requests(Message::ALTER_PARTITION, "G", Controllers).hold());
    it.bring_back(&fenced, "F");
    it.until_intercepted(&lost);
    it.heal(&lost);
    it.until_intercepted(&response);
    let killed = it.fence_by(&on(Kill, "F"), "F");
    it.until(IsrLacks, "F");
    it.inject(&replication("L", "F").hold());
    it.announce(Tail(L));
    it.sleep_ms(WRITES_MS);
    it.heal(&response);
    it.probe();
    it.probe();
    it.bring_back(&killed, "F");
    it.probe();
    it.heal(&request);
    it.announce(Returned(F));
}

/// The controller adds `F` to the ISRs of `L`, which gets neither the response nor the metadata. Its
/// retry is rejected as stale, and it must keep waiting for the stalled `F` (R9, R14, R16). The request
/// of `G` arrives only when `F` is fenced again (R36).
fn leader_misses_expansion(it: &mut Steered<'_>) {
    let fenced = it.fence("F");
    // Unlike its first request, the in-repo broker's retry has all of the leader's partitions.
    let lost = it.inject(&isr_requests().drop());
    let unanswered = it.inject(&isr_responses().drop());
    let late = it.inject(&requests(Message::ALTER_PARTITION, "G", Controllers).hold());
    it.bring_back(&fenced, "F");
    it.until_intercepted(&lost);
    let metadata = it.hold_metadata("L");
    it.inject(&replication("L", "F").hold());
    it.heal(&lost);
    it.until_intercepted(&unanswered);
    // Kafka retries the same request, which has one partition. The next one has the others.
    let next = it.inject(&isr_responses().drop_after(1));
    it.heal(&unanswered);
    it.try_await(Intercepted(next.label.clone()), 3 * RETRY_MS);
    it.heal(&next);
    it.outlast_lag();
    it.probe();
    for fault in &metadata {
        it.heal(fault);
    }
    it.fence("F");
    it.heal(&late);
    it.probe();
}
