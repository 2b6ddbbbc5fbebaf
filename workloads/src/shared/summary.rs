//! The result of running the `queue` workload.

/// Operations that had not completed when the workload ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueSummary {
    /// Sends still in flight at the drain timeout, recorded as `info`.
    pub given_up_sends: usize,
    /// Consumers stuck in their last operation, which has no completion in the history.
    pub lost_consumers: usize,
}
