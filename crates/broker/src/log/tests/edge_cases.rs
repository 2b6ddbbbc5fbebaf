//! Edge cases of log retention, truncation and recovery.

mod compaction;
mod times;

use std::os::unix::fs::symlink;
use std::sync::Arc;

use replication::types::{BrokerEpoch, NodeId, PartitionId, TopicId};
use uuid::Uuid;

use super::*;
use crate::log::LogDirectory;
use crate::log::batch::{check, stamp};
use crate::log::checkpoint::write_atomically;

fn filled(dir: &Path, count: i64) -> Log {
    let mut log = open(dir, true, 0);
    fill(&mut log, count);
    log
}

fn fill(log: &mut Log, count: i64) {
    for offset in 0..count {
        let mut bytes = batch(offset, 1, 1);
        stamp(&mut bytes, 1_000 + offset);
        log.append(&bytes).unwrap();
    }
}

/// Appends a record with the given timestamp.
fn append_at(log: &mut Log, time_ms: i64) {
    let mut bytes = batch(log.end().0, 1, 1);
    stamp(&mut bytes, time_ms);
    log.append(&bytes).unwrap();
}

#[test]
fn log_emptied_by_retention_keeps_end_offset() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 3);
    log.set_settings(LogSettings { retention_ms: Some(500), ..settings() });
    log.apply_retention(Offset(3), 99_999).unwrap();
    log.close().unwrap();
    assert_eq!(open(dir.path(), true, 3).end(), Offset(3));
}

#[test]
fn log_with_empty_active_segment_reopens_at_its_end() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 3);
    log.roll(Offset(3)).unwrap();
    log.close().unwrap();
    let mut log = open(dir.path(), true, 3);
    assert_eq!(log.end(), Offset(3));
    log.append(&batch(3, 1, 1)).unwrap();
    assert_eq!(contents(&log, Offset(0)).len(), 4);
}

#[test]
fn every_offset_is_readable_after_truncation() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 0);
    log.set_settings(LogSettings { segment_bytes: 1 << 20, ..settings() });
    for offset in 0..60 {
        log.append(&batch(offset, 1, 1)).unwrap();
    }
    log.truncate_to(Offset(20)).unwrap();
    while log.end() < Offset(100) {
        log.append(&batch(log.end().0, 2, 4)).unwrap();
    }
    let is_found = |offset: i64| {
        let read = log.read(Offset(offset), log.end(), 1, true);
        let first = read.ok().and_then(|bytes| batches(&bytes).next()?.ok());
        first.is_some_and(|(_, batch)| {
            (batch.base_offset..=batch.last_offset()).contains(&Offset(offset))
        })
    };
    let lost = (0..100).filter(|offset| !is_found(*offset)).count();
    assert_eq!(lost, 0);
}

#[test]
fn retention_keeps_at_least_retention_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 40);
    let retention_bytes = Some(1_000);
    log.set_settings(LogSettings { retention_bytes, retention_ms: None, ..settings() });
    log.apply_retention(Offset(40), 0).unwrap();
    let left = log.size();
    assert!(left >= 1_000, "{left}");
}

#[test]
fn rolled_segment_is_queued_for_fsync() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 1);
    let file = Arc::clone(&log.segments[&Offset(0)].file);
    log.roll(Offset(1)).unwrap();
    assert!(log.unsynced.iter().any(|unsynced| Arc::ptr_eq(unsynced, &file)));
}

#[test]
fn append_after_torn_batch_recovery_is_readable() {
    let dir = tempfile::tempdir().unwrap();
    drop(filled(dir.path(), 3));
    let file = OpenOptions::new().write(true).open(last_file(dir.path())).unwrap();
    file.set_len(file.metadata().unwrap().len() - 5).unwrap();
    let mut log = open(dir.path(), false, 0);
    assert_eq!(log.end(), Offset(2));
    log.append(&batch(2, 1, 1)).unwrap();
    assert!(log.read(Offset(2), log.end(), 1_000, true).is_ok_and(|bytes| check(&bytes).is_ok()));
}

#[test]
fn corruption_after_recovery_point_truncates_log() {
    let dir = tempfile::tempdir().unwrap();
    drop(filled(dir.path(), 4));
    let path = last_file(dir.path());
    let mut bytes = fs::read(&path).unwrap();
    let at = bytes.len() - 3;
    bytes[at] ^= 4;
    fs::write(&path, bytes).unwrap();
    assert_eq!(open(dir.path(), false, 2).end(), Offset(3));
}

#[test]
fn log_start_inside_segment_is_readable() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 40);
    log.advance_start(Offset(7)).unwrap();
    assert!(!log.read(Offset(7), log.end(), 1, true).unwrap().is_empty());
}

#[test]
fn retention_keeps_segment_with_unexpired_record() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 0);
    log.set_settings(LogSettings { retention_ms: Some(500), ..settings() });
    for (offset, time_ms) in [(0, 1_000), (1, 9_000)] {
        let mut bytes = batch(offset, 1, 1);
        stamp(&mut bytes, time_ms);
        log.append(&bytes).unwrap();
    }
    log.apply_retention(Offset(2), 9_100).unwrap();
    assert_eq!(log.start(), Offset(0));
}

/// The topic was recreated while this node was offline.
#[test]
fn recreated_topic_starts_empty() {
    let dir = tempfile::tempdir().unwrap();
    let directory = LogDirectory::open(dir.path(), NodeId(1), "c").unwrap();
    let open = |topic| {
        let id = PartitionId { topic: TopicId(Uuid::from_u128(topic)), index: 0 };
        directory.open_log("t", id, settings()).unwrap().0
    };
    open(1).append(&batch(0, 0, 3)).unwrap();
    assert_eq!(open(2).end(), Offset(0));
}

/// The first five records have timestamp 9000 and the rest 1000.
#[test]
fn retention_stops_at_first_unexpired_segment() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 0);
    log.set_settings(LogSettings { retention_ms: Some(500), ..settings() });
    for offset in 0..10 {
        let mut bytes = batch(offset, 1, 1);
        stamp(&mut bytes, if offset < 5 { 9_000 } else { 1_000 });
        log.append(&bytes).unwrap();
    }
    log.apply_retention(Offset(10), 9_100).unwrap();
    assert_eq!(log.start(), Offset(0));
}

/// A leftover clean shutdown marker would make startup skip recovery of segments that lost records.
#[test]
fn crash_after_clean_restart_is_detected() {
    let dir = tempfile::tempdir().unwrap();
    let open = || LogDirectory::open(dir.path(), NodeId(1), "c").unwrap();
    open().close(Some(BrokerEpoch(7))).unwrap();
    assert!(open().previous_epoch().is_some());
    assert!(open().previous_epoch().is_none());
}

/// Records before offset 5 were deleted on the leader, which sends whole batches.
#[test]
fn empty_log_accepts_batch_spanning_its_start_offset() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 0);
    log.truncate_fully_and_start_at(Offset(5)).unwrap();
    assert!(log.append(&batch(0, 1, 9)).is_ok());
}

#[test]
fn read_from_middle_of_batch_returns_that_batch() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 0);
    log.append(&batch(0, 1, 3)).unwrap();
    log.append(&batch(3, 1, 3)).unwrap();
    let bytes = log.read(Offset(1), log.end(), 1, true).unwrap();
    let (_, first) = batches(&bytes).next().unwrap().unwrap();
    assert_eq!(first.base_offset, Offset(0));
}

/// Simulates a power loss that empties the second of three segments.
#[test]
fn recovery_truncates_at_lost_segment() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 1);
    for offset in 1..3 {
        log.roll(Offset(offset)).unwrap();
        log.append(&batch(offset, 1, 1)).unwrap();
    }
    log.segments[&Offset(1)].file.set_len(0).unwrap();
    drop(log);
    assert_eq!(open(dir.path(), false, 0).end(), Offset(1));
}

/// Returns the log start offset after all three records have expired.
fn start_of_an_old_log() -> Offset {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 3);
    log.set_settings(LogSettings { retention_ms: Some(500), ..settings() });
    log.apply_retention(Offset(3), 99_999).unwrap();
    log.start()
}

#[test]
fn retention_deletes_expired_active_segment() {
    assert_eq!(start_of_an_old_log(), Offset(3));
}

/// Returns the segment count after appending at timestamps 1000, 1400 and 1800.
fn segments_under(settings: LogSettings) -> usize {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 0);
    log.set_settings(settings);
    for time_ms in [1_000, 1_400, 1_800] {
        append_at(&mut log, time_ms);
    }
    log.segment_starts().count()
}

/// If age counted from the last record, continuous writes would postpone retention and compaction.
#[test]
fn segment_rolls_when_first_record_exceeds_segment_ms() {
    assert_eq!(segments_under(LogSettings { segment_ms: 500, ..settings() }), 2);
}

/// The segment must roll to meet the lag limit, because the active segment is never compacted.
#[test]
fn segment_rolls_after_max_compaction_lag_ms() {
    assert_eq!(
        segments_under(LogSettings { compacts: true, max_compaction_lag_ms: 500, ..settings() }),
        2
    );
}

/// The records have expired, but a follower has not fetched them yet.
#[test]
fn retention_leaves_records_that_are_not_committed() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path(), 10);
    log.set_settings(LogSettings { retention_ms: Some(500), ..settings() });
    log.apply_retention(Offset(0), 99_999).unwrap();
    assert_eq!(log.start(), Offset(0));
}

/// The last of three batches is torn.
#[test]
fn recovery_keeps_batches_before_torn_batch() {
    let dir = tempfile::tempdir().unwrap();
    drop(filled(dir.path(), 3));
    let file = OpenOptions::new().write(true).open(last_file(dir.path())).unwrap();
    file.set_len(file.metadata().unwrap().len() - 5).unwrap();
    let log = open(dir.path(), false, 0);
    assert_eq!(batches(&log.read(Offset(0), log.end(), 1_000, true).unwrap()).count(), 2);
}

/// The index is sparse, so its last entry is not the log end.
#[test]
fn clean_restart_preserves_log_end_offset() {
    let dir = tempfile::tempdir().unwrap();
    filled(dir.path(), 4).close().unwrap();
    assert_eq!(open(dir.path(), true, 4).end(), Offset(4));
}

/// Age is relative to the current time rather than to the last write.
#[test]
fn retention_deletes_newest_record_once_expired() {
    assert_eq!(start_of_an_old_log(), Offset(3));
}

/// Returns a log of two one-record segments, with timestamps 1000 and `second_ms`.
fn in_two_segments(dir: &Path, second_ms: i64) -> Log {
    let mut log = filled(dir, 1);
    log.roll(Offset(1)).unwrap();
    append_at(&mut log, second_ms);
    log
}

#[test]
fn retention_keeps_unexpired_segment_after_expired_one() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = in_two_segments(dir.path(), 9_000);
    log.set_settings(LogSettings { retention_ms: Some(500), ..settings() });
    log.apply_retention(Offset(2), 9_100).unwrap();
    assert_eq!(log.start(), Offset(1));
}

/// Unsynced records survive a process crash in the page cache.
#[test]
fn recovery_keeps_valid_records_after_recovery_point() {
    let dir = tempfile::tempdir().unwrap();
    drop(filled(dir.path(), 3));
    assert_eq!(open(dir.path(), false, 1).end(), Offset(3));
}

/// An fsync of `/dev/null` fails, so the error proves that one was attempted.
#[test]
fn checkpoint_is_synced_before_rename() {
    let dir = tempfile::tempdir().unwrap();
    symlink("/dev/null", dir.path().join("checkpoint.tmp")).unwrap();
    assert!(write_atomically(&dir.path().join("checkpoint"), "0").is_err());
}
