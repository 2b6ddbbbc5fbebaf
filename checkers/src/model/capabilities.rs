//! What the system under test supports.

use history::{Capability, History};

/// Returns true if the history names a system, and that system does not have `capability`.
pub(crate) fn lacks(history: &History, capability: Capability) -> bool {
    history.system.as_ref().is_some_and(|system| !system.capabilities.contains(&capability))
}
