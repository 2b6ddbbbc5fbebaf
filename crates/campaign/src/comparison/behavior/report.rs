//! The result of `compare --scenarios`, and its text and Markdown forms.

use std::fmt::Write as _;
use std::path::PathBuf;

use report::internal::document::Document;
use report::internal::table::{Format, Text};
use rig::internal::process::exit::Exit;
use serde::Serialize;

use super::align::{AlignedStep, Cell, Status};

#[derive(Debug, Serialize)]
pub struct Report {
    /// One entry per scenario and system after the first, ordered by outcome.
    pub(super) scenarios: Vec<Compared>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Outcome {
    Different,
    /// A run is missing or inconclusive.
    Incomplete,
    /// Every difference is documented.
    Deliberate,
    Unsupported,
    Same,
}

impl Outcome {
    pub(super) const fn label(self) -> &'static str {
        match self {
            Self::Different => "different",
            Self::Incomplete => "incomplete",
            Self::Deliberate => "deliberately different",
            Self::Unsupported => "unsupported",
            Self::Same => "same",
        }
    }
}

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
    pub(super) steps: Vec<AlignedStep>,
}

/// A pair of different values, and the steps after which the runs had them.
#[derive(Debug, Serialize)]
pub(super) struct Difference {
    pub(super) steps: Vec<usize>,
    /// The text of the first of those steps.
    first_step: String,
    #[serde(flatten)]
    pub(super) cell: Cell,
    /// The documented reason, if any.
    pub(super) deliberate: Option<String>,
}

impl Difference {
    pub(super) fn find_all(steps: &[AlignedStep]) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for step in steps {
            for cell in step.cells.iter().filter(|cell| cell.status == Status::Different) {
                match all.iter_mut().find(|known| known.cell == *cell) {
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
        let [one, other] = [0, 1].map(|side| {
            format!("`{}` on {}", values[side].as_deref().unwrap_or("-"), systems[side])
        });
        format!("step {}: {}{partition} is {one}, {other}", steps.join(", "), field.label())
    }
}

impl Compared {
    pub(super) fn title(&self) -> String {
        format!("{} ({}): {}", self.scenario, self.systems.join(", "), self.outcome.label())
    }

    /// Returns the problems, the undocumented differences, and then the others with their reasons.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = self.problems.clone();
        let mut differences: Vec<_> = self.differences.iter().collect();
        differences.sort_by_key(|it| it.deliberate.as_deref());
        for group in differences.chunk_by(|one, other| one.deliberate == other.deliberate) {
            lines.extend(group[0].deliberate.iter().map(|reason| format!("Deliberate: {reason}")));
            lines.extend(group.iter().map(|it| it.describe(&self.systems)));
        }
        if self.outcome == Outcome::Different {
            lines.extend(self.warnings.iter().map(|warning| format!("warning: {warning}")));
        }
        lines
    }
}

impl Report {
    pub fn exit(&self) -> Exit {
        let has = |outcome| self.scenarios.iter().any(|it| it.outcome == outcome);
        if has(Outcome::Different) {
            Exit::Invalid
        } else if has(Outcome::Incomplete) || !(has(Outcome::Same) || has(Outcome::Deliberate)) {
            Exit::Unknown
        } else {
            Exit::Valid
        }
    }

    pub(super) fn summary(&self) -> String {
        let groups = self.scenarios.chunk_by(|one, other| one.outcome == other.outcome);
        let counts: Vec<_> =
            groups.map(|it| format!("{} {}", it.len(), it[0].outcome.label())).collect();
        let cells = self.scenarios.iter().flat_map(|it| &it.steps).flat_map(|step| &step.cells);
        let [same, timing, different, unobserved] =
            [Status::Same, Status::Timing, Status::Different, Status::Unobserved]
                .map(|status| cells.clone().filter(|cell| cell.status == status).count());
        format!(
            "Scenarios: {}. Values: {same} same, {different} different, {timing} explained by \
             timing, {unobserved} not compared.",
            counts.join(", ")
        )
    }

    pub fn text(&self) -> String {
        self.render(Format::Terminal)
    }

    pub fn markdown(&self) -> String {
        self.render(Format::Markdown)
    }

    fn render(&self, format: Format) -> String {
        let mut document = Document::new(format);
        for scenario in self.scenarios.iter().filter(|it| it.outcome != Outcome::Same) {
            document.heading(&scenario.title());
            for line in scenario.lines() {
                document.bullet(Text::Prose(line));
            }
        }
        document.footer(&self.summary());
        document.finish()
    }
}
