//! Metadata reads that are provably not stale.
//!
//! Each read first checks that the broker has a recent [`Marker`]. Both requests use the same
//! connection, which rules out a restart in between. The marker holds the run time, so checkers can
//! order the read after earlier writes.

use std::sync::Arc;
use std::time::Duration;

use history::observation::{Metadata, Observed};
use kafka_protocol::ResponseError;
use wire::{Connection, Router, WireError, check_code};

use super::query::iterations;
use crate::clients::protocol::client::{REQUEST_TIMEOUT, connect, new_router, request_timeout};
use crate::clients::protocol::marker::{Freshness, Marker};
use crate::clients::protocol::observe::{CheckLog, Wait, not_ready};
use crate::clients::protocol::topic_admin::create_topic;
use crate::shared::journal::Journal;
use crate::shared::rng::stream;
use crate::workload::context::Context;

const MARKER: Marker = Marker { topic: "highwater-barrier", config: "retention.bytes" };

pub(crate) struct Barrier {
    journal: Arc<Journal>,
    router: Router,
    /// Reads must reflect all writes acknowledged before this run time.
    required_ns: u64,
}

impl Barrier {
    pub(crate) fn new(context: &Context, seed: u64, client: &str) -> Self {
        let rng = stream(seed, &format!("{client}, barrier"));
        let router = new_router(&context.bootstrap, &[], rng);
        Self { journal: Arc::clone(&context.journal), router, required_ns: 0 }
    }

    /// Requires later reads to reflect every write acknowledged so far. Returns a [`Wait`] for
    /// retrying them within `budget`.
    pub(crate) fn raise(&mut self, budget: Duration) -> Wait {
        self.required_ns = self.journal.now_ns();
        Wait::new(budget)
    }

    /// Records each broker's credential of a user, or the error that prevented reading it.
    pub(crate) async fn read_back(&mut self, log: &CheckLog, wait: &mut Wait) {
        for broker in self.router.addresses() {
            while let Err(error) = self.read(&broker, log).await {
                if !wait.retry(&error, log).await {
                    break;
                }
            }
        }
    }

    /// Makes one attempt to read and record a broker's value.
    async fn read(&mut self, broker: &str, log: &CheckLog) -> Result<(), WireError> {
        let mut connection = connect(broker).await?;
        let as_of_ns = self.pass(&mut connection, broker).await?;
        let found = iterations(&mut connection, log.subject()).await?;
        let value = found.map_or(Metadata::Absent, Metadata::Iterations);
        log.record(Observed::Read { broker: broker.to_owned(), as_of_ns, value });
        Ok(())
    }

    /// Returns the run time up to which the broker has applied metadata writes, or an error if that
    /// is before the barrier.
    async fn pass(&mut self, connection: &mut Connection, broker: &str) -> Result<u64, WireError> {
        let poll = MARKER.poll(connection, self.required_ns, self.journal.now_ns());
        match request_timeout(REQUEST_TIMEOUT).run(broker, poll).await? {
            Freshness::AsOf(time_ns) => return Ok(time_ns),
            Freshness::Stale { write_error_code: code }
                if code == ResponseError::UnknownTopicOrPartition.code() =>
            {
                self.ensure_topic().await?;
            }
            Freshness::Stale { write_error_code: code } => check_code(MARKER.topic, code)?,
        }
        Err(not_ready(broker, "a metadata write has not propagated to this broker"))
    }

    /// Creates the marker's topic unless it exists.
    async fn ensure_topic(&mut self) -> Result<(), WireError> {
        let configs = [(MARKER.config, self.journal.now_ns().to_string())];
        check_code(MARKER.topic, create_topic(&mut self.router, MARKER.topic, &configs).await?)
    }
}
