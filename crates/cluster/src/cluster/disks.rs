//! The nodes' dedicated disks, and the faults that act on them or on their files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use history::fault::Evidence;
use history::{Key, topic_of};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use super::{Cluster, KILL_TIMEOUT};
use crate::backend::{BackendError, Status};
use crate::faults::storage::config_changes::ConfigTarget;
use crate::faults::storage::corruption::Corruption;
use crate::faults::storage::disk::{DiskFault, Disks};
use crate::faults::storage::lost_tail::{LostTails, lose_tails};
use crate::faults::storage::on_disk::kept_below;
use crate::mechanisms::file_calls::{AtCall, AwaitedCalls, CallMet, CutPower, Side};
use crate::nodes::node::{NodeName, NodeSpec};
use crate::shared::deadline::hard_limit;

impl Cluster {
    /// Gives every node a dedicated disk for power loss faults. If `slowed` is set, the disks also
    /// support latency injection. Call it before the first start.
    ///
    /// # Errors
    /// Fails if the backend or the host does not support dedicated disks.
    pub fn give_disks(&mut self, dir: &Path, slowed: bool) -> Result<(), BackendError> {
        self.backend.local_nodes()?;
        self.disks = Some(Arc::new(Disks::create(dir, &self.nodes, slowed)?));
        Ok(())
    }

    /// Simulates a simultaneous power loss on `nodes`: discards their unsynced writes and kills
    /// their processes. Returns the exit codes.
    pub async fn power_off(
        &self,
        nodes: &BTreeSet<NodeName>,
    ) -> BTreeMap<NodeName, Result<i32, BackendError>> {
        let Some(disks) = &self.disks else {
            let none = |node: &NodeName| {
                let reason = "the cluster was created without per-node disks".to_owned();
                (*node, Err(BackendError::State { node: *node, action: "power off", reason }))
            };
            return nodes.iter().map(none).collect();
        };
        // Pause first. A process that keeps running after its file system is shut down may see an
        // fsync succeed although the data is lost (jbd2 reports success for a transaction that it
        // is aborting), and then acknowledge that data. Pausing an exited process fails harmlessly.
        let _paused = join_all(nodes.iter().map(|node| self.backend.pause(*node))).await;
        let mut lost = BTreeMap::new();
        for (node, cut) in disks.cut_power(nodes) {
            let ended = async {
                cut?;
                // Tolerate a process that has already exited because of an I/O error.
                let code = match self.kill(node).await {
                    Ok(code) => code,
                    Err(error) => match self.backend.status(node).await? {
                        Status::Exited { code } => code,
                        _ => return Err(error),
                    },
                };
                disks.unmount(node).map(|()| code)
            };
            lost.insert(node, ended.await);
        }
        lost
    }

    /// Simulates a power loss before, during or after the node's next file system call that matches
    /// `calls`. Returns that call.
    ///
    /// # Errors
    /// Fails if the node has no dedicated disk or no call matches within `deadline`.
    pub async fn power_off_at(
        &self,
        node: NodeName,
        (side, calls): (Side, &AwaitedCalls),
        deadline: Duration,
    ) -> Result<CallMet, BackendError> {
        let disks = self.disks.clone().ok_or_else(|| {
            let reason = "the cluster was created without per-node disks".to_owned();
            BackendError::State { node, action: "power off", reason }
        })?;
        let mounted = Arc::clone(&disks);
        let cut = CutPower(Box::new(move || {
            let cut = mounted.cut_power(&BTreeSet::from([node])).remove(&node);
            cut.unwrap_or(Ok(())).map_err(|error| error.to_string())
        }));
        let then = AtCall::CutPower(side, cut);
        let met = self.backend.at_file_call(node, calls, then, deadline).await?;
        self.backend.wait_exit(node, hard_limit(KILL_TIMEOUT)).await?;
        disks.unmount(node)?;
        Ok(met)
    }

    /// Injects a disk fault while the node keeps running. Returns the result of a test write.
    ///
    /// # Errors
    /// Fails if the node has no dedicated disk or the fault had no effect.
    pub async fn break_disk(
        &self,
        node: NodeName,
        fault: DiskFault,
    ) -> Result<String, BackendError> {
        let state_error =
            |reason| BackendError::State { node, action: "inject a disk fault", reason };
        let Some(disks) = &self.disks else {
            return Err(state_error("the cluster was created without per-node disks".to_owned()));
        };
        let disks = Arc::clone(disks);
        // Run on the blocking thread pool, because the test write may block on a faulty disk.
        let broken = spawn_blocking(move || disks.inject(node, fault)).await;
        broken.map_err(|error| state_error(error.to_string()))?
    }

    /// Heals a disk fault, preserving the data. Restarts the node if it has exited, has an offline log
    /// directory, or its file system must be remounted.
    pub async fn repair_disk(
        &self,
        node: NodeName,
        fault: DiskFault,
    ) -> Result<Value, BackendError> {
        let Some(disks) = &self.disks else { return Ok(Value::Null) };
        let mut status = self.backend.status(node).await?;
        let was_killed = match fault {
            DiskFault::Full(_) => {
                disks.free(node)?;
                let was_killed = self.kill_if_log_dir_is_offline(node).await?;
                if !was_killed {
                    // It may have exited while it was queried.
                    status = self.backend.status(node).await?;
                }
                was_killed
            }
            DiskFault::Slow => disks.remove_latency(node).map(|()| false)?,
            DiskFault::Failing => {
                if status.is_alive() {
                    self.kill(node).await?;
                }
                disks.unmount(node).map(|()| true)?
            }
        };
        let has_exited = matches!(status, Status::Exited { .. });
        let evidence = Evidence { ended_by_itself: Some(has_exited), ..Evidence::default() };
        if !has_exited && !was_killed {
            return Ok(json!(evidence));
        }
        let evidence = Evidence { kept_below: self.kept_below(node).await, ..evidence };
        Ok(evidence.with_details(self.start(node).await?))
    }

    /// Corrupts a stopped node's replica of partition `key`. Returns a description of the previous
    /// state.
    ///
    /// # Errors
    /// Fails if the node is running or has no such replica.
    pub async fn corrupt_replica(
        &self,
        node: NodeName,
        key: &Key,
        corruption: Corruption,
    ) -> Result<Value, BackendError> {
        self.corrupt_files(node, |spec| corruption.apply(spec, key)).await
    }

    /// Runs `corrupt` on the files of `node`, which must be stopped.
    pub(crate) async fn corrupt_files<T>(
        &self,
        node: NodeName,
        corrupt: impl FnOnce(&NodeSpec) -> std::io::Result<T>,
    ) -> Result<T, BackendError> {
        let state_error =
            |reason: String| BackendError::State { node, action: "corrupt a replica", reason };
        if self.backend.status(node).await?.is_alive() {
            return Err(state_error("the node is running".to_owned()));
        }
        corrupt(self.spec(node)?).map_err(|error| state_error(error.to_string()))
    }

    /// Notes a dynamic config, so that no fault takes a record that it had synced for unsynced. A
    /// change without a value deletes the config.
    pub fn note_config(&self, target: ConfigTarget, name: &str, value: Option<&str>) {
        let mut changes = self.config_changes.lock().unwrap_or_else(PoisonError::into_inner);
        changes.push(target, name, value);
    }

    /// Notes that the run's partitions are still empty, so that no earlier config has synced them.
    pub fn note_start_of_writes(&self) {
        self.config_changes.lock().unwrap_or_else(PoisonError::into_inner).start_writes();
    }

    /// Damages the unsynced end of each log that the stopped `node` has of the run's partitions.
    pub async fn lose_tails(&self, node: NodeName) -> Result<LostTails, BackendError> {
        self.corrupt_files(node, |spec| {
            let configs = self.system.settings(spec, &self.nodes);
            let changes = self.config_changes.lock().unwrap_or_else(PoisonError::into_inner);
            lose_tails(spec, self.keys(), |key| {
                changes.flush_policies((node, &configs), topic_of(key.as_str()))
            })
        })
        .await
    }

    /// Reads how much of each of the run's partitions is intact on the stopped `node`. Omits a log
    /// that cannot be read, which may have lost anything.
    pub async fn kept_below(&self, node: NodeName) -> BTreeMap<String, i64> {
        if self.mount_disk(node).is_err() {
            return BTreeMap::new();
        }
        let read = |spec: &NodeSpec| {
            let keys = self.keys().iter();
            Ok(keys
                .filter_map(|key| Some((key.to_string(), kept_below(spec, key).ok()??)))
                .collect())
        };
        self.corrupt_files(node, read).await.unwrap_or_default()
    }

    /// Flushes the node's file system, if it has a dedicated disk.
    pub fn sync(&self, node: NodeName) -> Result<(), BackendError> {
        self.disks.as_ref().map_or(Ok(()), |disks| disks.sync(node))
    }

    /// Mounts the node's dedicated disk, if it has one.
    pub(crate) fn mount_disk(&self, node: NodeName) -> Result<(), BackendError> {
        self.disks.as_ref().map_or(Ok(()), |disks| disks.mount(node))
    }
}
