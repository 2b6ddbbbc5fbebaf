//! Simulates a disk replacement: the broker keeps its id and loses all data.

use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use crate::backend::BackendError;
use crate::cluster::Cluster;
use crate::nodes::node::{NodeName, NodeSpec};
use crate::nodes::system::SystemError;
use crate::probe::retries::Retries;
use crate::probe::{PartitionView, all_partitions};

impl Cluster {
    /// Kills a broker if it is running, then wipes and reformats its data directory. Returns
    /// evidence with the number of removed entries.
    ///
    /// # Errors
    /// Rejects controllers, because a voter that forgets its vote can allow two leaders. Also fails
    /// if wiping or formatting fails.
    pub async fn replace_disk(&self, node: NodeName) -> Result<Value, SystemError> {
        let spec = self.spec(node)?;
        let state_error = |reason| BackendError::State { node, action: "replace its disk", reason };
        if spec.role.is_controller() {
            let why = "it is a controller and would forget its vote; name a broker that is not one";
            return Err(state_error(why.to_owned()).into());
        }
        self.reformat(spec).await
    }

    /// Kills a node if it is running, then wipes its data directory and formats it as for the first
    /// start. A controller therefore remains a voter.
    async fn reformat(&self, spec: &NodeSpec) -> Result<Value, SystemError> {
        let removed = self.erase_disk(spec).await?;
        self.prepare(spec).await?;
        Ok(json!({ "gone": true, "removed": removed }))
    }

    /// Kills a node if it is running, and returns the number of entries removed from its disk.
    pub(crate) async fn erase_disk(&self, spec: &NodeSpec) -> Result<usize, BackendError> {
        let node = spec.name;
        if self.backend().status(node).await?.is_alive() {
            self.kill(node).await?;
        }
        self.mount_disk(node)?;
        empty(&spec.data_dir()).map_err(|error| BackendError::State {
            node,
            action: "erase its disk",
            reason: error.to_string(),
        })
    }

    /// Waits until every partition of a stopped broker has another leader and an ISR without it.
    /// The broker's disk then holds no committed record that could not be recovered.
    pub async fn await_out_of_sync(&self, node: NodeName, timeout: Duration) -> Result<(), String> {
        let others: Vec<_> = self.nodes().iter().filter(|it| it.name != node).cloned().collect();
        let mut retries = Retries::new(&others, timeout);
        while let Some(broker) = retries.next_broker().await {
            retries.last_error = match all_partitions(broker).await {
                // A broker that still lists the node may not have seen its last ISR expansion.
                Ok(metadata) if metadata.brokers.contains(&node) => format!("{node} is not fenced"),
                Ok(metadata) => match metadata.keys.iter().find(|(_, it)| depends_on(it, node)) {
                    Some((partition, _)) => format!("{partition} may need its replica on {node}"),
                    None if metadata.keys.is_empty() => "no partition is known".to_owned(),
                    None => return Ok(()),
                },
                Err(error) => error.to_string(),
            };
        }
        Err(retries.timed_out("the wait for the broker to leave its ISRs").to_string())
    }
}

/// Like [`Cluster::replace_disk`], but only for a controller.
pub async fn reformat_controller(cluster: &Cluster, node: NodeName) -> Result<Value, SystemError> {
    let spec = cluster.spec(node)?;
    if !spec.role.is_controller() {
        let reason = "it is not a controller; use `replace-disk`".to_owned();
        return Err(BackendError::State { node, action: "reformat its disk", reason }.into());
    }
    cluster.reformat(spec).await
}

fn depends_on(partition: &PartitionView, node: NodeName) -> bool {
    partition.replicas.contains(&node)
        && (partition.leader.is_none() || partition.isr.contains(&node))
}

/// Removes a directory's contents and returns the number of entries.
fn empty(dir: &Path) -> io::Result<usize> {
    let mut removed = 0;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
        removed += 1;
    }
    Ok(removed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_depends_on_a_replica_that_is_in_sync_or_may_be_elected() {
        let [n1, n2, n3] = [1, 2, 3].map(NodeName::new);
        let led = PartitionView {
            leader: Some(n1),
            isr: [n1].into(),
            replicas: vec![n1, n2],
            ..PartitionView::default()
        };
        assert!(depends_on(&led, n1) && !depends_on(&led, n2));
        let leaderless = PartitionView { leader: None, ..led };
        assert!(depends_on(&leaderless, n2) && !depends_on(&leaderless, n3));
    }
}
