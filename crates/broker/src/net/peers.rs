//! A pool of connections to other nodes.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::net::connection::{Connection, RequestError};

/// Default number of idle connections kept for one address.
const MAX_IDLE_CONNECTIONS: usize = 4;
/// A request waits for a connection for at most its timeout divided by this.
const CONNECT_SHARE: u32 = 2;
/// Connect timeout. The attempt outlives a timed-out request and serves the next one. Otherwise a
/// high-latency node could never be reached.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

type Idle = Mutex<HashMap<String, Vec<Connection>>>;

/// A connection pool. Each request has its own connection, so a slow response blocks no others.
#[derive(Debug)]
pub(crate) struct Peers {
    idle: Arc<Idle>,
    max_idle: usize,
}

impl Default for Peers {
    fn default() -> Self {
        Self::with_max_idle(MAX_IDLE_CONNECTIONS)
    }
}

impl Peers {
    /// Creates a pool that keeps up to `max_idle` idle connections for each address.
    pub(crate) fn with_max_idle(max_idle: usize) -> Self {
        Self { idle: Arc::default(), max_idle }
    }

    /// Returns an idle connection to `address`, or opens one within half of `limit`. Pass it to
    /// `done` after the request.
    ///
    /// The peer may have closed an idle connection. The caller is responsible for retrying.
    ///
    /// # Errors
    /// [`RequestError::Unreachable`].
    pub(crate) async fn connection(
        &self,
        address: &str,
        limit: Duration,
    ) -> Result<Connection, RequestError> {
        if let Some(connection) = self.take(address) {
            return Ok(connection);
        }
        let (idle, to, max_idle) = (Arc::clone(&self.idle), address.to_owned(), self.max_idle);
        let limit = limit / CONNECT_SHARE;
        let (sender, opened) = oneshot::channel();
        tokio::spawn(async move {
            let opened = Connection::open(&to, limit.max(CONNECT_TIMEOUT)).await;
            if let Err(Ok(late)) = sender.send(opened) {
                return_to_pool(&idle, max_idle, late);
            }
        });
        match timeout(limit, opened).await {
            Ok(Ok(opened)) => opened,
            Ok(Err(_)) | Err(_) => Err(RequestError::Unreachable {
                address: address.to_owned(),
                reason: format!("timed out after {} ms", limit.as_millis()),
            }),
        }
    }

    /// Returns `connection` to the pool if the request succeeded.
    pub(crate) fn done<T>(&self, connection: Connection, response: &Result<T, RequestError>) {
        match response {
            Ok(_) => return_to_pool(&self.idle, self.max_idle, connection),
            // Other connections to this address have probably failed too.
            Err(_) => self.forget(connection.address()),
        }
    }

    fn take(&self, address: &str) -> Option<Connection> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        idle.get_mut(address)?.pop()
    }

    fn forget(&self, address: &str) {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).remove(address);
    }
}

fn return_to_pool(idle: &Idle, max_idle: usize, connection: Connection) {
    let mut idle = idle.lock().unwrap_or_else(PoisonError::into_inner);
    let kept = idle.entry(connection.address().to_owned()).or_default();
    if kept.len() < max_idle {
        kept.push(connection);
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpSocket, TcpStream};
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Simulates a link whose latency exceeds the request timeout.
    #[tokio::test]
    async fn late_connection_is_reused_by_next_request() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let listener = socket.listen(1).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let limit = Duration::from_millis(200);
        // Fill the accept queue, so that further connects block.
        let mut waiting = Vec::new();
        while let Ok(opened) = timeout(limit, TcpStream::connect(&address)).await {
            waiting.push(opened.unwrap());
        }
        let peers = Peers::default();
        let rejected = peers.connection(&address, limit).await.unwrap_err();
        assert!(rejected.to_string().contains("timed out after 100 ms"), "{rejected}");
        for _ in &waiting {
            listener.accept().await.unwrap();
        }
        let started = Instant::now();
        while peers.take(&address).is_none() {
            assert!(started.elapsed() < CONNECT_TIMEOUT * 2, "the late connection was not pooled");
            sleep(Duration::from_millis(20)).await;
        }
    }
}
