//! The result of `compare --scenarios`, and its text and Markdown forms.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use checkers::Validity;
use report::internal::document::Document;
use report::internal::plain_text::shell_path;
use report::internal::table::{Format, Text};
use rig::internal::process::exit::Exit;
use rig::internal::run::build::Build;
use rig::internal::run::store::{RunDir, read_json};
use serde::Serialize;
use toml::Value;

use super::cell::{AlignedStep, Cell, Status};
use super::outcome::Outcome;
use super::responses::groups::Responses;
use crate::result::plan_command;

#[derive(Debug, Serialize)]
pub struct Report {
    /// One entry per scenario and system after the first, ordered by outcome.
    pub(super) scenarios: Vec<Compared>,
    /// The systems, with the baseline first.
    pub(super) builds: Vec<Tested>,
    /// One entry per system after the first, if compared lanes ran on it.
    pub(super) responses: Vec<Responses>,
}

#[derive(Debug, Serialize)]
pub(super) struct Tested {
    pub(super) system: String,
    /// `None` for the stored runs of an earlier release.
    pub(super) build: Option<Build>,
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
    pub(super) undecided: Vec<Difference>,
    /// The runs that decided values, or tried to.
    pub(super) reruns: Vec<PathBuf>,
    pub(super) steps: Vec<AlignedStep>,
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

    /// Returns the problems, the new differences, the accepted ones with their reasons, and the
    /// undecided values.
    pub(super) fn lines(&self, systems: &[String; 2]) -> Vec<String> {
        let mut lines = self.problems.clone();
        let mut differences: Vec<_> = self.differences.iter().collect();
        differences.sort_by_key(|it| it.deliberate.as_deref());
        for group in differences.chunk_by(|one, other| one.deliberate == other.deliberate) {
            lines.extend(group[0].deliberate.iter().map(|reason| format!("Accepted: {reason}")));
            lines.extend(group.iter().map(|it| it.describe(systems)));
        }
        lines
            .extend(self.undecided.iter().map(|it| format!("undecided: {}", it.describe(systems))));
        if matches!(self.outcome, Outcome::Different | Outcome::Undecided) {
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
        } else if has(Outcome::Incomplete)
            || has(Outcome::Undecided)
            || !(has(Outcome::Same) || has(Outcome::Deliberate))
        {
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
        let count = |status| cells.clone().filter(|cell| cell.status == status).count();
        // An undecided value that an entry accepts is listed as a difference.
        let listed = self.scenarios.iter().flat_map(|it| &it.undecided);
        let undecided: usize = listed.map(|it| it.steps.len()).sum();
        let values = [
            (count(Status::Same), "same"),
            (count(Status::Timing), "same once both systems had settled"),
            (count(Status::Different) + count(Status::Undecided) - undecided, "different"),
            (undecided, "undecided because they were still changing"),
            (count(Status::Unobserved), "not observed"),
        ];
        let values = values.iter().filter(|(count, _)| *count > 0);
        let values: Vec<_> = values.map(|(count, state)| format!("{count} {state}")).collect();
        let values = if values.is_empty() { "none".to_owned() } else { values.join(", ") };
        format!("Scenarios: {}. Results and partition states: {values}.", counts.join(", "))
    }

    fn build_lines(&self) -> impl Iterator<Item = String> {
        self.builds.iter().filter_map(|it| Some(format!("{}: {}", it.system, it.build.as_ref()?)))
    }

    /// Returns a file for `--accept` with the differences that are not accepted yet, if there are any.
    /// It is rejected until the user fills in the reasons.
    pub fn acceptance_template(&self) -> Option<String> {
        let mut text = String::new();
        let mut add = |key: &str, cases: String| {
            if !cases.is_empty() {
                let _ = write!(text, "[[difference]]\nreason = \"\"\n{key} = [\n{cases}]\n\n");
            }
        };
        for Compared { scenario, systems, differences, .. } in &self.scenarios {
            let new = differences.iter().filter(|it| it.deliberate.is_none());
            let cases = new.map(|Difference { cell, .. }| {
                let field =
                    Value::try_from(cell.field).map(|it| it.to_string()).unwrap_or_default();
                let subject = format!("scenario = {}, field = {field}", Value::from(&**scenario));
                case(
                    &subject,
                    systems,
                    cell.values.each_ref().map(|it| it.as_deref().unwrap_or_default()),
                )
            });
            add("cases", cases.collect());
        }
        for Responses { systems, groups, .. } in &self.responses {
            for key in groups.iter().filter(|it| it.outcome == Outcome::Different).map(|it| &it.key)
            {
                let [api, field] = [&key.api, &key.field].map(|it| Value::from(&**it));
                let subject = format!("api = {api}, field = {field}");
                add("responses", case(&subject, systems, key.values.each_ref().map(|it| &**it)));
            }
        }
        (!text.is_empty()).then_some(text)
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
            document.heading(&scenario.title(&scenario.systems));
            for line in scenario.lines(&scenario.systems) {
                document.bullet(Text::Prose(line));
            }
            let runs =
                scenario.runs.iter().flatten().filter(|_| scenario.outcome == Outcome::Different);
            if let Some(run) = telling_run(runs) {
                document.field("why", &format!("highwater explain {}", shell_path(run)));
                document.field("rerun", &plan_command(run));
            }
        }
        for responses in &self.responses {
            responses.write(&mut document);
        }
        document.section("builds");
        for line in self.build_lines() {
            document.bullet(line);
        }
        document.footer(&self.summary());
        for responses in &self.responses {
            document.line(responses.summary(&responses.systems));
        }
        document.finish()
    }
}

/// Returns a line of a file for `--accept`, which cannot tell two systems of one name apart.
fn case(subject: &str, systems: &[String; 2], values: [&str; 2]) -> String {
    if systems[0] == systems[1] {
        return String::new();
    }
    let [one, other] = [0, 1]
        .map(|side| format!("{} = {}", Value::from(&*systems[side]), Value::from(values[side])));
    format!("  {{ {subject}, {one}, {other} }},\n")
}

/// Returns the run of a different scenario that says most about it: the last invalid one, or else that
/// of the system which is compared with the baseline.
fn telling_run<'a>(runs: impl Iterator<Item = &'a PathBuf>) -> Option<&'a PathBuf> {
    runs.max_by_key(|run| {
        let verdict = RunDir::open((*run).clone()).read_verdict().ok().flatten();
        verdict.is_some_and(|it| it.valid == Validity::False)
    })
}

/// Returns the run that made the comparison of scenarios in `dir` fail, if any did.
pub fn different_run(dir: &Path) -> Option<PathBuf> {
    let stored: serde_json::Value = read_json(&dir.join("scenarios.json")).ok()?;
    let different = serde_json::json!(Outcome::Different);
    let first = stored["scenarios"].as_array()?.iter().find(|it| it["outcome"] == different)?;
    let runs = first["runs"].as_array()?.iter().filter_map(|it| Some(it.as_str()?.into()));
    telling_run(runs.collect::<Vec<PathBuf>>().iter()).cloned()
}
