//! Tests schemas, reference runs and HTTP inputs with applications that are this test binary.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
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

/// The first argument that makes this binary an application.
const APPLICATION: &str = "--shaped-application";

pub(crate) fn trials() -> Vec<Trial> {
    let needs = [Need::Namespaces, Need::OneCore];
    vec![
        trial("app_shapes::count_in_memory_is_wrong_and_filter_is_not", &needs, count_in_memory),
        trial("app_shapes::only_accepted_requests_can_be_lost", &needs, accepted_requests),
    ]
}

fn count_in_memory() {
    let verdict = run(
        "counter",
        "input = { topic = ['a', 'b'], partitions = 1, rate = 10, schema = 'order.proto' }
         output = [{ topic = 'some', reference.fields = 'key' }, { topic = 'count', reference.key = 'key' }]",
    );
    let anomalies: Vec<_> = verdict["anomalies"].as_object().unwrap().keys().collect();
    assert_eq!(anomalies, ["wrong-output"], "{verdict}");
    assert_eq!(verdict["anomalies"]["wrong-output"]["count"], 1, "{verdict}");
    let ledger = &verdict["ledger"]["application"];
    assert!(["delivered", "filtered"].iter().all(|it| ledger[it].as_u64() > Some(0)), "{ledger}");
}

fn accepted_requests() {
    let verdict = run(
        "server",
        "patience = '3s'
         input = { url = 'http://{{address}}:8080/{{id}}', value = '' }
         output = { topic = 'out', id = 'value' }",
    );
    assert_eq!(verdict["ledger"]["application"]["lost_by_application"], 1, "{verdict}");
}

/// Kills the application once, and returns the verdict, which must be INVALID.
fn run(kind: &str, tables: &str) -> Value {
    let (dir, program) = (TestDir::new(), env::current_exe().unwrap());
    let command = format!("command = ['{}', '{APPLICATION}', '{kind}']", program.display());
    let app = format!("{command}\nenv-file = '.env'\ninstances = 1\noutput-delay = '1s'\n{tables}");
    for (name, text) in [
        ("app.toml", app.as_str()),
        (".env", "\u{feff}BROKERS={{bootstrap}}\r\nSTATE={{data-dir}}/state\r\n"),
        ("order.proto", "syntax = 'proto3'; message Order { int64 id = 1; string key = 2; }"),
    ] {
        fs::write(dir.path().join(name), text).unwrap();
    }
    let output = highwater(&[
        "test",
        &format!("--app={}/app.toml", dir.path().display()),
        &format!("--results={}", dir.path().display()),
        "--time-limit=2s",
        "--nemesis-script=1s kill app1 as k; 1200ms heal k",
    ]);
    assert_eq!(output.status.code(), Some(1), "{}", output_text(&output));
    json(dir.path(), "verdict.json")
}

/// If the arguments name an application, runs it until the process is killed.
pub(crate) fn run_application_if_requested() {
    if env::args().nth(1).as_deref() != Some(APPLICATION) {
        return;
    }
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", env::var("BROKERS").unwrap());
    let producer: BaseProducer = config.clone().set("linger.ms", "0").create().unwrap();
    let send = |topic: &str, value: &[u8]| {
        producer.send(BaseRecord::to(topic).key("all").payload(value)).unwrap();
        while producer.in_flight_count() > 0 {
            producer.poll(Duration::from_millis(1));
        }
    };
    if env::args().nth(2).unwrap() == "server" { serve(&send) } else { count(config, &send) }
}

/// Copies the records with an even key, and counts all in memory.
fn count(mut config: ClientConfig, send: &dyn Fn(&str, &[u8])) {
    config.set("group.id", "counter").set("group.instance.id", "only");
    config.set("enable.auto.commit", "false").set("auto.offset.reset", "earliest");
    let consumer: BaseConsumer = config.create().unwrap();
    consumer.subscribe(&["a", "b"]).unwrap();
    for (count, message) in (1_i64..).zip(consumer.iter().flatten()) {
        if message.key().unwrap().last().unwrap() % 2 == 0 {
            send("some", message.payload().unwrap());
        }
        send("count", &count.to_be_bytes());
        while consumer.commit_message(&message, CommitMode::Sync).is_err() {}
    }
}

/// Rejects every fifth id. After a restart, it accepts one id without writing it.
fn serve(send: &dyn Fn(&str, &[u8])) {
    let mut drops_next = fs::File::create_new(env::var("STATE").unwrap()).is_err();
    for mut stream in TcpListener::bind("0.0.0.0:8080").unwrap().incoming().flatten() {
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let id = head[0].split([' ', '/']).nth(2).unwrap();
        let status = if id.ends_with(['0', '5']) { 503 } else { 202 };
        if status == 202 && !std::mem::take(&mut drops_next) {
            send("out", id.as_bytes());
        }
        let response = format!("HTTP/1.1 {status} Status\r\nContent-Length: 0\r\n\r\n");
        stream.write_all(response.as_bytes()).unwrap();
    }
}
