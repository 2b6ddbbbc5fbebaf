//! Reads a replica as its clients do, and compares their results with its log.

use std::collections::BTreeSet;
use std::rc::Rc;

use anyhow::{Result, ensure};
use kafka_protocol::ResponseError;
use replication::types::Offset;

use super::ledger::{Committed, Entry, Ledger};
use crate::log::test_records::{TestRecord, decode};
use crate::log::{AbortedTransaction, Batch, Marker, batches};
use crate::replica::{Isolation, Partition, ReadRequest, Requester};

pub(super) const CONSUMER: Requester = Requester::Consumer { leader_only: false };

/// The result of fetching until a response is empty.
struct Fetched {
    /// Each batch, and whether the responses mark it as aborted.
    entries: Vec<(Entry, bool)>,
    last_stable_offset: Offset,
}

fn fetch_all(
    partition: &Partition,
    (requester, isolation): (Requester, Isolation),
    mut from: Offset,
    max_bytes: usize,
) -> Result<Fetched> {
    let mut entries = Vec::new();
    loop {
        let request = ReadRequest {
            requester,
            from,
            max_bytes,
            at_least_one: true,
            current_leader_epoch: None,
            last_fetched_epoch: None,
            records_progress: false,
        };
        let (found, transactions) = partition.read_isolated(&request, isolation)?;
        let bytes = found.slice.map_or(Ok(found.records), |slice| slice.read())?;
        if bytes.is_empty() {
            return Ok(Fetched { entries, last_stable_offset: transactions.last_stable_offset });
        }
        // Filter as Kafka's consumer does, which knows only where each aborted transaction starts.
        let (mut upcoming, mut aborting) = (transactions.aborted, BTreeSet::new());
        for batch in batches(&bytes) {
            let (position, batch) = batch?;
            ensure!(batch.last_offset() >= from, "a fetch from {from} returns earlier records");
            let has_begun = |it: &mut AbortedTransaction| it.first_offset <= batch.last_offset();
            aborting.extend(upcoming.extract_if(.., has_begun).map(|it| it.producer_id));
            let bytes = &bytes[position..position + batch.bytes];
            let (marker, records) = (Marker::decode(bytes, &batch), decode(bytes, &batch)?);
            if marker.is_some_and(|marker| marker.outcome == crate::log::Outcome::Abort) {
                aborting.remove(&batch.producer_id);
            }
            let is_aborted = batch.is_transactional() && aborting.contains(&batch.producer_id);
            from = batch.next_offset();
            entries.push((Entry { batch, marker, records }, is_aborted));
        }
    }
}

/// Returns the batches from the one that contains `from` to the end of the log.
pub(super) fn read_log(partition: &Partition, from: Offset) -> Result<Vec<Rc<Entry>>> {
    let observer = (Requester::Observer, Isolation::ReadUncommitted);
    let fetched = fetch_all(partition, observer, from, 1 << 20)?;
    Ok(fetched.entries.into_iter().map(|(entry, _)| Rc::new(entry)).collect())
}

/// Returns the records that a `read_committed` consumer gets, and the last stable offset.
pub(super) fn read_committed(partition: &Partition) -> Result<(Vec<TestRecord>, Offset)> {
    let fetched = fetch_all(partition, (CONSUMER, Isolation::ReadCommitted), Offset::ZERO, 300)?;
    let visible = fetched.entries.into_iter().filter(|(_, is_aborted)| !is_aborted);
    Ok((visible.flat_map(|(entry, _)| entry.records).collect(), fetched.last_stable_offset))
}

/// Checks that a consumer gets exactly the records of `log` that it may see.
pub(super) fn check_consumer(
    (partition, log): (&Partition, &[Rc<Entry>]),
    ledger: &Ledger,
    (from, max_bytes): (Offset, usize),
    isolation: Isolation,
) -> Result<()> {
    let fetched = fetch_all(partition, (CONSUMER, isolation), from, max_bytes)?;
    let is_committed = isolation == Isolation::ReadCommitted;
    let end =
        if is_committed { fetched.last_stable_offset } else { partition.progress().high_watermark };
    let is_visible = |batch: &Batch| {
        let committed = ledger.since(batch.base_offset).first();
        batch.last_offset() < end && (!is_committed || committed.is_some_and(Committed::is_visible))
    };
    let expected = log.iter().filter(|entry| is_visible(&entry.batch)).flat_map(|it| &it.records);
    let actual = fetched.entries.iter().filter(|(_, is_aborted)| !is_aborted);
    let actual = actual.flat_map(|(entry, _)| &entry.records);
    let offsets = |records: &mut dyn Iterator<Item = &TestRecord>| -> Vec<i64> {
        records.filter(|it| it.offset >= from).map(|it| it.offset.0).collect()
    };
    let (actual, expected) = (offsets(&mut { actual }), offsets(&mut { expected }));
    ensure!(actual == expected, "a consumer from {from} gets {actual:?}, expected {expected:?}");
    Ok(())
}

/// Checks that a consumer whose position is committed is not told to reset it.
pub(super) fn check_position(partition: &Partition, position: Offset) -> Result<()> {
    let fetched = fetch_all(partition, (CONSUMER, Isolation::ReadUncommitted), position, 1);
    let error = fetched.err().map(anyhow::Error::downcast::<ResponseError>).transpose()?;
    ensure!(
        error != Some(ResponseError::OffsetOutOfRange),
        "committed offset {position} is out of range"
    );
    Ok(())
}

/// Checks the lookups of the earliest offset, of each timestamp in `log`, and of the largest.
pub(super) fn check_lookups(partition: &Partition, log: &[Rc<Entry>], start: Offset) -> Result<()> {
    let requester = &Requester::Observer;
    let (earliest, _) =
        partition.earliest(if partition.progress().leads { &CONSUMER } else { requester }, None)?;
    ensure!(earliest == start, "the earliest offset is {earliest}, but the log starts at {start}");
    let mut times = Vec::new();
    for entry in log {
        times.extend(entry.records.iter().map(|record| (record.timestamp_ms, record.offset)));
        times.extend(entry.marker.map(|_| (entry.batch.max_timestamp, entry.batch.base_offset)));
    }
    times.retain(|(_, offset)| *offset >= start);
    let first_at = |time_ms| times.iter().find(|(ms, _)| *ms >= time_ms).copied();
    let distinct: BTreeSet<i64> = times.iter().map(|(time_ms, _)| *time_ms).collect();
    for time_ms in &distinct {
        let found =
            partition.offset_for_timestamp(requester, *time_ms, None)?.map(|it| (it.0, it.1));
        let expected = first_at(*time_ms);
        ensure!(found == expected, "a lookup by time finds {found:?}, expected {expected:?}");
    }
    let found = partition.offset_of_max_timestamp(requester, None)?.map(|it| (it.0, it.1));
    let expected = distinct.last().copied().and_then(first_at);
    ensure!(found == expected, "the largest timestamp is {found:?}, expected {expected:?}");
    Ok(())
}
