//! Kills the process that contains librdkafka, which must end only its clients.

use std::fs;
use std::time::Duration;

use libtest_mimic::Trial;
use nix::sys::signal::Signal::{self, SIGABRT, SIGKILL};
use nix::sys::signal::kill;
use nix::unistd::Pid;
use serde_json::Value;

use crate::driver::{PROGRAM, Running, eventually, history_text, json, within};
use crate::evidence::TestDir;
use crate::needs::Need::{Docker, Namespaces, Serial, TwoCores};
use crate::needs::trial;
use crate::system_directory::MANIFEST;

pub(crate) fn trials() -> Vec<Trial> {
    vec![
        trial("client_crashes::run_stays_valid_in_namespaces", &[Namespaces, TwoCores], || {
            run_stays_valid("namespaces");
        }),
        trial("client_crashes::run_stays_valid_in_docker", &[Docker, Serial, TwoCores], || {
            run_stays_valid("docker");
        }),
        trial(
            "client_crashes::broker_that_librdkafka_cannot_test_gets_the_wire_client",
            &[Namespaces],
            broker_that_librdkafka_cannot_test_gets_the_wire_client,
        ),
    ]
}

/// Returns the host of librdkafka among the descendants of `pid`.
fn host_below(pid: i32) -> Option<i32> {
    if fs::read(format!("/proc/{pid}/cmdline")).ok()?.ends_with(b"\0--host-librdkafka\0") {
        return Some(pid);
    }
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).ok()?.flatten();
    let children = tasks.filter_map(|task| fs::read_to_string(task.path().join("children")).ok());
    children.collect::<String>().split_whitespace().find_map(|it| host_below(it.parse().ok()?))
}

/// Returns false if the run has no such process at present.
fn signal_host(run: &Running, signal: Signal) -> bool {
    host_below(run.pid().cast_signed()).is_some_and(|pid| kill(Pid::from_raw(pid), signal).is_ok())
}

fn run_stays_valid(backend: &str) {
    let results = TestDir::new();
    // A group gives its partitions to new members only after the sessions of the dead ones.
    let flags = "test --workload=queue,txn,eos --rate=60 --seed=5 --time-limit=24s --nemesis=none";
    let flags: Vec<_> = flags.split(' ').chain(["--backend", backend]).collect();
    let run = Running::spawn(results.path(), &flags);
    let history = results.path().join("latest/history.jsonl");
    for (earlier, signal) in [SIGKILL, SIGABRT].into_iter().enumerate() {
        eventually("an acknowledged send of the present clients", || {
            let text = fs::read_to_string(&history).unwrap_or_default();
            let present = text.split(r#""f":"client-crash""#).nth(earlier);
            present.is_some_and(|it| it.matches(r#""type":"ok","f":"send""#).count() > 50)
        });
        assert!(signal_host(&run, signal));
    }
    let (code, text) = run.wait();
    assert_eq!(code, Some(0), "{text}");
    let warnings = json(results.path(), "verdict.json")["stats"]["warnings"].to_string();
    assert!(warnings.contains("librdkafka crashed 2 times, first at"), "{warnings}");
    assert!(warnings.contains("SIGKILL"), "{warnings}");
    let history = history_text(results.path());
    let events = history.lines().map(|line| serde_json::from_str::<Value>(line).expect("an event"));
    let events: Vec<_> = events.collect();
    let last_crash = events.iter().rposition(|it| it["f"] == "client-crash").expect("a crash");
    for function in ["send", "poll", "txn"] {
        let is_ok = |it: &Value| it["f"] == function && it["type"] == "ok";
        assert!(events[last_crash..].iter().any(is_ok), "no {function} succeeded after the crash");
    }
    let sends = |kind: &[&str]| {
        events
            .iter()
            .filter(|it| it["f"] == "send" && kind.iter().any(|k| it["type"] == *k))
            .count()
    };
    assert_eq!(sends(&["invoke"]), sends(&["ok", "fail", "info"]));
}

fn broker_that_librdkafka_cannot_test_gets_the_wire_client() {
    let results = TestDir::new();
    let system = results.path().join("acme");
    fs::create_dir(&system).expect("a directory");
    fs::write(system.join("system.toml"), format!("program = '{PROGRAM}'{MANIFEST}"))
        .expect("a file");
    let system = format!("--system={}", system.display());
    let flags = ["--workload=queue", "--nemesis=none", "--time-limit=3s", "--recovery-limit=3s"];
    let run = Running::spawn(results.path(), &[&["test", &system], &flags[..]].concat());
    let clients = || {
        let runs = rig::store::list(results.path()).unwrap_or_default();
        runs.iter()
            .filter_map(|it| Some(it.read_test().ok()?.plan.client.to_string()))
            .collect::<Vec<_>>()
    };
    within(Duration::from_secs(120), "the second run", || {
        signal_host(&run, SIGKILL);
        clients().len() == 2
    });
    let (code, text) = run.wait();
    assert_eq!((code, clients()), (Some(0), vec!["librdkafka".into(), "wire".into()]), "{text}");
    assert_eq!(text.matches("repeating the run with --client wire").count(), 1, "{text}");
}
