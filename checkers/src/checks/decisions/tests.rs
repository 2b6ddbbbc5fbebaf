//! A minimal case and a near miss for each rule.
//!
//! A script lists events, separated by `;`, and the changes of one batch, separated by `,`. It starts
//! with brokers 1 to 4, the ELR, `min.insync.replicas=2`, and `t-0` on brokers 1 to 3, led by 1.

use std::collections::BTreeSet;

use history::decision::{ELR_FEATURE, MIN_ISR, PartitionState, UNCLEAN_ELECTION};
use serde_json::{Value, json};

use super::rule::Rule;
use crate::fixture::Fixture;
use crate::judge;
use crate::model::decisions::partition::Members;
use crate::model::decisions::state::ElectionKind;
use crate::model::decisions::{Decisions, Gap};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::check_report::CheckStatus;
use crate::verdict::names::DECISIONS_COMPLETE;

const START: &str = "elr-feature 1, min-isr 2, unfence 1, unfence 2, unfence 3, unfence 4, \
                     set replicas=123 isr=123 leader=1 epoch=0";

#[derive(Default)]
struct Script {
    run: Fixture,
    state: PartitionState,
    broker_epochs: [i64; 5],
    batches: u64,
}

fn ids(digits: &str) -> Vec<i32> {
    digits.bytes().map(|it| i32::from(it - b'0')).collect()
}

fn play(text: &str) -> Fixture {
    let state =
        PartitionState { key: "t-0".to_owned(), partition_epoch: -1, ..PartitionState::default() };
    let mut script = Script { state, ..Script::default() };
    let changes = script.changes(START);
    script
        .run
        .observe("decision", json!({"kind": "start", "controllers": [4], "changes": changes}));
    text.split(';').for_each(|step| script.step(step.trim()));
    let end = json!({"kind": "end", "batches": script.batches, "asked_ns": script.now_ns()});
    script.run.observe("decision", end);
    script.run
}

impl Script {
    fn now_ns(&self) -> u64 {
        let last: Value = self.run.text().lines().last().unwrap().parse().unwrap();
        last["time"].as_u64().unwrap()
    }

    fn step(&mut self, step: &str) {
        let (now_ns, Self { run, state, .. }) = (self.now_ns(), &mut *self);
        let epochs = json!(state.partition_epoch);
        match step.split(' ').collect::<Vec<_>>()[..] {
            ["leader", id, end] => run
                .leader(ids(id)[0], state.leader_epoch, end.parse().unwrap(), &state.isr)
                .with("high_watermark", end.parse().unwrap())
                .with("epochs", json!([]))
                .with("partition_epoch", json!(-1)),
            ["follower", id, end] => run
                .follower(ids(id)[0], state.leader_epoch, end.parse().unwrap(), &state.isr)
                .with("partition_epoch", json!(-1)),
            ["committed", id, end] => run
                .follower(ids(id)[0], state.leader_epoch, end.parse().unwrap(), &state.isr)
                .with("high_watermark", end.parse().unwrap())
                .with("partition_epoch", json!(-1)),
            ["high-watermark", offset] => run.with("high_watermark", offset.parse().unwrap()),
            ["uses", isr] => {
                run.leader(1, state.leader_epoch, 0, &ids(isr)).with("partition_epoch", epochs)
            }
            ["kill", node] => {
                run.fault("kill", node).with("evidence", json!({node: {"code": 137}}))
            }
            ["fault", name, node] => run.fault(name, node),
            ["intercept", action, api] => run.intercept(action, api),
            ["heal"] => run.heal(),
            ["disk", node, end] => {
                let end: i64 = end.parse().unwrap();
                let disk = json!({"node": node, "key": "t-0", "log_start": 0, "log_end": end, "epochs": [], "torn_bytes": 0, "damaged": []});
                run.observe("disk", disk)
            }
            // The previous batch may have been committed at any earlier time.
            ["unbounded"] => run.with("asked_ns", json!(0)),
            ["offset", offset] => run.with("offset", offset.parse().unwrap()),
            ["gap", reason] => run.observe("decision", json!({"kind": "gap", "reason": reason})),
            ["plan", ms] => run.observe("plan", json!({"probe_interval_ms": ids(ms)[0]})),
            ["application"] => run.declare("processor", "at-least-once"),
            ["misnumbered"] => run.with("number", json!(99)),
            _ => {
                let (number, changes) = (self.batches, self.changes(step));
                self.batches += 1;
                let batch = json!({
                    "kind": "batch", "number": number, "offset": number, "epoch": 1,
                    "asked_ns": now_ns, "changes": changes,
                });
                self.run.observe("decision", batch)
            }
        };
    }

    fn changes(&mut self, text: &str) -> Vec<Value> {
        text.split(',').map(|it| self.change(it.trim())).collect()
    }

    fn change(&mut self, text: &str) -> Value {
        let (verb, value) = text.split_once(' ').unwrap();
        let config = |resource, name| json!({"config": {"resource": resource, "name": name, "value": value}});
        match verb {
            "set" => self.set(value),
            "elr-feature" => json!({"feature": {"name": ELR_FEATURE, "level": ids(value)[0]}}),
            "min-isr" => config(json!("cluster"), MIN_ISR),
            "min-isr-of-1" => config(json!({"broker": 1}), MIN_ISR),
            "unclean" => config(json!({"topic": "t"}), UNCLEAN_ELECTION),
            "recreate" => {
                (self.state.topic_id, self.state.partition_epoch) = (value.to_owned(), -1);
                json!({"topic-deleted": {"topic": "t", "topic_id": ""}})
            }
            "unregister" => json!({"unregistered": {"id": ids(value)[0]}}),
            "fence" | "unfence" | "register" | "shutdown" => {
                let id: usize = value.parse().unwrap();
                self.broker_epochs[id] += i64::from(verb == "register");
                json!({"broker": {
                    "id": id, "epoch": self.broker_epochs[id],
                    "fenced": matches!(verb, "fence" | "register"),
                    "in_controlled_shutdown": verb == "shutdown",
                }})
            }
            _ => panic!("unknown change: {text}"),
        }
    }

    fn set(&mut self, fields: &str) -> Value {
        let state = &mut self.state;
        state.partition_epoch += 1;
        for (name, digits) in fields.split(' ').map(|it| it.split_once('=').unwrap()) {
            let ids = ids(digits);
            match name {
                "leader" => {
                    (state.leader, state.leader_epoch) =
                        (ids.first().copied(), state.leader_epoch + 1);
                }
                "epoch" => state.leader_epoch = ids[0],
                "replicas" => state.replicas = ids,
                "isr" => state.isr = ids,
                "elr" => state.elr = ids,
                "last" => state.last_known_elr = ids,
                "recovering" => state.recovering = true,
                "adding" => state.adding = ids,
                "removing" => state.removing = ids,
                _ => panic!("unknown field: {name}"),
            }
        }
        json!({"partition": state})
    }
}

/// Returns the broken rules, and `isr-invalid` if this checker reports it.
fn found(run: &Fixture) -> Vec<String> {
    let verdict = judge(&run.history(), &crate::Options::default());
    let report = &verdict.checkers["decisions"];
    assert_eq!(report.reasons, []);
    let rules = Rule::ALL.iter().map(|it| it.id()).filter(|id| verdict.checks.contains_key(*id));
    let others = report.anomalies.iter().filter(|it| *it == "isr-invalid").cloned();
    rules.map(str::to_owned).chain(others).collect()
}

/// Plays a script with the first alternative of its `{a|b}`, and with the second.
fn alternatives(script: &str) -> [Fixture; 2] {
    let script = script
        .replace("ALONE", "set isr=12; set isr=1 elr=2")
        .replace("OFFLINE", "set isr=12; set isr=1 elr=2; set leader= isr= elr=12 last=1")
        .replace("DAMAGED", "set isr=13; fault power-off n2; heal; register 2; unfence 2")
        .replace("MOVING", "set replicas=4231 adding=4 removing=1");
    let [start, a, b, end] = script.split(['{', '|', '}']).collect::<Vec<_>>()[..] else {
        panic!("{script}")
    };
    [a, b].map(|it| play(&format!("{start}{it}{end}")))
}

fn assert_only_first_shows(expected: &str, script: &str) {
    assert_eq!(alternatives(script).map(|it| found(&it)), [vec![expected], vec![]], "{script}");
}

fn cases(rule: Rule) -> &'static [&'static str] {
    match rule {
        Rule::IsrShape => {
            &["set isr={23|13}", "set isr={124|12}", "set isr={122|12}", "set isr=1 elr={123|23}"]
        }
        Rule::LastMember => &["elr-feature 0; set isr=1; set leader= isr={|1}"],
        Rule::Epochs => &["set leader=2 epoch={0|1}", "set replicas=12 isr=12 epoch={0|1}"],
        Rule::Election => &[
            "OFFLINE; set {leader=3 isr=3 elr=|leader=2 isr=2 elr=1}",
            "OFFLINE; unclean {false|true}, set leader=3 isr=3 elr=",
            "unclean true; {recreate b; set isr=123;|} OFFLINE; set leader=3 isr=3 elr=",
            "unclean true; set isr=12; set leader=3 isr=3, fence 1{|, fence 2}",
            "OFFLINE; set elr=2, register 1; unfence 1; set leader=1 isr=1 elr={|, register 2}",
            "min-isr 1; MOVING; set isr=14; set leader=4 isr=4; unclean {false|true}; \
             set leader= replicas=231 isr=2 adding= removing=",
        ],
        Rule::UncleanReset => &["unclean true; OFFLINE; set leader=3 isr=3 elr={2|}"],
        Rule::IsrEntry => &["OFFLINE; set leader=2 {isr=23 elr=|isr=2 elr=1}"],
        Rule::ActiveBroker => &[
            "set isr=12, fence 3; {|unfence 3,} set isr=123",
            "set isr=12; shutdown {3|4}; set isr=123",
            "set isr=12; unregister {3|4}; set isr=123",
            "OFFLINE; fence {2|1}; set leader=2 isr=2 elr=1",
            "recreate b; fence 3; set isr={123|12}",
        ],
        Rule::ElrEntry => &["set isr=12; set isr=1 elr={23|2}"],
        Rule::LastKnownLeader => &[
            "ALONE; set leader= isr= elr=12 last={2|1}",
            "OFFLINE; set replicas=23 elr=2 last={3|2}",
        ],
        Rule::ElrCleared => &[
            "ALONE; set isr=13 elr={2|}",
            "min-isr {2|3}; set isr=12 elr=3",
            "min-isr-of-1 {1|3}; set isr=12 elr=3",
            "ALONE; min-isr 1{|, set elr=}",
            "ALONE; set isr=13 leader=1 replicas={123|13}",
        ],
        Rule::ElrRetained => &[
            "set isr=1 elr={2|23}",
            "ALONE; set elr=, {fence|register} 2",
            "ALONE; {|min-isr 2,} set elr=",
            "unclean true; OFFLINE; set leader=2 isr=2 elr={| recovering=}",
            "ALONE; set elr=; offset 10; register 2; offset {10011|10010}",
        ],
        Rule::Reassignment => &[
            "MOVING; set replicas=423 adding= removing= {leader=2 isr=23|leader=4 isr=234}",
            "MOVING; set adding= removing= leader=1 replicas={1234|123}",
            "set leader=1 isr=12 replicas={124|12}",
        ],
        Rule::Fencing => &[
            "{|set isr=12,} fence 3",
            "shutdown 1{|, set leader=2 isr=23}",
            "elr-feature 0; set isr=1; {|set leader=,} fence 1",
            "elr-feature {1|0}; register 3",
            "shutdown 1; offset 10; set leader=2 isr=23; offset {10011|10010}",
        ],
        Rule::UncleanShutdown => &[
            "ALONE; kill n2; {|set elr=,} register 2",
            "ALONE; kill {n2|n3}; register 2",
            "ALONE; {|fault stop n2;} kill n2; register 2",
        ],
        Rule::Durable => &["gap {replaced|deleted}", "fault replace-disk {n3|n4}; gap replaced"],
    }
}

#[test]
fn each_rule_is_broken_by_its_cases_and_by_no_near_miss() {
    for rule in Rule::ALL {
        for script in cases(*rule) {
            assert_only_first_shows(rule.id(), script);
        }
    }
}

#[test]
fn member_must_hold_what_was_committed_before_it_left() {
    for script in [
        "leader 1 5; follower 2 {4|5}",
        "{leader 1 5; follower 2 4|follower 2 4; leader 1 5}",
        "ALONE; leader 1 5; follower {2|3} 4",
        "{leader 1 5; set isr=13|set isr=13; leader 1 5}; follower 2 4",
        "leader 1 5; set isr=13; {|unbounded;} follower 2 4",
        "set isr=13; leader 1 5; {set isr=123; follower 2 4|follower 2 4; set isr=123}",
        "leader 1 5; set leader=1 isr=13 replicas={123|13}; follower 2 0",
        "leader 1 5; disk n2 {4|5}",
        "leader 1 5; fault power-off {n3|n2}; follower 2 4",
        "leader 1 5; DAMAGED; {set isr=123; follower 2 4|follower 2 4; set isr=123}",
        "leader 1 5; DAMAGED; set isr=123; {|fault power-off n2;} follower 2 4",
    ] {
        // Without a recorded guarantee, a workload might have moved the replicas.
        let runs = alternatives(script).map(|mut run| found(promise(&mut run, 2)));
        assert_eq!(runs, [vec!["isr-invalid"], vec![]], "{script}");
    }
}

fn promise(run: &mut Fixture, min_isr: usize) -> &mut Fixture {
    run.observe(
        "promise",
        json!({"topics": {"t": {"replicas": 3, "min_isr": min_isr, "unclean": false}}}),
    )
}

#[test]
fn replica_must_use_the_committed_role_and_isr() {
    assert_only_first_shows("isr-invalid", "leader {2|1} 0");
    assert_only_first_shows("isr-invalid", "set isr=12; uses {13|21}");
}

#[test]
fn known_defect_is_recognized_without_a_loss_only_by_its_trigger() {
    for (cause, script) in [
        (
            "elr.raised-min-isr-unseen",
            "min-isr {1|2}; intercept hold quorum; min-isr 2; ALONE; leader 1 5",
        ),
        (
            "isr.delayed-expansion",
            "set isr=13; intercept detach AlterPartition; {|set isr=31;} leader 1 5; heal; set isr=123",
        ),
    ] {
        let is_recognized = alternatives(&format!("{script}; follower 2 4")).map(|mut run| {
            let history = promise(&mut run, 1).history();
            diagnosis::diagnose(
                &history,
                &diagnosis::judge(&history, &diagnosis::Options::default()),
            )
            .iter()
            .any(|it| it.cause == cause)
        });
        assert_eq!(is_recognized, [true, false], "{script}");
    }
}

#[test]
fn sampled_elr_is_stale_only_by_the_highest_min_isr() {
    for (min_isrs, isr, is_stale) in
        [([2, 2], &[1, 2][..], true), ([2, 1], &[1], false), ([2, 3], &[1, 2], false)]
    {
        let mut run = Fixture::default();
        promise(promise(&mut run, min_isrs[0]), min_isrs[1])
            .leader(1, 0, 0, isr)
            .with("elr", json!([3]));
        assert_eq!(found(&run) == [Rule::ElrCleared.id()], is_stale, "{min_isrs:?}");
    }
}

#[test]
fn damage_of_a_voter_excuses_only_a_gap() {
    let script = "set isr=12; fault replace-disk n4; set isr=1 elr={23|2}";
    assert_only_first_shows(Rule::ElrEntry.id(), script);
    let script = "fault replace-disk {n3|n4}; gap replaced";
    assert_only_first_shows(Rule::Durable.id(), script);
    let verdict = judge(&alternatives(script)[1].history(), &crate::Options::default());
    assert_eq!(verdict.checks[DECISIONS_COMPLETE].reason, Some(Gap::Damaged.reason()));
}

#[test]
fn member_in_a_failed_log_directory_cannot_prevent_an_unclean_election() {
    // A change that leaves the registration as it was is about its directories.
    let rest = "set isr=12; set leader=3 isr=3, fence 1";
    let script = format!(
        "unclean true; set isr=12; set isr=1 elr=2{{|, unfence 2}}; set isr=12 elr=; {rest}"
    );
    assert_only_first_shows(Rule::Election.id(), &script);
    let script = format!("unclean true; set isr=1 elr=2; unfence {{4|2}}; set isr=12 elr=; {rest}");
    let expected = [CheckStatus::Failed, CheckStatus::Inconclusive];
    assert_eq!(statuses(&script, Rule::Election.id()), expected);
}

#[test]
fn unclean_election_is_recognized_while_the_partition_is_still_recovering() {
    let script =
        "unclean true; OFFLINE; set isr=3 elr=2 {|recovering=}; set leader=2 isr=2 elr= last=";
    let kinds = alternatives(script).map(|it| {
        let history = it.history();
        Decisions::new(&history).of("t-0", "").unwrap().elections().last().unwrap().kind
    });
    assert_eq!(kinds, [ElectionKind::Elr, ElectionKind::Unclean]);
}

/// Returns the verdict's violations for each alternative.
fn broken(script: &str) -> [Vec<String>; 2] {
    alternatives(script).map(|it| {
        let verdict = judge(&it.history(), &crate::Options::default());
        verdict.broken().map(str::to_owned).collect()
    })
}

fn assert_only_first_breaks(anomaly: &str, script: &str) {
    let [first, second] = broken(script);
    assert!(first.iter().any(|it| it == anomaly) && second.is_empty(), "{first:?} {second:?}");
}

#[test]
fn unclean_election_loses_only_what_the_winner_had_not_committed() {
    let script = "unclean true; leader 1 3; committed 3 3; ALONE; leader 1 9; \
                  set leader=3 isr=3 elr=, fence 1; leader 3 {2|3}";
    assert_only_first_breaks("hw-regression", script);
}

#[test]
fn members_must_hold_what_is_committed_after_an_unclean_election() {
    let script = "unclean true; ALONE; leader 1 9; set leader=3 isr=3 elr=, fence 1; leader 3 2; \
                  set isr=32; leader 3 5; follower 2 {4|5}";
    assert_only_first_breaks("isr-invalid", script);
}

#[test]
fn only_the_unassigned_replica_may_lose_its_log() {
    let script = "leader 1 5; committed 2 5; committed 3 5; set replicas=12 isr=12 epoch=1; \
                  set replicas=123 adding=3; follower {2|3} 0";
    assert_only_first_breaks("truncation-below-hw", script);
}

#[test]
fn restart_excuses_no_lower_high_watermark_if_the_controller_is_recorded() {
    let script = "{|gap inaccessible;} leader 1 5; kill n1; heal; leader 1 5; high-watermark 3";
    assert_only_first_breaks("hw-regression", script);
}

fn statuses(script: &str, id: &str) -> [CheckStatus; 2] {
    alternatives(script)
        .map(|it| judge(&it.history(), &crate::Options::default()).checks[id].status)
}

#[test]
fn only_the_plan_excuses_a_gap() {
    for script in ["plan {1|0}; gap deleted", "plan 1; gap {unavailable|inaccessible}"] {
        let expected = [CheckStatus::Inconclusive, CheckStatus::Skipped];
        assert_eq!(statuses(script, DECISIONS_COMPLETE), expected, "{script}");
    }
}

#[test]
fn application_may_have_requested_an_unclean_election_only_without_a_leader() {
    for script in [
        "{|application;} OFFLINE; set leader=3 isr=3 elr=",
        "application; {set isr=12|OFFLINE}; set leader=3 isr=3 elr=",
    ] {
        let expected = [CheckStatus::Failed, CheckStatus::Inconclusive];
        assert_eq!(statuses(script, Rule::Election.id()), expected, "{script}");
    }
}

#[test]
fn cancellation_is_recognized_if_a_replica_is_both_added_and_removed() {
    let script = "set replicas=1234 adding=4 removing=4; set leader=4 isr=4; \
                  set leader=1 isr=1 elr=4 replicas=123 adding= removing=";
    let history = play(script).history();
    let decisions = Decisions::new(&history);
    let last = decisions.of("t-0", "").unwrap().elections().last().unwrap();
    assert_eq!(last.kind, ElectionKind::Cancellation);
}

#[test]
fn decisions_that_cannot_be_ordered_leave_the_verdict_unknown() {
    let [whole, partial] = alternatives("set isr=12; {|misnumbered;} set isr=1 elr=23");
    assert_eq!(found(&whole), [Rule::ElrEntry.id()]);
    let verdict = judge(&partial.history(), &crate::Options::default());
    assert!(verdict.anomalies.is_empty(), "{:?}", verdict.anomalies);
    let check = &verdict.checks[DECISIONS_COMPLETE];
    assert_eq!(check.status, CheckStatus::Inconclusive);
    assert_eq!(check.reason, Some(Gap::Misplaced(1).reason()));
}

#[test]
fn record_has_the_elections_and_the_certain_members() {
    let history = play(
        "set leader=2 isr=23; set isr=2 elr=3; set leader=3 isr=3 elr=2; set leader=1 isr=1 elr=",
    )
    .history();
    let decisions = Decisions::new(&history);
    let record = decisions.of("t-0", "").unwrap();
    let elections: Vec<_> = record.elections().map(|it| (it.leader, it.kind)).collect();
    assert_eq!(
        elections,
        [(2, ElectionKind::Isr), (3, ElectionKind::Elr), (1, ElectionKind::Unclean)]
    );
    let [first, second] = [1, 2].map(|it| record.states[it].at);
    let members = |isr, all| Members { isr: ids(isr), isr_or_elr: ids(all) };
    assert_eq!(record.certain_members(first.latest_ns, second.earliest_ns), members("23", "23"));
    assert_eq!(record.certain_members(first.latest_ns, second.earliest_ns + 1), members("2", "23"));
    assert_eq!(record.certain_members(0, first.latest_ns), members("", ""));
    assert_eq!(record.certain_members(record.known_until_ns, u64::MAX), members("", ""));
}

#[test]
fn manual_gives_each_replication_rule_an_existing_check_or_a_reason() {
    let read = |path| {
        std::fs::read_to_string(format!("{}/../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    };
    let (page, rules) = (read("docs/reference/verdict.md"), read("crates/replication/README.md"));
    let defined = rules.lines().filter_map(|it| Some(it.strip_prefix("**R")?.split_once(".**")?.0));
    let rows: Vec<Vec<&str>> = page
        .lines()
        .filter_map(|it| Some(it.strip_prefix("| R")?.split(" | ").collect()))
        .collect();
    assert_eq!(rows.iter().map(|row| row[0]).collect::<Vec<_>>(), defined.collect::<Vec<_>>());
    let mut unlisted: BTreeSet<_> = Rule::ALL.iter().map(|it| it.id()).collect();
    for row in rows {
        let [_, _, checks, how] = row[..] else { panic!("{row:?}") };
        assert!(how.ends_with(". |"), "{row:?} needs an explanation");
        for name in checks.split(", ").filter(|it| *it != "none").map(|it| it.trim_matches('`')) {
            unlisted.remove(name);
            assert!(
                AnomalyKind::named(name).is_some() || Rule::ALL.iter().any(|it| it.id() == name),
                "{name}"
            );
        }
    }
    assert!(unlisted.is_empty(), "{unlisted:?}");
}
