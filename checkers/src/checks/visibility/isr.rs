//! Reports `isr-invalid` if a member of the ISR lacked records below its leader's high watermark
//! (R9, R10, R17).
//!
//! A replica that lacks a committed offset may just have left the ISR, so each rule needs proof of
//! its membership. Two probes of the leader with the same partition epoch are such a proof.
//!
//! Kafka reports no partition epoch, and its ISR comes from the metadata cache. That cache learns of
//! the controller's changes before the leader does, but of the leader's own shrinks afterwards. A
//! leader logs each shrink with its high watermark before it requests it. A member in the cache was
//! therefore required for an offset, unless a shrink was logged before that offset was committed.

use std::collections::{BTreeMap, BTreeSet};

use history::{History, LogMeaning, NodeEvent, Probe};

use super::Partition;
use crate::checks::findings::Findings;
use crate::model::capabilities::is_unmanaged;
use crate::model::timeline::{Claim, Source};
use crate::verdict::Validity;
use crate::verdict::anomaly::AnomalyKind::IsrInvalid;

/// The time of a logged shrink, and the leader's high watermark if the message has it.
type Shrink = (u64, Option<i64>);

/// The members that have been reported, each with the epochs of its ISR.
type Reported = BTreeSet<((i32, i32), i32)>;

/// The ISR shrinks by partition and node. Has an entry only if that node's log is known to be read.
pub(super) struct Shrinks<'a>(BTreeMap<(&'a str, &'a str), Vec<Shrink>>);

impl<'a> Shrinks<'a> {
    pub(super) fn new(history: &'a History) -> Self {
        let mut patterns = history.system.iter().flat_map(|system| &system.log_patterns);
        // A user's config may log elections, but no shrinks.
        let are_logged = !is_unmanaged(history)
            && history.discovery.is_none()
            && patterns.any(|it| it.meaning == LogMeaning::Event { event: NodeEvent::IsrShrink });
        let mut shrinks: BTreeMap<_, Vec<_>> = BTreeMap::new();
        // An interrupted run may not have read the last messages.
        for logged in history.node_logs.iter().filter(|_| are_logged && !history.closing.is_empty())
        {
            let Some(partition) = logged.value.partition.as_deref() else { continue };
            let entry = shrinks.entry((partition, logged.value.node.as_str()));
            match logged.value.event {
                NodeEvent::Election => _ = entry.or_default(),
                NodeEvent::IsrShrink => {
                    entry.or_default().push((logged.time_ns, logged.value.offset));
                }
                _ => {}
            }
        }
        Self(shrinks)
    }

    /// Returns true if `leader` requested no shrink in the epoch of `probe` until it had reached
    /// that probe's high watermark.
    fn none_before(&self, partition: &Partition<'_>, leader: &str, probe: &Probe) -> bool {
        let log = partition.timeline.log;
        let since_ns = log.leadership.before(leader, probe.state.leader_epoch);
        self.0.get(&(log.name, leader)).is_some_and(|shrinks| {
            let mut later = shrinks.iter().skip_while(|(time_ns, _)| *time_ns < since_ns);
            later.all(|(_, high_watermark)| *high_watermark >= Some(probe.state.high_watermark))
        })
    }
}

pub(super) fn check(partition: &Partition<'_>, shrinks: &Shrinks<'_>, findings: &mut Findings) {
    let reported = check_members(partition, findings);
    check_former_members(partition, shrinks, reported, findings);
    check_new_members(partition, findings);
}

const fn epochs(probe: &Probe) -> (i32, i32) {
    (probe.state.leader_epoch, probe.state.partition_epoch)
}

/// Returns the claim of a leader's `probe`, which bound the members until `until_ns`.
const fn committed(probe: &Probe, until_ns: u64) -> Claim<'static> {
    Claim::new(
        probe.state.high_watermark,
        probe.index,
        (probe.asked_ns, until_ns),
        Source::Response,
    )
}

/// Checks the members that were probed between two probes of their leader. No permission applies,
/// because a replica that has lost records must leave the ISR.
fn check_members(partition: &Partition<'_>, findings: &mut Findings) -> Reported {
    let mut reported = Reported::new();
    let probes = partition.timeline.log.probes.iter().filter(|it| it.is_atomic());
    let mut leaders: BTreeMap<_, Vec<&Probe>> = BTreeMap::new();
    for probe in probes.clone().filter(|probe| probe.leads) {
        leaders.entry(epochs(probe)).or_default().push(probe);
    }
    for member in probes.filter(|probe| !probe.leads) {
        let Some(leaders) = leaders.get(&epochs(member)) else { continue };
        // Probes are sorted by response time, and those of one node also by request time.
        let earlier = leaders.partition_point(|leader| leader.answered_ns <= member.asked_ns);
        let next = leaders.partition_point(|leader| leader.asked_ns < member.answered_ns);
        if let Some((before, after)) = leaders[..earlier].last().zip(leaders.get(next))
            && before.node == after.node
            && before.state.isr.contains(&member.id)
            && member.state.log_end < before.state.high_watermark
        {
            reported.insert((epochs(before), member.id));
            report(partition, [before, after], member, findings);
        }
    }
    reported
}

/// Checks the members that were probed later, for example because they were down.
fn check_former_members(
    partition: &Partition<'_>,
    shrinks: &Shrinks<'_>,
    mut reported: Reported,
    findings: &mut Findings,
) {
    let mut previous = BTreeMap::new();
    for (leader, after) in partition.timeline.log.probes_from(0).filter(|(_, probe)| probe.leads) {
        let is_cached = !after.is_atomic();
        let before = previous.insert((leader, is_cached), after);
        let Some(before) =
            before.filter(|it| epochs(it) == epochs(after) && it.answered_ns <= after.asked_ns)
        else {
            continue;
        };
        let member_ns = if is_cached { after.answered_ns } else { before.answered_ns };
        for (_, member) in partition.log_ends.lacking(committed(before, member_ns)) {
            if [before, after].iter().all(|probe| probe.state.isr.contains(&member.id))
                && (!is_cached || shrinks.none_before(partition, leader, before))
                && reported.insert((epochs(before), member.id))
            {
                report(partition, [before, after], member, findings);
            }
        }
    }
}

fn report(
    partition: &Partition<'_>,
    [before, after]: [&Probe; 2],
    member: &Probe,
    findings: &mut Findings,
) {
    findings.add(IsrInvalid, Validity::False, || {
        let [leader, node] = [before, member].map(|probe| partition.history.probed.get(probe.node));
        let [from_s, to_s, at_s] =
            [before.answered_ns, after.asked_ns, member.answered_ns].map(|ns| ns as f64 / 1e9);
        let text = format!(
            "leader {leader} had {node} in its ISR from {from_s:.1} s to {to_s:.1} s with high \
             watermark {}, but at {at_s:.1} s that replica's log end offset was {}",
            before.state.high_watermark, member.state.log_end
        );
        partition.example(&text, [before.index, after.index, member.index])
    });
}

/// Checks that a leader waits for a replica as soon as it proposes adding it to the ISR, even
/// before it learns the result (R9). If another broker reports a new member within the same leader
/// epoch, this leader must have proposed it.
fn check_new_members(partition: &Partition<'_>, findings: &mut Findings) {
    // For each leader epoch, the first probe with the highest partition epoch so far.
    let mut newest: BTreeMap<i32, &Probe> = BTreeMap::new();
    let mut reported = BTreeSet::new();
    let probes = partition.timeline.log.probes_from(0);
    for (leader, probe) in probes.filter(|(_, probe)| probe.is_atomic()) {
        let newer = newest.entry(probe.state.leader_epoch).or_insert(probe);
        if epochs(probe) > epochs(newer) {
            *newer = probe;
        }
        if !probe.leads || epochs(probe) == epochs(newer) || newer.answered_ns > probe.asked_ns {
            continue;
        }
        let (high_watermark, epoch) = (probe.state.high_watermark, newer.state.partition_epoch);
        for (node, member) in partition.log_ends.lacking(committed(probe, probe.answered_ns)) {
            let is_new =
                newer.state.isr.contains(&member.id) && !probe.state.isr.contains(&member.id);
            if is_new && reported.insert((epoch, member.id)) {
                findings.add(IsrInvalid, Validity::False, || {
                    let text = format!(
                        "{node} was in the ISR from partition epoch {epoch} and leader {leader} had \
                         high watermark {high_watermark}, but the log end offset of {node} was {}",
                        member.state.log_end
                    );
                    partition.example(&text, [newer.index, probe.index, member.index])
                });
            }
        }
    }
}
