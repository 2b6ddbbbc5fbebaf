//! Resolves the configs that apply to a partition.
//!
//! Nodes can have different values. Kafka's controller uses its own, and the in-repo controller the
//! lowest `min.insync.replicas` of the replicas. A value is therefore a range over all of those nodes,
//! and each rule uses the bound that cannot cause a false positive.

use std::collections::BTreeMap;

use history::decision::{ConfigResource, MIN_ISR, PartitionState, UNCLEAN_ELECTION};
use history::topic_of;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Configs {
    /// The lowest `min.insync.replicas`, capped at the number of replicas (R19).
    pub lowest_min_isr: usize,
    /// The highest, with the same cap.
    pub highest_min_isr: usize,
    /// True if any node enables unclean elections for the topic.
    pub allows_unclean: bool,
    pub has_elr: bool,
}

/// The current configs of all resources.
#[derive(Default)]
pub(super) struct ConfigStore<'a> {
    pub(super) values: BTreeMap<&'a ConfigResource, BTreeMap<&'a str, Option<&'a str>>>,
    pub(super) controllers: &'a [i32],
    pub(super) has_elr: bool,
}

impl ConfigStore<'_> {
    pub(super) fn of(&self, partition: &PartitionState) -> Configs {
        use ConfigResource::{Broker, Cluster, Static, Topic};
        let topic = &Topic(topic_of(&partition.key).to_owned());
        let values = |name: &'static str| {
            partition.replicas.iter().chain(self.controllers).map(move |id| {
                let resources = [topic, &Broker(*id), &Cluster, &Static(*id)];
                resources.into_iter().find_map(|it| *self.values.get(it)?.get(name)?).map(str::trim)
            })
        };
        let min_isrs = values(MIN_ISR).map(|it| it.and_then(|it| it.parse().ok()).unwrap_or(1));
        let min_isrs = min_isrs.map(|it| partition.replicas.len().min(it));
        Configs {
            lowest_min_isr: min_isrs.clone().min().unwrap_or(1),
            highest_min_isr: min_isrs.max().unwrap_or(1),
            allows_unclean: values(UNCLEAN_ELECTION)
                .flatten()
                .any(|it| it.eq_ignore_ascii_case("true")),
            has_elr: self.has_elr,
        }
    }
}
