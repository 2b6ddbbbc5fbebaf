//! Disk failures during compaction.

use std::fs;
use std::time::Duration;

use kafka_protocol::records::Compression;

use super::*;
use crate::log::records::tests::encoded;

/// Regression test: the node kept running with neither the old nor the new segments loaded.
#[tokio::test]
async fn failed_segment_swap_stops_node() {
    let leader = new(1);
    leader.partition.lead(assignment(1, &[1]));
    let settings = LogSettings {
        segment_bytes: 1,
        compacts: true,
        deletes: false,
        min_dirty_ratio: 0.0,
        ..LogSettings::default()
    };
    leader.partition.lock().store.set_settings(settings);
    for value in 0..4 {
        let records = encoded(0, &[(Some(vec![7]), Some(vec![value]))], Compression::None);
        leader.partition.append(&records, true, None).unwrap();
    }
    let dir = fs::read_dir(leader.disk.path()).unwrap().flatten().map(|entry| entry.path());
    let dir = dir.into_iter().find(|path| path.is_dir()).unwrap();
    for (base, end) in (0..4).flat_map(|base| (base + 1..=4).map(move |end| (base, end))) {
        fs::create_dir(dir.join(format!("{base:020}-{end:020}.swap"))).unwrap();
    }
    assert!(leader.partition.compact().is_err());
    let reason = tokio::time::timeout(Duration::from_secs(20), leader.fatal.reason()).await;
    assert!(reason.unwrap().contains(".cleaned"));
}
