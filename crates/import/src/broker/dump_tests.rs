//! Tests of the formats of `kafka-dump-log`, and of its payloads as reads.

use history::broker::BrokerChange;

use super::read;
use crate::{Input, Options, Source, convert};

const PATH: &str = "Dumping /d/t-0/00000000000000000000.log\n";

fn input(name: &str, text: &str) -> Input {
    Input { name: name.to_owned(), bytes: text.into() }
}

fn changes(lines: &str) -> Vec<BrokerChange> {
    let events = read(&[input("dump.txt", &format!("{PATH}{lines}"))], None).unwrap().events;
    events.into_iter().map(|event| event.change).collect()
}

fn ranges(lines: &str) -> Vec<(i64, i64)> {
    let BrokerChange::Contents { batches, .. } = &changes(lines)[0] else { panic!("{lines}") };
    batches.iter().map(|batch| (batch.first, batch.last)).collect()
}

#[test]
fn dumps_of_old_releases_and_indented_dumps_are_read() {
    let batch =
        "baseOffset: 3 lastOffset: 4 partitionLeaderEpoch: 1 isvalid: true magic: 2 crc: 77";
    assert_eq!(ranges(batch), [(3, 4)]);
    assert_eq!(changes(&format!("    {batch}")), changes(batch));
    let message = |offset, codec| {
        format!(
            "offset: {offset} position: 0 isvalid: true payloadsize: 1 magic: 1 compresscodec: {codec} crc: 5\n"
        )
    };
    assert_eq!(ranges(&(message(0, "NONE") + &message(9, "GZIP"))), [(0, 0), (1, 9)]);
    assert_eq!(ranges(&(message(0, "NONE") + &message(9, "NoCompressionCodec"))), [(0, 0), (9, 9)]);
}

#[test]
fn marker_ends_a_transaction_in_dumps_with_and_without_is_control() {
    for (data, marker) in
        [("isControl: false", "isControl: true"), ("baseSequence: 0", "baseSequence: -1")]
    {
        let batch = |offset, kind| {
            format!(
                "baseOffset: {offset} lastOffset: {offset} {kind} producerId: 7 producerEpoch: 2 \
                 partitionLeaderEpoch: 0 isTransactional: true crc: 1 isvalid: true\n"
            )
        };
        let found =
            changes(&[batch(0, data), batch(1, marker), batch(2, data), batch(3, data)].concat());
        let BrokerChange::Transactions { producers, .. } = &found[1] else { panic!("{found:?}") };
        assert_eq!(
            (producers[0].id, producers[0].last_marker, producers[0].open_from),
            (7, Some(1), Some(2))
        );
    }
}

#[test]
fn binary_segment_reports_its_open_transaction() {
    let mut bytes = vec![0; 61];
    (bytes[11], bytes[16], bytes[22], bytes[42], bytes[50], bytes[52]) = (49, 2, 0x10, 9, 7, 2);
    let crc = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    let name = "b1/t-0/00000000000000000000.log".to_owned();
    let events = read(&[Input { name, bytes }], None).unwrap().events;
    let BrokerChange::Transactions { producers, .. } = &events[1].change else { panic!() };
    let state = producers[0];
    assert_eq!(
        (state.id, state.epoch, state.open_from, state.timestamp_ms),
        (7, 2, Some(0), Some(9))
    );
}

/// Imports acknowledgements of `a` and `b`, and dumps of (epoch, payload) from offset 0. Returns the
/// number of reads, and whether a note rejects the payloads.
fn reads(dumps: &[&[(i32, &str)]]) -> (u64, bool) {
    let acks = "event,topic,partition,offset,value\nacknowledged,t,0,0,a\nacknowledged,t,0,1,b\n";
    let mut files = vec![input("acks.csv", acks)];
    for (number, records) in dumps.iter().enumerate() {
        let lines = records.iter().enumerate().map(|(offset, (epoch, payload))| {
            format!(
                "baseOffset: {offset} lastOffset: {offset} partitionLeaderEpoch: {epoch} crc: 1 isvalid: true\n\
                 | offset: {offset} keySize: -1 valueSize: {} headerKeys: [] payload: {payload}\n",
                payload.len()
            )
        });
        files.push(input(
            &format!("{number}.txt"),
            &(PATH.to_owned() + &lines.collect::<Vec<_>>().concat()),
        ));
    }
    let files: Vec<&dyn Source> = files.iter().map(|file| file as &dyn Source).collect();
    let conversion = convert(&files, &Options::default()).unwrap();
    let payloads = conversion.info().files.iter().filter(|file| file.format.ends_with("payloads"));
    let is_rejected = conversion.notes().iter().any(|note| note.contains("not used as reads"));
    (payloads.map(|file| file.used).sum(), is_rejected)
}

#[test]
fn payloads_are_reads_only_if_all_are_legible_and_one_was_sent() {
    assert_eq!(reads(&[&[(0, "a"), (0, "x payload: y")]]), (2, false));
    assert_eq!(reads(&[&[(0, "a"), (0, "two\nlines")]]), (0, true));
    assert_eq!(reads(&[&[(0, "x"), (0, "y")]]), (0, true));
}

#[test]
fn untruncated_tail_of_a_replica_is_not_read() {
    let stale: &[_] = &[(0, "a"), (0, "x"), (0, "y")];
    assert_eq!(reads(&[stale, &[(0, "a"), (1, "b")]]), (2, false));
    assert_eq!(reads(&[stale, &[(0, "a"), (0, "b")]]), (0, true));
}
