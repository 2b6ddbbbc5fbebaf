//! Admin operations on a running cluster: reassignments, preferred leader elections, config changes
//! and record deletion. Any broker forwards the first three to the controller.

use std::collections::BTreeMap;
use std::iter::once;
use std::ops::Range;
use std::sync::OnceLock;
use std::time::Duration;

use history::Key;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, UnregisterBrokerRequest,
};
use wire::{TopicPartition, WireError, requests, versions};

use crate::nodes::node::{NodeName, NodeSpec};
use crate::probe::client::send;
use crate::probe::identities::id_of;
use crate::probe::retries::{Retries, should_retry_write};
use crate::probe::{Placement, broker_ids, round_robin};
use crate::shared::not_done::NotDone;

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Broker-side request timeout.
const TIMEOUT_MS: i32 = 4_000;

/// An admin operation on a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Reassigns the partition to these replicas. The first is the preferred leader.
    Reassign(Vec<NodeName>),
    /// Cancels an ongoing reassignment.
    CancelReassign,
    /// Elects the preferred replica, if it is in the ISR.
    ElectPreferred,
    /// Sets a config (name, value) on the partition's topic.
    Configure(String, String),
    /// Advances the log start offset (KIP-107). Only the leader accepts this request.
    DeleteRecords(i64),
}

impl Operation {
    /// Sends the request to each broker in turn until one accepts it.
    ///
    /// # Errors
    /// Fails on a non-retriable error or after `timeout`.
    pub async fn execute(
        &self,
        nodes: &[NodeSpec],
        partition: &Key,
        timeout: Duration,
    ) -> Result<(), NotDone> {
        let Some((topic, index)) = partition.split() else {
            let message = format!("invalid partition `{partition}`: expected TOPIC-INDEX");
            return Err(NotDone::Refused(message));
        };
        until_accepted(nodes, timeout, |node| self.attempt(node, topic, index)).await
    }

    /// Sends the request to one broker and returns the error codes in its response.
    async fn attempt(
        &self,
        node: &NodeSpec,
        topic: &str,
        partition: i32,
    ) -> Result<Vec<i16>, WireError> {
        match self {
            Self::Reassign(replicas) => {
                let id = |node: &NodeName| id_of(*node);
                let ids: Vec<_> = replicas.iter().map(id).collect();
                reassign(node, topic, partition, Some(&ids)).await
            }
            Self::CancelReassign => reassign(node, topic, partition, None).await,
            Self::ElectPreferred => elect(node, Some(&[(topic.to_owned(), partition)])).await,
            Self::Configure(name, value) => {
                let request = requests::set_topic_config(topic, name, Some(value));
                let response =
                    send(node, versions::INCREMENTAL_ALTER_CONFIGS, &request, ATTEMPT_TIMEOUT)
                        .await?;
                Ok(response.responses.iter().map(|topic| topic.error_code).collect())
            }
            Self::DeleteRecords(before) => {
                let request = requests::delete_records(topic, partition, *before, TIMEOUT_MS);
                let response =
                    send(node, versions::DELETE_RECORDS, &request, ATTEMPT_TIMEOUT).await?;
                let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                Ok(partitions.map(|partition| partition.error_code).collect())
            }
        }
    }
}

/// Runs a preferred leader election for all partitions, including `__consumer_offsets`, as
/// automatic leader rebalancing does.
///
/// # Errors
/// Fails on a non-retriable error or after `timeout`.
pub async fn elect_preferred_leaders(nodes: &[NodeSpec], timeout: Duration) -> Result<(), NotDone> {
    until_accepted(nodes, timeout, |node| elect(node, None)).await
}

/// Like [`elect_preferred_leaders`], for only these partitions.
pub async fn elect_preferred_leaders_of(
    nodes: &[NodeSpec],
    partitions: &[Key],
    timeout: Duration,
) -> Result<(), NotDone> {
    let partitions = partitions.iter().filter_map(Key::split);
    let partitions: Vec<_> = partitions.map(|(topic, index)| (topic.to_owned(), index)).collect();
    until_accepted(nodes, timeout, |node| elect(node, Some(&partitions))).await
}

/// Sets or deletes a dynamic config of `broker`, or the default of all brokers if it is `None`.
///
/// # Errors
/// Fails on a non-retriable error or after `timeout`.
pub async fn set_broker_config(
    nodes: &[NodeSpec],
    broker: Option<&NodeSpec>,
    (name, value): (&str, Option<&str>),
    timeout: Duration,
) -> Result<(), NotDone> {
    let id = broker.map_or_default(|broker| id_of(broker.name).to_string());
    let request = &requests::set_broker_config(&id, name, value);
    // A broker validates its own configs before it forwards the request.
    until_accepted(broker.map_or(nodes, std::slice::from_ref), timeout, |node| async move {
        let response =
            send(node, versions::INCREMENTAL_ALTER_CONFIGS, request, ATTEMPT_TIMEOUT).await?;
        Ok(response.responses.iter().map(|resource| resource.error_code).collect())
    })
    .await
}

/// Removes the registration of `broker`.
///
/// # Errors
/// Fails on a non-retriable error or after `timeout`.
pub async fn unregister_broker(
    nodes: &[NodeSpec],
    broker: NodeName,
    timeout: Duration,
) -> Result<(), NotDone> {
    let id = BrokerId(id_of(broker));
    let request = &UnregisterBrokerRequest::default().with_broker_id(id);
    until_accepted(nodes, timeout, |node| async move {
        Ok(vec![send(node, 0..=0, request, ATTEMPT_TIMEOUT).await?.error_code])
    })
    .await
}

/// Adds `count` partitions to `topic`, and returns their indices.
///
/// # Errors
/// Fails on a non-retriable error or after `timeout`.
pub async fn add_partitions(
    nodes: &[NodeSpec],
    topic: &str,
    count: u16,
    placement: Placement,
    timeout: Duration,
) -> Result<Range<i32>, NotDone> {
    // Every attempt requests the same total, so that a retry cannot add partitions twice.
    let added = &OnceLock::new();
    until_accepted(nodes, timeout, |node| async move {
        let lookup = requests::metadata(&[topic]);
        let metadata = send(node, versions::METADATA, &lookup, ATTEMPT_TIMEOUT).await?;
        let Some(known) = metadata.topics.iter().find(|it| !it.partitions.is_empty()) else {
            return Ok(vec![ResponseError::UnknownTopicOrPartition.code()]);
        };
        let existing = i32::try_from(known.partitions.len()).unwrap_or(i32::MAX);
        let total = added.get_or_init(|| existing..existing.saturating_add(count.into())).end;
        if existing >= total {
            return Ok(Vec::new());
        }
        // CreatePartitions requires as many replicas as partition 0 has.
        let first = known.partitions.iter().find(|it| it.partition_index == 0);
        let replicas = first
            .filter(|_| placement == Placement::RoundRobin)
            .map(|it| round_robin(existing..total, it.replica_nodes.len(), &broker_ids(nodes)));
        let topics = vec![requests::new_partitions(topic, total, replicas.as_deref())];
        let request = requests::create_partitions(topics, TIMEOUT_MS);
        let response = send(node, versions::CREATE_PARTITIONS, &request, ATTEMPT_TIMEOUT).await?;
        Ok(response.results.iter().map(|result| result.error_code).collect())
    })
    .await?;
    Ok(added.get().cloned().unwrap_or_default())
}

/// Reassigns several partitions in one request. Skips those whose topic was deleted.
pub(crate) async fn reassign_all(
    nodes: &[NodeSpec],
    targets: &BTreeMap<Key, Vec<NodeName>>,
    timeout: Duration,
) -> Result<(), NotDone> {
    let mut request = AlterPartitionReassignmentsRequest::default().with_timeout_ms(TIMEOUT_MS);
    for (key, replicas) in targets {
        let Some((topic, partition)) = key.split() else { continue };
        let ids: Vec<_> = replicas.iter().copied().map(id_of).collect();
        for entry in requests::reassignment(topic, partition, Some(&ids)).topics {
            match request.topics.iter_mut().rfind(|it| it.name == entry.name) {
                Some(known) => known.partitions.extend(entry.partitions),
                None => request.topics.push(entry),
            }
        }
    }
    let request = &request;
    until_accepted(nodes, timeout, |node| async move {
        let mut codes = send_reassignments(node, request).await?;
        codes.retain(|code| *code != ResponseError::UnknownTopicOrPartition.code());
        Ok(codes)
    })
    .await
}

async fn reassign(
    node: &NodeSpec,
    topic: &str,
    partition: i32,
    replicas: Option<&[i32]>,
) -> Result<Vec<i16>, WireError> {
    send_reassignments(node, &requests::reassignment(topic, partition, replicas)).await
}

async fn send_reassignments(
    node: &NodeSpec,
    request: &AlterPartitionReassignmentsRequest,
) -> Result<Vec<i16>, WireError> {
    let response = send(node, versions::ALTER_REASSIGNMENTS, request, ATTEMPT_TIMEOUT).await?;
    let results = response.responses.iter().flat_map(|topic| &topic.partitions);
    Ok(once(response.error_code).chain(results.map(|result| result.error_code)).collect())
}

async fn elect(
    node: &NodeSpec,
    partitions: Option<&[TopicPartition]>,
) -> Result<Vec<i16>, WireError> {
    let request = requests::elect_leaders(partitions, TIMEOUT_MS);
    let response = send(node, versions::ELECT_LEADERS, &request, ATTEMPT_TIMEOUT).await?;
    let results =
        response.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
    Ok(once(response.error_code).chain(results.map(|result| result.error_code)).collect())
}

async fn until_accepted<'a, F: Future<Output = Result<Vec<i16>, WireError>>>(
    nodes: &'a [NodeSpec],
    timeout: Duration,
    attempt: impl Fn(&'a NodeSpec) -> F,
) -> Result<(), NotDone> {
    let mut retries = Retries::new(nodes, timeout);
    while let Some(node) = retries.next_broker().await {
        retries.last_error = match attempt(node).await.map(first_error) {
            Ok(None) => return Ok(()),
            Ok(Some(error)) if should_retry_write(error) => format!("{}: {error}", node.name),
            Ok(Some(error)) => return Err(NotDone::Refused(format!("{}: {error}", node.name))),
            Err(error) => error.to_string(),
        };
    }
    Err(retries.timed_out("the admin request"))
}

/// Returns the first error other than `ELECTION_NOT_NEEDED`.
fn first_error(codes: Vec<i16>) -> Option<ResponseError> {
    let mut errors = codes.into_iter().filter_map(ResponseError::try_from_code);
    errors.find(|error| *error != ResponseError::ElectionNotNeeded)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;
    use std::path::Path;

    use super::*;

    /// Returns the outcome of a request whose first attempt fails with `error`.
    async fn after(error: ResponseError) -> Result<(), NotDone> {
        let (nodes, codes) =
            ([NodeSpec::sample(1, Path::new("/r"))], Cell::new(vec![error.code()]));
        until_accepted(&nodes, Duration::from_secs(60), |_| ready(Ok(codes.take()))).await
    }

    #[tokio::test]
    async fn failure_to_forward_is_retried_but_a_rejection_is_not() {
        assert!(after(ResponseError::UnknownServerError).await.is_ok());
        let rejected = after(ResponseError::InvalidReplicaAssignment).await;
        assert!(matches!(rejected, Err(NotDone::Refused(_))));
    }
}
