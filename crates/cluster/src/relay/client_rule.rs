//! Rules that select messages between clients and brokers, and the fault to apply to them.

use std::collections::BTreeSet;
use std::fmt;
use std::num::NonZeroU64;
use std::str::FromStr;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::ApiKey;
use wire::error_name;

use super::error_response;
use crate::node::NodeName;
use crate::relay::rule::Side;
use crate::suggestions::nearest;

/// Any Kafka API, or the wildcard `any`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientApi(Option<ApiKey>);

impl ClientApi {
    pub const PRODUCE: Self = Self(Some(ApiKey::Produce));
    pub const FETCH: Self = Self(Some(ApiKey::Fetch));
    pub const OFFSET_COMMIT: Self = Self(Some(ApiKey::OffsetCommit));

    /// Returns the APIs for which the proxy can build an error response.
    pub fn rejectable() -> impl Iterator<Item = Self> {
        error_response::BUILDERS.iter().map(|(api, _)| Self(Some(*api)))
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

    pub(super) fn matches(self, key: i16) -> bool {
        self.0.is_none_or(|api| api as i16 == key)
    }
}

impl fmt::Display for ClientApi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            None => f.write_str("any"),
            Some(api) => write!(f, "{api:?}"),
        }
    }
}

impl FromStr for ClientApi {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        find_named(ApiKey::iter().map(Some).chain([None]).map(Self), text, "API")
    }
}

/// A Kafka error code other than `NONE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorCode(pub(super) ResponseError);

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&error_name(self.0))
    }
}

impl FromStr for ErrorCode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let errors = (-1..i16::MAX).filter_map(ResponseError::try_from_code);
        let known = errors.filter(|error| !matches!(error, ResponseError::Unknown(_)));
        find_named(known.map(Self), text, "error code")
    }
}

/// Finds the item that displays as `text`. There are too many to list them in the error.
fn find_named<T: fmt::Display>(
    all: impl Iterator<Item = T>,
    text: &str,
    what: &str,
) -> Result<T, String> {
    let mut names = Vec::new();
    for item in all {
        match item.to_string() {
            name if name == text => return Ok(item),
            name => names.push(name),
        }
    }
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    Err(match nearest(text, &names) {
        Some(name) => format!("unknown {what} `{text}`; did you mean `{name}`?"),
        None => format!("unknown {what} `{text}`; use its name in Kafka's protocol guide"),
    })
}

/// The fault to apply to a message of a client connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientAction {
    /// Forwards the message when the rule is removed, even if the client has disconnected.
    Hold,
    /// Holds a request and disconnects its client, which can then retry immediately.
    Detach,
    /// Holds the message for at most this long.
    Delay(Duration),
    /// Drops the message and closes the connection.
    Drop,
    /// Responds with this error instead of forwarding the request, or instead of its response.
    Reject(ErrorCode),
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
            && !matches!(self.action, ClientAction::Drop | ClientAction::Reject(_))
    }

    /// Returns how many of the first `matches` matching messages are intercepted.
    pub(super) fn intercepted_of(&self, matches: u64) -> u64 {
        matches.saturating_sub(self.skip).min(self.limit.map_or(u64::MAX, NonZeroU64::get))
    }
}

/// Formats the rule as a scenario step.
impl fmt::Display for ClientRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let brokers = self.brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        let messages = match self.side {
            Side::Requests => format!("requests {} from clients to {brokers}", self.api),
            Side::Answers => format!("responses {} from {brokers} to clients", self.api),
        };
        match self.action {
            ClientAction::Hold => write!(f, "hold {messages}")?,
            ClientAction::Detach => write!(f, "detach {messages}")?,
            ClientAction::Delay(time) => write!(f, "delay {messages} by {}ms", time.as_millis())?,
            ClientAction::Drop => write!(f, "drop {messages}")?,
            ClientAction::Reject(error) => write!(f, "reject {messages} with {error}")?,
        }
        if self.skip > 0 {
            write!(f, " after {}", self.skip)?;
        }
        self.limit.map_or(Ok(()), |limit| write!(f, " first {limit}"))
    }
}
