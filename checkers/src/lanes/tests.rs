mod causes;
mod consumers;
mod excuses;
mod guarantee;
mod permissions;
mod presets;
mod reassignments;
mod responses;
mod scopes;
mod signatures;
mod timeline;
mod visibility;

use std::collections::BTreeSet;

use history::History;
use proptest::prelude::*;
use serde_json::{Value as Json, json};

use super::judge::judgment::LaneResult;
use super::rules::register::{Certainty, Register};
use super::rules::rule::Rule;
use super::with_judgments;
use crate::Validity;
use crate::model::decisions::Decisions;
use crate::model::permissions::Permissions;
use crate::model::replicas::replicated_logs;

mod share;

const NOW_MS: i64 = 1_000_000;
const DONE: &str = "done";
const LOST: &str = "no-response";
/// As `sent_ns`, stands for the time of its own event.
const JUST_NOW: &str = "just now";

/// Returns `event` with the value at a JSON pointer, relative to its content, replaced.
fn with(mut event: Json, pointer: &str, value: impl Into<Json>) -> Json {
    let content = event.as_object_mut().unwrap().values_mut().next().unwrap();
    *content.pointer_mut(pointer).unwrap() = value.into();
    event
}

/// `outcome` is [`LOST`], an error name, or a reply.
fn write(request: impl Into<Json>, outcome: impl Into<Json>) -> Json {
    let outcome = match outcome.into() {
        it if it == LOST => it,
        it if it.is_string() && it != DONE => json!({"error": it}),
        it => json!({"ok": it}),
    };
    let request: Json = request.into();
    json!({"write": {"request": request, "outcome": outcome, "broker": 1, "sent_ns": 0, "late": false}})
}

fn create() -> Json {
    write(json!({"admin": {"create": {"replicas": [[1]], "configs": {}}}}), DONE)
}

fn recreate() -> Json {
    json!([write(json!({"admin": {"delete": {"id": "a"}}}), DONE), create(), {"created": {"id": "b"}}])
}

fn configure(name: &str, value: &str, outcome: &str) -> Json {
    write(json!({"admin": {"configure": {"name": name, "value": value}}}), outcome)
}

fn view() -> Json {
    let topic = json!({"id": "a", "configs": {}, "replicas": [[1]]});
    json!({"view": {"broker": 1, "survey": 1, "topic": topic, "credentials": []}})
}

fn at(offset: i64) -> Json {
    json!({"offset": offset})
}

fn produce(id: u32, outcome: impl Into<Json>) -> Json {
    let records = json!([{"id": id, "key": 1, "bytes": 1, "time_ms": NOW_MS, "digest": 0}]);
    let batch = json!({"partition": 0, "acks": -1, "codec": "none", "sequence": null, "txn": null, "records": records});
    write(json!({"produce": batch}), outcome)
}

fn producer(epoch: i16) -> Json {
    json!({"id": 7, "epoch": epoch})
}

fn idempotent(outcome: impl Into<Json>) -> Json {
    with(produce(1, outcome), "/request/produce/sequence", json!([producer(0), 0]))
}

fn delete_records(outcome: impl Into<Json>) -> Json {
    write(json!({"delete-records": {"partition": 0, "before": 1}}), outcome)
}

/// A read of a log with these record IDs, in which 0 is a gap.
fn read(ids: &[u32]) -> Json {
    let records = ids.iter().enumerate().filter(|(_, id)| **id > 0);
    let records: Vec<Json> = records
        .map(|(offset, id)| json!({"offset": offset, "id": id, "time_ms": NOW_MS, "epoch": 0, "digest": 0}))
        .collect();
    let end = ids.len();
    json!({"log": {
        "partition": 0, "broker": 1, "bounds": [0, end], "lookups": [], "producers": null,
        "committed": true, "from": 0, "next": end, "records": records, "log_start": 0,
        "last_stable": end, "high_watermark": end,
    }})
}

fn txn() -> Json {
    json!({"number": 1, "producer": producer(0), "v2": false})
}

fn in_txn(id: u32) -> Json {
    with(produce(id, at(i64::from(id) - 1)), "/request/produce/txn", txn())
}

fn end(commit: bool, outcome: &str) -> Json {
    write(json!({"txn": {"end": {"txn": txn(), "commit": commit}}}), outcome)
}

fn init(epoch: i16) -> Json {
    write(json!({"txn": {"init": {"timeout_ms": 1}}}), json!({"producer": producer(epoch)}))
}

fn committed(offset: i64) -> Json {
    json!({"offset": offset, "leader_epoch": -1, "metadata_bytes": 0})
}

fn commit(offset: i64, outcome: &str) -> Json {
    let commit = json!({"partition": 0, "value": committed(offset), "member": null, "txn": null});
    write(json!({"group": {"commit": commit}}), outcome)
}

fn offset(found: Option<i64>) -> Json {
    json!({"offset": {"partition": 0, "committed": found.map(committed)}})
}

fn offset_in_epoch(found: i64, leader_epoch: i32) -> Json {
    let mut event = offset(Some(found));
    event["offset"]["committed"]["leader_epoch"] = json!(leader_epoch);
    event
}

/// Advances the history's clock, but not the wall clock.
fn sleep(seconds: u64) -> Json {
    json!({"sleep": seconds})
}

fn judge_lanes(history: &History) -> Vec<LaneResult> {
    let mut results = Vec::new();
    let decisions = &Decisions::new(history);
    let logs = replicated_logs(history, decisions);
    with_judgments(
        history,
        &logs,
        &Permissions::new(history, decisions, &logs),
        |_, _| None,
        |lane| {
            results.push(lane.result());
        },
    );
    results
}

/// Returns the signatures that a verdict gives the failures of the first lane, which name causes.
fn signatures(history: &History) -> Vec<String> {
    let mut verdict = diagnosis::judge(history, &diagnosis::Options::default());
    verdict.lanes.remove(0).failures.into_iter().map(|it| it.check).collect()
}

fn rules(events: &Json) -> Vec<Rule> {
    judge_lanes(&history(events))[0].failures.iter().map(|it| it.signature.rule).collect()
}

fn flatten(events: &Json) -> Vec<&Json> {
    events.as_array().map_or(vec![events], |events| events.iter().flat_map(flatten).collect())
}

/// Returns a history in which a lane creates a topic, followed by `events`, which may be nested.
fn history(events: &Json) -> History {
    let defaults = json!({"cleanup.policy": "delete", "delete.retention.ms": "86400000"});
    history_with_defaults(&defaults, events)
}

fn history_with_defaults(defaults: &Json, events: &Json) -> History {
    let started = json!({"started": {"topic": "t", "brokers": [1]}});
    let all = json!([started, {"defaults": defaults}, create(), {"created": {"id": "a"}}, events]);
    let mut slept_ns = 0;
    let lines = flatten(&all).into_iter().enumerate().map(|(index, event)| {
        slept_ns += event["sleep"].as_u64().unwrap_or(0) * 1_000_000_000;
        let (time, mut event) = (slept_ns + index as u64, event.clone());
        if event.get("sleep").is_some() {
            event = json!({"members": {}});
        } else if let Some(requested_ns) = event.pointer_mut("/log/requested_ns") {
            *requested_ns = time.into();
        } else if let Some(asked_ns) = event.pointer_mut("/probe/asked_ns") {
            *asked_ns = time.into();
        } else if event["write"]["sent_ns"] == JUST_NOW {
            event["write"]["sent_ns"] = time.into();
        } else if let Some([kind, f, value]) = event["client"].as_array().map(Vec::as_slice) {
            return json!({"index": index, "time": time, "process": 0, "type": kind, "f": f, "value": value});
        }
        let lane = ("observer", "lane", json!({"lane": "x", "wall_ms": NOW_MS, "event": event}));
        let fault = ["power-off", "power-on", "reassign", "kill", "start", "partition", "inject", "undo"].into_iter().find_map(|f| Some(("nemesis", f, event.get(f)?.clone())));
        let logged = ["node-log", "recovery", "promise", "discovery", "probe", "decision"].into_iter().find_map(|f| Some(("observer", f, event.get(f)?.clone())));
        let (process, f, value) = fault.or(logged).unwrap_or(lane);
        json!({"index": index, "time": time, "process": process, "type": "info", "f": f, "value": value})
    });
    let text: String = lines.map(|line| line.to_string() + "\n").collect();
    History::read(text.as_bytes()).unwrap()
}

/// A rule, events that break it, and a near miss.
type Case = (Rule, Json, Json);

fn case<T>(rule: Rule, (wrong, right): (T, T), events: impl Fn(T) -> Json) -> Case {
    (rule, events(wrong), events(right))
}

fn metadata_cases() -> Vec<Case> {
    let user =
        |it: &str| write(json!({"admin": {"set-user": {"mechanism": 1, "iterations": 5}}}), it);
    let reassign =
        |to: Json| write(json!({"admin": {"reassign": {"partition": 0, "replicas": to}}}), DONE);
    let configured = || with(view(), "/topic/configs", json!({"c": "1"}));
    let placed = |on: Json| with(view(), "/topic/replicas/0", on);
    vec![
        case(Rule::WrongTopic, ("a", "b"), |id| json!([recreate(), with(view(), "/topic/id", id)])),
        case(Rule::WrongConfig, (DONE, LOST), |it| json!([configure("c", "1", it), view()])),
        case(Rule::WrongConfig, (2, 1), |survey| {
            json!([configure("c", "1", LOST), configured(), with(view(), "/survey", survey)])
        }),
        case(Rule::InheritedConfig, (DONE, LOST), |it| {
            json!([configure("c", "1", it), recreate(), with(configured(), "/topic/id", "b")])
        }),
        case(Rule::LostCredential, (DONE, LOST), |it| json!([user(it), view()])),
        case(Rule::WrongCredential, ("UNACCEPTABLE_CREDENTIAL", LOST), |it| {
            json!([user(it), with(view(), "/credentials", json!([[1, 5]]))])
        }),
        case(Rule::WrongReplicas, (json!("closing"), json!([])), |it| {
            json!([reassign(json!([2])), it, placed(json!([1, 2]))])
        }),
        case(Rule::WrongReplicas, ([1, 2], [2, 1]), |it| {
            json!([reassign(json!([2, 1])), "closing", placed(json!(it))])
        }),
        case(Rule::WrongReplicas, (2, 1), |it| {
            json!([reassign(json!([2])), reassign(Json::Null), placed(json!([it]))])
        }),
    ]
}

fn power_off(node: &str) -> Json {
    json!([
        {"power-off": {"id": 1, "phase": "asked", "nodes": [node]}},
        {"power-off": {"id": 1, "phase": "done", "nodes": [node], "outcome": "installed"}},
    ])
}

fn lose_tail(partition: &str) -> Json {
    let mut events = power_off("n1");
    events[1]["power-off"]["evidence"] = json!({"n1": {"lost_from": {partition: 0}}});
    events
}

fn power_cycle(node: &str) -> Json {
    let heals = ["crash", "unsynced-data-loss"];
    json!([
        {"power-off": {"id": 2, "phase": "asked", "nodes": [node]}},
        {"power-off": {"id": 2, "phase": "done", "nodes": [node], "outcome": "installed"}},
        {"power-on": {"id": 2, "phase": "asked", "heals": heals}},
        {"power-on": {"id": 2, "phase": "done", "heals": heals, "outcome": "healed"}},
    ])
}

fn log_cases() -> Vec<Case> {
    let first = || produce(1, at(0));
    let edited = |pointer: &str, value: i64| json!([first(), with(read(&[1]), pointer, value)]);
    let compact = || configure("cleanup.policy", "compact", DONE);
    vec![
        case(Rule::LostRecord, (at(0), json!(LOST)), |it| json!([produce(1, it), read(&[0])])),
        case(Rule::FencedBatch, (1, 0), |epoch| {
            let sequence = json!([producer(epoch), 0]);
            json!([
                with(produce(2, at(0)), "/request/produce/sequence", sequence),
                idempotent(at(1))
            ])
        }),
        case(Rule::LostRecord, (0, 1), |it| json!([first(), produce(2, at(it))])),
        case(Rule::LostRecord, ("n2", "n1"), |it| json!([first(), power_off(it), read(&[0])])),
        case(Rule::LostRecord, ("other-0", "t-0"), |it| {
            json!([first(), lose_tail(it), read(&[0])])
        }),
        case(Rule::LostRecord, ([1, 0], [0, 2]), |ids| {
            json!([compact(), first(), produce(2, at(1)), read(&ids)])
        }),
        case(Rule::LostRecord, (false, true), |it| {
            json!([compact(), first(), in_txn(2), end(it, LOST), read(&[0, 0])])
        }),
        // Retention removes only a prefix.
        case(Rule::LostRecord, (0, 1), |start| {
            let read = with(read(&[0, 2]), "/log_start", start);
            json!([configure("retention.bytes", "1", DONE), first(), produce(2, at(1)), read])
        }),
        // A size limit excuses nothing until the lane may have written that much.
        case(Rule::DeletedEarly, (30, 40), |count| {
            let large = |id| with(produce(id, LOST), "/request/produce/records/0/bytes", 60_000);
            let (large, read): (Vec<_>, _) = ((2..count).map(large).collect(), read(&[0]));
            let limit = configure("retention.bytes", "2000000", DONE);
            json!([limit, first(), large, with(read, "/log_start", 1)])
        }),
        case(Rule::DeletedEarly, (1, 0), |it| edited("/bounds/0", it)),
        case(Rule::DeletedEarly, ("NOT_LEADER_OR_FOLLOWER", LOST), |it| {
            let all = with(delete_records(it), "/request/delete-records/before", -1);
            json!([all, first(), with(read(&[0]), "/log_start", 1)])
        }),
        case(Rule::DeletedEarly, ("OFFSET_OUT_OF_RANGE", "REQUEST_TIMED_OUT"), |it| {
            let all = with(delete_records(it), "/request/delete-records/before", -1);
            json!([first(), all, with(read(&[0]), "/log_start", 1)])
        }),
        case(Rule::DeletedEarly, ("5000", "0"), |it| {
            json!([configure("retention.ms", it, DONE), first(), with(read(&[0]), "/log_start", 1)])
        }),
        case(Rule::VanishedRecord, ([1, 0], [0, 1]), |[a, b]| {
            json!([produce(1, LOST), read(&[a]), read(&[0, b])])
        }),
        case(Rule::DivergentFollower, (&[0][..], &[][..]), |ids| {
            json!([first(), with(read(ids), "/bounds", ())])
        }),
        case(Rule::EndRegressed, (-1, 1), |acks| {
            json!([with(first(), "/request/produce/acks", acks), read(&[])])
        }),
        case(Rule::AboveHighWatermark, (0, 1), |it| edited("/high_watermark", it)),
        // A record may be committed during a Fetch, so only the next read bounds it.
        case(Rule::AboveHighWatermark, (&[][..], &[1][..]), |ids| {
            let ahead = with(with(read(&[1]), "/high_watermark", 0), "/bounds/1", 0);
            json!([produce(1, LOST), with(ahead, "/last_stable", 0), read(ids)])
        }),
        case(Rule::AboveHighWatermark, (json!([0, 1]), Json::Null), |bounds| {
            json!([first(), with(with(read(&[1]), "/high_watermark", 0), "/bounds", bounds)])
        }),
        case(Rule::AboveHighWatermark, (1, 0), |offset| {
            let lookup = json!([{"time": {"time_ms": 0, "found": [offset, NOW_MS]}}]);
            with(read(&[0]), "/lookups", lookup)
        }),
        case(Rule::EndRegressed, (0, 1), |it| with(read(&[0]), "/high_watermark", it)),
        case(Rule::AlteredRecord, (1, 0), |it| edited("/records/0/digest", it)),
        case(Rule::AlteredRecord, (NOW_MS * 1_000, NOW_MS + 60_000), |time_ms| {
            let mut log = with(read(&[1]), "/records/0/time_ms", time_ms);
            log["log"]["records"][0]["append_time"] = true.into();
            json!([first(), log])
        }),
        case(Rule::UnorderedRead, (0, 1), |it| {
            json!([first(), produce(2, LOST), with(read(&[1, 2]), "/records/1/offset", it)])
        }),
        case(Rule::ForeignRecord, (at(0), json!(LOST)), |it| {
            json!([produce(1, it), recreate(), read(&[1])])
        }),
        case(Rule::RejectedRecord, ("INVALID_RECORD", "REQUEST_TIMED_OUT"), |it| {
            json!([produce(1, it), read(&[1])])
        }),
        case(Rule::DuplicateRecord, (idempotent(LOST), produce(1, LOST)), |it| {
            json!([it, it, read(&[1, 1])])
        }),
        case(Rule::UndeletedRecords, (at(1), json!(LOST)), |it| {
            json!([first(), delete_records(it), read(&[1])])
        }),
        case(Rule::RejectedSequence, (false, true), |late| {
            with(idempotent("OUT_OF_ORDER_SEQUENCE_NUMBER"), "/late", late)
        }),
        case(Rule::ForgottenProducer, (json!([]), delete_records(LOST)), |it| {
            json!([idempotent(at(0)), it, with(read(&[1]), "/producers", json!([]))])
        }),
    ]
}

fn lookup_cases() -> Vec<Case> {
    let look_up = |start: i64, lookup: Json| {
        let read = with(with(read(&[0, 1]), "/lookups", json!([lookup])), "/log_start", start);
        json!([produce(1, at(1)), read])
    };
    let times = (NOW_MS, NOW_MS + 1);
    vec![
        case(Rule::EmptyLookup, times, |it| look_up(0, json!({"time": {"time_ms": it}}))),
        case(Rule::LookupAtDeleted, times, |it| look_up(1, json!({"time": {"time_ms": it}}))),
        case(Rule::WrongLookup, (2, 0), |it| {
            look_up(0, json!({"time": {"time_ms": 0, "found": [it, NOW_MS]}}))
        }),
        case(Rule::WrongMaxTimestamp, (5, NOW_MS), |it| {
            look_up(0, json!({"max-time": {"found": [0, it]}}))
        }),
        case(Rule::WrongEpochEnd, (1, 2), |it| {
            look_up(0, json!({"epoch-end": {"epoch": 0, "end": it}}))
        }),
    ]
}

fn storage_cases() -> Vec<Case> {
    let moved = |dir: u8, code: Option<i16>| json!({"storage": {"move": {"partition": 0, "broker": 1, "dir": dir, "error_code": code}}});
    let placed =
        |dir: u8| json!({"storage": {"placed": {"partition": 0, "broker": 1, "dirs": [dir]}}});
    let tiered = |it: &str| configure("remote.storage.enable", it, DONE);
    let removed = || json!([produce(1, at(0)), with(read(&[0]), "/log_start", 1)]);
    let evacuated = |key: &str| json!({"reassign": {"key": key, "to": ["n2"]}});
    vec![
        case(Rule::WrongLogDir, (0, 1), |it| json!([moved(1, Some(0)), placed(it)])),
        case(Rule::WrongLogDir, (Some(0), None), |it| {
            json!([moved(0, it), moved(1, Some(0)), placed(0)])
        }),
        case(Rule::WrongLogDir, ("t-1", "t-0"), |it| {
            json!([moved(1, Some(0)), evacuated(it), placed(0)])
        }),
        case(Rule::WrongReplicas, ("t-0-0", "t-0"), |it| {
            json!([evacuated(it), with(view(), "/topic/replicas/0", [2])])
        }),
        case(Rule::UnstableUpload, (1, 0), |it| {
            let tiers = json!({"tiers": {"local_start": 1, "last_tiered": it}});
            json!([produce(1, at(0)), read(&[1]), {"storage": tiers}])
        }),
        case(Rule::DeletedEarly, ("local.retention.ms", "retention.ms"), |it| {
            json!([tiered("true"), configure(it, "0", DONE), removed()])
        }),
        case(
            Rule::DeletedEarly,
            ("remote.log.copy.disable", "remote.log.delete.on.disable"),
            |it| json!([tiered("true"), configure(it, "true", DONE), tiered("false"), removed()]),
        ),
    ]
}

fn coordinator_cases() -> Vec<Case> {
    let proposal = || with(commit(5, DONE), "/request/group/commit/txn", txn());
    let member = |generation: i32| json!({"id": "m", "generation": generation, "is_static": false});
    let joined = json!({"member": member(2), "assignment": "a"});
    let join = write(json!({"group": {"join": joined}}), json!({"joined": joined}));
    vec![
        case(Rule::UncommittedRecord, (false, true), |it| {
            json!([in_txn(1), end(it, LOST), read(&[1])])
        }),
        case(Rule::UncommittedRecord, ("PRODUCER_FENCED", "CONCURRENT_TRANSACTIONS"), |it| {
            json!([in_txn(1), end(true, it), read(&[1])])
        }),
        case(Rule::UncommittedRecord, (json!([]), end(true, LOST)), |it| {
            json!([in_txn(1), it, end(true, "PRODUCER_FENCED"), read(&[1])])
        }),
        case(Rule::HiddenRecord, (1, 0), |it| {
            json!([in_txn(1), in_txn(2), end(true, LOST), read(&[it, 0])])
        }),
        case(Rule::PassedTransaction, (true, false), |it| {
            json!([in_txn(1), read(&[0]), end(it, DONE)])
        }),
        case(Rule::PassedTransaction, (read(&[0]), end(true, LOST)), |it| {
            json!([in_txn(1), it, with(read(&[1]), "/committed", false), end(true, DONE)])
        }),
        case(Rule::FencedTransaction, (DONE, "PRODUCER_FENCED"), |it| {
            json!([in_txn(1), init(1), end(true, it)])
        }),
        case(Rule::EpochRegressed, (1, 2), |it| json!([init(1), init(it)])),
        case(
            Rule::EpochRegressed,
            (0, 1),
            |it| json!([init(1), {"transactional": {"producer": producer(it)}}]),
        ),
        case(Rule::LostOffset, (DONE, LOST), |it| json!([commit(5, it), offset(None)])),
        case(Rule::WrongOffsetAttributes, (0, -1), |it| {
            json!([commit(5, DONE), offset_in_epoch(5, it)])
        }),
        case(Rule::RevivedOffset, (DONE, LOST), |it| {
            json!([commit(1, DONE), write(json!({"group": "delete"}), it), offset(Some(1))])
        }),
        case(Rule::WrongOffset, (DONE, LOST), |it| {
            json!([commit(5, it), commit(6, DONE), offset(Some(5))])
        }),
        case(Rule::WrongOffset, ("NOT_COORDINATOR", LOST), |it| {
            json!([commit(5, it), commit(6, DONE), offset(Some(5))])
        }),
        // An append that timed out may be committed after a read.
        case(Rule::WrongOffset, ("ILLEGAL_GENERATION", "REQUEST_TIMED_OUT"), |it| {
            json!([commit(4, DONE), commit(6, it), offset(Some(4)), offset(Some(6))])
        }),
        case(Rule::WrongOffset, ("ILLEGAL_GENERATION", "REQUEST_TIMED_OUT"), |it| {
            json!([proposal(), commit(6, it), end(true, DONE), offset(Some(6))])
        }),
        case(Rule::LostTxnOffset, (1, 0), |it| {
            json!([in_txn(1), proposal(), end(true, LOST), read(&[it]), offset(None)])
        }),
        case(Rule::UncommittedOffset, (false, true), |it| {
            json!([proposal(), end(it, LOST), offset(Some(5))])
        }),
        case(Rule::FencedCommit, (1, 2), |it| {
            json!([join, with(commit(5, DONE), "/request/group/commit/member", member(it))])
        }),
        case(Rule::WrongAssignment, ("b", "a"), |it| json!([join, {"members": {"m": it}}])),
        case(Rule::WrongAssignment, (false, true), |is_static| {
            let old = json!({"id": "old", "generation": 1, "is_static": is_static});
            json!([with(join.clone(), "/outcome/ok/joined/member", old), join, {"members": {}}])
        }),
    ]
}

fn liveness_cases() -> Vec<Case> {
    let goals = [
        (Rule::StuckTopic, "topic"),
        (Rule::Leaderless, "leaders"),
        (Rule::StuckReassignment, "reassignments"),
        (Rule::StuckReplica, "full-isr"),
        (Rule::StuckTransactionalId, "fencing"),
        (Rule::Unwritable, "writes"),
        (Rule::FailedTraffic, "traffic"),
        (Rule::HangingTransaction, "stable-log"),
        (Rule::Unreadable, "reads"),
        (Rule::Unreadable, "remote-reads"),
        (Rule::StuckLogDirMove, "log-dirs"),
        (Rule::StuckOffload, "offload"),
        (Rule::StuckCoordinator, "coordinators"),
        (Rule::StuckGroup, "assignment"),
    ];
    let cases = goals.map(|(rule, goal)| {
        case(
            rule,
            ("elapsed", "hard-limit"),
            |it| json!({"unmet": {"goal": goal, "expiry": it, "state": ""}}),
        )
    });
    cases.into()
}

#[test]
fn every_rule_catches_its_case_and_allows_its_near_miss() {
    let cases = [
        metadata_cases(),
        log_cases(),
        presets::cases(),
        lookup_cases(),
        consumers::ownership_cases(),
        consumers::membership_cases(),
        coordinator_cases(),
        liveness_cases(),
        scopes::cases(),
        responses::cases(),
        share::cases(),
        storage_cases(),
        visibility::cases(),
    ]
    .concat();
    let failure =
        |events: &Json| judge_lanes(&history(events)).remove(0).failures.into_iter().next();
    let mut mistakes = Vec::new();
    for (rule, wrong, right) in &cases {
        for (events, expected) in [(wrong, Some(*rule)), (right, None)] {
            let found = failure(events);
            if found.as_ref().map(|it| it.signature.rule) != expected {
                mistakes.push(format!("expected {expected:?}, found {found:?} in {events}"));
            }
        }
    }
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
    let covered: BTreeSet<Rule> = cases.iter().map(|case| case.0).collect();
    assert_eq!(Vec::from_iter(covered), Rule::ALL);
}

#[test]
fn wrong_leader_epoch_neither_is_nor_hides_a_wrong_offset() {
    let read = |found| rules(&json!([commit(5, DONE), commit(6, DONE), offset_in_epoch(found, 0)]));
    assert_eq!(read(6), [Rule::WrongOffsetAttributes]);
    assert!(read(5).contains(&Rule::WrongOffset));
    assert_eq!(Rule::WrongOffsetAttributes.anomaly().class(), crate::Class::Conformance);
}

#[test]
fn record_that_outlives_the_remote_log_must_stay() {
    let tiered = |it: &str| configure("remote.storage.enable", it, DONE);
    let deletes = configure("remote.log.delete.on.disable", "true", DONE);
    let switch = json!([tiered("false"), tiered("true")]);
    let signature = |events: Json| {
        let removed = with(read(&[0]), "/log_start", 1);
        let all = json!([tiered("true"), deletes, produce(1, at(0)), switch, events, removed]);
        signatures(&history(&all)).into_iter().next()
    };
    let configs = json!({"remote.storage.enable": "true", "remote.log.delete.on.disable": "true"});
    let enabled = with(view(), "/topic/configs", configs);
    let found = signature(json!([enabled, read(&[1])]));
    assert_eq!(found.as_deref(), Some("lane.deleted-early.tiered-again"));
    let replicate = json!({"admin": {"reassign": {"partition": 0, "replicas": [1, 2]}}});
    for near_miss in [
        json!([read(&[1]), enabled]),
        json!([enabled, read(&[1]), switch]),
        json!([configure("remote.storage.enable", "false", LOST), enabled, read(&[1])]),
        json!([enabled, write(replicate, DONE), read(&[1])]),
    ] {
        assert_eq!(signature(near_miss.clone()), None, "{near_miss}");
    }
}

#[test]
fn loss_is_attributed_to_a_former_config_only_if_that_explains_it() {
    let compact = configure("cleanup.policy", "compact", DONE);
    let clean = with(view(), "/topic/id", "b");
    let inherited = with(clean.clone(), "/topic/configs", json!({"cleanup.policy": "compact"}));
    let delete = write(json!({"admin": {"delete": {"id": "b"}}}), DONE);
    let start = json!([compact, recreate(), produce(1, at(0)), produce(2, at(1)), clean]);
    let (restart, calm) = (while_down(&["n1"], json!([])), json!([]));
    for (fault, ids, next, context) in [
        (&restart, [0, 2], &delete, "former-config"),
        (&calm, [0, 2], &delete, "recreated"),
        (&calm, [0, 2], &inherited, "former-config"),
        (&restart, [0, 2], &clean, "recreated"),
        (&restart, [1, 0], &delete, "recreated"),
    ] {
        let signature = signatures(&history(&json!([start, fault, read(&ids), next]))).remove(0);
        assert_eq!(signature, format!("lane.lost-record.{context}"), "{ids:?} {next}");
    }
}

/// Surrounds `events` with a crash and a restart of `nodes`.
fn while_down(nodes: &[&str], events: impl Into<Json>) -> Json {
    let events: Json = events.into();
    json!([
        {"kill": {"id": 1, "phase": "asked", "nodes": nodes}},
        {"kill": {"id": 1, "phase": "done", "nodes": nodes, "outcome": "installed"}},
        events,
        {"start": {"id": 1, "phase": "asked", "heals": ["crash"]}},
        {"start": {"id": 1, "phase": "done", "heals": ["crash"], "outcome": "healed"}},
    ])
}

#[test]
fn signature_names_the_minimum_isr_only_if_it_changed_during_a_fault() {
    let outage = |events: Json| while_down(&["n1"], events);
    let change = |outcome| configure("min.insync.replicas", "1", outcome);
    let reset = || write(json!({"admin": {"replace-configs": {}}}), DONE);
    let unmet = json!({"unmet": {"goal": "leaders", "expiry": "elapsed", "state": ""}});
    for (events, context) in [
        (outage(change(DONE)), Some("min-isr-changed")),
        (json!([change(DONE), outage(reset())]), Some("min-isr-changed")),
        (outage(reset()), None),
        (outage(change("INVALID_CONFIG")), None),
        (json!([change(DONE), outage(json!([]))]), None),
        (json!([outage(change(DONE)), recreate()]), Some("recreated")),
    ] {
        let found = signatures(&history(&json!([events, unmet])));
        assert_eq!(found[0].split('.').nth(2), context, "{events}");
    }
}

#[test]
fn signature_names_the_minimum_isr_only_if_all_replicas_of_a_partition_were_down() {
    let started = json!({"started": {"topic": "t", "brokers": [1, 2, 3]}});
    let mut replicated = recreate();
    replicated[1] = with(create(), "/request/admin/create/replicas", json!([[1, 2]]));
    let added = write(json!({"admin": {"add-partitions": {"total": 2}}}), DONE);
    let moved = write(json!({"admin": {"reassign": {"partition": 0, "replicas": [1, 2]}}}), DONE);
    let unmet = json!({"unmet": {"goal": "leaders", "expiry": "elapsed", "state": ""}});
    for (setup, down, context) in [
        (json!([]), vec!["n1"], Some("min-isr-changed")),
        (json!([]), vec!["n2"], None),
        (json!([replicated]), vec!["n1", "n2"], Some("min-isr-changed")),
        (json!([replicated]), vec!["n1", "n3"], Some("recreated")),
        (json!([replicated, added]), vec!["n1", "n3"], Some("min-isr-changed")),
        (json!([replicated, added]), vec!["n3"], Some("recreated")),
        (json!([moved]), vec!["n1"], Some("min-isr-changed")),
        (json!([moved]), vec!["n2"], Some("reassigned")),
    ] {
        let change = while_down(&down, configure("min.insync.replicas", "1", DONE));
        let found = signatures(&history(&json!([started, setup, change, unmet])));
        assert_eq!(found[0].split('.').nth(2), context, "{setup} {down:?}");
    }
}

#[test]
fn deletion_of_an_unacknowledged_record_has_the_same_context() {
    let defaults = json!({"cleanup.policy": "delete", "retention.ms": "60000", "log.flush.interval.messages": "1"});
    for (log_start, signature) in
        [(1, "lane.vanished-record.synced-power-loss"), (0, "lane.vanished-record")]
    {
        let last = with(read(&[0]), "/log_start", log_start);
        let events =
            json!([produce(1, LOST), read(&[1]), power_off("n1"), undated("t-0", 0), last]);
        assert_eq!(signatures(&history_with_defaults(&defaults, &events))[0], signature);
    }
}

/// Logs that retention deleted a segment without timestamps.
fn undated(partition: &str, offset: i64) -> Json {
    json!({"node-log": {"node": "n1", "event": "undated-segment-deletion", "line": 7, "partition": partition, "offset": offset}})
}

#[test]
fn signature_names_a_power_loss_only_for_a_logged_deletion_from_a_synced_log() {
    let defaults = json!({"cleanup.policy": "delete", "retention.ms": "60000", "log.flush.interval.messages": "1"});
    for (fault, log_start, signature) in [
        (json!([power_off("n1"), undated("t-0", 0)]), 1, "lane.deleted-early.synced-power-loss"),
        (json!([power_off("n1"), undated("t-0", 0)]), 0, "lane.lost-record"),
        (json!([power_off("n1"), undated("t-0", 1)]), 1, "lane.deleted-early"),
        (json!([power_off("n1"), undated("t-1", 0)]), 1, "lane.deleted-early"),
        (power_off("n1"), 1, "lane.deleted-early"),
        (json!([power_off("n2"), undated("t-0", 0)]), 1, "lane.deleted-early"),
        (undated("t-0", 0), 1, "lane.deleted-early"),
    ] {
        let events = json!([produce(1, at(0)), fault, with(read(&[0]), "/log_start", log_start)]);
        assert_eq!(signatures(&history_with_defaults(&defaults, &events))[0], signature);
    }
}

#[test]
fn signature_of_a_rejected_sequence_names_an_earlier_fenced_batch() {
    for (error, signature) in [
        ("INVALID_PRODUCER_EPOCH", "lane.rejected-sequence.fenced-batch"),
        ("MESSAGE_TOO_LARGE", "lane.rejected-sequence"),
    ] {
        let delayed = with(produce(2, error), "/late", true);
        let events = json!([delayed, idempotent("OUT_OF_ORDER_SEQUENCE_NUMBER")]);
        assert_eq!(signatures(&history(&events))[0], signature);
    }
}

#[test]
fn lane_is_valid_only_with_all_final_observations() {
    let closing = vec![json!("closing"), read(&[1]), view(), json!("finished")];
    let valid =
        |events: &[Json]| judge_lanes(&history(&json!([produce(1, at(0)), events])))[0].valid;
    assert_eq!(valid(&closing), Validity::True);
    for omitted in 0..closing.len() {
        let mut events = closing.clone();
        events.remove(omitted);
        assert_eq!(valid(&events), Validity::Unknown, "{events:?}");
    }
}

#[test]
fn verdict_has_the_signature_and_the_records_of_a_lane() {
    let late = with(with(end(false, DONE), "/late", true), "/request/txn/end/txn/number", 0);
    let verdict = diagnosis::judge(
        &history(&json!([in_txn(1), in_txn(2), late, end(true, DONE), "closing", read(&[1, 0])])),
        &diagnosis::Options::default(),
    );
    let check = verdict.anomalies["torn-txn"].examples[0].check.as_deref();
    assert_eq!(check, Some("lane.hidden-record.late-end-txn-v1"));
    let ledger = verdict.ledger.unwrap();
    assert_eq!((ledger.acknowledged, ledger.read_back, ledger.lost), (2, 1, 1));
}

proptest! {
    #[test]
    fn register_accepts_delayed_writes_and_rejects_overwritten_ones(actions in prop::collection::vec(0..4_u8, 0..40)) {
        let (mut register, mut actual, mut in_flight) = (Register::default(), 0_u64, Vec::new());
        let mut acknowledged = vec![0];
        for (index, action) in (1..).zip(actions) {
            match action {
                0 => {
                    register.write(&index, Certainty::Applied, index);
                    acknowledged.push(index);
                    actual = index;
                }
                1 => {
                    register.write(&index, Certainty::Unknown, index);
                    in_flight.push(index);
                }
                2 => actual = in_flight.pop().unwrap_or(actual),
                _ => {
                    prop_assert!(register.read(&actual, index).is_ok());
                    for old in acknowledged.iter().filter(|it| **it != actual) {
                        prop_assert!(register.clone().read(old, index + 1).is_err());
                    }
                }
            }
        }
    }
}
