//! Steered episodes in which a replica loses records, and must not act as if it still had them.
//!
//! Rounds have none of these. Their clients stay connected, and their lanes move replicas and lose
//! power by themselves.

use cluster::relay::Message;
use history::risky_state::RiskyState as S;

use super::super::faults::{Nodes as _, block, on, requests};
use super::{
    ALWAYS, REACTION_MS, RESTART_MS, RETRY_MS, Recipe, Steered, WRITES_MS, heartbeats, replication,
};
use crate::nodes::partition::PartitionKind::ClientsFromLeader;
use crate::nodes::selector::Selector::Clients;
use crate::program::condition::Condition::{Alive, IsrHas, IsrIs, LeaderIsNot, Respond};
use crate::program::constructors::NodeFault::{Kill, LoseTail, Stop};
use crate::program::step::Action;

/// Time in which TCP resumes after a short network partition, and a producer follows a redirection.
const RECONNECTION_MS: u64 = 1_800;

pub(super) const RECIPES: &[Recipe] = &[
    Recipe {
        name: "last replica crashes",
        aims: &[S::BelowMinIsr, S::FencedFollower, S::ControlledShutdown],
        applies: ALWAYS,
        build: last_replica_crashes,
    },
    Recipe {
        name: "truncated leader is elected again",
        aims: &[S::UncommittedTail, S::DivergentReplica, S::EmptyEpoch, S::ElectedAfterJoining],
        applies: ALWAYS,
        build: truncated_leader_is_elected_again,
    },
];

/// The recipes in which a replica is deleted, and copies its whole log again.
pub(super) const COPYING_RECIPES: &[Recipe] = &[Recipe {
    name: "leader fails during a reassignment",
    aims: &[S::FollowerCatchingUp, S::BelowMinIsr],
    // Without spare brokers, a partition must first give up a replica.
    applies: |config, _| config.min_isr < config.replicas,
    build: leader_fails_during_reassignment,
}];

/// `L` becomes the last member of every ISR, and must not commit the records that only it has (R19).
/// It crashes, loses committed records if the cluster promises to survive that, and returns first. It
/// must drop its torn batches, leave the ELR and not be elected (R29, R30), although its shutdown
/// before that one was clean.
fn last_replica_crashes(it: &mut Steered<'_>) {
    it.inject(&on(Stop, "L"));
    it.recover();
    it.elect_preferred();
    it.pause_transactions();
    it.settle();
    it.inject(&replication("L", ("F", "G")).drop());
    it.inject(&heartbeats(("F", "G")).drop());
    it.write(WRITES_MS);
    it.until(IsrIs, "L");
    it.sleep_ms(WRITES_MS);
    it.probe();
    let crash = it.inject(&on(if it.state.steering.loses_unsynced { LoseTail } else { Kill }, "L"));
    it.heal(&crash);
    // The others list it as alive until its old session expires.
    it.try_await(Respond("L".selectors()), RESTART_MS);
    it.then_await(Alive("L".selectors()), RESTART_MS);
    it.sleep_ms(RETRY_MS);
    it.probe();
}

/// `L` and `G` truncate records that `F` lacks, and `L` is elected again before the producers have
/// reached another broker. Their retries are not duplicates, and must wait for `G`, whose position `L`
/// knows only from its earlier epoch (R7, R17, R23).
fn truncated_leader_is_elected_again(it: &mut Steered<'_>) {
    it.settle();
    let stall = it.inject(&replication("L", "F").hold());
    it.write(WRITES_MS);
    let clients = it.inject(&block(ClientsFromLeader, ("F", "G"), Clients));
    let fenced = it.fence("L");
    it.heal(&stall);
    it.bring_back(&fenced, "L");
    it.until(IsrHas, "L");
    it.inject(&requests(Message::FETCH, "G", "L").hold());
    it.elect_preferred();
    it.heal(&clients);
    it.write(RECONNECTION_MS);
    it.probe();
}

/// The partition moves from `L` to `F`, which has deleted its replica and cannot fetch. `F` is the
/// preferred replica, but must not be elected (R29). `L` must stay a replica until `F` is in sync, and
/// `G` must complete the reassignment as its successor (R35).
fn leader_fails_during_reassignment(it: &mut Steered<'_>) {
    it.reassign(("L", "G"));
    it.then_await(it.of(IsrIs, ("L", "G")), REACTION_MS);
    it.sleep_ms(WRITES_MS);
    let stall = it.inject(&replication(("L", "G"), "F").hold());
    it.reassign(("F", "G"));
    it.probe();
    let fenced = it.inject(&heartbeats("L").drop());
    // A refused election is retried for about as long as it takes to fence a slow node.
    if !it.state.steering.has_fast_nodes {
        it.attempt(Action::ElectAll);
    }
    it.until(LeaderIsNot, "L");
    it.probe();
    it.heal(&stall);
    it.heal(&fenced);
    it.try_await(it.of(IsrIs, ("F", "G")), RESTART_MS);
    it.probe();
    it.reassign(("L", ("F", "G")));
    it.then_await(it.of(IsrHas, "L"), RESTART_MS);
}
