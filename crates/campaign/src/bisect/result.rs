//! The result of a bisection, as stored in `bisect.json`.

use checkers::counted;
use report::document::Document;
use report::table::{Format, Table};
use serde::{Deserialize, Serialize};

use crate::result::Rate;
use crate::result::bisection::{Conclusion, Search, Step};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Bisection {
    /// Identifies the subject and the target, so that later bisections can use the rate.
    pub(super) key: String,
    /// What counts as a reproduction.
    target: String,
    /// `None` if the search was interrupted.
    pub conclusion: Option<Conclusion>,
    /// A lower bound of the probability that no build that is called good has the defect.
    confidence: f64,
    rate: Rate,
    #[serde(flatten)]
    pub(super) search: Search,
}

impl Bisection {
    pub(super) fn new(key: String, target: String, search: Search) -> Self {
        let conclusion = match search.next() {
            Step::Try(_) => None,
            Step::Done(conclusion) => Some(conclusion),
        };
        Self {
            key,
            target,
            conclusion,
            confidence: search.confidence(),
            rate: search.rate(),
            search,
        }
    }

    /// Formats the result for a terminal.
    pub fn text(&self) -> String {
        let mut document = Document::new(Format::Terminal);
        document.line(self.headline());
        let mut table = Table::default()
            .columns(["build", "result"])
            .numbers(["reproduced", "passed", "inconclusive"])
            .columns(["note"]);
        for (trial, result) in self.search.builds.iter().zip(self.search.results()) {
            let Some(result) = result else { continue };
            let mut row = vec![trial.system.clone(), result.to_owned()];
            row.extend(
                [trial.reproduced, trial.passed, trial.inconclusive].map(|it| it.to_string()),
            );
            row.push(trial.problem.clone().unwrap_or_default());
            table.row(row);
        }
        document.table(&table);
        let passes = counted(self.search.required_passes().into(), "attempt");
        document.footer(&match self.rate {
            Rate { hits: 0, .. } => format!("No rate has been measured, so a build must pass {passes}."),
            Rate { hits, runs } => format!(
                "Bad builds reproduced it in {hits} of {runs} attempts, so a good one must pass {passes}."
            ),
        });
        document.finish()
    }

    fn headline(&self) -> String {
        let Self { target, search: Search { builds, .. }, .. } = self;
        // Rounding up could claim more than was shown.
        let confidence = format!("confidence {}%", (self.confidence * 1e3 + 1e-6).floor() / 10.0);
        match (self.conclusion, builds.as_slice()) {
            (Some(Conclusion::Boundary { good, bad }), _) => {
                let (verb, before, last) =
                    if good < bad { ("introduced", good, bad) } else { ("fixed", bad, good) };
                let suspects = builds[before + 1..=last].iter().map(|trial| trial.system.as_str());
                let suspects = suspects.collect::<Vec<_>>().join(" or ");
                format!("FOUND: {suspects} {verb} {target} ({confidence})")
            }
            (Some(Conclusion::Bad), [only]) => format!("BAD: {} has {target}", only.system),
            (Some(Conclusion::Good), [only]) => {
                format!("GOOD: {} did not reproduce {target} ({confidence})", only.system)
            }
            (Some(Conclusion::Bad), _) => format!("NO CHANGE: both ends of the list have {target}"),
            (Some(Conclusion::Good), _) => {
                format!("NO CHANGE: neither end of the list reproduced {target}")
            }
            (Some(Conclusion::Undecided), _) => {
                "UNDECIDED: too few builds could be judged".to_owned()
            }
            (None, _) => "UNDECIDED: the search was interrupted".to_owned(),
        }
    }
}
