use std::collections::BTreeSet;

use super::configs::{
    BROKER_CONFIGS, CONSUMER_CONFIGS, EXTENSION_CONFIGS, SMALL_SEGMENT_CONFIGS, TOPIC_CONFIGS,
};
use super::*;
use crate::plan::options::patch::tests::patch;
use crate::plan::options::resolve::resolve;
use crate::plan::syntax::scope::Scope;

const SYNCED: &str = "log.durability=fsync";
const SYNCED_BY_KAFKA: &str = "log.flush.interval.messages=1";

fn draw(seed: u64, environment: &Environment, given: &str) -> PlanPatch {
    let given = if given.is_empty() { PlanPatch::default() } else { patch(given) };
    super::draw(seed, environment, &given)
}

fn environment() -> Environment {
    Environment {
        java_client: None,
        system: SystemKind::Highwater,
        version: String::new(),
        has_java: || true,
        faults: FaultKind::scheduled().collect(),
    }
}

fn words(drawn: &PlanPatch) -> String {
    drawn.run.drawn.as_ref().unwrap().join(" ")
}

#[test]
fn small_indexes_are_not_chosen_for_kafka() {
    for (system, expected) in [(SystemKind::Highwater, true), (SystemKind::Kafka, false)] {
        let environment = Environment { system, ..environment() };
        let mut drawn = (0..50).map(|seed| draw(seed, &environment, ""));
        assert_eq!(
            drawn.any(|it| it.config(Scope::Topic, "segment.index.bytes").is_some()),
            expected
        );
    }
}

#[test]
fn only_kafka_always_gets_a_light_load_and_a_long_timeout() {
    for (system, expected) in [(SystemKind::Highwater, false), (SystemKind::Kafka, true)] {
        let environment = Environment { system, ..environment() };
        let is_light = |it: PlanPatch| {
            it.workload.rate.is_some_and(|rate| rate <= 100.0)
                && it.producer.delivery_timeout.is_some_and(|timeout| timeout.as_secs() == 10)
        };
        assert_eq!((0..50).map(|seed| draw(seed, &environment, "")).all(is_light), expected);
        let own = draw(0, &environment, "--rate 900 --delivery-timeout 1s");
        assert_eq!((own.workload.rate, own.producer.delivery_timeout), (None, None));
    }
}

#[test]
fn generated_flags_are_deterministic_and_vary_by_seed() {
    assert_eq!(draw(7, &environment(), ""), draw(7, &environment(), ""));
    let all: BTreeSet<String> =
        (0..100).map(|seed| words(&draw(seed, &environment(), ""))).collect();
    assert!(all.len() > 95, "{}", all.len());
}

#[test]
fn power_off_is_generated_only_with_fsync_or_a_single_target() {
    for system in [SystemKind::Highwater, SystemKind::Kafka] {
        let drawn =
            (0..300).map(|seed| words(&draw(seed, &Environment { system, ..environment() }, "")));
        let (lost, _): (Vec<_>, Vec<_>) = drawn.partition(|drawn| drawn.contains("power-off"));
        assert!(lost.len() > 50);
        let synced = |drawn: &&String| drawn.contains(SYNCED) || drawn.contains(SYNCED_BY_KAFKA);
        let (synced, others): (Vec<_>, Vec<_>) = lost.iter().partition(synced);
        assert!(synced.len() > 30);
        assert_eq!(others.len() > 3, system == SystemKind::Highwater);
        for drawn in others {
            let faults = drawn.split(' ').find(|word| word.starts_with("--nemesis="));
            assert!(faults.is_some_and(|faults| !faults.contains("reassign")), "{drawn}");
            assert!(drawn.contains("--target=n2"), "{drawn}");
            assert_eq!(drawn.matches("min.insync.replicas=2").count(), 2, "{drawn}");
            assert_eq!(drawn.matches("min.insync.replicas").count(), 2, "{drawn}");
        }
    }
}

#[test]
fn given_power_off_with_reassignment_always_enables_fsync() {
    for faults in ["reassign,power-off", "all"] {
        let given = format!("--nemesis {faults}");
        for seed in 0..50 {
            let drawn = words(&draw(seed, &environment(), &given));
            assert!(drawn.contains(SYNCED), "seed {seed}: {drawn}");
        }
    }
}

#[test]
fn power_off_enables_fsync_if_a_given_option_leaves_no_other_copy_safe() {
    for given in
        ["--nemesis-rhythm incidents", "--replication-factor 1", "--brokers 1", "--app app.toml"]
    {
        for seed in 0..50 {
            let drawn = draw(seed, &environment(), &format!("--nemesis power-off,kill {given}"));
            assert!(words(&drawn).contains(SYNCED), "{given}, seed {seed}: {}", words(&drawn));
        }
    }
}

#[test]
fn given_episodes_get_a_light_load() {
    for seed in 0..50 {
        let drawn = draw(seed, &environment(), "--nemesis-rhythm incidents");
        assert!(drawn.workload.rate.is_some_and(|rate| rate <= 100.0), "seed {seed}");
    }
}

#[test]
fn scripted_power_off_always_enables_fsync() {
    for script in ["5s~power-off~all", "5s~power~off~n1", "@steps.txt"] {
        let given = format!("--nemesis-script {script}");
        for seed in 0..50 {
            assert!(words(&draw(seed, &environment(), &given)).contains(SYNCED), "seed {seed}");
        }
    }
}

#[test]
fn explicit_flags_are_not_randomized() {
    let mine = "--linger 5ms --topic-config segment.bytes=9999";
    let script = "--nemesis-script 5s~kill~n1";
    for seed in 0..200 {
        let drawn = words(&draw(seed, &environment(), mine));
        assert!(!drawn.contains("--linger") && !drawn.contains("segment.bytes"), "{drawn}");
        let drawn = words(&draw(seed, &environment(), script));
        assert!(!drawn.contains("nemesis") && !drawn.contains("--target"), "{drawn}");
    }
}

#[test]
fn all_choices_occur_and_kafka_gets_only_supported_configs() {
    let kafka = Environment { system: SystemKind::Kafka, ..environment() };
    let all: String = (0..300).map(|seed| words(&draw(seed, &kafka, ""))).collect();
    assert!(all.contains("nemesis-rhythm=incidents") && all.contains("nemesis-rhythm=bursts"));
    let own: String = (0..300).map(|seed| words(&draw(seed, &environment(), ""))).collect();
    for choice in load::options().concat() {
        let flag = choice.flag();
        assert!(own.contains(&flag), "{flag}");
        assert_eq!(all.contains(&flag), flag != "--delivery-timeout=5s", "{flag}");
    }
    for (name, values) in TOPIC_CONFIGS.iter().chain(BROKER_CONFIGS).chain(CONSUMER_CONFIGS) {
        for value in *values {
            assert!(all.contains(&format!("{name}={value}")), "{name}={value}");
        }
    }
    for (name, _) in SMALL_SEGMENT_CONFIGS.iter().chain(EXTENSION_CONFIGS) {
        assert!(!all.contains(name), "{name}");
    }
}

#[test]
fn records_vary_in_codec_and_shape_and_are_large_only_where_they_fit() {
    let runs: Vec<String> = (0..200).map(|seed| words(&draw(seed, &environment(), ""))).collect();
    for expected in ["compression=zstd", "type=zstd", "records=1000", "records=990000"] {
        assert!(runs.iter().any(|run| run.contains(expected)), "{expected}");
    }
    for run in runs.iter().filter(|run| run.contains("vary-records")) {
        assert!(!run.contains("value-bytes"), "{run}");
        let is_limited = run.contains("incidents") || run.contains("segment.bytes");
        assert_eq!(run.contains("records=1000"), is_limited, "{run}");
    }
}

#[test]
fn transactions_and_the_java_client_are_chosen_where_they_can_run() {
    let all = |environment: &Environment, given: &str| -> String {
        (0..60).map(|seed| words(&draw(seed, environment, given)) + " ").collect()
    };
    let (system, version) = (SystemKind::Kafka, "3.9.1".to_owned());
    let java_client = version.clone().try_into().ok();
    let drawn = all(&Environment { system, version, java_client, ..environment() }, "");
    for expected in ["queue,txn", "queue,eos", "txn-coordinator", "--client=java:3.9.1"] {
        assert!(drawn.contains(expected), "{expected}");
    }
    assert!(all(&environment(), "").contains("--client=java "));
    assert!(!all(&Environment { has_java: || false, ..environment() }, "").contains("--client"));
    assert!(!all(&environment(), "--topic-config retention.ms=5000").contains("--workload=queue"));
    let drawn = all(&environment(), "--client exec:driver");
    assert!(!drawn.contains("--workload=queue") && !drawn.contains("--client"));
}

#[test]
fn consumer_group_protocol_is_not_chosen_before_kafka_4() {
    for (version, expected) in [("3.9.1", false), ("7.6.1-ccs", false), ("4.0.0", true)] {
        let (system, version) = (SystemKind::Kafka, version.to_owned());
        let kafka = Environment { system, version, ..environment() };
        let all: String = (0..50).map(|seed| words(&draw(seed, &kafka, ""))).collect();
        assert_eq!(all.contains("group.protocol=consumer"), expected, "{}", kafka.version);
    }
}

#[test]
fn randomized_options_always_form_a_valid_plan() {
    for system in SystemKind::ALL {
        let mut environment = Environment { system, ..environment() };
        environment.faults.retain(|it| {
            system == SystemKind::Kafka || !it.has_effect(history::Effect::LogDirFailure)
        });
        let given = patch(&format!("--system {system}"));
        for seed in 0..500 {
            let drawn = super::draw(seed, &environment, &given);
            let plan = resolve(&[&drawn, &given]);
            assert!(plan.is_ok(), "seed {seed}: {plan:?}: {}", words(&drawn));
        }
    }
}

#[test]
fn name_of_a_run_does_not_change_its_choices() {
    for seed in 0..30 {
        for given in ["--name incidents", "--name retention-workload", "--name segment.bytes"] {
            assert_eq!(
                draw(seed, &environment(), given),
                draw(seed, &environment(), ""),
                "{given}"
            );
        }
    }
}
