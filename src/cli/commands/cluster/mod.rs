//! `highwater cluster`: a cluster for manual testing.
//!
//! Namespaces need a live process, so `up` starts a holder (`hold`) in the background. With Docker,
//! the engine keeps the containers running.

mod background;
mod control;
mod exec;
mod hold;
mod state;
mod status;
mod up;

use std::thread;
use std::time::{Duration, Instant};

use cluster::docker::{Engine, Sweep, remove_leftovers};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rig::process::console::{print, print_notice};
use rig::process::exit::{Exit, Failure};

use self::state::ClusterState;
use crate::cli::ClusterCommand;

/// Time allowed after SIGTERM for the holder to stop its cluster.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn dispatch(command: ClusterCommand) -> Result<Exit, Failure> {
    match command {
        ClusterCommand::Up(args) => up::up(&args),
        ClusterCommand::Hold(args) => hold::hold(&args, &args.dir),
        ClusterCommand::Status => status::status(),
        ClusterCommand::Exec(args) => exec::exec(&args),
        ClusterCommand::Down => down(),
        ClusterCommand::Kill { nodes } => control::send_step(&format!("kill {}", nodes.join(","))),
        ClusterCommand::Pause { nodes } => {
            control::send_step(&format!("pause {}", nodes.join(",")))
        }
        ClusterCommand::Start { nodes } => {
            control::send_step(&format!("start {}", nodes.join(",")))
        }
        ClusterCommand::Resume { nodes } => {
            control::send_step(&format!("resume {}", nodes.join(",")))
        }
        ClusterCommand::Partition { nodes, from } => partition(&nodes, &from),
        ClusterCommand::Heal => control::send_step("heal"),
        ClusterCommand::Step { words } => control::send_step(&words.join(" ")),
    }
}

/// Returns the state of the running cluster, or an error if there is none.
fn current() -> Result<ClusterState, Failure> {
    ClusterState::read()?.ok_or_else(|| {
        Failure::unavailable("no cluster is running; start one with `highwater cluster up`")
    })
}

/// Disconnects `nodes` from `from`, or from all other nodes if `from` is empty.
fn partition(nodes: &[String], from: &[String]) -> Result<Exit, Failure> {
    let others = || {
        let all = current()?.nodes.into_iter().map(|node| node.spec.name.to_string());
        Ok::<Vec<String>, Failure>(all.filter(|node| !nodes.contains(node)).collect())
    };
    if let ([one, other], []) = (nodes, from) {
        print_notice(&format!(
            "{one} and {other} can still reach each other; to separate them, run `highwater \
             cluster partition {one} --from {other}`"
        ));
    }
    let from = if from.is_empty() { others()? } else { from.to_vec() };
    control::send_step(&format!("partition {} from {}", nodes.join(","), from.join(",")))
}

/// Stops the cluster and cleans up after killed runs.
fn down() -> Result<Exit, Failure> {
    let mut summary = Vec::new();
    if let Some(state) = ClusterState::read()? {
        if let Some(holder) = state.holder {
            end(holder)?;
        }
        summary.push(format!("stopped {} on {}", state.system, state.backend));
    }
    let swept = super::runtime()?.block_on(async {
        // Without an engine there are no containers to remove.
        let Ok(engine) = Engine::connect().await else {
            return Ok(None);
        };
        remove_leftovers(&engine, Sweep::KeptToo).await.map(Some)
    })?;
    if let Some(removed) = swept.filter(|removed| !removed.is_empty()) {
        let names = [removed.containers, removed.networks, removed.volumes].concat();
        summary.push(format!("removed {}", names.join(", ")));
    }
    cluster::remove_private_files();
    ClusterState::remove()?;
    if summary.is_empty() {
        summary.push("no cluster is running; nothing to clean up".into());
    }
    print(&summary.join("\n"))?;
    Ok(Exit::Valid)
}

fn end(holder: state::Holder) -> Result<(), Failure> {
    let failed = |error: nix::Error| {
        Failure::internal(format!(
            "cannot signal the cluster's process (pid {}): {error}",
            holder.pid
        ))
    };
    let pid = Pid::from_raw(holder.pid);
    kill(pid, Signal::SIGTERM).map_err(failed)?;
    let started_at = Instant::now();
    while holder.is_alive() {
        if started_at.elapsed() > SHUTDOWN_TIMEOUT {
            // Killing the holder is enough, because the kernel then removes everything in its
            // namespaces.
            kill(pid, Signal::SIGKILL).map_err(failed)?;
        }
        thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}
