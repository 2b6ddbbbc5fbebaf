//! Recognizes a former leader that kept divergent records, because its successor reported too high
//! an end offset for their epoch.

use std::ops::Range;

use checkers::lanes::{Detail, Removal, Rule};
use history::Probe;

use crate::causes::Cause;
use crate::evidence::probes::epoch_at;
use crate::finding::{Basis, Conclusion, offset_range};
use crate::recognizers::anomalies::patterns::{Symptom, inferred};

/// Divergent records that a replica had when the leader's log start offset passed their start.
struct DeletedDivergence<'a> {
    /// The replica's last sample before that.
    tail: &'a Probe,
    /// The leader's first sample after that.
    leader: &'a Probe,
    /// From the divergence to the leader's log start offset.
    offsets: Range<i64>,
}

impl<'a> DeletedDivergence<'a> {
    fn all(probes: &[&'a Probe]) -> Vec<Self> {
        let (mut found, mut log_start) = (Vec::new(), 0);
        let mut latest: Vec<&Probe> = Vec::new();
        for &probe in probes {
            if probe.leads && probe.state.log_start > log_start {
                log_start = probe.state.log_start;
                found.extend(latest.iter().filter_map(|tail| Self::new(probes, tail, probe)));
            }
            latest.retain(|it| it.node != probe.node);
            latest.push(probe);
        }
        found
    }

    fn new(probes: &[&Probe], tail: &'a Probe, leader: &'a Probe) -> Option<Self> {
        let (end, (first_epoch, _)) = (leader.state.log_start, *leader.epochs.first()?);
        let kept = epoch_at(tail, end - 1).filter(|it| *it < first_epoch)?;
        let epochs = probes.iter().filter(|it| it.index < leader.index).flat_map(|it| &it.epochs);
        let later = epochs.filter(|(epoch, _)| kept < *epoch && *epoch <= first_epoch);
        let offsets = later.map(|(_, start)| *start).min()?..end;
        (tail.node != leader.node && !offsets.is_empty()).then_some(Self { tail, leader, offsets })
    }

    /// Returns the replica's later samples.
    fn later(&self, probes: &[&'a Probe]) -> impl DoubleEndedIterator<Item = &'a Probe> {
        let (node, index) = (self.tail.node, self.leader.index);
        probes.iter().copied().filter(move |it| it.node == node && it.index > index)
    }

    /// Returns true if `probe` of the replica still has the divergent record at `offset`.
    fn is_kept(&self, probe: &Probe, offset: i64) -> bool {
        let epoch = epoch_at(probe, offset);
        self.offsets.contains(&offset) && epoch.is_some() && epoch == epoch_at(self.tail, offset)
    }
}

impl Symptom<'_> {
    /// Matches an offset at which replicas differ, if deletion or compaction hid that from one of
    /// them. A lane may have seen both records itself. Otherwise the probes must show them.
    pub(crate) fn hidden_divergence(&self) -> Option<Conclusion> {
        let by_probes =
            || self.compacted_epoch_start().or_else(|| self.deleted_divergence_served());
        let Some(lane) = self.lane() else { return by_probes() };
        if lane.rule == Rule::VanishedRecord
            && lane.detail == Some(Detail::Lost { is_deleted: true })
        {
            return None;
        }
        match lane.record.divergence {
            Some(Removal::Deletion) => Some(inferred(
                Cause::DivergenceDeleted,
                "a replica kept a divergent record below its leader's log start offset",
            )),
            Some(Removal::Compaction) => Some(inferred(
                Cause::EpochStartCompacted,
                "a replica kept a divergent record, because compaction had removed the start of \
                 the next leader epoch",
            )),
            // The probes show that replicas differ, but not that this explains a missing record.
            None if matches!(lane.rule, Rule::LostRecord | Rule::ShareSkipped) => None,
            None => by_probes(),
        }
    }

    /// Matches an offset between the start of an epoch and the later start that a leader of a
    /// compacted partition has for it, if another replica had a record of an earlier epoch there.
    fn compacted_epoch_start(&self) -> Option<Conclusion> {
        let offset = *self.example.offsets.first().filter(|_| self.is_compacted())?;
        let probes = self.probes()?;
        probes.iter().filter(|it| it.leads).find_map(|leader| {
            let assumed = epoch_at(leader, offset)?;
            let (epoch, late_start) = *leader.epochs.iter().find(|(_, start)| *start > offset)?;
            let earlier = probes.iter().take_while(|it| it.index < leader.index);
            let mut others = earlier.filter(|it| it.node != leader.node);
            let source = others.clone().find(|it| epoch_at(it, offset) == Some(epoch))?;
            let tail = others.find(|it| epoch_at(it, offset) == Some(assumed))?;
            let text = format!(
                "Offset {offset} is from epoch {epoch}, but leader {} has that epoch start at \
                 {late_start}, as after copying a compacted log. {} therefore kept its record from \
                 epoch {assumed}.",
                self.history.probed.get(leader.node),
                self.history.probed.get(tail.node),
            );
            let conclusion = Conclusion::new(Cause::EpochStartCompacted, Basis::Inferred, text);
            Some(conclusion.citing([tail.index, source.index, leader.index]))
        })
    }

    /// Matches an offset at which such a replica still had its divergent record as leader.
    fn deleted_divergence_served(&self) -> Option<Conclusion> {
        self.deleted_divergence(|found, probes| {
            let offsets = self.conflicting_offsets(found.tail);
            let mut leading = found.later(probes).filter(|it| it.leads);
            leading.find(|it| offsets.iter().any(|offset| found.is_kept(it, *offset)))
        })
    }

    /// Returns the symptom's first offset. A comparison of a fetch with the disk of `replica` names
    /// none, so the base offsets of the fetched batches stand in for it.
    fn conflicting_offsets(&self, replica: &Probe) -> Vec<i64> {
        let Self { history, example, .. } = self;
        let mut disks = history.disks.iter().filter(|it| example.ops.contains(&it.index));
        if !example.offsets.is_empty() || !disks.any(|it| it.node == replica.node) {
            return example.offsets.iter().copied().take(1).collect();
        }
        let fetches = history.fetches.iter().chain(&history.follower_fetches);
        let fetches = fetches.filter(|it| example.ops.contains(&it.index));
        fetches.flat_map(|it| &it.value.batches).map(|batch| batch.first).collect()
    }

    /// Matches a last stable offset that equals the log start offset of such a replica as leader.
    pub(crate) fn deleted_divergence_unstable(&self) -> Option<Conclusion> {
        let offset = *self.example.offsets.first()?;
        self.deleted_divergence(|found, probes| {
            let is_at_start = |it: &&Probe| it.leads && it.state.log_start == offset;
            found.later(probes).find(is_at_start).filter(|_| offset >= found.offsets.end)
        })
    }

    /// Matches if such a replica is the only one outside the ISR, and has only truncated its log.
    pub(crate) fn deleted_divergence_stuck(&self) -> Option<Conclusion> {
        let state = self.partition_state()?;
        self.deleted_divergence(|found, probes| {
            let (node, end) = (self.history.probed.get(found.tail.node), found.offsets.end);
            let last = found.later(probes).rfind(|it| self.follows(it.index))?;
            let is_alone = state.replicas.difference(&state.isr).eq([node]);
            (is_alone && last.state.log_end == end && found.is_kept(last, end - 1)).then_some(last)
        })
    }

    /// Returns the first divergence for which `effect` finds a sample that shows the symptom.
    fn deleted_divergence(
        &self,
        effect: impl for<'a> Fn(&DeletedDivergence<'a>, &[&'a Probe]) -> Option<&'a Probe>,
    ) -> Option<Conclusion> {
        let probes = self.probes()?;
        DeletedDivergence::all(&probes).iter().find_map(|found| {
            let (shown, Range { start, end }) = (effect(found, &probes)?, &found.offsets);
            let text = format!(
                "{} had divergent records at {} when leader {} advanced its log start offset to \
                 {end}, and appears to have truncated only to that offset.",
                self.history.probed.get(found.tail.node),
                offset_range((*start, end - 1)),
                self.history.probed.get(found.leader.node),
            );
            let conclusion = Conclusion::new(Cause::DivergenceDeleted, Basis::Inferred, text);
            Some(conclusion.citing([found.tail.index, found.leader.index, shown.index]))
        })
    }
}
