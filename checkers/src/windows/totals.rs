//! Statistics of the workload, computed as a stream because quantiles and gaps do not add up.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use history::{Event, Function, Key, Kind, Outcome};

use super::window::send_of;
use crate::measure::stats::{DIGITS, GapTracker, keep_longer, quantiles};
use crate::verdict::stats::{Availability, FunctionStats, Stats};

#[derive(Default)]
struct Gaps {
    tracker: GapTracker,
    longest: Option<Availability>,
}

impl Gaps {
    fn update(&mut self, update: impl Fn(&mut GapTracker) -> Option<Availability>) {
        if let Some(gap) = update(&mut self.tracker) {
            keep_longer(&mut self.longest, gap);
        }
    }

    fn longest(mut self, end_ns: u64) -> Option<Availability> {
        self.update(|tracker| tracker.current(end_ns));
        self.longest
    }
}

#[derive(Default)]
pub(super) struct Totals {
    functions: BTreeMap<Function, FunctionStats>,
    latencies: BTreeMap<Function, Option<Histogram<u64>>>,
    cluster: Gaps,
    partitions: BTreeMap<Key, Gaps>,
}

impl Totals {
    pub(super) fn invoked(&mut self, event: &Event) {
        let stats = self.functions.entry(event.body.function.clone()).or_default();
        stats.invoked += 1;
        stats.open += 1;
        self.update_gaps(event, |tracker| tracker.invoked(event.time_ns));
    }

    pub(super) fn completed(&mut self, invocation: &Event, event: &Event) {
        let function = &invocation.body.function;
        let stats = self.functions.entry(function.clone()).or_default();
        let (outcome, count) = match event.body.kind {
            Kind::Ok => (Outcome::Ok, &mut stats.outcomes.ok),
            Kind::Fail => (Outcome::Fail, &mut stats.outcomes.fail),
            Kind::Info | Kind::Invoke => (Outcome::Info, &mut stats.outcomes.info),
        };
        *count += 1;
        stats.open -= 1;
        if let Some(code) = event.body.error.as_ref().and_then(|error| error.split(':').next()) {
            *stats.errors.entry(code.to_owned()).or_default() += 1;
        }
        if outcome == Outcome::Ok
            && let Some(histogram) = self
                .latencies
                .entry(function.clone())
                .or_insert_with(|| Histogram::new(DIGITS).ok())
        {
            let start_ns = invocation.body.scheduled_ns.unwrap_or(invocation.time_ns);
            // The histogram grows as needed, so this cannot fail.
            let _ = histogram.record(event.time_ns.saturating_sub(start_ns));
        }
        self.update_gaps(invocation, |tracker| tracker.completed(outcome, event.time_ns));
    }

    fn update_gaps(
        &mut self,
        event: &Event,
        update: impl Fn(&mut GapTracker) -> Option<Availability>,
    ) {
        if let Some(send) = send_of(event) {
            self.cluster.update(&update);
            self.partitions.entry(send.key.clone()).or_default().update(&update);
        }
    }

    pub(super) fn into_stats(self, events: u64, duration_ns: u64) -> Stats {
        let operations = self.functions.values().map(|stats| stats.invoked).sum();
        let by_f = self.functions.into_iter().map(|(function, stats)| {
            let latency = self.latencies.get(&function).and_then(Option::as_ref).map(quantiles);
            (function.as_str().to_owned(), FunctionStats { latency, ..stats })
        });
        let longest =
            |(key, gaps): (Key, Gaps)| Some((key.to_string(), gaps.longest(duration_ns)?));
        Stats {
            events,
            operations,
            duration_ns,
            by_f: by_f.collect(),
            availability: self.cluster.longest(duration_ns),
            partition_availability: self.partitions.into_iter().filter_map(longest).collect(),
            ..Stats::default()
        }
    }
}
