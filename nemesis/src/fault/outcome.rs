//! Results of injecting and healing faults.

use std::collections::BTreeMap;
use std::time::Duration;

use history::fault::FaultOutcome;
use serde::Serialize;
use serde_json::{Value, json};

/// The status of an injection or heal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// The fault was verified to be in effect.
    Installed,
    /// The fault was not injected. Checkers rely on it having had no effect.
    Skipped,
    /// Injection was attempted, but its effect could not be verified.
    Indeterminate,
    /// The fault was verified to be removed.
    Healed,
    /// The fault could not be healed.
    Failed,
}

impl Status {
    pub(crate) const fn recorded(self) -> FaultOutcome {
        match self {
            Self::Installed => FaultOutcome::Installed,
            Self::Skipped => FaultOutcome::Skipped,
            Self::Indeterminate => FaultOutcome::Indeterminate,
            Self::Healed => FaultOutcome::Healed,
            Self::Failed => FaultOutcome::Failed,
        }
    }
}

/// The result of an injection or heal, with its evidence.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Outcome {
    #[serde(rename = "outcome")]
    pub status: Status,
    /// Evidence of success, by node or link.
    pub evidence: BTreeMap<String, Value>,
    /// Failure reasons, by node or link.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub problems: BTreeMap<String, String>,
}

impl Outcome {
    /// Creates the outcome of a fault that has no targets or cannot be started.
    pub(crate) fn skipped(reason: impl Into<String>) -> Self {
        Self {
            status: Status::Skipped,
            evidence: BTreeMap::new(),
            problems: BTreeMap::from([("all".to_owned(), reason.into())]),
        }
    }

    /// Summarizes an injection. It is installed if verified on any target, indeterminate if
    /// `delivered` but unverified, and otherwise skipped.
    pub(crate) fn of_injection(results: TargetResults, delivered: bool) -> Self {
        let status = match (results.evidence.is_empty(), delivered) {
            (false, _) => Status::Installed,
            (true, true) => Status::Indeterminate,
            (true, false) if results.problems.is_empty() => {
                return Self::skipped("the target selects nothing in this cluster");
            }
            (true, false) => Status::Skipped,
        };
        Self { status, evidence: results.evidence, problems: results.problems }
    }

    /// Creates the outcome of a fault that counts as healed because the whole cluster is healthy.
    pub(crate) fn of_healthy_cluster() -> Self {
        let evidence = json!("every link passes and every node runs");
        Self {
            status: Status::Healed,
            evidence: BTreeMap::from([("all".to_owned(), evidence)]),
            problems: BTreeMap::new(),
        }
    }

    /// Describes why an injection or heal was not verified on every target.
    pub(crate) fn failure(&self) -> String {
        let summary = match self.status {
            Status::Installed => "the fault was injected on only some targets",
            Status::Skipped => "the fault was skipped",
            Status::Indeterminate => "the fault was not confirmed",
            Status::Healed => "the heal was not confirmed",
            Status::Failed => "the heal failed",
        };
        if self.problems.is_empty() {
            summary.to_owned()
        } else {
            format!("{summary}: {}", format_problems(&self.problems))
        }
    }

    /// Summarizes a heal, which fails if any target reported a problem.
    pub(crate) fn of_heal(results: TargetResults) -> Self {
        let status = if results.problems.is_empty() { Status::Healed } else { Status::Failed };
        Self { status, evidence: results.evidence, problems: results.problems }
    }
}

/// Per-node or per-link results, to be summarized as an [`Outcome`].
#[derive(Default)]
pub(crate) struct TargetResults {
    pub(crate) evidence: BTreeMap<String, Value>,
    pub(crate) problems: BTreeMap<String, String>,
}

impl TargetResults {
    /// Records the result for the node or link `target`. Returns true if it is `Ok`.
    pub(crate) fn add(
        &mut self,
        target: &impl ToString,
        result: Result<Value, impl ToString>,
    ) -> bool {
        match result {
            Ok(evidence) => {
                self.evidence.insert(target.to_string(), evidence);
                true
            }
            Err(problem) => {
                // Backend errors start with their node, which is already the key.
                let (target, problem) = (target.to_string(), problem.to_string());
                let reason = problem.strip_prefix(&format!("{target}: ")).unwrap_or(&problem);
                self.problems.insert(target, reason.to_owned());
                false
            }
        }
    }
}

/// Formats failure reasons, by node or link, on one line.
pub(crate) fn format_problems(problems: &BTreeMap<String, String>) -> String {
    let problems = problems.iter().map(|(targets, reason)| format!("{targets}: {reason}"));
    problems.collect::<Vec<_>>().join("; ")
}

/// Converts to whole milliseconds for the history, saturating on overflow.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
