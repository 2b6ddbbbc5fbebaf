//! Follows one defect through nights, a bisection and a baseline.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc;
use std::{env, fs, thread};

use crate::driver::{PROGRAM, output_text};
use crate::evidence::TestDir;

pub(crate) const SCENARIO: &str = r#"
title = "A single broker restarts"
about = "Its records must survive."
steps = """
send 5 to t-0 acks=all
stop n1
start n1
"""
cluster = { brokers = 1, controllers = 0 }
"#;

const SUITE: &str = "systems = 'highwater@./build'\nscenarios = 'restart.toml'";

pub(crate) const DAMAGE: &str = r#"for log in t-0/*.log; do [ -f "$log" ] && : > "$log"; done"#;

/// Writes a build that runs `damage` in its data directory before each start.
pub(crate) fn write_build(path: &Path, damage: &str) {
    let script =
        format!("#!/bin/sh\n(cd \"${{3%/*}}/../data\" && {damage})\nexec '{PROGRAM}' \"$@\"\n");
    fs::write(path, script).expect("the directory is writable");
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("the file exists");
}

/// Starts a webhook. Returns its URL and the bodies that it receives.
fn webhook() -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let (sender, bodies) = mpsc::channel();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let lines = reader.by_ref().lines().map_while(Result::ok);
            let headers: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let length =
                headers.iter().find_map(|it| it.strip_prefix("content-length: ")?.parse().ok());
            let mut body = String::new();
            reader.take(length.expect("a length")).read_to_string(&mut body).expect("a body");
            sender.send(body).expect("the test is running");
            (&stream).write_all(b"HTTP/1.1 204 No Content\r\n\r\n").expect("the client waits");
        }
    });
    (url, bodies)
}

pub(crate) fn defect_is_new_ongoing_bisected_and_fixed() {
    let dir = TestDir::new();
    let (url, posts) = webhook();
    let bin = Path::new(PROGRAM).parent().expect("a directory").display();
    let path = format!("{bin}:{}", env::var("PATH").unwrap_or_default());
    let run = |command: &str, code: i32| {
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).current_dir(dir.path()).env("PATH", &path);
        let output = shell.env("HIGHWATER_NOTIFY_URL", &url).output().expect("the shell starts");
        assert_eq!(output.status.code(), Some(code), "{command}: {}", output_text(&output));
        String::from_utf8(output.stdout).expect("UTF-8")
    };
    let night = |build: &str, code: i32, headline: &str| {
        let summary = run(&format!("cp {build} build && highwater nightly suite.toml"), code);
        assert!(summary.starts_with(headline) && summary.lines().count() <= 25, "{summary}");
        summary
    };
    fs::write(dir.path().join("restart.toml"), SCENARIO).expect("a scenario");
    fs::write(dir.path().join("suite.toml"), SUITE).expect("a suite");
    write_build(&dir.path().join("good"), "true");
    write_build(&dir.path().join("bad"), DAMAGE);

    night("good", 0, "PASSED: no findings");
    let first = night("bad", 1, "FAILED: 1 new finding;");
    assert!(first.contains("CHANGED") && first.contains(" 5 lost"), "{first}");
    assert_eq!(posts.try_iter().filter(|body| body.contains(r#""state":"new""#)).count(), 1);
    let second = night("bad", 1, "FAILED: 1 ongoing finding;");
    assert_eq!(posts.try_iter().count(), 0);
    let junit = fs::read_to_string(dir.path().join("results/nightly/latest/junit.xml"));
    assert!(junit.expect("a file").contains(r#"failures="1" errors="0""#));

    let commands = second.lines().filter_map(|line| line.trim().split_once(' '));
    let commands =
        commands.filter(|(label, it)| *label != "build" && it.trim().starts_with("highwater "));
    let commands: Vec<_> = commands.collect();
    assert_eq!(
        commands.iter().map(|it| it.0).collect::<Vec<_>>(),
        ["why", "rerun", "accept", "details"]
    );
    let id = commands[2].1.rsplit(' ').next().expect("an id");
    let builds = "--systems highwater@./good,highwater@./bad --confidence 0.8 --jobs 2";
    // The runs mostly wait, so the bisection overlaps with the rest.
    thread::scope(|scope| {
        scope.spawn(|| {
            let found = run(&format!("highwater bisect {id} {builds}"), 0);
            assert!(found.starts_with("FOUND: highwater@./bad introduced"), "{found}");
        });
        assert!(run("highwater explain nightly", 0).contains("5 writes lost"));
        for (label, command) in &commands {
            assert!(run(command, i32::from(*label == "rerun")).contains("lost"), "{command}");
        }
        night("good", 0, "PASSED: 1 fixed finding;");
    });
    let fix = r#""fixed":[{"build":"highwater (unknown version), sha256:"#;
    assert_eq!(posts.try_iter().filter(|body| body.contains(fix) && body.contains(id)).count(), 1);
}

pub(crate) fn defect_of_the_baseline_passes_until_the_baseline_is_fixed() {
    let dir = TestDir::new();
    let suite = format!(
        "{SUITE}\nbaseline = 'highwater@./release'\naccept-baseline = true\nfollow-up = 0.9"
    );
    fs::write(dir.path().join("restart.toml"), SCENARIO).expect("a scenario");
    fs::write(dir.path().join("suite.toml"), suite).expect("a suite");
    write_build(&dir.path().join("build"), &format!("{DAMAGE} && true"));
    for (release, code, expected) in
        [(DAMAGE, 0, "also in the baseline"), ("true", 1, "only in this build")]
    {
        write_build(&dir.path().join("release"), release);
        let mut night = Command::new(PROGRAM);
        let output = night
            .args(["nightly", "suite.toml"])
            .current_dir(dir.path())
            .output()
            .expect("it starts");
        let text = output_text(&output);
        assert_eq!(output.status.code(), Some(code), "{text}");
        assert!(text.contains(&format!("Baseline: {expected}")), "{text}");
    }
    let results = dir.path().join("results");
    crate::pages::finding_offers_its_test(&results);
}
