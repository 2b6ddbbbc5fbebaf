//! A torn log excuses the records that it took, and no others.

use serde_json::json;

use crate::fixture::Fixture;
use crate::{Options, Verdict, judge};

const ALL: &[i32] = &[1, 2, 3];

/// Starts a run in which all replicas have committed `end` records.
fn committed(end: i64) -> Fixture {
    let mut run = Fixture::default();
    let promise = json!({"t": {"replicas": 3, "min_isr": 2, "unclean": false}});
    run.observe("promise", json!({ "topics": promise }));
    run.leader(1, 0, end, ALL).with("high_watermark", json!(end));
    for id in [2, 3] {
        run.follower(id, 0, end, ALL).with("high_watermark", json!(end));
    }
    run
}

fn tear_n2(run: &mut Fixture, from: i64) -> &mut Fixture {
    run.fault("power-off", "n2")
        .with("evidence", json!({"n2": {"lost_from": {"t-0": from}}}))
        .heal()
}

fn follow(run: &mut Fixture, id: i32, end: i64) -> &mut Fixture {
    run.follower(id, 0, end, &[1]).with("high_watermark", json!(0))
}

/// Elects n2 with a log that ends at `end`.
fn elect_n2(run: &mut Fixture, end: i64) -> &mut Fixture {
    let leader = run.leader(2, 1, end, &[2]).with("high_watermark", json!(end));
    leader.with("epochs", json!([[0, 0], [1, end]]))
}

fn verdict(run: &Fixture) -> Verdict {
    judge(&run.history(), &Options::default())
}

fn breaks(run: &Fixture, anomaly: &str) -> bool {
    verdict(run).broken().any(|it| it == anomaly)
}

#[test]
fn replica_must_keep_the_offsets_below_the_tear() {
    for (end, is_broken) in [(2, true), (3, false)] {
        let mut run = committed(5);
        follow(tear_n2(&mut run, 3), 2, end);
        assert_eq!(breaks(&run, "truncation-below-hw"), is_broken);
    }
}

#[test]
fn election_may_lose_only_the_offsets_of_the_tear() {
    for (end, is_broken) in [(2, true), (3, false)] {
        let mut run = committed(5);
        elect_n2(tear_n2(&mut run, 3), end);
        assert_eq!(breaks(&run, "hw-regression"), is_broken);
    }
}

#[test]
fn election_after_two_tears_may_lose_the_offsets_of_both() {
    let mut run = committed(5);
    elect_n2(tear_n2(tear_n2(&mut run, 3), 2), 2);
    assert!(!breaks(&run, "hw-regression"));
}

#[test]
fn election_loses_nothing_once_the_replica_has_fetched_its_records_again() {
    for (fetched, is_broken) in [(5, true), (4, false)] {
        let mut run = committed(5);
        tear_n2(&mut run, 3).leader(1, 0, 5, &[1]).with("high_watermark", json!(5));
        elect_n2(follow(&mut run, 2, fetched), 3);
        assert_eq!(breaks(&run, "hw-regression"), is_broken);
    }
}

#[test]
fn record_that_is_sent_after_the_tear_must_be_replicated() {
    for is_later in [true, false] {
        let mut run = committed(5);
        if is_later {
            tear_n2(&mut run, 3).send(5, 1);
        } else {
            tear_n2(run.send(5, 1), 3);
        }
        follow(follow(&mut run, 2, 3), 3, 5);
        assert_eq!(breaks(&run, "ack-under-replicated"), is_later);
    }
}

#[test]
fn new_leader_may_contradict_only_a_claim_from_before_the_tear() {
    for is_later in [true, false] {
        let mut run = committed(5);
        run.push(1, "invoke", "send", json!([["send", "t-0", 1]]));
        elect_n2(tear_n2(&mut run, 3), 3);
        if is_later {
            run.send(3, 2);
        } else {
            run.push(1, "ok", "send", json!([["send", "t-0", [3, 1]]]));
        }
        elect_n2(&mut run, 3).with("log_end", json!(4));
        // No later epoch can have committed the record.
        run.follower(1, 1, 4, &[2]).follower(3, 1, 4, &[2]);
        assert_eq!(breaks(&run, "hw-violation"), is_later);
        assert_eq!(verdict(&run).visibility.unwrap().evidence.excused, u64::from(!is_later));
    }
}

#[test]
fn power_loss_must_keep_what_the_disk_still_had() {
    for (end, is_broken) in [(2, true), (3, false)] {
        let mut run = committed(5);
        run.fault("power-off", "n2").with("evidence", json!({"n2": {"kept_below": {"t-0": 3}}}));
        follow(run.heal(), 2, end);
        assert_eq!(breaks(&run, "truncation-below-hw"), is_broken);
    }
}

#[test]
fn corrupted_replica_may_discard_its_log_but_not_lead_without_the_intact_records() {
    let corrupted = || {
        let mut run = committed(5);
        run.fault("spoil", "n2").with("key", json!("t-0"));
        run.with("evidence", json!({"n2": {"kept_below": {"t-0": 3}}}));
        run
    };
    assert!(!breaks(follow(&mut corrupted(), 2, 0), "truncation-below-hw"));
    assert!(breaks(follow(&mut corrupted(), 3, 0), "truncation-below-hw"));
    for (end, is_broken) in [(2, true), (3, false)] {
        assert_eq!(breaks(elect_n2(&mut corrupted(), end), "hw-regression"), is_broken);
    }
}

#[test]
fn other_replicas_must_keep_what_the_elected_one_had() {
    for (end, is_broken) in [(3, true), (4, false)] {
        let mut run = committed(5);
        elect_n2(tear_n2(&mut run, 1), 4).follower(3, 1, end, &[2]);
        assert_eq!(breaks(&run, "truncation-below-hw"), is_broken);
    }
}

#[test]
fn epoch_caches_must_agree_below_the_lost_records() {
    for (start, is_broken) in [(1, true), (3, false)] {
        let mut run = committed(5);
        elect_n2(tear_n2(&mut run, 3), 3).follower(3, 1, 4, &[2]).with("high_watermark", json!(4));
        run.with("epochs", json!([[0, 0], [1, start]]));
        assert_eq!(breaks(&run, "replica-divergence"), is_broken);
    }
}

#[test]
fn node_may_exit_only_until_it_has_run_on_its_repaired_disk() {
    for has_run in [true, false] {
        let mut run = committed(5);
        run.fault("power-off", "n2").heal().wait_ms(1_000);
        follow(&mut run, if has_run { 2 } else { 3 }, 5).wait_ms(20_000);
        run.observe("node-log", json!({"node": "n2", "event": "fatal-fault", "line": 1}));
        assert_eq!(breaks(&run, "fatal-fault"), has_run);
    }
}

#[test]
fn one_probe_without_the_elr_turns_no_rule_off() {
    for (epoch, is_broken) in [(0, true), (1, false)] {
        let mut run = committed(5);
        // In a new epoch, that broker may have been rolled back.
        run.follower(3, epoch, 5, &[1]).with("partition_epoch", json!(-1)).with("elr", json!(null));
        run.leader(1, epoch, 5, &[1]).leader(1, epoch, 7, &[1]).with("high_watermark", json!(7));
        run.follower(2, epoch, 5, &[1]).follower(3, epoch, 5, &[1]);
        assert_eq!(breaks(&run, "hw-violation"), is_broken);
    }
}
