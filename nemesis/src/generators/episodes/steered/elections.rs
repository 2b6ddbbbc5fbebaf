//! Steered episodes about elections, leader epochs and truncation.

use cluster::relay::ErrorCode;
use history::lane::CriticalMoment::{Away, Elected, Returned, Tail};
use history::risky_state::RiskyState as S;

use super::super::faults::{block, isr_requests, on};
use super::{
    ALWAYS, F, Injected, L, MAX_AWAITED_LAG_MS, RESTART_MS, RETRY_MS, Recipe, Steered, WRITES_MS,
    heartbeats, replication,
};
use crate::nodes::partition::PartitionKind::BrokerOnly;
use crate::nodes::selector::Selector;
use crate::program::condition::Condition::{Intercepted, IsrHas, LeaderIsNot};
use crate::program::constructors::NodeFault::{Kill, Pause};

pub(super) const RECIPES: &[Recipe] = &[
    Recipe {
        name: "replicas fail in turn",
        aims: &[
            S::ElectedWithStaleHighWatermark,
            S::BelowMinIsr,
            S::OnlyOutOfSyncAlive,
            S::FollowerCatchingUp,
            S::FencedFollower,
            S::UncommittedTail,
        ],
        applies: ALWAYS,
        build: replicas_fail_in_turn,
    },
    Recipe {
        name: "deposed leader returns",
        aims: &[S::DeposedLeader, S::UncommittedTail, S::DivergentReplica],
        applies: ALWAYS,
        build: deposed_leader_returns,
    },
    Recipe {
        name: "two leaders fail",
        aims: &[S::RepeatedFailover, S::RetryOnNewLeader, S::ControllerFailover],
        applies: ALWAYS,
        build: two_leaders_fail,
    },
];

/// The episodes that differ from the others only by what the lanes do in them.
pub(super) const RECIPES_OF_ROUNDS: &[Recipe] = &[Recipe {
    name: "crashed leader returns",
    aims: &[S::UncommittedTail, S::DivergentReplica, S::ElectedAfterRestart],
    applies: ALWAYS,
    build: crashed_leader_returns,
}];

/// `F` misses committed records, and `G` is elected before it knows that they are committed. Alone,
/// `G` must commit nothing (R19), report no latest offset (R34) and not admit `F` (R4, R5). When it
/// fails too, `F` must not be elected (R29, R30).
fn replicas_fail_in_turn(it: &mut Steered<'_>) {
    it.pause_transactions();
    let fenced = it.fence("F");
    it.dwell(Away(F));
    it.sleep_ms(WRITES_MS);
    let stall = it.inject(&replication("L", "G").hold());
    it.inject(&replication(("L", "G"), "F").drop());
    it.commit_unnoticed(&stall, "G");
    it.inject(&replication("G", "L").hold());
    it.signal(Tail(L));
    it.fence("L");
    it.probe();
    it.announce(Elected);
    it.bring_back(&fenced, "F");
    it.announce(Returned(F));
    it.sleep_ms(RETRY_MS);
    it.probe();
    it.take_down("G");
    it.sleep_ms(WRITES_MS);
    it.probe();
}

/// `L` keeps its clients, but loses its followers and does not learn of its successor. It must commit
/// nothing, although it tries to shrink the ISR (R10, R14, R34). It then returns one Fetch response
/// at a time, so that it is probed before and after it truncates (R7, R23, R25, R33).
fn deposed_leader_returns(it: &mut Steered<'_>) {
    it.settle();
    let metadata = it.hold_metadata("L");
    let partition = it.inject(&block(BrokerOnly, "L", ("F", "G")));
    it.signal(Tail(L));
    it.write(WRITES_MS);
    // Dropping heartbeats would close the connections on which retries are recognized.
    let fenced = it.fence_by(&heartbeats("L").hold(), "L");
    let lag_ms = it.config.lag_ms;
    if lag_ms <= MAX_AWAITED_LAG_MS {
        // The controller would respond the same, but only retries of injected errors are counted.
        let reject = it.then_inject(&isr_requests().reject(ErrorCode::FENCED_LEADER_EPOCH));
        it.then_await(Intercepted(reject.label.clone()), lag_ms + RETRY_MS);
        it.sleep_ms(RETRY_MS);
        it.heal(&reject);
    }
    it.probe();
    it.dwell(Elected);
    it.dwell(Away(L));
    let unanswered = it.inject(&replication("F", "L").drop());
    for fault in metadata.iter().chain([&partition]) {
        it.heal(fault);
    }
    it.bring_back(&fenced, "L");
    truncate_only(it, &unanswered, &["F"]);
}

/// Lets `L` get only the Fetch response of each of `leaders` that makes it truncate.
///
/// A fetcher sends its first request as soon as it has one partition. Only the retry of a request
/// that stays `unanswered` has them all.
fn truncate_only(it: &mut Steered<'_>, unanswered: &Injected, leaders: &[&str]) {
    it.until_intercepted(unanswered);
    it.sleep_ms(RETRY_MS);
    it.probe();
    // A rule counts the messages of all its links together.
    let hold = |leader: &&str| it.inject(&replication(*leader, "L").hold_after(1));
    let truncated: Vec<_> = leaders.iter().map(hold).collect();
    it.heal(unanswered);
    for rule in &truncated {
        it.until_intercepted(rule);
    }
    it.probe();
    it.dwell(Returned(L));
}

/// `L` crashes with a tail, and the others move on for some time. It recovers that tail from its
/// disk, and gets only the Fetch response that makes it truncate (R21 to R23).
fn crashed_leader_returns(it: &mut Steered<'_>) {
    it.settle();
    let stall = it.inject(&replication("L", ("F", "G")).drop());
    it.write(WRITES_MS);
    it.announce(Tail(L));
    it.probe();
    let killed = it.fence_by(&on(Kill, "L"), "L");
    it.heal(&stall);
    it.probe();
    it.dwell(Elected);
    it.dwell(Away(L));
    it.dwell(Away(L));
    let unanswered = it.inject(&replication(("F", "G"), "L").drop());
    it.bring_back(&killed, "L");
    truncate_only(it, &unanswered, &["F", "G"]);
}

/// `F` has committed records above its high watermark, and must keep them under a leader that it
/// cannot fetch from (R24). Only `G` has the last records of `L`. The controller crashes with `L`,
/// and must fence it without having heard from it (R27). `F` writes other records at the same offsets
/// and fails too, so it returns with an epoch that `G` never had (R21 to R23).
fn two_leaders_fail(it: &mut Steered<'_>) {
    it.bind(&["C"], Selector::Controller);
    it.pause_transactions();
    it.settle();
    let stall = it.inject(&replication("L", "F").hold());
    it.commit_unnoticed(&stall, "F");
    it.write(WRITES_MS);
    it.announce(Tail(L));
    it.inject(&replication(("F", "G"), ("F", "G")).hold());
    let controller = it.inject(&on(Kill, "C"));
    it.inject(&on(Kill, "L"));
    it.heal(&controller);
    it.then_await(it.of(IsrHas, ("F", "G")), RETRY_MS);
    let limit_ms = it.fencing_ms().saturating_add(2 * RESTART_MS);
    it.then_expect(it.of(LeaderIsNot, "L"), limit_ms);
    it.signal(Tail(F));
    it.sleep_ms(2 * RETRY_MS);
    it.probe();
    // A controller may end the session early if its connection closes.
    let lost = it.inject(&heartbeats("F").drop());
    it.until_intercepted(&lost);
    it.fence_by(&on(Pause, "F"), "F");
    it.announce(Elected);
}
