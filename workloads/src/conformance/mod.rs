//! Conformance checks: requests that have exactly one correct response, sent after recovery.
//!
//! They detect broker state that faults have corrupted, and bugs that need no fault. Each suite
//! uses its own topics and groups.
//!
//! A suite with an unexpected outcome is repeated with new topics and groups, for up to twice
//! `--recovery-limit` or four disturbed attempts. `retention` and `compaction` need small segments,
//! which Kafka 4 rejects. `session` replays 8 of the request sequences that were recorded with
//! Kafka 4.4, and is skipped on other Kafka releases. Under `--swarm`, `interrupted-session` starts
//! 5 of them before the faults and resumes them afterwards.

pub(crate) mod attempt;
pub(crate) mod batches;
mod broker_configs;
pub(crate) mod canary;
mod commits;
mod compaction;
mod coordinator;
mod defaults;
pub(crate) mod descriptions;
mod elections;
pub(crate) mod exchange;
mod fetch_limits;
pub(crate) mod groups;
mod last_member;
mod leader_hints;
mod limits;
mod notifications;
pub(crate) mod observation;
mod producer_ids;
mod reassignment;
pub(crate) mod records;
mod retention;
mod sessions;
mod slow_members;
mod static_members;
pub(crate) mod suite;
mod topics;
mod users;
mod waiting_fetches;
pub(crate) mod workload;

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use history::conformance::AttemptValue;
use tokio::runtime::Handle;

use self::attempt::Attempt;
use self::observation::Abort;
use self::sessions::Interrupted;
pub use self::sessions::{differences, record};
use self::suite::Suite;
use crate::shared::rng::stream;
use crate::shared::thread::on_thread;
use crate::workload::Recovered;
use crate::workload::context::Context;

/// Broker configs for frequent compaction and retention checks, and short group sessions.
pub(crate) const SHORT_TIMERS: &[(&str, &str)] = &[
    ("log.cleaner.backoff.ms", "300"),
    ("log.retention.check.interval.ms", "500"),
    ("group.min.session.timeout.ms", "1000"),
];

/// Maximum number of concurrent sessions. Each creates topics, whose logs brokers open one at a
/// time.
const MAX_CONCURRENT_SESSIONS: usize = 4;
/// A suite's retry budget, as a multiple of the cluster's recovery timeout.
const RETRY_BUDGET_FACTOR: u32 = 2;

/// The suites of a workload.
#[derive(Clone, Copy)]
pub(crate) enum Selection {
    /// All but `last-member`, which tests the group of another workload.
    All,
    Only(&'static [&'static str]),
}

/// Runs conformance suites.
pub(crate) struct Conformance {
    context: Context,
    seed: u64,
    selection: Selection,
    /// Sessions started before the faults.
    interrupted: Vec<Interrupted>,
}

impl Conformance {
    pub(crate) fn new(context: &Context, seed: u64, selection: Selection) -> Self {
        Self { context: context.clone(), seed, selection, interrupted: Vec::new() }
    }

    /// Returns true if `suite` is selected, and no other workload of the run has taken it.
    async fn takes(&self, suite: &'static str) -> bool {
        let is_selected = match self.selection {
            Selection::All => suite != last_member::SUITE,
            Selection::Only(suites) => suites.contains(&suite),
        };
        is_selected && self.context.suites.lock().await.insert(suite)
    }

    /// Replays the first steps of some recorded sessions before faults are injected.
    pub(crate) async fn begin(&mut self) {
        let (runtime, bootstrap, seed) =
            (Handle::current(), Arc::clone(&self.context.bootstrap), self.seed);
        let journal = Arc::clone(&self.context.journal);
        let started = on_thread("recorded-sessions", move || {
            runtime.block_on(sessions::begin(&bootstrap, seed, &journal))
        });
        // Ignore a failure, which only means that fewer checks run after recovery.
        if let Ok(started) = started
            && let Ok(started) = started.joined().await
        {
            self.interrupted = started;
        }
    }

    /// Runs the selected suites and records their attempts.
    pub(crate) async fn finish(&mut self, recovered: Recovered) {
        let (interrupted, timeout) = (std::mem::take(&mut self.interrupted), recovered.timeout);
        self.run("elections", timeout, elections::run).await;
        tokio::join!(
            self.sessions(interrupted, timeout),
            self.run("records", timeout, records::run),
            self.run("groups", timeout, groups::run),
            self.run("topics", timeout, topics::run),
            self.run("static-members", timeout, static_members::run),
            self.run("slow-members", timeout, slow_members::run),
            self.run("fetches", timeout, waiting_fetches::run),
            self.run("retention", timeout, retention::run),
            self.run("compaction", timeout, compaction::run),
            self.run("fetch-limits", timeout, fetch_limits::run),
            self.run("leader-hints", timeout, leader_hints::run),
            self.run("producer-ids", timeout, producer_ids::run),
            self.run("users", timeout, users::run),
            self.run("broker-settings", timeout, broker_configs::run),
            self.run("descriptions", timeout, descriptions::run),
            self.run("limits", timeout, limits::run),
            self.run("notifications", timeout, notifications::run),
            self.join_last(recovered.has_stuck_consumers),
        );
    }

    async fn join_last(&self, has_stuck_consumers: bool) {
        if self.takes(last_member::SUITE).await {
            let rng = stream(self.seed, last_member::SUITE);
            let attempt = Attempt::new(String::new(), &self.context.bootstrap, rng);
            self.record(&[last_member::run(attempt, &self.context, has_stuck_consumers).await]);
        }
    }

    /// Finishes the interrupted sessions, then replays others in full if the recording applies to
    /// this cluster's version.
    async fn sessions(&self, interrupted: Vec<Interrupted>, timeout: Duration) {
        if !self.takes("session").await {
            return;
        }
        if !interrupted.is_empty() {
            // They cannot be repeated, so no other suite may disturb them.
            let _turn = self.context.turns.alone().await;
            let ends = iter(interrupted.into_iter().map(Interrupted::end));
            self.record(&ends.buffer_unordered(MAX_CONCURRENT_SESSIONS).collect::<Vec<_>>().await);
        }
        let applies = self.suite("session", timeout).run(sessions::require_recorded_version).await;
        self.record(&applies);
        let mut last = applies.last().into_iter().flat_map(|attempt| &attempt.observations);
        if last.any(|seen| seen.actual != seen.expected) {
            return;
        }
        let sessions = sessions::chosen(self.seed);
        let sessions = sessions.iter().map(async |session| {
            let suite = Suite { session: Some(session.0), ..self.suite("session", timeout) };
            self.record(&suite.run(async |attempt| sessions::play(attempt, session).await).await);
        });
        iter(sessions).buffer_unordered(MAX_CONCURRENT_SESSIONS).collect::<()>().await;
    }

    async fn run(
        &self,
        name: &'static str,
        timeout: Duration,
        checks: impl AsyncFn(&mut Attempt) -> Result<(), Abort>,
    ) {
        if self.takes(name).await {
            self.record(&self.suite(name, timeout).run(checks).await);
        }
    }

    fn suite(&self, name: &'static str, timeout: Duration) -> Suite<'_> {
        let budget = timeout * RETRY_BUDGET_FACTOR;
        let Context { bootstrap, turns, .. } = &self.context;
        Suite { name, session: None, bootstrap, seed: self.seed, budget, turns }
    }

    fn record(&self, attempts: &[AttemptValue]) {
        self.context.record_attempts(attempts);
    }
}
