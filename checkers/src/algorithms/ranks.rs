//! Maps a set of integers to dense ranks and back.

/// The bitmap size per element, in bits, above which a sorted list is smaller.
const MAX_BITS_PER_ELEMENT: u64 = 64;
const WORD: usize = u64::BITS as usize;

/// A set of integers with rank and select queries.
#[derive(Debug)]
pub(crate) enum Ranks {
    /// A range without gaps, which is the usual case for offsets and values.
    Contiguous { base: i64, len: u32 },
    /// A bitmap starting at `base`, with the count of set bits before each word.
    Dense { base: i64, words: Vec<u64>, before: Vec<u32> },
    /// A sorted list, for widely spaced numbers. Its size is independent of their range.
    Sparse(Vec<i64>),
}

impl Ranks {
    /// Builds the set from `numbers`, which may contain duplicates.
    pub(crate) fn new(numbers: impl Iterator<Item = i64> + Clone) -> Self {
        let mut count = 0_u64;
        let (mut min, mut max) = (i64::MAX, i64::MIN);
        for number in numbers.clone() {
            count += 1;
            min = min.min(number);
            max = max.max(number);
        }
        if count == 0 {
            return Self::Sparse(Vec::new());
        }
        let span = max.abs_diff(min);
        if span / MAX_BITS_PER_ELEMENT > count {
            let mut list: Vec<i64> = numbers.collect();
            list.sort_unstable();
            list.dedup();
            return Self::Sparse(list);
        }
        let length = usize::try_from(span).unwrap_or(usize::MAX) / WORD + 1;
        let mut words = vec![0_u64; length];
        for number in numbers {
            let (word, bit) = position(min, number);
            words[word] |= 1 << bit;
        }
        let mut total = 0;
        let before = words
            .iter()
            .map(|word| {
                let here = total;
                total += word.count_ones();
                here
            })
            .collect();
        if u64::from(total) > span {
            return Self::Contiguous { base: min, len: total };
        }
        Self::Dense { base: min, words, before }
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Contiguous { len, .. } => *len as usize,
            Self::Dense { words, before, .. } => match (words.last(), before.last()) {
                (Some(word), Some(before)) => (before + word.count_ones()) as usize,
                _ => 0,
            },
            Self::Sparse(list) => list.len(),
        }
    }

    /// Returns the 0-based position of `number` in sorted order, or `None` if it is absent.
    #[inline]
    pub(crate) fn rank(&self, number: i64) -> Option<u32> {
        match self {
            Self::Contiguous { base, len } => {
                u32::try_from(number.checked_sub(*base)?).ok().filter(|rank| rank < len)
            }
            Self::Dense { base, words, before } => {
                if number < *base {
                    return None;
                }
                let (position, bit) = position(*base, number);
                let word = *words.get(position)?;
                let below = (word & ((1 << bit) - 1)).count_ones();
                (word >> bit & 1 == 1).then(|| before[position] + below)
            }
            Self::Sparse(list) => {
                let position = list.binary_search(&number).ok()?;
                u32::try_from(position).ok()
            }
        }
    }

    /// Returns the number with the given rank.
    #[inline]
    pub(crate) fn number(&self, rank: u32) -> Option<i64> {
        match self {
            Self::Contiguous { base, len } => (rank < *len).then(|| base + i64::from(rank)),
            Self::Dense { base, words, before } => {
                let position = before.partition_point(|before| *before <= rank).checked_sub(1)?;
                let mut word = words[position];
                for _ in before[position]..rank {
                    word &= word.wrapping_sub(1);
                }
                let bit = i64::from((word != 0).then(|| word.trailing_zeros())?);
                base.checked_add(i64::try_from(position * WORD).ok()? + bit)
            }
            Self::Sparse(list) => list.get(rank as usize).copied(),
        }
    }
}

/// Returns the word and bit index of `number`, which must be at least `base`.
fn position(base: i64, number: i64) -> (usize, u32) {
    let distance = number.abs_diff(base);
    let word = usize::try_from(distance / WORD as u64).unwrap_or(usize::MAX);
    let bit = u32::try_from(distance % WORD as u64).unwrap_or(0);
    (word, bit)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn agrees(numbers: &[i64]) {
        let ranks = Ranks::new(numbers.iter().copied());
        let expected: BTreeSet<i64> = numbers.iter().copied().collect();
        assert_eq!(ranks.len(), expected.len());
        for (rank, number) in (0..).zip(&expected) {
            assert_eq!(ranks.rank(*number), Some(rank), "{number}");
            assert_eq!(ranks.number(rank), Some(*number), "{rank}");
        }
        let past = u32::try_from(expected.len()).unwrap();
        assert_eq!(ranks.number(past), None);
        for number in expected.iter().flat_map(|n| [n.saturating_sub(1), n.saturating_add(1)]) {
            assert_eq!(ranks.rank(number).is_some(), expected.contains(&number));
        }
    }

    #[test]
    fn empty_extreme_and_sparse_sets_rank_correctly() {
        agrees(&[]);
        agrees(&[7]);
        agrees(&[i64::MIN, 0, i64::MAX]);
        agrees(&[1_000_000_000_000, 3, 2, 2]);
        agrees(&(0..200).collect::<Vec<_>>());
    }

    proptest! {
        #[test]
        fn ranks_match_sorted_set(
            dense in prop::collection::vec(-300_i64..300, 0..200),
            sparse in prop::collection::vec(any::<i64>(), 0..50),
        ) {
            agrees(&dense);
            agrees(&sparse);
        }
    }
}
