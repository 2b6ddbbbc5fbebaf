//! Formats a night as `JUnit` XML, with an element for each finding, test case and shard.
//!
//! Invariants:
//! - Each finding that fails the night is exactly one failure. The test cases that had it are skipped,
//!   with its name, so that they count neither as a second failure nor as passed.
//! - A night that passed has no failure or error, and an incomplete one has an error.

use std::path::Path;
use std::time::Duration;

use quick_junit::NonSuccessKind::{Error, Failure};
use quick_junit::{SerializeError, TestCase, TestCaseStatus, TestSuite};

use super::summary::{Summary, TestCaseLine};
use crate::reporting::{Extent, Report, Reported, Standing, Status};
use crate::result::Outcome;

/// Formats the whole document.
pub fn junit(summary: &Summary<'_>, report: &Report) -> Result<String, SerializeError> {
    let frame = &summary.frame;
    let mut suite = TestSuite::new("nightly");
    suite.timestamp = frame.begun_at.parse().ok();
    suite.extra.insert("hostname".into(), xml(&frame.host).into());
    suite
        .set_time(Duration::from_millis(frame.spent_ms))
        .add_property(("seed", frame.seed.to_string().as_str()))
        .set_system_out(xml(&report.text(&frame.dir, Extent::Brief)));
    add_cases(&mut suite, summary, report);
    quick_junit::Report::new("highwater").add_test_suite(suite).to_string()
}

fn add_cases(suite: &mut TestSuite, summary: &Summary<'_>, report: &Report) {
    suite.add_test_cases(report.findings.iter().map(|it| finding_case(it, &summary.frame.dir)));
    suite.add_test_cases(summary.cases.iter().filter_map(result_case));
    for untested in &summary.untested {
        let line = summary.cases.iter().find(|line| line.name == untested.case.name);
        if line.and_then(result_case).is_none() {
            let message = format!("{} ({})", untested.describe(), untested.last_result());
            let status = if untested.case.optional {
                skipped(&message)
            } else {
                error(untested.status, &message)
            };
            suite.add_test_case(case(&untested.case.system, &untested.case.name, status));
        }
    }
    let night_case = |name: &str, problem: Option<String>| {
        case(
            "nightly",
            name,
            problem.map_or_else(TestCaseStatus::success, |it| error("incomplete", &it)),
        )
    };
    suite.add_test_cases(summary.frame.shards.iter().map(|it| {
        night_case(&format!("shard {}", it.shard), (!it.is_finished()).then(|| it.describe()))
    }));
    for it in &summary.too_few_risky_states {
        suite.add_test_case(night_case(
            &format!("risky states of {}", it.system),
            Some(it.describe()),
        ));
    }
    if report.status == Status::Incomplete && suite.errors == 0 {
        suite.add_test_case(night_case("night", Some(report.headline())));
    }
}

fn finding_case(finding: &Reported, dir: &Path) -> TestCase {
    let mut status = match finding.standing {
        Standing::New | Standing::Back | Standing::Ongoing => TestCaseStatus::non_success(Failure),
        Standing::Unconfirmed => TestCaseStatus::non_success(Error),
        Standing::Fixed => TestCaseStatus::success(),
        Standing::NotSeen | Standing::Accepted | Standing::Known => TestCaseStatus::skipped(),
    };
    let commands = finding.commands(dir).into_iter().map(|(label, it)| format!("{label}: {it}"));
    let lines: Vec<_> = finding.sentences().into_iter().chain(commands).collect();
    status
        .set_message(xml(&format!("{}: {}", finding.standing.name(), finding.title())))
        .set_description(xml(&lines.join("\n")));
    if matches!(status, TestCaseStatus::NonSuccess { .. }) {
        status.set_type(finding.anomalies.first().map_or("", String::as_str));
    }
    case(&finding.system, &format!("finding {}", finding.name), status)
}

/// Returns the element of a test case that has a verdict or a finding.
fn result_case(line: &TestCaseLine<'_>) -> Option<TestCase> {
    let defects = line.defects();
    let status = match line.outcome {
        _ if !defects.is_empty() => skipped(&format!("see the findings: {}", defects.join(", "))),
        Outcome::Passed => TestCaseStatus::success(),
        Outcome::Known => skipped(&format!("known: {}", line.worst.detail)),
        Outcome::Failed | Outcome::Unknown | Outcome::Unavailable => return None,
    };
    let mut case = case(&line.system, line.name, status);
    case.set_time(Duration::from_millis(line.took_ms));
    Some(case)
}

fn case(system: &str, name: &str, status: TestCaseStatus) -> TestCase {
    let mut case = TestCase::new(xml(name), status);
    // Replace dots, because report viewers treat them as package separators.
    case.set_classname(xml(&system.replace('.', "_"))).set_time(Duration::ZERO);
    case
}

fn skipped(message: &str) -> TestCaseStatus {
    described(TestCaseStatus::skipped(), message)
}

fn error(kind: &str, message: &str) -> TestCaseStatus {
    let mut status = described(TestCaseStatus::non_success(Error), message);
    status.set_type(kind);
    status
}

/// Repeats the message as the element's body, because many viewers do not show attributes.
fn described(mut status: TestCaseStatus, message: &str) -> TestCaseStatus {
    status.set_message(xml(message)).set_description(xml(message));
    status
}

/// Replaces the two characters that XML 1.0 forbids and `quick_junit` does not remove.
fn xml(text: &str) -> String {
    text.replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}")
}
