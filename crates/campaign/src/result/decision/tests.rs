use std::collections::BTreeSet;
use std::path::Path;

use checkers::GapOrigin;
use checkers::Verdict;
use diagnosis::Identified;
use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use workloads::rng::{Stream, stream};

use super::*;
use crate::result::fixtures::{execution, record, record_of, rerun, signed, violations, with_gap};
use crate::result::{Rounds, findings_of};

#[test]
fn examples_are_grouped_by_check() {
    let record = record(&["wrong-answer/b", "wrong-answer/a", "wrong-answer/b"]);
    assert_eq!(record.assessment.findings.len(), 2);
    assert_eq!(record.to_string(), "wrong-answer (a), wrong-answer (b)");
    assert_eq!(record.assessment.anomalies(), ["wrong-answer"]);
}

#[test]
fn allowed_anomaly_is_not_a_finding() {
    let allowed = checkers::Anomaly { count: 1, valid: Validity::True, ..Default::default() };
    let anomalies = [("duplicate".to_owned(), allowed)].into();
    assert_eq!(findings_of(&Verdict { anomalies, ..Verdict::default() }), []);
}

#[test]
fn undecided_anomaly_of_a_failed_checker_is_a_reason() {
    let verdict = r#"{"valid": false,
            "anomalies": {"unseen": {"count": 1, "valid": "unknown", "examples": []}},
            "checkers": {"ledger": {"valid": false, "anomalies": ["unseen"]}}}"#;
    let mut run = Execution::default();
    run.add(&serde_json::from_str(verdict).unwrap(), Vec::new());
    assert_eq!(run.reasons["ledger"], "inconclusive: unseen");
}

#[test]
fn recurring_finding_is_confirmed() {
    assert_eq!(rerun(&["stuck-hw"], &["stuck-hw"]).assessment, record(&["stuck-hw"]).assessment);
}

#[test]
fn outcome_is_unknown_if_rerun_does_not_reproduce_the_finding() {
    let record = rerun(&["stuck-hw"], &[]);
    assert_eq!(record.outcome, Outcome::Unknown);
    assert_eq!(record.to_string(), "unconfirmed: stuck-hw");
    assert_eq!(record.assessment.classes[&Class::Liveness], Validity::Unknown);
    assert_eq!(record.assessment.classes[&Class::Safety], Validity::True);
}

#[test]
fn same_anomaly_from_a_different_check_does_not_confirm_a_finding() {
    let record = rerun(&["wrong-answer/a"], &["wrong-answer/b"]);
    assert_eq!(record.to_string(), "unconfirmed: wrong-answer (a), wrong-answer (b)");
}

#[test]
fn safety_finding_in_the_rerun_is_reported_with_its_evidence() {
    let record = rerun(&["stuck-hw"], &["lost-write"]);
    assert_eq!(record.outcome, Outcome::Failed);
    assert_eq!(record.assessment.classes[&Class::Safety], Validity::False);
    assert_eq!(record.assessment.worst().unwrap().evidence(&record.dir), Path::new("run/rerun"));
}

#[test]
fn scenario_that_misses_its_expectation_in_the_rerun_stays_failed() {
    let mut first = record(&["stuck-hw"]);
    let missed = Execution { missed_expectation: true, ..execution(Vec::new()) };
    first.confirm(Some(record_of(missed)), &|_| false, &|_| false);
    assert_eq!(first.outcome, Outcome::Failed);
}

#[test]
fn known_outage_explains_a_gap_but_a_known_wrong_response_or_failed_lane_does_not() {
    for (known, expected) in [
        ("stuck-hw", Outcome::Unknown),
        ("node-crash", Outcome::Unknown),
        ("wrong-answer", Outcome::Failed),
        ("lost-write/lane.a", Outcome::Failed),
    ] {
        let mut run =
            record_of(with_gap(execution(violations(&[known])), "ledger", GapOrigin::Cluster));
        run.confirm(None, &|_| true, &|finding| !finding.is_gap());
        assert_eq!(run.outcome, expected, "{known}");
    }
}

const CRASH: &str = "crash:A:X.y";

/// Returns one violation of each kind that the decision distinguishes.
fn all_violations() -> Vec<Finding> {
    let symptom =
        |name, lead: &str| Finding { symptom_of: Some(lead.into()), ..signed(name, None) };
    vec![
        signed("lost-write", Some("a.b")),
        symptom("hw-violation", "a.b"),
        signed("node-crash/nodes.keep-running", Some(CRASH)),
        symptom("leaderless/recovery.after-heal", CRASH),
        signed("stuck-hw", Some("c.d")),
        signed("stuck-hw", None),
        signed("wrong-answer/a", Some("a")),
        signed("duplicate/lane.a", Some("lane.a")),
        signed("stuck-group/lane.b", Some("lane.b")),
    ]
}

/// Generated evidence, with the findings that are known issues and those that are accepted.
struct Case {
    evidence: Evidence,
    issues: Vec<Finding>,
    accepted: Vec<Finding>,
}

fn some_of(all: &[Finding], share: f64, rng: &mut Stream) -> Vec<Finding> {
    all.iter().filter(|_| rng.random_bool(share)).cloned().collect()
}

fn random_execution(all: &[Finding], rng: &mut Stream) -> Execution {
    let mut run = execution(some_of(all, 0.15, rng));
    if rng.random_bool(0.4) {
        let origin = [GapOrigin::Host, GapOrigin::Cluster].choose(rng).unwrap();
        run = with_gap(run, "ledger", *origin);
    }
    Execution {
        is_interrupted: rng.random_bool(0.1),
        missed_expectation: rng.random_bool(0.1),
        ..run
    }
}

fn cases() -> impl Iterator<Item = Case> {
    let (mut rng, all) = (stream(1, "decisions"), all_violations());
    let lanes = all.iter().filter(|it| it.is_of_lane()).cloned().collect::<Vec<_>>();
    (0..1_000).map(move |_| {
        let rng = &mut rng;
        let identities =
            |all, rng: &mut _| some_of(all, 0.3, rng).iter().map(Finding::identity).collect();
        let evidence = Evidence {
            run: random_execution(&all, rng),
            rerun: rng.random_bool(0.3).then(|| random_execution(&all, rng)),
            rounds: rng.random_bool(0.3).then(|| Rounds {
                is_judged: rng.random_bool(0.8),
                failures: some_of(&lanes, 0.3, rng),
                recurred: identities(&lanes, rng),
            }),
            corroborated: rng.random_bool(0.8).then(|| identities(&all, rng)),
            mismatch: Some(signed("not-as-expected/cell", None)),
        };
        Case { evidence, issues: some_of(&all, 0.3, rng), accepted: some_of(&all, 0.4, rng) }
    })
}

/// Identifies a finding in either execution, and whether or not it is listed as a symptom.
fn key(finding: &Finding) -> String {
    format!("{} {}", finding.label(), finding.identity())
}

impl Case {
    fn decide(&self) -> Decision {
        let has =
            |list: &[Finding], finding: &Finding| list.iter().any(|it| key(it) == key(finding));
        let policy = Policy {
            is_issue: &|it| has(&self.issues, it),
            is_accepted: &|it| has(&self.accepted, it),
        };
        decide(&self.evidence, policy)
    }

    /// Returns the status and the key of each finding.
    fn statuses(&self) -> BTreeSet<(&'static str, String)> {
        let Decision { failing, unconfirmed, known, .. } = self.decide();
        let lists = [("failing", failing), ("unconfirmed", unconfirmed), ("known", known)];
        lists.iter().flat_map(|(status, list)| list.iter().map(|it| (*status, key(it)))).collect()
    }
}

#[test]
fn generated_evidence_has_every_outcome_of_a_started_cluster() {
    assert_eq!(cases().map(|it| it.decide().outcome).collect::<BTreeSet<_>>().len(), 4);
}

#[test]
fn order_of_violations_is_irrelevant() {
    let rng = &mut stream(1, "order");
    for mut case in cases() {
        let result = |case: &Case| (case.decide().outcome, case.decide().classes, case.statuses());
        let before = result(&case);
        case.evidence.run.violations.shuffle(rng);
        case.evidence.rerun.iter_mut().for_each(|it| it.violations.shuffle(rng));
        case.evidence.rounds.iter_mut().for_each(|it| it.failures.shuffle(rng));
        assert_eq!(result(&case), before, "{:?}", case.evidence);
    }
}

#[test]
fn further_violation_or_gap_never_makes_a_job_pass() {
    let (rng, all) = (&mut stream(1, "further"), all_violations());
    for mut case in cases().filter(|it| it.decide().outcome > Outcome::Known) {
        let run = case.evidence.run.clone();
        let mut further = vec![with_gap(run.clone(), "other", GapOrigin::Unexplained)];
        // A crash would explain a recovery that is attributed to it, and a violation that ends a
        // session would be the verdict of its first round.
        let lacks_round = case.evidence.rounds.iter().any(|it| !it.is_judged);
        let violation = all
            .choose(rng)
            .filter(|it| it.cause_or_crash().is_none_or(|id| id != CRASH) && !lacks_round);
        further.push(Execution {
            violations: run.violations.iter().chain(violation).cloned().collect(),
            ..run
        });
        for run in further {
            case.evidence.run = run;
            assert!(case.decide().outcome > Outcome::Known, "{:?}", case.evidence);
        }
    }
}

#[test]
fn accepting_a_violation_changes_only_it_and_its_failed_recoveries() {
    let (rng, all) = (&mut stream(1, "accepted"), all_violations());
    for mut case in cases() {
        let (before, accepted) = (case.statuses(), all.choose(rng).unwrap());
        case.accepted.push(accepted.clone());
        let is_other =
            |it: &&Finding| !excused(&[accepted.clone(), (*it).clone()], |it| it == accepted)[1];
        let others = all.iter().filter(is_other).map(key).collect::<Vec<_>>();
        let changed = &before ^ &case.statuses();
        assert!(
            changed.iter().all(|(_, key)| !others.contains(key)),
            "{changed:?}: {:?}",
            case.evidence
        );
    }
}
