//! Test helpers around librdkafka.

use std::time::Duration;

use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::Message as _;
use rdkafka::producer::{FutureProducer, FutureRecord};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use tokio::runtime::Runtime;

use super::node::{Cluster, TIMEOUT, eventually};

pub(crate) struct Client {
    runtime: Runtime,
    bootstrap: String,
    /// Admin client for topics, groups and configs.
    pub(crate) admin: AdminClient<DefaultClientContext>,
    producer: FutureProducer,
}

/// The result of one operation.
pub(crate) type KafkaResult = Result<(), RDKafkaErrorCode>;

impl Client {
    pub(crate) fn of(cluster: &Cluster) -> Self {
        let bootstrap = cluster.bootstrap();
        let mut of_producer = config(&bootstrap);
        of_producer.set("message.timeout.ms", TIMEOUT.as_millis().to_string());
        Self {
            runtime: tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap(),
            admin: config(&bootstrap).create().unwrap(),
            producer: of_producer.create().unwrap(),
            bootstrap,
        }
    }

    /// Blocks until `work` completes.
    pub(crate) fn wait<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.block_on(work)
    }

    /// Creates a topic.
    pub(crate) fn create(
        &self,
        name: &str,
        replicas: i32,
        settings: &[(&str, &str)],
    ) -> KafkaResult {
        let mut topic = NewTopic::new(name, 1, TopicReplication::Fixed(replicas));
        for (name, value) in settings {
            topic = topic.set(name, value);
        }
        self.make(&topic)
    }

    /// Creates a topic with `partitions` partitions.
    pub(crate) fn create_wide(&self, name: &str, partitions: i32) -> KafkaResult {
        self.make(&NewTopic::new(name, partitions, TopicReplication::Fixed(1)))
    }

    /// Creates a topic with replicas on `brokers`.
    pub(crate) fn create_on(&self, name: &str, brokers: &[i32]) -> KafkaResult {
        self.make(&NewTopic::new(name, 1, TopicReplication::Variable(&[brokers])))
    }

    fn make(&self, topic: &NewTopic<'_>) -> KafkaResult {
        let result = self.wait(self.admin.create_topics([topic], &options()));
        let result = result.map_err(|error| code(&error))?.remove(0);
        result.map(drop).map_err(|(_, code)| code)
    }

    /// Creates a topic, retrying until enough brokers are unfenced.
    pub(crate) fn create_with_retry(&self, name: &str, replicas: i32, settings: &[(&str, &str)]) {
        eventually("topic creation", || self.create(name, replicas, settings).ok());
    }

    /// Deletes a topic.
    pub(crate) fn delete(&self, name: &str) -> KafkaResult {
        let result = self.wait(self.admin.delete_topics(&[name], &options()));
        let result = result.map_err(|error| code(&error))?.remove(0);
        result.map(drop).map_err(|(_, code)| code)
    }

    /// Deletes the records before `offset` and returns the new log start offset.
    pub(crate) fn delete_records(
        &self,
        name: &str,
        offset: Offset,
    ) -> Result<Offset, RDKafkaErrorCode> {
        let mut before = TopicPartitionList::new();
        before.add_partition_offset(name, 0, offset).unwrap();
        let result = self.wait(self.admin.delete_records(&before, &options()));
        let result = result.map_err(|error| code(&error))?;
        let result = result.elements().remove(0);
        result.error().map_err(|error| code(&error))?;
        Ok(result.offset())
    }

    /// Produces one record.
    pub(crate) fn write(
        &self,
        topic: &str,
        key: &str,
        value: Option<&str>,
        ms: i64,
    ) -> KafkaResult {
        let mut record = FutureRecord::<str, str>::to(topic).key(key).timestamp(ms);
        record.payload = value;
        let result = self.wait(self.producer.send(record, TIMEOUT));
        result.map(drop).map_err(|(error, _)| code(&error))
    }

    /// Produces `count` records at once, with the current time as their timestamp.
    pub(crate) fn write_many(&self, topic: &str, count: usize) {
        let one = || FutureRecord::<str, str>::to(topic).key("k").payload("v");
        let sent: Vec<_> =
            (0..count).map(|_| self.producer.send_result(one()).ok().unwrap()).collect();
        for result in sent {
            self.wait(result).unwrap().unwrap();
        }
    }

    /// Creates a consumer in `group` with additional `settings`.
    pub(crate) fn consumer(&self, group: &str, settings: &[(&str, &str)]) -> BaseConsumer {
        let mut config = config(&self.bootstrap);
        config.set("group.id", group).set("auto.offset.reset", "earliest");
        for (name, value) in settings {
            config.set(*name, *value);
        }
        config.create().unwrap()
    }

    /// Counts the brokers in the metadata, which omits fenced ones.
    pub(crate) fn serving(&self) -> usize {
        let metadata = self.admin.inner().fetch_metadata(None, Duration::from_secs(5));
        metadata.map_or(0, |metadata| metadata.brokers().len())
    }

    /// Returns the ISR size of the topic's first partition.
    pub(crate) fn in_sync(&self, topic: &str) -> usize {
        let consumer = self.consumer("looks", &[]);
        let metadata = consumer.fetch_metadata(Some(topic), Duration::from_secs(5));
        metadata.map_or(0, |metadata| {
            metadata.topics()[0].partitions().first().map_or(0, |partition| partition.isr().len())
        })
    }

    /// Returns the topic's start and end offsets.
    pub(crate) fn ends(&self, topic: &str) -> (i64, i64) {
        let consumer = self.consumer("looks", &[]);
        eventually("the topic's watermarks", || {
            consumer.fetch_watermarks(topic, 0, Duration::from_secs(5)).ok()
        })
    }

    /// Consumes the whole topic and returns its keys and values.
    pub(crate) fn contents(&self, topic: &str) -> Vec<(String, Option<String>)> {
        let consumer = self.consumer("looks", &[("enable.partition.eof", "true")]);
        let mut from = TopicPartitionList::new();
        from.add_partition_offset(topic, 0, Offset::Beginning).unwrap();
        consumer.assign(&from).unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut found = Vec::new();
        eventually("the end of a topic", || match consumer.poll(Duration::from_secs(1))? {
            Ok(record) => {
                let key = record.key().map_or_default(text);
                found.push((key, record.payload().map(text)));
                None
            }
            Err(error) => matches!(error, KafkaError::PartitionEOF(_)).then_some(()),
        });
        found
    }
}

/// Returns the librdkafka error code.
fn code(error: &KafkaError) -> RDKafkaErrorCode {
    match error {
        KafkaError::AdminOp(code) => *code,
        error => error.rdkafka_error_code().unwrap_or_else(|| panic!("{error}")),
    }
}

fn options() -> AdminOptions {
    AdminOptions::new().operation_timeout(Some(Duration::from_secs(10)))
}

pub(crate) fn config(bootstrap: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap);
    config
}
