//! The dynamic configs of a run, from which follows every flush policy that a replica has had.

use std::collections::BTreeMap;

use history::FlushPolicy;

use crate::nodes::node::NodeName;

/// What a dynamic config applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigTarget {
    Topic(String),
    Broker(NodeName),
    AllBrokers,
}

#[derive(Default)]
pub(crate) struct ConfigChanges {
    /// The changes in order. One without a value deletes the config.
    changes: Vec<(ConfigTarget, String, Option<String>)>,
    /// The number of changes that precede the first record of the current topics.
    initial: usize,
}

impl ConfigChanges {
    pub(crate) fn push(&mut self, target: ConfigTarget, name: &str, value: Option<&str>) {
        self.changes.push((target, name.to_owned(), value.map(str::to_owned)));
    }

    pub(crate) fn start_writes(&mut self) {
        self.initial = self.changes.len();
    }

    /// Returns the policies of the replicas of `topic` on `node`, the current one last.
    pub(crate) fn flush_policies(
        &self,
        (node, static_configs): (NodeName, &BTreeMap<String, String>),
        topic: &str,
    ) -> Vec<FlushPolicy> {
        let by_precedence = [
            ConfigTarget::Topic(topic.to_owned()),
            ConfigTarget::Broker(node),
            ConfigTarget::AllBrokers,
        ];
        let mut dynamic = BTreeMap::new();
        let policy = |dynamic: &BTreeMap<(&ConfigTarget, &str), Option<&str>>| {
            FlushPolicy::of(|name| {
                let value = by_precedence.iter().find_map(|it| {
                    dynamic.iter().find(|(key, _)| **key == (it, name)).and_then(|it| *it.1)
                });
                value.or(static_configs.get(name).map(String::as_str))
            })
        };
        let mut policies = vec![policy(&dynamic)];
        let changes = self.changes.iter().enumerate();
        for (index, (target, name, value)) in changes.filter(|it| by_precedence.contains(&it.1.0)) {
            dynamic.insert((target, name.as_str()), value.as_deref());
            if index < self.initial {
                policies.clear();
            }
            policies.push(policy(&dynamic));
        }
        policies
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_has_only_the_changes_of_its_topic_and_its_broker() {
        let (n1, n2) = (NodeName::new(1), NodeName::new(2));
        let mut changes = ConfigChanges::default();
        changes.push(ConfigTarget::Broker(n1), "log.flush.interval.messages", Some("1"));
        changes.push(ConfigTarget::Topic("t".to_owned()), "flush.messages", Some("1"));
        changes.push(ConfigTarget::Broker(n1), "log.flush.interval.messages", None);
        let synced = |node, topic| -> Vec<bool> {
            let policies = changes.flush_policies((node, &BTreeMap::new()), topic);
            policies.into_iter().map(FlushPolicy::syncs_each_write).collect()
        };
        assert_eq!(synced(n1, "t"), [false, true, true, true]);
        assert_eq!(synced(n1, "u"), [false, true, false]);
        assert_eq!(synced(n2, "u"), [false]);
        changes.start_writes();
        assert_eq!(changes.flush_policies((n1, &BTreeMap::new()), "u").len(), 1);
    }
}
