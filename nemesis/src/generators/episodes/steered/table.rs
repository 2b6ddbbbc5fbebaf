//! Generates the episode of each [combination](history::combination) of a follower's state and an
//! event.
//!
//! An episode is the product of two independent parts. The first leads a follower into the state,
//! and keeps it there with faults. The second causes the event. The faults are then healed in an order
//! that the seed decides, so that held messages arrive before or after the replicas have moved on.
//!
//! The state arises on every partition of the leader, so the follower is the next replica of some and
//! the last one of others.

use history::combination::{Combination, FollowerState, PartitionEvent};
use history::risky_state::RiskyState as S;
use rand::seq::SliceRandom as _;
use rand_chacha::ChaCha8Rng;

use super::super::EpisodeConfig;
use super::super::faults::{Nodes, isr_requests, on};
use super::{
    Injected, MAX_AWAITED_LAG_MS, REACTION_MS, RESTART_MS, RETRY_MS, Steered, WRITES_MS,
    heartbeats, replication,
};
use crate::program::condition::Condition::{Fenced, Intercepted, IsrHas, LeaderIs};
use crate::program::constructors::NodeFault::{Kill, Stop};
use crate::program::step::Action;

/// The time that separates a sample from what follows it.
const SAMPLED_MS: u64 = 250;

/// The states that no recipe holds for long enough to be probed.
pub(super) const OWN_STATES: [FollowerState; 2] =
    [FollowerState::FarDiverged, FollowerState::JoiningLoneLeader];

/// Returns the cells that a run can have, in a random order that begins with one for each of
/// [`OWN_STATES`].
pub(super) fn cells(config: &EpisodeConfig, rng: &mut ChaCha8Rng) -> Vec<Combination> {
    let mut cells: Vec<_> = Combination::all().filter(|it| applies(*it, config)).collect();
    cells.shuffle(rng);
    for state in OWN_STATES {
        if let Some(at) = cells.iter().position(|it| it.state == state) {
            cells[..=at].rotate_right(1);
        }
    }
    cells
}

/// Returns false if a run cannot reach the state, or survive the event.
fn applies(Combination { state, event }: Combination, config: &EpisodeConfig) -> bool {
    let is_reachable = match state {
        FollowerState::Leaving => config.lag_ms <= MAX_AWAITED_LAG_MS,
        // Its last leader must be the only other replica.
        FollowerState::FarDiverged => config.replicas == 3,
        _ => true,
    };
    is_reachable && (event != PartitionEvent::Reassignment || config.min_isr < config.replicas)
}

/// Returns the risky state that is closest to `state`.
pub(super) const fn aim(state: FollowerState) -> S {
    match state {
        FollowerState::Behind => S::UncommittedTail,
        FollowerState::Leaving | FollowerState::Joining => S::IsrChangePending,
        FollowerState::Lagging => S::FollowerCatchingUp,
        FollowerState::Fenced => S::FencedFollower,
        FollowerState::Diverged | FollowerState::FarDiverged => S::DivergentReplica,
        FollowerState::LaggingLoneLeader
        | FollowerState::FencedLoneLeader
        | FollowerState::JoiningLoneLeader => S::BelowMinIsr,
    }
}

/// A partition whose follower is in the state.
struct Scene {
    leader: &'static str,
    follower: &'static str,
    /// The remaining replicas.
    others: &'static str,
    /// The fault that has the follower fenced.
    fence: Option<Injected>,
    /// The other faults that keep it in its state.
    faults: Vec<Injected>,
}

impl Scene {
    const fn of_f(fence: Option<Injected>, faults: Vec<Injected>) -> Self {
        Self { leader: "L", follower: "F", others: "G", fence, faults }
    }
}

pub(super) fn build(it: &mut Steered<'_>, Combination { state, event }: Combination) {
    let keeps_leader = event == PartitionEvent::FollowerCrash;
    if state == FollowerState::FarDiverged || (state.has_lone_leader() && !keeps_leader) {
        it.pause_transactions();
    }
    it.settle();
    if event == PartitionEvent::Election && !is_diverged(state) {
        // A new order begins a partition epoch, which would end a pending change of the ISR.
        prefer_successor(it, state, &Scene::of_f(None, Vec::new()));
    }
    let mut scene = enter(it, state);
    // A stall shows only in two samples. The controller's record dates the event, and a change
    // before it, only to the interval in which it was polled.
    for _ in 0..2 {
        it.probe();
        it.sleep_ms(SAMPLED_MS);
    }
    cause(it, state, event, &mut scene);
    it.sleep_ms(RETRY_MS);
    it.probe();
    let mut faults: Vec<_> = scene.faults.into_iter().chain(scene.fence).collect();
    faults.shuffle(it.rng);
    for fault in &faults {
        it.heal(fault);
        it.push(Action::Probe);
    }
    if matches!(event, PartitionEvent::Election | PartitionEvent::Reassignment) {
        // The next episode expects the original replicas.
        it.reassign(("L", ("F", "G")));
        it.then_await(it.of(IsrHas, scene.follower), RESTART_MS);
    }
    it.sleep_ms(WRITES_MS);
    it.probe();
}

fn enter(it: &mut Steered<'_>, state: FollowerState) -> Scene {
    match state {
        FollowerState::Behind => {
            let stall = it.inject(&replication("L", "F").hold());
            grow_tail(it);
            Scene::of_f(None, vec![stall])
        }
        FollowerState::Leaving => {
            let request = it.inject(&isr_requests().hold());
            let stall = it.inject(&replication("L", "F").hold());
            it.write_busy(WRITES_MS);
            it.try_await(Intercepted(request.label.clone()), 2 * it.config.lag_ms);
            it.sleep_ms(WRITES_MS);
            Scene::of_f(None, vec![request, stall])
        }
        FollowerState::Fenced | FollowerState::FencedLoneLeader => fenced(it, state),
        FollowerState::Lagging | FollowerState::LaggingLoneLeader => {
            let mut scene = fenced(it, state);
            scene.fence.take().inspect(|fence| it.bring_back(fence, "F"));
            scene
        }
        FollowerState::Joining | FollowerState::JoiningLoneLeader => {
            let mut scene = fenced(it, state);
            let request = it.inject(&isr_requests().hold());
            it.heal(&scene.faults.remove(0));
            scene.fence.take().inspect(|fence| it.bring_back(fence, "F"));
            it.until_intercepted(&request);
            it.sleep_ms(WRITES_MS);
            it.probe();
            scene.faults.extend([request, it.inject(&replication("L", "F").hold())]);
            grow_tail(it);
            scene
        }
        FollowerState::Diverged => diverged(it),
        FollowerState::FarDiverged => far_diverged(it),
    }
}

fn grow_tail(it: &mut Steered<'_>) {
    it.write_busy(WRITES_MS);
    it.sleep_ms(WRITES_MS);
}

/// Gets `F` fenced, and lets it miss records. The first fault is the one that stalls it.
fn fenced(it: &mut Steered<'_>, state: FollowerState) -> Scene {
    let fence = it.inject(&heartbeats("F").drop());
    let mut isolation = Vec::new();
    if state.has_lone_leader() {
        // The sessions overlap, and those of the others end last. They enter the ELR without the
        // leader's tail.
        it.sleep_ms(RETRY_MS + WRITES_MS);
        isolation.push(it.inject(&replication("L", "G").hold()));
        isolation.push(it.inject(&heartbeats("G").drop()));
    }
    let fenced = if state.has_lone_leader() { vec!["F", "G"] } else { vec!["F"] };
    it.try_await(Fenced(fenced.selectors()), it.fencing_ms());
    let stall = it.inject(&replication(("L", "G"), "F").hold());
    grow_tail(it);
    Scene::of_f(Some(fence), [stall].into_iter().chain(isolation).collect())
}

/// `L` is deposed with a tail, and cannot fetch from its successor.
fn diverged(it: &mut Steered<'_>) -> Scene {
    let tail = it.inject(&replication("L", ("F", "G")).drop());
    it.write_busy(WRITES_MS);
    let stall = it.inject(&replication(("F", "G"), "L").hold());
    let fence = it.fence("L");
    it.heal(&tail);
    it.bring_back(&fence, "L");
    it.write_busy(REACTION_MS);
    Scene { leader: "F", follower: "L", others: "G", fence: None, faults: vec![stall] }
}

/// `F` has a tail of `L` and one of its own when `G` is elected, and cannot fetch from that.
fn far_diverged(it: &mut Steered<'_>) -> Scene {
    let tails = it.inject(&replication(("L", "F"), "G").drop());
    it.write_busy(WRITES_MS);
    let first = it.fence("L");
    let stall = it.inject(&replication(("L", "G"), "F").hold());
    it.write_busy(WRITES_MS);
    let second = it.fence("F");
    it.until(LeaderIs, "G");
    it.heal(&tails);
    it.bring_back(&first, "L");
    it.bring_back(&second, "F");
    it.until(IsrHas, "L");
    Scene { leader: "G", follower: "F", others: "L", fence: None, faults: vec![stall] }
}

/// Returns true if elections lead into `state`. They depend on the original order of the replicas.
const fn is_diverged(state: FollowerState) -> bool {
    matches!(state, FollowerState::Diverged | FollowerState::FarDiverged)
}

/// Makes the follower the preferred leader if it is in the ISR, and otherwise another replica.
fn prefer_successor(it: &mut Steered<'_>, state: FollowerState, scene: &Scene) {
    let Scene { leader, follower, others, .. } = *scene;
    let is_member = matches!(state, FollowerState::Behind | FollowerState::Leaving);
    let (first, last) = if is_member { (follower, others) } else { (others, follower) };
    it.reassign((first, (last, leader)));
}

fn cause(it: &mut Steered<'_>, state: FollowerState, event: PartitionEvent, scene: &mut Scene) {
    let Scene { leader, follower, others, .. } = *scene;
    match event {
        PartitionEvent::LeaderCrash => scene.faults.push(it.fence_by(&on(Kill, leader), leader)),
        PartitionEvent::LeaderShutdown => scene.faults.push(it.inject(&on(Stop, leader))),
        PartitionEvent::LeaderFenced => scene.faults.push(it.fence(leader)),
        PartitionEvent::Election => {
            if is_diverged(state) {
                prefer_successor(it, state, scene);
            }
            it.then_attempt(Action::Elect(it.state.focus.partition.clone()));
        }
        PartitionEvent::Reassignment => {
            it.reassign((leader, others));
            it.sleep_ms(WRITES_MS);
            it.reassign(("L", ("F", "G")));
        }
        PartitionEvent::FollowerCrash => {
            let crash = it.fence_by(&on(Kill, follower), follower);
            // A broker does not start without heartbeats.
            scene.fence.take().inspect(|fence| it.heal(fence));
            it.bring_back(&crash, follower);
        }
    }
}
