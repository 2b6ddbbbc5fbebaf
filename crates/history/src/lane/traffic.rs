//! The kinds of traffic that a lane repeats on the healed cluster.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::plan::{Codec, ProducerKind, RecordShape, Step};

/// The length from which a value makes its batch a large one.
const LARGE_BYTES: u16 = 4_096;

/// A kind of request that a broker can fail on its own. A lane repeats them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Traffic {
    Batch {
        producer: ProducerKind,
        codec: Codec,
        is_large: bool,
    },
    /// Idempotent batches for several partitions in one request.
    Batches,
    Join,
    Commit {
        transactional: bool,
    },
    DeleteRecords,
    FollowerRead,
}

impl Traffic {
    pub(super) fn batch(
        producer: ProducerKind,
        codec: Codec,
        mut lengths: impl Iterator<Item = Option<u16>>,
    ) -> Self {
        Self::Batch { producer, codec, is_large: lengths.any(|it| it >= Some(LARGE_BYTES)) }
    }

    pub fn of_step(step: &Step) -> Vec<Self> {
        let batch = |producer, codec, records: &[RecordShape]| {
            Self::batch(producer, codec, records.iter().map(|it| it.bytes))
        };
        match *step {
            Step::Produce { producer, codec, ref records, .. } => {
                vec![batch(producer, codec, records)]
            }
            Step::ProduceAll { codec, ref records } => {
                vec![batch(ProducerKind::Idempotent, codec, records), Self::Batches]
            }
            Step::Join { .. } => vec![Self::Join],
            Step::Commit { transactional, .. } => vec![Self::Commit { transactional }],
            Step::DeleteRecords { .. } => vec![Self::DeleteRecords],
            Step::ReadReplica { .. } => vec![Self::FollowerRead],
            _ => Vec::new(),
        }
    }

    pub const fn is_transactional(self) -> bool {
        matches!(
            self,
            Self::Batch { producer: ProducerKind::Transactional, .. }
                | Self::Commit { transactional: true }
        )
    }
}

/// Formats a noun phrase without an article.
impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let &Self::Batch { producer, codec, is_large } = self else {
            return f.write_str(match self {
                Self::Join => "JoinGroup",
                Self::Commit { transactional: true } => "transactional offset commit",
                Self::Commit { .. } => "offset commit",
                Self::DeleteRecords => "DeleteRecords",
                Self::FollowerRead => "Fetch from a follower",
                _ => "write to several partitions",
            });
        };
        let size = if is_large { "large " } else { "" };
        let producer = match producer {
            ProducerKind::LeaderOnly => "acks=1",
            ProducerKind::Plain => "non-idempotent",
            ProducerKind::Idempotent => "idempotent",
            ProducerKind::Transactional => "transactional",
        };
        let codec = match codec {
            Codec::None => "",
            Codec::Gzip => " with gzip",
            Codec::Snappy => " with snappy",
            Codec::Lz4 => " with lz4",
            Codec::Zstd => " with zstd",
        };
        write!(f, "{size}{producer} write{codec}")
    }
}
