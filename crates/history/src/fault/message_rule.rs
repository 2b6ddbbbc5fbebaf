//! The rules by which faults intercept Kafka requests and responses.

use serde::{Deserialize, Serialize};

use super::link::LinkEnd;

/// An action on the messages that any of `from` sends to any of `to`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageRule {
    #[serde(flatten)]
    pub action: MessageAction,
    pub side: MessageSide,
    /// The name of a Kafka API, `quorum` for those of the controller quorum, or `any`.
    pub api: String,
    pub from: Vec<LinkEnd>,
    pub to: Vec<LinkEnd>,
    /// The number of initial matches that are forwarded unchanged.
    #[serde(default)]
    pub skip: u64,
    /// The maximum number of messages to intercept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u64>,
}

impl MessageRule {
    /// Returns the ends that are nodes.
    pub fn nodes(&self) -> impl Iterator<Item = &str> {
        self.from.iter().chain(&self.to).filter_map(LinkEnd::node)
    }

    pub fn involves_clients(&self) -> bool {
        self.from.contains(&LinkEnd::Clients) || self.to.contains(&LinkEnd::Clients)
    }

    /// Returns true if the rule keeps the metadata log from a node.
    pub fn holds_metadata(&self) -> bool {
        self.api == "quorum" && self.action == MessageAction::Hold
    }

    /// Returns the name of the error code that the rule injects.
    pub fn error(&self) -> Option<&str> {
        if let MessageAction::Reject { error } = &self.action { Some(error) } else { None }
    }
}

/// What happens to an intercepted message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub enum MessageAction {
    /// It is forwarded at the heal.
    Hold,
    /// It is forwarded at the heal, but its sender is disconnected at once.
    Detach,
    Delay {
        delay_ms: u64,
    },
    /// It is discarded, and the connection is closed.
    Drop,
    /// The sender of the request receives this error code.
    Reject {
        error: String,
    },
    /// It is only counted.
    Observe,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MessageSide {
    Requests,
    Responses,
}
