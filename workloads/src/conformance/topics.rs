//! Checks topic administration: creation, config changes, added partitions, deletion and
//! recreation.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::alter_configs_request::{
    AlterConfigsResource as ReplacedTopic, AlterableConfig as ReplacedConfig,
};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{
    AlterConfigsRequest, BrokerId, CreatePartitionsRequest, DescribeLogDirsRequest,
    ElectLeadersRequest, IncrementalAlterConfigsRequest,
};
use kafka_protocol::protocol::StrBytes;
use wire::requests::{LATEST, Member, config_op, resource, topic_name};
use wire::versions::Versions;
use wire::{requests, versions};

use super::attempt::{Attempt, Leader};
use super::batches::{lookup_offset, record, single, write_first};
use super::commits::Offset;
use super::coordinator::find;
use super::exchange::TIMEOUT_MS;
use super::observation::Abort;
use super::{commits, reassignment};
use crate::clients::protocol::configs::topic_overrides;
use crate::shared::clock::now_ms;

const DESCRIBE_LOG_DIRS_VERSIONS: Versions = 1..=4;

pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let topic = attempt.name.clone();
    let replicas = create_with_assignment(attempt, &topic).await?;
    check_rejections(attempt, &topic).await?;
    configure(attempt, &topic).await?;
    replace_configs(attempt, &topic).await?;
    add_partition(attempt, &topic, replicas).await?;
    produce_and_commit(attempt, &topic).await?;
    reassignment::run(attempt, &topic).await?;
    delete(attempt, &topic).await?;
    recreate(attempt, &topic).await
}

/// Produces a record and commits the offset after it.
async fn produce_and_commit(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    let check = "produce-first-batch";
    let brokers = attempt.brokers(check).await?;
    let broker = attempt.any_broker();
    let known = attempt.partitions(check, &broker, topic).await?.unwrap_or_default();
    let leader = known.first().and_then(|entry| brokers.get(&entry.leader_id.0));
    let Some(leader) = leader else {
        return Err(Abort::no_leader(check, &broker));
    };
    attempt.await_serving(leader, &(topic.to_owned(), 0)).await?;
    let entry = record(now_ms(), [Some("a"), Some("1")], &[]);
    write_first(attempt, leader, &single(topic, entry)?).await?;
    let group = find(attempt).await?;
    let offset = Offset { topic, next: 1, note: "" };
    commits::commit(attempt, "commit", &group, &Member::unjoined(), offset, None).await
}

/// Checks that a recreated topic inherits no records, configs or committed offsets.
async fn recreate(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    let led = attempt.prepare_topic(topic, 1, &[]).await?;
    let check = "recreated-end-offset";
    for Leader { address, .. } in &led {
        let end = lookup_offset(attempt, check, address, &(topic.to_owned(), 0), LATEST).await?;
        attempt.compare(check, address, &0, &end);
    }
    let check = "recreated-configs";
    await_configs(attempt, check, topic, &BTreeMap::new()).await?;
    let group = find(attempt).await?;
    let check = "recreated-group-offsets";
    commits::committed(attempt, check, &group, None).await
}

/// Creates a topic with an explicit assignment and returns the replicas of each partition.
async fn create_with_assignment(
    attempt: &mut Attempt,
    topic: &str,
) -> Result<Vec<Vec<i32>>, Abort> {
    let check = "create-with-assignment";
    let brokers: Vec<i32> = attempt.brokers(check).await?.into_keys().collect();
    let on = |mut ids: Vec<i32>| {
        ids.truncate(2);
        ids
    };
    let replicas = vec![on(brokers.clone()), on(brokers.iter().rev().copied().collect::<Vec<_>>())];
    let new =
        requests::new_assigned_topic(topic, &replicas).with_configs(requests::topic_configs(&[
            ("retention.ms", "-1"),
            ("cleanup.policy", "compact"),
        ]));
    create(attempt, check, new, false, None).await?;
    for broker in attempt.addresses.clone() {
        let actual = async |attempt: &Attempt| {
            let known = attempt.partitions(check, &broker, topic).await?.unwrap_or_default();
            let actual = known.iter().map(|entry| {
                let ids = entry.replica_nodes.iter().map(|node| node.0);
                (entry.leader_id.0, ids.collect::<Vec<_>>())
            });
            Ok(actual.collect::<Vec<_>>())
        };
        let expected = replicas.iter().map(|ids| (ids.first().copied().unwrap_or(-1), ids.clone()));
        let expected: Vec<_> = expected.collect();
        attempt.eventually(check, &broker, &expected, actual).await?;
    }
    Ok(replicas)
}

async fn create(
    attempt: &mut Attempt,
    check: &'static str,
    topic: CreatableTopic,
    only_validate: bool,
    expected: Option<Error>,
) -> Result<(), Abort> {
    let request =
        requests::create_topics(vec![topic], TIMEOUT_MS).with_validate_only(only_validate);
    let broker = attempt.any_broker();
    let response = attempt.send(check, &broker, versions::CREATE_TOPICS, &request).await?;
    for created in &response.topics {
        attempt.code(check, &broker, expected, created.error_code)?;
    }
    Ok(())
}

/// Checks that invalid `CreateTopics` requests are rejected and that `validate_only` creates
/// nothing.
async fn check_rejections(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    let name = |end: &str| topic_name(&format!("{topic}{end}"));
    let new =
        |end: &str, partitions, replicas| requests::new_topic(&name(end), partitions, replicas);
    let bad = [("retention.ms", "soon")];
    for (check, topic, expected) in [
        ("create-existing", new("", 1, -1), Error::TopicAlreadyExists),
        ("create-invalid-name", new(" b", 1, -1), Error::InvalidTopicException),
        ("create-without-partitions", new("-b", 0, -1), Error::InvalidPartitions),
        ("create-too-many-replicas", new("-b", 1, 200), Error::InvalidReplicationFactor),
        (
            "create-invalid-config",
            new("-b", 1, -1).with_configs(requests::topic_configs(&bad)),
            Error::InvalidConfig,
        ),
    ] {
        create(attempt, check, topic, false, Some(expected)).await?;
    }
    let check = "create-validate-only";
    create(attempt, check, new("-b", 1, -1), true, None).await?;
    let broker = attempt.any_broker();
    let known = attempt.partitions(check, &broker, &name("-b").0).await?;
    attempt.compare(check, &broker, &None, &known.map(|known| known.len()));
    Ok(())
}

/// Builds an `IncrementalAlterConfigs` request for one topic config.
pub(super) fn alter_config_request(
    topic: &str,
    config: &str,
    operation: i8,
    value: Option<&str>,
) -> IncrementalAlterConfigsRequest {
    let change = requests::config_change(config, operation, value);
    requests::alter_configs(vec![requests::config_changes(resource::TOPIC, topic, vec![change])])
}

/// Builds an `AlterConfigs` request that makes `config` the topic's only override.
pub(super) fn replace_configs_request(
    topic: &str,
    config: &str,
    value: &str,
) -> AlterConfigsRequest {
    let config = ReplacedConfig::default()
        .with_name(StrBytes::from_string(config.to_owned()))
        .with_value(Some(StrBytes::from_string(value.to_owned())));
    let replaced = ReplacedTopic::default()
        .with_resource_type(resource::TOPIC)
        .with_resource_name(StrBytes::from_string(topic.to_owned()))
        .with_configs(vec![config]);
    AlterConfigsRequest::default().with_resources(vec![replaced])
}

/// Builds a `CreatePartitions` request for a total of `count` partitions.
pub(super) fn add_partitions_request(topic: &str, count: i32) -> CreatePartitionsRequest {
    requests::create_partitions(vec![requests::new_partitions(topic, count, None)], TIMEOUT_MS)
}

/// Builds a preferred leader election request for one partition.
pub(super) fn election_request(topic: &str, partition: i32) -> ElectLeadersRequest {
    requests::elect_leaders(Some(&[(topic.to_owned(), partition)]), TIMEOUT_MS)
}

async fn configure(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    for (check, change, value, policy) in [
        ("config-append", config_op::APPEND, Some("delete"), Some("compact,delete")),
        ("config-subtract", config_op::SUBTRACT, Some("compact"), Some("delete")),
        ("config-set", config_op::SET, Some("compact"), Some("compact")),
        ("config-delete", config_op::DELETE, None, None),
        ("config-append-to-default", config_op::APPEND, Some("compact"), Some("delete,compact")),
        ("config-delete", config_op::DELETE, None, None),
    ] {
        let request = alter_config_request(topic, "cleanup.policy", change, value);
        let broker = attempt.any_broker();
        let response =
            attempt.send(check, &broker, versions::INCREMENTAL_ALTER_CONFIGS, &request).await?;
        for changed in &response.responses {
            attempt.code(check, &broker, None, changed.error_code)?;
        }
        let stays = ("retention.ms".to_owned(), "-1".to_owned());
        let expected = policy.map(|policy| ("cleanup.policy".to_owned(), policy.to_owned()));
        let expected: BTreeMap<_, _> = expected.into_iter().chain([stays]).collect();
        await_configs(attempt, check, topic, &expected).await?;
    }
    Ok(())
}

/// Checks that the legacy `AlterConfigs` API removes all other overrides.
async fn replace_configs(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    let check = "config-replace";
    let request = replace_configs_request(topic, "flush.ms", "70000");
    let broker = attempt.any_broker();
    let response = attempt.send(check, &broker, versions::ALTER_CONFIGS, &request).await?;
    for replaced in &response.responses {
        attempt.code(check, &broker, None, replaced.error_code)?;
    }
    let expected = BTreeMap::from([("flush.ms".to_owned(), "70000".to_owned())]);
    await_configs(attempt, check, topic, &expected).await
}

/// Waits until every broker reports `expected` as the topic's config overrides.
async fn await_configs(
    attempt: &mut Attempt,
    check: &'static str,
    topic: &str,
    expected: &BTreeMap<String, String>,
) -> Result<(), Abort> {
    for broker in attempt.addresses.clone() {
        let actual = async |attempt: &Attempt| {
            attempt
                .describe_configs(check, &broker, &requests::describe_topic_configs(topic, None))
                .await
                .map(topic_overrides)
        };
        attempt.eventually(check, &broker, expected, actual).await?;
    }
    Ok(())
}

/// Adds a partition and checks `DescribeLogDirs` against the replica assignment.
async fn add_partition(
    attempt: &mut Attempt,
    topic: &str,
    replicas: Vec<Vec<i32>>,
) -> Result<(), Abort> {
    let broker = attempt.any_broker();
    for (check, count, expected) in
        [("shrink-partitions", 1, Some(Error::InvalidPartitions)), ("add-partition", 3, None)]
    {
        let request = add_partitions_request(topic, count);
        let response = attempt.send(check, &broker, versions::CREATE_PARTITIONS, &request).await?;
        for grown in &response.results {
            attempt.code(check, &broker, expected, grown.error_code)?;
        }
    }
    let check = "describe-log-dirs";
    let addresses = attempt.brokers(check).await?;
    for (id, broker) in addresses {
        let logs = async |attempt: &Attempt| {
            let known = attempt.partitions(check, &broker, topic).await?.unwrap_or_default();
            let request = DescribeLogDirsRequest::default().with_topics(None);
            let response =
                attempt.send(check, &broker, DESCRIBE_LOG_DIRS_VERSIONS, &request).await?;
            let topics = response.results.iter().flat_map(|dir| &dir.topics);
            let of_topic = topics.filter(|entry| entry.name.0.as_str() == topic);
            let logs =
                of_topic.flat_map(|entry| &entry.partitions).map(|entry| entry.partition_index);
            // The controller chooses the replicas of the new partition.
            let own = known.iter().filter(|entry| entry.replica_nodes.contains(&BrokerId(id)));
            let own: BTreeSet<i32> = own.map(|entry| entry.partition_index).collect();
            Ok((known.len(), logs.collect::<BTreeSet<_>>() == own))
        };
        attempt.await_state(check, &broker, &(replicas.len() + 1, true), logs).await?;
    }
    let check = "election-not-needed";
    let request = election_request(topic, 0);
    let response = attempt.send(check, &broker, versions::ELECT_LEADERS, &request).await?;
    for result in response.replica_election_results.iter().flat_map(|entry| &entry.partition_result)
    {
        attempt.code(check, &broker, Some(Error::ElectionNotNeeded), result.error_code)?;
    }
    Ok(())
}

async fn delete(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    for (check, expected) in
        [("delete-topic", None), ("delete-unknown-topic", Some(Error::UnknownTopicOrPartition))]
    {
        let broker = attempt.any_broker();
        let request = requests::delete_topics_by_name(&[topic], TIMEOUT_MS);
        let response =
            attempt.send(check, &broker, versions::DELETE_TOPICS_BY_NAME, &request).await?;
        for deleted in &response.responses {
            attempt.code(check, &broker, expected, deleted.error_code)?;
        }
        for broker in attempt.addresses.clone() {
            let exists = async |attempt: &Attempt| {
                Ok(attempt.partitions(check, &broker, topic).await?.is_some())
            };
            attempt.eventually(check, &broker, &false, exists).await?;
        }
    }
    Ok(())
}
