//! A single run, either with a seeded bug enabled or without it as a control.

use std::path::PathBuf;

use checkers::is_gray_box;
use rig::internal::plan::flag::GivenFlag;
use rig::internal::plan::patch::PlanPatch;
use rig::internal::process::exit::Failure;
use rig::internal::process::interrupt::Interrupts;
use serde::{Deserialize, Serialize};

use super::case::Case;
use crate::{Job, ListedFlags, Outcome, RunRecord, Timeout};

/// The test to run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum TestKind {
    Scenario(String),
    /// `highwater test` with these flags.
    Random(String),
}

impl TestKind {
    /// Returns a short label.
    pub(crate) fn words(&self) -> &str {
        match self {
            Self::Scenario(name) => name,
            Self::Random(_) => "random schedule",
        }
    }
}

/// Context shared by all runs of a proof.
pub(super) struct Context {
    /// Where runs are stored.
    pub(super) results: PathBuf,
    /// Whether to ignore anomalies that are visible to the observer but not to clients.
    pub(super) black_box_only: bool,
    /// Broker config overrides, as `KEY=VALUE`.
    pub(super) system_config: Vec<String>,
    /// The interrupt signals, which are forwarded to the runs.
    pub(super) interrupts: Interrupts,
}

/// Builds the job that runs `course` with `bug` enabled, or without a bug as the control.
pub(super) fn job(
    context: &Context,
    case: &Case,
    bug: Option<&str>,
    course: &TestKind,
    seed: u64,
    timeout: Timeout,
) -> Result<Job, Failure> {
    let kind = if bug.is_some() { "bug" } else { "control" };
    let run = context.results.join(format!("{}-{kind}-{seed}-{}", case.bug, slug(course)));
    let defaults = [("probe-interval", "100ms"), ("recovery-limit", "10s")];
    let defaults = defaults.map(|(name, value)| GivenFlag::new(name, value));
    let configs = context.system_config.iter().cloned();
    let configs = GivenFlag {
        name: "system-config".to_owned(),
        values: configs.chain(bug.map(|bug| format!("seeded.bugs={bug}"))).collect(),
    };
    match course {
        // Only this command runs all variants of a scenario and checks their expected results.
        TestKind::Scenario(name) => {
            let mut words = ["scenario", "run", name].map(str::to_owned).to_vec();
            let overrides = configs.values.iter().map(|it| format!("--system-config={it}"));
            words.extend(overrides.chain(defaults.iter().flat_map(GivenFlag::words)));
            words.push(format!("--seed={seed}"));
            Ok(Job::new(words, run, timeout))
        }
        TestKind::Random(flags) => {
            let mut listed = ListedFlags::read(&flags.split_whitespace().collect::<Vec<_>>())?;
            let patch = PlanPatch::from_flags(&defaults)?.then(&listed.patch);
            listed.patch = patch.then(&PlanPatch::from_flags(&[configs])?);
            Ok(listed.job(seed, run, timeout))
        }
    }
}

/// Describes a run's result for the proof's table.
pub(super) fn describe(record: &RunRecord, black_box_only: bool) -> String {
    let found = anomalies(record, black_box_only);
    match record.outcome {
        Outcome::Passed => "nothing".to_owned(),
        Outcome::Failed if !found.is_empty() => found.join(", "),
        Outcome::Failed if record.has_findings() => {
            "no verdict: only gray-box anomalies were found".to_owned()
        }
        Outcome::Failed | Outcome::Known => format!("no verdict: {}", record.last_line),
        Outcome::Unknown | Outcome::Unavailable => {
            format!("no verdict: {}", record.assessment.reason())
        }
    }
}

/// Returns the anomalies that count as catching a bug, those visible to clients first.
pub(super) fn anomalies(record: &RunRecord, black_box_only: bool) -> Vec<String> {
    let mut names = record.assessment.anomalies();
    names.retain(|name| !(black_box_only && is_gray_box(name)));
    names.sort_by_key(|name| is_gray_box(name));
    names
}

fn slug(course: &TestKind) -> String {
    course.words().replace(['/', ' ', '.'], "-")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::record;

    #[test]
    fn gray_box_anomalies_sort_last_and_can_be_excluded() {
        let record = record(&["hw-regression", "lost-write"]);
        assert_eq!(anomalies(&record, false), ["lost-write", "hw-regression"]);
        assert_eq!(anomalies(&record, true), ["lost-write"]);
    }
}
