//! Splits a campaign between machines that do not communicate.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Part `index` of `count`, numbered from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Shard {
    index: u16,
    count: u16,
}

#[derive(Debug, thiserror::Error)]
#[error("expected I/N with I from 1 to N, such as 1/3")]
pub struct InvalidShard;

impl Shard {
    /// A campaign that is not split.
    pub const WHOLE: Self = Self { index: 1, count: 1 };

    /// Returns the zero-based position among the shards.
    pub(crate) fn position(self) -> usize {
        usize::from(self.index - 1)
    }

    pub(crate) fn count(self) -> usize {
        usize::from(self.count)
    }

    /// Returns every shard of the same campaign.
    pub fn all(self) -> impl Iterator<Item = Self> {
        (1..=self.count).map(move |index| Self { index, ..self })
    }

    /// Returns this shard's share of the seeds that count up from `first`.
    pub(crate) fn seeds(self, first: u64) -> Seeds {
        Seeds { next: first.wrapping_add(u64::from(self.index - 1)), step: self.count.into() }
    }

    /// Returns a name for use in paths, such as `shard-1-of-3`.
    pub fn slug(self) -> String {
        format!("shard-{}-of-{}", self.index, self.count)
    }
}

/// An endless sequence of seeds.
#[derive(Clone, Debug)]
pub(crate) struct Seeds {
    next: u64,
    step: u64,
}

impl Seeds {
    pub(crate) const fn take(&mut self) -> u64 {
        let seed = self.next;
        self.next = seed.wrapping_add(self.step);
        seed
    }
}

impl FromStr for Shard {
    type Err = InvalidShard;

    fn from_str(text: &str) -> Result<Self, InvalidShard> {
        let (index, count) = text.split_once('/').ok_or(InvalidShard)?;
        let number = |text: &str| text.trim().parse::<u16>().map_err(|_| InvalidShard);
        let (index, count) = (number(index)?, number(count)?);
        (1..=count).contains(&index).then_some(Self { index, count }).ok_or(InvalidShard)
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

impl TryFrom<String> for Shard {
    type Error = InvalidShard;

    fn try_from(text: String) -> Result<Self, InvalidShard> {
        text.parse()
    }
}

impl From<Shard> for String {
    fn from(shard: Shard) -> Self {
        shard.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_use_each_seed_exactly_once() {
        for (count, first) in [(1, 0), (3, 100), (7, u64::MAX - 5)] {
            let mut used = Vec::new();
            for shard in (Shard { index: 1, count }).all() {
                let mut seeds = shard.seeds(first);
                used.extend((0..10).map(|_| seeds.take().wrapping_sub(first)));
            }
            used.sort_unstable();
            assert_eq!(used, (0..10 * u64::from(count)).collect::<Vec<_>>());
        }
    }

    #[test]
    fn index_must_be_between_one_and_the_count() {
        assert_eq!("3/3".parse::<Shard>().unwrap().slug(), "shard-3-of-3");
        for text in ["0/3", "4/3", "1/0", "1", "/3", "-1/3", "1/2/3"] {
            assert!(text.parse::<Shard>().is_err(), "{text}");
        }
    }
}
