//! A pool of connections to other nodes.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::net::connection::{AskError, Connection};

/// Idle connections kept for one address.
const MOST_IDLE: usize = 4;
/// A request waits for a connection for at most its timeout divided by this.
const CONNECT_SHARE: u32 = 2;
/// Connect timeout. The attempt outlives a timed-out request and serves the next one. Otherwise a
/// high-latency node could never be reached.
const CONNECT_LIMIT: Duration = Duration::from_secs(3);

type Idle = Mutex<HashMap<String, Vec<Connection>>>;

/// A connection pool. Each request has its own connection, so a slow response blocks no others.
#[derive(Debug, Default)]
pub struct Peers {
    idle: Arc<Idle>,
}

impl Peers {
    /// Returns an idle connection to `address`, or opens one within half of `limit`. Pass it to
    /// `done` after the request.
    ///
    /// The peer may have closed an idle connection. The caller is responsible for retrying.
    ///
    /// # Errors
    /// [`AskError::Unreachable`].
    pub async fn connection(&self, address: &str, limit: Duration) -> Result<Connection, AskError> {
        if let Some(connection) = self.take(address) {
            return Ok(connection);
        }
        let (idle, to) = (Arc::clone(&self.idle), address.to_owned());
        let limit = limit / CONNECT_SHARE;
        let (sender, opened) = oneshot::channel();
        tokio::spawn(async move {
            let opened = Connection::open(&to, limit.max(CONNECT_LIMIT)).await;
            if let Err(Ok(late)) = sender.send(opened) {
                give_back(&idle, late);
            }
        });
        match timeout(limit, opened).await {
            Ok(Ok(opened)) => opened,
            Ok(Err(_)) | Err(_) => Err(AskError::Unreachable {
                address: address.to_owned(),
                reason: format!("timed out after {} ms", limit.as_millis()),
            }),
        }
    }

    /// Returns `connection` to the pool if the request succeeded.
    pub fn done<T>(&self, connection: Connection, answer: &Result<T, AskError>) {
        match answer {
            Ok(_) => give_back(&self.idle, connection),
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

fn give_back(idle: &Idle, connection: Connection) {
    let mut idle = idle.lock().unwrap_or_else(PoisonError::into_inner);
    let kept = idle.entry(connection.address().to_owned()).or_default();
    if kept.len() < MOST_IDLE {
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
        let refused = peers.connection(&address, limit).await.unwrap_err();
        assert!(refused.to_string().contains("timed out after 100 ms"), "{refused}");
        for _ in &waiting {
            listener.accept().await.unwrap();
        }
        let begun = Instant::now();
        while peers.take(&address).is_none() {
            assert!(begun.elapsed() < CONNECT_LIMIT * 2, "the late connection was not pooled");
            sleep(Duration::from_millis(20)).await;
        }
    }
}
