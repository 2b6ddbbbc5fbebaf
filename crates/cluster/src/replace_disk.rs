//! Simulates a disk replacement: the broker keeps its id and loses all data.

use std::fs;
use std::io;
use std::path::Path;

use serde_json::{Value, json};

use crate::backend::BackendError;
use crate::cluster::Cluster;
use crate::node::NodeName;
use crate::system::SystemError;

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
            let why = "it is a controller and would forget its vote; use dedicated controllers";
            return Err(state_error(why.to_owned()).into());
        }
        if self.backend().status(node).await?.is_alive() {
            self.kill(node).await?;
        }
        self.mount_disk(node)?;
        let removed = empty(&spec.data_dir()).map_err(|error| state_error(error.to_string()))?;
        self.prepare(spec).await?;
        Ok(json!({ "gone": true, "removed": removed }))
    }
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
