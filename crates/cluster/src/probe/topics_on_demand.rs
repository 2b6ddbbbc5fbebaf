//! Topics of brokers that create them without a `CreateTopics` request.

use std::collections::BTreeSet;
use std::time::Duration;

use kafka_protocol::messages::MetadataResponse;
use wire::requests;

use super::client::send;
use super::retries::Retries;
use super::topics::TopicSpec;
use super::versions;
use crate::nodes::node::NodeSpec;
use crate::shared::not_done::NotDone;

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the names of all topics. A request that names one might create it.
pub async fn existing_topics(
    nodes: &[NodeSpec],
    timeout: Duration,
) -> Result<BTreeSet<String>, NotDone> {
    let (request, mut retries) = (requests::metadata_of_all_topics(), Retries::new(nodes, timeout));
    while let Some(node) = retries.next_broker().await {
        match send(node, versions::METADATA, &request, ATTEMPT_TIMEOUT).await {
            Ok(response) => {
                let names = response.topics.into_iter().filter_map(|topic| topic.name);
                return Ok(names.map(|name| name.0.to_string()).collect());
            }
            Err(error) => retries.last_error = error.to_string(),
        }
    }
    Err(retries.timed_out("the listing of topics"))
}

/// Requests the metadata of `topics` with auto-creation, until they exist.
///
/// # Errors
/// Fails at once if a topic gets too few partitions.
pub async fn create_on_demand(
    nodes: &[NodeSpec],
    topics: &[TopicSpec],
    timeout: Duration,
) -> Result<(), NotDone> {
    let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    let request = requests::metadata(&names).with_allow_auto_topic_creation(true);
    let mut retries = Retries::new(nodes, timeout);
    while let Some(node) = retries.next_broker().await {
        retries.last_error = match send(node, versions::METADATA, &request, ATTEMPT_TIMEOUT).await {
            Ok(response) => match first_missing(&response, topics)? {
                Some(name) => {
                    format!("{} has no topic {name}; enable its auto-creation", node.name)
                }
                None => return Ok(()),
            },
            Err(error) => error.to_string(),
        };
    }
    Err(retries.timed_out("topic creation through Metadata"))
}

fn first_missing<'a>(
    response: &MetadataResponse,
    topics: &'a [TopicSpec],
) -> Result<Option<&'a str>, NotDone> {
    for TopicSpec { name, partitions, .. } in topics {
        let listed = Some(requests::topic_name(name));
        let found = response.topics.iter().find(|topic| topic.name == listed);
        let count = found.map_or(0, |topic| topic.partitions.len());
        if count == 0 {
            return Ok(Some(name));
        }
        if i32::try_from(count).is_ok_and(|count| count < *partitions) {
            return Err(NotDone::Refused(format!(
                "the brokers lack CreateTopics, and gave topic {name} only {count} of {partitions} \
                 partitions; use --partitions {count}"
            )));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use kafka_protocol::messages::metadata_response::{
        MetadataResponsePartition, MetadataResponseTopic,
    };

    use super::*;

    #[test]
    fn topic_must_have_at_least_the_planned_partitions() {
        let (name, config) = ("t".to_owned(), BTreeMap::new());
        let topics = [TopicSpec { name, partitions: 2, replication_factor: 1, config }];
        let with = |count| {
            let topic = MetadataResponseTopic::default()
                .with_name(Some(requests::topic_name("t")))
                .with_partitions(vec![MetadataResponsePartition::default(); count]);
            first_missing(&MetadataResponse::default().with_topics(vec![topic]), &topics)
        };
        assert_eq!((with(0).unwrap(), with(2).unwrap()), (Some("t"), None));
        assert!(with(1).unwrap_err().to_string().ends_with("use --partitions 1"));
    }
}
