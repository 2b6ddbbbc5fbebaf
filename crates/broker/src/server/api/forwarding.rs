//! Forwards requests to the active controller.

use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::ApiKey;
use tokio::time::{Instant, sleep};
use tracing::debug;

use crate::net::connection::RequestError;
use crate::net::controllers::Forwarded;
use crate::server::request::{IncomingRequest, Reply};
use crate::server::served_api::ErrorCodes;
use crate::server::services::NodeServices;

/// Timeout for a forwarded request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Delay between attempts to find the active controller.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// Maximum wait for this broker to apply the resulting metadata.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// Forwards a request, retrying while no active controller has processed it. Delays the response
/// for local metadata to catch up, so that the client's next request sees the change.
pub(in crate::server) async fn forward(
    key: ApiKey,
    error_codes: ErrorCodes,
    incoming: &IncomingRequest,
    services: &NodeServices,
) -> anyhow::Result<Reply> {
    let version = incoming.header.api_version;
    let response_header_version = key.response_header_version(version);
    let forwarded = Forwarded {
        key: key as i16,
        version,
        request_header_version: key.request_header_version(version),
        response_header_version,
        body: incoming.body.clone(),
    };
    let until = Instant::now() + TIMEOUT;
    let body = loop {
        let left = until.saturating_duration_since(Instant::now());
        let response = services.controllers.forward(&forwarded, left.max(RETRY_BACKOFF)).await;
        let is_open = match &response {
            Ok(body) => is_undecided(&error_codes(body, version)),
            // The request was never sent, so it is safe to retry.
            Err(RequestError::Unreachable { .. }) => true,
            Err(_) => false,
        };
        if !is_open || left.is_zero() {
            break response?;
        }
        debug!(?key, "no active controller handled the request; retrying");
        sleep(RETRY_BACKOFF).await;
    };
    catch_up(services).await;
    crate::wire::frame::wrap_response(
        response_header_version,
        incoming.header.correlation_id,
        &body,
    )
    .map(|bytes| Reply::Frame { bytes, held: None })
}

/// Waits for this broker to apply the committed change, normally within one quorum heartbeat.
async fn catch_up(services: &NodeServices) {
    let mut state = services.state.clone();
    state.borrow_and_update();
    let quiet = Duration::from_millis(20);
    // Wait for any in-flight metadata updates.
    let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, async {
        while tokio::time::timeout(quiet, state.changed()).await.is_ok() {}
    })
    .await;
    sleep(Duration::ZERO).await;
}

/// Returns true if every code is `NOT_CONTROLLER`. If the controller lost leadership mid-request,
/// its earlier changes remain in effect.
fn is_undecided(codes: &[i16]) -> bool {
    !codes.is_empty() && codes.iter().all(|code| *code == ResponseError::NotController.code())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_is_retried_only_if_all_codes_are_not_controller() {
        let no = ResponseError::NotController.code();
        assert!(is_undecided(&[no]) && is_undecided(&[no, no]));
        assert!(!is_undecided(&[]) && !is_undecided(&[0, no]));
        assert!(!is_undecided(&[ResponseError::TopicAlreadyExists.code()]));
    }
}
