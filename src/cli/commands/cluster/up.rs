//! `highwater cluster up`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chrono::Utc;
use rig::plan::nodes::system::BackendKind;
use rig::process::console::{print, print_notice};
use rig::process::exit::{Exit, Failure};
use rig::run::prepare;

use super::state::ClusterState;
use super::{background, hold};
use crate::cli::ClusterUpArgs;

/// Startup time allowed for the holder in addition to `--ready-limit`.
const HOLDER_SLACK: Duration = Duration::from_secs(60);

/// Starts a cluster and leaves it running.
///
/// # Errors
/// Fails if a cluster is already running, the flags are invalid or startup fails.
pub(super) fn up(args: &ClusterUpArgs) -> Result<Exit, Failure> {
    if let Some(dir) = background::requested_dir() {
        return hold::hold(args, &dir);
    }
    if let Some(state) = ClusterState::read()? {
        return Err(Failure::usage(format!(
            "a cluster is already running ({} on {}); stop it with `highwater cluster down`",
            state.system, state.backend
        )));
    }
    let plan = hold::manual_plan(args)?;
    if plan.backend == BackendKind::Docker {
        rig::plan::nodes::preflight::docker()?;
    }
    prepare(&plan)?;
    let dir = fresh_dir(&args.dir)?;
    print_notice(&format!("starting {} {} on {}", plan.system, plan.version, plan.backend));
    match plan.backend {
        BackendKind::Docker => hold::keep_in_docker(args, &plan, &dir)?,
        BackendKind::Namespaces => {
            background::start(&dir, Duration::from_millis(plan.ready_limit_ms) + HOLDER_SLACK)?;
        }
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
