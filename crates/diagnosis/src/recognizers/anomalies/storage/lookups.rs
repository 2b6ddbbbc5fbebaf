//! Recognizes the defects of timestamp lookups. Those with a logged trigger are in
//! `logged_causes.rs`.

use checkers::lanes::Detail;
use history::fault::StepKind;
use history::wait::Response;
use history::{At, ExtraValue, ReadFrom};

use crate::causes::Cause;
use crate::evidence::faults::steps;
use crate::finding::Conclusion;
use crate::recognizers::anomalies::patterns::{Symptom, inferred};

pub(crate) fn empty_lookup() -> Conclusion {
    inferred(
        Cause::ListOffsetsEmptyAfterDeleteRecords,
        "ListOffsets searched only a segment whose matching records had been deleted or compacted",
    )
}

impl Symptom<'_> {
    pub(crate) fn lookup_after_deletion(&self) -> Option<Conclusion> {
        if let Some(lane) = self.lane() {
            // A lost time index also explains a skipped record.
            let skips_remote = lane.detail == Some(Detail::DeletedMatch) && lane.record.is_remote;
            return (skips_remote && self.synced_power_loss(lane).is_none()).then(empty_lookup);
        }
        let key = self.example.key.as_ref()?;
        let deletion = steps(self.history).find(|step| {
            let StepKind::DeleteRecords { partition, .. } = &step.value.kind else { return false };
            partition == key && self.follows(step.index)
        })?;
        matches!(self.wait()?.value.observed.response, Some(Response::Offset(..0)))
            .then(|| empty_lookup().citing([deletion.index]))
    }

    /// Matches only a timestamp lookup that found an intact, but too late, record. A lane knows
    /// when the expected record was written and that it was synced, so any wrong lookup counts
    /// there.
    pub(crate) fn lookup_after_power_loss(&self) -> Option<Conclusion> {
        let text = "ListOffsets skipped closed segments whose time indexes were not synced";
        let cause = || inferred(Cause::ListOffsetsTimeIndexLost, text);
        if let Some(lane) = self.lane() {
            return Some(cause().citing([self.synced_power_loss(lane)?.requested.index]));
        }
        let power_loss = self.last_fault(|it| it.is_power_loss())?;
        let events = &self.history.extra;
        let is_too_late = match events.iter().rfind(|it| self.example.ops.last() == Some(&it.index))
        {
            Some(At {
                value: ExtraValue::Read { from: ReadFrom::Time(time_ms), records, .. },
                ..
            }) => {
                let found = records.first().filter(|found| found.time_ms >= *time_ms)?;
                events.iter().any(|event| {
                    matches!(&event.value, ExtraValue::Wrote { records, .. } if records.contains(found))
                })
            }
            Some(_) => false,
            None => matches!(self.wait()?.value.observed.response, Some(Response::Offset(1..))),
        };
        is_too_late.then(|| cause().citing([power_loss.injected().index]))
    }
}
