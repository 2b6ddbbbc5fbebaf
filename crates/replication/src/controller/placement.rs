//! Spreads replicas evenly across brokers and racks, preferring unfenced ones.

use std::collections::BTreeMap;

use crate::controller::{ControllerError, ErrorKind};
use crate::metadata::Image;
use crate::types::NodeId;

/// Assigns `factor` replicas to each new partition, preferred leader first. Spreads leaders and
/// followers evenly, starting at a broker chosen by `seed`. A rack gets a second replica only after
/// every rack has one. Inactive brokers are a last resort.
///
/// # Errors
///
/// `INVALID_REPLICATION_FACTOR` if there are too few brokers or none is active (R30).
pub fn place(
    image: &Image,
    partitions: usize,
    factor: usize,
    seed: u64,
) -> Result<Vec<Vec<NodeId>>, ControllerError> {
    let reject =
        |reason: String| Err(ControllerError::new(ErrorKind::InvalidReplicationFactor, reason));
    let (serving, others): (Vec<_>, Vec<_>) = image.brokers().partition(|it| it.is_active());
    let mut serving: Vec<NodeId> = serving.iter().map(|broker| broker.id).collect();
    let others: Vec<NodeId> = others.iter().map(|broker| broker.id).collect();
    let known = serving.len() + others.len();
    if factor == 0 || factor > known {
        return reject(format!("invalid replication factor {factor} for {known} brokers"));
    }
    if serving.is_empty() {
        return reject("no broker is active".to_owned());
    }
    let begin = usize::try_from(seed % serving.len() as u64).unwrap_or(0);
    serving.rotate_left(begin);
    Ok((0..partitions)
        .map(|partition| {
            let first = partition % serving.len();
            // Shift the followers in each round over the brokers, so that partitions with the same
            // leader get different followers.
            let shift = partition / serving.len();
            let rest = serving.len() - 1;
            let followers = (0..rest)
                .map(|step| serving[(first + 1 + (shift + step) % rest.max(1)) % serving.len()]);
            let fenced = (0..others.len()).map(|step| others[(partition + step) % others.len()]);
            let active = alternate_racks(image, std::iter::once(serving[first]).chain(followers));
            active.chain(fenced).take(factor).collect()
        })
        .collect())
}

/// Orders `brokers` so that each rack's first broker precedes any rack's second, and so on.
fn alternate_racks(
    image: &Image,
    brokers: impl Iterator<Item = NodeId>,
) -> impl Iterator<Item = NodeId> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let ranked = brokers.map(|id| {
        let rack = image.broker(id).and_then(|broker| broker.rack.as_deref());
        (rack.map_or(0, |rack| *counts.entry(rack).and_modify(|it| *it += 1).or_default()), id)
    });
    let mut ranked: Vec<(usize, NodeId)> = ranked.collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, id)| id)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::controller::testing::{Cluster, registration};
    use crate::metadata::{BrokerRegistration, Record};

    #[test]
    fn replicas_of_a_partition_are_in_distinct_racks() {
        let mut cluster = Cluster::of(0);
        for id in 1..=6 {
            let rack = Some((id % 3).to_string());
            cluster
                .apply(&[Record::RegisterBroker(BrokerRegistration { rack, ..registration(id) })]);
            cluster.unfence(id);
        }
        for replicas in place(cluster.image(), 30, 3, 1).unwrap() {
            assert_eq!(replicas.iter().map(|id| id.0 % 3).collect::<BTreeSet<_>>().len(), 3);
        }
    }

    #[test]
    fn leaders_and_replicas_are_spread_evenly() {
        let cluster = Cluster::of(5);
        let placed = place(cluster.image(), 20, 3, 7).unwrap();
        let mut leaders: BTreeMap<NodeId, usize> = BTreeMap::new();
        let mut replicas: BTreeMap<NodeId, usize> = BTreeMap::new();
        let mut pairs = BTreeSet::new();
        for partition in &placed {
            assert_eq!(partition.iter().collect::<BTreeSet<_>>().len(), 3);
            *leaders.entry(partition[0]).or_default() += 1;
            pairs.insert((partition[0], partition[1]));
            for replica in partition {
                *replicas.entry(*replica).or_default() += 1;
            }
        }
        assert!(leaders.values().all(|count| *count == 4), "{leaders:?}");
        assert!(replicas.values().all(|count| *count == 12), "{replicas:?}");
        assert_eq!(pairs.len(), 20, "each leader's followers must be spread evenly");
        // The first five partitions alone must also be spread evenly.
        for broker in replicas.keys() {
            let held = placed[..5].iter().filter(|partition| partition.contains(broker)).count();
            assert_eq!(held, 3, "{broker}");
        }
    }

    #[test]
    fn inactive_brokers_are_assigned_last() {
        let mut cluster = Cluster::of(3);
        cluster.fence(2);
        for partition in place(cluster.image(), 4, 3, 0).unwrap() {
            assert_eq!(partition[2], NodeId(2));
        }
        for partition in place(cluster.image(), 4, 2, 0).unwrap() {
            assert!(!partition.contains(&NodeId(2)));
        }
    }

    #[test]
    fn unsatisfiable_replication_factor_is_rejected() {
        let mut cluster = Cluster::of(2);
        assert!(place(cluster.image(), 1, 3, 0).is_err());
        assert!(place(cluster.image(), 1, 0, 0).is_err());
        cluster.fence(1);
        cluster.fence(2);
        assert!(place(cluster.image(), 1, 1, 0).is_err(), "R30");
    }

    #[test]
    fn seed_selects_first_leader() {
        let cluster = Cluster::of(5);
        for (seed, first) in [(0, 1), (4, 5), (7, 3)] {
            let leaders: Vec<i32> =
                place(cluster.image(), 5, 1, seed).unwrap().iter().map(|ids| ids[0].0).collect();
            let expected: Vec<i32> = (0..5).map(|step| (first - 1 + step) % 5 + 1).collect();
            assert_eq!(leaders, expected, "seed {seed}");
        }
    }

    #[test]
    fn inactive_brokers_are_assigned_round_robin() {
        let mut cluster = Cluster::of(4);
        cluster.fence(3);
        cluster.fence(4);
        let placed = place(cluster.image(), 4, 3, 0).unwrap();
        let last: Vec<i32> = placed.iter().map(|replicas| replicas[2].0).collect();
        assert_eq!(last, [3, 4, 3, 4]);
        let whole = place(cluster.image(), 1, 4, 0).unwrap();
        assert_eq!(whole[0].iter().collect::<BTreeSet<_>>().len(), 4);
    }

    #[test]
    fn replicas_of_a_partition_are_on_distinct_brokers() {
        let cluster = Cluster::of(3);
        let placed = place(cluster.image(), 4, 3, 0).unwrap();
        assert_eq!(
            placed.iter().map(|ids| ids.iter().collect::<BTreeSet<_>>().len()).collect::<Vec<_>>(),
            [3, 3, 3, 3]
        );
    }

    #[test]
    fn inactive_broker_leads_no_new_partition() {
        let mut cluster = Cluster::of(2);
        cluster.fence(2);
        assert_eq!(place(cluster.image(), 2, 1, 0).unwrap().concat(), [NodeId(1); 2]);
    }
}
