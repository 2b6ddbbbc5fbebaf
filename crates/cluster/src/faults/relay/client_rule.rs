//! Rules for messages between clients and brokers.

use std::collections::BTreeSet;
use std::fmt;
use std::num::NonZeroU64;
use std::str::FromStr;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::ApiKey;

use super::api::Api;
use super::error_response;
use super::rule::{ClientAction, ErrorCode, ProxyRule, Side};
use crate::faults::network::Endpoint;
use crate::nodes::node::NodeName;

/// Any Kafka API, or the wildcard `any`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientApi(Api);

impl ClientApi {
    pub const PRODUCE: Self = Self(Api::Key(ApiKey::Produce));
    pub const FETCH: Self = Self(Api::Key(ApiKey::Fetch));
    pub const OFFSET_COMMIT: Self = Self(Api::Key(ApiKey::OffsetCommit));
    pub const END_TXN: Self = Self(Api::Key(ApiKey::EndTxn));
    pub const ANY: Self = Self(Api::Any);

    /// Returns the APIs for which the proxy can build an error response.
    pub fn rejectable() -> impl Iterator<Item = Self> {
        error_response::FOR_CLIENTS.iter().map(|(api, _)| Self(Api::Key(*api)))
    }

    /// Returns the errors that a correct broker may return at any time: without executing the
    /// request for [`Side::Requests`], and after executing it for [`Side::Answers`].
    ///
    /// Any other error would mislead the checkers. For example, a client that receives
    /// `INVALID_RECORD` for a retry concludes that its first attempt was not written either.
    pub fn transient_errors(self, side: Side) -> Vec<ErrorCode> {
        use ResponseError as E;
        let errors: &[E] = match (self, side) {
            (Self::PRODUCE, Side::Requests) => &[
                E::NotLeaderOrFollower,
                E::NotEnoughReplicas,
                E::KafkaStorageError,
                E::RequestTimedOut,
            ],
            (Self::PRODUCE, Side::Answers) => {
                &[E::RequestTimedOut, E::NotEnoughReplicasAfterAppend]
            }
            (Self::FETCH, _) => &[E::NotLeaderOrFollower, E::KafkaStorageError],
            (_, Side::Requests) => {
                &[E::NotCoordinator, E::CoordinatorNotAvailable, E::CoordinatorLoadInProgress]
            }
            (_, Side::Answers) => &[E::NotCoordinator, E::CoordinatorNotAvailable],
        };
        errors.iter().copied().map(ErrorCode).collect()
    }
}

impl fmt::Display for ClientApi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for ClientApi {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse()? {
            Api::Quorum => Err("clients send no `quorum` messages".to_owned()),
            api => Ok(Self(api)),
        }
    }
}

/// A fault for matching messages between any client and `brokers`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientRule {
    pub action: ClientAction,
    pub side: Side,
    pub api: ClientApi,
    pub brokers: BTreeSet<NodeName>,
    /// Number of initial matches to let through.
    pub skip: u64,
    /// Maximum number of messages to intercept.
    pub limit: Option<NonZeroU64>,
}

impl ClientRule {
    /// Returns true if a broker may receive an `OffsetCommit` after its retry and after later ones.
    /// Clients send Produce and Fetch on other connections than their group's requests.
    pub fn reorders_commits(&self) -> bool {
        self.side == Side::Requests
            && ![ClientApi::PRODUCE, ClientApi::FETCH].contains(&self.api)
            && !matches!(
                self.action,
                ClientAction::Drop | ClientAction::Reject(_) | ClientAction::Observe
            )
    }
}

impl From<ClientRule> for ProxyRule {
    fn from(ClientRule { action, side, api, brokers, skip, limit }: ClientRule) -> Self {
        let clients = BTreeSet::from([Endpoint::Clients]);
        let brokers = brokers.into_iter().map(Endpoint::Node).collect();
        let (from, to) =
            if side == Side::Requests { (clients, brokers) } else { (brokers, clients) };
        Self { action, side, api: api.0, from, to, skip, limit: limit.map(NonZeroU64::get) }
    }
}

/// Formats the rule as a scenario step.
impl fmt::Display for ClientRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        ProxyRule::from(self.clone()).fmt(f)
    }
}
