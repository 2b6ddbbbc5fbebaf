//! Tests that commands store no secrets, write only inside their results, and download nothing in
//! a dry run.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::thread::{self, JoinHandle};

use libtest_mimic::Trial;
use nix::sys::signal::Signal;

use crate::driver::{PROGRAM, Running, eventually, output_text, processes_naming};
use crate::evidence::TestDir;
use crate::needs::Need::{Docker, Namespaces, OneCore, Serial};
use crate::needs::trial;
use crate::system_directory::MANIFEST;

const MARKER: &str = "marker-secret";

pub(crate) fn trials() -> Vec<Trial> {
    vec![
        trial(
            "harmless::marker_secret_reaches_nodes_but_no_output",
            &[Namespaces, OneCore],
            marker_secret_reaches_nodes_but_no_output,
        ),
        trial("harmless::killed_run_leaves_no_secret", &[Namespaces], || {
            killed_run_leaves_no_secret("namespaces");
        }),
        trial("harmless::killed_run_in_docker_leaves_no_secret", &[Docker, Serial], || {
            killed_run_leaves_no_secret("docker");
        }),
        trial(
            "harmless::comma_in_results_is_rejected",
            &[Namespaces],
            comma_in_results_is_rejected,
        ),
        trial("harmless::dry_run_does_not_run_maven", &[Namespaces], dry_run_does_not_run_maven),
    ]
}

/// Returns a command with the space-separated `arguments` that runs in `dir`.
fn command(dir: &TestDir, arguments: &str) -> Command {
    let mut command = Command::new(PROGRAM);
    command.current_dir(dir.path()).args(arguments.split(' '));
    command
}

fn expect(command: &mut Command, code: i32, text: &str) {
    let output = command.output().unwrap();
    let printed = output_text(&output);
    assert!(output.status.code() == Some(code) && printed.contains(text), "{command:?}: {printed}");
    assert!(!printed.contains(MARKER), "{command:?}: {printed}");
}

/// Describes a system whose node logs its config, and starts only if that has the secret.
fn write_system(dir: &Path) {
    let start = format!(
        r#"program = "sh"
args = ["-c", 'grep -x ssl.key.password={MARKER} "$3" && grep -v password "$3" >"$3.rest" && exec "$0" "$1" "$2" "$3.rest"', '{PROGRAM}', "#
    );
    let manifest = MANIFEST.replace("args = [", &start).replace(r#""--version""#, r#""-c", ":""#);
    fs::create_dir(dir).unwrap();
    fs::write(dir.join("system.toml"), manifest).unwrap();
}

/// Returns a webhook's URL, and a thread that returns the body of its first request.
fn webhook() -> (String, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/{MARKER}", listener.local_addr().unwrap());
    let server = thread::spawn(move || {
        let (stream, _) = listener.accept().unwrap();
        let (mut reader, mut body) = (BufReader::new(&stream), String::new());
        let lines = (&mut reader).lines().map(Result::unwrap);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
        reader.take(length.parse().unwrap()).read_to_string(&mut body).unwrap();
        (&stream).write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").unwrap();
        body
    });
    (url, server)
}

/// A running broker renames its checkpoints, so a scan that meets a missing file starts again.
fn assert_no_marker(dir: &Path) {
    eventually("a scan of every file", || match scan_for_marker(dir) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => false,
        result => result.map(|()| true).unwrap(),
    });
}

fn scan_for_marker(dir: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(dir)?.flatten() {
        let (path, kind) = (entry.path(), entry.file_type()?);
        if kind.is_dir() {
            scan_for_marker(&path)?;
        } else if kind.is_file() {
            let mut bytes = fs::read(&path)?;
            if path.extension().is_some_and(|extension| extension == "zst") {
                bytes = zstd::decode_all(bytes.as_slice())?;
            }
            assert!(!String::from_utf8_lossy(&bytes).contains(MARKER), "{}", path.display());
        }
    }
    Ok(())
}

/// `existing_cluster` and `hooks` cover `--command-config` and `--hooks`.
fn marker_secret_reaches_nodes_but_no_output() {
    let dir = TestDir::new();
    write_system(&dir.path().join("acme"));
    let run = |arguments: &str, code, text| expect(&mut command(&dir, arguments), code, text);
    let node = format!("--system-config=ssl.key.password={MARKER}");
    let flags = format!(
        "--system=./acme {node} --producer-config=sasl.password={MARKER} \
         --consumer-config=ssl.key.password={MARKER} --nemesis=none --time-limit=2s --rate=100"
    );
    let reference = "${env:HIGHWATER_SECRET_SSL_KEY_PASSWORD}";
    run(&format!("test {flags} --print-plan --format=json"), 0, reference);
    run(&format!("test {flags} --print-scenario"), 0, reference);
    run(&format!("test --system-config=ssl.key.password:{MARKER}"), 64, "KEY=VALUE");
    run(&format!("test --topic-config=vendor.token={MARKER}"), 64, "credential");
    let step = format!("--nemesis-script=1s configure-broker n1 with ssl.key.password={MARKER}");
    expect(command(&dir, "test").arg(step), 64, "is a credential");

    let suite = dir.path().join("suite.toml");
    fs::write(&suite, format!("systems = ['./acme']\nflags = '{node}'")).unwrap();
    let (url, server) = webhook();
    run(&format!("nightly suite.toml --budget=1s --notify={url}"), 64, "remove the credential");
    assert!(server.join().unwrap().contains("INCOMPLETE: it ended with error code 64"));
    fs::write(&suite, "systems = ['./acme']\nflags = '--nemesis=none'").unwrap();
    let (url, server) = webhook();
    run(&format!("nightly suite.toml --budget=1s {node} --notify={url}"), 2, "did not fit");
    assert!(server.join().unwrap().contains(r#""status":"incomplete""#));

    let (url, server) = webhook();
    let hunt =
        "hunt --seed=1 --jobs=1 --budget=20m --stop-at=1 --slo=recovery<0ms --workload=queue";
    run(&format!("{hunt} --client=librdkafka --notify={url} {flags}"), 1, reference);
    let body = server.join().unwrap();
    assert!(body.contains(reference) && !body.contains(MARKER), "{body}");

    let scenario = format!(
        "title = 'a'\nabout = 'b'\nsteps = 'send 20 to t-0'\n\
         [cluster]\nbrokers = 1\nconfig.'ssl.key.password' = '{MARKER}'"
    );
    fs::write(dir.path().join("own.toml"), scenario).unwrap();
    run("scenario run own.toml --system=./acme -v", 0, "");
    let repeat = "test --plan=results/latest/test.json";
    run(repeat, 64, "set HIGHWATER_SECRET_SSL_KEY_PASSWORD");
    expect(command(&dir, repeat).env("HIGHWATER_SECRET_SSL_KEY_PASSWORD", MARKER), 0, "VALID");
    assert_no_marker(&dir.path().join("results"));
}

fn killed_run_leaves_no_secret(backend: &str) {
    let dir = TestDir::new();
    // Other tests have the marker alone in their arguments.
    let secret = format!("{MARKER}-{backend}");
    let config = format!("--system-config=ssl.key.password={secret}");
    let flags = ["--brokers=1", "--nemesis=none", "--time-limit=5m", "--backend", backend, &config];
    let mut running = Running::start("highwater", dir.path(), &flags);
    running.await_log("ready after");
    let stored = dir.path().join("latest/n1/config/server.properties");
    let is_masked = |text: String| text.contains("ssl.key.password=[hidden]");
    eventually("the masked config", || fs::read_to_string(&stored).is_ok_and(is_masked));
    assert_no_marker(dir.path());
    assert_eq!(processes_naming(&secret), [""; 0]);
    running.signal(Signal::SIGKILL);
    running.wait();
    assert_no_marker(dir.path());
    eventually("the removal of the private files", || {
        let dirs = fs::read_dir("/dev/shm").unwrap().flatten();
        let configs = dirs.map(|it| it.path().join("n1/config/server.properties"));
        !configs.filter_map(|it| fs::read_to_string(it).ok()).any(|it| it.contains(&secret))
    });
}

fn comma_in_results_is_rejected() {
    let dir = TestDir::new();
    expect(&mut command(&dir, "test --results=a,b"), 64, "has a comma");
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
}

fn dry_run_does_not_run_maven() {
    let dir = TestDir::new();
    let programs = [("java", "echo 'openjdk version \"17.0.1\"' >&2"), ("mvn", ": >ran-maven")];
    for (name, script) in programs {
        let path = dir.path().join(name);
        fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let suite = "systems = ['kafka:4.1.1']\nflags = '--client=java --nemesis=kill'";
    fs::write(dir.path().join("suite.toml"), suite).unwrap();
    let mut nightly = command(&dir, "nightly suite.toml --dry-run --format=json");
    nightly.env_clear().env("PATH", dir.path()).env("HOME", dir.path());
    expect(&mut nightly, 0, r#""cell": "kafka:4.1.1""#);
    assert!(!dir.path().join("ran-maven").exists());
    fs::remove_file(dir.path().join("mvn")).unwrap();
    expect(&mut nightly, 0, "`mvn` is not on the PATH");
}
