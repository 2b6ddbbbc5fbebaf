//! Tests `watch` against a broker on the loopback interface.

use std::fs;
use std::io::{self, Write as _};
use std::net::TcpStream;

use nix::sys::signal::Signal;
use wire::requests;

use crate::driver::{Running, eventually, json, send};
use crate::evidence::TestDir;
use crate::existing_cluster::broker;
use crate::loopback::{Loopback, call};

/// Starts a watch of one partition, and waits until it has consumed some records.
fn start(dir: &TestDir, cluster: &Loopback, window: &str) -> Running {
    let server = cluster.clients[0];
    let line = format!(
        "watch --bootstrap-server {server} --partitions 1 --metrics 0 --check-window {window}"
    );
    let mut run = Running::spawn(dir.path(), &line.split(' ').collect::<Vec<_>>());
    run.await_log("/metrics");
    eventually("consumed records", || metric(dir, "consumed_records_total") > 50.0);
    run
}

fn metric(dir: &TestDir, name: &str) -> f64 {
    let log = fs::read_to_string(dir.path().join("latest/driver.log")).unwrap();
    let (port, _) = log.split_once("http://127.0.0.1:").unwrap().1.split_once('/').unwrap();
    let mut stream = TcpStream::connect(format!("127.0.0.1:{port}")).unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    let body = io::read_to_string(stream).unwrap();
    let line = body.lines().find(|line| line.starts_with(&format!("highwater_watch_{name}{{")));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).expect(&body)
}

pub(crate) fn outage_is_reported_and_verdict_is_valid() {
    let (dir, cluster) = (TestDir::new(), broker(""));
    let mut run = start(&dir, &cluster, "32MiB");
    send(Signal::SIGSTOP, cluster.process(0));
    eventually("an outage", || metric(&dir, "available") < 1.0);
    run.await_log("broker n1 is unreachable");
    run.signal(Signal::SIGINT);
    run.await_log("waiting up to");
    send(Signal::SIGCONT, cluster.process(0));
    let (code, stderr) = run.wait();
    assert_eq!(code, Some(0), "{stderr}");
    let checks = json(dir.path(), "verdict.json")["checks"].take();
    for unobserved in ["node-crash", "offset-commit"] {
        assert_eq!(checks[unobserved]["status"], "skipped", "{checks}");
    }
    let outages = json(dir.path(), "availability.json")["outages"].take();
    assert!(outages.as_array().unwrap().iter().any(|it| it["leader"] == "n1"), "{outages}");
    let history = fs::read_to_string(dir.path().join("latest/history.jsonl")).unwrap();
    assert!(history.contains(r#""f":"metadata-change""#));
}

pub(crate) fn consumed_records_that_disappear_later_are_lost() {
    let (dir, cluster) = (TestDir::new(), broker(""));
    let run = start(&dir, &cluster, "4KiB");
    let topic = json(dir.path(), "test.json")["plan"]["queue"]["topics"][0].take();
    let request = requests::delete_records(topic.as_str().unwrap(), 0, 30, 10_000);
    call(cluster.clients[0], 2, &request).unwrap();
    run.signal(Signal::SIGINT);
    let (code, stderr) = run.wait();
    assert_eq!(code, Some(1), "{stderr}");
    let history = fs::File::open(dir.path().join("latest/history.jsonl")).unwrap();
    let whole =
        diagnosis::judge(&history::History::read(history).unwrap(), &checkers::Options::default())
            .ledger
            .unwrap();
    assert!(whole.lost > 0);
    assert_eq!(json(dir.path(), "verdict.json")["ledger"], serde_json::json!(whole));
    assert!(dir.path().join("latest/excerpt/report.html").exists());
}
