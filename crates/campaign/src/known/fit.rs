//! Decides whether a finding is a known issue.
//!
//! Only [`Fit::Exact`] lets a night pass. It needs the issue's system, one of its versions, its
//! anomaly if it names one, and an ID that it covers. A finding has these IDs:
//!
//! | finding | IDs |
//! |---|---|
//! | with neither a cause nor a check | none |
//! | without a cause | its check |
//! | of a lane, a crash, or with a cause that only names the broken rule | both |
//! | with any other cause | that cause, so that an entry for a check hides no diagnosed defect |

use checkers::LaneSignature;
use diagnosis::{Cause, DefectId, Identified};

use super::issue::Issue;
use crate::result::Finding;

/// How well an issue describes a finding, whether or not it has expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fit {
    Unrelated,
    /// The anomaly agrees, but the issue has no signature for such a finding.
    Undecided,
    /// Everything agrees but the release.
    OtherRelease,
    Exact,
}

impl Issue {
    pub(super) fn fit(&self, finding: &Finding) -> Fit {
        let release = finding.signature.as_ref().map(|it| &it.release);
        if !self.has_anomaly_of(finding) || release.is_some_and(|it| it.system != self.system) {
            Fit::Unrelated
        } else if !self.has_signature_of(finding) {
            if self.could_recognize(finding) { Fit::Unrelated } else { Fit::Undecided }
        } else if release.is_some_and(|it| self.applies_to(it)) {
            Fit::Exact
        } else {
            Fit::OtherRelease
        }
    }

    pub(super) fn describes(&self, finding: &Finding) -> bool {
        self.fit(finding) == Fit::Exact
    }

    pub(super) fn describes_in_any_version(&self, finding: &Finding) -> bool {
        self.fit(finding) >= Fit::OtherRelease
    }

    pub(super) fn has_signature_of(&self, finding: &Finding) -> bool {
        let own = || self.lanes.iter().chain([&self.signature]);
        ids_of(finding).any(|id| own().any(|it| it.covers(id)))
    }

    /// Returns true if the issue's signature is that of a lane, or a cause that has some.
    pub(super) fn is_of_lanes(&self) -> bool {
        self.signature.starts_with(LaneSignature::PREFIX)
            || Cause::from_id(&self.signature).is_some_and(|it| !it.spec().lanes.is_empty())
    }

    /// The check id of a preset stands for several rules of lanes, among which `anomaly` still chooses.
    fn has_anomaly_of(&self, finding: &Finding) -> bool {
        self.anomaly.as_ref().is_none_or(|anomaly| *anomaly == finding.anomaly)
            || (finding.is_of_lane()
                && self.signatures().any(|it| finding.check.as_deref() == Some(it)))
    }

    /// Returns true if `finding` would have the issue's signature if it were this issue.
    fn could_recognize(&self, finding: &Finding) -> bool {
        let needs_lane = self.is_of_lanes() && self.anomaly.is_some();
        !self.signature.is_empty()
            && (!needs_lane || finding.is_of_lane() || finding.diagnosis().is_some())
    }
}

fn ids_of(finding: &Finding) -> impl Iterator<Item = &DefectId> {
    let signature = finding.signature_id();
    let keeps_check = finding.is_of_lane()
        || finding.is_crash()
        || finding.cause_or_crash().and_then(DefectId::cause).is_some_and(Cause::is_rule);
    let check = finding.check_id().filter(|_| keeps_check && signature.is_some());
    signature.into_iter().chain(check)
}
