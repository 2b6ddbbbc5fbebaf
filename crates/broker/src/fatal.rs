//! Fatal errors: the first one is logged, and the node shuts down.

use std::sync::Arc;

use tokio::sync::watch;
use tracing::error;

/// A handle through which any component can stop the node.
#[derive(Clone, Debug)]
pub struct Fatal(Arc<watch::Sender<Option<String>>>);

impl Default for Fatal {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(None)))
    }
}

impl Fatal {
    /// Requests shutdown. Only the first reason is kept.
    pub(crate) fn stop(&self, reason: impl Into<String>) {
        let reason = reason.into();
        self.0.send_if_modified(|first| {
            if first.is_some() {
                return false;
            }
            error!(reason, "fatal error; shutting down");
            *first = Some(reason);
            true
        });
    }

    /// Returns the reason of the fatal error, if one has occurred.
    pub(crate) fn current(&self) -> Option<String> {
        self.0.borrow().clone()
    }

    /// Waits for a fatal error and returns its reason.
    pub(crate) async fn reason(&self) -> String {
        let mut first = self.0.subscribe();
        loop {
            if let Some(reason) = first.borrow_and_update().clone() {
                return reason;
            }
            // This cannot fail, because `self` owns the sender.
            if first.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}
