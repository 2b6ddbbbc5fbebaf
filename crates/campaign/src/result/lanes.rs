//! Applies the rest of a verdict to the results of its lanes.
//!
//! - `--allow`, an exhausted host or a broken cluster removes only the failures that it concerns.
//! - A lane's gap is open like any other, unless the host, the test or a failure of the same lane
//!   explains it.

use checkers::{Class, GapOrigin, Validity};
use checkers::{FailedLaneCheck, LaneReport, Verdict};

use super::evidence::is_open;
use super::finding::LANES;

/// The lanes of one run, without the failures that do not fail its verdict.
#[derive(Debug)]
pub(crate) struct JudgedLanes(Vec<LaneReport>);

impl JudgedLanes {
    pub(crate) fn new(verdict: &Verdict) -> Self {
        let mut lanes = verdict.lanes.clone();
        let result =
            |it: &FailedLaneCheck| verdict.anomalies.get(&it.anomaly).map(|found| found.valid);
        for lane in &mut lanes {
            let results = lane.failures.iter().filter_map(result);
            let without_failures =
                if lane.gap.is_some() { Validity::Unknown } else { Validity::True };
            lane.valid = results.fold(without_failures, Validity::merge);
            lane.failures.retain(|it| result(it) == Some(Validity::False));
            // Accepting an outage does not verify the records that it left unread.
            if let Some(gap) = &mut lane.gap {
                gap.is_explained &= lane.failures.iter().any(is_timeout);
            }
        }
        Self(lanes)
    }

    /// Removes the missed deadlines that the state of the whole cluster or of the host accounts
    /// for. A host that is merely busy does not account for unread records.
    pub(crate) fn without_shared_outage(mut self, verdict: &Verdict) -> Self {
        let is_broken = has_outage(verdict);
        let is_starved =
            verdict.gaps.iter().any(|it| it.checker != LANES && it.origin == GapOrigin::Host);
        for lane in &mut self.0 {
            let is_unread = lane.gap.as_ref().is_some_and(|it| is_stated(it.origin, verdict));
            if is_broken || (is_starved && !is_unread) {
                lane.failures.retain(|it| !is_timeout(it));
            }
            if lane.valid == Validity::False && lane.failures.is_empty() {
                lane.valid = Validity::Unknown;
            }
        }
        self
    }

    pub(crate) fn all(&self) -> &[LaneReport] {
        &self.0
    }

    /// Returns the first failure of `lane` with each check id, in order.
    pub(crate) fn failures_of(&self, lane: &str) -> Vec<&FailedLaneCheck> {
        distinct(self.0.iter().filter(|it| it.name == lane))
    }

    /// Returns the first failure with each check id.
    pub(crate) fn failures(&self) -> Vec<&FailedLaneCheck> {
        distinct(self.0.iter())
    }

    /// Returns true if a lane lacks evidence, and nothing explains that.
    pub(crate) fn has_open_gap(&self, verdict: &Verdict) -> bool {
        let mut gaps = verdict.gaps.iter().filter(|it| it.checker == LANES);
        gaps.any(|it| is_open(it.origin) && !self.explains(it.origin))
    }

    /// Removes the gaps that failures explain from `verdict`, and narrows its reasons to the lanes
    /// with open gaps, if there are any.
    pub(crate) fn narrow_gaps(&self, verdict: &mut Verdict) {
        verdict.gaps.retain(|it| it.checker != LANES || !self.explains(it.origin));
        let reason = |lane: &LaneReport| {
            let gap = lane.gap.as_ref()?;
            (!gap.is_explained && is_stated(gap.origin, verdict))
                .then(|| format!("lane {}: {}", lane.name, gap.reason))
        };
        let reasons = self.0.iter().filter_map(reason).collect::<Vec<_>>();
        if let Some(checker) = verdict.checkers.get_mut(LANES).filter(|_| !reasons.is_empty()) {
            checker.reasons = reasons.into_iter().map(Into::into).collect();
        }
    }

    /// Returns true if some lanes have a gap of `origin`, and a failure explains each.
    fn explains(&self, origin: GapOrigin) -> bool {
        let gaps =
            || self.0.iter().filter_map(|it| it.gap.as_ref().filter(|it| it.origin == origin));
        gaps().next().is_some() && gaps().all(|it| it.is_explained)
    }
}

fn distinct<'a>(lanes: impl Iterator<Item = &'a LaneReport>) -> Vec<&'a FailedLaneCheck> {
    let mut failures: Vec<&FailedLaneCheck> = Vec::new();
    for failure in lanes.flat_map(|lane| &lane.failures) {
        if failures.iter().all(|it| it.check != failure.check) {
            failures.push(failure);
        }
    }
    failures
}

fn is_timeout(failure: &FailedLaneCheck) -> bool {
    Class::of(&failure.anomaly) == Class::Liveness
}

/// Returns true if a lane's `origin` is open, and the state of the host has not overridden it.
fn is_stated(origin: GapOrigin, verdict: &Verdict) -> bool {
    is_open(origin) && verdict.gaps.iter().any(|it| it.checker == LANES && it.origin == origin)
}

/// Returns true if another checker has found a loss, an outage or an open gap. A wrong response
/// makes no lane miss a deadline.
fn has_outage(verdict: &Verdict) -> bool {
    let others = verdict.checkers.iter().filter(|(name, _)| *name != LANES);
    let failed = others.filter(|(_, checker)| checker.valid == Validity::False);
    let mut names = failed.flat_map(|(_, checker)| &checker.anomalies);
    names.any(|name| {
        verdict
            .anomalies
            .get(name)
            .is_some_and(|it| it.valid == Validity::False && it.class <= Class::Liveness)
    }) || verdict.gaps.iter().any(|it| it.checker != LANES && is_open(it.origin))
}

#[cfg(test)]
mod tests;
