//! Sends `AlterPartition` requests one at a time, batching all pending ISR changes (R16).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use kafka_protocol::messages::alter_partition_response::PartitionData as PartitionResponse;
use kafka_protocol::messages::{AlterPartitionRequest, BrokerId};
use replication::partition::{AlterPartitionError, AlterPartitionOk, IsrProposal};
use replication::types::{
    BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, PartitionId, Recovery, TopicId,
};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use tracing::{debug, warn};

use crate::net::controllers::Controllers;
use crate::replica::partition::Proposed;

/// Delay before a retry.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
const VERSION: i16 = 3;

/// Sends proposals to the controller until the channel closes.
pub(crate) async fn run(
    me: NodeId,
    mut proposals: mpsc::UnboundedReceiver<Proposed>,
    broker_epoch: watch::Receiver<BrokerEpoch>,
    controllers: Arc<Controllers>,
    limit: Duration,
) {
    let mut pending: BTreeMap<PartitionId, Proposed> = BTreeMap::new();
    loop {
        if pending.is_empty() {
            let Some(first) = proposals.recv().await else { return };
            pending.insert(first.partition.id, first);
        }
        while let Ok(next) = proposals.try_recv() {
            enqueue(&mut pending, next);
        }
        let epoch = *broker_epoch.borrow();
        let request = request(me, epoch, pending.values());
        match controllers.call(VERSION, &request, limit).await {
            Ok(response) if response.error_code.is_ok() => {
                let results = response.topics.iter().flat_map(|topic| {
                    topic.partitions.iter().map(|partition| (TopicId(topic.topic_id), partition))
                });
                let mut retry = false;
                for (topic, reply) in results {
                    let id = PartitionId { topic, index: reply.partition_index };
                    let Some(proposed) = pending.remove(&id) else { continue };
                    if proposed.partition.on_response(&proposed.proposal, outcome(reply)) {
                        retry = true;
                        pending.insert(id, proposed);
                    }
                }
                if !retry {
                    continue;
                }
            }
            Ok(response) => {
                let error = response.error_code.err();
                debug!(?error, "AlterPartition rejected by the controller; retrying");
            }
            Err(error) => warn!(%error, "AlterPartition failed; retrying"),
        }
        sleep(RETRY_BACKOFF).await;
        // Drop proposals from past leader epochs.
        pending.retain(|_, proposed| is_current(proposed));
    }
}

pub(super) fn enqueue(pending: &mut BTreeMap<PartitionId, Proposed>, next: Proposed) {
    if pending.get(&next.partition.id).is_none_or(|queued| replaces(&next, queued)) {
        pending.insert(next.partition.id, next);
    }
}

/// Returns true unless `next` is the older of a partition's two proposals. They are queued outside
/// its lock, so they can arrive in either order.
pub(super) fn replaces(next: &Proposed, queued: &Proposed) -> bool {
    let epochs = |it: &Proposed| (it.proposal.leader_epoch, it.proposal.partition_epoch);
    epochs(next) >= epochs(queued)
}

pub(super) fn is_current(proposed: &Proposed) -> bool {
    let progress = proposed.partition.progress();
    progress.leads && !progress.closed && progress.leader_epoch == proposed.proposal.leader_epoch
}

fn request<'a>(
    me: NodeId,
    epoch: BrokerEpoch,
    pending: impl Iterator<Item = &'a Proposed>,
) -> AlterPartitionRequest {
    let mut topics: BTreeMap<TopicId, Vec<PartitionData>> = BTreeMap::new();
    for Proposed { partition, proposal } in pending {
        topics
            .entry(partition.id.topic)
            .or_default()
            .push(partition_data(partition.id.index, proposal));
    }
    AlterPartitionRequest::default()
        .with_broker_id(BrokerId(me.0))
        .with_broker_epoch(epoch.0)
        .with_topics(
            topics
                .into_iter()
                .map(|(topic, partitions)| {
                    TopicData::default().with_topic_id(topic.0).with_partitions(partitions)
                })
                .collect(),
        )
}

fn partition_data(index: i32, proposal: &IsrProposal) -> PartitionData {
    let isr = proposal.isr.iter().map(|(id, epoch)| {
        BrokerState::default().with_broker_id(BrokerId(id.0)).with_broker_epoch(epoch.0)
    });
    PartitionData::default()
        .with_partition_index(index)
        .with_leader_epoch(proposal.leader_epoch.0)
        .with_new_isr_with_epochs(isr.collect())
        .with_leader_recovery_state(match proposal.recovery {
            Recovery::Recovered => 0,
            Recovery::Recovering => 1,
        })
        .with_partition_epoch(proposal.partition_epoch.0)
}

/// Converts a partition response for the leader state machine (R11, R14 to R16).
pub(super) fn outcome(
    response: &PartitionResponse,
) -> Result<AlterPartitionOk, AlterPartitionError> {
    let Some(error) = response.error_code.err() else {
        return Ok(AlterPartitionOk {
            leader_epoch: LeaderEpoch(response.leader_epoch),
            partition_epoch: PartitionEpoch(response.partition_epoch),
            isr: response.isr.iter().map(|id| NodeId(id.0)).collect(),
            recovery: match response.leader_recovery_state {
                1 => Recovery::Recovering,
                _ => Recovery::Recovered,
            },
        });
    };
    Err(match error {
        ResponseError::UnknownTopicOrPartition => AlterPartitionError::UnknownTopicOrPartition,
        ResponseError::UnknownTopicId => AlterPartitionError::UnknownTopicId,
        ResponseError::FencedLeaderEpoch => AlterPartitionError::FencedLeaderEpoch,
        ResponseError::InvalidUpdateVersion => AlterPartitionError::InvalidUpdateVersion,
        ResponseError::InvalidRequest => AlterPartitionError::InvalidRequest,
        ResponseError::NewLeaderElected => AlterPartitionError::NewLeaderElected,
        ResponseError::OperationNotAttempted => AlterPartitionError::OperationNotAttempted,
        ResponseError::IneligibleReplica => AlterPartitionError::IneligibleReplica,
        _ => AlterPartitionError::Other,
    })
}

#[cfg(test)]
mod tests {
    use replication::partition::ProposalKind;

    use super::*;
    use crate::replica::tests::edge_cases::leader_with;

    #[test]
    fn r16_late_proposal_does_not_replace_a_newer_one() {
        let (leader, mut pending) = (leader_with(1), BTreeMap::new());
        for (arrives, queued) in [((1, 6), (1, 6)), ((1, 5), (1, 6)), ((2, 7), (2, 7))] {
            let proposal = IsrProposal {
                kind: ProposalKind::Expand(NodeId(2)),
                leader_epoch: LeaderEpoch(arrives.0),
                partition_epoch: PartitionEpoch(arrives.1),
                isr: Vec::new(),
                recovery: Recovery::Recovered,
            };
            enqueue(&mut pending, Proposed { partition: Arc::clone(&leader.partition), proposal });
            let proposal = &pending[&leader.partition.id].proposal;
            assert_eq!((proposal.leader_epoch.0, proposal.partition_epoch.0), queued);
        }
    }
}
