use checkers::{ApplicationLedger, Class, FailoverLedger, FaultWindow, SHORTAGE};
use rig::plan::Plan;
use serde_json::json;

use super::*;
use crate::fixture::Fixture;

const LINKS: &str = "n1->clients, clients->n1, n1->n2, n2->n1, n1->n3, n3->n1";

/// Returns a valid verdict with ten faults of each of the first `kinds` kinds, and 200 stalled
/// partitions.
fn verdict(kinds: usize) -> Verdict {
    let mut verdict = diagnosis::judge(
        &Fixture::default().send(0, 10).read(&[10]).history(),
        &checkers::Options::default(),
    );
    verdict.valid = Validity::True;
    let faults = FaultKind::all().take(kinds).flat_map(|kind| [kind; 10]);
    let window = |kind: FaultKind| FaultWindow {
        fault: kind.spec().name.to_owned(),
        target: Some(LINKS.to_owned()),
        ..FaultWindow::default()
    };
    verdict.stats.fault_windows = faults.map(window).collect();
    let mut stall = verdict.stats.availability.unwrap();
    stall.longest_gap_ns = 2_000_000_000;
    verdict.stats.partition_availability = (0..200).map(|n| (format!("t-{n}"), stall)).collect();
    verdict
}

fn report(verdict: &Verdict, all: bool) -> String {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("report.html"), "").unwrap();
    let mut plan = Plan::default();
    plan.drawn = vec!["--linger=1ms".to_owned(); 40];
    let app = json!({
        "file": "app.toml", "instances": 2, "services": [], "topics": [], "patience_ms": 1,
        "inputs": {}, "outputs": {}, "other_topics": {}, "has_reference": false,
    });
    plan.cluster.app = serde_json::from_value(app).unwrap();
    plan.nemesis.left_out.insert("power-off".parse().unwrap(), "needs root".to_owned());
    let test = TestFile::begin(plan, BTreeMap::new());
    run_report(&RunDir::open(dir.path().to_owned()), &test, verdict, &Notices::default(), all)
}

#[test]
fn header_tells_a_fork_from_the_release() {
    let header = |kafka_home: Option<&str>| {
        let mut plan = Plan::default();
        let directory = rig::plan::nodes::system::BuildSource::Directory;
        plan.cluster.build = kafka_home.map_or_default(|it| directory(it.into()));
        run_header(&TestFile::begin(plan, BTreeMap::new()), &verdict(0), false, false)
    };
    assert!(header(Some("/src/fork")).contains(" from /src/fork on namespaces, "));
    assert!(!header(None).contains(" from "));
}

#[test]
fn valid_report_fits_the_limit_and_names_every_kind_of_fault() {
    for kinds in 0..=FaultKind::all().count() {
        let text = report(&verdict(kinds), false);
        assert!(text.lines().count() <= MAX_VALID_LINES, "{text}");
        assert!(text.contains("200 of 200 stalled") && text.contains(" --all\n"), "{text}");
        for kind in FaultKind::all().take(kinds) {
            assert!(text.contains(&format!(" {kind} ")), "{kind}: {text}");
        }
    }
}

#[test]
fn valid_report_fits_the_limit_with_an_application_and_many_warnings_and_permissions() {
    let mut verdict = verdict(usize::MAX);
    let failover = Some(FailoverLedger { group_partitions: 1, ..FailoverLedger::default() });
    let application =
        ApplicationLedger { stored_twice: 1, failover, ..ApplicationLedger::default() };
    verdict.ledger.as_mut().unwrap().application = Some(application);
    verdict.stats.warnings = vec!["a long warning ".repeat(100).into(); 40];
    let permission = |n| {
        json!({
            "permits": "exit", "cause": format!("cause {n}"), "evidence": 1, "scope": "n1",
            "from_ns": 0, "until_ns": 1, "waived": { "node-crash": 1 },
        })
    };
    verdict.permissions = serde_json::from_value((0..40).map(permission).collect()).unwrap();
    let allowed = Anomaly { count: 1, valid: Validity::True, ..Anomaly::default() };
    verdict.anomalies =
        checkers::ANOMALIES.iter().map(|name| ((*name).to_owned(), allowed.clone())).collect();
    for text in [
        report(&verdict, false),
        verdict_report(&verdict, &[], &Notices::default(), Shown::FirstOf("--all")),
    ] {
        assert!(text.lines().count() <= MAX_VALID_LINES, "{text}");
        assert!(text.contains("  application ") && text.contains("  failover "), "{text}");
        assert!(text.contains("40 not shown") && text.contains("; 39 more"), "{text}");
    }
}

#[test]
fn faults_on_an_application_are_listed_apart_from_those_on_brokers() {
    let mut verdict = verdict(1);
    verdict.stats.fault_windows[0].target = Some("app1".to_owned());
    let text = report(&verdict, false);
    let times = |kind: &str| {
        let row = text.lines().find_map(|line| line.strip_prefix(kind));
        row.and_then(|row| row.split_whitespace().last())
    };
    assert_eq!((times("  kill  "), times("  kill app")), (Some("9"), Some("1")), "{text}");
}

#[test]
fn full_report_has_every_fault_with_all_its_links_and_every_stalled_partition() {
    let text = report(&verdict(4), true);
    assert_eq!(text.matches(LINKS).count(), 40, "{text}");
    assert_eq!(text.matches("\n    t-").count(), 200, "{text}");
    assert_eq!(text.matches("--linger=1ms").count(), 40, "{text}");
}

#[test]
fn combinations_replace_risky_states_that_were_all_reached_and_full_report_has_their_table() {
    let mut verdict = verdict(1);
    let cells = json!({
        "behind/leader-crash": { "reached": true }, "behind/leader-fenced": { "reached": false },
    });
    verdict.combinations = serde_json::from_value(cells).unwrap();
    for reached in [true, false] {
        verdict.situations =
            serde_json::from_value(json!({ "a": { "reached": reached } })).unwrap();
        let text = report(&verdict, false);
        assert!(text.contains("  combinations 1 of 2 covered"), "{text}");
        assert_eq!(text.contains("risky states"), !reached, "{text}");
    }
    let text = report(&verdict, true);
    assert!(text.contains("\n    behind               yes                          -\n"), "{text}");
}

#[test]
fn summary_names_the_fewer_risky_states_and_full_report_names_all() {
    let mut verdict = verdict(1);
    for (reached, all, expected) in [
        (true, false, "  risky states 2 of 3 reached; not reached: c\n"),
        (false, false, "  risky states 1 of 3 reached: a\n"),
        (false, true, "  risky states 1 of 3 reached: a\n  not reached  b, c\n"),
    ] {
        let stored = json!({ "a": { "reached": true }, "b": { "reached": reached }, "c": { "reached": false } });
        verdict.situations = serde_json::from_value(stored).unwrap();
        let text = report(&verdict, all);
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn only_the_full_report_has_the_pairs() {
    let mut verdict = verdict(1);
    let stored = json!({ "a": { "reached": true, "operations": ["read"] } });
    verdict.situations = serde_json::from_value(stored).unwrap();
    for all in [false, true] {
        let text = report(&verdict, all);
        assert_eq!(text.contains("  traffic      1 of 22 pairs"), all, "{text}");
        assert_eq!(text.contains("a lacks acks-1-write, plain-write,"), all, "{text}");
    }
}

#[test]
fn shortest_report_names_excused_records_apart_from_verified_ones() {
    for excused in [0, 3] {
        let mut verdict = verdict(usize::MAX);
        verdict.ledger.as_mut().unwrap().excused = excused;
        verdict.durability.as_mut().unwrap().excused = excused;
        let text = report(&verdict, false);
        for part in ["accounted for, 3 permitted", "0 unverified, 3 permitted"] {
            assert_eq!(text.contains(part), excused > 0, "{text}");
        }
        assert_eq!(text.contains("to be lost"), excused > 0, "{text}");
    }
}

#[test]
fn invalid_report_fits_the_limit_and_names_every_anomaly() {
    let mut verdict = verdict(usize::MAX);
    verdict.valid = Validity::False;
    verdict.stats.warnings = vec!["a long warning ".repeat(100).into(); 3];
    let names = &checkers::ANOMALIES[..12];
    for name in names {
        let examples = vec![Example { text: format!("example of {name}"), ..Example::default() }];
        let anomaly =
            Anomaly { count: 7, class: Class::of(name), valid: Validity::False, examples };
        verdict.anomalies.insert((*name).to_owned(), anomaly);
    }
    let text = report(&verdict, false);
    assert!(text.lines().count() <= MAX_INVALID_LINES, "{text}");
    assert!(names.iter().all(|name| text.contains(&format!("{name} x 7"))), "{text}");
    // One of the cause, and one of another anomaly.
    assert_eq!(text.matches("example of").count(), 2, "{text}");
    assert_eq!(text.matches("example of contradictory-reassignment").count(), 1, "{text}");
    assert!(text.find("example of G0") < text.find("example of contradictory"), "{text}");
    assert!(text.contains("3 not shown") && text.contains(" --all\n"), "{text}");
    let full = report(&verdict, true);
    assert!(names.iter().all(|name| full.contains(&format!("example of {name}"))), "{full}");
}

#[test]
fn shortage_precedes_the_warnings_of_an_unknown_verdict() {
    let mut verdict = verdict(0);
    verdict.valid = Validity::Unknown;
    verdict.stats.warnings = vec!["sends timed out".into()];
    let shortage = verdict.checkers.entry(SHORTAGE.to_owned()).or_default();
    shortage.valid = Validity::Unknown;
    shortage.reasons = vec!["n1 ran out of open files".into()];
    let text = report(&verdict, false);
    let expected = "\n  shortage: n1 ran out of open files\n  warning: sends timed out\n";
    assert!(text.contains(expected), "{text}");
}

#[test]
fn known_issue_follows_the_headline_of_each_report() {
    let verdict = Verdict { valid: Validity::False, ..verdict(0) };
    let known = Notices {
        known_issues: vec!["a.b also occurs on stock Kafka.".to_owned()],
        not_known: Some("c.d does not.".to_owned()),
        next: Some("highwater bisect run".to_owned()),
    };
    let full = verdict_report(&verdict, &[], &known, Shown::All);
    for text in [full, invalid_summary(&verdict, &[], &known)] {
        assert_eq!(
            text.lines().skip(2).take(3).collect::<Vec<_>>(),
            [
                "  known issue: a.b also occurs on stock Kafka.",
                "  not known: c.d does not.",
                "  next: highwater bisect run"
            ]
        );
    }
}
