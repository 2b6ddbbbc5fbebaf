//! Newtypes for ids, epochs and offsets.

use std::fmt;
use std::ops::{Add, AddAssign, Sub};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
        )]
        #[serde(transparent)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number! {
    /// A node's id, `node.id`; never negative.
    NodeId(i32)
}
number! {
    /// A position in a partition's log. Never negative, but for [`Offset::UNDEFINED`].
    Offset(i64)
}
number! {
    /// A counter of a partition's leader changes. Every batch carries it (R21).
    LeaderEpoch(i32)
}
number! {
    /// The version of a partition's metadata; AlterPartition compares and
    /// sets it (R35).
    PartitionEpoch(i32)
}
number! {
    /// Identifies one registration of a broker. It is the index of that record in the metadata log.
    BrokerEpoch(i64)
}
number! {
    /// Milliseconds of a monotonic clock, from any origin. Pure code gets the time as an argument.
    Millis(u64)
}

impl Offset {
    /// The first offset of a new log.
    pub const ZERO: Self = Self(0);
    /// "No such offset" on the wire.
    pub const UNDEFINED: Self = Self(-1);
}

impl LeaderEpoch {
    /// "No such epoch" on the wire.
    pub const UNDEFINED: Self = Self(-1);

    /// The epoch after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl PartitionEpoch {
    /// The epoch after this one.
    #[must_use]
    pub(crate) const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl BrokerEpoch {
    /// Sent in place of a broker epoch to skip the R3 check.
    pub const BYPASS: Self = Self(-1);
}

impl Add<i64> for Offset {
    type Output = Self;

    fn add(self, records: i64) -> Self {
        Self(self.0 + records)
    }
}

impl AddAssign<i64> for Offset {
    fn add_assign(&mut self, records: i64) {
        self.0 += records;
    }
}

/// Subtracting two offsets gives the number of records between them.
impl Sub for Offset {
    type Output = i64;

    fn sub(self, other: Self) -> i64 {
        self.0 - other.0
    }
}

impl Millis {
    /// Returns the milliseconds since `earlier`, saturating at zero.
    #[must_use]
    pub const fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl Add<u64> for Millis {
    type Output = Self;

    fn add(self, more: u64) -> Self {
        Self(self.0.saturating_add(more))
    }
}

/// A topic's id; a topic that was deleted and created anew has another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TopicId(pub Uuid);

impl fmt::Display for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A partition of a topic, by the topic's id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PartitionId {
    pub topic: TopicId,
    /// The partition's number, from 0.
    pub index: i32,
}

impl fmt::Display for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

/// Leader recovery state (KIP-704).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Recovery {
    /// The leader has all committed records.
    #[default]
    Recovered,
    /// Elected uncleanly; committed records may be missing (R29).
    Recovering,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newtypes_display_inner_value() {
        let id = PartitionId { topic: TopicId(Uuid::from_u128(0xab)), index: 3 };
        assert_eq!(id.to_string(), "00000000-0000-0000-0000-0000000000ab-3");
        assert_eq!(format!("{} {} {}", NodeId(1), Offset(-1), LeaderEpoch(7)), "1 -1 7");
    }

    #[test]
    fn undefined_values_are_minus_one() {
        let none = (Offset::UNDEFINED.0, LeaderEpoch::UNDEFINED.0, BrokerEpoch::BYPASS.0);
        assert_eq!(none, (-1, -1, -1));
    }

    #[test]
    fn epochs_and_offsets_support_arithmetic() {
        assert_eq!(LeaderEpoch(7).next(), LeaderEpoch(8));
        assert_eq!(PartitionEpoch(7).next(), PartitionEpoch(8));
        let mut offset = Offset(7) + 3;
        offset += 5;
        assert_eq!((offset, offset - Offset(4)), (Offset(15), 11));
    }

    #[test]
    fn millis_arithmetic_saturates() {
        assert_eq!(Millis(70).since(Millis(20)), 50);
        assert_eq!(Millis(20).since(Millis(70)), 0);
        assert_eq!((Millis(20) + 5, Millis(20) + u64::MAX), (Millis(25), Millis(u64::MAX)));
    }
}
