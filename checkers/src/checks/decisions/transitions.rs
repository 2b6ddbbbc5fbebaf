//! Checks each state of a partition against the previous one.
//!
//! The log has the results of requests but not the requests, so a transition is legal if any request
//! could have caused it. The exception is an `ElectLeaders` request for an unclean election, which no
//! workload or fault sends. An application may, so such an election is undecided in its runs.
//!
//! The controller elects no replica in a failed log directory, although a late request can add one to
//! the ISR. The record does not name the directories. A replica is known to be in the failed one if
//! that failure took it out of the ISR. If it was not a member then, its availability is undecided.

use history::decision::PartitionState;
use history::{PartitionName, topic_of};
use rustc_hash::FxHashMap;

use super::rule::Rule;
use crate::checks::findings::Findings;
use crate::model::decisions::Decisions;
use crate::model::decisions::state::{Election, ElectionKind, State, describe_decision};
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::sentence::Sentence;

pub(super) fn check(decisions: &Decisions<'_>, has_application: bool, findings: &mut Findings) {
    let mut caps = FxHashMap::default();
    for record in decisions.all() {
        let Some(first) = record.states.first() else { continue };
        for rule in
            broken_by_state(first).chain(is_created_inactive(first).then_some(Rule::ActiveBroker))
        {
            rule.report(findings, record.name, &[first.at.index], || {
                format!("the controller committed {}", describe_with_configs(first))
            });
        }
        let cap =
            *caps.entry(record.topic_id).or_insert_with(|| min_isr_cap(decisions, first.value));
        let mut directories = Directories::default();
        for (before, after) in record.transitions() {
            directories.update(before.value, after);
            let election = Election::between(before.value, after);
            let transition = Transition {
                before: before.value,
                after: after.value,
                state: after,
                election,
                offline: &directories.offline,
            };
            let new =
                broken_by_state(after).filter(|rule| broken_by_state(before).all(|it| it != *rule));
            for rule in new.chain(transition.broken(cap)) {
                let doubt = match rule {
                    Rule::Election if has_application && transition.may_be_requested() => {
                        Some("the application may have requested")
                    }
                    Rule::Election if transition.is_allowed_without(&directories.unknown) => {
                        Some("a failed log directory may explain")
                    }
                    _ => None,
                };
                if let Some(doubt) = doubt {
                    let start = format!("{}: {doubt} the unclean election", record.name);
                    let reason = Sentence::new(start).at(after.at.index);
                    findings.inconclusive_due_to(GapOrigin::Test, rule.id(), Class::Safety, reason);
                    continue;
                }
                rule.report(findings, record.name, &[after.at.index], || {
                    let (before, after) =
                        (describe_decision(before.value), describe_with_configs(after));
                    format!("the controller changed {before} to {after}")
                });
            }
        }
    }
}

/// The replicas of one partition whose brokers have a failed log directory.
#[derive(Default)]
struct Directories {
    /// Those that are in it.
    offline: Vec<i32>,
    /// Those that may be, because they have joined the ISR since.
    unknown: Vec<i32>,
}

impl Directories {
    fn update(
        &mut self,
        before: &PartitionState,
        State { value, degraded, batch, .. }: &State<'_>,
    ) {
        for ids in [&mut self.offline, &mut self.unknown] {
            ids.retain(|id| degraded.contains(id));
        }
        let left = before.isr.iter().filter(|id| !value.isr.contains(id));
        self.offline.extend(left.filter(|id| batch.lost_directory.contains(id)));
        let joined = value.isr.iter().filter(|id| !before.isr.contains(id));
        self.unknown.extend(joined.filter(|id| degraded.contains(id)));
    }
}

/// Returns the fewest replicas of the topic's first partition. Kafka's controller caps the
/// `min.insync.replicas` of every partition at the replicas of that one.
fn min_isr_cap(decisions: &Decisions<'_>, partition: &PartitionState) -> usize {
    let first = PartitionName { topic: topic_of(&partition.key), index: 0 }.to_string();
    let states = decisions.of(&first, &partition.topic_id).into_iter().flat_map(|it| &it.states);
    states.map(|it| it.value.replicas.len()).min().unwrap_or(1)
}

fn failing<const N: usize>(rules: [(Rule, bool); N]) -> impl Iterator<Item = Rule> {
    rules.into_iter().filter(|(_, holds)| !holds).map(|(rule, _)| rule)
}

fn broken_by_state(State { value, configs, .. }: &State<'_>) -> impl Iterator<Item = Rule> {
    let PartitionState { leader, replicas, isr, elr, .. } = value;
    let is_well_formed = leader.is_none_or(|it| isr.contains(&it))
        && isr.iter().enumerate().all(|(position, id)| {
            replicas.contains(id) && !elr.contains(id) && !isr[..position].contains(id)
        });
    // Kafka leaves an unassigned replica in the ELR, but cannot elect it.
    let has_candidate = configs.has_elr && elr.iter().any(|id| replicas.contains(id));
    failing([
        (Rule::IsrShape, is_well_formed),
        (Rule::ElrCleared, isr.len() < configs.highest_min_isr || !has_candidate),
    ])
}

/// A broker that changed in the same batch may have been active at the creation. That includes every
/// broker of the initial state.
fn is_created_inactive(State { value, inactive, batch, .. }: &State<'_>) -> bool {
    value.partition_epoch == 0
        && inactive.iter().any(|id| value.isr.contains(id) && !batch.changed.contains(id))
}

struct Transition<'s> {
    before: &'s PartitionState,
    after: &'s PartitionState,
    /// The circumstances of `after`.
    state: &'s State<'s>,
    election: Option<Election<'s>>,
    /// The replicas in a failed log directory.
    offline: &'s [i32],
}

impl Transition<'_> {
    fn broken(&self, min_isr_cap: usize) -> impl Iterator<Item = Rule> + use<> {
        let Self { before, after, state, .. } = self;
        let is_reset = after.members().eq(after.leader);
        failing([
            (
                Rule::LastMember,
                state.configs.has_elr || before.isr.is_empty() || !after.isr.is_empty(),
            ),
            (Rule::Epochs, self.has_new_epochs()),
            (Rule::Election, self.is_allowed_without(&[])),
            (Rule::UncleanReset, self.is_clean() || self.is_cancellation() || is_reset),
            (Rule::IsrEntry, self.is_expanded_by_leader()),
            (Rule::ActiveBroker, self.promotes_only_active()),
            (Rule::ElrEntry, after.elr.iter().all(|id| before.has_member(*id))),
            (Rule::LastKnownLeader, self.remembers_leader()),
            (Rule::ElrRetained, self.retains_members(min_isr_cap)),
            (Rule::Reassignment, self.completes_in_sync()),
        ])
    }

    fn is_clean(&self) -> bool {
        self.election.is_none_or(|it| it.is_clean())
    }

    /// A request elects uncleanly only for a partition without a leader.
    fn may_be_requested(&self) -> bool {
        self.before.leader.is_none()
            && self.election.is_some_and(|it| it.kind == ElectionKind::Unclean)
    }

    fn is_cancellation(&self) -> bool {
        self.election.is_some_and(|it| it.kind == ElectionKind::Cancellation)
    }

    fn is_assigned(&self, id: i32) -> bool {
        self.after.replicas.contains(&id)
    }

    /// Iterates over the new members of the ISR. Kafka refills an ISR that a cancelled reassignment
    /// leaves empty, whatever the state of the broker, if unclean elections are enabled.
    fn joined(&self) -> impl Iterator<Item = i32> {
        let Self { before, after, state, .. } = self;
        let is_refilled = state.configs.allows_unclean
            && before.is_reassigning()
            && after.isr.len() == 1
            && !before.adding.iter().chain(&before.isr).any(|id| self.is_assigned(*id));
        after.isr.iter().copied().filter(move |id| !is_refilled && !before.isr.contains(id))
    }

    fn has_new_epochs(&self) -> bool {
        let Self { before, after, .. } = self;
        let loses_replica =
            after.leader.is_some() && before.replicas.iter().any(|id| !self.is_assigned(*id));
        let increase = i32::from(after.leader != before.leader || loses_replica);
        before == after
            || (after.partition_epoch > before.partition_epoch
                && after.leader_epoch >= before.leader_epoch.saturating_add(increase))
    }

    /// Returns true if the election is legal, given that the replicas `unavailable` could not lead.
    fn is_allowed_without(&self, unavailable: &[i32]) -> bool {
        let (before, Some(Election { kind, state, .. })) = (self.before, self.election) else {
            return true;
        };
        // An active member of the ELR proves nothing, because its log directory may have failed.
        let is_available = |id: &i32| {
            before.leader.is_some_and(|it| it != *id)
                && self.is_assigned(*id)
                && ![&state.inactive, self.offline, unavailable].iter().any(|ids| ids.contains(id))
                && !state.batch.changed.contains(id)
        };
        match kind {
            ElectionKind::Isr | ElectionKind::Elr | ElectionKind::LastKnownLeader => true,
            ElectionKind::Cancellation | ElectionKind::Unclean => {
                state.configs.allows_unclean && !before.isr.iter().any(is_available)
            }
        }
    }

    /// The sender of an `AlterPartition` request stays the leader, unless it completes its own removal.
    fn is_expanded_by_leader(&self) -> bool {
        self.before.leader.is_some_and(|it| self.after.leader == Some(it) || !self.is_assigned(it))
            || self.joined().all(|id| self.election.is_some_and(|it| it.leader == id))
    }

    fn promotes_only_active(&self) -> bool {
        let elected = self.after.leader.filter(|it| self.before.leader != Some(*it));
        self.joined().chain(elected).all(|id| !self.state.inactive.contains(&id))
    }

    /// The in-repo controller substitutes another member if a reassignment removes the last leader.
    fn remembers_leader(&self) -> bool {
        let Self { before, after, .. } = self;
        let leaders = before.leader.iter().chain(&before.last_known_elr);
        let may_be = |id: i32| {
            leaders.clone().any(|it| *it == id || (!self.is_assigned(*it) && before.has_member(id)))
        };
        after.last_known_elr.iter().all(|id| !self.is_assigned(*id) || may_be(*id))
    }

    /// Kafka clears the ELR whenever `min.insync.replicas` is written.
    fn retains_members(&self, min_isr_cap: usize) -> bool {
        let State { configs, batch, .. } = self.state;
        let is_due = configs.has_elr
            && self.after.isr.len() < configs.lowest_min_isr.min(min_isr_cap)
            && self.is_clean()
            && !batch.sets_min_isr
            && !batch.is_cut_off;
        let mut dropped = self.before.members().filter(|id| !self.after.has_member(*id));
        !is_due || dropped.all(|id| !self.is_assigned(id) || batch.replaced.contains(&id))
    }

    fn completes_in_sync(&self) -> bool {
        let Self { before, after, .. } = self;
        let mut new = after
            .replicas
            .iter()
            .filter(|id| before.adding.contains(id) || !before.replicas.contains(id));
        after.is_reassigning() || !self.is_clean() || new.all(|id| after.isr.contains(id))
    }
}

fn describe_with_configs(State { value, configs, inactive, .. }: &State<'_>) -> String {
    let inactive = if inactive.is_empty() {
        String::new()
    } else {
        format!(" and inactive brokers {inactive:?}")
    };
    format!(
        "{} with min.insync.replicas={}{inactive}",
        describe_decision(value),
        configs.highest_min_isr
    )
}
