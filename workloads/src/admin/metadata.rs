//! Alters topic configs and SCRAM users during faults. After recovery, reads them back from every
//! broker, along with the configs and replicas that no client changed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use history::observation::{Check, Metadata, Observed};
use rand::RngExt as _;
use tokio::time::sleep;
use wire::{Router, WireError, check_code};

use super::scram_users::{MIN_ITERATIONS, ScramUsers};
use crate::context::Context;
use crate::journal::Journal;
use crate::log::topics::{COMPACTED, EXPIRING, LEDGER};
use crate::protocol::barrier::Barrier;
use crate::protocol::client::{connect, new_router};
use crate::protocol::metadata_query::Query;
use crate::protocol::observe::{CheckLog, not_ready, write_outcome};
use crate::protocol::topic_admin::alter_config;
use crate::rng::{Stream, stream};
use crate::stop::Stop;

/// Topics that no other client or fault alters or reassigns.
const TOPICS: [&str; 3] = [LEDGER, COMPACTED, EXPIRING];
const ALTERED: &str = "retention.bytes";
/// The smallest `retention.bytes` that this client sets. It is too large to cause any deletion.
const MIN_RETENTION_BYTES: i64 = 1 << 50;
const USERS: usize = 3;
/// The maximum SCRAM iteration count that Kafka accepts.
const MAX_ITERATIONS: i32 = 16_384;
const MAX_PAUSE_MS: u64 = 300;

pub(crate) struct MetadataChanges {
    journal: Arc<Journal>,
    router: Router,
    barrier: Barrier,
    rng: Stream,
    /// The values to read back, whose initial state is recorded.
    tracked: Vec<(CheckLog, Query)>,
    users: ScramUsers,
    writes: i32,
}

impl MetadataChanges {
    pub(crate) fn new(context: &Context, seed: u64) -> Self {
        let rng = stream(seed, "kept metadata, brokers");
        Self {
            journal: Arc::clone(&context.journal),
            router: new_router(&context.bootstrap, &[], rng),
            barrier: Barrier::new(context, seed, "kept metadata"),
            rng: stream(seed, "kept metadata"),
            tracked: Vec::new(),
            users: ScramUsers::new(context, stream(seed, "kept metadata, users")),
            writes: 0,
        }
    }

    /// Writes until `duration` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, duration: Duration, stop: &Stop) {
        let started = Instant::now();
        self.record_initial_values().await;
        // Create the metadata barrier's topic now, because that fails later if a broker is down.
        if let Err(error) = self.barrier.ensure_topic().await {
            tracing::debug!("metadata changes: {error}");
        }
        while started.elapsed() < duration && !stop.is_stopped() {
            self.writes += 1;
            let result = if self.rng.random_bool(0.5) {
                self.alter_topic().await
            } else {
                self.alter_user().await
            };
            if let Err(error) = result {
                tracing::debug!("metadata changes: {error}");
            }
            sleep(Duration::from_millis(self.rng.random_range(1..=MAX_PAUSE_MS))).await;
        }
    }

    async fn record_initial_values(&mut self) {
        let unchanged = [
            (Check::OtherConfigs, Query::ConfigsExcept(ALTERED)),
            (Check::Replicas, Query::Assignment),
        ];
        for topic in TOPICS {
            let log = CheckLog::new(&self.journal, Check::AlteredConfig, topic);
            log.record(Observed::Initial(Metadata::Configs(BTreeMap::new())));
            self.tracked.push((log, Query::Config(ALTERED)));
            for (check, query) in unchanged {
                let log = CheckLog::new(&self.journal, check, topic);
                match self.read_any(topic, query).await {
                    Ok(value) => {
                        log.record(Observed::Initial(value));
                        self.tracked.push((log, query));
                    }
                    Err(error) => log.skip(&format!("the initial value is unknown: {error}")),
                }
            }
        }
    }

    async fn read_any(&mut self, topic: &str, query: Query) -> Result<Metadata, WireError> {
        let mut connection = connect(&self.router.any_address()).await?;
        match query.read(&mut connection, topic).await? {
            Metadata::Absent => Err(not_ready(topic, "the topic has not propagated")),
            value => Ok(value),
        }
    }

    async fn alter_topic(&mut self) -> Result<(), WireError> {
        let size = (MIN_RETENTION_BYTES + i64::from(self.writes)).to_string();
        let size = Some(size).filter(|_| self.rng.random_bool(0.7));
        let topic = TOPICS[self.rng.random_range(0..TOPICS.len())];
        let code = alter_config(&mut self.router, topic, ALTERED, size.as_deref()).await;
        let value =
            Metadata::Configs(size.map(|size| (ALTERED.to_owned(), size)).into_iter().collect());
        CheckLog::new(&self.journal, Check::AlteredConfig, topic)
            .record(Observed::Write { value, outcome: write_outcome(&code) });
        check_code(topic, code?)
    }

    async fn alter_user(&mut self) -> Result<(), WireError> {
        let user = self.rng.random_range(0..USERS);
        let iterations = MIN_ITERATIONS + self.writes % (MAX_ITERATIONS - MIN_ITERATIONS);
        let iterations = Some(iterations).filter(|_| self.rng.random_bool(0.8));
        self.users.set(&format!("highwater-user-{user}"), iterations).await
    }

    /// Reads everything back from every broker.
    pub(crate) async fn finish(&mut self, budget: Duration) {
        let topics = async {
            let mut wait = self.barrier.raise(budget);
            for (log, query) in &self.tracked {
                self.barrier.read_back(log, *query, &mut wait).await;
            }
        };
        tokio::join!(topics, self.users.finish(budget));
    }
}
