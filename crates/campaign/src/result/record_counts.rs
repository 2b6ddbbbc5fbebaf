//! The amount of evidence for durability and visibility, summed over runs.

use std::ops::AddAssign;

use checkers::{Verdict, counted};
use serde::{Deserialize, Serialize};

/// Counts from the verdicts of some runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordCounts {
    pub(crate) acknowledged: u64,
    /// The acknowledged writes that started before the last fault ended.
    pub(crate) exposed: u64,
    pub(crate) lost: u64,
    /// The losses of runs that did not fail by them, which `lost` then excludes.
    pub(crate) lost_as_known: u64,
    /// The writes that were neither read back nor shown to be lost, with or without a permission.
    pub(crate) unverified: u64,
    /// The reads, acknowledgements and high watermarks that were compared with a later high
    /// watermark.
    pub(crate) reads: u64,
    pub(crate) acks: u64,
    pub(crate) high_watermarks: u64,
}

impl RecordCounts {
    pub(crate) fn of(verdict: &Verdict) -> Self {
        let ledger = verdict.ledger.clone().unwrap_or_default();
        let claims = verdict.visibility.as_ref().map_or_default(|it| it.evidence);
        Self {
            acknowledged: ledger.acknowledged,
            exposed: ledger.exposed_to_faults,
            lost: verdict.durability.as_ref().map_or(ledger.lost, |it| it.lost),
            lost_as_known: 0,
            unverified: ledger.unverified + ledger.excused,
            reads: claims.polls,
            acks: claims.acknowledgements,
            high_watermarks: claims.high_watermarks,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Omits `count` writes that an earlier run on the same cluster has counted.
    pub(crate) const fn without_carried(mut self, count: u64) -> Self {
        self.acknowledged = self.acknowledged.saturating_sub(count);
        self.exposed = self.exposed.saturating_sub(count);
        self
    }

    pub(crate) fn describe_writes(&self) -> String {
        let Self { acknowledged, exposed, lost, lost_as_known, unverified, .. } = *self;
        if acknowledged == 0 {
            return "none recorded".to_owned();
        }
        let mut parts =
            vec![format!("{acknowledged} acknowledged, {exposed} exposed to faults, {lost} lost")];
        parts.extend((unverified > 0).then(|| format!("{unverified} unverified")));
        parts.extend(
            (lost_as_known > 0)
                .then(|| format!("{lost_as_known} more lost on purpose or to accepted defects")),
        );
        parts.join(", ")
    }

    pub(crate) fn describe_visibility(&self) -> String {
        match (self.reads, self.acks, self.high_watermarks) {
            (0, 0, 0) => "not observed".to_owned(),
            (reads, acks, watermarks) => {
                let (reads, acks) = (counted(reads, "read"), counted(acks, "ack"));
                format!("{reads}, {acks} and {} checked", counted(watermarks, "high watermark"))
            }
        }
    }
}

impl AddAssign for RecordCounts {
    fn add_assign(&mut self, other: Self) {
        for (own, more) in [
            (&mut self.acknowledged, other.acknowledged),
            (&mut self.exposed, other.exposed),
            (&mut self.lost, other.lost),
            (&mut self.lost_as_known, other.lost_as_known),
            (&mut self.unverified, other.unverified),
            (&mut self.reads, other.reads),
            (&mut self.acks, other.acks),
            (&mut self.high_watermarks, other.high_watermarks),
        ] {
            *own = own.saturating_add(more);
        }
    }
}
