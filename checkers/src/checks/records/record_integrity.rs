//! Checks that records were read as they were sent. Reports `corrupt-record` and `foreign-record`.
//!
//! Readers compare each record with the bytes that its stamp determines, and record the differences
//! and their totals. No fault or config permits a difference, except that a held Produce request
//! may reach a recreated topic (`permissions/late_requests.rs`). On topics that existed before
//! the run, an unknown record may be another application's, unless its offset was acknowledged to
//! this run. The poll of a record without any number fails, and `client_errors.rs` reports that.
//!
//! Each kind of reader has a check under `records.`. `timestamp-type` requires the topic's
//! `message.timestamp.type`, if the rig knows it. `log-append-time` requires each such timestamp to
//! lie between the send and the read, within 5 s plus the largest clock fault. It is skipped on an
//! existing cluster and with Docker, where the brokers may have other clocks.

use std::collections::BTreeMap;

use history::record_check::{
    ReaderTotals, RecordCheckValue, RecordDefect, RecordMismatch, RecordPosition, RecordReader,
    RecordSetup, TimestampType,
};
use history::{History, NodeEvent, Outcome};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::permissions::late_requests::late_records;
use crate::model::permissions::{Act, Subject};
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind::{CorruptRecord, ForeignRecord};
use crate::verdict::class::Class::Safety;
use crate::verdict::sentence::Sentence;

const COMPLETE: &str = "records.complete";
const CREATE_TIME: &str = "records.create-time";
const TIMESTAMP_TYPE: &str = "records.timestamp-type";
const APPEND_TIME: &str = "records.log-append-time";

/// Allows for corrections of the host's wall clock during a run.
const CLOCK_TOLERANCE_MS: u64 = 5_000;

pub(crate) const CHECKER: Checker =
    overall("record-integrity", &[CorruptRecord, ForeignRecord], check).listing(&[
        (names(RecordReader::Consumer).0, Safety, "the rig's consumers verified no record"),
        (names(RecordReader::FetchProbe).0, Safety, "no Fetch probe verified a record"),
        (names(RecordReader::Disk).0, Safety, "no record was verified on a disk"),
        (TIMESTAMP_TYPE, Safety, "no timestamp was read"),
    ]);

fn setup(history: &History) -> Option<RecordSetup> {
    history.record_checks.iter().find_map(|event| match event.value {
        RecordCheckValue::Started(setup) => Some(setup),
        _ => None,
    })
}

/// Returns true if the history states that other applications may write to the run's topics.
pub(crate) fn has_shared_topics(history: &History) -> bool {
    setup(history).is_some_and(|setup| setup.shared_topics)
}

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let (setup, is_shared) = (setup(history), has_shared_topics(history));
    let mut is_finished = false;
    let mut late = BTreeMap::new();
    for event in &history.record_checks {
        match &event.value {
            RecordCheckValue::Started(_) => {}
            RecordCheckValue::Mismatch(mismatch) => {
                let RecordPosition { partition, offset, .. } = &mismatch.at;
                if mismatch.defect == RecordDefect::OtherIncarnation {
                    let late =
                        late.entry(partition).or_insert_with(|| late_records(history, partition));
                    if let Some(permission) = late.get(offset) {
                        findings.waive(permission, ForeignRecord);
                        continue;
                    }
                }
                let is_proven = !(is_shared && mismatch.defect.may_be_another_writers())
                    || is_acknowledged(orders, &mismatch.at);
                report(mismatch, event.index, is_proven, findings);
            }
            RecordCheckValue::Finished { readers } => {
                is_finished = true;
                for (reader, totals) in readers {
                    coverage(orders, history, *reader, totals, findings);
                }
                timestamps(orders, setup.unwrap_or_default(), readers, event.index, findings);
            }
        }
    }
    if setup.is_some() && !is_finished {
        let reason = "the history ends before the totals of the verified records".to_owned();
        findings.inconclusive(COMPLETE, Safety, reason);
    }
}

/// Returns the id of a reader's check, and its name in a sentence.
const fn names(reader: RecordReader) -> (&'static str, &'static str) {
    match reader {
        RecordReader::Consumer => ("records.consumers", "a consumer"),
        RecordReader::ClientDriver => ("records.client-driver", "the client driver"),
        RecordReader::LogWorkload => ("records.log-workload", "the log workload"),
        RecordReader::FetchProbe => ("records.fetch-probes", "a Fetch probe"),
        RecordReader::Disk => ("records.disks", "the disk check"),
    }
}

fn is_acknowledged(orders: &Orders<'_>, at: &RecordPosition) -> bool {
    let mut partitions = orders.partitions.iter().filter(|it| it.name() == at.partition);
    partitions.any(|partition| {
        let mut sends = partition.log.sends.iter().filter(|it| it.offset() == Some(at.offset));
        sends.any(|sent| partition.history.operations[sent.op as usize].outcome == Outcome::Ok)
    })
}

/// Describes what `reader` found at a position. `problem` continues "the record".
fn example(reader: RecordReader, at: &RecordPosition, index: u64, problem: &str) -> Example {
    let RecordPosition { partition, offset, node } = at;
    let node = node.as_ref().map_or_default(|node| format!(" from {node}"));
    let reader = names(reader).1;
    let text =
        format!("{partition}: the record that {reader} read{node} at offset {offset} {problem}.");
    let text = text.replace(char::is_control, " ");
    Example { ops: vec![index], ..Example::new(partition, text).offsets([*offset]) }
}

fn report(mismatch: &RecordMismatch, index: u64, is_proven: bool, findings: &mut Findings) {
    let RecordMismatch { reader, at, defect, expected, actual } = mismatch;
    let (anomaly, verb) = match defect {
        RecordDefect::Value | RecordDefect::Unrecognized => (CorruptRecord, "has the value"),
        RecordDefect::Key => (CorruptRecord, "has the key"),
        RecordDefect::Headers => (CorruptRecord, "has the headers"),
        RecordDefect::Timestamp => (CorruptRecord, "has the timestamp"),
        RecordDefect::Batch => (CorruptRecord, "is in"),
        RecordDefect::OtherRun | RecordDefect::OtherPartition | RecordDefect::OtherIncarnation => {
            (ForeignRecord, "belongs to")
        }
    };
    let id = names(*reader).0;
    if is_proven {
        let problem = format!("{verb} {actual} instead of {expected}");
        findings.failed(id, Safety, anomaly, || example(*reader, at, index, &problem));
    } else {
        let reason = format!(
            "{} has a record at offset {} that this run did not write",
            at.partition, at.offset
        );
        let reason =
            Sentence::new(reason).at(index).then("; another application may use the topic");
        findings.inconclusive(id, Safety, reason);
    }
}

/// Reports what a reader verified, and what it could not.
fn coverage(
    orders: &Orders<'_>,
    history: &History,
    reader: RecordReader,
    totals: &ReaderTotals,
    findings: &mut Findings,
) {
    let ReaderTotals {
        verified, untimed, prefixes, unidentified, unlisted, damaged_batches, ..
    } = *totals;
    let id = names(reader).0;
    if prefixes > 0 {
        let reason = format!(
            "the client driver lacks the feature `records`, so the keys, headers, timestamps and \
             all but the first bytes of the values of {prefixes} polled records are unverified"
        );
        findings.skipped(id, Safety, reason);
    } else if unidentified > 0 {
        let reason = format!("{unidentified} records had no number; see the failed polls");
        findings.skipped(id, Safety, reason);
    } else if verified > 0 {
        findings.passed(id, Safety);
    }
    if unlisted > 0 {
        let reason = format!("{unlisted} more mismatches are not listed or counted");
        findings.skipped(&format!("{id}.unlisted"), Safety, reason);
    }
    if untimed > 0 {
        let reason = "the client driver lacks the feature `records`, so the timestamps of its \
                      sends are unverified";
        findings.skipped(CREATE_TIME, Safety, reason.to_owned());
    }
    if damaged_batches > 0 {
        let id = format!("{id}.damaged");
        let reason = format!("{damaged_batches} batches had a CRC mismatch, and were not parsed");
        if may_be_damaged(orders, history, damaged_batches) {
            findings.skipped(&id, Safety, reason);
        } else {
            findings.inconclusive(&id, Safety, reason + "; no fault or truncation explains that");
        }
    }
}

/// Returns true if the history explains that `count` served batches had a wrong CRC. Clients reject such
/// a batch, and `disks.rs` reports those that are stored. A truncation can tear the Fetch in progress.
fn may_be_damaged(orders: &Orders<'_>, history: &History, count: u64) -> bool {
    let truncations = history.node_logs.iter().filter(|it| it.value.event == NodeEvent::Truncation);
    let acts = [Act::Corrupt, Act::DamageResponse];
    count <= truncations.count() as u64
        || orders.permissions.any(&acts, Subject::Cluster, 0..=u64::MAX).is_some()
}

/// Checks the timestamp types against the topics' config, and each `LogAppendTime` against the
/// clients' clock.
fn timestamps(
    orders: &Orders<'_>,
    setup: RecordSetup,
    readers: &BTreeMap<RecordReader, ReaderTotals>,
    index: u64,
    findings: &mut Findings,
) {
    for (&reader, totals) in readers {
        // The log workload's topics have their own configs.
        for (actual, at) in
            totals.timestamp_types.iter().filter(|_| reader != RecordReader::LogWorkload)
        {
            match setup.timestamp_type {
                Some(expected) if expected == *actual => findings.passed(TIMESTAMP_TYPE, Safety),
                Some(expected) => findings.failed(TIMESTAMP_TYPE, Safety, CorruptRecord, || {
                    let problem =
                        format!("has the timestamp type {actual:?} instead of {expected:?}");
                    example(reader, at, index, &problem)
                }),
                None => {
                    let reason = "the topics' message.timestamp.type is not known".to_owned();
                    findings.skipped(TIMESTAMP_TYPE, Safety, reason);
                }
            }
        }
        if !totals.timestamp_types.contains_key(&TimestampType::LogAppendTime) {
            continue;
        }
        match &totals.max_skew {
            _ if !setup.shared_clock => {
                let reason = "the brokers' clocks may differ from the clients'".to_owned();
                findings.skipped(APPEND_TIME, Safety, reason);
            }
            Some((ms, at)) if ms.unsigned_abs() > CLOCK_TOLERANCE_MS => {
                let example = || {
                    let side = if *ms < 0 { "before its send" } else { "after that read" };
                    let problem = format!("has a LogAppendTime {} ms {side}", ms.unsigned_abs());
                    example(reader, at, index, &problem)
                };
                // Only the largest skew is recorded, and it stands for every partition and time.
                let skew = orders.permissions.skew(Subject::Cluster);
                let excess_ms = ms.unsigned_abs() - CLOCK_TOLERANCE_MS;
                match skew.at(u64::MAX).filter(|(_, bound_ms)| excess_ms <= *bound_ms) {
                    Some((fault, _)) => {
                        findings.waive(fault, CorruptRecord);
                        findings.passed(APPEND_TIME, Safety);
                    }
                    None => findings.failed(APPEND_TIME, Safety, CorruptRecord, example),
                }
            }
            _ => findings.passed(APPEND_TIME, Safety),
        }
    }
}
