//! Interrupts or kills the driver in each phase. The history must stay readable, and no resources
//! may remain.

use nix::sys::signal::Signal::{self, SIGINT, SIGKILL, SIGTERM};

use crate::driver::{Running, eventually, highwater, json, output_text, processes_naming};
use crate::engine::labelled;
use crate::evidence::TestDir;
use crate::host_network::HostNetwork;

/// A phase of a run, and the driver log text that marks its start.
#[derive(Clone, Copy)]
pub(crate) struct Phase {
    /// Used in the test name.
    pub(crate) name: &'static str,
    begun: &'static str,
    has_history: bool,
    /// Signals to test in this phase.
    pub(crate) signals: &'static [Signal],
}

/// Every phase of a run in which there is a cluster.
pub(crate) const PHASES: [Phase; 3] = [
    Phase {
        name: "starting",
        begun: "starting 3 nodes",
        has_history: false,
        signals: &[SIGINT, SIGKILL],
    },
    Phase {
        name: "a_fault_is_active",
        begun: "\"outcome\":\"installed\"",
        has_history: true,
        signals: &[SIGINT, SIGTERM, SIGKILL],
    },
    Phase {
        name: "reading_back",
        begun: "recovered after",
        has_history: true,
        signals: &[SIGINT, SIGKILL],
    },
];

/// Signals a run in `phase`, then checks its exit code, history and cleanup.
pub(crate) fn case(system: &str, backend: &str, phase: Phase, signal: Signal) {
    let test_dir = TestDir::new();
    let results = test_dir.path().canonicalize().expect("a path");
    let before = HostNetwork::now();
    let limit = if phase.name == "reading_back" { "3s" } else { "60s" };
    let mut run = Running::start(
        system,
        &results,
        &[
            "--backend",
            backend,
            "--time-limit",
            limit,
            "--nemesis",
            "kill,partition",
            "--nemesis-interval",
            "3s",
        ],
    );
    run.await_log(phase.begun);
    run.signal(signal);
    let (code, text) = run.wait();
    // A lost signal would let the run continue to its time limit.
    let heard = text.contains("interrupted");
    assert_eq!(heard, signal != SIGKILL, "{text}");
    match signal {
        SIGKILL => assert_eq!(code, None, "{text}"),
        // With a history the run is checked as usual. Without one the verdict is unknown.
        _ if phase.has_history => assert_eq!(code, Some(0), "{text}"),
        _ => assert_eq!(code, Some(2), "{text}"),
    }
    if phase.has_history {
        let latest = results.join("latest");
        let checked = highwater(&["check", &latest.to_string_lossy()]);
        assert!(matches!(checked.status.code(), Some(0..=2)), "{}", output_text(&checked));
        let reports_interrupt = output_text(&checked).contains("the run was interrupted after");
        assert_eq!(
            reports_interrupt,
            phase.name == "a_fault_is_active" && signal != SIGKILL,
            "{}",
            output_text(&checked)
        );
        if signal == SIGKILL {
            assert!(text.contains("the rig has died; the verdict is unknown"), "{text}");
            assert_eq!(json(&results, "verdict.json")["checkers"]["rig"]["valid"], "unknown");
        }
        assert!(json(&results, "test.json")["plan"]["seed"].is_u64());
    }
    nothing_is_left(backend, &results.to_string_lossy(), &before);
}

/// The second Ctrl-C ends the run at once and keeps the history.
pub(crate) fn second_signal_aborts() {
    let test_dir = TestDir::new();
    let results = test_dir.path().canonicalize().expect("a path");
    let before = HostNetwork::now();
    let mut run =
        Running::start("highwater", &results, &["--time-limit", "60s", "--nemesis", "none"]);
    run.await_log("ready after");
    run.signal(SIGINT);
    run.await_log("interrupted: finishing");
    run.signal(SIGINT);
    let (code, text) = run.wait();
    assert_eq!(code, Some(2), "{text}");
    assert!(!results.join("latest/verdict.json").exists(), "the driver did not exit immediately");
    let checked = highwater(&["check", &results.join("latest").to_string_lossy()]);
    assert!(matches!(checked.status.code(), Some(0..=2)), "{}", output_text(&checked));
    nothing_is_left("namespaces", &results.to_string_lossy(), &before);
}

/// SIGKILL must end a run during a `slow-disk` injection. A driver blocked on that disk in the
/// kernel would be unkillable while the disk is still being served.
pub(crate) fn killed_while_a_disk_becomes_slow() {
    let test_dir = TestDir::new();
    let results = test_dir.path().canonicalize().expect("a path");
    let before = HostNetwork::now();
    let script = ["--time-limit", "60s", "--nemesis-script", "1s slow-disk n1,n2"];
    let mut run = Running::start("highwater", &results, &script);
    run.await_log("\"step\":\"slow-disk");
    run.signal(SIGKILL);
    let (code, text) = run.wait();
    assert_eq!(code, None, "{text}");
    nothing_is_left("namespaces", &results.to_string_lossy(), &before);
}

fn nothing_is_left(backend: &str, results: &str, before: &HostNetwork) {
    if backend == "docker" {
        eventually("the containers and networks to be gone", || labelled("highwater").is_empty());
    }
    eventually("every process of the run to be gone", || processes_naming(results).is_empty());
    let mounts = std::fs::read_to_string("/proc/self/mountinfo").expect("mounts");
    assert!(!mounts.contains(results), "a mount leaked: {mounts}");
    before.assert_unchanged();
}
