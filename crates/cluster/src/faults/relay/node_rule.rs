//! Rules for messages between nodes.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::ApiKey;

use super::api::{Api, method_key};
use super::error_response;
use super::rule::{ClientAction, ErrorCode, ProxyRule, Side};
use crate::faults::network::Endpoint;
use crate::nodes::node::NodeName;

/// The errors that a controller may return for `AlterPartition` (R14 to R16).
const REFUSALS: [ResponseError; 6] = [
    ResponseError::InvalidUpdateVersion,
    ResponseError::FencedLeaderEpoch,
    ResponseError::InvalidRequest,
    ResponseError::IneligibleReplica,
    ResponseError::OperationNotAttempted,
    ResponseError::UnknownServerError,
];

/// An API to match, or a wildcard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Message(Api);

impl Message {
    pub const ANY: Self = Self(Api::Any);
    pub const QUORUM: Self = Self(Api::Quorum);
    pub const FETCH: Self = Self(Api::Key(ApiKey::Fetch));
    pub const ALTER_PARTITION: Self = Self(Api::Key(ApiKey::AlterPartition));
    pub const BROKER_HEARTBEAT: Self = Self(Api::Key(ApiKey::BrokerHeartbeat));
    pub const BROKER_REGISTRATION: Self = Self(Api::Key(ApiKey::BrokerRegistration));

    /// Returns true for an HTTP method, which only the requests to a service have.
    pub const fn is_method(self) -> bool {
        matches!(self.0, Api::Method(_))
    }
}

impl Message {
    /// Returns the wildcard and the APIs that every cluster uses.
    pub fn all() -> impl Iterator<Item = Self> {
        use ApiKey::{AlterPartition, BrokerHeartbeat, BrokerRegistration, Fetch};
        let apis = [Fetch, AlterPartition, BrokerHeartbeat, BrokerRegistration].map(Api::Key);
        [Api::Any].into_iter().chain(apis).map(Self)
    }

    /// Returns the APIs for which the proxy can build an error response.
    pub fn rejectable() -> impl Iterator<Item = Self> {
        error_response::FOR_NODES.iter().map(|(api, _)| Self(Api::Key(*api)))
    }

    /// Returns the errors that a correct node may return: without executing the request for
    /// [`Side::Requests`], and after executing it for [`Side::Answers`]. The sender must retry after
    /// the first one.
    pub fn plausible_errors(self, side: Side) -> Vec<ErrorCode> {
        use {ApiKey as A, ResponseError as E};
        let (Api::Key(api), true) = (self.0, Self::rejectable().any(|it| it == self)) else {
            return Vec::new();
        };
        let errors: &[E] = match (api, side) {
            (A::AlterPartition, Side::Requests) => {
                return REFUSALS.into_iter().rev().map(ErrorCode).collect();
            }
            (A::AlterPartition, Side::Answers) => &[E::UnknownServerError],
            (A::Fetch | A::ListOffsets | A::OffsetForLeaderEpoch, _) => {
                &[E::NotLeaderOrFollower, E::KafkaStorageError]
            }
            (A::WriteTxnMarkers, Side::Requests) => &[E::NotLeaderOrFollower, E::NotEnoughReplicas],
            (A::AddPartitionsToTxn, _) => &[E::CoordinatorNotAvailable, E::NotCoordinator],
            // KRaft's network layer reports a lost connection with this error.
            (
                A::Vote
                | A::BeginQuorumEpoch
                | A::EndQuorumEpoch
                | A::FetchSnapshot
                | A::UpdateRaftVoter,
                _,
            ) => &[E::BrokerNotAvailable],
            (_, Side::Requests) => &[E::NotController, E::RequestTimedOut],
            (_, Side::Answers) => &[E::RequestTimedOut],
        };
        errors.iter().copied().map(ErrorCode).collect()
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for Message {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        method_key(text).map_or_else(|| text.parse(), |key| Ok(Api::Method(key))).map(Self)
    }
}

impl ProxyRule {
    /// Creates a rule for all matching messages from the first set of nodes to the second.
    pub fn between_nodes(
        action: ClientAction,
        side: Side,
        message: Message,
        ends: [BTreeSet<NodeName>; 2],
    ) -> Self {
        let [from, to] = ends.map(|nodes| nodes.into_iter().map(Endpoint::Node).collect());
        Self { action, side, api: message.0, from, to, skip: 0, limit: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_names_round_trip() {
        for message in Message::all() {
            assert_eq!(message.to_string().parse(), Ok(message));
        }
        assert!("fetch".parse::<Message>().unwrap_err().contains("did you mean `Fetch`?"));
    }
}
