//! Node startup, shutdown and resource exhaustion.

use std::net::TcpStream;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use rdkafka::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use rdkafka::error::RDKafkaErrorCode;

use super::client::{Client, config};
use super::node::{Cluster, eventually};

/// A session timeout long enough to detect a node that waits for it.
const LONG_SESSION: (&str, &str) = ("broker.session.timeout.ms", "60000");
/// A time limit well below `LONG_SESSION`, but ample for a node to start or stop.
const SOON: Duration = Duration::from_secs(20);

/// Regression: the node was rejected as a duplicate until its previous session expired.
pub(crate) fn single_node_recovers_quickly_after_kill() {
    let mut cluster = Cluster::start(1, &[LONG_SESSION]);
    let client = Client::of(&cluster);
    client.create_with_retry("t", 1, &[]);
    client.write_many("t", 1);
    cluster.kill(1);
    let started = Instant::now();
    cluster.begin(1);
    client.write_many("t", 1);
    assert!(started.elapsed() < SOON, "{:?}", started.elapsed());
}

/// One of the nodes is the active controller when it is killed, so its heartbeat connection dies too.
pub(crate) fn killed_controller_is_fenced_before_its_session_ends() {
    let mut cluster = Cluster::start(3, &[LONG_SESSION, ("broker.heartbeat.interval.ms", "500")]);
    (1..=3).for_each(|node| cluster.await_serving(node, 1));
    for node in 1..=3 {
        cluster.kill(node);
        let started = Instant::now();
        let consumer: BaseConsumer = config(&cluster.bootstrap()).create().expect("a consumer");
        eventually("the fencing", || {
            let metadata = consumer.fetch_metadata(None, Duration::from_secs(1)).ok()?;
            (metadata.brokers().len() == 2).then_some(())
        });
        assert!(started.elapsed() < SOON, "{:?}", started.elapsed());
        cluster.begin(node);
        cluster.await_serving(node, 2);
    }
}

/// Regression: each node awaited shutdown approval from a controller that had exited.
pub(crate) fn simultaneous_shutdown_does_not_hang() {
    let mut cluster = Cluster::start(3, &[LONG_SESSION]);
    let client = Client::of(&cluster);
    client.create_with_retry("t", 3, &[]);
    client.write_many("t", 1);
    let took = cluster.stop_all();
    assert!(took < SOON, "{took:?}");
}

fn crowd(cluster: &Cluster, node: usize, count: usize) -> Vec<TcpStream> {
    (0..count).map(|_| TcpStream::connect(cluster.address(node)).unwrap()).collect()
}

/// Regression: a follower hit the connection limit and never joined the ISR.
pub(crate) fn connection_limit_does_not_block_replication() {
    let settings = [("max.connections", "20"), ("min.insync.replicas", "3")];
    let mut cluster = Cluster::start(3, &settings);
    let client = Client::of(&cluster);
    eventually("three active brokers", || (client.serving() == 3).then_some(()));
    // Make node 1 the leader, so that the producer connects to it before other clients use up the
    // connection limit.
    client.create_on("t", &[1, 2, 3]).unwrap();
    client.write_many("t", 1);
    cluster.stop(3);
    let _crowds = [1, 2].map(|node| crowd(&cluster, node, 40));
    cluster.begin(3);
    // This write succeeds only once all three replicas are in sync.
    client.write_many("t", 1);
}

/// Captures librdkafka's log lines.
struct LogLines(mpsc::Sender<String>);

impl ClientContext for LogLines {
    fn log(&self, _level: RDKafkaLogLevel, _part: &str, message: &str) {
        let _ = self.0.send(message.to_owned());
    }
}

impl ConsumerContext for LogLines {}

/// Regression: connections were closed without an error response.
pub(crate) fn client_over_connection_limit_gets_an_error() {
    let cluster = Cluster::start(1, &[("max.connections", "5")]);
    Client::of(&cluster).create_with_retry("t", 1, &[]);
    let _crowd = crowd(&cluster, 1, 10);
    let (sender, result) = mpsc::channel();
    let mut config = config(&cluster.bootstrap());
    config.set_log_level(RDKafkaLogLevel::Warning);
    let one: BaseConsumer<LogLines> =
        config.set("group.id", "g").create_with_context(LogLines(sender)).unwrap();
    eventually("the node should fail", || {
        let _ = one.fetch_metadata(None, Duration::from_millis(100));
        let _ = one.poll(Duration::ZERO);
        result.try_iter().find(|message| message.contains("quota has been exceeded"))
    });
}

/// Regression: running out of file descriptors shut down the whole node.
pub(crate) fn open_file_limit_rejects_new_topics() {
    let cluster = Cluster::start_limited(1, &[], Some("-n 256"));
    let client = Client::of(&cluster);
    client.create_with_retry("t", 1, &[]);
    assert_eq!(client.create_wide("wide", 250), Err(RDKafkaErrorCode::PolicyViolation));
    client.write_many("t", 1);
}

/// Regression: three files per partition exceeded the default soft limit.
pub(crate) fn the_limit_of_open_files_is_raised() {
    let cluster = Cluster::start_limited(1, &[], Some("-Sn 256"));
    let client = Client::of(&cluster);
    client.create_with_retry("t", 1, &[]);
    assert_eq!(client.create_wide("wide", 250), Ok(()));
    eventually("a successful write", || client.write("wide", "k", Some("v"), 1).ok());
}
