//! Signal handling. The first signal ends a run early with a verdict, and the second aborts it.

use nix::sys::signal::Signal;
use procfs::process::Process;
use tokio::signal::unix::{self, SignalKind};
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
        let (mut interrupt, mut terminate) = (listen(Signal::SIGINT)?, listen(Signal::SIGTERM)?);
        // A handler would undo `nohup`.
        let hangup = (!is_ignored(Signal::SIGHUP)).then(|| listen(Signal::SIGHUP));
        let mut hangup = hangup.transpose()?;
        let (stop_sender, stop) = watch::channel(false);
        let (abort_sender, abort) = watch::channel(false);
        tokio::spawn(async move {
            loop {
                let is_stopped = *stop_sender.borrow();
                // Closing a terminal can send SIGHUP twice, which is no request to abort.
                let hangup = async { hangup.as_mut().filter(|_| !is_stopped)?.recv().await };
                tokio::select! {
                    biased;
                    Some(()) = interrupt.recv() => {}
                    Some(()) = terminate.recv() => {}
                    Some(()) = hangup => {}
                    else => return,
                }
                if is_stopped {
                    warn!("interrupted again: aborting; the history is kept");
                    abort_sender.send_replace(true);
                } else {
                    warn!(
                        "interrupted: finishing the run to get a verdict; interrupt again to abort"
                    );
                    stop_sender.send_replace(true);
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

/// Replaces the default action of `signal` for the rest of this process's life, but not in programs
/// that it starts. Must be called inside a tokio runtime.
pub fn listen(signal: Signal) -> Result<unix::Signal, Failure> {
    unix::signal(SignalKind::from_raw(signal as i32))
        .map_err(|error| Failure::internal(format!("cannot install signal handlers: {error}")))
}

fn is_ignored(signal: Signal) -> bool {
    let status = Process::myself().and_then(|process| process.status());
    status.is_ok_and(|status| status.sigign & (1 << (signal as u32 - 1)) != 0)
}

async fn until_true(mut flag: watch::Receiver<bool>) {
    if flag.wait_for(|flag| *flag).await.is_err() {
        // The signal task has exited, so the flag can never be set.
        std::future::pending::<()>().await;
    }
}
