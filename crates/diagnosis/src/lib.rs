//! Determines the causes of a verdict's violations from the history. A diagnosis never changes the
//! result. The verdict takes only the signatures of lanes from it.
//!
//! Each module imports only from those below it:
//!
//! | module | content |
//! |---|---|
//! | `record.rs` | the fate of one record |
//! | `broker_files/` | findings from imported broker files, their outages and their summary |
//! | `defects/` | the symptoms and the identity of each defect |
//! | `recognizers/` | the rules that name a cause |
//! | `evidence/` | what the history shows about a record or a replica |
//! | `finding/` | the result of a diagnosis |
//! | `causes/` | one entry per cause |
//!
//! This crate has no stable API.
#![forbid(unsafe_code)]
#![allow(
    clippy::similar_names,
    reason = "`logs` and `loss`, `case` and `cause` are the terms here"
)]

mod broker_files;
pub mod causes;
mod defects;
mod evidence;
mod finding;
#[cfg(test)]
#[path = "../../../checkers/src/fixture.rs"]
#[allow(dead_code, reason = "the tests of the checkers and of the reports use the rest")]
mod fixture;
mod recognizers;
mod record;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use broker_files::health::Health;
pub use broker_files::health::{Condition, Period};
pub use broker_files::overview;
pub use broker_files::replica_files::{Comparison, OpenTransaction};
pub use broker_files::replica_keys::DifferingKey;
pub use causes::Cause;
pub use checkers::Options;
use checkers::{Detail, Example, Validity, Verdict};
pub use defects::excuse::{Attributed, excused};
pub use defects::identity::{CRASH_PREFIX, DefectId, Identified};
use defects::occurrences::{Diagnosed, Occurrence, Origin};
use defects::signatures::violations_of;
pub use defects::symptoms::are_related;
pub use defects::violation::Violation;
pub use evidence::broker_logs::{BrokerLogs, events_of};
pub use evidence::faults::{Fault, bears_on, faults};
pub use evidence::probes::{epoch_in, probes_of};
pub use evidence::transaction_log;
use finding::history_lines::{cited_by_line, source_of};
pub use finding::{
    Basis, Diagnosis, FailedLane, Severity, anomaly_order, duration, facts, history_lines,
    node_list, offset_range,
};
use finding::{Conclusion, Risk, history_line, sort_by_loss};
use history::History;
use recognizers::anomalies::client;
pub use recognizers::anomalies::lane_signature;
use recognizers::application;
pub use recognizers::application::application_record_fate;
pub use record::record_fate;

/// Checks a history. The failures of lanes have the signatures of their causes.
pub fn judge(history: &History, options: &Options<'_>) -> Verdict {
    checkers::judge_with(history, options, lane_signature)
}

/// Returns the distinct violations in `history`, losses first. Checks the history again, because
/// a second cause could hide among the occurrences that the `stored` verdict has no room for.
///
/// `identify` can supply an id for an occurrence without a diagnosed cause, such as a crash.
pub fn diagnosed_violations(
    history: &History,
    stored: &Verdict,
    identify: impl Fn(&str, &Example) -> Option<DefectId>,
) -> Vec<Violation> {
    violations_of(history, &judge(history, &Detail::Exhaustive.into()), stored, identify)
}

/// Returns one diagnosis for each lost range and for each other cause. Losses come first, starting
/// with the cause that lost the most writes.
pub fn diagnose(history: &History, verdict: &Verdict) -> Vec<Diagnosis> {
    let logs = BrokerLogs::new(history);
    let Diagnosed { incidents, occurrences } = Diagnosed::new(history, &logs, verdict);
    let mut found: Vec<_> = incidents.into_iter().map(|it| it.diagnosis).collect();
    let (losses, others) = (found.len(), diagnose_others(verdict, occurrences, &mut found));
    sort_by_loss(&mut found);
    found.extend(others);
    add_broker_findings(history, &logs, verdict, &mut found);
    if let Some(name) = &verdict.client {
        for diagnosis in &mut found {
            client::qualify(diagnosis, name);
        }
    }
    found.splice(losses..losses, application::diagnose(history, verdict));
    for diagnosis in &mut found {
        diagnosis.events.sort_unstable();
        diagnosis.events.dedup();
        let source =
            |index: &u64| source_of(history, *index).unwrap_or_else(|| history_line(*index));
        diagnosis.sources = diagnosis.events.iter().map(source).collect();
    }
    found
}

/// Returns one diagnosis for each cause of the occurrences that none of `losses` explains. Lists the
/// others as their consequences.
fn diagnose_others(
    verdict: &Verdict,
    occurrences: Vec<Occurrence<'_>>,
    losses: &mut [Diagnosis],
) -> Vec<Diagnosis> {
    let (mut found, mut causes) = (Vec::new(), BTreeSet::new());
    for Occurrence { anomaly, example, site, origin, .. } in occurrences {
        let lane = site.zip(example.check.clone()).map(|(site, signature)| FailedLane {
            topic: site.topic,
            partition: site.partition,
            signature,
        });
        let conclusion = match origin {
            Origin::Incident(at) => {
                if losses[at].anomaly == anomaly {
                    losses[at].lane = losses[at].lane.take().or(lane);
                } else {
                    let count = verdict.anomalies[anomaly].count;
                    losses[at].consequences.insert(anomaly.to_owned(), count);
                }
                continue;
            }
            Origin::Own(conclusion) => conclusion,
            Origin::Unknown => Conclusion::unexplained(""),
        };
        let partition = example.key.as_deref().filter(|name| !name.is_empty());
        let mut diagnosis =
            conclusion.citing(example.ops.iter().copied()).into_diagnosis(anomaly, partition);
        // The sentence about a broken rule stands alone. Others continue the example, and only that
        // says what a lane saw.
        if lane.is_some() || !diagnosis.known_cause().is_some_and(Cause::is_rule) {
            let example = cited_by_line(&example.text, &example.ops);
            diagnosis.summary = format!("{example} {}", diagnosis.summary).trim_end().into();
        }
        diagnosis.lane = lane;
        if let (None, Some(check)) = (diagnosis.known_cause(), &example.check) {
            diagnosis.cause.clone_from(check);
        }
        if causes.insert((anomaly, diagnosis.cause.clone())) {
            found.push(diagnosis);
        }
    }
    // Each broken rule is one finding, with its most specific cause.
    let is_refined = |it: &Diagnosis, by: &Diagnosis| {
        it.known_cause()
            .zip(by.known_cause())
            .is_some_and(|(own, by)| own.is_rule() && by.is_within(own))
    };
    for at in (0..found.len()).rev() {
        let own = found.remove(at);
        let mut others = losses.iter_mut().chain(&mut found);
        match others.find(|it| is_refined(&own, it)) {
            Some(lead) => {
                lead.consequences.extend(own.consequences);
                lead.consequences
                    .insert(own.anomaly.clone(), verdict.anomalies[&own.anomaly].count);
                lead.consequences.remove(&lead.anomaly);
            }
            None => found.insert(at, own),
        }
    }
    // The other violations of safety follow from a broken rule, so that comes first.
    found.sort_by_key(|it| !it.known_cause().is_some_and(Cause::is_rule));
    found
}

/// Adds the findings that are based only on imported broker logs and segments, worst cause first.
/// Those from logs are added only if client records do not settle the verdict.
fn add_broker_findings(
    history: &History,
    logs: &BrokerLogs,
    verdict: &Verdict,
    found: &mut Vec<Diagnosis>,
) {
    let mut risks = Vec::new();
    let mut health = (verdict.valid == Validity::Unknown).then(|| Health::new(history));
    for partition in logs.partitions.keys() {
        let survey = broker_files::survey::survey(history, logs, partition);
        if let Some(health) = &mut health {
            health.add(logs, partition, &survey.incarnations);
        }
        let from_logs = survey.risks.len() - survey.from_segments;
        let skipped = if verdict.valid == Validity::Unknown { 0 } else { from_logs };
        risks.extend(survey.risks.into_iter().skip(skipped));
    }
    let mut worst: BTreeMap<String, Severity> = BTreeMap::new();
    for Risk { severity, diagnosis, .. } in &risks {
        let known = worst.entry(diagnosis.cause.clone()).or_insert(*severity);
        *known = (*severity).max(*known);
    }
    risks.sort_by_cached_key(|Risk { severity, diagnosis, .. }| {
        let Diagnosis { cause, partition, offsets, .. } = diagnosis;
        let is_symptom = diagnosis.is_symptom();
        let is_internal = partition.as_ref().is_some_and(|name| name.starts_with("__"));
        let size = offsets.map(|(first, last)| last.abs_diff(first));
        (Reverse(worst[cause]), is_symptom, cause.clone(), Reverse((*severity, !is_internal, size)))
    });
    found.extend(risks.into_iter().map(|risk| risk.diagnosis));
    let mut periods = health.map_or_default(Health::finish);
    periods.sort_by_key(|it| {
        let is_internal = it.partition.as_ref().is_some_and(|name| name.starts_with("__"));
        (it.condition, is_internal, Reverse(it.seen_ns()))
    });
    found.extend(periods.iter().filter_map(Period::diagnosis));
}
