//! Keeps the ELR consistent with `min.insync.replicas`: R30.
//!
//! An ELR member has every committed record only because the leader commits nothing while its ISR
//! is below the minimum (R19). The controller's minimum must therefore never exceed the leader's:
//!
//! - The controller uses the [lowest value](super::lowest_min_isr) of the partition's replicas.
//! - The entry that lowers the minimum also clears the ELRs that it invalidates.
//! - The entry that raises it also bumps the partition epoch. A leader that still uses the old value
//!   then cannot shrink the ISR (R35), and commit records that the new ELR members lack.

use crate::controller::election::PartitionChangeBuilder;
use crate::controller::lowest_min_isr::{of_partition, static_value_feature};
use crate::controller::{ClusterState, features};
use crate::metadata::{Record, Resource};
use crate::types::{NodeId, PartitionId};

/// Adds the broker's static `min.insync.replicas` to the records of its registration. A broker of
/// an earlier release reports none, and is assumed to have the controller's.
pub fn with_static_min_isr(
    cluster: ClusterState<'_>,
    broker: NodeId,
    reported: Option<i16>,
    mut records: Vec<Record>,
) -> Vec<Record> {
    let (name, level) = (static_value_feature(broker), reported.unwrap_or(0));
    if records.is_empty() || cluster.image.feature(&name).unwrap_or(0) == level {
        return records;
    }
    records.push(Record::Feature { name, level });
    with_partition_changes(cluster, &Resource::Broker(broker), records)
}

/// R30: appends a change of every partition whose minimum ISR differs after `records`, which alter
/// the configs of `resource`.
pub(super) fn with_partition_changes(
    cluster: ClusterState<'_>,
    resource: &Resource,
    mut records: Vec<Record>,
) -> Vec<Record> {
    if !features::has_elr(cluster.image) {
        return records;
    }
    let mut image = cluster.image.clone();
    for record in &records {
        // This cannot fail, because the records were built from this image. The index is irrelevant
        // to partitions.
        let _ = image.apply(0, record);
    }
    let after = ClusterState { image: &image, ..cluster };
    let affected = image.topics().filter(|topic| match resource {
        Resource::Topic(name) => topic.name == *name,
        Resource::AllBrokers | Resource::Broker(_) => true,
        Resource::Group(_) | Resource::User(_) => false,
    });
    for topic in affected {
        for (index, state) in &topic.partitions {
            let min_isr = |cluster| of_partition(cluster, &topic.name, &state.replicas);
            if min_isr(after) != min_isr(cluster) {
                let id = PartitionId { topic: topic.id, index: *index };
                let change = PartitionChangeBuilder::as_is(id, state).build(after);
                records.push(change.unwrap_or_else(|| Record::partition_epoch_bump(id)));
            }
        }
    }
    records
}

/// Clears the ELR of every partition whose ISR has the minimum size, for a newly active controller.
/// Its predecessor may have been of an earlier release, or have had another static config.
pub fn clear_stale_elrs(cluster: ClusterState<'_>) -> Vec<Record> {
    let partitions = cluster.image.partitions();
    partitions
        .filter(|(_, state)| state.leader.is_some() && !state.elr.is_empty())
        .filter_map(|(id, state)| PartitionChangeBuilder::as_is(id, state).build(cluster))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::configs::{Operation, alter};
    use crate::controller::lowest_min_isr::MIN_ISR;
    use crate::controller::testing::{Cluster, registration};

    fn topic() -> Resource {
        Resource::Topic("t".to_owned())
    }

    fn set(cluster: &mut Cluster, resource: &Resource, value: Option<u8>) {
        let operation = value.map_or(Operation::Delete, |value| Operation::Set(value.to_string()));
        let records = alter(cluster.state(), resource, &[(MIN_ISR.to_owned(), operation)]);
        cluster.apply(&records.unwrap());
    }

    /// Broker 1 leads alone, 2 and 3 are in the ELR, and 4 has no replica.
    fn below_minimum() -> Cluster {
        let mut cluster = Cluster::of(4).with_elr().with_topic("t", &[&[1, 2, 3]]);
        set(&mut cluster, &Resource::AllBrokers, Some(3));
        cluster.fence(2);
        cluster.fence(3);
        cluster
    }

    #[test]
    fn r30_elr_is_cleared_if_a_lower_minimum_lets_the_leader_commit() {
        for (resource, value, members) in [
            (topic(), Some(1), 0),
            (topic(), Some(2), 2),
            (Resource::AllBrokers, Some(1), 0),
            (Resource::AllBrokers, None, 0),
            (Resource::Broker(NodeId(1)), Some(1), 0),
            (Resource::Broker(NodeId(4)), Some(1), 2),
        ] {
            let mut cluster = below_minimum();
            set(&mut cluster, &resource, value);
            assert_eq!(cluster.partition("t", 0).elr.len(), members, "{resource:?} {value:?}");
        }
    }

    #[test]
    fn r30_election_from_the_elr_clears_it_if_the_leader_commits_alone() {
        for (value, members) in [(1, 0), (2, 2)] {
            let mut cluster = below_minimum();
            cluster.fence(1);
            set(&mut cluster, &topic(), Some(value));
            cluster.unfence(2);
            let state = cluster.partition("t", 0);
            assert_eq!((state.leader, state.elr.len()), (Some(NodeId(2)), members));
        }
    }

    #[test]
    fn r30_raised_minimum_bumps_the_partition_epoch() {
        for (value, bumps) in [(1, 0), (2, 1)] {
            let mut cluster = Cluster::of(2).with_elr().with_topic("t", &[&[1, 2]]);
            let mut expected = cluster.partition("t", 0).clone();
            expected.partition_epoch.0 += bumps;
            set(&mut cluster, &topic(), Some(value));
            assert_eq!(*cluster.partition("t", 0), expected);
        }
    }

    #[test]
    fn r30_lowest_static_minimum_of_the_replicas_applies() {
        let register = |cluster: &mut Cluster, id, value| {
            let records = vec![Record::RegisterBroker(registration(id))];
            cluster.apply(&with_static_min_isr(cluster.state(), NodeId(id), value, records));
        };
        for (value, members) in [(Some(2), 1), (Some(1), 0), (None, 0)] {
            let mut cluster = Cluster::of(0).with_elr();
            for id in [1, 2] {
                register(&mut cluster, id, Some(2));
                cluster.unfence(id);
            }
            cluster = cluster.with_topic("t", &[&[1, 2]]);
            cluster.fence(2);
            register(&mut cluster, 2, value);
            assert_eq!(cluster.partition("t", 0).elr.len(), members, "{value:?}");
        }
    }

    #[test]
    fn stale_elr_of_an_earlier_release_is_cleared() {
        let mut cluster = below_minimum();
        assert_eq!(clear_stale_elrs(cluster.state()), []);
        cluster.set("t", MIN_ISR, "1");
        cluster.apply(&clear_stale_elrs(cluster.state()));
        assert_eq!(cluster.partition("t", 0).elr, []);
    }
}
