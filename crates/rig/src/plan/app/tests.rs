use std::fs;

use cluster::Syntax;

use super::*;
use crate::plan::options::patch::PlanPatch;
use crate::plan::options::patch::tests::plan;
use crate::plan::options::resolve::resolve;
use crate::scenario::Scenario;

const PROCESSOR: &str =
    "command = 'app {{bootstrap}}'\n[input]\ntopic = 'in'\n[output]\ntopic = 'out'\n";

fn parse(text: &str) -> Result<AppFile, String> {
    AppFile::parse(Path::new("app.toml"), text, Path::new("/")).map_err(|failure| failure.message)
}

/// Returns a directory with an `app.toml`, and the flag that names it.
fn saved(bytes: &[u8]) -> (tempfile::TempDir, String) {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("app.toml"), bytes).unwrap();
    let flag = format!("--app {}/app.toml", dir.path().display());
    (dir, flag)
}

#[test]
fn tables_select_the_mode_and_the_topics_to_create() {
    let topics = |file: &AppFile| {
        file.topics.iter().map(|(name, it)| format!("{name}:{}", it.partitions)).collect::<Vec<_>>()
    };
    let processor = parse(&PROCESSOR.replace("'in'", "'in'\npartitions = 2")).unwrap();
    assert_eq!(topics(&processor), ["in:2", "out:2"]);
    assert_eq!(processor.spec.outputs[0].ids.ids_in(r#"{"id":"7"}"#), ["7"]);

    let sink = parse("command='a'\ntopics='retry'\ninput.topic='in'\nsink.command='q'").unwrap();
    assert!(sink.spec.outputs[0].topic.is_none() && sink.nodes.query.is_some());
    assert_eq!(topics(&sink), ["in:4", "retry:4"]);

    let source = parse("command='a'\nsource.id='value'\noutput.topic=['a','b']").unwrap();
    assert!(source.spec.inputs.is_empty() && source.spec.printed.is_some());
    assert_eq!(topics(&source), ["a:4", "b:4"]);

    let target = "bootstrap='{{services.b}}:9092'\n[failover]\n[services.b]\ncommand='kafka'";
    let mirror = parse(&format!("{}{target}", PROCESSOR.replace("'out'", "'in'"))).unwrap();
    assert!(mirror.spec.mirror.is_some() && mirror.spec.failover.is_some());
    assert_eq!(topics(&mirror), ["in:4"]);
}

#[test]
fn each_input_and_output_has_its_own_rule_and_configs() {
    let text = "command = 'a'
        topics = ['t', { name = 'u', partitions = 1, config.cleanup.policy = 'compact' }]
        sink.command = 'q'
        [[input]]
        topic = ['a', 'b']
        [[input]]
        topic = 'c'
        partitions = 6
        [[output]]
        topic = 'd'
        id.json = 'original.id'
        [[output]]
        topic = 'e'
        config = { 'cleanup.policy' = 'compact', 'segment.ms' = 100 }
        reference.key = 'key'";
    let AppFile { spec, topics, .. } = parse(text).unwrap();
    assert_eq!(topics.values().map(|it| it.partitions).collect::<Vec<_>>(), [4, 4, 6, 6, 6, 6, 1]);
    assert_eq!((spec.inputs.len(), spec.outputs.len()), (3, 3));
    assert_eq!(spec.outputs[0].ids.ids_in(r#"{"id":1,"original":{"id":2}}"#), ["2"]);
    assert_eq!(spec.outputs[1].reference.as_ref().unwrap().fields, ["$"]);
    assert_eq!(topics["u"].config, [("cleanup.policy".into(), "compact".into())].into());
    assert_eq!(topics["e"].config["segment.ms"], "100");
    assert!(topics["e"].config.contains_key("min.compaction.lag.ms"));
    let error = parse(&text.replace("= 6", "= 0")).err().unwrap();
    assert!(error.starts_with("app.toml:8: `input.partitions`"), "{error}");
}

#[test]
fn error_names_the_way_to_write_literal_braces() {
    let with = |value: &str| parse(&format!("env.A = '{value}'\n{PROCESSOR}"));
    assert!(with("{{ topic }}").err().unwrap().contains("write `{{{{`"));
    let env = with("{{{{ topic }} {{{{{{instance}}}}").unwrap().nodes.instance.env;
    assert_eq!(Syntax::BRACES.expand(&env["A"], |_| Some("1")), "{{ topic }} {{1}}");
}

#[test]
fn stored_plan_without_partitions_still_matches_its_file() {
    let (dir, _) = saved(PROCESSOR.as_bytes());
    let stored = serde_json::json!({
        "file": dir.path().canonicalize().unwrap().join("app.toml"),
        "instances": 2, "services": [], "topics": ["in", "out"], "patience_ms": 90_000,
    });
    let plan = include_str!("../../../../../tests/stored/plan-format-1.json");
    let mut plan: serde_json::Value = plan.parse().unwrap();
    plan["cluster"]["app"] = stored;
    let plan: Plan = serde_json::from_value(plan).unwrap();
    assert!(plan.cluster.app.unwrap().read().is_ok());
}

#[test]
fn mistake_is_reported_with_its_line() {
    for (top, input, output, expected) in [
        ("instance = 1", "", "", ":1: unknown key `instance`; did you mean `instances`?"),
        ("instances = 0", "", "", ":1: `instances` must be from 1 to"),
        ("guarantee = 'once'", "", "", ":1: unknown variant `once`"),
        ("patience = 5", "", "", ":1: write a number with its unit"),
        ("output-delay = '2min'", "", "", ":1: `output-delay` must not be longer"),
        ("topics = 'in'", "", "", ":1: `topics` repeats the topic `in`"),
        ("topics = ['a b']", "", "", ":1: `topics` must have"),
        ("env.A = '${env:HOME}'", "", "", ":1: a reference must be"),
        (
            "env.A = '${env:HIGHWATER_SECRET_UNSET}'",
            "",
            "",
            ":1: the variable HIGHWATER_SECRET_UNSET",
        ),
        ("", "rate = 0", "", ":5: `input.rate` must be from 1"),
        ("", "value = 'x'", "", ":5: `input.value` must contain {{id}}"),
        ("", "value = '{{ids}}'", "", ":5: unknown placeholder `ids`"),
        ("", "id = '{{key}}'", "", ":5: `input.id` must contain {{number}}"),
        ("", "", "ordered = true", ":8: `ordered` must come before the first table"),
        ("", "", "id = 'order.id'", ":8: expected \"key\""),
        ("", "", "id = { json = 'a[0]' }", ":8: `a[0]` is not a path"),
        ("", "", "id = { regex = '(' }", ":8: invalid `regex`"),
        ("", "", "id = { regex = '(a)(b)' }", ":8: `regex` may capture only"),
        ("", "", "bootstrap = 'broker:9092'", ":8: `output.bootstrap` must be a service"),
        ("", "", "[failover]", ":8: `failover` needs a target cluster"),
        ("", "", "[source]\nid = 'value'", ":8: `source` is in excess"),
        ("services:", "", "", ": this is a Compose file"),
        ("env-file = 'absent'", "", "", ":1: cannot read /absent"),
        ("topics = [{ nane = 'a' }]", "", "", ":1: unknown key `nane`; did you mean `name`?"),
        ("schema-registry = 'http://localhost:1'", "", "", ":1: `schema-registry` must name a"),
        ("", "url = 'http://{{id}}:1'", "", ":5: `input.url` must name a node"),
        ("", "url = 'http://{{address}}:1'", "", ":4: `input.topic` cannot be combined"),
        ("", "schema = 'absent.avsc'", "", ":5: /absent.avsc"),
        ("", "", "require = 'all'", ":8: `require` must come before the first table"),
        ("", "", "reference.field = 'a'", ":8: unknown key `field`"),
        ("", "", "reference.key = 'key'\nid = 'key'", ":8: `output.reference` has a `key`"),
    ] {
        let text = format!(
            "{top}\ncommand = 'app'\n[input]\ntopic = 'in'\n{input}\n[output]\ntopic = 'out'\n{output}"
        );
        let error = parse(&text).err().unwrap();
        assert!(error.starts_with(&format!("app.toml{expected}")), "{error}");
    }
    assert_eq!(parse("").err().unwrap(), "app.toml: `command` is missing");
}

#[test]
fn plan_has_no_command_or_credential_and_round_trips() {
    let text = format!("\u{feff}env.PASSWORD = 'hunter2'\n{PROCESSOR}").replace('\n', "\r\n");
    let (_dir, flag) = saved(text.as_bytes());
    let plan = plan(&format!("{flag} --swarm --seed 3")).unwrap();
    assert_eq!(plan.queue.topics[0], QUEUE_TOPIC);
    let stored = serde_json::to_string(&plan).unwrap();
    assert!(!stored.contains("hunter2") && !stored.contains("{{bootstrap}}"), "{stored}");
    assert_eq!(resolve(&[&PlanPatch::of(&plan)]).unwrap(), plan);
    assert_eq!(plan.cluster.auxiliary_plan().unwrap().unwrap().instance.env["PASSWORD"], "hunter2");
    let error = plan.portable().cluster.auxiliary_plan().unwrap_err().message;
    assert!(error.contains("`app.toml` with --app"), "{error}");
}

#[test]
fn every_rhythm_has_faults_on_the_instances() {
    let (_dir, flag) = saved(PROCESSOR.as_bytes());
    for rhythm in ["steady", "bursts", "incidents"] {
        let plan = plan(&format!("{flag} --seed 1 --nemesis kill --nemesis-rhythm {rhythm}"));
        let program = plan.unwrap().program().unwrap().to_string();
        assert!(program.contains("inject kill app"), "{rhythm}: {program}");
    }
}

#[test]
fn swarm_draws_no_broker_workload_or_target() {
    let (_dir, flag) = saved(PROCESSOR.as_bytes());
    for seed in 0..8 {
        let plan = plan(&format!("{flag} --swarm --seed {seed}")).unwrap();
        assert!(plan.workloads().is_empty() && plan.nemesis.targets.is_empty(), "seed {seed}");
    }
}

#[test]
fn unknown_nodes_shared_topics_and_unconfirmed_files_are_rejected() {
    let (dir, flag) = saved(PROCESSOR.as_bytes());
    for (flags, expected) in [("--target app3", "app3"), ("--topics out", "also a topic")] {
        let error = plan(&format!("{flag} {flags}")).unwrap_err().message;
        assert!(error.contains(expected), "{error}");
    }
    let scenario = |steps: &str, options: &str, flags: &str| {
        let text = format!("title='x'\nabout='y'\nsteps='{steps}'\n[options]\n{options}");
        let flags = crate::plan::options::patch::tests::patch(flags);
        Scenario::parse("s", &text)?.plan(&flags).map_err(|failure| failure.message)
    };
    let plan = scenario("kill app2", "app='other.toml'", &flag).unwrap();
    assert!(scenario("kill app3", "", &flag).unwrap_err().contains("unknown node app3"));
    assert!(scenario("kill app1", "", "--seed 1").unwrap_err().contains("needs --app"));
    assert!(scenario("kill n1", "app='a'", "--seed 1").unwrap_err().contains("with --app"));
    fs::write(dir.path().join("app.toml"), format!("instances = 1\n{PROCESSOR}")).unwrap();
    assert!(plan.cluster.auxiliary_plan().unwrap_err().message.contains("has changed"));
}
