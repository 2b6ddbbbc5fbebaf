//! Looks up transactions in a history: their operations, their batches and markers in the final
//! logs, and the samples of the last stable offset.

use history::{At, History, LsoValue, OpId, TxnBatch, TxnBatchKind};

/// Returns true if `op` is one of Highwater's own transactions.
pub fn is_transaction(history: &History, op: OpId) -> bool {
    history.transactions.is_recorded() && history.functions.get(history.op(op).function) == "txn"
}

/// Iterates over the samples of a partition's last stable offset.
pub fn samples<'a>(
    history: &'a History,
    partition: &'a str,
) -> impl Iterator<Item = &'a At<LsoValue>> + Clone {
    history.transactions.lso_samples.iter().filter(move |it| it.value.partition == partition)
}

/// A transactional batch and the marker that ended its transaction.
#[derive(Clone, Copy, Debug)]
pub struct Logged {
    pub batch: TxnBatch,
    /// The next marker of the batch's producer. A marker is its own.
    pub marker: Option<TxnBatch>,
    /// Index and time of the event that lists the batch.
    pub index: u64,
    pub time_ns: u64,
}

/// Returns the transactional batch that contains `offset`.
pub fn logged_at(history: &History, partition: &str, offset: i64) -> Option<Logged> {
    let events = history.transactions.logs_of(partition);
    let mut batches = events.flat_map(|event| {
        let batches = &event.value.batches;
        let start = batches.partition_point(|batch| batch.last < offset);
        batches[start..].iter().map(move |batch| (event, *batch))
    });
    let (event, batch) = batches.next().filter(|(_, batch)| batch.first <= offset)?;
    let mut rest = std::iter::once(batch).chain(batches.map(|(_, batch)| batch));
    let marker =
        rest.find(|it| it.producer_id == batch.producer_id && it.kind != TxnBatchKind::Data);
    Some(Logged { batch, marker, index: event.index, time_ns: event.time_ns })
}

impl Logged {
    /// Returns true for a commit marker, false for an abort marker, and `None` without a marker.
    pub(crate) fn is_committed(&self) -> Option<bool> {
        self.marker.map(|marker| marker.kind == TxnBatchKind::Commit)
    }

    /// Describes the marker, as in `an abort marker at offset 7 (producer epoch 2)`.
    pub(crate) fn describe_marker(&self) -> String {
        let Some(TxnBatch { first, producer_epoch, kind, .. }) = self.marker else {
            return "no marker".to_owned();
        };
        let kind = if kind == TxnBatchKind::Commit { "a commit" } else { "an abort" };
        format!("{kind} marker at offset {first} (producer epoch {producer_epoch})")
    }

    pub fn describe(&self) -> String {
        let TxnBatch { producer_id, producer_epoch, kind, .. } = self.batch;
        let marker = self.describe_marker();
        if kind == TxnBatchKind::Data {
            format!(
                "a record of producer id {producer_id}, epoch {producer_epoch}, followed by {marker}"
            )
        } else {
            format!("{marker} for producer id {producer_id}")
        }
    }
}
