//! The active controller, which handles requests by appending entries to the metadata log. The
//! decision logic does no I/O and is in `replication::controller`.
//!
//! | subject | module |
//! |---|---|
//! | metadata log entries and the resulting image | [`entry`] |
//! | submitting operations | [`Controller`] |
//! | the active controller's event loop: decisions, sessions (R27), elections (R29) | `active` |
//! | the time of sessions, without the controller's own stalls | `session_clock` |

mod active;
pub(crate) mod session_clock;
/// The entries of the metadata log, and the image that results from them.
pub mod entry {
    pub use crate::quorum::entry::*;
}

use replication::controller::ClusterState;
use replication::controller::sessions::Sessions;
use replication::metadata::Record;
use replication::types::Millis;
use thiserror::Error;
use tokio::sync::{mpsc, oneshot};

pub(crate) use active::ActiveSettings;
pub use active::run;

/// The inputs to a controller decision.
#[derive(Debug)]
pub struct DecisionContext<'a> {
    /// The metadata, including earlier decisions, and the static config.
    pub cluster: ClusterState<'a>,
    pub volatile: &'a mut VolatileState,
    pub now: Millis,
    /// Index of the last applied log entry.
    pub index: i64,
}

/// Controller state that is not stored in the metadata log.
#[derive(Debug)]
pub struct VolatileState {
    /// Broker liveness and metadata offsets.
    pub sessions: Sessions,
    /// Seed for replica placement, reset on each activation.
    pub placement_seed: u64,
}

/// Records to append, and the response to return once they are committed.
#[derive(Debug)]
pub struct ControllerResult<T> {
    /// Committed atomically and applied in order (R27, R28).
    pub records: Vec<Record>,
    pub answer: T,
}

impl VolatileState {
    /// Advances and returns the placement seed.
    pub(crate) const fn next_seed(&mut self) -> u64 {
        self.placement_seed = self.placement_seed.wrapping_add(1);
        self.placement_seed
    }
}

impl<T> ControllerResult<T> {
    /// Creates a result without records.
    pub(crate) const fn nothing(response: T) -> Self {
        Self { records: Vec::new(), answer: response }
    }
}

/// The failure of a controller command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum DecisionError {
    /// This node is not the active controller. The command had no effect.
    #[error("this node is not the active controller")]
    NotActive,
    /// The records may or may not have been committed.
    #[error("the metadata change may or may not have been committed")]
    Unknown,
}

type Complete = Box<dyn FnOnce(Result<i64, DecisionError>) + Send>;
type Decide = Box<dyn FnOnce(&mut DecisionContext<'_>) -> (Vec<Record>, Complete) + Send>;

/// A command queued for the controller's event loop.
pub struct Command(Decide);

/// A handle for submitting commands to this node's controller, which executes them only while
/// active.
#[derive(Clone, Debug)]
pub struct Controller {
    commands: mpsc::Sender<Command>,
}

/// Capacity of the command queue. Senders wait when it is full.
const QUEUE: usize = 1024;

impl Controller {
    /// Creates a handle and the receiver to pass to [`run`].
    pub(crate) fn new() -> (Self, mpsc::Receiver<Command>) {
        let (commands, queue) = mpsc::channel(QUEUE);
        (Self { commands }, queue)
    }

    /// Runs `decide` on the event loop and waits for its records to commit. Returns the response
    /// and the entry's index, or the last applied index if nothing was written.
    pub(crate) async fn decide<T: Send + 'static>(
        &self,
        decide: impl FnOnce(&mut DecisionContext<'_>) -> ControllerResult<T> + Send + 'static,
    ) -> Result<(T, i64), DecisionError> {
        let (sender, response) = oneshot::channel();
        let command = Command(Box::new(move |deciding| {
            let ControllerResult { records, answer: response } = decide(deciding);
            let complete: Complete = Box::new(move |written| {
                // Ignore a send error: the caller may have stopped waiting.
                let _ = sender.send(written.map(|index| (response, index)));
            });
            (records, complete)
        }));
        self.commands.send(command).await.map_err(|_| DecisionError::NotActive)?;
        response.await.unwrap_or(Err(DecisionError::NotActive))
    }
}

impl std::fmt::Debug for Command {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Command")
    }
}
