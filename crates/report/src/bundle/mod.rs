//! The files with which a finding can be reported to the maintainers of the tested system.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `summary.rs` | the Markdown summary | yes |
//! | `defect.rs` | the page and the standalone test of a known defect | yes |
//! | `steps.rs` | describes a scenario's steps in Kafka's terms | yes |
//! | `logs.rs` | selects the relevant lines of a node's log | yes |
//! | `redactor.rs` | removes secrets and the host's paths | yes |
//!
//! Two measures keep a bundle safe to publish. Configs come only from the portable plan, and all
//! other text passes through the [`Redactor`] before it is escaped.

pub(crate) mod defect;
mod logs;
mod redactor;
mod steps;
mod summary;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use rig::plan::Plan;
use rig::plan::load::client::ClientChoice;
use rig::plan::nodes::system::{SystemKind, system_text};
use rig::process::exit::Failure;
use rig::scenario::{Expectation, Scenario};
use rig::store::TestFile;
use rig::store::input::Input;

pub use self::defect::Defect;
use self::defect::Page;
use self::redactor::Redactor;
use crate::explain::{Context, Diagnosis, Explanation, diagnose, explain, subjects};

const SCENARIO_FILE: &str = "scenario.toml";

/// The primary finding of a stored run.
pub struct Bundle<'a> {
    input: &'a Input,
    run_dir: &'a Path,
    test: TestFile,
    diagnosis: Diagnosis,
    explanation: Explanation,
    /// The plan that the bundled scenario runs.
    reproducer: Plan,
    defect: Option<Defect>,
    redactor: Redactor,
}

impl<'a> Bundle<'a> {
    /// Selects the first diagnosis of `input`. Its scenario repeats the run.
    ///
    /// # Errors
    /// Fails unless `input` is an invalid run on a cluster that this program started.
    pub fn new(input: &'a Input) -> Result<Self, Failure> {
        let reject = |reason| Failure::usage(format!("--bundle: {} {reason}", input.name));
        let run = input.run_dir.as_ref().ok_or_else(|| {
            reject("is not a run directory; reproduce it with `highwater replay`, and bundle that")
        })?;
        let mut test = run.read_test().map_err(|error| Failure::bad_data(format!("{error:#}")))?;
        if test.plan.cluster.existing.is_some() {
            return Err(reject(
                "describes your own cluster; reproduce it with `highwater replay`, and bundle that",
            ));
        }
        // The version that the installed software reported overrides the requested one.
        if let Some(version) = test.versions.get(test.plan.cluster.system.name()) {
            version.clone_into(&mut test.plan.cluster.version);
        }
        let found = diagnose(&input.history, &input.verdict);
        let subject = subjects(&input.history, &input.verdict, &found, None)?.into_iter().next();
        let (diagnosis, subject) = (found.into_iter().next().zip(subject))
            .filter(|_| input.verdict.broken().next().is_some())
            .ok_or_else(|| reject("has no violation to report"))?;
        Ok(Self {
            input,
            run_dir: run.path(),
            explanation: explain(&Context::of(input), subject),
            diagnosis,
            reproducer: test.plan.clone(),
            defect: None,
            redactor: Redactor::of_run(&test, run.path()),
            test,
        })
    }

    pub const fn diagnosis(&self) -> &Diagnosis {
        &self.diagnosis
    }

    pub const fn plan(&self) -> &Plan {
        &self.test.plan
    }

    /// Bundles the scenario of `plan` instead of the run's.
    pub fn set_reproducer(&mut self, plan: Plan) {
        self.redactor.add_plan(&plan);
        self.reproducer = plan;
    }

    /// Describes the finding as `defect`.
    pub fn set_defect(&mut self, defect: Option<Defect>) {
        self.defect = defect;
    }

    /// Returns the text of the scenario file, which expects the finding's anomaly.
    pub fn scenario(&self) -> Result<String, Failure> {
        let plan = self.reproducer.clone().portable();
        let mut scenario = Scenario::of(&plan).without_programs();
        scenario.options = scenario.options.filtered(|name, _| match name {
            "name" | "drawn" | "keep-data" => false,
            "system" => !matches!(plan.cluster.system, SystemKind::Directory(_)),
            _ => true,
        });
        let lines = scenario.steps.lines().map(|line| self.redactor.clean(line));
        scenario.steps = lines.collect::<Vec<_>>().join("\n");
        scenario.title = self.title();
        scenario.about = self.redactor.clean(&self.diagnosis.summary);
        let expected = Expectation::anomalies(vec![self.diagnosis.anomaly.clone()]);
        scenario.expect = [(plan.cluster.system.portable_name(), expected)].into();
        scenario.to_toml()
    }

    /// Returns true if the command has a placeholder for a program that the reader must supply.
    pub const fn needs_program(&self) -> bool {
        matches!(self.reproducer.cluster.system, SystemKind::Directory(_))
            || matches!(self.reproducer.client, ClientChoice::Exec(_))
            || self.reproducer.cluster.app.is_some()
    }

    /// Returns the bundle's files as (relative path, contents). `rate` describes how often the
    /// scenario reproduced the finding.
    pub fn files(&self, rate: &str) -> Result<Vec<(String, String)>, Failure> {
        let mut files = self.logs();
        let names: Vec<&str> = files.iter().map(|(name, _)| name.as_str()).collect();
        let summary = self.summary(rate, &names);
        files.push((SCENARIO_FILE.to_owned(), self.scenario()?));
        files.extend(self.page().iter().flat_map(Page::test_project));
        files.push(("README.md".to_owned(), summary));
        Ok(files)
    }

    fn page(&self) -> Option<Page> {
        Page::of(self.defect.as_ref()?)
    }

    fn title(&self) -> String {
        let cluster = &self.test.plan.cluster;
        let (system, version) = (cluster.system.portable_name(), &cluster.version);
        let known = self.page().map(|page| page.title());
        let known = known.or_else(|| self.defect.as_ref()?.title.as_deref());
        self.redactor.clean(&match known {
            Some(title) => format!("{title} ({system} {version})"),
            None => format!("{} on {system} {version}", self.diagnosis.anomaly),
        })
    }

    fn command(&self) -> String {
        let Plan { cluster, client, .. } = &self.reproducer;
        let system = match cluster.system {
            SystemKind::Directory(_) => cluster.system.portable_name(),
            system => system_text(system, &cluster.version),
        };
        let client =
            if matches!(client, ClientChoice::Exec(_)) { " --client exec:COMMAND" } else { "" };
        let app = if cluster.app.is_some() { " --app FILE" } else { "" };
        format!("highwater scenario run {SCENARIO_FILE} --system {system}{client}{app}")
    }

    /// Returns an excerpt for each node that logged something relevant.
    fn logs(&self) -> Vec<(String, String)> {
        let mut files = Vec::new();
        for node in fs::read_dir(self.run_dir).into_iter().flatten().flatten() {
            let Ok(log) = fs::read(node.path().join("logs/stdout.log")) else { continue };
            let node = node.file_name().to_string_lossy().into_owned();
            let prefix = format!("{node}/logs/stdout.log:");
            let timeline = self.explanation.timeline.iter();
            let about_partition =
                timeline.filter_map(|entry| entry.location.strip_prefix(&prefix)?.parse().ok());
            let cited = self.input.history.node_logs.iter().filter(|message| {
                message.value.node == node && self.diagnosis.events.contains(&message.index)
            });
            let cited: BTreeSet<u64> = cited.map(|message| message.value.line).collect();
            let log = String::from_utf8_lossy(&log);
            let lines = logs::excerpt(&log, &cited, &about_partition.collect());
            let lines = lines
                .iter()
                .map(|(number, line)| format!("{number}: {}\n", self.redactor.clean(line)));
            let text: String = lines.collect();
            if !text.is_empty() {
                files.push((format!("logs/{node}.log"), text));
            }
        }
        files.sort();
        files
    }
}
