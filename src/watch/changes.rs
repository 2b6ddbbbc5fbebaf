//! Finds the changes between samples of cluster metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use cluster::NodeName;
use cluster::probe::{PartitionView, View};
use history::Key;
use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub(super) enum Change {
    Broker { node: NodeName, reachable: bool },
    Controller { from: NodeName, to: NodeName },
    Leader { partition: Key, from: Option<NodeName>, to: Option<NodeName>, epoch: i32 },
    Isr { partition: Key, from: BTreeSet<NodeName>, to: BTreeSet<NodeName> },
    Replicas { partition: Key, from: Vec<NodeName>, to: Vec<NodeName> },
}

/// Joins node names with commas. Returns `none` if there are none.
pub(super) fn names<'a>(nodes: impl IntoIterator<Item = &'a NodeName>) -> String {
    let names: Vec<String> = nodes.into_iter().map(ToString::to_string).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(",") }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Broker { node, reachable: true } => write!(f, "broker {node} is reachable again"),
            Self::Broker { node, reachable: false } => write!(f, "broker {node} is unreachable"),
            Self::Controller { from, to } => write!(f, "active controller {from} -> {to}"),
            Self::Leader { partition, from, to, epoch } => {
                write!(f, "{partition}: leader {} -> {} (epoch {epoch})", names(from), names(to))
            }
            Self::Isr { partition, from, to } => {
                write!(f, "{partition}: ISR {} -> {}", names(from), names(to))
            }
            Self::Replicas { partition, from, to } => {
                write!(f, "{partition}: replicas {} -> {}", names(from), names(to))
            }
        }
    }
}

/// The last known metadata.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Metadata {
    pub(super) reachable: BTreeMap<NodeName, bool>,
    controller: Option<NodeName>,
    pub(super) partitions: BTreeMap<Key, PartitionView>,
}

impl Metadata {
    pub(super) fn update(&mut self, view: &View) -> Vec<Change> {
        let mut changes = Vec::new();
        for (&node, response) in &view.answers {
            let reachable = response.is_ok();
            if self.reachable.insert(node, reachable).unwrap_or(true) != reachable {
                changes.push(Change::Broker { node, reachable });
            }
        }
        if let Some(to) = view.controller
            && let Some(from) = self.controller.replace(to).filter(|from| *from != to)
        {
            changes.push(Change::Controller { from, to });
        }
        for (key, new) in &view.keys {
            let known = self.partitions.entry(key.clone()).or_insert_with(|| new.clone());
            // A restarting or isolated broker reports outdated metadata.
            if (0..known.leader_epoch).contains(&new.leader_epoch) {
                continue;
            }
            let old = std::mem::replace(known, new.clone());
            if old.leader != new.leader {
                let (from, to, epoch) = (old.leader, new.leader, new.leader_epoch);
                changes.push(Change::Leader { partition: key.clone(), from, to, epoch });
            }
            if old.isr != new.isr {
                changes.push(Change::Isr {
                    partition: key.clone(),
                    from: old.isr,
                    to: new.isr.clone(),
                });
            }
            if old.replicas != new.replicas {
                let (from, to) = (old.replicas, new.replicas.clone());
                changes.push(Change::Replicas { partition: key.clone(), from, to });
            }
        }
        changes
    }

    /// Counts the partitions that have a replica outside the ISR or on an unreachable broker.
    pub(super) fn under_replicated(&self) -> usize {
        let lacks_replica = |view: &&PartitionView| {
            let mut replicas = view.replicas.iter();
            replicas
                .any(|node| !view.isr.contains(node) || self.reachable.get(node) == Some(&false))
        };
        self.partitions.values().filter(lacks_replica).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_each_change_once_and_ignores_older_epochs() {
        let mut metadata = Metadata::default();
        let mut sample = |leader_epoch, isr: &[u32]| -> Vec<String> {
            let isr: BTreeSet<_> = isr.iter().copied().map(NodeName::new).collect();
            let leader = isr.first().copied();
            let partition = PartitionView { leader, leader_epoch, isr, ..PartitionView::default() };
            let view = View { keys: [("t-0".into(), partition)].into(), ..View::default() };
            metadata.update(&view).iter().map(ToString::to_string).collect()
        };
        assert!(sample(0, &[1, 2]).is_empty());
        assert_eq!(sample(1, &[2]), ["t-0: leader n1 -> n2 (epoch 1)", "t-0: ISR n1,n2 -> n2"]);
        assert!(sample(0, &[1, 2]).is_empty() && sample(1, &[2]).is_empty());
        assert_eq!(sample(1, &[2, 3]), ["t-0: ISR n2 -> n2,n3"]);
    }
}
