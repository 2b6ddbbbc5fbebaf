//! Results of `highwater prove`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use checkers::Validity;
use report::document::Document;
use report::table::{Format, Table, Text};
use serde::{Deserialize, Serialize};

use super::attempt::TestKind;
use super::case::Case;

/// Options of `highwater prove`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The names of the bugs to test, in order.
    pub bugs: Vec<String>,
    pub seed: u64,
    /// Time limit for catching each bug.
    pub budget_ms: u64,
    /// Number of concurrent bugs or, with `random`, concurrent runs per bug.
    pub jobs: usize,
    /// Whether to ignore anomalies that are visible to the observer but not to clients.
    pub black_box_only: bool,
    /// Skip scenarios and use rounds and randomized runs, as `hunt` does.
    pub random: bool,
    /// Broker config overrides, as `KEY=VALUE`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub system_config: Vec<String>,
    /// Where runs are stored.
    pub results: PathBuf,
}

/// Options and results, as stored in `proof.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    pub settings: Settings,
    /// The result for each bug.
    pub lines: Vec<BugResult>,
}

/// The result for one bug.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BugResult {
    pub bug: String,
    /// The replication rule that the bug violates.
    pub(crate) rule: String,
    /// The bug's description.
    pub(crate) mistake: String,
    /// The reason why the bug has no externally visible effect, if it has none.
    pub(crate) unobservable: Option<String>,
    /// Every run with the bug.
    pub(crate) tries: Vec<Attempt>,
    /// How the bug was detected, or `None` if it was not.
    pub caught: Option<Detection>,
    /// The signatures of the built-in known issues, if they accept every finding of the catch.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) known_as: BTreeSet<String>,
    /// The control run, which repeats the detecting run with the bug disabled.
    pub control: Option<Control>,
    /// True if this bug's runs were interrupted.
    pub cut_short: bool,
}

/// A run with the bug.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Attempt {
    pub(crate) course: TestKind,
    pub seed: u64,
    pub(crate) took_ms: u64,
    /// Summary of the findings.
    pub found: String,
    /// The run's directory.
    pub run: PathBuf,
}

/// How a bug was caught.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Detection {
    /// The anomalies found, client-visible ones first.
    pub anomalies: Vec<String>,
    /// True if the anomalies were visible only to the observer, and not to clients.
    pub(crate) gray_box: bool,
    /// Time to detection, across all attempts.
    pub(crate) after_ms: u64,
    /// Seed of the run that detected the bug.
    pub seed: u64,
}

/// The result of a control run, in which the bug is disabled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Control {
    /// True if the run passed.
    pub clean: bool,
    /// Summary of the findings.
    pub found: String,
    /// The run's directory.
    pub run: PathBuf,
}

impl BugResult {
    /// Creates a result with no runs.
    pub(super) fn begin(case: &Case) -> Self {
        Self {
            bug: case.bug.to_owned(),
            rule: case.rule.to_owned(),
            mistake: case.mistake.to_owned(),
            unobservable: case.unobservable.map(str::to_owned),
            tries: Vec::new(),
            caught: None,
            known_as: BTreeSet::new(),
            control: None,
            cut_short: false,
        }
    }

    /// Returns true if no retry is needed: the runs were not interrupted and no control failed.
    pub(super) fn is_settled(&self) -> bool {
        !self.cut_short && self.control.as_ref().is_none_or(|control| control.clean)
    }

    /// Returns true if the bug was caught as a new finding with a clean control, or is unobservable.
    pub(crate) fn is_proven(&self) -> bool {
        let clean = self.control.as_ref().is_some_and(|control| control.clean);
        self.unobservable.is_some() || (self.caught.is_some() && self.known_as.is_empty() && clean)
    }
}

impl Proof {
    /// Returns `True` if all bugs are proven, `Unknown` if the rest were interrupted or none can be
    /// observed, and `False` otherwise.
    pub fn validity(&self) -> Validity {
        let all = |is: fn(&BugResult) -> bool| self.lines.iter().all(is);
        if all(BugResult::is_proven) && !all(|line| line.caught.is_none()) {
            Validity::True
        } else if all(|line| line.is_proven() || line.cut_short) {
            Validity::Unknown
        } else {
            Validity::False
        }
    }

    /// Returns the median time to detection of the caught bugs.
    fn median_ms(&self) -> Option<u64> {
        let mut times: Vec<u64> =
            self.lines.iter().filter_map(|line| Some(line.caught.as_ref()?.after_ms)).collect();
        times.sort_unstable();
        times.get(times.len().checked_sub(1)? / 2).copied()
    }

    pub(super) fn summary(&self) -> String {
        let count = |is: fn(&BugResult) -> bool| self.lines.iter().filter(|line| is(line)).count();
        let caught = count(|line| line.caught.is_some());
        let dirty = count(|line| line.control.as_ref().is_some_and(|control| !control.clean));
        let hidden = count(|line| line.unobservable.is_some());
        let cut = match count(|line| line.cut_short) {
            0 => String::new(),
            cut => format!("; {cut} interrupted"),
        };
        let known = match count(|line| !line.known_as.is_empty()) {
            0 => String::new(),
            known => format!("; {known} accepted by the built-in known issues"),
        };
        let median = self
            .median_ms()
            .map_or_else(String::new, |ms| format!(", median time {:.1} s", ms as f64 / 1000.0));
        format!(
            "{caught} of {} bugs caught{median}; {hidden} unobservable; {dirty} control runs \
             failed{known}{cut}",
            self.lines.len()
        )
    }
}

/// Returns a table row in the order of [`COLUMNS`].
fn cells(line: &BugResult) -> [String; 9] {
    let last = line.tries.last();
    let tries = line.tries.len().to_string();
    let course = last.map_or_else(String::new, |last| last.course.words().to_owned());
    let control = match &line.control {
        Some(control) if control.clean => "clean".to_owned(),
        Some(control) => format!("NOT CLEAN: {}", control.found),
        None => "-".to_owned(),
    };
    let missed = |why| [why, "-", "-", "-"].map(str::to_owned);
    let [by, visibility, after, seed] = match &line.caught {
        Some(catch) => [
            if line.known_as.is_empty() {
                catch.anomalies.join(", ")
            } else {
                format!("ACCEPTED AS KNOWN: {}", Vec::from_iter(line.known_as.clone()).join(", "))
            },
            if catch.gray_box { "gray-box" } else { "black-box" }.to_owned(),
            format!("{:.1} s", catch.after_ms as f64 / 1000.0),
            catch.seed.to_string(),
        ],
        None if line.unobservable.is_some() => missed("unobservable"),
        None if line.cut_short => missed("interrupted"),
        None => missed("NOT CAUGHT"),
    };
    [line.bug.clone(), line.rule.clone(), by, visibility, after, tries, course, seed, control]
}

const COLUMNS: [&str; 9] =
    ["bug", "rule", "caught by", "visibility", "time", "attempts", "test", "seed", "control"];

/// Adds a row for each bug, and the reasons why some are unobservable.
pub(super) fn list_results(document: &mut Document, proof: &Proof) {
    // Descriptions would make the rows too wide for a terminal.
    let is_wide = document.format == Format::Markdown;
    let mut table = Table::default().columns(COLUMNS).columns(is_wide.then_some("description"));
    for line in &proof.lines {
        table.row(cells(line).into_iter().chain(is_wide.then(|| line.mistake.clone())));
    }
    document.table(&table);
    for line in &proof.lines {
        if let Some(reason) = &line.unobservable {
            document.line(Text::Prose(format!("`{}` is unobservable: {reason}", line.bug)));
        }
    }
}

/// Formats the results for the terminal.
pub fn text(proof: &Proof) -> String {
    let mut document = Document::new(Format::Terminal);
    list_results(&mut document, proof);
    document.footer(&proof.summary());
    document.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(after_ms: Option<u64>, clean: bool) -> BugResult {
        BugResult {
            bug: "r1-x".into(),
            rule: "R1".into(),
            mistake: "m".into(),
            unobservable: None,
            tries: Vec::new(),
            caught: after_ms.map(|after_ms| Detection {
                anomalies: vec!["lost-write".into()],
                gray_box: false,
                after_ms,
                seed: 7,
            }),
            known_as: BTreeSet::new(),
            control: Some(Control { clean, found: "x".into(), run: PathBuf::new() }),
            cut_short: false,
        }
    }

    fn proof(lines: Vec<BugResult>) -> Proof {
        let settings = Settings {
            system_config: Vec::new(),
            bugs: Vec::new(),
            seed: 7,
            budget_ms: 120_000,
            jobs: 1,
            black_box_only: false,
            random: false,
            results: PathBuf::new(),
        };
        Proof { settings, lines }
    }

    #[test]
    fn proof_is_valid_if_all_bugs_are_caught_with_clean_controls() {
        let good = || line(Some(1), true);
        let hidden =
            BugResult { unobservable: Some("so".into()), caught: None, ..line(None, false) };
        let cut = || BugResult { control: None, cut_short: true, ..line(None, true) };
        for (lines, validity) in [
            (vec![good()], Validity::True),
            (vec![good(), line(None, true)], Validity::False),
            (vec![line(Some(1), false)], Validity::False),
            (vec![good(), hidden.clone()], Validity::True),
            (vec![hidden], Validity::Unknown),
            (vec![good(), cut()], Validity::Unknown),
            (vec![line(None, true), cut()], Validity::False),
        ] {
            assert_eq!(proof(lines.clone()).validity(), validity, "{lines:?}");
        }
    }

    #[test]
    fn catch_that_known_issues_accept_fails_the_proof() {
        let proof =
            proof(vec![BugResult { known_as: ["a.b".into()].into(), ..line(Some(1), true) }]);
        assert_eq!(proof.validity(), Validity::False);
        let output = text(&proof);
        assert!(output.contains("ACCEPTED AS KNOWN: a.b") && output.contains("; 1 accepted by"));
    }

    #[test]
    fn interrupted_bugs_and_failed_controls_are_retried() {
        assert!(line(Some(1), true).is_settled() && line(None, true).is_settled());
        assert!(!line(Some(1), false).is_settled());
        assert!(!BugResult { control: None, cut_short: true, ..line(None, true) }.is_settled());
    }

    #[test]
    fn table_highlights_missed_bugs_and_failed_controls() {
        let output = text(&proof(vec![line(Some(9_000), false), line(None, true)]));
        assert!(output.contains("NOT CLEAN: x") && output.contains("NOT CAUGHT"), "{output}");
        assert!(output.contains("1 of 2 bugs caught, median time 9.0 s"), "{output}");
    }
}
