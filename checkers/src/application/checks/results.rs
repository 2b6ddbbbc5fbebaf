//! Compares an application's results with those of its reference runs.
//!
//! An id without any output is left to the delivery check, which can tell a loss from a stall. Any
//! other difference is a `wrong-output` if both runs had the same inputs and the application had
//! finished.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use history::application::Guarantee;

use crate::application::model::fate::unconfirmed_idleness;
use crate::application::model::observations::Observations;
use crate::application::model::reference::{Results, RowName};
use crate::checks::findings::Findings;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::names::REFERENCE;

/// A result that differs from the reference.
pub struct Difference {
    pub anomaly: AnomalyKind,
    pub example: Example,
    /// How it compares with the reference, if both are one number.
    pub direction: Option<Ordering>,
}

pub(super) fn check(seen: &Observations<'_>, findings: &mut Findings) {
    if seen.references.outputs.is_empty() {
        return;
    }
    match differences(seen) {
        Ok(all) if all.is_empty() => findings.passed(REFERENCE, Class::Safety),
        Ok(all) => {
            for Difference { anomaly, example, .. } in all {
                if anomaly == AnomalyKind::WrongOutput {
                    findings.failed(REFERENCE, Class::Safety, anomaly, || example);
                } else {
                    findings.failed(super::PROGRESS, Class::Liveness, anomaly, || example);
                    findings.inconclusive(REFERENCE, Class::Safety, UNFINISHED.to_owned());
                }
            }
        }
        // Once this run's results are known, an unusable reference is not the cluster's doing.
        Err(reason) if seen.references.expected.is_err() && seen.output_problem().is_none() => {
            findings.inconclusive_due_to(GapOrigin::Test, REFERENCE, Class::Safety, reason);
        }
        Err(reason) => findings.inconclusive(REFERENCE, Class::Safety, reason),
    }
}

const UNFINISHED: &str =
    "the application had records left to consume, so its results are not final";

/// Returns the wrong results, or why the comparison proves nothing.
pub fn differences(seen: &Observations<'_>) -> Result<Vec<Difference>, String> {
    let (references, tested) = (&seen.references, &seen.references.tested);
    let expected = references.expected.as_ref().map_err(String::clone)?;
    let wait = seen.waits.last().copied();
    if let Some(reason) = seen.output_problem().or_else(|| unconfirmed_idleness(seen, wait?)) {
        return Err(format!("the application's results may not be final: {reason}"));
    }
    let (missing, mut wrong): (Vec<_>, Vec<_>) = (tested.differences(expected).into_iter())
        .partition(|name| !references.is_keyed(name.0) && !tested.rows.contains_key(name));
    if seen.declaration.guarantee == Guarantee::AtMostOnce {
        // An input may lose some of its outputs.
        wrong.retain(|name| {
            let values = tested.rows.get(name).zip(expected.rows.get(name));
            !values.is_some_and(|(ours, theirs)| ours.is_subset(theirs))
        });
    }
    let is_lagging = tested.end.is_some_and(|(_, end)| end.is_lagging);
    // A record in an intermediate topic may be delayed on purpose.
    if is_lagging && (wrong.is_empty() || wait.is_some_and(|(_, it)| !it.lag.is_empty())) {
        return Err(UNFINISHED.to_owned());
    }
    if let Some(reason) = other_inputs(seen, &missing).filter(|_| !wrong.is_empty()) {
        return Err(format!("the results differ from the reference, but {reason}"));
    }
    let (anomaly, suffix) = if is_lagging {
        wrong.truncate(1);
        (AnomalyKind::StalledApplication, " The application stopped with inputs left.")
    } else {
        (AnomalyKind::WrongOutput, "")
    };
    let describe = |name| {
        let (ours, theirs) = (tested.describe(name), expected.describe(name));
        let row = references.describe(name);
        let text = format!("The {row} has {ours}, but {theirs} without faults.{suffix}");
        let ops = tested.end.iter().chain(&expected.end).map(|(index, _)| *index).collect();
        let numbers = number(tested, name).zip(number(expected, name));
        let direction = numbers.and_then(|(ours, theirs)| ours.partial_cmp(&theirs));
        Difference { anomaly, example: Example { ops, text, ..Example::default() }, direction }
    };
    Ok(wrong.into_iter().map(describe).collect())
}

/// Returns why the tested run may have consumed other inputs than the reference did.
fn other_inputs(seen: &Observations<'_>, missing: &[RowName<'_>]) -> Option<&'static str> {
    let sent: BTreeSet<&str> = seen.records.iter().map(|record| record.id).collect();
    if seen.records.iter().any(|it| it.acknowledged_offset().is_some() && it.copies.is_empty()) {
        Some("the cluster lost inputs that the application may have consumed")
    } else if missing.iter().any(|(_, id)| !sent.contains(id)) {
        Some("the application skipped its first inputs, as with auto.offset.reset=latest")
    } else {
        None
    }
}

/// Returns a row's only value, or its only field, as a number.
fn number<'a>(results: &Results<'a>, name: RowName<'a>) -> Option<f64> {
    let value = results.rows.get(&name).filter(|values| values.len() == 1)?.first()?;
    value.split_once('=').map_or(*value, |(_, field)| field).parse().ok()
}
