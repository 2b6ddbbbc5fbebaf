//! Selects the nodes that a scheduled fault affects.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use cluster::network::Plane;
use cluster::probe::CoordinatorKind;
use cluster::{NodeName, nearest};
use history::Key;
use history::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use rand::seq::{IndexedRandom, IteratorRandom};
use rand::{Rng, RngExt};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::selector::MIXED_NODES;
use super::situation::{Leadership, Situation};

/// A way to choose nodes; resolved when the fault starts and recorded as node names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum NodeTarget {
    /// Any one broker.
    One,
    /// The largest minority of brokers, such as one of three.
    Minority,
    /// The smallest majority of brokers, such as two of three.
    Majority,
    /// Every broker.
    All,
    /// Any number of brokers, at least one.
    Random,
    /// The leader of the given partition, or of a random one.
    Leader(Option<Key>),
    /// The followers of the given partition, or of a random one.
    Followers(Option<Key>),
    /// The active controller.
    Controller,
    /// The coordinator of one of the clients' groups or transactional IDs.
    Coordinator(CoordinatorKind),
    /// Every node of one zone.
    Zone,
    Nodes(BTreeSet<NodeName>),
}

impl NodeTarget {
    /// The targets that a rotation chooses from when the user names none.
    pub const USUAL: [Self; 8] = [
        Self::One,
        Self::Minority,
        Self::Majority,
        Self::All,
        Self::Random,
        Self::Leader(None),
        Self::Followers(None),
        Self::Controller,
    ];

    /// Returns true if the target names instances or services.
    pub fn is_auxiliary(&self) -> bool {
        matches!(self, Self::Nodes(nodes) if nodes.iter().any(|node| node.is_auxiliary()))
    }
}

/// A target, with what a [`Situation`] does not say about it.
#[derive(Clone, Copy)]
pub struct LocatedTarget<'a> {
    /// `None` means any one broker.
    pub(crate) target: Option<&'a NodeTarget>,
    /// The nodes of a coordinator or zone. Empty if they are unknown.
    pub(crate) nodes: &'a [NodeName],
    /// The instances and services of the run.
    pub(crate) auxiliary: &'a [NodeName],
}

impl<'a> From<Option<&'a NodeTarget>> for LocatedTarget<'a> {
    fn from(target: Option<&'a NodeTarget>) -> Self {
        Self { target, nodes: &[], auxiliary: &[] }
    }
}

/// An error from resolving a target against the current cluster state.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum TargetError {
    /// The partition is not part of the run.
    #[error("this run has no partition `{0}`")]
    NoSuchKey(Key),
    /// The partition has no leader.
    #[error("`{0}` has no leader")]
    Leaderless(Key),
    #[error("no broker reports an active controller")]
    NoController,
    /// Every broker is already down or paused.
    #[error("every broker is already down or paused")]
    NobodyLeft,
    /// No partitions are known.
    #[error("no partition metadata is available")]
    NoKeys,
    /// The partition cannot be reassigned because its only replica is on the only broker.
    #[error("`{0}` has no other possible replica assignment")]
    NothingToMove(Key),
    /// The selected links carry no traffic for this listener.
    #[error("the selected links carry no traffic for the {0} listener")]
    NothingPasses(Plane),
    #[error("this cluster has no node {0}")]
    NoSuchNode(NodeName),
}

/// The internal topic that the coordinators of `kind` lead.
pub(crate) fn coordinator_topic(kind: CoordinatorKind) -> Key {
    let is_group = kind == CoordinatorKind::Group;
    Key::from(if is_group { OFFSETS_TOPIC } else { TRANSACTIONS_TOPIC })
}

impl LocatedTarget<'_> {
    /// Resolves the target to nodes. Count-based targets choose only among running brokers.
    /// Deterministic for a given `rng` state.
    ///
    /// # Errors
    /// Fails if the target cannot be resolved now. The fault is then recorded as skipped.
    pub(crate) fn resolve(
        self,
        situation: &Situation,
        rng: &mut impl Rng,
    ) -> Result<BTreeSet<NodeName>, TargetError> {
        use NodeTarget as T;
        let brokers = situation.brokers();
        let alive: Vec<NodeName> =
            brokers.iter().copied().filter(|node| situation.alive.contains(node)).collect();
        let some = |count: usize, rng: &mut _| alive.sample(rng, count).copied().collect();
        Ok(match self.target.unwrap_or(&T::One) {
            T::One | T::Minority | T::Majority | T::All | T::Random if alive.is_empty() => {
                return Err(TargetError::NobodyLeft);
            }
            T::One => some(1, rng),
            T::Minority => some((brokers.len().saturating_sub(1) / 2).max(1), rng),
            T::Majority => some(brokers.len() / 2 + 1, rng),
            T::All => alive.into_iter().collect(),
            T::Random => {
                let count = rng.random_range(1..=alive.len());
                some(count, rng)
            }
            T::Leader(_) | T::Coordinator(_) => [self.leader(situation, rng)?.0].into(),
            T::Followers(_) => {
                let (leader, replicas) = self.leader(situation, rng)?;
                replicas.into_iter().filter(|node| *node != leader).collect()
            }
            T::Controller => [situation.controller.ok_or(TargetError::NoController)?].into(),
            T::Zone if self.nodes.is_empty() => return Err(TargetError::NobodyLeft),
            T::Zone => self.nodes.iter().copied().collect(),
            target @ T::Nodes(nodes) if target.is_auxiliary() => {
                let mut selected = BTreeSet::new();
                for name in nodes {
                    let found = auxiliary_nodes(*name, self.auxiliary);
                    if found.is_empty() {
                        return Err(TargetError::NoSuchNode(*name));
                    }
                    selected.extend(found);
                }
                selected
            }
            T::Nodes(nodes) => {
                if let Some(missing) = nodes.iter().find(|node| !situation.nodes.contains_key(node))
                {
                    return Err(TargetError::NoSuchNode(*missing));
                }
                nodes.clone()
            }
        })
    }

    /// Returns the nodes from which a network fault separates the target: the cluster's, and for a
    /// service also the other auxiliary nodes. An instance that is cut off from the cluster can
    /// still write to its database, as a zombie does.
    pub(crate) fn peers(self, situation: &Situation) -> BTreeSet<NodeName> {
        let is_service = |node: &NodeName| node.service_name().is_some();
        let others = match self.target {
            Some(NodeTarget::Nodes(nodes)) if nodes.iter().any(is_service) => self.auxiliary,
            _ => &[],
        };
        situation.nodes.keys().chain(others).copied().collect()
    }

    /// Returns the leader and replicas of the target's partition, or of a random one with a leader.
    /// Any broker may be a replica of a coordinator's partition.
    pub(crate) fn leader(
        self,
        situation: &Situation,
        rng: &mut impl Rng,
    ) -> Result<(NodeName, Vec<NodeName>), TargetError> {
        let requested = match self.target {
            Some(NodeTarget::Coordinator(kind)) => {
                let unknown = || TargetError::Leaderless(coordinator_topic(*kind));
                return Ok((*self.nodes.first().ok_or_else(unknown)?, situation.brokers()));
            }
            Some(NodeTarget::Leader(key) | NodeTarget::Followers(key)) => key.as_ref(),
            _ => None,
        };
        let (key, leadership) = choose_partition(situation, requested, rng)?;
        Ok((leadership.leader.ok_or(TargetError::Leaderless(key))?, leadership.replicas.clone()))
    }
}

/// Returns the nodes among `all` that an auxiliary `name` stands for.
pub(crate) fn auxiliary_nodes(name: NodeName, all: &[NodeName]) -> BTreeSet<NodeName> {
    let is_group = name == NodeName::ALL_INSTANCES;
    all.iter().copied().filter(|node| *node == name || is_group && node.is_instance()).collect()
}

/// Returns the `requested` partition, or else a random one that has a leader.
pub(crate) fn choose_partition<'a>(
    situation: &'a Situation,
    requested: Option<&Key>,
    rng: &mut impl Rng,
) -> Result<(Key, &'a Leadership), TargetError> {
    if let Some(key) = requested {
        return situation
            .keys
            .get(key)
            .map(|leadership| (key.clone(), leadership))
            .ok_or_else(|| TargetError::NoSuchKey(key.clone()));
    }
    let led = situation.keys.iter().filter(|(_, leadership)| leadership.leader.is_some());
    if let Some((key, leadership)) = led.choose(rng) {
        return Ok((key.clone(), leadership));
    }
    let any = situation.keys.keys().next().ok_or(TargetError::NoKeys)?;
    Err(TargetError::Leaderless(any.clone()))
}

impl fmt::Display for NodeTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let of_key = |f: &mut fmt::Formatter<'_>, name: &str, key: &Option<Key>| match key {
            Some(key) => write!(f, "{name}:{key}"),
            None => f.write_str(name),
        };
        match self {
            Self::One => f.write_str("one"),
            Self::Minority => f.write_str("minority"),
            Self::Majority => f.write_str("majority"),
            Self::All => f.write_str("all"),
            Self::Random => f.write_str("random"),
            Self::Leader(key) => of_key(f, "leader", key),
            Self::Followers(key) => of_key(f, "followers", key),
            Self::Controller => f.write_str("controller"),
            Self::Coordinator(CoordinatorKind::Group) => f.write_str("group-coordinator"),
            Self::Coordinator(_) => f.write_str("txn-coordinator"),
            Self::Zone => f.write_str("zone"),
            Self::Nodes(nodes) => {
                let names: Vec<_> = nodes.iter().map(ToString::to_string).collect();
                f.write_str(&names.join("+"))
            }
        }
    }
}

impl From<NodeTarget> for String {
    fn from(target: NodeTarget) -> Self {
        target.to_string()
    }
}

impl TryFrom<String> for NodeTarget {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

/// Target keywords, for suggestions in error messages.
const NAMES: [&str; 11] = [
    "one",
    "minority",
    "majority",
    "all",
    "random",
    "leader",
    "followers",
    "controller",
    "txn-coordinator",
    "group-coordinator",
    "zone",
];

impl FromStr for NodeTarget {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, key) = match text.split_once(':') {
            Some((name, key)) => (name, Some(Key::from(key))),
            None => (text, None),
        };
        let plain = |target| match &key {
            None => Ok(target),
            Some(key) => Err(format!("target `{name}` takes no partition, got `:{key}`")),
        };
        match name {
            "one" => plain(Self::One),
            "minority" => plain(Self::Minority),
            "majority" => plain(Self::Majority),
            "all" => plain(Self::All),
            "random" => plain(Self::Random),
            "controller" => plain(Self::Controller),
            "txn-coordinator" => plain(Self::Coordinator(CoordinatorKind::Transaction)),
            "group-coordinator" => plain(Self::Coordinator(CoordinatorKind::Group)),
            "zone" => plain(Self::Zone),
            "leader" => Ok(Self::Leader(key)),
            "followers" => Ok(Self::Followers(key)),
            nodes => {
                let named: Result<BTreeSet<_>, _> =
                    nodes.split('+').map(|node| NodeName::try_from(node.to_owned())).collect();
                let kinds: BTreeSet<bool> =
                    named.iter().flatten().map(|node| node.is_auxiliary()).collect();
                if kinds.len() > 1 {
                    return Err(format!("target `{text}`: {MIXED_NODES}"));
                }
                named.map(Self::Nodes).map_err(|_| {
                    if let Some(near) = nearest(text, &NAMES) {
                        return format!("unknown target `{text}`; did you mean `{near}`?");
                    }
                    format!(
                        "unknown target `{text}`; expected one, minority, majority, all, \
                         random, leader[:PARTITION], followers[:PARTITION], controller, \
                         txn-coordinator, group-coordinator, zone, app, or node names joined by \
                         +, such as n1+n3, app1 or service-db"
                    )
                })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use cluster::Role;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn five() -> Situation {
        let nodes: Vec<NodeName> = (1..=5).map(NodeName::new).collect();
        Situation {
            nodes: nodes.iter().map(|node| (*node, Role::Combined)).collect(),
            alive: nodes.iter().copied().collect(),
            controller: Some(NodeName::new(4)),
            keys: [(
                Key::from("t-0"),
                Leadership {
                    leader: Some(NodeName::new(2)),
                    replicas: [1, 2, 3].map(NodeName::new).into(),
                },
            )]
            .into(),
        }
    }

    fn located(target: &NodeTarget) -> LocatedTarget<'_> {
        Some(target).into()
    }

    fn resolve(text: &str, seed: u64) -> BTreeSet<NodeName> {
        let target: NodeTarget = text.parse().unwrap();
        located(&target).resolve(&five(), &mut ChaCha8Rng::seed_from_u64(seed)).unwrap()
    }

    #[test]
    fn count_based_targets_select_expected_number_of_brokers() {
        for seed in 0..50 {
            assert_eq!(resolve("one", seed).len(), 1);
            assert_eq!(resolve("minority", seed).len(), 2);
            assert_eq!(resolve("majority", seed).len(), 3);
            assert_eq!(resolve("all", seed).len(), 5);
            assert!((1..=5).contains(&resolve("random", seed).len()));
        }
    }

    #[test]
    fn count_based_targets_select_only_running_brokers() {
        let mut situation = five();
        situation.alive = [2, 5].map(NodeName::new).into();
        for seed in 0..20 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            for target in
                [NodeTarget::One, NodeTarget::Majority, NodeTarget::Random, NodeTarget::All]
            {
                let selected = located(&target).resolve(&situation, &mut rng).unwrap();
                assert!(selected.is_subset(&situation.alive), "{target}: {selected:?}");
            }
        }
        situation.alive.clear();
        let result =
            located(&NodeTarget::All).resolve(&situation, &mut ChaCha8Rng::seed_from_u64(1));
        assert_eq!(result, Err(TargetError::NobodyLeft));
    }

    #[test]
    fn role_targets_resolve_against_cluster_state() {
        assert_eq!(resolve("leader", 1), [NodeName::new(2)].into());
        assert_eq!(resolve("followers:t-0", 1), [1, 3].map(NodeName::new).into());
        assert_eq!(resolve("controller", 1), [NodeName::new(4)].into());
        assert_eq!(resolve("n1+n5", 1), [1, 5].map(NodeName::new).into());
    }

    #[test]
    fn leader_target_fails_for_unknown_or_leaderless_partition() {
        let mut situation = five();
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let target = NodeTarget::Leader(Some(Key::from("x-0")));
        assert_eq!(
            located(&target).resolve(&situation, &mut rng),
            Err(TargetError::NoSuchKey(Key::from("x-0")))
        );
        if let Some(leadership) = situation.keys.get_mut(&Key::from("t-0")) {
            leadership.leader = None;
        }
        assert_eq!(
            located(&NodeTarget::Leader(None)).resolve(&situation, &mut rng),
            Err(TargetError::Leaderless(Key::from("t-0")))
        );
    }

    #[test]
    fn target_round_trips_through_text() {
        for text in ["one", "leader", "leader:orders-0", "followers:a-b-1", "n1+n2", "controller"] {
            assert_eq!(text.parse::<NodeTarget>().unwrap().to_string(), text);
        }
        assert_eq!("zone".parse::<NodeTarget>().unwrap(), NodeTarget::Zone);
        for (kind, name) in [
            (CoordinatorKind::Transaction, "txn-coordinator"),
            (CoordinatorKind::Group, "group-coordinator"),
        ] {
            let target: NodeTarget = name.parse().unwrap();
            assert_eq!(
                (target.to_string(), target),
                (name.to_owned(), NodeTarget::Coordinator(kind))
            );
        }
        assert!("one:t-0".parse::<NodeTarget>().unwrap_err().contains("takes no partition"));
        assert!("everyone".parse::<NodeTarget>().unwrap_err().contains("followers[:PARTITION]"));
    }
}
