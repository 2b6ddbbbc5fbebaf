//! Reports `sequence-refused` for a producer whose state a broker rejected without a reason.
//!
//! A leader must accept an idempotent producer's next batch and recognize its retries, as long as it
//! has that producer's last batch. The *anchor* of a rejected send is the last send of its producer to
//! that partition which was acknowledged before the rejection. The first rejection after each anchor
//! gets the first of these results that applies:
//!
//! 1. *Reported*: the ledger has a lost or unverified record that was sent to the partition earlier.
//! 2. *Permitted*: since the anchor, the partition may have lost committed records, its topic was
//!    deleted, the anchor may have been removed, or the producer may have expired.
//! 3. *Doubtful*, and so unknown: the history does not prove the leader wrong ([`doubt`]).
//! 4. *Refused*: a violation.
//!
//! A transaction does not say which partition rejected it, so it gets the first result that any has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::PartitionName;
use history::client_error::{ClientError, ErrorCode};
use history::source::printable;
use history::{History, OpId, Operation, Outcome, Sent};
use rustc_hash::FxHashMap;

use super::{broker_config_ms, may_have_elapsed};
use crate::checks::findings::Findings;
use crate::model::capabilities::is_unmanaged;
use crate::model::order::{Orders, PartitionOrder};
use crate::model::permissions::{Act, Missing, Permission, Scope, Size, Subject};
use crate::model::producers::Producers;
use crate::model::survival::queue::QueueEvidence;
use crate::model::survival::{Fate, fate};
use crate::verdict::anomaly::AnomalyKind::SequenceRefused;
use crate::verdict::class::Class;
use crate::verdict::names::PRODUCER_ERRORS;
use crate::verdict::sentence::Sentence;
use crate::verdict::{Example, Validity};

const EXPIRATION: &str = "producer.id.expiration.ms";
const HEADLINE: &str = "a broker rejected a producer for an unknown reason";
const NO_REASON: &str = "no other producer, timeout or lost record explains that";

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Judgment {
    Reported,
    Permitted(Arc<Permission>),
    Doubtful(&'static str),
    /// The name of the partition.
    Refused(String),
    /// An earlier rejection has the same anchor.
    Repeated,
}

/// What one producer has sent to one partition so far.
#[derive(Default)]
struct Progress<'a> {
    anchor: Option<&'a Sent>,
    /// The operations since the anchor that failed for another reason.
    failed: Vec<&'a Operation>,
    is_judged: bool,
}

pub(super) fn check(
    orders: &Orders<'_>,
    history: &History,
    errors: &[ClientError],
    findings: &mut Findings,
) {
    if errors.is_empty() {
        return;
    }
    let errors: BTreeMap<OpId, &str> =
        errors.iter().map(|it| (it.op, history.error_texts.get(it.text))).collect();
    let producers = Producers::new(history);
    let mut judgments: BTreeMap<OpId, BTreeSet<Judgment>> = BTreeMap::new();
    for (op, judgment) in
        orders.map(|it| judge(orders, it, &producers, &errors)).into_iter().flatten()
    {
        judgments.entry(op).or_default().insert(judgment);
    }
    for (id, error) in errors {
        let (op, error) = (history.op(id), printable(error));
        let (index, function) = (op.completed, history.functions.get(op.function));
        let observed =
            Sentence::new(format!("a {function} operation ended with {error}")).at(index);
        let judgment = judgments.remove(&id).and_then(|mut all| all.pop_first());
        match judgment.unwrap_or(Judgment::Doubtful(NO_REASON)) {
            Judgment::Reported | Judgment::Repeated => {}
            Judgment::Permitted(permission) => findings.waive(&permission, SequenceRefused),
            Judgment::Doubtful(doubt) => {
                let reason = Sentence::summarized(HEADLINE, observed).then(format!("; {doubt}"));
                findings.inconclusive(PRODUCER_ERRORS, Class::Liveness, reason);
            }
            Judgment::Refused(partition) => findings.add(SequenceRefused, Validity::False, || {
                let text = format!(
                    "{partition}: {observed}, although the partition had all earlier records \
                     of its idempotent producer."
                );
                Example::new(&partition, text).lines([op.invoked, op.completed])
            }),
        }
    }
}

/// Judges the operations in `errors` that sent to one partition.
fn judge(
    orders: &Orders<'_>,
    order: &PartitionOrder<'_>,
    producers: &Producers<'_>,
    errors: &BTreeMap<OpId, &str>,
) -> Vec<(OpId, Judgment)> {
    let (history, mut judgments) = (order.history, Vec::new());
    if order.log.sends.iter().all(|it| !errors.contains_key(&it.op)) {
        return judgments;
    }
    let first_missing = first_missing(order);
    let mut by_producer: FxHashMap<Option<u64>, Progress<'_>> = FxHashMap::default();
    for sent in &order.log.sends {
        let op = history.op(sent.op);
        let progress = by_producer.entry(producers.of(op).map(|it| it.value.producer)).or_default();
        let Some(error) = errors.get(&sent.op) else {
            if op.outcome == Outcome::Ok || sent.offset().is_some() {
                *progress = Progress { anchor: Some(sent), ..Progress::default() };
            } else {
                progress.failed.push(op);
            }
            continue;
        };
        let judgment = if std::mem::replace(&mut progress.is_judged, true) {
            Judgment::Repeated
        } else if first_missing.is_some_and(|index| index < op.completed) {
            Judgment::Reported
        } else if let Some(permission) =
            permission(orders, order, progress.anchor.unwrap_or(sent), op)
        {
            Judgment::Permitted(permission)
        } else {
            doubt(order, producers, progress, (op, error))
                .map_or_else(|| Judgment::Refused(order.name().to_owned()), Judgment::Doubtful)
        };
        judgments.push((sent.op, judgment));
    }
    judgments
}

/// Returns the first invocation of an acknowledged send that the ledger has as lost or unverified.
fn first_missing(order: &PartitionOrder<'_>) -> Option<u32> {
    let evidence = QueueEvidence::new(order);
    let sends = order.value_ids().filter_map(|value| Some((value, order.writer_op(value)?)));
    let missing = sends.filter(|send| {
        send.1.outcome == Outcome::Ok
            && matches!(fate(&evidence, *send), Fate::Lost(_) | Fate::Unverified)
    });
    missing.map(|send| send.1.invoked).min()
}

/// Returns why the leader need not have known `anchor` when it rejected `op`.
fn permission(
    orders: &Orders<'_>,
    order: &PartitionOrder<'_>,
    anchor: &Sent,
    op: &Operation,
) -> Option<Arc<Permission>> {
    let (name, permissions) = (order.name(), &order.permissions);
    let (send, now_ns) = (order.history.op(anchor.op), op.completed_ns);
    // A producer takes its sequence numbers from a deleted topic to the successor.
    let deletion = || {
        let original =
            PartitionName::parse(name)?.original().filter(|_| anchor.offset().is_none())?;
        permissions.at(Act::DeleteTopic, Subject::Partition(&original.to_string()), now_ns)
    };
    let expiry = || {
        let ms = broker_config_ms(order.history, EXPIRATION)?;
        let (cause, scope) = (format!("{EXPIRATION}={ms}"), Scope::Partition(name.to_owned()));
        let draft = Permission::draft(Act::ForgetProducer, cause, scope, Size::OneProducer)
            .since(send.invoked.into(), send.invoked_ns);
        may_have_elapsed(orders, ms, send.invoked_ns, now_ns).then(|| Arc::new(draft.until(now_ns)))
    };
    let missing = Missing::sent(anchor.offset().unwrap_or(i64::MAX), send.invoked_ns, now_ns);
    (permissions.losses(name).of_partition(missing))
        .or_else(|| {
            permissions.find(Act::DeleteTopic, Subject::Partition(name), send.invoked_ns..=now_ns)
        })
        .or_else(deletion)
        .or_else(|| {
            // The cleaner keeps the last batch of each producer, if only its header.
            let removal = order.removal.permission(anchor.offset()?, Some(send), now_ns);
            removal.filter(|it| it.act != Act::Compact)
        })
        .cloned()
        .or_else(expiry)
}

/// Returns why the rejection of `op` does not prove a violation.
fn doubt(
    order: &PartitionOrder<'_>,
    producers: &Producers<'_>,
    progress: &Progress<'_>,
    (op, error): (&Operation, &str),
) -> Option<&'static str> {
    let (history, subject) = (order.history, Subject::Partition(order.name()));
    let permits =
        |act| order.permissions.find(act, subject, op.invoked_ns..=op.completed_ns).is_some();
    let has_one_leader = history.plan.as_ref().is_some_and(|it| it["cluster"]["brokers"] == 1)
        || (history.discovery.is_none()
            && order.bounds.last().is_some_and(|it| it.value.leader_epoch == 0));
    let Some(producer) =
        producers.of(op).filter(|_| ErrorCode::of(error) == Some(ErrorCode::Sequence))
    else {
        return Some(NO_REASON);
    };
    Some(if is_unmanaged(history) {
        "the history does not show the configs and faults of an existing cluster"
    } else if progress.failed.iter().any(|it| it.invoked < op.invoked) {
        "an earlier send had failed, which may have left a gap in its sequence numbers"
    } else if progress.anchor.is_none() && producer.value.max_in_flight > 1 {
        "its first batches may have arrived out of order"
    } else if !has_one_leader && permits(Act::LeadWhileDeposed) {
        "it may have reached a deposed leader"
    } else if permits(Act::DamageResponse) {
        "a fault may have damaged the response"
    } else {
        return None;
    })
}
