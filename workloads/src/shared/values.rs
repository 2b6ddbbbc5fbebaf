//! Allocates record values that are unique per partition.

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fresh_value_exceeds_all_used_values() {
        let values = NextValues::new(2);
        values.used(0, 7);
        values.used(0, 3);
        assert_eq!((values.fresh(0), values.fresh(0)), (8, 9));
        assert_eq!(values.fresh(1), 0);
    }
}
