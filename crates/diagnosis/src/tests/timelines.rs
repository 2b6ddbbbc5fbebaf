//! Ranges that are split by their evidence, and sources that disagree.

use serde_json::json;

use super::start;
use crate::evidence::losses::split;
use crate::{Cause, Diagnosis};

#[test]
fn split_finds_each_change_of_the_key() {
    let items: Vec<i32> = (0..100).collect();
    let lengths = |bounds: &[i32]| -> Vec<usize> {
        let parts = split(&items, |it| bounds.iter().filter(|bound| *bound <= it).count());
        parts.iter().map(|it| it.len()).collect()
    };
    assert_eq!(lengths(&[]), [100]);
    assert_eq!(lengths(&[1, 40, 99]), [1, 39, 59, 1]);
}

#[test]
fn power_loss_does_not_explain_a_neighbor_that_the_restarted_replica_still_had() {
    for (read, expected) in [
        (
            &[(0, 10), (2, 22)][..],
            vec![((2, 2), "disk.unsynced-data-lost"), ((1, 1), "lost-write.unexplained")],
        ),
        (&[(0, 10), (1, 11), (2, 22)], vec![((2, 2), "disk.unsynced-data-lost")]),
    ] {
        let mut fixture = start("all", false);
        fixture.commit(&[1]).fault("power-off", "n1").heal();
        fixture.leader(1, 1, 2, &[1]).with("epochs", json!([[0, 0], [1, 2]]));
        let mut found = fixture.send(2, 22).read_at(read).diagnoses();
        found.retain(|it| it.lost_writes > 0);
        let found: Vec<_> = found.iter().map(|it| (it.offsets.unwrap(), &*it.cause)).collect();
        assert_eq!(found, expected);
    }
}

#[test]
fn probe_that_its_leaders_disk_contradicts_is_not_believed() {
    for (probed, has_conflict) in [(1, false), (2, true)] {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).leader(2, 1, 4, &[2]).with("partition_epoch", json!(-1));
        fixture.with("epochs", json!([[0, 0], [1, probed]])).overwrite();
        let disk = json!({
            "node": "n2", "key": "t-0", "log_start": 0, "log_end": 4, "epochs": [[0, 0], [1, 1]],
            "torn_bytes": 0, "damaged": [],
        });
        let found = fixture.observe("disk", disk).diagnoses().remove(0);
        assert_eq!(found.offsets, Some((1, 2)));
        assert!(found.summary.contains("n2 became leader in epoch 1 at offset 1"), "{found:?}");
        assert_eq!(found.summary.contains("The sources disagree"), has_conflict, "{found:?}");
    }
}

#[test]
fn election_is_not_blamed_if_the_leader_reports_wrong_offsets() {
    for (offset, is_blamed) in [(1, true), (7, false)] {
        let mut fixture = start("all", false);
        fixture.send(offset, 11).send(2, 12).leader(1, 0, 3, &[1, 2]);
        fixture.with("high_watermark", json!(3)).follower(2, 0, 1, &[1, 2]);
        fixture.leader(2, 1, 1, &[2]).overwrite();
        let is_rule =
            |it: &Diagnosis| it.lost_writes > 0 && it.known_cause().is_some_and(Cause::is_rule);
        assert_eq!(fixture.diagnoses().iter().any(is_rule), is_blamed, "{offset}");
    }
}

#[test]
fn every_lineage_ends_and_only_a_rule_has_a_rule_as_its_child() {
    for cause in Cause::ALL {
        assert!(cause.lineage().take(Cause::ALL.len()).count() < 8, "{cause}");
        assert!(!cause.is_rule() || cause.lineage().all(Cause::is_rule), "{cause}");
    }
}
