//! Collects the error codes in the Produce responses that pass through the proxies. A client library
//! retries most of them, and then reports only a timeout.

use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{ApiKey, ProduceResponse, ResponseHeader};
use kafka_protocol::protocol::{Decodable as _, HeaderVersion as _};
use tracing::debug;
use wire::error_name;

use super::request::RawRequest;

/// The responses to collect.
#[derive(Debug)]
pub struct ProduceFilter {
    pub client_id: &'static str,
    pub topic: String,
    pub partition: i32,
}

/// A collector of the errors that brokers return to one client for one partition.
#[derive(Debug, Default)]
pub struct ProduceErrors(Mutex<Option<(ProduceFilter, Vec<String>)>>);

impl ProduceErrors {
    /// Starts collecting, and discards any earlier errors.
    pub fn start(&self, filter: ProduceFilter) {
        *self.lock() = Some((filter, Vec::new()));
    }

    /// Stops collecting. Returns the distinct error names, with the most recent one last.
    pub fn finish(&self) -> Vec<String> {
        self.lock().take().map_or_default(|(_, errors)| errors)
    }

    pub(super) fn on_response(&self, request: &RawRequest, response: &Bytes) {
        if request.api == ApiKey::Produce as i16
            && let Some((filter, errors)) = &mut *self.lock()
        {
            match filter.error_in(request, response.clone()) {
                Ok(None) => {}
                Ok(Some(name)) => {
                    errors.retain(|known| *known != name);
                    errors.push(name);
                }
                Err(error) => debug!("failed to decode a Produce response: {error:#}"),
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<(ProduceFilter, Vec<String>)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ProduceFilter {
    fn error_in(&self, request: &RawRequest, mut frame: Bytes) -> anyhow::Result<Option<String>> {
        if request.split()?.0.client_id.as_deref() != Some(self.client_id) {
            return Ok(None);
        }
        ResponseHeader::decode(&mut frame, ProduceResponse::header_version(request.version))?;
        let topics = ProduceResponse::decode(&mut frame, request.version)?.responses.into_iter();
        // From version 13 on, a response has topic IDs instead of names.
        let topics = topics.filter(|it| it.name.is_empty() || it.name.as_str() == self.topic);
        let found =
            topics.flat_map(|it| it.partition_responses).find(|it| it.index == self.partition);
        Ok(found.and_then(|it| ResponseError::try_from_code(it.error_code)).map(error_name))
    }
}
