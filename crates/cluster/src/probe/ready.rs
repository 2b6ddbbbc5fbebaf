//! Waiting until a cluster is ready.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use futures_util::future::join_all;
use history::Key;
use tokio::time::sleep;

use super::offsets::{LogOffset, offsets};
use super::view::{View, cluster_view};
use crate::nodes::node::{NodeName, NodeSpec};
use crate::nodes::node_logs::log_excerpt::excerpt;
use crate::shared::deadline::Deadline;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until every broker's metadata lists all brokers.
///
/// # Errors
/// On timeout, the message names the missing brokers and includes a log tail.
pub async fn await_brokers(nodes: &[NodeSpec], timeout: Duration) -> Result<(), String> {
    await_view(nodes, &[], timeout, "every broker to be registered", |view| {
        let brokers: BTreeSet<NodeName> = view.answers.keys().copied().collect();
        let mut missing = BTreeSet::new();
        for (name, response) in &view.answers {
            match response {
                Ok(response) => missing.extend(brokers.difference(&response.brokers)),
                Err(_) => drop(missing.insert(*name)),
            }
        }
        missing.into_iter().map(|node| (node, "is not registered on every broker".into())).collect()
    })
    .await
}

/// Waits until every broker reports a full ISR for these partitions.
///
/// # Errors
/// On timeout, the message names the out-of-sync replicas and includes a log tail.
pub async fn await_full_isr(
    nodes: &[NodeSpec],
    keys: &[Key],
    timeout: Duration,
) -> Result<(), String> {
    await_view(nodes, keys, timeout, "every partition to have a full ISR", |view| {
        unready(view, keys)
    })
    .await
}

/// Like [`await_full_isr`], but requires only a leader for each partition.
pub async fn await_leaders(
    nodes: &[NodeSpec],
    keys: &[Key],
    timeout: Duration,
) -> Result<(), String> {
    await_view(nodes, keys, timeout, "every partition to have a leader", |view| {
        unready(&view.clone().ignoring_isr(), keys)
    })
    .await
}

/// Waits until every broker has opened its replicas of these partitions. They appear in metadata
/// immediately, but creating hundreds of logs takes time.
///
/// # Errors
/// On timeout, the message names a missing replica and includes its broker's log tail.
pub async fn await_open_replicas(
    nodes: &[NodeSpec],
    keys: &[Key],
    timeout: Duration,
) -> Result<(), String> {
    let deadline = Deadline::after(timeout);
    let mut min_pending = usize::MAX;
    loop {
        let unopened = unopened(nodes, keys).await;
        let Some((node, key, reason)) = unopened.first() else { return Ok(()) };
        note_pending(unopened.len(), &mut min_pending, &deadline);
        if deadline.expiry().is_some() {
            return Err(format!(
                "timed out after {} ms waiting for all replicas to open: {node} has not opened \
                 {key} ({reason}); {} more are pending{}",
                deadline.elapsed().as_millis(),
                unopened.len() - 1,
                log_tail(nodes, *node)
            ));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the replicas whose broker does not report a log end offset, each with the error.
async fn unopened(nodes: &[NodeSpec], keys: &[Key]) -> Vec<(NodeName, Key, String)> {
    let view = cluster_view(nodes, keys).await;
    let queries = nodes.iter().filter(|node| node.role.is_broker()).map(|node| async {
        let assigned: Vec<&Key> = keys
            .iter()
            .filter(|key| {
                view.keys.get(*key).is_none_or(|partition| partition.replicas.contains(&node.name))
            })
            .collect();
        let result = offsets(node, assigned.iter().copied(), LogOffset::End).await;
        let reason = |key: &Key| match &result {
            Err(error) => Some(error.to_string()),
            Ok(result) => match result.get(key) {
                None => Some("missing from the ListOffsets response".to_owned()),
                Some(end) => end.as_ref().err().cloned(),
            },
        };
        let unready =
            assigned.into_iter().filter_map(|key| Some((node.name, key.clone(), reason(key)?)));
        unready.collect::<Vec<_>>()
    });
    join_all(queries).await.into_iter().flatten().collect()
}

/// Returns the nodes that are not ready, each with a reason. The result is empty if every broker
/// responds and reports a leader and a full ISR for every partition.
pub(super) fn unready(view: &View, keys: &[Key]) -> Vec<(NodeName, String)> {
    let mut unready = Vec::new();
    for (name, response) in &view.answers {
        let response = match response {
            Ok(response) => response,
            Err(error) => {
                unready.push((*name, format!("is unresponsive ({error})")));
                continue;
            }
        };
        for key in keys {
            match response.keys.get(key) {
                None => unready.push((*name, format!("has no metadata for {key}"))),
                Some(partition) if partition.leader.is_none() => {
                    unready.push((*name, format!("reports no leader for {key}")));
                }
                Some(partition) => unready.extend(
                    partition.replicas.iter().filter(|node| !partition.isr.contains(node)).map(
                        |node| (*node, format!("is not in the ISR of {key} (reported by {name})")),
                    ),
                ),
            }
        }
    }
    unready
}

async fn await_view(
    nodes: &[NodeSpec],
    keys: &[Key],
    timeout: Duration,
    awaited: &str,
    missing: impl Fn(&View) -> Vec<(NodeName, String)>,
) -> Result<(), String> {
    let deadline = Deadline::after(timeout);
    let mut min_pending = usize::MAX;
    loop {
        let unready = missing(&cluster_view(nodes, keys).await);
        let Some((first, _)) = unready.first() else {
            return Ok(());
        };
        note_pending(unready.len(), &mut min_pending, &deadline);
        if deadline.expiry().is_some() {
            let reasons: Vec<String> =
                unready.iter().take(6).map(|(node, reason)| format!("{node} {reason}")).collect();
            return Err(format!(
                "timed out after {} ms waiting for {awaited}: {}{}",
                deadline.elapsed().as_millis(),
                reasons.join("; "),
                log_tail(nodes, *first)
            ));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Restarts the budget if fewer items are pending than in any earlier sample.
fn note_pending(pending: usize, min_pending: &mut usize, deadline: &Deadline) {
    if pending < *min_pending {
        *min_pending = pending;
        deadline.progress();
    }
}

/// Formats the tail of a node's log for an error message.
pub(crate) fn log_tail(nodes: &[NodeSpec], node: NodeName) -> String {
    let Some(spec) = nodes.iter().find(|spec| spec.name == node && !spec.is_external()) else {
        return String::new();
    };
    let path = spec.stored_log();
    let log = match fs::read(spec.stdout_log()) {
        Ok(log) => spec.hide_secrets(&String::from_utf8_lossy(&log)),
        Err(error) => return format!("\n{node} has no log ({}: {error})", path.display()),
    };
    format!("\nlast lines of {}:\n  {}", path.display(), excerpt(&log).join("\n  "))
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use wire::WireError;

    use super::*;
    use crate::nodes::node::Role;
    use crate::probe::{BrokerMetadata, PartitionView};

    fn response(brokers: &[u32], isr: &[u32]) -> BrokerMetadata {
        let partition = PartitionView {
            leader: isr.first().copied().map(NodeName::new),
            isr: isr.iter().copied().map(NodeName::new).collect(),
            replicas: [1, 2].map(NodeName::new).into(),
            ..PartitionView::default()
        };
        BrokerMetadata {
            brokers: brokers.iter().copied().map(NodeName::new).collect(),
            keys: [(Key::from("t-0"), partition)].into(),
        }
    }

    #[test]
    fn readiness_problems_are_reported_per_node() {
        let silent = WireError::Deadline { address: "n3".into(), waited_ms: 9 };
        let view = View {
            answers: [Ok(response(&[1], &[1])), Ok(response(&[1, 2], &[])), Err(silent)]
                .into_iter()
                .zip(1..)
                .map(|(response, id)| (NodeName::new(id), response))
                .collect(),
            ..View::default()
        };
        let messages: Vec<String> = unready(&view, &[Key::from("t-0")])
            .into_iter()
            .map(|(node, reason)| format!("{node} {reason}"))
            .collect();
        assert_eq!(
            messages,
            [
                "n2 is not in the ISR of t-0 (reported by n1)",
                "n2 reports no leader for t-0",
                "n3 is unresponsive (n3: no response within 9 ms)",
            ]
        );
    }

    #[tokio::test]
    async fn unreachable_broker_error_includes_log_tail() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeSpec::new(
            NodeName::new(1),
            Role::Combined, // An unused loopback address.
            Ipv4Addr::new(127, 201, 202, 203),
            dir.path().to_owned(),
        );
        let deadline = Duration::from_millis(150);
        let bare = await_brokers(std::slice::from_ref(&node), deadline).await.unwrap_err();
        assert!(bare.contains("n1 is not registered on every broker"), "{bare}");
        assert!(bare.contains("n1 has no log"), "{bare}");
        fs::create_dir_all(node.logs_dir()).unwrap();
        fs::write(node.stdout_log(), "starting\nstopped\n").unwrap();
        let result = await_brokers(&[node], deadline).await.unwrap_err();
        assert!(result.ends_with("starting\n  stopped"), "{result}");
    }
}
