//! The states of one partition, and what they make certain about an interval of time.

use super::state::{Bounds, Election, State};

/// The decisions about one incarnation of a partition.
#[derive(Debug, Default)]
pub struct PartitionRecord<'a> {
    /// The partition, as brokers name it.
    pub(crate) name: &'a str,
    pub(crate) topic_id: &'a str,
    /// In the order of the log. The first is its creation, or its state when the history starts.
    pub states: Vec<State<'a>>,
    pub deleted: Option<Bounds>,
    /// True if `states` has every decision up to the deletion, or up to the end of the final reads.
    pub(crate) is_complete: bool,
    /// The last state is certain until this time.
    pub known_until_ns: u64,
}

/// An uninterrupted stay of a replica in the ISR, or in the ELR.
#[derive(Clone, Copy, Debug)]
pub struct Membership<'s> {
    /// The state that added it.
    pub joined: &'s State<'s>,
    pub is_in_isr: bool,
    /// The earliest time at which it can have ended.
    pub(crate) until_ns: u64,
    /// The earliest time at which the replica can have been unassigned afterwards.
    pub(crate) assigned_until_ns: u64,
}

/// The brokers that were members throughout an interval.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Members {
    pub(crate) isr: Vec<i32>,
    pub(crate) isr_or_elr: Vec<i32>,
}

impl<'a> PartitionRecord<'a> {
    /// Iterates over each state after the first, preceded by its predecessor.
    pub fn transitions(&self) -> impl Iterator<Item = (&State<'a>, &State<'a>)> {
        self.states.iter().zip(self.states.iter().skip(1))
    }

    pub(crate) fn elections(&self) -> impl Iterator<Item = Election<'_>> {
        self.transitions().filter_map(|(before, after)| Election::between(before.value, after))
    }

    /// Returns the states that may have been current in the inclusive interval, or `None` if the
    /// record does not cover all of it.
    pub fn during(&self, from_ns: u64, to_ns: u64) -> Option<&[State<'a>]> {
        let first = self.states.partition_point(|it| it.at.latest_ns <= from_ns).checked_sub(1)?;
        let end = self.states.partition_point(|it| it.at.earliest_ns < to_ns).max(first + 1);
        (to_ns <= self.known_until_ns).then(|| &self.states[first..end])
    }

    /// Returns the replicas that were certainly members throughout the inclusive interval.
    pub(crate) fn certain_members(&self, from_ns: u64, to_ns: u64) -> Members {
        let Some(states @ [first, ..]) = self.during(from_ns, to_ns) else {
            return Members::default();
        };
        let mut members =
            Members { isr: first.value.isr.clone(), isr_or_elr: first.value.members().collect() };
        for State { value, .. } in states {
            members.isr.retain(|id| value.isr.contains(id));
            members.isr_or_elr.retain(|id| value.has_member(*id) && value.replicas.contains(id));
        }
        members
    }

    /// Returns the memberships of the replica on `broker`, in order. Kafka leaves an unassigned replica
    /// in the ELR, but cannot elect it, so that is no membership.
    pub fn memberships(&self, broker: i32) -> Vec<Membership<'_>> {
        let (mut all, mut next) = (Vec::<Membership<'_>>::new(), None);
        let (mut until_ns, mut assigned_until_ns) = (self.known_until_ns, self.known_until_ns);
        for state in self.states.iter().rev() {
            let is_assigned = state.value.replicas.contains(&broker);
            let role = (is_assigned && state.value.has_member(broker))
                .then(|| state.value.isr.contains(&broker));
            match (role, all.last_mut()) {
                (Some(_), Some(membership)) if role == next => membership.joined = state,
                (Some(is_in_isr), _) => {
                    all.push(Membership { joined: state, is_in_isr, until_ns, assigned_until_ns });
                }
                (None, _) if is_assigned => {}
                (None, _) => assigned_until_ns = state.at.earliest_ns,
            }
            (next, until_ns) = (role, state.at.earliest_ns);
        }
        all.reverse();
        all
    }
}
