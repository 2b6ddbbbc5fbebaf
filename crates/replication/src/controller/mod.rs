//! Controller logic, as pure functions of the metadata image.
//!
//! | rule or subject | module |
//! |---|---|
//! | R27 fencing and unfencing | [`fencing`] |
//! | R28 controlled shutdown | [`shutdown`] |
//! | R29, R30 elections | [`election`] |
//! | R30 the ELR and `min.insync.replicas` | `min_isr`, `lowest_min_isr` |
//! | R35, R36 AlterPartition | [`alter_partition`] |
//! | registration, heartbeats, sessions | [`registration`], [`heartbeat`], [`sessions`] |
//! | topics and replica placement | [`topics`], [`placement`] |
//! | reassignment | [`reassignment`] |
//! | settings | [`configs`] |
//! | producer ids, features | [`producer_ids`], [`features`] |

pub mod alter_partition;
pub mod configs;
pub mod election;
pub mod features;
pub mod fencing;
pub mod heartbeat;
mod lowest_min_isr;
mod min_isr;
pub mod placement;
pub mod producer_ids;
pub mod reassignment;
pub mod registration;
pub mod sessions;
pub mod shutdown;
pub mod topics;

#[cfg(test)]
mod invariants;
#[cfg(test)]
mod testing;

use thiserror::Error;

use crate::metadata::Image;
use crate::metadata::settings::Defaults;

pub use lowest_min_isr::MIN_ISR;
pub use min_isr::{clear_stale_elrs, with_static_min_isr};

/// The cluster state that is the input to every controller decision.
#[derive(Clone, Copy, Debug)]
pub struct ClusterState<'a> {
    pub image: &'a Image,
    /// Topic defaults from the controller's static config.
    pub defaults: &'a Defaults,
    /// Maximum replicas per broker. Each needs a file descriptor.
    pub most_replicas: usize,
}

/// A Kafka error with a message.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{kind:?}: {reason}")]
pub struct ControllerError {
    pub kind: ErrorKind,
    /// Human-readable message.
    pub reason: String,
}

/// The Kafka error codes that the controller returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i16)]
#[expect(missing_docs, reason = "the variants are Kafka's error codes")]
pub enum ErrorKind {
    UnknownTopicOrPartition = 3,
    InvalidTopicException = 17,
    TopicAlreadyExists = 36,
    InvalidPartitions = 37,
    InvalidReplicationFactor = 38,
    InvalidReplicaAssignment = 39,
    InvalidConfig = 40,
    NotController = 41,
    InvalidRequest = 42,
    PolicyViolation = 44,
    FencedLeaderEpoch = 74,
    StaleBrokerEpoch = 77,
    PreferredLeaderNotAvailable = 80,
    EligibleLeadersNotAvailable = 83,
    ElectionNotNeeded = 84,
    NoReassignmentInProgress = 85,
    InvalidUpdateVersion = 95,
    UnknownTopicId = 100,
    DuplicateBrokerRegistration = 101,
    BrokerIdNotRegistered = 102,
    IneligibleReplica = 107,
    OperationNotAttempted = 55,
}

impl ControllerError {
    pub fn new(kind: ErrorKind, reason: impl Into<String>) -> Self {
        Self { kind, reason: reason.into() }
    }

    /// Returns the Kafka error code.
    pub const fn code(&self) -> i16 {
        self.kind as i16
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values come from the Kafka protocol's list of error codes.
    #[test]
    fn error_codes_match_kafka() {
        for (kind, code) in [
            (ErrorKind::UnknownTopicOrPartition, 3),
            (ErrorKind::OperationNotAttempted, 55),
            (ErrorKind::FencedLeaderEpoch, 74),
            (ErrorKind::InvalidUpdateVersion, 95),
            (ErrorKind::IneligibleReplica, 107),
        ] {
            assert_eq!(ControllerError::new(kind, "why").code(), code, "{kind:?}");
        }
    }
}
