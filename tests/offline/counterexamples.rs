//! Maps the model checker's counterexamples to the episodes of the default run.
//!
//! An episode must have every kind of step of its schedule. That is necessary to play the schedule, but
//! not sufficient: only a run with the bug shows that the steps meet in the right order.

use std::collections::BTreeMap;
use std::path::Path;

use rig::plan::options::patch::PlanPatch;
use rig::plan::options::resolve::resolve;

const COUNTEREXAMPLES: &str =
    include_str!("../../crates/replication/tests/interleavings/counterexamples.txt");

/// Returns the steps of each episode of a default run on Kafka.
fn episodes() -> BTreeMap<String, String> {
    let mut patch = PlanPatch::default();
    patch.cluster.system = Some("kafka".to_owned());
    let steps = resolve(&[&patch]).expect("a plan").steps().expect("steps");
    let blocks = steps.split("\naim ").skip(1).map(|block| block.split_once('\n').expect("steps"));
    blocks
        .map(|(aim, steps)| (aim.split_once(" named ").expect("a name").1.into(), steps.into()))
        .collect()
}

/// Returns true if the `steps` of an episode do to a cluster what the model's `kind` of step does.
fn has_kind(steps: &str, kind: &str) -> bool {
    let phrases: &[&str] = match kind {
        // The workload writes all the time.
        "Write" => &[""],
        "Fencing" => &["requests BrokerHeartbeat", "try pause"],
        // The lag of a follower can expire whenever its fetches are disturbed.
        "LateFetch" | "Timeout" => &[" Fetch from", "on brokers"],
        "LateAlter" => &["AlterPartition from"],
        "LateMetadata" => &["quorum from controllers"],
        "CleanStop" => &["try stop"],
        "Kill" => &["try kill", "try lose-tail"],
        "DataLoss" => &["try lose-tail"],
        "Reassignment" => &["try reassign"],
        "Election" => &["try elect"],
        _ => &[],
    };
    // Every episode starts with an election, which meets no fault.
    let faults = steps.split_once("try elect all").expect("an election").1;
    phrases.iter().any(|phrase| faults.contains(phrase))
}

#[test]
fn each_counterexample_has_an_episode_with_its_faults_or_a_reason_and_a_scenario() {
    let (episodes, scenarios) =
        (episodes(), Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios"));
    for line in COUNTEREXAMPLES.lines().filter(|line| !line.starts_with('#')) {
        let [_, kinds, played] = line.split(" | ").collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        if let Some(reason) = played.strip_prefix("not played, because ") {
            let scenario = reason.rsplit_once(": ").expect(line).1;
            assert!(scenarios.join(format!("{scenario}.toml")).exists(), "{line}");
        } else {
            let steps = episodes.get(played).expect(line);
            assert!(kinds.split(' ').all(|kind| has_kind(steps, kind)), "{line}");
        }
    }
}

#[test]
fn episode_without_a_kind_of_fault_does_not_play_it() {
    let steps = &episodes()["replicas fail in turn"];
    assert!(["DataLoss", "Election", "Reassignment"].iter().all(|kind| !has_kind(steps, kind)));
}
