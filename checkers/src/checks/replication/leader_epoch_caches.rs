//! Checks the leader epoch caches in replica probes for `replica-divergence` and
//! `missing-leader-epoch` (R21 to R23).
//!
//! A record below a replica's high watermark is committed, so every replica that commits its offset
//! must have it in the same leader epoch. This holds for probes taken at any two times, unless
//! an election in between may have dropped that offset. The check compares offsets rather than cache
//! entries, because an epoch without records may be in only some caches.
//!
//! Compacted partitions are not compared. A replica that copies a compacted log starts an epoch at
//! its first remaining record, so its cache assigns the removed ones to an earlier epoch.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use history::COORDINATOR_TOPICS;
use history::{Capability, History, Probe};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::compaction::may_rewrite;
use crate::model::order::Orders;
use crate::model::permissions::{Act, Missing, Subject, topic_of};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

/// The name under which a verdict counts the probes that no checker compared with earlier ones.
const UNCOMPARED_PROBES: &str = "uncompared-probes";

/// A committed offset and the probe that reported it.
#[derive(Clone, Copy)]
struct CommittedOffset<'a> {
    offset: i64,
    probe: &'a Probe,
}

/// The lowest and highest committed offsets of a leader epoch. Epochs never decrease along a log,
/// so all offsets in between belong to the same epoch.
type Span<'a> = (CommittedOffset<'a>, CommittedOffset<'a>);

pub(crate) const CHECKER: Checker = gray_box(
    "epoch-vectors",
    &[AnomalyKind::ReplicaDivergence, AnomalyKind::MissingLeaderEpoch],
    check,
)
.requiring(Capability::ReplicaProbes)
.reading("probe of a replica", |history| !history.probes.is_empty());

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    history.probes.iter().for_each(|probe| own_epoch(history, probe, findings));
    // Only for these topics does the history state whether they are compacted.
    let declared = history.promises.iter().flat_map(|event| event.value.topics.keys());
    let mut topics: BTreeSet<&str> =
        declared.map(String::as_str).chain(history.names.iter().map(topic_of)).collect();
    topics.retain(|topic| !COORDINATOR_TOPICS.contains(topic));
    let permissions = &orders.permissions;
    for log in orders.replicas.iter().filter(|log| topics.contains(topic_of(log.name))) {
        let subject = Subject::Partition(log.name);
        let compaction = permissions
            .all(Act::Compact, subject)
            .next()
            .filter(|_| may_rewrite(history, log.name));
        let losses = permissions.losses(log.name);
        let periods = losses.between_elections();
        // The offsets that no election drops later, and all offsets between two such elections.
        let (mut lasting, mut by_period) = (Vec::new(), BTreeMap::<usize, Vec<_>>::new());
        // A damaged cache may stay wrong for the records that its replica had at that time.
        let mut intact_from: BTreeMap<&str, i64> = BTreeMap::new();
        for (node, probe) in log.probes_from(0) {
            let missing = Missing::new(i64::MAX, probe.asked_ns, probe.answered_ns);
            let offset = intact_from.entry(node).or_default();
            if let Some(permission) = losses.of_own(node, missing).or(compaction) {
                *offset = probe.state.log_end;
                findings.waivers.add(permission, UNCOMPARED_PROBES, 1);
                continue;
            }
            lasting.push((probe, *offset..losses.lowest_at_risk(probe.asked_ns)));
            match periods.containing(probe.asked_ns, probe.answered_ns) {
                Ok(period) => by_period.entry(period).or_default().push((probe, *offset..i64::MAX)),
                Err(permission) => findings.waivers.add(permission, UNCOMPARED_PROBES, 1),
            }
        }
        // Without such an election, the only period has the same offsets.
        let across = periods.containing(0, u64::MAX).is_err().then_some(&lasting);
        for probes in by_period.values().chain(across) {
            disagreement(history, log.name, &spans(probes), findings);
        }
    }
}

/// Checks that a leader's cache contains its own epoch, which it must add before its first append
/// (R21). Without that entry, a follower may keep records that the leader lacks.
fn own_epoch(history: &History, probe: &Probe, findings: &mut Findings) {
    let leads_in = probe.state.leader_epoch;
    let Some((newest, _)) = probe.epochs.last().filter(|(newest, _)| *newest < leads_in) else {
        return;
    };
    if !probe.leads {
        return;
    }
    findings.add(AnomalyKind::MissingLeaderEpoch, Validity::False, || {
        let (key, node) = (history.probed.get(probe.key), history.probed.get(probe.node));
        let text = format!(
            "{key}: {node} was the leader in epoch {leads_in}, but its leader epoch cache ended \
             at epoch {newest} (index {}).",
            probe.index
        );
        Example { ops: vec![probe.index], ..Example::new(key, text) }
    });
}

/// Takes each probe with the offsets for which its cache is comparable.
fn spans<'a>(probes: &[(&'a Probe, Range<i64>)]) -> BTreeMap<i32, Span<'a>> {
    let mut spans: BTreeMap<i32, Span<'a>> = BTreeMap::new();
    for &(probe, ref offsets) in probes {
        let ends = probe.epochs.iter().skip(1).map(|(_, start)| *start).chain([i64::MAX]);
        for ((epoch, start), end) in probe.epochs.iter().zip(ends) {
            let first = (*start).max(probe.state.log_start).max(offsets.start);
            let last = end.min(probe.state.high_watermark).min(offsets.end) - 1;
            if first > last {
                continue;
            }
            let (first, last) =
                (CommittedOffset { offset: first, probe }, CommittedOffset { offset: last, probe });
            let (low, high) = spans.entry(*epoch).or_insert((first, last));
            if first.offset < low.offset {
                *low = first;
            }
            if last.offset > high.offset {
                *high = last;
            }
        }
    }
    spans
}

/// Checks that all offsets of each epoch are higher than those of older epochs.
fn disagreement(
    history: &History,
    key: &str,
    spans: &BTreeMap<i32, Span<'_>>,
    findings: &mut Findings,
) {
    let mut furthest: Option<(i32, CommittedOffset<'_>)> = None;
    for (epoch, (least, greatest)) in spans {
        if let Some((older, held)) = furthest
            && held.offset >= least.offset
        {
            findings.add(AnomalyKind::ReplicaDivergence, Validity::False, || {
                let text = format!(
                    "{key}: the leader epoch caches conflict: {} has committed offset {} in epoch \
                     {older}, but {} has offset {} in epoch {epoch}.",
                    history.probed.get(held.probe.node),
                    held.offset,
                    history.probed.get(least.probe.node),
                    least.offset,
                );
                let mut example = Example::new(key, text).offsets([least.offset, held.offset]);
                example.ops = vec![held.probe.index, least.probe.index];
                example.ops.sort_unstable();
                example
            });
        }
        if furthest.is_none_or(|(_, held)| greatest.offset > held.offset) {
            furthest = Some((*epoch, *greatest));
        }
    }
}
