//! Tests the comparison of the keys in the dumps of a compacted partition.

use std::fmt::Write as _;

use diagnosis::diagnose;
use diagnosis::overview::overview;
use import::{Input, Options, Source, convert};

use super::{assert_has, screen};

const AGREE: &str = "agree on all common offsets";

/// Returns the dump of a log with one character per offset: a key, in upper case for a tombstone,
/// `.` for a gap, `+` or `-` for a commit or abort marker, or `?` for a batch without its record.
/// The keys `t` and `u` are written in transactions.
fn dump(log: &str) -> String {
    let mut text = "Dumping /d/t-0/00000000000000000000.log\n".to_owned();
    for (offset, letter) in log.chars().enumerate().filter(|(_, it)| *it != '.') {
        let key = letter.to_ascii_lowercase();
        let (in_txn, is_marker) = ("tu+-".contains(key), "+-".contains(key));
        writeln!(
            text,
            "baseOffset: {offset} lastOffset: {offset} count: 1 producerId: 7 producerEpoch: 0 \
             partitionLeaderEpoch: 0 isTransactional: {in_txn} isControl: {is_marker} crc: 1 \
             isvalid: true"
        )
        .unwrap();
        let record = match letter {
            '?' => continue,
            '+' => "keySize: 4 valueSize: 6 endTxnMarker: COMMIT coordinatorEpoch: 0".to_owned(),
            '-' => "keySize: 4 valueSize: 6 endTxnMarker: ABORT coordinatorEpoch: 0".to_owned(),
            'x' => "keySize: 3 valueSize: 1 key: \u{fffd} payload: v".to_owned(),
            'A'..='Z' => format!("keySize: 1 valueSize: -1 headerKeys: [] key: {key}"),
            _ => format!("keySize: 1 valueSize: 1 headerKeys: [] key: {key} payload: v"),
        };
        writeln!(text, "| offset: {offset} {record}").unwrap();
    }
    text
}

fn explain(logs: [&str; 2]) -> String {
    let files = [("b1", logs[0]), ("b2", logs[1])];
    let files = files.map(|(name, log)| Input { name: name.to_owned(), bytes: dump(log).into() });
    let mut options = Options::default();
    options.assume.push("cleanup.policy=compact".parse().unwrap());
    let converted = convert(&files.each_ref().map(|it| it as &dyn Source), &options).unwrap();
    let history = converted.into_history().unwrap();
    let diagnoses = diagnose(&history, &diagnosis::judge(&history, &checkers::Options::default()));
    let overview = screen(&overview(&history, &[]).unwrap());
    diagnoses.iter().fold(overview, |text, it| text + " " + &it.summary)
}

#[test]
fn key_whose_value_depends_on_the_replica_is_named_with_its_offset() {
    for (logs, value, reason) in [
        ([".b.c", "ab.c"], "b2 has key `a` at offset 0", "b2 missed a tombstone"),
        ([".bAc", "ab.c"], "b2 has key `a` at offset 0", "which b1 has at offset 2"),
        (["a.c", "abc"], "b2 has key `b` at offset 1", "later one of its key. That"),
        (["a..u+", "at.u+"], "b2 has key `t` at offset 1", "or an abort marker"),
        ([".+t-a", "t+t-a"], "b2 has key `t` at offset 0", "b1 has neither"),
        (["ab", ".b.c"], "b1 has key `a` at offset 0", "b1 missed a tombstone"),
    ] {
        assert_has(&explain(logs), &[value, reason], &[AGREE]);
    }
}

#[test]
fn replicas_that_were_compacted_to_different_extents_agree() {
    for logs in [
        [".bac", "abac"],
        [".bAc", "abAc"],
        [".b.c", "abAc"],
        [".bAc", "ab"],
        [".b.ca", "ab.ca"],
        ["a.-b", "at-b"],
        ["a.-b", "at"],
        ["a", "abc"],
    ] {
        assert_has(&explain(logs), &[AGREE], &["has key", "not compared"]);
    }
}

#[test]
fn keys_are_not_compared_if_a_dump_does_not_show_them() {
    for log in [".b?c", ".b.?", ".bxc"] {
        assert_has(&explain([log, "ab.c"]), &["keys of t-0 were not compared"], &["has key"]);
    }
}
