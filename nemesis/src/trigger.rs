//! Starts scheduled faults early, as soon as a node logs a selected event.

use std::time::Duration;

use cluster::NodeName;
use history::NodeEvent;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Instant, sleep_until};

/// The events that trigger the faults of a schedule.
#[derive(Debug)]
pub struct Triggers {
    events: Receiver<(NodeName, NodeEvent)>,
    lead: Duration,
}

impl Triggers {
    /// Lets each of `events` start the next fault, if that is due within `lead`.
    pub const fn new(events: Receiver<(NodeName, NodeEvent)>, lead: Duration) -> Self {
        Self { events, lead }
    }

    /// Waits for an event that may trigger the fault that is `due`. Earlier events are outdated.
    pub(crate) async fn next(&mut self, due: Instant) -> (NodeName, NodeEvent) {
        sleep_until(due.checked_sub(self.lead).unwrap_or(due)).await;
        self.events = self.events.resubscribe();
        loop {
            match self.events.recv().await {
                Ok(event) => return event,
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return std::future::pending().await,
            }
        }
    }
}
