//! Tests `--system DIR` with the in-repo broker, described as a system without capabilities.

use std::fs;

use crate::driver::{PROGRAM, highwater, json, output_text};
use crate::evidence::TestDir;

pub(crate) const MANIFEST: &str = r#"
args = ["broker", "--config", "{{properties}}"]
max-brokers = 1
first-id = 7

[config]
node.id = "{{id}}"
cluster.id = "{{cluster-id}}"
process.roles = "{{roles}}"
listeners = "CLIENT://{{address}}:9092,CONTROLLER://{{address}}:9093"
inter.broker.listener.name = "CLIENT"
controller.listener.names = "CONTROLLER"
controller.quorum.voters = "{{voters}}"
log.dirs = "{{data-dir}}"
offsets.topic.replication.factor = 1
offsets.topic.num.partitions = 1
group.initial.rebalance.delay.ms = 0

[ready]
command = ["{{program}}", "--version"]
"#;

pub(crate) fn described_system_runs_but_is_not_replayed_implicitly() {
    let dir = TestDir::new();
    let results = dir.path().display().to_string();
    let system = format!("{results}/acme");
    fs::create_dir(&system).expect("create the directory");
    fs::write(format!("{system}/system.toml"), format!("program = '{PROGRAM}'{MANIFEST}"))
        .expect("write the manifest");
    let run = |arguments: &[&str], exit: i32| {
        let output = highwater(&[arguments, &["--results", &results]].concat());
        assert_eq!(output.status.code(), Some(exit), "{}", output_text(&output));
        output_text(&output)
    };
    let scenarios = ["scenario", "run", "intercepted-clients", "bad-links", "--system", &system];
    let text = run(&scenarios, 0);
    assert!(text.contains("bad-links on acme: unsupported: it needs 3 brokers"), "{text}");
    run(&["scenario", "run", "bad-links", "--system", &system], 2);
    assert_eq!(json(dir.path(), "verdict.json")["checks"]["disks"]["status"], "skipped");

    let history = format!("{results}/shared.jsonl");
    fs::write(&history, crate::driver::history_text(results.as_ref())).expect("copy the history");
    for input in [history, format!("{results}/latest")] {
        assert!(run(&["replay", &input, "--anomaly=lost-write"], 64).contains("--system"));
        run(&["replay", &input, "--print-scenario", "--system", &system], 0);
    }
}

pub(crate) fn broker_may_choose_its_id_and_advertised_port() {
    let dir = TestDir::new();
    let results = dir.path().display().to_string();
    let own = r#"node.id = 42
advertised.listeners = "CLIENT://{{address}}:19092""#;
    let manifest =
        MANIFEST.replace(r#"node.id = "{{id}}""#, own).replace("{{voters}}", "42@{{address}}:9093");
    fs::write(dir.path().join("system.toml"), format!("program = '{PROGRAM}'{manifest}"))
        .expect("write the manifest");
    let output = highwater(&[
        "test",
        &format!("--system={results}"),
        &format!("--results={results}"),
        "--nemesis-script=500ms kill leader as k; 1s heal k",
        "--idempotence=false",
        "--time-limit=2s",
        "--rate=100",
    ]);
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
    let history = crate::driver::history_text(results.as_ref());
    assert!(history.contains(r#""brokers":{"n7":42}"#));
    let checks = &json(dir.path(), "verdict.json")["checks"];
    for check in ["recovery.library-writes", "recovery.library-reads"] {
        assert_eq!(checks[check]["status"], "passed", "{check}");
    }
}

pub(crate) fn run_is_unknown_if_only_the_rig_can_read() {
    let dir = TestDir::new();
    let results = dir.path().display().to_string();
    fs::write(dir.path().join("system.toml"), format!("program = '{PROGRAM}'{MANIFEST}"))
        .expect("write the manifest");
    // The broker holds each Fetch of librdkafka. The rig's own client ignores these configs.
    let flags = "--nemesis=none --time-limit=1s --rate=20 --topics=t --partitions=1 --consumers=0 \
        --idempotence=false --recovery-limit=3s \
        --consumer-config=fetch.min.bytes=1000000 --consumer-config=fetch.wait.max.ms=60000";
    let places = [format!("--system={results}"), format!("--results={results}")];
    let arguments = ["test", &places[0], &places[1]].into_iter().chain(flags.split_whitespace());
    let output = highwater(&arguments.collect::<Vec<_>>());
    let text = output_text(&output);
    assert_eq!(output.status.code(), Some(2), "{text}");
    assert!(text.contains("UNKNOWN: librdkafka could not read to the end of t-0"), "{text}");
    assert_eq!(json(dir.path(), "verdict.json")["durability"]["valid"], true);
}

pub(crate) fn prepared_files_survive_a_power_loss() {
    let dir = TestDir::new();
    let results = dir.path().display().to_string();
    let start = format!(
        r#"program = "sh"
prepare = [["sh", "-c", 'echo 1 >"$0"', "{{{{data-dir}}}}/formatted"]]
args = ["-c", 'test -s "$0" && exec "$@"', "{{{{data-dir}}}}/formatted", '{PROGRAM}', "#
    );
    let manifest = MANIFEST.replace("args = [", &start).replace(r#""--version""#, r#""-c", ":""#);
    fs::write(format!("{results}/system.toml"), manifest).expect("write the manifest");
    let output = highwater(&[
        "test",
        &format!("--system={results}"),
        &format!("--results={results}"),
        "--system-config=log.durability=fsync",
        "--nemesis-script=1s power-off n7 as p; 1500ms heal p",
        "--time-limit=4s",
        "--recovery-limit=20s",
        "--rate=100",
    ]);
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
}

/// A second broker as a service, and a service that has no handler for SIGTERM.
const SERVICES: &str = r#"
[services.store]
command = "'PROGRAM' broker --config {{config-dir}}/store.properties"
templates = ["store.properties"]
ready = { port = 9092 }
setup = "touch {{data-dir}}/../set-up"

[services.idle]
after = ["store"]
prepare = "test -e {{data-dir}}/../../service-store/set-up"
command = "sleep 600"
"#;

const STORE: &str = "node.id=1
process.roles=broker,controller
listeners=CLIENT://{{address}}:9092,CONTROLLER://{{address}}:9093
inter.broker.listener.name=CLIENT
controller.listener.names=CONTROLLER
controller.quorum.voters=1@{{address}}:9093
log.dirs={{data-dir}}
";

pub(crate) fn services_start_first_and_are_targets_of_faults() {
    let dir = TestDir::new();
    let results = dir.path().display().to_string();
    let manifest = format!(
        r#"program = '{PROGRAM}'
templates = ["store.txt"]
prepare = [["test", "-e", "../service-store/set-up"]]{MANIFEST}{}"#,
        SERVICES.replace("PROGRAM", PROGRAM)
    );
    for (name, text) in [
        ("system.toml", manifest.as_str()),
        ("store.properties", STORE),
        ("store.txt", "listeners=CLIENT://{{services.store}}:9092"),
    ] {
        fs::write(dir.path().join(name), text).expect("write the system's file");
    }
    let output = highwater(&[
        "test",
        &format!("--system={results}"),
        &format!("--results={results}"),
        "--nemesis-script=100ms kill service-store; 100ms stop service-idle; \
         200ms partition isolate-one service-store",
        "--time-limit=2s",
        "--rate=100",
    ]);
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
    let read = |file: &str| fs::read_to_string(format!("{results}/latest/{file}")).expect(file);
    assert!(read("service-store/config/store.properties").contains(&read("n7/config/store.txt")));
    let history = crate::driver::history_text(results.as_ref());
    let events = |outcome: &str| {
        let outcome = format!(r#""outcome":"{outcome}""#);
        history.lines().filter(|line| line.contains(&outcome) && line.contains("service-")).count()
    };
    assert!(events("installed") > 0, "{}", output_text(&output));
    assert!(events("healed") >= events("installed"), "{}", output_text(&output));
}
