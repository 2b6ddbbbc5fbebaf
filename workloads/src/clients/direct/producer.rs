//! Sends each record once, in a Produce request of its own with acks=all. A partition has one request in
//! flight, so that its records keep their order.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use history::Kind;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use wire::TopicPartition;
use wire::records::{NO_SEQUENCE, Payload, ProducerId};
use wire::versions::Versions;

use super::brokers::{OMITTED, check, leader, send, spell, unsupported};
use crate::clients::api::{
    DeliveryReports, DriverError, OpenSend, Outcome, Producer, ProducerRecord, Queued,
    TransactionCall,
};
use crate::clients::protocol::produce::{PartitionBatch, produce};

/// The versions that have record batches, and name their topics.
const PRODUCE: Versions = 3..=11;
const TIMEOUT_MS: i32 = 4_000;

pub(super) struct Client {
    runtime: Handle,
    bootstrap: Arc<str>,
    reports: Arc<dyn DeliveryReports>,
    sends: Mutex<Sends>,
}

#[derive(Default)]
struct Sends {
    tasks: JoinSet<()>,
    /// Closes when the partition's last send has ended.
    last: BTreeMap<TopicPartition, oneshot::Receiver<()>>,
}

impl Client {
    pub(super) fn new(
        runtime: Handle,
        bootstrap: &Arc<str>,
        reports: Arc<dyn DeliveryReports>,
    ) -> Self {
        Self { runtime, bootstrap: Arc::clone(bootstrap), reports, sends: Mutex::default() }
    }
}

/// Returns the record's offset, if the broker reported one.
pub(super) async fn write(
    bootstrap: &str,
    tp: &TopicPartition,
    record: Payload,
) -> Result<Option<i64>, String> {
    let address = leader(bootstrap, tp).await?;
    let batch = PartitionBatch {
        topic: &tp.0,
        partition: tp.1,
        sequence: NO_SEQUENCE,
        records: vec![record],
    };
    let request = produce(ProducerId::NONE, [batch], TIMEOUT_MS).map_err(|error| spell(&error))?;
    let response = send(&address, PRODUCE, &request).await?;
    let result = response.responses.first().and_then(|it| it.partition_responses.first());
    let result = result.ok_or(OMITTED)?;
    check(result.error_code)?;
    Ok(Some(result.base_offset).filter(|offset| *offset >= 0))
}

impl Producer for Client {
    fn send(&self, send: OpenSend, record: ProducerRecord<'_>) -> Queued {
        let (bootstrap, reports) = (Arc::clone(&self.bootstrap), Arc::clone(&self.reports));
        let (tp, payload) = ((record.topic.to_owned(), record.partition), record.content.clone());
        let mut sends = self.sends.lock().unwrap_or_else(PoisonError::into_inner);
        let (running, ended) = oneshot::channel();
        let previous = sends.last.insert(tp.clone(), ended);
        let sending = async move {
            let _running = running;
            if let Some(previous) = previous {
                let _ = previous.await;
            }
            match write(&bootstrap, &tp, payload.into()).await {
                Ok(offset) => reports.acknowledged(send, offset),
                Err(error) => reports.failed(send, Outcome { kind: Kind::Info, error }),
            }
        };
        while sends.tasks.try_join_next().is_some() {}
        sends.tasks.spawn_on(sending, &self.runtime);
        Queued::Yes
    }

    fn transact(&self, _call: &TransactionCall<'_>) -> Result<(), DriverError> {
        Err(unsupported("transactions"))
    }
}

impl Drop for Client {
    /// Waits until no task holds the reports. Their owner completes the abandoned sends.
    fn drop(&mut self) {
        let sends = self.sends.get_mut().unwrap_or_else(PoisonError::into_inner);
        self.runtime.block_on(sends.tasks.shutdown());
    }
}
