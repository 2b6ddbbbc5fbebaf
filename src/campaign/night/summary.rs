//! The summary of a nightly: changes first, then the result of every cell.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::PathBuf;

use checkers::{Class, Validity};
use serde::Serialize;

use super::entry::Entry;
use super::news::{News, news};
use super::suite::Cell;
use crate::campaign::{Finding, Outcome};

/// The results of a nightly, as stored in `summary.json`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Summary<'a> {
    /// Start time in UTC.
    pub(crate) begun_at: String,
    pub(crate) host: String,
    /// The nightly's directory, as shown in suggested commands.
    #[serde(skip)]
    pub(crate) dir: PathBuf,
    /// Seed of the first run.
    pub(crate) seed: u64,
    pub(crate) budget_ms: u64,
    /// Elapsed time, excluding the time between an interruption and its resume.
    pub(crate) spent_ms: u64,
    /// The reason why the nightly ended before its budget was spent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ended_early: Option<String>,
    /// The result per class, over all runs.
    pub(crate) classes: BTreeMap<Class, Validity>,
    /// The runs with a finding that no rerun reproduced.
    pub(crate) unconfirmed: Vec<&'a Entry>,
    /// The runs whose history, logs and data were deleted for lack of space.
    pub(crate) evicted: Vec<PathBuf>,
    /// Changes since earlier nightlies.
    pub(crate) new: Vec<News<'a>>,
    /// Number of earlier nightlies that were compared.
    pub(crate) nights_before: usize,
    /// Results per cell, in suite order.
    pub(crate) cells: Vec<CellLine<'a>>,
}

/// The aggregated result of one cell.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct CellLine<'a> {
    pub(crate) name: &'a str,
    /// The value of `--system`.
    pub(crate) system: String,
    /// The outcome of the `worst` run.
    pub(crate) outcome: Outcome,
    /// Number of passed runs.
    pub(crate) passed: usize,
    /// Number of failed runs.
    pub(crate) failed: usize,
    /// Number of inconclusive runs.
    pub(crate) unknown: usize,
    /// The number of unknown runs that have an unconfirmed finding.
    pub(crate) unconfirmed: usize,
    /// The result per class, over the cell's runs.
    pub(crate) classes: BTreeMap<Class, Validity>,
    #[serde(skip)]
    pub(crate) runs: Vec<&'a Entry>,
    /// Total duration of the runs.
    pub(crate) took_ms: u64,
    /// The run that determines the cell's result. See [`Entry::precedence`].
    pub(crate) worst: &'a Entry,
}

/// The metadata of a nightly, copied into its [`Summary`].
#[derive(Clone, Debug)]
pub(crate) struct Frame {
    pub(crate) dir: PathBuf,
    pub(crate) begun_at: String,
    pub(crate) host: String,
    pub(crate) seed: u64,
    pub(crate) budget_ms: u64,
    pub(crate) spent_ms: u64,
    pub(crate) ended_early: Option<String>,
    pub(crate) evicted: Vec<PathBuf>,
}

/// Summarizes `tonight` and compares it with the earlier `nights`, which are ordered newest first.
pub(crate) fn summary<'a>(
    cells: &'a [Cell],
    tonight: &'a [Entry],
    nights: &[Vec<Entry>],
    frame: Frame,
) -> Summary<'a> {
    let Frame { dir, begun_at, host, seed, budget_ms, spent_ms, ended_early, evicted } = frame;
    Summary {
        dir,
        begun_at,
        host,
        seed,
        budget_ms,
        spent_ms,
        ended_early,
        classes: classes(&Vec::from_iter(tonight)),
        unconfirmed: tonight.iter().filter(|run| !run.assessment.unconfirmed.is_empty()).collect(),
        evicted,
        new: news(tonight, nights),
        nights_before: nights.len(),
        cells: cells.iter().filter_map(|cell| line(cell, tonight)).collect(),
    }
}

/// Aggregates the runs of `cell`. Returns `None` if it did not run.
fn line<'a>(cell: &'a Cell, tonight: &'a [Entry]) -> Option<CellLine<'a>> {
    let runs: Vec<&Entry> = tonight.iter().filter(|entry| entry.cell == cell.name).collect();
    let count = |wanted: Outcome| runs.iter().filter(|entry| entry.outcome == wanted).count();
    let worst = *runs.iter().min_by_key(|entry| entry.precedence())?;
    Some(CellLine {
        name: &cell.name,
        system: cell.system.clone(),
        outcome: worst.outcome,
        passed: count(Outcome::Passed),
        failed: count(Outcome::Failed),
        unknown: count(Outcome::Unknown),
        took_ms: runs.iter().map(|entry| entry.took_ms).sum(),
        unconfirmed: runs.iter().filter(|entry| entry.is_unconfirmed()).count(),
        classes: classes(&runs),
        worst,
        runs,
    })
}

/// Combines the results per class by the same rule as [`Entry::precedence`].
fn classes(runs: &[&Entry]) -> BTreeMap<Class, Validity> {
    let combined = |class: Class| {
        let results = || runs.iter().filter_map(|run| run.assessment.classes.get(&class).copied());
        let mut unconfirmed = runs.iter().flat_map(|run| &run.assessment.unconfirmed);
        let worst = results().max()?;
        let has_finding =
            worst == Validity::False || unconfirmed.any(|finding| finding.class == class);
        Some((class, if has_finding { worst } else { results().min()? }))
    };
    Class::ALL.into_iter().filter_map(combined).collect()
}

impl CellLine<'_> {
    /// Describes why the cell did not pass, with the classes that are invalid.
    fn problem(&self) -> String {
        if self.outcome != Outcome::Failed {
            return self.worst.detail.clone();
        }
        let names: BTreeSet<&str> =
            self.runs.iter().flat_map(|run| &run.anomalies).map(String::as_str).collect();
        let names = Vec::from_iter(names).join(", ");
        let invalid = self.classes.iter().filter(|(_, valid)| **valid == Validity::False);
        let classes: Vec<&str> = invalid.map(|(class, _)| class.name()).collect();
        if classes.is_empty() { names } else { format!("{names} ({})", classes.join(", ")) }
    }
}

impl Summary<'_> {
    /// Returns the night's result, or `None` if nothing ran.
    pub(crate) fn outcome(&self) -> Option<Outcome> {
        self.cells.iter().min_by_key(|line| line.worst.precedence()).map(|line| line.outcome)
    }

    /// Returns the command that explains `finding` of `entry`.
    pub(super) fn explain(&self, entry: &Entry, finding: &Finding) -> String {
        format!("highwater explain {}", self.dir.join(finding.evidence(&entry.run)).display())
    }

    fn unconfirmed_findings(&self) -> impl Iterator<Item = (&Entry, &Finding)> {
        self.unconfirmed.iter().flat_map(|entry| {
            entry.assessment.unconfirmed.iter().map(move |finding| (*entry, finding))
        })
    }

    /// Returns the lines that follow the headline.
    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.classes.is_empty() {
            let classes = self.classes.iter().map(|(class, valid)| format!("{class}: {valid}"));
            notes.push(classes.collect::<Vec<_>>().join(", "));
        }
        notes.extend(self.ended_early.iter().map(|reason| format!("ended early: {reason}")));
        if !self.evicted.is_empty() {
            let count = self.evicted.len();
            notes.push(format!("runs evicted for lack of space: {count} (listed in driver.log)"));
        }
        notes
    }

    fn headline(&self) -> String {
        let runs: usize =
            self.cells.iter().map(|line| line.passed + line.failed + line.unknown).sum();
        let failed = self.cells.iter().filter(|line| line.outcome == Outcome::Failed).count();
        let new = self.new.iter().filter(|one| one.change.is_bad()).count();
        let minutes = self.spent_ms / 60_000;
        let time = if minutes < 100 {
            format!("{minutes} min")
        } else {
            format!("{:.1} h", self.spent_ms as f64 / 3_600_000.0)
        };
        let cells = self.cells.len();
        format!(
            "{runs} runs in {time}: {failed} of {cells} cells failed, {new} new findings, \
             {} unconfirmed",
            self.unconfirmed_findings().count()
        )
    }
}

/// Formats the summary as Markdown for a CI job page.
pub(crate) fn markdown(summary: &Summary<'_>) -> String {
    let mut text = format!(
        "# Night of {}\n\n{}.\n",
        summary.begun_at.replace('T', " ").split('.').next().unwrap_or_default(),
        summary.headline()
    );
    for note in summary.notes() {
        let _ = writeln!(text, "\n{}", plain(&note));
    }
    text.push_str("\n## New tonight\n\n");
    if summary.new.is_empty() {
        text.push_str(if summary.nights_before == 0 {
            "Nothing failed; there is no earlier night to compare with.\n"
        } else {
            "Nothing.\n"
        });
    }
    for News { change, detail, entry } in &summary.new {
        let _ = writeln!(
            text,
            "- **{}** {}: {}\n  `{}`\n  `highwater explain {}`",
            plain(&entry.cell),
            change.words(),
            plain(detail),
            entry.command.replace('`', "'"),
            summary.dir.join(entry.evidence()).display()
        );
    }
    if !summary.unconfirmed.is_empty() {
        text.push_str("\n## Unconfirmed\n\nSeen once, not reproduced by a rerun.\n\n");
    }
    for (entry, finding) in summary.unconfirmed_findings() {
        let _ = writeln!(
            text,
            "- **{}** {}: {}\n  `{}`",
            plain(&entry.cell),
            finding.label(),
            plain(&finding.example),
            summary.explain(entry, finding)
        );
    }
    text.push_str("\n## All cells\n\n| cell | runs | passed | failed | unknown | findings | rerun |\n|---|--:|--:|--:|--:|---|---|\n");
    for line in &summary.cells {
        let runs = line.passed + line.failed + line.unknown;
        let what = plain(&line.problem());
        let again = if line.outcome == Outcome::Passed {
            String::new()
        } else {
            format!("`{}`", line.worst.command.replace('`', "'").replace('|', "\\|"))
        };
        let _ = writeln!(
            text,
            "| {} | {runs} | {} | {} | {} | {what} | {again} |",
            plain(line.name),
            line.passed,
            line.failed,
            line.unknown
        );
    }
    text
}

/// Formats the summary for a terminal.
pub(crate) fn text(summary: &Summary<'_>) -> String {
    let mut text = format!("{}\n", summary.headline());
    for note in summary.notes() {
        let _ = writeln!(text, "{note}");
    }
    if !summary.new.is_empty() {
        text.push_str("\nnew tonight\n");
    }
    for News { change, detail, entry } in &summary.new {
        let _ = writeln!(
            text,
            "  {} {}\n    {detail}\n    why    highwater explain {}\n    rerun  {}",
            entry.cell,
            change.words(),
            summary.dir.join(entry.evidence()).display(),
            entry.command
        );
    }
    if !summary.unconfirmed.is_empty() {
        text.push_str("\nunconfirmed: seen once, not reproduced by a rerun\n");
    }
    for (entry, finding) in summary.unconfirmed_findings() {
        let explain = summary.explain(entry, finding);
        let _ = writeln!(text, "  {}: {}\n    why    {explain}", entry.cell, finding.label());
    }
    let width = summary.cells.iter().map(|line| line.name.chars().count()).max().unwrap_or(0);
    let _ = writeln!(text, "\n{:<width$}  passed  failed  unknown", "cell");
    for line in &summary.cells {
        let why = line.problem();
        let row = format!(
            "{:<width$}  {:>6}  {:>6}  {:>7}  {why}",
            line.name, line.passed, line.failed, line.unknown
        );
        let _ = writeln!(text, "{}", row.trim_end());
    }
    text
}

/// Escapes Markdown and HTML syntax, and replaces line breaks with spaces.
fn plain(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '\n' | '\r' => plain.push(' '),
            '<' => plain.push_str("&lt;"),
            '|' | '*' | '_' | '`' | '[' | ']' | '\\' | '#' => plain.extend(['\\', letter]),
            other => plain.push(other),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::super::junit::junit;
    use super::super::suite::cells;
    use super::*;
    use crate::campaign::RunRecord;
    use crate::campaign::fixtures::{record, rerun};

    fn entry(cell: &str, outcome: Outcome, detail: &str) -> Entry {
        Entry { detail: detail.to_owned(), ..Entry::example(cell, outcome) }
    }

    fn entry_of(cell: &str, record: RunRecord) -> Entry {
        Entry { assessment: record.assessment, ..Entry::example(cell, record.outcome) }
    }

    fn frame() -> Frame {
        Frame {
            dir: "results/nightly/n".into(),
            begun_at: "2026-12-20T22:00:00.000Z".to_owned(),
            host: "ci".to_owned(),
            seed: 7,
            budget_ms: 600_000,
            spent_ms: 600_000,
            ended_early: None,
            evicted: Vec::new(),
        }
    }

    /// The common `JUnit` schema: each element's attributes and its allowed children, in order.
    const SCHEMA: &[(&str, &[&str], &[&str])] = &[
        ("testsuites", &[], &["testsuite"]),
        (
            "testsuite",
            &[
                "id",
                "package",
                "name",
                "timestamp",
                "hostname",
                "tests",
                "failures",
                "errors",
                "skipped",
                "time",
            ],
            &["properties", "testcase", "system-out", "system-err"],
        ),
        ("properties", &[], &["property"]),
        ("property", &["name", "value"], &[]),
        ("testcase", &["classname", "name", "time"], &["skipped", "error", "failure"]),
        ("failure", &["type", "message"], &[]),
        ("error", &["type", "message"], &[]),
        ("skipped", &["message"], &[]),
        ("system-out", &[], &[]),
        ("system-err", &[], &[]),
    ];

    #[test]
    fn junit_report_conforms_to_the_schema() {
        let text = "systems = [\"highwater\"]\n[faults]\na = \"\"\nb = \"\"\nc = \"\"\nd = \"\"";
        let cells = cells(text, &[]).unwrap();
        let tonight = [
            entry("highwater a", Outcome::Failed, "value \"1\" <lost> & gone\u{1}\nsecond line"),
            entry("highwater a", Outcome::Passed, ""),
            entry("highwater b", Outcome::Passed, ""),
            entry("highwater c", Outcome::Unknown, "too little"),
            entry("highwater d", Outcome::Unavailable, "no java"),
        ];
        let summary = summary(&cells, &tonight, &[], frame());
        let xml = junit(&summary);
        let document = roxmltree::Document::parse(&xml).unwrap_or_else(|e| panic!("{e}: {xml}"));
        for element in document.descendants().filter(roxmltree::Node::is_element) {
            let name = element.tag_name().name();
            let (_, attributes, children) =
                SCHEMA.iter().find(|(known, ..)| *known == name).unwrap();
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
        assert_eq!(counts, [Some("4"), Some("1"), Some("1"), Some("1")]);
        assert_eq!(suite.attribute("timestamp"), Some("2026-12-20T22:00:00"));
        let failure = document.descendants().find(|node| node.has_tag_name("failure")).unwrap();
        assert_eq!(
            failure.attribute("message"),
            Some("value \"1\" <lost> & gone\u{fffd}\nsecond line")
        );
    }

    #[test]
    fn unconfirmed_finding_makes_the_night_unknown_despite_passed_runs() {
        let cells = cells("systems = [\"highwater\", \"kafka\"]", &[]).unwrap();
        let tonight = [
            entry_of("highwater", record(&[])),
            entry_of("kafka", record(&[])),
            entry_of("kafka", rerun(&["stuck-hw"], &[])),
        ];
        let summary = summary(&cells, &tonight, &[], frame());
        assert_eq!(summary.outcome(), Some(Outcome::Unknown));
        for page in [text(&summary), markdown(&summary)] {
            assert!(page.contains("safety: valid, liveness: unknown"), "{page}");
            assert!(page.contains("stuck-hw") && page.contains("nightly/n/runs/x"), "{page}");
        }
        let json = serde_json::to_value(&summary).unwrap();
        assert_eq!(json["cells"][0]["classes"]["liveness"], true);
        assert_eq!(json["cells"][1]["classes"]["liveness"], "unknown");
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
    fn junit_has_a_case_per_class_and_per_failed_check() {
        let cells = cells("systems = [\"kafka:4.1.1\"]", &[]).unwrap();
        let record = rerun(&["stuck-hw", "wrong-answer/a.b"], &["wrong-answer/a.b"]);
        let tonight = [entry_of("kafka:4.1.1", record)];
        let xml = junit(&summary(&cells, &tonight, &[], frame()));
        let expected = [
            ":failure",
            " [safety]:ok",
            " [liveness]:error",
            " [conformance]:failure",
            " [performance]:ok",
            " [check a.b]:failure",
        ];
        assert_eq!(
            junit_cases(&xml),
            expected.map(|case| format!("kafka:4_1_1/kafka:4.1.1{case}"))
        );
        assert!(xml.contains(r#"tests="6" failures="3" errors="1" skipped="0""#), "{xml}");
        assert!(xml.contains(">seed 7: wrong-answer (a.b): example of wrong-answer"), "{xml}");
    }

    #[test]
    fn inconclusive_check_is_a_junit_error_only_if_no_run_decided_its_class() {
        let cells = cells("systems = [\"kafka\"]", &[]).unwrap();
        let mut unknown = Entry::example("kafka", Outcome::Unknown);
        let stored = r#"{"classes": {"conformance": "unknown"}, "inconclusive":
            {"a.b": {"status": "inconclusive", "class": "conformance", "reason": "timed out"}}}"#;
        unknown.assessment = serde_json::from_str(stored).unwrap();
        let tonight = [unknown, entry_of("kafka", record(&[]))];
        for (runs, element) in [(&tonight[..1], "error"), (&tonight[..], "skipped")] {
            let xml = junit(&summary(&cells, runs, &[], frame()));
            assert_eq!(junit_cases(&xml).pop(), Some(format!("kafka/kafka [check a.b]:{element}")));
            assert_eq!(xml.contains("<error"), element == "error", "{xml}");
            assert!(xml.contains(">seed 7: timed out"), "{xml}");
        }
    }

    #[test]
    fn markdown_lists_changes_first_and_escapes_messages() {
        let cells = cells("systems = [\"highwater\"]", &[]).unwrap();
        let tonight = [entry("highwater", Outcome::Failed, "<b>|x|</b>")];
        let summary = summary(&cells, &tonight, &[], frame());
        let page = markdown(&summary);
        let (new, all) = (page.find("fails in a new way"), page.find("All cells"));
        assert!(new.is_some() && new < all, "{page}");
        assert!(page.contains(r"&lt;b>\|x\|&lt;/b>"), "{page}");
        assert!(
            text(&summary).starts_with("1 runs in 10 min: 1 of 1 cells failed, 1 new findings")
        );
        assert_eq!(summary.outcome(), Some(Outcome::Failed));
    }
}
