//! The messages about a whole node, and the parts of any message that identify its node.

use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use history::broker::BrokerChange as Change;

use super::{Meaning, Message, Rule, automaton, of_node, routine, uuid};
use crate::broker::fields::{after, name, number};

pub(super) const RULES: &[Rule] = &[
    ("KafkaServer", lifecycle),
    ("[BrokerServer id=", lifecycle),
    ("Kafka Server started", |_| of_node([Change::Ready])),
    ("[ControllerServer id=", controller_lifecycle),
    (" is now STARTING", |it| cluster(it, " in cluster ")),
    ("Cluster ID = ", |it| cluster(it, "Cluster ID = ")),
    // The most frequent form of a message that is otherwise a symptom.
    ("Removed 0 expired offsets", routine),
    // Logging may stop before any other message about the shutdown.
    ("Terminating process due to signal", |_| of_node([Change::ShuttingDown])),
    ("Kafka version: ", version),
    ("Kafka version : ", version),
    ("Kafka startTimeMs: ", routine),
    ("since no clean shutdown file was found", |it| {
        // Kafka 2.6 to 3.4 log this for an empty directory too, and then each recovered segment.
        if it.has("Attempting recovery") { routine(it) } else { of_node([Change::UncleanStart]) }
    }),
    ("Stopping serving logs in dir ", |it| {
        of_node([Change::LogDirFailed { dir: it.rest.split_whitespace().next()?.to_owned() }])
    }),
    ("] Session expired.", |it| {
        if it.has("[ZooKeeperClient") { of_node([Change::SessionExpired]) } else { routine(it) }
    }),
];

/// Labels that precede the id of the broker that logs a message.
const LABELS: &[&str] = &[
    "[Broker id=",
    "[BrokerServer id=",
    "[BrokerLifecycleManager id=",
    "[KafkaServer id=",
    "[ReplicaManager broker=",
    "[ReplicaFetcher replicaId=",
    "[ReplicaFetcherManager on broker ",
    "[GroupMetadataManager brokerId=",
    "[GroupCoordinator ",
    "[GroupCoordinator id=",
    "[TransactionCoordinator id=",
    "[RemoteLogManager=",
    "[KafkaApi-",
    "[Kafka Server ",
    "[Replica Manager on Broker ",
    PARTITION_LABEL,
];
/// The same for messages that a node without replicas may log.
const NODE_LABELS: &[&str] = &[
    "[KafkaRaftServer nodeId=",
    "[Controller ",
    "[Controller id=",
    "[ControllerApis nodeId=",
    "[ControllerRegistrationManager id=",
    "[ControllerServer id=",
    "[QuorumController id=",
    "[RaftManager id=",
    "[RaftManager nodeId=",
    "[MetadataLoader id=",
    "[SharedServer id=",
    "[RequestSendThread controllerId=",
    "ToControllerChannelManager id=",
    "ToControllerChannelManager broker=",
    "[SocketServer listenerType=BROKER, nodeId=",
    "[SocketServer listenerType=ZK_BROKER, nodeId=",
    "[SocketServer listenerType=CONTROLLER, nodeId=",
    "[SocketServer brokerId=",
];
/// The partition's name and ` broker=` separate this label from the id.
const PARTITION_LABEL: &str = "[Partition ";

static LABEL_FINDER: LazyLock<AhoCorasick> = LazyLock::new(|| automaton(labels()));

pub(super) fn labels() -> impl Iterator<Item = &'static str> {
    LABELS.iter().chain(NODE_LABELS).copied()
}

/// The node that a message names as its author.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker) struct Author {
    pub(in crate::broker) id: i32,
    /// False if a node that has no replicas may log the message.
    pub(in crate::broker) is_broker: bool,
}

pub(in crate::broker) fn author(text: &str) -> Option<Author> {
    let found = LABEL_FINDER.find(text)?;
    let (label, rest) = (&text[found.range()], &text[found.end()..]);
    let id = number(rest, if label == PARTITION_LABEL { " broker=" } else { "" })?;
    let is_broker = found.pattern().as_usize() < LABELS.len();
    (id >= 0).then_some(Author { id, is_broker })
}

/// Returns the log directory, or a directory in it, that a message names.
pub(in crate::broker) fn directory(text: &str) -> Option<&str> {
    let labels = ["dir=", " in dir ", " logs from ", " in "];
    labels.iter().find_map(|label| after(text, label))?.split([',', ']', ' ']).next()
}

/// Returns the id in a Java client's log context.
pub(in crate::broker) fn client_id(text: &str) -> Option<&str> {
    after(text, "clientId=")?.split([',', ']']).next()
}

fn cluster(it: Message<'_>, label: &str) -> Option<Meaning> {
    uuid(it.text, label).map_or(routine(it), |id| of_node([Change::ClusterId { id }]))
}

fn controller_lifecycle(it: Message<'_>) -> Option<Meaning> {
    match after(it.rest, "] ")?.split(" (").next()?.trim_end() {
        "Starting controller" => of_node([Change::ControllerStarted]),
        "shutting down" => of_node([Change::ShutdownRequested { broker: number(it.rest, "")? }]),
        _ => routine(it),
    }
}

fn lifecycle(it: Message<'_>) -> Option<Meaning> {
    // The logger's name precedes or follows the message, depending on the layout.
    let message = it.text.split(" (").next()?.trim_end();
    let event = message.rsplit_once("] ").filter(|_| it.has("Server id=")).map(|(_, event)| event);
    match event {
        Some("Transition from SHUTDOWN to STARTING") => of_node([Change::Started]),
        Some("shutting down") => of_node([Change::ShuttingDown]),
        Some("shut down completed") => of_node([Change::Stopped]),
        Some("started") => of_node([Change::Ready]),
        None if message.rsplit(' ').next() == Some("starting") => of_node([Change::Started]),
        _ => routine(it),
    }
}

fn version(it: Message<'_>) -> Option<Meaning> {
    // A release without its build information logs `unknown`.
    let version = name(it.rest, "").and_then(apache_release);
    version.map_or(routine(it), |version| of_node([Change::Version { version }]))
}

/// Returns the Apache Kafka release of a version. That of Confluent Platform 5.3 and later
/// determines only the major and minor number.
fn apache_release(version: &str) -> Option<String> {
    let numbers: Vec<u32> = version.split(['.', '-']).map_while(|part| part.parse().ok()).collect();
    let &[major, minor, patch, ..] = numbers.as_slice() else { return None };
    let is_confluent = version.contains("-ccs") || version.contains("-ce");
    Some(match major {
        5 if is_confluent => format!("2.{minor}"),
        6 if is_confluent => format!("2.{}", minor.checked_add(6)?),
        7.. if is_confluent => format!("{}.{minor}", major - 4),
        _ => format!("{major}.{minor}.{patch}"),
    })
}
