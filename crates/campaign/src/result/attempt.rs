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
    /// shown whether it lost writes. Neither has a scenario that did not provoke what it expects.
    pub(crate) fn of(record: &RunRecord, shows_defect: bool) -> Self {
        let run = &record.evidence.run;
        if shows_defect {
            Self::Reproduced
        } else if record.interrupted || run.ending != Ending::Complete || run.missed_expectation {
            Self::Inconclusive
        } else if record.has_findings() {
            Self::OtherViolation
        } else {
            Self::Passed
        }
    }
}
