//! Transactions on a partition: markers, isolation, recovery and cleanup.

use super::*;
use crate::log::Outcome::{Abort, Commit};
use crate::log::batch::tests::transactional;
use crate::log::{Marker, Outcome, ProducerEpoch, batches};
use crate::replica::Isolation;

const A: ProducerEpoch = ProducerEpoch { id: 1, epoch: 0 };
const B: ProducerEpoch = ProducerEpoch { id: 2, epoch: 0 };

fn sole_leader() -> Replica {
    sole_leader_with(LogSettings::default())
}

fn sole_leader_with(log: LogSettings) -> Replica {
    let leader = open_with(1, tempfile::tempdir().unwrap(), 0, false, log);
    leader.partition.lead(only_replica());
    leader
}

fn only_replica() -> Assignment {
    Assignment { replicas: vec![NodeId(1)], ..assignment(1, &[1]) }
}

fn write(leader: &Replica, producer: ProducerEpoch, sequence: i32, key: u8) {
    let guard = leader.partition.start_verification(producer, sequence);
    leader.partition.append_verified(&transactional(producer, sequence, key), true, guard).unwrap();
}

const fn marker(producer: ProducerEpoch, outcome: Outcome) -> Marker {
    Marker { producer, outcome, coordinator_epoch: 5, decided_at: None }
}

fn end(leader: &Replica, producer: ProducerEpoch, outcome: Outcome) {
    leader.partition.append_marker(marker(producer, outcome), None).unwrap();
}

/// Returns the offsets of the records and markers that a `read_committed` consumer fetches, and the
/// first offsets of the aborted transactions.
fn read_committed(replica: &Replica) -> (Vec<i64>, Vec<i64>) {
    let (mut offsets, mut aborted) = (Vec::new(), Vec::new());
    let mut from = replica.partition.describe().log_start.0;
    loop {
        let request = read_as(Requester::Consumer { leader_only: false }, from, None);
        let (found, transactions) =
            replica.partition.read_isolated(&request, Isolation::ReadCommitted).unwrap();
        if found.records.is_empty() {
            aborted.dedup();
            return (offsets, aborted);
        }
        aborted.extend(transactions.aborted.iter().map(|it| it.first_offset.0));
        for (_, batch) in batches(&found.records).map(Result::unwrap) {
            offsets.extend((batch.count > 0).then_some(batch.base_offset.0));
            from = batch.next_offset().0;
        }
    }
}

fn restart(replica: Replica) -> Replica {
    let Replica { partition, disk, .. } = replica;
    let high_watermark = partition.progress().high_watermark.0;
    let log = partition.lock().settings.log.clone();
    drop(partition);
    open_with(1, disk, high_watermark, false, log)
}

#[test]
fn t10_marker_during_verification_rejects_the_write() {
    let leader = sole_leader();
    let append = |producer, sequence, guard| {
        let records = transactional(producer, sequence, 1);
        leader.partition.append_verified(&records, true, guard).err().map(|it| it.error)
    };
    assert_eq!(append(A, 0, None), Some(ResponseError::InvalidTxnState));
    let guards = [A, B].map(|producer| leader.partition.start_verification(producer, 0));
    end(&leader, A, Abort);
    assert_eq!(append(A, 0, guards[0]), Some(ResponseError::InvalidTxnState));
    assert_eq!(append(B, 1, guards[1]), Some(ResponseError::OutOfOrderSequenceNumber));
    assert_eq!(append(B, 0, guards[1]), None);
    assert_eq!(append(B, 1, None), None, "an open transaction needs no verification");
    let plain = Bytes::from(from_producer(0, 0, 1, B.id, B.epoch, 2));
    let rejected = leader.partition.append(&plain, true, None).unwrap_err();
    assert_eq!(rejected.error, ResponseError::InvalidTxnState);
}

#[test]
fn t11_stale_or_resent_marker_does_not_end_the_next_transaction() {
    let mut leader = sole_leader();
    let first = Marker { decided_at: Some(Offset(10)), ..marker(A, Commit) };
    write(&leader, A, 0, 1);
    leader.partition.append_marker(first, None).unwrap();
    write(&leader, A, 1, 1);
    leader = restart(leader);
    leader.partition.lead(assignment(2, &[1]));
    let send = |marker| leader.partition.append_marker(marker, None).err().map(|it| it.error);
    assert_eq!(send(first), None);
    assert_eq!(send(Marker { coordinator_epoch: 4, decided_at: Some(Offset(12)), ..first }), None);
    let fenced = send(Marker { coordinator_epoch: 4, ..marker(A, Commit) });
    assert_eq!(fenced, Some(ResponseError::TransactionCoordinatorFenced));
    assert_eq!(leader.partition.last_stable_offset(), Ok(Offset(2)));
    let bumped = ProducerEpoch { epoch: 1, ..A };
    assert_eq!(send(Marker { decided_at: Some(Offset(11)), ..marker(bumped, Abort) }), None);
    assert_eq!(leader.partition.last_stable_offset(), Ok(Offset(4)));
    assert_eq!(send(marker(A, Commit)), Some(ResponseError::InvalidProducerEpoch));
}

#[test]
fn t11_decision_of_a_later_epoch_is_appended_although_its_offset_repeats() {
    let leader = sole_leader();
    write(&leader, A, 0, 1);
    let lost = Marker { decided_at: Some(Offset(10)), ..marker(A, Commit) };
    leader.partition.append_marker(lost, None).unwrap();
    write(&leader, A, 1, 1);
    let next = Marker { coordinator_epoch: 6, outcome: Abort, ..lost };
    leader.partition.append_marker(next, None).unwrap();
    assert_eq!(read_committed(&leader), (vec![0, 1, 2, 3], vec![2]));
}

#[test]
fn t12_follower_and_restarted_replica_serve_the_same_committed_records() {
    let (leader, follower) = (new(1), new(2));
    leader.partition.lead(assignment(1, &[1, 2]));
    follows(&follower, 1, 1, &[1, 2]);
    write(&leader, A, 0, 1);
    end(&leader, A, Abort);
    write(&leader, B, 0, 1);
    append(&leader, 1).unwrap();
    while fetch(&leader, &follower, 1) {}
    let expected = (vec![0, 1], vec![0]);
    assert_eq!(ends(&follower), (4, 4));
    assert_eq!(read_committed(&leader), expected);
    assert_eq!(read_committed(&follower), expected);
    assert_eq!(follower.partition.describe_producers(), leader.partition.describe_producers());
    end(&leader, B, Commit);
    assert_eq!(read_committed(&leader), expected, "the marker is not replicated");
    assert_eq!(read_committed(&restart(leader)), expected);
}

#[test]
fn t13_truncating_a_marker_reopens_its_transaction() {
    let leader = sole_leader();
    write(&leader, A, 0, 1);
    end(&leader, A, Abort);
    follows(&leader, 2, 2, &[2]);
    let (source, epoch) = (NodeId(2), LeaderEpoch(2));
    let from = leader.partition.fetch_from(source, epoch).unwrap();
    let diverging = EpochEnd { epoch: LeaderEpoch(1), end: Offset(1) };
    leader.partition.diverged(source, epoch, from, diverging, Offset::ZERO).unwrap();
    leader.partition.lead(assignment(3, &[1]));
    assert_eq!(read_committed(&leader), (vec![], vec![]));
    end(&leader, A, Commit);
    assert_eq!(read_committed(&leader), (vec![0, 1], vec![]));
}

/// The aborted record at offset 2 must not replace offset 0, nor may the open one at offset 6.
#[test]
fn t14_compaction_removes_aborted_records_and_then_their_markers() {
    let leader = sole_leader_with(LogSettings {
        segment_bytes: 1,
        compacts: true,
        deletes: false,
        min_dirty_ratio: 0.0,
        delete_retention_ms: 0,
        ..LogSettings::default()
    });
    for (sequence, key, outcome) in [(0, 1, Commit), (1, 1, Abort), (2, 2, Commit)] {
        write(&leader, A, sequence, key);
        end(&leader, A, outcome);
    }
    write(&leader, B, 0, 1);
    write(&leader, B, 1, 3);
    leader.partition.compact().unwrap();
    assert_eq!(read_committed(&leader), (vec![0, 1, 3, 4, 5], vec![2]));
    end(&leader, B, Abort);
    leader.partition.compact().unwrap();
    let expected = (vec![0, 1, 4, 5, 8], vec![6]);
    assert_eq!(read_committed(&leader), expected);
    let leader = restart(leader);
    assert_eq!(read_committed(&leader).0, expected.0);

    // In a new epoch, the marker at offset 8 would be retained as the end of the previous one.
    leader.partition.lead(only_replica());
    for (id, key) in [(3, 4), (4, 5)] {
        leader.partition.apply_retention(i64::MAX).unwrap();
        write(&leader, ProducerEpoch { id, epoch: 0 }, 0, key);
        end(&leader, ProducerEpoch { id, epoch: 0 }, Commit);
        leader.partition.compact().unwrap();
    }
    let expected = (vec![0, 1, 4, 5, 9, 10, 11, 12], vec![]);
    assert_eq!(read_committed(&leader), expected, "the expired producer's marker is removed");
}

#[test]
fn t14_retention_and_producer_expiry_keep_open_transactions() {
    let settings =
        LogSettings { segment_bytes: 1, retention_bytes: Some(0), ..LogSettings::default() };
    let leader = sole_leader_with(settings);
    append(&leader, 1).unwrap();
    write(&leader, A, 0, 1);
    append(&leader, 1).unwrap();
    leader.partition.apply_retention(i64::MAX).unwrap();
    assert_eq!(leader.partition.describe().log_start, Offset(1));
    assert_eq!(
        leader.partition.describe_producers().unwrap()[0].transaction_start,
        Some(Offset(1))
    );
    end(&leader, A, Commit);
    leader.partition.apply_retention(i64::MAX).unwrap();
    assert_eq!(leader.partition.describe().log_start, Offset(4));
}

/// The test batches have timestamps from 1970.
#[test]
fn producer_of_old_records_expires_by_the_time_of_its_write() {
    let records = Bytes::from(from_producer(0, 0, 1, 7, 0, 0));
    let mut leader = sole_leader_with(LogSettings { retention_ms: None, ..LogSettings::default() });
    let a_minute_ago = clock::wall_ms() - 60_000;
    for epoch in 2..5 {
        leader.partition.apply_retention(a_minute_ago).unwrap();
        for _ in 0..2 {
            assert_eq!(
                leader.partition.append(&records, true, None).unwrap().base_offset,
                Offset(0)
            );
            leader.partition.apply_retention(a_minute_ago).unwrap();
        }
        leader = restart(leader);
        leader.partition.lead(assignment(epoch, &[1]));
    }
    leader.partition.apply_retention(i64::MAX).unwrap();
    assert_eq!(leader.partition.describe_producers(), Ok(Vec::new()));
}
