//! Transactions across aborts, fencing and broker failures.

use rdkafka::Offset;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::producer::{FutureProducer, FutureRecord, Producer as _};

use super::client::{Client, config};
use super::node::{Cluster, TIMEOUT, eventually};
use super::stored::start_on_stored;
use super::topics::committed;

/// Starts a cluster with the topics `a` and `b`.
fn start(nodes: u8) -> (Cluster, Client) {
    let settings = [
        ("transaction.state.log.num.partitions", "1"),
        ("transaction.state.log.replication.factor", &nodes.to_string()),
        ("transaction.state.log.min.isr", "1"),
    ];
    let cluster = Cluster::start(nodes.into(), &settings);
    let client = Client::of(&cluster);
    for topic in ["a", "b"] {
        client.create_with_retry(topic, nodes.into(), &[]);
    }
    (cluster, client)
}

fn producer(cluster: &Cluster) -> FutureProducer {
    let mut config = config(&cluster.bootstrap());
    config.set("transactional.id", "x").set("transaction.timeout.ms", "600000");
    let producer: FutureProducer = config.create().unwrap();
    producer.init_transactions(TIMEOUT).unwrap();
    producer
}

/// Begins a transaction that writes `key` to both topics and commits `offset` for group `g`.
fn begin(client: &Client, producer: &FutureProducer, key: &str, offset: i64) {
    producer.begin_transaction().unwrap();
    for topic in ["a", "b"] {
        let record = FutureRecord::to(topic).key(key).payload("v");
        client.wait(producer.send(record, TIMEOUT)).unwrap();
    }
    let group = client.consumer("g", &[]).group_metadata().unwrap();
    producer.send_offsets_to_transaction(&committed("a", offset), &group, TIMEOUT).unwrap();
}

/// Waits until `read_committed` consumers see exactly `keys` in both topics, then checks the offset.
fn assert_committed(client: &Client, keys: &[&str], offset: i64) {
    for topic in ["a", "b"] {
        let read = eventually("the last committed record", || {
            let read: Vec<String> = client.contents(topic).into_iter().map(|it| it.0).collect();
            (read.last().map(String::as_str) == keys.last().copied()).then_some(read)
        });
        assert_eq!(read, keys);
    }
    let consumer = client.consumer("g", &[]);
    let offsets = eventually("the group's offset", || {
        consumer.committed_offsets(committed("a", 0), TIMEOUT).ok()
    });
    assert_eq!(offsets.elements()[0].offset(), Offset::Offset(offset));
}

fn error_code(result: KafkaResult<()>) -> RDKafkaErrorCode {
    match result {
        Err(KafkaError::Transaction(error)) => error.code(),
        other => panic!("expected a transaction error, got {other:?}"),
    }
}

pub(crate) fn aborted_and_fenced_transactions_are_invisible() {
    let (cluster, client) = start(1);
    let zombie = producer(&cluster);
    begin(&client, &zombie, "first", 1);
    zombie.commit_transaction(TIMEOUT).unwrap();
    begin(&client, &zombie, "aborted", 2);
    zombie.abort_transaction(TIMEOUT).unwrap();
    begin(&client, &zombie, "fenced", 3);
    let successor = producer(&cluster);
    assert_eq!(error_code(zombie.commit_transaction(TIMEOUT)), RDKafkaErrorCode::Fenced);
    assert_committed(&client, &["first"], 1);
    begin(&client, &successor, "last", 4);
    successor.commit_transaction(TIMEOUT).unwrap();
    assert_committed(&client, &["first", "last"], 4);
}

pub(crate) fn open_transaction_survives_killing_every_broker() {
    let (mut cluster, client) = start(3);
    let producer = producer(&cluster);
    begin(&client, &producer, "aborted", 1);
    producer.abort_transaction(TIMEOUT).unwrap();
    begin(&client, &producer, "committed", 2);
    (1..=3).for_each(|node| cluster.kill(node));
    (1..=3).for_each(|node| cluster.begin(node));
    producer.commit_transaction(TIMEOUT).unwrap();
    assert_committed(&client, &["committed"], 2);
}

/// The broker was stopped in the third transaction, which left a producer snapshot, and killed in
/// the fourth.
pub(crate) fn transactions_written_by_earlier_releases_are_readable() {
    for name in ["8b6e0c5/transactions", "8f52f42c/killed"] {
        let cluster = start_on_stored(name);
        let (client, successor) = (Client::of(&cluster), producer(&cluster));
        assert_committed(&client, &["first", "second"], 3);
        begin(&client, &successor, "last", 5);
        successor.commit_transaction(TIMEOUT).unwrap();
        assert_committed(&client, &["first", "second", "last"], 5);
    }
}
