//! Formats a night as `JUnit` XML. Each cell has one test case for its overall result, one per
//! class, and one per check that failed or was inconclusive. Known findings and shards have cases
//! of their own.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use checkers::{Class, Validity};

use super::entry::Entry;
use super::summary::{CellLine, Summary};
use super::untested::Untested;
use crate::{Finding, Outcome};

/// The number of problems that the body of one test case describes.
const MAX_DETAILS: usize = 20;

/// The element that marks a test case as not passed, most severe first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Element {
    Failure,
    Error,
    Skipped,
}

/// One reason why a test case did not pass.
struct Problem {
    element: Element,
    /// The value of the `type` attribute.
    kind: String,
    message: String,
    /// The text for the element's body. Many viewers do not show attributes.
    details: String,
}

impl Problem {
    fn new(element: Element, kind: &str, message: String, run: &Entry) -> Self {
        let details = format!("seed {}: {message}\nagain: {}", run.seed, run.command);
        Self { element, kind: kind.to_owned(), message, details }
    }

    fn without_run(element: Element, kind: &str, message: String) -> Self {
        Self { element, kind: kind.to_owned(), details: message.clone(), message }
    }
}

struct Case {
    classname: String,
    name: String,
    took_ms: u64,
    /// The reasons why the case did not pass, most severe first. Empty if it passed.
    problems: Vec<Problem>,
}

impl Case {
    fn new(system: &str, name: String, mut problems: Vec<Problem>) -> Self {
        problems.sort_by_key(|problem| problem.element);
        // Replace dots, because report viewers treat them as package separators.
        Self { classname: system.replace('.', "_"), name, took_ms: 0, problems }
    }
}

/// Formats the whole document.
pub fn junit(summary: &Summary<'_>) -> String {
    let cases = all_cases(summary);
    let count = |element: Element| {
        let worst = cases.iter().filter_map(|case| case.problems.first());
        worst.filter(|problem| problem.element == element).count()
    };
    let mut text = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n");
    let _ = writeln!(
        text,
        "  <testsuite id=\"0\" package=\"highwater\" name=\"nightly\" timestamp=\"{}\" hostname=\"{}\" tests=\"{}\" failures=\"{}\" errors=\"{}\" skipped=\"{}\" time=\"{}\">\n    <properties>\n      <property name=\"seed\" value=\"{}\"/>\n    </properties>",
        // The schema requires a timestamp without a time zone.
        escaped(summary.begun_at.split(['.', 'Z']).next().unwrap_or_default()),
        escaped(&summary.host),
        cases.len(),
        count(Element::Failure),
        count(Element::Error),
        count(Element::Skipped),
        seconds(summary.spent_ms),
        summary.seed,
    );
    text.extend(cases.iter().map(case_xml));
    text.push_str("    <system-out></system-out>\n    <system-err></system-err>\n  </testsuite>\n</testsuites>\n");
    text
}

fn all_cases(summary: &Summary<'_>) -> Vec<Case> {
    // An unconfirmed finding is an error even in an optional cell.
    let (detailed, others): (Vec<_>, Vec<_>) =
        summary.cells.iter().partition(|line| line.outcome.is_judged() || line.unconfirmed > 0);
    let mut all: Vec<Case> = detailed.iter().flat_map(|line| cases(summary, line)).collect();
    for untested in &summary.untested {
        let is_same = |line: &&CellLine<'_>| line.name == untested.cell.name;
        let line = others.iter().copied().find(is_same);
        match line.filter(|line| line.started() > 0 && !untested.cell.optional) {
            Some(line) => all.extend(cases(summary, line)),
            None if detailed.iter().any(is_same) => {}
            None => all.push(untested_case(untested)),
        }
    }
    let night_case = |name: String, error: Option<String>| {
        let problem = error.map(|it| Problem::without_run(Element::Error, "incomplete", it));
        Case::new("nightly", name, Vec::from_iter(problem))
    };
    all.extend(summary.shards.iter().map(|it| {
        night_case(format!("shard {}", it.shard), (!it.is_finished()).then(|| it.describe()))
    }));
    for it in &summary.too_few_situations {
        all.push(night_case(format!("situations of {}", it.system), Some(it.describe())));
    }
    if detailed.is_empty() && summary.untested.iter().all(|it| it.cell.optional) {
        all.push(night_case("any cell".to_owned(), Some("no run reached a verdict".to_owned())));
    }
    all
}

fn untested_case(untested: &Untested<'_>) -> Case {
    let element = if untested.cell.optional { Element::Skipped } else { Element::Error };
    let message = format!("{} ({})", untested.describe(), untested.last_result());
    let problem = Problem::without_run(element, untested.status, message);
    Case::new(&untested.cell.system, untested.cell.name.clone(), vec![problem])
}

/// Returns a skipped case for each signature among the known findings.
fn known_cases(line: &CellLine<'_>) -> Vec<Case> {
    let mut by_signature: BTreeMap<&str, Vec<Problem>> = BTreeMap::new();
    for run in &line.runs {
        for finding in &run.assessment.known {
            let Some(signature) = &finding.signature else { continue };
            let message = format!("known {}: {}", finding.label(), finding.example);
            let problem = Problem::new(Element::Skipped, "", message, run);
            by_signature.entry(&signature.id).or_default().push(problem);
        }
    }
    let case =
        |(id, problems)| Case::new(&line.system, format!("{} [known {id}]", line.name), problems);
    by_signature.into_iter().map(case).collect()
}

fn cases(summary: &Summary<'_>, line: &CellLine<'_>) -> Vec<Case> {
    let mut checks = BTreeSet::new();
    for Entry { assessment, .. } in &line.runs {
        let findings = assessment.findings.iter().chain(&assessment.unconfirmed);
        checks.extend(findings.filter_map(|finding| finding.check.as_ref()));
        checks.extend(assessment.inconclusive.keys());
    }
    let mut cases = vec![cell_case(summary, line)];
    cases.extend(line.classes.keys().map(|class| class_case(summary, line, *class)));
    cases.extend(checks.into_iter().map(|id| check_case(summary, line, id)));
    cases.extend(known_cases(line));
    cases
}

fn cell_case(summary: &Summary<'_>, line: &CellLine<'_>) -> Case {
    let problem = |run: &&Entry| {
        let (element, kind) = match run.outcome {
            Outcome::Passed | Outcome::Known => return None,
            Outcome::Failed => (Element::Failure, run.anomalies.join(", ")),
            Outcome::Unknown if run.is_unconfirmed() => (Element::Error, "unconfirmed".to_owned()),
            Outcome::Unknown | Outcome::Unavailable => {
                (Element::Error, run.outcome.name().to_owned())
            }
        };
        let mut problem = Problem::new(element, &kind, run.detail.clone(), run);
        let _ = write!(problem.details, "\nfiles: {}", summary.dir.join(run.evidence()).display());
        Some(problem)
    };
    let worst = line.runs.iter().filter(|run| run.precedence() == line.worst.precedence());
    let problems = worst.filter_map(problem).collect();
    Case { took_ms: line.took_ms, ..Case::new(&line.system, line.name.to_owned(), problems) }
}

fn class_case(summary: &Summary<'_>, line: &CellLine<'_>, class: Class) -> Case {
    let mut problems = finding_problems(summary, line, |finding| finding.class == class);
    let valid = line.classes[&class];
    if problems.is_empty() && valid != Validity::True {
        let runs =
            line.runs.iter().filter(|run| run.assessment.classes.get(&class) == Some(&valid));
        problems.extend(runs.map(|run| {
            if valid == Validity::False {
                Problem::new(Element::Failure, &run.anomalies.join(", "), run.detail.clone(), run)
            } else {
                // A scenario that shows its expected anomalies passes without class results.
                let element =
                    if line.outcome == Outcome::Passed { Element::Skipped } else { Element::Error };
                Problem::new(element, "unknown", run.assessment.reason(), run)
            }
        }));
    }
    Case::new(&line.system, format!("{} [{class}]", line.name), problems)
}

fn check_case(summary: &Summary<'_>, line: &CellLine<'_>, id: &str) -> Case {
    let mut problems =
        finding_problems(summary, line, |finding| finding.check.as_deref() == Some(id));
    for run in &line.runs {
        let Some(check) = run.assessment.inconclusive.get(id) else { continue };
        // Report the check as skipped if its class passed, because an error would fail the CI job.
        let class_passed = line.classes.get(&check.class) == Some(&Validity::True)
            || line.outcome == Outcome::Passed;
        let element = if class_passed { Element::Skipped } else { Element::Error };
        let reason = check.reason.clone().unwrap_or_default();
        problems.push(Problem::new(element, "inconclusive", reason, run));
    }
    Case::new(&line.system, format!("{} [check {id}]", line.name), problems)
}

/// Returns a failure for each selected finding, or an error if it is unconfirmed.
fn finding_problems(
    summary: &Summary<'_>,
    line: &CellLine<'_>,
    select: impl Fn(&&Finding) -> bool,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    for run in &line.runs {
        let mut add = |element, kind: &str, prefix: &str, finding: &Finding| {
            let message = format!("{prefix}{}: {}", finding.label(), finding.example);
            let mut problem = Problem::new(element, kind, message, run);
            let _ = write!(problem.details, "\nwhy: {}", summary.explain(run, finding));
            problems.push(problem);
        };
        for finding in run.assessment.findings.iter().filter(&select) {
            add(Element::Failure, &finding.anomaly, "", finding);
        }
        for finding in run.assessment.unconfirmed.iter().filter(&select) {
            add(Element::Error, "unconfirmed", "unconfirmed ", finding);
        }
    }
    problems
}

fn case_xml(case: &Case) -> String {
    let start = format!(
        "    <testcase classname=\"{}\" name=\"{}\" time=\"{}\"",
        escaped(&case.classname),
        escaped(&case.name),
        seconds(case.took_ms)
    );
    let Some(worst) = case.problems.first() else { return start + "/>\n" };
    let kind = format!(" type=\"{}\"", escaped(&worst.kind));
    let (tag, kind) = match worst.element {
        Element::Failure => ("failure", kind.as_str()),
        Element::Error => ("error", kind.as_str()),
        Element::Skipped => ("skipped", ""),
    };
    let shown = case.problems.iter().take(MAX_DETAILS);
    let mut body = shown.map(|problem| escaped(&problem.details)).collect::<Vec<_>>().join("\n\n");
    if case.problems.len() > MAX_DETAILS {
        let _ = write!(body, "\n\nand {} more", case.problems.len() - MAX_DETAILS);
    }
    let message = escaped(&worst.message);
    format!("{start}>\n      <{tag}{kind} message=\"{message}\">{body}</{tag}>\n    </testcase>\n")
}

fn seconds(ms: u64) -> String {
    format!("{}.{:03}", ms / 1000, ms % 1000)
}

/// Escapes text for XML content and double-quoted attributes.
fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            // Parsers normalize a literal newline in an attribute to a space.
            '\n' => escaped.push_str("&#10;"),
            '\t' | '\r' => escaped.push(' '),
            // XML 1.0 cannot represent these characters.
            '\0'..='\x1f' | '\u{fffe}' | '\u{ffff}' => escaped.push('\u{fffd}'),
            other => escaped.push(other),
        }
    }
    escaped
}
