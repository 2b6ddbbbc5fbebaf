//! Runs the attempts of a bisection, one build at a time.

use std::ops::ControlFlow::Continue;
use std::path::Path;
use std::time::Instant;

use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::store::write_json;
use tracing::info;

use super::result::Bisection;
use super::subject::Subject;
use crate::directories::subdirectories;
use crate::known::KnownIssues;
use crate::migrate::BISECTION;
use crate::result::bisection::{Search, Step, Trial};
use crate::result::{Attempt, Finding, Rate, RunRecord, Target};
use crate::runner::{Concurrency, Runner, expecting_job, repeat_on, strip};
use crate::stored_file;
use diagnosis::DefectId;

const FILE: &str = "bisect.json";

/// The parameters of a bisection.
#[derive(Debug)]
pub struct Options {
    /// The values of `--system`, oldest first.
    pub systems: Vec<String>,
    /// The required probability that no build that is called good has the defect.
    pub confidence: f64,
    pub max_attempts: u32,
    /// The number of concurrent attempts. By default it depends on the system.
    pub jobs: Option<usize>,
}

/// Searches until it has a conclusion or a signal arrives, and stores the result in `dir`.
///
/// # Errors
/// The rig itself failed.
pub async fn bisect(
    subject: &Subject,
    options: &Options,
    dir: &Path,
    interrupts: &Interrupts,
) -> Result<Bisection, Failure> {
    let key = subject.key()?;
    let trial = |system: &String| Trial { system: system.clone(), ..Trial::default() };
    let mut search = Search {
        builds: options.systems.iter().map(trial).collect(),
        risk: 1.0 - options.confidence,
        max_attempts: options.max_attempts,
        // A single build is one step of a search that something else directs.
        earlier: if options.systems.len() == 1 {
            Rate::sum([earlier_rate(dir, &key)?, subject.measured])
        } else {
            Rate::default()
        },
    };
    loop {
        let result = Bisection::new(key.clone(), subject.name(), search.clone());
        write_json(&dir.join(FILE), &BISECTION.stamp(&result))?;
        match search.next() {
            Step::Try(position) if !interrupts.is_stopped() => {
                let dir = dir.join(format!("build-{}", position + 1));
                let (max_attempts, jobs) =
                    (options.max_attempts, Concurrency::of_flag(options.jobs));
                let known = KnownIssues::default();
                let batch =
                    Batch { subject, max_attempts, jobs, known, deadline: None, interrupts };
                let system = options.systems[position].as_str();
                let attempts =
                    batch.run((system, system), &mut search.builds[position], &dir).await?;
                attempts.iter().filter(|it| !it.is_first).for_each(|it| strip(&it.record.dir));
            }
            _ => return Ok(result),
        }
    }
}

/// Returns the rate on the bad builds of the bisections beside `dir` that have the same `key`.
fn earlier_rate(dir: &Path, key: &str) -> Result<Rate, Failure> {
    let others = dir.parent().map_or_default(subdirectories);
    let stored = others.iter().map(|it| stored_file::read_if_intact(BISECTION, &it.join(FILE)));
    let stored: Vec<Option<Bisection>> = stored.collect::<Result<_, _>>()?;
    let trials =
        stored.into_iter().flatten().filter(|it| it.key == key).flat_map(|it| it.search.builds);
    Ok(Rate::sum(trials.filter(Trial::is_bad).map(|trial| trial.rate())))
}

/// As many attempts on one build as run at once.
pub(crate) struct Batch<'a> {
    pub(crate) subject: &'a Subject,
    pub(crate) max_attempts: u32,
    pub(crate) jobs: Concurrency,
    /// The runner diagnoses findings only if it has known issues, of which there may be none.
    pub(crate) known: KnownIssues,
    /// The attempts that it stops do not count.
    pub(crate) deadline: Option<Instant>,
    pub(crate) interrupts: &'a Interrupts,
}

/// A finished attempt.
pub(crate) struct Attempted {
    pub(crate) record: RunRecord,
    /// True for a build's first reproduction or first inconclusive attempt, whose files explain the result.
    pub(crate) is_first: bool,
}

impl Batch<'_> {
    /// Runs the attempts on `system`, and adds them to `trial`. `name` starts their lines in the log.
    pub(crate) async fn run(
        &self,
        (system, name): (&str, &str),
        trial: &mut Trial,
        dir: &Path,
    ) -> Result<Vec<Attempted>, Failure> {
        let plan = match self.subject.plan(system) {
            Ok(plan) => plan,
            Err(failure) => {
                (trial.is_unusable, trial.problem) = (true, Some(failure.message));
                return Ok(Vec::new());
            }
        };
        let jobs = self.jobs.on(plan.cluster.system);
        let numbers = (trial.attempts() + 1..=self.max_attempts).take(jobs);
        let batch =
            numbers.map(|number| Ok((number, expecting_job(&plan, dir.join(number.to_string()))?)));
        let mut runner = Runner::fixed(jobs, self.interrupts).with_known_issues(self.known.clone());
        if let Some(deadline) = self.deadline {
            runner = runner.with_budget(deadline.saturating_duration_since(Instant::now()));
        }
        let mut attempts = Vec::new();
        repeat_on(runner, batch, |number, record| {
            info!("{name}, attempt {number}: {record}");
            let is_first = count(trial, &self.subject.target, &record);
            attempts.push(Attempted { record, is_first });
            Ok(Continue(()))
        })
        .await?;
        Ok(attempts)
    }
}

/// Adds an attempt to `trial`, and returns [`Attempted::is_first`].
fn count(trial: &mut Trial, target: &Target, record: &RunRecord) -> bool {
    let mut matches =
        record.assessment.findings.iter().filter(|it| target.is_shown_by(it)).peekable();
    match Attempt::of(record, matches.peek().is_some()) {
        Attempt::Reproduced => {
            trial.reproduced += 1;
            trial.is_proven |= matches.any(Finding::is_conclusive);
            let is_shown = |name: &&DefectId| {
                let one = Target { defects: vec![(*name).clone()], ..target.clone() };
                record.assessment.findings.iter().any(|it| one.is_shown_by(it))
            };
            trial.shown.extend(target.defects.iter().filter(is_shown).map(ToString::to_string));
            return trial.reproduced == 1;
        }
        Attempt::Passed => {
            trial.passed += 1;
            return false;
        }
        _ if record.interrupted => {}
        // Another violation may be the same defect under another name, so the build is not good.
        Attempt::OtherViolation | Attempt::Inconclusive => {
            trial.inconclusive += 1;
            trial.problem = Some(record.to_string());
            trial.is_unusable |= record.lacks_prerequisite() && trial.rate().runs == 0;
        }
    }
    trial.inconclusive == 1
}

#[cfg(test)]
mod tests {
    use checkers::GapOrigin;

    use super::*;
    use crate::result::Execution;
    use crate::result::fixtures::{execution, record, record_of, undecided};

    #[test]
    fn rate_is_taken_from_stored_bisections_of_the_same_subject() {
        let results = tempfile::tempdir().unwrap();
        let (earlier, stored) = (results.path().join("1"), include_str!("bisect-1.json"));
        crate::runner::write_file(&earlier.join(FILE), stored).unwrap();
        let key = serde_json::from_str::<Bisection>(stored).unwrap().key;
        let rate = |key| earlier_rate(&results.path().join("2"), key).unwrap();
        assert_eq!([rate(&key), rate("other")], [Rate { hits: 4, runs: 4 }, Rate::default()]);
    }

    #[test]
    fn only_a_valid_attempt_counts_as_passed() {
        let subject = Subject::find(Path::new("none"), "flipped-bit", None).unwrap();
        let mut trial = Trial::default();
        let missed = record_of(Execution { missed_expectation: true, ..execution(Vec::new()) });
        for run in [record(&[]), record(&["stuck-hw"]), undecided(GapOrigin::Host), missed] {
            count(&mut trial, &subject.target, &run);
        }
        assert_eq!((trial.reproduced, trial.passed, trial.inconclusive), (0, 1, 3));
    }
}
