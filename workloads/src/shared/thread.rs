//! Threads for blocking client calls, and the crate's error type.

use std::io;
use std::thread;

use crate::shared::plan::PlanError;
use thiserror::Error;
use tokio::sync::oneshot;

/// A local failure that prevents clients from running. Cluster errors are recorded in the history
/// instead.
#[derive(Debug, Error)]
pub enum ClientError {
    /// The plan is invalid.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// librdkafka rejected the plan's client config.
    #[error("cannot start a {client} with this config: {reason}")]
    Settings {
        /// `producer` or `consumer`.
        client: &'static str,
        reason: String,
    },
    /// A thread could not be spawned.
    #[error("cannot start the thread `{thread}`: {source}")]
    Thread {
        /// The thread's name.
        thread: String,
        source: io::Error,
    },
    /// A thread panicked, which is a bug in Highwater. The history is valid up to that point.
    #[error("the thread `{thread}` has panicked")]
    Panicked {
        /// The thread's name.
        thread: String,
    },
}

/// A thread whose result can be awaited. Unlike `spawn_blocking`, it does not block process exit if
/// librdkafka never returns.
pub struct Joining<T> {
    name: String,
    result: oneshot::Receiver<T>,
}

/// Runs `work` on a new thread.
pub fn on_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<Joining<T>, ClientError> {
    let (send, result) = oneshot::channel();
    thread::Builder::new()
        .name(name.to_owned())
        .spawn(move || {
            // Ignore a send error: the caller may have stopped waiting for the result.
            let _unheard = send.send(work());
        })
        .map_err(|source| ClientError::Thread { thread: name.to_owned(), source })?;
    Ok(Joining { name: name.to_owned(), result })
}

impl<T> Joining<T> {
    /// Waits for the result.
    pub async fn joined(self) -> Result<T, ClientError> {
        self.result.await.map_err(|_| ClientError::Panicked { thread: self.name })
    }
}
