//! A driver on the wire client, for the closing writes and final reads on a broker that may differ
//! from Kafka. A response that stalls or crashes librdkafka must not cost the evidence. It also runs the
//! workload on a broker that librdkafka does not support.
//!
//! It needs only the oldest API versions that the rig supports, and has no producer ID, retries or
//! group membership. Its calls block, so they must not be made on the runtime's own threads.

mod brokers;
mod consumer;
mod producer;
pub(crate) mod trial;

use std::sync::Arc;

use tokio::runtime::Handle;

use super::api::{
    Consumer, ConsumerSpec, DeliveryReports, Driver, DriverError, Producer, ProducerSpec,
};

/// Runs its requests on this runtime.
pub(crate) struct Direct(pub(crate) Handle);

impl Driver for Direct {
    fn producer(
        &self,
        spec: &ProducerSpec,
        reports: Arc<dyn DeliveryReports>,
    ) -> Result<Box<dyn Producer>, DriverError> {
        Ok(Box::new(producer::Client::new(self.0.clone(), &spec.bootstrap, reports)))
    }

    fn consumer(&self, spec: &ConsumerSpec<'_>) -> Result<Box<dyn Consumer>, DriverError> {
        Ok(Box::new(consumer::Client::new(self.0.clone(), spec)))
    }
}
