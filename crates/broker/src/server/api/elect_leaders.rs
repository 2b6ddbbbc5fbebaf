//! ElectLeaders, handled by the active controller.

use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use kafka_protocol::messages::{
    ElectLeadersRequest, ElectLeadersResponse, TopicName, elect_leaders_request,
};
use kafka_protocol::protocol::StrBytes;
use replication::controller::{ControllerError, election};
use replication::types::{PartitionId, TopicId};
use uuid::Uuid;

use super::controller_decision::{decide, message};
use super::controllers::code;
use crate::controller::ControllerResult;
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, error_codes, handled_by};
use crate::server::services::NodeServices;
use crate::wire::field::{Request, array, int8, int32, int32s, string};

pub(in crate::server) static ELECT_LEADERS: ServedApi = ServedApi::by_active_controller(
    (0, 2),
    Request::of::<ElectLeadersRequest>(&[
        int8("election_type").since(1),
        array("topic_partitions")
            .nullable()
            .of::<elect_leaders_request::TopicPartitions>(&[string("topic"), int32s("partitions")]),
        int32("timeout_ms"),
    ]),
    handled_by!(elect_leaders),
    |body, version| {
        error_codes(body, version, |response: ElectLeadersResponse| vec![response.error_code])
    },
);

/// An election result. The outer `Err` means that the controller made no decision.
type Elected = Result<Result<(), ControllerError>, ResponseError>;

/// Runs preferred (type 0) or unclean (type 1) elections.
async fn elect_leaders(
    request: ElectLeadersRequest,
    incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> ElectLeadersResponse {
    let unclean = request.election_type == 1;
    let metadata = services.image();
    let requested: Vec<(String, i32)> = match &request.topic_partitions {
        Some(topics) => topics
            .iter()
            .flat_map(|topic| {
                topic.partitions.iter().map(|index| (topic.topic.to_string(), *index))
            })
            .collect(),
        None => metadata
            .0
            .topics()
            .flat_map(|topic| topic.partitions.keys().map(|index| (topic.name.clone(), *index)))
            .collect(),
    };
    let all = request.topic_partitions.is_none();
    let elect = |name, index| elect(services, name, index, unclean);
    elect_each(requested, all, incoming.header.api_version, elect).await
}

async fn elect(services: &NodeServices, topic: String, index: i32, unclean: bool) -> Elected {
    decide(services, move |deciding| {
        let topic = deciding.cluster.image.topic_by_name(&topic).map(|topic| topic.id);
        let id = PartitionId { topic: topic.unwrap_or(TopicId(Uuid::nil())), index };
        match election::elect(deciding.cluster, id, unclean) {
            Ok(record) => ControllerResult { records: vec![record], answer: Ok(()) },
            Err(error) => ControllerResult::nothing(Err(error)),
        }
    })
    .await
}

/// Runs the elections sequentially. If `all` partitions were requested, the response omits those
/// that need no election.
async fn elect_each<F: Future<Output = Elected>>(
    requested: Vec<(String, i32)>,
    all: bool,
    api_version: i16,
    elect: impl Fn(String, i32) -> F,
) -> ElectLeadersResponse {
    let mut results: Vec<ReplicaElectionResult> = Vec::new();
    for (name, index) in requested {
        let result = PartitionResult::default().with_partition_id(index);
        let result = match elect(name.clone(), index).await {
            // Version 0 has no top-level error code. Earlier successful elections must also be
            // reported.
            Err(error) if api_version == 0 || !results.is_empty() => {
                result.with_error_code(error.code())
            }
            Err(error) => return ElectLeadersResponse::default().with_error_code(error.code()),
            Ok(Err(error)) if all && code(error.code()) == ResponseError::ElectionNotNeeded => {
                continue;
            }
            Ok(Err(error)) => {
                result.with_error_code(error.code()).with_error_message(Some(message(&error)))
            }
            Ok(Ok(())) => result,
        };
        match results.last_mut().filter(|known| known.topic.as_str() == name) {
            Some(known) => known.partition_result.push(result),
            None => results.push(
                ReplicaElectionResult::default()
                    .with_topic(TopicName(StrBytes::from_string(name)))
                    .with_partition_result(vec![result]),
            ),
        }
    }
    ElectLeadersResponse::default().with_replica_election_results(results)
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use replication::controller::ErrorKind;

    use super::*;

    /// The controller loses leadership after the election for partition 0.
    #[tokio::test]
    async fn elections_before_controller_failover_are_reported() {
        let result = |requested: &[i32]| {
            let requested = requested.iter().map(|index| ("t".to_owned(), *index)).collect();
            let elect = |_, index| {
                ready(if index == 0 { Ok(Ok(())) } else { Err(ResponseError::NotController) })
            };
            elect_each(requested, false, 2, elect)
        };
        let (response, rejected) = (result(&[0, 1]).await, ResponseError::NotController.code());
        let of_partitions = &response.replica_election_results[0].partition_result;
        let codes: Vec<i16> = of_partitions.iter().map(|it| it.error_code).collect();
        assert_eq!((response.error_code, codes), (0, vec![0, rejected]));
        assert_eq!(result(&[1]).await.error_code, rejected, "no election took place");
    }

    /// Partition 0 needs no election, and partition 1 does.
    async fn elected_in_all() -> Vec<i32> {
        let not_needed = || {
            ControllerError::new(ErrorKind::ElectionNotNeeded, "the partition already has a leader")
        };
        let elect = |_, index| ready(Ok(if index == 0 { Err(not_needed()) } else { Ok(()) }));
        let requested = (0..2).map(|index| ("t".to_owned(), index)).collect();
        let response = elect_each(requested, true, 2, elect).await;
        let topics = response.replica_election_results.iter();
        topics.flat_map(|topic| &topic.partition_result).map(|it| it.partition_id).collect()
    }

    #[tokio::test]
    async fn election_continues_past_partition_that_needs_none() {
        assert_eq!(elected_in_all().await, [1]);
    }
}
