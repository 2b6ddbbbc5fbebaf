//! `highwater cluster up`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use chrono::Utc;
use rig::internal::plan::system::BackendKind;
use rig::internal::process::console::{print, print_notice};
use rig::internal::process::exit::{Exit, Failure};
use rig::internal::process::interrupt::Interrupts;
use rig::internal::run::prepare;

use super::hold;
use super::state::{ClusterState, Holder};
use crate::cli::ClusterUpArgs;

/// Startup time allowed for the holder in addition to `--ready-limit`.
const HOLDER_SLACK: Duration = Duration::from_secs(60);

/// Starts a cluster and leaves it running.
///
/// # Errors
/// Fails if a cluster is already running, the flags are invalid or startup fails.
pub(super) fn up(args: &ClusterUpArgs) -> Result<Exit, Failure> {
    if let Some(state) = ClusterState::read()? {
        return Err(Failure::usage(format!(
            "a cluster is already running ({} on {}); stop it with `highwater cluster down`",
            state.system, state.backend
        )));
    }
    let plan = hold::manual_plan(args)?;
    if plan.backend == BackendKind::Docker {
        rig::internal::plan::preflight::docker()?;
    }
    prepare(&plan)?;
    let dir = fresh_dir(&args.dir)?;
    print_notice(&format!("starting {} {} on {}", plan.system, plan.version, plan.backend));
    if plan.backend == BackendKind::Docker {
        hold::keep_in_docker(args, &plan, &dir)?;
    } else {
        start_holder(&dir, Duration::from_millis(plan.ready_limit_ms) + HOLDER_SLACK)?;
    }
    let state = super::current()?;
    print(&describe(&state, &dir))?;
    Ok(Exit::Valid)
}

fn describe(state: &ClusterState, dir: &Path) -> String {
    let reach = if state.backend == BackendKind::Docker {
        "clients on this host connect to the bootstrap addresses"
    } else {
        "run clients with `highwater cluster exec -- CMD`"
    };
    format!(
        "{} is up on {} ({} nodes)\nbootstrap {}\nfiles     {}\n{reach}",
        state.system,
        state.backend,
        state.nodes.len(),
        state.bootstrap,
        dir.display()
    )
}

fn fresh_dir(parent: &Path) -> Result<PathBuf, Failure> {
    let dir = parent.join(Utc::now().format("%Y%m%dT%H%M%S%.3fZ").to_string());
    fs::create_dir_all(&dir)
        .and_then(|()| dir.canonicalize())
        .map_err(|error| Failure::internal(format!("cannot create {}: {error}", dir.display())))
}

/// Spawns the holder in the background with the same flags, and waits for the cluster to be ready.
fn start_holder(dir: &Path, limit: Duration) -> Result<(), Failure> {
    let failed = |what: &str, error: std::io::Error| Failure::internal(format!("{what}: {error}"));
    let program = std::env::current_exe()
        .map_err(|error| failed("cannot locate the current executable", error))?;
    let log = dir.join("driver.log");
    let output =
        fs::File::create(&log).map_err(|error| failed("cannot write driver.log", error))?;
    let errors = output.try_clone().map_err(|error| failed("cannot write driver.log", error))?;
    let flags =
        std::env::args_os().skip(1).map(|flag| if flag == "up" { "hold".into() } else { flag });
    let mut holder = Command::new(program)
        .args(flags)
        .arg("--dir")
        .arg(dir)
        .stdin(Stdio::null())
        .stdout(output)
        .stderr(errors)
        .spawn()
        .map_err(|error| failed("cannot start the cluster's background process", error))?;
    // The holder is detached from the terminal, so interrupts must be forwarded to it.
    super::super::runtime()?.block_on(async {
        let interrupts = Interrupts::watch()?;
        await_ready(&mut holder, &log, limit, &interrupts).await
    })
}

async fn await_ready(
    holder: &mut Child,
    log: &Path,
    limit: Duration,
    interrupts: &Interrupts,
) -> Result<(), Failure> {
    let started_at = Instant::now();
    loop {
        if interrupts.is_stopped() {
            let pid = i32::try_from(holder.id()).ok().and_then(Holder::of);
            pid.map_or(Ok(()), super::end)?;
            let _ = holder.wait();
            return Err(Failure {
                exit: Exit::Unknown,
                message: "interrupted; nothing is left running".to_owned(),
            });
        }
        if ClusterState::read()?.is_some() {
            return Ok(());
        }
        let ended = holder.try_wait().ok().flatten();
        if ended.is_some() || started_at.elapsed() > limit {
            let output = fs::read_to_string(log).unwrap_or_default();
            let lines: Vec<&str> = output.lines().collect();
            let tail = &lines[lines.len().saturating_sub(20)..];
            if ended.is_none() {
                let _ = holder.kill();
            }
            return Err(Failure::unavailable(format!(
                "the cluster failed to start; last lines of {}:\n  {}",
                log.display(),
                tail.join("\n  ")
            )));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
