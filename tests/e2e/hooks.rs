//! Tests `--hooks`, the supervisor and `heal` against brokers on the loopback interface.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use kafka_protocol::messages::ListGroupsRequest;
use libtest_mimic::Trial;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};
use wire::requests;

use crate::driver::{
    PROGRAM, RUN_TIMEOUT, Running, eventually, highwater, json, output_text, send, within,
};
use crate::evidence::TestDir;
use crate::existing_cluster::{broker, topics};
use crate::loopback::{Loopback, call};
use crate::needs::{Need, trial};

const HOOKS: &str = r#"
[faults.pause]
inject.command = ["sh", "-c", "echo s3cret; echo s3cret >&2; kill -STOP ${pid}"]
verify.command = ["cat", "/proc/${pid}/status"]
verify.output-contains = "(stopped)"
heal.command = ["sh", "-c", "test ! -e broken && kill -CONT ${pid}"]
"#;
/// The log message that follows the injection.
const PAUSED: &str = r#""outcome":"installed""#;

pub(crate) fn trials() -> Vec<Trial> {
    let case =
        |name: &str, needs: &[Need], case: fn()| trial(&format!("hooks::{name}"), needs, case);
    vec![
        case("closed_terminal_ends_the_run_cleanly", &[], closed_terminal_ends_the_run_cleanly),
        case("supervisor_restores_after_sigkill", &[], supervisor_restores_after_sigkill),
        case("full_disk_ends_the_run_cleanly", &[Need::Namespaces], full_disk_ends_the_run_cleanly),
        case("heal_replaces_a_killed_supervisor", &[], heal_replaces_a_killed_supervisor),
        case("driver_in_a_container_warns", &[Need::Namespaces], driver_in_a_container_warns),
        case(
            "partition_that_cuts_off_the_clients_is_reported",
            &[],
            partition_that_cuts_off_the_clients_is_reported,
        ),
        case("broker_that_stays_down_is_not_blamed", &[], broker_that_stays_down_is_not_blamed),
        case("nohup_keeps_a_run_going", &[], nohup_keeps_a_run_going),
        case("fragile_or_unhealthy_cluster_is_spared", &[], fragile_or_unhealthy_cluster_is_spared),
        case("fault_ends_when_another_broker_fails", &[], fault_ends_when_another_broker_fails),
    ]
}

/// One broker, and a `pause` hook for it.
struct Rig {
    dir: TestDir,
    cluster: Loopback,
}

impl Rig {
    fn new() -> Self {
        let (dir, cluster) = (TestDir::new(), broker(""));
        let hooks = format!("nodes.n1.pid = '{}'\n{HOOKS}", cluster.process(0).id());
        fs::write(dir.path().join("hooks.toml"), hooks).unwrap();
        fs::create_dir(dir.path().join("results")).unwrap();
        Self { dir, cluster }
    }

    fn results(&self) -> PathBuf {
        self.dir.path().join("results")
    }

    /// Starts a run with `script`. The command `wrapper` receives the driver's as its arguments.
    fn start(&self, wrapper: &[&str], script: &str, time_limit: &str) -> Running {
        let server = format!("--bootstrap-server={}", self.cluster.clients[0]);
        let hooks = format!("--hooks={}/hooks.toml", self.dir.path().display());
        let test =
            ["test", &server, &hooks, "--time-limit", time_limit, "--nemesis-script", script];
        Running::spawn_in(wrapper, &self.results(), &test)
    }

    fn is_paused(&self) -> bool {
        let status = fs::read_to_string(format!("/proc/{}/status", self.cluster.process(0).id()));
        status.unwrap().contains("(stopped)")
    }

    fn assert_restored(&self) {
        assert!(!self.is_paused());
        eventually("topic deletion", || topics(&self.cluster) == ["mine"]);
        let groups =
            call(self.cluster.clients[0], 4, &ListGroupsRequest::default()).unwrap().groups;
        assert_eq!(groups, []);
    }

    fn heal(&self, flags: &[&str], code: i32, text: &str) {
        let results = self.results();
        let output =
            highwater(&[&["heal", "--results", &results.to_string_lossy()], flags].concat());
        let printed = output_text(&output);
        assert!(output.status.code() == Some(code) && printed.contains(text), "{printed}");
    }
}

fn closed_terminal_ends_the_run_cleanly() {
    let rig = Rig::new();
    // The tests themselves may run under `nohup`.
    let command = format!(
        "exec env --default-signal=HUP '{PROGRAM}' test --bootstrap-server {} --hooks hooks.toml \
         --time-limit 10min --delivery-timeout 10min --nemesis-script '0s pause leader'",
        rig.cluster.clients[0]
    );
    let mut terminal = Command::new("script")
        .args(["--quiet", "--command", &command, "/dev/null"])
        .envs([("SHELL", "/bin/sh"), ("TERM", "xterm")])
        .current_dir(rig.dir.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .expect("`script` from util-linux starts");
    let run = rig.results().join("latest");
    let log = || fs::read_to_string(run.join("driver.log")).unwrap_or_default();
    within(RUN_TIMEOUT, "the pause", || log().contains(PAUSED));
    terminal.kill().unwrap();
    terminal.wait().unwrap();
    eventually("the heal", || !rig.is_paused());
    within(RUN_TIMEOUT, "the report", || run.join("report.html").exists());
    rig.assert_restored();
    assert!(!log().contains("panicked") && !log().contains("unexpectedly"), "{}", log());
}

fn supervisor_restores_after_sigkill() {
    let rig = Rig::new();
    let mut run = rig.start(&[], "0s pause leader", "10min");
    run.await_log(PAUSED);
    // A service manager signals every process of the run before it kills the driver.
    kill(supervisor(&run), Signal::SIGTERM).unwrap();
    run.signal(Signal::SIGKILL);
    let (code, stderr) = run.wait();
    assert!(code.is_none() && stderr.contains("healed pause n1"), "{stderr}");
    rig.assert_restored();
    rig.heal(&["--cleanup"], 0, "no faults are active\nno topics or groups remain");
}

fn full_disk_ends_the_run_cleanly() {
    let rig = Rig::new();
    let results = rig.results().display().to_string();
    let mount = r#"mount -t tmpfs -o size=8m tmpfs "$0" && exec "$@""#;
    let namespaces = if geteuid().is_root() { "-m" } else { "-rm" };
    let wrapper = ["unshare", namespaces, "sh", "-c", mount, &results];
    let mut run = rig.start(&wrapper, "0s pause leader", "10min");
    run.results = format!("/proc/{}/root{results}", run.pid()).into();
    run.await_log(PAUSED);
    fs::write(run.results.join("filler"), vec![1; 8 << 20]).unwrap_err();
    let (code, stderr) = run.wait();
    assert!(code == Some(70) && stderr.contains("No space left"), "{stderr}");
    rig.assert_restored();
}

fn heal_replaces_a_killed_supervisor() {
    let rig = Rig::new();
    let mut run = rig.start(&[], "0s pause leader", "10min");
    run.await_log(PAUSED);
    rig.heal(&["--cleanup"], 69, "still in progress");
    kill(supervisor(&run), Signal::SIGKILL).unwrap();
    run.signal(Signal::SIGKILL);
    assert_eq!(run.wait().0, None);
    let (code, stderr) = rig.start(&[], "0s pause leader", "1s").wait();
    assert!(code == Some(69) && stderr.contains("STILL BE ACTIVE: pause n1"), "{stderr}");
    let broken = rig.dir.path().join("broken");
    fs::write(&broken, "").unwrap();
    rig.heal(&[], 69, "cannot heal pause n1: `heal` failed: exit code 1");
    assert!(rig.is_paused());
    fs::remove_file(broken).unwrap();
    rig.heal(&[], 0, "healed pause n1");
    rig.heal(&["--cleanup", "--dry-run"], 0, "  topic highwater-");
    assert_eq!(topics(&rig.cluster).len(), 3);
    rig.heal(&["--cleanup"], 0, "removed them");
    rig.assert_restored();
}

fn broker_that_stays_down_is_not_blamed() {
    let rig = Rig::new();
    let path = rig.dir.path().join("hooks.toml");
    let hooks = fs::read_to_string(&path).unwrap();
    // This heal reports success, but leaves the broker paused.
    let idle =
        hooks.replace("kill -CONT", "echo") + "verify-heal.command = ['true']\ntimeout = '1s'";
    fs::write(&path, idle).unwrap();
    let server = format!("--bootstrap-server={}", rig.cluster.clients[0]);
    let flags = [
        "test",
        &server,
        &format!("--hooks={}", path.display()),
        "--nemesis-script=0s pause n1 as p; 100ms heal p",
        "--time-limit=1s",
        "--recovery-limit=1s",
        "--delivery-timeout=2s",
        "--keep-topics",
    ];
    let (code, text) = Running::spawn(&rig.results(), &flags).wait();
    assert!(code == Some(69) && text.contains("n1 does not serve again"), "{text}");
    assert_eq!(json(&rig.results(), "verdict.json")["valid"], "unknown", "{text}");
    fs::write(&path, hooks).unwrap();
    rig.heal(&[], 0, "healed pause n1");
    assert!(!rig.is_paused());
}

fn driver_in_a_container_warns() {
    let rig = Rig::new();
    let namespaces = if geteuid().is_root() { "-pf" } else { "-rpf" };
    let wrapper = ["unshare", namespaces, "--mount-proc", "--kill-child"];
    let mut run = rig.start(&wrapper, "9min pause leader", "10min");
    run.await_log("on a volume for `highwater heal`");
    run.signal(Signal::SIGKILL);
    run.wait();
}

fn nohup_keeps_a_run_going() {
    let rig = Rig::new();
    let mut run = rig.start(&["nohup"], "500ms pause n1 as p; 1s heal p", "2s");
    run.await_log("planned faults");
    run.signal(Signal::SIGHUP);
    let (code, stderr) = run.wait();
    assert!(code == Some(0) && !stderr.contains("interrupted"), "{stderr}");
    assert_eq!(json(&rig.results(), "verdict.json")["stats"]["fault_windows"][0]["healed"], true);
    let files = fs::read_dir(rig.results().join("latest")).unwrap().flatten();
    for text in files.map(|file| crate::driver::file_text(&file.path())).chain([stderr]) {
        assert!(!text.contains("s3cret"), "{text}");
    }
}

fn three_brokers() -> Loopback {
    let cluster = Loopback::up("offsets.topic.num.partitions=1");
    eventually("three brokers", || {
        let metadata = call(cluster.clients[0], 12, &requests::metadata(&[]));
        metadata.is_ok_and(|metadata| metadata.brokers.len() == 3)
    });
    cluster
}

fn fault_ends_when_another_broker_fails() {
    let rig = Rig { dir: TestDir::new(), cluster: three_brokers() };
    let pids =
        [0, 1, 2].map(|it| format!("nodes.n{}.pid = '{}'\n", it + 1, rig.cluster.process(it).id()));
    fs::write(rig.dir.path().join("hooks.toml"), pids.concat() + HOOKS).unwrap();
    let mut run = rig.start(&[], "0s pause n1", "10min");
    run.await_log(PAUSED);
    // The consequences of the run's own fault must not end it.
    within(RUN_TIMEOUT, "the fencing of n1", || {
        let metadata = call(rig.cluster.clients[1], 12, &requests::metadata(&[]));
        metadata.is_ok_and(|metadata| metadata.brokers.len() == 2)
    });
    assert!(rig.is_paused());
    send(Signal::SIGSTOP, rig.cluster.process(2));
    run.await_log("worse than the faults made it: n3");
    eventually("the heal", || !rig.is_paused());
    kill(supervisor(&run), Signal::SIGKILL).unwrap();
    run.signal(Signal::SIGKILL);
    run.wait();
}

fn partition_that_cuts_off_the_clients_is_reported() {
    let rig = Rig { dir: TestDir::new(), cluster: three_brokers() };
    let stops = HOOKS.replace("faults.pause", "faults.partition");
    let stops = stops.replace("${pid}", &rig.cluster.process(0).id().to_string());
    let idle = "[faults.partition]\ninject.command = ['true']\nverify.command = ['true']\n\
                heal.command = ['true']\nverify-heal.command = ['true']";
    for (hooks, is_cut) in [(idle, false), (&stops, true)] {
        fs::write(rig.dir.path().join("hooks.toml"), hooks).unwrap();
        let (_, text) = rig.start(&[], "0s partition n1 from n2,n3", "1s").wait();
        let warnings = json(&rig.results(), "verdict.json")["stats"]["warnings"].to_string();
        assert_eq!(warnings.contains("also cut the clients from n1"), is_cut, "{warnings}\n{text}");
    }
}

fn fragile_or_unhealthy_cluster_is_spared() {
    let (dir, cluster) = (TestDir::new(), three_brokers());
    let request = requests::create_topics(vec![requests::new_topic("mine", 1, 1)], 10_000);
    eventually("the topic", || {
        call(cluster.clients[0], 7, &request).is_ok() && topics(&cluster) == ["mine"]
    });
    // The hook for `stop` leaves another broker than its target down.
    let hooks = format!(
        "[faults.stop]\ninject.command = ['sh', '-c', 'kill -STOP {}']\nverify.command = ['true']\n\
         heal.command = ['true']\nverify-heal.command = ['true']\n\
         [faults.kill]\ninject.command = ['touch', 'killed']\nverify.command = ['true']\n\
         heal.command = ['true']\nverify-heal.command = ['true']",
        cluster.process(2).id()
    );
    fs::write(dir.path().join("hooks.toml"), hooks).unwrap();
    let server = format!("--bootstrap-server={}", cluster.clients[0]);
    let hooks = format!("--hooks={}/hooks.toml", dir.path().display());
    let (code, stderr) = Running::spawn(dir.path(), &["test", &server, &hooks]).wait();
    assert!(code == Some(64) && stderr.contains("mine has replication factor 1"), "{stderr}");

    call(cluster.clients[0], 5, &requests::delete_topics_by_name(&["mine"], 10_000)).unwrap();
    let configs = [("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true")];
    let unclean =
        requests::new_topic("lossy", 1, 3).with_configs(requests::topic_configs(&configs));
    call(cluster.clients[0], 7, &requests::create_topics(vec![unclean], 10_000)).unwrap();
    eventually("the next topic", || topics(&cluster) == ["lossy"]);
    let (code, stderr) = Running::spawn(dir.path(), &["test", &server, &hooks]).wait();
    assert!(code == Some(64) && stderr.contains("lossy has unclean.leader.election"), "{stderr}");

    let script = "--nemesis-script=0s stop n1 as s; 100ms heal s; 200ms kill n2";
    let mut run = Running::spawn(dir.path(), &["test", &server, &hooks, script]);
    run.await_log("kill n2 was skipped: all: the cluster is not healthy");
    send(Signal::SIGCONT, cluster.process(2));
    kill(supervisor(&run), Signal::SIGKILL).unwrap();
    run.signal(Signal::SIGKILL);
    run.wait();
    assert!(!dir.path().join("killed").exists());
}

fn supervisor(run: &Running) -> Pid {
    let log = fs::read_to_string(run.results.join("latest/driver.log")).unwrap();
    let pid = log.lines().find_map(|line| line.split_once("supervisor pid ")).unwrap().1;
    Pid::from_raw(pid.parse().unwrap())
}
