//! `highwater cluster exec`.

use std::ffi::OsString;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::Command;

use cluster::NodeName;
use cluster::namespaces::{sandbox, visit};
use rig::plan::nodes::system::BackendKind;
use rig::process::exit::{Exit, Failure};

use super::state::{ClusterState, NodeState};
use crate::cli::ClusterExecArgs;

/// Runs a command inside the running cluster and exits with its exit code.
///
/// # Errors
/// Fails if the cluster or node does not exist, or the command cannot be started.
pub(super) fn exec(args: &ClusterExecArgs) -> Result<Exit, Failure> {
    let state = super::current()?;
    let node = args.node.as_deref().map(|name| find(&state, name)).transpose()?;
    let in_namespaces = state.backend == BackendKind::Namespaces;
    let mut words = if in_namespaces { Vec::new() } else { in_docker(&state, node) };
    words.extend(args.command.iter().map(OsString::from));
    let mut words = words.into_iter();
    let program = words.next().unwrap_or_default();
    let mut command = Command::new(&program);
    command.args(words).env("PATH", sandbox::search_path());
    let failed =
        |error| Failure::unavailable(format!("cannot run `{}`: {error}", program.display()));
    if !in_namespaces {
        // Replace this process, so that stdio, signals and the exit code need no forwarding.
        return Err(failed(command.exec()));
    }
    enter(&state, node)?;
    // Joining a pid namespace affects only children, so spawn instead of calling exec.
    let status = visit::accompany(&command.spawn().map_err(failed)?).map_err(failed)?;
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal));
    std::process::exit(code.unwrap_or(Exit::Internal as i32));
}

/// Joins the cluster's namespaces, and the network namespace of `node` if given.
fn enter(state: &ClusterState, node: Option<&NodeState>) -> Result<(), Failure> {
    enter_sandbox(state)?;
    let Some(node) = node else { return Ok(()) };
    let name = node.spec.name;
    let pid = node.pid.ok_or_else(|| {
        Failure::unavailable(format!("{name} was not running when the cluster started"))
    })?;
    visit::enter_network(pid).map_err(|error| {
        Failure::unavailable(format!("cannot enter the network of {name}: {error}"))
    })
}

/// Joins the holder's namespaces, from which the nodes are reachable.
///
/// # Errors
/// Fails if the cluster is shutting down or belongs to another user.
pub(super) fn enter_sandbox(state: &ClusterState) -> Result<(), Failure> {
    let inner = state
        .holder
        .and_then(|holder| holder.inner_pid())
        .ok_or_else(|| Failure::unavailable("the cluster is shutting down"))?;
    visit::enter(inner).map_err(|error| {
        Failure::unavailable(format!("cannot enter the cluster's namespaces: {error}"))
    })
}

/// Returns the `docker exec` prefix for `node`. Without a node no prefix is needed, because
/// containers are reachable from the host.
fn in_docker(state: &ClusterState, node: Option<&NodeState>) -> Vec<OsString> {
    let Some(node) = node else { return Vec::new() };
    let container = format!("highwater-{}-{}", state.run, node.spec.name);
    ["docker", "exec", "--interactive", &container].into_iter().map(OsString::from).collect()
}

fn find<'a>(state: &'a ClusterState, name: &str) -> Result<&'a NodeState, Failure> {
    let requested = NodeName::try_from(name.to_owned()).map_err(Failure::usage)?;
    state.nodes.iter().find(|node| node.spec.name == requested).ok_or_else(|| {
        Failure::usage(format!(
            "unknown node {requested}; the cluster has n1 to n{}",
            state.nodes.len()
        ))
    })
}
