//! Decides which attempts of a run's conformance suites may overlap.
//!
//! The suites run concurrently, which can by itself overload a cluster with short timeouts. The
//! attempt after a disturbed one therefore runs alone.

use cluster::deadline::Deadline;
use history::conformance::AttemptValue;
use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

#[derive(Debug, Default)]
pub(crate) struct Turns(RwLock<()>);

/// The right to make an attempt, until it is dropped.
#[expect(dead_code, reason = "the guards are only held")]
pub(crate) enum Turn<'a> {
    Shared(RwLockReadGuard<'a, ()>),
    Alone(RwLockWriteGuard<'a, ()>),
}

impl Turns {
    pub(crate) async fn shared(&self) -> Turn<'_> {
        Turn::Shared(self.0.read().await)
    }

    pub(crate) async fn alone(&self) -> Turn<'_> {
        Turn::Alone(self.0.write().await)
    }

    /// Waits for the turn of the attempt after `last`. Returns `None` if `deadline` expires first.
    pub(crate) async fn after(&self, last: &AttemptValue, deadline: &Deadline) -> Option<Turn<'_>> {
        if last.disturbance.is_none() {
            return deadline.run(self.shared()).await.ok();
        }
        let turn = deadline.run(self.alone()).await.ok();
        // The budget must show that undisturbed attempts keep failing, and this wait does not.
        turn.inspect(|_| deadline.progress())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt as _;
    use history::conformance::Disturbance;

    use super::*;

    #[tokio::test]
    async fn only_the_attempt_after_a_disturbed_one_runs_alone() {
        let (turns, deadline) = (Turns::default(), Deadline::after(Duration::from_hours(1)));
        let starts = |disturbance| {
            let last = AttemptValue { disturbance, ..AttemptValue::default() };
            turns.after(&last, &deadline).now_or_never().flatten()
        };
        let other = turns.shared().await;
        assert!(starts(None).is_some() && starts(Some(Disturbance::BrokerFenced)).is_none());
        drop(other);
        let alone = starts(Some(Disturbance::BrokerFenced));
        assert!(alone.is_some() && starts(None).is_none());
    }
}
