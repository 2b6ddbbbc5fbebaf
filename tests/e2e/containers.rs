//! Tests the faults that the docker backend's contract tests do not cover: disks, clocks, proxies
//! and upgrades. Also tests a run whose containers are disturbed by another program.

use std::fs;
use std::process::Command;

use libtest_mimic::Trial;

use crate::driver::{Running, highwater, json, output_text};
use crate::evidence::TestDir;
use crate::needs::{Need, trial};

/// Every step verifies its own effect, and the run is unknown if one fails.
const SCENARIO: &str = r#"
    title = "Faults in containers"
    about = ""
    cluster.controllers = 0
    steps = """
    send 10 to t-0 acks=all
    let L = leader of t-0
    let F,G = followers of t-0
    set-clock G by +20s
    reset-clock G
    drop responses Produce from L to clients first 1
    send 10 to t-0 acks=all
    await responses Produce from L to clients intercepted
    hold requests Fetch from F to L
    await requests Fetch from F to L intercepted
    release
    power-off F
    power-on F
    await isr of t-0 is L,F,G within 60s
    upgrade G
    send 10 to t-0 acks=all within 60s
    """
"#;

pub(crate) fn trials() -> Vec<Trial> {
    let name = "containers::faults_work_and_leave_no_mount_on_the_host";
    let needs = [Need::Docker, Need::Disks, Need::Serial];
    let disturbed = "containers::stopped_container_is_not_blamed_on_the_broker";
    vec![
        trial(name, &needs, faults_work_and_leave_no_mount_on_the_host),
        trial(
            disturbed,
            &[Need::Docker, Need::Serial],
            stopped_container_is_not_blamed_on_the_broker,
        ),
    ]
}

fn faults_work_and_leave_no_mount_on_the_host() {
    let test_dir = TestDir::new();
    let results = test_dir.path().display().to_string();
    let file = format!("{results}/containers.toml");
    fs::write(&file, SCENARIO).expect("a scenario");
    let newer = env!("CARGO_BIN_EXE_highwater");
    let flags = ["--backend", "docker", "--upgrade-to", newer, "--results", &results];
    let output = highwater(&[&["scenario", "run", &file, "--seed", "9"][..], &flags].concat());
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
    let mounts = fs::read_to_string("/proc/self/mounts").expect("the mount table");
    assert!(!mounts.contains(&results), "{mounts}");
}

fn stopped_container_is_not_blamed_on_the_broker() {
    for (command, suffix) in [("stop", "n2"), ("kill", "n2-network")] {
        let test_dir = TestDir::new();
        let results = test_dir.path().canonicalize().expect("a path");
        let flags = ["--backend", "docker", "--time-limit", "1h", "--nemesis-script", "1s kill n1"];
        let mut run = Running::start("highwater", &results, &flags);
        run.await_log("\"outcome\":\"installed\"");
        let dir = results.join("latest").canonicalize().expect("the run");
        let container = format!("highwater-{}-{suffix}", rig::run::run_id(&dir));
        let docker = Command::new("docker").args([command, &container]).output().expect("docker");
        let (code, text) = run.wait();
        assert_eq!(code, Some(2), "{}{text}", output_text(&docker));
        assert!(text.contains("another program has stopped or signalled the container"), "{text}");
        let verdict = json(&results, "verdict.json");
        let gaps = verdict["gaps"].as_array().expect("gaps");
        assert!(gaps.iter().all(|it| it["origin"] == "host"), "{verdict}");
    }
}
