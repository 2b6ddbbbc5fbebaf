//! Conformance checks: requests that have exactly one correct response, sent after recovery.
//!
//! They detect broker state that faults have corrupted, and bugs that need no fault. Each suite
//! uses its own topics and groups.

pub(crate) mod attempt;
pub(crate) mod batches;
mod broker_settings;
pub(crate) mod canary;
mod commits;
mod compaction;
pub(crate) mod descriptions;
mod elections;
mod exchange;
mod fetch_limits;
pub(crate) mod groups;
mod leader_hints;
mod membership;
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

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use history::conformance::{AttemptValue, CONFORMANCE};
use serde_json::json;
use tokio::runtime::Handle;

use self::attempt::Attempt;
use self::observation::Abort;
pub(crate) use self::observation::to_answer;
use self::sessions::Interrupted;
pub use self::sessions::{differences, record};
use self::suite::Suite;
pub(crate) use self::suite::definite_mismatches;
use crate::context::Context;
use crate::journal::Journal;
use crate::thread::on_thread;

/// Maximum number of concurrent sessions. Each creates topics, whose logs brokers open one at a
/// time.
const SESSIONS_AT_ONCE: usize = 4;
/// A suite's retry budget, as a multiple of the cluster's recovery timeout.
const PATIENCE: u32 = 2;

/// Runs the conformance suites.
pub(crate) struct Conformance {
    journal: Arc<Journal>,
    bootstrap: Arc<str>,
    seed: u64,
    /// Sessions started before the faults.
    interrupted: Vec<Interrupted>,
}

impl Conformance {
    /// Creates the runner. The cluster must have the topics of the log, group and admin workloads.
    pub(crate) fn new(context: &Context, seed: u64) -> Self {
        let (journal, bootstrap) = (Arc::clone(&context.journal), Arc::clone(&context.bootstrap));
        Self { journal, bootstrap, seed, interrupted: Vec::new() }
    }

    /// Replays the first steps of some recorded sessions before faults are injected.
    pub(crate) async fn begin(&mut self) {
        let (runtime, bootstrap, seed) =
            (Handle::current(), Arc::clone(&self.bootstrap), self.seed);
        let journal = Arc::clone(&self.journal);
        let begun = on_thread("recorded-sessions", move || {
            runtime.block_on(sessions::begin(&bootstrap, seed, &journal))
        });
        // A failure here only means fewer checks after recovery.
        if let Ok(begun) = begun
            && let Ok(begun) = begun.joined().await
        {
            self.interrupted = begun;
        }
    }

    /// Runs all suites and records their attempts. `limit` is the cluster's recovery timeout.
    pub(crate) async fn finish(&mut self, limit: Duration) {
        let interrupted = std::mem::take(&mut self.interrupted);
        self.run("elections", limit, elections::ask).await;
        tokio::join!(
            self.sessions(interrupted, limit),
            self.run("records", limit, records::ask),
            self.run("groups", limit, groups::ask),
            self.run("topics", limit, topics::ask),
            self.run("static-members", limit, static_members::ask),
            self.run("slow-members", limit, slow_members::ask),
            self.run("fetches", limit, waiting_fetches::ask),
            self.run("retention", limit, retention::ask),
            self.run("compaction", limit, compaction::ask),
            self.run("fetch-limits", limit, fetch_limits::ask),
            self.run("leader-hints", limit, leader_hints::ask),
            self.run("producer-ids", limit, producer_ids::ask),
            self.run("users", limit, users::ask),
            self.run("broker-settings", limit, broker_settings::ask),
            self.run("descriptions", limit, descriptions::ask),
        );
    }

    /// Finishes the interrupted sessions, then replays others in full if the recording applies to
    /// this cluster's version.
    async fn sessions(&self, interrupted: Vec<Interrupted>, limit: Duration) {
        let ends = interrupted.into_iter().map(Interrupted::end);
        let ended: Vec<_> = iter(ends).buffer_unordered(SESSIONS_AT_ONCE).collect().await;
        self.record(&ended);
        let applies = self.suite("session", limit).run(sessions::require_recorded_version).await;
        self.record(&applies);
        let mut last = applies.last().into_iter().flat_map(|attempt| &attempt.observations);
        if last.any(|seen| seen.actual != seen.expected) {
            return;
        }
        let sessions = sessions::chosen(self.seed);
        let sessions = sessions.iter().map(async |session| {
            let suite = Suite { session: Some(session.0), ..self.suite("session", limit) };
            self.record(&suite.run(async |attempt| sessions::play(attempt, session).await).await);
        });
        iter(sessions).buffer_unordered(SESSIONS_AT_ONCE).collect::<()>().await;
    }

    async fn run(
        &self,
        name: &'static str,
        limit: Duration,
        checks: impl AsyncFn(&mut Attempt) -> Result<(), Abort>,
    ) {
        self.record(&self.suite(name, limit).run(checks).await);
    }

    fn suite(&self, name: &'static str, limit: Duration) -> Suite<'_> {
        let budget = limit * PATIENCE;
        Suite { name, session: None, bootstrap: &self.bootstrap, seed: self.seed, budget }
    }

    fn record(&self, attempts: &[AttemptValue]) {
        for attempt in attempts {
            self.journal.observe(CONFORMANCE, json!(attempt));
        }
    }
}
