//! Sends `InitProducerId` to random brokers, to check that no producer ID is issued twice.

use std::sync::Arc;
use std::time::{Duration, Instant};

use history::{PRODUCER_ID, ProducerIdValue};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use serde_json::json;
use tokio::time::sleep;

use crate::context::Context;
use crate::journal::Journal;
use crate::protocol::brokers::{REQUEST_TIMEOUT, ask_at};
use crate::protocol::messages::{INIT_PRODUCER_ID, init_producer_id};
use crate::rng::{Stream, stream};
use crate::stop::Stop;

const MOST_PAUSE_MS: u64 = 400;

pub(crate) struct ProducerIds {
    journal: Arc<Journal>,
    addresses: Vec<String>,
    rng: Stream,
}

impl ProducerIds {
    pub(crate) fn new(context: &Context, seed: u64) -> Self {
        Self {
            journal: Arc::clone(&context.journal),
            addresses: context.bootstrap.split(',').map(str::to_owned).collect(),
            rng: stream(seed, "producer ids"),
        }
    }

    /// Requests and records IDs until `limit` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, limit: Duration, stop: &Stop) {
        let begun = Instant::now();
        let request = init_producer_id();
        while begun.elapsed() < limit && !stop.is_stopped() {
            let Some(by) = self.addresses.choose(&mut self.rng).cloned() else { return };
            let answer = ask_at(by.clone(), INIT_PRODUCER_ID, &request, REQUEST_TIMEOUT).await;
            if let Some(given) = answer.ok().filter(|answer| answer.error_code == 0) {
                let (id, epoch) = (given.producer_id.0, given.producer_epoch);
                self.journal.observe(PRODUCER_ID, json!(ProducerIdValue { id, epoch, by }));
            }
            sleep(Duration::from_millis(self.rng.random_range(1..=MOST_PAUSE_MS))).await;
        }
    }
}
