//! Sends `InitProducerId` to random brokers, to check that no producer ID is issued twice.

use std::sync::Arc;
use std::time::{Duration, Instant};

use history::ProducerIdValue;
use history::internal::ObserverEvent;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use tokio::time::sleep;
use wire::{requests, versions};

use crate::context::Context;
use crate::journal::Journal;
use crate::protocol::client::send_to;
use crate::rng::{Stream, stream};
use crate::stop::Stop;

const MAX_PAUSE_MS: u64 = 400;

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

    /// Requests and records IDs until `duration` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, duration: Duration, stop: &Stop) {
        let started = Instant::now();
        let request = requests::init_producer_id();
        while started.elapsed() < duration && !stop.is_stopped() {
            let Some(broker) = self.addresses.choose(&mut self.rng).cloned() else { return };
            let response = send_to(&broker, versions::INIT_PRODUCER_ID, &request).await;
            if let Some(given) = response.ok().filter(|response| response.error_code == 0) {
                let (id, epoch) = (given.producer_id.0, given.producer_epoch);
                self.journal.observe(ObserverEvent::ProducerId(ProducerIdValue {
                    id,
                    epoch,
                    by: broker,
                }));
            }
            sleep(Duration::from_millis(self.rng.random_range(1..=MAX_PAUSE_MS))).await;
        }
    }
}
