//! Checkers for histories that were reconstructed from client logs.
//!
//! The processes of such a history are not the clients' threads, and its event order is only as
//! good as their clocks. Checkers that rely on either are replaced or omitted.

use std::cmp::Ordering;

use history::source::Origin;
use history::topic_of;
use history::{History, Outcome};

use super::checker::{Checker, Scope, per_partition};
use crate::checks::findings::Findings;
use crate::model::compaction::assumed_tombstone_retention_ms;
use crate::model::order::PartitionOrder;
use crate::model::survival::client_logs::{Acknowledged, Fate, fates, is_timed};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::ledger::{Ledger, RecordState, counted};
use crate::verdict::{Example, Validity};

const SURVIVAL: Checker =
    per_partition("lost-write", &[AnomalyKind::LostWrite, AnomalyKind::Unseen], survival);
const REPLACEMENTS: &[Checker] = &[
    SURVIVAL,
    per_partition("realtime-order", &[AnomalyKind::RealtimeOrder], realtime_order),
    Checker { name: "coverage", anomalies: &[], scope: Scope::Ledger(coverage), ..SURVIVAL },
];
const OMITTED: &[&str] =
    &["poll-order", "send-order", "precommitted-read", "vanished", "torn-txn", "cycles"];

/// Returns the checkers that apply to client logs.
pub(crate) fn select<'a>(all: &[&'a Checker]) -> Vec<&'a Checker> {
    let kept = all.iter().filter(|checker| !OMITTED.contains(&checker.name));
    kept.map(|old| REPLACEMENTS.iter().find(|new| new.name == old.name).unwrap_or(old)).collect()
}

fn coverage(ledger: &Ledger, history: &History, findings: &mut Findings) {
    if ledger.acknowledged == 0 {
        findings.unknown(Class::Safety, "no file shows an acknowledged send".to_owned());
    }
    for reason in history.source.info.client_logs.iter().flat_map(|logs| &logs.unresolved) {
        findings.unknown(Class::Safety, reason.clone());
    }
}

fn survival(order: &PartitionOrder<'_>, findings: &mut Findings) {
    let Some(logs) = &order.history.source.info.client_logs else { return };
    let records = fates(order, logs);
    for record in &records {
        let state = match record.fate {
            Fate::ReadBack => RecordState::ReadBack,
            Fate::Compacted => RecordState::Removed,
            Fate::Missed(_) | Fate::NotInDump => RecordState::Unverified,
            Fate::Unread => {
                findings.add(AnomalyKind::Unseen, Validity::Unknown, || example(order, record));
                RecordState::Unverified
            }
            Fate::Lost(_) => {
                findings.add(AnomalyKind::LostWrite, Validity::False, || example(order, record));
                if let Some(config) = config_permitting_loss(order, record) {
                    *findings.ledger.expected_losses.entry(config.to_owned()).or_default() += 1;
                }
                RecordState::Lost
            }
        };
        findings.ledger.count(state);
    }
    if let Some(missed) = records.iter().find(|record| matches!(record.fate, Fate::Missed(_))) {
        findings.unknown(Class::Safety, example(order, missed).sentence());
    }
    let mut undumped = records.iter().filter(|record| matches!(record.fate, Fate::NotInDump));
    if let Some(first) = undumped.next() {
        let reason = format!(
            " The dump lacks {} that consumers read; dump the whole partition, or narrow the \
             window with --since, --until or --offsets",
            counted(1 + undumped.count() as u64, "record"),
        );
        findings.unknown(Class::Safety, example(order, first).sentence().then(reason));
    }
    let unread = records.iter().filter(|record| matches!(record.fate, Fate::Unread)).count();
    if unread > 0 {
        let reason = format!(
            "{}: the reads do not cover {}; add a dump of the topic, or narrow the window with \
             --since, --until or --offsets",
            order.name(),
            counted(unread as u64, "acknowledged record"),
        );
        findings.unknown(Class::Safety, reason);
    }
}

fn config_permitting_loss(
    order: &PartitionOrder<'_>,
    record: &Acknowledged<'_>,
) -> Option<&'static str> {
    let source = &order.history.source;
    let topic = topic_of(order.name());
    match (source.config("acks"), source.topic_config(topic, "unclean.leader.election.enable")) {
        (Some("0"), _) if !order.is_read(record.value) => Some("acks=0"),
        (Some("1"), _) if !order.is_read(record.value) => Some("acks=1"),
        (_, Some("true")) => Some("unclean leader election"),
        _ => None,
    }
}

fn example(order: &PartitionOrder<'_>, record: &Acknowledged<'_>) -> Example {
    let send = order.history.op(record.sent.op);
    let read = order.reader(record.value).map(|batch| order.batch_op(batch).completed);
    let witness = match record.fate {
        Fate::Lost(by) | Fate::Missed(by) => Some(by),
        _ => None,
    };
    let proof = witness.map(|by| {
        let other =
            format!("{} at offset {} (index {})", order.value(by.value), by.offset, by.index);
        match record.offset.map(|offset| by.offset.cmp(&offset)) {
            Some(Ordering::Equal) => format!(", but a consumer found {other} in its place"),
            Some(Ordering::Less) => {
                format!(", but the log was then truncated and continued with {other}")
            }
            _ if read.is_some() => format!(", but a later consumer skipped it and read {other}"),
            _ => format!(", but a consumer read the later record {other}"),
        }
    });
    let (history, topic) = (order.history, topic_of(order.name()));
    let may_be_compacted = history.source.origin(send.completed).has(Origin::COMPACTABLE)
        && witness.is_none_or(|by| Some(by.offset) > record.offset);
    let hint = match assumed_tombstone_retention_ms(history, topic) {
        _ if !may_be_compacted => String::new(),
        Some(ms) => format!(
            " It is a tombstone that is younger than delete.retention.ms={ms}; if the topic has \
             another value, state it with --assume."
        ),
        None if history.source.topic_config(topic, "cleanup.policy").is_some() => String::new(),
        None => " Compaction would remove this record; state the topic's policy with --assume \
                 cleanup.policy=compact or cleanup.policy=delete."
            .to_owned(),
    };
    let text = format!(
        "{}: {}{} was acknowledged (index {}) and {}{}.{hint}",
        order.name(),
        record.sent.value,
        record.offset.map_or_default(|offset| format!(" at offset {offset}")),
        send.completed,
        read.map_or("never read".to_owned(), |index| format!("read (index {index})")),
        proof.unwrap_or_default(),
    );
    Example::new(order.name(), text)
        .offsets(record.offset.into_iter().chain(witness.map(|by| by.offset)))
        .values([record.sent.value].into_iter().chain(witness.map(|by| order.value(by.value))))
        .lines(
            [send.invoked, send.completed]
                .into_iter()
                .chain(read)
                .chain(witness.map(|by| by.index)),
        )
}

/// Checks `realtime-order` for the sends whose start time was logged, allowing for clock skew.
fn realtime_order(order: &PartitionOrder<'_>, findings: &mut Findings) {
    let Some(logs) = &order.history.source.info.client_logs else { return };
    let written = order.log.sends.iter().enumerate().filter_map(|(position, sent)| {
        Some((order.history.op(sent.op), order.written_rank(position)?, sent.value))
    });
    let mut started: Vec<_> =
        written.clone().filter(|(op, ..)| is_timed(order, op.invoked)).collect();
    started.sort_by_key(|(op, ..)| op.invoked);
    // Sends are in completion order.
    let mut acknowledged = written
        .filter(|(op, ..)| op.outcome == Outcome::Ok && is_timed(order, op.completed))
        .peekable();
    let (validity, caveat) = if logs.skew_is_assumed {
        (Validity::Unknown, " The timestamps may not be comparable; see --max-clock-skew.")
    } else {
        (Validity::False, "")
    };
    let mut highest = None;
    for (send, rank, value) in started {
        let start_ns = send.invoked_ns.saturating_sub(logs.max_skew_ns);
        while let Some((op, rank, value)) =
            acknowledged.next_if(|(op, ..)| op.completed_ns < start_ns)
        {
            highest = highest.max(Some((rank, value, op.completed)));
        }
        let Some((higher, earlier, index)) = highest.filter(|(higher, ..)| *higher > rank) else {
            continue;
        };
        findings.add(AnomalyKind::RealtimeOrder, validity, || {
            let offsets @ [high, low] = [higher, rank].map(|rank| order.offset(rank));
            let text = format!(
                "{}: {earlier} was acknowledged at offset {high} (index {index}) before {value} was \
                 sent (index {}), but {value} has the lower offset {low}.{caveat}",
                order.name(),
                send.invoked,
            );
            let example = Example::new(order.name(), text).offsets(offsets).values([earlier, value]);
            example.lines([index, send.invoked, send.completed])
        });
    }
}
