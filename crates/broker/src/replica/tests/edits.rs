//! A replica keeps serving while its files change.

use futures_util::FutureExt as _;

use super::*;
use crate::log::batches;
use crate::replica::store::SIMULATED_SNAPSHOT_BYTES;
use crate::replica::sync;

/// Returns a replica with one batch per segment.
fn with_small_segments(index: i32, fsync: bool) -> Replica {
    let log = LogSettings { segment_bytes: 1, ..LogSettings::default() };
    let replica = open_index(1, (tempfile::tempdir().unwrap(), index), 0, fsync, log);
    replica.partition.lead(assignment(1, &[1]));
    replica
}

pub(super) fn crash(replica: Replica) -> Replica {
    let Replica { partition, disk, unsynced, .. } = replica;
    let high_watermark = partition.progress().high_watermark.0;
    drop((partition, unsynced));
    open(1, disk, high_watermark, false)
}

/// Returns the base offset of each batch that a consumer can read.
pub(super) fn consume(replica: &Replica) -> Vec<i64> {
    let (mut offsets, mut from) = (Vec::new(), replica.partition.describe().log_start);
    loop {
        let request = read_as(Requester::Consumer { leader_only: false }, from.0, None);
        let records = replica.partition.read(&request).unwrap().records;
        let Some((_, first)) = batches(&records).next().map(Result::unwrap) else { return offsets };
        offsets.push(first.base_offset.0);
        from = first.next_offset();
    }
}

#[test]
fn appends_reads_and_elections_continue_while_segments_are_deleted() {
    let leader = with_small_segments(0, false);
    for _ in 0..3 {
        append(&leader, 1).unwrap();
    }
    let edit = leader.partition.begin_head_edit();
    let advance = |store: &mut Store| {
        append(&leader, 1).unwrap();
        store.advance_log_start(Offset(2))?;
        leader.partition.lead(assignment(2, &[1]));
        append(&leader, 1).unwrap();
        assert_eq!(consume(&leader), [0, 1, 2, 3, 4]);
        Ok(())
    };
    edit.trim(leader.partition.lock(), Offset(2), advance).unwrap();
    assert_eq!(consume(&leader), [2, 3, 4]);
    leader.partition.sync().unwrap();
    let epochs = leader.partition.describe().epochs;
    assert_eq!(epochs.iter().map(|it| it.start.0).collect::<Vec<_>>(), [2, 4]);
    let restarted = crash(leader);
    assert_eq!(consume(&restarted), [2, 3, 4]);
    assert_eq!(restarted.partition.describe().epochs, epochs);
}

#[test]
fn reads_find_no_records_while_the_log_is_truncated() {
    let replica = with_small_segments(0, false);
    for _ in 0..3 {
        append(&replica, 1).unwrap();
    }
    follows(&replica, 2, 2, &[2]);
    let rewrite = replica.partition.begin_rewrite();
    let truncate = |store: &mut Store| {
        store.truncate_to(Offset(1))?;
        assert!(consume(&replica).is_empty());
        Ok(())
    };
    rewrite.run(replica.partition.lock(), truncate).unwrap();
    assert_eq!((consume(&replica), ends(&replica)), (vec![0], (1, 1)));
}

#[test]
fn follower_accepts_a_response_although_its_log_start_has_advanced() {
    let replica = with_small_segments(0, false);
    append(&replica, 1).unwrap();
    replica.partition.lead(assignment(2, &[1, 2]));
    append(&replica, 1).unwrap();
    follows(&replica, 2, 3, &[1, 2]);
    let (partition, epoch) = (&replica.partition, LeaderEpoch(3));
    let from = partition.fetch_from(NodeId(2), epoch).unwrap();
    assert!(partition.apply_retention(0).unwrap() > 0);
    let response = FromLeader {
        all_cleaned_to: Offset::ZERO,
        records: Bytes::new(),
        high_watermark: Offset(2),
        log_start: Offset(0),
        diverging: None,
    };
    partition.fetched(NodeId(2), epoch, from, &response).unwrap();
    assert_eq!(ends(&replica), (2, 2));
}

#[tokio::test]
async fn slow_sync_of_one_partition_does_not_delay_another() {
    let [slow, fast] = [0, 1].map(|index| with_small_segments(index, true));
    let (unsynced, to_sync) = mpsc::unbounded_channel();
    tokio::spawn(sync::run(to_sync, Fatal::default()));
    // The first sync has to write the leader epoch checkpoint.
    let stalled = slow.partition.begin_head_edit();
    let [mut slow_ack, fast_ack] = [&slow, &fast].map(|replica| {
        append(replica, 1).unwrap();
        unsynced.send(Arc::clone(&replica.partition)).unwrap();
        let until = tokio::time::Instant::now() + Duration::from_secs(60);
        Box::pin(replica.partition.wait_until_committed(LeaderEpoch(1), Offset(1), until))
    });
    assert_eq!(fast_ack.await, Ok(()));
    assert_eq!(slow_ack.as_mut().now_or_never(), None);
    drop(stalled);
    assert_eq!(slow_ack.await, Ok(()));
}

#[test]
fn truncation_replays_from_the_snapshot_of_committed_records() {
    SIMULATED_SNAPSHOT_BYTES.set(Some(1));
    let replica = with_small_segments(0, false);
    let partition = &replica.partition;
    let write =
        |sequence| partition.append(&from_producer(0, 0, 1, 7, 0, sequence).into(), true, None);
    for sequence in 0..5 {
        if sequence == 2 {
            partition.lead(assignment(2, &[1, 2]));
        }
        write(sequence).unwrap();
        partition.write_producer_snapshot().unwrap();
    }
    // A replay from the start would fail here.
    fs::write(replica.disk.path().join("t-0/00000000000000000000.log"), [0; 100]).unwrap();
    follows(&replica, 2, 3, &[2]);
    partition.begin_rewrite().run(partition.lock(), |it| it.truncate_to(Offset(3))).unwrap();
    partition.lead(assignment(4, &[1]));
    let offsets = [0, 2, 3].map(|sequence| write(sequence).unwrap().base_offset.0);
    assert_eq!((offsets, ends(&replica)), ([0, 2, 3], (4, 4)));
}
