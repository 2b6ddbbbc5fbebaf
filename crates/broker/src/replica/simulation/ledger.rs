//! What clients may rely on: the committed log, and the permissions to remove parts of it.
//!
//! A batch is committed once it is below any replica's high watermark, because a consumer may then
//! have read it. The ledger reads it from that replica in the same step, before it can be compacted
//! or deleted, and compares it with what was written.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use anyhow::{Context as _, Result, ensure};
use replication::metadata::Image;
use replication::types::{LeaderEpoch, Offset};

use super::clients::{Clients, Content, WriteId};
use super::controller::topic_config;
use super::machine::PRODUCER_EXPIRATION_MS;
use crate::clock;
use crate::log::test_records::TestRecord;
use crate::log::{Batch, Marker, Outcome};
use crate::replica::Appended;

/// The reason why replicas may differ in the rest of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Waiver {
    /// The operator has elected a replica outside the ISR and ELR.
    UncleanElection,
    /// A new copy has committed records from one leader, and the next had removed their marker.
    MissedCommitMarker,
    /// A reassignment has left too few copies for the data that a broker has lost.
    BeyondFailureBound,
}

/// A decoded batch.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) batch: Batch,
    pub(super) marker: Option<Marker>,
    pub(super) records: Vec<TestRecord>,
}

#[derive(Debug)]
pub(super) struct Committed {
    pub(super) entry: Rc<Entry>,
    pub(super) write: WriteId,
    /// When it was committed.
    time_ms: i64,
    /// The committed marker that ends the batch's transaction.
    pub(super) ended_by: Option<(Offset, Outcome)>,
}

impl Committed {
    pub(super) fn batch(&self) -> &Batch {
        &self.entry.batch
    }

    /// Returns true for records of a transaction.
    pub(super) fn is_in_transaction(&self) -> bool {
        self.batch().is_transactional() && !self.batch().is_control()
    }

    pub(super) const fn is_aborted(&self) -> bool {
        matches!(self.ended_by, Some((_, Outcome::Abort)))
    }

    /// Returns true if a `read_committed` consumer may return the records.
    pub(super) fn is_visible(&self) -> bool {
        !self.is_in_transaction() || matches!(self.ended_by, Some((_, Outcome::Commit)))
    }
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The write and its log append time, by the leader epoch and offset of each append.
    appends: BTreeMap<(LeaderEpoch, Offset), (WriteId, Option<i64>)>,
    /// The producer ID, offset and largest timestamp of each append.
    timestamps: Vec<(i64, Offset, i64)>,
    pub(super) committed: Vec<Committed>,
    pub(super) end: Offset,
    /// Retention or DeleteRecords may have deleted the records below this offset.
    pub(super) deletable: Offset,
    /// The lowest `delete.retention.ms` that the topic has had.
    delete_retention_ms: Option<i64>,
    was_compacted: bool,
    /// The tombstones and markers that some replica has rightly removed.
    expired: BTreeSet<Offset>,
    pub(super) waiver: Option<Waiver>,
}

impl Ledger {
    pub(super) fn configured(&mut self, image: &Image) {
        self.was_compacted |=
            topic_config(image, "cleanup.policy").is_some_and(|it| it != "delete");
        let retention_ms = number(image, "delete.retention.ms");
        self.delete_retention_ms = self.delete_retention_ms.into_iter().chain(retention_ms).min();
    }

    pub(super) fn appended(&mut self, clients: &Clients, write: WriteId, appended: &Appended) {
        let Appended { leader_epoch, base_offset, log_append_time_ms, .. } = *appended;
        self.appends.insert((leader_epoch, base_offset), (write, log_append_time_ms));
        let (producer, created_ms) = match &clients.writes[write].content {
            Content::Records { header, records, .. } => {
                (header.producer_id, records.iter().map(|record| record.timestamp_ms).max())
            }
            Content::Marker(marker) => (marker.producer.id, None),
        };
        let time_ms = log_append_time_ms.or(created_ms).unwrap_or_else(clock::wall_ms);
        self.timestamps.push((producer, base_offset, time_ms));
    }

    /// Returns the write that a replica's batch comes from.
    pub(super) fn write_of(&self, batch: &Batch) -> Option<WriteId> {
        self.appends.get(&(batch.leader_epoch, batch.base_offset)).map(|(write, _)| *write)
    }

    /// Returns the committed batches that end at or after `offset`.
    pub(super) fn since(&self, offset: Offset) -> &[Committed] {
        &self.committed[self.committed.partition_point(|it| it.batch().last_offset() < offset)..]
    }

    pub(super) fn copies_of(&self, write: WriteId) -> impl DoubleEndedIterator<Item = &Committed> {
        self.committed.iter().filter(move |it| it.write == write)
    }

    /// Extends the committed log by a batch that a high watermark has passed.
    pub(super) fn commit(&mut self, clients: &Clients, entry: &Rc<Entry>) -> Result<()> {
        let (batch, offset) = (&entry.batch, entry.batch.base_offset);
        ensure!(offset == self.end, "offset {offset} is committed, but not {}", self.end);
        let appended = self.appends.get(&(batch.leader_epoch, offset));
        let (write, append_time_ms) = *appended.context("a batch that no leader has appended")?;
        match &clients.writes[write].content {
            Content::Marker(marker) => ensure!(entry.marker == Some(*marker), "altered marker"),
            Content::Records { records, .. } => {
                let placed = records.iter().map(|record| TestRecord {
                    offset: offset + record.offset.0,
                    timestamp_ms: append_time_ms.unwrap_or(record.timestamp_ms),
                    ..record.clone()
                });
                ensure!(placed.eq(entry.records.iter().cloned()), "altered records at {offset}");
                let largest = entry.records.iter().map(|record| record.timestamp_ms).max();
                ensure!(
                    largest == Some(batch.max_timestamp),
                    "wrong largest timestamp at {offset}"
                );
            }
        }
        self.check_sequence(batch)?;
        let open = self.committed.iter_mut().filter(|it| {
            it.is_in_transaction()
                && it.ended_by.is_none()
                && it.batch().producer_id == batch.producer_id
        });
        for earlier in open {
            ensure!(
                clients.writes[earlier.write].transaction == clients.writes[write].transaction,
                "offset {offset} continues or ends another transaction than its own"
            );
            earlier.ended_by = entry.marker.map(|marker| (offset, marker.outcome));
        }
        let (entry, time_ms) = (Rc::clone(entry), clock::wall_ms());
        self.end = entry.batch.next_offset();
        self.committed.push(Committed { entry, write, time_ms, ended_by: None });
        Ok(())
    }

    /// Checks that a producer's batches are committed once, in order and without a gap.
    fn check_sequence(&self, batch: &Batch) -> Result<()> {
        let mut own =
            self.committed.iter().rev().filter(|it| it.batch().producer_id == batch.producer_id);
        let is_known = |it: &&Committed| batch.has_producer() && !self.is_forgettable(it);
        let (offset, epoch) = (batch.base_offset, batch.producer_epoch);
        if let Some(last) = own.clone().next().filter(is_known) {
            ensure!(
                epoch >= last.batch().producer_epoch,
                "offset {offset} has a fenced producer epoch"
            );
        }
        let last = own.find(|it| !it.batch().is_control()).filter(is_known).map(Committed::batch);
        if let Some(last) = last.filter(|it| it.producer_epoch == epoch && !batch.is_control()) {
            ensure!(
                batch.base_sequence == last.base_sequence + last.last_offset_delta + 1,
                "the batch at offset {offset} is a duplicate or out of order"
            );
        }
        Ok(())
    }

    /// Returns true if a replica may have deleted the batch or expired its producer. As in Kafka, a
    /// producer expires by the timestamp of its last batch, even if an earlier one is more recent.
    pub(super) fn is_forgettable(&self, committed: &Committed) -> bool {
        let (batch, since_ms) = (committed.batch(), clock::wall_ms() - PRODUCER_EXPIRATION_MS);
        batch.last_offset() < self.deletable
            || self.timestamps.iter().any(|&(producer, offset, time_ms)| {
                producer == batch.producer_id && offset >= batch.base_offset && time_ms < since_ms
            })
    }

    pub(super) fn may_have_forgotten(&self, write: WriteId) -> bool {
        self.copies_of(write).any(|it| self.is_forgettable(it))
    }

    pub(super) fn check_acknowledgement(
        &self,
        clients: &Clients,
        write: WriteId,
        appended: &Appended,
    ) -> Result<()> {
        // The response to a repeated marker has no offset.
        let is_marker = matches!(clients.writes[write].content, Content::Marker(_));
        let offset = appended.base_offset;
        let is_committed =
            self.copies_of(write).any(|it| is_marker || it.batch().base_offset == offset);
        ensure!(
            is_committed || self.waiver.is_some(),
            "write {write} is acknowledged at offset {offset}, but is not committed there"
        );
        Ok(())
    }

    /// Permits what retention may delete of `log` under the configs of `image`.
    pub(super) fn permit_retention(&mut self, image: &Image, log: &[Rc<Entry>]) {
        if topic_config(image, "cleanup.policy") == Some("compact") {
            return;
        }
        let (max_age_ms, min_bytes) =
            (number(image, "retention.ms"), number(image, "retention.bytes"));
        let mut left: usize = log.iter().map(|entry| entry.batch.bytes).sum();
        let retained = log.iter().map(|entry| &entry.batch).find(|batch| {
            left -= batch.bytes;
            max_age_ms.is_none_or(|ms| clock::wall_ms() - batch.max_timestamp <= ms)
                && min_bytes.is_none_or(|bytes| i64::try_from(left).unwrap() < bytes)
        });
        let last = log.last().map_or(Offset::ZERO, |entry| entry.batch.next_offset());
        let end = retained.map_or(last, |batch| batch.base_offset);
        self.deletable = self.deletable.max(end.min(self.end));
    }

    /// Checks that compaction may have removed `record` of `committed` from `log`.
    pub(super) fn check_removed(
        &mut self,
        (index, record): (usize, Option<&TestRecord>),
        log: &[Rc<Entry>],
    ) -> Result<()> {
        let committed = &self.committed[index];
        let offset = record.map_or(committed.batch().base_offset, |record| record.offset);
        let lost = || format!("committed offset {offset} is missing");
        ensure!(self.was_compacted, lost());
        let has_key = |it: &TestRecord| record.is_some_and(|record| record.key == it.key);
        let later = self.committed[index..].iter().filter(|it| it.is_visible());
        if committed.is_aborted()
            || later.flat_map(|it| &it.entry.records).any(|it| has_key(it) && it.offset > offset)
        {
            return Ok(());
        }
        let age_ms = clock::wall_ms() - committed.time_ms;
        let has_expired = self.delete_retention_ms.is_some_and(|ms| age_ms >= ms);
        ensure!(has_expired && record.is_none_or(|record| record.value.is_none()), lost());
        // The records that a tombstone or marker concerns must be removed before it.
        let is_concerned = |entry: &&Rc<Entry>| match record {
            Some(_) => entry.records.iter().any(|it| has_key(it) && it.offset < offset),
            None => self
                .since(entry.batch.base_offset)
                .first()
                .is_some_and(|it| it.ended_by.is_some_and(|(marker, _)| marker == offset)),
        };
        if log.iter().any(|entry| is_concerned(&entry)) {
            let is_commit = committed.entry.marker.is_some_and(|it| it.outcome == Outcome::Commit);
            ensure!(
                is_commit && self.expired.contains(&offset),
                "{}, but not the records before it",
                lost()
            );
            self.waiver = Some(Waiver::MissedCommitMarker);
        }
        self.expired.insert(offset);
        Ok(())
    }
}

/// Returns a limit of the topic, or `None` if it is unset or -1.
fn number(image: &Image, name: &str) -> Option<i64> {
    topic_config(image, name)?.parse().ok().filter(|number| *number >= 0)
}
