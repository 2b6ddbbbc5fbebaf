//! The parts of a report.

use checkers::Validity;
use checkers::counted;
use report::table::Table;
use serde::{Deserialize, Serialize};

use super::finding::{Reported, Standing};
use crate::result::RecordCounts;

/// The result of a campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    Passed,
    Failed,
    /// Nothing failed, but the campaign lacks evidence that it needs to pass.
    Incomplete,
}

impl Status {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Passed => "PASSED",
            Self::Failed => "FAILED",
            Self::Incomplete => "INCOMPLETE",
        }
    }
}

impl From<Status> for Validity {
    fn from(status: Status) -> Self {
        match status {
            Status::Passed => Self::True,
            Status::Failed => Self::False,
            Status::Incomplete => Self::Unknown,
        }
    }
}

/// The number of runs with each result, without reruns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunCounts {
    pub(crate) passed: u64,
    /// The runs whose findings are all accepted or known issues.
    pub(crate) known: u64,
    pub(crate) failed: u64,
    pub(crate) unknown: u64,
}

impl RunCounts {
    pub(crate) const fn total(self) -> u64 {
        self.passed + self.known + self.failed + self.unknown
    }

    /// Returns each count with the name of its result.
    pub(super) const fn by_result(self) -> [(u64, &'static str); 4] {
        let Self { passed, known, failed, unknown } = self;
        [(failed, "failed"), (unknown, "unknown"), (known, "known"), (passed, "passed")]
    }

    pub(super) fn describe(self) -> String {
        let parts = self.by_result().into_iter().filter(|(count, _)| *count > 0);
        let parts: Vec<_> = parts.map(|(count, result)| format!("{count} {result}")).collect();
        if parts.is_empty() { "none".to_owned() } else { parts.join(", ") }
    }
}

/// An element of a list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Item {
    pub(crate) title: String,
    pub(crate) details: Vec<String>,
    /// Commands and paths, with their labels.
    pub(crate) fields: Vec<(String, String)>,
}

impl Item {
    pub(crate) fn new(title: impl Into<String>) -> Self {
        Self { title: title.into(), ..Self::default() }
    }

    pub(crate) fn detail(mut self, text: impl Into<String>) -> Self {
        self.details.push(text.into());
        self
    }

    pub(crate) fn field(mut self, label: &str, value: impl Into<String>) -> Self {
        self.fields.push((label.to_owned(), value.into()));
        self
    }
}

/// A list or a table, which is omitted if it is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Section {
    pub(crate) title: String,
    pub(crate) items: Vec<Item>,
    /// The header, and then the rows.
    pub(crate) rows: Vec<Vec<String>>,
}

impl Section {
    pub(crate) fn new(title: impl Into<String>, items: impl IntoIterator<Item = Item>) -> Self {
        Self { title: title.into(), items: Vec::from_iter(items), rows: Vec::new() }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.items.is_empty() && self.rows.len() < 2
    }

    pub(crate) fn table(&self) -> Table {
        let mut table = Table::default();
        let Some((header, rows)) = self.rows.split_first() else { return table };
        let rows = || rows.iter().filter(|row| row.len() == header.len());
        for (column, title) in header.iter().enumerate() {
            let is_numeric = rows().all(|row| row[column].parse::<u64>().is_ok());
            table = if is_numeric { table.numbers([title]) } else { table.columns([title]) };
        }
        rows().for_each(|row| table.row(row));
        table
    }
}

/// The contents of `report.json`. Its paths are relative to the campaign's directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    pub status: Status,
    /// `Night` or `Hunt`.
    pub(crate) kind: String,
    /// Start time in UTC, in RFC 3339 format.
    pub(crate) begun_at: String,
    pub(crate) spent_ms: u64,
    /// Short reasons why the campaign cannot pass, apart from its findings.
    pub(crate) shortcomings: Vec<String>,
    /// The version and hash of each build, and what follows them in its line.
    pub(crate) builds: Vec<(String, String)>,
    /// True if a build differs from that of the previous night.
    pub(crate) has_new_build: bool,
    pub(crate) records: RecordCounts,
    pub(crate) runs: RunCounts,
    /// Further facts, with their labels.
    pub(crate) notes: Vec<(String, String)>,
    /// Most urgent first.
    pub(crate) findings: Vec<Reported>,
    pub(crate) untested: Vec<Item>,
    pub(crate) details: Vec<Section>,
}

impl Report {
    pub fn title(&self) -> String {
        format!("{} of {} UTC", self.kind, crate::findings::minute(&self.begun_at))
    }

    /// Returns the status and its reasons.
    pub fn headline(&self) -> String {
        format!("{}: {}", self.status.name(), self.reasons())
    }

    pub(super) fn reasons(&self) -> String {
        let counts = |is_open: bool| {
            let groups = self.findings.chunk_by(|a, b| a.standing == b.standing);
            let groups = groups.filter(move |group| group[0].standing.is_open() == is_open);
            groups.map(|group| group[0].standing.counted(group.len() as u64))
        };
        let mut parts: Vec<_> =
            counts(true).chain(self.shortcomings.clone()).chain(counts(false)).collect();
        if parts.is_empty() {
            parts.push("no findings".to_owned());
        }
        let (runs, time) = (counted(self.runs.total(), "run"), duration_text(self.spent_ms));
        format!("{}; {runs} in {time}", parts.join(", "))
    }

    /// Returns the labeled lines that follow the headline.
    pub(super) fn facts(&self) -> Vec<(&str, String)> {
        let mut facts: Vec<_> = self
            .builds
            .iter()
            .map(|(build, remark)| ("build", format!("{build}{remark}")))
            .collect();
        facts.extend([
            ("writes", self.records.describe_writes()),
            ("visibility", self.records.describe_visibility()),
            ("runs", self.runs.describe()),
        ]);
        facts.extend(self.notes.iter().map(|(label, text)| (label.as_str(), text.clone())));
        facts
    }

    /// Returns the findings that get an entry. Known issues are only counted, and in the details.
    pub(super) fn entries(&self) -> impl Iterator<Item = &Reported> {
        self.findings.iter().filter(|finding| finding.standing != Standing::Known)
    }
}

pub(crate) fn duration_text(ms: u64) -> String {
    match ms / 1_000 {
        seconds @ ..60 => format!("{seconds} s"),
        seconds @ ..3_600 => format!("{} min {} s", seconds / 60, seconds % 60),
        seconds => format!("{} h {} min", seconds / 3_600, seconds / 60 % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_of_the_first_format_is_read_completely() {
        let stored: serde_json::Value = include_str!("report-1.json").parse().unwrap();
        let report: Report = crate::migrate::REPORT.read(stored.clone()).unwrap();
        assert_eq!(serde_json::json!(report), stored);
        assert_eq!(report.headline(), "FAILED: 1 ongoing finding; 9 runs in 1 min 21 s");
    }

    #[test]
    fn duration_keeps_its_two_largest_units() {
        let texts = [12_000, 172_000, 21_540_000].map(duration_text);
        assert_eq!(texts, ["12 s", "2 min 52 s", "5 h 59 min"]);
    }
}
