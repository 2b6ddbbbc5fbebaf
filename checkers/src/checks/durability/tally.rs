//! Enters the fates of one partition's acknowledged records in the ledger.

use crate::checks::findings::Findings;
use crate::model::survival::Fate;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::ledger::{RecordState, counted};
use crate::verdict::sentence::Sentence;

pub(crate) struct Tally<R> {
    unverified: u64,
    first_unverified: Option<R>,
}

impl<R> Tally<R> {
    pub(crate) const fn new() -> Self {
        Self { unverified: 0, first_unverified: None }
    }

    pub(crate) fn add<P>(&mut self, record: R, fate: &Fate<'_, P>, findings: &mut Findings) {
        let state = match fate {
            Fate::Lost(_) => RecordState::Lost,
            Fate::ReadBack => RecordState::ReadBack,
            Fate::Removed(permission) => {
                findings.waive(permission, AnomalyKind::LostWrite);
                RecordState::Removed
            }
            Fate::Unverified => {
                self.unverified += 1;
                self.first_unverified.get_or_insert(record);
                RecordState::Unverified
            }
        };
        findings.ledger.count(state);
    }

    /// Makes the verdict unknown if a record is unverified. `locate` continues "starting".
    pub(crate) fn finish(
        self,
        partition: &str,
        locate: impl FnOnce(R) -> Sentence,
        findings: &mut Findings,
    ) {
        if let Some(first) = self.first_unverified.map(locate) {
            let records = counted(self.unverified, "acknowledged record");
            let reason = format!("{partition}: no final read returned {records}, starting ");
            findings.unknown(Class::Safety, Sentence::new(reason).then(first));
        }
    }
}
