//! The values of the events for injections, heals and unexpected exits.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::link::Link;
use super::message_rule::MessageRule;
use crate::fault::effect::Effect;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FaultPhase {
    /// An injection or heal is about to start.
    #[serde(rename = "asked")]
    Requested,
    /// A scenario step is about to start.
    #[serde(rename = "begun")]
    Started,
    Done,
}

/// The result of an injection or heal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FaultOutcome {
    /// The fault was verified to be in effect.
    Installed,
    /// The fault had no effect.
    Skipped,
    /// The fault may have taken effect.
    Indeterminate,
    Healed,
    /// The fault could not be healed.
    Failed,
}

impl fmt::Display for FaultOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The value of an injection or heal event.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FaultValue {
    /// Relates the events of one fault. A skipped fault is retried with the same id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<FaultPhase>,
    /// The effects of an injection. Without them, it has those of the built-in fault of its name.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "known_effects")]
    pub effects: Option<Vec<Effect>>,
    /// The effects that a heal ends.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "known_effects")]
    pub heals: Option<Vec<Effect>>,
    /// A description of the fault that is healed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub of: Option<String>,
    /// The nodes on which a heal leaves the fault active.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub later: Vec<String>,
    /// The step that requested the fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// The schedule's selector, such as `leader`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// The shape of a network partition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<String>,
    /// The logged event that started the fault early.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trigger: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<FaultOutcome>,
    /// Observations by node or link, each the stored form of an [`Evidence`](super::Evidence).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evidence: Option<BTreeMap<String, Json>>,
    /// Reasons for failure, by node or link.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub problems: BTreeMap<String, String>,
    #[serde(flatten)]
    pub targets: FaultTargets,
}

/// What a fault acts on, and its parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FaultTargets {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "if_known")]
    pub links: Option<Vec<Link>>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "if_known")]
    pub rule: Option<MessageRule>,
    /// A description of `rule`, or of a failpoint.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages: Option<String>,
    /// True if the rule holds offset commits, which may then be delivered after their retries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reorders_requests: Option<bool>,
    /// A partition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The new replicas of `key`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<Vec<String>>,
    /// The replicas of `key` that the heal restores.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub back: Option<Vec<String>>,
    /// The clock skew.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kbit_per_s: Option<u64>,
    /// A description of an impairment or a config change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// True if an impairment flips bits of packets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub corrupts_packets: Option<bool>,
    /// True if a disk is erased only after its broker has left every ISR.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drains: Option<bool>,
    /// True if the directory of the replica of `key` is removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub removes_log: Option<bool>,
    /// True if a user's hook injects the fault.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub hook: bool,
    /// The operation of a Jepsen test from which the event was imported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jepsen: Option<Json>,
    /// Fields that no checker depends on.
    #[serde(flatten)]
    pub details: BTreeMap<String, Json>,
}

impl FaultTargets {
    pub fn of_nodes(nodes: impl IntoIterator<Item: ToString>) -> Self {
        Self { nodes: Some(Self::names(nodes)), ..Self::default() }
    }

    pub fn of_links(links: impl IntoIterator<Item: Into<Link>>) -> Self {
        Self { links: Some(links.into_iter().map(Into::into).collect()), ..Self::default() }
    }

    /// Returns the names of the nodes, or else of the links, unless there are neither.
    pub fn listed(&self) -> Option<Vec<String>> {
        let lists = [self.nodes.clone(), self.links.as_ref().map(Self::names)];
        lists.into_iter().flatten().find(|names| !names.is_empty())
    }

    pub fn names(items: impl IntoIterator<Item: ToString>) -> Vec<String> {
        items.into_iter().map(|item| item.to_string()).collect()
    }

    #[must_use]
    pub fn with_detail(mut self, name: &str, value: impl Serialize) -> Self {
        self.details.insert(name.to_owned(), json!(value));
        self
    }
}

/// Deserializes targets in another notation as unknown, so that the fault keeps its id and effects.
fn if_known<'de, D: serde::Deserializer<'de>, T: Deserialize<'de>>(
    input: D,
) -> Result<Option<T>, D::Error> {
    Ok(T::deserialize(Json::deserialize(input)?).ok())
}

/// Deserializes a list of effects, without the unknown ones.
fn known_effects<'de, D: serde::Deserializer<'de>>(
    input: D,
) -> Result<Option<Vec<Effect>>, D::Error> {
    let names = Vec::<Json>::deserialize(input)?;
    Ok(Some(names.iter().filter_map(|name| Effect::deserialize(name).ok()).collect()))
}

/// The value of a `crashed` event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashedValue {
    pub node: String,
    /// `None` if the node was paused or had never been started, or if the rig could not get the code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// A description of the node's state, such as `its process had exited with code 1`.
    pub found: String,
    /// What the nemesis did about it.
    #[serde(default)]
    pub done: String,
    /// The node's `zookeeper.session.timeout.ms`, if it uses `ZooKeeper`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zookeeper_session_ms: Option<u64>,
}

impl CrashedValue {
    /// Creates the event for a node that was restarted although its process had not exited.
    pub fn not_running(node: String, found: String) -> Self {
        Self {
            node,
            exit_code: None,
            found,
            done: "started again".to_owned(),
            zookeeper_session_ms: None,
        }
    }

    /// Creates the event for a node that was restarted after it had exited with `code`.
    pub fn exited(node: String, code: i32) -> Self {
        let found = format!("its process had exited with code {code}");
        Self { exit_code: Some(code), ..Self::not_running(node, found) }
    }
}
