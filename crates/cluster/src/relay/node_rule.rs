//! Rules that select messages between nodes and the fault to apply to them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::ApiKey;
use serde::{Serialize, Serializer};
use wire::error_name;

use crate::node::NodeName;

/// The inter-node APIs that a rule can select.
const MESSAGES: [Message; 6] = [
    Message(None),
    Message(Some(ApiKey::Fetch)),
    Message(Some(ApiKey::AlterPartition)),
    Message(Some(ApiKey::BrokerHeartbeat)),
    Message(Some(ApiKey::BrokerRegistration)),
    Message(Some(ApiKey::WriteTxnMarkers)),
];

/// The errors that a controller may return for `AlterPartition` (R14 to R16).
const REFUSALS: [Refusal; 6] = [
    Refusal(ResponseError::InvalidUpdateVersion),
    Refusal(ResponseError::FencedLeaderEpoch),
    Refusal(ResponseError::InvalidRequest),
    Refusal(ResponseError::IneligibleReplica),
    Refusal(ResponseError::OperationNotAttempted),
    Refusal(ResponseError::UnknownServerError),
];

/// Finds the item that displays as `text`. `what` names the kind of item in the error.
fn parse_name<T: Copy + fmt::Display>(all: &[T], text: &str, what: &str) -> Result<T, String> {
    all.iter().copied().find(|item| item.to_string() == text).ok_or_else(|| {
        let names: Vec<_> = all.iter().map(ToString::to_string).collect();
        format!("unknown {what} `{text}`; expected one of: {}", names.join(", "))
    })
}

/// An API to match, or a wildcard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Message(Option<ApiKey>);

impl Message {
    /// Returns the wildcard and the APIs that every cluster uses.
    pub fn all() -> impl Iterator<Item = Self> {
        MESSAGES.into_iter().filter(|message| message.0 != Some(ApiKey::WriteTxnMarkers))
    }

    fn is(self, key: i16) -> bool {
        self.0.is_none_or(|api| api as i16 == key)
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            None => f.write_str("any"),
            Some(api) => write!(f, "{api:?}"),
        }
    }
}

impl FromStr for Message {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_name(&MESSAGES, text, "API")
    }
}

/// An error that the proxy returns on behalf of a request's recipient.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal(ResponseError);

impl Refusal {
    /// Returns the Kafka error code.
    pub(crate) const fn code(self) -> i16 {
        self.0.code()
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&error_name(self.0))
    }
}

impl FromStr for Refusal {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_name(&REFUSALS, text, "error code")
    }
}

/// A selector for requests or responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    Requests,
    Answers,
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Requests => "requests",
            Self::Answers => "answers",
        })
    }
}

/// The fault to apply to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayAction {
    /// Holds the message until the rule is removed, then forwards it.
    Hold,
    /// Drops the message and closes the connection.
    Lose,
    /// Responds with this error instead of forwarding the request. Supports only `AlterPartition`.
    Refuse(Refusal),
}

/// A fault for matching messages from any node in `from` to any node in `to`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    pub action: RelayAction,
    pub side: Side,
    pub message: Message,
    pub from: BTreeSet<NodeName>,
    pub to: BTreeSet<NodeName>,
    /// Number of initial matches to let through.
    pub spared: u64,
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = |nodes: &BTreeSet<NodeName>| {
            nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
        };
        let (from, to) = (names(&self.from), names(&self.to));
        let Self { side, message, .. } = self;
        match self.action {
            RelayAction::Hold => write!(f, "hold {side} {message} from {from} to {to}")?,
            RelayAction::Lose => write!(f, "lose {side} {message} from {from} to {to}")?,
            RelayAction::Refuse(error) => {
                write!(f, "refuse {message} from {from} to {to} with {error}")?;
            }
        }
        if self.spared > 0 {
            write!(f, " after {}", self.spared)?;
        }
        Ok(())
    }
}

impl Serialize for Rule {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_str(self)
    }
}

/// The properties of a message that rules match on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Envelope {
    pub(super) side: Side,
    pub(super) api: i16,
    pub(super) from: NodeName,
    pub(super) to: NodeName,
}

/// Returns the oldest active rule that matches a message.
pub(super) fn matching_rule(
    rules: &BTreeMap<u64, Rule>,
    envelope: Envelope,
) -> Option<(u64, &Rule)> {
    let is_match = |rule: &Rule| {
        rule.side == envelope.side
            && rule.message.is(envelope.api)
            && rule.from.contains(&envelope.from)
            && rule.to.contains(&envelope.to)
    };
    rules.iter().find(|(_, rule)| is_match(rule)).map(|(id, rule)| (*id, rule))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_rule_is_chosen_when_several_match() {
        let nodes = |ids: &[u32]| ids.iter().copied().map(NodeName::new).collect();
        let rule = |action, side, message: &str| Rule {
            action,
            side,
            message: message.parse().unwrap(),
            from: nodes(&[1, 2]),
            to: nodes(&[4]),
            spared: 0,
        };
        let rules = BTreeMap::from([
            (7, rule(RelayAction::Lose, Side::Requests, "Fetch")),
            (3, rule(RelayAction::Hold, Side::Requests, "Fetch")),
            (5, rule(RelayAction::Lose, Side::Answers, "AlterPartition")),
        ]);
        let envelope = |side, api: ApiKey, from| Envelope {
            side,
            api: api as i16,
            from: NodeName::new(from),
            to: NodeName::new(4),
        };
        let matched = |side, api, from| {
            matching_rule(&rules, envelope(side, api, from)).map(|(id, rule)| (id, rule.action))
        };
        assert_eq!(matched(Side::Requests, ApiKey::Fetch, 2), Some((3, RelayAction::Hold)));
        assert_eq!(matched(Side::Answers, ApiKey::AlterPartition, 1), Some((5, RelayAction::Lose)));
        assert_eq!(matched(Side::Answers, ApiKey::Fetch, 1), None);
        assert_eq!(matched(Side::Requests, ApiKey::Fetch, 3), None, "from another node");
        assert_eq!(matched(Side::Requests, ApiKey::Metadata, 1), None);
    }

    #[test]
    fn api_and_error_names_round_trip() {
        for message in Message::all() {
            assert_eq!(message.to_string().parse(), Ok(message));
        }
        assert!("fetch".parse::<Message>().unwrap_err().contains("expected one of: any, Fetch,"));
        let refusal: Refusal = "INELIGIBLE_REPLICA".parse().unwrap();
        assert_eq!((refusal.to_string().as_str(), refusal.code()), ("INELIGIBLE_REPLICA", 107));
        assert!("NONE".parse::<Refusal>().is_err());
    }
}
