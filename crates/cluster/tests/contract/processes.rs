//! Backend contract tests for starting, stopping, pausing and killing nodes, and for their
//! environment and network. The nodes are small shell scripts.

use std::fs;
use std::future::Future;
use std::net::UdpSocket;
use std::pin::Pin;
use std::time::{Duration, Instant};

use cluster::packets::{Dropped, Packets, Port, Protocol};
use cluster::{BackendError, Launch, NodeName, NodeSpec, Signal, Status};

use super::links::Lan;

const TIMEOUT: Duration = Duration::from_secs(30);
/// Time to wait before concluding that an event does not occur.
const QUIET_PERIOD: Duration = Duration::from_millis(400);
/// A script that prints a counter and exits with code 42 on SIGTERM.
const COUNTER: &str = "trap 'exit 42' TERM; i=0; \
                       while :; do i=$((i+1)); echo count $i; sleep 0.02; done";

/// A test of a backend, on three nodes that were never started.
pub(crate) type Case = for<'a> fn(&'a Lan) -> Pin<Box<dyn Future<Output = ()> + 'a>>;

/// Returns all test cases with their names.
pub(crate) fn cases() -> Vec<(&'static str, Case)> {
    vec![
        ("exit_code_is_reported", |lan| Box::pin(exit_code(lan))),
        ("sigterm_and_sigkill_are_delivered", |lan| Box::pin(term_and_kill(lan))),
        ("sigterm_is_resent_until_handled", |lan| Box::pin(term_too_early(lan))),
        ("a_paused_node_does_nothing_until_resumed", |lan| Box::pin(pause_and_resume(lan))),
        ("a_paused_node_can_be_killed", |lan| Box::pin(kill_while_paused(lan))),
        ("only_path_is_inherited", |lan| Box::pin(environment(lan))),
        ("log_is_kept_across_restarts", |lan| Box::pin(log_over_restarts(lan))),
        ("exec_sees_the_nodes_files_and_network", |lan| Box::pin(exec(lan))),
        ("exec_has_a_deadline", |lan| Box::pin(exec_deadline(lan))),
        ("filters_apply_before_the_node_starts", |lan| Box::pin(rules_come_first(lan))),
        ("sockets_open_inside_the_nodes_network", |lan| Box::pin(udp_both_ways(lan))),
        ("action_in_wrong_state_is_rejected", |lan| Box::pin(wrong_states(lan))),
        ("destroy_can_be_repeated", |lan| Box::pin(destroy_twice(lan))),
    ]
}

fn shell(script: &str) -> Launch {
    Launch::new(["sh", "-c", script])
}

async fn start(lan: &Lan, index: usize, launch: &Launch) {
    let node = &lan.nodes[index];
    let dropped = lan.network.dropped(node.name).await;
    lan.backend.start(node, launch, &dropped).await.expect("start the node");
}

async fn code(lan: &Lan, index: usize) -> i32 {
    lan.backend.wait_exit(lan.nodes[index].name, TIMEOUT).await.expect("wait for the node to exit")
}

async fn status(lan: &Lan, index: usize) -> Status {
    lan.backend.status(lan.nodes[index].name).await.expect("get the node's status")
}

fn log(node: &NodeSpec) -> String {
    fs::read_to_string(node.stdout_log()).unwrap_or_default()
}

fn counted(node: &NodeSpec) -> usize {
    log(node).lines().filter(|line| line.starts_with("count ")).count()
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let started_at = Instant::now();
    while !holds() {
        assert!(started_at.elapsed() < TIMEOUT, "timed out after {TIMEOUT:?} waiting until {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn counts_beyond(node: &NodeSpec, from: usize) {
    until("the counter advances", || counted(node) > from).await;
}

async fn exit_code(lan: &Lan) {
    assert_eq!(status(lan, 0).await, Status::NotStarted);
    for expected in [7, 0, 7] {
        start(lan, 0, &shell(&format!("exit {expected}"))).await;
        assert_eq!(code(lan, 0).await, expected);
        assert_eq!(status(lan, 0).await, Status::Exited { code: expected });
    }
}

async fn term_and_kill(lan: &Lan) {
    let node = &lan.nodes[0];
    start(lan, 0, &shell(COUNTER)).await;
    counts_beyond(node, 0).await;
    let Status::Running { pid } = status(lan, 0).await else { panic!("the node is running") };
    let program =
        fs::read_to_string(format!("/proc/{pid}/cmdline")).expect("read the command line");
    assert!(program.contains("count $i"), "pid {pid} is not the node's program: {program}");
    lan.backend.signal(node.name, Signal::Term).await.expect("signal the node");
    assert_eq!(code(lan, 0).await, 42);

    let before = counted(node);
    start(lan, 0, &shell(COUNTER)).await;
    counts_beyond(node, before).await;
    lan.backend.signal(node.name, Signal::Kill).await.expect("signal the node");
    assert_eq!(code(lan, 0).await, 137);
    assert_eq!(status(lan, 0).await, Status::Exited { code: 137 });
    assert!(!fs::exists(format!("/proc/{pid}")).expect("proc"), "process {pid} still exists");
}

/// Checks that SIGTERM is resent. The kernel discards it for a pid 1 that has no handler yet.
async fn term_too_early(lan: &Lan) {
    let late_handler = format!("echo begun; sleep 1; {COUNTER}");
    let node = &lan.nodes[0];
    start(lan, 0, &shell(&late_handler)).await;
    until("the node runs", || log(node).contains("begun")).await;
    lan.backend.signal(node.name, Signal::Term).await.expect("signal the node");
    let code =
        lan.backend.wait_stopped(node.name, TIMEOUT).await.expect("wait for the node to exit");
    assert_eq!(code, 42, "the handler should receive the resent SIGTERM");
}

async fn pause_and_resume(lan: &Lan) {
    let node = &lan.nodes[1];
    start(lan, 1, &shell(COUNTER)).await;
    counts_beyond(node, 0).await;
    for _ in 0..2 {
        lan.backend.pause(node.name).await.expect("pause the node");
        assert!(matches!(status(lan, 1).await, Status::Paused { .. }));
        let then = counted(node);
        tokio::time::sleep(QUIET_PERIOD).await;
        assert_eq!(counted(node), then, "a paused node made progress");
        lan.backend.resume(node.name).await.expect("resume the node");
        assert!(matches!(status(lan, 1).await, Status::Running { .. }));
        counts_beyond(node, then).await;
    }
    lan.backend.pause(node.name).await.expect("pause the node");
    lan.backend.signal(node.name, Signal::Term).await.expect("signal the node");
    tokio::time::sleep(QUIET_PERIOD).await;
    assert!(
        matches!(status(lan, 1).await, Status::Paused { .. }),
        "SIGTERM must not resume a node"
    );
    lan.backend.resume(node.name).await.expect("resume the node");
    assert_eq!(code(lan, 1).await, 42, "the pending SIGTERM is delivered on resume");
}

async fn kill_while_paused(lan: &Lan) {
    let node = &lan.nodes[2];
    start(lan, 2, &shell(COUNTER)).await;
    counts_beyond(node, 0).await;
    lan.backend.pause(node.name).await.expect("pause the node");
    let then = counted(node);
    lan.backend.signal(node.name, Signal::Kill).await.expect("signal the node");
    assert_eq!(code(lan, 2).await, 137);
    assert_eq!(counted(node), then, "the node ran between the pause and the kill");
    start(lan, 2, &shell(COUNTER)).await;
    counts_beyond(node, then).await;
}

async fn environment(lan: &Lan) {
    let mut launch = Launch::new(["env"]);
    launch.env.insert("GREETING".into(), "two  words = one".into());
    start(lan, 0, &launch).await;
    assert_eq!(code(lan, 0).await, 0);
    let log = log(&lan.nodes[0]);
    let mut names: Vec<&str> =
        log.lines().filter_map(|line| Some(line.split_once('=')?.0)).collect();
    names.sort_unstable();
    assert_eq!(names, ["GREETING", "PATH"], "{log}");
    assert!(log.contains("GREETING=two  words = one\n"), "{log}");
}

async fn log_over_restarts(lan: &Lan) {
    for round in 1..=2 {
        let script = format!("echo out {round}; echo err {round} >&2; pwd");
        start(lan, 0, &shell(&script)).await;
        assert_eq!(code(lan, 0).await, 0);
    }
    let node = &lan.nodes[0];
    let dir = node.dir.display();
    assert_eq!(log(node), format!("out 1\nerr 1\n{dir}\nout 2\nerr 2\n{dir}\n"));
}

async fn exec(lan: &Lan) {
    let node = &lan.nodes[0];
    let outside = tempfile::tempdir().expect("create a directory");
    let given = outside.path().join("given");
    fs::write(&given, "from outside\n").expect("access the file");
    let script = "echo written >\"$1/made\"; cat \"$2\"; echo to stderr >&2; cat /proc/net/fib_trie \
                  >\"$1/net\"; exit 3";
    let (dir, file) = (node.data_dir().display().to_string(), given.display().to_string());
    let launch = Launch::new(["sh", "-c", script, "sh", &dir, &file]).reading(&given);
    for round in ["before the first start", "while the node runs", "after it exits"] {
        match round {
            "while the node runs" => start(lan, 0, &shell(COUNTER)).await,
            "after it exits" => {
                lan.backend.signal(node.name, Signal::Kill).await.expect("signal the node");
                code(lan, 0).await;
            }
            _ => {}
        }
        let output = lan.backend.exec(node, &launch, TIMEOUT).await.expect(round);
        assert_eq!((output.code, output.stdout.as_str()), (3, "from outside\n"), "{round}");
        assert_eq!(output.stderr, "to stderr\n", "{round}");
        let made = node.data_dir().join("made");
        assert_eq!(fs::read_to_string(&made).expect("access the file"), "written\n", "{round}");
        fs::remove_file(made).expect("remove the file");
        let net = fs::read_to_string(node.data_dir().join("net")).expect("access the file");
        assert!(
            net.contains(&node.address.to_string()),
            "{round}: wrong network namespace:\n{net}"
        );
    }
}

async fn exec_deadline(lan: &Lan) {
    let node = &lan.nodes[0];
    let started_at = Instant::now();
    let launch = Launch::new(["sleep", "600"]);
    let error = lan
        .backend
        .exec(node, &launch, Duration::from_secs(1))
        .await
        .expect_err("the command should time out");
    assert!(matches!(error, BackendError::Deadline { .. }), "{error}");
    assert!(error.to_string().contains("`sleep` to exit"), "{error}");
    assert!(started_at.elapsed() < TIMEOUT, "{:?}", started_at.elapsed());
    start(lan, 0, &shell("exit 0")).await;
    assert_eq!(code(lan, 0).await, 0);
}

/// Checks that drop rules apply from the program's first instruction, at every start. The program
/// sends continuously, and nothing may arrive until the rules change.
async fn rules_come_first(lan: &Lan) {
    let node = &lan.nodes[0];
    let driver = UdpSocket::bind((driver_address(lan), 0)).expect("open the socket");
    driver.set_nonblocking(true).expect("make the socket non-blocking");
    let here = driver.local_addr().expect("get the local address");
    let script = format!(
        "i=0; while :; do i=$((i+1)); echo $i >/dev/udp/{}/{}; echo count $i; sleep 0.02; done",
        here.ip(),
        here.port()
    );
    let launch = Launch::new(["bash", "-c", &script]);
    let all = Packets::to(driver_address(lan)).on(Protocol::Udp, Port::To(here.port()));
    let silence = Dropped { leaving: vec![all], ..Dropped::default() };
    let mut buffer = [0_u8; 64];
    for _ in 0..3 {
        let before = counted(node);
        lan.backend.start(node, &launch, &silence).await.expect("start the node");
        counts_beyond(node, before + 15).await;
        let heard = driver.recv(&mut buffer);
        assert!(heard.is_err(), "a packet passed: {:?}", heard.map(|n| buffer[..n].to_vec()));
        lan.backend.signal(node.name, Signal::Kill).await.expect("signal the node");
        code(lan, 0).await;
    }
    lan.backend.start(node, &launch, &silence).await.expect("start the node");
    counts_beyond(node, counted(node)).await;
    assert!(driver.recv(&mut buffer).is_err(), "a packet passed");
    lan.backend.drop_packets(node.name, &Dropped::default()).await.expect("remove the filters");
    until("packets arrive without filters", || driver.recv(&mut [0_u8; 64]).is_ok()).await;
}

/// Returns the driver's address, which is the first in the nodes' subnet.
fn driver_address(lan: &Lan) -> std::net::Ipv4Addr {
    let [a, b, c, _] = lan.nodes[0].address.octets();
    std::net::Ipv4Addr::new(a, b, c, 1)
}

async fn udp_both_ways(lan: &Lan) {
    for index in 0..2 {
        start(lan, index, &shell(COUNTER)).await;
    }
    let mut sockets = Vec::new();
    for node in &lan.nodes[..2] {
        let socket = lan
            .backend
            .open_udp(node.name, 0)
            .await
            .expect("open the socket")
            .expect("the node has a network");
        assert_eq!(socket.local_addr().expect("get the local address").ip(), node.address);
        socket.set_read_timeout(Some(TIMEOUT)).expect("set the read timeout");
        sockets.push(socket);
    }
    let passes = |from: &UdpSocket, to: &UdpSocket| {
        from.send_to(b"x", to.local_addr().expect("get the local address"))
            .expect("send on the socket");
        to.recv(&mut [0_u8; 8]).is_ok()
    };
    assert!(passes(&sockets[0], &sockets[1]) && passes(&sockets[1], &sockets[0]));

    let dropped =
        Dropped { arriving: vec![Packets::from(lan.nodes[0].address)], ..Dropped::default() };
    lan.backend.drop_packets(lan.nodes[1].name, &dropped).await.expect("block the links");
    assert!(passes(&sockets[1], &sockets[0]), "the reverse direction stays open");
    sockets[1].set_read_timeout(Some(QUIET_PERIOD)).expect("set the read timeout");
    assert!(!passes(&sockets[0], &sockets[1]), "the filter did not drop the packet");
}

async fn wrong_states(lan: &Lan) {
    let node = &lan.nodes[0];
    let is_state = |error: BackendError| matches!(error, BackendError::State { .. });
    let signal = |signal| lan.backend.signal(node.name, signal);
    assert!(is_state(signal(Signal::Term).await.expect_err("never started")));
    assert!(is_state(lan.backend.pause(node.name).await.expect_err("never started")));
    start(lan, 0, &shell(COUNTER)).await;
    let again =
        lan.backend.start(node, &shell("exit 0"), &lan.network.dropped(node.name).await).await;
    assert!(is_state(again.expect_err("the node is running")));
    let waited =
        lan.backend.wait_exit(node.name, QUIET_PERIOD).await.expect_err("the node is running");
    assert!(matches!(waited, BackendError::Deadline { .. }), "{waited}");
    signal(Signal::Kill).await.expect("signal the node");
    code(lan, 0).await;
    assert!(is_state(signal(Signal::Kill).await.expect_err("the node has exited")));
    assert!(is_state(lan.backend.resume(node.name).await.expect_err("the node has exited")));
    let stranger = NodeName::new(99);
    assert!(is_state(lan.backend.status(stranger).await.expect_err("no such node")));
}

async fn destroy_twice(lan: &Lan) {
    for index in 0..3 {
        start(lan, index, &shell(COUNTER)).await;
    }
    let mut pids = Vec::new();
    for index in 0..3 {
        if let Status::Running { pid } = status(lan, index).await {
            pids.push(pid);
        }
    }
    lan.backend.pause(lan.nodes[1].name).await.expect("pause the node");
    assert_eq!(pids.len(), 3);
    lan.backend.destroy().await.expect("destroy the backend");
    for pid in pids {
        until("the node's process exits", || !fs::exists(format!("/proc/{pid}")).unwrap()).await;
    }
    lan.backend.destroy().await.expect("destroy the backend again");
}
