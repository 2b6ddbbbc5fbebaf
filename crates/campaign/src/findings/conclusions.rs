//! Describes what the follow-up of a finding has shown.

use std::path::Path;

use checkers::counted;
use report::plain_text::shell_path;
use report::table::Table;
use serde::{Deserialize, Serialize};

use super::follow_up::{FollowUp, Ownership, RegressionTest, Tried};
use crate::result::bisection::{Conclusion, Step};
use crate::result::{Rate, command_line};

/// Says how the unfinished follow-up of a night goes on.
pub(super) const NEXT_NIGHT: &str = "the next night continues";

/// The commits between which a finding appeared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CommitRange {
    pub(crate) good: String,
    pub(crate) bad: String,
    /// The name of the system.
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
    /// Returns the command that searches the checkout of `system`, which is a value of `--system`.
    fn command(&self, id: &str, system: &str, results: &Path) -> String {
        let range = format!("{}..{}", self.good, self.bad);
        let words = ["bisect", id, "--systems", system, "--commits", &range].map(str::to_owned);
        command_line(&words) + &results_flag(results)
    }
}

impl Tried {
    /// Names the build as briefly as possible.
    pub(crate) fn name(&self) -> String {
        match (&self.build.commit, &self.build.label) {
            (Some(commit), _) => format!("commit {commit:.12}"),
            (None, Some(label)) => label.clone(),
            (None, None) => self.build.to_string(),
        }
    }

    /// Says how many attempts have failed.
    pub(crate) fn counts(&self) -> String {
        self.counts_with(Rate::default())
    }

    fn counts_with(&self, further: Rate) -> String {
        let Rate { hits, runs } = Rate::sum([self.trial.rate(), further]);
        let others = self.trial.inconclusive;
        let others =
            if others > 0 { format!(" ({others} more inconclusive)") } else { String::new() };
        format!("{hits} of {}{others}", counted(runs.into(), "attempt"))
    }

    fn problem(&self) -> String {
        self.trial.problem.as_ref().map_or_default(|it| format!(" ({it})"))
    }
}

impl FollowUp {
    /// `system` is the name of the finding's system, and `continued` says how unfinished work goes on.
    pub(crate) fn conclusions(&self, system: &str, continued: &str) -> Conclusions {
        let revision = |it: &Tried| it.build.revision().map(str::to_owned);
        let range = self.boundary().map(|it| (it.0, it.1)).or_else(|| self.suspected_range());
        let revisions = range.and_then(|(good, bad)| revision(good).zip(revision(bad)));
        let is_abandoned = self.test.is_none() && self.is_finished() && self.own.trial.is_bad();
        let reason = self.shrink_failure.as_deref().unwrap_or("its budget has ended");
        Conclusions {
            reproduces: self.describe_rate(continued),
            ownership: self.ownership().map(|it| it.words().to_owned()),
            baseline: self.baseline.as_ref().map(|it| self.describe_baseline(it, continued)),
            introduced: self.describe_bisection(continued),
            commits: revisions.map(|(good, bad)| CommitRange {
                good,
                bad,
                system: system.to_owned(),
            }),
            test_steps: self.test.filter(|_| self.own.trial.is_bad()).map(|it| it.steps),
            without_test: is_abandoned.then(|| format!("shrink has found none: {reason}")),
        }
    }

    fn own_counts(&self) -> String {
        self.own.counts_with(self.counted_runs())
    }

    fn describe_rate(&self, continued: &str) -> String {
        let test = self.test.map(|it| (format!("a test of {}", counted(it.steps, "step")), it));
        let (counts, plan) = (self.own_counts(), "the run's plan");
        let counts = match test {
            Some((test, it)) if self.runs_test || it.is_whole => format!("in {counts} of {test}"),
            Some((test, RegressionTest { rate: Rate { hits, runs }, fails_on_baseline, .. })) => {
                let note = if fails_on_baseline { ", which the baseline fails too" } else { "" };
                format!("in {counts} of {plan}, and in {hits} of {runs} of {test}{note}")
            }
            None => format!("in {counts} of {plan}"),
        };
        match (&self.problem, self.measurement()) {
            (Some(problem), _) => format!("not measured: {problem}"),
            (None, Step::Try(_)) if self.own.trial.rate().runs == 0 => {
                format!("not measured yet; {continued}")
            }
            (None, Step::Try(_)) => format!("{counts}; {continued}"),
            (None, Step::Done(Conclusion::Undecided)) => counts + &self.own.problem(),
            (None, Step::Done(_)) => counts,
        }
    }

    fn describe_baseline(&self, baseline: &Tried, continued: &str) -> String {
        let name = &baseline.trial.system;
        let counts =
            format!("{} on {name}, against {} on this build", baseline.counts(), self.own_counts());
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
            (_, Step::Try(_)) => format!("{counts}; {continued}"),
            (_, Step::Done(_)) => counts + &baseline.problem(),
        }
    }

    fn describe_bisection(&self, continued: &str) -> Option<String> {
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
        if let Some((good, bad)) = self.suspected_range() {
            let (good, bad) = (good.name(), bad.name());
            return Some(format!("probably after {good}, at or before {bad}; {continued}"));
        }
        let builds = counted(self.earlier.len() as u64, "earlier build");
        Some(match self.bisection()? {
            Step::Try(_) => format!("the bisection of {builds} is unfinished; {continued}"),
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
            self.baseline.iter().map(|it| (it, self.search([it]).results()[0], "the baseline"));
        let own = self.earlier.iter().chain([&self.own]).zip(self.search(&self.earlier).results());
        for (Tried { build, trial }, result, role) in
            of_baseline.chain(own.map(|(it, result)| (it, result, "")))
        {
            let mut row = vec![build.to_string(), result.unwrap_or("not tried").to_owned()];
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
