//! Compaction and replication, and disk failures during compaction.

use std::fs;
use std::time::Duration;

use kafka_protocol::records::Compression;

use super::*;
use crate::log::records::tests::encoded;

fn compact_every_batch(replica: &Replica) {
    let settings = LogSettings {
        segment_bytes: 1,
        compacts: true,
        deletes: false,
        delete_retention_ms: 0,
        min_dirty_ratio: 0.0,
        ..LogSettings::default()
    };
    replica.partition.lock().store.set_settings(settings);
}

/// Writes `count` records with the same key.
fn overwrite(leader: &Replica, count: u8) {
    for value in 0..count {
        let records = encoded(0, &[(Some(vec![7]), Some(vec![value]))], Compression::None);
        leader.partition.append(&records, true, None).unwrap();
    }
}

/// Compaction removes the end of epoch 1, all of epoch 2 and the start of epoch 3.
#[test]
fn r21_copy_of_a_compacted_log_has_the_same_epochs() {
    let (leader, follower) = (new(1), new(2));
    compact_every_batch(&leader);
    for epoch in 1..=3 {
        leader.partition.lead(assignment(epoch, &[1]));
        overwrite(&leader, 3);
    }
    assert!(leader.partition.compact().unwrap() > 0);
    follows(&follower, 1, 3, &[1]);
    while fetch(&leader, &follower, 3) {}
    let starts = |replica: &Replica| -> Vec<_> {
        replica.partition.describe().epochs.iter().map(|it| (it.epoch.0, it.start.0)).collect()
    };
    assert_eq!(starts(&follower), [(1, 0), (2, 3), (3, 6)]);

    // After a crash, recovery finds the epochs in the batches.
    let Replica { partition, disk, .. } = follower;
    drop(partition);
    let recovered = open(2, disk, 0, false);
    assert_eq!(starts(&recovered), starts(&leader));
}

/// Regression test: the node kept running with neither the old nor the new segments loaded.
#[tokio::test]
async fn failed_segment_swap_stops_node() {
    let leader = new(1);
    leader.partition.lead(assignment(1, &[1]));
    compact_every_batch(&leader);
    overwrite(&leader, 4);
    let dir = fs::read_dir(leader.disk.path()).unwrap().flatten().map(|entry| entry.path());
    let dir = dir.into_iter().find(|path| path.is_dir()).unwrap();
    for (base, end) in (0..4).flat_map(|base| (base + 1..=4).map(move |end| (base, end))) {
        fs::create_dir(dir.join(format!("{base:020}-{end:020}.swap"))).unwrap();
    }
    assert!(leader.partition.compact().is_err());
    let reason = tokio::time::timeout(Duration::from_secs(20), leader.fatal.reason()).await;
    assert!(reason.unwrap().contains(".cleaned"));
}

#[test]
fn tombstone_stays_until_every_assigned_replica_has_compacted_it() {
    let (leader, followers) = (new(1), [new(2), new(3)]);
    leader.partition.lead(assignment(1, &[1]));
    let has_tombstone_after = |present: &[Replica]| {
        for _ in 0..4 {
            overwrite(&leader, 2);
            leader.partition.compact().unwrap();
            for follower in present {
                while fetch(&leader, follower, 1) {}
                follower.partition.compact().unwrap();
            }
        }
        let found = leader.partition.read(&read_as(follower_requester(2), 0, None)).unwrap();
        let first = crate::log::batches(&found.records).next().unwrap().unwrap().1;
        first.base_offset == Offset(0) && first.count == 1
    };
    compact_every_batch(&leader);
    for follower in &followers {
        compact_every_batch(follower);
        follows(follower, 1, 1, &[1]);
    }
    let tombstone = encoded(0, &[(Some(vec![1]), None)], Compression::None);
    leader.partition.append(&tombstone, true, None).unwrap();
    assert!(has_tombstone_after(&followers[..1]));
    assert!(!has_tombstone_after(&followers));
}
