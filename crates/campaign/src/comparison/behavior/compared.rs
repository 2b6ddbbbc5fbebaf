//! The comparison of one scenario on two systems.

use std::fmt::Write as _;
use std::path::PathBuf;

use serde::Serialize;

use super::cell::{AlignedStep, Cell, Field, Status};
use super::outcome::Outcome;
use super::violation::Violation;

/// One scenario on two systems.
#[derive(Debug, Serialize)]
pub(super) struct Compared {
    pub(super) scenario: String,
    pub(super) systems: [String; 2],
    pub(super) runs: [Option<PathBuf>; 2],
    pub(super) outcome: Outcome,
    /// The reasons why the scenario was not compared to its end.
    pub(super) problems: Vec<String>,
    /// The warnings of the runs, such as CPU contention.
    pub(super) warnings: Vec<String>,
    pub(super) differences: Vec<Difference>,
    pub(super) undecided: Vec<Difference>,
    /// The runs that decided values, or tried to.
    pub(super) reruns: Vec<PathBuf>,
    pub(super) steps: Vec<AlignedStep>,
    /// What makes the verdicts differ, unless that is accepted.
    #[serde(skip)]
    pub(super) violations: Vec<Violation>,
}

/// A pair of different or undecided values, and the steps after which the runs had them.
#[derive(Debug, Serialize)]
pub(super) struct Difference {
    pub(super) steps: Vec<usize>,
    /// The text of the first of those steps.
    first_step: String,
    #[serde(flatten)]
    pub(super) cell: Cell,
    /// The reason why the difference is accepted, if it is.
    pub(super) deliberate: Option<String>,
}

impl Difference {
    pub(super) fn find_all(steps: &[AlignedStep], status: Status) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for step in steps {
            for cell in step.cells.iter().filter(|cell| cell.status == status) {
                match all.iter_mut().find(|known| known.cell.has_same_values(cell)) {
                    Some(known) => known.steps.push(step.number),
                    None => all.push(Self {
                        steps: vec![step.number],
                        first_step: step.text.clone(),
                        cell: cell.clone(),
                        deliberate: None,
                    }),
                }
            }
        }
        all
    }

    fn describe(&self, systems: &[String; 2]) -> String {
        let Cell { partition, field, values, .. } = &self.cell;
        let mut steps: Vec<String> = self.steps.iter().map(usize::to_string).collect();
        let _ = write!(steps[0], " ({})", self.first_step);
        let partition = partition.as_ref().map_or_else(String::new, |name| format!(" of {name}"));
        let [one, other] = [0, 1].map(|side| match &values[side] {
            Some(value) => format!("`{value}` on {}", systems[side]),
            None => format!("not reported on {}", systems[side]),
        });
        format!("step {}: {}{partition} is {one}, {other}", steps.join(", "), field.label())
    }
}

impl Compared {
    /// Lists the differences and the undecided values in `steps`, and derives the outcome.
    pub(super) fn conclude<'a>(&mut self, reason: impl Fn(&Cell) -> Option<&'a str>) {
        let [different, undecided] = [Status::Different, Status::Undecided].map(|status| {
            let mut found = Difference::find_all(&self.steps, status);
            for difference in &mut found {
                difference.deliberate = reason(&difference.cell).map(str::to_owned);
            }
            found
        });
        let (accepted, undecided): (Vec<_>, _) =
            undecided.into_iter().partition(|it| it.deliberate.is_some());
        self.differences = different.into_iter().chain(accepted).collect();
        self.undecided = undecided;
        self.outcome = if self.differences.iter().any(|it| it.deliberate.is_none()) {
            Outcome::Different
        } else if !self.problems.is_empty() {
            Outcome::Incomplete
        } else if !self.undecided.is_empty() {
            Outcome::Undecided
        } else if self.differences.is_empty() {
            Outcome::Same
        } else {
            Outcome::Deliberate
        };
    }

    pub(super) fn title(&self, systems: &[String; 2]) -> String {
        format!("{} ({}): {}", self.scenario, systems.join(", "), self.outcome.label())
    }

    /// Says what is wrong: the violations that only one system has, or else the first new difference.
    pub(super) fn conclusion(&self, systems: &[String; 2]) -> Option<String> {
        if self.violations.is_empty() {
            let first = self.differences.iter().find(|it| it.deliberate.is_none())?;
            return Some(format!("The systems first differ at {}.", first.describe(systems)));
        }
        Some(self.violations.iter().map(|it| it.describe(systems)).collect::<Vec<_>>().join(" "))
    }

    /// Returns the problems, the violations, the new differences, the accepted ones with their
    /// reasons, and the undecided values.
    pub(super) fn lines(&self, systems: &[String; 2]) -> Vec<String> {
        let mut lines = self.problems.clone();
        lines.extend(self.violations.iter().map(|it| it.describe(systems)));
        let mut differences: Vec<_> = self.differences.iter().collect();
        differences.sort_by_key(|it| it.deliberate.as_deref());
        for group in differences.chunk_by(|one, other| one.deliberate == other.deliberate) {
            lines.extend(group[0].deliberate.iter().map(|reason| format!("Accepted: {reason}")));
            lines.extend(group.iter().map(|it| it.describe(systems)));
        }
        lines.extend(self.undecided.iter().map(|it| {
            let reason = match it.cell.field {
                Field::Result => "a slow system could also cause that within the step's timeout",
                _ => "it had not settled",
            };
            format!("undecided: {}; {reason}", it.describe(systems))
        }));
        if matches!(self.outcome, Outcome::Different | Outcome::Undecided) {
            lines.extend(self.warnings.iter().map(|warning| format!("warning: {warning}")));
        }
        lines
    }
}
