//! Writes inputs in a transaction that is aborted. Only a `read_uncommitted` consumer sees them.

use std::time::Duration;

use futures_util::future::join_all;
use history::Key;
use history::application::{ApplicationValue, SendResult};
use rdkafka::ClientConfig;
use rdkafka::error::KafkaResult;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{FutureProducer, FutureRecord, Producer as _};
use tokio::task::spawn_blocking;

use super::Application;
use super::inputs::{Content, InputRecord};

const TRANSACTIONAL_ID: &str = "highwater-aborted-inputs";
/// Also the transaction's timeout, so that a failed abort blocks the application only briefly.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Enough for some to pass a filter.
const RECORDS_PER_TOPIC: usize = 16;

impl Application {
    /// Writes some records to each input topic, and aborts them.
    ///
    /// # Errors
    /// Fails if the transaction cannot be started or aborted. It is never committed.
    pub async fn abort_inputs(&self) -> Result<(), String> {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", &self.bootstrap).set("transactional.id", TRANSACTIONAL_ID);
        config.set("transaction.timeout.ms", TIMEOUT.as_millis().to_string());
        let producer = blocking(move || {
            let producer: FutureProducer = config.create()?;
            producer.init_transactions(TIMEOUT)?;
            producer.begin_transaction().map(|()| producer)
        })
        .await?;
        let mut sends = Vec::new();
        for (index, input) in self.spec.inputs.iter().enumerate() {
            let Some(topic) = input.topic() else { continue };
            let records = (0..RECORDS_PER_TOPIC).filter_map(|_| self.next_input(index));
            sends.extend(records.map(|record| self.send_aborted(&producer, topic, record)));
        }
        join_all(sends).await;
        blocking(move || producer.abort_transaction(TIMEOUT)).await
    }

    async fn send_aborted(&self, producer: &FutureProducer, topic: &str, input: InputRecord) {
        let InputRecord { id, key, partition, payload, .. } = input;
        let headers = payload.headers.iter().fold(OwnedHeaders::new(), |all, (name, value)| {
            all.insert(Header { key: name.as_str(), value: value.as_deref() })
        });
        let mut record =
            FutureRecord::<[u8], [u8]>::to(topic).partition(partition).headers(headers);
        (record.key, record.payload) = (payload.key.as_deref(), payload.value.as_deref());
        self.tally().add_input(Content::of_payload(&payload), id.clone());
        let partition = Key::new(topic, partition).to_string();
        self.record(ApplicationValue::Sending { id: id.clone(), key, partition });
        let sent = producer.send(record, TIMEOUT).await;
        let result = sent.map_or(SendResult::Info, |it| SendResult::Aborted(it.offset));
        self.record(ApplicationValue::Sent { id, result });
    }
}

async fn blocking<T: Send + 'static>(
    call: impl FnOnce() -> KafkaResult<T> + Send + 'static,
) -> Result<T, String> {
    let result = spawn_blocking(call).await.map_err(|error| error.to_string())?;
    result.map_err(|error| format!("the transaction of aborted inputs failed: {error}"))
}
