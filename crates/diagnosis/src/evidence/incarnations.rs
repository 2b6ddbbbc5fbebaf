//! Separates the events of the topics that had the same name.
//!
//! A node's events belong to the topic whose ID it last logged, so a node that was down during a
//! deletion stays with the old topic. Without an ID, they belong to the latest topic of the node's
//! cluster, and a new one starts when an empty replica's leader epoch goes back.

use std::collections::BTreeMap;

use history::broker::BrokerChange as Change;

use super::broker_logs::BrokerLogs;
use super::epochs::Epochs;
use super::failover::Failover;
use super::losses::Loss;

/// Returns the epochs of each topic that had the partition's name, oldest first.
pub(crate) fn incarnations<'a>(logs: &BrokerLogs<'a>, partition: &str) -> Vec<Epochs<'a>> {
    let mut all = vec![Epochs::default()];
    // Positions in `all`.
    let (mut by_node, mut by_id, mut by_cluster) =
        (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    for &event in logs.of(partition) {
        let (node, last) = (event.value.node.as_str(), all.len() - 1);
        let cluster = logs.cluster(node, event.index);
        let latest = match cluster {
            Some(id) if !by_cluster.is_empty() => by_cluster.get(id).copied().unwrap_or(last + 1),
            _ => last,
        };
        let mut position = by_node.get(&(node, cluster)).copied().unwrap_or(latest);
        if let Change::TopicId { id } = &event.value.change {
            let is_unnamed = all.get(latest).is_some_and(|it| it.topic_id.is_none());
            position =
                *by_id.entry(id.as_str()).or_insert(if is_unnamed { latest } else { last + 1 });
            by_node.insert((node, cluster), position);
        } else if all.get(position).is_some_and(|it| it.is_recreated_by(event)) {
            // The ID that came with this event was the new topic's.
            let old = &mut all[position];
            let is_misnamed = old.named_by.is_some_and(|it| it.value.node == node);
            if let Some(id) = old.topic_id.take_if(|_| is_misnamed) {
                by_id.remove(id);
            }
            by_node.remove(&(node, cluster));
            position = if position < latest { latest } else { last + 1 };
        }
        if position > last {
            all[last].is_replaced = all[last].has_node(node) || latest == last;
            all.push(Epochs::default());
        }
        if let Some(id) = cluster {
            by_cluster.insert(id, position.max(latest.min(all.len() - 1)));
        }
        all[position].add(logs, event);
    }
    for epochs in &mut all {
        epochs.finish(logs, partition);
    }
    all
}

/// Finds the leader epoch that started without the lost records.
pub(crate) fn failover(logs: &BrokerLogs, loss: &Loss) -> Option<Failover> {
    let all = incarnations(logs, loss.partition);
    let existed =
        |it: &&Epochs| it.events.first().is_some_and(|e| e.time_ns <= loss.first_acked_ns);
    all.iter().rfind(existed).or(all.first())?.without(logs, loss)
}
