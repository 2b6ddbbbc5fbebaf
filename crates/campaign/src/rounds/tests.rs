use std::fs;
use std::time::Duration;

use checkers::GapOrigin;
use futures_util::FutureExt as _;
use rig::plan::options::patch::PlanPatch;
use rig::plan::options::rounds::aims;
use serde_json::{Value, from_value, json};

use super::claims::Claims;
use super::coverage::LaneCounts;
use super::report::LaneFinding;
use super::shrink::shrink;
use super::store::Store;
use super::*;
use crate::known::KnownIssues;
use crate::known::tests::{ENTRY, known};
use crate::result::fixtures::{record, record_of, signed, undecided};
use crate::result::{Execution, JudgedLanes, Outcome, RunRecord};

/// Returns the report of one judged round with a failed lane.
fn report(anomaly: &str, has_recurred: bool) -> SessionReport {
    let mut report = SessionReport::default();
    report.coverage.tally.judged = 1;
    let finding = signed(&format!("{anomaly}/lane.a"), Some("lane.a"));
    report.failures.insert("lane.a".into(), LaneFinding { finding, is_known: false, has_recurred });
    report
}

fn lane_issue(is_known: bool) -> KnownIssues {
    known(&ENTRY.replace("a.b", if is_known { "lane.a" } else { "lane.b" }))
}

#[test]
fn failed_lane_decides_the_outcome_even_if_a_later_round_was_stopped() {
    for (report, is_known, expected) in [
        (report("lost-write", false), false, "lost-write (lane.a)"),
        (report("lost-write", false), true, "known: lost-write (lane.a)"),
        (report("wrong-topic", false), false, "wrong-topic (lane.a)"),
        (report("stuck-hw", false), false, "unconfirmed: stuck-hw (lane.a)"),
        (report("stuck-hw", true), false, "stuck-hw (lane.a)"),
    ] {
        let stopped = Execution { is_interrupted: true, ..undecided(GapOrigin::Test).evidence.run };
        for mut run in [record(&[]), record_of(stopped)] {
            report.add_to(&mut run, &lane_issue(is_known));
            assert_eq!(run.to_string(), expected);
        }
    }
}

#[test]
fn wrong_response_needs_confirmation_unless_a_lane_got_it() {
    for (violation, expected) in [("wrong-answer/lane.a", true), ("wrong-answer/admin.a", false)] {
        assert_eq!(record(&[violation]).assessment.findings[0].is_conclusive(), expected);
    }
}

#[test]
fn session_without_a_judged_round_does_not_pass() {
    let mut run = record(&[]);
    SessionReport::default().add_to(&mut run, &KnownIssues::default());
    assert_eq!(run.to_string(), "unknown: no round of the search reached a verdict");
}

#[test]
fn known_issue_in_a_lane_does_not_excuse_a_gap_of_the_cluster() {
    let mut run = undecided(GapOrigin::Unexplained);
    run.confirm(None, &|_| true, &|_| false);
    report("lost-write", false).add_to(&mut run, &lane_issue(true));
    assert_eq!(run.to_string(), "inconclusive (ledger)");
}

#[test]
fn lane_with_two_signatures_counts_as_one_failed_lane() {
    let lane = |ids: &[&str]| {
        let failure =
            |rule: &&str| json!({ "check": format!("lane.{rule}"), "anomaly": "G1a", "text": "" });
        let failures: Vec<Value> = ids.iter().map(failure).collect();
        json!({ "name": ids.concat(), "valid": false, "failures": failures })
    };
    let lanes = [lane(&["lost-record", "two-owners"]), lane(&["lost-record"]), lane(&[])];
    let verdict = json!({
        "valid": false, "checkers": {}, "lanes": lanes,
        "anomalies": { "G1a": { "count": 3, "valid": false, "examples": [] } },
    });
    let counts = LaneCounts::of(&JudgedLanes::new(&from_value(verdict).unwrap()));
    assert_eq!(counts.failed.values().map(|it| it.lanes).collect::<Vec<_>>(), [2, 1]);
    let mut one = Coverage::default();
    one.lanes.add(&counts);
    let total = Coverage::combine([&one, &one]).unwrap().to_string();
    assert!(total.ends_with("6 request sequences checked (4 failed), 0 unknown"), "{total}");
}

#[test]
fn only_a_session_that_starts_later_confirms_a_missed_deadline() {
    let root = tempfile::tempdir().unwrap();
    let search = Search::open(&PlanPatch::default(), KnownIssues::default(), root.path(), None);
    let (mut search, mut outcomes) = (search.unwrap().unwrap(), Vec::new());
    let dir = |seed: u64| root.path().join(seed.to_string());
    for concurrent in [1..3, 3..4] {
        for seed in concurrent.clone() {
            search.next_job(seed, Goal::AllFindings, dir(seed), Duration::MAX).unwrap();
            assert_eq!(
                Session::read(&dir(seed).join("plan.json")).unwrap().unwrap().base.seed,
                seed
            );
        }
        for seed in concurrent {
            report("stuck-hw", false).write(&dir(seed)).unwrap();
            let mut run = RunRecord { dir: dir(seed), ..record(&[]) };
            search.finish(seed, &mut run).unwrap();
            outcomes.push(run.outcome);
        }
    }
    assert_eq!(outcomes, [Outcome::Unknown, Outcome::Unknown, Outcome::Failed]);
}

#[test]
fn aimed_sessions_follow_each_other_until_every_episode_has_run() {
    let root = tempfile::tempdir().unwrap();
    let search = Search::open(&PlanPatch::default(), KnownIssues::default(), root.path(), None);
    let mut search = search.unwrap().unwrap();
    let are_aimed = [0, 1, 2, 3, 4, 5, 6].map(|seed: u64| {
        let dir = root.path().join(seed.to_string());
        search.next_job(seed, Goal::AllFindings, dir.clone(), Duration::MAX).unwrap();
        let (session, mut report) =
            (Session::read(&dir.join("plan.json")).unwrap().unwrap(), SessionReport::default());
        for aim in aims(&session.base).into_iter().filter(|_| seed >= 2) {
            report.aims.count_episode(aim);
        }
        report.write(&dir).unwrap();
        search.finish(seed, &mut RunRecord { dir, ..record(&[]) }).unwrap();
        session.tries_episodes
    });
    assert_eq!(are_aimed, [false, true, true, false, false, false, true]);
}

#[test]
fn sessions_share_one_budget_for_shrinking() {
    let root = tempfile::tempdir().unwrap();
    let search = Search::open(&PlanPatch::default(), KnownIssues::default(), root.path(), None);
    let mut search = search.unwrap().unwrap();
    let budgets = [1, 2, 3].map(|seed: u64| {
        let dir = root.path().join(seed.to_string());
        search.next_job(seed, Goal::AllFindings, dir.clone(), Duration::from_secs(1_000 / seed));
        let session = Session::read(&dir.join("plan.json")).unwrap().unwrap();
        let reduction_time = Duration::from_secs(70);
        SessionReport { reduction_time, ..SessionReport::default() }.write(&dir).unwrap();
        search.finish(seed, &mut RunRecord { dir, ..record(&[]) }).unwrap();
        session.reduction_budget.as_secs()
    });
    assert_eq!(budgets, [100, 30, 0]);
}

#[test]
fn signature_is_reduced_once_and_retried_once_if_it_does_not_recur() {
    let dir = tempfile::tempdir().unwrap();
    let claims = Claims(dir.path().join("claims"));
    assert_eq!(["a", "a", "ab"].map(|it| claims.claim(it)), [true, false, true]);
    for expected in [true, false] {
        claims.release("a");
        assert_eq!(claims.claim("a"), expected);
    }
}

#[test]
fn lane_shrinks_to_the_necessary_steps_in_a_few_rounds() {
    let lane: Vec<Vec<u32>> = vec![(0..30).collect(), (30..60).collect(), (60..90).collect()];
    let mut rounds = 0;
    // Step 100 is a simpler form of step 7, and either of 40 and 50 suffices.
    let fails = async |candidates: Vec<Vec<Vec<u32>>>| {
        rounds += 1;
        let has =
            |lane: &[Vec<u32>], steps: [u32; 2]| lane.concat().iter().any(|it| steps.contains(it));
        Ok::<_, ()>(candidates.iter().map(|it| has(it, [7, 100]) && has(it, [40, 50])).collect())
    };
    let simpler = |step: &u32| Vec::from_iter((*step == 7).then_some(100));
    let smallest = shrink(lane, simpler, fails).now_or_never().unwrap().unwrap();
    assert_eq!((&smallest[0], smallest[1].len(), smallest[2].len()), (&vec![100], 1, 0));
    assert!(rounds <= 7, "{rounds}");
}

#[test]
fn lane_that_fails_by_chance_shrinks_but_not_to_one_that_failed_by_luck() {
    let mut rng = workloads::rng::stream(1, "test");
    let (mut rounds, mut is_lucky) = (0, true);
    let fails = async |candidates: Vec<Vec<Vec<u32>>>| {
        rounds += 1;
        let fails = |lane: &Vec<Vec<u32>>| {
            if [0, 7, 40].iter().all(|it| lane[0].contains(it)) {
                rand::RngExt::random_bool(&mut rng, 0.6)
            } else {
                lane[0].len() < 30 && std::mem::take(&mut is_lucky)
            }
        };
        Ok::<_, ()>(candidates.iter().map(fails).collect())
    };
    let smallest = shrink(vec![(0..90).collect()], |_| Vec::new(), fails).now_or_never();
    assert_eq!(smallest.unwrap().unwrap(), [[0, 7, 40]]);
    assert!(!is_lucky && rounds <= 12, "{rounds}");
}

#[test]
fn store_of_the_first_format_keeps_its_contents() {
    let dir = tempfile::tempdir().unwrap();
    let (path, old) = (dir.path().join("store.json"), include_str!("store-1.json"));
    fs::write(&path, old).unwrap();
    let mut store = Store::read(&path).unwrap();
    store.classes.entry("sync of *.log: kill".into()).or_default().judged = 1;
    store.write(&path).unwrap();
    assert_eq!(Store::read(&path).unwrap(), store);
    let mut written: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    written.as_object_mut().unwrap().remove("classes");
    assert_eq!(std::mem::replace(&mut written["format"], 1.into()), 2);
    assert_eq!(written, serde_json::from_str::<Value>(old).unwrap());
}

#[test]
fn stored_summaries_add_up_and_keep_the_smallest_scenario() {
    let stored = |steps: u32| {
        let text = format!(
            r#"{{"judged": 1, "unreached": 0, "unknown": 0, "covered": 0, "enumerated": 0,
                "lanes": {{"judged": 39, "unknown": 1, "further_failures": 0, "failed": {{"lane.a": {{"lanes": 2,
                "reduced": {{"steps": {steps}, "faults": "kill", "scenario": "s"}}}}}}}},
                "leads": {{"E: t": {{"count": 3, "example": "e", "seed": {steps}, "faults": "kill"}}}}}}"#
        );
        serde_json::from_str::<Coverage>(&text).unwrap()
    };
    let mut total = Coverage::combine(&[9, 4, 7].map(stored)).unwrap();
    let expected = "3 rounds of faults checked, 0 without effect, 0 unknown; 117 request sequences checked \
         (6 failed), 3 unknown; 1 kind of unexpected log error";
    assert_eq!(total.to_string(), expected);
    assert_eq!((total.leads["E: t"].count, total.leads["E: t"].seed), (9, 9));
    assert_eq!(total.failed_lanes("lane.a").reduced.as_ref().unwrap().steps, 4);
}
