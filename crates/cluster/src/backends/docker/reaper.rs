//! Removes the containers of a run whose driver is killed, or exits while the engine is down.
//!
//! The reaper is another process of this program, in its own process group. It reads a pipe that only
//! the driver can write to, so the read ends when the driver does. A driver that has removed its
//! containers kills the reaper first. Programs that create containers for the driver join the reaper's
//! process group, which it terminates before it removes anything.

use std::io::{self, Read as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, process};

use nix::sys::signal::{SigSet, Signal, killpg};
use nix::unistd::getpid;
use tokio::time::sleep;

use super::engine::Engine;
use super::leftovers::{SWEEP_INTERVAL, remove_run};

/// Environment variable that makes this program a reaper. It holds the ID of the run.
const RUN: &str = "HIGHWATER_REAP_RUN";
/// The time for which a reaper waits for an engine that is down.
const TIMEOUT: Duration = Duration::from_secs(120);

/// True if `main` has called [`run_reaper_if_requested`]. Any other program would start over instead.
static IS_SUPPORTED: AtomicBool = AtomicBool::new(false);

/// A running reaper. Dropping it lets it remove the containers.
pub(super) struct Reaper(Child);

impl Reaper {
    /// Starts the reaper of `run`. Returns `None` if this program cannot be one.
    pub(super) fn start(engine: &Engine, run: &str) -> io::Result<Option<Self>> {
        if !IS_SUPPORTED.load(Ordering::Relaxed) {
            return Ok(None);
        }
        // This path stays valid if a rebuild replaces the executable.
        let mut command = Command::new("/proc/self/exe");
        command.arg0("highwater-reaper").env(RUN, run).current_dir("/").process_group(0);
        command.env("DOCKER_HOST", format!("unix://{}", engine.info().socket.display()));
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        command.spawn().map(|child| Some(Self(child)))
    }

    /// Returns the process group for a program that creates containers.
    pub(super) fn group(&self) -> i32 {
        self.0.id().cast_signed()
    }

    /// Ends the reaper, because nothing is left to remove.
    pub(super) fn dismiss(mut self) {
        // If this fails, the reaper only finds nothing.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Acts as a reaper and never returns, if this process was started as one. Call it at the start of
/// `main`.
pub fn run_reaper_if_requested() {
    let Ok(run) = env::var(RUN) else { return IS_SUPPORTED.store(true, Ordering::Relaxed) };
    let _ = io::stdin().read_to_end(&mut Vec::new());
    let _ = SigSet::from(Signal::SIGTERM)
        .thread_block()
        .and_then(|()| killpg(getpid(), Signal::SIGTERM));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    process::exit(i32::from(!runtime.is_ok_and(|it| it.block_on(reap(&run)))));
}

/// Returns true once two sweeps in a row have found nothing. The engine may still be creating a
/// container for the driver during the first.
async fn reap(run: &str) -> bool {
    let (started_at, mut was_empty) = (Instant::now(), false);
    while started_at.elapsed() < TIMEOUT {
        let removed = async { remove_run(&Engine::connect().await?, run).await };
        let is_empty = removed.await.is_ok_and(|it| it.is_empty());
        if is_empty && was_empty {
            return true;
        }
        was_empty = is_empty;
        sleep(SWEEP_INTERVAL).await;
    }
    false
}
