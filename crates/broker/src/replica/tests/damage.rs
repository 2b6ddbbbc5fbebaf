//! Damages each file of a log, before and after a clean stop. The next start must be unclean, be
//! refused, or have every record.

use std::path::Path;

use super::edits::consume;
use super::*;

const BATCHES: [i64; 3] = [0, 2, 4];

type Damage = fn(&Path) -> std::io::Result<()>;

const DAMAGES: [(&str, Damage); 3] = [
    ("removed", |path| fs::remove_file(path)),
    ("emptied", |path| fs::write(path, "")),
    ("zeroed", |path| fs::write(path, vec![0; fs::read(path)?.len()])),
];

/// Stops a leader cleanly after `while_running`, and returns its disk.
fn stopped(while_running: impl FnOnce(&Path)) -> TempDir {
    let disk = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let leader =
        open_with(1, disk, 0, false, LogSettings { segment_bytes: 1, ..Default::default() });
    leader.partition.lead(assignment(1, &[1]));
    for _ in BATCHES {
        append(&leader, 2).unwrap();
    }
    leader.partition.sync().unwrap();
    while_running(&leader.disk.path().join("t-0"));
    leader.partition.close_log().unwrap();
    let (directory, id) = (leader.partition.lock().store.directory.clone(), leader.partition.id);
    directory.write_checkpoint_of(OffsetCheckpoint::RecoveryPoint, "t", id, Offset(6)).unwrap();
    directory.close(Some(BrokerEpoch(7))).unwrap();
    leader.disk
}

#[test]
fn start_after_damage_is_clean_only_with_every_record() {
    let intact = stopped(|_| {});
    let files = fs::read_dir(intact.path().join("t-0")).unwrap().map(|it| it.unwrap().file_name());
    let mut clean = 0;
    for file in files {
        for ((name, damage), is_running) in DAMAGES.iter().flat_map(|it| [(it, true), (it, false)])
        {
            // A clean start does not read the segments before the last.
            if *name == "zeroed"
                && [0, 2].map(|base| format!("{base:020}.log")).iter().any(|it| **it == file)
            {
                continue;
            }
            // The index files of the last segment exist only after the stop.
            let disk = stopped(|log| drop(is_running.then(|| damage(&log.join(&file)))));
            if !is_running {
                damage(&disk.path().join("t-0").join(&file)).unwrap();
            }
            let directory = LogDirectory::open(disk.path(), NodeId(1), "c").unwrap();
            let id = PartitionId { topic: TopicId(Uuid::from_u128(1)), index: 0 };
            let starts = Store::open(&directory, "t", id, &LogSettings::default()).is_ok();
            if starts && directory.previous_epoch().is_some() {
                drop(directory);
                assert_eq!(
                    consume(&open(1, disk, 6, false)),
                    BATCHES,
                    "{file:?} {name}, {is_running}"
                );
                clean += 1;
            }
        }
    }
    assert!(
        clean > 20,
        "damaged indexes and checkpoints lose no record, but only {clean} starts were clean"
    );
}

fn segment(log: &Path, base: i64) -> std::path::PathBuf {
    log.join(format!("{base:020}.log"))
}

fn fetch_offset(replica: &Replica) -> Offset {
    follows(replica, 2, 2, &[2]);
    replica.partition.fetch_from(NodeId(2), LeaderEpoch(2)).unwrap().offset
}

#[test]
fn follower_without_an_earlier_segment_fetches_its_whole_log_again() {
    for (base, is_clean) in [(0, true), (2, true), (0, false), (2, false)] {
        let disk = stopped(|_| {});
        fs::remove_file(segment(&disk.path().join("t-0"), base)).unwrap();
        if !is_clean {
            fs::remove_file(disk.path().join(".kafka_cleanshutdown")).unwrap();
        }
        // The damage outlasts a restart, although recovery has removed its evidence.
        let Replica { partition, disk, .. } = open(1, disk, 6, false);
        drop(partition);
        let replica = open(1, disk, 6, false);
        assert_eq!(fetch_offset(&replica), Offset::UNDEFINED, "{base}, {is_clean}");
        replica
            .partition
            .truncate_fully_and_start_at(NodeId(2), LeaderEpoch(2), Offset(0))
            .unwrap();
        let Replica { partition, disk, .. } = replica;
        drop(partition);
        assert_eq!(fetch_offset(&open(1, disk, 0, false)), Offset(0), "{base}, {is_clean}");
    }
}

#[test]
fn intact_follower_continues_at_its_log_end_after_a_crash() {
    let disk = stopped(|_| {});
    fs::remove_file(disk.path().join(".kafka_cleanshutdown")).unwrap();
    assert_eq!(fetch_offset(&open(1, disk, 6, false)), Offset(6));
}

#[test]
fn damaged_replica_that_has_led_keeps_its_log() {
    let disk = stopped(|_| {});
    fs::remove_file(segment(&disk.path().join("t-0"), 0)).unwrap();
    let replica = open(1, disk, 6, false);
    replica.partition.lead(assignment(1, &[1]));
    assert_eq!(fetch_offset(&replica), Offset(6));
}
