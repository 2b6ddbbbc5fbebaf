//! Tests complete `highwater test` runs.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::unistd::geteuid;
use serde_json::Value;

use crate::driver::{PROGRAM, Running, highwater, json, output_text};
use crate::evidence::TestDir;
use crate::needs::{Need, Ran};

/// UID and GID of the unprivileged `nobody` account.
const UNPRIVILEGED_ID: u32 = 65534;

/// A kill, a pause and a network partition each affect clients. The verdict is valid, and `check`
/// reproduces it.
pub(crate) fn valid_and_recheck_agrees(system: &str, backend: &str) {
    let results = TestDir::new();
    // Each fault targets a leader, and outlasts the 3 s send timeout even if it starts late. The
    // paused node may never lead again, so the first probes, which are due by 1.5 s, come before.
    let script = "3s pause leader as p; 10s heal p; 12s kill leader as k; 19s heal k; \
                  21s partition clients-from-leader as c; 28s heal c";
    // A verdict needs most writes without a fault to succeed. The script leaves few such seconds, and
    // cold JVMs on a slow host time out the first ones.
    let (rate, warm_up) = if system == "kafka" {
        ("--rate=20", "--warm-up=25s")
    } else {
        ("--rate=100", "--warm-up=0s")
    };
    let load = ["test", "--seed=5", "--time-limit=29s", rate, warm_up];
    let flags = ["--system", system, "--backend", backend, "--nemesis-script", script];
    let run = Running::spawn(results.path(), &[&load[..], &flags].concat());
    let (code, said_then) = run.wait();
    assert_eq!(code, Some(0), "{said_then}");
    let verdict = json(results.path(), "verdict.json");
    assert_eq!(verdict["valid"], Value::Bool(true), "{verdict}");
    faults_were_injected_and_affected_clients(&verdict);
    files_are_complete(results.path());
    if system == "highwater" {
        replicas_were_probed(results.path());
    }

    // The history of a valid run is compressed, but commands take its former name.
    let history = results.path().join("latest/history.jsonl");
    let later = highwater(&["check", &history.to_string_lossy(), "--format", "json"]);
    assert_eq!(later.status.code(), Some(0), "{}", output_text(&later));
    let judged: Value = serde_json::from_slice(&later.stdout).expect("JSON");
    assert_eq!(judged, verdict, "`check` and the run disagree on the verdict");
    let listed = highwater(&["runs", "--results", &results.path().to_string_lossy()]);
    assert!(output_text(&listed).contains("valid"), "{}", output_text(&listed));
    let shown = highwater(&["show", "--results", &results.path().to_string_lossy()]);
    assert!(output_text(&shown).contains("VALID"), "{}", output_text(&shown));
}

/// The pause must wait for its node to restart, which takes three of its seven seconds.
pub(crate) fn late_fault_of_a_script_lasts_as_long_as_planned() {
    let results =
        stays_valid("8500ms", "500ms kill n1 as k; 1s pause n1 as p; 4s heal k; 8s heal p");
    let verdict = json(results.path(), "verdict.json");
    let windows = verdict["stats"]["fault_windows"].as_array().expect("windows");
    let pause = windows.iter().find(|it| it["fault"] == "pause").expect("the pause took effect");
    let [start, end] = ["start_ns", "end_ns"].map(|it| pause[it].as_u64().expect("a time"));
    assert!(end - start >= 6_900_000_000, "{pause}");
}

/// Every lane is valid although a broker is down for part of the run.
pub(crate) fn lanes_are_valid_across_a_restart() {
    let results = TestDir::new();
    let script = "--nemesis-script=3s stop n2; 6s start n2";
    let flags = ["test", "--workload=lanes", "--seed=1", "--rate=20", "--time-limit=10s", script];
    let (code, output) = Running::spawn(results.path(), &flags).wait();
    assert_eq!(code, Some(0), "{output}");
    let verdict = json(results.path(), "verdict.json");
    assert_eq!(verdict["checks"]["lanes.modelled"]["status"], "passed", "{verdict}");
    assert!(verdict["ledger"]["removed"].as_u64() > Some(0), "{verdict}");
}

/// If nodes run out of file descriptors, the verdict is unknown and the report leads with that
/// cause. The broker keeps within its limit, so a wrapper takes most of its descriptors.
pub(crate) fn open_file_limit_is_not_a_violation() {
    let results = TestDir::new();
    let leaking = results.path().join("leaking-broker");
    let leak = "ulimit -n 256; for _ in {1..140}; do exec {fd}</dev/null; done";
    fs::write(&leaking, format!("#!/bin/bash\n{leak}\nexec '{PROGRAM}' \"$@\"\n")).expect("a file");
    fs::set_permissions(&leaking, Permissions::from_mode(0o755)).expect("the file exists");
    let [leaking, results] = [&*leaking, results.path()].map(|path| path.to_string_lossy());
    let run =
        "test --partitions=4 --topic-config=segment.bytes=1000 --nemesis=none --time-limit=5s";
    let paths = ["--recovery-limit=5s", "--program", &leaking, "--results", &results];
    let output = highwater(&run.split(' ').chain(paths).collect::<Vec<_>>());
    let output_text = output_text(&output);
    assert_eq!(output.status.code(), Some(2), "{output_text}");
    let report = output_text.split("UNKNOWN").nth(1).unwrap_or_default();
    let first = report.lines().skip(1).take(2).collect::<Vec<_>>().join(" ");
    assert!(first.contains("ran out of open files"), "{output_text}");
}

/// Regression test: a `disk-full` heal that failed during a `disk-error` was never retried.
pub(crate) fn disk_full_heals_after_disk_error() {
    let results = TestDir::new();
    let script = "1s disk-full n3 as f; 2s disk-error n3 as e; 3s heal f; 4s heal e";
    let run = Running::start(
        "highwater",
        results.path(),
        &["--time-limit", "6s", "--recovery-limit", "20s", "--nemesis-script", script],
    );
    let (code, output_text) = run.wait();
    assert_eq!(code, Some(0), "{output_text}");
    let log = fs::read_to_string(results.path().join("latest/nemesis.log")).expect("a log");
    let heals: Vec<&str> = log
        .lines()
        .filter(|line| line.contains("free-disk") && line.contains("\"phase\":\"done\""))
        .collect();
    assert!(
        matches!(heals[..], [first, last] if first.contains("failed") && last.contains("healed")),
        "{log}"
    );
}

/// Regression test: a `disk-full` fault healed during a power-off reappeared at power-on.
pub(crate) fn disk_full_heals_during_power_off() {
    stays_valid("7s", "1s disk-full n3 as f; 2s power-off n3 as p; 3s heal f; 4s heal p");
}

/// Runs `script` with `log.durability=fsync`, asserts a valid verdict, and returns the results
/// directory.
fn stays_valid(time_limit: &str, script: &str) -> TestDir {
    let results = TestDir::new();
    let run = Running::start(
        "highwater",
        results.path(),
        &[
            "--time-limit",
            time_limit,
            "--recovery-limit=20s",
            "--system-config=log.durability=fsync",
            "--nemesis-script",
            script,
        ],
    );
    let (code, output_text) = run.wait();
    assert_eq!(code, Some(0), "{output_text}");
    results
}

/// With fsync, no record is unsynced, so `lose-tail` must tear nothing even on every replica.
pub(crate) fn lose_tail_spares_synced_records() {
    stays_valid("3s", "1s lose-tail n1,n2,n3 as a; 1500ms heal a");
}

/// A node must not keep running after its disk loses power, or it could see a sync succeed and
/// acknowledge lost data. Most such nodes would exit on an I/O error, which the exit codes reveal.
pub(crate) fn power_off_kills_the_nodes() {
    // On a busy host, each restart of all nodes delays the next step by up to four seconds.
    let results = stays_valid(
        "20s",
        "1s power-off n1,n2,n3 as a; 1300ms heal a; 2s power-off n1,n2,n3 as b; 2300ms heal b; \
         3s power-off n1,n2,n3 as c; 3300ms heal c; 4s power-off n1,n2,n3 as d; 4300ms heal d",
    );
    let log = fs::read_to_string(results.path().join("latest/nemesis.log")).expect("a log");
    // 137 = 128 + SIGKILL.
    let killed = log.matches(r#""code":137"#).count();
    assert_eq!((killed, log.matches(r#""code":"#).count()), (12, 12), "{log}");
}

fn faults_were_injected_and_affected_clients(verdict: &Value) {
    let windows = verdict["stats"]["fault_windows"].as_array().expect("windows");
    for fault in ["kill", "pause", "partition"] {
        let felt = windows.iter().filter(|window| window["fault"] == fault).any(|window| {
            let outcomes = &window["outcomes"];
            outcomes["info"].as_u64().unwrap_or(0) + outcomes["fail"].as_u64().unwrap_or(0) > 0
        });
        assert!(felt, "{fault} affected no client: {windows:?}");
    }
}

/// Asserts that the observer probed each node directly and saw it lead a partition.
fn replicas_were_probed(results: &Path) {
    let history = crate::driver::history_text(results);
    let events = history.lines().filter(|line| line.contains(r#""f":"probe""#));
    let seen: Vec<Value> =
        events.map(|line| serde_json::from_str(line).expect("an event")).collect();
    for node in ["n1", "n2", "n3"] {
        let led =
            |event: &&Value| event["value"]["node"] == node && event["value"]["leads"] == true;
        let led =
            seen.iter().find(led).unwrap_or_else(|| panic!("{node} was never observed as leader"));
        assert_eq!(led["process"], "observer", "{led}");
        assert!(led["value"]["asked_ns"].as_u64() <= led["time"].as_u64(), "{led}");
    }
}

fn files_are_complete(results: &Path) {
    let test = json(results, "test.json");
    assert_eq!(test["plan"]["seed"], 5);
    assert_eq!(test["settings"]["n1"]["process.roles"], "broker,controller");
    assert_eq!(test["effective_settings"]["n2"]["node.id"]["value"], "2");
    assert!(test["ready_ms"].as_u64().expect("a number") > 0);
    for file in [
        "history.jsonl.zst",
        "nemesis.log",
        "driver.log",
        "n1/logs/stdout.log",
        "n3/config/server.properties",
    ] {
        let path = results.join("latest").join(file);
        assert!(
            fs::metadata(&path).is_ok_and(|meta| meta.len() > 0),
            "{} is missing",
            path.display()
        );
    }
}

/// A run works unprivileged: as the current user, or as `nobody` if that is root.
pub(crate) fn works_without_root(system: &str) -> Ran {
    let results = TestDir::new();
    fs::set_permissions(results.path(), Permissions::from_mode(0o777)).expect("it can be opened");
    // The binary and the jars may be in directories that only root can access.
    let program = results.path().join("highwater");
    fs::copy(PROGRAM, &program).expect("it can be copied");
    let cache = results.path().join("xdg/highwater");
    if system == "kafka" {
        let home = || PathBuf::from(std::env::var_os("HOME").expect("HOME")).join(".cache");
        let caches = std::env::var_os("XDG_CACHE_HOME").map_or_else(home, PathBuf::from);
        copy_world_readable(&caches.join("highwater"), &cache);
    }
    let unprivileged = |arguments: &[&str]| {
        let mut command = Command::new(&program);
        if geteuid().is_root() {
            command.uid(UNPRIVILEGED_ID).gid(UNPRIVILEGED_ID);
        }
        command
            .args(arguments)
            .env("HOME", results.path())
            .env("XDG_CACHE_HOME", results.path().join("xdg"))
            .current_dir(results.path())
            .output()
            .expect("the command runs")
    };
    let printed = output_text(&unprivileged(&["nemeses"]));
    let namespaces = printed.lines().find_map(|line| line.strip_prefix("namespaces "));
    let namespaces =
        namespaces.unwrap_or_else(|| panic!("the backend is not mentioned: {printed}")).trim();
    if let Some(why) = namespaces.strip_prefix("no: ") {
        return Ran::Lacking(Need::Namespaces, format!("without root, {why}"));
    }
    let test = ["test", "--system", system, "--rate", "300", "--seed", "6", "--results", "runs"];
    let output = unprivileged(&[&test[..], &["--time-limit", "12s"]].concat());
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
    ().into()
}

/// Copies a directory recursively and makes the copy world-readable and world-writable.
fn copy_world_readable(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    fs::set_permissions(to, Permissions::from_mode(0o777)).expect("it can be opened");
    for entry in fs::read_dir(from).expect("a directory").flatten() {
        let to = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_world_readable(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), &to).expect("it can be copied");
            fs::set_permissions(&to, Permissions::from_mode(0o666)).expect("it can be opened");
        }
    }
}

/// The first incident of a run without fault options exposes unclean elections.
pub(crate) fn default_run_exposes_an_unsafe_config(system: &str) {
    let results = TestDir::new();
    let flags = [
        if system == "highwater" { "--time-limit=15s" } else { "--time-limit=40s" },
        "--topic-config=unclean.leader.election.enable=true",
        "--topic-config=min.insync.replicas=1",
    ];
    let (code, output) = Running::start(system, results.path(), &flags).wait();
    assert_eq!(code, Some(1), "{output}");
    let verdict = json(results.path(), "verdict.json");
    assert!(verdict["ledger"]["lost"].as_u64() > Some(0), "{verdict}");
    assert_eq!(verdict["situations"]["only-out-of-sync-alive"]["reached"], true, "{verdict}");
}

/// A broker that has fetched uncommitted voters of a dynamic quorum may never register.
pub(crate) fn broker_starts_after_the_first_commit() {
    let results = TestDir::new();
    let flags = "--brokers=1 --controllers=3 --system-config=kraft.version=1 --nemesis=none \
                 --time-limit=3s";
    let flags: Vec<&str> = flags.split(' ').collect();
    let (code, output) = Running::start("kafka", results.path(), &flags).wait();
    assert_eq!(code, Some(0), "{output}");
    // Each line starts with its time.
    let first_line = |node: &str, phrase: &str| {
        let log =
            fs::read_to_string(results.path().join("latest").join(node).join("logs/stdout.log"));
        let is_wanted = |line: &&str| line.starts_with("[2") && line.contains(phrase);
        log.unwrap().lines().find(is_wanted).map(str::to_owned)
    };
    let commits = ["n2", "n3", "n4"].map(|node| first_line(node, "High watermark set to"));
    let committed = commits.into_iter().flatten().min().unwrap();
    assert!(first_line("n1", "").unwrap() > committed, "{committed}");
}

/// A run with two brokers and a dedicated controller is valid.
pub(crate) fn separate_controllers(system: &str) {
    let results = TestDir::new();
    let run = Running::start(
        system,
        results.path(),
        &[
            "--brokers",
            "2",
            "--controllers",
            "1",
            "--time-limit",
            "12s",
            "--nemesis-interval",
            "5s",
            "--nemesis",
            "partition",
            "--partition",
            "leader-from-controllers,leader-from-followers",
            "--topic-config",
            "min.insync.replicas=1",
        ],
    );
    let (code, said_then) = run.wait();
    assert_eq!(code, Some(0), "{said_then}");
    let test = json(results.path(), "test.json");
    assert_eq!(test["settings"]["n3"]["process.roles"], "controller");
    assert_eq!(test["settings"]["n1"]["process.roles"], "broker");
}

/// Regression test: checkpointing and the fetchers deadlocked, so shutdown never finished.
pub(crate) fn the_active_controller_restarts_under_load() {
    let results = TestDir::new();
    let run = Running::start(
        "highwater",
        results.path(),
        &["--time-limit", "10s", "--nemesis-script", "2s restart controller"],
    );
    let (code, said_then) = run.wait();
    assert_eq!(code, Some(0), "{said_then}");
    let nemesis = fs::read_to_string(results.path().join("latest/nemesis.log")).expect("a log");
    assert!(nemesis.contains("\"back_ms\":"), "no node was restarted:\n{nemesis}");
    assert!(!nemesis.contains("\"killed\":true"), "a node had to be killed:\n{nemesis}");
}

/// A true positive on an unmodified system: the leader acknowledges writes while its followers are
/// down, and then one of them is elected uncleanly.
pub(crate) fn an_unclean_election_loses_acknowledged_writes(system: &str) {
    let results = TestDir::new();
    let script =
        "2s kill followers:orders-0 as f; 12s kill leader:orders-0 as l; 13s heal f; 28s heal l";
    let run = Running::start(
        system,
        results.path(),
        &[
            "--brokers",
            "3",
            "--controllers",
            "1",
            "--time-limit",
            "32s",
            "--topics",
            "orders",
            "--partitions",
            "1",
            "--topic-config",
            "min.insync.replicas=1",
            "--topic-config",
            "unclean.leader.election.enable=true",
            "--nemesis-script",
            script,
            // Without consumers the anomaly is lost-write. Records consumed before they were lost
            // would be reported as the more severe read-uncommitted-hw.
            "--consumers",
            "0",
        ],
    );
    let (code, said_then) = run.wait();
    assert_eq!(code, Some(1), "{said_then}");
    let verdict = json(results.path(), "verdict.json");
    let lost = &verdict["anomalies"]["lost-write"];
    assert!(lost["count"].as_u64().unwrap_or(0) > 0, "{verdict}");
    let example = &lost["examples"][0];
    assert_eq!(example["key"], "orders-0");
    assert!(!example["ops"].as_array().expect("indices").is_empty(), "{example}");
    let latest = results.path().join("latest");
    let explained = highwater(&["explain", &latest.to_string_lossy(), "lost-write"]);
    assert_eq!(explained.status.code(), Some(0), "{}", output_text(&explained));
    assert!(output_text(&explained).contains("an unclean election"), "{}", output_text(&explained));
}

/// A container or a service manager can make the driver the only process of a mount namespace.
pub(crate) fn starts_from_a_private_mount() {
    let (volume, results) = (TestDir::new(), TestDir::new());
    let script = r#"mount --bind "${0%/*}" "$1" && exec "$1/highwater" test --results "$2" \
                    --nemesis none --time-limit 1s"#;
    let output = Command::new("unshare")
        .args([if geteuid().is_root() { "-m" } else { "-rm" }, "sh", "-c", script, PROGRAM])
        .args([volume.path(), results.path()])
        .output()
        .expect("unshare starts");
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
}
