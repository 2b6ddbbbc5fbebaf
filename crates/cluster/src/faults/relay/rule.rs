//! The rule that proxies apply: which messages it selects, and what happens to them.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use history::fault::{MessageAction, MessageRule, MessageSide};
use kafka_protocol::ResponseError;
use wire::error_name;

use super::api::{Api, find_named};
use crate::faults::network::Endpoint;
pub use crate::nodes::link::Side;
use crate::nodes::node::NodeName;

/// A Kafka error code other than `NONE`, or the HTTP status of a failed request to a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorCode(pub(super) ResponseError);

impl ErrorCode {
    pub const UNKNOWN_SERVER_ERROR: Self = Self(ResponseError::UnknownServerError);
    pub const INELIGIBLE_REPLICA: Self = Self(ResponseError::IneligibleReplica);
    pub const FENCED_LEADER_EPOCH: Self = Self(ResponseError::FencedLeaderEpoch);
    pub const INVALID_UPDATE_VERSION: Self = Self(ResponseError::InvalidUpdateVersion);
    pub const SERVICE_UNAVAILABLE: Self = Self(ResponseError::Unknown(503));

    /// Returns `None` unless `status` means a failure. Kafka has no codes in that range.
    pub const fn of_status(status: i16) -> Option<Self> {
        if matches!(status, 400..600) { Some(Self(ResponseError::Unknown(status))) } else { None }
    }

    /// Returns the HTTP status, if this is one.
    pub const fn status(self) -> Option<u16> {
        match self.0 {
            ResponseError::Unknown(status) => Some(status.unsigned_abs()),
            _ => None,
        }
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.status() {
            Some(status) => write!(f, "{status}"),
            None => f.write_str(&error_name(self.0)),
        }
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

/// The fault to apply to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    /// Only counts the message, and leaves it to the other rules.
    Observe,
}

/// An action for matching messages from any endpoint in `from` to any in `to`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxyRule {
    pub action: ClientAction,
    pub(super) side: Side,
    pub(super) api: Api,
    pub(super) from: BTreeSet<Endpoint>,
    pub(super) to: BTreeSet<Endpoint>,
    /// Number of initial matches to let through.
    pub skip: u64,
    /// Maximum number of messages to intercept.
    pub limit: Option<u64>,
}

/// The properties of a message that rules match on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Envelope {
    pub(super) side: Side,
    pub(super) api: i16,
    pub(super) from: Endpoint,
    pub(super) to: Endpoint,
    /// The listener that accepted the connection.
    pub(super) port: u16,
    /// The instance of an application that the client is.
    pub(super) instance: Option<NodeName>,
}

impl ProxyRule {
    /// Restricts a rule for all clients to these instances of an application, if there are any.
    #[must_use]
    pub fn for_instances(mut self, instances: &BTreeSet<NodeName>) -> Self {
        for ends in [&mut self.from, &mut self.to] {
            if !instances.is_empty() && ends.remove(&Endpoint::Clients) {
                ends.extend(instances.iter().copied().map(Endpoint::Node));
            }
        }
        self
    }

    /// Returns the services that receive the requests. One that sends them is a broker.
    pub(super) fn services(&self) -> impl Iterator<Item = NodeName> {
        let servers = if self.side == Side::Requests { &self.to } else { &self.from };
        servers.iter().filter_map(|end| match end {
            Endpoint::Node(node) if node.service_name().is_some() => Some(*node),
            _ => None,
        })
    }

    /// Returns true if the rule selects a method or responds with a status.
    pub(super) const fn needs_http(&self) -> bool {
        matches!(self.api, Api::Method(_)) || matches!(self.action, ClientAction::Reject(_))
    }

    pub(super) fn matches(&self, message: Envelope) -> bool {
        let has = |ends: &BTreeSet<Endpoint>, end: Endpoint| {
            let instance = message.instance.filter(|_| end == Endpoint::Clients);
            ends.contains(&end) || instance.is_some_and(|it| ends.contains(&Endpoint::Node(it)))
        };
        self.side == message.side
            && self.api.matches(message.api, message.port)
            && has(&self.from, message.from)
            && has(&self.to, message.to)
    }

    /// Formats the API and the endpoints, as in `Fetch from n1 to n2,n3`.
    fn selection(&self) -> String {
        let [from, to] = [&self.from, &self.to]
            .map(|ends| ends.iter().map(ToString::to_string).collect::<Vec<_>>().join(","));
        format!("{} from {from} to {to}", self.api)
    }

    /// Returns how many of the first `matches` matching messages are intercepted.
    pub(super) fn intercepted_of(&self, matches: u64) -> u64 {
        matches.saturating_sub(self.skip).min(self.limit.unwrap_or(u64::MAX))
    }
}

/// Formats the rule as a scenario step.
impl fmt::Display for ProxyRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let messages = format!("{} {}", self.side, self.selection());
        match self.action {
            ClientAction::Hold => write!(f, "hold {messages}")?,
            ClientAction::Detach => write!(f, "detach {messages}")?,
            ClientAction::Delay(time) => write!(f, "delay {messages} by {}ms", time.as_millis())?,
            ClientAction::Observe => write!(f, "observe {messages}")?,
            ClientAction::Drop => write!(f, "drop {messages}")?,
            ClientAction::Reject(error) => write!(f, "reject {messages} with {error}")?,
        }
        if self.skip > 0 {
            write!(f, " after {}", self.skip)?;
        }
        self.limit.map_or(Ok(()), |limit| write!(f, " first {limit}"))
    }
}

impl From<&ProxyRule> for MessageRule {
    fn from(rule: &ProxyRule) -> Self {
        let action = match rule.action {
            ClientAction::Hold => MessageAction::Hold,
            ClientAction::Detach => MessageAction::Detach,
            ClientAction::Delay(time) => {
                MessageAction::Delay { delay_ms: time.as_millis().try_into().unwrap_or(u64::MAX) }
            }
            ClientAction::Drop => MessageAction::Drop,
            ClientAction::Reject(error) => MessageAction::Reject { error: error.to_string() },
            ClientAction::Observe => MessageAction::Observe,
        };
        let side = match rule.side {
            Side::Requests => MessageSide::Requests,
            Side::Answers => MessageSide::Responses,
        };
        let [from, to] =
            [&rule.from, &rule.to].map(|ends| ends.iter().map(|end| (*end).into()).collect());
        Self {
            action,
            side,
            api: rule.api.to_string(),
            from,
            to,
            skip: rule.skip,
            limit: rule.limit,
        }
    }
}
