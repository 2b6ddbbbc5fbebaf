//! Parsing and resolution of the node, client and partition references in steps.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use cluster::NodeName;
use cluster::network::Endpoint;
use history::Key;

use super::situation::Situation;

/// The checkers decide for a whole fault whether it concerns the cluster.
pub(crate) const MIXED_NODES: &str =
    "one fault cannot affect both the cluster and an instance or service; use two";
const NO_NODES: &str = "expected one or more nodes";

/// A reference to a set of nodes, or to the clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selector {
    Node(NodeName),
    /// The nodes bound to this name by `let`.
    Named(String),
    /// The partition's leader.
    Leader(Key),
    /// The partition's followers.
    Followers(Key),
    /// Brokers that have no replica of the partition.
    Outsiders(Key),
    /// The active controller.
    Controller,
    /// Every controller.
    Controllers,
    /// Every node.
    All,
    Clients,
}

/// Node sets bound by `let`, and those of the auxiliary nodes, by name.
pub type Names = BTreeMap<String, BTreeSet<NodeName>>;

impl Selector {
    /// Returns true if resolving the selector requires current cluster metadata.
    pub const fn depends_on_view(&self) -> bool {
        matches!(self, Self::Leader(_) | Self::Followers(_) | Self::Outsiders(_) | Self::Controller)
    }

    /// Returns the name of the instances or the service that the selector refers to.
    pub(crate) fn auxiliary(&self) -> Option<NodeName> {
        match self {
            Self::Node(node) if node.is_auxiliary() => Some(*node),
            _ => None,
        }
    }

    /// Returns true for one or all instances of an application.
    pub(crate) fn is_instance(&self) -> bool {
        self.auxiliary().is_some_and(|node| node.is_instance() || node == NodeName::ALL_INSTANCES)
    }

    /// Resolves the selector to nodes. `Clients` yields an empty set.
    ///
    /// # Errors
    /// Fails if the node, name, leader or active controller is unknown.
    pub(crate) fn nodes(
        &self,
        situation: &Situation,
        names: &Names,
    ) -> Result<BTreeSet<NodeName>, String> {
        let led = |key: &Key| {
            let leadership = situation.keys.get(key);
            let leader = leadership.and_then(|known| Some((known, known.leader?)));
            leader.ok_or_else(|| format!("{key} has no leader"))
        };
        Ok(match self {
            Self::Node(node) if situation.nodes.contains_key(node) => [*node].into(),
            Self::Node(node) => {
                let nodes = names.get(&node.to_string()).cloned();
                nodes.ok_or_else(|| format!("unknown node {node}"))?
            }
            Self::Named(name) => {
                let nodes = names.get(name).cloned();
                nodes.ok_or_else(|| format!("{name} is not defined"))?
            }
            Self::Leader(key) => [led(key)?.1].into(),
            Self::Followers(key) => {
                let (known, leader) = led(key)?;
                known.replicas.iter().copied().filter(|node| *node != leader).collect()
            }
            Self::Outsiders(key) => {
                let (known, _) = led(key)?;
                let brokers = situation.brokers().into_iter();
                brokers.filter(|node| !known.replicas.contains(node)).collect()
            }
            Self::Controller => {
                [situation.controller.ok_or("no active controller is known")?].into()
            }
            Self::Controllers => situation.controllers().into_iter().collect(),
            Self::All => situation.nodes.keys().copied().collect(),
            Self::Clients => BTreeSet::new(),
        })
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => node.fmt(f),
            Self::Named(name) => f.write_str(name),
            Self::Leader(key) => write!(f, "leader of {key}"),
            Self::Followers(key) => write!(f, "followers of {key}"),
            Self::Outsiders(key) => write!(f, "outsiders of {key}"),
            Self::Controller => f.write_str("controller"),
            Self::Controllers => f.write_str("controllers"),
            Self::All => f.write_str("all"),
            Self::Clients => f.write_str("clients"),
        }
    }
}

/// The partitions, nodes and names that a step may refer to.
#[derive(Clone, Debug, Default)]
pub struct Known {
    /// The partitions of the run.
    pub keys: BTreeSet<Key>,
    /// Number of nodes, numbered from n1.
    pub nodes: u32,
    /// Names bound by `let`, and those of the auxiliary nodes.
    pub names: BTreeSet<String>,
}

impl Known {
    /// Checks that the partition exists.
    ///
    /// # Errors
    /// The message lists the valid partitions.
    pub fn key(&self, key: &Key) -> Result<(), String> {
        if self.keys.contains(key) {
            return Ok(());
        }
        let all: Vec<&str> = self.keys.iter().map(Key::as_str).collect();
        Err(format!("unknown partition {key}; expected one of {}", all.join(", ")))
    }

    /// Checks that the node, partition or name in a selector exists.
    pub fn who(&self, who: &Selector) -> Result<(), String> {
        match who {
            Selector::Leader(key) | Selector::Followers(key) | Selector::Outsiders(key) => {
                self.key(key)
            }
            Selector::Node(node) if self.names.contains(&node.to_string()) => Ok(()),
            Selector::Node(node) if node.is_auxiliary() => {
                let names = self.names.iter().map(String::as_str).filter(|name| !is_name(name));
                Err(unknown_auxiliary(*node, names))
            }
            Selector::Node(node) if !(1..=self.nodes).contains(&node.id()) => {
                Err(format!("unknown node {node}; the cluster has n1 to n{}", self.nodes))
            }
            Selector::Named(name) if !self.names.contains(name) => {
                Err(format!("{name} is not defined; add `let {name} = …` before this step"))
            }
            _ => Ok(()),
        }
    }
}

/// Formats the error for an auxiliary node that is not among `known`.
pub(crate) fn unknown_auxiliary<'a>(
    node: NodeName,
    known: impl Iterator<Item = &'a str>,
) -> String {
    match &*known.collect::<Vec<_>>().join(", ") {
        "" => format!("unknown node {node}; this run has no application and no services"),
        known => format!("unknown node {node}; this run has {known}"),
    }
}

/// Resolves selectors to link endpoints.
pub(crate) fn endpoints(
    who: &[Selector],
    situation: &Situation,
    names: &Names,
) -> Result<BTreeSet<Endpoint>, String> {
    let mut ends = BTreeSet::new();
    for one in who {
        ends.extend(one.nodes(situation, names)?.into_iter().map(Endpoint::Node));
        ends.extend((*one == Selector::Clients).then_some(Endpoint::Clients));
    }
    Ok(ends)
}

/// Parses comma-separated node selectors.
///
/// # Errors
/// Fails if a selector is invalid, is `clients`, or names an instance or a service.
pub fn nodes(words: &[&str]) -> Result<Vec<Selector>, String> {
    let nodes = fault_nodes(words)?;
    match nodes.iter().find_map(Selector::auxiliary) {
        Some(node) => Err(format!("`{node}` is valid only in steps that inject or heal a fault")),
        None => Ok(nodes),
    }
}

/// Like [`nodes`], but accepts instances and services.
pub(crate) fn fault_nodes(words: &[&str]) -> Result<Vec<Selector>, String> {
    let ends = ends(words)?;
    check_selectors(&ends, false)?;
    Ok(ends)
}

/// Checks that there is a selector, and that none is `clients` unless that is accepted.
pub(crate) fn check_selectors(who: &[Selector], accepts_clients: bool) -> Result<(), String> {
    if !accepts_clients && who.contains(&Selector::Clients) {
        return Err("`clients` is valid only in steps that block or impair links".into());
    }
    if who.is_empty() { Err(NO_NODES.into()) } else { Ok(()) }
}

/// Formats selectors as the tokens of a step.
pub(crate) fn list(who: &[Selector]) -> String {
    who.iter().map(Selector::to_string).collect::<Vec<_>>().join(" , ")
}

/// Parses comma-separated selectors, which may include `clients`.
pub(crate) fn ends(words: &[&str]) -> Result<Vec<Selector>, String> {
    words.split(|word| *word == ",").map(who).collect()
}

fn who(words: &[&str]) -> Result<Selector, String> {
    Ok(match words {
        ["leader", "of", key] => Selector::Leader(key_of(key)?),
        ["followers", "of", key] => Selector::Followers(key_of(key)?),
        ["outsiders", "of", key] => Selector::Outsiders(key_of(key)?),
        ["controller"] => Selector::Controller,
        ["controllers"] => Selector::Controllers,
        ["all"] => Selector::All,
        ["clients"] => Selector::Clients,
        [name] if is_name(name) => Selector::Named((*name).to_owned()),
        [node] => NodeName::try_from((*node).to_owned()).map(Selector::Node).map_err(|_| {
            format!(
                "expected a node such as n1 or a name that starts with a capital letter, got `{node}`"
            )
        })?,
        [] => return Err(NO_NODES.into()),
        other => return Err(format!("`{}` is not a node selector", other.join(" "))),
    })
}

/// Parses the comma-separated names of a `let` step.
///
/// # Errors
/// Fails unless each name is alphanumeric and starts with an uppercase letter.
pub fn names(words: &[&str]) -> Result<Vec<String>, String> {
    words
        .split(|word| *word == ",")
        .map(|words| match words {
            [name] if is_name(name) => Ok((*name).to_owned()),
            other => Err(format!(
                "invalid name `{}`: use letters and digits, starting with a capital letter",
                other.join(" ")
            )),
        })
        .collect()
}

fn is_name(word: &str) -> bool {
    word.chars().next().is_some_and(|first| first.is_ascii_uppercase())
        && word.chars().all(|c| c.is_ascii_alphanumeric())
}

/// Parses a partition name such as `t-0`.
pub(crate) fn key_of(word: &str) -> Result<Key, String> {
    let key = Key::from(word);
    if key.split().is_none() {
        return Err(format!("`{word}` is not a partition such as t-0"));
    }
    Ok(key)
}
