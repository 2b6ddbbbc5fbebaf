//! Network partition shapes and the links that each one blocks.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use cluster::network::{Cut, Endpoint, Plane};
use cluster::{NodeName, no_such};
use rand::Rng;
use rand::seq::{IndexedRandom, SliceRandom};
use serde::{Deserialize, Serialize};

use super::situation::Situation;
use super::target::{LocatedTarget, TargetError};

/// The shape of a network partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PartitionKind {
    /// Isolates one node from all others in both directions.
    IsolateOne,
    /// Splits the cluster into two halves.
    Halves,
    /// Every node reaches a different majority. Needs at least five nodes.
    MajoritiesRing,
    /// Two halves, plus one node that reaches both.
    Bridge,
    /// Blocks either the inbound or the outbound traffic between one node and the others.
    OneWay,
    /// Separates a partition's leader from its followers.
    LeaderFromFollowers,
    /// Separates a partition's leader from the controllers.
    LeaderFromControllers,
    /// Separates a partition's leader from the clients.
    ClientsFromLeader,
    /// Isolates one node on the inter-broker listener. Controller traffic is unaffected.
    BrokerOnly,
    /// Isolates one node on the controller listener, which carries quorum and broker-to-controller
    /// traffic. Replication is unaffected.
    ControllerOnly,
}

/// All shapes and their names.
const KINDS: [(PartitionKind, &str); 10] = [
    (PartitionKind::IsolateOne, "isolate-one"),
    (PartitionKind::Halves, "halves"),
    (PartitionKind::MajoritiesRing, "majorities-ring"),
    (PartitionKind::Bridge, "bridge"),
    (PartitionKind::OneWay, "one-way"),
    (PartitionKind::LeaderFromFollowers, "leader-from-followers"),
    (PartitionKind::LeaderFromControllers, "leader-from-controllers"),
    (PartitionKind::ClientsFromLeader, "clients-from-leader"),
    (PartitionKind::BrokerOnly, "broker-only"),
    (PartitionKind::ControllerOnly, "controller-only"),
];

impl PartitionKind {
    /// The shapes that can separate an auxiliary node from its peers.
    pub(crate) const FOR_AUXILIARY_NODES: [Self; 2] = [Self::IsolateOne, Self::OneWay];

    pub fn all() -> impl Iterator<Item = Self> {
        KINDS.iter().map(|(kind, _)| *kind)
    }

    /// Returns the smallest cluster size at which this shape is meaningful.
    pub const fn min_nodes(self) -> usize {
        match self {
            Self::ClientsFromLeader => 1,
            Self::Bridge => 3,
            Self::MajoritiesRing => 5,
            _ => 2,
        }
    }

    /// Returns the links to block. `target` selects the nodes to isolate, or the partition whose
    /// leader is affected. Deterministic for a given `rng` state.
    ///
    /// # Errors
    /// Fails if the target cannot be resolved in `situation`.
    pub fn links(
        self,
        situation: &Situation,
        target: LocatedTarget<'_>,
        rng: &mut impl Rng,
    ) -> Result<BTreeSet<Cut>, TargetError> {
        let mut nodes: Vec<NodeName> = situation.nodes.keys().copied().collect();
        nodes.shuffle(rng);
        let everyone = target.peers(situation);
        let mut isolated = || -> Result<BTreeSet<Cut>, TargetError> {
            let alone = target.resolve(situation, rng)?;
            let others = everyone.difference(&alone).copied().collect();
            Ok(between(&alone, &others))
        };
        Ok(match self {
            Self::IsolateOne => isolated()?,
            Self::BrokerOnly => on(Plane::Brokers, &isolated()?, situation)?,
            Self::ControllerOnly => on(Plane::Controllers, &isolated()?, situation)?,
            Self::Halves => {
                let (left, right) = nodes.split_at(nodes.len() / 2);
                between(&left.iter().copied().collect(), &right.iter().copied().collect())
            }
            Self::MajoritiesRing => majorities_ring(&nodes),
            Self::Bridge => {
                let rest = nodes.get(1..).unwrap_or_default();
                let (left, right) = rest.split_at(rest.len() / 2);
                between(&left.iter().copied().collect(), &right.iter().copied().collect())
            }
            Self::OneWay => {
                let one = target.resolve(situation, rng)?;
                let others: BTreeSet<_> = everyone.difference(&one).copied().collect();
                let inbound = [true, false].choose(rng).copied().unwrap_or(true);
                between(&one, &others)
                    .into_iter()
                    .filter(
                        |cut| matches!(cut.to, Endpoint::Node(to) if one.contains(&to) == inbound),
                    )
                    .collect()
            }
            Self::LeaderFromFollowers => {
                let (leader, replicas) = target.leader(situation, rng)?;
                let followers = replicas.into_iter().filter(|node| *node != leader).collect();
                between(&BTreeSet::from([leader]), &followers)
            }
            Self::LeaderFromControllers => {
                let (leader, _) = target.leader(situation, rng)?;
                let controllers =
                    situation.controllers().into_iter().filter(|node| *node != leader).collect();
                between(&BTreeSet::from([leader]), &controllers)
            }
            Self::ClientsFromLeader => {
                let (leader, _) = target.leader(situation, rng)?;
                Cut::both(Endpoint::Clients, Endpoint::Node(leader)).into()
            }
        })
    }
}

fn between(left: &BTreeSet<NodeName>, right: &BTreeSet<NodeName>) -> BTreeSet<Cut> {
    left.iter()
        .flat_map(|a| right.iter().map(move |b| (*a, *b)))
        .filter(|(a, b)| a != b)
        .flat_map(|(a, b)| Cut::both(Endpoint::Node(a), Endpoint::Node(b)))
        .collect()
}

fn on(
    plane: Plane,
    cuts: &BTreeSet<Cut>,
    situation: &Situation,
) -> Result<BTreeSet<Cut>, TargetError> {
    let cuts = plane.among(cuts, &situation.nodes);
    if cuts.is_empty() { Err(TargetError::NothingPasses(plane)) } else { Ok(cuts) }
}

/// Blocks all links except those to just enough ring neighbors for each node to form a majority.
fn majorities_ring(ring: &[NodeName]) -> BTreeSet<Cut> {
    let count = ring.len();
    let reach = (count / 2 + 1).saturating_sub(1).div_ceil(2);
    let mut cuts = BTreeSet::new();
    for (i, a) in ring.iter().enumerate() {
        for (j, b) in ring.iter().enumerate().skip(i + 1) {
            let distance = (j - i).min(count - (j - i));
            if distance > reach {
                cuts.extend(Cut::both(Endpoint::Node(*a), Endpoint::Node(*b)));
            }
        }
    }
    cuts
}

impl fmt::Display for PartitionKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = KINDS.iter().find(|(kind, _)| kind == self).map_or("", |(_, name)| *name);
        f.write_str(name)
    }
}

impl FromStr for PartitionKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        KINDS.iter().find(|(_, name)| *name == text).map(|(kind, _)| *kind).ok_or_else(|| {
            no_such("network partition shape", text, KINDS.iter().map(|(_, name)| *name))
        })
    }
}

#[cfg(test)]
mod tests {
    use cluster::Role;
    use history::Key;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::NodeTarget;
    use crate::nodes::situation::Leadership;

    fn cluster_of(count: u32) -> Situation {
        Situation {
            nodes: (1..=count).map(|id| (NodeName::new(id), Role::Combined)).collect(),
            alive: (1..=count).map(NodeName::new).collect(),
            controller: Some(NodeName::new(1)),
            keys: [(
                Key::from("t-0"),
                Leadership {
                    leader: Some(NodeName::new(2)),
                    replicas: (1..=count.min(3)).map(NodeName::new).collect(),
                },
            )]
            .into(),
        }
    }

    fn cuts(kind: PartitionKind, count: u32, seed: u64) -> BTreeSet<Cut> {
        kind.links(&cluster_of(count), None.into(), &mut ChaCha8Rng::seed_from_u64(seed)).unwrap()
    }

    /// How many nodes each node can talk to in both directions, itself included.
    fn sees(count: u32, cuts: &BTreeSet<Cut>) -> Vec<usize> {
        let nodes: Vec<_> = (1..=count).map(NodeName::new).collect();
        let open = |a, b| !cuts.contains(&Cut::nodes(a, b)) && !cuts.contains(&Cut::nodes(b, a));
        nodes.iter().map(|a| nodes.iter().filter(|b| open(*a, **b)).count()).collect()
    }

    #[test]
    fn isolate_one_disconnects_exactly_one_node() {
        for seed in 0..20 {
            let mut seen = sees(3, &cuts(PartitionKind::IsolateOne, 3, seed));
            seen.sort_unstable();
            assert_eq!(seen, [1, 2, 2]);
        }
    }

    #[test]
    fn bridge_node_reaches_both_halves() {
        let mut seen = sees(5, &cuts(PartitionKind::Bridge, 5, 7));
        seen.sort_unstable();
        assert_eq!(seen, [3, 3, 3, 3, 5]);
    }

    #[test]
    fn ring_nodes_reach_a_majority_but_not_all_nodes() {
        for count in [5, 7, 9] {
            for seen in sees(count, &cuts(PartitionKind::MajoritiesRing, count, 3)) {
                let majority = count as usize / 2 + 1;
                assert!((majority..count as usize).contains(&seen), "{count}: {seen}");
            }
        }
    }

    #[test]
    fn one_way_leaves_reverse_direction_open() {
        let cuts = cuts(PartitionKind::OneWay, 3, 1);
        assert_eq!(cuts.len(), 2);
        for cut in &cuts {
            assert!(!cuts.contains(&Cut::one_way(cut.to, cut.from)));
        }
    }

    #[test]
    fn listener_isolation_blocks_only_that_listener() {
        for (kind, plane) in [
            (PartitionKind::BrokerOnly, Plane::Brokers),
            (PartitionKind::ControllerOnly, Plane::Controllers),
        ] {
            let whole = cuts(PartitionKind::IsolateOne, 3, 5);
            let of_plane = cuts(kind, 3, 5);
            assert_eq!(of_plane, whole.iter().map(|cut| cut.on(plane)).collect());
            assert!(of_plane.is_disjoint(&whole));
        }
    }

    #[test]
    fn broker_only_isolation_fails_for_dedicated_controller() {
        let mut situation = cluster_of(3);
        situation.nodes.insert(NodeName::new(1), Role::Controller);
        let cuts = |kind: PartitionKind| {
            let rng = &mut ChaCha8Rng::seed_from_u64(1);
            kind.links(&situation, Some(&NodeTarget::Controller).into(), rng)
        };
        let nothing = Err(TargetError::NothingPasses(Plane::Brokers));
        assert_eq!(cuts(PartitionKind::BrokerOnly), nothing);
        assert_eq!(cuts(PartitionKind::ControllerOnly), cuts(PartitionKind::IsolateOne));
    }

    #[test]
    fn clients_from_leader_blocks_only_client_links() {
        let leader = Endpoint::Node(NodeName::new(2));
        assert_eq!(
            cuts(PartitionKind::ClientsFromLeader, 3, 1),
            Cut::both(Endpoint::Clients, leader).into()
        );
    }

    #[test]
    fn shape_names_round_trip() {
        for kind in PartitionKind::all() {
            assert_eq!(kind.to_string().parse(), Ok(kind));
        }
        assert!("ring".parse::<PartitionKind>().unwrap_err().contains("majorities-ring"));
    }
}
