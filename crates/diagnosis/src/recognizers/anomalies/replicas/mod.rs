//! Recognizes why a replica differs from its leader, stays out of the ISR, or is not elected.

use std::collections::BTreeSet;

use divergence::untruncated_follower;
use history::Effect;
use history::fault::MessageAction;

use super::patterns::{Symptom, inferred};
use crate::causes::Cause;
use crate::evidence::faults::{Fault, STOPPING};
use crate::finding::Conclusion;

impl Symptom<'_> {
    pub(super) fn diverged_follower(&self) -> Option<Conclusion> {
        let probes = self.probes()?;
        untruncated_follower(self.history, &probes, *self.example.offsets.first()?)
    }

    pub(super) fn failed_follower(&self) -> Option<Conclusion> {
        let state = self.partition_state()?;
        // Attribute this to a full disk only if the node was not restarted afterwards and the leader
        // epoch did not change, because both resume fetching for a failed partition.
        let probes = self.probes()?;
        let full_disk = |node: &String| {
            let last = self.faults.iter().rfind(|fault| {
                (fault.has_any(STOPPING) || fault.has_any(&[Effect::DiskFull]))
                    && fault.affects(Some(node))
                    && self.follows(fault.injected().index)
            })?;
            // A failed system call cannot cause the defect, which needs a write to a mapped file.
            let is_full = last.has_any(&[Effect::DiskFull]) && !last.has_any(&[Effect::DiskError]);
            let later = probes.iter().filter(|it| {
                it.leads && it.asked_ns >= last.end().time_ns && self.follows(it.index)
            });
            let epochs: BTreeSet<i32> = later.map(|probe| probe.state.leader_epoch).collect();
            (is_full && epochs.len() <= 1).then_some(last.injected().index)
        };
        let faults: Vec<u64> =
            state.replicas.difference(&state.isr).map(full_disk).collect::<Option<_>>()?;
        let text = "the follower stopped fetching while its disk was full and did not resume";
        (!faults.is_empty())
            .then(|| inferred(Cause::FollowerStoppedAfterDiskFull, text).citing(faults))
    }

    /// Matches only if each missing replica sent such a request, and has not restarted since.
    pub(super) fn late_registration(&self) -> Option<Conclusion> {
        let state = self.partition_state()?;
        let delivery = |node: &String| {
            let is_late = |fault: &Fault| {
                fault.targets.rule.as_ref().is_some_and(|rule| {
                    rule.api == "BrokerRegistration"
                        && matches!(rule.action, MessageAction::Detach | MessageAction::Hold)
                        && rule.from.iter().any(|end| end.node() == Some(node.as_str()))
                })
            };
            let last = self.faults.iter().rfind(|it| {
                self.follows(it.injected().index)
                    && (is_late(it) || (it.has_any(STOPPING) && it.affects(Some(node))))
            })?;
            is_late(last).then_some(last.injected().index)
        };
        let faults: Vec<u64> =
            state.replicas.difference(&state.isr).map(delivery).collect::<Option<_>>()?;
        let text = "a late BrokerRegistration request raised the epoch of a running broker";
        (!faults.is_empty()).then(|| inferred(Cause::LateRegistration, text).citing(faults))
    }

    pub(super) fn erased_elr(&self) -> Option<Conclusion> {
        let text = "a change of min.insync.replicas erased the ELR of an offline partition";
        let has_changed = self.lane()?.changes.has_changed_min_isr_offline;
        has_changed.then(|| inferred(Cause::ElrErasedByMinIsrChange, text))
    }
}
pub(crate) mod divergence;
pub(crate) mod inherited_high_watermarks;
pub(crate) mod lagging_members;
pub(crate) mod misplaced_epochs;
pub(crate) mod missed_records;
pub(crate) mod moves;
