//! Tracks an idempotent producer's unacknowledged batches for one partition.

use std::collections::VecDeque;

/// Maximum number of in-flight batches. Brokers deduplicate only the last five (KIP-98).
pub(crate) const MAX_IN_FLIGHT: usize = 5;

/// A record batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Batch<R> {
    /// Base sequence number.
    pub(crate) sequence: i32,
    pub(crate) records: Vec<R>,
}

/// The outcome of one batch in a Produce response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BatchOutcome {
    /// The batch was appended. Holds its base offset if the leader still knows it.
    Acknowledged(Option<i64>),
    /// The leader rejected the sequence number, producer ID or epoch.
    OutOfSequence(String),
    /// Any other error. The outcome is indeterminate and the batch must be resent.
    Retry(String),
}

/// The send window of one partition.
#[derive(Debug)]
pub(crate) struct SendWindow<R> {
    next_sequence: i32,
    /// Whether any batch has been acknowledged. Until then, a leader accepts any initial sequence
    /// number and permanently rejects lower ones.
    has_ack: bool,
    /// All batches since the oldest unacknowledged one, each with an acknowledged flag.
    /// Acknowledged batches stay because they occupy the broker's deduplication window.
    sent: VecDeque<(Batch<R>, bool)>,
    /// Consecutive out-of-sequence rejections of the oldest batch, and the last error.
    sequence_rejections: (u32, String),
}

impl<R> Default for SendWindow<R> {
    fn default() -> Self {
        Self {
            next_sequence: 0,
            has_ack: false,
            sent: VecDeque::new(),
            sequence_rejections: (0, String::new()),
        }
    }
}

impl<R: Clone> SendWindow<R> {
    /// Returns how many more batches fit in the window.
    pub(crate) fn free_slots(&self) -> usize {
        let capacity = if self.has_ack { MAX_IN_FLIGHT } else { 1 };
        capacity.saturating_sub(self.sent.len())
    }

    /// Appends a batch and assigns its sequence number.
    pub(crate) fn add(&mut self, records: Vec<R>) {
        let sequence = self.next_sequence;
        self.next_sequence = sequence.wrapping_add(i32::try_from(records.len()).unwrap_or(0));
        self.sent.push_back((Batch { sequence, records }, false));
    }

    /// Returns the unacknowledged batches in send order.
    pub(crate) fn pending(&self) -> impl Iterator<Item = &Batch<R>> {
        self.sent.iter().filter(|(_, is_acknowledged)| !is_acknowledged).map(|(batch, _)| batch)
    }

    /// Applies outcomes to the unacknowledged batches in order. `outcomes` is shorter if responses
    /// were lost. Returns the newly acknowledged batches with their base offsets.
    pub(crate) fn apply_outcomes(
        &mut self,
        outcomes: Vec<BatchOutcome>,
    ) -> Vec<(Batch<R>, Option<i64>)> {
        self.sequence_rejections = match outcomes.first() {
            Some(BatchOutcome::OutOfSequence(error)) => {
                (self.sequence_rejections.0 + 1, error.clone())
            }
            _ => (0, String::new()),
        };
        let mut acknowledged = Vec::new();
        let open = self.sent.iter_mut().filter(|(_, is_acknowledged)| !*is_acknowledged);
        for ((batch, is_acknowledged), outcome) in open.zip(outcomes) {
            if let BatchOutcome::Acknowledged(offset) = outcome {
                *is_acknowledged = true;
                self.has_ack = true;
                acknowledged.push((batch.clone(), offset));
            }
        }
        while self.sent.front().is_some_and(|(_, is_acknowledged)| *is_acknowledged) {
            self.sent.pop_front();
        }
        acknowledged
    }

    /// If the oldest batch was last rejected as out of sequence, returns its sequence number, the
    /// count of consecutive rejections and the error.
    pub(crate) fn sequence_rejections(&self) -> Option<(i32, u32, &str)> {
        let (tries, error) = &self.sequence_rejections;
        let oldest = self.pending().next().filter(|_| *tries > 0)?;
        Some((oldest.sequence, *tries, error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(values: std::ops::Range<i64>) -> Vec<i64> {
        values.collect()
    }

    fn window() -> SendWindow<i64> {
        let mut window = SendWindow { has_ack: true, ..SendWindow::default() };
        window.add(records(0..2));
        window.add(records(2..3));
        window.add(records(3..6));
        window
    }

    fn sequences(window: &SendWindow<i64>) -> Vec<i32> {
        window.pending().map(|batch| batch.sequence).collect()
    }

    #[test]
    fn batches_stay_pending_in_order_until_acknowledged() {
        let mut window = window();
        assert_eq!((sequences(&window), window.free_slots()), (vec![0, 2, 3], 2));
        // The first timed out, the second was acknowledged, and the third got no response.
        let outcomes = vec![
            BatchOutcome::Retry("REQUEST_TIMED_OUT".into()),
            BatchOutcome::Acknowledged(Some(7)),
        ];
        let result = window.apply_outcomes(outcomes);
        assert_eq!(result, [(Batch { sequence: 2, records: records(2..3) }, Some(7))]);
        assert_eq!(sequences(&window), [0, 3]);
        // The second still occupies a slot: after five later batches, a broker could not
        // deduplicate the first.
        assert_eq!(window.free_slots(), 2);
        window.add(records(6..7));
        assert_eq!((sequences(&window), window.free_slots()), (vec![0, 3, 6], 1));
        window.apply_outcomes(vec![BatchOutcome::Acknowledged(Some(4))]);
        assert_eq!((sequences(&window), window.free_slots()), (vec![3, 6], 3));
    }

    #[test]
    fn window_is_one_batch_until_first_ack() {
        let mut window = SendWindow::default();
        assert_eq!(window.free_slots(), 1);
        window.add(records(0..2));
        window.apply_outcomes(vec![BatchOutcome::Retry("NOT_ENOUGH_REPLICAS".into())]);
        assert_eq!(window.free_slots(), 0);
        window.apply_outcomes(vec![BatchOutcome::Acknowledged(Some(0))]);
        assert_eq!(window.free_slots(), MAX_IN_FLIGHT);
    }

    #[test]
    fn sequence_error_is_reported_only_for_oldest_in_flight_batch() {
        let mut window = window();
        let out = || BatchOutcome::OutOfSequence("OUT_OF_ORDER_SEQUENCE_NUMBER".into());
        // Sequence errors are expected for batches that follow a rejected one.
        window.apply_outcomes(vec![
            BatchOutcome::Retry("NOT_ENOUGH_REPLICAS".into()),
            out(),
            out(),
        ]);
        assert_eq!(window.sequence_rejections(), None);
        window.apply_outcomes(vec![out(), out(), out()]);
        window.apply_outcomes(vec![out()]);
        assert_eq!(window.sequence_rejections(), Some((0, 2, "OUT_OF_ORDER_SEQUENCE_NUMBER")));
        window.apply_outcomes(Vec::new());
        assert_eq!(window.sequence_rejections(), None, "a lost response resets the count");
    }
}
