//! Checks topic administration: creation, config changes, added partitions, deletion and
//! recreation.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cluster::probe::topic_name;
use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::alter_configs_request::{
    AlterConfigsResource as ReplacedTopic, AlterableConfig as ReplacedSetting,
};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource as ChangedResource, AlterableConfig as Change,
};
use kafka_protocol::messages::{
    AlterConfigsRequest, BrokerId, CreatePartitionsRequest, DeleteTopicsRequest,
    DescribeLogDirsRequest, ElectLeadersRequest, IncrementalAlterConfigsRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::attempt::{Attempt, CREATE, Led, configs, creation};
use super::batches::{found, record, single, write_first};
use super::commits::{self, Offset};
use super::exchange::TIMEOUT_MS;
use super::membership::{OUTSIDE, find};
use super::observation::Abort;
use super::reassignment;
use crate::protocol::messages::now_ms;
use crate::protocol::reads::LATEST;
use crate::protocol::topic_settings::{describe_topic, own};

pub(super) const CONFIGURE: RangeInclusive<i16> = 0..=1;
pub(super) const REPLACE: RangeInclusive<i16> = 0..=2;
pub(super) const ADD_PARTITIONS: RangeInclusive<i16> = 0..=3;
/// `DeleteTopics` versions that identify topics by name.
pub(super) const DELETE: RangeInclusive<i16> = 4..=5;
pub(super) const ELECT: RangeInclusive<i16> = 1..=2;
const LOG_DIRS: RangeInclusive<i16> = 1..=4;
/// Config resource type of a topic.
const TOPIC: i8 = 2;
/// The `IncrementalAlterConfigs` operation SET. `TAKE_BACK` is DELETE.
const SET: i8 = 0;
pub(super) const TAKE_BACK: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;
/// Election type of a preferred leader election.
const PREFERRED: i8 = 0;

pub(super) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    let topic = attempt.name.clone();
    let replicas = make(attempt, &topic).await?;
    refuse(attempt, &topic).await?;
    configure(attempt, &topic).await?;
    replace_settings(attempt, &topic).await?;
    grow(attempt, &topic, replicas).await?;
    use_it(attempt, &topic).await?;
    reassignment::ask(attempt, &topic).await?;
    delete(attempt, &topic).await?;
    make_again(attempt, &topic).await
}

/// Produces a record and commits the offset after it.
async fn use_it(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    let check = "produce-first-batch";
    let brokers = attempt.brokers(check).await?;
    let by = attempt.anybody();
    let known = attempt.partitions(check, &by, topic).await?.unwrap_or_default();
    let leader = known.first().and_then(|one| brokers.get(&one.leader_id.0));
    let Some(leader) = leader else {
        return Err(Abort::no_leader(check, &by));
    };
    attempt.await_serving(leader, &(topic.to_owned(), 0)).await?;
    let one = record(now_ms(), [Some("a"), Some("1")], &[]);
    write_first(attempt, leader, &single(topic, one)?).await?;
    let group = find(attempt).await?;
    let offset = Offset { topic, next: 1, note: "" };
    commits::commit(attempt, "commit", (&group, &OUTSIDE), offset, None).await
}

/// Checks that a recreated topic inherits no records, configs or committed offsets.
async fn make_again(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    let led = attempt.make_topic(topic, 1, &[]).await?;
    let check = "recreated-end-offset";
    for Led { address, .. } in &led {
        let end = found(attempt, check, address, (&(topic.to_owned(), 0), LATEST)).await?;
        attempt.compare(check, address, &0, &end);
    }
    let check = "recreated-configs";
    settings_are(attempt, check, topic, &BTreeMap::new()).await?;
    let group = find(attempt).await?;
    let check = "recreated-group-offsets";
    commits::committed(attempt, check, &group, None).await
}

/// Creates a topic with an explicit assignment and returns the replicas of each partition.
async fn make(attempt: &mut Attempt, topic: &str) -> Result<Vec<Vec<i32>>, Abort> {
    let check = "create-with-assignment";
    let brokers: Vec<i32> = attempt.brokers(check).await?.into_keys().collect();
    let on = |mut ids: Vec<i32>| {
        ids.truncate(2);
        ids
    };
    let replicas = vec![on(brokers.clone()), on(brokers.iter().rev().copied().collect::<Vec<_>>())];
    let assignments = (0..).zip(&replicas).map(|(partition, ids)| {
        CreatableReplicaAssignment::default()
            .with_partition_index(partition)
            .with_broker_ids(ids.iter().copied().map(BrokerId).collect())
    });
    let new = CreatableTopic::default()
        .with_name(topic_name(topic))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(assignments.collect())
        .with_configs(configs(&[("retention.ms", "-1"), ("cleanup.policy", "compact")]));
    create(attempt, check, (new, false), None).await?;
    for by in attempt.addresses.clone() {
        let actual = async |attempt: &Attempt| {
            let known = attempt.partitions(check, &by, topic).await?.unwrap_or_default();
            let actual = known.iter().map(|one| {
                let ids = one.replica_nodes.iter().map(|node| node.0);
                (one.leader_id.0, ids.collect::<Vec<_>>())
            });
            Ok(actual.collect::<Vec<_>>())
        };
        let expected = replicas.iter().map(|ids| (ids.first().copied().unwrap_or(-1), ids.clone()));
        let expected: Vec<_> = expected.collect();
        attempt.eventually(check, &by, &expected, actual).await?;
    }
    Ok(replicas)
}

async fn create(
    attempt: &mut Attempt,
    check: &'static str,
    (topic, only_validate): (CreatableTopic, bool),
    expected: Option<Error>,
) -> Result<(), Abort> {
    let request = creation(topic, only_validate);
    let by = attempt.anybody();
    let response = attempt.send(check, &by, CREATE, &request).await?;
    for made in &response.topics {
        attempt.code(check, &by, expected, made.error_code)?;
    }
    Ok(())
}

/// Checks that invalid `CreateTopics` requests are rejected and that `validate_only` creates
/// nothing.
async fn refuse(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    let name = |end: &str| topic_name(&format!("{topic}{end}"));
    let new = |end: &str, partitions, replicas| {
        CreatableTopic::default()
            .with_name(name(end))
            .with_num_partitions(partitions)
            .with_replication_factor(replicas)
    };
    let bad = [("retention.ms", "soon")];
    for (check, topic, expected) in [
        ("create-existing", new("", 1, -1), Error::TopicAlreadyExists),
        ("create-invalid-name", new(" b", 1, -1), Error::InvalidTopicException),
        ("create-without-partitions", new("-b", 0, -1), Error::InvalidPartitions),
        ("create-too-many-replicas", new("-b", 1, 200), Error::InvalidReplicationFactor),
        (
            "create-invalid-config",
            new("-b", 1, -1).with_configs(configs(&bad)),
            Error::InvalidConfig,
        ),
    ] {
        create(attempt, check, (topic, false), Some(expected)).await?;
    }
    let check = "create-validate-only";
    create(attempt, check, (new("-b", 1, -1), true), None).await?;
    let by = attempt.anybody();
    let known = attempt.partitions(check, &by, &name("-b").0).await?;
    attempt.compare(check, &by, &None, &known.map(|known| known.len()));
    Ok(())
}

/// Builds an `IncrementalAlterConfigs` request for one topic config.
pub(super) fn changed(
    topic: &str,
    setting: &str,
    operation: i8,
    value: Option<String>,
) -> IncrementalAlterConfigsRequest {
    let changed = changed_resource(TOPIC, topic, [(setting, operation, value)]);
    IncrementalAlterConfigsRequest::default().with_resources(vec![changed])
}

/// Builds an `IncrementalAlterConfigs` resource from (name, operation, value) tuples.
pub(super) fn changed_resource<'a>(
    kind: i8,
    name: &str,
    changes: impl IntoIterator<Item = (&'a str, i8, Option<String>)>,
) -> ChangedResource {
    let changes = changes.into_iter().map(|(setting, operation, value)| {
        Change::default()
            .with_name(StrBytes::from_string(setting.to_owned()))
            .with_config_operation(operation)
            .with_value(value.map(StrBytes::from_string))
    });
    ChangedResource::default()
        .with_resource_type(kind)
        .with_resource_name(StrBytes::from_string(name.to_owned()))
        .with_configs(changes.collect())
}

/// Builds an `AlterConfigs` request that makes `setting` the topic's only override.
pub(super) fn replaced(topic: &str, setting: &str, value: &str) -> AlterConfigsRequest {
    let setting = ReplacedSetting::default()
        .with_name(StrBytes::from_string(setting.to_owned()))
        .with_value(Some(StrBytes::from_string(value.to_owned())));
    let replaced = ReplacedTopic::default()
        .with_resource_type(TOPIC)
        .with_resource_name(StrBytes::from_string(topic.to_owned()))
        .with_configs(vec![setting]);
    AlterConfigsRequest::default().with_resources(vec![replaced])
}

/// Builds a `CreatePartitions` request for a total of `count` partitions.
pub(super) fn grown(topic: &str, count: i32) -> CreatePartitionsRequest {
    let grown = CreatePartitionsTopic::default()
        .with_name(topic_name(topic))
        .with_count(count)
        .with_assignments(None);
    CreatePartitionsRequest::default().with_topics(vec![grown]).with_timeout_ms(TIMEOUT_MS)
}

/// Builds a preferred leader election request for one partition.
pub(super) fn election(topic: &str, partition: i32) -> ElectLeadersRequest {
    let partition =
        TopicPartitions::default().with_topic(topic_name(topic)).with_partitions(vec![partition]);
    ElectLeadersRequest::default()
        .with_election_type(PREFERRED)
        .with_topic_partitions(Some(vec![partition]))
        .with_timeout_ms(TIMEOUT_MS)
}

/// Builds a `DeleteTopics` request.
pub(super) fn deletion(topic: &str) -> DeleteTopicsRequest {
    DeleteTopicsRequest::default()
        .with_topic_names(vec![topic_name(topic)])
        .with_timeout_ms(TIMEOUT_MS)
}

async fn configure(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    for (check, change, value, policy) in [
        ("config-append", APPEND, Some("delete"), Some("compact,delete")),
        ("config-subtract", SUBTRACT, Some("compact"), Some("delete")),
        ("config-set", SET, Some("compact"), Some("compact")),
        ("config-delete", TAKE_BACK, None, None),
        ("config-append-to-default", APPEND, Some("compact"), Some("delete,compact")),
        ("config-delete", TAKE_BACK, None, None),
    ] {
        let request = changed(topic, "cleanup.policy", change, value.map(str::to_owned));
        let by = attempt.anybody();
        let response = attempt.send(check, &by, CONFIGURE, &request).await?;
        for changed in &response.responses {
            attempt.code(check, &by, None, changed.error_code)?;
        }
        let stays = ("retention.ms".to_owned(), "-1".to_owned());
        let expected = policy.map(|policy| ("cleanup.policy".to_owned(), policy.to_owned()));
        let expected: BTreeMap<_, _> = expected.into_iter().chain([stays]).collect();
        settings_are(attempt, check, topic, &expected).await?;
    }
    Ok(())
}

/// Checks that the legacy `AlterConfigs` API removes all other overrides.
async fn replace_settings(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    let check = "config-replace";
    let request = replaced(topic, "flush.ms", "70000");
    let by = attempt.anybody();
    let response = attempt.send(check, &by, REPLACE, &request).await?;
    for replaced in &response.responses {
        attempt.code(check, &by, None, replaced.error_code)?;
    }
    let expected = BTreeMap::from([("flush.ms".to_owned(), "70000".to_owned())]);
    settings_are(attempt, check, topic, &expected).await
}

/// Waits until every broker reports `expected` as the topic's config overrides.
async fn settings_are(
    attempt: &mut Attempt,
    check: &'static str,
    topic: &str,
    expected: &BTreeMap<String, String>,
) -> Result<(), Abort> {
    for by in attempt.addresses.clone() {
        let actual = async |attempt: &Attempt| {
            attempt.describe_configs(check, &by, &describe_topic(topic, None)).await.map(own)
        };
        attempt.eventually(check, &by, expected, actual).await?;
    }
    Ok(())
}

/// Adds a partition and checks `DescribeLogDirs` against the replica assignment.
async fn grow(attempt: &mut Attempt, topic: &str, replicas: Vec<Vec<i32>>) -> Result<(), Abort> {
    let by = attempt.anybody();
    for (check, count, expected) in
        [("shrink-partitions", 1, Some(Error::InvalidPartitions)), ("add-partition", 3, None)]
    {
        let request = grown(topic, count);
        let response = attempt.send(check, &by, ADD_PARTITIONS, &request).await?;
        for grown in &response.results {
            attempt.code(check, &by, expected, grown.error_code)?;
        }
    }
    let check = "describe-log-dirs";
    let addresses = attempt.brokers(check).await?;
    for (id, by) in addresses {
        let logs = async |attempt: &Attempt| {
            let known = attempt.partitions(check, &by, topic).await?.unwrap_or_default();
            let request = DescribeLogDirsRequest::default().with_topics(None);
            let response = attempt.send(check, &by, LOG_DIRS, &request).await?;
            let topics = response.results.iter().flat_map(|dir| &dir.topics);
            let of_topic = topics.filter(|one| one.name.0.as_str() == topic);
            let logs = of_topic.flat_map(|one| &one.partitions).map(|one| one.partition_index);
            // The controller chooses the replicas of the new partition.
            let own = known.iter().filter(|one| one.replica_nodes.contains(&BrokerId(id)));
            let own: BTreeSet<i32> = own.map(|one| one.partition_index).collect();
            Ok((known.len(), logs.collect::<BTreeSet<_>>() == own))
        };
        attempt.await_state(check, &by, &(replicas.len() + 1, true), logs).await?;
    }
    let check = "election-not-needed";
    let request = election(topic, 0);
    let response = attempt.send(check, &by, ELECT, &request).await?;
    for said in response.replica_election_results.iter().flat_map(|one| &one.partition_result) {
        attempt.code(check, &by, Some(Error::ElectionNotNeeded), said.error_code)?;
    }
    Ok(())
}

async fn delete(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    for (check, expected) in
        [("delete-topic", None), ("delete-unknown-topic", Some(Error::UnknownTopicOrPartition))]
    {
        let by = attempt.anybody();
        let request = deletion(topic);
        let response = attempt.send(check, &by, DELETE, &request).await?;
        for deleted in &response.responses {
            attempt.code(check, &by, expected, deleted.error_code)?;
        }
        for by in attempt.addresses.clone() {
            let exists = async |attempt: &Attempt| {
                Ok(attempt.partitions(check, &by, topic).await?.is_some())
            };
            attempt.eventually(check, &by, &false, exists).await?;
        }
    }
    Ok(())
}
