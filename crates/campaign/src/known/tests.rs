use std::path::Path;

use checkers::{Class, GapOrigin, Validity};
use diagnosis::Cause;
use rig::scenario::{Expectation, find};

use super::file::parse;
use super::*;
use crate::findings::{NewFinding, NewFindings, Sighting};
use crate::result::fixtures::{caused_by, execution, kafka, record, record_of, signed, with_gap};
use crate::result::{Outcome, Release, RunRecord, Signature};

pub(crate) const ENTRY: &str =
    "[[issue]]\nsystem = 'kafka'\nversions = '4.4'\nsignature = 'a.b'\nlink = 'BUG-1'\n";

pub(crate) fn known(text: &str) -> KnownIssues {
    KnownIssues::new(parse(text, &[]).unwrap(), "2026-06-15T23:59:00Z")
}

/// Builds a run on Kafka 4.4.0 from (violation, signature) pairs, and applies `issues`.
pub(crate) fn triaged(violations: &[(&str, Option<&str>)], issues: &str) -> RunRecord {
    let mut run = record_of(execution(violations.iter().map(|it| signed(it.0, it.1)).collect()));
    let issues = known(issues);
    run.decide(&|finding| issues.matches(finding));
    run
}

const LOSS: (&str, Option<&str>) = ("lost-write", Some("a.b"));

#[test]
fn cause_or_check_id_of_a_preset_matches_its_lanes() {
    for (signature, lane, matches) in [
        ("scram.user-lost-after-restart", "lane.lost-credential", true),
        ("scram.user-lost-after-restart", "lane.lost-credential.without-restart", false),
        ("admin.user.credential", "lane.lost-credential.without-restart", true),
        ("admin.user.credential", "lane.wrong-config", false),
    ] {
        let run = triaged(&[("wrong-user", Some(lane))], &ENTRY.replace("a.b", signature));
        assert_eq!(run.assessment.findings.is_empty(), matches, "{signature} and {lane}");
    }
}

#[test]
fn check_id_of_a_preset_matches_only_the_rule_with_its_anomaly() {
    let entry = ENTRY.replace("a.b", "producer.resent-batch") + "anomaly = 'sequence-refused'";
    for (anomaly, lane, expected) in [
        ("sequence-refused", "lane.rejected-sequence", Outcome::Known),
        ("duplicate", "lane.duplicate-record", Outcome::Failed),
    ] {
        assert_eq!(
            triaged(&[(&format!("{anomaly}/{lane}"), Some(lane))], &entry).outcome,
            expected
        );
    }
}

#[test]
fn issue_matches_only_its_system_versions_signature_anomaly_and_period() {
    for (from, to, matches) in [
        ("4.4", "4.4.0", true),
        ("4.4", ">=3.9, <4.5", true),
        ("4.4", "*", true),
        ("4.4", "4.x", true),
        ("4.4", "4.3", false),
        ("4.4", "4.3.0", false),
        ("4.4", "<4.4", false),
        ("4.4", ">=4.10", false),
        ("kafka", "highwater", false),
        ("a.b", "a", false),
        ("link", "anomaly = 'lost-write'\nlink", true),
        ("link", "anomaly = 'duplicate'\nlink", false),
        ("link", "expires = 2026-06-15\nlink", true),
        ("link", "expires = '2026-6-14'\nlink", false),
    ] {
        let text = ENTRY.replace(from, to);
        assert_eq!(triaged(&[LOSS], &text).outcome == Outcome::Known, matches, "{to}");
        let issues = parse(&text, &[]).unwrap();
        let stored = serde_json::to_string(&issues).unwrap();
        assert_eq!(serde_json::from_str::<Vec<Issue>>(&stored).unwrap(), issues);
    }
}

#[test]
fn known_loss_does_not_hide_a_loss_with_another_or_no_cause() {
    for other in [Some("c.d"), None] {
        let run = triaged(&[LOSS, ("lost-write", other)], ENTRY);
        assert_eq!(run.outcome, Outcome::Failed);
        assert_eq!((run.assessment.findings.len(), run.assessment.known.len()), (1, 1));
        assert_eq!(run.assessment.classes[&Class::Safety], Validity::False);
    }
}

#[test]
fn known_finding_does_not_hide_missing_evidence() {
    let mut run = record_of(with_gap(triaged(&[LOSS], "").evidence.run, "ledger", GapOrigin::Test));
    run.decide(&|_| true);
    assert_eq!(run.outcome, Outcome::Unknown);
    assert_eq!(run.assessment.classes[&Class::Safety], Validity::Unknown);
}

#[test]
fn known_finding_in_a_rerun_does_not_confirm_a_new_one() {
    let mut run = triaged(&[("stuck-replica", None)], ENTRY);
    let rerun = triaged(&[("stuck-replica", Some("a.b"))], ENTRY);
    run.confirm(Some(rerun), &|_| false, &|finding| known(ENTRY).matches(finding));
    assert_eq!(run.to_string(), "unconfirmed: stuck-replica");
    assert!(run.assessment.known[0].in_rerun);
}

#[test]
fn ready_made_entries_accept_exactly_their_findings() {
    let violations = [("stuck-hw/c.d", Some("c.d")), LOSS, ("poll-skip", Some("a.b"))];
    let mut new = NewFindings::default();
    let run = Sighting { system: "kafka", command: "", dir: Path::new("it's \"here\"") };
    new.add(&triaged(&violations, "").assessment.findings, run);
    let titles = new.0.iter().map(NewFinding::title).collect::<Vec<_>>();
    assert_eq!(titles, ["a.b on kafka x 1 [safety]", "stuck-hw (c.d) on kafka x 1 [liveness]"]);
    let file: String = new.0.into_iter().filter_map(|it| it.known_issue_entry).collect();
    assert_eq!(triaged(&violations, &file).outcome, Outcome::Known);
    assert_eq!(triaged(&[("node-crash/c.d", Some("c.d"))], &file).outcome, Outcome::Failed);
}

#[test]
fn no_entry_is_offered_for_a_bare_recovery_check() {
    let mut new = NewFindings::default();
    let run = triaged(&[("stuck-hw/recovery.after-heal", Some("recovery.after-heal"))], "");
    new.add(
        &run.assessment.findings,
        Sighting { system: "kafka", command: "", dir: Path::new("") },
    );
    assert_eq!((new.0[0].name.as_str(), &new.0[0].known_issue_entry), ("stuck-hw", &None));
}

#[test]
fn invalid_entry_is_rejected_with_its_line() {
    for (from, to, expected) in [
        ("a.b", "lost-write", "line 6: signature `lost-write`"),
        ("a.b", "safety", "line 6: signature"),
        ("a.b", "lost-write.unexplained", "line 6: signature"),
        ("a.b", "failover.offsets-reused", "line 6: signature"),
        ("a.b", "a.*", "line 6: signature"),
        ("kafka", "kafak", "did you mean `kafka`"),
        ("kafka", "kafka:4.4.0", "in `versions`"),
        ("4.4", "3.9.1-4.4.0", "line 8: `3.9.1-4.4.0` is not a version range"),
        ("4.4", "3.9, 4.4", "not a version range"),
        ("signature = 'a.b'", "fixed = '4.5'", "needs a `signature`"),
        ("link", "fixed = '>4.4'\nlink", "`fixed` must be one version"),
        ("link", "introduced = '3.9, 4.0'\nlink", "`introduced` must be one version"),
        ("BUG-1", " ", "`link` is empty"),
        ("link", "avoid = ['kill']\nlink", "config:NAME"),
        ("link", "avoid = ['config:segment.byte']\nlink", "did you mean `segment.bytes`"),
        ("link", "expiry = 2026-01-01\nlink", "did you mean `expires`"),
        ("link", "expires = '01/02/2026'\nlink", "YYYY-MM-DD"),
        ("link", "anomaly = 'lost-writes'\nlink", "did you mean `lost-write`"),
        ("link", "anomaly = 'unclean-election'\nlink", "belongs in `signature`"),
        ("a.b", "isr.delayed-expanson", "did you mean `isr.delayed-expansion`"),
        ("a.b", "hw-passed-member", "did you mean `leader.hw-passed-member`"),
    ] {
        let error = parse(&format!("{ENTRY}{}", ENTRY.replace(from, to)), &[]).unwrap_err();
        assert!(error.message.contains(expected), "{to}: {error}");
    }
}

#[test]
fn signature_may_be_a_check_id_or_a_cause_of_another_release() {
    let later_causes = ["elr.member-lost-records", "leader.hw-passed-observer"];
    let checks = ["application.exposure", "lane.unreadable", "log.lookup", "raw-fetch", "acks-1"];
    for signature in later_causes.into_iter().chain(checks) {
        assert!(parse(&ENTRY.replace("a.b", signature), &[]).is_ok(), "{signature}");
    }
}

#[test]
fn issue_is_reported_as_not_reproduced_only_if_its_release_was_tested() {
    let seen = triaged(&[LOSS], ENTRY).assessment;
    let describe = |text: &str, version, runs: &[_]| {
        let found = statuses(&known(text), &[&kafka(version)], runs, &[vec![], vec![&seen]]);
        found.iter().map(IssueStatus::describe).collect::<String>()
    };
    assert_eq!(describe(ENTRY, "4.4.0", &[&seen]), "reproduced in 1 run");
    assert_eq!(describe(ENTRY, "4.4.1-SNAPSHOT", &[]), "not reproduced; seen 2 nights ago");
    assert_eq!(describe(ENTRY, "4.5.0", &[]), "");
    let expired = format!("{ENTRY}expires = 2026-01-01");
    assert_eq!(describe(&expired, "4.4.0", &[]), "expired after 2026-01-01");
}

#[test]
fn built_in_issues_cover_the_documented_defects() {
    let issues = parse(&built_in().unwrap(), &[]).unwrap();
    let rows =
        include_str!("../../../../docs/findings.md").lines().filter(|it| it.starts_with("| ["));
    let anchors: Vec<_> = rows.filter_map(|row| row.split(['(', ')']).nth(1)).collect();
    assert!(anchors.len() >= 9);
    for anchor in anchors {
        assert!(issues.iter().any(|issue| issue.link.ends_with(anchor)), "{anchor}");
    }
    for issue in &issues {
        let Some(name) = &issue.scenario else { continue };
        let scenario = find(std::slice::from_ref(name)).unwrap().remove(0);
        let Expectation::Invalid { causes, .. } = &scenario.expect["kafka"] else {
            panic!("{name} expects no anomaly");
        };
        assert!(causes.iter().all(|cause| issue.signature == *cause), "{name}");
    }
    let has_cause = |it: &&Issue| it.anomaly.is_none() && !it.signature.starts_with("crash:");
    for Issue { signature, .. } in issues.iter().filter(has_cause) {
        assert!(Cause::from_id(signature).is_some(), "{signature}");
    }
}

#[test]
fn context_of_an_open_built_in_issue_is_a_mechanism() {
    let issues = known(&built_in().unwrap()).issues;
    let open = issues.iter().filter(|it| it.fixed.is_none()).flat_map(Issue::signatures);
    for signature in open.filter(|it| it.starts_with("lane.") && it.split('.').count() > 2) {
        let id = diagnosis::DefectId::parse(signature);
        assert!(id.is_lane_mechanism(), "{signature}");
    }
}

/// A scenario that needs a fast host is not in the library, because three passes would retire its issue.
#[test]
fn every_open_built_in_issue_has_a_scenario() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut issues = known(&built_in().unwrap()).issues;
    issues.retain(|Issue { fixed, scenario, link, .. }| {
        let page = std::fs::read_to_string(root.join(link)).unwrap_or_default();
        fixed.is_none() && scenario.is_none() && !page.contains("highwater scenario run ")
    });
    assert_eq!(issues, []);
}

#[test]
fn upgrade_matches_the_issues_of_both_releases() {
    for (from, to, matches) in
        [("4.4.0", "4.5.0", true), ("3.9.1", "4.4.0", true), ("3.9.1", "4.5.0", false)]
    {
        let mut finding = caused_by("a.b", &["lost-write"]).assessment.findings.remove(0);
        let release = Release { upgraded_to: Some(to.into()), ..kafka(from) };
        finding.signature = Some(Signature { id: "a.b".to_owned().into(), release });
        assert_eq!(known(ENTRY).matches(&finding), matches, "{from} {to}");
    }
}

#[test]
fn failed_lane_matches_a_listed_signature_with_any_anomaly() {
    let entry = format!("{ENTRY}anomaly = 'duplicate'\nlanes = ['lane.a.b']");
    for (signature, matches) in [("lane.a.b", true), ("lane.a", false)] {
        let run = triaged(&[(&format!("lost-write/{signature}"), Some(signature))], &entry);
        assert_eq!(run.outcome == Outcome::Known, matches, "{signature}");
    }
    assert!(parse(&entry.replace("lane.a.b", "lane.*"), &[]).is_err());
}

#[test]
fn known_failure_of_a_lane_does_not_accept_its_other_failures() {
    let entry = format!("{}anomaly = 'G1a'", ENTRY.replace("a.b", "lane.a.b"));
    let violations = [("G1a/lane.a.b", Some("lane.a.b")), ("lost-write/lane.c", Some("lane.c"))];
    assert_eq!(triaged(&violations, &entry).to_string(), "lost-write (lane.c)");
    assert_eq!(triaged(&violations[..1], &entry).outcome, Outcome::Known);
}

#[test]
fn scenario_of_an_issue_accepts_only_the_lane_failures_that_an_issue_names() {
    let issues =
        known(&format!("{}lanes = ['lane.a']\nscenario = 's'", ENTRY.replace("4.4", "4.3")));
    for (scenario, id, expected) in
        [("s", "lane.b", true), ("s", "lane.a", false), ("s", "c.d", false), ("t", "lane.b", false)]
    {
        let finding = caused_by(id, &[&format!("lost-write/{id}")]).assessment.findings.remove(0);
        let release = &finding.signature.as_ref().unwrap().release;
        assert_eq!(
            issues.is_foreign_to(scenario, release, &finding),
            expected,
            "{id} in {scenario}"
        );
    }
}

#[test]
fn crash_matches_its_own_id_or_its_check_id() {
    for (signature, matches) in [("crash:A:X.y", true), ("c.d", true), ("crash:A:X.z", false)] {
        let run =
            triaged(&[("node-crash/c.d", Some("crash:A:X.y"))], &ENTRY.replace("a.b", signature));
        assert_eq!(run.outcome == Outcome::Known, matches, "{signature}");
    }
}

#[test]
fn issue_that_does_not_match_is_named_unless_the_tested_release_has_its_fix() {
    let unsigned = ENTRY.replace("signature = 'a.b'", "anomaly = 'lost-write'\nfixed = '4.5'");
    let finding = caused_by("a.b", &["lost-write"]).assessment.findings.remove(0);
    for (text, expected) in [
        (ENTRY.replace("4.4", "4.5"), "BUG-1 (seen in 4.5)"),
        (unsigned.clone(), "BUG-1 (seen in 4.4; fixed in 4.5)"),
        (unsigned.replace("4.5", "4.4"), ""),
        (unsigned.replace("lost-write", "duplicate"), ""),
        (ENTRY.replace("a.b", "c.d"), ""),
    ] {
        assert!(!known(&text).matches(&finding), "{text}");
        assert_eq!(known(&text).similar(&finding, &kafka("4.4.0")).concat(), expected, "{text}");
    }
}

#[test]
fn issue_of_lanes_resembles_only_a_loss_without_a_cause() {
    let issues = known(&ENTRY.replace("'a.b'", "'lane.lost-record'\nanomaly = 'lost-write'"));
    for (mut run, expected) in
        [(record(&["lost-write"]), 1), (caused_by("c.d", &["lost-write"]), 0)]
    {
        let finding = run.assessment.findings.remove(0);
        assert_eq!(issues.similar(&finding, &kafka("4.4.0")).len(), expected);
    }
}

#[test]
fn every_track_record_bug_is_built_in_with_its_fixed_version() {
    let issues = parse(&built_in().unwrap(), &[]).unwrap();
    for scenario in rig::scenario::track_record().unwrap() {
        let (id, bug) = (&scenario.source[0], scenario.bug.unwrap());
        let issue = issues.iter().find(|issue| issue.link.ends_with(id)).unwrap();
        assert!(
            issue.fixed.as_ref().unwrap().to_string().split(", ").any(|it| it == bug.fixed),
            "{id}"
        );
        assert!(issue.is_absent_from(&bug.fixed) && !issue.is_absent_from(&bug.affected), "{id}");
        assert!(issue.applies_to(&kafka(&bug.affected)), "{id}");
    }
}

#[test]
fn distinct_issues_load_once_and_in_their_order() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("issues.toml");
    let links: Vec<String> = (0..100).map(|number| format!("BUG-{number}")).collect();
    let entries: Vec<String> = links.iter().map(|it| ENTRY.replace("BUG-1", it)).collect();
    std::fs::write(&path, entries.concat() + ENTRY).unwrap();
    let issues = load(&[path.display().to_string()], &[]).unwrap();
    assert!(issues.iter().map(|it| &it.link).eq(&links));
}

#[test]
fn editing_a_file_keeps_its_line_endings() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("known.toml");
    for (ending, has_crlf) in [("\r\n", true), ("\n", false)] {
        std::fs::write(&path, format!("# Ours.{ending}")).unwrap();
        edit(&path, |_| false, &known(ENTRY).issues).unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        assert!(text.split_inclusive('\n').all(|it| it.ends_with("\r\n") == has_crlf), "{text:?}");
    }
}

#[test]
fn editing_a_file_keeps_its_other_issues_and_their_comments() {
    let other = ENTRY.replace("a.b", "c.d");
    let text = format!("# Ours.\n{ENTRY}\n# Reviewed.\n{other}");
    let added = known(&ENTRY.replace("a.b", "e.f")).issues;
    let (text, removed) = file::edited(&text, |it| it.signature == "a.b", &added).unwrap();
    assert!(removed == 1 && text.starts_with("# Ours.\n\n# Reviewed.\n[[issue]]"), "{text}");
    assert_eq!(known(&text).issues, [known(&other).issues, added.clone()].concat());
    let inline = "issue = [{ system = 'kafka', versions = '*', signature = 'a.b', link = 'a' }]";
    assert!(file::edited(inline, |_| false, &added).is_err());
}

#[test]
fn accepted_finding_is_read_completely_and_applies_outside_of_nights_only_without_a_scope() {
    let stored = include_str!("accepted-1.toml");
    let issues = parse(stored, &[]).unwrap();
    assert_eq!(to_toml(&issues).unwrap(), stored);
    let unscoped = KnownIssues::new(issues, "2027-01-04").issues;
    assert_eq!(
        unscoped.iter().map(|it| &*it.signature).collect::<Vec<_>>(),
        ["elr.interrupted-start"]
    );
}
