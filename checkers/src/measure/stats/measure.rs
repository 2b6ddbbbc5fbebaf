//! Computes operation counts, latencies and availability.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use hdrhistogram::Histogram;
use history::source::printable;
use history::{Effect, History, NameId, Operation, Outcome};

use super::availability::{longest_cluster_gap, longest_partition_gap};
use super::lag;
use crate::algorithms::parallel::{join, map_parallel};
use crate::model::order::PartitionOrder;
use crate::verdict::sentence::Sentence;
use crate::verdict::stats::{
    Availability, FaultWindow, FunctionStats, KeyStats, Latency, Outcomes, RealtimeLag, Stats,
};
use history::fault::{Fault, FaultOutcome, Moment};

/// Significant digits of the latency histograms, which support at most five.
pub(crate) const DIGITS: u8 = 3;
/// The maximum number of error codes reported per operation type.
const MAX_ERROR_CODES: usize = 32;
/// The delay after its scheduled time beyond which a send counts as late.
const LATE_NS: u64 = 1_000_000_000;

/// One partition's contribution to [`Stats`].
pub(crate) struct PartitionStats {
    name: String,
    counts: KeyStats,
    availability: Option<Availability>,
    lag: Option<RealtimeLag>,
}

impl PartitionStats {
    pub(crate) fn new(order: &PartitionOrder<'_>, readers: &lag::Readers) -> Self {
        Self {
            name: order.name().to_owned(),
            counts: key_stats(order),
            availability: longest_partition_gap(order.history, order.log),
            lag: lag::lag(order, readers),
        }
    }

    pub(crate) fn add_to(self, stats: &mut Stats) {
        stats.partition_availability.extend(self.availability.map(|gap| (self.name.clone(), gap)));
        stats.keys.insert(self.name, self.counts);
        let max_ns = |lag: &RealtimeLag| lag.max_ns;
        if self.lag.as_ref().map(max_ns) > stats.realtime_lag.as_ref().map(max_ns) {
            stats.realtime_lag = self.lag;
        }
    }
}

/// Computes the statistics of a history, except for [`PartitionStats`] and the [`warnings`].
pub(crate) fn measure(history: &History) -> Stats {
    let mut windows = installed_faults(history);
    windows.extend(lone_reassignments(history));
    windows.sort_by_key(|fault| fault.injected());
    let (by_f, availability) = join(|| by_function(history), || longest_cluster_gap(history));

    Stats {
        events: history.events,
        operations: history.operations.len() as u64,
        duration_ns: history.duration_ns,
        by_f,
        availability,
        partition_availability: BTreeMap::new(),
        realtime_lag: None,
        keys: BTreeMap::new(),
        fault_windows: map_parallel(&windows, |fault| window(history, fault)),
        warnings: Vec::new(),
    }
}

/// Iterates over the reassignments that are no part of another fault's injection or heal.
fn lone_reassignments(history: &History) -> impl Iterator<Item = &Fault> {
    let all = &history.all_faults().attempts;
    let is_part_of = |fault: &Fault, at: Moment| {
        let heal = fault.heal_requested.map(|from| from..fault.last());
        (fault.requested..fault.injected()).contains(&at) || heal.is_some_and(|it| it.contains(&at))
    };
    all.iter().filter(move |it| {
        is_instant(it)
            && it.has_any(&[Effect::Reassignment])
            && !all.iter().any(|other| is_part_of(other, it.requested))
    })
}

/// Returns true if `fault` is neither verified nor healed. Its window has no length.
fn is_instant(fault: &Fault) -> bool {
    fault.id.is_none() && fault.outcome().is_none()
}

fn installed_faults(history: &History) -> Vec<&Fault> {
    let attempts = history.all_faults().attempts.iter();
    let mut faults: Vec<&Fault> =
        attempts.filter(|fault| fault.outcome() == Some(FaultOutcome::Installed)).collect();
    faults.sort_by_key(|fault| fault.injected());
    faults
}

/// Returns the warnings about a history with the statistics `stats`.
pub(crate) fn warnings(history: &History, stats: &Stats) -> Vec<Sentence> {
    let faults = installed_faults(history);
    let timed_out = stats.by_f.get("send").filter(|_| faults.is_empty()).and_then(timed_out_sends);
    let of_reader = history.warnings.iter().enumerate().map(|(position, text)| {
        Sentence::citing(text, history.warning_events.get(&position).copied().as_slice())
    });
    let of_load = [late_sends(history), timed_out, busy(history)];
    of_reader
        .chain(faults.iter().copied().find_map(clients_cut))
        .chain(faults.into_iter().filter(|fault| fault.end() == Moment::NEVER).map(unhealed))
        .chain(client_crashes(history))
        .chain(of_load.into_iter().flatten().map(Sentence::new))
        .collect()
}

fn client_crashes(history: &History) -> Option<Sentence> {
    let first = history.client_crashes.first()?;
    let (library, reason) = (printable(&first.value.library), printable(&first.value.reason));
    let times = match history.client_crashes.len() {
        1 => String::new(),
        count => format!(" {count} times, first"),
    };
    let rest = format!(" ({reason}); its open operations are unknown, and new clients took over");
    Some(Sentence::new(format!("{library} crashed{times} at ")).cite(first.index).then(rest))
}

/// Returns a warning if CPU contention on the host makes the latencies unreliable.
fn busy(history: &History) -> Option<String> {
    /// The tolerated fraction of the run's duration.
    const MAX_FRACTION: f64 = 0.05;
    let lengths = history.busy.iter().map(|one| one.time_ns.saturating_sub(one.value.since_ns));
    let (busy_ns, all_ns) = (lengths.sum::<u64>() as f64, history.duration_ns as f64);
    (busy_ns > all_ns * MAX_FRACTION).then(|| {
        format!(
            "host CPU was contended for {:.0} of {:.0} s; latencies are unreliable",
            busy_ns / 1e9,
            all_ns / 1e9
        )
    })
}

/// Returns a warning if sends started late, so that the load was below the planned rate.
fn late_sends(history: &History) -> Option<String> {
    let send = history.functions.find("send")?;
    let lateness = |op: &Operation| op.invoked_ns.saturating_sub(op.wanted_ns);
    let late = history.operations.iter().filter(|op| op.function == send && lateness(op) > LATE_NS);
    let (count, max_ns) =
        late.fold((0_u64, 0), |(count, max_ns), op| (count + 1, max_ns.max(lateness(op))));
    (count > 0).then(|| {
        format!(
            "{count} sends started over 1 s late (at most {:.1} s) because of the in-flight limit \
             or a busy host; the load was below --rate",
            max_ns as f64 / 1e9
        )
    })
}

/// Returns an overload warning if too many sends timed out. Used only for runs without faults.
fn timed_out_sends(sends: &FunctionStats) -> Option<String> {
    /// The tolerated fraction of all sends.
    const MAX_FRACTION: f64 = 0.01;
    let codes = sends.errors.iter().filter(|(code, _)| code.starts_with("message-timed-out"));
    let (timed_out, all) = (codes.map(|(_, count)| count).sum::<u64>(), sends.invoked);
    (timed_out as f64 > all as f64 * MAX_FRACTION).then(|| {
        format!(
            "{timed_out} of {all} sends timed out although no fault was injected: the cluster was \
             unavailable, or it or this host cannot sustain --rate"
        )
    })
}

/// Returns the index and time of the result of the fault's last heal.
fn ended(fault: &Fault) -> Option<(u64, u64)> {
    fault.heals.last().map(|heal| (heal.at.index, heal.at.time_ns))
}

/// Returns a warning if a partition was not the recorded one, which leaves the clients connected.
fn clients_cut(fault: &Fault) -> Option<Sentence> {
    let report = fault.injection.as_ref()?;
    let (node, _) = report.evidence.iter().find(|(_, it)| it.clients_cut)?;
    let cut = Sentence::new(format!("the partition also cut the clients from {}", printable(node)));
    Some(cut.at(report.at.index).then(", so it did not test writes to an isolated leader"))
}

fn unhealed(fault: &Fault) -> Sentence {
    let how = match ended(fault) {
        Some((index, _)) => Sentence::new(", could not be healed").at(index),
        None => ", was never healed".into(),
    };
    let (id, name) = (fault.id.unwrap_or_default(), &fault.name);
    Sentence::new(format!("fault {id} ({name}), injected at "))
        .cite(fault.injected().index)
        .then(how)
}

impl Outcomes {
    fn count(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Ok => self.ok += 1,
            Outcome::Fail => self.fail += 1,
            Outcome::Info => self.info += 1,
            Outcome::Open => {}
        }
    }
}

/// Latency histograms of successful operations, by `f`.
#[derive(Default)]
struct Latencies(BTreeMap<NameId, Histogram<u64>>);

impl Latencies {
    fn add(&mut self, op: &Operation) {
        if op.outcome != Outcome::Ok {
            return;
        }
        let histogram = match self.0.entry(op.function) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => match Histogram::new(DIGITS) {
                Ok(histogram) => entry.insert(histogram),
                Err(_) => return,
            },
        };
        // The histogram grows with what is recorded, so this cannot fail; `saturating_record` would
        // not grow it.
        let _ = histogram.record(op.completed_ns.saturating_sub(op.wanted_ns));
    }

    fn quantiles(&self, function: NameId) -> Option<Latency> {
        self.0.get(&function).map(quantiles)
    }
}

pub(crate) fn quantiles(histogram: &Histogram<u64>) -> Latency {
    let (count, max_ns) = (histogram.len() as f64, histogram.max());
    // A lookup scans thousands of buckets, which dominates the check of a short history.
    let at = |quantile: f64| {
        let is_last = quantile * count > count - 1.0;
        if is_last { max_ns } else { histogram.value_at_quantile(quantile).min(max_ns) }
    };
    Latency {
        count: histogram.len(),
        p50_ns: at(0.5),
        p90_ns: at(0.9),
        p99_ns: at(0.99),
        p99_9_ns: at(0.999),
        max_ns,
    }
}

fn by_function(history: &History) -> BTreeMap<String, FunctionStats> {
    let mut latencies = Latencies::default();
    let mut stats: Vec<FunctionStats> = Vec::new();
    stats.resize_with(history.functions.len(), FunctionStats::default);
    for op in &history.operations {
        let stats = &mut stats[op.function as usize];
        stats.invoked += 1;
        stats.open += u64::from(op.outcome == Outcome::Open);
        stats.outcomes.count(op.outcome);
        latencies.add(op);
    }
    for ((function, code), count) in &history.errors {
        stats[*function as usize].errors.insert(code.clone(), *count);
    }
    (0..)
        .zip(history.functions.iter())
        .zip(stats)
        .filter(|(_, stats)| stats.invoked > 0)
        .map(|((function, name), mut stats)| {
            stats.latency = latencies.quantiles(function);
            keep_most_frequent(&mut stats.errors);
            (name.to_owned(), stats)
        })
        .collect()
}

fn keep_most_frequent(errors: &mut BTreeMap<String, u64>) {
    if errors.len() > MAX_ERROR_CODES {
        let mut all: Vec<(String, u64)> = std::mem::take(errors).into_iter().collect();
        all.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        all.truncate(MAX_ERROR_CODES);
        errors.extend(all);
    }
}

fn key_stats(order: &PartitionOrder<'_>) -> KeyStats {
    let mut stats = KeyStats {
        last_offset: order.ranks().checked_sub(1).map(|rank| order.offset(rank)),
        ..KeyStats::default()
    };
    for value in order.value_ids() {
        let acked = order.writer_summary(value).is_some_and(|op| op.outcome == Outcome::Ok);
        let read = order.is_read(value);
        stats.acked += u64::from(acked);
        stats.read += u64::from(read);
        stats.unread += u64::from(acked && !read);
    }
    stats
}

fn window(history: &History, fault: &Fault) -> FaultWindow {
    let Moment { index: start_line, time_ns: start_ns } = fault.injected();
    let open_end =
        if is_instant(fault) { (start_line, start_ns) } else { (u64::MAX, history.duration_ns) };
    let (end_line, end_ns) = ended(fault).unwrap_or(open_end);
    let ops = &history.operations;
    let first = ops.partition_point(|op| u64::from(op.completed) <= start_line);
    let within = ops[first..].iter().take_while(|op| u64::from(op.completed) < end_line);
    let mut outcomes = Outcomes::default();
    let mut latencies = Latencies::default();
    for op in within {
        outcomes.count(op.outcome);
        latencies.add(op);
    }
    let by_function = latencies.0.keys().filter_map(|function| {
        let name = history.functions.get(*function).to_owned();
        Some((name, latencies.quantiles(*function)?))
    });
    FaultWindow {
        id: fault.id.unwrap_or_default(),
        fault: fault.name.clone(),
        target: fault.describe_targets(),
        start_ns,
        end_ns,
        healed: fault.end() != Moment::NEVER,
        ops: std::iter::once(start_line).chain(ended(fault).map(|(line, _)| line)).collect(),
        outcomes,
        latency: by_function.collect(),
    }
}
