//! The conditions under which a hook may inject a fault.

use std::time::Duration;

use cluster::NodeSpec;
use cluster::check_health;
use cluster::deadline::Deadline;
use tokio::time::sleep;

/// Time for a brief ISR change to pass. Short, because an interrupt does not cancel an injection.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(3);
const HEALTH_BACKOFF: Duration = Duration::from_secs(1);

/// The limits on a run's faults. The default is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Faults must not overlap.
    pub one_at_a_time: bool,
    /// The cluster must be healthy, unless a fault of this run is active.
    pub needs_health: bool,
    /// A fault is skipped once its heal is due. A script's faults are not, as none is retried.
    pub skips_late: bool,
}

impl Limits {
    /// Returns the reason why no fault may be injected into `nodes` now.
    pub(super) async fn check(self, nodes: &[NodeSpec], is_active: bool) -> Result<(), String> {
        if is_active && self.one_at_a_time {
            return Err("another fault is active, and only --target lets faults overlap".to_owned());
        }
        if is_active || !self.needs_health {
            return Ok(());
        }
        let deadline = Deadline::after(HEALTH_TIMEOUT);
        while let Err(reason) = check_health(nodes).await {
            if deadline.expiry().is_some() {
                return Err(format!("the cluster is not healthy: {reason}"));
            }
            sleep(HEALTH_BACKOFF).await;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn faults_overlap_only_if_permitted() {
        let limits = |one_at_a_time| Limits { one_at_a_time, needs_health: true, skips_late: true };
        assert!(limits(true).check(&[], true).await.unwrap_err().contains("another fault"));
        assert_eq!(limits(false).check(&[], true).await, Ok(()));
    }
}
