//! Describes what the follow-up of a finding has shown.

use std::path::{Component, Path};

use checkers::counted;
use report::plain_text::shell_path;
use report::table::Table;
use rig::plan::system::SystemKind;
use serde::{Deserialize, Serialize};

use super::follow_up::{FollowUp, Ownership, RegressionTest, Tried};
use crate::result::bisection::{Conclusion, Standing, Step};
use crate::result::{Rate, command_line};

const CONTINUED: &str = "the next night continues";

/// The commits between which a finding appeared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CommitRange {
    pub(crate) good: String,
    pub(crate) bad: String,
    /// The name of the system, which determines how a checkout is built.
    system: String,
}

/// The results of a follow-up, as reports and notifications carry them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Conclusions {
    /// How often the finding reproduces.
    pub(crate) reproduces: String,
    /// `only in this build`, `also in the baseline` or `undecided`.
    pub(crate) ownership: Option<String>,
    /// The evidence for that.
    pub(crate) baseline: Option<String>,
    /// The result of the bisection.
    pub(crate) introduced: Option<String>,
    pub(crate) commits: Option<CommitRange>,
    /// The size of the regression test.
    pub(crate) test_steps: Option<u64>,
    /// Why there is no test.
    pub(crate) without_test: Option<String>,
}

impl Conclusions {
    pub(crate) const UNDECIDED: &str = Ownership::Undecided.words();

    /// Returns the conclusions as sentences, with their labels.
    pub(crate) fn facts(&self) -> Vec<(&'static str, String)> {
        let baseline = self.ownership.as_ref().zip(self.baseline.as_ref());
        let facts = [
            ("baseline", baseline.map(|(ownership, evidence)| format!("{ownership}: {evidence}"))),
            ("introduced", self.introduced.clone()),
            ("reproduces", Some(self.reproduces.clone())),
            ("no test", self.without_test.clone()),
        ];
        facts.into_iter().filter_map(|(label, text)| Some((label, text?))).collect()
    }

    /// Iterates over whose defect it is, and when it appeared.
    pub(crate) fn summary(&self) -> impl Iterator<Item = String> {
        let introduced = self.introduced.iter().filter(|_| self.commits.is_some());
        self.ownership.iter().cloned().chain(introduced.map(|it| format!("introduced {it}")))
    }

    /// Returns the commands that run the test of finding `id` on `system`, and that search its commits.
    pub(crate) fn commands(
        &self,
        id: &str,
        system: &str,
        results: &Path,
    ) -> Vec<(&'static str, String)> {
        let file = results.join(FollowUp::test_file(id)).to_string_lossy().into_owned();
        let words = ["scenario", "run", &file, "--system", system].map(str::to_owned);
        let test = self.test_steps.map(|_| ("test", command_line(&words)));
        test.into_iter()
            .chain(self.commits.iter().map(|it| ("bisect", it.command(id, system, results))))
            .collect()
    }
}

/// Returns the flag that selects `results` in a command, or nothing for the default.
pub(crate) fn results_flag(results: &Path) -> String {
    match results {
        _ if results == Path::new("results") => String::new(),
        _ if results == Path::new("") => " --results .".to_owned(),
        _ => format!(" --results {}", shell_path(results)),
    }
}

impl CommitRange {
    /// Returns the command that searches the checkout of `tested`, which is a value of `--system`.
    fn command(&self, id: &str, tested: &str, results: &Path) -> String {
        let is_kafka = self.system == SystemKind::Kafka.name();
        let (build, system) = if is_kafka {
            ("./gradlew clean jar", "kafka@.")
        } else {
            ("cargo build --release", "highwater@./target/release/highwater")
        };
        let checkout = tested.split_once('@').filter(|_| is_kafka).map(|it| Path::new(it.1));
        let checkout = checkout.filter(|it| it.components().any(|it| it != Component::CurDir));
        let git =
            checkout.map_or_else(|| "git".to_owned(), |it| format!("git -C {}", shell_path(it)));
        // Git runs each step in the checkout, and the command must work on any machine.
        let (flag, argument) = match checkout {
            Some(_) if results.is_relative() => {
                let path = shell_path(Path::new(".").join(results).components().as_path());
                (
                    r#" --results "$0""#.to_owned(),
                    format!(r#" "$PWD"/{}"#, path.trim_start_matches("./")),
                )
            }
            _ => (results_flag(results), String::new()),
        };
        let step =
            format!("{build} || exit 125; highwater bisect {id} --git --systems {system}{flag}");
        let [bad, good, step] = [&self.bad, &self.good, &step].map(|it| shell_path(Path::new(it)));
        format!("{git} bisect start {bad} {good} && {git} bisect run sh -c {step}{argument}")
    }
}

impl Tried {
    /// Names the build as briefly as possible.
    fn name(&self) -> String {
        match (&self.build.commit, &self.build.label) {
            (Some(commit), _) => format!("commit {commit:.12}"),
            (None, Some(label)) => label.clone(),
            (None, None) => self.build.to_string(),
        }
    }

    fn counts(&self) -> String {
        let Rate { hits, runs } = self.trial.rate();
        let others = self.trial.inconclusive;
        let others =
            if others > 0 { format!(" ({others} more inconclusive)") } else { String::new() };
        format!("{hits} of {}{others}", counted(runs.into(), "attempt"))
    }

    fn problem(&self) -> String {
        self.trial.problem.as_ref().map(|it| format!(" ({it})")).unwrap_or_default()
    }
}

impl FollowUp {
    /// `system` is the name of the finding's system.
    pub(super) fn conclusions(&self, system: &str) -> Conclusions {
        let revision = |it: &Tried| it.build.revision().map(str::to_owned);
        let revisions =
            self.boundary().and_then(|(good, bad, _)| revision(good).zip(revision(bad)));
        let is_abandoned = self.test.is_none() && self.is_finished() && self.own.trial.is_bad();
        let reason = self.shrink_failure.as_deref().unwrap_or("its budget has ended");
        Conclusions {
            reproduces: self.describe_rate(),
            ownership: self.ownership().map(|it| it.words().to_owned()),
            baseline: self.baseline.as_ref().map(|it| self.describe_baseline(it)),
            introduced: self.describe_bisection(),
            commits: revisions.map(|(good, bad)| CommitRange {
                good,
                bad,
                system: system.to_owned(),
            }),
            test_steps: self.test.filter(|_| self.own.trial.is_bad()).map(|it| it.steps),
            without_test: is_abandoned.then(|| format!("shrink has found none: {reason}")),
        }
    }

    fn describe_rate(&self) -> String {
        let test = self.test.map(|it| (format!("a test of {}", counted(it.steps, "step")), it));
        let (counts, plan) = (self.own.counts(), "the run's plan");
        let counts = match test {
            Some((test, it)) if self.runs_test || it.is_whole => format!("in {counts} of {test}"),
            Some((test, RegressionTest { rate: Rate { hits, runs }, .. })) => {
                format!("in {counts} of {plan}, and in {hits} of {runs} of {test}")
            }
            None => format!("in {counts} of {plan}"),
        };
        match (&self.problem, self.measurement()) {
            (Some(problem), _) => format!("not measured: {problem}"),
            (None, Step::Try(_)) if self.own.trial.rate().runs == 0 => {
                format!("not measured yet; {CONTINUED}")
            }
            (None, Step::Try(_)) => format!("{counts}; {CONTINUED}"),
            (None, Step::Done(Conclusion::Undecided)) => counts + &self.own.problem(),
            (None, Step::Done(_)) => counts,
        }
    }

    fn describe_baseline(&self, baseline: &Tried) -> String {
        let name = &baseline.trial.system;
        let counts =
            format!("{} on {name}, against {} on this build", baseline.counts(), self.own.counts());
        let has_ended = self.problem.is_some() || self.measurement() != Step::Try(0);
        match (self.ownership(), self.search([baseline]).next()) {
            (Some(Ownership::OnlyThisBuild | Ownership::AlsoBaseline), _) => counts,
            _ if baseline.trial.is_bad() => {
                format!(
                    "{counts}, but no attempt on the baseline had {}",
                    Vec::from_iter(self.missing_in_baseline()).join(" or ")
                )
            }
            _ if has_ended && !self.own.trial.is_bad() => {
                format!("without a reproduction, nothing can be tried on {name}")
            }
            (_, Step::Try(_)) if baseline.trial.rate().runs == 0 => {
                format!("no result on {name} yet")
            }
            (_, Step::Try(_)) => format!("{counts}; {CONTINUED}"),
            (_, Step::Done(_)) => counts + &baseline.problem(),
        }
    }

    fn describe_bisection(&self) -> Option<String> {
        if let Some((good, bad, skipped)) = self.boundary() {
            let skipped = match skipped {
                0 => String::new(),
                count => {
                    format!("; {} between them could not be judged", counted(count as u64, "build"))
                }
            };
            // Commits that no night has kept may lie between the two.
            return Some(format!("after {}, at or before {}{skipped}", good.name(), bad.name()));
        }
        let builds = counted(self.earlier.len() as u64, "earlier build");
        Some(match self.bisection()? {
            Step::Try(_) => format!("the bisection of {builds} is unfinished; {CONTINUED}"),
            Step::Done(Conclusion::Bad) => {
                let oldest = self.earlier.iter().find(|it| it.trial.is_bad()).unwrap_or(&self.own);
                format!("at or before {}, the oldest build that could be tried", oldest.name())
            }
            Step::Done(_) => format!("undecided: none of {builds} could be judged"),
        })
    }

    /// Returns a row for each build on which an attempt was made.
    pub(crate) fn attempts_table(&self) -> Table {
        let mut table = Table::default()
            .columns(["build", "result"])
            .numbers(["reproduced", "passed", "inconclusive"])
            .columns(["note"]);
        let of_baseline =
            self.baseline.iter().map(|it| (it, self.search([it]).standings()[0], "the baseline"));
        let own =
            self.earlier.iter().chain([&self.own]).zip(self.search(&self.earlier).standings());
        for (Tried { build, trial }, standing, role) in
            of_baseline.chain(own.map(|(it, standing)| (it, standing, "")))
        {
            let result = if standing == Standing::Undecided && trial.attempts() == 0 {
                "not tried"
            } else {
                standing.name()
            };
            let mut row = vec![build.to_string(), result.to_owned()];
            row.extend(
                [trial.reproduced, trial.passed, trial.inconclusive].map(|it| it.to_string()),
            );
            let notes = [role, trial.problem.as_deref().unwrap_or_default()];
            row.push(notes.into_iter().filter(|it| !it.is_empty()).collect::<Vec<_>>().join("; "));
            table.row(row);
        }
        table
    }
}
