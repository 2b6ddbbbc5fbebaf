//! Tests `--hooks` and `heal` against a broker on the loopback interface.

use std::fs;

use nix::sys::signal::Signal;

use crate::driver::{Running, highwater, json, output_text};
use crate::evidence::TestDir;
use crate::existing_cluster::broker;

const HOOKS: &str = r#"
[faults.pause]
inject.command = ["sh", "-c", "echo s3cret; echo s3cret >&2; kill -STOP ${pid}"]
verify.command = ["cat", "/proc/${pid}/status"]
verify.output-contains = "(stopped)"
heal.command = ["sh", "-c", "test ! -e broken && kill -CONT ${pid}"]
"#;

pub(crate) fn fault_is_healed_after_driver_is_killed() {
    let (dir, cluster) = (TestDir::new(), broker(""));
    let (pid, file) = (cluster.process(0).id(), dir.path().join("hooks.toml"));
    fs::write(&file, format!("nodes.n1.pid = '{pid}'\n{HOOKS}")).unwrap();
    let is_paused =
        || fs::read_to_string(format!("/proc/{pid}/status")).unwrap().contains("(stopped)");
    let test = |script, limit| {
        let (server, file) = (cluster.clients[0].to_string(), file.to_string_lossy());
        let test = ["test", "--bootstrap-server", &server, "--hooks", &file, "--time-limit", limit];
        Running::spawn(dir.path(), &[&test[..], &["--nemesis-script", script]].concat())
    };
    let heal = |code, text| {
        let output = highwater(&["heal", "--results", &dir.path().to_string_lossy()]);
        let printed = output_text(&output);
        assert!(output.status.code() == Some(code) && printed.contains(text), "{printed}");
    };

    let mut run = test("0s pause leader", "10min");
    run.await_log("pause n1");
    heal(69, "still in progress");
    run.signal(Signal::SIGKILL);
    assert_eq!(run.wait().0, None);
    let (code, stderr) = test("0s pause leader", "1s").wait();
    assert!(code == Some(69) && stderr.contains("STILL BE ACTIVE: pause n1"), "{stderr}");
    fs::write(dir.path().join("broken"), "").unwrap();
    heal(69, "cannot heal pause n1: `heal` failed: exit code 1");
    assert!(is_paused());
    fs::remove_file(dir.path().join("broken")).unwrap();
    heal(0, "healed pause n1");
    assert!(!is_paused());
    heal(0, "no faults are active");

    let (code, stderr) = test("500ms pause n1 as p; 1s heal p", "2s").wait();
    assert!(code == Some(0) && !stderr.contains("s3cret"), "{stderr}");
    assert_eq!(json(dir.path(), "verdict.json")["stats"]["fault_windows"][0]["healed"], true);
    for entry in fs::read_dir(dir.path().join("latest")).unwrap().flatten() {
        assert!(!fs::read_to_string(entry.path()).unwrap().contains("s3cret"), "{entry:?}");
    }
}
