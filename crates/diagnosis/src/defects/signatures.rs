//! Groups the diagnosed occurrences of a run by the IDs that identify them, and by their defects.

use std::collections::BTreeSet;

use checkers::AnomalyKind;
use checkers::Verdict;
use checkers::{Class, Example, MAX_OCCURRENCES};
use history::History;

use super::identity::{DefectId, Identified, undiagnosed_name};
use super::incident::bounds;
use super::occurrences::{Diagnosed, Occurrence, Origin};
use super::outages::attribute_outages;
use super::symptoms::{Seen, attribute};
use super::violation::Violation;
use crate::evidence::broker_logs::BrokerLogs;
use crate::finding::history_lines::cited_by_line;
use crate::finding::{Basis, Diagnosis, LossTotal, sort_by_loss, totals_by_cause};
use crate::recognizers::application::{self, is_of_application};

fn unsigned(verdict: &Verdict, anomaly: &str, example: &Example) -> Violation {
    let class = verdict.anomalies.get(anomaly).map(|it| it.class);
    Violation {
        anomaly: anomaly.to_owned(),
        class: class.unwrap_or_else(|| Class::of(anomaly)),
        check: example.check.as_deref().map(DefectId::parse),
        keys: [example.key.clone()].into(),
        example: cited_by_line(&example.text, &example.ops),
        index: example.ops.iter().max().copied(),
        ..Violation::default()
    }
}

fn cause_of(diagnosis: &Diagnosis) -> Option<DefectId> {
    (diagnosis.basis != Basis::Unknown).then(|| DefectId::of_diagnosis(diagnosis))
}

fn of_diagnosis(
    verdict: &Verdict,
    diagnosis: &Diagnosis,
    check: Option<String>,
    total: Option<&LossTotal>,
) -> Violation {
    let (key, cause) = (diagnosis.partition.clone(), cause_of(diagnosis));
    // An example shows only one range.
    let total = total.filter(|it| it.ranges > 1).map(|LossTotal { ranges, writes }| {
        format!("The run lost {writes} writes in {ranges} such ranges")
    });
    let sentences = [Some(diagnosis.extent()), total, Some(diagnosis.summary.clone())];
    let unsigned =
        unsigned(verdict, &diagnosis.anomaly, &Example { check, key, ..Example::default() });
    Violation {
        example: sentences.into_iter().flatten().collect::<Vec<_>>().join(". "),
        signature: cause.clone().or(unsigned.check.clone()),
        cause,
        ..unsigned
    }
}

/// Returns the distinct violations of the `exhaustive` verdict of `history`, losses first.
///
/// `identify` can supply an id, from evidence outside the history, for an occurrence of an anomaly
/// that has no diagnosed cause. The `stored` verdict is authoritative: an anomaly that only it has,
/// such as a custom checker's, is returned without a signature.
pub(crate) fn violations_of(
    history: &History,
    exhaustive: &Verdict,
    stored: &Verdict,
    identify: impl Fn(&str, &Example) -> Option<DefectId>,
) -> Vec<Violation> {
    let mut found = of_verdict(history, exhaustive, identify);
    for anomaly in stored.broken() {
        if found.iter().any(|violation| violation.anomaly == anomaly) {
            continue;
        }
        let examples = &stored.anomalies[anomaly].examples;
        for example in examples.iter().chain(&examples.is_empty().then(Example::default)) {
            unsigned(stored, anomaly, example).merge_into(&mut found);
        }
    }
    attribute_outages(&mut found);
    found
}

pub(crate) fn of_verdict(
    history: &History,
    verdict: &Verdict,
    identify: impl Fn(&str, &Example) -> Option<DefectId>,
) -> Vec<Violation> {
    let Diagnosed { incidents, occurrences } =
        Diagnosed::new(history, &BrokerLogs::new(history), verdict);
    let mut losses: Vec<_> = incidents.iter().map(|it| &it.diagnosis).collect();
    let mut all = Vec::new();
    sort_by_loss(&mut losses);
    let totals = totals_by_cause(&losses);
    for diagnosis in losses {
        let total = totals.get(diagnosis.cause.as_str()).filter(|_| diagnosis.lost_writes > 0);
        let violation = of_diagnosis(verdict, diagnosis, None, total);
        let (place, offsets) = (diagnosis.partition.as_deref(), diagnosis.offsets);
        let seen = Seen { place, offsets, events: bounds(&diagnosis.events), ..seen(&violation) };
        all.push((violation, seen));
    }
    for diagnosis in application::diagnose(history, verdict) {
        let mut examples = verdict.anomalies[&diagnosis.anomaly].examples.iter();
        let check = examples.find(|it| is_of_application(it)).and_then(|it| it.check.clone());
        let violation = of_diagnosis(verdict, &diagnosis, check, None);
        // Nothing on a partition's records can explain it.
        all.push((violation.clone(), Seen { kind: None, ..seen(&violation) }));
    }
    for it @ Occurrence { anomaly, example, site, origin, .. } in &occurrences {
        let cause = match origin {
            Origin::Incident(at) => cause_of(&incidents[*at].diagnosis),
            // The signature of a lane is an alias of its cause, and the only ID that a round has.
            Origin::Own(_) if site.is_some() => None,
            Origin::Own(own) if own.basis != Basis::Unknown => own.cause.map(DefectId::Cause),
            Origin::Own(_) | Origin::Unknown => None,
        };
        let unsigned = unsigned(verdict, anomaly, example);
        let signature = match origin {
            Origin::Incident(_) => cause.clone(),
            _ => cause.clone().or_else(|| identify(anomaly, example)).or(unsigned.check.clone()),
        };
        let violation = Violation { cause, signature, ..unsigned };
        let place = it.place().or(site.as_ref().map(|it| it.topic.as_str()));
        let (offsets, events) = (bounds(it.offsets()), bounds(&example.ops));
        let kind = site.as_ref().map_or(AnomalyKind::named(anomaly), |it| Some(it.like));
        let seen = Seen { kind, place, offsets, events, ..seen(&violation) };
        all.push((violation, seen));
    }
    let (violations, seen): (Vec<_>, Vec<_>) = all.into_iter().unzip();
    let mut found = Vec::new();
    for (violation, it) in violations.into_iter().zip(attribute(&seen)) {
        let (symptom_of, reached_by) = (it.symptom_of, it.reached_by);
        Violation { symptom_of, reached_by, ..violation }.merge_into(&mut found);
    }
    for anomaly in verdict.broken() {
        if verdict.anomalies[anomaly].examples.len() >= MAX_OCCURRENCES {
            let text = format!("Only the first {MAX_OCCURRENCES} occurrences were diagnosed.");
            let rest = unsigned(verdict, anomaly, &Example { text, ..Example::default() });
            Violation { keys: BTreeSet::new(), ..rest }.merge_into(&mut found);
        }
    }
    found
}

/// Returns what identifies `violation`, without its place and time.
fn seen(violation: &Violation) -> Seen<'static> {
    let check = violation.check.as_ref();
    let is_mechanism = check.is_some_and(DefectId::is_lane_mechanism);
    Seen {
        name: undiagnosed_name(&violation.anomaly, check).into(),
        cause: (violation.cause_or_crash().is_some() || is_mechanism)
            .then(|| violation.name().into()),
        kind: AnomalyKind::named(&violation.anomaly),
        class: violation.class,
        place: None,
        offsets: None,
        events: None,
    }
}
