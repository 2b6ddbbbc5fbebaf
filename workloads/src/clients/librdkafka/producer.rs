//! A librdkafka producer and the thread that serves its delivery reports.

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use history::Kind;
use rdkafka::client::OAuthToken;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::{DeliveryResult, Header, Message};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _, ProducerContext};
use rdkafka::{ClientContext, Offset, TopicPartitionList};

use super::{config, logs, oauth, outcome};
use crate::clients::api::{
    DeliveryReports, DriverError, GroupMember, OpenSend, Outcome, Producer, ProducerRecord,
    ProducerSpec, Queued, TRANSACTION_CALL_TIMEOUT, TransactionCall,
};
use crate::shared::records::codec::Encoded;

struct DeliveryContext {
    reports: Arc<dyn DeliveryReports>,
    /// Whether brokers acknowledge this producer's sends. False with acks=0.
    is_acknowledged: bool,
}

impl ClientContext for DeliveryContext {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, _: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
        oauth::token()
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        logs::line(level, facility, text);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        if error.rdkafka_error_code() == Some(RDKafkaErrorCode::AllBrokersDown) {
            self.reports.all_brokers_down();
        }
        logs::error(&error, reason);
    }
}

impl ProducerContext for DeliveryContext {
    type DeliveryOpaque = Box<OpenSend>;

    fn delivery(&self, result: &DeliveryResult<'_>, send: Box<OpenSend>) {
        match result {
            Ok(_) if !self.is_acknowledged => {
                self.reports.failed(
                    *send,
                    Outcome { kind: Kind::Info, error: "not-acknowledged".to_owned() },
                );
            }
            // The offset is negative if the broker recognized a duplicate sequence number but did
            // not return the original offset.
            Ok(message) => self
                .reports
                .acknowledged(*send, Some(message.offset()).filter(|offset| *offset >= 0)),
            Err((error, _)) => self.reports.failed(*send, outcome::of_delivery(error)),
        }
    }
}

pub(super) struct Client {
    producer: Arc<BaseProducer<DeliveryContext>>,
    closed: Arc<AtomicBool>,
    poller: Option<JoinHandle<()>>,
}

impl Client {
    pub(super) fn start(
        spec: &ProducerSpec,
        reports: Arc<dyn DeliveryReports>,
    ) -> KafkaResult<Self> {
        let config = config::producer_for(spec);
        let context =
            DeliveryContext { reports, is_acknowledged: config::is_acknowledged(&config) };
        let producer: Arc<BaseProducer<DeliveryContext>> =
            Arc::new(config.create_with_context(context)?);
        let closed = Arc::new(AtomicBool::new(false));
        let poller = thread::Builder::new()
            .name("producer-reports".to_owned())
            .spawn({
                let (producer, closed) = (Arc::clone(&producer), Arc::clone(&closed));
                move || {
                    while !closed.load(Ordering::Acquire) {
                        producer.poll(Duration::from_millis(100));
                    }
                }
            })
            .map_err(|error| KafkaError::ClientCreation(error.to_string()))?;
        Ok(Self { producer, closed, poller: Some(poller) })
    }
}

impl Producer for Client {
    fn send(&self, send: OpenSend, record: &ProducerRecord<'_>) -> Queued {
        let mut message: BaseRecord<'_, str, str, _> =
            BaseRecord::with_opaque_to(record.topic, Box::new(send)).partition(record.partition);
        let Encoded { key, value, headers, time_ms } = &record.content;
        (message.key, message.payload) = (key.as_deref(), value.as_deref());
        message.timestamp = *time_ms;
        for (key, value) in headers {
            let headers = message.headers.take().unwrap_or_default();
            message.headers = Some(headers.insert(Header { key, value: value.as_deref() }));
        }
        let Err((error, _)) = self.producer.send(message) else { return Queued::Yes };
        self.producer.context().reports.failed(send, outcome::of_enqueue(&error));
        if error.rdkafka_error_code() == Some(RDKafkaErrorCode::Fatal) {
            Queued::Broken
        } else {
            Queued::Refused
        }
    }

    fn transact(&self, call: &TransactionCall<'_>) -> Result<(), DriverError> {
        let (producer, timeout) = (&self.producer, TRANSACTION_CALL_TIMEOUT);
        Ok(match call {
            TransactionCall::Init => producer.init_transactions(timeout),
            TransactionCall::Begin => producer.begin_transaction(),
            TransactionCall::SendOffsets { offsets, member } => {
                let GroupMember::Librdkafka(metadata) = member else {
                    return Err(DriverError::new("foreign-consumer".to_owned()));
                };
                let mut list = TopicPartitionList::new();
                for ((topic, partition), offset) in *offsets {
                    list.add_partition_offset(topic, *partition, Offset::Offset(*offset))?;
                }
                let (producer, metadata) = (Arc::clone(producer), Arc::clone(metadata));
                // librdkafka 2.12 waits for this call's result without a timeout, and can block
                // indefinitely after a coordinator has failed.
                call_within(timeout, move || {
                    producer.send_offsets_to_transaction(&list, &metadata, timeout)
                })?
            }
            TransactionCall::Commit => producer.commit_transaction(timeout),
            TransactionCall::Abort => producer.abort_transaction(timeout),
        }?)
    }
}

/// Runs `call` on a new thread, which is abandoned if it has not returned after `timeout`.
fn call_within<T: Send + 'static>(
    timeout: Duration,
    call: impl FnOnce() -> T + Send + 'static,
) -> Result<T, DriverError> {
    let (sender, result) = mpsc::channel();
    thread::Builder::new()
        .name("bounded-call".to_owned())
        .spawn(move || drop(sender.send(call())))
        .map_err(|error| DriverError::new(error.to_string()))?;
    result.recv_timeout(timeout).map_err(|_| DriverError::new("operation-timed-out".to_owned()))
}

impl Drop for Client {
    /// Abandons in-flight sends, which are recorded as `info`.
    fn drop(&mut self) {
        self.closed.store(true, Ordering::Release);
        if let Some(poller) = self.poller.take()
            && poller.join().is_err()
        {
            tracing::error!("the thread that serves delivery reports has panicked");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocked_call_times_out() {
        let (_release, blocked) = mpsc::channel::<()>();
        let error = call_within(Duration::from_millis(1), move || blocked.recv()).unwrap_err();
        assert_eq!(error.code, "operation-timed-out");
        assert_eq!(call_within(Duration::from_secs(60), || 7).unwrap(), 7);
    }
}
