//! `sluggish`: during a fault-free interval, the cluster misses an SLO or is much slower than
//! before the first fault.

use std::collections::BTreeMap;
use std::slice;

use history::{CommitPhase, History, Measured, Operation, Outcome, SloLimit};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::starvation;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = overall("sluggish", &[AnomalyKind::Sluggish], check);

/// Time excluded after a fault, while clients discover new leaders and drain their backlog.
const SETTLE_NS: u64 = 3_000_000_000;
/// Time excluded at the start, while clients connect and fetch metadata.
const WARM_UP_NS: u64 = 1_000_000_000;
/// The minimum number of samples for a quantile.
const MIN_SAMPLES: usize = 50;
/// The slowdown factor, relative to the median before the first fault, that is reported even
/// without an SLO.
const SLOWDOWN_FACTOR: u64 = 10;
/// Medians below this are never reported as a slowdown, because a busy host can cause them.
const MIN_MEDIAN_NS: u64 = 500_000_000;

/// One measured duration.
#[derive(Clone, Copy)]
struct Sample {
    duration_ns: u64,
    start_ns: u64,
    /// Index of the event that ended it.
    index: u64,
}

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let fault_free = without_busy(fault_free(history), history);
    for slo in &history.slos {
        check_slo(slo, history, &fault_free, findings);
    }
    compare_with_baseline(history, &fault_free, findings);
}

/// Returns the fault-free intervals as (start, end), excluding warm-up and settling time.
fn fault_free(history: &History) -> Vec<(u64, u64)> {
    let mut times = operations(history, "send").map(|op| op.completed_ns);
    let Some(time_ns) = times.next() else { return Vec::new() };
    let (first_ns, last_ns) =
        times.fold((time_ns, time_ns), |(min, max), ns| (min.min(ns), max.max(ns)));
    let mut fault_free = Vec::new();
    let mut since_ns = first_ns + WARM_UP_NS;
    // An application that restarts competes with the cluster for the host.
    for fault in history.all_faults().possible() {
        if since_ns < fault.requested.time_ns {
            fault_free.push((since_ns, fault.requested.time_ns));
        }
        let mut end_ns = fault.end().time_ns;
        // A hook that starts a broker returns before the broker serves requests.
        if fault.targets.hook {
            end_ns = writable_at(history, end_ns);
        }
        since_ns = since_ns.max(end_ns.saturating_add(SETTLE_NS));
    }
    // A node that exited by itself is reported as such. It is down until it is started again.
    let crash = history.all_faults().crashes.last();
    since_ns = since_ns.max(crash.map_or(0, |crash| crash.time_ns.saturating_add(SETTLE_NS)));
    if since_ns < last_ns {
        fault_free.push((since_ns, last_ns));
    }
    fault_free
}

/// Returns the time by which the partitions had each acknowledged a send invoked after `since_ns`.
fn writable_at(history: &History, since_ns: u64) -> u64 {
    let first_acknowledgements = history.logs.iter().filter_map(|log| {
        let earlier = log.sends.partition_point(|sent| history.op(sent.op).completed_ns < since_ns);
        let mut later = log.sends[earlier..].iter().map(|sent| history.op(sent.op));
        later.find(|op| op.outcome == Outcome::Ok && op.invoked_ns >= since_ns)
    });
    first_acknowledgements.map(|op| op.completed_ns).max().unwrap_or(since_ns)
}

/// Removes the intervals of CPU contention or starvation, and the time to drain their backlog.
fn without_busy(fault_free: Vec<(u64, u64)>, history: &History) -> Vec<(u64, u64)> {
    let contended = history.busy.iter().map(|one| (one.value.since_ns, one.time_ns + WARM_UP_NS));
    let starved = history.starved.iter().map(|one| {
        let drain_ns = if starvation::is_stall(one) { SETTLE_NS } else { WARM_UP_NS };
        (one.value.since_ns, one.time_ns.saturating_add(drain_ns))
    });
    let mut busy: Vec<_> = contended.chain(starved).collect();
    busy.sort_unstable();
    let mut busy = busy.into_iter().peekable();
    let mut left = Vec::new();
    for (mut from, to) in fault_free {
        while busy.next_if(|(_, until)| *until <= from).is_some() {}
        while let Some((since, until)) = busy.peek().copied().filter(|(since, _)| *since < to) {
            if from < since {
                left.push((from, since));
            }
            from = from.max(until);
            if until >= to {
                break;
            }
            busy.next();
        }
        if from < to {
            left.push((from, to));
        }
    }
    left
}

/// Returns the successful operations named `function`.
fn operations<'a>(
    history: &'a History,
    function: &str,
) -> impl Iterator<Item = &'a Operation> + Clone {
    let function = history.functions.find(function);
    let all = history.operations.iter();
    all.filter(move |op| Some(op.function) == function && op.outcome == Outcome::Ok)
}

fn latencies(history: &History, function: &str) -> impl Iterator<Item = Sample> {
    operations(history, function).map(|op| Sample {
        duration_ns: op.completed_ns.saturating_sub(op.wanted_ns),
        start_ns: op.wanted_ns,
        index: op.completed.into(),
    })
}

fn commits(history: &History) -> Vec<Sample> {
    let sent: BTreeMap<u64, u64> = history
        .commits
        .iter()
        .filter(|commit| commit.value.phase == CommitPhase::Asked)
        .map(|commit| (commit.value.id, commit.time_ns))
        .collect();
    let ended = history.commits.iter().filter(|one| one.value.phase == CommitPhase::Acknowledged);
    let taken = ended.filter_map(|end| {
        let start_ns = *sent.get(&end.value.id)?;
        Some(Sample { duration_ns: end.time_ns - start_ns, start_ns, index: end.index })
    });
    taken.collect()
}

/// Returns, for each acknowledgement, the time since the previous one or since the send was
/// scheduled, whichever is shorter.
fn gaps(history: &History) -> Vec<Sample> {
    let mut sends: Vec<&Operation> = operations(history, "send").collect();
    sends.sort_by_key(|op| op.completed_ns);
    let mut last_ns = 0;
    let gaps = sends.into_iter().map(|op| {
        let start_ns = last_ns.max(op.wanted_ns);
        last_ns = op.completed_ns;
        Sample { duration_ns: op.completed_ns - start_ns, start_ns, index: op.completed.into() }
    });
    gaps.collect()
}

/// Returns the samples that lie entirely within a `fault_free` interval, sorted by duration.
fn within(samples: impl IntoIterator<Item = Sample>, fault_free: &[(u64, u64)]) -> Vec<Sample> {
    let is_fault_free = |sample: &Sample| interval_of(sample, fault_free).is_some();
    let mut samples: Vec<Sample> = samples.into_iter().filter(is_fault_free).collect();
    samples.sort_by_key(|sample| sample.duration_ns);
    samples
}

/// Returns the index of the interval that contains all of `sample`.
fn interval_of(sample: &Sample, intervals: &[(u64, u64)]) -> Option<usize> {
    let index = intervals.partition_point(|(from, _)| *from <= sample.start_ns).checked_sub(1)?;
    (sample.start_ns + sample.duration_ns <= intervals[index].1).then_some(index)
}

fn at(samples: &[Sample], quantile: f64) -> Option<&Sample> {
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the rank is at most the sample count"
    )]
    let rank = (quantile * samples.len() as f64).ceil() as usize;
    samples.get(rank.clamp(1, samples.len().max(1)) - 1)
}

/// Checks one SLO.
fn check_slo(
    slo: &SloLimit,
    history: &History,
    fault_free: &[(u64, u64)],
    findings: &mut Findings,
) {
    let (samples, min_samples) = match slo.of {
        Measured::Send => (within(latencies(history, "send"), fault_free), MIN_SAMPLES),
        Measured::Poll => (within(latencies(history, "poll"), fault_free), MIN_SAMPLES),
        Measured::Commit => (within(commits(history), fault_free), 1),
        Measured::Gap => (within(gaps(history), fault_free), MIN_SAMPLES),
        Measured::Recovery => (recoveries(history), 1),
    };
    if samples.len() < min_samples {
        findings.unknown_due_to(
            GapOrigin::Test,
            Class::Performance,
            format!(
                "SLO `{}` was not checked: too few samples ({}) in fault-free intervals",
                slo.text,
                samples.len()
            ),
        );
        return;
    }
    let Some(found) = at(&samples, slo.quantile) else { return };
    let limit_ns = slo.limit_ms.saturating_mul(1_000_000);
    if found.duration_ns < limit_ns {
        return;
    }
    let window = found.start_ns..found.start_ns.saturating_add(found.duration_ns);
    if found.duration_ns.saturating_sub(starvation::lost_ns(history, &window)) < limit_ns {
        let reason = format!("`{}` was exceeded while the run was starved of CPU", slo.text);
        return findings.unknown_due_to(GapOrigin::Host, Class::Performance, reason);
    }
    findings.add(AnomalyKind::Sluggish, Validity::False, || {
        let text = format!(
            "SLO `{}` was violated: measured {} ms, for example at {:.1} s (index {}).",
            slo.text,
            found.duration_ns / 1_000_000,
            found.start_ns as f64 / 1e9,
            found.index
        );
        let mut example = Example::new("", text);
        example.ops.push(found.index);
        example
    });
}

/// Returns the times from healing all faults to recovery, sorted by duration.
fn recoveries(history: &History) -> Vec<Sample> {
    let looks = history.recovery.iter().filter(|look| look.value.step.is_none());
    let mut samples: Vec<Sample> = looks
        .filter_map(|look| {
            let duration_ns = look.value.waited_ms?.saturating_mul(1_000_000);
            let start_ns = look.time_ns.saturating_sub(duration_ns);
            Some(Sample { duration_ns, start_ns, index: look.index })
        })
        .collect();
    samples.sort_by_key(|sample| sample.duration_ns);
    samples
}

/// Compares the median send latency of each later fault-free interval with the baseline before the
/// first fault.
fn compare_with_baseline(history: &History, fault_free: &[(u64, u64)], findings: &mut Findings) {
    let Some(first_fault) = history.all_faults().possible().next() else { return };
    let first_fault_ns = first_fault.requested.time_ns;
    // Avoid copying and sorting every send unless, in some interval, at least half of the sends are
    // slow.
    let mut slow_surplus = vec![None; fault_free.len()];
    for sample in latencies(history, "send") {
        if let Some(index) = interval_of(&sample, fault_free) {
            *slow_surplus[index].get_or_insert(0_i64) +=
                if sample.duration_ns >= MIN_MEDIAN_NS { 1 } else { -1 };
        }
    }
    if slow_surplus.iter().all(|surplus| *surplus < Some(0)) {
        return;
    }
    // Sort by start time, so that binary search finds each window's samples.
    let mut sends: Vec<Sample> = latencies(history, "send").collect();
    sends.sort_by_key(|sample| sample.start_ns);
    let median = |window: &(u64, u64)| {
        let position = |time_ns| sends.partition_point(|sample| sample.start_ns < time_ns);
        let begun = sends.get(position(window.0)..position(window.1)).unwrap_or_default();
        let samples = within(begun.iter().copied(), slice::from_ref(window));
        (samples.len() >= MIN_SAMPLES).then(|| at(&samples, 0.5).copied()).flatten()
    };
    let (before, after): (Vec<_>, Vec<_>) =
        fault_free.iter().partition(|(_, to)| *to <= first_fault_ns);
    let Some(baseline) = before.first().copied().and_then(median) else { return };
    for (window, found) in after.iter().filter_map(|window| Some((window, median(window)?))) {
        if found.duration_ns < MIN_MEDIAN_NS
            || found.duration_ns < SLOWDOWN_FACTOR * baseline.duration_ns
        {
            continue;
        }
        findings.add(AnomalyKind::Sluggish, Validity::False, || {
            let text = format!(
                "Median send latency in the fault-free interval from {:.1} s to {:.1} s was {} ms \
                 (index {}), compared with {} ms before the first fault (index {}).",
                window.0 as f64 / 1e9,
                window.1 as f64 / 1e9,
                found.duration_ns / 1_000_000,
                found.index,
                baseline.duration_ns / 1_000_000,
                baseline.index
            );
            let mut example = Example::new("", text);
            example.ops = vec![baseline.index, found.index];
            example
        });
    }
}

#[cfg(test)]
mod tests {
    use history::{At, BusyValue};
    use serde_json::{Value as Json, json};

    use super::*;

    const S: u64 = 1_000_000_000;

    /// Time, process, type, `f` and value.
    type Line = (u64, Json, &'static str, &'static str, Json);

    fn history(lines: &[Line]) -> History {
        let line = |(index, (time, process, kind, f, value)): (usize, &Line)| {
            let line = json!({
                "index": index, "time": time, "process": process, "type": kind, "f": f, "value": value
            });
            line.to_string()
        };
        let text: Vec<String> = lines.iter().enumerate().map(line).collect();
        match History::read(text.join("\n").as_bytes()) {
            Ok(history) => history,
            Err(error) => panic!("{error}"),
        }
    }

    fn send(lines: &mut Vec<Line>, begun: u64, done: u64) {
        let value = lines.len();
        lines.push((begun, json!(value), "invoke", "send", json!([["send", "k-0", value]])));
        lines.push((done, json!(value), "ok", "send", json!([["send", "k-0", [value, value]]])));
    }

    fn fault(time: u64, id: u64, outcome: &str) -> Line {
        let value = json!({"id": id, "phase": "done", "outcome": outcome});
        (time, json!("nemesis"), "info", "kill", value)
    }

    #[test]
    fn fault_free_intervals_exclude_faults_and_settling_time() {
        let mut lines = Vec::new();
        send(&mut lines, 0, 0);
        lines.push(fault(10 * S, 1, "installed"));
        lines.push(fault(20 * S, 2, "installed"));
        lines.push(fault(30 * S, 1, "healed"));
        lines.push(fault(40 * S, 2, "healed"));
        // This fault starts exactly when the settling time ends.
        lines.push(fault(43 * S, 3, "installed"));
        lines.push(fault(50 * S, 3, "healed"));
        send(&mut lines, 60 * S, 61 * S);
        assert_eq!(fault_free(&history(&lines)), [(S, 10 * S), (53 * S, 61 * S)]);
        lines.push(fault(70 * S, 4, "installed"));
        send(&mut lines, 80 * S, 81 * S);
        assert_eq!(fault_free(&history(&lines)), [(S, 10 * S), (53 * S, 70 * S)]);
        let mut lines = vec![fault(10 * S, 1, "installed"), fault(20 * S, 1, "healed")];
        send(&mut lines, 23 * S, 23 * S);
        assert_eq!(fault_free(&history(&lines)), []);
    }

    #[test]
    fn cpu_contention_is_excluded_from_fault_free_intervals() {
        let left = |busy: &[(u64, u64)]| {
            let at = |(since, time): &(u64, u64)| At {
                index: 0,
                time_ns: time * S,
                value: BusyValue { since_ns: since * S, others: 0.5 },
            };
            let history = History { busy: busy.iter().map(at).collect(), ..History::default() };
            let left = without_busy(vec![(0, 10 * S), (20 * S, 30 * S)], &history);
            left.into_iter().map(|(from, to)| (from / S, to / S)).collect::<Vec<_>>()
        };
        // Each busy interval is extended by one second.
        assert_eq!(left(&[(5, 6)]), [(0, 5), (7, 10), (20, 30)]);
        assert_eq!(left(&[(8, 21)]), [(0, 8), (22, 30)]);
        assert_eq!(left(&[(0, 1)]), [(2, 10), (20, 30)]);
        assert_eq!(left(&[(5, 9)]), [(0, 5), (20, 30)]);
        assert_eq!(left(&[(2, 3), (6, 7), (25, 40)]), [(0, 2), (4, 6), (8, 10), (20, 25)]);
        assert_eq!(left(&[(12, 14)]), [(0, 10), (20, 30)]);
    }

    #[test]
    fn fault_free_intervals_exclude_starvation_and_settling_time_after_stall() {
        let starved = |second: u64, lost_ms: u64| {
            let value = json!({"since_ns": second * S, "lost_ms": lost_ms});
            ((second + 1) * S, json!("observer"), "info", "starved", value)
        };
        let history = history(&[starved(2, 1_000), starved(3, 200), starved(10, 200)]);
        let left = without_busy(vec![(0, 20 * S)], &history);
        assert_eq!(left, [(0, 2 * S), (6 * S, 10 * S), (12 * S, 20 * S)]);
    }

    #[test]
    fn commit_latency_and_gaps_are_measured_from_request_time() {
        let commit = |time: u64, id: u64, phase: &str| {
            let value = json!({"id": id, "group": "g", "phase": phase, "offsets": {"k-0": 1}});
            (time, json!("observer"), "info", "commit", value)
        };
        let mut lines = vec![
            commit(10, 1, "asked"),
            commit(15, 2, "asked"),
            commit(40, 1, "acknowledged"),
            commit(50, 2, "unknown"),
        ];
        send(&mut lines, 100, 130);
        send(&mut lines, 200, 260);
        let history = history(&lines);
        let fields = |samples: Vec<Sample>| -> Vec<(u64, u64, u64)> {
            samples.iter().map(|one| (one.start_ns, one.duration_ns, one.index)).collect()
        };
        assert_eq!(fields(commits(&history)), [(10, 30, 2)]);
        assert_eq!(fields(gaps(&history)), [(100, 30, 5), (200, 60, 7)]);
        // A sample that ends after the interval is excluded.
        assert_eq!(fields(within(gaps(&history), &[(90, 230)])), [(100, 30, 5)]);
    }

    #[test]
    fn slowdown_is_reported_if_median_grows_tenfold_and_reaches_500_ms() {
        let validity = |usual_ms: u64, later_ms: u64| {
            let mut lines = Vec::new();
            for number in 0..60 {
                let begun = number * S / 5;
                send(&mut lines, begun, begun + usual_ms * 1_000_000);
            }
            lines.push(fault(20 * S, 1, "installed"));
            lines.push(fault(21 * S, 1, "healed"));
            for number in 0..60 {
                let begun = 30 * S + number * 2 * S;
                send(&mut lines, begun, begun + later_ms * 1_000_000);
            }
            let history = history(&lines);
            let mut findings = Findings::default();
            compare_with_baseline(&history, &fault_free(&history), &mut findings);
            findings.valid()
        };
        assert_eq!(validity(100, 900), Validity::True);
        assert_eq!(validity(100, 1_000), Validity::False);
        // The median must also reach 500 ms.
        assert_eq!(validity(10, 499), Validity::True);
        assert_eq!(validity(10, 500), Validity::False);
    }

    #[test]
    fn fault_of_a_hook_lasts_until_a_new_send_is_acknowledged() {
        for (is_hook, expected) in [(false, 23 * S), (true, 33 * S)] {
            let mut lines = Vec::new();
            send(&mut lines, 0, 0);
            lines.push(fault(10 * S, 1, "installed"));
            lines[2].4["hook"] = is_hook.into();
            lines.push(fault(20 * S, 1, "healed"));
            send(&mut lines, 21 * S, 30 * S);
            send(&mut lines, 60 * S, 61 * S);
            assert_eq!(fault_free(&history(&lines)), [(S, 10 * S), (expected, 61 * S)]);
        }
    }
}
