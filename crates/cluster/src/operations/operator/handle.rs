//! What the procedures share: the cluster, the history and a way to wait.

use std::time::Duration;

use futures_util::future::BoxFuture;
use history::ObserverEvent;
use history::operator::{OperatorGoal, OperatorValue};
use history::{Expiry, Record};

use crate::cluster::Cluster;
use crate::nodes::node::NodeName;
use crate::shared::deadline::Deadline;

pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The broker-side timeout of a request.
pub(super) const TIMEOUT_MS: i32 = 4_000;
const BACKOFF: Duration = Duration::from_millis(200);

type Attempt<'a, T> = BoxFuture<'a, anyhow::Result<T>>;

/// Performs an operator's procedures.
#[derive(Clone, Copy)]
pub struct Operator<'a> {
    pub cluster: &'a Cluster,
    pub recorder: &'a dyn Record,
    /// The budget of each wait.
    pub timeout: Duration,
}

impl Operator<'_> {
    pub(super) fn record(self, value: OperatorValue) {
        self.recorder.record(ObserverEvent::Operator(value).into());
    }

    async fn poll<'f, T>(
        self,
        attempt: impl Fn() -> Attempt<'f, T>,
    ) -> Result<T, (Expiry, String)> {
        let deadline = Deadline::after(self.timeout);
        loop {
            // Only an attempt that starts after the deadline proves that it was missed.
            let expiry = deadline.expiry();
            match (attempt().await, expiry) {
                (Ok(value), _) => return Ok(value),
                (Err(error), Some(expiry)) => return Err((expiry, error.to_string())),
                (Err(_), None) => {}
            }
            tokio::time::sleep(BACKOFF).await;
        }
    }

    /// Repeats `attempt` until it succeeds or the timeout expires.
    pub(super) async fn retry<'f, T>(
        self,
        attempt: impl Fn() -> Attempt<'f, T>,
    ) -> anyhow::Result<T> {
        self.poll(attempt).await.map_err(timed_out)
    }

    /// Like [`Self::retry`], for a goal that a healthy cluster must reach.
    pub(super) async fn reach<'f, T>(
        self,
        goal: OperatorGoal,
        node: NodeName,
        attempt: impl Fn() -> Attempt<'f, T>,
    ) -> anyhow::Result<T> {
        let since_ns = self.recorder.now_ns();
        let result = self.poll(attempt).await;
        let unmet = result.as_ref().err().cloned();
        self.record(OperatorValue::Wait { goal, node: node.to_string(), since_ns, unmet });
        result.map_err(timed_out)
    }
}

fn timed_out((expiry, state): (Expiry, String)) -> anyhow::Error {
    anyhow::anyhow!("the wait {expiry}: {state}")
}
