//! Assigns each violation the id by which a known issue can identify it.

use crate::{Example, MAX_OCCURRENCES, Verdict};
use history::History;

use super::application::{self, is_of_application};
use super::broker_logs::BrokerLogs;
use super::faults::faults;
use super::finding::{Basis, Diagnosis};
use super::patterns::Symptom;
use super::{diagnose_losses, explains};
use crate::diagnosis::history_lines::by_line;

/// The occurrences of an anomaly that have the same check and signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub anomaly: String,
    pub check: Option<String>,
    /// The diagnosed cause, or else the caller's id, or else the check id.
    pub signature: Option<String>,
    /// A description of the first occurrence.
    pub example: String,
}

/// Returns the distinct violations in `history`, losses first. Checks the history again, because
/// a second cause could hide among the occurrences that a stored verdict has no room for.
///
/// `identify` can supply an id, from evidence outside the history, for an occurrence of an anomaly
/// that has no diagnosed cause.
pub fn violations(
    history: &History,
    identify: impl Fn(&str, &Example) -> Option<String>,
) -> Vec<Violation> {
    of_verdict(history, &crate::judge_exhaustively(history), identify)
}

pub(super) fn of_verdict(
    history: &History,
    verdict: &Verdict,
    identify: impl Fn(&str, &Example) -> Option<String>,
) -> Vec<Violation> {
    let faults = faults(history);
    let losses = diagnose_losses(history, &BrokerLogs::new(history), verdict, &faults);
    let cause = |loss: &Diagnosis| (loss.basis != Basis::Unknown).then(|| loss.cause.clone());
    let mut found: Vec<Violation> = Vec::new();
    let mut add = |anomaly: &str, check: Option<String>, signature: Option<String>, text: &str| {
        let is_same = |other: &Violation| {
            other.anomaly == anomaly && other.check == check && other.signature == signature
        };
        if !found.iter().any(is_same) {
            let (anomaly, example) = (anomaly.to_owned(), by_line(text));
            found.push(Violation { anomaly, check, signature, example });
        }
    };
    for loss in &losses {
        add(&loss.anomaly, None, cause(loss), &format!("{}. {}", loss.extent(), loss.summary));
    }
    for diagnosis in application::diagnose(history, verdict) {
        let mut examples = verdict.anomalies[&diagnosis.anomaly].examples.iter();
        let check = examples.find(|it| is_of_application(it)).and_then(|it| it.check.clone());
        let text = format!("{}. {}", diagnosis.extent(), diagnosis.summary);
        add(&diagnosis.anomaly, check.clone(), cause(&diagnosis).or(check), &text);
    }
    let signature = |anomaly: &str, example: &Example| {
        if let Some(loss) = losses.iter().find(|loss| explains(loss, anomaly, example)) {
            return cause(loss);
        }
        let conclusion = Symptom { history, faults: &faults, example }.conclude(anomaly);
        let conclusion = conclusion.filter(|it| it.basis != Basis::Unknown);
        let cause = conclusion.map(|it| it.cause.to_owned());
        cause.or_else(|| identify(anomaly, example)).or_else(|| example.check.clone())
    };
    for anomaly in verdict.broken() {
        let examples = &verdict.anomalies[anomaly].examples;
        for example in examples.iter().filter(|example| !is_of_application(example)) {
            add(anomaly, example.check.clone(), signature(anomaly, example), &example.text);
        }
        if examples.len() >= MAX_OCCURRENCES {
            let text = format!("Only the first {MAX_OCCURRENCES} occurrences were diagnosed.");
            add(anomaly, None, None, &text);
        }
    }
    found
}
