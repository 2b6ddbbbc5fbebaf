//! A replica's log as it was last read, and the invariants that hold for it after every step.
//!
//! A replica is accountable for the offsets below its high watermark, which consumers can read. If
//! it could be elected, it is accountable for all committed offsets. For those, it must have the
//! committed records and their epochs, know the aborted transactions, and recognize retries.

use std::rc::Rc;
use std::sync::{Arc, Weak};

use anyhow::{Result, bail, ensure};
use replication::types::Offset;

use super::clients::{Clients, Content};
use super::ledger::{Committed, Entry, Ledger};
use super::reads::read_log;
use super::steps::PRODUCERS;
use crate::producers::Verdict;
use crate::replica::{Partition, Progress};

/// The values of which one changes whenever a replica's log does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Extent {
    pub(super) start: Offset,
    pub(super) progress: Progress,
    bytes: u64,
}

pub(super) struct View {
    partition: Weak<Partition>,
    pub(super) extent: Extent,
    pub(super) log: Vec<Rc<Entry>>,
    /// The records below this offset have been compared with the ledger.
    verified_to: Offset,
}

impl View {
    /// Reads what has changed since `view`. Also returns true if anything has.
    pub(super) fn update(view: Option<Self>, partition: &Arc<Partition>) -> Result<(Self, bool)> {
        let progress = partition.progress();
        let start = partition.lock().store.log_start();
        let cleaned_to = partition.lock().store.cleaned_to();
        ensure!(progress.cleaned_to == cleaned_to, "the first dirty offset is not published");
        let bytes = partition.log_bytes();
        let extent = Extent { start, progress, bytes };
        let (end, high_watermark) = (progress.log_end, progress.high_watermark);
        ensure!(
            start <= high_watermark && high_watermark <= end,
            "the high watermark {high_watermark} is outside the log from {start} to {end}"
        );
        if let Some(mut view) = view.filter(|it| it.partition.as_ptr() == Arc::as_ptr(partition)) {
            let old = view.extent;
            let still_leads =
                old.progress.leads && old.progress.leader_epoch == progress.leader_epoch;
            ensure!(
                !still_leads || high_watermark >= old.progress.high_watermark,
                "the leader's high watermark has decreased"
            );
            if (old.start, old.progress.cleaned_to) == (start, cleaned_to)
                && old.progress.log_end <= end
                && old.bytes <= bytes
            {
                if old.progress.log_end < end {
                    view.log.extend(read_log(partition, old.progress.log_end)?);
                }
                return Ok((Self { extent, ..view }, old != extent));
            }
        }
        let (log, partition) = (read_log(partition, start)?, Arc::downgrade(partition));
        Ok((Self { partition, extent, log, verified_to: start }, true))
    }

    /// Reads the whole log again at the next update.
    pub(super) fn invalidate(&mut self) {
        self.partition = Weak::new();
    }

    fn since(&self, offset: Offset) -> &[Rc<Entry>] {
        &self.log[self.log.partition_point(|entry| entry.batch.last_offset() < offset)..]
    }

    /// Adds the batches below the high watermark to the committed log.
    pub(super) fn commit(&self, ledger: &mut Ledger, clients: &Clients) -> Result<()> {
        let high_watermark = self.extent.progress.high_watermark;
        for entry in self.since(ledger.end) {
            if entry.batch.next_offset() <= high_watermark {
                ledger.commit(clients, entry)?;
            }
        }
        ensure!(ledger.end >= high_watermark, "offset {} is committed, but missing", ledger.end);
        Ok(())
    }

    /// Checks the replica, unless neither it nor the offsets that it is accountable for changed.
    pub(super) fn check(
        &mut self,
        (partition, has_changed): (&Partition, bool),
        is_electable: bool,
        (ledger, clients): (&mut Ledger, &Clients),
    ) -> Result<()> {
        let Extent { start, progress, .. } = self.extent;
        let end = if is_electable { ledger.end } else { progress.high_watermark };
        if !has_changed && end <= self.verified_to {
            return Ok(());
        }
        ensure!(
            start <= ledger.deletable,
            "the log starts at {start}, which nothing has permitted"
        );
        ensure!(
            progress.log_end >= end,
            "it could be elected, but its log ends at {} and {end} is committed",
            progress.log_end
        );
        self.check_records(ledger, end)?;
        self.check_epochs(partition, ledger, end)?;
        self.verified_to = self.verified_to.max(end);
        if ledger.waiver.is_none() {
            self.check_transactions(partition, ledger, end)?;
            if is_electable {
                self.check_retries(partition, ledger, clients)?;
            }
        }
        Ok(())
    }

    fn check_records(&self, ledger: &mut Ledger, end: Offset) -> Result<()> {
        let mut own = self.since(self.verified_to).iter().peekable();
        for index in ledger.committed.len() - ledger.since(self.verified_to).len().. {
            let committed = ledger.committed.get(index).map(|it| Rc::clone(&it.entry));
            let Some(committed) = committed.filter(|it| it.batch.last_offset() < end) else {
                break;
            };
            let (expected, offset) = (&committed.batch, committed.batch.base_offset);
            let found = own.next_if(|entry| entry.batch.base_offset <= expected.last_offset());
            if let Some(found) = found {
                let extent = |it: &Entry| {
                    (it.batch.leader_epoch, it.batch.base_offset, it.batch.last_offset())
                };
                ensure!(
                    extent(found) == extent(&committed)
                        && found.marker == committed.marker
                        && found.records.iter().all(|record| committed.records.contains(record)),
                    "offset {offset} differs from the committed batch"
                );
            } else if committed.marker.is_some() {
                ledger.check_removed((index, None), &self.log)?;
            }
            for record in committed.records.iter().filter(|it| it.offset >= self.extent.start) {
                if !found.is_some_and(|entry| entry.records.contains(record)) {
                    ledger.check_removed((index, Some(record)), &self.log)?;
                }
            }
        }
        Ok(())
    }

    /// Checks the leader epoch cache, from which followers and consumers learn of a divergence (R22).
    fn check_epochs(&self, partition: &Partition, ledger: &Ledger, end: Offset) -> Result<()> {
        let state = partition.lock();
        let batches = ledger.since(self.verified_to).iter().map(Committed::batch);
        for batch in batches.take_while(|batch| batch.last_offset() < end) {
            let offset = batch.base_offset.max(self.extent.start);
            let (found, expected) = (state.store.epochs().epoch_of(offset), batch.leader_epoch);
            ensure!(found == Some(expected), "offset {offset} has epoch {expected}, not {found:?}");
        }
        Ok(())
    }

    /// Checks the last stable offset (T12) and the aborted transactions (T13).
    fn check_transactions(
        &self,
        partition: &Partition,
        ledger: &Ledger,
        end: Offset,
    ) -> Result<()> {
        let Extent { start, progress: Progress { high_watermark, log_end, .. }, .. } = self.extent;
        let state = partition.lock();
        let stable = state.store.last_stable_offset(high_watermark);
        let aborted = state.store.aborted_between(start, log_end);
        let is_open_at = |it: &Committed, end| it.ended_by.is_none_or(|(marker, _)| marker >= end);
        let transactional = || ledger.committed.iter().filter(|it| it.is_in_transaction());
        let first_open = transactional().find(|it| is_open_at(it, high_watermark));
        let least =
            first_open.map_or(high_watermark, |it| it.batch().base_offset.min(high_watermark));
        ensure!(stable >= least, "the last stable offset is stuck at {stable}, expected {least}");
        for committed in transactional().filter(|it| it.batch().base_offset < end) {
            let (batch, offset) = (committed.batch(), committed.batch().base_offset);
            let own = self.since(offset).first().filter(|it| it.batch.base_offset == offset);
            if own.is_none_or(|entry| entry.records.is_empty()) {
                continue;
            }
            if is_open_at(committed, log_end) {
                ensure!(stable <= offset.max(start), "the open transaction at {offset} is stable");
            } else if !is_open_at(committed, end) {
                let is_listed = aborted.iter().any(|it| {
                    it.producer_id == batch.producer_id
                        && (it.first_offset..it.marker_offset).contains(&offset)
                });
                ensure!(
                    is_listed == committed.is_aborted(),
                    "wrong outcome of the transaction at {offset}"
                );
            }
        }
        Ok(())
    }

    /// Checks what the replica would answer, as leader, to each batch that a producer may retry.
    fn check_retries(
        &self,
        partition: &Partition,
        ledger: &Ledger,
        clients: &Clients,
    ) -> Result<()> {
        let state = partition.lock();
        for write in (0..PRODUCERS).flat_map(|producer| clients.window(producer)).copied() {
            let Content::Records { header, .. } = &clients.writes[write].content else { continue };
            let copies = || ledger.copies_of(write);
            match state.store.check_retry(header) {
                Some(Ok(Verdict::Duplicate { base_offset, .. })) => {
                    let own = self.since(base_offset).first().map(|entry| &entry.batch);
                    let own = own.filter(|batch| batch.base_offset == base_offset);
                    ensure!(
                        own.and_then(|batch| ledger.write_of(batch)) == Some(write)
                            || copies().any(|it| it.batch().base_offset == base_offset),
                        "a retry of write {write} would be acknowledged at offset {base_offset}"
                    );
                }
                Some(Ok(Verdict::Append))
                    if copies().next().is_some() && !ledger.may_have_forgotten(write) =>
                {
                    bail!("a retry of the committed write {write} would be appended again")
                }
                Some(Err(error))
                    if copies().next().is_some() && !ledger.may_have_forgotten(write) =>
                {
                    // Compaction keeps only the last batch of a producer.
                    let has_batch =
                        self.log.iter().any(|it| ledger.write_of(&it.batch) == Some(write));
                    ensure!(
                        !has_batch,
                        "a retry of the committed write {write} would fail: {error}"
                    );
                }
                _ => {}
            }
        }
        Ok(())
    }
}
