//! Finds the broker for a request. Errors are spelled as the history records them.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::GroupId;
use wire::endpoint;
use wire::versions::{self, Versions};
use wire::{Api, Pool, TopicPartition, WireError, broker_addresses, error_name, requests};

use crate::clients::api::DriverError;
use crate::clients::protocol::client::request_timeout;

/// An upload to object storage can take seconds.
const TIMEOUT: Duration = Duration::from_secs(4);
const METADATA: Versions = 5..=12;
pub(super) const OMITTED: &str = "partial: the response omits the partition";

/// The position in the bootstrap servers. All clients share it, so that one which replaces a failed
/// client does not start with the same broker.
static NEXT_SERVER: AtomicUsize = AtomicUsize::new(0);

pub(super) async fn send<R: Api>(
    address: &str,
    versions: Versions,
    request: &R,
) -> Result<R::Response, String> {
    let call = Pool::shared().send(address, versions, request);
    request_timeout(TIMEOUT).apply(address, call).await.map_err(|error| spell(&error))
}

pub(super) fn spell(error: &WireError) -> String {
    let name = match error {
        WireError::Deadline { .. } => "timed-out",
        WireError::Broken { .. } | WireError::Refused { .. } => "network",
        WireError::Garbled { .. } => "schema",
        WireError::Unsupported { .. } => "unsupported-version",
    };
    format!("{name}: {error}")
}

pub(super) fn check(code: i16) -> Result<(), String> {
    ResponseError::try_from_code(code).map_or(Ok(()), |error| Err(error_name(error)))
}

pub(super) fn unsupported(feature: &str) -> DriverError {
    DriverError::new(format!("unsupported-feature: the direct client has no {feature}"))
}

/// Sends `request` to the bootstrap servers in turn, until one responds. A standby never does.
async fn send_to_any<R: Api>(
    bootstrap: &str,
    versions: Versions,
    request: &R,
) -> Result<R::Response, String> {
    let servers: Vec<&str> = bootstrap.split(',').collect();
    let first = NEXT_SERVER.fetch_add(1, Ordering::Relaxed) % servers.len();
    let mut result = Err(String::new());
    for server in servers[first..].iter().chain(&servers[..first]) {
        result = send(server, versions.clone(), request).await;
        if result.is_ok() {
            break;
        }
    }
    result
}

/// Returns the address of the partition's leader.
pub(super) async fn leader(
    bootstrap: &str,
    (topic, index): &TopicPartition,
) -> Result<String, String> {
    let metadata = send_to_any(bootstrap, METADATA, &requests::metadata(&[topic])).await?;
    let listed = metadata.topics.first().ok_or(OMITTED)?;
    check(listed.error_code)?;
    let partition =
        listed.partitions.iter().find(|it| it.partition_index == *index).ok_or(OMITTED)?;
    let address = broker_addresses(&metadata).remove(&partition.leader_id.0);
    address.ok_or_else(|| error_name(ResponseError::LeaderNotAvailable))
}

/// Returns the address of the group's coordinator.
pub(super) async fn coordinator(bootstrap: &str, group: &GroupId) -> Result<String, String> {
    let request = requests::find_coordinator(group);
    let response = send_to_any(bootstrap, versions::FIND_COORDINATOR, &request).await?;
    check(response.error_code)?;
    Ok(endpoint(&response.host, response.port))
}

#[cfg(test)]
mod tests {
    use history::client_error::ErrorCode;

    use super::*;

    #[test]
    fn checkers_know_every_spelling() {
        let errors = [
            WireError::timed_out("a", TIMEOUT),
            WireError::disconnected("a", &"reset"),
            WireError::malformed("a", &"short"),
        ];
        let others = [OMITTED.to_owned(), unsupported("groups").code, check(6).unwrap_err()];
        for error in errors.iter().map(spell).chain(others) {
            assert!(ErrorCode::of(&error).is_some(), "{error}");
        }
    }
}
