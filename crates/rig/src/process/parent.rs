//! Ties a run to the campaign that started it.

pub use cluster::PARENT;
use cluster::namespaces::sandbox;
use nix::sys::prctl;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpid, getppid};

/// Arranges for a run to receive SIGTERM when its campaign exits or is killed, so that its
/// cluster does not outlive the campaign. Call this at the start of `main`.
pub fn end_with_parent() {
    let Some(parent) = std::env::var(PARENT).ok().and_then(|pid| pid.parse().ok()) else { return };
    // Skip the rig process inside the namespaces. It inherits the variable, but the campaign is
    // not its parent.
    if sandbox::is_inside() {
        return;
    }
    let tied = prctl::set_pdeathsig(Signal::SIGTERM);
    if tied.is_ok() && getppid() != Pid::from_raw(parent) {
        // The parent exited before the parent-death signal was set up, so raise the signal here.
        let _ = kill(getpid(), Signal::SIGTERM);
    }
}

/// Returns true if a campaign started this process.
pub fn is_one_of_many() -> bool {
    std::env::var_os(PARENT).is_some()
}
