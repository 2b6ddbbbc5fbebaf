//! Checks host prerequisites before a run. Each error says what is missing and how to fix it.

use std::time::Duration;

use cluster::check_disk_support;
use cluster::docker::Engine;
use cluster::namespaces::sandbox;
use nemesis::Needs;

use crate::plan::ClusterPlan;
use crate::plan::nodes::system::{BackendKind, SystemKind};
use crate::process::exit::Failure;

const ENGINE_RESTART_TIMEOUT: Duration = Duration::from_secs(60);

/// Checks what the cluster of `plan` needs, except for its software and a Docker engine.
pub fn cluster(plan: &ClusterPlan) -> Result<(), Failure> {
    plan.check_secrets()?;
    if plan.backend == BackendKind::Namespaces {
        namespaces()?;
    }
    plan.node_needs.iter().try_for_each(|needs| {
        fault_prerequisite(*needs, plan.system, plan.backend, plan.build.image())
    })
}

/// Checks the broker configs of `plan` as its startup would, without starting a node.
pub fn node_configs(plan: &ClusterPlan) -> Result<(), Failure> {
    if plan.existing.is_some() {
        return Ok(());
    }
    let checked = plan.system.definition().check_nodes(&plan.roles(), plan.system_options());
    checked.map_err(|error| Failure::usage(error.to_string()))
}

/// Checks that the namespaces backend is available.
pub fn namespaces() -> Result<(), Failure> {
    if sandbox::is_inside() {
        return Ok(());
    }
    sandbox::probe().map_err(Failure::from)
}

/// Checks that this host can provide `needs` for nodes of `system`, which run `kafka_image` if it is
/// given. Assumes that `backend` is available.
pub fn fault_prerequisite(
    needs: Needs,
    system: SystemKind,
    backend: BackendKind,
    kafka_image: Option<&str>,
) -> Result<(), Failure> {
    if let Some(image) = kafka_image.filter(|_| needs == Needs::Clocks) {
        return Err(Failure::unavailable(format!(
            "clock skew needs libfaketime, which only Highwater's own images contain, not {image}"
        )));
    }
    system.definition().check_prerequisite(needs, backend)?;
    match needs {
        Needs::Nothing | Needs::Namespaces | Needs::Relays | Needs::FileCalls | Needs::Clocks => {
            Ok(())
        }
        Needs::Disks => check_disk_support(false).map_err(Failure::from),
        Needs::SlowDisks => check_disk_support(true).map_err(Failure::from),
    }
}

/// Checks that the Docker backend is available.
pub fn docker() -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::internal(format!("cannot start the async runtime: {error}")))?;
    runtime.block_on(Engine::await_restart(ENGINE_RESTART_TIMEOUT));
    runtime.block_on(cluster::docker::preflight()).map(drop).map_err(Failure::from)
}
