//! Connects the transaction coordinator to a node's replicas and group coordinator.

use std::sync::Arc;

use super::coordinator::TransactionCoordinator;
use super::leaders::Leaders;
use super::markers::MarkerWriter;
use super::verifier::Verifier;
use crate::config::Config;
use crate::coordinator::Coordinator;
use crate::net::metadata_view::MetadataView;
use crate::producers::ids::ProducerIds;
use crate::replica::offsets_topic::{OFFSETS_TOPIC, ReplicatedOffsets, TRANSACTIONS_TOPIC};
use crate::replica::{Changes, Replicas};

/// The components that handle transactional requests on one node.
#[derive(Debug)]
pub(crate) struct TransactionServices {
    pub(crate) coordinator: Arc<TransactionCoordinator>,
    pub(crate) markers: Arc<MarkerWriter>,
    pub(crate) verifier: Verifier,
}

impl TransactionServices {
    /// Creates the components without starting a task.
    pub(crate) fn new(
        config: &Config,
        metadata: Arc<MetadataView>,
        replicas: &Arc<Replicas>,
        groups: &Arc<Coordinator>,
        producer_ids: &Arc<ProducerIds>,
    ) -> Arc<Self> {
        let leaders = Arc::new(Leaders::new(config.node, metadata));
        let markers = Arc::new(MarkerWriter {
            leaders: Arc::clone(&leaders),
            replicas: Arc::clone(replicas),
            groups: Arc::clone(groups),
        });
        let log =
            ReplicatedOffsets::of_transactions(Arc::clone(replicas), config.offsets_commit_limit);
        let coordinator = TransactionCoordinator::new(
            config.transactions.clone(),
            Arc::new(log),
            Arc::clone(producer_ids),
            Arc::<MarkerWriter>::clone(&markers),
        );
        let verifier = Verifier { leaders, coordinator: Arc::clone(&coordinator) };
        Arc::new(Self { coordinator, markers, verifier })
    }

    /// Loads and unloads the state of both coordinators after the replicas have applied metadata.
    pub(crate) fn notify(&self, changes: &Changes) {
        let groups = &self.markers.groups;
        for change in &changes.leadership {
            let (index, epoch) = (change.partition.id.index, change.leader_epoch);
            match (&*change.partition.topic, change.leads) {
                (OFFSETS_TOPIC, true) => groups.elected(index, epoch),
                (OFFSETS_TOPIC, false) => groups.resigned(index),
                (TRANSACTIONS_TOPIC, true) => self.coordinator.elected(index, epoch),
                (TRANSACTIONS_TOPIC, false) => self.coordinator.resigned(index),
                _ => {}
            }
        }
        groups.metadata_changed();
        groups.topics_deleted(&changes.topics_deleted);
    }
}
