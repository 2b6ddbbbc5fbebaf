use serde_json::{Value, json};

use crate::plan::Plan;
use crate::plan::options::patch::tests::plan;

fn read(stored: Value) -> Result<Plan, String> {
    serde_json::from_value(stored).map_err(|error| error.to_string())
}

#[test]
fn plan_has_its_format_wherever_it_is_embedded() {
    let plan = plan("--nemesis-script=1s~kill~n1").unwrap();
    let stored = json!([plan]);
    assert_eq!(stored[0]["format"], 2);
    assert_eq!(serde_json::from_value::<[Plan; 1]>(stored).unwrap(), [plan]);
}

#[test]
fn newer_format_and_unknown_keys_are_errors_that_name_them() {
    for (part, key, expected) in [
        ("", "format", "the plan has format 99"),
        ("", "time_limit", "unknown field `time_limit`"),
        ("", "compare_after_restart", "unknown field `compare_after_restart`"),
        ("/cluster", "zone", "unknown field `zone`"),
        ("/nemesis", "interval", "unknown field `interval`"),
        ("/queue", "extra_topics", "unknown field `extra_topics`"),
    ] {
        let mut stored = json!(Plan::default());
        stored.pointer_mut(part).unwrap()[key] = json!(99);
        let error = read(stored).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn build_is_stored_in_the_field_of_its_flag_and_outranks_an_inherited_home() {
    use crate::systems::BuildSource::{Directory, Executable, Image};
    for (field, build) in [
        ("kafka_home", Directory("x".into())),
        ("kafka_image", Image("x".into())),
        ("program", Executable("x".into())),
    ] {
        let mut plan = Plan::default();
        plan.cluster.build = build;
        let mut stored = json!(plan);
        assert_eq!(stored["cluster"][field], "x");
        stored["cluster"]["kafka_home"] = json!("x");
        assert_eq!(read(stored), Ok(plan));
    }
}

#[test]
fn plan_event_is_read_without_its_build() {
    let plan = Plan::default();
    let mut event = json!(plan);
    event["build"] = json!({ "version": "kafka 4.4.0" });
    assert_eq!(read(event), Ok(plan));
}

/// Each file is the output of `test --print-plan --format json` with these flags, in its format.
#[test]
fn plans_of_both_formats_equal_that_of_their_flags() {
    let flags = "--seed 1 --workload queue,admin --extra-topics --compare-after-restart \
        --compression zstd --nemesis-script=1s~partition~isolate-one~leader~as~a;2s~throttle~n1~to~30kbit;\
        2s~heal~a;3s~unthrottle~n1;4s~drop~responses~Fetch~from~n1~to~n2";
    let mut expected = plan(flags).unwrap();
    for text in [
        include_str!("../../../../../tests/stored/plan-format-1.json"),
        include_str!("../../../../../tests/stored/plan-format-2.json"),
    ] {
        let stored = read(text.parse().unwrap()).unwrap();
        expected.cluster.version.clone_from(&stored.cluster.version);
        assert_eq!(stored, expected);
    }
}

#[test]
fn format_1_may_have_former_words_and_another_codec_beside_zstd() {
    let text = include_str!("../../../../../tests/stored/plan-format-1.json");
    let former = text.replace("unthrottle", "hurry").replace("throttle", "slow");
    let mut stored: Value = former.replace("drop responses", "lose answers").parse().unwrap();
    stored["scenario"] = json!({ "name": "s", "steps": "cut L from F", "expected": "valid" });
    stored["queue"]["producer"]["compression"] = json!("gzip");
    let plan = read(stored).unwrap();
    assert_eq!(plan.nemesis, read(text.parse().unwrap()).unwrap().nemesis);
    assert_eq!(plan.scenario.unwrap().steps, "partition L from F");
    let producer = plan.queue.producer;
    assert_eq!(
        (producer.compression.as_str(), &*producer.extra["compression.type"]),
        ("gzip", "zstd")
    );
}
