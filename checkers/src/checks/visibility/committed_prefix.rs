//! Reports `hw-regression` if a later leader lacks records that an earlier one had committed.
//!
//! Clients miss such a loss if the records were never acknowledged or read, or if a retry writes
//! them again. The leader epoch cache still shows that they were replaced.
//!
//! Where compaction may rewrite batches, only log end offsets are compared.

use std::collections::BTreeMap;

use history::{Capability, History, NameId, Probe};

use crate::checks::checker::{Checker, gray_box};
use crate::model::order::Orders;
use crate::model::survival::compaction::may_rewrite;
use crate::model::topic_ids::attributable_probes;
use crate::permissions::{Act, Subject};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::findings::Findings;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker =
    gray_box("committed-prefix", &[AnomalyKind::HwRegression], check)
        .requiring(Capability::ReplicaProbes);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    // The leader's probe with the highest high watermark so far, by partition and topic id.
    let mut highest: BTreeMap<(NameId, NameId), &Probe> = BTreeMap::new();
    let mut is_compacted = BTreeMap::new();
    for probe in attributable_probes(history).filter(|probe| probe.leads) {
        let key = history.probed.get(probe.key);
        let earlier = highest.entry((probe.key, probe.topic_id)).or_insert(probe);
        // A replica that copies a compacted log sees an epoch start later than its leader did.
        let compares_epochs =
            !*is_compacted.entry(probe.key).or_insert_with(|| may_rewrite(history, key));
        if let Some(loss) = loss(earlier, probe, compares_epochs) {
            let earlier = std::mem::replace(earlier, probe);
            let subject = Subject::Partition(key);
            let permitted =
                |act| orders.permissions.find(act, subject, earlier.asked_ns..=probe.answered_ns);
            if let Some(permission) =
                [Act::LoseCommitted, Act::ShortenReplica].into_iter().find_map(permitted)
            {
                findings.waive(permission, AnomalyKind::HwRegression);
                continue;
            }
            findings.add(AnomalyKind::HwRegression, Validity::False, || {
                let [before, after] = [earlier, probe].map(|probe| {
                    format!(
                        "{}, leader in epoch {},",
                        history.probed.get(probe.node),
                        probe.state.leader_epoch
                    )
                });
                let last = earlier.state.high_watermark - 1;
                let text =
                    format!("{key}: {before} had committed offset {last}, but {after} {loss}.");
                Example {
                    ops: vec![earlier.index, probe.index],
                    ..Example::new(key, text).offsets([last])
                }
            });
        } else if probe.state.high_watermark > earlier.state.high_watermark {
            *earlier = probe;
        }
    }
}

/// Describes how the log of `later` differs from what `earlier` had committed.
fn loss(earlier: &Probe, later: &Probe, compares_epochs: bool) -> Option<String> {
    if later.state.leader_epoch <= earlier.state.leader_epoch
        || later.asked_ns < earlier.answered_ns
    {
        return None;
    }
    let last = earlier.state.high_watermark - 1;
    if later.state.log_end <= last {
        return Some(format!("has log end offset {}", later.state.log_end));
    }
    let (was, is) = epoch_at(earlier, last).zip(epoch_at(later, last))?;
    (compares_epochs && was != is)
        .then(|| format!("has a record of epoch {is} there instead of {was}"))
}

/// Returns the leader epoch of a committed record, if the probe's epoch cache covers it.
fn epoch_at(probe: &Probe, offset: i64) -> Option<i32> {
    let (epoch, _) = probe.epochs.iter().rfind(|(_, start)| *start <= offset)?;
    (probe.state.log_start..probe.state.high_watermark).contains(&offset).then_some(*epoch)
}
