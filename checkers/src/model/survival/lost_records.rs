//! Lists every lost record. A verdict has only their count and a few examples.

use history::{History, NameId, OpId, Sent};

use crate::model::order::{Orders, PartitionOrder, ValueId};
use crate::model::survival::queue::QueueEvidence;
use crate::model::survival::{Fate, client_logs, fate};

/// An acknowledged record that the history proves to be missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostRecord {
    /// The partition, interned in [`History::names`].
    pub partition: NameId,
    pub offset: Option<i64>,
    pub value: i64,
    /// The operation that sent the record.
    pub send: OpId,
    /// True if a consumer received the record, which means that it had been committed.
    pub was_read: bool,
}

/// Returns the queue workload's records that count as `lost-write`, grouped by partition.
pub fn lost_records(history: &History) -> Vec<LostRecord> {
    let lost = Orders::new(history).map(|order| {
        let mut lost = Vec::new();
        if let Some(logs) = &history.source.info.client_logs {
            let mut records = client_logs::fates(order, logs);
            records.retain(|record| matches!(record.fate, client_logs::Fate::Lost(_)));
            lost.extend(records.iter().map(|record| LostRecord {
                partition: order.id(),
                offset: record.offset,
                value: record.sent.value,
                send: record.sent.op,
                was_read: order.is_read(record.value),
            }));
            return lost;
        }
        let evidence = QueueEvidence::new(order);
        for value in order.value_ids().filter(|value| order.is_committed(*value)) {
            let Some(sent) = order.writer(value) else { continue };
            let (op, was_read) = (history.op(sent.op), order.is_read(value));
            if (op.outcome == history::Outcome::Ok || !was_read)
                && matches!(fate(&evidence, (value, op)), Fate::Lost(_))
            {
                lost.push(lost_record(order, value, sent));
            }
        }
        lost
    });
    lost.concat()
}

pub(crate) fn lost_record(order: &PartitionOrder<'_>, value: ValueId, sent: &Sent) -> LostRecord {
    LostRecord {
        partition: order.id(),
        offset: order.span(value).map(|(first, _)| order.offset(first)),
        value: order.value(value),
        send: sent.op,
        was_read: order.is_read(value),
    }
}
