//! The failure of one of a broker's log directories.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use history::Key;
use kafka_protocol::messages::DescribeLogDirsRequest;
use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
use serde_json::{Value, json};

use crate::backend::BackendError;
use crate::cluster::Cluster;
use crate::nodes::node::{NodeName, NodeSpec};
use crate::probe::client::send;
use crate::probe::retries::Retries;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The time after which a broker that does not respond is assumed to have an offline log directory.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// The path at which a failed directory keeps its contents.
fn hidden(dir: &Path) -> PathBuf {
    dir.with_extension("failed")
}

/// Atomically swaps a directory and its empty placeholder file.
fn swap(dir: &Path) -> io::Result<()> {
    Ok(renameat2(AT_FDCWD, dir, AT_FDCWD, &hidden(dir), RenameFlags::RENAME_EXCHANGE)?)
}

/// Returns the path of a log directory that `broker` reports as offline.
async fn offline_log_dir(broker: &NodeSpec) -> Result<Option<String>, String> {
    let request = DescribeLogDirsRequest::default().with_topics(Some(Vec::new()));
    let response = send(broker, 1..=4, &request, REQUEST_TIMEOUT).await;
    let dirs = response.map_err(|error| error.to_string())?.results;
    Ok(dirs.iter().find(|dir| dir.error_code != 0).map(|dir| dir.log_dir.to_string()))
}

impl Cluster {
    /// Replaces one of the node's log directories with a file: the one that holds `partition`, or
    /// else the one that `choice` selects. Returns its path.
    ///
    /// # Errors
    /// Fails if the node has one log directory, or another one has failed. Losing all would stop it.
    pub fn fail_log_dir(
        &self,
        node: NodeName,
        partition: Option<&Key>,
        choice: usize,
    ) -> Result<PathBuf, BackendError> {
        let error =
            |reason: String| BackendError::State { node, action: "fail a log directory", reason };
        let spec = self.spec(node)?;
        let dirs: Vec<PathBuf> = spec.numbered_log_dirs().collect();
        if dirs.len() < 2 || !dirs.iter().all(|dir| dir.is_dir()) {
            return Err(error("it needs two or more log directories, all working".to_owned()));
        }
        let dir =
            partition.map_or_else(|| dirs[choice % dirs.len()].clone(), |key| spec.log_dir_of(key));
        if !dirs.contains(&dir) {
            return Err(error("it has no replica of that partition".to_owned()));
        }
        let swapped = File::create(hidden(&dir)).and_then(|_| swap(&dir));
        swapped.map_err(|reason| error(reason.to_string()))?;
        Ok(dir)
    }

    /// Waits until the broker reports an offline log directory, which takes its next checkpoint.
    pub async fn await_offline_log_dir(
        &self,
        node: NodeName,
        timeout: Duration,
    ) -> Result<Value, String> {
        let spec = self.spec(node).map_err(|error| error.to_string())?;
        let mut retries = Retries::new(std::slice::from_ref(spec), timeout);
        while let Some(broker) = retries.next_broker().await {
            retries.last_error = match offline_log_dir(broker).await {
                Ok(Some(dir)) => return Ok(json!({ "offline": dir.rsplit('/').next() })),
                Ok(None) => "every log directory is online".to_owned(),
                Err(error) => error,
            };
        }
        Err(retries.timed_out("the wait for an offline log directory").to_string())
    }

    /// Kills a running broker with several log directories, unless it reports all of them as online.
    /// It survives an I/O error in one, which then stays offline until a restart. Returns true if it
    /// was killed.
    pub async fn kill_if_log_dir_is_offline(&self, node: NodeName) -> Result<bool, BackendError> {
        let spec = self.spec(node)?;
        if !spec.role.is_broker() || spec.numbered_log_dirs().count() < 2 {
            return Ok(false);
        }
        let is_alive = || async { self.backend().status(node).await.map(|it| it.is_alive()) };
        let mut retries = Retries::new(std::slice::from_ref(spec), REPORT_TIMEOUT);
        while let Some(broker) = retries.next_broker().await {
            match offline_log_dir(broker).await {
                Ok(Some(_)) => break,
                Err(_) if is_alive().await? => {}
                Ok(None) | Err(_) => return Ok(false),
            }
        }
        match self.kill(node).await {
            // A broker exits by itself when its last log directory fails.
            Err(_) if !is_alive().await? => Ok(false),
            killed => killed.map(|_| true),
        }
    }

    /// Restores the node's failed log directories and restarts it, without which they stay offline.
    pub async fn repair_log_dirs(&self, node: NodeName) -> Result<Value, BackendError> {
        self.mount_disk(node)?;
        for dir in self.spec(node)?.numbered_log_dirs().filter(|dir| dir.is_file()) {
            swap(&dir).and_then(|()| fs::remove_file(hidden(&dir))).map_err(|error| {
                BackendError::State {
                    node,
                    action: "repair a log directory",
                    reason: error.to_string(),
                }
            })?;
        }
        // A later power loss must not undo the repair.
        self.sync(node)?;
        if self.backend().status(node).await?.is_alive() {
            self.kill(node).await?;
        }
        self.start(node).await
    }
}
