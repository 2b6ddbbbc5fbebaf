//! Backend contract tests for network partitions. They must work in one or both directions, affect
//! established connections, survive restarts and heal completely.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use cluster::network::{Cut, Endpoint, LinkReport, Network, Passes, Plane};
use cluster::node::{BROKER_PORT, CLIENT_PORT, OBSERVER_PORT};
use cluster::{Backend, Launch, NodeName, NodeSpec, Role, Signal};

/// If this variable is set, the test binary acts as a node.
const ROLE: &str = "HIGHWATER_TEST_ROLE";
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

/// Acts as a node and exits, if this process was started as one. Call it at the start of `main`.
pub(crate) fn play_role() {
    let Ok(role) = std::env::var(ROLE) else {
        return;
    };
    let mut words = role.split(' ');
    match (words.next(), words.next()) {
        (Some("echo"), None) => {
            let threads = [CLIENT_PORT, BROKER_PORT, OBSERVER_PORT]
                .map(|port| thread::spawn(move || echo(port)));
            for thread in threads {
                thread.join().expect("join the echo thread");
            }
        }
        (Some("dial"), Some(address)) => dial(address),
        (Some("move"), Some(dir)) => rename_forever(Path::new(dir)),
        (Some("sync"), Some(file)) => sync(Path::new(file)),
        _ => panic!("no such role: {role}"),
    }
    std::process::exit(0);
}

fn echo(port: u16) {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).expect("bind the port");
    for stream in listener.incoming().flatten() {
        thread::spawn(move || {
            let mut writer = stream.try_clone().expect("clone the socket");
            for line in BufReader::new(stream).lines().map_while(Result::ok) {
                if writeln!(writer, "{line}").is_err() {
                    return;
                }
            }
        });
    }
}

/// Renames a file back and forth forever.
fn rename_forever(dir: &Path) {
    let [here, there] = ["here", "there"].map(|name| dir.join(name));
    loop {
        fs::rename(&here, &there).expect("the target should exist");
        fs::rename(&there, &here).expect("the target should exist");
    }
}

/// Syncs an open file forever, even if it is renamed.
fn sync(file: &Path) {
    let file = fs::File::open(file).expect("the target should exist");
    loop {
        file.sync_all().expect("sync the file");
    }
}

/// Exchanges lines with an echo server on one connection and prints each response.
fn dial(address: &str) {
    let started_at = Instant::now();
    let stream = loop {
        match TcpStream::connect(address) {
            Ok(stream) => break stream,
            Err(error) => assert!(started_at.elapsed() < TIMEOUT, "{address}: {error}"),
        }
        thread::sleep(Duration::from_millis(10));
    };
    let mut writer = stream.try_clone().expect("clone the socket");
    let mut responses = BufReader::new(stream).lines();
    for number in 0..u64::MAX {
        writeln!(writer, "{number}").expect("write to the connection");
        let response =
            responses.next().expect("the connection should stay open").expect("get a response");
        println!("echoed {response}");
        thread::sleep(Duration::from_millis(10));
    }
}

/// Three nodes and the network between them.
pub(crate) struct Lan {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) nodes: Vec<NodeSpec>,
    pub(crate) network: Network,
    _dir: tempfile::TempDir,
}

impl Lan {
    pub(crate) async fn create(backend: Arc<dyn Backend>) -> Self {
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let names: Vec<NodeName> = (1..=3).map(NodeName::new).collect();
        let (addresses, driver) = backend.create_network(&names).await.expect("create the network");
        let nodes: Vec<NodeSpec> = names
            .iter()
            .zip(&addresses)
            .map(|(name, address)| {
                NodeSpec::new(*name, Role::Combined, *address, dir.path().join(name.to_string()))
            })
            .collect();
        for node in &nodes {
            for part in [node.config_dir(), node.data_dir(), node.logs_dir()] {
                fs::create_dir_all(part).expect("create a directory");
            }
        }
        let by_name: BTreeMap<_, _> = nodes.iter().map(|node| (node.name, node.address)).collect();
        let network = Network::new(Arc::clone(&backend), by_name, driver);
        Self { backend, nodes, network, _dir: dir }
    }

    fn role(role: &str) -> Launch {
        let program = std::env::current_exe().expect("locate the current executable");
        let mut launch = Launch::new([program.to_string_lossy()]).reading(&program);
        launch.env.insert(ROLE.into(), role.into());
        launch
    }

    /// Starts the node at `index` in one of the roles of `play_role`.
    pub(crate) async fn start(&self, index: usize, role: &str) {
        let dropped = self.network.dropped(self.nodes[index].name).await;
        let started = self.backend.start(&self.nodes[index], &Self::role(role), &dropped).await;
        started.expect("start the node");
    }

    pub(crate) async fn restart(&self, index: usize, role: &str) {
        let name = self.nodes[index].name;
        self.backend.signal(name, Signal::Kill).await.expect("kill the node");
        self.backend.wait_exit(name, TIMEOUT).await.expect("wait for the node to exit");
        self.start(index, role).await;
    }
}

pub(crate) fn node(id: u32) -> NodeName {
    NodeName::new(id)
}

fn passes(reports: &[LinkReport], link: &str) -> Passes {
    reports
        .iter()
        .find(|report| report.link == link)
        .unwrap_or_else(|| panic!("no report of {link} among {reports:?}"))
        .passes
}

/// Checks that links are blocked per direction, until the last overlapping fault is healed.
pub(crate) async fn links_are_blocked_per_direction_and_fault(lan: &Lan) {
    for index in 0..3 {
        lan.start(index, "echo").await;
    }
    let all = lan.network.reset().await.expect("reset the network");
    assert_eq!(all.len(), 12, "three nodes and the clients: {all:?}");
    assert!(all.iter().all(|report| report.holds() == Some(true)), "{all:?}");

    let one_way = BTreeSet::from([Cut::nodes(node(1), node(2))]);
    let cut = lan.network.cut(1, one_way.clone()).await.expect("block the links");
    assert_eq!(passes(&cut, "n1->n2"), Passes::No);
    let both = Cut::both(Endpoint::Node(node(1)), Endpoint::Node(node(2))).into();
    let cut = lan.network.cut(2, both).await.expect("block the links");
    assert_eq!((passes(&cut, "n1->n2"), passes(&cut, "n2->n1")), (Passes::No, Passes::No));

    let healed = lan.network.heal(2).await.expect("heal the links");
    assert_eq!(passes(&healed, "n2->n1"), Passes::Yes);
    assert_eq!(passes(&healed, "n1->n2"), Passes::No, "the first fault still blocks it");
    assert_eq!(lan.network.cut_links().await, one_way);
    let healed = lan.network.heal(1).await.expect("heal the links");
    assert_eq!(passes(&healed, "n1->n2"), Passes::Yes);

    let clients = Cut::both(Endpoint::Clients, Endpoint::Node(node(3))).into();
    let cut = lan.network.cut(3, clients).await.expect("block the links");
    assert_eq!(
        (passes(&cut, "clients->n3"), passes(&cut, "n3->clients")),
        (Passes::No, Passes::No)
    );
    let all = lan.network.reset().await.expect("reset the network");
    assert!(all.iter().all(|report| report.holds() == Some(true)), "{all:?}");
}

/// Checks that an established connection stalls during a partition and resumes after it.
pub(crate) async fn partition_stalls_established_connections(lan: &Lan) {
    let responses = start_echo_traffic(lan).await;
    let client = connect(&lan.nodes[0].client_endpoint()).await;
    assert!(exchange(&client, "before").await);

    let mut cuts: BTreeSet<Cut> =
        Cut::both(Endpoint::Node(node(1)), Endpoint::Node(node(2))).into();
    cuts.extend(Cut::both(Endpoint::Clients, Endpoint::Node(node(1))));
    let reports = lan.network.cut(1, cuts).await.expect("block the links");
    assert!(reports.iter().all(|report| report.passes == Passes::No), "{reports:?}");
    let then = responses();
    assert!(!exchange(&client, "during").await, "the client connection was not blocked");
    assert!(responses() <= then + 1, "the connection between nodes was not blocked");

    lan.network.heal(1).await.expect("heal the links");
    grows(&responses, then + 1).await;
}

/// Checks that blocking one listener stalls its connections in both directions and leaves the other
/// listener reachable.
pub(crate) async fn blocking_one_listener_leaves_the_other_open(lan: &Lan) {
    let responses = start_echo_traffic(lan).await;
    let both = Cut::both(Endpoint::Node(node(1)), Endpoint::Node(node(2)));

    let cuts = both.map(|cut| cut.on(Plane::Controllers)).into();
    let reports = lan.network.cut(1, cuts).await.expect("block the links");
    assert_eq!(passes(&reports, "n1->n2:controllers"), Passes::No);
    assert_eq!(passes(&reports, "n1->n2:brokers"), Passes::Yes);
    grows(&responses, responses() + 1).await;

    let cuts = both.map(|cut| cut.on(Plane::Brokers)).into();
    let reports = lan.network.cut(2, cuts).await.expect("block the links");
    assert_eq!(passes(&reports, "n2->n1:brokers"), Passes::No);
    assert_eq!(
        passes(&reports, "n2->n1:controllers"),
        Passes::No,
        "the first fault still blocks it"
    );
    let healed = lan.network.heal(1).await.expect("heal the links");
    assert_eq!(passes(&healed, "n2->n1:controllers"), Passes::Yes);
    assert_eq!(passes(&healed, "n2->n1:brokers"), Passes::No, "the second fault still blocks it");
    let then = responses();
    // Probing again gives an in-flight response time to arrive.
    lan.network.look_at(node(1)).await.expect("probe the links");
    assert!(responses() <= then + 1, "replication was not blocked");
    lan.network.heal(2).await.expect("heal the links");
    grows(&responses, then + 1).await;
}

/// Checks that a network partition still applies after a node is killed and restarted.
pub(crate) async fn partition_survives_node_restart(lan: &Lan) {
    for index in 0..2 {
        lan.start(index, "echo").await;
    }
    let both: BTreeSet<Cut> = Cut::both(Endpoint::Node(node(1)), Endpoint::Node(node(2))).into();
    lan.network.cut(1, both).await.expect("block the links");
    for index in [0, 1, 0] {
        lan.restart(index, "echo").await;
        let reports = lan.network.look_at(lan.nodes[index].name).await.expect("probe the links");
        assert_eq!(reports.len(), 2, "{reports:?}");
        assert!(reports.iter().all(|report| report.passes == Passes::No), "{reports:?}");
    }
    let healed = lan.network.heal(1).await.expect("heal the links");
    assert!(healed.iter().all(|report| report.passes == Passes::Yes), "{healed:?}");
}

/// Connects node 2 to an echo server on node 1 and waits for a response. Returns a function that
/// counts the responses.
async fn start_echo_traffic(lan: &Lan) -> impl Fn() -> usize {
    lan.start(0, "echo").await;
    let peer = format!("dial {}:{BROKER_PORT}", lan.nodes[0].address);
    lan.start(1, &peer).await;
    let responses = || {
        let log = fs::read_to_string(lan.nodes[1].stdout_log()).unwrap_or_default();
        log.lines().filter(|line| line.starts_with("echoed")).count()
    };
    grows(&responses, 0).await;
    responses
}

async fn grows(count: &impl Fn() -> usize, from: usize) {
    let started_at = Instant::now();
    while count() <= from {
        assert!(started_at.elapsed() < TIMEOUT, "still {from} responses after {TIMEOUT:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

pub(crate) async fn connect(address: &str) -> TcpStream {
    let started_at = Instant::now();
    loop {
        match TcpStream::connect(address) {
            Ok(stream) => return stream,
            Err(error) => assert!(started_at.elapsed() < TIMEOUT, "{address}: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Returns true if the line is echoed within a second.
pub(crate) async fn exchange(stream: &TcpStream, line: &str) -> bool {
    let (mut stream, line) = (stream.try_clone().expect("clone the socket"), line.to_owned());
    tokio::task::spawn_blocking(move || {
        stream.set_read_timeout(Some(Duration::from_secs(1))).expect("set the read timeout");
        writeln!(stream, "{line}").expect("write to the connection");
        let mut response = String::new();
        BufReader::new(stream).read_line(&mut response).is_ok_and(|_| response.trim() == line)
    })
    .await
    .expect("join the exchange task")
}
