//! Checks host prerequisites before a run. Each error says what is missing and how to fix it.

use cluster::check_disk_support;
use cluster::namespaces::sandbox;
use nemesis::Needs;

use crate::plan::system::SystemKind;
use crate::process::exit::Failure;

/// Checks that the namespaces backend is available.
pub(crate) fn namespaces() -> Result<(), Failure> {
    if sandbox::is_inside() {
        return Ok(());
    }
    sandbox::probe().map_err(Failure::from)
}

/// Checks that this host can provide `needs` for nodes of `system`. Assumes that the namespaces
/// backend is available.
pub(crate) fn fault_prerequisite(needs: Needs, system: SystemKind) -> Result<(), Failure> {
    system.definition().check_prerequisite(needs)?;
    match needs {
        Needs::Nothing | Needs::Namespaces | Needs::Relays | Needs::FileCalls | Needs::Clocks => {
            Ok(())
        }
        Needs::Disks => check_disk_support(false).map_err(Failure::from),
        Needs::SlowDisks => check_disk_support(true).map_err(Failure::from),
    }
}

/// Checks that the Docker backend is available.
pub(crate) fn docker() -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::internal(format!("cannot start the async runtime: {error}")))?;
    runtime.block_on(cluster::docker::preflight()).map(drop).map_err(Failure::from)
}
