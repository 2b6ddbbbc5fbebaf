//! Resolves partition names to topic ids. A recreated topic has a new id and a new log, so
//! observations of different incarnations must not be compared.

use std::collections::BTreeMap;

use history::{History, NameId, Probe};

/// Returns the probes that can be attributed to one incarnation of their topic. Without topic ids,
/// those of a deleted topic cannot.
pub(crate) fn attributable_probes(history: &History) -> impl Iterator<Item = &Probe> {
    history.probes.iter().filter(|probe| {
        !history.probed.get(probe.topic_id).is_empty()
            || !history.deleted.contains(history.probed.get(probe.key))
    })
}

/// The topic ids seen for each partition. All ids are interned in [`History::probed`].
#[derive(Debug)]
pub(crate) struct TopicIds<'a> {
    /// For partitions that may have been recreated, each node's probes in order.
    several: BTreeMap<NameId, BTreeMap<NameId, Vec<&'a Probe>>>,
    /// The most recently discovered topic id of each partition.
    newest: BTreeMap<NameId, NameId>,
}

impl<'a> TopicIds<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        let mut seen: BTreeMap<NameId, Vec<NameId>> = BTreeMap::new();
        for probe in &history.probes {
            let ids = seen.entry(probe.key).or_default();
            if !ids.contains(&probe.topic_id) {
                ids.push(probe.topic_id);
            }
        }
        // Include deleted topics even if probes saw only one id: the first incarnation may have
        // been deleted before it was probed.
        let may_be_several = seen.iter().filter(|(key, ids)| {
            ids.len() > 1 || history.deleted.contains(history.probed.get(**key))
        });
        let mut several: BTreeMap<NameId, BTreeMap<NameId, Vec<&Probe>>> =
            may_be_several.map(|(key, _)| (*key, BTreeMap::new())).collect();
        for probe in attributable_probes(history) {
            if let Some(by_node) = several.get_mut(&probe.key) {
                by_node.entry(probe.node).or_default().push(probe);
            }
        }
        let newest = seen.into_iter().filter_map(|(key, ids)| Some((key, *ids.last()?))).collect();
        Self { several, newest }
    }

    /// Returns true if there is no evidence that the partition's topic was deleted or recreated.
    pub(crate) fn has_single_id(&self, key: NameId) -> bool {
        !self.several.contains_key(&key)
    }

    /// Returns the topic id that `node` had for the partition throughout the interval, or `None` if
    /// unknown. Matching probes before and after suffice, because a node never reverts to a deleted
    /// topic.
    pub(crate) fn between(
        &self,
        key: NameId,
        node: NameId,
        (from_ns, to_ns): (u64, u64),
    ) -> Option<NameId> {
        let Some(nodes) = self.several.get(&key) else {
            return Some(self.newest(key).unwrap_or_default());
        };
        let probes = nodes.get(&node)?;
        let position = probes.partition_point(|probe| probe.answered_ns <= from_ns);
        let before = probes.get(position.checked_sub(1)?)?;
        let after = probes[position..].iter().find(|probe| probe.asked_ns >= to_ns)?;
        (before.topic_id == after.topic_id).then_some(before.topic_id)
    }

    /// Returns the topic id of the latest observed incarnation.
    pub(crate) fn newest(&self, key: NameId) -> Option<NameId> {
        self.newest.get(&key).copied()
    }
}
