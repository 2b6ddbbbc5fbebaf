//! The maximum of any range of a fixed sequence, in logarithmic time.
//!
//! This is a segment tree in an array: the `n` values are at `n..2n`, and each node `i` in `1..n` is
//! the maximum of nodes `2i` and `2i + 1`.

use std::ops::Range;

#[derive(Clone, Debug, Default)]
pub(crate) struct RangeMax<T> {
    nodes: Vec<T>,
}

impl<T: Copy + Ord> RangeMax<T> {
    pub(crate) fn new(values: &[T]) -> Self {
        let mut nodes = values.repeat(2);
        for node in (1..values.len()).rev() {
            nodes[node] = nodes[2 * node].max(nodes[2 * node + 1]);
        }
        Self { nodes }
    }

    /// Returns `None` if `range` is empty.
    pub(crate) fn of(&self, range: Range<usize>) -> Option<T> {
        let leaves = self.nodes.len() / 2;
        let (mut low, mut high) = (leaves + range.start, leaves + range.end);
        let mut max = None;
        while low < high {
            // The parents of these nodes reach outside the range.
            if low % 2 == 1 {
                max = max.max(Some(self.nodes[low]));
            }
            if high % 2 == 1 {
                max = max.max(Some(self.nodes[high - 1]));
            }
            (low, high) = (low.div_ceil(2), high / 2);
        }
        max
    }

    /// Returns the first position from `start` on whose value is above `limit`, in O(log² n).
    pub(crate) fn first_above(&self, start: usize, limit: T) -> Option<usize> {
        let len = self.nodes.len() / 2;
        let (mut low, mut high) = (start, len);
        while low < high {
            let middle = low.midpoint(high);
            if self.of(start..middle + 1) > Some(limit) { high = middle } else { low = middle + 1 }
        }
        (low < len).then_some(low)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn every_range_has_the_maximum_of_a_scan(values in prop::collection::vec(any::<u8>(), 0..20)) {
            let tree = RangeMax::new(&values);
            for end in 0..=values.len() {
                for start in 0..=end {
                    prop_assert_eq!(tree.of(start..end), values[start..end].iter().copied().max());
                }
            }
        }
    }
}
