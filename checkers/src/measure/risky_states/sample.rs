//! What one probe shows about a replica's log.

use super::fact::Probed;

#[derive(Debug)]
pub(super) struct Sample {
    pub requested_ns: u64,
    received_ns: u64,
    pub epoch: i32,
    pub leads: bool,
    pub high_watermark: i64,
    pub(super) log_end: i64,
    /// True if records of the previous probe are still uncommitted. A single probe of a busy
    /// partition often has uncommitted records, which commit a moment later.
    pub(super) is_stalled: bool,
    /// The response time and high watermark of the previous probe.
    previous: Option<(u64, i64)>,
    /// The leader epoch cache, which may lack its oldest entries.
    epochs: Vec<(i32, i64)>,
}

impl Sample {
    pub(super) fn new(probe: Probed<'_>, received_ns: u64, previous: Option<&Self>) -> Self {
        let Probed { requested_ns, leads, state, epochs, .. } = probe;
        let (high_watermark, log_end) = (state.high_watermark, state.log_end);
        Self {
            requested_ns,
            received_ns,
            epoch: state.leader_epoch,
            leads,
            high_watermark,
            log_end,
            is_stalled: previous.is_some_and(|it| high_watermark < it.log_end.min(log_end)),
            previous: previous.map(|it| (it.received_ns, it.high_watermark)),
            epochs: epochs.to_vec(),
        }
    }

    /// Returns a high watermark that the replica had reported by `time_ns`. The probes of different
    /// nodes often overlap, so this may be the previous one.
    pub(super) fn high_watermark_by(&self, time_ns: u64) -> Option<i64> {
        let mut reports =
            [(self.received_ns, self.high_watermark)].into_iter().chain(self.previous);
        reports.find(|(received_ns, _)| *received_ns <= time_ns).map(|(_, offset)| offset)
    }

    /// Returns the start offset of the current epoch, if the cache has it.
    pub(super) fn epoch_start(&self) -> Option<i64> {
        self.epochs.last().filter(|(epoch, _)| *epoch == self.epoch).map(|(_, start)| *start)
    }

    /// Returns true for an elected leader that has not appended in its epoch.
    pub(super) fn has_empty_epoch(&self) -> bool {
        self.leads && self.epoch > 0 && self.epoch_start() == Some(self.log_end)
    }

    /// Returns true if the last record is not in the log of `leader` (R22). Missing cache entries
    /// can only raise the end of its epoch, and so hide a divergence.
    pub(super) fn diverges_from(&self, leader: &Self) -> bool {
        let written = self.epochs.partition_point(|(_, start)| *start < self.log_end);
        let last_epoch = self.epochs[..written].last().map_or(self.epoch, |(epoch, _)| *epoch);
        let next = leader.epochs.partition_point(|(epoch, _)| *epoch <= last_epoch);
        leader.epochs.get(next).is_some_and(|(_, end)| *end < self.log_end)
    }
}
