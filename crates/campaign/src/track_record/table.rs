//! The results of a track record, as text and as a Markdown table.

use std::collections::BTreeMap;
use std::path::PathBuf;

use checkers::Validity;
use report::document::Document;
use report::table::{Format, Table, Text};
use rig::scenario::{Bug, Scenario};
use serde::Serialize;

use crate::result::{Attempt, Outcome, RunRecord, Target};

const COLUMNS: [&str; 8] = [
    "bug",
    "defect",
    "affected",
    "fixed",
    "anomaly",
    "reproduced",
    "valid with the fix",
    "caught by",
];

/// The results for one bug.
#[derive(Clone, Debug, Serialize)]
pub struct Row {
    pub(super) bug: String,
    title: String,
    anomaly: String,
    pub(super) affected: Tally,
    pub(super) fixed: Tally,
    /// True if a check other than the scenario's own `expect` steps reported the anomaly.
    by_general_checker: bool,
}

/// The runs on one release.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Tally {
    pub(super) version: String,
    runs: Vec<PathBuf>,
    /// The number of runs with the anomaly on the affected release, or of valid runs on the other.
    as_expected: usize,
    /// The number of runs that lack the evidence to show or rule out the bug.
    unknown: usize,
    /// The number of unknown runs whose cluster this host could not start.
    missing_prerequisite: usize,
}

impl Row {
    pub(super) fn new(scenario: &Scenario, bug: &Bug) -> Self {
        let runs = |version: &String| Tally { version: version.clone(), ..Tally::default() };
        Self {
            bug: scenario.source.first().unwrap_or(&scenario.name).clone(),
            title: scenario.title.clone(),
            anomaly: bug.anomaly.clone(),
            affected: runs(&bug.affected),
            fixed: runs(&bug.fixed),
            by_general_checker: false,
        }
    }

    pub(super) fn add(&mut self, is_affected: bool, record: &RunRecord) {
        let (target, findings) =
            (Target::of_anomalies(vec![self.anomaly.clone()]), &record.assessment.findings);
        let mut found = findings.iter().filter(|it| is_affected && target.is_shown_by(it));
        // Any failure counts against the fixed release.
        let shows_defect = if is_affected {
            found.clone().next().is_some()
        } else {
            record.outcome == Outcome::Failed
        };
        let attempt = Attempt::of(record, shows_defect);
        let is_expected =
            attempt == if is_affected { Attempt::Reproduced } else { Attempt::Passed };
        self.by_general_checker |=
            found.any(|it| !it.check.as_ref().is_some_and(|check| check.starts_with("scenario.")));
        let runs = if is_affected { &mut self.affected } else { &mut self.fixed };
        runs.runs.push(record.dir.clone());
        runs.as_expected += usize::from(is_expected);
        runs.unknown += usize::from(attempt == Attempt::Inconclusive);
        runs.missing_prerequisite += usize::from(record.lacks_prerequisite());
    }

    /// Returns valid if the bug was reproduced and the fixed release was only ever valid.
    pub fn validity(&self) -> Validity {
        let Self { affected, fixed, .. } = self;
        let is_missed = affected.as_expected == 0;
        if (is_missed && affected.unknown == 0)
            || fixed.as_expected + fixed.unknown < fixed.runs.len()
        {
            Validity::False
        } else if is_missed || fixed.unknown > 0 {
            Validity::Unknown
        } else {
            Validity::True
        }
    }

    /// Returns the header of the Markdown table, and this row.
    fn markdown(&self) -> (String, String) {
        let caught_by = match (self.affected.as_expected, self.by_general_checker) {
            (0, _) => "nothing",
            (_, true) => "a general checker",
            (_, false) => "the scenario's `expect`",
        };
        let mut table = Table::default().columns(COLUMNS);
        table.row([
            Text::from(&self.bug),
            Text::Prose(self.title.clone()),
            Text::from(&self.affected.version),
            Text::from(&self.fixed.version),
            Text::Code(self.anomaly.clone()),
            Text::from(self.affected.rate()),
            Text::from(self.fixed.rate()),
            Text::Prose(caught_by.to_owned()),
        ]);
        let mut lines = table.lines(Format::Markdown);
        let row = lines.pop().unwrap_or_default();
        (lines.join("\n") + "\n", row)
    }
}

impl Tally {
    fn rate(&self) -> String {
        let unknown =
            if self.unknown > 0 { format!(" ({} unknown)", self.unknown) } else { String::new() };
        format!("{} of {}{unknown}", self.as_expected, self.runs.len())
    }
}

/// Formats the results for a terminal.
pub fn text(rows: &[Row]) -> String {
    let mut document = Document::new(Format::Terminal);
    for Row { bug, anomaly, affected, fixed, .. } in rows {
        let (with_bug, with_fix) = (&affected.version, &fixed.version);
        document.line(format!(
            "{bug}: {anomaly} in {} on {with_bug}; {} valid on {with_fix}",
            affected.rate(),
            fixed.rate()
        ));
    }
    let caught = rows.iter().filter(|row| row.validity() == Validity::True).count();
    document
        .footer(&format!("{caught} of {} bugs reproduced, and absent with their fix", rows.len()));
    document.finish().trim_end().to_owned()
}

/// Returns `before` with `row` in its table. Keeps the other rows and all other text.
pub fn page(before: &str, row: &Row) -> String {
    let before = before.replace("\r\n", "\n");
    let with_gap = format!("{before}{}", if before.is_empty() { "" } else { "\n" });
    let (header, new) = row.markdown();
    let (head, rest) = before.split_once(&header).unwrap_or((&with_gap, ""));
    let table: Vec<&str> =
        rest.split_inclusive('\n').take_while(|line| line.starts_with('|')).collect();
    let tail = &rest[table.concat().len()..];
    // Ignore escapes in the bug's name, which a page may have with or without them.
    let lines = table
        .into_iter()
        .chain([new.as_str()])
        .map(|line| (line.split(" | ").next().map(|bug| bug.replace('\\', "")), line.trim_end()));
    let lines: Vec<&str> = lines.collect::<BTreeMap<_, _>>().into_values().collect();
    format!("{head}{header}{}\n{tail}", lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use checkers::GapOrigin;

    use super::*;
    use crate::result::UNAVAILABLE;
    use crate::result::fixtures::{record, record_of, undecided, with_gap};

    fn row(name: &str, affected: &[&str], fixed: Outcome) -> Row {
        let (affected_version, anomaly) = ("1".to_owned(), "lost-write".to_owned());
        let bug =
            Bug { affected: affected_version, fixed: "2".into(), anomaly, upgrade_from: None };
        let mut row = Row::new(&Scenario { name: name.into(), ..Scenario::default() }, &bug);
        row.add(true, &record(affected));
        let run = if fixed == Outcome::Unknown { undecided(GapOrigin::Host) } else { record(&[]) };
        row.add(false, &RunRecord { outcome: fixed, ..run });
        row
    }

    #[test]
    fn bug_counts_only_with_its_own_anomaly_and_a_valid_fixed_release() {
        for (found, fixed, expected) in [
            ("lost-write", Outcome::Passed, Validity::True),
            ("duplicate", Outcome::Passed, Validity::False),
            ("lost-write", Outcome::Failed, Validity::False),
            ("lost-write", Outcome::Unknown, Validity::Unknown),
        ] {
            assert_eq!(row("a", &[found], fixed).validity(), expected, "{found}, {fixed:?}");
        }
    }

    #[test]
    fn run_that_another_violation_cut_short_does_not_miss_the_bug() {
        let mut row = row("a", &["duplicate"], Outcome::Passed);
        let crashed = record(&["node-crash"]).evidence.run;
        row.add(true, &record_of(with_gap(crashed, "lost-write", GapOrigin::Unexplained)));
        assert_eq!(row.validity(), Validity::Unknown);
    }

    #[test]
    fn prerequisite_is_missing_only_if_the_host_kept_the_cluster_from_starting() {
        let unavailable = |origin| {
            let mut run = RunRecord { outcome: Outcome::Unavailable, ..undecided(origin) };
            run.evidence.run.add_gap(UNAVAILABLE, origin, String::new());
            run
        };
        for (run, expected) in [
            (unavailable(GapOrigin::Host), 1),
            (unavailable(GapOrigin::Cluster), 0),
            (undecided(GapOrigin::Host), 0),
        ] {
            let mut row = row("a", &["lost-write"], Outcome::Passed);
            row.add(false, &run);
            let json = serde_json::to_value(&row).unwrap();
            assert_eq!(json["fixed"]["unknown"], 1);
            assert_eq!(json["fixed"]["missing_prerequisite"], expected);
        }
    }

    #[test]
    fn page_replaces_only_the_row_of_the_same_bug() {
        let [a, b] = ["a", "b"].map(|name| row(name, &["lost-write"], Outcome::Passed));
        let both = page(&(page("# T\n", &b) + "\n| b | other table |\n"), &a);
        let missed = row("b", &["duplicate"], Outcome::Passed);
        let ((header, first), (_, second)) = (a.markdown(), missed.markdown());
        let expected = format!("# T\n\n{header}{first}\n{second}\n\n| b | other table |\n");
        assert_eq!(page(&both, &missed), expected);
    }

    #[test]
    fn page_of_an_earlier_release_is_updated_in_place() {
        let before = "| bug | defect | affected | fixed | anomaly | reproduced | valid with the fix \
                      | caught by |\n|---|---|---|---|---|---|---|---|\n| lib#1 | old |\n";
        let after = page(before, &row("lib#1", &["lost-write"], Outcome::Passed));
        assert!(after.lines().count() == 3 && !after.contains("old"), "{after}");
    }
}
