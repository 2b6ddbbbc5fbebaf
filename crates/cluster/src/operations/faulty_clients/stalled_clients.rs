//! Client connections that stop in the middle of a request or a response.
//!
//! Each connection first completes a Metadata request, which proves that the broker has admitted
//! it. A broker may respond to `ApiVersions` even on a connection that it rejects.

use std::time::Duration;

use history::Key;
use kafka_protocol::messages::FetchRequest;
use wire::requests::NO_EPOCH;
use wire::{Connection, WireError, requests, versions};

use crate::nodes::node::NodeSpec;
use crate::probe::client::{request_timeout, target};
use crate::probe::{LogOffset, offsets};

/// The default of a consumer's `fetch.max.bytes`.
const FETCH_BYTES: i32 = 50 * 1024 * 1024;
/// The number of unread fetches per connection. Their responses must exceed the broker's send
/// buffer, which Linux limits to 4 MiB by default.
const UNREAD_FETCHES: usize = 64;
const RECEIVE_BUFFER_BYTES: u32 = 4096;

/// The point at which a client stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stall {
    /// Sends only the length prefix of a request of this size.
    LengthPrefix(u32),
    /// Fetches the partition repeatedly, and reads no response to its end.
    UnreadFetch(Key),
    /// Sends a fetch that waits without a time limit, and closes the connection.
    AbandonedFetch(Key),
}

/// The stalled connections that are still open. Dropping the value closes them.
#[derive(Debug, Default)]
pub struct StalledClients {
    open: Vec<Connection>,
}

impl StalledClients {
    /// Closes the open connections, and returns their number.
    pub fn close(&mut self) -> usize {
        std::mem::take(&mut self.open).len()
    }

    /// Stalls `count` clients of `node`, one at a time.
    ///
    /// # Errors
    /// Stops at the first client that fails or exceeds `timeout`. A fetch also fails unless `node`
    /// leads the partition and has records.
    pub async fn add(
        &mut self,
        node: &NodeSpec,
        stall: &Stall,
        count: u16,
        timeout: Duration,
    ) -> Result<(), String> {
        if !node.role.is_broker() {
            return Err(format!("{} is not a broker, so it has no clients", node.name));
        }
        let fetch = match stall {
            Stall::LengthPrefix(_) => FetchRequest::default(),
            Stall::UnreadFetch(key) | Stall::AbandonedFetch(key) => fetch_all(node, key).await?,
        };
        let address = node.client_endpoint();
        for number in 1..=count {
            let stalled = request_timeout(timeout).run(&address, connect(&address, stall, &fetch));
            let failure = |error| format!("client {number} of {count} failed: {error}");
            self.open.extend(stalled.await.map_err(failure)?);
        }
        Ok(())
    }
}

/// Builds a fetch from the first record of `key`.
async fn fetch_all(node: &NodeSpec, key: &Key) -> Result<FetchRequest, String> {
    let found = offsets(node, [key], LogOffset::Since(0)).await;
    let first = found.map_err(|error| error.to_string())?.remove(key).transpose();
    let first = first.map_err(|error| format!("{} must lead {key}: {error}", node.name))?;
    let first = first.filter(|offset| *offset >= 0);
    let first = first.ok_or_else(|| format!("{key} has no records on {}", node.name))?;
    let position = target(key, NO_EPOCH).map(|target| target.at(first));
    Ok(requests::fetch(position.as_slice(), FETCH_BYTES))
}

/// Stalls one client, and returns its connection unless the stall closes it.
async fn connect(
    address: &str,
    stall: &Stall,
    fetch: &FetchRequest,
) -> Result<Option<Connection>, WireError> {
    let mut connection =
        Connection::open_with_receive_buffer(address, Some(RECEIVE_BUFFER_BYTES)).await?;
    connection.send(versions::METADATA, &requests::metadata(&[])).await?;
    match stall {
        Stall::LengthPrefix(bytes) => connection.send_length_prefix(*bytes).await?,
        Stall::UnreadFetch(_) => {
            connection.send_without_reading(versions::FETCH, fetch, UNREAD_FETCHES).await?;
            connection.await_response_start().await?;
        }
        Stall::AbandonedFetch(_) => {
            let fetch = fetch.clone().with_min_bytes(FETCH_BYTES).with_max_wait_ms(i32::MAX);
            connection.send_without_reading(versions::FETCH, &fetch, 1).await?;
            return Ok(None);
        }
    }
    Ok(Some(connection))
}
