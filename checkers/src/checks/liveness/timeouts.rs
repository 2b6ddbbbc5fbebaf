//! Decides whether a failed wait on the healed cluster is evidence of a liveness violation.

use history::{Expiry, History};

/// The reason for a client that gave up early, as after an interrupt.
pub(crate) const CLIENT_STOPPED: &str = "the client stopped before its deadline";

/// Returns why the wait that ended at event `index` proves nothing, or `None` if its deadline
/// elapsed after all faults were healed. `ended_early` is the reason if it never expired.
pub(crate) fn unconfirmed_timeout(
    history: &History,
    index: u64,
    expiry: Option<Expiry>,
    ended_early: &str,
) -> Option<String> {
    if let Some(fault) = history.faults().active_at(index) {
        return Some(format!("the {} fault was not healed", fault.name));
    }
    match expiry {
        None => Some(ended_early.to_owned()),
        Some(Expiry::HardLimit) => Some("the wait reached its hard limit".to_owned()),
        Some(Expiry::Elapsed) => None,
    }
}
