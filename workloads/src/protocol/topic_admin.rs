//! Admin requests about topics, sent to any broker.

use std::collections::BTreeMap;

use history::Key;
use history::observation::Reassignment;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::ListPartitionReassignmentsRequest;
use wire::{Router, WireError, check_code, requests, versions};

use super::metadata_query::broker_ids;
use super::observe::omitted;

/// The `timeout_ms` of admin requests, shorter than the client's own timeout.
pub(crate) const TIMEOUT_MS: i32 = 1_500;

/// Creates a topic with one partition unless it exists. Returns the error code.
pub(crate) async fn create_topic(
    router: &mut Router,
    name: &str,
    configs: &[(&'static str, String)],
) -> Result<i16, WireError> {
    let topic = requests::new_topic(name, 1, -1).with_configs(requests::topic_configs(configs));
    let request = requests::create_topics(vec![topic], TIMEOUT_MS);
    let response = router.send_to_any(versions::CREATE_TOPICS, &request).await?;
    let code = response.topics.first().ok_or_else(|| omitted(name))?.error_code;
    Ok(if code == ResponseError::TopicAlreadyExists.code() { 0 } else { code })
}

/// Sets a topic config, or deletes it if `value` is `None`. Returns the error code.
pub(crate) async fn alter_config(
    router: &mut Router,
    topic: &str,
    name: &str,
    value: Option<&str>,
) -> Result<i16, WireError> {
    let response = router
        .send_to_any(
            versions::INCREMENTAL_ALTER_CONFIGS,
            &requests::set_topic_config(topic, name, value),
        )
        .await?;
    Ok(response.responses.first().ok_or_else(|| omitted(topic))?.error_code)
}

/// Lists the reassignments in progress.
pub(crate) async fn list_reassignments(
    router: &mut Router,
) -> Result<BTreeMap<Key, Reassignment>, WireError> {
    let request =
        ListPartitionReassignmentsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(None);
    let response = router.send_to_any(versions::LIST_REASSIGNMENTS, &request).await?;
    check_code("ListPartitionReassignments", response.error_code)?;
    let listed = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| {
            let state = Reassignment {
                adding: broker_ids(&partition.adding_replicas),
                removing: broker_ids(&partition.removing_replicas),
            };
            (Key::new(topic.name.as_str(), partition.partition_index), state)
        })
    });
    Ok(listed.collect())
}
