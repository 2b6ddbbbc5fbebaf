//! Tests `--app` with a processor that is this test binary.

use std::time::Duration;
use std::{env, fs};

use libtest_mimic::Trial;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use rdkafka::{ClientConfig, Message as _};
use serde_json::Value;

use crate::driver::{highwater, json, output_text};
use crate::evidence::TestDir;
use crate::needs::{Need, trial};

/// The first argument that makes this binary the processor.
const PROCESSOR: &str = "--processor";
/// A credential that the processor prints.
const PASSWORD: &str = "hunter2hunter2";
/// In place of a suffix: the processor commits before it writes, and is not a static member.
const COMMIT_FIRST: &str = "commit-first";
const KILL: &[&str] = &["--time-limit=2s", "--nemesis-script=1s kill app1 as k; 1200ms heal k"];

pub(crate) fn trials() -> Vec<Trial> {
    vec![
        trial("app_runs::application_that_cannot_start_is_rejected", &[Need::Namespaces], rejected),
        trial(
            "app_runs::killed_processor_is_valid",
            &[Need::Namespaces, Need::OneCore],
            killed_processor_is_valid,
        ),
        trial(
            "app_runs::dropped_records_are_lost_and_not_replayed_implicitly",
            &[Need::Namespaces, Need::OneCore],
            dropped_records_are_lost_and_not_replayed_implicitly,
        ),
        trial(
            "app_runs::default_run_exposes_an_early_commit",
            &[Need::Namespaces, Need::OneCore],
            default_run_exposes_an_early_commit,
        ),
    ]
}

fn rejected() {
    let dir = TestDir::new();
    let [script, file] = ["run.sh", "app.toml"].map(|name| dir.path().join(name));
    fs::write(&script, "#!/bin/sh\r\n").unwrap();
    for (command, cause) in
        [("./run.sh {{bootstrap}}", "Windows line endings"), ("sh {bootstrap}", "{{bootstrap}}")]
    {
        let text = format!("command = '{command}'\ninput.topic = 'in'\noutput.topic = 'out'\n");
        fs::write(&file, text).unwrap();
        let (app, results) = (file.to_string_lossy(), dir.path().to_string_lossy());
        let output = highwater(&["test", "--app", &app, "--results", &results]);
        assert!(output_text(&output).contains(cause), "{}", output_text(&output));
        assert!(output.status.code() > Some(2));
    }
}

fn killed_processor_is_valid() {
    let ledger = run(&TestDir::new(), "never", KILL, 0);
    assert!(ledger["delivered"].as_u64() > Some(0), "{ledger}");
    assert_eq!([&ledger["lost_by_application"], &ledger["unverified"]], [0, 0], "{ledger}");
}

fn dropped_records_are_lost_and_not_replayed_implicitly() {
    let dir = TestDir::new();
    let ledger = run(&dir, "0", KILL, 1);
    assert!(ledger["lost_by_application"].as_u64() > Some(0), "{ledger}");
    assert_eq!(ledger["lost_by_cluster"], 0, "{ledger}");

    let (results, file) = (dir.path().to_string_lossy(), dir.path().join("app.toml"));
    let replay = ["replay", "latest", "--print-scenario", "--results", &results];
    let refused = highwater(&replay);
    assert!(!refused.status.success() && output_text(&refused).contains("confirm it with --app"));
    let confirmed = highwater(&[&replay[..], &["--app", &file.to_string_lossy()]].concat());
    let scenario = output_text(&confirmed);
    assert!(
        scenario.contains("kill app1") && scenario.contains("app = \"app.toml\""),
        "{scenario}"
    );
}

fn default_run_exposes_an_early_commit() {
    let dir = TestDir::new();
    let ledger = run(&dir, COMMIT_FIRST, &["--time-limit=7s"], 1);
    assert!(ledger["lost_by_application"].as_u64() > Some(0), "{ledger}");
    assert_eq!(json(dir.path(), "verdict.json")["situations"]["writes-held"]["reached"], true);
    let log = fs::read_to_string(dir.path().join("latest/driver.log")).unwrap();
    assert!(log.contains("removed app1 from group"), "{log}");
}

/// Tests a processor that drops the ids with this suffix, and returns the application's ledger.
fn run(dir: &TestDir, dropped_suffix: &str, flags: &[&str], exit_code: i32) -> Value {
    let file = dir.path().join("app.toml");
    let program = env::current_exe().unwrap();
    let text = format!(
        "command = ['{}', '{PROCESSOR}', '{{{{bootstrap}}}}', '{dropped_suffix}']\n\
         instances = 1\nordered = true\noutput-delay = '1s'\nenv.PASSWORD = '{PASSWORD}'\n\
         input = {{ topic = 'in', partitions = 2, value = '{{{{id}}}}' }}\n\
         output = {{ topic = 'out', id = {{ regex = 'id=(\\d+)' }} }}\n",
        program.display()
    );
    fs::write(&file, text).unwrap();
    let (app, results) = (file.to_string_lossy(), dir.path().to_string_lossy());
    let output = highwater(&[&["test", "--app", &app, "--results", &results], flags].concat());
    assert_eq!(output.status.code(), Some(exit_code), "{}", output_text(&output));
    let log = fs::read_to_string(dir.path().join("latest/app1/logs/stdout.log")).unwrap();
    for (name, text) in [("log", log), ("history", crate::driver::history_text(dir.path()))] {
        assert!(text.contains("using [hidden]") && !text.contains(PASSWORD), "{name}");
    }
    json(dir.path(), "verdict.json")["ledger"]["application"].take()
}

/// If the arguments ask for it, copies records at least once until the process is killed.
pub(crate) fn run_processor_if_requested() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [PROCESSOR, bootstrap, dropped_suffix] =
        arguments.iter().map(String::as_str).collect::<Vec<_>>()[..]
    else {
        return;
    };
    println!("using {}", env::var("PASSWORD").unwrap());
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap);
    let producer: BaseProducer =
        config.clone().set("enable.idempotence", "true").set("linger.ms", "0").create().unwrap();
    // A static member gets its partitions back without waiting for its old session to expire.
    if dropped_suffix != COMMIT_FIRST {
        config.set("group.instance.id", "only");
    }
    config.set("group.id", "copier");
    config.set("enable.auto.commit", "false").set("auto.offset.reset", "earliest");
    let consumer: BaseConsumer = config.create().unwrap();
    consumer.subscribe(&["in"]).unwrap();
    loop {
        let Some(Ok(message)) = consumer.poll(Duration::from_secs(1)) else { continue };
        let id = String::from_utf8_lossy(message.payload().unwrap());
        let commit = || while consumer.commit_message(&message, CommitMode::Sync).is_err() {};
        if dropped_suffix == COMMIT_FIRST {
            commit();
        }
        if !id.ends_with(dropped_suffix) {
            let value = format!("id={id}");
            let record = BaseRecord::<(), _>::to("out").partition(message.partition());
            producer.send(record.payload(&value)).unwrap();
            while producer.in_flight_count() > 0 {
                producer.poll(Duration::from_millis(1));
            }
        }
        commit();
    }
}
