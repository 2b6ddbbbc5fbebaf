//! Selects the nodes that a scheduled fault affects.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use cluster::network::Plane;
use cluster::probe::CoordinatorKind;
use cluster::{NodeName, nearest};
use history::Key;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand::{Rng, RngExt};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::situation::{Leadership, Situation};

/// A way to choose nodes; resolved when the fault fires and recorded as node names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Target {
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
    /// The leader of the given partition, or of a random one. See also [`Target::coordinator`].
    Leader(Option<Key>),
    /// The followers of the given partition, or of a random one.
    Followers(Option<Key>),
    /// The active controller.
    Controller,
    Nodes(BTreeSet<NodeName>),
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

/// The kind, target name and internal topic of each coordinator.
const COORDINATORS: [(CoordinatorKind, &str, &str); 2] = [
    (CoordinatorKind::Transaction, "txn-coordinator", "__transaction_state"),
    (CoordinatorKind::Group, "group-coordinator", "__consumer_offsets"),
];

impl Target {
    /// Targets a schedule may choose from when the user names none.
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

    /// Returns the kind of coordinator that the target selects, if any.
    ///
    /// A coordinator is the leader of a partition of an internal topic. Its target has only that
    /// topic's name, because the partition depends on the ID that is chosen when the fault fires.
    pub fn coordinator(&self) -> Option<CoordinatorKind> {
        let Self::Leader(Some(key)) = self else { return None };
        COORDINATORS.iter().find(|(.., topic)| *topic == key.as_str()).map(|(kind, ..)| *kind)
    }

    /// Returns true if the target specifies only a number of brokers.
    const fn is_of_size(&self) -> bool {
        matches!(self, Self::One | Self::Minority | Self::Majority | Self::All | Self::Random)
    }

    /// Resolves the target to nodes. Count-based targets choose only among running brokers.
    /// Deterministic for a given `rng` state.
    ///
    /// # Errors
    /// Fails if the target cannot be resolved now. The fault is then recorded as skipped.
    pub fn resolve(
        &self,
        situation: &Situation,
        rng: &mut impl Rng,
    ) -> Result<BTreeSet<NodeName>, TargetError> {
        let brokers = situation.brokers();
        let alive: Vec<NodeName> =
            brokers.iter().copied().filter(|node| situation.alive.contains(node)).collect();
        if alive.is_empty() && self.is_of_size() {
            return Err(TargetError::NobodyLeft);
        }
        let some = |count: usize, rng: &mut _| alive.sample(rng, count).copied().collect();
        Ok(match self {
            Self::One => some(1, rng),
            Self::Minority => some((brokers.len().saturating_sub(1) / 2).max(1), rng),
            Self::Majority => some(brokers.len() / 2 + 1, rng),
            Self::All => alive.into_iter().collect(),
            Self::Random => {
                let count = rng.random_range(1..=alive.len());
                some(count, rng)
            }
            Self::Leader(key) => {
                let (key, leadership) = choose_partition(situation, key.as_ref(), rng)?;
                BTreeSet::from([leadership.leader.ok_or(TargetError::Leaderless(key))?])
            }
            Self::Followers(key) => {
                let (key, leadership) = choose_partition(situation, key.as_ref(), rng)?;
                let leader = leadership.leader.ok_or(TargetError::Leaderless(key))?;
                leadership.replicas.iter().copied().filter(|node| *node != leader).collect()
            }
            Self::Controller => {
                BTreeSet::from([situation.controller.ok_or(TargetError::NoController)?])
            }
            Self::Nodes(nodes) => {
                if let Some(missing) = nodes.iter().find(|node| !situation.nodes.contains_key(node))
                {
                    return Err(TargetError::NoSuchNode(*missing));
                }
                nodes.clone()
            }
        })
    }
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

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((_, name, _)) =
            COORDINATORS.iter().find(|(kind, ..)| self.coordinator() == Some(*kind))
        {
            return f.write_str(name);
        }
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
            Self::Nodes(nodes) => {
                let names: Vec<_> = nodes.iter().map(ToString::to_string).collect();
                f.write_str(&names.join("+"))
            }
        }
    }
}

/// Target keywords, for suggestions in error messages.
const NAMES: [&str; 10] = [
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
];

impl FromStr for Target {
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
        if let Some((.., topic)) = COORDINATORS.iter().find(|(_, known, _)| *known == name) {
            return plain(Self::Leader(Some(Key::from(*topic))));
        }
        match name {
            "one" => plain(Self::One),
            "minority" => plain(Self::Minority),
            "majority" => plain(Self::Majority),
            "all" => plain(Self::All),
            "random" => plain(Self::Random),
            "controller" => plain(Self::Controller),
            "leader" => Ok(Self::Leader(key)),
            "followers" => Ok(Self::Followers(key)),
            nodes => {
                let named: Result<BTreeSet<_>, _> =
                    nodes.split('+').map(|node| NodeName::try_from(node.to_owned())).collect();
                named.map(Self::Nodes).map_err(|_| {
                    if let Some(near) = nearest(text, &NAMES) {
                        return format!("unknown target `{text}`; did you mean `{near}`?");
                    }
                    format!(
                        "unknown target `{text}`; expected one, minority, majority, all, \
                         random, leader[:PARTITION], followers[:PARTITION], controller, \
                         txn-coordinator, group-coordinator, or node names joined by +, such as n1+n3"
                    )
                })
            }
        }
    }
}

impl From<Target> for String {
    fn from(target: Target) -> Self {
        target.to_string()
    }
}

impl TryFrom<String> for Target {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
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

    fn resolve(text: &str, seed: u64) -> BTreeSet<NodeName> {
        let target: Target = text.parse().unwrap();
        target.resolve(&five(), &mut ChaCha8Rng::seed_from_u64(seed)).unwrap()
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
            for target in [Target::One, Target::Majority, Target::Random, Target::All] {
                let selected = target.resolve(&situation, &mut rng).unwrap();
                assert!(selected.is_subset(&situation.alive), "{target}: {selected:?}");
            }
        }
        situation.alive.clear();
        let result = Target::All.resolve(&situation, &mut ChaCha8Rng::seed_from_u64(1));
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
        let target = Target::Leader(Some(Key::from("x-0")));
        assert_eq!(
            target.resolve(&situation, &mut rng),
            Err(TargetError::NoSuchKey(Key::from("x-0")))
        );
        if let Some(leadership) = situation.keys.get_mut(&Key::from("t-0")) {
            leadership.leader = None;
        }
        assert_eq!(
            Target::Leader(None).resolve(&situation, &mut rng),
            Err(TargetError::Leaderless(Key::from("t-0")))
        );
    }

    #[test]
    fn target_round_trips_through_text() {
        for text in ["one", "leader", "leader:orders-0", "followers:a-b-1", "n1+n2", "controller"] {
            assert_eq!(text.parse::<Target>().unwrap().to_string(), text);
        }
        for (kind, name, _) in COORDINATORS {
            let target: Target = name.parse().unwrap();
            assert_eq!((target.coordinator(), target.to_string()), (Some(kind), name.to_owned()));
        }
        assert!("one:t-0".parse::<Target>().unwrap_err().contains("takes no partition"));
        assert!("everyone".parse::<Target>().unwrap_err().contains("followers[:PARTITION]"));
    }
}
