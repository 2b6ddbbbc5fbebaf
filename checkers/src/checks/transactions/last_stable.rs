//! Checks the last stable offset (LSO): `read-beyond-lso`, `lso-violation` and `lso-regression`.
//!
//! The LSO is at most the first offset of every open transaction. A transaction that committed was
//! open until its commit was requested. Nothing similar is known about an aborted one, because the
//! coordinator may abort it at any time.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use history::{At, LsoValue, NEVER, Sent, TxnEnd};

use crate::algorithms::search::partition_point_near;
use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::order::PartitionOrder;
use crate::model::permissions::{Act, Losses, Missing, Permission, Subject};
use crate::model::stable_offsets::{StableOffsets, StableSample};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = per_partition(
    "last-stable-offset",
    &[AnomalyKind::ReadBeyondLso, AnomalyKind::LsoViolation, AnomalyKind::LsoRegression],
    check,
);

type Sample = At<LsoValue>;

fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    let transactions = &order.history.transactions;
    if !transactions.is_recorded() {
        return;
    }
    // Offsets and epochs restart if a deleted topic is created again.
    let is_deleted = order.history.deleted.contains(order.name());
    let samples = transactions.lso_samples.iter();
    let samples: Vec<&Sample> =
        samples.filter(|sample| sample.value.partition == order.name() && !is_deleted).collect();
    let reads = FirstReads::new(order);
    let offsets = stable_offsets(&samples);
    let losses = &order.permissions.losses(order.name());
    check_open_transactions(order, &reads, (&samples, &offsets), losses, findings);
    check_samples(order, &samples, &offsets, losses, findings);
    check_earlier_reads(order, &reads, &samples, losses, findings);
}

/// For each rank, the first poll that returned that rank or a higher one: its completion index and
/// the returned rank.
struct FirstReads(Vec<(u32, u32)>);

impl FirstReads {
    fn new(order: &PartitionOrder<'_>) -> Self {
        let mut first = vec![(NEVER, 0); order.ranks() as usize + 1];
        for id in order.record_ids() {
            let rank = order.record(id).rank;
            let read = (order.first_read_index(id).unwrap_or(NEVER), rank);
            first[rank as usize] = first[rank as usize].min(read);
        }
        for rank in (1..first.len()).rev() {
            first[rank - 1] = first[rank - 1].min(first[rank]);
        }
        Self(first)
    }

    fn at_or_above(&self, rank: u32) -> (u32, u32) {
        self.0[rank as usize]
    }
}

fn stable_offsets(samples: &[&Sample]) -> StableOffsets {
    let mut offsets = StableOffsets::default();
    for At { index, time_ns, value } in samples.iter().copied() {
        let LsoValue { requested_ns, last_stable, .. } = *value;
        offsets.push(StableSample {
            index: *index,
            requested_ns,
            received_ns: *time_ns,
            last_stable,
        });
    }
    offsets
}

/// Checks that neither a consumer nor the LSO passed a transaction before its commit was requested.
fn check_open_transactions(
    order: &PartitionOrder<'_>,
    reads: &FirstReads,
    (samples, offsets): (&[&Sample], &StableOffsets),
    losses: &Losses<'_>,
    findings: &mut Findings,
) {
    let ends = &order.history.transactions.ends;
    let (mut next_end, mut next_sample, mut previous) = (0, 0, None);
    for (position, sent) in order.log.sends.iter().enumerate() {
        let Some(rank) = order.written_rank(position) else { continue };
        if previous.replace(sent.op) == Some(sent.op) {
            continue;
        }
        next_end = partition_point_near(ends, next_end, |end| end.op < sent.op);
        let Some(end) = ends.get(next_end).filter(|end| end.op == sent.op && end.commit) else {
            continue;
        };
        let offset = sent.offset().unwrap_or_else(|| order.offset(rank));
        // A record that is no longer in the log does not hold back the LSO.
        let may_be_gone = || {
            let send = order.history.op(sent.op);
            order.removal.permits(offset, Some(send), end.time_ns)
                || (losses
                    .of_partition(Missing::sent(offset, send.invoked_ns, end.time_ns))
                    .is_some()
                    && order.value_id(sent.value).is_none_or(|value| !order.is_read(value)))
        };
        // Evidence from before the transaction began concerns offsets that were reused after a loss.
        let open = u64::from(order.send_ops[position].invoked)..u64::from(end.index);
        let (poll, read) = reads.at_or_above(rank);
        if open.contains(&poll.into()) && !may_be_gone() {
            findings.add(AnomalyKind::ReadBeyondLso, Validity::False, || {
                let action = format!("{} (index {poll})", describe_read(order, read));
                passed(order, (sent, rank, end), &action).lines([poll])
            });
        }
        if let Some(sample) = offsets.passing(offset, &open, &mut next_sample).map(|it| samples[it])
            && !may_be_gone()
        {
            findings.add(AnomalyKind::LsoViolation, Validity::False, || {
                passed(order, (sent, rank, end), &describe(sample))
                    .lines(u32::try_from(sample.index))
            });
        }
    }
}

fn passed(order: &PartitionOrder<'_>, txn: (&Sent, u32, &TxnEnd), action: &str) -> Example {
    let (sent, rank, end) = txn;
    let (op, offset) = (order.history.op(sent.op), order.offset(rank));
    let text = format!(
        "{}: {action} while the transaction that wrote offset {offset} was open; its commit was \
         requested later (index {}).",
        order.name(),
        end.index
    );
    Example::new(order.name(), text).offsets([offset]).values([sent.value]).lines([
        op.invoked,
        end.index,
        op.completed,
    ])
}

/// Checks each sample against its high watermark and the earlier samples.
fn check_samples(
    order: &PartitionOrder<'_>,
    samples: &[&Sample],
    offsets: &StableOffsets,
    losses: &Losses<'_>,
    findings: &mut Findings,
) {
    let mut reported = None;
    for (position, sample) in samples.iter().enumerate() {
        let LsoValue { partition, last_stable, high_watermark, leader_epoch, .. } = &sample.value;
        let example = |text: String, ops| Example {
            ops,
            ..Example::new(partition, format!("{partition}: {text}.")).offsets([*last_stable])
        };
        if last_stable > high_watermark {
            findings.add(AnomalyKind::LsoViolation, Validity::False, || {
                let text = format!("{}, above high watermark {high_watermark}", describe(sample));
                example(text, vec![sample.index])
            });
        }
        let Some(before) = offsets.exceeding(position).map(|it| samples[it]) else { continue };
        let permission = match before.value.leader_epoch.cmp(leader_epoch) {
            Ordering::Less => {
                // The loss of a marker reopens a transaction that began at any lower offset.
                let last = before.value.high_watermark.saturating_sub(1);
                losses.of_partition(Missing {
                    seen_in: Some(before.value.leader_epoch),
                    missed_in: Some(*leader_epoch),
                    ..Missing::new(last, before.value.requested_ns, sample.time_ns)
                })
            }
            Ordering::Equal => restart(order, before.value.requested_ns, sample),
            Ordering::Greater => None,
        };
        let is_deposed = before.value.leader_epoch > *leader_epoch;
        // The following samples usually repeat the lower offset.
        let finding = (before.index, is_deposed, permission.is_some());
        if reported.replace(finding) == Some(finding) {
            continue;
        }
        let regression = |reason: &str| {
            let text = format!("{}, and then {}{reason}", describe(before), describe(sample));
            example(text, vec![before.index, sample.index])
        };
        if is_deposed {
            findings.add(AnomalyKind::LsoRegression, Validity::True, || {
                regression(
                    "; allowed because a deposed leader responds until it learns of the election",
                )
            });
        } else {
            findings.add_unless(permission, AnomalyKind::LsoRegression, || regression(""));
        }
    }
}

/// Returns the fault that may have restarted the sampled node since `from_ns`.
fn restart<'a>(
    order: &'a PartitionOrder<'_>,
    from_ns: u64,
    sample: &Sample,
) -> Option<&'a Arc<Permission>> {
    let node = Subject::Node(&sample.value.node);
    order.permissions.find(Act::RestoreCheckpoint, node, from_ns..=sample.time_ns)
}

/// Checks that no consumer had already received an offset at or above a sample's LSO.
fn check_earlier_reads(
    order: &PartitionOrder<'_>,
    reads: &FirstReads,
    samples: &[&Sample],
    losses: &Losses<'_>,
    findings: &mut Findings,
) {
    let leads_until = leads_until(order, samples);
    let mut reported = None;
    for sample in samples {
        let (poll, read) = reads.at_or_above(order.ranks_below(sample.value.last_stable));
        let is_current = leads_until[&sample.value.leader_epoch] > sample.index;
        if !is_current || u64::from(poll) > sample.index || reported == Some(poll) {
            continue;
        }
        let operations = &order.history.operations;
        let op = &operations[operations.partition_point(|op| op.completed < poll)];
        if op.completed_ns >= sample.value.requested_ns {
            continue;
        }
        reported = Some(poll);
        // The read may also depend on a later marker, so any lost offset can explain it.
        let send =
            order.writer_op(order.at(read)).filter(|_| !order.has_conflict_at(order.offset(read)));
        let missing = Missing::sent(i64::MAX, send.map_or(0, |it| it.invoked_ns), sample.time_ns);
        if let Some(loss) = losses.of_partition(missing) {
            findings.waive(loss, AnomalyKind::ReadBeyondLso);
            continue;
        }
        // A leader that resumes its epoch after a restart starts from its last checkpoint.
        let first = samples.iter().find(|it| it.value.leader_epoch == sample.value.leader_epoch);
        if let Some(restart) = restart(order, op.invoked_ns, sample)
            && first.is_some_and(|first| first.time_ns <= restart.from_ns)
        {
            findings.waive(restart, AnomalyKind::ReadBeyondLso);
            continue;
        }
        findings.add(AnomalyKind::ReadBeyondLso, Validity::False, || {
            let (name, read_text) = (order.name(), describe_read(order, read));
            let text = format!("{name}: {read_text} (index {poll}) before {}.", describe(sample));
            Example::new(name, text)
                .offsets([sample.value.last_stable, order.offset(read)])
                .lines([poll])
                .lines(u32::try_from(sample.index))
        });
    }
}

/// Maps each leader epoch to an event index before which it was the current one: the latest
/// invocation of a send that the epoch's high watermark passed. A deposed leader reports an
/// outdated LSO, but cannot commit new records.
fn leads_until(order: &PartitionOrder<'_>, samples: &[&Sample]) -> BTreeMap<i32, u64> {
    let mut high_watermarks: BTreeMap<i32, i64> = BTreeMap::new();
    for At { value, .. } in samples.iter().copied() {
        let highest = high_watermarks.entry(value.leader_epoch).or_default();
        *highest = value.high_watermark.max(*highest);
    }
    let latest_send = |high_watermark| {
        let last = order.ranks_below(high_watermark).checked_sub(1);
        last.and_then(|rank| order.writer_summary(order.at(rank))).map_or(0, |op| op.invoked.into())
    };
    high_watermarks.into_iter().map(|(epoch, offset)| (epoch, latest_send(offset))).collect()
}

fn describe_read(order: &PartitionOrder<'_>, rank: u32) -> String {
    format!("a read_committed consumer received offset {}", order.offset(rank))
}

fn describe(sample: &Sample) -> String {
    let LsoValue { node, last_stable, leader_epoch, .. } = &sample.value;
    format!(
        "{node} reported last stable offset {last_stable} in leader epoch {leader_epoch} (index {})",
        sample.index
    )
}
