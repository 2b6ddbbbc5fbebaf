//! What was observed of a job. It does not depend on what a team has accepted, so a night can store it
//! and [decide](super::decision) again.

use std::collections::{BTreeMap, BTreeSet};

use checkers::{Class, GapOrigin, Validity};
use checkers::{LaneReport, Verdict, first_of};
use diagnosis::Identified;
use serde::{Deserialize, Serialize};

use super::finding::{Finding, INCONCLUSIVE, LANES};

/// The reasons of one checker that a line of a summary has room for. The run's verdict has the rest.
const MAX_REASONS: usize = 3;

/// Returns true if neither the host nor the test explains a gap of `origin`.
pub(crate) const fn is_open(origin: GapOrigin) -> bool {
    !matches!(origin, GapOrigin::Host | GapOrigin::Test)
}

/// Everything from which the outcome of a job follows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Evidence {
    pub(crate) run: Execution,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rerun: Option<Execution>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rounds: Option<Rounds>,
    /// The [identities](Finding::identity) that other jobs have confirmed. `None` in a campaign that
    /// only counts results, where every violation stands and no gap is a finding.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) corroborated: Option<BTreeSet<String>>,
    /// The finding that stands for a missed expectation. Without one, such a job just fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) mismatch: Option<Finding>,
}

/// The lanes of a session, which reruns and reports them itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rounds {
    /// True if any round has a verdict.
    pub(crate) is_judged: bool,
    pub(crate) failures: Vec<Finding>,
    /// The identities of the failures that a rerun or another round had too.
    pub(crate) recurred: BTreeSet<String>,
}

/// Whether an execution has tested all that it should.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Ending {
    /// It would pass without its violations and its expectation.
    Complete,
    #[default]
    Incomplete,
    /// Its cluster could not be started.
    Unavailable,
}

/// Evidence that an execution lacks.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Gap {
    /// The key in [`Execution::reasons`].
    pub(crate) source: String,
    pub(crate) class: Class,
    pub(crate) origin: GapOrigin,
    /// The partitions or lanes that lack it. Empty if the verdict names none.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) places: BTreeSet<String>,
}

/// What one child process showed. A scenario with variants has several verdicts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Execution {
    pub(crate) ending: Ending,
    /// True if a signal, a cancellation or the end of the budget ended it early.
    pub(crate) is_interrupted: bool,
    /// True if a scenario lacked an expected anomaly, or a seeded bug was not caught.
    pub(crate) missed_expectation: bool,
    pub(crate) violations: Vec<Finding>,
    /// The known issues that a scenario has provoked on purpose.
    pub(crate) expected: Vec<Finding>,
    /// The checkers' result per class.
    pub(crate) classes: BTreeMap<Class, Validity>,
    /// The reasons for unknown results, by checker, or by what kept the run from having a verdict.
    pub(crate) reasons: BTreeMap<String, String>,
    pub(crate) gaps: BTreeSet<Gap>,
}

impl Execution {
    /// Merges `verdict` and its `violations` into the execution.
    pub(crate) fn add(&mut self, verdict: &Verdict, violations: Vec<Finding>) {
        for (class, valid) in &verdict.classes {
            let known = self.classes.entry(*class).or_default();
            *known = known.merge(*valid);
        }
        self.violations.extend(violations);
        for gap in &verdict.gaps {
            let (source, places) = (gap.checker.clone(), places(verdict, gap));
            self.gaps.insert(Gap { source, class: gap.class, origin: gap.origin, places });
        }
        let is_undecided = |name: &String| {
            verdict.anomalies.get(name).is_some_and(|anomaly| anomaly.valid == Validity::Unknown)
        };
        for (name, checker) in &verdict.checkers {
            if !checker.reasons.is_empty() {
                let reasons = checker.reasons.iter().map(checkers::Sentence::with_lines);
                self.reasons.insert(name.clone(), first_of(reasons, MAX_REASONS).join("; "));
            } else if checker.valid == Validity::Unknown
                || checker.anomalies.iter().any(is_undecided)
            {
                let reason = format!("inconclusive: {}", checker.anomalies.join(", "));
                self.reasons.insert(name.clone(), reason);
            }
        }
    }

    /// Records why the execution has no verdict of its own.
    pub(crate) fn add_gap(&mut self, source: &str, origin: GapOrigin, reason: String) {
        let places = BTreeSet::new();
        self.gaps.insert(Gap { source: source.to_owned(), class: Class::Liveness, origin, places });
        self.reasons.insert(source.to_owned(), reason);
    }

    /// Returns a finding for each source of gaps that neither the host, the test nor a violation
    /// explains.
    pub(crate) fn unexplained_gaps(&self) -> Vec<Finding> {
        if self.ending == Ending::Complete {
            return Vec::new();
        }
        let finding = |Gap { source, class, .. }: &Gap| {
            let reason = self.reasons.get(source).cloned().unwrap_or_default();
            Finding::new(INCONCLUSIVE, Some(source.clone()), *class, reason)
        };
        let mut found = self
            .gaps
            .iter()
            .filter(|it| is_open(it.origin) && !self.explains(it))
            .map(finding)
            .collect::<Vec<_>>();
        found.dedup_by_key(|finding| finding.label());
        // A cluster that did not recover leaves every later check without its evidence.
        let is_recovery = |it: &Finding| it.check.as_deref() == Some(history::RECOVERY);
        let lead = found.iter().find(|it| is_recovery(it)).or(found.first()).map(Finding::own_name);
        for finding in &mut found {
            finding.symptom_of = lead.clone().filter(|lead| *lead != finding.own_name());
        }
        found
    }

    /// Returns true if a loss or an outage has reached each place of `gap`. A wrong response keeps no
    /// evidence from being collected, and a lane's failure affects only that lane.
    fn explains(&self, gap: &Gap) -> bool {
        let outages =
            || self.violations.iter().filter(|it| it.class <= Class::Liveness && !it.is_of_lane());
        let is_reached =
            |place| outages().any(|it| it.partitions.is_empty() || it.partitions.contains(place));
        outages().next().is_some() && gap.places.iter().all(is_reached)
    }
}

/// Returns the lanes that have `gap`, or the partitions on which its checker left an anomaly undecided.
fn places(verdict: &Verdict, gap: &checkers::Gap) -> BTreeSet<String> {
    if gap.checker == LANES {
        let has_gap = |lane: &&LaneReport| {
            lane.gap.iter().any(|it| it.origin == gap.origin && !it.is_explained)
        };
        return verdict
            .lanes
            .iter()
            .filter(has_gap)
            .map(|lane| format!("lane {}", lane.name))
            .collect();
    }
    let names = verdict.checkers.get(&gap.checker).into_iter().flat_map(|it| &it.anomalies);
    let undecided = names
        .filter_map(|name| verdict.anomalies.get(name))
        .filter(|it| it.valid == Validity::Unknown);
    undecided.flat_map(|it| &it.examples).filter_map(|it| it.key.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_cites_a_line_and_keeps_the_index_that_it_quotes() {
        let event = serde_json::json!({
            "index": 0, "time": 0, "process": "observer", "type": "info", "f": "disk-unread",
            "value": { "key": "t-0", "reason": "end index 70" },
        });
        let verdict = diagnosis::judge(
            &history::History::read(format!("{event}\n").as_bytes()).unwrap(),
            &checkers::Options::default(),
        );
        let mut run = Execution::default();
        run.add(&verdict, Vec::new());
        assert!(run.reasons["coverage"].contains("(line 1): end index 70"), "{:?}", run.reasons);
    }
}
