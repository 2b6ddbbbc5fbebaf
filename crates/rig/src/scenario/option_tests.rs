//! Checks every flag against every source of faults.

use std::collections::BTreeSet;

use clap::{Args as _, Command};
use nemesis::Program;

use super::Scenario;
use crate::plan::Plan;
use crate::plan::options::patch::PlanPatch;
use crate::plan::options::patch::tests::patch;
use crate::plan::options::resolve::resolve;

/// A value other than the default for each flag, with the flags that it needs.
const SAMPLES: &str = "system=kafka backend=docker brokers=4 controllers=3 stock-timeouts stock-jvm \
    system-config=num.io.threads=3 node-log=broker=debug follower-reads zones=3 ready-limit=9s \
    upgrade-to=highwater upgrade-to=highwater+rollback system=kafka+log-dirs=2 \
    system=kafka+coverage system=kafka+jvm-option=-ea build-label=x \
    system=kafka+tiered-storage workload=log time-limit=77s warm-up=1s rate=7 poll-share=0.5 \
    topics=x partitions=7 replication-factor=2 topic-config=flush.ms=7 producers=7 consumers=7 \
    pipelined-producers=1 vary-records=99 extra-topics client=java acks=1 idempotence=false \
    linger=7ms retries=7 max-in-flight=2 delivery-timeout=7s value-bytes=99 compression=lz4 \
    producer-config=batch.size=777 consumer-mode=subscribe commits=false resubscribe-every=7s \
    crash-every=7s static-members=false consumer-config=fetch.min.bytes=7 nemesis=stop \
    nemesis=kill,pause,partition,restart nemesis-interval=7s nemesis-rhythm=bursts \
    nemesis-trigger=election pause-writes target=leader:orders-0,followers:orders-0 \
    nemesis=restart+target=n1 network-partition=isolate-one nemesis-script=7s~stop~n1 final-restart \
    final-election compare-after-restart recovery-limit=7s slo=gap~<~1s allow=liveness seed=7 swarm \
    name=x keep-data probe-interval=7s probe-jitter=7";
/// The flags whose values must exist on the host.
const WITHOUT_SAMPLE: [&str; 4] = ["kafka-home", "kafka-image", "program", "app"];

/// The flags of a run, or the steps of a scenario.
const SOURCES: [(&str, &str); 7] = [
    ("--nemesis-rhythm steady", ""),
    ("--nemesis-rhythm incidents --time-limit 9s", ""),
    ("--nemesis-rhythm bursts --time-limit 90s", ""),
    ("--nemesis none", ""),
    ("--nemesis-script=1s~kill~one~as~a;2s~heal~a;3s~kill~one~as~b;4s~heal~b", ""),
    ("--nemesis-script=1s~partition~n1~from~n2;2s~heal-partition", ""),
    ("", "load on\nkill n1"),
];

/// Returns the program of `plan`, and the plan without the fields that only generate that program.
fn behavior(plan: Plan) -> (Program, Plan) {
    let program = plan.program().unwrap();
    let Plan { nemesis, triggers, pause_writes, incident_interval_ms, warm_up_ms, .. } =
        Plan::default();
    let mut rest =
        Plan { nemesis, triggers, pause_writes, incident_interval_ms, warm_up_ms, ..plan };
    (rest.time_limit_ms, rest.queue.time_limit_ms) = (0, 0);
    rest.cluster.upgrade.iter_mut().for_each(|upgrade| upgrade.rolls_back = false);
    (program, rest)
}

#[test]
fn every_flag_has_a_sample() {
    let command = PlanPatch::augment_args(Command::new("test"));
    let flags: BTreeSet<_> = command.get_arguments().filter_map(clap::Arg::get_long).collect();
    let sampled = SAMPLES.split([' ', '+']).filter_map(|sample| sample.split('=').next());
    assert_eq!(flags, sampled.chain(WITHOUT_SAMPLE).collect());
}

#[test]
fn every_flag_changes_the_run_or_is_rejected_or_is_reported() {
    let mut ignored = Vec::new();
    let flags = |sample: &str| patch(&format!("--{}", sample.replace('+', " --")));
    for (source, steps) in SOURCES {
        let plan = |patch: &PlanPatch| match steps {
            "" => resolve(&[patch]),
            _ => Scenario { steps: steps.to_owned(), ..Scenario::default() }.plan(patch),
        };
        let base = patch(&format!("--seed 1 {source}"));
        let usual = behavior(plan(&base).unwrap());
        for sample in SAMPLES.split(' ') {
            let given = flags(sample);
            let after = base.clone().then(&given);
            let Ok(new) = plan(&after) else { continue };
            let old = match sample.split_once('+') {
                Some((needed, _)) => match plan(&base.clone().then(&flags(needed))) {
                    Ok(plan) => behavior(plan),
                    Err(_) => continue,
                },
                None => usual.clone(),
            };
            if after != base && given.unused_by(&new).next().is_none() && behavior(new) == old {
                ignored.push(format!("{sample} with {source}{steps}"));
            }
        }
    }
    assert!(ignored.is_empty(), "accepted and ignored: {ignored:#?}");
}

#[test]
fn options_of_the_load_are_reported_without_a_load() {
    let flags = patch("--workload log --linger 1ms");
    let plan = Scenario { steps: "read t-0".to_owned(), ..Scenario::default() }.plan(&flags);
    let unused: Vec<_> = flags.unused_by(&plan.unwrap()).map(|it| it.name).collect();
    assert_eq!(unused, ["workload"]);
}
