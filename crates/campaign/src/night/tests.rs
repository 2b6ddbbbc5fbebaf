use checkers::{Class, GapOrigin, Validity};

use super::case::TestCaseInfo;
use super::*;
use crate::known::tests::{ENTRY, known, triaged};
use crate::reporting::Extent;
use crate::result::fixtures::{caused_by, record, rerun, undecided};
use crate::result::{Outcome, Rounds};
use crate::rounds::Coverage;
use crate::runner::Shard;

fn text(summary: &Summary<'_>) -> String {
    summary.report().text(&summary.frame.dir, Extent::WithDetails)
}

fn markdown(summary: &Summary<'_>) -> String {
    summary.report().markdown(&summary.frame.dir)
}

fn junit(summary: &Summary<'_>) -> String {
    super::junit(summary, &summary.report()).unwrap()
}

fn cases(text: &str) -> Vec<TestCaseInfo> {
    suite::cases(text, &[]).unwrap().into_iter().map(|case| case.info).collect()
}

fn entry(case: &str, outcome: Outcome, detail: &str) -> Entry {
    Entry { detail: detail.to_owned(), ..Entry::example(case, outcome) }
}

fn frame() -> Frame {
    Frame {
        dir: "results/nightly/n".into(),
        begun_at: "2026-12-20T22:00:00.000Z".to_owned(),
        host: "ci".to_owned(),
        seed: 7,
        budget_ms: 600_000,
        spent_ms: 600_000,
        known: known(ENTRY),
        ..Frame::default()
    }
}

/// The common `JUnit` schema: each element's attributes and its allowed children, in order.
const SCHEMA: &[(&str, &[&str], &[&str])] = &[
    ("testsuites", &["name", "tests", "skipped", "failures", "errors"], &["testsuite"]),
    (
        "testsuite",
        &["name", "tests", "skipped", "errors", "failures", "timestamp", "time", "hostname"],
        &["properties", "testcase", "system-out"],
    ),
    ("properties", &[], &["property"]),
    ("property", &["name", "value"], &[]),
    ("testcase", &["name", "classname", "time"], &["skipped", "error", "failure"]),
    ("failure", &["message", "type"], &[]),
    ("error", &["message", "type"], &[]),
    ("skipped", &["message"], &[]),
    ("system-out", &[], &[]),
];

#[test]
fn junit_report_conforms_to_the_schema() {
    let text = "systems = [\"highwater\"]\n[faults]\na = \"\"\nb = \"\"\nc = \"\"\nd = \"\"";
    let cases = cases(text);
    let tonight = [
        entry(
            "highwater a",
            Outcome::Failed,
            "value \"1\" <lost> & gone\u{1}\u{ffff}\nsecond line",
        ),
        entry("highwater a", Outcome::Passed, ""),
        entry("highwater b", Outcome::Passed, ""),
        entry("highwater c", Outcome::Unknown, "too little"),
        entry("highwater d", Outcome::Unavailable, "no java"),
    ];
    let summary = summary(&cases, &tonight, &[], frame());
    let xml = junit(&summary);
    let document = roxmltree::Document::parse(&xml).unwrap_or_else(|e| panic!("{e}: {xml}"));
    for element in document.descendants().filter(roxmltree::Node::is_element) {
        let name = element.tag_name().name();
        let (_, attributes, children) = SCHEMA.iter().find(|(known, ..)| *known == name).unwrap();
        let detail: Vec<&str> = element.attributes().map(|one| one.name()).collect();
        assert_eq!(detail, *attributes, "{name}");
        let inside = element.children().filter(roxmltree::Node::is_element);
        let places: Vec<usize> = inside
            .map(|child| {
                children.iter().position(|known| *known == child.tag_name().name()).unwrap()
            })
            .collect();
        assert!(places.is_sorted(), "{name}");
    }
    let suite = document.root_element().first_element_child().unwrap();
    let counts = ["tests", "failures", "errors", "skipped"].map(|one| suite.attribute(one));
    assert_eq!(counts, [Some("5"), Some("1"), Some("2"), Some("1")]);
    assert_eq!(suite.attribute("timestamp"), Some("2026-12-20T22:00:00.000+00:00"));
    let failure = document.descendants().find(|node| node.has_tag_name("failure")).unwrap();
    assert!(failure.text().unwrap().contains("value \"1\" <lost> & gone\u{fffd}\nsecond line"));
}

#[test]
fn unconfirmed_finding_makes_the_night_unknown_despite_passed_runs() {
    let cases = cases("systems = [\"highwater\", \"kafka\"]");
    let tonight = [
        Entry::of_record("highwater", record(&[])),
        Entry::of_record("kafka", record(&[])),
        Entry::of_record("kafka", rerun(&["stuck-hw"], &[])),
    ];
    let summary = summary(&cases, &tonight, &[], frame());
    assert_eq!(summary.outcome, Outcome::Unknown);
    for page in [text(&summary), markdown(&summary)] {
        assert!(page.contains("safety: valid, liveness: unknown"), "{page}");
        assert!(page.contains("stuck-hw") && page.contains("nightly/n/runs/x"), "{page}");
    }
    let json = serde_json::to_value(&summary).unwrap();
    assert_eq!(json["cells"][0]["classes"]["liveness"], true);
    assert_eq!(json["cells"][1]["classes"]["liveness"], "unknown");
}

#[test]
fn skipped_check_is_listed_once_with_its_test_cases() {
    let cases = cases("systems = ['highwater']\nfaults = { a = '', b = '', c = '' }");
    let mut tonight =
        ["a", "b", "c"].map(|it| entry(&format!("highwater {it}"), Outcome::Passed, ""));
    for entry in &mut tonight[..2] {
        entry.assessment.skipped.insert("decisions.complete".to_owned(), "no probes".to_owned());
    }
    let summary = summary(&cases, &tonight, &[], frame());
    for page in [text(&summary), markdown(&summary)] {
        let (_, listed) = page.split_once("decisions.complete: no probes").expect(&page);
        assert!(listed.contains("highwater a, highwater b\n"), "{page}");
        assert!(!listed.contains("decisions.complete"), "{page}");
    }
}

/// Returns `classname/name:element` for each test case.
fn junit_cases(xml: &str) -> Vec<String> {
    let document = roxmltree::Document::parse(xml).unwrap();
    let cases = document.descendants().filter(|node| node.has_tag_name("testcase"));
    let describe = |case: roxmltree::Node<'_, '_>| {
        let [class, name] = ["classname", "name"].map(|key| case.attribute(key).unwrap());
        let result = case.first_element_child().map_or("ok", |child| child.tag_name().name());
        format!("{class}/{name}:{result}")
    };
    cases.map(describe).collect()
}

#[test]
fn junit_counts_a_defect_once_however_many_cases_and_anomalies_it_has() {
    let cases = cases("systems = ['kafka:4.1.1']\nfaults = { a = '', b = '', c = '' }");
    let loss = || caused_by("a.b", &["hw-violation", "lost-write"]);
    let tonight = [
        Entry::of_record("kafka:4.1.1 a", loss()),
        Entry::of_record("kafka:4.1.1 b", loss()),
        Entry::of_record("kafka:4.1.1 b", rerun(&["stuck-hw"], &[])),
        Entry::of_record("kafka:4.1.1 c", record(&[])),
    ];
    let xml = junit(&summary(&cases, &tonight, &[], frame()));
    let expected = [
        "finding a.b:failure",
        "finding stuck-hw:error",
        "kafka:4.1.1 a:skipped",
        "kafka:4.1.1 b:skipped",
        "kafka:4.1.1 c:ok",
    ];
    assert_eq!(junit_cases(&xml), expected.map(|case| format!("kafka:4_1_1/{case}")));
    assert!(xml.contains(r#"tests="5" skipped="2" failures="1" errors="1""#), "{xml}");
    assert!(xml.contains(r#"type="lost-write">"#), "{xml}");
}

#[test]
fn run_without_a_verdict_is_a_junit_error_only_if_its_case_has_no_other() {
    let cases = cases("systems = [\"kafka\"]");
    let tonight =
        [entry("kafka", Outcome::Unknown, "timed out"), Entry::of_record("kafka", record(&[]))];
    for (runs, element) in [(&tonight[..1], "error"), (&tonight[..], "ok")] {
        let summary = summary(&cases, runs, &[], frame());
        assert_eq!(junit_cases(&junit(&summary)), [format!("kafka/kafka:{element}")]);
        assert!(text(&summary).contains("kafka, seed 7\n    timed out"), "{}", text(&summary));
    }
}

#[test]
fn page_has_the_parts_of_the_text_in_their_order_and_escapes_them() {
    let (cases, dir) = (cases("systems = ['highwater', 'kafka']"), tempfile::tempdir().unwrap());
    let tonight = [entry("highwater", Outcome::Failed, "<b>lost</b>")];
    summary(&cases, &tonight, &[], frame()).report().write(dir.path(), &[]).unwrap();
    for name in ["report.html", "summary.md"] {
        let page = std::fs::read_to_string(dir.path().join(name)).unwrap();
        let parts = ["1 new finding", "writes", "Findings", "&lt;b", "Not tested", "did not fit"];
        assert!(parts.map(|part| page.find(part).unwrap()).is_sorted(), "{page}");
        assert!(!page.contains("<b>"), "{page}");
    }
    assert!(stored_report(dir.path()).unwrap().unwrap().headline().starts_with("FAILED"));
}

#[test]
fn markdown_lists_findings_first_and_escapes_messages() {
    let cases = cases("systems = [\"highwater\"]");
    let tonight = [entry("highwater", Outcome::Failed, "<b>|x|</b>")];
    let summary = summary(&cases, &tonight, &[], frame());
    let page = markdown(&summary);
    let (new, all) = (page.find("## Findings"), page.find("## Test cases"));
    assert!(new.is_some() && new < all, "{page}");
    assert!(page.contains("&lt;b>|x|&lt;/b>") && !page.contains("<b>"), "{page}");
    assert!(text(&summary).starts_with("FAILED: 1 new finding; 1 run in 10 min"));
    assert_eq!(summary.outcome, Outcome::Failed);
}

#[test]
fn case_without_a_verdict_makes_the_night_unknown_unless_it_is_optional() {
    for (tables, expected, element) in [
        ("", Outcome::Unknown, "error"),
        ("[[optional]]\nneeds='java'", Outcome::Passed, "skipped"),
    ] {
        let cases = cases(&format!("systems=['highwater','kafka']\n{tables}"));
        for outcome in [None, Some(Outcome::Unknown), Some(Outcome::Unavailable)] {
            let mut tonight = vec![entry("highwater", Outcome::Passed, "")];
            tonight.extend(outcome.map(|outcome| entry("kafka", outcome, "")));
            let nights = [vec![], vec![entry("kafka", Outcome::Failed, "")]];
            let summary = summary(&cases, &tonight, &nights, frame());
            assert_eq!(summary.outcome, expected, "{outcome:?}");
            assert_eq!(junit_cases(&junit(&summary))[1..], [format!("kafka/kafka:{element}")]);
            for page in [text(&summary), markdown(&summary)] {
                assert!(page.contains("failed 2 nights ago"), "{page}");
                let is_incomplete =
                    page.contains("INCOMPLETE: no verdict for 1 required test case");
                assert_eq!(is_incomplete, expected == Outcome::Unknown, "{page}");
            }
        }
    }
}

#[test]
fn rounds_case_passes_only_if_an_experiment_was_judged() {
    let cases = cases("systems = [\"highwater\"]\nexperiments = true");
    let series = |(unreached, judged): (u64, u64), findings: &[&str]| {
        let mut counts = serde_json::json!(Coverage::default());
        (counts["unreached"], counts["judged"]) = (unreached.into(), judged.into());
        let coverage: Coverage = serde_json::from_value(counts).unwrap();
        let mut run = record(findings);
        // The process of a session stores a verdict only if it ends at an anomaly.
        run.evidence.run.classes.clear();
        run.evidence.rounds =
            Some(Rounds { is_judged: coverage.has_verdicts(), ..Rounds::default() });
        run.decide(&|_| false);
        let detail = run.assessment.reason();
        Entry {
            experiments: Some(coverage),
            detail,
            ..Entry::of_record("highwater experiments", run)
        }
    };
    for (last, expected) in [
        (series((0, 0), &[]), Outcome::Unknown),
        (series((3, 0), &[]), Outcome::Unknown),
        (series((2, 1), &[]), Outcome::Passed),
        (series((0, 0), &["lost-write"]), Outcome::Failed),
    ] {
        let tonight = [Entry::of_record("highwater", record(&[])), series((0, 0), &[]), last];
        let summary = summary(&cases, &tonight, &[], frame());
        assert_eq!(summary.outcome, expected);
        let brief = summary.report().text(&summary.frame.dir, Extent::Brief);
        let is_explained = brief.contains("no round of the search reached a verdict");
        assert_eq!(is_explained, expected == Outcome::Unknown);
        assert_eq!(summary.cases[1].classes.is_empty(), expected == Outcome::Unknown);
    }
}

#[test]
fn night_of_optional_cases_needs_one_verdict_and_fails_on_a_finding() {
    let cases = cases("systems=['kafka']\n[[optional]]");
    let empty = summary(&cases, &[], &[], frame());
    assert_eq!(empty.outcome, Outcome::Unknown);
    assert!(junit(&empty).contains(r#"errors="1""#));
    let tonight = [entry("kafka", Outcome::Failed, "")];
    assert_eq!(summary(&cases, &tonight, &[], frame()).outcome, Outcome::Failed);
}

#[test]
fn missing_shard_makes_the_night_unknown_although_every_case_passed() {
    let (cases, tonight) = (cases("systems=['kafka']"), [entry("kafka", Outcome::Passed, "")]);
    let shards = vec![shards::select(Shard::WHOLE, &[]).0];
    let summary = summary(&cases, &tonight, &[], Frame { shards, ..frame() });
    assert_eq!(summary.outcome, Outcome::Unknown);
    assert_eq!(junit_cases(&junit(&summary)), ["kafka/kafka:ok", "nightly/shard 1/1:error"]);
}

#[test]
fn known_finding_passes_and_a_new_cause_of_the_same_anomaly_is_listed_first() {
    let cases = cases("systems=['kafka']");
    let tonight = [("lost-write", "a.b"), ("stuck-hw", "e.f"), ("lost-write", "c.d")].map(
        |(anomaly, cause)| Entry::of_record("kafka", triaged(&[(anomaly, Some(cause))], ENTRY)),
    );
    let green = summary(&cases, &tonight[..1], &[], frame());
    assert_eq!(green.outcome, Outcome::Known);
    assert!(junit(&green).contains(r#"skipped="2" failures="0" errors="0""#));
    let red = summary(&cases, &tonight, &[], frame());
    assert_eq!(red.outcome, Outcome::Failed);
    for page in [text(&red), markdown(&red)] {
        let positions = ["signature = \"c.d\"", "e.f", "BUG-1"].map(|it| page.find(it).unwrap());
        assert!(positions.is_sorted(), "{page}");
    }
}

#[test]
fn interrupted_night_does_not_pass() {
    let cases = cases("systems = ['highwater']");
    let tonight = [Entry::example("highwater", Outcome::Passed)];
    for (interrupted, expected) in [(false, Outcome::Passed), (true, Outcome::Unknown)] {
        let frame = Frame { interrupted, ..Frame::default() };
        let summary = summary(&cases, &tonight, &[], frame);
        assert_eq!((summary.outcome, junit(&summary).contains("<error")), (expected, interrupted));
    }
}

#[test]
fn passed_run_outvotes_only_an_unknown_run_that_the_host_caused() {
    let cases = cases("systems = ['highwater']");
    for (origin, is_confirmed, expected) in [
        (GapOrigin::Host, false, (Outcome::Passed, Validity::True)),
        (GapOrigin::Unexplained, false, (Outcome::Unknown, Validity::Unknown)),
        (GapOrigin::Unexplained, true, (Outcome::Failed, Validity::Unknown)),
    ] {
        let mut run = undecided(origin);
        run.confirm(None, &|_| is_confirmed, &|_| false);
        let tonight = [record(&[]), run].map(|run| Entry::of_record("highwater", run));
        let summary = summary(&cases, &tonight, &[], frame());
        assert_eq!((summary.outcome, summary.classes[&Class::Safety]), expected);
    }
}

#[test]
fn risky_states_of_stored_entries_are_summed_per_system() {
    let cases = cases("systems = [\"highwater\", \"kafka\"]\n[faults]\na = \"\"");
    let stored = |case: &TestCaseInfo, runs: u64| {
        let mut entry = serde_json::json!(Entry::example(&case.name, Outcome::Passed));
        entry["situations"] = serde_json::json!({ "empty-epoch": runs, "below-min-isr": 1 });
        serde_json::from_value::<Entry>(entry).unwrap()
    };
    let older = Entry::example(&cases[0].name, Outcome::Passed);
    let tonight = [stored(&cases[0], 1), stored(&cases[0], 0), older, stored(&cases[1], 0)];
    let text = text(&summary(&cases, &tonight, &[], frame()));
    for expected in [
        "highwater: 2 of 2 reached\n    reached (runs): below-min-isr (2), empty-epoch (1)\n",
        "kafka: 1 of 2 reached\n    not reached: empty-epoch\n",
    ] {
        assert!(text.contains(expected), "{text}");
    }
}

/// Returns a stored steered run that reached those of the risky states `a` to `d` in `reached`.
fn steered(case: &str, outcome: Outcome, reached: &str) -> Entry {
    let mut entry = serde_json::json!(Entry { steered: true, ..Entry::example(case, outcome) });
    for name in ["a", "b", "c", "d"] {
        entry["situations"][name] = u64::from(reached.contains(name)).into();
    }
    serde_json::from_value(entry).unwrap()
}

#[test]
fn judged_steered_runs_of_each_system_must_together_reach_half_of_the_risky_states() {
    let cases = cases("systems = ['highwater', 'kafka']");
    let other = |outcome, reached| steered("kafka", outcome, reached);
    for (second, expected) in [
        (other(Outcome::Passed, "b"), Outcome::Passed),
        (other(Outcome::Known, "b"), Outcome::Known),
        (other(Outcome::Passed, "a"), Outcome::Unknown),
        (other(Outcome::Unknown, "b"), Outcome::Unknown),
        (Entry { steered: false, ..other(Outcome::Passed, "b") }, Outcome::Unknown),
        (other(Outcome::Failed, ""), Outcome::Failed),
    ] {
        let full = steered("highwater", Outcome::Passed, "abcd");
        let tonight = [full, other(Outcome::Passed, "a"), second];
        assert_eq!(summary(&cases, &tonight, &[], frame()).outcome, expected, "{:?}", tonight[2]);
    }
}

#[test]
fn night_with_too_few_risky_states_says_so_in_every_format() {
    let (cases, tonight) = (cases("systems=['kafka']"), [steered("kafka", Outcome::Passed, "a")]);
    let summary = summary(&cases, &tonight, &[], frame());
    for page in [text(&summary), markdown(&summary), junit(&summary)] {
        assert!(
            page.contains("runs of kafka that aim at risky states reached only 1 of 4"),
            "{page}"
        );
    }
    assert_eq!(junit_cases(&junit(&summary))[1..], ["nightly/risky states of kafka:error"]);
    assert_eq!(serde_json::json!(summary)["too_few_situations"][0]["missed"][0], "b");
}

#[test]
fn night_names_the_episodes_that_none_of_its_runs_completed() {
    let run = |completed: &str| {
        let mut entry = serde_json::json!(steered("kafka", Outcome::Passed, "abcd"));
        for name in ["first", "second", "third"] {
            entry["episodes"][name] = u64::from(completed.contains(name)).into();
        }
        serde_json::from_value::<Entry>(entry).unwrap()
    };
    let cases = cases("systems=['kafka']");
    let report = |other| text(&summary(&cases, &[run("first"), run(other)], &[], frame()));
    let partial = report("second");
    assert!(
        partial.contains("no run on kafka completed 1 of the 3 episodes\n    third"),
        "{partial}"
    );
    assert!(!report("second third").contains("episodes"));
}

#[test]
fn risky_states_are_not_required_of_a_shard_an_optional_case_or_an_unsteered_run() {
    let run = steered("kafka", Outcome::Passed, "");
    let without_probes = Entry { steered: true, ..Entry::example("kafka", Outcome::Passed) };
    for (tables, shard, run, expected) in [
        ("", "1/1", run.clone(), Outcome::Unknown),
        ("", "1/2", run.clone(), Outcome::Passed),
        ("[[optional]]", "1/1", run.clone(), Outcome::Passed),
        ("", "1/1", Entry { steered: false, ..run }, Outcome::Passed),
        ("", "1/1", without_probes, Outcome::Passed),
    ] {
        let (cases, tonight) = (cases(&format!("systems=['kafka']\n{tables}")), [run]);
        let frame = Frame { shard: shard.parse().ok(), ..frame() };
        assert_eq!(summary(&cases, &tonight, &[], frame).outcome, expected, "{tables} {shard}");
    }
}
