//! Observer events of the admin workload: `producer-id`, `answer`, `topic`, `reassignment` and
//! `user`.

use serde::{Deserialize, Serialize};

/// Event name (`f`) of a [`ProducerIdValue`].
pub const PRODUCER_ID: &str = "producer-id";

/// A producer id that a broker allocated to a new producer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerIdValue {
    pub id: i64,
    pub epoch: i16,
    /// The responding broker, as `host:port`.
    pub by: String,
}

/// Event name (`f`) of a [`TopicValue`].
pub const TOPIC: &str = "topic";

/// A topic whose state differs from the requested one. Recorded only if the mismatch persists after
/// the topic has propagated to all brokers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicValue {
    pub topic: String,
    /// Description of the requested state.
    pub wanted: String,
    /// Description of the state that the broker returned.
    pub told: String,
    /// The responding broker, as `host:port`.
    pub by: String,
    /// True if the topic was created without configs but inherited those of a deleted topic with
    /// the same name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leftover: bool,
}

/// Event name (`f`) of a [`ReassignmentValue`].
pub(crate) const REASSIGNMENT: &str = "reassignment";

/// A reassignment (KIP-455) that the controller still lists after the cluster has recovered and the
/// deadline has expired.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReassignmentValue {
    pub topic: String,
    pub partition: i32,
    /// Broker ids of the replicas being added.
    pub adding: Vec<i32>,
    /// Broker ids of the replicas being removed.
    pub removing: Vec<i32>,
    pub waited_ms: u64,
}

/// Event name (`f`) of a [`UserValue`].
pub const USER: &str = "user";

/// A SCRAM user whose credentials differ from those last set. Recorded only if the mismatch
/// persists after recovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserValue {
    pub user: String,
    /// Description of the last acknowledged credentials.
    pub wanted: String,
    /// Description of the credentials that the broker returned.
    pub told: String,
    /// The responding broker, as `host:port`.
    pub by: String,
}

/// Event name (`f`) of an [`AnswerValue`].
pub(crate) const ANSWER: &str = "answer";

/// A response that violates the protocol. Recorded only if it repeats several times after recovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnswerValue {
    /// Description of the request.
    pub asked: String,
    /// The expected response.
    pub wanted: String,
    /// The actual response, or the reason why there was none.
    pub told: String,
    /// The broker, as `host:port`.
    pub by: String,
}
