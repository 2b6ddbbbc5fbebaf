//! Pins the built-in known issues that match each run in `recorded/`.
//!
//! A change of the diagnosis must leave `recorded/matches.txt` as it is. Only a new recording or a
//! new issue adds to it.

use std::collections::BTreeSet;

use super::planted_loss_tests::{Recording, recordings};
use super::tests::known;
use super::{Issue, KnownIssues, built_in};
use crate::result::RunRecord;

/// Names an issue by its page and its scenario, which do not depend on how it is recognized.
fn name_of(issue: &Issue) -> String {
    let page = issue.link.rsplit('/').next().unwrap_or_default();
    issue.scenario.as_ref().map_or_else(|| page.to_owned(), |it| format!("{page} ({it})"))
}

fn matches(record: &RunRecord, issues: &KnownIssues) -> String {
    let is_shown = |issue: &&Issue| record.assessment.known.iter().any(|it| issue.describes(it));
    let names: BTreeSet<String> = issues.issues.iter().filter(is_shown).map(name_of).collect();
    Vec::from_iter(names).join(", ")
}

#[test]
fn recorded_runs_match_the_listed_issues() {
    let issues = known(&built_in().unwrap());
    let line = |name: &String| {
        let run = Recording::open(name);
        let [(_, as_scenario), (_, as_random)] = run.assess(&run.events, &issues);
        assert_eq!(matches(&as_scenario, &issues), matches(&as_random, &issues), "{name}");
        format!("{name}: {}\n", matches(&as_random, &issues))
    };
    let found: String = recordings().iter().map(line).collect();
    assert!(found == include_str!("recorded/matches.txt"), "the runs now match:\n{found}");
}
