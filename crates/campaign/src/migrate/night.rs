//! Upgrades `night.json` and `entry.json`.

use std::collections::BTreeSet;

use checkers::Class;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Object, rounds, supply};
use crate::result::{Assessment, Ending, Evidence, Execution, Finding, Outcome};

/// The first nights stored neither their test cases, nor their builds, nor their known issues.
#[expect(clippy::unnecessary_wraps, reason = "the signature of an upgrade")]
pub(super) fn manifest(night: &mut Object, _from: u64) -> Result<(), String> {
    if !night.contains_key("cells") {
        supply(night, [("cells", json!([])), ("has_unlisted_cases", json!(true))]);
    }
    supply(night, [("software", json!({})), ("known_issues", json!([]))]);
    Ok(())
}

pub(super) fn entry(entry: &mut Object, _from: u64) -> Result<(), String> {
    if let Some(Value::Object(coverage)) = entry.get_mut("experiments") {
        rounds::coverage(coverage);
    }
    if !entry.contains_key("evidence") && entry.get("outcome") != Some(&json!(Outcome::Passed)) {
        let decided = Decided::deserialize(&*entry).map_err(|error| error.to_string())?;
        entry.insert("evidence".to_owned(), json!(decided.evidence()));
    }
    Ok(())
}

/// An entry from before `7fe716e1`, which has a decision but not the evidence for it.
#[derive(Deserialize)]
struct Decided {
    cell: String,
    outcome: Outcome,
    #[serde(default)]
    anomalies: Vec<String>,
    #[serde(default)]
    told: String,
    #[serde(flatten)]
    assessment: Assessment,
}

impl Decided {
    /// Derives evidence that gives the same decision. It has the gaps that were findings among its
    /// violations, and no others.
    fn evidence(self) -> Evidence {
        let Assessment { classes, findings, unconfirmed, reasons, .. } = &self.assessment;
        let all = self.assessment.violations().cloned();
        let (mut mismatches, violations): (Vec<_>, _) =
            all.partition(|it| it.check.as_deref() == Some(&*self.cell));
        let has_failed = self.outcome == Outcome::Failed;
        let run = Execution {
            ending: match self.outcome {
                Outcome::Unavailable => Ending::Unavailable,
                Outcome::Unknown if unconfirmed.is_empty() => Ending::Incomplete,
                _ if reasons.is_empty() => Ending::Complete,
                _ => Ending::Incomplete,
            },
            missed_expectation: !mismatches.is_empty()
                || (has_failed && (self.assessment.missed_expectation || findings.is_empty())),
            violations,
            classes: classes.clone(),
            reasons: reasons.clone(),
            ..Execution::default()
        };
        let corroborated: BTreeSet<_> = findings.iter().map(Finding::identity).collect();
        let mismatch = mismatches.pop().unwrap_or_else(|| {
            Finding::new(&self.anomalies.join(", "), Some(self.cell), Class::Conformance, self.told)
        });
        Evidence {
            run,
            corroborated: Some(corroborated),
            mismatch: Some(mismatch),
            ..Evidence::default()
        }
    }
}
