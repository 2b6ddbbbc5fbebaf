//! Compares the records that a run's readers receive, and records the results as `record-check`
//! events.
//!
//! A difference is recorded at once, so that an interrupted run has it too. The number of events is
//! bounded: each reader lists at most [`MAX_LISTED`] records per defect, and counts the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use history::Key;
use history::ObserverEvent;
use history::record_check::{
    ReaderTotals, RecordCheckValue, RecordDefect, RecordMismatch, RecordPosition, RecordReader,
    RecordSetup, TimestampType,
};

use super::batch::{BatchError, batches, visit_records};
use super::codec::{Codec, Difference, Origin, ReadRecord};
use crate::shared::clock::now_ms;
use crate::shared::journal::Journal;

const MAX_LISTED: usize = 20;

/// The circumstances in which records were read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Source<'a> {
    pub(crate) reader: RecordReader,
    /// The node that served or stored the records, if known.
    pub(crate) node: Option<&'a str>,
    /// The partition's name in the history.
    pub(crate) key: &'a Key,
    pub(crate) origin: Origin<'a>,
}

impl Source<'_> {
    fn at(&self, offset: i64) -> RecordPosition {
        RecordPosition {
            partition: self.key.to_string(),
            offset,
            node: self.node.map(str::to_owned),
        }
    }
}

/// What a consumer does with a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Consumed {
    /// The poll returns the record as this value.
    Value(i64),
    /// The poll omits the record. It may be another application's, whose number would be mistaken
    /// for one of this run's values.
    Omitted,
    /// The poll fails, because the record has no number.
    Unidentifiable,
}

#[derive(Default)]
struct State {
    has_shared_topics: bool,
    totals: BTreeMap<RecordReader, ReaderTotals>,
    listed: BTreeMap<(RecordReader, RecordDefect), BTreeSet<(Key, i64)>>,
}

/// The verifier that all readers of a run share.
pub struct RecordVerifier {
    pub(crate) codec: Codec,
    journal: Arc<Journal>,
    state: Mutex<State>,
}

impl RecordVerifier {
    pub(crate) fn new(codec: Codec, journal: Arc<Journal>) -> Self {
        Self { codec, journal, state: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, value: RecordCheckValue) {
        self.journal.observe(ObserverEvent::RecordCheck(value));
    }

    /// Records `setup` with this run's number. A valid verdict then requires [`Self::finish`].
    pub fn start(&self, setup: RecordSetup) {
        self.state().has_shared_topics = setup.shared_topics;
        self.record(RecordCheckValue::Started(RecordSetup { run: self.codec.run(), ..setup }));
    }

    /// Records the totals of all readers.
    pub fn finish(&self) {
        let readers = self.state().totals.clone();
        self.record(RecordCheckValue::Finished { readers });
    }

    /// Verifies the records from offset `from` in the complete batches that `node` served or stored
    /// for the partition with the name `key` in the cluster.
    pub fn verify_batches(
        &self,
        reader: RecordReader,
        node: &str,
        key: &Key,
        from: i64,
        bytes: &[u8],
    ) {
        let Some((topic, partition)) = key.split() else { return };
        // A node may still have a replica of a deleted topic.
        let origin = Origin::any_incarnation(topic, partition);
        self.verify_batches_of(Source { reader, node: Some(node), key, origin }, from, bytes);
    }

    pub(crate) fn verify_batches_of(&self, source: Source<'_>, from: i64, bytes: &[u8]) {
        for (base, batch) in batches(bytes) {
            let result = visit_records(batch, |record| {
                if record.offset >= from {
                    self.verify(source, record);
                }
            });
            match result {
                Ok(()) => {}
                Err(BatchError::Damaged) => {
                    self.state().totals.entry(source.reader).or_default().damaged_batches += 1;
                }
                Err(BatchError::Malformed) => {
                    let expected = "a batch of well-formed records".to_owned();
                    let actual = format!("{} bytes with a matching CRC", batch.len());
                    let difference = Difference { defect: RecordDefect::Batch, expected, actual };
                    self.report(source, base, difference);
                }
            }
        }
    }

    /// Verifies a record of a poll. If `is_whole` is false, only its value's prefix is known.
    pub(crate) fn consume(
        &self,
        source: Source<'_>,
        record: &ReadRecord<'_>,
        is_whole: bool,
    ) -> Consumed {
        let Some(sequence) = record.sequence() else {
            self.state().totals.entry(source.reader).or_default().unidentified += 1;
            return Consumed::Unidentifiable;
        };
        let is_own =
            if is_whole { self.verify(source, record) } else { self.verify_prefix(source, record) };
        if is_own || !self.state().has_shared_topics {
            Consumed::Value(sequence)
        } else {
            Consumed::Omitted
        }
    }

    /// Returns true if this run wrote the record, even if it was altered or misplaced since.
    fn verify(&self, source: Source<'_>, record: &ReadRecord<'_>) -> bool {
        let comparison = self.codec.compare(source.origin, record);
        let is_own = !comparison.differences.iter().any(|it| it.defect.may_be_another_writers());
        if comparison.differences.is_empty() {
            self.count(source, record, comparison.sent_ms);
        }
        for difference in comparison.differences {
            self.report(source, record.offset, difference);
        }
        is_own
    }

    fn verify_prefix(&self, source: Source<'_>, record: &ReadRecord<'_>) -> bool {
        let Some(difference) = self.codec.compare_prefix(source.origin, record) else {
            self.state().totals.entry(source.reader).or_default().prefixes += 1;
            return true;
        };
        self.report(source, record.offset, difference);
        false
    }

    /// Adds an unchanged record to the totals.
    fn count(&self, source: Source<'_>, record: &ReadRecord<'_>, sent_ms: Option<i64>) {
        let mut state = self.state();
        let totals = state.totals.entry(source.reader).or_default();
        totals.verified += 1;
        totals
            .timestamp_types
            .entry(record.timestamp_type)
            .or_insert_with(|| source.at(record.offset));
        if record.timestamp_type == TimestampType::CreateTime {
            totals.untimed += u64::from(sent_ms.is_none());
            return;
        }
        let earliest_ms = sent_ms.unwrap_or(self.codec.start_ms);
        let nearest_ms = record.time_ms.min(now_ms()).max(earliest_ms);
        let skew_ms = record.time_ms.saturating_sub(nearest_ms);
        if skew_ms.unsigned_abs() > totals.max_skew.as_ref().map_or(0, |(ms, _)| ms.unsigned_abs())
        {
            totals.max_skew = Some((skew_ms, source.at(record.offset)));
        }
    }

    fn report(&self, source: Source<'_>, offset: i64, difference: Difference) {
        let (Difference { defect, expected, actual }, reader) = (difference, source.reader);
        let mut state = self.state();
        let (listed, position) =
            (state.listed.entry((reader, defect)).or_default(), (source.key.clone(), offset));
        if listed.contains(&position) {
            return;
        }
        if listed.len() >= MAX_LISTED {
            state.totals.entry(reader).or_default().unlisted += 1;
            return;
        }
        listed.insert(position);
        drop(state);
        let mismatch = RecordMismatch { reader, at: source.at(offset), defect, expected, actual };
        self.record(RecordCheckValue::Mismatch(mismatch));
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::records::Compression;

    use super::super::batch::tests::{batch_of, rewritten};
    use super::super::codec::tests::{CODEC, ORIGIN, encoded, read};
    use super::super::stamp::Body;
    use super::*;
    use crate::shared::journal::tests::Events;
    use crate::shared::live::LiveStats;

    fn verifier() -> (RecordVerifier, Arc<Events>) {
        let events = Arc::new(Events::default());
        let journal = Journal::new(events.clone(), Arc::new(LiveStats::new(&[])));
        (RecordVerifier::new(CODEC, Arc::new(journal)), events)
    }

    #[test]
    fn mismatches_are_listed_once_and_up_to_a_limit() {
        let (verifier, events) = verifier();
        let batch = batch_of(&vec![encoded(Body::Empty); MAX_LISTED + 5], Compression::Lz4);
        for partition in ["t-1", "t-0", "t-0"] {
            verifier.verify_batches(RecordReader::Disk, "n1", &partition.into(), 2, &batch);
        }
        assert_eq!(events.0.lock().unwrap().len(), MAX_LISTED);
        let totals = &verifier.state().totals[&RecordReader::Disk];
        assert_eq!((totals.verified, totals.unlisted), (MAX_LISTED as u64 + 3, 6));
    }

    #[test]
    fn log_append_time_before_the_send_is_recorded_as_skew() {
        let (verifier, events) = verifier();
        let batch = batch_of(&[encoded(Body::Empty)], Compression::None);
        // Set the timestamp type, and clear the byte of the maximum timestamp that counts 2^40 ms.
        let batch = rewritten(rewritten(batch, 22, 1 << 3), 37, 0);
        verifier.verify_batches(RecordReader::FetchProbe, "n1", &"t-1".into(), 0, &batch);
        assert!(events.0.lock().unwrap().is_empty());
        let totals = &verifier.state().totals[&RecordReader::FetchProbe];
        assert_eq!(totals.max_skew.as_ref().map(|(ms, _)| *ms), Some(-(1 << 40)));
    }

    #[test]
    fn poll_omits_an_unrecognized_number_only_on_shared_topics() {
        let (record, key) = (encoded(Body::Padded(0)), &Key::from("t-1"));
        let source = Source { reader: RecordReader::Consumer, node: None, key, origin: ORIGIN };
        for (shared_topics, expected) in [(false, Consumed::Value(7)), (true, Consumed::Omitted)] {
            let (verifier, events) = verifier();
            verifier.start(RecordSetup { shared_topics, ..RecordSetup::default() });
            let consume =
                |value| verifier.consume(source, &ReadRecord { value, ..read(&record) }, true);
            assert_eq!(consume(read(&record).value), Consumed::Value(42));
            assert_eq!(consume(Some(b"x")), Consumed::Unidentifiable);
            assert_eq!(consume(Some(b"7")), expected);
            assert_eq!(events.0.lock().unwrap().len(), 2);
        }
    }
}
