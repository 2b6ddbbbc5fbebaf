//! Determines why an application's records were lost, repeated, reordered or left unprocessed.
//!
//! The rig sees an application only from outside: its committed offsets and partition owners a few
//! times a second, and its outputs. A cause is observed if those samples show it, and inferred if a
//! fault merely fits in time.

mod skips;

use std::cell::OnceCell;
use std::cmp::{Ordering, Reverse};
use std::collections::BTreeMap;

use checkers::APPLICATION;
use checkers::AnomalyKind;
use checkers::application::checks::results::{self, Difference};
use checkers::application::checks::{anomaly_of, example, idle_time, instance_state};
use checkers::application::checks::{invented, inverted, scattered, silent_source, skipped};
use checkers::application::model::fate::{Fate, Fates, Loss, Range, cluster_may_lose};
use checkers::application::model::observations::{Record, Sighting};
use checkers::application::model::order::Inversion;
use checkers::application::model::{failover, order};
use checkers::model::decisions::Decisions;
use checkers::model::permissions::Permissions;
use checkers::model::replicas::replicated_logs;
use checkers::{Example, Verdict};
use history::fault::Moment;
use history::{Effect, History};

use crate::causes::Cause;
use crate::evidence::faults::Fault;
use crate::finding::{Basis, Conclusion, Diagnosis};

/// How long a record or an offset may stay in a client's buffer: Kafka's default
/// `auto.commit.interval.ms`.
const BUFFER_NS: u64 = 5_000_000_000;

const EXACTLY_ONCE: &str =
    "Exactly-once needs the output and the offset in one transaction, or an idempotent write.";

/// Returns true if the application's checker reported `example`.
pub(crate) fn is_of_application(example: &Example) -> bool {
    example
        .check
        .as_ref()
        .and_then(|check| check.split_once('.'))
        .is_some_and(|it| it.0 == APPLICATION)
}

/// Returns one diagnosis for each range of records that violates the application's guarantee,
/// starting with losses and with the cause that affects the most records.
pub(crate) fn diagnose(history: &History, verdict: &Verdict) -> Vec<Diagnosis> {
    let is_broken = |anomaly: AnomalyKind| {
        verdict.broken().any(|name| name == anomaly.name())
            && verdict
                .checkers
                .get(APPLICATION)
                .is_some_and(|it| it.anomalies.iter().any(|name| name == anomaly.name()))
    };
    let Some(fates) = Fates::new(history) else { return Vec::new() };
    let (seen, run) = (&fates.seen, Run::new(&fates));
    let mut found: Vec<(u64, Diagnosis)> = Vec::new();
    let (skips, others): (Vec<_>, Vec<_>) =
        fates.ranges().into_iter().partition(|range| range.fate == Fate::Lost(Loss::Skipped));
    let broken_by = |range: &Range<'_>| anomaly_of(seen, range).filter(|it| is_broken(*it));
    if let Some(anomaly) = skips.first().and_then(broken_by) {
        let explained = skips.iter().zip(run.skips(&skips));
        found.extend(explained.map(|(range, it)| (range.count, run.of_range(range, anomaly, it))));
    }
    for range in &others {
        found.extend(
            broken_by(range)
                .map(|anomaly| (range.count, run.of_range(range, anomaly, run.conclude(range)))),
        );
    }
    if let Some((example, count)) =
        invented(&fates).filter(|_| is_broken(AnomalyKind::InventedOutput))
    {
        let text = "If the application is meant to write other ids too, set `foreign-ids = true`.";
        found.push((
            count,
            with_example(Conclusion::unexplained(text), AnomalyKind::InventedOutput, &example),
        ));
    }
    if is_broken(AnomalyKind::ScatteredKey)
        && let Some(key) = order::scattered_keys(seen).first()
    {
        let text = "Give the outputs of one key the same record key, or remove `ordered`.";
        let conclusion = Conclusion::new(Cause::ApplicationKeyNotPreserved, Basis::Observed, text);
        found.push((1, with_example(conclusion, AnomalyKind::ScatteredKey, &scattered(key))));
    }
    if is_broken(AnomalyKind::ReorderedOutput) {
        found.extend(run.of_inversions(&order::compare(seen).inversions));
    }
    if is_broken(AnomalyKind::TranslatedOffsetSkip) {
        for example in failover::resumptions(seen).iter().filter_map(skipped) {
            let text = "The mirror translated the group's offset too far.";
            let conclusion = Conclusion::new(Cause::MirrorOffsetTooFar, Basis::Observed, text);
            found.push((1, with_example(conclusion, AnomalyKind::TranslatedOffsetSkip, &example)));
        }
    }
    if let Some(example) =
        silent_source(seen).filter(|_| is_broken(AnomalyKind::StalledApplication))
    {
        found.push((1, with_example(run.stall(""), AnomalyKind::StalledApplication, &example)));
    }
    let differences = results::differences(seen).unwrap_or_default();
    if let Some(first) = differences.first().filter(|it| is_broken(it.anomaly)) {
        let conclusion = match first.anomaly {
            AnomalyKind::WrongOutput => wrong_results(&differences),
            _ => run.stall(""),
        };
        let diagnosis = with_example(conclusion, first.anomaly, &first.example);
        found.push((differences.len() as u64, diagnosis));
    }
    let mut totals: BTreeMap<String, u64> = BTreeMap::new();
    for (count, diagnosis) in &found {
        *totals.entry(diagnosis.cause.clone()).or_default() += count;
    }
    found.sort_by_cached_key(|(count, it)| {
        (it.lost_writes == 0, Reverse(totals[&it.cause]), it.cause.clone(), Reverse(*count))
    });
    found.into_iter().map(|(_, diagnosis)| diagnosis).collect()
}

fn wrong_results(differences: &[Difference]) -> Conclusion {
    let are_all = |direction| differences.iter().all(|it| it.direction == Some(direction));
    if are_all(Ordering::Greater) {
        let text = "Every wrong result is too high: the application overcounts. Commit its state \
            and its offsets in one transaction, and consume with read_committed.";
        Conclusion::new(Cause::ApplicationOvercount, Basis::Inferred, text)
    } else if are_all(Ordering::Less) {
        let text = "Every wrong result is too low: the application undercounts. Its state must be \
            durable, and visible to the other instances, before it commits an offset.";
        Conclusion::new(Cause::ApplicationUndercount, Basis::Inferred, text)
    } else {
        Conclusion::unexplained("Both reference runs had the same results.")
    }
}

/// Describes what happened to the application's record `id`.
pub fn application_record_fate(history: &History, id: &str) -> Option<Diagnosis> {
    let fates = Fates::new(history)?;
    let position = fates.seen.records.iter().position(|record| record.id == id)?;
    let record = &fates.seen.records[position];
    let outputs: Vec<String> = record.outputs.iter().map(Sighting::describe).collect();
    let summary = match fates.of[position] {
        Fate::Delivered | Fate::Repeated if outputs.is_empty() => {
            "Its output was seen during the run, but the final read is incomplete".to_owned()
        }
        Fate::Delivered | Fate::Repeated => format!("Its output is at {}", outputs.join(" and ")),
        Fate::Lost(_) => "The record was lost".to_owned(),
        Fate::Unmirrored => "The source cluster was lost before the record was mirrored".to_owned(),
        Fate::Unacknowledged => "It has no output, but its send was not acknowledged".to_owned(),
        Fate::Filtered => "The application filters or aggregates the record".to_owned(),
        Fate::Aborted => "Its transaction was aborted, and it has no output".to_owned(),
        Fate::AbortedButProcessed => "Its transaction was aborted, but it has an output".to_owned(),
        Fate::Pending => "The application stalled before it reached the record".to_owned(),
        Fate::Unverified(_) => "The history does not show what happened to the record".to_owned(),
    };
    let outputs = record.outputs.iter().map(|output| output.at.index);
    let events = outputs.chain([record.completed().index]).collect();
    Some(Diagnosis { summary, events, ..Diagnosis::default() })
}

/// Returns a diagnosis that states `example` and then `conclusion`.
fn with_example(conclusion: Conclusion, anomaly: AnomalyKind, example: &Example) -> Diagnosis {
    let summary = format!("{} {}", example.text, conclusion.text).trim_end().to_owned();
    let conclusion = conclusion.citing(example.ops.iter().copied());
    Diagnosis {
        summary,
        offsets: example.offsets.first().copied().zip(example.offsets.last().copied()),
        ..conclusion.into_diagnosis(anomaly.name(), example.key.as_deref())
    }
}

/// The end of an instance's process.
struct Stop<'a> {
    instance: &'a str,
    /// The process ended between these events.
    from: Moment,
    to: Moment,
    /// A verb phrase, such as `was killed`.
    how: &'static str,
}

struct Run<'a> {
    fates: &'a Fates<'a>,
    /// Built only if there is a finding. A diagnosis runs after the checkers have dropped theirs.
    permissions: OnceCell<Permissions<'a>>,
    /// Ordered by `to`.
    stops: Vec<Stop<'a>>,
}

impl<'a> Run<'a> {
    fn new(fates: &'a Fates<'a>) -> Self {
        let faults = fates.seen.history.all_faults();
        let mut stops = Vec::new();
        for fault in faults.with_effects(&[Effect::Crash, Effect::Shutdown]) {
            let how = if fault.has_any(&[Effect::Crash]) { "was killed" } else { "was stopped" };
            let (from, to) = (fault.requested, fault.injected());
            stops.extend(fault.nodes().iter().map(|instance| Stop { instance, from, to, how }));
        }
        stops.extend(faults.crashes.iter().map(|crash| {
            let at = Moment { index: crash.index, time_ns: crash.time_ns };
            Stop { instance: &crash.value.node, from: at, to: at, how: "exited by itself" }
        }));
        let instances = &fates.seen.declaration.instances;
        stops.retain(|stop| instances.iter().any(|instance| instance == stop.instance));
        stops.sort_by_key(|stop| stop.to);
        Self { fates, permissions: OnceCell::new(), stops }
    }

    /// Explains any range but one that the application skipped.
    fn conclude(&self, range: &Range<'_>) -> Conclusion {
        let records = range.describe();
        let observed = |cause, text| Conclusion::new(cause, Basis::Observed, text);
        match range.fate {
            Fate::Lost(Loss::Input) => observed(
                Cause::ClusterLostInput,
                format!(
                    "The cluster acknowledged {records} and then lost the data. The application \
                     is not at fault."
                ),
            ),
            Fate::Lost(Loss::Output) => observed(
                Cause::ClusterLostOutput,
                format!(
                    "The application delivered {records}, and the cluster then lost its output."
                ),
            ),
            Fate::Lost(Loss::ExternalOutput) => observed(
                Cause::ServiceLostOutput,
                format!(
                    "The application delivered {records}, but its output later disappeared from \
                     the store or target cluster."
                ),
            ),
            Fate::Lost(Loss::ReusedOffset) => Conclusion::new(
                Cause::ClusterReusedOffsets,
                Basis::Inferred,
                format!(
                    "The cluster lost acknowledged records and reused their offsets, so the \
                     application may have been past {records} before they were written."
                ),
            ),
            Fate::AbortedButProcessed => observed(
                Cause::ApplicationReadUncommitted,
                format!(
                    "The application processed {records} of an aborted transaction. Set \
                     isolation.level=read_committed."
                ),
            ),
            Fate::Repeated => self.repetition(range),
            _ => self.stall(&records),
        }
    }

    fn of_range(
        &self,
        range: &Range<'_>,
        anomaly: AnomalyKind,
        mut conclusion: Conclusion,
    ) -> Diagnosis {
        let (Range { first, last, .. }, example) = (range, example(&self.fates.seen, range));
        if matches!(range.fate, Fate::Lost(Loss::Skipped) | Fate::Repeated) {
            conclusion = self.qualified(conclusion, first);
        }
        // The first sightings date a repetition better than the final read does.
        let is_dated = range.fate == Fate::Repeated && first.live.len() > 1;
        let events =
            example.ops.into_iter().filter(|it| !is_dated || *it <= last.completed().index);
        let is_lost = matches!(range.fate, Fate::Lost(_));
        Diagnosis {
            offsets: range.offsets(),
            lost_writes: if is_lost { range.count } else { 0 },
            ids: Some((first.id.to_owned(), last.id.to_owned())),
            acknowledged_ns: Some((first.completed().time_ns, last.completed().time_ns)),
            ..conclusion.citing(events).into_diagnosis(anomaly.name(), Some(first.stream))
        }
    }

    /// Keeps a conclusion from blaming the application for what the cluster was permitted to do.
    fn qualified(&self, mut conclusion: Conclusion, record: &Record<'_>) -> Conclusion {
        let history = self.fates.seen.history;
        let permissions = self.permissions.get_or_init(|| {
            let decisions = &Decisions::new(history);
            Permissions::new(history, decisions, &replicated_logs(history, decisions))
        });
        let Some(permission) = cluster_may_lose(permissions, record) else { return conclusion };
        if conclusion.basis == Basis::Observed {
            conclusion.basis = Basis::Inferred;
        }
        conclusion.text = format!(
            "{} The cluster may be at fault instead: {} permits it to lose committed records and \
             offsets.",
            conclusion.text, permission.cause
        );
        conclusion.citing(permission.evidence)
    }

    /// Iterates over the stops that may have hit the instance which had the range, after its last
    /// record was sent.
    fn stops_after(&self, range: &Range<'_>) -> impl Iterator<Item = &Stop<'a>> {
        let first = self.stops.partition_point(|stop| stop.to < range.last.started);
        self.stops[first..].iter().filter(move |stop| {
            let owner = range.stream.split(stop.from).0.last().and_then(|sample| sample.owner);
            let reporter = (range.last.reports > 0).then_some(range.last.stream);
            reporter.or(owner).is_none_or(|owner| owner == stop.instance)
        })
    }

    /// Returns a fault that was active in the interval, other than one that only stops instances.
    /// Prefers one on a service.
    fn disturbance(&self, from: Moment, to_ns: u64) -> Option<&'a Fault> {
        let (seen, from_ns) = (&self.fates.seen, from.time_ns);
        let targets =
            |fault: &Fault, names: &[String]| fault.nodes().iter().any(|node| names.contains(node));
        let faults = seen.history.all_faults().possible().filter(|fault| {
            let stops_instance = fault.has_any(&[Effect::Crash, Effect::Shutdown])
                && targets(fault, &seen.declaration.instances);
            !stops_instance && fault.overlaps(from_ns, to_ns.max(from_ns))
        });
        faults.min_by_key(|fault| !targets(fault, &seen.declaration.services))
    }

    fn repetition(&self, range: &Range<'_>) -> Conclusion {
        let Range { first, last, .. } = range;
        let records = range.describe();
        if first.reports > 1 {
            let text = format!(
                "The application reported {records} more than once. It wrote them again, or its \
                 ids \
                 are not unique across instances and restarts."
            );
            return Conclusion::new(Cause::ApplicationIdReportedTwice, Basis::Observed, text);
        }
        let again = last.live.get(1).map_or(Moment::NEVER, |output| output.at);
        let found = self
            .replay_after_stop(range, again)
            .or_else(|| self.replay_after_rebalance(range, again));
        let found = found.or_else(|| {
            let fault = self.disturbance(first.started, again.time_ns)?;
            let text = format!(
                "The application delivered {records} again after {}. It probably retried a write \
                 that had succeeded, or could not commit its offsets.",
                describe(fault)
            );
            let conclusion =
                Conclusion::new(Cause::ApplicationRetryAfterFault, Basis::Inferred, text);
            Some(conclusion.citing([fault.injected().index]))
        });
        let found = found.unwrap_or_else(|| {
            let text = format!(
                "The application delivered {records} more than once. No fault explains it."
            );
            Conclusion::unexplained(text)
        });
        found.citing(first.live.iter().take(2).map(|output| output.at.index))
    }

    /// Matches an instance that stopped before it had committed past the range.
    fn replay_after_stop(&self, range: &Range<'_>, again: Moment) -> Option<Conclusion> {
        let stop = self.stops_after(range).next().filter(|stop| stop.from < again)?;
        let sample = range.stream.split(stop.from).0.last();
        let committed = sample.and_then(|sample| sample.committed);
        if committed > range.last.offset() {
            return None;
        }
        let position = committed.map(|it| format!(" with its committed offset at {it}"));
        let text = format!(
            "{} delivered {}, and then {}{}. The next consumer delivered them again. {EXACTLY_ONCE}",
            stop.instance,
            range.describe(),
            stop.how,
            position.unwrap_or_default(),
        );
        let basis = if sample.is_some() { Basis::Observed } else { Basis::Inferred };
        let events = sample.map(|sample| sample.at.index).into_iter().chain([stop.to.index]);
        Some(Conclusion::new(Cause::ApplicationReplayAfterStop, basis, text).citing(events))
    }

    /// Matches a group that rebalanced before it had committed past the range.
    fn replay_after_rebalance(&self, range: &Range<'_>, again: Moment) -> Option<Conclusion> {
        let rebalances = &self.fates.seen.rebalances;
        let rebalance =
            *rebalances.get(rebalances.partition_point(|at| *at < range.last.started))?;
        let sample = range.stream.split(rebalance).0.last();
        // The repeated outputs may be read before the next sample of the group.
        let is_in_time = is_soon_after(again, rebalance);
        (is_in_time && sample.and_then(|it| it.committed) <= range.last.offset()).then(|| {
            let text = format!(
                "The group rebalanced before it had committed past {}, so they were consumed and \
                 delivered again. {EXACTLY_ONCE}",
                range.describe()
            );
            Conclusion::new(Cause::ApplicationReplayAfterRebalance, Basis::Inferred, text)
                .citing([rebalance.index])
        })
    }

    /// `records` describes the pending inputs, or is empty for a source.
    fn stall(&self, records: &str) -> Conclusion {
        let wait = self.fates.seen.wait_before_disaster();
        let pending = wait.filter(|_| !records.is_empty()).map(|(_, settled)| {
            format!(
                "All faults were healed, but the application made no progress for {} and did not \
                 reach {records}. The topic still holds them, so they are not lost.",
                idle_time(settled)
            )
        });
        let state = wait.and_then(|(_, settled)| instance_state(settled));
        let text = pending.into_iter().chain(state).collect::<Vec<_>>().join(" ");
        let healed = self.fates.seen.history.all_faults().last_verified().unwrap_or(0);
        let restart = self.stops.last().filter(|stop| stop.to.index > healed);
        if restart.is_some() || wait.is_some_and(|(_, settled)| !settled.exited.is_empty()) {
            Conclusion::new(Cause::ApplicationExited, Basis::Observed, text)
                .citing(restart.map(|stop| stop.to.index))
        } else {
            Conclusion::new(Cause::ApplicationStalled, Basis::Observed, text)
        }
    }

    /// Returns one diagnosis for each input partition, with its number of inversions. A single
    /// inversion without a fault shows that the application needs none to reorder records.
    fn of_inversions(&self, all: &[Inversion<'_>]) -> Vec<(u64, Diagnosis)> {
        let fault_of = |Inversion { earlier: (earlier, _), later: (later, _) }: &Inversion<'_>| {
            let delivered = earlier.live.first().map_or(later.completed(), |output| output.at);
            let mut faults = self.fates.seen.history.all_faults().possible();
            faults.find(|fault| fault.overlaps(earlier.started.time_ns, delivered.time_ns))
        };
        let needs_fault = all.iter().all(|inversion| fault_of(inversion).is_some());
        let partitions = all.chunk_by(|a, b| a.earlier.0.stream == b.earlier.0.stream);
        let found = partitions.map(|inversions| {
            let inversion = inversions.iter().find(|it| fault_of(it).is_none());
            let inversion = inversion.unwrap_or(&inversions[0]);
            let conclusion = match fault_of(inversion).filter(|_| needs_fault) {
                Some(fault) => {
                    let text = format!(
                        "They were in flight during {}. The application probably retried the \
                         earlier one, or processes a key's records concurrently.",
                        describe(fault)
                    );
                    Conclusion::new(Cause::ApplicationReorderedInFault, Basis::Inferred, text)
                        .citing([fault.injected().index])
                }
                None => Conclusion::new(
                    Cause::ApplicationConcurrentProcessing,
                    Basis::Inferred,
                    "This also happened without a fault, so the application probably processes a \
                     key's records concurrently.",
                ),
            };
            let (earlier, later) = (inversion.earlier.0, inversion.later.0);
            let conclusion = self.qualified(conclusion, earlier);
            let diagnosis = Diagnosis {
                ids: Some((earlier.id.to_owned(), later.id.to_owned())),
                acknowledged_ns: Some((earlier.completed().time_ns, later.completed().time_ns)),
                ..with_example(conclusion, AnomalyKind::ReorderedOutput, &inverted(inversion))
            };
            (inversions.len() as u64, diagnosis)
        });
        found.collect()
    }
}

const fn is_soon_after(earlier: Moment, later: Moment) -> bool {
    later.time_ns.saturating_sub(earlier.time_ns) < BUFFER_NS
}

fn describe(fault: &Fault) -> String {
    let targets = match fault.targets.links.as_deref() {
        Some([first, _, _, ..]) => Some(format!("{first} and other links")),
        _ => fault.describe_targets(),
    };
    let targets = targets.map(|targets| format!(" ({targets})"));
    format!("the {} fault{}", fault.name, targets.unwrap_or_default())
}
