//! Classifies an attempt to reproduce a defect, for `replay`, `shrink`, `bisect` and `track-record`.

use super::evidence::Ending;
use super::record::RunRecord;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    Reproduced,
    /// It has all its evidence, and no violation.
    Passed,
    /// It has all its evidence, and only violations other than the defect.
    OtherViolation,
    /// It lacks evidence, so it does not show that the defect is absent.
    Inconclusive,
}

impl Attempt {
    /// An invalid verdict does not make an attempt conclusive: a cluster that never came back has not
    /// shown whether it lost writes.
    pub(crate) fn of(record: &RunRecord, shows_defect: bool) -> Self {
        if shows_defect {
            Self::Reproduced
        } else if record.interrupted || record.evidence.run.ending != Ending::Complete {
            Self::Inconclusive
        } else if record.has_findings() {
            Self::OtherViolation
        } else {
            Self::Passed
        }
    }
}
