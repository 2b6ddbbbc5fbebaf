//! Retries an admin request on each broker in turn.

use std::time::Duration;

use kafka_protocol::ResponseError;
use tokio::time::sleep;
use wire::requests;

use super::client::send;
use super::identities::id_of;
use super::versions;
use crate::nodes::node::NodeSpec;
use crate::shared::deadline::Deadline;
use crate::shared::not_done::NotDone;

const BACKOFF: Duration = Duration::from_millis(200);
const MAX_THROTTLED_ATTEMPTS: usize = 20;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns true if an admin write that failed with `error` needs another attempt. Kafka returns
/// `UNKNOWN_SERVER_ERROR` if forwarding to the controller fails, although the write may be applied.
pub(crate) fn should_retry_write(error: ResponseError) -> bool {
    error.is_retriable() || error == ResponseError::UnknownServerError
}

pub(crate) struct Retries<'a> {
    brokers: Vec<&'a NodeSpec>,
    has_controllers: bool,
    attempts: usize,
    throttled: usize,
    deadline: Deadline,
    pub(crate) last_error: String,
}

impl<'a> Retries<'a> {
    pub(crate) fn new(nodes: &'a [NodeSpec], timeout: Duration) -> Self {
        Self {
            brokers: nodes.iter().filter(|node| node.role.is_broker()).collect(),
            has_controllers: nodes.iter().any(|node| node.role.is_controller()),
            attempts: 0,
            throttled: 0,
            deadline: Deadline::after(timeout),
            last_error: "the cluster has no brokers".to_owned(),
        }
    }

    /// Returns the broker for the next attempt, or `None` after the deadline.
    pub(crate) async fn next_broker(&mut self) -> Option<&'a NodeSpec> {
        let broker = self.brokers[self.attempts.checked_rem(self.brokers.len())?];
        if self.attempts > 0 {
            if self.deadline.expiry().is_some() {
                return None;
            }
            sleep(BACKOFF).await;
        }
        self.attempts += 1;
        Some(broker)
    }

    /// Like [`Self::next_broker`], but if no node is known as a controller, returns the controller that the
    /// broker names. In `ZooKeeper` mode, the other brokers reject changes to topics.
    pub(crate) async fn next_controller(&mut self) -> Option<&'a NodeSpec> {
        loop {
            let broker = self.next_broker().await?;
            if self.has_controllers {
                return Some(broker);
            }
            match send(broker, versions::METADATA, &requests::metadata(&[]), LOOKUP_TIMEOUT).await {
                Ok(metadata) => {
                    let id = metadata.controller_id.0;
                    let named = self.brokers.iter().find(|it| id_of(it.name) == id);
                    return Some(named.copied().unwrap_or(broker));
                }
                Err(error) => self.last_error = error.to_string(),
            }
        }
    }

    /// Restarts the deadline if a quota caused `error`, because the next attempt must wait for it.
    pub(crate) fn allow_for_quota(&mut self, error: ResponseError) {
        if error == ResponseError::ThrottlingQuotaExceeded
            && self.throttled < MAX_THROTTLED_ATTEMPTS
        {
            self.throttled += 1;
            self.deadline = Deadline::after(self.deadline.budget());
        }
    }

    pub(crate) fn timed_out(&self, action: &str) -> NotDone {
        let (waited_ms, error) = (self.deadline.elapsed().as_millis(), &self.last_error);
        NotDone::InTime(format!("{action} timed out after {waited_ms} ms; last error: {error}"))
    }
}
