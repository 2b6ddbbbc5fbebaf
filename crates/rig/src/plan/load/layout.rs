//! Varies the replica order and the traffic of the partitions, so that one fault on a node meets
//! replicas in many states.
//!
//! With N brokers, each group of 2N partitions has every broker as the leader twice: followed by the
//! next brokers, and by the same ones in reverse. For three brokers these are all orders. The groups
//! are busy, sparse and idle in turn.

use cluster::NodeName;
use cluster::probe::TopicSpec;
use nemesis::Focus;

use crate::plan::{ClusterPlan, Plan};

/// The relative send rates of a busy, a sparse and an idle partition. An idle one still gets a few
/// records, so that it has something to lose.
const WEIGHTS: [u32; 3] = [200, 12, 1];

impl ClusterPlan {
    /// Returns the number of partitions in a group.
    const fn orders(&self) -> usize {
        2 * self.brokers as usize
    }

    /// Returns the number of partitions with which every order has every kind of traffic.
    pub(crate) const fn full_layout(&self) -> usize {
        WEIGHTS.len() * self.orders()
    }

    /// Returns the replicas of the partition with this index among those of all topics.
    fn replicas(&self, index: usize, count: usize) -> Vec<NodeName> {
        let (brokers, order) = (self.brokers as usize, index % self.orders());
        let names = self.roles().into_iter().take(brokers).map(|(name, _)| name);
        let mut replicas: Vec<_> = names.cycle().skip(order).take(count).collect();
        if let Some(followers) = replicas.get_mut(1..).filter(|_| order >= brokers) {
            followers.reverse();
        }
        replicas
    }

    /// Returns the replicas of each partition of each topic, if the partitions are varied.
    pub(crate) fn assignments(&self, topics: &[TopicSpec]) -> Option<Vec<Vec<Vec<NodeName>>>> {
        let mut indices = 0..;
        let of_topic = |topic: &TopicSpec| {
            let count = usize::try_from(topic.replication_factor).unwrap_or(0);
            let partitions = (0..topic.partitions).zip(&mut indices);
            partitions.map(|(_, index)| self.replicas(index, count)).collect()
        };
        self.varied_partitions.then(|| topics.iter().map(of_topic).collect())
    }
}

impl Plan {
    /// Returns the replicas of `partition` in the order of election, if the plan assigns them.
    pub fn assigned_replicas(&self, partition: &str) -> Option<Vec<NodeName>> {
        let index = self.queue.keys().iter().position(|key| key.as_str() == partition)?;
        let count = self.replication_factor as usize;
        self.cluster.varied_partitions.then(|| self.cluster.replicas(index, count))
    }

    /// Returns the relative send rate of each partition, or nothing if all have the same.
    pub(crate) fn traffic(&self) -> Vec<u32> {
        let count = if self.cluster.varied_partitions { self.queue.keys().len() } else { 0 };
        (0..count).map(|index| WEIGHTS[index / self.cluster.orders() % WEIGHTS.len()]).collect()
    }

    /// Returns the sends per second to one busy partition.
    pub(crate) fn busy_rate_per_s(&self) -> f64 {
        let total: f64 = self.traffic().into_iter().map(f64::from).sum();
        self.queue.send_rate_per_s() * f64::from(WEIGHTS[0]) / total.max(1.0)
    }

    /// Returns the partitions of the first busy group.
    pub(crate) fn focuses(&self) -> Vec<Focus> {
        let (keys, orders) = (self.queue.keys(), self.cluster.orders());
        // Steps write with acks=all, which must not be mixed into a test of another setting.
        let may_write = self.queue.producer.clone().settled().acks == workloads::Acks::All;
        let focuses = keys.iter().take(orders).enumerate().map(|(index, key)| Focus {
            partition: key.clone(),
            replicas: self.cluster.replicas(index, self.replication_factor as usize),
            mirror: keys.get((index + orders / 2) % orders).cloned(),
            idle: keys.get(index + 2 * orders).filter(|_| may_write).cloned(),
        });
        focuses.collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use crate::plan::options::patch::tests::plan;

    #[test]
    fn default_run_has_every_replica_order_with_every_kind_of_traffic() {
        let plan = plan("").unwrap();
        let replicas = plan.cluster.assignments(&plan.topics()).unwrap().concat();
        assert_eq!(replicas.iter().zip(plan.traffic()).collect::<BTreeSet<_>>().len(), 6 * 3);
    }

    #[test]
    fn focuses_agree_with_the_assignment() {
        for flags in ["", "--brokers 5", "--topics a,b,c,d"] {
            let plan = plan(flags).unwrap();
            let replicas = plan.cluster.assignments(&plan.topics()).unwrap().concat();
            let replicas: BTreeMap<_, _> = plan.queue.keys().into_iter().zip(replicas).collect();
            for focus in plan.focuses() {
                assert_eq!(replicas[&focus.partition], focus.replicas);
                assert_eq!(replicas[&focus.idle.unwrap()], focus.replicas);
                assert_eq!(
                    replicas[&focus.mirror.unwrap()],
                    [0, 2, 1].map(|it| focus.replicas[it])
                );
            }
        }
    }
}
