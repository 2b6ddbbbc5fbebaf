//! Gives a failure its regression test. `shrink` is a child process, as a user would start it.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cluster::deadline::hard_limit;
use diagnosis::Cause;
use nemesis::Program;
use rig::plan::syntax::durations::as_millis;
use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::scenario::Scenario;
use serde::Deserialize;

use super::followed::Followed;
use crate::findings::{FollowUp, Located, RegressionTest};
use crate::replay::{Tally, Undecided, to_scenario};
use crate::result::Rate;
use crate::runner::{output_of, write_file};

/// Fewer attempts than the defaults of `shrink`, because the follow-up measures the result again. It also
/// needs the time that further reductions would take.
const SHRINK_FLAGS: [&str; 4] = ["--attempts=2", "--confirm=4", "--max-steps=15", "--format=json"];
/// The time that `shrink` needs beyond its budget, to read the run and stop its clusters.
const SHRINK_MARGIN: Duration = Duration::from_secs(60);
/// The most steps of a scenario that is its own test.
const MAX_SHORT_STEPS: usize = 20;

/// Writes the followed run, which is a scenario, as its test, if that is short.
pub(super) fn write_if_short(
    followed: &Followed,
    follow_up: &FollowUp,
) -> Result<Option<RegressionTest>, Failure> {
    let Ok(plan) = &followed.plan else { return Ok(None) };
    let whole = Scenario::of(plan);
    let program = whole.steps.parse::<Program>().ok();
    let Some(program) = program.filter(|it| (1..=MAX_SHORT_STEPS).contains(&it.steps.len())) else {
        return Ok(None);
    };
    let mut test = to_scenario(plan, &program);
    test.title.clone_from(&followed.title);
    test.about = format!("Regression test of {}: the scenario {}.", followed.name, whole.name);
    (test.steps, test.expect) = (whole.steps, whole.expect);
    // The version of a build cannot be downloaded.
    test.options.cluster.system.iter_mut().for_each(|it| *it = plan.cluster.system.portable_name());
    write_file(&followed.test_file(), &test.to_toml()?)?;
    let (steps, rate) = (program.steps.len() as u64, follow_up.own.trial.rate());
    Ok(Some(RegressionTest { steps, rate, is_whole: true, fails_on_baseline: false }))
}

/// The output of `shrink --format json`.
#[derive(Deserialize)]
struct Shrunk {
    substitute_for: Option<Vec<String>>,
    confirmation: Option<Tally>,
    steps_after: Option<u64>,
    lane_steps: Option<u64>,
    ended_by_budget: bool,
    #[serde(default)]
    undecided: Undecided,
}

impl Shrunk {
    /// Returns the test, or `None` if a further search may still find one.
    fn test(&self) -> Result<Option<RegressionTest>, String> {
        match self.confirmation {
            Some(_) if self.substitute_for.is_some() => {
                Err("its scenario has another anomaly".to_owned())
            }
            Some(Tally { reproduced: hits, conclusive: runs, .. }) => {
                let steps = self.steps_after.unwrap_or(0) + self.lane_steps.unwrap_or(0);
                let rate = Rate { hits, runs };
                Ok(Some(RegressionTest { steps, rate, is_whole: false, fails_on_baseline: false }))
            }
            None if self.ended_by_budget => Ok(None),
            None if !(self.undecided.starts.is_empty()
                && self.undecided.confirmations.is_empty()) =>
            {
                Err("too few of its attempts had a verdict".to_owned())
            }
            None => Err("no scenario reproduced it in half of its attempts".to_owned()),
        }
    }
}

/// One invocation of `shrink`, which resumes the previous one.
pub(super) struct Shrinking<'a> {
    pub(super) followed: &'a Followed,
    pub(super) system: &'a str,
    pub(super) jvm_options: &'a [String],
    pub(super) budget: Duration,
    pub(super) jobs: Option<usize>,
}

impl Shrinking<'_> {
    pub(super) fn dir(&self) -> PathBuf {
        self.followed.dir.join("shrinking")
    }

    /// Returns the test that `shrink` has confirmed and written.
    pub(super) async fn run(
        &self,
        follow_up: &mut FollowUp,
        violation: Result<Located, Failure>,
        interrupts: &Interrupts,
    ) -> Option<RegressionTest> {
        let (started, dir) = (Instant::now(), self.dir());
        let shrink = async {
            let args = self.arguments(violation.map_err(|failure| failure.message)?, &dir);
            let output =
                output_of(&args, hard_limit(self.budget + SHRINK_MARGIN), interrupts).await?;
            serde_json::from_str::<Shrunk>(&output).map_err(|error| error.to_string())?.test()
        };
        let result = shrink.await;
        follow_up.shrink_ms += as_millis(started.elapsed());
        let failure = result.as_ref().err().filter(|_| !interrupts.is_stopped());
        follow_up.shrink_failure = failure.cloned();
        result.ok()?
    }

    fn arguments(&self, Located { run, anomaly, cause }: Located, dir: &Path) -> Vec<String> {
        let mut args = vec!["shrink".to_owned(), Path::new(".").join(run).display().to_string()];
        let target = cause.filter(|it| Cause::from_id(it).is_some()).or(anomaly);
        args.extend(target.map(|it| format!("--anomaly={it}")));
        args.extend([
            format!("--system={}", self.system),
            format!("--budget={}s", self.budget.as_secs()),
            format!("--results={}", dir.display()),
            format!("--scenario={}", dir.join("scenario.toml").display()),
            format!("--regression-test={}", self.followed.test_file().display()),
        ]);
        args.extend(self.jobs.map(|it| format!("--jobs={it}")));
        args.extend(self.jvm_options.iter().map(|it| format!("--jvm-option={it}")));
        args.extend(SHRINK_FLAGS.map(str::to_owned));
        args
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_confirmed_scenario_with_the_same_anomaly_is_a_test() {
        let confirmed =
            r#""confirmation": {"back": 3, "judged": 4, "inconclusive": 0}, "steps_after": 5"#;
        for (fields, expected) in [
            (format!(r#"{confirmed}, "ended_by_budget": true"#), Ok(Some(5))),
            (format!(r#"{confirmed}, "ended_by_budget": false, "substitute_for": ["a"]"#), Err(())),
            (r#""steps_after": 5, "ended_by_budget": true"#.to_owned(), Ok(None)),
            (r#""ended_by_budget": false"#.to_owned(), Err(())),
        ] {
            let shrunk: Shrunk = serde_json::from_str(&format!("{{{fields}}}")).unwrap();
            assert_eq!(
                shrunk.test().map(|it| it.map(|it| it.steps)).map_err(drop),
                expected,
                "{fields}"
            );
        }
    }
}
