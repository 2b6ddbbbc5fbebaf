//! Keeps a reassignment from replacing one that the lane has failed to cancel.

use std::collections::BTreeSet;

use history::lane::Outcome;

/// The partitions whose last cancellation of a reassignment is not confirmed.
#[derive(Default)]
pub(super) struct Cancellations(BTreeSet<i32>);

impl Cancellations {
    pub(super) fn note(&mut self, partition: i32, outcome: &Outcome) {
        if outcome.is_ok() || outcome.is_error(&["NO_REASSIGNMENT_IN_PROGRESS"]) {
            self.0.remove(&partition);
        } else {
            self.0.insert(partition);
        }
    }

    /// Returns false once after a failed cancellation.
    pub(super) fn allows_reassignment(&mut self, partition: i32) -> bool {
        !self.0.remove(&partition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failed_cancellation_skips_the_next_reassignment_of_its_partition() {
        let error = |name: &str| Outcome::Error(name.to_owned());
        let mut cancellations = Cancellations::default();
        cancellations.note(0, &Outcome::NoResponse);
        cancellations.note(1, &error("NO_REASSIGNMENT_IN_PROGRESS"));
        cancellations.note(2, &error("REQUEST_TIMED_OUT"));
        let allowed = [0, 1, 2, 0].map(|it| cancellations.allows_reassignment(it));
        assert_eq!(allowed, [false, true, false, true]);
    }
}
