//! Tests of leader and follower interaction, on real files and without a network.

mod by_time;
mod compaction;
mod crashes;
mod damage;
mod durability;
pub(crate) mod edge_cases;
mod edits;
mod failed_writes;
mod recreated;
mod transactions;

use std::fs;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use replication::leader_epoch_cache::EpochEnd;
use replication::partition::{Assignment, BrokerState, Settings};
use replication::types::{
    BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, PartitionId, Recovery, TopicId,
};
use tempfile::TempDir;
use tokio::sync::mpsc;
use uuid::Uuid;

use super::follow::FromLeader;
use super::partition::{Brokers, Outbox, Partition, Proposed, TopicSettings};
use super::store::Store;
use super::{FetchedByFollower, Isolation, ReadRequest, Requester};
use crate::clock;
use crate::config::Durability;
use crate::fatal::Fatal;
use crate::log::batch::tests::{batch, from_producer};
use crate::log::{LogDirectory, LogSettings, OffsetCheckpoint};

/// A test replica with its outbox receivers and log directory.
pub(crate) struct Replica {
    pub(crate) partition: Arc<Partition>,
    proposed: mpsc::UnboundedReceiver<Proposed>,
    unsynced: mpsc::UnboundedReceiver<Arc<Partition>>,
    disk: TempDir,
    fatal: Fatal,
}

fn brokers() -> Arc<Brokers> {
    let state = |id: i32| BrokerState {
        epoch: BrokerEpoch(10 + i64::from(id)),
        fenced: false,
        in_controlled_shutdown: false,
    };
    Arc::new((1..=3).map(|id| (NodeId(id), state(id))).collect())
}

pub(super) fn open(node: i32, disk: TempDir, high_watermark: i64, fsync: bool) -> Replica {
    open_with(node, disk, high_watermark, fsync, LogSettings::default())
}

fn open_with(
    node: i32,
    disk: TempDir,
    high_watermark: i64,
    fsync: bool,
    log: LogSettings,
) -> Replica {
    open_index(node, (disk, 0), high_watermark, fsync, log)
}

pub(super) fn new_with_index(node: i32, index: i32) -> Replica {
    open_index(node, (tempfile::tempdir().unwrap(), index), 0, false, LogSettings::default())
}

fn open_index(
    node: i32,
    (disk, index): (TempDir, i32),
    high_watermark: i64,
    fsync: bool,
    log: LogSettings,
) -> Replica {
    let directory = LogDirectory::open(disk.path(), NodeId(node), "c").unwrap();
    let id = PartitionId { topic: TopicId(Uuid::from_u128(1)), index };
    let store = Store::open(&directory, "t", id, &log).unwrap();
    let (proposals, proposed) = mpsc::unbounded_channel();
    let (sync, unsynced) = mpsc::unbounded_channel();
    let fatal = Fatal::default();
    let outbox = Outbox { proposals, unsynced: Some(sync), fatal: fatal.clone() };
    let settings =
        TopicSettings { replication: Settings { lag_max_ms: 60_000, min_insync_replicas: 1 }, log };
    let partition = Partition::new(
        id,
        "t".into(),
        (NodeId(node), if fsync { Durability::Fsync } else { Durability::PageCache }),
        outbox,
        store,
        Offset(high_watermark),
        settings,
    );
    partition.set_brokers(brokers());
    Replica { partition, proposed, unsynced, disk, fatal }
}

pub(super) fn new(node: i32) -> Replica {
    open(node, tempfile::tempdir().unwrap(), 0, false)
}

fn assignment(leader_epoch: i32, isr: &[i32]) -> Assignment {
    Assignment {
        leader_epoch: LeaderEpoch(leader_epoch),
        partition_epoch: PartitionEpoch(leader_epoch),
        replicas: (1..=3).map(NodeId).collect(),
        isr: isr.iter().copied().map(NodeId).collect(),
        recovery: Recovery::Recovered,
    }
}

fn append(leader: &Replica, count: i32) -> Result<Offset, ResponseError> {
    let records = Bytes::from(batch(0, 0, count));
    leader.partition.append(&records, true, None).map(|done| done.base_offset).map_err(|r| r.error)
}

pub(super) fn read_as(
    requester: Requester,
    from: i64,
    last_fetched_epoch: Option<i32>,
) -> ReadRequest {
    ReadRequest {
        requester,
        from: Offset(from),
        max_bytes: 1 << 20,
        at_least_one: true,
        current_leader_epoch: None,
        last_fetched_epoch: last_fetched_epoch.map(LeaderEpoch),
        records_progress: true,
    }
}

fn follower_requester(node: i32) -> Requester {
    Requester::Follower(FetchedByFollower {
        from: NodeId(node),
        broker_epoch: BrokerEpoch(10 + i64::from(node)),
        log_start: Offset(0),
        cleaned_to: Offset(0),
    })
}

/// Runs one follower fetch. Returns true if records were appended.
fn fetch(leader: &Replica, follower: &Replica, epoch: i32) -> bool {
    let (source, epoch) = (leader.partition.me, LeaderEpoch(epoch));
    let from =
        follower.partition.fetch_from(source, epoch).expect("the replica should be a follower");
    let last = from.last_epoch.map(|epoch| epoch.0);
    let mut request = read_as(follower_requester(follower.partition.me.0), from.offset.0, last);
    if let Requester::Follower(it) = &mut request.requester {
        it.cleaned_to = follower.partition.cleaned_to();
    }
    let found = leader.partition.read(&request).unwrap();
    if let Some(end) = found.diverging {
        follower.partition.diverged(source, epoch, from, end, found.log_start).unwrap();
        return false;
    }
    let response = FromLeader {
        all_cleaned_to: found.all_cleaned_to,
        records: found.records,
        high_watermark: found.high_watermark,
        log_start: found.log_start,
        diverging: None,
    };
    follower.partition.fetched(source, epoch, from, &response).unwrap()
}

/// Regression test: appending to a deleted log caused a fatal disk error.
#[test]
fn deleted_replica_rejects_appends_without_disk_error() {
    let (leader, follower) = (new(1), new(2));
    leader.partition.lead(assignment(1, &[1, 2]));
    follows(&follower, 1, 1, &[1, 2]);
    append(&leader, 2).unwrap();
    let (source, epoch) = (leader.partition.me, LeaderEpoch(1));
    let from =
        follower.partition.fetch_from(source, epoch).expect("the replica should be a follower");
    let found = leader.partition.read(&read_as(follower_requester(2), 0, None)).unwrap();
    let response = FromLeader {
        all_cleaned_to: Offset::ZERO,
        records: found.records,
        high_watermark: found.high_watermark,
        log_start: found.log_start,
        diverging: None,
    };
    follower.partition.delete().unwrap();
    assert!(!follower.partition.fetched(source, epoch, from, &response).unwrap());
    leader.partition.delete().unwrap();
    assert_eq!(append(&leader, 1), Err(ResponseError::UnknownTopicOrPartition));
    assert_eq!(leader.partition.apply_retention(0).unwrap(), 0);
}

pub(super) fn follows(follower: &Replica, leader: i32, epoch: i32, isr: &[i32]) {
    follower.partition.follow(Some(NodeId(leader)), &assignment(epoch, isr));
    follower.partition.begin_following(NodeId(leader), LeaderEpoch(epoch)).unwrap();
}

fn ends(replica: &Replica) -> (i64, i64) {
    let progress = replica.partition.progress();
    (progress.high_watermark.0, progress.log_end.0)
}

#[test]
fn record_is_visible_once_replicated_to_isr() {
    let (leader, follower) = (new(1), new(2));
    leader.partition.lead(assignment(1, &[1, 2]));
    follows(&follower, 1, 1, &[1, 2]);
    assert_eq!(append(&leader, 3), Ok(Offset(0)));
    let consumer = read_as(Requester::Consumer { leader_only: true }, 0, None);
    assert!(leader.partition.read(&consumer).unwrap().records.is_empty());
    assert!(fetch(&leader, &follower, 1));
    assert_eq!(ends(&leader), (0, 3), "the follower fetched from offset 0");
    assert!(!fetch(&leader, &follower, 1));
    assert_eq!((ends(&leader), ends(&follower)), ((3, 3), (3, 3)));
    assert!(!leader.partition.read(&consumer).unwrap().records.is_empty());
}

#[test]
fn follower_gets_a_slice_only_within_the_leader_s_epoch_and_never_a_rewritten_copy() {
    let leader = new(1);
    let fill = || (0..300).for_each(|_| _ = append(&leader, 20).unwrap());
    leader.partition.lead(assignment(0, &[1, 2]));
    fill();
    leader.partition.lead(assignment(1, &[1, 2]));
    fill();
    let read = |from, last| {
        let request = read_as(follower_requester(2), from, Some(last));
        leader.partition.read_isolated(&request, Isolation::ReadUncommitted).unwrap().0
    };
    assert!(read(20, 0).slice.is_none() && read(6_000, 0).slice.is_none());
    let (mut early, mut late) = (read(6_020, 1), read(6_020, 1));
    assert!(early.slice.is_some() && early.copy_slice(&follower_requester(2)).is_ok());
    assert_eq!(crate::log::batches(&early.records).count(), 299);
    follows(&leader, 2, 2, &[1, 2]);
    let (source, epoch) = (NodeId(2), LeaderEpoch(2));
    let from = leader.partition.fetch_from(source, epoch).unwrap();
    let end = EpochEnd { epoch: LeaderEpoch(1), end: Offset(11_000) };
    leader.partition.diverged(source, epoch, from, end, Offset(0)).unwrap();
    assert_eq!(late.copy_slice(&follower_requester(2)), Err(ResponseError::NotLeaderOrFollower));
}

#[test]
fn follower_within_the_leader_s_epoch_rejects_batches_of_any_other() {
    use super::partition_fetch::{FetchOutcome, PartitionFetch};
    for (last, next, outcome) in [
        (5, 5, FetchOutcome::Grown),
        (3, 4, FetchOutcome::Grown),
        (5, 4, FetchOutcome::Bad),
        (5, 6, FetchOutcome::Bad),
    ] {
        let (follower, leader, epoch) = (new(2), NodeId(1), LeaderEpoch(5));
        follows(&follower, 1, 5, &[1, 2]);
        let apply = |records: Vec<u8>| {
            let partition = Arc::clone(&follower.partition);
            let from = partition.fetch_from(leader, epoch).unwrap();
            let (high_watermark, log_start) = (Offset(0), Offset(0));
            let response = FromLeader {
                all_cleaned_to: Offset::ZERO,
                records: records.into(),
                high_watermark,
                log_start,
                diverging: None,
            };
            PartitionFetch { partition, leader, epoch, from }.apply_fetched(&response).unwrap()
        };
        assert_eq!(apply(batch(0, last, 1)), FetchOutcome::Grown);
        assert_eq!(
            apply([batch(1, last, 1), batch(2, next, 1)].concat()),
            outcome,
            "{last}, {next}"
        );
    }
}

#[test]
fn r7_a_diverging_fetch_updates_nothing() {
    let (leader, mut old) = (new(1), new(2));
    old.partition.lead(assignment(1, &[2]));
    append(&old, 5).unwrap();
    leader.partition.lead(assignment(2, &[1, 2]));
    follows(&old, 1, 2, &[1, 2]);
    let from = old.partition.fetch_from(NodeId(1), LeaderEpoch(2)).unwrap();
    assert_eq!((from.offset, from.last_epoch), (Offset(5), Some(LeaderEpoch(1))));
    // The leader's first epoch is 2, so it reports that epoch's start as the end of epoch 1.
    let found = leader.partition.read(&read_as(follower_requester(2), 5, Some(1))).unwrap();
    assert!(found.diverging.is_some());
    let known = leader.partition.describe().followers[0].clone();
    assert_eq!(known.log_end, None, "a diverging fetch must not count as progress");
    assert!(old.proposed.try_recv().is_err());
}

#[test]
fn r24_a_record_above_the_follower_s_high_watermark_survives_its_restart() {
    let (leader, follower) = (new(1), new(2));
    leader.partition.lead(assignment(1, &[1, 2]));
    follows(&follower, 1, 1, &[1, 2]);
    append(&leader, 1).unwrap();
    fetch(&leader, &follower, 1);
    // The follower has the record but has not learned that it is committed.
    assert_eq!(ends(&follower), (0, 1));
    let Replica { partition, disk, .. } = follower;
    partition.close_log().unwrap();
    drop(partition);
    let follower = open(2, disk, 0, false);
    follows(&follower, 1, 1, &[1, 2]);
    assert_eq!(ends(&follower).1, 1, "not truncated to the high watermark");
    follower.partition.lead(assignment(2, &[2]));
    assert_eq!(ends(&follower), (1, 1));
}

#[test]
fn r33_diverging_response_only_clamps_high_watermark() {
    let follower = new(2);
    follower.partition.lead(assignment(1, &[2]));
    append(&follower, 5).unwrap();
    assert_eq!(ends(&follower), (5, 5));
    follows(&follower, 1, 2, &[1, 2]);
    let from = follower.partition.fetch_from(NodeId(1), LeaderEpoch(2)).unwrap();
    let end = EpochEnd { epoch: LeaderEpoch(1), end: Offset(5) };
    follower.partition.diverged(NodeId(1), LeaderEpoch(2), from, end, Offset::ZERO).unwrap();
    assert_eq!(ends(&follower), (5, 5));
    let end = EpochEnd { epoch: LeaderEpoch(1), end: Offset(2) };
    follower.partition.diverged(NodeId(1), LeaderEpoch(2), from, end, Offset::ZERO).unwrap();
    // The whole batch is truncated, then the high watermark is clamped to the new log end.
    assert_eq!(ends(&follower), (0, 0));
}

#[test]
fn r31_read_with_mismatched_leader_epoch_is_rejected() {
    let leader = new(1);
    leader.partition.lead(assignment(5, &[1]));
    let call = |epoch: i32| {
        let request = ReadRequest {
            current_leader_epoch: Some(LeaderEpoch(epoch)),
            ..read_as(Requester::Consumer { leader_only: true }, 0, None)
        };
        leader.partition.read(&request).map(drop)
    };
    assert_eq!(call(4), Err(ResponseError::FencedLeaderEpoch));
    assert_eq!(call(6), Err(ResponseError::UnknownLeaderEpoch));
    assert_eq!(call(5), Ok(()));
}

#[test]
fn a_follower_in_sync_is_proposed_for_the_isr() {
    let (mut leader, follower) = (new(1), new(2));
    leader.partition.lead(assignment(1, &[1]));
    follows(&follower, 1, 1, &[1]);
    append(&leader, 2).unwrap();
    fetch(&leader, &follower, 1);
    assert!(leader.proposed.try_recv().is_err(), "the follower has not caught up yet");
    fetch(&leader, &follower, 1);
    let proposed = leader.proposed.try_recv().expect("an ISR expansion should be proposed");
    assert_eq!(proposed.proposal.isr.len(), 2);
}

/// Regression test: high watermark checkpoints stalled every acks=all write.
#[test]
fn a_follower_appends_while_a_checkpoint_is_being_written() {
    let (leader, follower) = (new(1), new(2));
    leader.partition.lead(assignment(1, &[1, 2]));
    follows(&follower, 1, 1, &[1, 2]);
    append(&leader, 3).unwrap();
    let directory = follower.partition.lock().store.directory.clone();
    let (sender, appended) = std::sync::mpsc::channel();
    let within = thread::scope(|threads| {
        directory.while_writing(|| {
            threads.spawn(|| sender.send(fetch(&leader, &follower, 1)));
            appended.recv_timeout(Duration::from_secs(10))
        })
    });
    assert_eq!(within, Ok(true));
    assert_eq!(ends(&follower).1, 3);
}

#[test]
fn retry_returns_original_offset_across_failover() {
    let (leader, follower) = (new(1), new(2));
    leader.partition.lead(assignment(1, &[1, 2]));
    follows(&follower, 1, 1, &[1, 2]);
    let send = |replica: &Replica, sequence: i32| {
        let records = Bytes::from(from_producer(0, 0, 2, 7, 0, sequence));
        replica
            .partition
            .append(&records, true, None)
            .map(|done| done.base_offset)
            .map_err(|r| r.error)
    };
    append(&leader, 3).unwrap();
    assert_eq!(send(&leader, 0), Ok(Offset(3)));
    assert_eq!(send(&leader, 0), Ok(Offset(3)));
    assert_eq!(send(&leader, 4), Err(ResponseError::OutOfOrderSequenceNumber));
    fetch(&leader, &follower, 1);
    follower.partition.lead(assignment(2, &[2]));
    assert_eq!(send(&follower, 0), Ok(Offset(3)));
    assert_eq!(send(&follower, 2), Ok(Offset(5)));
}

#[test]
fn records_can_be_deleted_up_to_the_high_watermark() {
    let leader = new(1);
    leader.partition.lead(assignment(1, &[1]));
    append(&leader, 2).unwrap();
    append(&leader, 2).unwrap();
    assert_eq!(
        leader.partition.delete_records(Some(Offset(9))),
        Err(ResponseError::OffsetOutOfRange)
    );
    assert_eq!(leader.partition.delete_records(Some(Offset(2))), Ok(Offset(2)));
    let consumer = |from| read_as(Requester::Consumer { leader_only: true }, from, None);
    assert_eq!(leader.partition.read(&consumer(0)).map(drop), Err(ResponseError::OffsetOutOfRange));
    assert!(!leader.partition.read(&consumer(2)).unwrap().records.is_empty());
    assert_eq!(
        leader.partition.delete_records(Some(Offset(-2))),
        Err(ResponseError::OffsetOutOfRange)
    );
    assert_eq!(leader.partition.delete_records(None), Ok(Offset(4)));
}

#[test]
fn delete_records_is_rejected_on_compact_only_topic() {
    let leader = new(1);
    leader.partition.lead(assignment(1, &[1]));
    append(&leader, 2).unwrap();
    let mut settings = leader.partition.lock().settings.clone();
    settings.log.deletes = false;
    leader.partition.set_settings(settings);
    assert_eq!(leader.partition.delete_records(None), Err(ResponseError::PolicyViolation));
}

/// The node is killed right after responding, without closing the log.
#[test]
fn log_start_offset_survives_kill() {
    let leader = new(1);
    leader.partition.lead(assignment(1, &[1]));
    append(&leader, 9).unwrap();
    assert_eq!(leader.partition.delete_records(Some(Offset(5))), Ok(Offset(5)));
    let Replica { partition, disk, .. } = leader;
    drop(partition);
    let leader = open(1, disk, 0, false);
    assert_eq!(leader.partition.describe().log_start, Offset(5));
}

/// Regression test: a new follower rejected the batch that spans the log start offset.
#[test]
fn new_follower_replicates_from_log_start_inside_batch() {
    let (leader, follower) = (new(1), new(2));
    leader.partition.lead(assignment(1, &[1]));
    append(&leader, 9).unwrap();
    leader.partition.delete_records(Some(Offset(5))).unwrap();
    follows(&follower, 1, 1, &[1]);
    follower.partition.truncate_fully_and_start_at(NodeId(1), LeaderEpoch(1), Offset(5)).unwrap();
    assert!(fetch(&leader, &follower, 1));
    assert_eq!((follower.partition.describe().log_start, ends(&follower).1), (Offset(5), 9));
    let Replica { partition, disk, .. } = follower;
    drop(partition);
    let follower = open(2, disk, 0, false);
    assert_eq!((follower.partition.describe().log_start, ends(&follower).1), (Offset(5), 9));
}

#[test]
fn stale_response_does_not_discard_the_log() {
    let (leader, follower) = (new(1), new(2));
    leader.partition.lead(assignment(1, &[1, 2]));
    follows(&follower, 1, 1, &[1, 2]);
    let (source, epoch) = (NodeId(1), LeaderEpoch(1));
    let stale = follower.partition.fetch_from(source, epoch).unwrap();
    append(&leader, 9).unwrap();
    assert!(fetch(&leader, &follower, 1));
    let end = EpochEnd { epoch, end: Offset(4) };
    follower.partition.diverged(source, epoch, stale, end, Offset(5)).unwrap();
    follower.partition.truncate_fully_and_start_at(source, epoch, Offset(5)).unwrap();
    let current = follower.partition.fetch_from(source, epoch).unwrap();
    assert_eq!((current.log_start, current.offset), (Offset(0), Offset(9)));
    follower.partition.diverged(source, epoch, current, end, Offset(5)).unwrap();
    assert_eq!(ends(&follower), (5, 5));
}

/// A directory at the temporary path makes the leader epoch checkpoint fail.
#[test]
fn high_watermark_stays_within_log_after_failed_truncation() {
    let follower = new(2);
    follows(&follower, 1, 1, &[1]);
    for dir in fs::read_dir(follower.disk.path()).unwrap().flatten() {
        let in_the_way = dir.path().join("leader-epoch-checkpoint.tmp");
        if dir.path().is_dir() {
            fs::create_dir(in_the_way).unwrap();
        }
    }
    let cut = follower.partition.truncate_fully_and_start_at(NodeId(1), LeaderEpoch(1), Offset(5));
    assert!(cut.is_err());
    assert_eq!(ends(&follower), (5, 5));
}

/// Stale checkpoints would mark records appended after the truncation as already synced and
/// compacted.
#[test]
fn truncation_clamps_checkpoints() {
    let replica = new(1);
    replica.partition.lead(assignment(1, &[1]));
    (0..6).for_each(|_| assert!(append(&replica, 1).is_ok()));
    let id = replica.partition.id;
    let directory = replica.partition.lock().store.directory.clone();
    for kind in [OffsetCheckpoint::RecoveryPoint, OffsetCheckpoint::CleanedTo] {
        directory.write_checkpoint_of(kind, "t", id, Offset(6)).unwrap();
    }
    follows(&replica, 2, 2, &[2]);
    let rewrite = replica.partition.begin_rewrite();
    rewrite.run(replica.partition.lock(), |store| store.truncate_to(Offset(2))).unwrap();
    let noted = [OffsetCheckpoint::RecoveryPoint, OffsetCheckpoint::CleanedTo]
        .map(|kind| directory.checkpointed(kind, "t", 0));
    assert_eq!(noted, [Offset(2); 2]);
}

/// Regression test: a paused and deposed leader returned `OFFSET_OUT_OF_RANGE`, and the consumer
/// reset to offset 0.
#[test]
fn fetch_past_log_end_is_out_of_range_only_on_leader() {
    let (leader, follower) = (new(1), new(2));
    leader.partition.lead(assignment(1, &[1]));
    append(&leader, 3).unwrap();
    follows(&follower, 1, 1, &[1]);
    let consumer = |from| read_as(Requester::Consumer { leader_only: false }, from, None);
    let read = |replica: &Replica, from| replica.partition.read(&consumer(from)).map(drop);
    assert_eq!(read(&follower, 3), Err(ResponseError::OffsetNotAvailable));
    assert_eq!(read(&follower, 0), Ok(()));
    assert_eq!(
        read(&leader, 4),
        Err(ResponseError::OffsetOutOfRange),
        "the offset is beyond the leader's log"
    );
}

#[test]
fn r23_empty_epoch_does_not_block_replication() {
    let (leader, old) = (new(1), new(2));
    for replica in [&leader, &old] {
        replica.partition.lead(assignment(1, &[1, 2]));
        append(replica, 1).unwrap();
    }
    // This replica led epoch 2 without appending. Another replica led epoch 3.
    old.partition.lead(assignment(2, &[2]));
    leader.partition.lead(assignment(3, &[1, 2]));
    append(&leader, 1).unwrap();
    follows(&old, 1, 3, &[1, 2]);
    assert!(!fetch(&leader, &old, 3), "unexpected log divergence");
    assert!(fetch(&leader, &old, 3));
    assert_eq!(ends(&old).1, 2);
}

/// The producer IDs in the log are overwritten, so only the snapshot can identify the retry.
#[test]
fn retry_is_deduplicated_from_snapshot_after_restart() {
    let replica = new(1);
    replica.partition.lead(assignment(1, &[1]));
    let write = |replica: &Replica, sequence| {
        let records = Bytes::from(from_producer(0, 0, 1, 7, 0, sequence));
        replica.partition.append(&records, true, None).map(|done| done.base_offset.0).unwrap()
    };
    let most = 5_000;
    for sequence in 0..most {
        assert_eq!(write(&replica, sequence), i64::from(sequence));
    }
    let Replica { partition, disk, .. } = replica;
    partition.close_log().unwrap();
    drop(partition);
    let directory = LogDirectory::open(disk.path(), NodeId(1), "c").unwrap();
    directory.close(Some(BrokerEpoch(1))).unwrap();
    drop(directory);
    let path = disk.path().join("t-0/00000000000000000000.log");
    let mut log = fs::read(&path).unwrap();
    let batch_bytes = log.len() / usize::try_from(most).unwrap();
    for batch in log.chunks_exact_mut(batch_bytes) {
        batch[43..51].copy_from_slice(&8_i64.to_be_bytes());
    }
    fs::write(&path, log).unwrap();
    let replica = open(1, disk, 0, false);
    replica.partition.lead(assignment(2, &[1]));
    assert_eq!(write(&replica, most - 1), i64::from(most - 1));
    assert_eq!(write(&replica, most), i64::from(most));
}

#[test]
fn retry_of_a_deleted_batch_is_deduplicated_after_a_clean_restart() {
    let replica = new(1);
    replica.partition.lead(assignment(1, &[1]));
    let records = Bytes::from(from_producer(0, 0, 1, 7, 0, 0));
    replica.partition.append(&records, true, None).unwrap();
    append(&replica, 1).unwrap();
    assert_eq!(replica.partition.delete_records(Some(Offset(1))), Ok(Offset(1)));
    let Replica { partition, disk, .. } = replica;
    partition.close_log().unwrap();
    drop(partition);
    let replica = open(1, disk, 2, false);
    replica.partition.lead(assignment(2, &[1]));
    assert_eq!(replica.partition.append(&records, true, None).unwrap().base_offset, Offset(0));
}

#[test]
fn log_is_flushed_according_to_flush_messages_and_flush_ms() {
    let disk = tempfile::tempdir().unwrap();
    let directory = LogDirectory::open(disk.path(), NodeId(1), "c").unwrap();
    let id = PartitionId { topic: TopicId(Uuid::from_u128(1)), index: 0 };
    let settings = LogSettings { flush_messages: 5, flush_ms: 1_000, ..LogSettings::default() };
    let mut store = Store::open(&directory, "t", id, &settings).unwrap();
    let mut synced_end = |(base, count)| {
        store.append_fetched(&batch(base, 1, count)).unwrap();
        if store.awaits_flush(store.log_end()) {
            store.sync_now().unwrap();
        }
        store.synced_end()
    };
    let ends = [(0, 3), (3, 1), (4, 1), (5, 1)].map(&mut synced_end);
    assert_eq!(ends, [0, 0, 5, 5].map(Offset));
    let now = clock::now();
    assert!(!store.is_flush_due(now));
    assert!(store.is_flush_due(now + 1_000));
}
