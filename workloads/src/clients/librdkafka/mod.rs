//! The librdkafka driver.

pub mod config;
mod consumer;
mod group;
#[cfg(test)]
mod leader_hints;
pub mod logs;
mod oauth;
pub mod outcome;
mod producer;

use std::sync::Arc;

use history::ClientRole;
use rdkafka::error::KafkaError;

use super::api::{
    Consumer, ConsumerSpec, DeliveryReports, Driver, DriverError, Producer, ProducerSpec,
};

pub(crate) struct Librdkafka;

impl Driver for Librdkafka {
    fn library(&self, _: ClientRole) -> Option<String> {
        Some("librdkafka".to_owned())
    }

    fn producer(
        &self,
        spec: &ProducerSpec,
        reports: Arc<dyn DeliveryReports>,
    ) -> Result<Box<dyn Producer>, DriverError> {
        Ok(Box::new(producer::Client::start(spec, reports)?))
    }

    fn consumer(&self, spec: &ConsumerSpec<'_>) -> Result<Box<dyn Consumer>, DriverError> {
        Ok(Box::new(consumer::Client::start(spec)?))
    }
}

impl From<KafkaError> for DriverError {
    fn from(error: KafkaError) -> Self {
        Self { code: outcome::error_text(&error), cause: Box::new(error) }
    }
}

/// This conversion exists because `ClientError::Settings` exposes a `KafkaError`.
impl From<DriverError> for KafkaError {
    fn from(error: DriverError) -> Self {
        error
            .cause
            .downcast()
            .map_or_else(|other| Self::ClientCreation(other.to_string()), |error| *error)
    }
}
