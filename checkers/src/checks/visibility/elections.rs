//! Reports `hw-regression` if a leader was elected without records that an earlier epoch committed.
//!
//! A leader epoch starts at its leader's log end offset, so it must not start below any claim of an
//! earlier epoch. That also holds for a claim that a deposed leader made after the election. The
//! start offset shows a loss even after other records have filled the gap.

use std::collections::BTreeMap;

use super::{Partition, describe};
use crate::checks::findings::Findings;
use crate::model::permissions::Missing;
use crate::model::replicas::Sample;
use crate::model::timeline::Claim;
use crate::verdict::Validity;
use crate::verdict::anomaly::AnomalyKind::HwRegression;

pub(super) fn check(partition: &Partition<'_>, findings: &mut Findings) {
    let timeline = &partition.timeline;
    let mut claims: Vec<_> = timeline.claims.iter().filter(|it| it.epoch.is_some()).collect();
    claims.sort_by_key(|claim| claim.epoch);
    let mut claims = claims.into_iter().peekable();
    // The claims of earlier epochs that no election has contradicted, by their last offset.
    let mut standing: BTreeMap<i64, Vec<&Claim<'_>>> = BTreeMap::new();
    for (epoch, term) in &timeline.log.leadership.terms {
        while let Some(claim) = claims.next_if(|claim| claim.epoch < Some(*epoch)) {
            standing.entry(claim.last()).or_default().push(claim);
        }
        let Some((start, sample)) = &term.start else { continue };
        let mut lost: Vec<_> = standing.split_off(start).into_values().rev().flatten().collect();
        lost.retain(|claim| !partition.is_left_to_ledger(claim, sample.received_ns));
        let permission = |claim: &Claim<'_>| {
            let missing = claim.missing(*start, claim.time_ns.max(sample.received_ns));
            let seen_ns = claim.since_ns.min(sample.requested_ns);
            partition.losses.of_partition(Missing { seen_ns, ..missing })
        };
        if let Some(claim) = lost.iter().find(|claim| permission(claim).is_none()) {
            findings.add(HwRegression, Validity::False, || {
                let text =
                    format!("{}, but {}", describe(claim), loss(claim, (*epoch, *start), sample));
                partition.example(&text, [claim.index, sample.index]).offsets([claim.last()])
            });
        } else if let Some(permission) =
            lost.iter().rev().filter_map(|claim| permission(claim)).max_by_key(|it| it.doubt)
        {
            findings.waive(permission, HwRegression);
        }
    }
}

fn loss(claim: &Claim<'_>, (epoch, start): (i32, i64), sample: &Sample<'_>) -> String {
    let node = sample.node;
    match sample.log_end().filter(|log_end| *log_end < claim.end) {
        Some(end) => format!("{node}, leader in epoch {}, has log end offset {end}", sample.epoch),
        None => format!("the log of {node} continues in epoch {epoch} from offset {start}"),
    }
}
