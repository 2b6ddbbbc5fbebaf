//! Turns a lane's reads into samples of the last stable offset, for `model/stable_offsets.rs`.
//!
//! The coordinator may abort a transaction at any time, so only its later commit proves that it was
//! open during a read. Replicas remove records independently, and a removed record does not hold
//! the last stable offset back. Each record therefore has its own samples, and only those of one
//! leader epoch are compared with each other.
//!
//! Kafka reads its last stable offset before the records. A `read_committed` response may thus have a
//! record at or above that offset, but only if the offset advanced during the Fetch. The record is
//! then a sample of its own, and the transaction at the reported offset must have been able to end.

use std::collections::BTreeMap;

use history::lane::LogRead;

use super::{Log, TxnRecord};
use crate::lanes::rules::broken::{Detail, Now, Record, Subject};
use crate::lanes::rules::rule::Rule;
use crate::lanes::transactions::{Transactions, TxnState};
use crate::model::stable_offsets::{StableOffsets, StableSample};

#[derive(Debug, Default)]
pub(crate) struct LastStable<'a> {
    /// By partition and record, the reads of logs that had it before its commit was requested.
    open: BTreeMap<(i32, TxnRecord), StableOffsets>,
    /// By partition, the first read in the current leader epoch, and the samples since.
    epochs: BTreeMap<i32, (&'a LogRead, StableOffsets)>,
    /// By partition, the highest offset that any leader has reported, and the index of that read.
    highest: BTreeMap<i32, (i64, u64)>,
}

impl<'a> LastStable<'a> {
    pub(crate) fn read(
        &mut self,
        read: &'a LogRead,
        log: &mut Log,
        transactions: &Transactions,
        now: &mut Now,
    ) {
        let &LogRead { partition, broker, last_stable, .. } = read;
        let (index, received_ns) = (now.index, now.time_ns);
        let requested_ns = read.requested_ns.unwrap_or(0);
        let sample = StableSample { index, requested_ns, received_ns, last_stable };
        let ahead = read.records.iter().max_by_key(|it| it.offset);
        let ahead = ahead.filter(|it| read.committed && (0..=it.offset).contains(&last_stable));
        let ahead = ahead.map(|it| Record { id: it.id, offset: it.offset });
        let last = StableSample {
            last_stable: ahead.map_or(last_stable, |it| it.offset.saturating_add(1)),
            ..sample
        };
        for record in log.open_records(read.log_start, transactions) {
            self.open.entry((partition, record)).or_default().push(last);
        }
        if let Some(record) = ahead {
            self.check_ahead(read, record, log, transactions, now);
        }
        if read.bounds.is_some() {
            let highest = self.highest.entry(partition).or_insert((last_stable, index));
            *highest = (last_stable, index).max(*highest);
        }
        let Some(epoch) = read.leader_epoch.filter(|_| last_stable >= 0) else { return };
        self.epochs.retain(|it, (first, _)| *it != partition || read.is_in_epoch_of(first));
        let (_, offsets) = self.epochs.entry(partition).or_insert((read, StableOffsets::default()));
        let position = offsets.push(sample);
        let before = offsets.exceeding(position).map(|it| offsets.get(it));
        if ahead.is_some() {
            offsets.push(last);
        }
        // The timeline reports a high watermark that fell too.
        if let Some(before) = before.filter(|it| it.last_stable <= read.high_watermark) {
            let text = format!(
                "the last stable offset of partition {partition} fell from {} to {last_stable} on \
                 broker {broker}, its leader in epoch {epoch}",
                before.last_stable
            );
            let subject = Subject::default().with(Detail::OneEpoch { leader: broker }, true);
            now.report_on(subject, Rule::StableRegressed, Some(before.index), text);
        }
    }

    /// Reports `record` unless the last stable offset of `read` can have advanced past it meanwhile.
    /// The timeline covers an offset that only the high watermark held back.
    fn check_ahead(
        &self,
        read: &LogRead,
        record: Record,
        log: &Log,
        transactions: &Transactions,
        now: &mut Now,
    ) {
        let &LogRead { partition, broker, last_stable, log_start, .. } = read;
        let passed = log.txn_records(log_start).filter(|it| it.record.offset <= record.offset);
        let mut passed = passed.map(|it| (it.txn, it.written));
        let running = passed.find(|(txn, _)| transactions.is_running(*txn, now));
        let earlier = self.highest.get(&partition).filter(|it| it.0 > last_stable);
        // After a deletion, a transaction holds the offset back at the log start offset.
        let is_held_back = last_stable < read.high_watermark && read.bounds.is_some();
        let is_unfounded = (last_stable > log_start || log_start == 0)
            && !log.may_start_txn(last_stable, log_start);
        let (txn, since) = match (running, earlier) {
            (Some((txn, written)), _) => (Some(txn), Some(written)),
            (None, Some((_, index))) if is_held_back => (None, Some(*index)),
            _ if is_held_back && is_unfounded => (None, None),
            _ => return,
        };
        let text = format!(
            "broker {broker} served offset {} of partition {partition} to read_committed, although \
             its last stable offset was {last_stable}",
            record.offset
        );
        let subject = Subject { record: Some(record), ..Subject::txn(txn) };
        now.report_on(subject, Rule::UnstableRecord, since, text);
    }

    /// Starts again for the topic's successor, whose offsets and leader epochs restart.
    pub(crate) fn delete_topic(&mut self) {
        self.epochs.clear();
        self.highest.clear();
    }

    /// Checks the samples of the transactions that have committed since the last call.
    pub(crate) fn check_commits(&mut self, transactions: &Transactions, now: &mut Now) {
        for (key, offsets) in std::mem::take(&mut self.open) {
            let (partition, TxnRecord { txn, written, record }) = key;
            if transactions.state(Some(txn)) != TxnState::Committed {
                self.open.insert(key, offsets);
                continue;
            }
            let Some(position) = offsets.passing(record.offset, &(written..now.index), &mut 0)
            else {
                continue;
            };
            let StableSample { index, last_stable, .. } = offsets.get(position);
            let text = format!(
                "transaction {txn} committed, although partition {partition} had reported last \
                 stable offset {last_stable} while its record at offset {} was undecided",
                record.offset
            );
            now.partition = Some(partition);
            let subject = Subject { record: Some(record), ..Subject::txn(Some(txn)) };
            now.report_on(subject.since(written), Rule::PassedTransaction, Some(index), text);
        }
    }
}

impl Log {
    /// Iterates over the records from `log_start` on that hold back the last stable offset while their
    /// transaction is open. A deleted record does not, and a second copy may belong to another one.
    fn txn_records(&self, log_start: i64) -> impl Iterator<Item = TxnRecord> {
        self.committed.range(log_start..).filter_map(|(offset, it)| self.txn_record(*offset, it.id))
    }

    /// Returns those of [`Self::txn_records`] whose transaction is open. None opens again.
    fn open_records(&mut self, log_start: i64, transactions: &Transactions) -> Vec<TxnRecord> {
        let record = |offset: &i64| self.txn_record(*offset, self.committed.get(offset)?.id);
        let is_open = |it: &TxnRecord| transactions.state(Some(it.txn)) == TxnState::Open;
        let mut open: Vec<_> = self.may_be_open.iter().filter_map(record).filter(is_open).collect();
        self.may_be_open = open.iter().map(|it| it.record.offset).collect();
        open.retain(|it| it.record.offset >= log_start);
        open
    }

    fn txn_record(&self, offset: i64, id: u32) -> Option<TxnRecord> {
        let sent = self.sent.get(&id).filter(|it| !it.may_repeat)?;
        Some(TxnRecord { txn: sent.txn?, written: sent.index, record: Record { id, offset } })
    }

    /// Returns false if the record at `offset` is known not to be the first of a transaction.
    fn may_start_txn(&self, offset: i64, log_start: i64) -> bool {
        let sent = self.committed.get(&offset).and_then(|it| self.sent.get(&it.id));
        sent.filter(|it| !it.may_repeat).is_none_or(|sent| {
            let first = self.txn_records(log_start).find(|it| Some(it.txn) == sent.txn);
            first.is_some_and(|it| it.record.offset >= offset)
        })
    }
}
