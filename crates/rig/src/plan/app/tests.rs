use std::fs;

use workloads::internal::Output;

use super::*;
use crate::plan::patch::tests::plan;
use crate::plan::patch::{PlanPatch, resolve};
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
        file.topics.iter().map(|(name, it)| format!("{name}:{it}")).collect::<Vec<_>>()
    };
    let processor = parse(&PROCESSOR.replace("'in'", "'in'\npartitions = 2")).unwrap();
    assert_eq!(topics(&processor), ["in:2", "out:2"]);
    assert_eq!(processor.spec.output_ids.ids_in(r#"{"id":"7"}"#), ["7"]);

    let sink = parse("command='a'\ntopics='retry'\ninput.topic='in'\nsink.command='q'").unwrap();
    assert!(matches!(sink.spec.output, Output::Store) && sink.nodes.query.is_some());
    assert_eq!(topics(&sink), ["in:4", "retry:4"]);

    let source = parse("command='a'\nsource.id='value'\noutput.topic=['a','b']").unwrap();
    assert!(source.spec.input.is_none() && source.spec.printed.is_some());
    assert_eq!(topics(&source), ["a:4", "b:4"]);

    let target = "bootstrap='{{services.b}}:9092'\n[failover]\n[services.b]\ncommand='kafka'";
    let mirror = parse(&format!("{}{target}", PROCESSOR.replace("'out'", "'in'"))).unwrap();
    assert!(
        matches!(mirror.spec.output, Output::Mirrored { .. }) && mirror.spec.failover.is_some()
    );
    assert_eq!(topics(&mirror), ["in:4"]);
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
        ("", "", "[sink]\ncommand = 'q'", ":8: `sink` is in excess"),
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
        let flags = crate::plan::patch::tests::patch(flags);
        Scenario::parse("s", &text)?.plan(&flags).map_err(|failure| failure.message)
    };
    let plan = scenario("kill app2", "app='other.toml'", &flag).unwrap();
    assert!(scenario("kill app3", "", &flag).unwrap_err().contains("unknown node app3"));
    assert!(scenario("kill app1", "", "--seed 1").unwrap_err().contains("needs --app"));
    assert!(scenario("kill n1", "app='a'", "--seed 1").unwrap_err().contains("with --app"));
    fs::write(dir.path().join("app.toml"), format!("instances = 1\n{PROCESSOR}")).unwrap();
    assert!(plan.cluster.auxiliary_plan().unwrap_err().message.contains("has changed"));
}
