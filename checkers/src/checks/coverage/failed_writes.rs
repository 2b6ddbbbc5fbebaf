//! Makes liveness unknown if most writes failed although no fault explains that.
//!
//! The closing writes are retried until they succeed, so they satisfy the other checkers even if the
//! workload has achieved almost nothing. That is no anomaly, because the rate may exceed what the host
//! or the cluster can serve.
//!
//! A write is *calm* if it overlaps no fault, nor the time to settle after one. A set of writes is
//! reported if most of it failed, and so did most and at least [`MIN_FAILURES`] of its calm writes.
//! The sets are all sends, all transactions and, in a run without faults, the sends to each partition.
//!
//! A deliberate abort and a send with `acks=0` have not failed. A scenario's steps state their own
//! expectations, so only its load counts, until a step changes a config. Deleted topics do not count.

use std::collections::BTreeMap;

use history::client_error::ErrorCode;
use history::fault::StepKind;
use history::source::printable;
use history::{History, NameId, OpId, Operation};
use rustc_hash::FxHashMap;

use crate::checks::findings::Findings;
use crate::model::order::{Orders, Partition};
use crate::model::permissions::SETTLE_NS;
use crate::model::starvation;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::names::WRITES;
use crate::verdict::sentence::Sentence;

/// Fewer writes can be those of one batch.
const MIN_FAILURES: usize = 20;
const SECOND_NS: u64 = 1_000_000_000;

struct Writes<'a> {
    history: &'a History,
    errors: FxHashMap<OpId, NameId>,
    /// The inclusive intervals that are not calm. Both their starts and their ends ascend.
    disturbed: Vec<(u64, u64)>,
    is_scenario: bool,
}

pub(super) fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let Some(writes) = Writes::new(history) else { return };
    let live = || orders.partitions.iter().filter(|it| !history.deleted.contains(it.name()));
    let found = writes
        .judge("sends", &writes.select("send", live()))
        .or_else(|| writes.judge("transactions", &writes.select("txn", live())))
        .or_else(|| {
            live().filter(|_| writes.disturbed.is_empty()).find_map(|it| {
                writes.judge(&format!("sends to {}", it.name()), &writes.select("send", [it]))
            })
        });
    if let Some((origin, reason)) = found {
        findings.inconclusive_due_to(origin, WRITES, Class::Liveness, reason);
    }
}

impl<'a> Writes<'a> {
    /// Returns `None` if too few calm writes failed. Imports and the windows of a watch have no plan,
    /// and do not show their faults.
    fn new(history: &'a History) -> Option<Self> {
        let is_scenario = !history.plan.as_ref()?["scenario"].is_null();
        let codes: Vec<_> = history.error_texts.iter().map(ErrorCode::of).collect();
        let errors = history.client_errors.iter().filter(|it| {
            codes[it.text as usize] != Some(ErrorCode::Deliberate) && history.op(it.op).sends > 0
        });
        let errors = errors.map(|it| (it.op, it.text)).collect();
        let writes = Self { history, errors, disturbed: disturbed(history), is_scenario };
        let calm = writes.errors.keys().filter(|id| writes.is_calm(history.op(**id)));
        (calm.count() >= MIN_FAILURES).then_some(writes)
    }

    fn is_calm(&self, op: &Operation) -> bool {
        let next = self.disturbed.partition_point(|it| it.1 < op.invoked_ns);
        self.disturbed.get(next).is_none_or(|it| op.completed_ns < it.0)
    }

    /// Returns the operations of `function` that wrote to `partitions`, in order.
    fn select<'p, 'h: 'p>(
        &self,
        function: &str,
        partitions: impl IntoIterator<Item = &'p Partition<'h>>,
    ) -> Vec<OpId> {
        let function = self.history.functions.find(function);
        let sends = partitions.into_iter().flat_map(|it| &it.log.sends);
        let mut ops: Vec<OpId> = sends.map(|it| it.op).collect();
        ops.retain(|id| {
            let op = self.history.op(*id);
            let is_scheduled = op.wanted_ns < op.invoked_ns;
            Some(op.function) == function && (is_scheduled || !self.is_scenario)
        });
        ops.sort_unstable();
        ops.dedup();
        ops
    }

    /// Returns the gap that `ops` leave, if any.
    fn judge(&self, noun: &str, ops: &[OpId]) -> Option<(GapOrigin, Sentence)> {
        let history = self.history;
        let calm = || ops.iter().filter(|id| self.is_calm(history.op(**id)));
        let failed: Vec<_> =
            calm().filter_map(|id| Some((history.op(*id), *self.errors.get(id)?))).collect();
        let (count, total) = (failed.len(), calm().count());
        let in_all = ops.iter().filter(|id| self.errors.contains_key(id)).count();
        if count < MIN_FAILURES || count <= total / 2 || in_all <= ops.len() / 2 {
            return None;
        }
        let mut by_name: BTreeMap<&str, (usize, u32)> = BTreeMap::new();
        for (op, text) in &failed {
            let name = history.error_texts.get(*text).split(':').next()?;
            by_name.entry(name).or_insert((0, op.completed)).0 += 1;
        }
        let (error, (times, index)) = by_name.into_iter().max_by_key(|it| it.1)?;
        let from_ns = failed.iter().map(|it| it.0.invoked_ns).min()?;
        let to_ns = failed.iter().map(|it| it.0.completed_ns).max()?;
        let (origin, cause) = attribute(history, from_ns, to_ns);
        let reason = Sentence::summarized(
            format!("{count} of {total} {noun} failed while no fault was active"),
            format!("{times} ended with {}, starting at ", printable(error)),
        );
        let reason = reason.cite(index).then(format!("; {cause}"));
        Some((origin, reason))
    }
}

/// Blames the host only if the run lost a quarter of the time in which its writes failed.
fn attribute(history: &History, from_ns: u64, to_ns: u64) -> (GapOrigin, String) {
    let length_ns = to_ns.saturating_sub(from_ns);
    let lost_ns = starvation::lost_ns(history, &(from_ns..to_ns)).min(length_ns);
    if lost_ns <= length_ns / 4 {
        let advice = "check the brokers' logs and the clients' configs, or lower --rate";
        return (GapOrigin::Cluster, advice.to_owned());
    }
    let [lost, length] = [lost_ns, length_ns].map(|it| it.div_ceil(SECOND_NS));
    let cause = format!(
        "the host starved the run of CPU for {lost} of those {length} s, so repeat it on an idle \
         host"
    );
    (GapOrigin::Host, cause)
}

/// Returns [`Writes::disturbed`]. No event ends the effect of a node's own exit or of a new config.
fn disturbed(history: &History) -> Vec<(u64, u64)> {
    let faults = history.faults();
    let injected = faults.possible().map(|it| (it.requested.time_ns, it.end().time_ns));
    let configs =
        faults.steps.iter().filter(|it| matches!(it.value.kind, StepKind::Configure { .. }));
    let lasting = configs.map(|it| it.time_ns).chain(faults.crashes.iter().map(|it| it.time_ns));
    let mut intervals: Vec<_> = injected.chain(lasting.map(|it| (it, u64::MAX))).collect();
    intervals.sort_unstable();
    let mut latest_ns = 0;
    for (_, end_ns) in &mut intervals {
        latest_ns = end_ns.saturating_add(SETTLE_NS).max(latest_ns);
        *end_ns = latest_ns;
    }
    intervals
}

#[cfg(test)]
mod tests {
    use history::At;
    use history::wait::StarvedValue;

    use super::*;

    #[test]
    fn host_is_blamed_only_for_starvation_while_the_writes_failed() {
        let value = StarvedValue { since_ns: 0, lost_ms: 3_000 };
        let starved = vec![At { index: 0, time_ns: 4 * SECOND_NS, value }];
        let history = History { starved, ..History::default() };
        let origins = [(0, 10), (0, 20), (5, 10)]
            .map(|(from_s, to_s)| attribute(&history, from_s * SECOND_NS, to_s * SECOND_NS).0);
        assert_eq!(origins, [GapOrigin::Host, GapOrigin::Cluster, GapOrigin::Cluster]);
    }
}
