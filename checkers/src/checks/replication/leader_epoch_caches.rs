//! Checks the leader epoch caches in replica probes for `replica-divergence` and
//! `missing-leader-epoch` (R21 to R23).
//!
//! A record below a replica's high watermark is committed, so every replica that commits its offset
//! must have it in the same leader epoch. This holds for probes taken at any two times, until
//! committed records may have been lost (`losses.rs`). The check compares offsets rather than cache
//! entries, because an epoch without records may be in only some caches.
//!
//! Compacted partitions are not compared. A replica that copies a compacted log starts an epoch at
//! its first remaining record, so its cache assigns the removed ones to an earlier epoch.

use std::collections::BTreeMap;

use history::{Capability, History, NameId, Probe};

use crate::checks::checker::{Checker, gray_box};
use crate::model::order::Orders;
use crate::model::survival::compaction::may_rewrite;
use crate::model::topic_ids::attributable_probes;
use crate::permissions::{Act, Subject};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::findings::Findings;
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
.requiring(Capability::ReplicaProbes);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    history.probes.iter().for_each(|probe| own_epoch(history, probe, findings));
    // Group by topic id, because epochs and offsets restart in a recreated topic.
    let mut by_partition: BTreeMap<(NameId, NameId), Vec<&Probe>> = BTreeMap::new();
    let mut compactions = BTreeMap::new();
    for probe in attributable_probes(history) {
        let compaction = *compactions.entry(probe.key).or_insert_with(|| {
            let key = history.probed.get(probe.key);
            let permission = orders.permissions.all(Act::Compact, Subject::Partition(key)).next();
            permission.filter(|_| may_rewrite(history, key))
        });
        match orders.losses.before(probe).or(compaction) {
            Some(permission) => findings.waivers.add(permission, UNCOMPARED_PROBES, 1),
            None => by_partition.entry((probe.key, probe.topic_id)).or_default().push(probe),
        }
    }
    for ((key, _), probes) in by_partition {
        disagreement(history, history.probed.get(key), &spans(&probes), findings);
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

fn spans<'a>(probes: &[&'a Probe]) -> BTreeMap<i32, Span<'a>> {
    let mut spans: BTreeMap<i32, Span<'a>> = BTreeMap::new();
    for &probe in probes {
        let ends = probe.epochs.iter().skip(1).map(|(_, start)| *start).chain([i64::MAX]);
        for ((epoch, start), end) in probe.epochs.iter().zip(ends) {
            let first = (*start).max(probe.state.log_start);
            let last = end.min(probe.state.high_watermark) - 1;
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
