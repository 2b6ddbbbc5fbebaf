//! Checks a user's application against its guarantee. `logs.rs` checks the cluster's part: an input
//! or output that it lost is a `lost-write`. `exposure.rs` checks that the faults tested something.
//!
//! `application/model/fate.rs` states the evidence that each finding needs. An example covers a range of
//! records, and each record counts as one occurrence.

mod exposure;
mod logs;
pub mod results;

use std::fmt::Write as _;

use history::History;
use history::application::{Guarantee, Mode, Settled};
use history::source::printable;

use crate::application::model::exposure::incidents;
use crate::application::model::failover::{self, Resumption};
use crate::application::model::fate::{
    Fate, Fates, Gap, Loss, Range, cluster_may_lose, stalled_source, unconfirmed_idleness,
};
use crate::application::model::observations::{Observations, STORE, Sighting, name_of};
use crate::application::model::order::{self, Inversion, Scattered};
use crate::application::model::outputs::{Outputs, Shortfall};
use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::permissions::Permissions;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::application_ledger::ApplicationLedger;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::ledger::counted;
use crate::verdict::names::APPLICATION;
use crate::verdict::sentence::{GapKind, Sentence};

const DELIVERY: &str = "application.delivery";
const ORDER: &str = "application.order";
const PROGRESS: &str = "application.progress";
const TRANSLATION: &str = "application.translated-offsets";

/// The number of lines that a message quotes from the end of a log.
const LOG_LINES: usize = 3;

pub(crate) const CHECKER: Checker = overall(
    APPLICATION,
    &[
        AnomalyKind::DuplicateOutput,
        AnomalyKind::G1a,
        AnomalyKind::InconsistentOffsets,
        AnomalyKind::InventedOutput,
        AnomalyKind::LostWrite,
        AnomalyKind::ReadUncommittedHw,
        AnomalyKind::ScatteredKey,
        AnomalyKind::MissingOutput,
        AnomalyKind::ReorderedOutput,
        AnomalyKind::StalledApplication,
        AnomalyKind::TranslatedOffsetSkip,
        AnomalyKind::WrongOutput,
    ],
    check,
);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let Some(fates) = Fates::new(history) else { return };
    let seen = &fates.seen;
    for range in fates.ranges() {
        let Some(anomaly) = anomaly_of(seen, &range) else { continue };
        let check = if range.fate == Fate::Pending { PROGRESS } else { DELIVERY };
        findings.failed(check, anomaly.class(), anomaly, || example(seen, &range));
        findings.count_more(anomaly, range.count - 1);
    }
    let resumptions = failover::resumptions(seen);
    let ledger = ApplicationLedger {
        failover: failover::ledger(&fates, &resumptions),
        ..ledger(&fates, &orders.permissions)
    };
    logs::check(&fates, findings);
    if let Some((example, count)) = invented(&fates) {
        findings.failed(DELIVERY, Class::Safety, AnomalyKind::InventedOutput, || example);
        findings.count_more(AnomalyKind::InventedOutput, count - 1);
    }
    if seen.has_worked() {
        exposure::check(seen, &ledger, findings);
        check_evidence(&fates, &ledger, findings);
        check_order(seen, findings);
        results::check(seen, findings);
        check_failover(seen, &resumptions, findings);
    } else {
        let reason = Sentence::new(nothing_processed(seen)).of_kind(GapKind::NothingProcessed);
        findings.unknown(Class::Safety, reason);
    }
    findings.ledger.application = Some(ledger);
}

/// Returns the anomaly that `range` shows under the application's guarantee.
pub fn anomaly_of(seen: &Observations<'_>, range: &Range<'_>) -> Option<AnomalyKind> {
    match (range.fate, seen.declaration.guarantee) {
        (Fate::Lost(Loss::Input | Loss::Output), _) => Some(AnomalyKind::LostWrite),
        (Fate::Lost(_), Guarantee::AtMostOnce) | (Fate::Repeated, Guarantee::AtLeastOnce) => None,
        (Fate::Lost(_), _) => Some(AnomalyKind::MissingOutput),
        (Fate::Repeated, _) => Some(AnomalyKind::DuplicateOutput),
        (Fate::AbortedButProcessed, Guarantee::ExactlyOnce) => Some(AnomalyKind::G1a),
        (Fate::Pending, _) => Some(AnomalyKind::StalledApplication),
        _ => None,
    }
}

/// Describes a range for which [`anomaly_of`] returns an anomaly.
pub fn example(seen: &Observations<'_>, range: &Range<'_>) -> Example {
    let Range { first, last, stream, .. } = range;
    let (records, has) = (range.describe(), if range.count == 1 { "has" } else { "have" });
    let mut ops = vec![first.completed().index, last.completed().index];
    let place = lacking_output(seen, range).map_or_default(|name| format!(" in {name}"));
    let text = match (range.fate, last.offset()) {
        (Fate::Lost(Loss::Input), _) => {
            ops.extend(seen.complete_input(first.stream).and_then(|read| read.end));
            format!("the final read lacks {records}, which the cluster had acknowledged")
        }
        (Fate::Lost(Loss::Output | Loss::ExternalOutput), _) => {
            let output = seen.vanished(first).or(first.live.first().copied());
            ops.extend(output.map(|output| output.at.index));
            let output = output.as_ref().map_or_default(Sighting::describe);
            format!(
                "the final read lacks an output of {records} that was read earlier, at {output}"
            )
        }
        (Fate::AbortedButProcessed, _) => {
            ops.extend(first.live.iter().chain(&first.outputs).next().map(|it| it.at.index));
            format!("{records} {has} an output, although the input's transaction was aborted")
        }
        (Fate::Repeated, _) => {
            let outputs = first.outputs_in_one_topic();
            let outputs = || outputs.iter().take(2);
            ops.extend(outputs().map(|output| output.at.index));
            let places: Vec<String> = outputs().map(Sighting::describe).collect();
            let (id, places) = (printable(first.id), places.join(" and "));
            format!("{records} {has} more than one output; id {id} is at {places}")
        }
        (Fate::Pending, _) => {
            let wait = seen.wait_before_disaster();
            ops.extend(wait.map(|(at, _)| at.index));
            let idle = wait.map_or_default(|(_, settled)| idle_time(settled));
            format!(
                "{records} {has} no output{place}, and the application made no progress for {idle}"
            )
        }
        (_, None) => {
            format!("{records} {has} no output{place}, although the instance reported success")
        }
        (_, Some(offset)) => {
            let sample = stream.passing(offset).filter(|_| stream.committed() > Some(offset));
            ops.extend(sample.map(|sample| sample.at.index));
            let proof = match sample.and_then(|sample| sample.committed) {
                Some(committed) => format!("the group committed offset {committed}"),
                None => "later records of the partition have one".to_owned(),
            };
            format!("{records} {has} no output{place}, although {proof}")
        }
    };
    ops.sort_unstable();
    ops.dedup();
    let offsets = first.offset().into_iter().chain(last.offset().filter(|_| range.count > 1));
    Example { ops, ..Example::new(first.stream, format!("{}: {text}.", first.stream)) }
        .offsets(offsets)
}

/// Names the output that lacks the first record of `range`, if another one has it.
pub fn lacking_output(seen: &Observations<'_>, range: &Range<'_>) -> Option<String> {
    let record = Some(range.first).filter(|record| !record.outputs.is_empty())?;
    match Outputs::new(seen).shortfall(seen, record.id, &record.outputs)? {
        Shortfall::In(topic) => Some(printable(topic.unwrap_or(STORE))),
        Shortfall::Anywhere | Shortfall::Unknown => None,
    }
}

/// Describes the first output whose id no input had, and returns the number of such outputs.
pub fn invented(fates: &Fates<'_>) -> Option<(Example, u64)> {
    let all = fates.invented();
    let (id, output) = all.first()?;
    let text = format!("{} has the id `{}`, which no input had.", output.describe(), printable(id));
    let example = Example::new(name_of(output.location), text).offsets([output.offset]);
    Some((Example { ops: vec![output.at.index], ..example }, all.len() as u64))
}

pub fn idle_time(settled: &Settled) -> String {
    let idle_ms = settled.timing.budget_ms.unwrap_or(settled.timing.waited_ms);
    format!("{:.0} s", idle_ms as f64 / 1e3)
}

fn ledger(fates: &Fates<'_>, permissions: &Permissions<'_>) -> ApplicationLedger {
    let seen = &fates.seen;
    let (incidents, incidents_while_working) = incidents(seen.history);
    let mut ledger = ApplicationLedger {
        mode: seen.declaration.mode.to_string(),
        guarantee: seen.declaration.guarantee.to_string(),
        ordered: seen.declaration.ordered,
        ids: seen.records.len() as u64,
        outputs_without_id: seen.without_id,
        foreign_outputs: seen.foreign.len() as u64,
        outputs: Outputs::new(seen).counts(seen),
        require_all: seen.declaration.require_all,
        incidents,
        incidents_while_working,
        ..ApplicationLedger::default()
    };
    for (record, fate) in seen.records.iter().zip(&fates.of) {
        ledger.stored_twice += u64::from(record.copies.len() > 1);
        ledger.lost_inputs += u64::from(*fate == Fate::Lost(Loss::Input));
        *match fate {
            Fate::Delivered => &mut ledger.delivered,
            Fate::Repeated => &mut ledger.repeated,
            Fate::Lost(Loss::Input | Loss::Output | Loss::ReusedOffset) => {
                &mut ledger.lost_by_cluster
            }
            Fate::Lost(Loss::Skipped) if cluster_may_lose(permissions, record).is_some() => {
                &mut ledger.lost_by_either
            }
            Fate::Lost(Loss::Skipped | Loss::ExternalOutput) => &mut ledger.lost_by_application,
            Fate::Unmirrored => &mut ledger.unmirrored,
            Fate::Unacknowledged => &mut ledger.unacknowledged,
            Fate::Filtered => &mut ledger.filtered,
            Fate::Aborted => &mut ledger.aborted,
            Fate::AbortedButProcessed => &mut ledger.aborted_but_processed,
            Fate::Pending => &mut ledger.pending,
            Fate::Unverified(_) => &mut ledger.unverified,
        } += 1;
    }
    ledger
}

/// Passes the checks of delivery and progress if there is evidence for every record.
fn check_evidence(fates: &Fates<'_>, ledger: &ApplicationLedger, findings: &mut Findings) {
    let seen = &fates.seen;
    let gap = seen.records.iter().zip(&fates.of).find_map(|(record, fate)| match fate {
        Fate::Unverified(gap) => Some((record, *gap)),
        _ => None,
    });
    let unverified = gap.map(|(record, gap)| {
        let (records, id) = (counted(ledger.unverified, "record"), printable(record.id));
        let reason = describe_gap(seen, record.stream, gap);
        Sentence::new(format!("{records} could not be verified, starting with id {id}: "))
            .then(reason)
    });
    let pending = (ledger.pending > 0)
        .then(|| format!("the application had not reached {}", counted(ledger.pending, "record")));
    // Probes show only that the application worked before the run began.
    let is_empty = ledger.ids == ledger.unacknowledged + ledger.aborted;
    let empty = is_empty.then(|| "no input of the application was acknowledged".to_owned());
    let problem = seen.output_problem().map(Sentence::new);
    match problem.or(unverified).or(pending.or(empty).map(Sentence::new)) {
        Some(reason) => findings.inconclusive(DELIVERY, Class::Safety, reason),
        None => findings.passed(DELIVERY, Class::Safety),
    }
    if let Some(example) = silent_source(seen) {
        findings.failed(PROGRESS, Class::Liveness, AnomalyKind::StalledApplication, || example);
    } else if ledger.unverified == 0 {
        findings.passed(PROGRESS, Class::Liveness);
    }
}

/// Describes a source that has stalled.
pub fn silent_source(seen: &Observations<'_>) -> Option<Example> {
    let (report, (at, settled)) = stalled_source(seen).zip(seen.waits.last().copied())?;
    let text = format!("The source reported no id within {} of the recovery.", idle_time(settled));
    Some(Example { ops: vec![report.index, at.index], text, ..Example::default() })
}

fn describe_gap(seen: &Observations<'_>, partition: &str, gap: Gap) -> Sentence {
    Sentence::new(match gap {
        Gap::OutputRead => "the outputs were not read".to_owned(),
        Gap::InputRead => format!("the final read of {partition} does not cover it"),
        Gap::Wait(index) => {
            let wait = seen.waits.iter().find(|(at, _)| at.index == index);
            let reason = wait.and_then(|wait| unconfirmed_idleness(seen, *wait));
            return Sentence::new("it has no output, but ")
                .then(reason.unwrap_or_default())
                .at(index);
        }
        Gap::Unidentified => format!("it has no output, but {}", unidentified(seen)),
        Gap::Indeterminate => {
            "its send was indeterminate, but the input has it and no output does".to_owned()
        }
        Gap::Lag => {
            let lags = seen.waits.last().into_iter().flat_map(|(_, settled)| &settled.lag);
            let lags = lags
                .map(|(topic, lag)| format!("{} on {}", counted(*lag, "record"), printable(topic)));
            format!(
                "it has no output yet, but the application still had a lag of {}; if it delays \
                 records, raise `patience`",
                lags.collect::<Vec<_>>().join(" and ")
            )
        }
        Gap::Reference => seen.references.expected.as_ref().err().cloned().unwrap_or_default(),
        Gap::Position => {
            "without committed offsets, it may have been dropped or not yet consumed".to_owned()
        }
    })
}

fn unidentified(seen: &Observations<'_>) -> String {
    let without_id = (seen.without_id > 0).then(|| {
        let sample = seen.samples.first().map(|(location, text)| {
            format!(", such as `{}` in {}", printable(text), name_of(location))
        });
        format!(
            "no id was found in {}{}",
            counted(seen.without_id, "output"),
            sample.unwrap_or_default()
        )
    });
    let foreign = seen.foreign.first().map(|(id, output)| {
        let outputs = counted(seen.foreign.len() as u64, "output");
        format!("{outputs} had an unknown id, such as `{}` at {}", printable(id), output.describe())
    });
    let parts: Vec<String> = without_id.into_iter().chain(foreign).collect();
    format!("{}; check the `id` keys of the application's file", parts.join(" and "))
}

fn nothing_processed(seen: &Observations<'_>) -> String {
    let mut reason = "the application processed no record".to_owned();
    let detail =
        if seen.first_leftover.is_none() && (seen.without_id > 0 || !seen.foreign.is_empty()) {
            Some(unidentified(seen))
        } else if seen.records.is_empty() && seen.declaration.mode == Mode::Source {
            Some("it printed no id".to_owned())
        } else {
            seen.output_problem()
        };
    let _ = write!(reason, "{}", detail.map_or_default(|it| format!(": {it}")));
    if let Some(state) = seen.waits.last().and_then(|(_, settled)| instance_state(settled)) {
        let _ = write!(reason, ". {state}");
    }
    reason
}

/// Describes the nodes that were not running, and quotes the end of one log. Prefers the log of
/// such a node.
pub fn instance_state(settled: &Settled) -> Option<String> {
    let exited = settled.exited.iter();
    let mut sentences: Vec<String> = exited
        .map(|(node, state)| format!("{node} was not running: {}", printable(state)))
        .collect();
    let logs = settled.logs.iter().filter(|(_, log)| !log.trim().is_empty());
    if let Some((node, log)) = logs.min_by_key(|(node, _)| !settled.exited.contains_key(*node)) {
        let lines = log.lines().map(str::trim).filter(|line| !line.is_empty());
        let mut lines: Vec<String> = lines.rev().take(LOG_LINES).map(printable).collect();
        lines.reverse();
        sentences.push(format!("The log in {node}/logs ends with: {}", lines.join(" | ")));
    }
    (!sentences.is_empty()).then(|| sentences.join(". "))
}

fn check_order(seen: &Observations<'_>, findings: &mut Findings) {
    if !seen.declaration.ordered {
        return;
    }
    // An incomplete read may lack the first output of a record.
    if let Some(problem) = seen.output_problem() {
        return findings.inconclusive(ORDER, Class::Safety, problem);
    }
    let comparison = order::compare(seen);
    for inversion in &comparison.inversions {
        findings.failed(ORDER, Class::Safety, AnomalyKind::ReorderedOutput, || inverted(inversion));
    }
    for key in order::scattered_keys(seen) {
        findings.failed(ORDER, Class::Safety, AnomalyKind::ScatteredKey, || scattered(&key));
    }
    let mut inputs = seen.streams.iter().filter(|(_, stream)| !stream.records.is_empty());
    if let Some((partition, _)) = inputs.find(|(name, _)| seen.complete_input(name).is_none()) {
        findings.inconclusive(ORDER, Class::Safety, format!("{partition} was not read back"));
    } else if comparison.compared == 0 {
        let reason = "no two records with the same key reached the same output".to_owned();
        findings.inconclusive_due_to(GapOrigin::Test, ORDER, Class::Safety, reason);
    } else {
        findings.passed(ORDER, Class::Safety);
    }
}

pub fn scattered(Scattered { stream, key, outputs }: &Scattered<'_>) -> Example {
    let (key, partitions) =
        (printable(key), outputs.keys().copied().collect::<Vec<_>>().join(", "));
    let text = format!(
        "{stream}: the outputs of key `{key}` are spread over {partitions}, so they have no order."
    );
    let events = outputs.values().filter_map(|it| u32::try_from(it.at.index).ok());
    Example::new(stream, text).lines(events)
}

pub fn inverted(inversion: &Inversion<'_>) -> Example {
    let Inversion { earlier: (earlier, late_output), later: (later, early_output) } = inversion;
    let offsets = [earlier, later].map(|record| record.offset().unwrap_or_default());
    let text = format!(
        "{}: id {} at offset {} precedes id {} at offset {} and has the same key, `{}`, but they \
         first appear at {} and {}.",
        earlier.stream,
        printable(earlier.id),
        offsets[0],
        printable(later.id),
        offsets[1],
        printable(earlier.key),
        late_output.describe(),
        early_output.describe(),
    );
    let events = [earlier.completed(), later.completed(), late_output.at, early_output.at];
    let events = events.into_iter().filter_map(|at| u32::try_from(at.index).ok());
    Example::new(earlier.stream, text).offsets(offsets).lines(events)
}

fn check_failover(seen: &Observations<'_>, all: &[Resumption<'_>], findings: &mut Findings) {
    if !seen.declaration.failover {
        return;
    }
    if seen.disaster.is_none() {
        let reason = "the run ended before the source cluster was killed".to_owned();
        return findings.inconclusive(DELIVERY, Class::Safety, reason);
    }
    let problem = if seen.translated.is_empty() {
        let reason = "no consumer group was followed".to_owned();
        return findings.skipped(TRANSLATION, Class::Safety, reason);
    } else if all.is_empty() {
        Some("the target cluster has no offset for the consumer group".to_owned())
    } else {
        seen.output_problem()
    };
    if let Some(problem) = problem {
        return findings.inconclusive(TRANSLATION, Class::Safety, problem);
    }
    findings.passed(TRANSLATION, Class::Safety);
    for resumption in all {
        let Some(example) = skipped(resumption) else { continue };
        findings.failed(TRANSLATION, Class::Safety, AnomalyKind::TranslatedOffsetSkip, || example);
        findings.count_more(AnomalyKind::TranslatedOffsetSkip, resumption.skipped.len() as u64 - 1);
    }
}

/// Describes the records that a translated offset skips, if any.
pub fn skipped(resumption: &Resumption<'_>) -> Option<Example> {
    let Resumption { at, translated, offset, skipped, .. } = resumption;
    let (first, last) = skipped.first().zip(skipped.last())?;
    let text = format!(
        "{}: group {} had committed at most offset {}, but resumes {} at offset {offset}, which \
         skips {}, starting with id {}.",
        translated.input,
        printable(&translated.group),
        translated.committed,
        translated.output,
        counted(skipped.len() as u64, "unconsumed record"),
        printable(first.id),
    );
    let ops = vec![first.completed().index, at.index];
    let offsets = first.offset().into_iter().chain(last.offset());
    Some(Example { ops, ..Example::new(&translated.input, text) }.offsets(offsets))
}
