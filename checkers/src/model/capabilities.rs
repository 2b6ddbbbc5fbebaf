//! What the system under test supports.

use history::{Capability, History};

use crate::verdict::anomaly::AnomalyKind;

/// Returns true if the history names a system, and that system does not have `capability`.
pub(crate) fn lacks(history: &History, capability: Capability) -> bool {
    history.system.as_ref().is_some_and(|system| !system.capabilities.contains(&capability))
}

/// Returns true for an existing cluster, whose other clients and faults the history does not show. Its
/// recorded plan describes the cluster that a replay starts instead.
pub(crate) fn is_unmanaged(history: &History) -> bool {
    history.system.as_ref().is_some_and(|system| system.unmanaged) || lacks_exits(history)
}

/// Returns true if the rig could not see the nodes' processes.
pub(crate) fn lacks_exits(history: &History) -> bool {
    let crashes = AnomalyKind::NodeCrash.name();
    history.system.as_ref().is_some_and(|system| system.unobserved.contains_key(crashes))
}

/// Returns true if the rig did not start the nodes, but recorded each exit as it happened.
pub(crate) fn watches_exits(history: &History) -> bool {
    is_unmanaged(history) && !lacks_exits(history)
}
