//! Assigns each violation the id by which a known issue or a scenario can identify it.

use std::collections::BTreeSet;

use crate::Class;
use crate::Example;
use crate::MAX_OCCURRENCES;
use crate::verdict::Verdict;
use history::History;

use super::application::{self, is_of_application};
use super::broker_files::broker_logs::BrokerLogs;
use super::diagnose_losses;
use super::faults::faults;
use super::finding::{Basis, Diagnosis};
use super::patterns::Symptom;
use crate::diagnosis::history_lines::by_line;

/// The occurrences of an anomaly that have the same check and signature.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Violation {
    pub anomaly: String,
    pub class: Class,
    pub check: Option<String>,
    /// The partition or node of each occurrence. Empty for those beyond [`MAX_OCCURRENCES`].
    pub keys: BTreeSet<Option<String>>,
    pub cause: Option<String>,
    /// The diagnosed cause, or else the caller's id, or else the check id.
    pub signature: Option<String>,
    /// A description of the first occurrence.
    pub example: String,
}

impl Violation {
    fn new(verdict: &Verdict, anomaly: &str, example: &Example) -> Self {
        let class = verdict.anomalies.get(anomaly).and_then(|it| it.class);
        Self {
            anomaly: anomaly.to_owned(),
            class: class.unwrap_or_else(|| Class::of(anomaly)),
            check: example.check.clone(),
            keys: [example.key.clone()].into(),
            cause: None,
            signature: None,
            example: by_line(&example.text),
        }
    }

    fn of_diagnosis(verdict: &Verdict, diagnosis: &Diagnosis, check: Option<String>) -> Self {
        let text = format!("{}. {}", diagnosis.extent(), diagnosis.summary);
        let example =
            Example { check, key: diagnosis.partition.clone(), text, ..Example::default() };
        let violation = Self::new(verdict, &diagnosis.anomaly, &example);
        violation.signed(cause_of(diagnosis), || example.check)
    }

    fn signed(self, cause: Option<String>, fallback: impl FnOnce() -> Option<String>) -> Self {
        Self { signature: cause.clone().or_else(fallback), cause, ..self }
    }

    fn merge_into(self, found: &mut Vec<Self>) {
        let same = found.iter_mut().find(|it| {
            it.anomaly == self.anomaly && it.check == self.check && it.signature == self.signature
        });
        match same {
            Some(same) => same.keys.extend(self.keys),
            None => found.push(self),
        }
    }
}

fn cause_of(diagnosis: &Diagnosis) -> Option<String> {
    (diagnosis.basis != Basis::Unknown).then(|| diagnosis.cause.clone())
}

/// Returns the distinct violations in `history`, losses first. Checks the history again, because
/// a second cause could hide among the occurrences that a stored verdict has no room for.
///
/// `identify` can supply an id, from evidence outside the history, for an occurrence of an anomaly
/// that has no diagnosed cause. The `stored` verdict is authoritative: an anomaly that only it has,
/// such as a custom checker's, is returned without a signature.
pub fn violations(
    history: &History,
    stored: &Verdict,
    identify: impl Fn(&str, &Example) -> Option<String>,
) -> Vec<Violation> {
    let mut found = of_verdict(history, &crate::internal::judge_exhaustively(history), identify);
    for anomaly in stored.broken() {
        if found.iter().any(|violation| violation.anomaly == anomaly) {
            continue;
        }
        let examples = &stored.anomalies[anomaly].examples;
        for example in examples.iter().chain(&examples.is_empty().then(Example::default)) {
            Violation::new(stored, anomaly, example).merge_into(&mut found);
        }
    }
    found
}

pub(super) fn of_verdict(
    history: &History,
    verdict: &Verdict,
    identify: impl Fn(&str, &Example) -> Option<String>,
) -> Vec<Violation> {
    let faults = faults(history);
    let losses = diagnose_losses(history, &BrokerLogs::new(history), verdict, &faults);
    let mut found = Vec::new();
    for loss in &losses {
        Violation::of_diagnosis(verdict, &loss.diagnosis, None).merge_into(&mut found);
    }
    for diagnosis in application::diagnose(history, verdict) {
        let mut examples = verdict.anomalies[&diagnosis.anomaly].examples.iter();
        let check = examples.find(|it| is_of_application(it)).and_then(|it| it.check.clone());
        Violation::of_diagnosis(verdict, &diagnosis, check).merge_into(&mut found);
    }
    let diagnose = |anomaly: &str, example: &Example| {
        let violation = Violation::new(verdict, anomaly, example);
        if let Some(loss) = losses.iter().find(|loss| loss.explains(anomaly, example)) {
            return violation.signed(cause_of(&loss.diagnosis), || None);
        }
        let conclusion = Symptom { history, faults: &faults, example }.conclude(anomaly);
        let cause = conclusion
            .filter(|it| it.basis != Basis::Unknown)
            .and_then(|it| Some(it.cause?.to_string()));
        violation.signed(cause, || identify(anomaly, example).or_else(|| example.check.clone()))
    };
    for anomaly in verdict.broken() {
        let examples = &verdict.anomalies[anomaly].examples;
        for example in examples.iter().filter(|example| !is_of_application(example)) {
            diagnose(anomaly, example).merge_into(&mut found);
        }
        if examples.len() >= MAX_OCCURRENCES {
            let text = format!("Only the first {MAX_OCCURRENCES} occurrences were diagnosed.");
            let rest = Violation::new(verdict, anomaly, &Example { text, ..Example::default() });
            Violation { keys: BTreeSet::new(), ..rest }.merge_into(&mut found);
        }
    }
    found
}
