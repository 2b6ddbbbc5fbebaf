//! Allocates record values that are unique per partition, and encodes them as payloads.

use std::sync::atomic::{AtomicI64, Ordering};

/// The first value of transactional sends. Far above the values of other sends to a partition.
pub(crate) const FIRST_TRANSACTIONAL_VALUE: i64 = 1_000_000_000;

/// The next unused value of each partition.
#[derive(Debug)]
pub(crate) struct NextValues(Vec<AtomicI64>);

impl NextValues {
    /// Creates counters for `keys` partitions.
    pub(crate) fn new(keys: usize) -> Self {
        Self((0..keys).map(|_| AtomicI64::new(0)).collect())
    }

    /// Marks `value` as used in the partition with index `key`.
    pub(crate) fn used(&self, key: usize, value: i64) {
        if let Some(next) = self.0.get(key) {
            next.fetch_max(value + 1, Ordering::Relaxed);
        }
    }

    /// Allocates an unused value for the partition with index `key`.
    pub(crate) fn fresh(&self, key: usize) -> i64 {
        self.0.get(key).map_or(0, |next| next.fetch_add(1, Ordering::Relaxed))
    }
}

/// Encodes `value` in decimal, padded to a length of at least `bytes`.
pub(crate) fn payload_of(value: i64, bytes: usize) -> String {
    let mut payload = value.to_string();
    if let Some(missing) = bytes.checked_sub(payload.len() + 1) {
        payload.push(PADDING);
        payload.extend(('a'..='z').cycle().take(missing));
    }
    payload
}

/// Separator between the value and its padding.
const PADDING: char = ' ';

/// Decodes a payload. Returns `None` if it does not start with an integer.
pub(crate) fn value_in(payload: &[u8]) -> Option<i64> {
    let number = payload.split(|byte| *byte == PADDING as u8).next()?;
    std::str::from_utf8(number).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payload_is_padded_to_length_and_round_trips() {
        for (bytes, length) in [(0, 3), (3, 3), (4, 4), (5, 5), (1000, 1000)] {
            let payload = payload_of(-42, bytes);
            assert_eq!(payload.len(), length);
            assert_eq!(value_in(payload.as_bytes()), Some(-42));
        }
        assert_eq!(value_in(b"x 1"), None);
        assert_eq!(value_in(b""), None);
    }

    #[test]
    fn fresh_value_exceeds_all_used_values() {
        let values = NextValues::new(2);
        values.used(0, 7);
        values.used(0, 3);
        assert_eq!((values.fresh(0), values.fresh(0)), (8, 9));
        assert_eq!(values.fresh(1), 0);
    }
}
