//! Tests which known issues the report of a single run names.

use std::collections::BTreeSet;

use diagnosis::judge;
use history::History;
use rig::store::RunDir;

use super::planted_loss_tests::{Recording, recordings};
use super::tests::known;
use super::{built_in, notices, notices_of_run};

#[test]
fn recorded_run_names_the_issues_that_a_campaign_matches() {
    let issues = known(&built_in().unwrap());
    for name in recordings() {
        let recording = Recording::open(&name);
        let [_, (_, record)] = recording.assess(&recording.events, &issues);
        let run = RunDir::open(recording.directory.path().to_owned());
        let found = notices_of_run(&run, &run.read_verdict().unwrap().unwrap());
        assert_eq!(found.not_known, None, "{name}");
        let named = found.known_issues.iter().filter_map(|it| it.split(' ').next());
        let matched = record.assessment.known.iter();
        let matched = matched.filter_map(|it| issues.issues.iter().find(|own| own.describes(it)));
        let expected: BTreeSet<&str> = matched.map(|it| it.signature.as_str()).collect();
        assert_eq!(named.collect::<BTreeSet<_>>(), expected, "{name}");
    }
}

#[test]
fn history_names_an_issue_only_for_its_system_and_versions() {
    let recording = Recording::open("tiered-max-timestamp");
    recording.assess(&recording.events, &known(""));
    let text = std::fs::read(recording.directory.path().join("history.jsonl")).unwrap();
    let mut history = History::read(text.as_slice()).unwrap();
    let verdict = judge(&history, &checkers::Options::default());
    let notice = "tiered.max-timestamp-ignored also occurs on stock Kafka. See \
                  docs/findings/local-largest-timestamp.md (seen in >=4.0, <4.5).";
    let unknown = "none of the known defects of Kafka 3.9.1 matches this failure.";
    let later = unknown.replace("3.9.1", "4.5.0");
    for (system, version, expected) in [
        ("kafka", "4.4.0", notice),
        ("kafka", "4.5.0-SNAPSHOT", notice),
        ("kafka", "4.5.0", &later),
        ("kafka", "3.9.1", unknown),
        ("highwater", "4.4.0", ""),
    ] {
        let cluster = &mut history.plan.as_mut().unwrap()["cluster"];
        cluster["system"] = system.into();
        cluster["version"] = version.into();
        let found = notices(&history, &verdict, None);
        let sentences = found.known_issues.concat() + &found.not_known.unwrap_or_default();
        assert_eq!(sentences, expected, "{system} {version}");
    }
    history.plan = None;
    assert!(notices(&history, &verdict, None).known_issues.is_empty());
}
