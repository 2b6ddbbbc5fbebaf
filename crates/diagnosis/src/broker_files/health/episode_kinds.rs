//! Maps each symptom in a broker's log to a condition, its course and its severity.

use history::Symptom;
use history::broker::BrokerChange as Change;

use super::period::Condition;
use crate::finding::Severity;

/// How a condition behaves over time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Course {
    /// It is over when it is logged.
    Instant,
    /// It lasts until the node restarts.
    Lasting,
    /// It is logged for as long as it lasts.
    Recurring,
    /// The same, but any restart or election causes it briefly.
    Retry,
    /// A single occurrence is routine.
    Churn,
}

/// A condition, its course and severity, and what the node did.
pub(super) type Kind = (Condition, Course, Severity, &'static str);

const LOG_DIR: Kind =
    (Condition::LogDirFailed, Course::Lasting, Severity::Unavailable, "lost a log directory");
const ISR_CHANGE: Kind = (
    Condition::IsrChangeRejected,
    Course::Retry,
    Severity::Unavailable,
    "could not change the ISR of",
);
const ZOOKEEPER: Kind = (
    Condition::ZookeeperUnreachable,
    Course::Retry,
    Severity::Unavailable,
    "could not reach ZooKeeper",
);

/// Returns `None` for the symptoms that the folds of nodes, partitions and followers report.
const fn kind_of_symptom(symptom: Symptom) -> Option<Kind> {
    use Condition as C;
    use Course::{Churn, Instant, Lasting, Recurring, Retry};
    use Severity::{AtRisk, Changed, Degraded, Unavailable};
    Some(match symptom {
        Symptom::DiskError => LOG_DIR,
        Symptom::IsrChangeFailed => ISR_CHANGE,
        Symptom::ExpansionRejected => (C::IsrChangeRejected, Retry, Degraded, "kept a replica out"),
        Symptom::ZookeeperUnreachable => ZOOKEEPER,
        Symptom::Stalled => (C::Stalled, Recurring, Unavailable, "stalled"),
        Symptom::ResourceExhausted => {
            (C::ResourceExhausted, Recurring, Unavailable, "ran out of a resource")
        }
        Symptom::ThreadDeath => (C::ThreadDied, Lasting, Degraded, "lost a thread"),
        Symptom::MetadataFault => {
            (C::MetadataFault, Lasting, Unavailable, "failed to apply metadata")
        }
        Symptom::MetadataLogTruncated => (
            C::MetadataLogTruncated,
            Instant,
            Unavailable,
            "truncated its corrupt metadata log in recovery",
        ),
        Symptom::ControllerUnreachable => {
            (C::ControllerUnreachable, Retry, Unavailable, "could not reach the controller")
        }
        Symptom::RegistrationRejected => {
            (C::RegistrationRejected, Retry, Unavailable, "could not register")
        }
        Symptom::ClusterIdRejected => {
            (C::ClusterIdMismatch, Recurring, Unavailable, "met a node with another cluster ID")
        }
        Symptom::NoQuorum => (C::NoQuorum, Retry, Unavailable, "found no controller quorum"),
        Symptom::ControllerElected => {
            (C::ControllerElections, Churn, Degraded, "became the controller")
        }
        Symptom::ControllerOverloaded => {
            (C::ControllerOverloaded, Retry, Degraded, "was slow as the controller")
        }
        Symptom::PeerUnreachable => (C::PeerUnreachable, Retry, Degraded, "could not reach"),
        Symptom::Misdirected => {
            (C::MisdirectedRequests, Retry, Degraded, "got requests for a role that it lacked")
        }
        Symptom::AuthenticationFailed => {
            (C::AuthenticationFailures, Recurring, Degraded, "failed to authenticate a connection")
        }
        Symptom::TooFewBrokers => {
            (C::TooFewBrokers, Recurring, Degraded, "had too few brokers for a new topic")
        }
        Symptom::TopicRequested => (C::TopicNotCreated, Retry, Unavailable, "requested a topic"),
        Symptom::ForeignProtocol => (C::ForeignProtocol, Recurring, Changed, "closed a connection"),
        Symptom::TransactionTimedOut => {
            (C::TransactionTimedOut, Recurring, Degraded, "aborted a transaction")
        }
        Symptom::StrayLog => (C::StrayLog, Instant, AtRisk, "set aside"),
        Symptom::ReassignedLog => (C::StrayLog, Instant, Changed, "set aside"),
        Symptom::CorruptFetch => {
            (C::CorruptFetch, Recurring, Degraded, "received a corrupt batch of")
        }
        Symptom::FetchRejected => (C::FetchRejected, Retry, Degraded, "could not fetch"),
        Symptom::Uncleanable => (C::Uncleanable, Lasting, Degraded, "stopped compacting"),
        Symptom::Rebalance | Symptom::Rejoin | Symptom::ForcedRebalance => {
            (C::Rebalancing, Churn, Degraded, "rebalanced")
        }
        Symptom::MemberRemoved => (C::Rebalancing, Churn, Degraded, "lost a member"),
        Symptom::OffsetsExpired => {
            (C::OffsetsExpired, Instant, Degraded, "removed expired group offsets")
        }
        Symptom::StartupFailure
        | Symptom::StartupExit
        | Symptom::FatalExit
        | Symptom::AllLogDirsFailed
        | Symptom::NotEnoughReplicas
        | Symptom::FollowerError
        | Symptom::StaleEpoch
        | Symptom::GroupRemoved => return None,
    })
}

pub(super) fn kind_of(change: &Change) -> Option<Kind> {
    Some(match change {
        Change::Complaint(complaint) => kind_of_symptom(complaint.symptom)?,
        Change::LogDirFailed { .. } => LOG_DIR,
        Change::IsrChangeRejected => ISR_CHANGE,
        Change::SessionExpired => {
            (ZOOKEEPER.0, Course::Recurring, ZOOKEEPER.2, "lost its ZooKeeper session")
        }
        Change::RecoveryTruncated => (
            Condition::ReplicaDamaged,
            Course::Instant,
            Severity::Degraded,
            "truncated a corrupt segment in the recovery of",
        ),
        // A follower adopts the high watermark of a new leader, which may lag.
        Change::HighWatermarkDecreased { .. } => (
            Condition::HighWatermarkDecreased,
            Course::Instant,
            Severity::Changed,
            "lowered the high watermark of",
        ),
        _ => return None,
    })
}
