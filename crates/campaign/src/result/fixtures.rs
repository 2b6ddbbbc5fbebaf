//! Builds the records of runs for tests.

use checkers::Verdict;
use checkers::{Anomaly, Class, Example, GapOrigin, Validity};

use super::evidence::Gap;
use super::{Assessment, Ending, Execution, Finding, Release, RunRecord, Signature, findings_of};

/// Builds the record of `run` without known issues.
pub(crate) fn record_of(run: Execution) -> RunRecord {
    RunRecord { dir: "run".into(), ..RunRecord::new(run, Assessment::default(), &|_| false) }
}

/// Builds a complete execution with these violations.
pub(crate) fn execution(violations: Vec<Finding>) -> Execution {
    let valid = |class| violations.iter().all(|it| it.class != class);
    let classes =
        Class::ALL.map(|it| (it, if valid(it) { Validity::True } else { Validity::False }));
    Execution {
        ending: Ending::Complete,
        classes: classes.into(),
        violations,
        ..Execution::default()
    }
}

/// Makes `run` lack the evidence of `source`.
pub(crate) fn with_gap(mut run: Execution, source: &str, origin: GapOrigin) -> Execution {
    run.classes.entry(Class::Safety).and_modify(|it| *it = it.merge(Validity::Unknown));
    run.gaps.insert(Gap { source: source.into(), class: Class::Safety, origin, places: [].into() });
    run.reasons.insert(source.into(), "unread".into());
    Execution { ending: Ending::Incomplete, ..run }
}

/// Builds these violations, each `anomaly` or `anomaly/check`.
pub(crate) fn violations(names: &[&str]) -> Vec<Finding> {
    let mut verdict = Verdict::default();
    for violation in names {
        let mut parts = violation.split('/').map(str::to_owned);
        let (name, check) = (parts.next().unwrap(), parts.next());
        let text = format!("example of {name} (index 1)");
        let invalid =
            Anomaly { valid: Validity::False, class: Class::of(&name), ..Anomaly::default() };
        let anomaly = verdict.anomalies.entry(name).or_insert(invalid);
        anomaly.examples.push(Example { check, text, ops: vec![1], ..Example::default() });
    }
    findings_of(&verdict)
}

/// Builds a violation on Kafka 4.4.0 with the signature `id`.
pub(crate) fn signed(name: &str, id: Option<&str>) -> Finding {
    let signature = id.map(|id| Signature { id: id.to_owned().into(), release: kafka("4.4.0") });
    Finding { signature, ..violations(&[name]).remove(0) }
}

/// Builds the record of a run that found these violations.
pub(crate) fn record(names: &[&str]) -> RunRecord {
    record_of(execution(violations(names)))
}

/// Builds the record of a run whose records were not read back.
pub(crate) fn undecided(origin: GapOrigin) -> RunRecord {
    record_of(with_gap(execution(Vec::new()), "ledger", origin))
}

/// Builds the record of a run whose violations all have the signature `id`.
pub(crate) fn caused_by(id: &str, names: &[&str]) -> RunRecord {
    record_of(execution(names.iter().map(|name| signed(name, Some(id))).collect()))
}

pub(crate) fn kafka(version: &str) -> Release {
    Release { system: "kafka".into(), version: version.into(), upgraded_to: None }
}

/// Builds the record of a run that found `first`, and whose rerun found `second`.
pub(crate) fn rerun(first: &[&str], second: &[&str]) -> RunRecord {
    let mut first = record(first);
    first.confirm(Some(record(second)), &|_| false, &|_| false);
    first
}
