//! Reassigns a topic and cancels reassignments during faults. After recovery, waits for all
//! reassignments in the cluster to complete and reads the topic's replicas from every broker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use history::Key;
use history::observation::{Check, Metadata, Observed, Pending, Reassignment};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use tokio::time::sleep;
use wire::{Router, WireError, check_code, requests, versions};

use crate::context::Context;
use crate::journal::Journal;
use crate::protocol::barrier::Barrier;
use crate::protocol::client::{connect, new_router};
use crate::protocol::metadata_query::Query;
use crate::protocol::observe::{CheckLog, Wait, omitted, write_outcome};
use crate::protocol::topic_admin::{TIMEOUT_MS, create_topic, list_reassignments};
use crate::rng::{Stream, stream};
use crate::stop::Stop;

const NAME: &str = "highwater-moved";
const MAX_PAUSE_MS: u64 = 1_000;

pub(crate) struct Reassignments {
    journal: Arc<Journal>,
    log: CheckLog,
    router: Router,
    barrier: Barrier,
    rng: Stream,
    is_created: bool,
}

impl Reassignments {
    pub(crate) fn new(context: &Context, seed: u64) -> Self {
        let rng = stream(seed, "moved topic, brokers");
        Self {
            journal: Arc::clone(&context.journal),
            log: CheckLog::new(&context.journal, Check::ReassignedReplicas, NAME),
            router: new_router(&context.bootstrap, &[], rng),
            barrier: Barrier::new(context, seed, "moved topic"),
            rng: stream(seed, "moved topic"),
            is_created: false,
        }
    }

    /// Reassigns until `duration` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, duration: Duration, stop: &Stop) {
        let started = Instant::now();
        while started.elapsed() < duration && !stop.is_stopped() {
            let result = if self.is_created { self.reassign().await } else { self.create().await };
            if let Err(error) = result {
                tracing::debug!("reassignments: {error}");
            }
            sleep(Duration::from_millis(self.rng.random_range(1..=MAX_PAUSE_MS))).await;
        }
    }

    async fn create(&mut self) -> Result<(), WireError> {
        check_code(NAME, create_topic(&mut self.router, NAME, &[]).await?)?;
        let mut connection = connect(&self.router.any_address()).await?;
        let replicas = Query::Replicas.read(&mut connection, NAME).await?;
        if replicas != Metadata::Absent {
            self.log.record(Observed::Initial(replicas));
            self.is_created = true;
        }
        Ok(())
    }

    async fn reassign(&mut self) -> Result<(), WireError> {
        if !list_reassignments(&mut self.router).await?.contains_key(&Key::new(NAME, 0)) {
            self.log.record(Observed::NotReassigning {});
        }
        let metadata =
            self.router.send_to_any(versions::METADATA, &requests::metadata(&[])).await?;
        let ids: Vec<i32> = metadata.brokers.iter().map(|broker| broker.node_id.0).collect();
        let count = self.rng.random_range(1..=2);
        let target: Vec<i32> = ids.sample(&mut self.rng, count).copied().collect();
        if target.is_empty() {
            return Ok(());
        }
        let code = self.alter(Some(&target)).await;
        let value = Metadata::Replicas(target.into_iter().collect());
        self.log.record(Observed::Write { value, outcome: write_outcome(&code) });
        check_code(NAME, code?)?;
        // Cancel immediately, because an empty partition is reassigned quickly.
        if self.rng.random_bool(0.5) {
            let code = self.alter(None).await;
            self.log.record(Observed::Cancel(write_outcome(&code)));
        }
        Ok(())
    }

    /// Sends `AlterPartitionReassignments`, which cancels if `target` is `None`.
    async fn alter(&mut self, target: Option<&[i32]>) -> Result<i16, WireError> {
        let request = requests::reassignment(NAME, 0, target).with_timeout_ms(TIMEOUT_MS);
        let response = self.router.send_to_any(versions::ALTER_REASSIGNMENTS, &request).await?;
        if response.error_code != 0 {
            return Ok(response.error_code);
        }
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        Ok(partitions.next().ok_or_else(|| omitted(NAME))?.error_code)
    }

    /// Waits for pending reassignments and reads the replicas back.
    pub(crate) async fn finish(&mut self, budget: Duration) {
        let pending = self.await_reassignments(budget).await;
        if !self.is_created {
            self.log.skip("the topic could not be created during the workload");
        } else if pending.is_none_or(|pending| pending.contains_key(&Key::new(NAME, 0))) {
            self.log.skip("the last reassignment is not known to be complete");
        } else {
            let mut wait = self.barrier.raise(budget);
            self.barrier.read_back(&self.log, Query::Replicas, &mut wait).await;
        }
    }

    /// Returns the reassignments that did not complete, or `None` if they could not be listed.
    async fn await_reassignments(
        &mut self,
        budget: Duration,
    ) -> Option<BTreeMap<Key, Reassignment>> {
        let log =
            |subject: &str| CheckLog::new(&self.journal, Check::ReassignmentCompletes, subject);
        let mut wait = Wait::new(budget);
        let mut previous: Option<BTreeMap<Key, Reassignment>> = None;
        loop {
            let mut pending = match list_reassignments(&mut self.router).await {
                Ok(pending) => pending,
                Err(error) if wait.retry(&error, &log("cluster")).await => continue,
                Err(_) => return None,
            };
            if let Some(previous) = &previous {
                // Ignore reassignments that concurrent conformance checks started during this wait,
                // because they have had less time to complete.
                pending.retain(|key, _| previous.contains_key(key) || *key == Key::new(NAME, 0));
                if pending != *previous {
                    wait.progress();
                }
            }
            if pending.is_empty() {
                log("cluster").record(wait.result(None));
                return Some(pending);
            }
            if !wait.again().await {
                for (key, state) in &pending {
                    log(key.as_str())
                        .record(wait.result(Some(Pending::Reassignment(state.clone()))));
                }
                return Some(pending);
            }
            previous = Some(pending);
        }
    }
}
