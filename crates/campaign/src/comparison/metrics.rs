//! Selects the metrics of a comparison. Their names appear in JSON and must not change, so tables
//! show labels.

use std::collections::BTreeSet;

use checkers::Validity;
use report::figures::{Figures, Latencies, UnderFault};

use super::Sample;

const VALID_RUNS: &str = "valid runs";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    /// 100 if a run has some property, and 0 otherwise.
    Percent,
    Count,
    Millis,
}

type Accessor<'a> = Box<dyn Fn(&Sample) -> Option<f64> + 'a>;

pub(super) struct Metric<'a> {
    pub(super) name: String,
    pub(super) label: String,
    pub(super) unit: Unit,
    pub(super) value: Accessor<'a>,
}

impl<'a> Metric<'a> {
    fn share(name: &str, holds: impl Fn(&Sample) -> bool + 'a) -> Self {
        let value = Box::new(move |run: &Sample| Some(if holds(run) { 100.0 } else { 0.0 }));
        Self { name: format!("{name}, of 100"), label: name.to_owned(), unit: Unit::Percent, value }
    }

    fn count(name: &str, count: impl Fn(&Figures) -> u64 + 'a) -> Self {
        let value = Box::new(move |run: &Sample| Some(count(&run.figures) as f64));
        Self { name: name.to_owned(), label: name.to_owned(), unit: Unit::Count, value }
    }

    fn time(name: &str, millis: impl Fn(&Figures) -> Option<f64> + 'a) -> Self {
        let value = Box::new(move |run: &Sample| millis(&run.figures));
        Self { name: name.to_owned(), label: name.to_owned(), unit: Unit::Millis, value }
    }

    fn shown_as(self, label: &str) -> Self {
        Self { label: label.to_owned(), ..self }
    }
}

/// A duration's name and accessor.
type Named<T> = (&'static str, fn(&T) -> Option<f64>);

const LATENCIES: [Named<Latencies>; 4] = [
    ("send p50", |latencies| latencies.send_p50_ms),
    ("send p99", |latencies| latencies.send_p99_ms),
    ("end to end p50", |latencies| latencies.end_to_end_p50_ms),
    ("end to end p99", |latencies| latencies.end_to_end_p99_ms),
];

const OUTAGE: &str = "longest write outage of the cluster";
const PARTITION_OUTAGE: &str = "longest write outage of a partition";

/// Each duration has its label first.
const FAULT_TIMES: [(&str, Named<UnderFault>); 4] = [
    (OUTAGE, ("longest time without an acknowledged send", |fault| fault.longest_gap_ms)),
    (PARTITION_OUTAGE, ("longest stall of one partition", |fault| fault.longest_partition_gap_ms)),
    (
        "from its start to an acknowledged send",
        ("until the first acknowledged send", |fault| fault.first_ok_ms),
    ),
    ("from its end to full ISRs", ("from the heal to whole ISRs", |fault| fault.whole_isr_ms)),
];

/// Returns the metrics that are above zero in any of `runs`, and the share of valid runs.
pub(super) fn metrics<'a>(runs: &[&'a Sample]) -> Vec<Metric<'a>> {
    let mut all = vec![
        Metric::share(VALID_RUNS, |run| run.verdict == Validity::True),
        Metric::share("unknown runs", |run| run.verdict == Validity::Unknown),
    ];
    let each = || runs.iter().copied();
    for name in each().flat_map(|run| &run.anomalies).collect::<BTreeSet<_>>() {
        let found = move |run: &Sample| run.anomalies.contains(name);
        all.push(Metric::share(&format!("runs with {name}"), found));
    }
    all.extend([
        Metric::count("changes of an ISR", |run| run.isr_changes),
        Metric::count("new leader epochs", |run| run.elections),
        Metric::count("partitions given or taken in groups", |run| run.rebalances)
            .shown_as("assignments and revocations in groups"),
    ]);
    for name in each().flat_map(|run| run.figures.errors.keys()).collect::<BTreeSet<_>>() {
        let count = move |run: &Figures| run.errors.get(name).copied().unwrap_or(0);
        let metric = Metric::count(&format!("error: {name}"), count);
        all.push(metric.shown_as(&format!("client error: {name}")));
    }
    all.extend([
        Metric::time("longest time without an acknowledged send", |run| run.longest_gap_ms)
            .shown_as(OUTAGE),
        Metric::time("longest stall of one partition", |run| run.longest_partition_gap_ms)
            .shown_as(PARTITION_OUTAGE),
        Metric::time("mean unavailable time per partition", |run| run.partition_downtime_ms)
            .shown_as("total write outage, mean of the partitions"),
        Metric::time("recovery after the last heal", |run| run.recovery_ms)
            .shown_as("recovery after the last fault"),
    ]);
    for (name, latency) in LATENCIES {
        all.push(Metric::time(&format!("no fault: {name}"), move |run| latency(&run.quiet)));
    }
    for fault in each().flat_map(|run| run.figures.faults.keys()).collect::<BTreeSet<_>>() {
        for (label, (name, time)) in FAULT_TIMES {
            let time = move |run: &Figures| time(run.faults.get(fault)?);
            let metric = Metric::time(&format!("{fault}: {name}"), time);
            all.push(metric.shown_as(&format!("{fault}: {label}")));
        }
        for (name, latency) in LATENCIES {
            let time = move |run: &Figures| latency(&run.faults.get(fault)?.latencies);
            all.push(Metric::time(&format!("{fault}: {name}"), time));
        }
    }
    let is_always_shown = |it: &Metric<'_>| it.label == VALID_RUNS;
    all.retain(|it| is_always_shown(it) || each().any(|run| (it.value)(run) > Some(0.0)));
    all
}
