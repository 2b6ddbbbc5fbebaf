//! Starts the holder in the background, and waits for its cluster.
//!
//! The holder gets the arguments of `up` unchanged. An environment variable gives it its role.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, io};

use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;

use super::state::{ClusterState, Holder};
use crate::cli::commands::runtime;

const DIR_VARIABLE: &str = "HIGHWATER_HOLDER_DIR";
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_LOG_LINES: usize = 20;

enum Startup {
    Ready,
    Interrupted,
    Exited,
    TimedOut,
}

/// Returns the cluster's directory if this process was started as its holder.
pub(super) fn requested_dir() -> Option<PathBuf> {
    env::var_os(DIR_VARIABLE).map(PathBuf::from)
}

/// Returns once the cluster in `dir` is ready.
pub(super) fn start(dir: &Path, timeout: Duration) -> Result<(), Failure> {
    let log = dir.join("driver.log");
    let mut holder = spawn(dir, &log).map_err(|error| {
        let log = log.display();
        Failure::internal(format!("cannot start a background process that logs to {log}: {error}"))
    })?;
    match runtime()?.block_on(await_startup(&mut holder, timeout))? {
        Startup::Ready => Ok(()),
        Startup::Exited => Err(startup_failure(&log)),
        Startup::TimedOut => {
            // This fails only if the holder has just exited.
            let _ = holder.kill();
            Err(startup_failure(&log))
        }
        Startup::Interrupted => {
            // The holder is detached from the terminal, and so did not get the signal.
            i32::try_from(holder.id()).ok().and_then(Holder::of).map_or(Ok(()), super::end)?;
            let _ = holder.wait();
            let message = "interrupted; nothing is left running".to_owned();
            Err(Failure { exit: Exit::Unknown, message })
        }
    }
}

fn spawn(dir: &Path, log: &Path) -> io::Result<Child> {
    let output = fs::File::create(log)?;
    Command::new(env::current_exe()?)
        .args(env::args_os().skip(1))
        .env(DIR_VARIABLE, dir)
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .spawn()
}

async fn await_startup(holder: &mut Child, timeout: Duration) -> Result<Startup, Failure> {
    let (interrupts, started_at) = (Interrupts::watch()?, Instant::now());
    while started_at.elapsed() <= timeout {
        if interrupts.is_stopped() {
            return Ok(Startup::Interrupted);
        }
        if ClusterState::read()?.is_some() {
            return Ok(Startup::Ready);
        }
        if matches!(holder.try_wait(), Ok(Some(_))) {
            return Ok(Startup::Exited);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(Startup::TimedOut)
}

fn startup_failure(log: &Path) -> Failure {
    let output = fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = output.lines().collect();
    Failure::unavailable(format!(
        "the cluster failed to start; last lines of {}:\n  {}",
        log.display(),
        lines[lines.len().saturating_sub(MAX_LOG_LINES)..].join("\n  ")
    ))
}
