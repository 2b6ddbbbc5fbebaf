//! Runs the steps of one lane's phase on time.

use std::time::Duration;

use cluster::deadline::Deadline;
use history::lane::{ProducerKind, Step};
use tokio::time::{Instant, sleep, sleep_until};

use super::lane::Lane;
use super::routes::Role;

/// The time after which a lane skips the rest of a phase, in addition to its planned pauses.
const PHASE_TIMEOUT: Duration = Duration::from_secs(8);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The number of steps that run without a pause, so that their effects overlap.
const BURST: usize = 4;

type Condition<'a> = &'a (dyn Fn() -> bool + Sync);

/// When the steps of a phase run.
#[derive(Clone, Copy)]
pub(super) struct Pace<'a> {
    /// The time over which the steps are distributed.
    pub(super) spread: Duration,
    /// From 0 to 1. It shifts this lane's bursts, so that some lane acts at every moment.
    pub(super) stagger: f64,
    pub(super) is_over: Condition<'a>,
    pub(super) is_paused: Condition<'a>,
    /// While true, the lane commits its transaction, and skips the steps that would begin one.
    pub(super) holds_transactions: Condition<'a>,
}

impl<'a> Pace<'a> {
    /// Returns the pace of a phase without pauses.
    pub(super) fn until(is_over: Condition<'a>) -> Self {
        let never = &|| false;
        Self {
            spread: Duration::ZERO,
            stagger: 0.0,
            is_over,
            is_paused: never,
            holds_transactions: never,
        }
    }
}

const fn adds_to_transaction(step: &Step) -> bool {
    matches!(
        step,
        Step::Produce { producer: ProducerKind::Transactional, .. }
            | Step::Commit { transactional: true, .. }
    )
}

impl Lane {
    /// Runs `steps`. Returns the phase's deadline if none was skipped.
    pub(super) async fn run_steps(&mut self, steps: &[Step], pace: Pace<'_>) -> Option<Deadline> {
        let Pace { spread, stagger, is_over, is_paused, holds_transactions } = pace;
        self.unavailable.clear();
        let sleep_ms =
            steps.iter().map(|it| if let Step::Sleep { ms } = it { u64::from(*ms) } else { 0 });
        let deadline =
            Deadline::for_attempt(PHASE_TIMEOUT + spread + Duration::from_millis(sleep_ms.sum()));
        let (started, bursts) = (Instant::now(), steps.len().div_ceil(BURST) as f64);
        for (index, step) in steps.iter().enumerate() {
            let due = started + spread.mul_f64(((index / BURST) as f64 + stagger) / bursts);
            while !is_over() {
                if holds_transactions() && self.transactions.open.is_some() {
                    Box::pin(self.witness().watch(self.end_transaction(true))).await;
                }
                if Instant::now() < due {
                    sleep_until(due.min(Instant::now() + POLL_INTERVAL)).await;
                } else if is_paused() {
                    sleep(POLL_INTERVAL).await;
                } else {
                    break;
                }
            }
            if is_over() || deadline.expiry().is_some() {
                return None;
            }
            if !(holds_transactions() && adds_to_transaction(step)) {
                self.witness().watch(self.execute(step.clone())).await;
            }
        }
        Some(deadline)
    }

    /// Queries the coordinators and the logs that the lane has written to. A query may fail during a
    /// fault, but the final ones must succeed.
    pub(super) async fn observe(&mut self, deadline: &Deadline) {
        let _ = self.query_coordinators().await;
        let _ = self.describe_start_offsets().await;
        for partition in 0..self.topic.partitions {
            if self.used.contains(&Role::Leader(partition)) && deadline.expiry().is_none() {
                let _ = self.read_all(partition).await;
            }
        }
    }
}
