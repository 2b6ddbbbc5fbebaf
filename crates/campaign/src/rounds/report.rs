//! The results of a session, and their effect on the record of its job.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::Duration;

use rig::store::{list, write_json};
use serde::{Deserialize, Serialize};
use tracing::warn;

use super::aims::Aims;
use super::coverage::{Coverage, Tally};
use crate::known::KnownIssues;
use crate::migrate::SESSION_REPORT;
use crate::result::{
    Assessment, Finding, Outcome, RecordCounts, RiskyStateCounts, Rounds, RunRecord,
};
use crate::stored_file;

const FILE: &str = "rounds.json";

/// What a session has found. It is stored after each round, so that it survives an abort.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SessionReport {
    pub(super) coverage: Coverage,
    /// The classes of precise fault that the session has traced.
    pub(super) classes: BTreeMap<String, Tally>,
    /// By signature.
    pub(super) failures: BTreeMap<String, LaneFinding>,
    #[serde(rename = "situations")]
    pub(super) risky_states: RiskyStateCounts,
    pub(super) aims: Aims,
    /// The sum over all rounds.
    pub(super) records: RecordCounts,
    /// The time spent on rerunning and shrinking failed lanes.
    pub(super) reduction_time: Duration,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct LaneFinding {
    pub(super) finding: Finding,
    pub(super) is_known: bool,
    /// True if a rerun or a later round had the same signature.
    pub(super) has_recurred: bool,
}

impl LaneFinding {
    pub(super) fn is_confirmed(&self) -> bool {
        !self.is_known && (self.has_recurred || self.finding.is_conclusive())
    }
}

impl SessionReport {
    /// Reads the report of the job in `dir`, which is empty if no round has finished. An unreadable
    /// one also leaves the job without a verdict.
    pub(crate) fn read(dir: &Path) -> Self {
        let stored = stored_file::read_or_default(SESSION_REPORT, &dir.join(FILE));
        stored.inspect_err(|failure| warn!("{failure}")).unwrap_or_default()
    }

    pub(super) fn write(&self, dir: &Path) -> anyhow::Result<()> {
        write_json(&dir.join(FILE), &SESSION_REPORT.stamp(self))
    }

    /// Adds the lanes' results to `record`, which so far describes only the cluster.
    pub(crate) fn add_to(&self, record: &mut RunRecord, known: &KnownIssues) {
        let is_judged = self.coverage.has_verdicts();
        let mut is_cluster_intact = record.outcome == Outcome::Passed;
        // Only the rounds before the stopped one count.
        if record.is_stopped() && is_judged {
            is_cluster_intact = record.assessment.known.is_empty();
            (record.assessment, record.interrupted) = (Assessment::default(), false);
        }
        let assessment = &mut record.assessment;
        assessment.risky_states =
            RiskyStateCounts::sum([&assessment.risky_states, &self.risky_states]);
        assessment.pairs.add(&self.aims.pairs);
        if !self.records.is_empty() {
            // A stopped round or a rerun may have lost records that the session has not seen.
            let lost = self.records.lost.max(assessment.records.lost);
            assessment.records = RecordCounts { lost, ..self.records };
        }
        let recurred = self.failures.values().filter(|it| it.has_recurred);
        record.evidence.rounds = Some(Rounds {
            is_judged,
            failures: self.failures.values().map(|it| it.finding.clone()).collect(),
            recurred: recurred.map(|it| it.finding.identity()).collect(),
        });
        record.decide(&|finding| known.matches(finding));
        if is_cluster_intact {
            keep_only_lanes(record);
        }
    }
}

/// Removes the nodes' data, and makes the job's directory stand for its most severe failed lane.
fn keep_only_lanes(record: &RunRecord) {
    for run in list(&record.dir).unwrap_or_default() {
        run.remove_data();
    }
    let Assessment { unconfirmed, known, .. } = &record.assessment;
    let first = record.assessment.worst().or(unconfirmed.first()).or(known.first());
    if let Some(run) = first.and_then(|finding| finding.lane_run.as_ref()) {
        // The link is optional, as in any results directory.
        let link = record.dir.join("latest");
        let _ = fs::remove_file(&link).and_then(|()| symlink(run, &link));
    }
}
