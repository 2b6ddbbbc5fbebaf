//! Gives a running program access to what the run observes.

use std::collections::BTreeSet;
use std::time::Duration;

use history::internal::situation::Situation;
use tokio::time::Instant;
use workloads::async_trait;

use super::observer::Rounds;
use super::progress::Progress;
use super::recorder::Recorder;
use crate::scenario::Observers;

pub(super) struct Feedback<'a> {
    pub(super) progress: &'a Progress,
    pub(super) rounds: &'a Rounds,
    pub(super) recorder: &'a Recorder,
}

#[async_trait(?Send)]
impl Observers for Feedback<'_> {
    async fn await_progress(&self, due: Duration) -> Instant {
        self.progress.schedule_start(due).await
    }

    async fn probe(&self) {
        self.rounds.probe_all().await;
    }

    fn reached(&self) -> BTreeSet<Situation> {
        self.recorder.reached()
    }
}
