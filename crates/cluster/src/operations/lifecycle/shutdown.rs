//! Waiting for a controlled shutdown.

use std::time::Duration;

use crate::backend::BackendError;
use crate::cluster::Cluster;
use crate::nodes::node::NodeName;
use crate::shared::deadline::{Deadline, hard_limit};

/// Time for the backend to report a process that has already exited.
const STATUS_TIMEOUT: Duration = Duration::from_millis(200);

impl Cluster {
    /// Waits for a node that has received SIGTERM to exit, and returns its exit code.
    ///
    /// # Errors
    /// [`BackendError::Deadline`] if it still runs when `deadline` expires.
    pub async fn await_shutdown(
        &self,
        node: NodeName,
        deadline: &Deadline,
    ) -> Result<i32, BackendError> {
        let exit = self.backend().wait_stopped(node, hard_limit(deadline.budget()));
        match deadline.run(exit).await {
            Err(_) | Ok(Err(BackendError::Deadline { .. })) => {}
            Ok(result) => return result,
        }
        // Check once more for an exit, because a deadline shared by several nodes may have expired
        // before this node was queried.
        self.backend().wait_exit(node, STATUS_TIMEOUT).await.map_err(|_| BackendError::Deadline {
            node,
            awaited: "its process to exit".into(),
            waited_ms: deadline.elapsed().as_millis(),
        })
    }
}
