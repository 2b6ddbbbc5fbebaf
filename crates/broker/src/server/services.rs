//! Node components shared by the request handlers.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kafka_protocol::ResponseError;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::{AllocateProducerIdsRequest, BrokerId, TopicName};
use kafka_protocol::protocol::StrBytes;
use replication::metadata::{Image, PartitionState};
use replication::types::{BrokerEpoch, LeaderEpoch, NodeId, PartitionId, TopicId};
use tokio::sync::watch;
use tokio::time::timeout;
use uuid::Uuid;

use crate::blocking;
use crate::config::Config;
use crate::controller::{Controller, ControllerResult};
use crate::coordinator::Coordinator;
use crate::metrics::Metrics;
use crate::net::controllers::Controllers;
use crate::net::metadata_view::MetadataView;
use crate::producers::ids::{Blocks, NoBlock, ProducerIds};
use crate::quorum::entry::Metadata;
use crate::quorum::{Applied, Quorum};
use crate::replica::offsets_topic::ReplicatedOffsets;
use crate::replica::{Partition, Replicas};
use crate::server::budget::Budget;
use crate::transactions::TransactionServices;

pub use crate::replica::offsets_topic::OFFSETS_TOPIC;

/// A topic identified by name or, if the name is empty, by ID.
#[derive(Clone, Copy, Debug)]
pub struct TopicRef<'a> {
    /// Empty if the request identifies the topic by ID.
    pub name: &'a TopicName,
    /// Nil if the request identifies the topic by name.
    pub id: Uuid,
}

impl TopicRef<'_> {
    /// Returns the topic's ID.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_ID` for an unknown ID, `UNKNOWN_TOPIC_OR_PARTITION` for an unknown name.
    pub(crate) fn resolve(self, image: &Image) -> Result<TopicId, ResponseError> {
        let topic = if self.id.is_nil() {
            image.topic_by_name(self.name).ok_or(ResponseError::UnknownTopicOrPartition)
        } else {
            image.topic(TopicId(self.id)).ok_or(ResponseError::UnknownTopicId)
        };
        Ok(topic?.id)
    }
}

/// A broker's advertised address for one listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub id: NodeId,
    pub host: String,
    pub port: i32,
}

/// The components of a running node.
#[derive(Debug)]
pub(crate) struct NodeServices {
    pub(crate) config: Arc<Config>,
    /// The metadata log.
    pub(crate) quorum: Quorum,
    /// The metadata that this node has applied.
    pub(crate) state: watch::Receiver<Applied>,
    /// This node's controller, if it has that role.
    pub(crate) controller: Option<Controller>,
    /// Client for the active controller.
    pub(crate) controllers: Arc<Controllers>,
    /// This node's replicas; none on a pure controller.
    pub(crate) replicas: Arc<Replicas>,
    /// The group coordinator.
    pub(crate) coordinator: Arc<Coordinator>,
    pub(crate) transactions: Arc<TransactionServices>,
    pub(crate) producer_ids: Arc<ProducerIds>,
    /// Memory budget for unsent responses to clients.
    pub(crate) responses: Budget,
    pub(crate) metrics: Arc<Metrics>,
}

/// Allocates producer ID blocks from the active controller.
#[derive(Debug)]
struct ControllerBlocks {
    node: NodeId,
    epoch: watch::Receiver<BrokerEpoch>,
    controllers: Arc<Controllers>,
    limit: Duration,
}

#[async_trait]
impl Blocks for ControllerBlocks {
    async fn next(&self) -> Result<(i64, i64), NoBlock> {
        let request = AllocateProducerIdsRequest::default()
            .with_broker_id(BrokerId(self.node.0))
            .with_broker_epoch(self.epoch.borrow().0);
        let response = self
            .controllers
            .call(0, &request, self.limit)
            .await
            .map_err(|error| NoBlock(error.to_string()))?;
        match response.error_code.err() {
            None => Ok((response.producer_id_start.0, i64::from(response.producer_id_len))),
            Some(error) => Err(NoBlock(format!("{error:?}"))),
        }
    }
}

impl NodeServices {
    pub(crate) fn new(
        config: Arc<Config>,
        quorum: Quorum,
        controller: Option<Controller>,
        controllers: Arc<Controllers>,
        replicas: Arc<Replicas>,
        epoch: watch::Receiver<BrokerEpoch>,
    ) -> Self {
        let commit_timeout = config.offsets_commit_limit;
        let view = MetadataView::of_node(&config, &quorum, &controllers);
        let offsets = ReplicatedOffsets::new(Arc::clone(&replicas), commit_timeout)
            .with_view(Arc::clone(&view));
        let coordinator = Coordinator::with_consumer_settings(
            config.groups.clone(),
            config.consumer_groups.clone(),
            Arc::new(offsets),
        );
        let blocks = ControllerBlocks {
            node: config.node,
            epoch,
            controllers: Arc::clone(&controllers),
            limit: config.times.controller_request.min(Duration::from_secs(3)),
        };
        let producer_ids = Arc::new(ProducerIds::new(Arc::new(blocks)));
        let state = quorum.state();
        let transactions =
            TransactionServices::new(&config, view, &replicas, &coordinator, &producer_ids);
        Self {
            state,
            quorum,
            controller,
            controllers,
            replicas,
            coordinator,
            transactions,
            producer_ids,
            responses: Budget::new(config.limits.all_responses_bytes),
            metrics: Arc::default(),
            config,
        }
    }

    /// Applies metadata updates to replicas and coordinators, and publishes the applied index.
    /// Starts at this broker's registration, because earlier metadata may name stale leaders.
    pub(crate) async fn follow_metadata(
        self: Arc<Self>,
        mut epoch: watch::Receiver<BrokerEpoch>,
        result: watch::Sender<i64>,
    ) {
        self.transactions.coordinator.start_timer();
        let mut state = self.state.clone();
        loop {
            let applied = state.borrow_and_update().clone();
            if includes_registration(applied.index, *epoch.borrow()) {
                let replicas = Arc::clone(&self.replicas);
                let metadata = Arc::clone(&applied.state);
                // Blocks while opening and deleting logs.
                let work = move || replicas.apply(&metadata);
                match blocking::run(work).await {
                    Ok(changes) => self.transactions.notify(&changes),
                    Err(error) => tracing::error!(%error, "cannot apply metadata"),
                }
                result.send_replace(applied.index);
            }
            let more = tokio::select! {
                biased;
                changed = state.changed() => changed.is_ok(),
                changed = epoch.changed() => changed.is_ok(),
            };
            if !more {
                return;
            }
        }
    }

    /// Shortens the session of a broker whose heartbeat connection closed, since it has probably
    /// crashed.
    pub(crate) async fn lost(&self, broker: NodeId) {
        let Some(controller) = &self.controller else { return };
        let grace_ms = u64::try_from(self.config.times.heartbeat.as_millis() * 2);
        let grace_ms = grace_ms.unwrap_or(u64::MAX);
        let result = controller.decide(move |deciding| {
            deciding.volatile.sessions.lost(broker, deciding.now, grace_ms);
            ControllerResult::nothing(())
        });
        // Ignore the error: an inactive controller has no session to shorten.
        let _ = result.await;
    }

    /// Treats the voters that are down as [lost](Self::lost) whenever this node is elected. A broker
    /// that died with the previous controller never had a connection to this one.
    pub(crate) async fn notice_dead_voters(self: Arc<Self>) {
        let (mut leadership, mut term) = (self.quorum.leadership(), 0);
        while let Ok(elected) =
            leadership.wait_for(|it| it.i_lead && it.term > term).await.map(|it| it.term)
        {
            term = elected;
            for voter in self.controllers.down(self.config.node).await {
                self.lost(voter).await;
            }
        }
    }

    /// Returns this node's current metadata image.
    pub(crate) fn image(&self) -> Arc<Metadata> {
        Arc::clone(&self.state.borrow().state)
    }

    /// Returns the metadata once any broker is unfenced, or after `limit`. A single node briefly
    /// leads nothing after startup, and clients would cache that.
    pub(crate) async fn image_once_served(&self, limit: Duration) -> Arc<Metadata> {
        let mut state = self.state.clone();
        let serves = |applied: &Applied| applied.state.0.brokers().any(|broker| !broker.fenced);
        match timeout(limit, state.wait_for(serves)).await {
            Ok(Ok(applied)) => Arc::clone(&applied.state),
            _ => self.image(),
        }
    }

    /// This node's replica of a partition.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER` if only other brokers host it, otherwise an unknown topic or
    /// partition error.
    pub(crate) fn replica(
        &self,
        topic: TopicRef<'_>,
        index: i32,
    ) -> Result<Arc<Partition>, ResponseError> {
        let image = self.image();
        let id = PartitionId { topic: topic.resolve(&image.0)?, index };
        if let Some(replica) = self.replicas.get(id) {
            return Ok(replica);
        }
        match image.0.partition(id) {
            Some(_) => Err(ResponseError::NotLeaderOrFollower),
            None => Err(ResponseError::UnknownTopicOrPartition),
        }
    }

    /// Returns a partition's leader and leader epoch from the local metadata.
    pub(crate) fn leader(&self, topic: TopicRef<'_>, index: i32) -> Option<(NodeId, LeaderEpoch)> {
        let image = self.image();
        let topic = topic.resolve(&image.0).ok()?;
        leader_of(image.0.partition(PartitionId { topic, index })?)
    }

    /// Returns the endpoints of unfenced brokers on `listener`. Falls back to this broker, so that
    /// clients always have one to retry.
    pub(crate) fn serving(&self, image: &Image, listener: &str) -> Vec<Endpoint> {
        let serving = image.brokers().filter(|broker| !broker.fenced);
        let found: Vec<Endpoint> =
            serving.filter_map(|broker| endpoint(image, broker.id, listener)).collect();
        if !found.is_empty() {
            return found;
        }
        let mine = self.config.broker_listeners().filter(|mine| mine.name == listener);
        mine.map(|mine| Endpoint {
            id: self.config.node,
            host: mine.address.host.clone(),
            port: i32::from(mine.address.port),
        })
        .collect()
    }

    /// Returns the distinct endpoints of `brokers` on `listener`.
    pub(crate) fn endpoints(
        &self,
        brokers: &[NodeId],
        listener: &str,
    ) -> impl Iterator<Item = Endpoint> + use<> {
        let image = self.image();
        let mut ids = brokers.to_vec();
        ids.sort_unstable();
        ids.dedup();
        let found: Vec<Endpoint> =
            ids.into_iter().filter_map(|id| endpoint(&image.0, id, listener)).collect();
        found.into_iter()
    }
}

/// Returns true if the metadata up to `index` includes this broker's registration.
pub(crate) fn includes_registration(index: i64, registered: BrokerEpoch) -> bool {
    registered != BrokerEpoch::BYPASS && index >= registered.0
}

pub(super) fn leader_of(partition: &PartitionState) -> Option<(NodeId, LeaderEpoch)> {
    Some((partition.leader?, partition.leader_epoch))
}

pub(super) fn rack_of(image: &Image, broker: NodeId) -> Option<StrBytes> {
    image.broker(broker)?.rack.clone().map(StrBytes::from_string)
}

/// Returns the endpoint of `broker` on `listener`.
pub fn endpoint(image: &Image, broker: NodeId, listener: &str) -> Option<Endpoint> {
    let listener = image.broker(broker)?.listener(listener)?;
    Some(Endpoint { id: broker, host: listener.host.clone(), port: i32::from(listener.port) })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Earlier metadata may name this broker as leader of partitions that it has since lost.
    #[test]
    fn metadata_before_registration_is_not_applied() {
        assert!(!includes_registration(39, BrokerEpoch(40)));
    }
}
