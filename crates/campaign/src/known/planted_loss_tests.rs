//! Checks that a known issue accepts the run of its own scenario, but no other loss in that run.
//!
//! Each archive in `recorded/` has the history of one run on Kafka 4.4.0, and the stack traces of its
//! crashes. A campaign assesses it twice: as the run of a scenario, which accepts its expected
//! anomalies, and as a random run, in which only the signatures count. To record it again:
//!
//! ```text
//! cargo build && crates/campaign/src/known/recorded/record.sh target/debug/highwater [NAME...]
//! ```

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use rig::plan::Plan;
use rig::scenario::find;
use rig::store::{RunDir, TestFile};
use serde_json::{Value as Json, json};
use tempfile::TempDir;

use super::tests::known;
use super::{Issue, KnownIssues, built_in};
use crate::result::{Ending, Outcome, RunRecord};
use crate::runner::{Assessed, assess};

const EXTENSION: &str = ".tar.zst";

/// The cases that end otherwise than they should, by their cause. Each must still do so.
const EXCEPTIONS: &[(&str, &[&str])] = &[(
    "the defect keeps a partition from being read, and no known issue accepts missing evidence",
    &["leader-cannot-open-its-log, unchanged, as a random run"],
)];

/// The recordings whose mechanism leaves no evidence on a partition, by what identifies it instead.
const WITHOUT_PARTITION: &[(&str, &[&str])] = &[
    (
        "the node's own exit, stack trace or message",
        &[
            "broker-knows-only-its-leader",
            "cleared-elr-of-deleted-topic",
            "deleted-offline-topic",
            "full-index-on-follower",
            "leader-cannot-open-its-log",
            "removed-voter-responds",
            "stray-log-with-cleaner-checkpoint",
            "stray-log-with-larger-index",
            "tiered-deletion-during-failover",
            "wiped-leader-returns",
        ],
    ),
    (
        "a fault on a whole node",
        &["disk-full-for-an-index", "lookup-after-power-loss", "moved-leader-forgets-its-epoch"],
    ),
    (
        "metadata",
        &["missed-voter-change", "settings-of-a-deleted-topic", "users-of-restarted-brokers"],
    ),
    (
        "the requests of the lane that failed",
        &[
            "delayed-end-txn-in-a-lane",
            "deposed-coordinator-verifies",
            "late-share-state",
            "lookup-after-remote-deletion",
            "marker-for-recreated-topic",
            "migration-during-rebalance",
            "share-by-duration-on-tiered-topic",
            "share-start-compacted-away",
            "share-start-in-aborted-batch",
            "tied-assignors",
            "tiered-max-timestamp",
            "tiered-replica-forgets-producers",
            "tiered-storage-enabled-again",
            "upgrade-after-topic-shrank",
            "upgrade-of-a-forming-group",
        ],
    ),
];

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/known/recorded")
}

pub(super) fn recordings() -> BTreeSet<String> {
    let files = fs::read_dir(directory()).unwrap().map(|entry| entry.unwrap().file_name());
    files.filter_map(|name| Some(name.to_str()?.strip_suffix(EXTENSION)?.to_owned())).collect()
}

#[test]
fn every_scenario_of_a_known_issue_is_recorded() {
    let issues = known(&built_in().unwrap()).issues;
    let names: Vec<String> = issues.into_iter().filter_map(|issue| issue.scenario).collect();
    let variants = find(&names).unwrap().into_iter().map(|it| it.name.replace('/', "-"));
    let missing = &variants.collect::<BTreeSet<_>>() - &recordings();
    assert!(missing.is_empty(), "record {missing:?} with {}/record.sh", directory().display());
}

#[test]
fn recorded_run_is_known_unless_another_record_is_lost() {
    let issues = known(&built_in().unwrap());
    let mut failures: Vec<_> = recordings().iter().flat_map(|it| failures(it, &issues)).collect();
    for case in EXCEPTIONS.iter().flat_map(|(_, cases)| *cases) {
        match failures.iter().position(|it| it.starts_with(&format!("{case}:"))) {
            Some(position) => drop(failures.remove(position)),
            None => failures.push(format!("{case}: remove it from EXCEPTIONS")),
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

#[test]
fn recorded_run_is_not_known_if_the_mechanism_was_on_another_partition() {
    let issues = known(&built_in().unwrap());
    let is_known = |name: &String| {
        let run = Recording::open(name);
        let events: Vec<Json> = run.events.iter().cloned().map(moved_elsewhere).collect();
        let [_, (_, record)] = run.assess(&events, &issues);
        record.outcome == Outcome::Known || !record.assessment.known.is_empty()
    };
    let found: BTreeSet<String> = recordings().into_iter().filter(is_known).collect();
    let listed = WITHOUT_PARTITION.iter().flat_map(|(_, names)| *names).map(ToString::to_string);
    assert_eq!(found, listed.collect());
}

/// Lets a fault, a sample or a broker's message concern another partition than the clients' symptoms.
fn moved_elsewhere(mut event: Json) -> Json {
    const EVIDENCE: [&str; 6] = ["probe", "node-log", "disk", "log", "txn-log", "isr-change"];
    if event["process"] == "nemesis" || EVIDENCE.iter().any(|it| event["f"] == *it) {
        for field in ["/value/key", "/value/partition", "/value/kind/partition"] {
            if let Some(Json::String(name)) = event.pointer_mut(field) {
                name.insert_str(0, "other-");
            }
        }
    }
    event
}

/// Describes the cases of one recording that end otherwise than they should.
fn failures(name: &str, issues: &KnownIssues) -> Vec<String> {
    let (run, mut failures) = (Recording::open(name), Vec::new());
    let originals = run.assess(&run.events, issues);
    for (mode, record) in &originals {
        let is_own = |it: &&Issue| {
            it.scenario.as_ref().is_some_and(|scenario| name.starts_with(scenario.as_str()))
        };
        let own: Vec<_> = issues.issues.iter().filter(is_own).collect();
        let shows = |issue: &&Issue| record.assessment.known.iter().any(|it| issue.describes(it));
        let results = &record.assessment.issue_scenarios;
        let lacks_result =
            *mode == "as a scenario" && !own.is_empty() && !results.values().any(|it| *it);
        let is_known = record.outcome <= Outcome::Known && !record.assessment.known.is_empty();
        if !is_known || !own.iter().all(shows) || lacks_result {
            failures.push(format!("{name}, unchanged, {mode}: {record}"));
        }
    }
    let lanes = run.events.iter().filter_map(|event| event["value"]["lane"].as_str());
    let lanes: BTreeSet<Option<&str>> = lanes.map(Some).collect();
    for lane in [None].into_iter().chain(lanes) {
        let mut events = run.events.clone();
        let (place, planted) = match lane {
            Some(lane) => (format!("lane {lane}"), lose_lane_record(&mut events, lane)),
            None => (
                "queue".to_owned(),
                lose_queue_record(&mut events).or_else(|| lose_new_record(&mut events)),
            ),
        };
        if planted.is_none() {
            failures.push(format!("{name}, {place}: no record was read back"));
            continue;
        }
        for ((mode, record), (_, original)) in run.assess(&events, issues).iter().zip(&originals) {
            if new_losses(record) <= new_losses(original) {
                failures.push(format!("{name}, {place}, {mode}: {record}"));
            }
        }
    }
    failures
}

fn new_losses(record: &RunRecord) -> usize {
    record.assessment.findings.iter().filter(|it| it.anomaly == "lost-write").count()
}

pub(super) struct Recording {
    pub(super) directory: TempDir,
    /// Without their indices.
    pub(super) events: Vec<Json>,
    plan: Plan,
}

impl Recording {
    pub(super) fn open(name: &str) -> Self {
        let archive = File::open(directory().join(format!("{name}{EXTENSION}"))).unwrap();
        let directory = tempfile::tempdir().unwrap();
        tar::Archive::new(zstd::Decoder::new(archive).unwrap()).unpack(directory.path()).unwrap();
        let text = fs::read_to_string(directory.path().join("history.jsonl")).unwrap();
        let parse = |line: &str| format!("{{{}", line.split_once(',').unwrap().1).parse().unwrap();
        let events: Vec<Json> = text.lines().map(parse).collect();
        let plan = events.iter().find(|event| event["f"] == "plan").unwrap()["value"].clone();
        Self { directory, events, plan: serde_json::from_value(plan).unwrap() }
    }

    /// Returns what a campaign makes of `events`, with and without the scenario's expectation.
    pub(super) fn assess(
        &self,
        events: &[Json],
        issues: &KnownIssues,
    ) -> [(&'static str, RunRecord); 2] {
        let line = |(index, event): (usize, &Json)| {
            format!("{{\"index\":{index},{}", event.to_string().split_off(1))
        };
        let text = events.iter().enumerate().map(line).collect::<Vec<_>>().join("\n") + "\n";
        let run = [RunDir::open(self.directory.path().to_owned())];
        fs::write(run[0].history(), &text).unwrap();
        run[0]
            .write_verdict(&diagnosis::judge(
                &history::History::read(text.as_bytes()).unwrap(),
                &checkers::Options::default(),
            ))
            .unwrap();
        [("as a scenario", true), ("as a random run", false)].map(|(mode, is_scenario)| {
            let mut plan = self.plan.clone();
            plan.scenario.take_if(|_| !is_scenario);
            run[0].write_test(&TestFile::begin(plan, [].into())).unwrap();
            let Assessed { mut run, assessment, .. } = assess(&run, Some(issues)).unwrap();
            if run.reasons.is_empty() {
                run.ending = Ending::Complete;
            }
            (mode, RunRecord::new(run, assessment, &|finding| issues.matches(finding)))
        })
    }
}

/// Removes the last acknowledged record but one that a poll returned, from all polls.
fn lose_queue_record(events: &mut [Json]) -> Option<()> {
    let is_ok = |event: &Json, f: &str| event["f"] == f && event["type"] == "ok";
    let sends = events.iter().filter(|event| is_ok(event, "send"));
    let acknowledged: Vec<&Json> = sends.map(|event| &event["value"][0]).collect();
    let polls = events.iter().rev().filter(|event| is_ok(event, "poll"));
    let mut partitions = polls.filter_map(|event| event["value"][0][1].as_object()).flatten();
    // Compaction may remove a value whose key is deleted.
    let keyed = events.iter().filter(|event| event["f"] == "keyed-records").map(|it| &it["value"]);
    let deleted: Vec<_> =
        keyed.clone().filter(|it| it["tombstones"] == true).map(|it| &it["key"]).collect();
    let of_deleted = keyed.filter(|it| deleted.contains(&&it["key"]));
    let removable: Vec<_> = of_deleted.filter_map(|it| it["values"].as_array()).flatten().collect();
    // Only a later record proves that the consumer went past it.
    let (key, lost) = partitions.find_map(|(key, records)| {
        let earlier = records.as_array()?.iter().rev().skip(1);
        let mut earlier = earlier.filter(|it| !removable.contains(&&it[1]));
        let lost = earlier.find(|it| acknowledged.contains(&&json!(["send", key, it])))?;
        Some((key.clone(), lost.clone()))
    })?;
    for poll in events.iter_mut().filter(|event| is_ok(event, "poll")) {
        if let Some(Json::Array(records)) = poll["value"][0][1].get_mut(&key) {
            records.retain(|record| *record != lost);
        }
    }
    Some(())
}

/// Adds two acknowledged records in another topic, and a read that returns only the second. This is
/// for a run whose defect has left no record to remove.
fn lose_new_record(events: &mut Vec<Json>) -> Option<()> {
    const KEY: &str = "unrelated-0";
    let time = events.last()?["time"].clone();
    let send = |offset: i64| {
        let value = 1_000_000 + offset;
        ("send", json!([["send", KEY, value]]), json!([["send", KEY, [offset, value]]]))
    };
    let assign = ("assign", json!([KEY]), json!([KEY]));
    let poll = ("poll", json!([["poll"]]), json!([["poll", {KEY: [[1, 1_000_001]]}]]));
    for (f, request, response) in [send(0), send(1), assign, poll] {
        for (kind, value) in [("invoke", request), ("ok", response)] {
            let mut event =
                json!({"time": time, "process": 9_999, "type": kind, "f": f, "value": value});
            if f == "assign" {
                event["seek-to-beginning"] = json!(true);
            }
            events.push(event);
        }
    }
    Some(())
}

/// Removes the last record that a lane read from a leader, which is a closing write, from its reads.
fn lose_lane_record(events: &mut [Json], lane: &str) -> Option<()> {
    let is_own = |event: &Json| event["value"]["lane"] == lane;
    let id = events.iter().rev().filter(|event| is_own(event)).find_map(|event| {
        let read = &event["value"]["event"]["log"];
        let last = read["records"].as_array()?.last().filter(|_| read["bounds"].is_array())?;
        Some(last["id"].clone())
    })?;
    for event in events.iter_mut().filter(|event| is_own(event)) {
        if let Some(Json::Array(records)) = event.pointer_mut("/value/event/log/records") {
            records.retain(|record| record["id"] != id);
        }
    }
    Some(())
}
