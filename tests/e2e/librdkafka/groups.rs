//! Consumer groups across coordinator restarts.

use std::time::{Duration, Instant};

use rdkafka::Offset;
use rdkafka::admin::AdminOptions;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};

use super::client::Client;
use super::node::{Cluster, eventually};
use super::topics::committed;

/// Returns a consumer of `t` once it has an assignment.
fn member(client: &Client, settings: &[(&str, &str)]) -> BaseConsumer {
    let consumer = client.consumer("g", settings);
    consumer.subscribe(&["t"]).unwrap();
    eventually("an assignment", || {
        let _ = consumer.poll(Duration::from_millis(100));
        (consumer.assignment().ok()?.count() > 0).then_some(())
    });
    consumer
}

/// Regression: the new coordinator knew only the old member ID and fenced the member.
pub(crate) fn rejoined_static_member_survives_coordinator_crash() {
    let mut cluster = Cluster::start(1, &[("group.initial.rebalance.delay.ms", "0")]);
    let client = Client::of(&cluster);
    client.create_with_retry("t", 1, &[]);
    client.write_many("t", 1);
    let named = [("group.instance.id", "i"), ("enable.auto.commit", "false")];
    drop(member(&client, &named));
    let back = member(&client, &named);
    // Do not kill the coordinator during OffsetFetch: librdkafka does not retry if the next
    // coordinator is not ready.
    eventually("the record", || {
        let _ = back.poll(Duration::from_millis(100));
        let position = back.position().ok()?;
        (position.elements().first()?.offset() == Offset::Offset(1)).then_some(())
    });
    cluster.kill(1);
    cluster.begin(1);
    eventually("a commit", || {
        let _ = back.poll(Duration::from_millis(100));
        let result = back.commit_consumer_state(CommitMode::Sync);
        let code = result.as_ref().err().and_then(KafkaError::rdkafka_error_code);
        let is_over = [RDKafkaErrorCode::FencedInstanceId, RDKafkaErrorCode::Fatal];
        assert!(code.is_none_or(|code| !is_over.contains(&code)), "{code:?}");
        result.ok()
    });
}

/// Polls the members until each has the expected number of partitions of `t`.
fn shares(members: &[&BaseConsumer], expected: &[usize]) {
    eventually("the expected assignments", || {
        let count = |member: &&BaseConsumer| {
            let _ = member.poll(Duration::from_millis(50));
            assert_eq!(member.client().fatal_error(), None);
            member.assignment().ok().map(|assignment| assignment.count())
        };
        let now: Option<Vec<usize>> = members.iter().map(count).collect();
        (now? == expected).then_some(())
    });
}

/// Regression: the member was treated as new, and the rebalance waited for its old ID.
pub(crate) fn static_member_can_rejoin_during_rebalance() {
    let cluster = Cluster::start(1, &[("group.initial.rebalance.delay.ms", "0")]);
    let client = Client::of(&cluster);
    eventually("topic creation", || client.create_wide("t", 3).ok());
    let named = |name: &str| {
        let consumer = client.consumer("g", &[("group.instance.id", name)]);
        consumer.subscribe(&["t"]).unwrap();
        consumer
    };
    let (first, second) = (named("a"), named("b"));
    eventually("both assignments", || {
        let count = |member: &BaseConsumer| {
            let _ = member.poll(Duration::from_millis(50));
            member.assignment().map_or(0, |assignment| assignment.count())
        };
        // Poll both, or the member that owns all partitions would miss the rebalance.
        let shares = [count(&first), count(&second)];
        shares.iter().all(|share| *share > 0).then_some(())
    });
    drop(first);
    // Adding a member starts a rebalance that waits for all members, including the stopped one.
    let third = named("c");
    for _ in 0..10 {
        let _ = third.poll(Duration::from_millis(50));
        let _ = second.poll(Duration::from_millis(50));
    }
    shares(&[&named("a"), &second, &third], &[1, 1, 1]);
}

/// Regression: the first member was assigned all partitions, and half were immediately revoked.
pub(crate) fn the_first_rebalance_waits_for_late_members() {
    let cluster = Cluster::start(1, &[("group.initial.rebalance.delay.ms", "4000")]);
    let client = Client::of(&cluster);
    eventually("topic creation", || client.create_wide("t", 2).ok());
    let early = client.consumer("g", &[]);
    early.subscribe(&["t"]).unwrap();
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(1) {
        let _ = early.poll(Duration::from_millis(50));
    }
    let late = client.consumer("g", &[]);
    late.subscribe(&["t"]).unwrap();
    let first = eventually("an assignment", || {
        let _ = late.poll(Duration::from_millis(20));
        let _ = early.poll(Duration::from_millis(20));
        early.assignment().ok().map(|assignment| assignment.count()).filter(|count| *count > 0)
    });
    assert_eq!(first, 1, "the first rebalance must include both members");
}

/// Regression: the group could not be deleted for a session timeout.
pub(crate) fn empty_group_can_be_deleted_after_restart() {
    let mut cluster = Cluster::start(1, &[("group.initial.rebalance.delay.ms", "0")]);
    let client = Client::of(&cluster);
    client.create_with_retry("t", 1, &[]);
    client.write_many("t", 1);
    let last = member(&client, &[]);
    eventually("a commit", || {
        let _ = last.poll(Duration::from_millis(100));
        last.commit_consumer_state(CommitMode::Sync).ok()
    });
    drop(last);
    cluster.kill(1);
    cluster.begin(1);
    eventually("group deletion", || {
        let result = client.wait(client.admin.delete_groups(&["g"], &AdminOptions::new())).ok()?;
        match &result[0] {
            Ok(_) => Some(()),
            Err((_, code)) => {
                assert_ne!(*code, RDKafkaErrorCode::NonEmptyGroup);
                None
            }
        }
    });
}

/// Regression: the commit was accepted but could not be fetched.
pub(crate) fn commit_for_unknown_topic_is_rejected() {
    let cluster = Cluster::start(1, &[]);
    let client = Client::of(&cluster);
    client.create_with_retry("t", 1, &[]);
    let group = client.consumer("g", &[]);
    eventually("a commit", || group.commit(&committed("t", 5), CommitMode::Sync).ok());
    let result = group.commit(&committed("none", 5), CommitMode::Sync).unwrap_err();
    assert_eq!(result.rdkafka_error_code(), Some(RDKafkaErrorCode::UnknownTopicOrPartition));
}

pub(crate) fn consumer_group_rebalances_and_survives_coordinator_crash() {
    let mut cluster = Cluster::start(1, &[("group.consumer.heartbeat.interval.ms", "100")]);
    let client = Client::of(&cluster);
    eventually("topic creation", || client.create_wide("t", 4).ok());
    let protocol = ("group.protocol", "consumer");
    let first = member(&client, &[protocol, ("group.instance.id", "i")]);
    shares(&[&first], &[4]);
    let second = client.consumer("g", &[protocol]);
    second.subscribe(&["^[tu]"]).unwrap();
    shares(&[&first, &second], &[2, 2]);
    cluster.kill(1);
    cluster.begin(1);
    // Only the second member's expression matches the new topic.
    eventually("topic creation", || client.create_wide("u", 4).ok());
    shares(&[&first, &second], &[4, 4]);
    eventually("a commit", || {
        let _ = first.poll(Duration::from_millis(50));
        first.commit(&committed("t", 0), CommitMode::Sync).ok()
    });
}
