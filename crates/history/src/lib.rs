//! The history of a run: event types, the file format, and the event names shared by recorders and
//! checkers.
//!
//! The format follows Jepsen's Kafka workload. This crate opens no files and reads no clocks:
//! readers take `Read`, writers take `Write`, and callers supply timestamps.
#![forbid(unsafe_code)]

mod admin;
mod application;
pub mod broker;
mod cleanup_config;
pub mod client;
mod client_error;
mod commits;
pub mod conformance;
mod consumer_fetch;
mod effect;
mod error;
mod event;
mod expiry;
mod fault;
mod fetched;
mod group_member;
mod isr_change;
mod keyed_records;
mod leadership;
mod log_workload;
mod names;
mod node_log;
mod note;
pub mod observation;
mod observer;
mod on_disk;
mod operations;
mod partition_name;
mod probe;
mod producer;
mod promise;
mod read;
mod read_back;
mod record;
mod record_check;
mod recovery;
mod run_config;
mod sequence;
mod shortage;
mod slo;
pub mod source;
mod system;
mod transactions;
pub mod wait;

pub use admin::{
    ANSWER, AnswerValue, DELETED, DeletedValue, PRODUCER_ID, ProducerIdValue, REASSIGNMENT,
    ReassignmentValue, TOPIC, TopicValue, USER, UserValue,
};
pub use commits::{
    At, COMMIT, COMMITTED, COMMITTED_UNREAD, CommitPhase, CommitValue, CommittedUnreadValue,
    CommittedValue,
};
pub use effect::Effect;
pub use error::ReadError;
pub use event::{
    Draft, Event, Function, Key, Kind, MicroOp, Pair, Process, Rebalance, RebalanceKind, Value,
};
pub use expiry::Expiry;
pub use fetched::{BatchMark, Edges, FETCH, FOLLOWER_FETCH, FetchValue, Fetched, SERVED};
pub use group_member::{MEMBER, MemberValue};
pub use isr_change::{ISR_CHANGE, IsrChangeValue};
pub use keyed_records::{KEYED_RECORDS, KeyedRecordsValue};
pub use log_workload::{EXTRA, ExtraRecord, ExtraValue, ReadFrom};
pub use names::{NameId, Names};
pub use node_log::{NODE_LOG, NodeEvent, NodeLogValue};
pub use note::Note;
pub use on_disk::{DISK, DiskValue, LOG, LogValue, OnDisk, Stored, UNREAD, Unread, UnreadValue};
pub use operations::{
    Batch, Change, History, KeyLog, NEVER, OpId, Operation, Outcome, RecordId, Run, Sent, Setup,
    Transactions, TxnEnd,
};
pub use probe::{PROBE, Probe, ProbeValue, ReplicaState};
pub use promise::{EXEMPT, ExemptValue, PROMISE, PromiseValue, TopicPromise};
pub use read::{LineError, MAX_LINE_BYTES, decoded};
pub use read_back::{CLOSING, ClosingValue, LOG_BOUNDS, LogBoundsValue};
pub use record::Record;
pub use recovery::{INTERRUPTED, RECOVERY, RecoveryValue};
pub use run_config::{PLAN, RETENTION, RUN_CONFIG, Retention, RetentionValue, RunConfigValue};
pub use sequence::{SEQUENCE_REFUSED, SequenceRefusedValue};
pub use shortage::{BUSY, BusyValue, Resource, SHORTAGE, ShortageValue};
pub use slo::{Measured, SLO, SloLimit};
pub use source::{SOURCE, SourceValue};
pub use system::{Capability, LogMeaning, LogPattern, SYSTEM, SystemValue};
pub use transactions::{
    Derived, ISOLATION, IsolationLevel, IsolationValue, LSO, LSO_WAIT, LsoValue, LsoWaitValue,
    TXN_CLOSING, TXN_END, TXN_INIT, TXN_LOG, TXN_OFFSETS, TXN_WORKLOAD, TxnBatch, TxnBatchKind,
    TxnClosingValue, TxnEndValue, TxnInitValue, TxnLogValue, TxnOffsetsValue, TxnWorkloadValue,
};

/// Items that only Highwater's own crates use. They may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::cleanup_config::{CleanupConfig, CleanupValue};
    pub use crate::commits::ConsumerGroupValue;
    pub use crate::consumer_fetch::{
        PartitionRead, ReadReplicaValue, SessionFetchValue, SessionPartition,
    };
    pub use crate::leadership::{AssignmentValue, DeposedLeaderValue};
    pub use crate::observer::{ObserverEvent, ObserverKind, UnknownEvents};
    pub use crate::partition_name::{PartitionName, original_topic, recreated_topic, topic_of};
    pub use crate::producer::ProducerValue;

    pub mod application {
        pub use crate::application::*;
    }

    pub mod client_error {
        pub use crate::client_error::*;
    }

    pub mod fault {
        pub use crate::fault::*;
    }

    pub mod record_check {
        pub use crate::record_check::*;
    }
}
