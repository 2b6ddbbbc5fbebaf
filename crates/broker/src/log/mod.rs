//! A partition's log on disk, in Kafka's layout.
//!
//! # Invariants
//!
//! After a crash, recovery yields a prefix of the log that includes every synced record. A power
//! loss may keep any subset of the unsynced changes, so this relies on the following:
//!
//! 1. Offsets increase across batches and segments, and a log has at least one durable segment.
//! 2. Everything below the recovery point or the gap limit is durable. A truncation lowers both
//!    before the next append.
//! 3. Above both, a segment starts where the batches of its predecessor end. Recovery truncates at
//!    the first segment that does not, or at the first invalid batch.
//! 4. Compaction removes a record only once the record that supersedes it is durable.
//! 5. Segments are deleted from either end of the log, each durably before the next. A truncation
//!    is durable before the next append.
//! 6. The leader epoch checkpoint has the epochs of all synced records. An epoch that a truncation
//!    or a crash has removed leaves it before the next append.
//! 7. The time index of a segment that ends below the recovery point is complete or missing. No
//!    index is applied to a later segment of the same name.
//!
//! `replica/tests/crashes.rs` enumerates the crash states of each operation and checks the result.
//!
//! After a failed change of its files, a [`Log`] may not match them. Its owner must stop the node,
//! so that recovery reads them again. `replica/tests/failed_writes.rs` fails each change in turn.
//!
//! # Modules
//!
//! | subject | module |
//! |---|---|
//! | v2 batches as bytes | [`batch`] |
//! | the records inside them | `records` |
//! | transaction markers | `marker` |
//! | validation of produced records | [`validate`] |
//! | one segment: records, offset index, time index | [`segment`] |
//! | the segments, shared with forks | `segments` |
//! | all segments: append, roll, truncate, retention | [`log`] |
//! | the limit on open segment files | `file_cache` |
//! | changing files outside the owner's lock | `fork` |
//! | writing a busy log to disk ahead of the kernel | `writeback` |
//! | reading | `read` |
//! | file ranges for sendfile | `slice` |
//! | scanning a segment, rebuilding its indexes | `scan` |
//! | log recovery | `recover` |
//! | which offset gaps recovery accepts | `gaps` |
//! | compaction: which records are retained | [`compaction`] |
//! | compaction: the last offset of each key | `offset_map` |
//! | compaction of aborted records and markers | `transaction_filter` |
//! | writing compacted segments | `cleaned` |
//! | swapping in compacted segments | `swap` |
//! | compression, also by `compression.type` | `compression` |
//! | checkpoint files, written atomically | [`checkpoint`] |
//! | the offset checkpoints | [`offset_checkpoints`] |
//! | the log directory | [`directory`] |
//! | the clean shutdown marker | `clean_shutdown` |
//! | fsyncs | `durable_dir` |

pub mod batch;
pub mod checkpoint;
mod clean_shutdown;
mod cleaned;
pub mod compaction;
mod compression;
#[cfg(test)]
pub(crate) mod crash_states;
mod damage;
pub mod directory;
pub(crate) mod durable_dir;
pub(crate) mod file_cache;
mod fork;
mod gaps;
#[expect(clippy::module_inception, reason = "the module defines the `Log` type")]
pub mod log;
mod marker;
pub(crate) mod offset_checkpoints;
mod offset_map;
mod read;
pub(crate) mod records;
mod recover;
mod scan;
pub mod segment;
mod segments;
mod slice;
mod swap;
#[cfg(test)]
pub(crate) mod test_records;
mod topic_id;
mod transaction_filter;
pub mod validate;
#[cfg(test)]
pub(crate) mod write_faults;
mod writeback;

use std::io;
use std::path::PathBuf;

use kafka_protocol::ResponseError;
use replication::types::Offset;
use thiserror::Error;

pub(crate) use batch::BatchError;
pub use batch::{Batch, batches};
pub(crate) use compression::Compressor;
pub(crate) use directory::LogDirectory;
pub use log::Log;
pub(crate) use log::SyncTicket;
pub(crate) use marker::ProducerEpoch;
pub use marker::{Marker, Outcome};
pub(crate) use offset_checkpoints::OffsetCheckpoint;
pub(crate) use recover::RecoveryReport;
pub(crate) use slice::LogSlice;
pub(crate) use transaction_filter::AbortedTransaction;
pub(crate) use validate::{RejectedRecord, ValidationError, validate_from_producer};
pub(crate) use writeback::Writeback;

/// The configuration of a log.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "each bool is an independent config")]
pub struct LogSettings {
    /// `segment.bytes`.
    pub segment_bytes: u64,
    /// `segment.ms`.
    pub segment_ms: i64,
    /// `segment.jitter.ms`.
    pub segment_jitter_ms: i64,
    /// `segment.index.bytes`.
    pub index_bytes: usize,
    /// `preallocate`.
    pub preallocate: bool,
    /// `flush.messages`.
    pub flush_messages: i64,
    /// `flush.ms`.
    pub flush_ms: u64,
    /// `compression.type`, or `None` to keep the producer's codec.
    pub compression: Option<Compressor>,
    /// `index.interval.bytes`.
    pub index_interval_bytes: u64,
    /// `max.decompressed.message.bytes`.
    pub max_unpacked_bytes: usize,
    /// `max.message.bytes`.
    pub max_message_bytes: usize,
    /// `retention.ms`, or `None` if unlimited.
    pub retention_ms: Option<i64>,
    /// `retention.bytes`, or `None` if unlimited.
    pub retention_bytes: Option<u64>,
    /// True if `cleanup.policy` includes `delete`.
    pub deletes: bool,
    /// True if `cleanup.policy` includes `compact`.
    pub compacts: bool,
    /// `min.cleanable.dirty.ratio`.
    pub min_dirty_ratio: f64,
    /// `delete.retention.ms`.
    pub delete_retention_ms: i64,
    /// `min.compaction.lag.ms`.
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`.
    pub max_compaction_lag_ms: i64,
    /// `message.timestamp.type` is LogAppendTime.
    pub log_append_time: bool,
    /// `message.timestamp.before.max.ms`.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`.
    pub timestamp_after_max_ms: i64,
}

impl Default for LogSettings {
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3_600_000,
            segment_jitter_ms: 0,
            index_bytes: 10 * 1024 * 1024,
            preallocate: false,
            flush_messages: i64::MAX,
            flush_ms: u64::MAX,
            compression: None,
            index_interval_bytes: 4096,
            max_unpacked_bytes: usize::MAX,
            max_message_bytes: 1_048_588,
            retention_ms: Some(7 * 24 * 3_600_000),
            retention_bytes: None,
            deletes: true,
            compacts: false,
            min_dirty_ratio: 0.5,
            delete_retention_ms: 24 * 3_600_000,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            log_append_time: false,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: 3_600_000,
        }
    }
}

/// An error from a log operation.
#[derive(Debug, Error)]
pub enum LogError {
    /// An I/O error.
    #[error("{}: {reason}", path.display())]
    Disk { path: PathBuf, reason: io::Error },
    /// A file is corrupt.
    #[error("{} at byte {position}: {reason}", path.display())]
    Damaged { path: PathBuf, position: u64, reason: String },
    /// A batch starts below the log end offset.
    #[error("cannot append at offset {found}: the log end offset is {expected}")]
    Gap {
        /// The log end offset.
        expected: Offset,
        /// The batch's base offset.
        found: Offset,
    },
    /// Records that cannot be read.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The requested offset is outside the log.
    #[error("offset {asked} is out of range ({start} to {end})")]
    OutOfRange { asked: Offset, start: Offset, end: Offset },
}

impl LogError {
    pub(crate) fn disk(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |reason| Self::Disk { path, reason }
    }

    /// Returns the Kafka error code.
    pub(crate) const fn response(&self) -> ResponseError {
        match self {
            Self::Disk { .. } | Self::Damaged { .. } => ResponseError::KafkaStorageError,
            Self::Gap { .. } | Self::OutOfRange { .. } => ResponseError::OffsetOutOfRange,
            Self::Batch(_) => ResponseError::CorruptMessage,
        }
    }

    /// Returns true for a storage failure, as opposed to invalid input.
    pub(crate) fn is_disk(&self) -> bool {
        matches!(self, Self::Disk { .. } | Self::Damaged { .. })
    }
}

#[cfg(test)]
mod tests;
