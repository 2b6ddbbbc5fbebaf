//! Tracks an idempotent producer's unacknowledged batches for one partition.

use std::collections::VecDeque;

/// Maximum number of in-flight batches. Brokers deduplicate only the last five (KIP-98).
pub(crate) const MOST_OPEN: usize = 5;

/// A record batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Batch<R> {
    /// Base sequence number.
    pub(crate) sequence: i32,
    pub(crate) records: Vec<R>,
}

/// The outcome of one batch in a Produce response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The batch was appended. Holds its base offset if the leader still knows it.
    Acknowledged(Option<i64>),
    /// The leader rejected the sequence number, producer ID or epoch.
    OutOfSequence(String),
    /// Any other error. The outcome is indeterminate and the batch must be resent.
    Again(String),
}

/// The send window of one partition.
#[derive(Debug)]
pub(crate) struct Lane<R> {
    next_sequence: i32,
    /// Whether any batch has been acknowledged. Until then, a leader accepts any initial sequence
    /// number and permanently rejects lower ones.
    is_known: bool,
    /// All batches since the oldest unacknowledged one, each with an acknowledged flag.
    /// Acknowledged batches stay because they occupy the broker's deduplication window.
    sent: VecDeque<(Batch<R>, bool)>,
    /// Consecutive out-of-sequence rejections of the oldest batch, and the last error.
    refused: (u32, String),
}

impl<R> Default for Lane<R> {
    fn default() -> Self {
        Self {
            next_sequence: 0,
            is_known: false,
            sent: VecDeque::new(),
            refused: (0, String::new()),
        }
    }
}

impl<R: Clone> Lane<R> {
    /// Returns how many more batches fit in the window.
    pub(crate) fn room(&self) -> usize {
        let most = if self.is_known { MOST_OPEN } else { 1 };
        most.saturating_sub(self.sent.len())
    }

    /// Appends a batch and assigns its sequence number.
    pub(crate) fn add(&mut self, records: Vec<R>) {
        let sequence = self.next_sequence;
        self.next_sequence = sequence.wrapping_add(i32::try_from(records.len()).unwrap_or(0));
        self.sent.push_back((Batch { sequence, records }, false));
    }

    /// Returns the unacknowledged batches in send order.
    pub(crate) fn open(&self) -> impl Iterator<Item = &Batch<R>> {
        self.sent.iter().filter(|(_, is_acknowledged)| !is_acknowledged).map(|(batch, _)| batch)
    }

    /// Applies outcomes to the unacknowledged batches in order. `answers` is shorter if responses
    /// were lost. Returns the newly acknowledged batches with their base offsets.
    pub(crate) fn answered(&mut self, answers: Vec<Answer>) -> Vec<(Batch<R>, Option<i64>)> {
        self.refused = match answers.first() {
            Some(Answer::OutOfSequence(error)) => (self.refused.0 + 1, error.clone()),
            _ => (0, String::new()),
        };
        let mut acknowledged = Vec::new();
        let open = self.sent.iter_mut().filter(|(_, is_acknowledged)| !*is_acknowledged);
        for ((batch, is_acknowledged), answer) in open.zip(answers) {
            if let Answer::Acknowledged(offset) = answer {
                *is_acknowledged = true;
                self.is_known = true;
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
    pub(crate) fn refused(&self) -> Option<(i32, u32, &str)> {
        let (tries, error) = &self.refused;
        let oldest = self.open().next().filter(|_| *tries > 0)?;
        Some((oldest.sequence, *tries, error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(values: std::ops::Range<i64>) -> Vec<i64> {
        values.collect()
    }

    fn lane() -> Lane<i64> {
        let mut lane = Lane { is_known: true, ..Lane::default() };
        lane.add(records(0..2));
        lane.add(records(2..3));
        lane.add(records(3..6));
        lane
    }

    fn sequences(lane: &Lane<i64>) -> Vec<i32> {
        lane.open().map(|batch| batch.sequence).collect()
    }

    #[test]
    fn batches_stay_pending_in_order_until_acknowledged() {
        let mut lane = lane();
        assert_eq!((sequences(&lane), lane.room()), (vec![0, 2, 3], 2));
        // The first timed out, the second was acknowledged, and the third got no response.
        let said = vec![Answer::Again("REQUEST_TIMED_OUT".into()), Answer::Acknowledged(Some(7))];
        let done = lane.answered(said);
        assert_eq!(done, [(Batch { sequence: 2, records: records(2..3) }, Some(7))]);
        assert_eq!(sequences(&lane), [0, 3]);
        // The second still occupies a slot: after five later batches, a broker could not
        // deduplicate the first.
        assert_eq!(lane.room(), 2);
        lane.add(records(6..7));
        assert_eq!((sequences(&lane), lane.room()), (vec![0, 3, 6], 1));
        lane.answered(vec![Answer::Acknowledged(Some(4))]);
        assert_eq!((sequences(&lane), lane.room()), (vec![3, 6], 3));
    }

    #[test]
    fn window_is_one_batch_until_first_ack() {
        let mut lane = Lane::default();
        assert_eq!(lane.room(), 1);
        lane.add(records(0..2));
        lane.answered(vec![Answer::Again("NOT_ENOUGH_REPLICAS".into())]);
        assert_eq!(lane.room(), 0);
        lane.answered(vec![Answer::Acknowledged(Some(0))]);
        assert_eq!(lane.room(), MOST_OPEN);
    }

    #[test]
    fn sequence_errors_count_only_for_oldest_batch() {
        let mut lane = lane();
        let out = || Answer::OutOfSequence("OUT_OF_ORDER_SEQUENCE_NUMBER".into());
        // Sequence errors are expected for batches that follow a rejected one.
        lane.answered(vec![Answer::Again("NOT_ENOUGH_REPLICAS".into()), out(), out()]);
        assert_eq!(lane.refused(), None);
        lane.answered(vec![out(), out(), out()]);
        lane.answered(vec![out()]);
        assert_eq!(lane.refused(), Some((0, 2, "OUT_OF_ORDER_SEQUENCE_NUMBER")));
        lane.answered(Vec::new());
        assert_eq!(lane.refused(), None, "no answer says nothing");
    }
}
