//! Builds the records of runs for tests.

use std::time::Duration;

use checkers::internal::Verdict;
use checkers::{Anomaly, Class, Example, GapOrigin, Validity};

use super::finding::{Release, Signature, findings_of};
use super::record::{Assessment, Outcome, RunRecord};

/// Builds the record of a run that found these violations, each `anomaly` or `anomaly/check`.
pub(crate) fn record(violations: &[&str]) -> RunRecord {
    let classes = Class::ALL.map(|class| (class, Validity::True)).into();
    let mut verdict = Verdict { classes, ..Verdict::default() };
    for violation in violations {
        let mut parts = violation.split('/').map(str::to_owned);
        let (name, check) = (parts.next().unwrap(), parts.next());
        verdict.classes.insert(Class::of(&name), Validity::False);
        let text = format!("example of {name} (index 1)");
        let invalid = Anomaly { valid: Validity::False, ..Anomaly::default() };
        let anomaly = verdict.anomalies.entry(name).or_insert(invalid);
        anomaly.examples.push(Example { check, text, ..Example::default() });
    }
    let mut assessment = Assessment::default();
    assessment.add(&verdict, findings_of(&verdict));
    RunRecord {
        outcome: if violations.is_empty() { Outcome::Passed } else { Outcome::Failed },
        assessment,
        last_line: String::new(),
        interrupted: false,
        dir: "run".into(),
        took: Duration::ZERO,
    }
}

/// Builds the record of a run whose records were not read back.
pub(crate) fn undecided(origin: GapOrigin) -> RunRecord {
    let mut record = RunRecord { outcome: Outcome::Unknown, ..record(&[]) };
    record.assessment.classes.insert(Class::Safety, Validity::Unknown);
    record.assessment.gaps.insert(("ledger".into(), Class::Safety, origin));
    record.assessment.reasons.insert("ledger".into(), "unread".into());
    record
}

/// Builds the record of a run on Kafka 4.4.0 whose violations all have the signature `id`.
pub(crate) fn caused_by(id: &str, violations: &[&str]) -> RunRecord {
    let mut record = record(violations);
    for finding in &mut record.assessment.findings {
        finding.signature = Some(Signature { id: id.into(), release: kafka("4.4.0") });
    }
    record
}

pub(crate) fn kafka(version: &str) -> Release {
    Release { system: "kafka".into(), version: version.into(), upgraded_to: None }
}

/// Builds the record of a run that found `first`, and whose rerun found `second`.
pub(crate) fn rerun(first: &[&str], second: &[&str]) -> RunRecord {
    let mut first = record(first);
    first.confirm(Some(record(second)), |finding| finding.class == Class::Safety);
    first
}
