//! Tests and a fixture for manually managed clusters (`highwater cluster`).

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use crate::driver::{eventually, highwater, output_text, processes_naming};
use crate::evidence::TestDir;

/// A cluster started with `cluster up`, and stopped on drop. A test that uses one needs `Serial`.
pub(crate) struct ManualCluster {
    _folder: TestDir,
    /// The directory passed as `--dir`.
    pub(crate) dir: PathBuf,
    /// Parent of the nodes' directories.
    pub(crate) files: PathBuf,
    /// Bootstrap servers.
    pub(crate) bootstrap: String,
}

impl ManualCluster {
    /// Starts three nodes of the in-repo broker, passing `arguments` to `cluster up`.
    pub(crate) fn up(arguments: &[&str]) -> Self {
        let test_dir = TestDir::new();
        let dir = test_dir.path().canonicalize().expect("a path");
        let here = dir.to_string_lossy();
        let up = highwater(&[&["cluster", "up", "--dir", &here], arguments].concat());
        assert_eq!(up.status.code(), Some(0), "{}", output_text(&up));
        let text = output_text(&up);
        let printed = |what: &str| {
            let line = text.lines().find_map(|line| line.strip_prefix(what));
            line.unwrap_or_else(|| panic!("no {what} in {text}")).trim().to_owned()
        };
        let (files, bootstrap) = (printed("files ").into(), printed("bootstrap "));
        Self { _folder: test_dir, dir, files, bootstrap }
    }

    /// Runs a command on the driver's side of the cluster network and returns its stdout. Panics if
    /// it fails.
    pub(crate) fn run(&self, command: &[&str], input: &str) -> String {
        let output = self.exec(command, input);
        assert!(output.status.success(), "{command:?} failed: {}", output_text(&output));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Like [`Self::run`], but returns the output regardless of the exit status.
    pub(crate) fn exec(&self, command: &[&str], input: &str) -> Output {
        let place = self.dir.join("input");
        fs::write(&place, input).expect("a file");
        Command::new(crate::driver::PROGRAM)
            // Cargo's library path would make kcat load this project's build of librdkafka.
            .env_remove("LD_LIBRARY_PATH")
            .args(["cluster", "exec", "--"])
            .args(command)
            .stdin(Stdio::from(fs::File::open(place).expect("the input")))
            .output()
            .expect("the command runs")
    }
}

impl Drop for ManualCluster {
    fn drop(&mut self) {
        let down = highwater(&["cluster", "down"]);
        if !std::thread::panicking() {
            assert_eq!(down.status.code(), Some(0), "{}", output_text(&down));
            let here = self.dir.to_string_lossy().into_owned();
            eventually("the nodes to be gone", || processes_naming(&here).is_empty());
        }
    }
}

/// Kills and heals a node of the running cluster, and checks that an invalid step is rejected.
fn inject_and_heal() {
    let asked = |words: &[&str]| {
        let done = highwater(&[&["cluster"], words].concat());
        (done.status.code(), output_text(&done))
    };
    let sees = |who: &str| output_text(&highwater(&["cluster", "status"])).contains(who);
    let (code, printed) = asked(&["kill", "n2"]);
    assert_eq!(code, Some(0), "{printed}");
    eventually("n2 to be fenced", || sees("live brokers: n1 n3"));
    let (code, printed) = asked(&["step", "explode", "n1"]);
    assert!(code == Some(64) && printed.contains("explode n1"), "{printed}");
    let (code, printed) = asked(&["heal"]);
    assert_eq!(code, Some(0), "{printed}");
    eventually("n2 to be back", || !sees("live brokers: n1 n3") && sees("live brokers: n1 n2 n3"));
}

/// Exercises `cluster up`, `status`, `exec` and `down`.
pub(crate) fn up_status_exec_down(system: &str, backend: &str) {
    let test_dir = TestDir::new();
    let dir = test_dir.path().canonicalize().expect("a path");
    let here = dir.to_string_lossy();
    let up = ["cluster", "up", "--system", system, "--backend", backend, "--dir", &here];
    let up = highwater(&[&up[..], &["--topic", "up"]].concat());
    assert_eq!(up.status.code(), Some(0), "{}", output_text(&up));
    let mut clusters = dir.read_dir().expect("a directory").flatten();
    assert!(clusters.any(|it| it.path().join("n1/data/up-0").is_dir()), "no topic is named `up`");
    let twice = highwater(&["cluster", "up", "--backend", backend]);
    assert_eq!(twice.status.code(), Some(64), "{}", output_text(&twice));
    let status = highwater(&["cluster", "status"]);
    assert_eq!(status.status.code(), Some(0), "{}", output_text(&status));
    assert_eq!(
        output_text(&status).matches("live brokers: n1 n2 n3").count(),
        3,
        "{}",
        output_text(&status)
    );
    let inside = highwater(&[
        "cluster",
        "exec",
        "--node",
        "n2",
        "--",
        "sh",
        "-c",
        "cat /proc/net/fib_trie; exit 7",
    ]);
    assert_eq!(inside.status.code(), Some(7), "{}", output_text(&inside));
    let address = output_text(&status)
        .lines()
        .find_map(|line| line.strip_prefix("n2")?.split_whitespace().next().map(str::to_owned))
        .expect("n2 has an address");
    assert!(
        output_text(&inside).contains(&address),
        "{address} is not in {}",
        output_text(&inside)
    );
    let unknown = highwater(&["cluster", "exec", "--node", "n9", "--", "true"]);
    assert_eq!(unknown.status.code(), Some(64), "{}", output_text(&unknown));
    if backend == "namespaces" {
        inject_and_heal();
    }
    let down = highwater(&["cluster", "down"]);
    assert_eq!(down.status.code(), Some(0), "{}", output_text(&down));
    assert_eq!(highwater(&["cluster", "status"]).status.code(), Some(69));
    eventually("the nodes to be gone", || processes_naming(&dir.to_string_lossy()).is_empty());
}
