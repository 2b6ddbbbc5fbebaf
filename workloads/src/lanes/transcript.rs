//! Collects the complete responses to the step that a compared lane is executing.
//!
//! The transcript is task-local, so the code of a step need not know whether its lane is compared.
//! That code [rewinds](Mark::rewind) the transcript over what depends on timing: the attempts that
//! it retries, and the requests with which it finds a broker.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use history::lane::{Response, ResponseBody};
use kafka_protocol::messages::ApiKey;
use wire::versions::Versions;
use wire::{Connection, Message, WireError};

use super::echoes::{Echo, api_name, compare};
use super::fields::Fields;
use crate::clients::protocol::client::{REQUEST_TIMEOUT, request_timeout};

/// The least timeout of a transcribed request. A slow response must not count as a missing one.
const TRANSCRIBED_TIMEOUT: Duration = Duration::from_secs(10);

type Transcript = Arc<Mutex<Vec<Response>>>;

tokio::task_local! {
    static TRANSCRIPT: Option<Transcript>;
}

fn current() -> Option<Transcript> {
    TRANSCRIPT.try_with(Clone::clone).ok().flatten()
}

fn edit<T>(change: impl FnOnce(&mut Vec<Response>) -> T) -> Option<T> {
    current().map(|it| change(&mut it.lock().unwrap_or_else(PoisonError::into_inner)))
}

/// Runs `step`, and returns the responses that it has received.
pub(super) async fn transcribe(step: impl Future) -> Vec<Response> {
    let responses = TRANSCRIPT.scope(Some(Transcript::default()), async {
        step.await;
        edit(std::mem::take)
    });
    responses.await.unwrap_or_default()
}

/// Lets `task` write to the caller's transcript after it has been spawned.
pub(super) fn inherit<F: Future>(task: F) -> impl Future<Output = F::Output> {
    TRANSCRIPT.scope(current(), task)
}

/// A position in the transcript.
#[derive(Clone, Copy)]
pub(super) struct Mark(usize);

impl Mark {
    pub(super) fn now() -> Self {
        Self(edit(|responses| responses.len()).unwrap_or(0))
    }

    /// Discards the later responses, unless a write among them may have taken effect unnoticed.
    pub(super) fn rewind(self) {
        edit(|responses| {
            let mut later = responses.iter().skip(self.0);
            if !later.any(|it| it.is_write && it.body == ResponseBody::Missing) {
                responses.truncate(self.0);
            }
        });
    }
}

/// Notes that the lane does without `feature`, so that its later requests are other ones.
pub(super) fn note_unsupported(feature: &str) {
    let (api, body) = (feature.to_owned(), ResponseBody::Unsupported);
    edit(|responses| responses.push(Response { api, is_write: true, body }));
}

/// Notes that the lane omits a query, because the brokers lack its API.
pub(super) fn note_omitted(api: ApiKey) {
    let (api, body) = (api_name(api as i16), ResponseBody::Unsupported);
    edit(|responses| responses.push(Response { api, is_write: false, body }));
}

/// Sends a request with the default timeout.
pub(super) async fn send<R: Echo<Response: Fields>>(
    connection: &mut Connection,
    versions: Versions,
    request: &R,
) -> Result<R::Response, WireError> {
    send_within(REQUEST_TIMEOUT, connection, versions, request).await
}

pub(super) async fn send_within<R: Echo<Response: Fields>>(
    timeout: Duration,
    connection: &mut Connection,
    versions: Versions,
    request: &R,
) -> Result<R::Response, WireError> {
    let timeout = current().map_or(timeout, |_| timeout.max(TRANSCRIBED_TIMEOUT));
    let address = connection.address().to_owned();
    let result = request_timeout(timeout).apply(&address, connection.send(versions, request)).await;
    note(request, result.as_ref().map(|response| response as &dyn Fields));
    result.inspect(|response| compare(request, response))
}

fn note(request: &dyn Message, result: Result<&dyn Fields, &WireError>) {
    edit(|responses| {
        let body = match result {
            Ok(response) => ResponseBody::Fields(response.to_json()),
            Err(WireError::Unsupported { .. }) => ResponseBody::Unsupported,
            Err(_) => ResponseBody::Missing,
        };
        let (api, is_write) = (api_name(request.api_key()), !request.is_read_only());
        responses.push(Response { api, is_write, body });
    });
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::{HeartbeatRequest, HeartbeatResponse, MetadataRequest};

    use super::*;

    #[tokio::test]
    async fn rewinding_keeps_only_a_write_without_a_response() {
        let (write, read) = (HeartbeatRequest::default(), MetadataRequest::default());
        let lost = WireError::rejected("n1", &"closed");
        let response = HeartbeatResponse::default();
        let attempts: [(&dyn Message, Result<&dyn Fields, _>, _); 3] =
            [(&write, Ok(&response), 1), (&read, Err(&lost), 1), (&write, Err(&lost), 2)];
        for (request, result, expected) in attempts {
            let responses = transcribe(async {
                let mark = Mark::now();
                note(request, result);
                mark.rewind();
                tokio::spawn(inherit(async { note_unsupported("x") })).await.unwrap();
            });
            assert_eq!(responses.await.len(), expected);
        }
    }
}
