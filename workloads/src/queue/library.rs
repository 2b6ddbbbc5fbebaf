//! Repeats the closing writes and final reads with the client library under test.
//!
//! If one of the rig's own clients collects the evidence, a cluster could serve only that client. The
//! library follows it, and only on the partitions where it has succeeded. A library that stalls, crashes
//! or invents records therefore neither costs evidence of the final reads nor replaces it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use history::Key;
use history::{ClientRole, LibraryClosingValue, ObserverEvent};

use super::clients::QueueClients;
use super::closing::{ClosingWrites, write_with_library};
use super::final_reads::read_up_to;
use crate::shared::journal::millis;
use crate::shared::stop::Stop;
use crate::shared::thread::{ClientError, on_thread};
use crate::workload::context::Context;

impl QueueClients {
    /// Lets the library write to each partition that has accepted its `closing` write. Does nothing
    /// if the library made those itself.
    pub async fn write_with_library(
        &self,
        closing: &ClosingWrites,
        limit: Duration,
    ) -> Result<(), ClientError> {
        let Some(attempt) = Attempt::start(self.context(), ClientRole::Producer) else {
            return Ok(());
        };
        let writable = closing.iter().filter(|(_, result)| result.is_ok());
        let keys: Vec<Key> = writable.map(|(key, _)| key.clone()).collect();
        let writing = move || {
            let errors = write_with_library(&attempt.context, &keys, limit, &attempt.stop);
            attempt.finish(keys.len(), errors);
        };
        on_thread("library-writes", writing)?.joined().await
    }

    /// Lets the library read each partition from its log start offset to the offset in `last`. Does
    /// nothing if the library made the final reads. Returns false if it did not reach them all.
    pub async fn read_with_library(
        &self,
        last: &BTreeMap<Key, i64>,
        limit: Duration,
    ) -> Result<bool, ClientError> {
        let Some(attempt) = Attempt::start(self.context(), ClientRole::Consumer) else {
            return Ok(true);
        };
        let unread = read_up_to(&attempt.context, last, limit, &attempt.stop).await?;
        let is_complete = unread.is_empty();
        let errors = unread.into_iter().map(|(key, reason)| (key.to_string(), reason));
        attempt.finish(last.len(), errors.collect());
        Ok(is_complete)
    }
}

struct Attempt {
    context: Context,
    library: String,
    role: ClientRole,
    /// Signalled if the library's driver breaks.
    stop: Stop,
    started: Instant,
}

impl Attempt {
    fn start(context: Context, role: ClientRole) -> Option<Self> {
        let is_replaced = context.driver.is_external() || context.direct.is_some();
        let (library, stop) = (context.driver.library(role).filter(|_| is_replaced)?, Stop::new());
        context.driver.end_workload();
        context.driver.stop_on_failure(&stop);
        Some(Self { context, library, role, stop, started: Instant::now() })
    }

    fn finish(self, partitions: usize, errors: BTreeMap<String, String>) {
        let Self { context, library, role, started, .. } = self;
        if let Some((partition, error)) = errors.first_key_value() {
            tracing::warn!("{partition}: {library} failed on the healed cluster: {error}");
        }
        let waited_ms = millis(started.elapsed());
        let value = LibraryClosingValue { library, role, partitions, errors, waited_ms };
        context.journal.observe(ObserverEvent::LibraryClosing(value));
    }
}
