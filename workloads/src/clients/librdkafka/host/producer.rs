//! A librdkafka producer and the thread that serves its delivery reports.

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use history::Kind;
use rdkafka::client::OAuthToken;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::ConsumerGroupMetadata;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::{DeliveryResult, Header, Message};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _, ProducerContext};
use rdkafka::{ClientConfig, ClientContext};

use super::group::offset_list;
use super::link::Link;
use crate::clients::api::{DriverError, Outcome, TRANSACTION_CALL_TIMEOUT};
use crate::clients::librdkafka::messages::{Delivery, Event, Id, ProducerCall};
use crate::clients::librdkafka::{config, outcome};
use crate::shared::records::codec::Encoded;

struct DeliveryContext {
    producer: Id,
    link: Arc<Link>,
    /// Whether brokers acknowledge this producer's sends. False with acks=0.
    is_acknowledged: bool,
}

impl DeliveryContext {
    fn report(&self, id: Id, delivery: Delivery) {
        self.link.events.send(Event::Delivered { id, producer: self.producer, delivery });
    }
}

impl ClientContext for DeliveryContext {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, _: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
        self.link.token()
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        self.link.log(level.into(), facility, text);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        if error.rdkafka_error_code() == Some(RDKafkaErrorCode::AllBrokersDown) {
            self.link.events.send(Event::AllBrokersDown { producer: self.producer });
        }
        self.link.log_error(&error, reason);
    }
}

impl ProducerContext for DeliveryContext {
    type DeliveryOpaque = Box<Id>;

    fn delivery(&self, result: &DeliveryResult<'_>, id: Box<Id>) {
        let delivery = match result {
            Ok(_) if !self.is_acknowledged => {
                Delivery::Indeterminate { error: "not-acknowledged".to_owned() }
            }
            // The offset is negative if the broker recognized a duplicate sequence number but did
            // not return the original offset.
            Ok(message) => Delivery::Acknowledged(Some(message.offset()).filter(|it| *it >= 0)),
            Err((error, _)) => unsuccessful(outcome::of_delivery(error), false),
        };
        self.report(*id, delivery);
    }
}

fn unsuccessful(Outcome { kind, error }: Outcome, is_fatal: bool) -> Delivery {
    if kind == Kind::Fail {
        Delivery::Failed { error, is_fatal }
    } else {
        Delivery::Indeterminate { error }
    }
}

pub(super) struct Client {
    producer: Arc<BaseProducer<DeliveryContext>>,
    closed: Arc<AtomicBool>,
    poller: Option<JoinHandle<()>>,
}

impl Client {
    pub(super) fn start(id: Id, config: &ClientConfig, link: &Arc<Link>) -> KafkaResult<Self> {
        let is_acknowledged = config::is_acknowledged(config);
        let context = DeliveryContext { producer: id, link: Arc::clone(link), is_acknowledged };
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

    pub(super) fn send(&self, id: Id, (topic, partition): (&str, i32), content: &Encoded) {
        let mut message: BaseRecord<'_, str, str, _> =
            BaseRecord::with_opaque_to(topic, Box::new(id)).partition(partition);
        let Encoded { key, value, headers, time_ms } = content;
        (message.key, message.payload) = (key.as_deref(), value.as_deref());
        message.timestamp = *time_ms;
        for (key, value) in headers {
            let headers = message.headers.take().unwrap_or_default();
            message.headers = Some(headers.insert(Header { key, value: value.as_deref() }));
        }
        if let Err((error, _)) = self.producer.send(message) {
            let is_fatal = error.rdkafka_error_code() == Some(RDKafkaErrorCode::Fatal);
            self.producer.context().report(id, unsuccessful(outcome::of_enqueue(&error), is_fatal));
        }
    }

    /// `metadata` looks up a group member.
    pub(super) fn transact(
        &self,
        call: ProducerCall,
        metadata: impl FnOnce(Id) -> Option<Arc<ConsumerGroupMetadata>>,
    ) -> Result<(), DriverError> {
        let (producer, timeout) = (&self.producer, TRANSACTION_CALL_TIMEOUT);
        Ok(match call {
            ProducerCall::Init => producer.init_transactions(timeout),
            ProducerCall::Begin => producer.begin_transaction(),
            ProducerCall::SendOffsets { offsets, member } => {
                // The member may be one of a host that has crashed.
                let Some(metadata) = metadata(member) else {
                    return Err(DriverError::new("foreign-consumer".to_owned()));
                };
                let (producer, list) = (Arc::clone(producer), offset_list(&offsets)?);
                // librdkafka 2.12 waits for this call's result without a timeout, and can block
                // indefinitely after a coordinator has failed.
                call_within(timeout, move || {
                    producer.send_offsets_to_transaction(&list, &metadata, timeout)
                })?
            }
            ProducerCall::Commit => producer.commit_transaction(timeout),
            ProducerCall::Abort => producer.abort_transaction(timeout),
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
        // A panic of that thread is already on stderr.
        drop(self.poller.take().map(JoinHandle::join));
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
