//! Groups a hunt's results.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use checkers::Pairs;
use checkers::{Class, Validity};
use cluster::Crashed;
use history::History;
use rig::store::build::Build;
use serde::Serialize;

use crate::code_coverage::Executed;
use crate::findings::{Defects, Sighting};
use crate::known::IssueStatus;
use crate::result::{Finding, Outcome, RecordCounts, RiskyStateCounts, RunRecord, labels};
use crate::rounds::Coverage;
use crate::runner::Shard;

/// The identity of a run within its hunt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Origin {
    pub seed: u64,
    /// The command that repeats the run.
    pub command: String,
    /// The time from the start of the hunt to the run's result.
    pub(crate) after_ms: u64,
}

/// Runs with the same findings, or with the same reason for an unknown result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Group {
    pub(super) runs: u64,
    /// The seed of each run, which is also the name of its directory.
    pub(super) seeds: Vec<u64>,
    /// The most severe class of the findings.
    #[serde(skip_serializing_if = "Option::is_none")]
    class: Option<Class>,
    /// An example or a reason from the first run.
    pub(super) example: String,
    /// The directory of the first run.
    run: PathBuf,
    #[serde(flatten)]
    pub(super) first: Origin,
    /// The number of these runs that have only unconfirmed findings.
    #[serde(skip)]
    undecided: u64,
}

impl Group {
    /// Creates an empty group for a finding of `record`, or else for its unknown result.
    fn new(record: &RunRecord, origin: &Origin, worst: Option<&Finding>) -> Self {
        let (dir, mut first) = (&record.dir, origin.clone());
        let (example, run) = match worst {
            Some(finding) => {
                first.command = finding.command(dir, &origin.command);
                (finding.example.clone(), finding.evidence(dir))
            }
            None => (record.assessment.reason(), dir.clone()),
        };
        let class = worst.map(|finding| finding.class);
        Self { runs: 0, seeds: Vec::new(), class, example, run, first, undecided: 0 }
    }
}

/// The results of a hunt, as stored in `hunt.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Findings {
    /// The seed of the first run. Later runs count up from it.
    pub seed: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<Shard>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub software: Option<Build>,
    /// True if the software was replaced during the hunt.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub software_changed: bool,
    /// The optional parts that could not be set up, with the reasons.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub omitted: BTreeSet<String>,
    /// The last error, if no cluster could be started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unavailable: Option<String>,
    /// The number of finished runs, without reruns: the sum of the next five fields.
    pub runs: u64,
    pub valid: u64,
    pub(crate) known_runs: u64,
    pub(crate) invalid_runs: u64,
    pub(crate) unconfirmed_runs: u64,
    pub(crate) unknown_runs: u64,
    /// The runs that the budget, `--stop-at` or a signal ended before they had a result.
    pub(crate) stopped_runs: u64,
    pub(crate) took_ms: u64,
    /// Safety findings and confirmed findings, by the anomalies and checks that occurred together.
    pub anomalies: BTreeMap<String, Group>,
    /// The same findings, by defect.
    #[serde(flatten)]
    pub defects: Defects,
    #[serde(skip)]
    pub(super) records: RecordCounts,
    pub known_issues: Vec<IssueStatus>,
    /// Findings that match a known issue, grouped like `anomalies`.
    pub known: BTreeMap<String, Group>,
    /// Findings that no rerun reproduced, grouped in the same way.
    pub unconfirmed: BTreeMap<String, Group>,
    /// Unknown runs, by the checkers that could not decide and the inconclusive checks.
    pub unknown: BTreeMap<String, Group>,
    /// The runs whose history, logs and data were deleted for lack of space.
    pub evicted: Vec<PathBuf>,
    /// The reason why the hunt ended before its budget was spent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_early: Option<String>,
    /// The number of `crash-at` kills per file system call.
    pub(crate) crashes: BTreeMap<String, u64>,
    /// The file system calls at which `crash-at` could have killed a node.
    pub(crate) file_calls: BTreeSet<String>,
    #[serde(rename = "situations")]
    pub(crate) risky_states: RiskyStateCounts,
    /// The reached part of `risky_states`.
    pub(crate) transitions: RiskyStateCounts,
    #[serde(skip_serializing_if = "Pairs::is_empty")]
    pub(crate) pairs: Pairs,
    /// The rounds and their lanes. Each session of rounds on one cluster counts as one of `runs`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) experiments: Option<Coverage>,
    /// What the runs with a verdict have executed, with `--coverage`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Executed>,
}

impl Findings {
    /// Counts a run on `system`. Returns true if it is the first of a group or of a defect.
    pub(crate) fn add(&mut self, record: &RunRecord, system: &str, origin: &Origin) -> bool {
        if record.is_stopped() {
            self.stopped_runs += 1;
            return false;
        }
        let assessment = &record.assessment;
        let defects_before = self.defects.failing.0.len();
        let run = Sighting { system, command: &origin.command, dir: &record.dir };
        self.defects.failing.add(&assessment.findings, run);
        self.defects.unconfirmed.add(&assessment.unconfirmed, run);
        self.defects.known.add(&assessment.known, run);
        self.records += assessment.record_counts();
        let mut is_new = self.defects.failing.0.len() > defects_before;
        let mut join =
            |groups: &mut BTreeMap<String, Group>, key, worst: Option<&Finding>, is_undecided| {
                let group = groups.entry(key).or_insert_with(|| Group::new(record, origin, worst));
                is_new |= group.runs == 0;
                group.runs += 1;
                group.undecided += u64::from(is_undecided);
                group.seeds.push(origin.seed);
            };
        for (groups, findings) in [
            (&mut self.anomalies, &assessment.findings),
            (&mut self.known, &assessment.known),
            (&mut self.unconfirmed, &assessment.unconfirmed),
        ] {
            // Lanes fail independently of each other, and follow the other findings.
            let together = findings.chunk_by(|_, next| next.lane_run.is_none());
            for (index, findings) in together.enumerate() {
                let worst = findings.iter().min_by_key(|finding| finding.class);
                join(
                    groups,
                    labels(findings),
                    worst,
                    index == 0 && record.outcome == Outcome::Unknown,
                );
            }
        }
        self.risky_states = RiskyStateCounts::sum([&self.risky_states, &assessment.risky_states]);
        self.transitions = self.risky_states.reached();
        self.pairs.add(&assessment.pairs);
        self.runs += 1;
        match record.outcome {
            Outcome::Passed => self.valid += 1,
            Outcome::Known => self.known_runs += 1,
            Outcome::Failed => self.invalid_runs += 1,
            _ if record.has_findings() => self.unconfirmed_runs += 1,
            _ => {
                self.unknown_runs += 1;
                let sources = assessment.reasons.keys().chain(assessment.inconclusive.keys());
                let key = sources.map(String::as_str).collect::<Vec<_>>().join(", ");
                join(&mut self.unknown, key, None, false);
            }
        }
        self.merge_confirmed();
        is_new
    }

    /// Moves the runs whose findings another seed has since confirmed to that seed's group.
    fn merge_confirmed(&mut self) {
        for (key, group) in &mut self.anomalies {
            let Some(earlier) = self.unconfirmed.remove(key) else { continue };
            group.runs += earlier.runs;
            group.seeds.extend(earlier.seeds);
            self.unconfirmed_runs -= earlier.undecided;
            self.invalid_runs += earlier.undecided;
        }
    }

    /// Returns the hunt's verdict: invalid if any run was invalid, valid if at least one run was
    /// valid or known and none had an unconfirmed finding, and unknown otherwise.
    pub fn validity(&self) -> Validity {
        // A session with an unknown result may have judged all but its last round.
        let is_tested = self.valid + self.known_runs > 0
            || self.experiments.as_ref().is_some_and(Coverage::has_verdicts);
        if self.invalid_runs > 0 {
            Validity::False
        } else if is_tested && self.unconfirmed_runs == 0 && !self.software_changed {
            Validity::True
        } else {
            Validity::Unknown
        }
    }

    /// Formats the number of runs with each result.
    pub(crate) fn counts(&self) -> String {
        let known = if self.known_runs > 0 {
            format!("{} known, ", self.known_runs)
        } else {
            String::new()
        };
        let stopped = match self.stopped_runs {
            0 => String::new(),
            runs => format!("; {runs} more stopped before the end"),
        };
        format!(
            "{} valid, {known}{} invalid, {} unconfirmed, {} unknown{stopped}",
            self.valid, self.invalid_runs, self.unconfirmed_runs, self.unknown_runs
        )
    }
}

/// Returns the file system calls at which nodes were killed.
pub(crate) fn crashes(history: &History) -> Vec<Crashed> {
    let faults = history.faults().attempts.iter();
    let reports = faults.flat_map(|fault| fault.injection.iter().chain(&fault.heals));
    let evidence = reports.flat_map(|report| report.evidence.values());
    let calls = evidence.flat_map(|evidence| evidence.at.iter().chain(&evidence.and_at));
    calls.filter_map(|call| serde_json::from_value(call.clone()).ok()).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::known::statuses;
    use crate::known::tests::{ENTRY, known};
    use crate::reporting::Extent;
    use crate::result::fixtures::{caused_by, kafka, record, rerun};

    fn text(findings: &Findings, extent: Extent) -> String {
        findings.report(Path::new("hunt"), "").text(Path::new("hunt"), extent)
    }

    fn unknown(checker: &str, reason: &str) -> RunRecord {
        let mut record = RunRecord { outcome: Outcome::Unknown, ..record(&[]) };
        record.assessment.reasons.insert(checker.to_owned(), reason.to_owned());
        record
    }

    fn findings(records: impl IntoIterator<Item = RunRecord>) -> Findings {
        let mut findings = Findings::default();
        for (seed, record) in (0..).zip(records) {
            let origin = Origin { seed, command: format!("test {seed}"), after_ms: 0 };
            let record = RunRecord { dir: format!("hunt/{seed}").into(), ..record };
            findings.add(&record, "kafka", &origin);
        }
        findings
    }

    #[test]
    fn summary_shows_counts_groups_reasons_and_evictions() {
        let mut findings = findings([
            record(&[]),
            record(&["lost-write"]),
            rerun(&["stuck-hw"], &[]),
            unknown("coverage", "no writes\nlast lines"),
            unknown("timeout", "killed after 700 s"),
            unknown("timeout", "killed after 800 s"),
        ]);
        findings.evicted.push("hunt/3".into());
        let expected = "\
FAILED: 1 new finding, 1 unconfirmed finding; 6 runs in 0 s
writes      none recorded
visibility  not observed
runs        1 failed, 4 unknown, 1 passed
seed        0
evicted     for lack of space (see --keep): seeds 3

findings
  new: An acknowledged write was lost
    lost-write on kafka [safety] in 1 run.
    example of lost-write (line 2)
    why    highwater explain hunt/1
    rerun  test 1
  unconfirmed: A write was not acknowledged after the faults
    stuck-hw on kafka [liveness] in 1 run. No rerun has reproduced it.
    example of stuck-hw (line 2)
    why    highwater explain hunt/2
    rerun  test 2

runs without a verdict
  timeout x 2
    killed after 700 s
    seeds  4, 5
    rerun  test 4
  coverage x 1
    no writes
      last lines
    seeds  3
    rerun  test 3
";
        assert_eq!(text(&findings, Extent::WithDetails), expected);
    }

    #[test]
    fn known_issue_that_was_not_reproduced_is_only_in_the_details() {
        let mut findings = findings([record(&[])]);
        findings.known_issues = statuses(&known(ENTRY), &[&kafka("4.4.0")], &[], &[]);
        let brief = text(&findings, Extent::Brief);
        assert!(brief.starts_with("PASSED: no findings") && !brief.contains("a.b"), "{brief}");
        assert!(text(&findings, Extent::WithDetails).contains("a.b: not reproduced"));
    }

    #[test]
    fn runs_are_grouped_by_check_regardless_of_message() {
        let mut reworded = record(&["wrong-answer/a"]);
        reworded.assessment.findings[0].example = "another message".into();
        let found = findings([record(&["wrong-answer/a"]), record(&["wrong-answer/b"]), reworded]);
        assert_eq!(found.anomalies["wrong-answer (a)"].seeds, [0, 2]);
        assert_eq!(found.anomalies["wrong-answer (b)"].seeds, [1]);
    }

    #[test]
    fn crashes_are_grouped_by_their_stack_trace() {
        let crash = |id| caused_by(id, &["node-crash/recovery.after-heal"]);
        let found = findings(["crash:A:X.y", "crash:B:X.y", "crash:A:X.y"].map(crash));
        assert_eq!(found.anomalies["node-crash (crash:A:X.y)"].seeds, [0, 2]);
        assert_eq!(found.anomalies["node-crash (crash:B:X.y)"].seeds, [1]);
    }

    #[test]
    fn unconfirmed_run_joins_the_group_of_the_seed_that_confirms_it() {
        let found = findings([rerun(&["stuck-hw"], &[]), record(&["stuck-hw"])]);
        assert_eq!(found.counts(), "0 valid, 2 invalid, 0 unconfirmed, 0 unknown");
        assert_eq!(found.anomalies["stuck-hw"].seeds, [1, 0]);
        assert!(found.unconfirmed.is_empty());
    }

    #[test]
    fn stopped_run_is_neither_a_finding_nor_an_unknown_run() {
        let found = findings([record(&[]), RunRecord { interrupted: true, ..unknown("a", "b") }]);
        assert_eq!((found.runs, found.validity()), (1, Validity::True));
        assert!(found.counts().ends_with("0 unknown; 1 more stopped before the end"));
    }

    #[test]
    fn summary_lists_file_system_calls_without_a_crash() {
        let mut findings = Findings::default();
        findings.crashes.insert("before sync of *.log".to_owned(), 3);
        findings.file_calls =
            ["rename of *.log", "rename of vote.json", "sync of *.log"].map(str::to_owned).into();
        let text = text(&findings, Extent::WithDetails);
        let expected = "  3 x before sync of *.log\n  0 x at rename of *.log, vote.json\n";
        assert!(text.ends_with(expected), "{text}");
    }

    #[test]
    fn crash_points_are_read_from_the_evidence_of_faults() {
        let event = serde_json::json!({
            "index": 0, "time": 0, "process": "nemesis", "type": "info", "f": "crash-at",
            "value": { "id": 1, "phase": "done", "outcome": "installed", "evidence": {
                "n1": { "at": { "call": "sync", "path": "/d/0.log" }, "late_ms": 5 },
                "n2": {
                    "at": { "call": "rename", "path": "/d/x-12", "side": "after" },
                    "and_at": { "call": "sync", "path": "/d/7.log", "side": "before" },
                },
            } },
        });
        let history = History::read(format!("{event}\n").as_bytes()).unwrap();
        let found: Vec<String> = crashes(&history).iter().map(ToString::to_string).collect();
        assert_eq!(found, ["after rename of TOPIC-*", "before sync of *.log"]);
    }

    #[test]
    fn hunt_is_valid_only_with_a_valid_run_and_no_finding() {
        assert_eq!(findings([]).validity(), Validity::Unknown);
        assert_eq!(findings([unknown("timeout", "")]).validity(), Validity::Unknown);
        let known = RunRecord { outcome: Outcome::Known, ..record(&[]) };
        assert_eq!(findings([known]).validity(), Validity::True);
        for (other, expected) in [
            (unknown("timeout", ""), Validity::True),
            (rerun(&["stuck-hw"], &[]), Validity::Unknown),
            (record(&["lost-write"]), Validity::False),
        ] {
            assert_eq!(findings([record(&[]), other]).validity(), expected);
        }
    }
}
