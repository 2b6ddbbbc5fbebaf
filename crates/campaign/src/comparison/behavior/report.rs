//! The result of `compare --scenarios`, and its text and Markdown forms.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use checkers::Validity;
use report::document::Document;
use report::plain_text::shell_path;
use report::table::{Format, Text};
use rig::process::exit::{Exit, Failure};
use rig::store::RunDir;
use rig::store::build::Build;
use serde::Serialize;
use toml::Value;

use super::cell::Status;
use super::compared::{Compared, Difference};
use super::outcome::Outcome;
use super::responses::groups::Responses;
use crate::migrate::COMPARED_SCENARIOS;
use crate::result::plan_command;
use crate::stored_file;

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
    /// `None` for stored runs whose build is not recorded.
    pub(super) build: Option<Build>,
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

    /// Returns the runs that the page links to: those of each scenario that is not the same.
    pub fn linked_runs(&self) -> impl Iterator<Item = RunDir> {
        let unequal = self.scenarios.iter().filter(|it| it.outcome != Outcome::Same);
        unequal.flat_map(|it| it.runs.iter().flatten().cloned().map(RunDir::open))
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
            (undecided, "undecided"),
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
                let field = Value::try_from(cell.field).map_or_default(|it| it.to_string());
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
pub fn different_run(dir: &Path) -> Result<Option<PathBuf>, Failure> {
    let stored = stored_file::read_if_intact(COMPARED_SCENARIOS, &dir.join("scenarios.json"))?;
    Ok(stored.as_ref().and_then(first_different_run))
}

fn first_different_run(stored: &serde_json::Value) -> Option<PathBuf> {
    let different = serde_json::json!(Outcome::Different);
    let first = stored["scenarios"].as_array()?.iter().find(|it| it["outcome"] == different)?;
    let runs = first["runs"].as_array()?.iter().filter_map(|it| Some(it.as_str()?.into()));
    telling_run(runs.collect::<Vec<PathBuf>>().iter()).cloned()
}
