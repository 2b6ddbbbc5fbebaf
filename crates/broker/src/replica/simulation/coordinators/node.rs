//! The coordinators of a running broker, with their tasks and requests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use replication::types::PartitionId;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::time::sleep;

use super::super::controller::Controller;
use super::super::machine::Process;
use super::steps::Lag;
use super::wire::{Connection, Handling, Wire};
use crate::coordinator::Coordinator;
use crate::net::metadata_view::MetadataView;
use crate::producers::ids::ProducerIds;
use crate::quorum::Applied;
use crate::replica::offsets_topic::ReplicatedOffsets;
use crate::replica::partition::Proposed;
use crate::replica::{Replicas, isr_requests};
use crate::transactions::TransactionServices;

pub(super) struct Node {
    pub(super) services: Arc<TransactionServices>,
    pub(super) requests: Vec<(Handling, Connection)>,
    pub(super) lag: Option<Lag>,
    view: watch::Sender<Applied>,
    proposed: BTreeMap<PartitionId, Proposed>,
    runtime: Runtime,
}

impl Node {
    pub(super) fn new(replicas: &Arc<Replicas>, wire: &Arc<Wire>) -> Self {
        let runtime =
            Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let context = runtime.enter();
        let config = Arc::clone(&replicas.context().config);
        let view = watch::Sender::new(Applied { state: Arc::default(), index: -1 });
        let metadata = MetadataView::new(view.subscribe(), Arc::<Wire>::clone(wire));
        let offsets = ReplicatedOffsets::new(Arc::clone(replicas), config.offsets_commit_limit);
        let offsets = Arc::new(offsets.with_view(Arc::clone(&metadata)));
        let groups = Coordinator::new(config.groups.clone(), offsets);
        let ids = Arc::new(ProducerIds::new(Arc::<Wire>::clone(wire)));
        let services = TransactionServices::new(&config, metadata, replicas, &groups, &ids);
        services.coordinator.start_timer();
        drop(context);
        Self { services, requests: Vec::new(), lag: None, view, proposed: BTreeMap::new(), runtime }
    }

    /// Returns the result of `future` if it need not wait.
    pub(super) fn at_once<F: Future>(&self, future: F) -> Option<F::Output> {
        let _context = self.runtime.enter();
        future.now_or_never()
    }

    /// Runs the requests and tasks for `duration`.
    pub(super) fn run(&mut self, duration: Duration, wire: &Wire) {
        self.poll_requests(wire);
        self.runtime.block_on(async { sleep(duration).await });
        self.poll_requests(wire);
    }

    fn poll_requests(&mut self, wire: &Wire) {
        for (mut handling, connection) in std::mem::take(&mut self.requests) {
            match self.at_once(&mut handling) {
                Some(response) => wire.respond(connection, response),
                None => self.requests.push((handling, connection)),
            }
        }
    }

    /// Applies the metadata that is not held back, and `extra` entries beyond it.
    pub(super) fn apply(&self, process: &mut Process, controller: &Controller, extra: usize) {
        let last = controller.index();
        let held = process.applied.map_or(0, |index| (index + extra).min(last));
        let (view, replicas) = match self.lag {
            None => (last, last),
            Some(Lag::Replicas) => (last, held),
            Some(Lag::Everything) => (held, held),
        };
        let index = i64::try_from(view).unwrap();
        if index > self.view.borrow().index {
            self.view.send_replace(Applied { state: Arc::clone(&controller.images[view]), index });
        }
        // The tasks that this spawns use other threads, so they belong to a runtime that never runs.
        if let Some(changes) = process.apply(&controller.images, replicas) {
            let _context = self.runtime.enter();
            self.services.notify(&changes);
        }
    }

    /// Does the work of `isr_requests` for one request.
    pub(super) fn alter_partitions(&mut self, process: &mut Process, controller: &mut Controller) {
        while let Ok(next) = process.proposals.try_recv() {
            isr_requests::enqueue(&mut self.proposed, next);
        }
        self.proposed.retain(|id, proposed| {
            let Proposed { partition, proposal } = &*proposed;
            let from = (partition.me, process.broker_epoch());
            isr_requests::is_current(proposed)
                && controller.alter_partition(from, *id, proposal).is_none_or(|response| {
                    partition.on_response(proposal, isr_requests::outcome(&response))
                })
        });
    }
}
