//! Summary metrics for comparing runs.

use std::collections::{BTreeMap, BTreeSet};

use checkers::Verdict;
use checkers::{Availability, cluster_gaps, partition_gaps};
use diagnosis::transaction_log::is_transaction;
use history::{Change, History, NameId, Outcome, Probe};
use serde::{Deserialize, Serialize};

/// Settling time after a heal. Sends in this period count as neither fault-free nor under a fault.
const SETTLE_NS: u64 = 3_000_000_000;
/// Minimum gap between acknowledgements for which a partition counts as unavailable.
const UNAVAILABLE_NS: u64 = 1_000_000_000;

/// The metrics of one run. Times are in milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Figures {
    /// The longest time without an acknowledged send.
    pub longest_gap_ms: Option<f64>,
    /// The longest time without an acknowledged send to a single partition.
    pub longest_partition_gap_ms: Option<f64>,
    /// The total time for which a partition was unavailable, averaged over the partitions.
    pub partition_downtime_ms: Option<f64>,
    /// Time from the last heal until all partitions had recovered.
    pub recovery_ms: Option<f64>,
    /// Latencies while no fault was active.
    pub quiet: Latencies,
    /// Metrics by fault name.
    pub faults: BTreeMap<String, UnderFault>,
    /// Number of ISR changes seen in leader probes.
    pub isr_changes: u64,
    /// Number of leader epoch increments over all partitions.
    pub elections: u64,
    /// Number of times a group member had partitions assigned or revoked.
    pub rebalances: u64,
    /// Error counts by operation and code, such as `send timed-out`.
    pub errors: BTreeMap<String, u64>,
    /// The initial period that latencies and gaps exclude.
    pub warm_up_ms: u64,
    /// The faults that the plan requested but that were never injected.
    pub missed_faults: Vec<String>,
    /// The verdict's warnings, such as CPU contention.
    pub warnings: Vec<String>,
    /// `None` if the verdict has no ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writes: Option<Writes>,
}

/// The numbers of writes in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writes {
    pub acknowledged: u64,
    pub lost: u64,
}

/// Latencies of the sends that were scheduled within some period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Latencies {
    /// Median time from a send to its acknowledgement.
    pub send_p50_ms: Option<f64>,
    pub send_p99_ms: Option<f64>,
    /// Median time from a send to the first read of its record.
    pub end_to_end_p50_ms: Option<f64>,
    pub end_to_end_p99_ms: Option<f64>,
}

/// The impact of one kind of fault. Each duration is the worst over all injections.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct UnderFault {
    /// Number of injections.
    pub times: u64,
    /// Longest gap between acknowledgements that started during the fault.
    pub longest_gap_ms: Option<f64>,
    /// Longest gap of a single partition that overlaps the fault, measured from the injection.
    pub longest_partition_gap_ms: Option<f64>,
    /// Time from injection to the first acknowledgement of a send invoked after it.
    pub first_ok_ms: Option<f64>,
    /// Time from the heal until every partition had a full ISR, unless another fault came first.
    pub whole_isr_ms: Option<f64>,
    /// Latencies while the fault was active.
    pub latencies: Latencies,
}

/// Computes the metrics of a checked run.
pub fn figures(history: &History, verdict: &Verdict, warm_up_ms: u64) -> Figures {
    let start_ns = history.operations.iter().map(|op| op.wanted_ns).min().unwrap_or(0);
    let warm_ns = start_ns.saturating_add(warm_up_ms.saturating_mul(1_000_000));
    let partitions = partition_gaps(history, 0);
    let gaps = || partitions.values().flatten();
    let downtime_ns = lengths_after(gaps(), warm_ns).filter(|ns| *ns >= UNAVAILABLE_NS).sum();
    let windows = &verdict.stats.fault_windows;
    let leaders = leaders(history);
    let mut faults: BTreeMap<String, UnderFault> = BTreeMap::new();
    let acknowledged = acknowledged(history);
    let mut sends = measured(history);
    sends.retain(|send| send.asked_ns >= warm_ns);
    for window in windows {
        let under = faults.entry(window.fault.clone()).or_default();
        let within = (window.start_ns, window.end_ns);
        under.times += 1;
        worst(&mut under.longest_gap_ms, longest_gap(&acknowledged, within));
        let overlapping = gaps().filter(|gap| gap.start_ns <= window.end_ns);
        let longest = lengths_after(overlapping, window.start_ns).max();
        worst(&mut under.longest_partition_gap_ms, longest.map(millis));
        let first = acknowledged.iter().find(|(asked, _)| *asked >= window.start_ns);
        worst(&mut under.first_ok_ms, first.map(|(_, ok)| millis(ok - window.start_ns)));
        let next = windows.iter().map(|next| next.start_ns).filter(|start| *start > window.end_ns);
        if window.healed {
            let whole = whole_isr(&leaders, window.end_ns);
            let whole = whole.filter(|at| next.min().is_none_or(|next| *at < next));
            worst(&mut under.whole_isr_ms, whole.map(|at| millis(at - window.end_ns)));
        }
    }
    for (name, under) in &mut faults {
        let held = |at: u64| {
            let mut same = windows.iter().filter(|window| window.fault == *name);
            same.any(|window| (window.start_ns..=window.end_ns).contains(&at))
        };
        under.latencies = latencies(sends.iter().filter(|send| held(send.asked_ns)));
    }
    let disturbed = |at: u64| {
        windows.iter().any(|window| (window.start_ns..=window.end_ns + SETTLE_NS).contains(&at))
    };
    let mut recoveries = history.recovery.iter().filter(|looked| !looked.value.expected);
    let recovery = recoveries.next_back().and_then(|looked| looked.value.waited_ms);
    let errors = history.errors.iter().map(|((function, code), count)| {
        (format!("{} {code}", history.functions.get(*function)), *count)
    });
    let rebalances = history.setups.values().flatten();
    Figures {
        writes: verdict
            .ledger
            .as_ref()
            .map(|it| Writes { acknowledged: it.acknowledged, lost: it.lost }),
        longest_gap_ms: lengths_after(cluster_gaps(history, 0).iter(), warm_ns).max().map(millis),
        longest_partition_gap_ms: lengths_after(gaps(), warm_ns).max().map(millis),
        partition_downtime_ms: (!partitions.is_empty())
            .then(|| millis(downtime_ns) / partitions.len() as f64),
        recovery_ms: recovery.map(|ms| ms as f64),
        quiet: latencies(sends.iter().filter(|send| !disturbed(send.asked_ns))),
        faults,
        isr_changes: leaders.values().map(|looks| isr_changes(looks)).sum(),
        elections: leaders.values().map(|looks| elections(looks)).sum(),
        rebalances: rebalances
            .filter(|setup| matches!(setup.change, Change::Rebalance { .. }))
            .count() as u64,
        errors: errors.collect(),
        warm_up_ms,
        missed_faults: Vec::new(),
        warnings: verdict.warnings_with_lines(),
    }
}

/// Returns the length of each gap's part after `since_ns`.
fn lengths_after<'a>(
    gaps: impl Iterator<Item = &'a Availability>,
    since_ns: u64,
) -> impl Iterator<Item = u64> {
    gaps.filter_map(move |gap| gap.end_ns.checked_sub(gap.start_ns.max(since_ns)))
}

fn millis(ns: u64) -> f64 {
    ns as f64 / 1e6
}

fn worst(known: &mut Option<f64>, other: Option<f64>) {
    *known = match (*known, other) {
        (Some(known), Some(other)) => Some(known.max(other)),
        (known, other) => known.or(other),
    };
}

/// Returns the invocation and completion time of each acknowledged send, sorted by completion.
fn acknowledged(history: &History) -> Vec<(u64, u64)> {
    let ok = |op: &&history::Operation| op.sends > 0 && op.outcome == Outcome::Ok;
    let plain = (0..).zip(&history.operations).filter(|(id, _)| !is_transaction(history, *id));
    let sends = plain.map(|(_, op)| op).filter(ok);
    let mut sends: Vec<_> = sends.map(|op| (op.invoked_ns, op.completed_ns)).collect();
    sends.sort_unstable_by_key(|(_, completed)| *completed);
    sends
}

/// Returns the longest gap between acknowledgements that starts in `start..=end`, in milliseconds.
fn longest_gap(acknowledged: &[(u64, u64)], (start, end): (u64, u64)) -> Option<f64> {
    let first = acknowledged.partition_point(|(_, ok)| *ok < start);
    let mut since = start;
    let mut longest = 0;
    for (_, ok) in acknowledged.get(first..)? {
        longest = longest.max(ok - since);
        since = *ok;
        if since > end {
            return Some(millis(longest));
        }
    }
    // Nothing was acknowledged after the fault: the clients had finished or were still waiting.
    (since > start).then(|| millis(longest))
}

/// A send with its latencies.
#[expect(clippy::struct_field_names, reason = "field names include their unit")]
struct Measured {
    asked_ns: u64,
    acknowledged_ns: u64,
    /// End-to-end latency, if the record was read.
    seen_ns: Option<u64>,
}

fn measured(history: &History) -> Vec<Measured> {
    let mut all = Vec::new();
    for log in &history.logs {
        let seen = history.first_reads(log);
        for sent in &log.sends {
            let op = history.op(sent.op);
            if op.outcome == Outcome::Ok && !is_transaction(history, sent.op) {
                all.push(Measured {
                    asked_ns: op.wanted_ns,
                    acknowledged_ns: op.completed_ns.saturating_sub(op.wanted_ns),
                    seen_ns: seen.get(&sent.value).map(|at| at.saturating_sub(op.wanted_ns)),
                });
            }
        }
    }
    all
}

fn latencies<'a>(sends: impl Iterator<Item = &'a Measured>) -> Latencies {
    let (mut acknowledged, mut seen) = (Vec::new(), Vec::new());
    for send in sends {
        acknowledged.push(send.acknowledged_ns);
        seen.extend(send.seen_ns);
    }
    acknowledged.sort_unstable();
    seen.sort_unstable();
    Latencies {
        send_p50_ms: quantile(&acknowledged, 0.5),
        send_p99_ms: quantile(&acknowledged, 0.99),
        end_to_end_p50_ms: quantile(&seen, 0.5),
        end_to_end_p99_ms: quantile(&seen, 0.99),
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a list index")]
fn quantile(sorted: &[u64], share: f64) -> Option<f64> {
    let place = (sorted.len() as f64 * share).ceil() as usize;
    sorted.get(place.saturating_sub(1)).map(|ns| millis(*ns))
}

/// Groups the leader probes by partition, in history order.
fn leaders(history: &History) -> BTreeMap<NameId, Vec<&Probe>> {
    let mut leaders: BTreeMap<NameId, Vec<&Probe>> = BTreeMap::new();
    for probe in history.probes.iter().filter(|probe| probe.leads) {
        leaders.entry(probe.key).or_default().push(probe);
    }
    leaders
}

/// Returns the time by which every partition had been probed with a full ISR after `since_ns`.
fn whole_isr(leaders: &BTreeMap<NameId, Vec<&Probe>>, since_ns: u64) -> Option<u64> {
    let whole = leaders.values().map(|looks| {
        let replicas = looks.iter().map(|look| look.state.isr.len()).max()?;
        let mut later = looks.iter().filter(|look| look.asked_ns >= since_ns);
        later.find(|look| look.state.isr.len() == replicas).map(|look| look.answered_ns)
    });
    whole.collect::<Option<Vec<_>>>()?.into_iter().max()
}

fn isr_changes(looks: &[&Probe]) -> u64 {
    let isr = |look: &Probe| look.state.isr.iter().copied().collect::<BTreeSet<i32>>();
    looks.windows(2).filter(|two| isr(two[0]) != isr(two[1])).count() as u64
}

fn elections(looks: &[&Probe]) -> u64 {
    let epochs: BTreeSet<i32> = looks.iter().map(|look| look.state.leader_epoch).collect();
    let (first, last) = (epochs.first(), epochs.last());
    first.zip(last).map_or(0, |(first, last)| u64::from(first.abs_diff(*last)))
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;

    fn evaluate(warm_up_ms: u64, lines: &[&str]) -> Figures {
        let mut text = String::new();
        for (index, line) in lines.iter().enumerate() {
            let _ = writeln!(text, "{{\"index\":{index},{line}}}");
        }
        let history = History::read(text.as_bytes()).unwrap();
        figures(&history, &diagnosis::judge(&history, &checkers::Options::default()), warm_up_ms)
    }

    #[test]
    fn metrics_under_a_fault_are_separate_from_fault_free_metrics() {
        let figures = evaluate(
            0,
            &[
                r#""time":1000000,"process":1,"type":"invoke","f":"send","value":[["send","t-0",1]]"#,
                r#""time":3000000,"process":1,"type":"ok","f":"send","value":[["send","t-0",[0,1]]]"#,
                r#""time":4000000,"process":2,"type":"invoke","f":"poll","value":[["poll"]]"#,
                r#""time":6000000,"process":2,"type":"ok","f":"poll","value":[["poll",{"t-0":[[0,1]]}]]"#,
                r#""time":10000000,"process":"nemesis","type":"info","f":"kill","value":{"id":0,"phase":"asked"}"#,
                r#""time":10000000,"process":"nemesis","type":"info","f":"kill","value":{"id":0,"phase":"done","outcome":"installed"}"#,
                r#""time":20000000,"process":1,"type":"invoke","f":"send","value":[["send","t-0",2]]"#,
                r#""time":60000000,"process":1,"type":"ok","f":"send","value":[["send","t-0",[1,2]]]"#,
                r#""time":70000000,"process":"nemesis","type":"info","f":"start","value":{"id":0,"phase":"asked"}"#,
                r#""time":70000000,"process":"nemesis","type":"info","f":"start","value":{"id":0,"phase":"done","outcome":"healed"}"#,
                r#""time":80000000,"process":1,"type":"invoke","f":"send","value":[["send","t-0",3]]"#,
                r#""time":81000000,"process":1,"type":"fail","f":"send","value":[["send","t-0",3]],"error":"not-leader: n2""#,
            ],
        );
        assert_eq!(figures.quiet.send_p99_ms, Some(2.0));
        assert_eq!(figures.quiet.end_to_end_p50_ms, Some(5.0));
        let kill = &figures.faults["kill"];
        assert_eq!((kill.times, kill.first_ok_ms), (1, Some(50.0)));
        assert_eq!((kill.longest_gap_ms, kill.latencies.send_p50_ms), (Some(50.0), Some(40.0)));
        assert_eq!(kill.longest_partition_gap_ms, Some(40.0));
        assert_eq!(kill.whole_isr_ms, None, "no replica was probed");
        assert_eq!(figures.errors, BTreeMap::from([("send not-leader".to_owned(), 1)]));
    }

    #[test]
    fn warm_up_is_excluded_from_latencies_and_gaps() {
        let lines = [
            r#""time":0,"process":1,"type":"invoke","f":"send","value":[["send","t-0",1]]"#,
            r#""time":2000000000,"process":1,"type":"ok","f":"send","value":[["send","t-0",[0,1]]]"#,
            r#""time":4000000000,"process":1,"type":"invoke","f":"send","value":[["send","t-0",2]]"#,
            r#""time":4002000000,"process":1,"type":"ok","f":"send","value":[["send","t-0",[1,2]]]"#,
        ];
        for (warm_up_ms, longest, downtime) in [(0, 2_000.0, 2_000.0), (3_000, 2.0, 0.0)] {
            let run = evaluate(warm_up_ms, &lines);
            let times = [run.quiet.send_p99_ms, run.longest_gap_ms, run.longest_partition_gap_ms];
            assert_eq!((times, run.partition_downtime_ms), ([Some(longest); 3], Some(downtime)));
        }
    }

    #[test]
    fn isr_changes_and_elections_are_counted_from_leader_probes() {
        let look = |at: u64, epoch: i32, isr: &str| {
            format!(
                r#""time":{at},"process":"observer","type":"info","f":"probe","value":{{"node":"n1","id":1,"key":"t-0","asked_ns":{at},"leads":true,"leader_epoch":{epoch},"partition_epoch":1,"isr":[{isr}],"high_watermark":0,"log_end":0,"log_start":0,"epochs":[]}}"#
            )
        };
        let looks =
            [look(1, 0, "1,2"), look(2, 0, "2,1"), look(3, 0, "1"), look(9_000_000, 2, "1,2")];
        let lines: Vec<&str> = looks.iter().map(String::as_str).collect();
        let figures = evaluate(0, &lines);
        assert_eq!((figures.isr_changes, figures.elections), (2, 2));
    }
}
