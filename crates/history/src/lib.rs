//! The history of a run: event types, the file format, and the event names shared by recorders and
//! checkers.
//!
//! The format follows Jepsen's Kafka workload. This crate opens no files and reads no clocks:
//! readers take `Read`, writers take `Write`, and callers supply timestamps.
//!
//! Only the names that `examples/custom_test.rs` uses are a stable API.
#![forbid(unsafe_code)]

mod clients;
pub mod combination;
mod event;
mod expiry;
pub mod fault;
pub mod format;
mod imported;
pub mod lane;
mod legacy;
mod migrate;
mod model;
mod names;
mod node_name;
mod note;
pub mod observation;
mod observer;
mod partition_name;
mod read;
mod record;
mod replicas;
pub mod risky_state;
mod run;
mod text;

pub use clients::client;
pub use clients::commits::ConsumerGroupValue;
pub use clients::commits::{
    At, COMMIT, COMMITTED, CommitPhase, CommitValue, CommittedUnreadValue, CommittedValue,
};
pub use clients::conformance;
pub use clients::deleted::DeletedValue;
pub use clients::keyed_records::KeyedRecordsValue;
pub use clients::producer::ProducerValue;
pub use clients::read_back::{CLOSING, ClosingValue, LogBoundsValue};
pub use clients::read_back::{ClientRole, LibraryClosingValue};
pub use clients::sequence::SequenceRefusedValue;
pub use clients::transactions::{
    Derived, ISOLATION, IsolationLevel, IsolationValue, LSO, LSO_WAIT, LsoValue, LsoWaitValue,
    TXN_END, TXN_INIT, TXN_OFFSETS, TXN_WORKLOAD, TxnBatch, TxnBatchKind, TxnClosingValue,
    TxnEndValue, TxnInitValue, TxnLogValue, TxnOffsetsValue, TxnWorkloadValue,
};
pub use event::{
    Draft, Event, Function, Key, Kind, MicroOp, Pair, Process, Rebalance, RebalanceKind, Value,
};
pub use expiry::Expiry;
pub use fault::effect::Effect;
pub use imported::broker;
pub use imported::client_entries::{ClientComplaint, ClientSymptom};
pub use imported::log_entries::{
    Complaint, Disposition, LogLevel, LogMessages, OtherLines, OtherMessage, Recurrence, Symptom,
};
pub use imported::source;
pub use imported::source::SOURCE;
pub use legacy::admin::{
    AnswerValue, PRODUCER_ID, ReassignmentValue, TOPIC, TopicValue, USER, UserValue,
};
pub use legacy::group_member::MemberValue;
pub use legacy::log_workload::{EXTRA, ExtraRecord, ExtraValue, ReadFrom};
pub use model::brokers::Brokers;
pub use model::operations::{
    Batch, Change, History, KeyLog, NEVER, OpId, Operation, Outcome, RecordId, Run, Sent, Setup,
    Transactions, TxnEnd,
};
pub use model::unrecorded::Unrecorded;
pub use names::{NameId, Names};
pub use node_name::NodeName;
pub use note::Note;
pub use observer::{ObserverEvent, ObserverKind};
pub use partition_name::{
    COORDINATOR_TOPICS, METADATA_PARTITION, OFFSETS_TOPIC, PartitionName, TRANSACTIONS_TOPIC,
    original_topic, recreated_topic, topic_of,
};
pub use read::error::ReadError;
pub use read::{MAX_LINE_BYTES, decoded};
pub use record::Record;
pub use replicas::consumer_fetch::{
    PartitionRead, ReadReplicaValue, SessionFetchValue, SessionPartition,
};
pub use replicas::fetched::{BatchMark, Edges, FETCH, FetchValue, Fetched, SERVED};
pub use replicas::isr_change::{ISR_CHANGE, IsrChangeValue};
pub use replicas::leadership::{AssignmentValue, DeposedLeaderValue};
pub use replicas::node_log::skipped_transactional_id;
pub use replicas::node_log::{NodeEvent, NodeLogValue};
pub use replicas::on_disk::{
    DiskValue, LOG, LogValue, OnDisk, Stored, UNREAD, Unread, UnreadValue,
};
pub use replicas::probe::{Probe, ProbeValue, ReplicaState};
pub use replicas::recovery::{INTERRUPTED, RECOVERY, RecoveryValue};
pub use run::cleanup_config::{CleanupConfig, CleanupValue};
pub use run::discovery::{DiscoveryValue, LEADER_PROBES, OMITTED_PREFIX, TrailingBytesValue};
pub use run::flush_policy::FlushPolicy;
pub use run::header::{HEADER, Header, VERSION};
pub use run::promise::{EXEMPT, ExemptValue, PROMISE, PromiseValue, TopicPromise};
pub use run::reported_configs::ReportedConfig;
pub use run::run_config::{RETENTION, RUN_CONFIG, Retention, RetentionValue, RunConfigValue};
pub use run::shortage::RigFailureValue;
pub use run::shortage::{BusyValue, Resource, SHORTAGE, ShortageValue};
pub use run::slo::{Measured, SLO, SloLimit};
pub use run::system::{Capability, LogMeaning, LogPattern, SYSTEM, SystemValue};
pub use run::wait;
pub use text::head_if_longer;

pub use clients::application;
pub use clients::client_error;
pub use clients::record_check;
pub use replicas::decision;
pub use replicas::operator;
