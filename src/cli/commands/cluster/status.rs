//! `highwater cluster status`.

use std::fmt::Write as _;

use cluster::NodeSpec;
use cluster::probe::cluster_view;
use rig::plan::nodes::system::BackendKind;
use rig::process::console::print;
use rig::process::exit::{Exit, Failure};
use tokio::runtime::Builder;

use super::control;
use super::exec::enter_sandbox;
use super::state::ClusterState;

/// Prints the running cluster's state as its brokers report it.
pub(super) fn status() -> Result<Exit, Failure> {
    let state = super::current()?;
    // Query the holder first: its socket is unreachable from inside the namespaces.
    let faults = control::faults();
    if state.backend == BackendKind::Namespaces {
        enter_sandbox(&state)?;
    }
    print_status(&state, faults.as_deref())
}

fn print_status(state: &ClusterState, faults: Option<&str>) -> Result<Exit, Failure> {
    let nodes: Vec<NodeSpec> = state.nodes.iter().map(|node| node.spec.clone()).collect();
    // Use a single-threaded runtime: a process that has joined a pid namespace cannot spawn
    // threads.
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::internal(format!("cannot start the async runtime: {error}")))?;
    let view = runtime.block_on(cluster_view(&nodes, &[]));
    let mut text = format!(
        "{} on {}\nbootstrap  {}\ncontroller {}\n",
        state.system,
        state.backend,
        state.bootstrap,
        view.controller.map_or("none".to_owned(), |node| node.to_string())
    );
    for node in &nodes {
        let state_of_node = match view.answers.get(&node.name) {
            None => "controller only".to_owned(),
            Some(Err(error)) => format!("unreachable: {error}"),
            Some(Ok(response)) => {
                let alive: Vec<String> = response.brokers.iter().map(ToString::to_string).collect();
                format!("up; live brokers: {}", alive.join(" "))
            }
        };
        let _ =
            writeln!(text, "{:<10} {:<15} {state_of_node}", node.name.to_string(), node.address);
    }
    let _ = writeln!(text, "faults     {}", faults.unwrap_or("none"));
    print(&text)?;
    Ok(Exit::Valid)
}
