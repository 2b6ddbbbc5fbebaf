//! Signal handling. The first signal ends a run early with a verdict, and the second aborts it.

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tracing::warn;

use crate::process::exit::Failure;

/// Watches for SIGINT, SIGTERM and SIGHUP.
#[derive(Clone, Debug)]
pub struct Interrupts {
    /// Set by the first signal: heal all faults, do the final read and run the checkers.
    stop: watch::Receiver<bool>,
    /// Set by the second signal: exit immediately and keep the history.
    abort: watch::Receiver<bool>,
}

impl Interrupts {
    /// Installs the signal handlers. Must be called inside a tokio runtime.
    pub fn watch() -> Result<Self, Failure> {
        let listen = |kind| {
            signal(kind).map_err(|error| {
                Failure::internal(format!("cannot install signal handlers: {error}"))
            })
        };
        let mut signals = [
            listen(SignalKind::interrupt())?,
            listen(SignalKind::terminate())?,
            listen(SignalKind::hangup())?,
        ];
        let (stop_sender, stop) = watch::channel(false);
        let (abort_sender, abort) = watch::channel(false);
        tokio::spawn(async move {
            let [interrupt, terminate, hangup] = &mut signals;
            let mut seen = 0_u32;
            loop {
                let alive = tokio::select! {
                    biased;
                    signal = interrupt.recv() => signal,
                    signal = terminate.recv() => signal,
                    signal = hangup.recv() => signal,
                };
                if alive.is_none() {
                    return;
                }
                seen += 1;
                if seen == 1 {
                    warn!(
                        "interrupted: finishing the run to get a verdict; interrupt again to abort"
                    );
                    stop_sender.send_replace(true);
                } else {
                    warn!("interrupted again: aborting; the history is kept");
                    abort_sender.send_replace(true);
                }
            }
        });
        Ok(Self { stop, abort })
    }

    /// Returns true once the first signal has arrived.
    pub fn is_stopped(&self) -> bool {
        *self.stop.borrow()
    }

    /// Waits for the first signal.
    pub async fn stopped(&self) {
        until_true(self.stop.clone()).await;
    }

    /// Waits for the second signal.
    pub async fn aborted(&self) {
        until_true(self.abort.clone()).await;
    }
}

async fn until_true(mut flag: watch::Receiver<bool>) {
    if flag.wait_for(|flag| *flag).await.is_err() {
        // The signal task has exited, so the flag can never be set.
        std::future::pending::<()>().await;
    }
}
