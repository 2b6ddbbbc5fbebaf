//! Recognizes the [combinations](history::combination) that a run covered.
//!
//! The events of a partition come from the controller's record and from the faults. At each, every
//! follower gets one state, from the controller's state before the event and from the last probes
//! before it. A state needs positive evidence, so a follower without a recent probe has none.
//!
//! A crash or a shutdown counts at its request. The controller notices it only later, when the
//! followers may be in other states.

use std::collections::BTreeMap;

use history::combination::{Combination, FollowerState, PartitionEvent};
use history::fault::{Fault, MessageAction, MessageSide, Moment};
use history::{COORDINATOR_TOPICS, Effect, History, Probe, topic_of};

use crate::model::decisions::Decisions;
use crate::model::decisions::partition::PartitionRecord;
use crate::model::decisions::state::State;
use crate::verdict::situation_report::SituationReport;

/// A healthy follower fetches a record well within this time.
const STALL_NS: u64 = 100_000_000;
/// The age up to which a probe stands for a replica.
const MAX_PROBE_AGE_NS: u64 = 5_000_000_000;
/// The time in which the controller responds to a released request.
const DELIVERY_NS: u64 = 5_000_000_000;
const ENDING: &[Effect] = &[Effect::Crash, Effect::Shutdown, Effect::RollingRestart];

/// The probes of each replica, oldest first, by partition, topic ID and broker.
type Probes<'h> = BTreeMap<(&'h str, &'h str, i32), Vec<&'h Probe>>;

/// Reports each combination by name. A history can show none without probes, decisions and three
/// replicas.
pub(crate) fn combinations(history: &History) -> BTreeMap<String, SituationReport> {
    let decisions = Decisions::new(history);
    let records: Vec<_> = decisions.all().filter(|it| is_in_ledger(history, it.name)).collect();
    let mut states = records.iter().flat_map(|it| &it.states);
    if history.probes.is_empty() || states.all(|it| it.value.replicas.len() < 3) {
        return BTreeMap::new();
    }
    let mut probes = Probes::new();
    for probe in &history.probes {
        let replica = (history.probed.get(probe.key), history.probed.get(probe.topic_id), probe.id);
        probes.entry(replica).or_default().push(probe);
    }
    let faults = || history.faults().possible().filter(|it| it.is_verified());
    let endings: Vec<_> = faults().filter(|it| it.has_any(ENDING)).collect();
    let obstacles: Vec<_> = faults().filter(|it| stops_isr_requests(it)).collect();
    let mut first = BTreeMap::<Combination, (Moment, &str)>::new();
    for record in records {
        let partition = Partition {
            history,
            decisions: &decisions,
            record,
            probes: &probes,
            endings: &endings,
            obstacles: &obstacles,
        };
        for (combination, at) in partition.covered() {
            let known = first.entry(combination).or_insert((at, record.name));
            *known = (at, record.name).min(*known);
        }
    }
    let report = |&(at, partition): &(Moment, &str)| SituationReport {
        reached: true,
        index: Some(at.index),
        time_ns: Some(at.time_ns),
        partition: Some(partition.to_owned()),
        operations: None,
    };
    Combination::all().map(|it| (it.to_string(), first.get(&it).map_or_default(report))).collect()
}

fn is_in_ledger(history: &History, partition: &str) -> bool {
    let is_promised = history.promises.iter().any(|it| it.value.of(partition).is_some());
    (is_promised || history.promises.is_empty())
        && !COORDINATOR_TOPICS.contains(&topic_of(partition))
}

/// Returns true if `fault` has kept some `AlterPartition` request from the controller.
fn stops_isr_requests(fault: &Fault) -> bool {
    let is_obstacle = fault.targets.rule.as_ref().is_some_and(|rule| {
        rule.api == "AlterPartition"
            && rule.side == MessageSide::Requests
            && matches!(rule.action, MessageAction::Hold | MessageAction::Drop)
    });
    let mut evidence = fault.heals.iter().flat_map(|it| it.evidence.values());
    is_obstacle && evidence.any(|it| it.stopped > Some(0))
}

struct Event<'p> {
    kind: PartitionEvent,
    at: Moment,
    /// The controller's state before it.
    before: &'p State<'p>,
    /// The only follower that it concerns.
    follower: Option<i32>,
}

struct Partition<'p> {
    history: &'p History,
    decisions: &'p Decisions<'p>,
    record: &'p PartitionRecord<'p>,
    probes: &'p Probes<'p>,
    /// The faults that end a process.
    endings: &'p [&'p Fault],
    /// The faults that stop requests to change an ISR.
    obstacles: &'p [&'p Fault],
}

impl<'p> Partition<'p> {
    fn covered(&self) -> Vec<(Combination, Moment)> {
        let decided = self.record.transitions().filter_map(|it| self.decided_event(it));
        let injected = self.endings.iter().flat_map(|fault| self.injected_events(fault));
        let mut covered = Vec::new();
        for Event { kind: event, at, before, follower } in decided.chain(injected) {
            let replicas = before.value.replicas.iter().copied();
            let states = replicas
                .filter(|id| follower.is_none_or(|it| it == *id))
                .filter_map(|id| self.state_of(id, before, at));
            covered.extend(states.map(|state| (Combination { state, event }, at)));
        }
        covered
    }

    fn decided_event(&self, (before, after): (&'p State<'p>, &State<'_>)) -> Option<Event<'p>> {
        let (old, new, leader) = (before.value, after.value, before.value.leader?);
        let at = Moment { index: after.at.index, time_ns: after.at.earliest_ns };
        let node = self.history.brokers.name(leader);
        let has_ended = |it: &&Fault| {
            it.nodes().contains(&node) && it.overlaps(after.at.earliest_ns, after.at.latest_ns)
        };
        let is_moved = old.replicas.len() != new.replicas.len()
            || old.replicas.iter().any(|id| !new.replicas.contains(id));
        let kind = if is_moved {
            PartitionEvent::Reassignment
        } else if new.leader == old.leader
            || after.batch.replaced.contains(&leader)
            || self.endings.iter().any(has_ended)
        {
            return None;
        } else if after.batch.changed.contains(&leader) {
            PartitionEvent::LeaderFenced
        } else {
            new.leader.map(|_| PartitionEvent::Election)?
        };
        Some(Event { kind, at, before, follower: None })
    }

    fn injected_events(&self, fault: &Fault) -> Vec<Event<'p>> {
        let (at, is_crash) = (fault.requested, fault.has_any(&[Effect::Crash]));
        let Some([before, ..]) = self.record.during(at.time_ns, at.time_ns) else {
            return Vec::new();
        };
        let replicas = before.value.replicas.iter().copied();
        let hit = replicas.filter(|id| fault.nodes().contains(&self.history.brokers.name(*id)));
        let events = hit.filter_map(|id| {
            let (kind, follower) = match (before.value.leader == Some(id), is_crash) {
                (true, true) => (PartitionEvent::LeaderCrash, None),
                (true, false) => (PartitionEvent::LeaderShutdown, None),
                (false, true) => (PartitionEvent::FollowerCrash, Some(id)),
                (false, false) => return None,
            };
            Some(Event { kind, at, before, follower })
        });
        events.collect()
    }

    /// Returns the recent probes of a replica that had returned by `time_ns`.
    fn probes_by(&self, id: i32, time_ns: u64) -> &'p [&'p Probe] {
        let all = self.probes.get(&(self.record.name, self.record.topic_id, id));
        let all = all.map_or(&[][..], Vec::as_slice);
        let by = |time_ns| all.partition_point(|it| it.answered_ns <= time_ns);
        &all[by(time_ns.saturating_sub(MAX_PROBE_AGE_NS))..by(time_ns)]
    }

    /// Returns the last probe of the leader of `state` that had returned by `time_ns`.
    fn leader_by(&self, state: &State<'_>, time_ns: u64) -> Option<&'p Probe> {
        let last = self.probes_by(state.value.leader?, time_ns).last().copied();
        last.filter(|it| it.leads && it.state.leader_epoch == state.value.leader_epoch)
    }

    /// Returns `None` for the leader, for a follower that is in sync, and without evidence.
    fn state_of(&self, id: i32, state: &State<'_>, at: Moment) -> Option<FollowerState> {
        use FollowerState as S;
        let Moment { index, time_ns } = at;
        let node = self.history.brokers.name(state.value.leader.filter(|it| *it != id)?);
        let leader = self.leader_by(state, time_ns)?;
        let probes = self.probes_by(id, time_ns);
        let is_lone = state.value.isr.len() == 1;
        let lacks_records = probes.last().is_some_and(|own| {
            let earlier = self.leader_by(state, own.asked_ns.saturating_sub(STALL_NS));
            earlier.is_some_and(|it| own.state.log_end < it.state.log_end)
        });
        let obstacle = self.obstacles.iter().find(|fault| {
            let mut senders = fault.targets.rule.iter().flat_map(|it| &it.from);
            fault.injected().time_ns <= time_ns
                && fault.heal_requested.is_none_or(|it| time_ns < it.time_ns)
                && senders.any(|it| it.node() == Some(&node))
        });
        let since_ns = obstacle.map(|it| it.injected().time_ns);
        if let Some(diverged) = probes.last().and_then(|own| divergence(own, leader)) {
            return Some(diverged);
        }
        if state.value.isr.contains(&id) {
            let is_leaving = obstacle.is_some_and(|it| self.has_held_removal(it, id, state));
            return lacks_records.then_some(if is_leaving { S::Leaving } else { S::Behind });
        }
        if !self.decisions.is_active_before(id, index) {
            return Some(if is_lone { S::FencedLoneLeader } else { S::Fenced });
        }
        let has_caught_up = |own: &&Probe| {
            let committed = self.leader_by(state, own.asked_ns).map(|it| it.state.high_watermark);
            since_ns.is_some_and(|it| it.max(state.at.latest_ns) <= own.answered_ns)
                && committed.is_some_and(|it| it <= own.state.log_end)
        };
        if probes.iter().any(has_caught_up) {
            return Some(if is_lone { S::JoiningLoneLeader } else { S::Joining });
        }
        lacks_records.then_some(if is_lone { S::LaggingLoneLeader } else { S::Lagging })
    }

    /// Returns true if the heal of `fault` delivered a request to remove broker `id` from `state`.
    fn has_held_removal(&self, fault: &Fault, id: i32, state: &State<'_>) -> bool {
        let (all, released_ns) = (&self.history.isr_changes, fault.last().time_ns);
        let from_ns = fault.heal_requested.map_or(u64::MAX, |it| it.time_ns);
        let later = all[all.partition_point(|it| it.time_ns < from_ns)..].iter();
        let delivered =
            later.take_while(|it| it.time_ns <= released_ns.saturating_add(DELIVERY_NS));
        delivered.map(|it| &it.value).any(|it| {
            it.topic_id == self.record.topic_id
                && self.record.name == format!("{}-{}", topic_of(self.record.name), it.partition)
                && it.builds_on == state.value.partition_epoch
                && it.isr.iter().all(|(member, _)| *member != id)
        })
    }
}

/// Compares the follower's last epochs with those of its leader (R22). An epoch that is older than
/// the leader's whole cache shows nothing.
fn divergence(follower: &Probe, leader: &Probe) -> Option<FollowerState> {
    let (mut end, mut found) = (follower.state.log_end, None);
    for &(epoch, start) in follower.epochs.iter().rev() {
        if start >= end {
            continue;
        }
        let next = leader.epochs.partition_point(|it| it.0 <= epoch);
        let (Some(previous), Some(following)) = (next.checked_sub(1), leader.epochs.get(next))
        else {
            break;
        };
        let is_unknown = leader.epochs[previous].0 != epoch;
        if !is_unknown && end <= following.1 {
            break;
        }
        if is_unknown || found.is_some() {
            return Some(FollowerState::FarDiverged);
        }
        (end, found) = (start, Some(FollowerState::Diverged));
    }
    found
}

#[cfg(test)]
mod tests;
