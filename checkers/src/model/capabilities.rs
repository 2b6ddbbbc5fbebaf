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
    let crashes = AnomalyKind::NodeCrash.name();
    history.system.as_ref().is_some_and(|system| system.unobserved.contains_key(crashes))
}
