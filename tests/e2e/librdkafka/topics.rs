//! Recreated and internal topics.

use std::time::Duration;

use rdkafka::admin::{AdminOptions, ResourceSpecifier};
use rdkafka::consumer::{CommitMode, Consumer as _};
use rdkafka::error::RDKafkaErrorCode;
use rdkafka::{Offset, TopicPartitionList};

use super::client::Client;
use super::node::{Cluster, eventually};

pub(crate) fn committed(topic: &str, offset: i64) -> TopicPartitionList {
    let mut offsets = TopicPartitionList::new();
    offsets.add_partition_offset(topic, 0, Offset::Offset(offset)).unwrap();
    offsets
}

/// Regression: the new log started at offset 100, and groups skipped its first 100 records.
pub(crate) fn recreated_topic_starts_empty() {
    let mut cluster = Cluster::start(1, &[]);
    let client = Client::of(&cluster);
    client.create_with_retry("r", 1, &[]);
    client.write_many("r", 200);
    assert_eq!(client.delete_records("r", Offset::Offset(100)), Ok(Offset::Offset(100)));
    let group = client.consumer("g", &[]);
    eventually("a commit", || group.commit(&committed("r", 100), CommitMode::Sync).ok());
    cluster.stop(1);
    cluster.begin(1);
    eventually("topic deletion", || client.delete("r").ok());
    client.create_with_retry("r", 1, &[]);
    client.write_many("r", 50);
    assert_eq!(client.ends("r"), (0, 50));
    eventually("the committed offset to be deleted", || {
        let found = group.committed_offsets(committed("r", 0), Duration::from_secs(5)).ok()?;
        (found.elements()[0].offset() == Offset::Invalid).then_some(())
    });
}

/// Regression: the replica joined the ISR without the first records, then became leader.
pub(crate) fn offline_replica_discards_log_of_deleted_topic() {
    let mut cluster = Cluster::start(3, &[]);
    let client = Client::of(&cluster);
    eventually("topic creation", || client.create_on("r", &[1, 3]).ok());
    client.write_many("r", 200);
    assert_eq!(client.delete_records("r", Offset::Offset(100)), Ok(Offset::Offset(100)));
    cluster.stop(3);
    // Create a new client, because librdkafka keeps using the last reported controller even after
    // it has stopped.
    let client = Client::of(&cluster);
    client.delete("r").unwrap();
    client.create_on("r", &[1, 3]).unwrap();
    client.write_many("r", 50);
    cluster.begin(3);
    eventually("a full ISR", || (client.in_sync("r") == 2).then_some(()));
    cluster.stop(1);
    assert_eq!(client.ends("r"), (0, 50));
}

/// Regression: creating and deleting `__cluster_metadata` deleted the metadata log.
pub(crate) fn metadata_topic_cannot_be_created() {
    let mut cluster = Cluster::start(1, &[]);
    let client = Client::of(&cluster);
    client.create_with_retry("t", 1, &[]);
    assert_eq!(client.create("__cluster_metadata", 1, &[]), Err(RDKafkaErrorCode::InvalidRequest));
    assert!(client.write("__cluster_metadata", "k", Some("v"), 0).is_err());
    client.delete("__cluster_metadata").unwrap_err();
    cluster.kill(1);
    cluster.begin(1);
    client.write_many("t", 1);
}

/// Regression: groups lost their offsets when a producer auto-created `__consumer_offsets`.
pub(crate) fn internal_topics_have_fixed_configs() {
    const NAME: &str = "__consumer_offsets";
    let cluster = Cluster::start(1, &[]);
    let client = Client::of(&cluster);
    eventually("the topic", || {
        client.write(NAME, "k", Some("v"), 0).unwrap_err();
        (client.in_sync(NAME) == 1).then_some(())
    });
    let requested = [ResourceSpecifier::Topic(NAME)];
    let result =
        client.wait(client.admin.describe_configs(&requested, &AdminOptions::new())).unwrap();
    let result = result[0].as_ref().unwrap();
    assert_eq!(result.get("cleanup.policy").unwrap().value.as_deref(), Some("compact"));
}
