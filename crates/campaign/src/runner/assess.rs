//! Reads what a child process showed from the runs that it stored.

use checkers::{CheckStatus, Validity};
use checkers::{Pairs, Verdict};
use rig::plan::ScenarioPlan;
use rig::process::exit::Failure;
use rig::scenario::{self, Expectation};
use rig::store::RunDir;

use crate::known::KnownIssues;
use crate::result::{
    Assessment, Execution, Finding, JudgedLanes, LANES, RecordCounts, Release, RiskyStateCounts,
    findings_of, is_open,
};
use crate::run_findings::{complete_undecided, diagnose, first_root_exception};

/// The combined result of a job's runs. A scenario with variants has several.
#[derive(Debug, Default)]
pub(crate) struct Assessed {
    /// The execution, whose ending only its exit status decides.
    pub(crate) run: Execution,
    /// The statistics.
    pub(crate) assessment: Assessment,
    /// True if the scenario of a known issue was valid.
    pub(crate) not_reproduced: bool,
    /// True if a run ended without a verdict.
    pub(crate) lacks_verdict: bool,
}

impl Assessed {
    fn add(&mut self, verdict: &Verdict, violations: Vec<Finding>) {
        self.run.add(verdict, violations);
        let checks = verdict.checks.iter().filter(|(_, it)| it.status == CheckStatus::Inconclusive);
        self.assessment.inconclusive.extend(checks.map(|(id, it)| (id.clone(), it.clone())));
        for (id, check) in verdict.checks.iter().filter(|(_, it)| it.status == CheckStatus::Skipped)
        {
            let reason = check.reason.as_ref().map_or_default(ToString::to_string);
            self.assessment.skipped.insert(id.clone(), reason);
        }
    }
}

/// Reads the verdicts of `runs`. With `known`, also reads the history of each invalid run to give
/// its findings signatures. Blocks the thread.
pub(crate) fn assess(runs: &[RunDir], known: Option<&KnownIssues>) -> Result<Assessed, Failure> {
    let mut result = Assessed::default();
    for run in runs {
        // A killed run cannot clean up after itself.
        run.remove_program();
        let Some(mut verdict) = run.read_verdict()? else {
            result.lacks_verdict = true;
            continue;
        };
        if verdict.gaps.iter().any(|it| it.checker == LANES && is_open(it.origin)) {
            JudgedLanes::new(&verdict).narrow_gaps(&mut verdict);
        }
        if known.is_some() && verdict.valid == Validity::False {
            complete_undecided(run, &mut verdict);
        }
        result.assessment.risky_states.include(&verdict.situations);
        result.assessment.combinations.include(&verdict.combinations);
        result.assessment.episodes = RiskyStateCounts::of_episodes(&verdict.episodes);
        result.assessment.pairs.add(&Pairs::of(&verdict.situations));
        result.assessment.records += RecordCounts::of(&verdict);
        if verdict.valid != Validity::True {
            let faults = verdict.stats.fault_windows.iter();
            result.assessment.fault_kinds.extend(faults.map(|window| window.fault.clone()));
            let exception = &mut result.assessment.root_exception;
            *exception = exception.take().or_else(|| first_root_exception(run.path()));
        }
        let plan = run.read_test().ok().map(|test| test.plan);
        let findings = || match plan.as_ref().zip(known) {
            Some((plan, known)) if verdict.valid == Validity::False => {
                let release = Release::of(&plan.cluster);
                let found = Finding::all(&diagnose(run, &verdict), plan, &verdict).into_iter();
                found.map(|it| with_similar(it, &release, Some(known))).collect()
            }
            _ => findings_of(&verdict),
        };
        let scenario = plan.as_ref().and_then(|plan| Some((plan, plan.scenario.as_ref()?)));
        let Some((
            plan,
            ScenarioPlan { name, expected: expected @ Expectation::Invalid { .. }, .. },
        )) = scenario
        else {
            result.add(&verdict, findings());
            continue;
        };
        let shows_known_issue =
            || known.is_some_and(|it| it.has_scenario(name, &Release::of(&plan.cluster)));
        match scenario::compare(expected, &verdict) {
            scenario::Outcome::AsExpected => {
                let (all, release) = (diagnose(run, &verdict), Release::of(&plan.cluster));
                let mut unexpected = Vec::new();
                let found = Finding::all(&all, plan, &verdict).into_iter();
                for (finding, is_accepted) in found.zip(expected.accepts(&all)) {
                    let finding = with_similar(finding, &release, known);
                    let is_foreign =
                        known.is_some_and(|it| it.is_foreign_to(name, &release, &finding));
                    if is_foreign || !is_accepted {
                        result.run.classes.insert(finding.class, Validity::False);
                        unexpected.push(finding);
                    } else if known.is_some_and(|issues| issues.is_shown(name, &finding)) {
                        result.assessment.issue_scenarios.insert(name.clone(), true);
                        result.run.expected.push(finding);
                    } else if known.is_some_and(|issues| issues.matches(&finding)) {
                        result.run.expected.push(finding);
                    }
                }
                // The expected defect has no finding under which its symptoms could be listed.
                let names: Vec<_> = unexpected.iter().map(Finding::own_name).collect();
                let has_lead = |it: &Finding| {
                    it.symptom_of.iter().chain(&it.reached_by).all(|lead| names.contains(lead))
                };
                let found =
                    unexpected.into_iter().map(|it| if has_lead(&it) { it } else { it.detached() });
                result.run.violations.extend(found);
            }
            scenario::Outcome::Otherwise(_)
                if verdict.valid == Validity::True && shows_known_issue() =>
            {
                result.not_reproduced = true;
                result.assessment.issue_scenarios.insert(name.clone(), false);
                result.add(&verdict, Vec::new());
            }
            scenario::Outcome::Otherwise(_) => {
                result.run.missed_expectation = true;
                result.add(&verdict, findings());
            }
            _ => result.add(&verdict, findings()),
        }
    }
    Ok(result)
}

fn with_similar(finding: Finding, release: &Release, known: Option<&KnownIssues>) -> Finding {
    let similar = known.map_or_default(|issues| issues.similar(&finding, release));
    Finding { similar, ..finding }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use checkers::Anomaly;
    use rig::plan::Plan;
    use rig::store::TestFile;
    use serde_json::{from_value, json};

    use super::*;
    use crate::known::tests::{ENTRY, known};
    use crate::result::labels;

    /// Assesses a run of the scenario `s` whose history is missing.
    fn assess_run(expected: Expectation, found: &[&str], known: &KnownIssues) -> Assessed {
        let dir = tempfile::tempdir().unwrap();
        let run = RunDir::open(dir.path().to_owned());
        let mut plan = Plan::default();
        plan.scenario = Some(ScenarioPlan { name: "s".into(), steps: String::new(), expected });
        run.write_test(&TestFile::begin(plan, BTreeMap::new())).unwrap();
        let valid = if found.is_empty() { Validity::True } else { Validity::False };
        let anomaly = |name: &&str| {
            (
                (*name).to_owned(),
                Anomaly { valid, class: checkers::Class::of(name), ..Anomaly::default() },
            )
        };
        let anomalies = found.iter().map(anomaly).collect();
        run.write_verdict(&Verdict { valid, anomalies, ..Verdict::default() }).unwrap();
        assess(&[run], Some(known)).unwrap()
    }

    fn assess_loss(expected: Expectation) -> Assessed {
        assess_run(expected, &["lost-write"], &KnownIssues::default())
    }

    #[test]
    fn expected_liveness_anomaly_does_not_hide_a_loss() {
        let findings = |expected: &str| {
            let found = ["lost-write", "realtime-order", "stuck-hw", "stuck-replica"];
            let expected = Expectation::anomalies(vec![expected.into()]);
            labels(&assess_run(expected, &found, &KnownIssues::default()).run.violations)
        };
        assert_eq!(findings("stuck-replica"), "lost-write, realtime-order");
        // Without a history, nothing shows that the loss has reached the other violation of safety.
        assert_eq!(findings("lost-write"), "realtime-order");
    }

    #[test]
    fn expected_anomaly_without_the_expected_cause_is_a_finding() {
        let (anomalies, causes) = (vec!["lost-write".into()], vec!["acks-1".into()]);
        let result = assess_loss(Expectation::Invalid { anomalies, causes });
        assert_eq!(labels(&result.run.violations), "lost-write");
    }

    #[test]
    fn only_the_scenario_of_a_known_issue_may_be_valid_instead() {
        for (system, scenario, found, excused) in [
            ("highwater", "s", [].as_slice(), true),
            ("highwater", "s", &["duplicate"], false),
            ("highwater", "other", &[], false),
            ("kafka", "s", &[], false),
        ] {
            let issue = format!("{}scenario = '{scenario}'", ENTRY.replace("kafka", system));
            let result = assess_run(
                Expectation::anomalies(vec!["lost-write".into()]),
                found,
                &known(&issue),
            );
            assert_eq!((result.not_reproduced, result.run.missed_expectation), (excused, !excused));
        }
    }

    #[test]
    fn gap_that_a_lane_explains_is_closed_even_without_the_history() {
        for is_explained in [true, false] {
            let gap =
                json!({"origin": "unexplained", "reason": "unread", "is_explained": is_explained});
            let failure = json!({"check": "lane.unreadable", "anomaly": "unavailable", "text": ""});
            let mut verdict = Verdict {
                valid: Validity::False,
                gaps: from_value(
                    json!([{"checker": LANES, "class": "safety", "origin": "unexplained"}]),
                )
                .unwrap(),
                lanes: from_value(
                    json!([{"name": "a", "valid": false, "failures": [failure], "gap": gap}]),
                )
                .unwrap(),
                ..Verdict::default()
            };
            let anomaly = Anomaly {
                valid: Validity::False,
                class: checkers::Class::of("unavailable"),
                ..Anomaly::default()
            };
            verdict.anomalies.insert("unavailable".to_owned(), anomaly);
            let dir = tempfile::tempdir().unwrap();
            let run = RunDir::open(dir.path().to_owned());
            run.write_verdict(&verdict).unwrap();
            let gaps = assess(&[run], None).unwrap().run.gaps;
            assert!(gaps.iter().all(|it| it.places.iter().eq(["lane a"])), "{gaps:?}");
            assert_eq!(gaps.is_empty(), is_explained, "{gaps:?}");
        }
    }

    #[test]
    fn outage_explains_only_the_gaps_on_its_own_partitions() {
        for (outage, unread, is_explained) in [
            ("t-0", ["t-0"].as_slice(), true),
            ("t-0", &["t-0", "t-1"], false),
            ("t-0", &[], true),
            ("n1", &["t-1"], true),
            ("__consumer_offsets-0", &["t-1"], true),
        ] {
            let anomaly = |valid: serde_json::Value, keys: &[&str]| {
                let examples = keys.iter().map(|key| json!({"key": key, "ops": [], "text": ""}));
                json!({"count": 1, "valid": valid, "examples": examples.collect::<Vec<_>>()})
            };
            let verdict = json!({
                "valid": false,
                "anomalies": {"leaderless": anomaly(json!(false), &[outage]), "unseen": anomaly(json!("unknown"), unread)},
                "checkers": {"lost-write": {"valid": "unknown", "anomalies": ["unseen"]}},
                "gaps": [{"checker": "lost-write", "class": "safety", "origin": "unexplained"}],
            });
            let dir = tempfile::tempdir().unwrap();
            let run = RunDir::open(dir.path().to_owned());
            run.write_test(&TestFile::begin(Plan::default(), BTreeMap::new())).unwrap();
            run.write_verdict(&from_value(verdict).unwrap()).unwrap();
            let gaps =
                assess(&[run], Some(&KnownIssues::default())).unwrap().run.unexplained_gaps();
            assert_eq!(gaps.is_empty(), is_explained, "{outage}, {unread:?}");
        }
    }

    #[test]
    fn finding_that_cannot_be_diagnosed_is_kept_without_a_signature() {
        let findings = assess_loss(Expectation::Valid).run.violations;
        assert_eq!((findings[0].anomaly.as_str(), &findings[0].signature), ("lost-write", &None));
    }

    #[test]
    fn scenario_misses_its_expectation_only_without_the_expected_anomaly() {
        for (expected, missed) in [("lost-write", false), ("duplicate", true)] {
            let result = assess_loss(Expectation::anomalies(vec![expected.into()]));
            assert_eq!(result.run.missed_expectation, missed);
            assert_eq!(result.run.violations.len(), usize::from(missed));
        }
    }
}
