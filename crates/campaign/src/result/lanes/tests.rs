use checkers::Anomaly;
use checkers::GapOrigin::{Cluster, Host, Test, Unexplained};
use checkers::LaneGap;
use serde_json::{from_value, json};

use super::*;

type Broken = (&'static str, &'static str);

const LOSS: Broken = ("lost-record", "lost-write");
const ABORTED: Broken = ("uncommitted-record", "G1a");
const UNREADABLE: Broken = ("unreadable", "unavailable");

/// Builds a lane with these failures, and a gap that an unreadable partition explains.
fn lane(name: &str, broken: &[Broken], origin: Option<GapOrigin>) -> LaneReport {
    let failure = |&(rule, anomaly): &Broken| FailedLaneCheck {
        check: format!("lane.{rule}"),
        anomaly: anomaly.to_owned(),
        text: String::new(),
        ops: Vec::new(),
    };
    let is_explained = broken.contains(&UNREADABLE);
    LaneReport {
        name: name.to_owned(),
        valid: Validity::False,
        failures: broken.iter().map(failure).collect(),
        has_waivers: false,
        excused: std::collections::BTreeSet::new(),
        gap: origin.map(|origin| LaneGap { origin, reason: "unread".to_owned(), is_explained }),
    }
}

fn add_anomaly(verdict: &mut Verdict, checker: &str, name: &str, valid: Validity) {
    verdict
        .anomalies
        .insert(name.to_owned(), Anomaly { valid, class: Class::of(name), ..Anomaly::default() });
    let checker = verdict.checkers.entry(checker.to_owned()).or_default();
    checker.valid = checker.valid.merge(valid);
    checker.anomalies.push(name.to_owned());
}

fn add_gap(verdict: &mut Verdict, checker: &str, origin: GapOrigin) {
    let gap = json!({ "checker": checker, "class": "safety", "origin": origin });
    verdict.gaps.insert(from_value(gap).unwrap());
    verdict.checkers.entry(checker.to_owned()).or_default().reasons.push("stated".into());
}

/// Returns the verdict of `lanes` on a healthy cluster and host.
fn verdict_of(lanes: &[LaneReport]) -> Verdict {
    let mut verdict = Verdict::default();
    for lane in lanes {
        for failure in &lane.failures {
            add_anomaly(&mut verdict, LANES, &failure.anomaly, Validity::False);
        }
        if let Some(gap) = &lane.gap {
            add_gap(&mut verdict, LANES, gap.origin);
        }
    }
    verdict
}

fn judged(lanes: &[LaneReport], verdict: &Verdict) -> JudgedLanes {
    JudgedLanes::new(&Verdict { lanes: lanes.to_vec(), ..verdict.clone() })
        .without_shared_outage(verdict)
}

fn ids(failures: &[&FailedLaneCheck]) -> String {
    failures.iter().map(|it| it.check.as_str()).collect::<Vec<_>>().join(" ")
}

#[test]
fn every_failure_of_a_lane_is_listed_unless_it_follows_from_the_same_loss() {
    let mut lanes = [lane("a", &[ABORTED, LOSS, ABORTED], None), lane("b", &[LOSS], None)];
    lanes[0].failures[2].check = lanes[0].failures[1].check.clone();
    let lanes = judged(&lanes, &verdict_of(&lanes));
    assert_eq!(ids(&lanes.failures_of("a")), "lane.uncommitted-record lane.lost-record");
    assert_eq!(ids(&lanes.failures_of("b")), "lane.lost-record");
    assert_eq!(lanes.failures().len(), 2);
    assert_eq!(lanes.failures()[1].anomaly, "lost-write");
}

#[test]
fn allowed_anomaly_removes_only_its_own_failure() {
    let lanes = [lane("a", &[ABORTED, LOSS], None), lane("b", &[ABORTED], None)];
    let mut verdict = verdict_of(&lanes);
    add_anomaly(&mut verdict, LANES, "G1a", Validity::True);
    let lanes = judged(&lanes, &verdict);
    assert_eq!(ids(&lanes.failures()), "lane.lost-record");
    assert_eq!([lanes.all()[0].valid, lanes.all()[1].valid], [Validity::False, Validity::True]);
}

#[test]
fn outage_of_the_cluster_removes_only_missed_deadlines_and_a_wrong_response_none() {
    let lanes = [lane("a", &[UNREADABLE, LOSS], None), lane("b", &[UNREADABLE], None)];
    for (anomaly, expected, valid) in [
        ("node-crash", "lane.lost-record", Validity::Unknown),
        ("wrong-answer", "lane.unreadable lane.lost-record", Validity::False),
    ] {
        let mut verdict = verdict_of(&lanes);
        add_anomaly(&mut verdict, "other", anomaly, Validity::False);
        let lanes = judged(&lanes, &verdict);
        assert_eq!((ids(&lanes.failures()).as_str(), lanes.all()[1].valid), (expected, valid));
    }
}

#[test]
fn host_accounts_for_unread_records_only_if_it_was_overloaded() {
    let lanes = [lane("a", &[UNREADABLE], Some(Cluster)), lane("b", &[UNREADABLE], None)];
    let mut verdict = verdict_of(&lanes);
    add_gap(&mut verdict, "recovery", Host);
    let busy = judged(&lanes, &verdict);
    assert_eq!([busy.failures_of("a").len(), busy.failures_of("b").len()], [1, 0]);
    verdict.gaps.retain(|it| it.checker != LANES);
    add_gap(&mut verdict, LANES, Host);
    let overloaded = judged(&lanes, &verdict);
    assert!(overloaded.failures().is_empty() && !overloaded.has_open_gap(&verdict));
}

#[test]
fn gap_is_open_unless_the_host_the_test_or_its_own_lane_explains_it() {
    for (broken, origin, expected) in [
        (&[][..], Cluster, true),
        (&[], Unexplained, true),
        (&[LOSS], Cluster, true),
        (&[UNREADABLE], Cluster, false),
        (&[], Host, false),
        (&[], Test, false),
    ] {
        let lanes = [lane("a", &[UNREADABLE], Some(Cluster)), lane("b", broken, Some(origin))];
        let mut verdict = verdict_of(&lanes);
        let lanes = judged(&lanes, &verdict);
        assert_eq!(lanes.has_open_gap(&verdict), expected, "{broken:?}, {origin:?}");
        lanes.narrow_gaps(&mut verdict);
        assert_eq!(verdict.gaps.iter().any(|it| is_open(it.origin)), expected);
        assert_eq!(verdict.checkers[LANES].reasons == ["lane b: unread".into()], expected);
    }
}

#[test]
fn allowed_outage_does_not_explain_unread_records() {
    let lanes = [lane("a", &[UNREADABLE], Some(Cluster))];
    let mut verdict = verdict_of(&lanes);
    add_anomaly(&mut verdict, LANES, "unavailable", Validity::True);
    assert!(judged(&lanes, &verdict).has_open_gap(&verdict));
}
