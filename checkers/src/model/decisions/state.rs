//! One state of a partition, with the circumstances in which the controller chose it.

use std::collections::BTreeSet;
use std::sync::Arc;

use history::decision::PartitionState;
use history::fault::Moment;

use super::configs::Configs;

/// When a decision was committed. Both bounds increase in the order of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bounds {
    /// The event that records it.
    pub index: u64,
    pub earliest_ns: u64,
    pub latest_ns: u64,
}

impl Bounds {
    pub(crate) const fn latest(self) -> Moment {
        Moment { index: self.index, time_ns: self.latest_ns }
    }
}

/// What was committed together with a state.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    /// The brokers whose registration changed in any way.
    pub(crate) changed: BTreeSet<i32>,
    /// Those of them that registered a new process, or were unregistered.
    pub(crate) replaced: BTreeSet<i32>,
    /// Those of them whose change can only have been the failure of a log directory.
    pub(crate) lost_directory: BTreeSet<i32>,
    /// True if it wrote a `min.insync.replicas`, even an unchanged one.
    pub(crate) sets_min_isr: bool,
    /// True if its controller failed before it wrote the rest of the operation.
    pub(crate) is_cut_off: bool,
}

#[derive(Clone, Debug)]
pub struct State<'a> {
    pub at: Bounds,
    /// Equal to the previous value if only `configs` changed.
    pub value: &'a PartitionState,
    pub configs: Configs,
    /// The replicas whose brokers were unregistered, fenced or in controlled shutdown.
    pub inactive: Vec<i32>,
    /// The replicas whose brokers had reported a failed log directory since they registered.
    pub(crate) degraded: Vec<i32>,
    pub(crate) batch: Arc<Batch>,
}

/// Where the controller found a new leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionKind {
    Isr,
    Elr,
    /// The ISR and the ELR were empty, and the last leader returned. This needs no config (KIP-966).
    LastKnownLeader,
    /// A cancelled reassignment left no member in the ISR, so Kafka put another replica there. That
    /// replica leads as soon as it is active.
    Cancellation,
    Unclean,
}

#[derive(Clone, Copy, Debug)]
pub struct Election<'s> {
    pub(crate) leader: i32,
    pub kind: ElectionKind,
    /// The result, with its time, its leader epoch and the configs.
    pub(crate) state: &'s State<'s>,
}

impl<'s> Election<'s> {
    /// Returns the election that led from `before` to `state`, if there was one.
    pub fn between(before: &PartitionState, state: &'s State<'s>) -> Option<Self> {
        let after = state.value;
        let is_assigned = |id: &i32| after.replicas.contains(id);
        let ends_move = before.is_reassigning() && !after.is_reassigning();
        if let [leader] = after.isr[..]
            && ends_move
            && before.removing.iter().all(|it| is_assigned(it) || before.adding.contains(it))
            && before.last_known_elr != [leader]
            && !before.adding.iter().chain(&before.isr).any(is_assigned)
            && !before.has_member(leader)
        {
            return Some(Self { leader, kind: ElectionKind::Cancellation, state });
        }
        let leader = after.leader.filter(|_| after.leader != before.leader)?;
        // The request that adds a replica to the ISR can complete a move away from its sender.
        let has_just_joined =
            ends_move && !after.recovering && before.leader.is_some_and(|it| !is_assigned(&it));
        let has_candidate =
            before.members().any(|it| is_assigned(&it) && !state.batch.replaced.contains(&it));
        // Kafka elects from the ELR only if the ISR is empty, so a member can win an unclean election.
        let is_refilled = before.leader.is_none() && !before.isr.is_empty();
        let is_marked = after.recovering && (!before.recovering || is_refilled);
        let kind = if before.isr.contains(&leader) || has_just_joined {
            ElectionKind::Isr
        } else if before.elr.contains(&leader) && !is_marked {
            ElectionKind::Elr
        } else if before.last_known_elr == [leader] && !has_candidate {
            ElectionKind::LastKnownLeader
        } else {
            ElectionKind::Unclean
        };
        Some(Self { leader, kind, state })
    }

    /// Returns true if the new leader was required to have every committed record.
    pub const fn is_clean(&self) -> bool {
        matches!(self.kind, ElectionKind::Isr | ElectionKind::Elr)
    }
}

/// Describes a state with broker IDs, in parentheses.
pub fn describe_decision(state: &PartitionState) -> String {
    let PartitionState { leader, leader_epoch, replicas, isr, elr, adding, removing, .. } = state;
    let leader = leader.map_or_else(|| "no leader".to_owned(), |id| format!("leader {id}"));
    let lists = [
        ("ELR", elr),
        ("last known leader", &state.last_known_elr),
        ("replicas", replicas),
        ("adding", adding),
        ("removing", removing),
    ];
    let lists = lists
        .iter()
        .filter(|(_, ids)| !ids.is_empty())
        .map(|(name, ids)| format!("{name} {ids:?}"));
    format!(
        "({leader} in epoch {leader_epoch}, ISR {isr:?}, {})",
        lists.collect::<Vec<_>>().join(", ")
    )
}
