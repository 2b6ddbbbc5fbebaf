//! Plays sequences of nights through the register.

mod baseline;
mod seeded;

use std::fs;
use std::sync::LazyLock;

use checkers::GapOrigin;
use serde_json::json;

use super::triage::Triage;
use super::*;
use crate::findings::Register;
use crate::known::load;
use crate::known::tests::{ENTRY, known, triaged};
use crate::reporting::{Extent, Report, Standing, Status};
use crate::result::fixtures::{
    caused_by, execution, record, record_of, rerun, signed, violations, with_gap,
};
use crate::result::{Execution, Finding, Outcome, RunRecord};

const SUITE: &str = "systems='kafka'\nscenarios='calm'\nfaults={a='',b=''}\n[[optional]]";
const SCENARIO: &str = "kafka scenario calm";
/// A cause that names a mechanism, which `a.b` does not.
const MECHANISM: &str = "elr.interrupted-start";
const ISR: &str = "isr.member-lacked-records";
const UNCLEAN: &str = "unclean-election";
const ANY_LEADER: &str = "leader.lacked-records";

struct Nights {
    results: tempfile::TempDir,
    manifest: Manifest,
    /// Newest first.
    earlier: Vec<Vec<Entry>>,
    /// The number of findings that each night posted.
    posted: Vec<usize>,
}

impl Nights {
    fn new(issues: &str) -> Self {
        // Expanding a suite reads the whole library of scenarios.
        static CASES: LazyLock<Vec<case::TestCaseInfo>> = LazyLock::new(|| {
            suite::cases(SUITE, &[]).unwrap().into_iter().map(|case| case.info).collect()
        });
        let cases = CASES.clone();
        let known_issues = serde_json::from_value(json!(known(issues))["issues"].clone()).unwrap();
        let manifest = Manifest { known_issues, cases, ..Manifest::default() };
        Self { results: tempfile::tempdir().unwrap(), manifest, earlier: vec![], posted: vec![] }
    }

    fn start(&mut self, build: &str) {
        let cases = self.manifest.cases.iter().map(|case| &case.name).collect::<Vec<_>>();
        let software = json!({ "--system kafka": { "version": build, "cells": cases } });
        self.manifest.software = serde_json::from_value(software).unwrap();
        self.manifest.begun_at = format!("2026-06-{:02}T00:00:00Z", self.earlier.len() + 1);
    }

    fn run(&mut self, build: &str, runs: Vec<Entry>) -> Report {
        self.start(build);
        self.conclude(runs)
    }

    fn conclude(&mut self, mut runs: Vec<Entry>) -> Report {
        let results = self.results.path();
        let dir = results.join("nightly").join(&self.manifest.begun_at);
        fs::create_dir_all(dir.join("runs/x")).unwrap();
        for run in &mut runs {
            (run.build, run.configs) = (self.manifest.build_of(&run.case), self.manifest.configs());
        }
        let frame = Frame::of(&dir, &self.manifest, 1_000);
        let frame = conclude(results, &self.manifest, &mut runs, &self.earlier, frame).unwrap();
        let summary = summary(&self.manifest.cases, &runs, &self.earlier, frame);
        let report = summary.report();
        let ids = summary.unannounced(&report).ids();
        self.change(|register| register.announce(&ids));
        self.posted.push(ids.len());
        self.earlier.insert(0, runs);
        report
    }

    fn change(&self, change: impl FnOnce(&mut Register)) {
        let apply = |register: &mut Register| {
            change(register);
            Ok(())
        };
        Register::update(self.results.path(), apply).unwrap();
    }

    fn accept(&self, name: &str, until: &str) {
        self.change(|register| assert!(register.accept(name, None, until).is_ok()));
    }

    /// Moves the acceptance of `id` to a known-issues file, which the next nights load.
    fn file(&mut self, id: &str) {
        let path = self.results.path().join("known.toml");
        fs::write(&path, "").unwrap();
        self.change(|register| register.file(id, &path).unwrap());
        self.manifest.known_issues = load(&[path.display().to_string()], &[]).unwrap();
    }

    fn needs_repetition(&self, tonight: &[Entry]) -> bool {
        let register = Register::read(self.results.path()).unwrap();
        let triage = Triage::new(&self.manifest, tonight, &self.earlier);
        triage.needs_repetition(&register, tonight.last().unwrap(), tonight)
    }
}

fn entry(case: &str, record: RunRecord) -> Entry {
    Entry { is_scenario: case == SCENARIO, ..Entry::of_record(case, record) }
}

fn passed(count: usize) -> Vec<Entry> {
    vec![entry(SCENARIO, record(&[])); count]
}

fn loss(test_case: &str, cause: &str) -> Entry {
    entry(test_case, caused_by(cause, &["hw-violation", "lost-write"]))
}

fn result(report: &Report) -> (Status, Vec<Standing>) {
    (report.status, report.findings.iter().map(|finding| finding.standing).collect())
}

#[test]
fn finding_is_new_ongoing_fixed_and_back_and_each_change_is_posted_once() {
    use Standing::{Back, Fixed, New, NotSeen, Ongoing};
    let mut nights = Nights::new("");
    for (build, runs, status, standings) in [
        ("1", passed(1), Status::Passed, vec![]),
        ("2", vec![loss(SCENARIO, "a.b")], Status::Failed, vec![New]),
        ("2", vec![loss(SCENARIO, "a.b")], Status::Failed, vec![Ongoing]),
        ("3", vec![entry("kafka a", record(&[])); 9], Status::Passed, vec![NotSeen]),
        ("3", passed(2), Status::Passed, vec![NotSeen]),
        ("3", passed(1), Status::Passed, vec![Fixed]),
        ("3", passed(1), Status::Passed, vec![]),
        ("4", vec![loss("kafka b", "a.b")], Status::Failed, vec![Back]),
        ("4", vec![entry("kafka b", record(&[])); 99], Status::Passed, vec![NotSeen]),
    ] {
        let report = nights.run(build, runs);
        assert_eq!(result(&report), (status, standings), "night {}", nights.earlier.len());
    }
    assert_eq!(nights.posted, [0, 1, 0, 0, 0, 1, 0, 1, 0]);
}

#[test]
fn defect_in_several_cases_is_one_entry_and_the_report_names_the_changed_build() {
    let mut nights = Nights::new("");
    nights.run("1", passed(1));
    let mut runs = Vec::from(["kafka a", "kafka b", SCENARIO].map(|case| loss(case, "a.b")));
    for run in &mut runs {
        (run.assessment.records.acknowledged, run.assessment.records.lost) = (100, 7);
    }
    let text = nights.run("2", runs).text("results/nightly/n".as_ref(), Extent::Brief);
    assert!(text.starts_with("FAILED: 1 new finding; 3 runs in 1 s\n"), "{text}");
    for part in ["CHANGED, was 1", "300 acknowledged", "21 lost", "lost-write in 3 runs"] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn causes_in_the_cases_that_a_new_config_broke_are_one_finding() {
    let mut nights = Nights::new("");
    nights.run("1", vec![entry("kafka a", record(&[]))]);
    nights.manifest.system_config = vec!["unclean.leader.election.enable=true".to_owned()];
    assert_eq!(
        nights.run("1", vec![loss("kafka a", "a.b"), loss("kafka a", "c.d")]).findings.len(),
        1
    );
}

#[test]
fn causes_in_the_cases_that_one_build_broke_are_one_finding_until_it_is_accepted() {
    let good = |case| entry(case, record(&[]));
    let stopped = || Entry { took_ms: 0, ..entry("kafka a", caused_by("c.d", &["hw-violation"])) };
    let broken = || vec![loss(SCENARIO, "a.b"), stopped(), loss("kafka a", "c.d")];
    for (build, more, findings) in [("1", None, 2), ("2", Some(good("kafka a")), 2), ("2", None, 1)]
    {
        let mut nights = Nights::new("");
        nights.run("1", vec![good(SCENARIO), good("kafka a")]);
        let report = nights.run(build, broken().into_iter().chain(more).collect());
        assert_eq!(report.findings.len(), findings, "build {build}");
        assert!(report.findings.iter().all(|it| it.example.contains("lost-write")));
        if findings == 1 {
            let report = nights.run("2", vec![loss(SCENARIO, "e.f")]);
            assert_eq!(result(&report).1, [Standing::Ongoing]);
            assert_eq!(report.findings[0].merged, ["c.d", "e.f"]);
            nights.accept("a.b", "2026-12-31");
            let report = nights.run("2", vec![loss(SCENARIO, "g.h")]);
            assert_eq!(result(&report), (Status::Failed, vec![Standing::New]));
        }
    }
}

#[test]
#[allow(clippy::too_many_lines, reason = "one table")]
fn acceptance_covers_only_occurrences_like_the_accepted_one() {
    const TIERED: &str = "lane.deleted-early.tiered-again";
    let undiagnosed = |case, seed| Entry { seed, ..entry(case, record(&["lost-write"])) };
    let lane = |seed, check: &str| Entry {
        seed,
        ..entry("kafka a", caused_by(check, &[&format!("lost-write/{check}")]))
    };
    let elsewhere = |run| Entry { case: "kafka b".to_owned(), ..run };
    let hidden =
        entry("kafka a", caused_by("lane.hidden-record", &["torn-txn/lane.hidden-record"]));
    let outage = |faults: &[&str]| {
        let mut run = entry("kafka a", record(&["stuck-hw/recovery.after-heal"]));
        run.assessment.fault_kinds = faults.iter().map(ToString::to_string).collect();
        run
    };
    let after = |exception: &str| {
        let mut run = outage(&["kill"]);
        run.assessment.root_exception = Some(exception.to_owned());
        run
    };
    let beside_loss = |other: Finding| {
        entry("kafka a", record_of(execution(vec![signed("lost-write", Some("a.b")), other])))
    };
    let with_symptom = |anomaly| {
        beside_loss(Finding { symptom_of: Some("a.b".to_owned()), ..signed(anomaly, None) })
    };
    let reached = |anomaly| {
        let lead = || Some("a.b".to_owned());
        beside_loss(Finding { symptom_of: lead(), reached_by: lead(), ..signed(anomaly, None) })
    };
    let duplicate = |seed, name: &str| Entry { seed, ..entry("kafka a", record(&[name])) };
    let second_loss = beside_loss(signed("lost-write", None));
    for (case, (accepted, later, is_covered)) in vec![
        (loss("kafka a", MECHANISM), loss("kafka b", MECHANISM), true),
        (loss("kafka a", "a.b"), Entry { seed: 8, ..loss("kafka a", "a.b") }, true),
        (loss("kafka a", "a.b"), loss("kafka b", "a.b"), false),
        (loss("kafka a", "a.b"), loss("kafka a", "c.d"), false),
        (loss("kafka a", "a.b"), second_loss, false),
        (loss("kafka a", "a.unexplained"), loss("kafka b", "a.unexplained"), false),
        (undiagnosed("kafka a", 1), undiagnosed("kafka a", 1), true),
        (undiagnosed("kafka a", 1), undiagnosed("kafka a", 2), false),
        (undiagnosed("kafka a", 1), undiagnosed("kafka b", 1), false),
        (undiagnosed(SCENARIO, 1), undiagnosed(SCENARIO, 2), true),
        (undiagnosed(SCENARIO, 1), loss(SCENARIO, "a.b"), false),
        (lane(1, "lane.a.b"), lane(2, "lane.a.b"), true),
        (lane(1, "lane.a"), lane(2, "lane.a"), false),
        (lane(1, "lane.a.b"), elsewhere(lane(1, "lane.a.b")), false),
        (lane(1, TIERED), elsewhere(lane(1, TIERED)), true),
        (hidden.clone(), elsewhere(hidden), false),
        (with_symptom("duplicate"), elsewhere(with_symptom("duplicate")), false),
        (outage(&["kill"]), outage(&["kill", "pause"]), true),
        (outage(&["kill"]), outage(&["pause"]), false),
        (outage(&[]), outage(&["pause"]), false),
        (after("A:X.y"), after("A:X.y"), true),
        (after("A:X.y"), after("B:X.y"), false),
        (outage(&["kill"]), after("A:X.y"), false),
        (with_symptom("duplicate"), with_symptom("duplicate"), true),
        (with_symptom("duplicate"), with_symptom("poll-skip"), false),
        (with_symptom("duplicate"), duplicate(8, "duplicate"), false),
        (reached("duplicate"), reached("poll-skip"), true),
        (reached("duplicate"), with_symptom("duplicate"), false),
        (reached("duplicate"), duplicate(7, "duplicate"), false),
        (reached("isr-invalid"), duplicate(8, "isr-invalid"), false),
        (loss("kafka a", "a.b"), duplicate(8, "hw-violation"), false),
        (duplicate(8, "duplicate"), with_symptom("duplicate"), false),
        (loss("kafka a", ISR), loss("kafka a", "elr.member-lacked-records"), true),
        (loss("kafka a", ISR), loss("kafka b", "elr.member-lacked-records"), false),
        (loss("kafka a", ISR), loss("kafka a", "election.outside-isr"), false),
        (loss("kafka a", UNCLEAN), loss("kafka a", ANY_LEADER), true),
        (loss("kafka a", UNCLEAN), loss("kafka a", "replication.lost-records"), false),
        (loss("kafka a", "ack.not-committed"), loss("kafka a", "leader.hw-passed-member"), false),
        (loss("kafka a", "acks-1.paused-leader"), loss("kafka a", "acks-1.failover-race"), true),
        (loss("kafka a", "isr.delayed-expansion"), loss("kafka a", ISR), false),
        (duplicate(1, "isr-invalid"), entry("kafka a", caused_by(ISR, &["isr-invalid"])), false),
        (duplicate(1, "isr-invalid"), entry("kafka a", caused_by(ISR, &["lost-write"])), false),
        (duplicate(1, "duplicate"), duplicate(2, "duplicate/lane.duplicate-record.moved"), true),
        (duplicate(1, "duplicate"), elsewhere(duplicate(1, "duplicate")), false),
        (
            entry("kafka a", rerun(&["stuck-hw"], &[])),
            entry("kafka b", rerun(&["stuck-hw"], &[])),
            true,
        ),
        (
            Entry::example(SCENARIO, Outcome::Failed).with_derived_evidence(),
            Entry::example(SCENARIO, Outcome::Failed).with_derived_evidence(),
            true,
        ),
    ]
    .into_iter()
    .enumerate()
    {
        let derived = later.clone().with_derived_evidence();
        for (later, is_filed) in [(derived, false), (later.clone(), false), (later, true)] {
            let mut nights = Nights::new("");
            let first = nights.run("1", vec![accepted.clone()]);
            let id = first.findings[0].id.as_ref().unwrap();
            nights.accept(id, "2026-12-31");
            if is_filed {
                nights.file(id);
            }
            let expected = if is_covered { Status::Passed } else { Status::Failed };
            assert_eq!(nights.run("1", vec![later]).status, expected, "case {case}");
            assert_eq!(nights.posted[1], usize::from(!is_covered), "case {case}");
        }
    }
}

#[test]
fn general_cause_beside_a_specific_one_accepts_no_other_defect() {
    for (cause, expected) in [(ANY_LEADER, Status::Passed), (ISR, Status::Failed)] {
        let mut nights = Nights::new("");
        let first = nights.run("1", vec![loss("kafka a", ANY_LEADER), loss("kafka a", UNCLEAN)]);
        assert_eq!(first.findings.len(), 1);
        nights.accept(first.findings[0].id.as_ref().unwrap(), "2026-12-31");
        assert_eq!(nights.run("1", vec![loss("kafka a", cause)]).status, expected, "{cause}");
    }
}

#[test]
fn kind_of_loss_is_accepted_only_with_its_configs_unless_an_earlier_release_accepted_it() {
    for (is_earlier, expected) in [(false, Status::Failed), (true, Status::Passed)] {
        let mut nights = Nights::new("");
        nights.run("1", vec![loss("kafka a", "a.b")]);
        nights.accept("a.b", "2026-12-31");
        nights.change(|register| {
            let mut stored = json!(register);
            let accepted = &mut stored["findings"][0]["acceptance"]["fingerprints"][0];
            assert_eq!(
                *accepted,
                json!({"defect": "a.b", "signature": "a.b", "cell": "kafka a", "configs": ""})
            );
            if is_earlier {
                *accepted = json!({"defect": "a.b", "signature": "a.b"});
            }
            *register = serde_json::from_value(stored).unwrap();
        });
        nights.manifest.system_config = vec!["min.insync.replicas=3".to_owned()];
        assert_eq!(nights.run("1", vec![loss("kafka a", "a.b")]).status, expected);
    }
}

#[test]
fn accepted_loss_is_back_in_a_case_that_passed_on_the_previous_build() {
    let (lost, good) = (|case| loss(case, MECHANISM), |case| entry(case, record(&[])));
    for (case, is_covered_after_a_pass) in [("kafka b", true), (SCENARIO, false)] {
        let mut nights = Nights::new("");
        nights.run("1", vec![lost("kafka a"), good(case)]);
        nights.accept(MECHANISM, "2026-12-31");
        let report = nights.run("2", vec![lost("kafka a"), lost(case), good(case)]);
        assert_eq!(result(&report), (Status::Failed, vec![Standing::Back]), "{case}");
        assert_eq!(nights.run("2", vec![lost("kafka a")]).status, Status::Passed, "{case}");
        assert_eq!(nights.run("2", vec![lost(case)]).status, Status::Failed, "{case}");
        nights.accept(MECHANISM, "2026-12-31");
        assert_eq!(nights.run("2", vec![lost(case)]).status, Status::Passed, "{case}");
        nights.run("3", vec![lost("kafka a"), good(case)]);
        let status = nights.run("4", vec![lost(case)]).status;
        assert_eq!(status == Status::Passed, is_covered_after_a_pass, "{case}");
    }
}

#[test]
fn acceptance_ends_with_its_last_day_a_fix_or_a_withdrawal() {
    for (end, expected) in
        [("day", Standing::Back), ("fix", Standing::Back), ("user", Standing::Ongoing)]
    {
        let mut nights = Nights::new("");
        nights.run("1", vec![loss(SCENARIO, "a.b")]);
        nights.accept("a.b", if end == "day" { "2026-06-02" } else { "2026-12-31" });
        let report = nights.run("1", vec![loss(SCENARIO, "a.b")]);
        assert_eq!(result(&report), (Status::Passed, vec![Standing::Accepted]));
        match end {
            "fix" => drop(nights.run("2", passed(3))),
            "user" => nights.change(|register| assert!(register.reopen("a.b", false).is_ok())),
            _ => {}
        }
        let report = nights.run("2", vec![loss(SCENARIO, "a.b")]);
        assert_eq!(result(&report), (Status::Failed, vec![expected]), "{end}");
    }
}

#[test]
fn accepted_violation_does_not_excuse_a_missing_anomaly_or_missing_evidence() {
    let lost = || execution(vec![signed("lost-write", Some("a.b"))]);
    let missed = Execution { missed_expectation: true, ..lost() };
    let unread = with_gap(lost(), "ledger", GapOrigin::Host);
    for (run, expected) in [(missed, Status::Failed), (unread, Status::Incomplete)] {
        let run = entry(SCENARIO, record_of(run));
        for run in [run.clone().with_derived_evidence(), run] {
            let mut nights = Nights::new("");
            nights.run("1", vec![loss(SCENARIO, "a.b")]);
            nights.accept("a.b", "2026-12-31");
            assert_eq!(nights.run("1", vec![run]).status, expected);
        }
    }
}

#[test]
fn gap_beside_an_accepted_wrong_response_is_not_outvoted() {
    let wrong = || execution(violations(&["wrong-answer/a"]));
    let mut unread = record_of(with_gap(wrong(), "ledger", GapOrigin::Unexplained));
    unread.confirm(Some(unread.clone()), &|_| false, &|_| false);
    let (mut nights, complete) = (Nights::new(""), entry("kafka a", record_of(wrong())));
    nights.run("1", vec![complete.clone()]);
    nights.accept("wrong-answer (a)", "2026-12-31");
    let report = nights.run("2", vec![complete, entry("kafka a", unread)]);
    assert_eq!(
        (report.status, &*report.findings[0].name),
        (Status::Failed, "inconclusive (ledger)")
    );
    assert_eq!(nights.earlier[0][1].detail, "unread");
}

#[test]
fn night_that_is_recorded_again_is_not_posted_again_and_keeps_its_sighting() {
    let mut nights = Nights::new("");
    nights.run("1", vec![loss(SCENARIO, "a.b")]);
    assert_eq!(result(&nights.conclude(vec![loss(SCENARIO, "a.b")])).1, [Standing::New]);
    assert_eq!(result(&nights.conclude(passed(9))).1, [Standing::NotSeen]);
    assert_eq!(nights.posted, [1, 0, 0]);
}

#[test]
fn merged_findings_are_one_entry_and_are_exported_as_known_issues() {
    let (mut nights, both) =
        (Nights::new(""), || vec![loss("kafka a", "a.b"), loss("kafka b", "c.d")]);
    assert_eq!(nights.run("1", both()).findings.len(), 2);
    nights.change(|register| assert!(register.merge("a.b", "c.d").is_ok()));
    assert_eq!(result(&nights.run("1", both())), (Status::Failed, vec![Standing::Ongoing]));
    nights.accept("a.b", "2026-12-31");
    let file = Register::read(nights.results.path()).unwrap().export().unwrap();
    for (cause, expected) in
        [("a.b", Outcome::Known), ("c.d", Outcome::Known), ("e.f", Outcome::Failed)]
    {
        assert_eq!(triaged(&[("lost-write", Some(cause))], &file).outcome, expected, "{file}");
    }
}

#[test]
fn split_defect_is_new_although_its_finding_was_accepted() {
    let (mut nights, both) =
        (Nights::new(""), || vec![loss("kafka a", "a.b"), loss("kafka b", "c.d")]);
    nights.run("1", both());
    nights.change(|register| assert!(register.merge("a.b", "c.d").is_ok()));
    nights.accept("c.d", "2026-12-31");
    nights.change(|register| {
        assert!(register.split("c.d").is_err() && register.split("a.b").is_ok());
    });
    let report = nights.run("1", both());
    assert_eq!((report.status, report.findings[0].standing), (Status::Failed, Standing::New));
    assert_eq!(report.findings[0].name, "a.b");
    let exported = Register::read(nights.results.path()).unwrap().export().unwrap();
    assert!(exported.contains("c.d") && !exported.contains("a.b"), "{exported}");
}

#[test]
fn defects_of_one_case_are_one_finding_only_if_samples_or_timing_can_explain_the_difference() {
    let alone = |case, anomaly| entry(case, record(&[anomaly]));
    let findings = |first, second| Nights::new("").run("1", vec![first, second]).findings.len();
    assert_eq!(findings(loss("kafka a", ISR), loss("kafka a", "ack.not-committed")), 1);
    assert_eq!(findings(loss("kafka a", "ack.not-committed"), loss("kafka b", ISR)), 1);
    assert_eq!(findings(loss("kafka a", ISR), loss("kafka a", "election.outside-isr")), 2);
    assert_eq!(findings(loss("kafka a", ISR), loss("kafka a", "disk.unsynced-data-lost")), 2);
    assert_eq!(findings(loss("kafka a", ISR), alone("kafka a", "isr-invalid")), 2);
    assert_eq!(findings(loss("kafka a", MECHANISM), alone("kafka a", "isr-invalid")), 2);
    assert_eq!(findings(loss("kafka a", ISR), alone("kafka a", "duplicate")), 2);
    assert_eq!(findings(alone("kafka a", "G1a"), alone("kafka a", "lso-violation")), 1);
    assert_eq!(findings(alone("kafka a", "G1a"), alone("kafka a", "offset-commit-lost")), 2);
}

#[test]
fn defects_that_a_run_lists_together_are_one_finding_until_they_are_split() {
    let listed = Finding { symptom_of: Some("a.b".to_owned()), ..signed("duplicate", Some("c.d")) };
    let both = execution(vec![signed("lost-write", Some("a.b")), listed]);
    let (both, mut nights) = (|| vec![entry("kafka a", record_of(both.clone()))], Nights::new(""));
    let apart = vec![entry("kafka a", caused_by("c.d", &["duplicate"])), loss("kafka a", "a.b")];
    let ids: Vec<_> = nights.run("1", apart).findings.into_iter().filter_map(|it| it.id).collect();
    assert_eq!(result(&nights.run("1", both())).1, [Standing::Ongoing]);
    nights.change(|register| {
        assert!(ids.len() == 2 && ids.iter().all(|id| register.find(id).is_ok()));
        assert!(register.split("c.d").is_ok());
    });
    assert_eq!(result(&nights.run("1", both())).1, [Standing::New, Standing::Ongoing]);
}

#[test]
fn finding_that_is_back_says_what_is_new_and_counts_the_runs_of_its_anomaly() {
    let mut nights = Nights::new("");
    nights.run("1", vec![loss("kafka a", "a.b")]);
    nights.accept("a.b", "2026-12-31");
    let runs = vec![entry("kafka b", caused_by("a.b", &["hw-violation"])), loss("kafka b", "a.b")];
    assert_eq!(
        nights.run("1", runs).findings[0].sentences()[0],
        "a.b on kafka [safety]: lost-write in 1 run, and only its other anomalies in 1 more. New \
         since its acceptance: a.b and its effects, only in the test case `kafka b`."
    );
}

#[test]
fn finding_that_an_earlier_release_named_after_its_whole_signature_stays_accepted() {
    const CHECK: &str = "lane.duplicate-record.moved";
    let (name, mut nights) = (format!("duplicate ({CHECK})"), Nights::new(""));
    let run = || vec![entry("kafka a", caused_by(CHECK, &[&format!("duplicate/{CHECK}")]))];
    nights.run("1", run());
    nights.change(|register| {
        let mut stored = json!(register);
        let fingerprint =
            json!({"defect": name, "label": name, "signature": CHECK, "cell": "kafka a"});
        stored["findings"][0]["fingerprints"] = json!([fingerprint]);
        stored["findings"][0]["name"] = json!(name);
        *register = serde_json::from_value(stored).unwrap();
    });
    nights.accept(&name, "2026-12-31");
    let report = nights.run("1", run());
    assert_eq!(result(&report), (Status::Passed, vec![Standing::Accepted]));
    assert_eq!(report.findings[0].name, name);
}

#[test]
fn failed_lane_is_repeated_from_its_plan_in_the_results_directory() {
    let lane = Finding { lane_run: Some("lanes/1".into()), ..signed("lost-write", Some("a.b")) };
    let mut nights = Nights::new("");
    nights.run("1", vec![entry("kafka a", record_of(execution(vec![lane])))]);
    let register = Register::read(nights.results.path()).unwrap();
    let text = register.find("a.b").unwrap().text("/results".as_ref());
    assert!(
        text.contains("test --plan=/results/nightly/") && text.contains("lanes/1/test.json"),
        "{text}"
    );
}

fn issue_scenario(has_reproduced: bool) -> Entry {
    let mut run = entry(SCENARIO, record(&[]));
    run.assessment.issue_scenarios.insert("calm".to_owned(), has_reproduced);
    run
}

#[test]
fn known_issue_applies_to_exactly_the_builds_on_which_its_scenario_reproduces() {
    let mut nights = Nights::new(&format!("{}scenario = 'calm'", ENTRY.replace("4.4", "4.3")));
    for (build, runs, expected) in [
        ("1", vec![loss("kafka a", "a.b")], Status::Failed),
        ("1", vec![loss("kafka a", "a.b"), issue_scenario(true)], Status::Passed),
        ("1", vec![loss("kafka a", "a.b")], Status::Passed),
        ("1", vec![loss("kafka a", "c.d")], Status::Failed),
        ("2", vec![loss("kafka a", "a.b")], Status::Failed),
    ] {
        assert_eq!(nights.run(build, runs).status, expected, "night {}", nights.earlier.len());
    }
}

#[test]
fn known_issue_is_retired_for_a_build_after_three_valid_runs_of_its_scenario() {
    let issues = format!("{ENTRY}scenario = 'calm'");
    for (valid_runs, expected) in [(2, Status::Passed), (3, Status::Failed)] {
        let (mut nights, mut runs) =
            (Nights::new(&issues), vec![issue_scenario(false); valid_runs]);
        nights.start("1");
        assert_eq!(nights.needs_repetition(&runs), valid_runs < 3);
        runs.push(entry("kafka a", triaged(&[("lost-write", Some("a.b"))], &issues)));
        assert_eq!(nights.conclude(runs).status, expected);
    }
}

#[test]
fn scenario_is_repeated_only_until_it_shows_a_fix_in_another_build() {
    let mut nights = Nights::new("");
    nights.run("1", vec![loss(SCENARIO, "a.b")]);
    for (build, runs, expected) in [("1", 1, false), ("2", 4, true), ("2", 5, false)] {
        nights.start(build);
        assert_eq!(nights.needs_repetition(&passed(runs)), expected, "{build}, {runs}");
    }
}
