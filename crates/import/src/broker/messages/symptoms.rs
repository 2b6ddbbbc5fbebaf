//! The messages that are a sign of trouble, and the warnings and errors that are not.
//!
//! Neither table has to be complete: a warning or error that is in none is reported as unexplained.
//! For the same reason, a message that healthy clusters also log matches only if it has no
//! exception, or one of [`RETRIABLE`].

use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use history::NodeEvent;
use history::{LogLevel, Symptom};

use super::{automaton, meanings, partition};
use crate::broker::fields::{after, is_partition, name, number, split_path};

/// A phrase, a second one that the text must also contain, and their meaning.
type Row = (&'static str, &'static str, Symptom);

/// The symptoms that a run records as `node-log` events.
const OF_RUNS: &[(Row, NodeEvent)] = &[
    (("Encountered fatal fault", "", Symptom::FatalExit), NodeEvent::FatalFault),
    (("]: Error due to", "", Symptom::ThreadDeath), NodeEvent::ThreadDeath),
    (("Uncaught exception in thread", "", Symptom::ThreadDeath), NodeEvent::ThreadDeath),
    (
        ("metadata publishing fault: ", "Error applying topics delta", Symptom::MetadataFault),
        NodeEvent::TopicChangeError,
    ),
    (
        (
            "quorum controller fault: ",
            "registerBroker: event failed with RuntimeException",
            Symptom::MetadataFault,
        ),
        NodeEvent::RegistrationFault,
    ),
    (("quorum controller fault: ", "", Symptom::MetadataFault), NodeEvent::ControllerFault),
    (
        ("Unable to start fetching ", "due to IOException", Symptom::FollowerError),
        NodeEvent::FollowerIoError,
    ),
    // `FileSystemException` or `FileNotFoundException`.
    (
        ("Unable to start fetching ", "due to File", Symptom::FollowerError),
        NodeEvent::FollowerIoError,
    ),
    (
        ("Becoming the active controller at epoch", "", Symptom::ControllerElected),
        NodeEvent::ControllerElection,
    ),
];

const OTHERS: &[Row] = &[
    // Processes.
    ("Fatal error during ", " startup", Symptom::StartupFailure),
    ("Exiting Kafka", "", Symptom::StartupExit),
    ("Halting Kafka", "", Symptom::FatalExit),
    ("Halting due to ", "", Symptom::FatalExit),
    ("Halting because ", "", Symptom::FatalExit),
    ("Exiting because log truncation", "", Symptom::FatalExit),
    ("Shutdown broker because ", "log dir", Symptom::AllLogDirsFailed),
    ("fatal error has been detected by the Java Runtime", "", Symptom::FatalExit),
    ("insufficient memory for the Java Runtime", "", Symptom::FatalExit),
    ("Terminating due to java.lang.", "", Symptom::FatalExit),
    ("OutOfMemoryError", "", Symptom::ResourceExhausted),
    ("Too many open files", "", Symptom::ResourceExhausted),
    ("No space left on device", "", Symptom::ResourceExhausted),
    ("Error while ", " in dir ", Symptom::DiskError),
    ("Error while ", " in log dir ", Symptom::DiskError),
    ("Error while writing to checkpoint file", "", Symptom::DiskError),
    ("Failed to create or validate data directory", "", Symptom::DiskError),
    ("Stopping serving replicas in dir", "", Symptom::DiskError),
    ("because they are in the failed log directory", "", Symptom::DiskError),
    // Metadata.
    ("metadata publishing fault: ", "", Symptom::MetadataFault),
    ("metadata loading fault: ", "", Symptom::MetadataFault),
    ("Unable to send a heartbeat because", "", Symptom::ControllerUnreachable),
    ("Unable to register the broker because", "", Symptom::ControllerUnreachable),
    ("unable to register with the controller quorum", "", Symptom::ControllerUnreachable),
    ("sent a heartbeat request but received error", "", Symptom::ControllerUnreachable),
    ("Unable to register broker ", "", Symptom::RegistrationRejected),
    ("INCONSISTENT_CLUSTER_ID", "", Symptom::ClusterIdRejected),
    ("fetch request from the majority of the voters", "", Symptom::NoQuorum),
    ("Completed transition to Candidate", "", Symptom::NoQuorum),
    ("Completed transition to Prospective", "", Symptom::NoQuorum),
    ("Renouncing the leadership", "", Symptom::NoQuorum),
    ("Graceful shutdown timed out", "", Symptom::NoQuorum),
    ("Graceful shutdown of RaftClient failed", "", Symptom::NoQuorum),
    ("RegistrationResponseHandler: ", "timed out", Symptom::ControllerUnreachable),
    ("controller event queue overloaded", "", Symptom::ControllerOverloaded),
    ("Exceptionally slow controller event", "", Symptom::ControllerOverloaded),
    ("Election has timed out", "", Symptom::NoQuorum),
    ("Election timed out before receiving", "", Symptom::NoQuorum),
    ("Insufficient remaining votes to ", "", Symptom::NoQuorum),
    ("we still don't know the high water mark", "", Symptom::NoQuorum),
    ("successfully elected as the controller", "", Symptom::ControllerElected),
    ("Client session timed out, have not heard", "", Symptom::ZookeeperUnreachable),
    ("Unable to reconnect to ZooKeeper", "", Symptom::ZookeeperUnreachable),
    ("Socket error occurred: ", "", Symptom::ZookeeperUnreachable),
    ("zookeeper state changed (Expired)", "", Symptom::ZookeeperUnreachable),
    ("losing socket connection", "reconnect", Symptom::ZookeeperUnreachable),
    ("larger than available brokers", "", Symptom::TooFewBrokers),
    ("does not meet the required replication factor", "", Symptom::TooFewBrokers),
    ("Unable to replicate the partition", "", Symptom::TooFewBrokers),
    ("Sent auto-creation request for ", "", Symptom::TopicRequested),
    // Connections.
    ("Invalid receive (size = ", "", Symptom::ForeignProtocol),
    (" could not be established", " to node ", Symptom::PeerUnreachable),
    ("Error connecting to node ", "", Symptom::PeerUnreachable),
    ("Error in response for fetch request", "", Symptom::PeerUnreachable),
    ("Error when sending leader epoch request", "", Symptom::PeerUnreachable),
    ("'s connection to broker ", "", Symptom::PeerUnreachable),
    (".NotControllerException", "", Symptom::Misdirected),
    (".NotCoordinatorException", "", Symptom::Misdirected),
    (".NotLeaderOrFollowerException", "", Symptom::Misdirected),
    ("Failed authentication with ", "", Symptom::AuthenticationFailed),
    // Replicas.
    ("to satisfy the min.isr requirement of ", "", Symptom::NotEnoughReplicas),
    ("below required minimum [", "", Symptom::NotEnoughReplicas),
    ("Failed to alter partition to ", "PendingExpandIsr", Symptom::ExpansionRejected),
    ("Failed to alter partition to ", "", Symptom::IsrChangeFailed),
    ("Rejecting AlterPartition", "ineligible replicas [", Symptom::ExpansionRejected),
    ("Failed to update ISR", "", Symptom::IsrChangeFailed),
    ("Found invalid messages during fetch", "", Symptom::CorruptFetch),
    ("Error for partition ", "ReplicaFetcher", Symptom::FetchRejected),
    (" from the leader for partition ", "Receiv", Symptom::FetchRejected),
    ("while processing data for partition ", "", Symptom::FollowerError),
    ("error occurred during truncation for ", "", Symptom::FollowerError),
    ("Unable to start fetching ", "", Symptom::FollowerError),
    (" has an older epoch ", "", Symptom::StaleEpoch),
    (" as uncleanable", "", Symptom::Uncleanable),
    ("Found stray log dir ", "does not contain the local broker", Symptom::ReassignedLog),
    ("Found stray log dir ", "", Symptom::StrayLog),
    (" marked stray and renamed to ", "", Symptom::StrayLog),
    // Transactions.
    ("rollback of ongoing transaction ", "due to timeout", Symptom::TransactionTimedOut),
    // Groups.
    ("Preparing to rebalance group ", "", Symptom::Rebalance),
    (" fenced from the group because ", "", Symptom::Rebalance),
    (" has failed, removing it from the group", "", Symptom::MemberRemoved),
    (" transitioned to Dead in generation", "", Symptom::GroupRemoved),
    (" expired offsets in ", "", Symptom::OffsetsExpired),
    (" tombstone records while cleaning up group metadata", "", Symptom::OffsetsExpired),
];

pub(in crate::broker) const CONFIG_REMARK: &str = "a remark about a config";
const CLEANER_CHECKPOINT: &str = "the cleaner's checkpoint was below the log start";
const EMPTY_EPOCH: &str = "a leader epoch without records was replaced";

/// Phrases, and why their messages are harmless.
const HARMLESS: &[(&[&str], &str)] = &[
    (
        &[
            "but isn't a known config",
            "is deprecated",
            "has been deprecated",
            "will be removed in",
            "It should be defined in the",
        ],
        CONFIG_REMARK,
    ),
    (
        &["No meta.properties file under", "No checkpointed highwatermark"],
        "a new directory or replica has no such file yet",
    ),
    (&["TOPIC_ALREADY_EXISTS"], "several brokers created the same topic"),
    (&["for which there is no open connection"], "a client disconnected before its response"),
    (
        &["Found a corrupted index file", "Could not find offset index file"],
        "Kafka rebuilds the index from its segment",
    ),
    (&["NetworkClient that has already been closed"], "a client was closed twice"),
    (&["Resetting first dirty offset"], CLEANER_CHECKPOINT),
    (&["caused truncation of conflicting entries"], EMPTY_EPOCH),
    (&["Performing controller activation"], "a controller election"),
    (
        &[
            "Error while loading kafka-version",
            "Log4j shutdown hook",
            "SLF4J",
            "illegal reflective",
        ],
        "a remark of a library",
    ),
];

/// The exceptions that any restart or leader change causes.
const RETRIABLE: &[&str] = &[
    "ConnectException",
    "DisconnectException",
    "EndOfStreamException",
    "FencedLeaderEpochException",
    "IOException",
    "NoRouteToHostException",
    "NotLeaderForPartitionException",
    "NotLeaderOrFollowerException",
    "SocketException",
    "SocketTimeoutException",
    "TimeoutException",
    "UnknownHostException",
    "UnknownTopicOrPartitionException",
];

/// Words in the reason for a rebalance, and what they mean.
const REBALANCE_REASONS: &[(&str, &str, Symptom)] = &[
    ("Adding new member", "members joined", Symptom::Rebalance),
    ("heartbeat expiration", "heartbeats expired", Symptom::ForcedRebalance),
    ("session expired", "heartbeats expired", Symptom::ForcedRebalance),
    ("poll timeout", "members exceeded max.poll.interval.ms", Symptom::ForcedRebalance),
    ("failed to transition", "members revoked partitions too late", Symptom::ForcedRebalance),
    (" when storing", "the assignment could not be stored", Symptom::ForcedRebalance),
    ("LeaveGroup", "members left", Symptom::Rebalance),
    ("Updating metadata", "members changed their metadata", Symptom::Rejoin),
    ("re-joining", "members rejoined", Symptom::Rejoin),
];

static SYMPTOMS: LazyLock<AhoCorasick> = LazyLock::new(|| automaton(phrases()));
static HARMLESS_PHRASES: LazyLock<AhoCorasick> =
    LazyLock::new(|| automaton(HARMLESS.iter().flat_map(|(phrases, _)| *phrases)));

fn rows() -> impl Iterator<Item = (&'static Row, Option<NodeEvent>)> {
    let of_runs = OF_RUNS.iter().map(|(row, event)| (row, Some(*event)));
    of_runs.chain(OTHERS.iter().map(|row| (row, None)))
}

pub(super) fn phrases() -> impl Iterator<Item = &'static str> {
    rows().map(|(row, _)| row.0)
}

/// A symptom and the values in its message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker) struct Sign<'a> {
    pub(in crate::broker) symptom: Symptom,
    pub(in crate::broker) event: Option<NodeEvent>,
    pub(in crate::broker) partition: Option<&'a str>,
    pub(in crate::broker) group: Option<&'a str>,
    /// The topic or transactional ID.
    pub(in crate::broker) subject: Option<&'a str>,
    pub(in crate::broker) number: Option<i64>,
    pub(in crate::broker) reason: Option<&'static str>,
}

pub(in crate::broker) fn is_retriable(exception: &str) -> bool {
    RETRIABLE.contains(&exception)
}

/// Returns the first symptom in `text`, which is a message or the line of its root `exception`.
pub(in crate::broker) fn find<'a>(text: &'a str, exception: Option<&str>) -> Option<Sign<'a>> {
    SYMPTOMS.find_iter(text).take(8).find_map(|found| {
        let (phrase, rest) = (&text[found.range()], &text[found.end()..]);
        let mut candidates = rows().skip(found.pattern().as_usize());
        let (row, event) = candidates.find(|(row, _)| row.0 == phrase && text.contains(row.1))?;
        let is_common = matches!(row.2, Symptom::PeerUnreachable | Symptom::FetchRejected);
        let sign = values(row.2, text, rest)?;
        (!is_common || exception.is_none_or(is_retriable)).then_some(Sign { event, ..sign })
    })
}

/// `rest` is the part of `text` that follows the phrase.
fn values<'a>(symptom: Symptom, text: &'a str, rest: &'a str) -> Option<Sign<'a>> {
    let mut sign = Sign {
        symptom,
        event: None,
        partition: None,
        group: None,
        subject: None,
        number: None,
        reason: None,
    };
    let first = |labels: &[&str]| labels.iter().find_map(|label| number::<i64>(text, label));
    let named = || {
        let labels = ["Partition ", "for partition ", "its partition (", " records to "];
        partition(rest, "").or_else(|| labels.iter().find_map(|label| partition(text, label)))
    };
    match symptom {
        Symptom::PeerUnreachable => sign.number = first(&["leaderId=", "(id: ", " to node "]),
        Symptom::DiskError => sign.partition = named(),
        Symptom::NotEnoughReplicas => {
            (sign.partition, sign.number) = (Some(named()?), number(rest, ""));
        }
        Symptom::CorruptFetch => {
            (sign.partition, sign.number) = (Some(named()?), number(rest, " offset "));
        }
        Symptom::ExpansionRejected => {
            sign.partition = Some(named().or_else(|| partition(rest, " for "))?);
            sign.number = first(&["newInSyncReplicaId=", "ineligible replicas ["]);
        }
        Symptom::IsrChangeFailed
        | Symptom::FetchRejected
        | Symptom::FollowerError
        | Symptom::StaleEpoch
        | Symptom::Uncleanable => sign.partition = Some(named()?),
        Symptom::Rebalance => {
            let group = after(&text[..text.len() - rest.len()], "[GroupId ");
            sign.group = match group {
                Some(group) => group.split(']').next(),
                None => before(rest, " in state ").or_else(|| rest.split(' ').next()),
            };
            sign.number = first(&["old generation "]).map(|it| it.saturating_add(1));
            let known = REBALANCE_REASONS.iter().find(|(words, ..)| rest.contains(words));
            (sign.reason, sign.symptom) =
                known.map_or((Some(""), symptom), |it| (Some(it.1), it.2));
        }
        Symptom::MemberRemoved => {
            sign.group = Some(before(after(text, " in group")?, " has failed")?.trim());
            sign.reason = Some("its heartbeat expired");
        }
        Symptom::ForeignProtocol => drop(meanings::protocol(text)?),
        Symptom::TopicRequested => sign.subject = Some(name(rest.split(['(', '[']).nth(1)?, "")?),
        Symptom::TooFewBrokers => {
            let internal = [
                ("offsets topic", "__consumer_offsets"),
                ("transactions state topic", "__transaction_state"),
            ];
            let internal = internal.iter().find(|it| text.contains(it.0)).map(|it| it.1);
            let labels = ["Topic(name='", "creation failed for "];
            sign.subject = labels.iter().find_map(|label| name(text, label)).or(internal);
        }
        Symptom::TransactionTimedOut => {
            let id = before(after(rest, "transactionalId")?, " due to timeout")?;
            sign.subject = Some(id.trim_start_matches([':', ' ']));
        }
        Symptom::StrayLog | Symptom::ReassignedLog => {
            let path = after(text, "(dir=").or_else(|| after(text, "Log in "))?;
            let directory = split_path(path.split([',', ' ']).next()?).1;
            sign.partition = Some(Some(directory).filter(|it| is_partition(it))?);
            sign.number = first(&["logEndOffset="]);
        }
        Symptom::GroupRemoved => sign.group = before(after(text, " Group ")?, " transitioned"),
        Symptom::OffsetsExpired => {
            sign.number = Some(first(&["Removed ", "Generated "]).filter(|count| *count > 0)?);
        }
        _ => {}
    }
    Some(sign)
}

fn before<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    after(text, label).map(|rest| &text[..text.len() - rest.len() - label.len()])
}

/// Returns the reason why a warning or error is harmless, if it is.
pub(in crate::broker) fn harmless(
    text: &str,
    level: LogLevel,
    exception: Option<&str>,
) -> Option<&'static str> {
    let found = HARMLESS_PHRASES.find(text).filter(|_| exception.is_none_or(is_retriable))?;
    let phrase = &text[found.range()];
    let reason = HARMLESS.iter().find(|(phrases, _)| phrases.contains(&phrase))?.1;
    // An error with these words rejects the config.
    let max_level = if reason == CONFIG_REMARK { LogLevel::Warn } else { LogLevel::Error };
    (level <= max_level && has_harmless_values(reason, text) == Some(true)).then_some(reason)
}

/// Returns `None` if a value that `reason` depends on is missing.
fn has_harmless_values(reason: &str, text: &str) -> Option<bool> {
    Some(match reason {
        CLEANER_CHECKPOINT => {
            number::<i64>(text, "checkpointed offset ")? < number(text, "log start offset ")?
        }
        // A removed epoch had records unless it starts where the new one does.
        EMPTY_EPOCH => {
            let mut starts = text.split("startOffset=").skip(1).map(|it| number::<i64>(it, ""));
            let new = starts.next()?;
            starts.next()? == new && starts.all(|it| it == new)
        }
        _ => true,
    })
}
