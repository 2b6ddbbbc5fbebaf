//! Chooses the cluster that differs most from those of the earlier sessions.
//!
//! A hunt on Kafka starts only a few clusters an hour, so independent draws would often omit a whole
//! feature. Each session therefore draws several candidates, and takes the one with the most untried
//! features, and then with the most untried configs. This is adaptive random testing (Chen et al.,
//! 2004). The first candidate wins a tie, so the draws regain their own distribution once everything
//! has been tried.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use nemesis::Needs;
use rand::RngExt as _;
use rig::plan::{ClusterPlan, Plan};
use rig::process::exit::Failure;
use workloads::rng::stream;

const CANDIDATES: usize = 8;
/// With its default, no log is compacted twice within an outage.
const CLEANER_BACKOFF: &str = "log.cleaner.backoff.ms";

/// A property of a cluster that brings code of its own into use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Feature {
    Brokers(u32),
    Controllers(u32),
    DynamicQuorum,
    TieredStorage,
    LogDirs,
    Disks,
}

fn features(cluster: &ClusterPlan) -> impl Iterator<Item = Feature> {
    let all = [
        (Feature::Brokers(cluster.brokers), true),
        (Feature::Controllers(cluster.controllers), true),
        (Feature::DynamicQuorum, cluster.has_dynamic_quorum()),
        (Feature::TieredStorage, cluster.features.tiered_storage),
        (Feature::LogDirs, cluster.features.log_dirs.is_some()),
        (Feature::Disks, cluster.node_needs.contains(&Needs::Disks)),
    ];
    all.into_iter().filter_map(|(feature, applies)| applies.then_some(feature))
}

/// What the clusters of a campaign have had.
#[derive(Debug, Default)]
pub(super) struct Tried {
    features: BTreeSet<Feature>,
    /// The values of each config.
    configs: BTreeMap<String, BTreeSet<String>>,
}

impl Tried {
    pub(super) fn add(&mut self, cluster: &ClusterPlan) {
        self.features.extend(features(cluster));
        for (name, value) in &cluster.system_config {
            self.configs.entry(name.clone()).or_default().insert(value.clone());
        }
    }

    fn novelty(&self, cluster: &ClusterPlan) -> (usize, usize) {
        let is_tried = |name, value| self.configs.get(name).is_some_and(|it| it.contains(value));
        (
            features(cluster).filter(|it| !self.features.contains(it)).count(),
            cluster.system_config.iter().filter(|(name, value)| !is_tried(*name, *value)).count(),
        )
    }

    /// Returns the plan of the session with `seed`. The first can be the only one of a short hunt, for
    /// which the cluster with the most features would be too slow. It needs only replication and a quick cleaner.
    pub(super) fn choose(
        &self,
        seed: u64,
        is_first: bool,
        draw: impl Fn(u64) -> Result<Plan, Failure>,
    ) -> Result<Plan, Failure> {
        let (mut candidates, mut rng) = (vec![draw(seed)?], stream(seed, "candidates"));
        for _ in (1..CANDIDATES).filter(|_| is_first || !self.features.is_empty()) {
            candidates.push(draw(rng.random::<u32>().into())?);
        }
        if is_first {
            let is_slow = |it: &ClusterPlan| !it.system_config.contains_key(CLEANER_BACKOFF);
            candidates.sort_by_key(|it| (it.cluster.brokers == 1, is_slow(&it.cluster)));
        } else {
            candidates.sort_by_cached_key(|it| Reverse(self.novelty(&it.cluster)));
        }
        let mut best = candidates.swap_remove(0);
        best.seed = seed;
        Ok(best)
    }
}

#[cfg(test)]
mod tests {
    use rig::plan::options::patch::PlanPatch;
    use rig::plan::options::rounds::draw_cluster;
    use rig::plan::syntax::flag::GivenFlag;

    use super::*;

    #[test]
    fn first_cluster_has_replication_and_a_quick_cleaner() {
        let draw = |seed| draw_cluster(&PlanPatch::default(), seed, true);
        for seed in 0..8 {
            let cluster = Tried::default().choose(seed, true, draw).unwrap().cluster;
            assert!(
                cluster.brokers > 1 && cluster.system_config.contains_key(CLEANER_BACKOFF),
                "{seed}"
            );
        }
    }

    #[test]
    fn three_clusters_have_the_features_that_their_own_seeds_lack() {
        let flags = PlanPatch::from_flags(&[GivenFlag::new("system", "kafka")]).unwrap();
        let draw = |seed| draw_cluster(&flags, seed, true);
        let is_plain = |seed: &u64| !draw(*seed).unwrap().cluster.features.tiered_storage;
        let (mut tried, mut unguided) = (Tried::default(), Tried::default());
        for (ordinal, seed) in (0..).filter(is_plain).take(3).enumerate() {
            let (chosen, own) = (tried.choose(seed, false, draw).unwrap(), draw(seed).unwrap());
            assert_eq!(chosen.seed, seed);
            assert!(ordinal > 0 || chosen.cluster == own.cluster);
            tried.add(&chosen.cluster);
            unguided.add(&own.cluster);
        }
        assert!(tried.features.contains(&Feature::TieredStorage), "{tried:?}");
        assert!(tried.features.len() > unguided.features.len());
    }
}
