//! The period in which each value of a topic's retention and compaction configs may have applied.
//!
//! A period starts with the request that sets the value. Brokers apply a change at different times,
//! so it does not end with the next request. Once a request for another value has been acknowledged,
//! the period ends at the first of these observations:
//!
//! - Every broker has reported another value for [`APPLY_NS`], without a fault.
//! - Every replica has been restarted, and the cluster has recovered.
//!
//! A request that failed or overlapped a fault may be applied after its successor. Its period ends
//! only by the first rule, and only after the last report of its value. Any other value that
//! returns is a bug, and permits nothing.

use std::collections::{BTreeMap, BTreeSet};

use history::fault::{Fault, Moment, StepKind};
use history::wait::Expectation;
use history::{At, Effect, History};
use history::{CleanupConfig, CleanupValue, topic_of};

/// The time that a broker may need to apply a config that it already reports, and to finish a
/// deletion under the old one. CPU starvation does not count.
const APPLY_NS: u64 = 1_000_000_000;

#[derive(Clone, Copy)]
pub(crate) struct Period {
    pub(crate) config: CleanupConfig,
    /// `None` if the value applied from the start.
    pub(crate) requested: Option<Moment>,
    /// `None` if the value was never seen to be replaced.
    pub(crate) until_ns: Option<u64>,
}

impl Period {
    pub(crate) const fn whole_run(config: CleanupConfig) -> Self {
        Self { config, requested: None, until_ns: None }
    }

    pub(crate) const fn is_whole_run(&self) -> bool {
        self.requested.is_none() && self.until_ns.is_none()
    }

    /// Returns the part of this period that overlaps `other`.
    pub(crate) fn within(&self, other: &Self) -> Option<Self> {
        let requested = self.requested.max(other.requested);
        let until_ns = self.until_ns.into_iter().chain(other.until_ns).min();
        let overlaps = requested.zip(until_ns).is_none_or(|(at, until_ns)| at.time_ns <= until_ns);
        overlaps.then_some(Self { requested, until_ns, ..*self })
    }
}

#[derive(Clone, Copy)]
struct Request {
    config: CleanupConfig,
    at: Moment,
    acknowledged_ns: Option<u64>,
}

struct Report<'a> {
    requested_ns: u64,
    time_ns: u64,
    configs: &'a BTreeSet<CleanupConfig>,
}

#[derive(Default)]
struct Topic<'a> {
    initial: Vec<CleanupConfig>,
    requests: Vec<Request>,
    reports: Vec<Report<'a>>,
}

/// The config changes of all topics.
pub(crate) struct CleanupConfigs<'a> {
    history: &'a History,
    topics: BTreeMap<&'a str, Topic<'a>>,
}

impl<'a> CleanupConfigs<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        let mut topics: BTreeMap<&str, Topic<'_>> = BTreeMap::new();
        let request =
            |config, at| Request { config, at, acknowledged_ns: acknowledged_ns(history, at) };
        for &At { index, time_ns, ref value } in &history.cleanup_configs {
            match value {
                CleanupValue::Initial { topic, configs } => {
                    topics.entry(topic).or_default().initial.extend(configs);
                }
                CleanupValue::Requested { topic, config } => {
                    let request = request(*config, Moment { index, time_ns });
                    topics.entry(topic).or_default().requests.push(request);
                }
                CleanupValue::Reported { topic, requested_ns, configs } => {
                    let report = Report { requested_ns: *requested_ns, time_ns, configs };
                    topics.entry(topic).or_default().reports.push(report);
                }
            }
        }
        for (position, change) in history.retention.iter().enumerate() {
            let topic = topics.entry(&change.topic).or_default();
            // After its closing writes, a watch records the shortest retention that it ever saw.
            let is_request =
                |at: &Moment| history.closing.first().is_none_or(|it| at.index < it.index);
            if history.retention_requests.get(position).is_none_or(|at| !is_request(at)) {
                topic.initial.extend(change.retention.limits());
            }
        }
        Self { history, topics }
    }

    /// Iterates over the topics whose configs changed.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &'a str> {
        self.topics.keys().copied()
    }

    /// Returns the periods of all values that the events of topic `name` state.
    pub(crate) fn periods(&self, name: &str) -> Vec<Period> {
        let Some(topic) = self.topics.get(name) else { return Vec::new() };
        let requested = topic.requests.iter().map(|request| Period {
            config: request.config,
            requested: Some(request.at),
            until_ns: self.end_ns(name, request.config, Some(request)),
        });
        topic.initial.iter().map(|config| self.initial(name, *config)).chain(requested).collect()
    }

    /// Returns the period of a value with which topic `name` was created.
    pub(crate) fn initial(&self, name: &str, config: CleanupConfig) -> Period {
        Period { config, requested: None, until_ns: self.end_ns(name, config, None) }
    }

    fn end_ns(&self, name: &str, config: CleanupConfig, request: Option<&Request>) -> Option<u64> {
        let Topic { requests, reports, .. } = self.topics.get(name)?;
        let is_other = |other: &CleanupConfig| config.is_replaced_by(*other);
        let set_ns = request.map_or(0, |it| it.acknowledged_ns.unwrap_or(it.at.time_ns));
        let later = requests.iter().filter(|it| it.at.time_ns > set_ns && is_other(&it.config));
        let replaced_ns = later.filter_map(|it| it.acknowledged_ns).min()?;
        let reports = &reports[reports.partition_point(|it| it.requested_ns < replaced_ns)..];
        let may_be_late = request.is_some_and(|request| {
            request.acknowledged_ns.is_none() || self.is_disturbed(request.at.time_ns, set_ns)
        });
        let may_have =
            |it: &Report<'_>| it.configs.contains(&config) || !it.configs.iter().any(is_other);
        if may_be_late {
            return self.applied_ns(reports.rsplit(may_have).next()?);
        }
        let applied_ns = reports.split(may_have).find_map(|reports| self.applied_ns(reports));
        applied_ns.into_iter().chain(self.restarted_ns(name, replaced_ns)).min()
    }

    /// Returns the time by which `reports` have spanned [`APPLY_NS`] without a fault.
    fn applied_ns(&self, reports: &[Report<'_>]) -> Option<u64> {
        let mut since_ns = reports.first()?.time_ns;
        for &Report { requested_ns, time_ns, .. } in reports {
            if self.is_disturbed(since_ns, time_ns) {
                since_ns = time_ns;
                continue;
            }
            let starved = self.history.starved.iter();
            let starved = starved.filter(|it| it.value.since_ns < time_ns && since_ns < it.time_ns);
            let lost_ns = starved.map(|it| it.value.lost_ms.saturating_mul(1_000_000));
            if requested_ns.saturating_sub(since_ns) >= lost_ns.fold(APPLY_NS, u64::saturating_add)
            {
                return Some(time_ns);
            }
        }
        None
    }

    /// Returns the first recovery by which every replica of `topic` had started after `since_ns`. A
    /// broker reads the current metadata before it joins an ISR.
    fn restarted_ns(&self, topic: &str, since_ns: u64) -> Option<u64> {
        let stops = self.history.faults().with_effects(&[Effect::Crash, Effect::Shutdown]);
        let is_confirmed = |fault: &&Fault| {
            fault.is_verified() && fault.injection.as_ref().is_some_and(|it| it.problems.is_empty())
        };
        let mut restarted_ns: BTreeMap<&String, u64> = BTreeMap::new();
        for stop in stops.filter(is_confirmed).filter(|it| it.requested.time_ns > since_ns) {
            for node in stop.nodes() {
                restarted_ns.entry(node).or_insert(stop.end().time_ns);
            }
        }
        let mut recoveries = self.history.waits.iter().filter(|At { value, .. }| {
            value.expectation == Expectation::Recovered && value.timing.expiry.is_none()
        });
        let recovery = recoveries.find(|At { time_ns, value, .. }| {
            let states = value.observed.partitions.iter().filter(|(key, _)| topic_of(key) == topic);
            let mut states = states.map(|(_, state)| state).peekable();
            let has_restarted = |node| restarted_ns.get(node).is_some_and(|ns| ns < time_ns);
            states.peek().is_some()
                && states.all(|it| it.isr == it.replicas && it.replicas.iter().all(has_restarted))
        });
        recovery.map(|wait| wait.time_ns)
    }

    fn is_disturbed(&self, from_ns: u64, to_ns: u64) -> bool {
        let mut faults = self.history.faults().possible();
        faults.any(|fault| fault.is_disruptive() && fault.overlaps(from_ns, to_ns))
    }
}

/// Returns the time at which the step that recorded `request` succeeded. It records that event
/// before any other step can begin or end.
fn acknowledged_ns(history: &History, request: Moment) -> Option<u64> {
    let steps = &history.faults().steps;
    let (before, after) = steps.split_at(steps.partition_point(|it| it.index < request.index));
    let begun = &before.last()?.value;
    let done = after.iter().find(|step| step.value.number == begun.number)?;
    let is_request = matches!(begun.kind, StepKind::Configure { .. }) && begun.result.is_none();
    (is_request && done.value.is_satisfied()).then_some(done.time_ns)
}
