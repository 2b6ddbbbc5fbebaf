//! The events of a scenario's steps.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::value::FaultPhase;

/// The value of a `step` event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StepValue {
    /// The 1-based position in the scenario.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// The step in the syntax of scenarios.
    pub step: String,
    pub kind: StepKind,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<FaultPhase>,
    /// `None` until the step is done.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<StepResult>,
    /// What the step observed.
    #[serde(skip_serializing_if = "Json::is_null")]
    pub found: Json,
    /// Why the step could not be completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unmet: Option<String>,
}

impl StepValue {
    pub fn is_satisfied(&self) -> bool {
        self.result == Some(StepResult::Satisfied)
    }
}

/// The action of a step, whatever starts it and whether or not it may fail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub enum StepKind {
    /// Starts nodes without healing their faults.
    Boot,
    /// Sets the config `name` on the topic of `partition`.
    Configure {
        partition: String,
        name: String,
    },
    DeleteRecords {
        partition: String,
        before: i64,
    },
    /// An action that checkers know only by the other events that it causes.
    #[default]
    #[serde(other)]
    Other,
}

/// How a step ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepResult {
    Satisfied,
    /// An expectation did not hold, or a `try` step failed.
    Unsatisfied,
    /// The step could not be completed, which leaves the run incomplete.
    Unmet,
}

/// Yields the one-based line number and the text of each step in a scenario's `steps`.
pub fn step_lines(steps: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = steps.lines().map(|line| line.split_once('#').map_or(line, |it| it.0).trim());
    (1..).zip(lines).filter(|(_, line)| !line.is_empty())
}

/// Returns the numbers of the `steps` that a scenario cannot finish without, if those in `done` have a
/// result. An `end` cancels the later steps and those of other tracks.
pub fn required_steps(steps: &str, done: &BTreeSet<u64>) -> Vec<u64> {
    let (mut required, mut is_forked, mut before_fork) = (Vec::new(), false, 0);
    for (number, (_, line)) in (1..).zip(step_lines(steps)) {
        let has_start =
            matches!(line.split_whitespace().next(), Some("at" | "when" | "on" | "with"));
        let command = line.split_once(':').filter(|_| has_start).map_or(line, |it| it.1);
        match command.split_whitespace().collect::<Vec<_>>()[..] {
            ["track"] if is_forked => {}
            ["track"] => (is_forked, before_fork) = (true, required.len()),
            ["join"] => is_forked = false,
            ["end"] | ["then" | "try", "end"] | ["then", "try", "end"]
                if done.contains(&number) =>
            {
                required.truncate(if is_forked { before_fork } else { required.len() });
                break;
            }
            ["then", ..] => {}
            _ => required.push(number),
        }
    }
    required
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn step_is_required_unless_the_scenario_can_skip_it() {
        for (steps, done, expected) in [
            ("kill n1\n\n# why\nstart n1 # end", &[][..], &[1, 2][..]),
            ("try kill n1\nthen start n1\nat 1s: then probe\nprobe", &[], &[1, 4]),
            ("probe\ntrack\nsleep 9s\ntrack\nsleep 1s\njoin\nprobe", &[], &[1, 3, 5, 7]),
            ("probe\ntrack\nsleep 9s\ntrack\nat 1s: end\njoin\nprobe", &[5], &[1]),
            ("try kill n1\nthen end\nprobe", &[2], &[1]),
            ("try kill n1\nthen end\nprobe", &[], &[1, 3]),
        ] {
            assert_eq!(required_steps(steps, &done.iter().copied().collect()), expected, "{steps}");
        }
    }
}
