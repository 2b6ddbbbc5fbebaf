//! The in-memory history: operations, with their sends and polls grouped by partition.
//!
//! The layout is columnar and names are interned, so an operation takes at most a few hundred
//! bytes. An invocation and its completion form one operation, and the polled records of a
//! partition are stored contiguously.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

use crate::clients::application::{ApplicationValue, Declaration};
use crate::clients::client::{ClientCrashValue, ClientValue};
use crate::clients::client_error::ClientError;
use crate::clients::commits::{At, CommitValue, CommittedUnreadValue, CommittedValue};
use crate::clients::conformance::AttemptValue;
use crate::clients::keyed_records::KeyedRecordsValue;
use crate::clients::producer::ProducerValue;
use crate::clients::read_back::{ClosingValue, LibraryClosingValue, LogBoundsValue};
use crate::clients::record_check::RecordCheckValue;
use crate::clients::sequence::SequenceRefusedValue;
use crate::clients::transactions::{
    LsoValue, LsoWaitValue, TxnClosingValue, TxnInitValue, TxnLogValue, TxnOffsetsValue,
    TxnWorkloadValue,
};
use crate::event::Pair;
use crate::fault::{FaultCache, Faults, Moment};
use crate::imported::broker::BrokerEvent;
use crate::imported::source::Provenance;
use crate::lane::LaneValue;
use crate::legacy::admin::{
    AnswerValue, ProducerIdValue, ReassignmentValue, TopicValue, UserValue,
};
use crate::legacy::group_member::MemberValue;
use crate::legacy::log_workload::ExtraValue;
use crate::model::unrecorded::Unrecorded;
use crate::names::{NameId, Names};
use crate::note::Note;
use crate::observation::Observation;
use crate::observer::UnknownEvents;
use crate::replicas::consumer_fetch::{ReadReplicaValue, SessionFetchValue};
use crate::replicas::decision::DecisionValue;
use crate::replicas::fetched::Fetched;
use crate::replicas::isr_change::IsrChangeValue;
use crate::replicas::leadership::{AssignmentValue, DeposedLeaderValue};
use crate::replicas::node_log::NodeLogValue;
use crate::replicas::on_disk::{OnDisk, Stored, Unread};
use crate::replicas::operator::OperatorValue;
use crate::replicas::probe::Probe;
use crate::replicas::recovery::RecoveryValue;
use crate::run::cleanup_config::CleanupValue;
use crate::run::discovery::DiscoveryValue;
use crate::run::promise::{ExemptValue, PromiseValue};
use crate::run::reported_configs::ReportedConfig;
use crate::run::run_config::{RetentionValue, RunConfigValue};
use crate::run::shortage::{BusyValue, RigFailureValue, ShortageValue};
use crate::run::slo::SloLimit;
use crate::run::system::SystemValue;
use crate::run::wait::{StarvedValue, WaitValue};

/// The id of an operation. Ids follow completion order. Operations that never completed come last,
/// in invocation order.
pub type OpId = u32;

/// The completion index of an operation that never completed. Greater than every real index.
pub const NEVER: u32 = u32::MAX;

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The operation succeeded.
    Ok,
    /// The operation definitely did not take effect.
    Fail,
    /// The outcome is indeterminate.
    Info,
    /// The history ends before the completion. Treated like `Info`.
    Open,
}

/// One operation of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    /// Dense process id, assigned in order of first appearance. [`History::processes`] maps it to
    /// the process number in the file.
    pub process: u32,
    /// The `f` field, interned in [`History::functions`].
    pub function: NameId,
    pub outcome: Outcome,
    /// The number of values sent, across all partitions.
    pub sends: u32,
    /// Event index of the invocation.
    pub invoked: u32,
    /// Event index of the completion, or [`NEVER`].
    pub completed: u32,
    /// Scheduled start time, or the invocation time if unscheduled. All times are nanoseconds since
    /// the start of the run.
    pub wanted_ns: u64,
    pub invoked_ns: u64,
    /// Equals `invoked_ns` if the operation never completed.
    pub completed_ns: u64,
}

/// A value that was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sent {
    /// The sending operation.
    pub op: OpId,
    pub(crate) offset: i64,
    pub value: i64,
}

impl Sent {
    pub(crate) const NOWHERE: i64 = -1;

    /// Returns the record's offset, if the client knew it. Never negative.
    #[inline]
    pub fn offset(&self) -> Option<i64> {
        (self.offset >= 0).then_some(self.offset)
    }
}

/// The id of a distinct record within its partition, assigned in order of first poll.
pub type RecordId = u32;

/// A range of consecutive record ids, used to run-length encode poll results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Run {
    /// Inclusive.
    pub start: RecordId,
    /// Exclusive.
    pub end: RecordId,
}

impl Run {
    pub const fn ids(&self) -> Range<RecordId> {
        self.start..self.end
    }
}

/// The records that one poll returned for one partition, in order. Never empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batch {
    /// The polling operation.
    pub op: OpId,
    /// The record ids, if they are consecutive, as they nearly always are. Otherwise `start` is
    /// greater than `end`, and `end..start` indexes `KeyLog::runs`.
    pub(crate) runs: Run,
}

impl Batch {
    /// Returns the batch's range of `KeyLog::runs`, unless its only run is stored inline.
    #[inline]
    fn spilled(&self) -> Option<Range<usize>> {
        let Run { start, end } = self.runs;
        (start > end).then_some(end as usize..start as usize)
    }
}

/// The sends and polls of one partition, in completion order.
///
/// Each record is stored once, however often it was polled.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KeyLog {
    pub sends: Vec<Sent>,
    /// Non-empty poll results.
    pub batches: Vec<Batch>,
    pub(crate) runs: Vec<Run>,
    /// The distinct (offset, value) pairs that polls returned, indexed by [`RecordId`].
    pub records: Vec<Pair>,
}

impl KeyLog {
    /// Returns true if the partition has no sends and no polled records.
    pub fn is_empty(&self) -> bool {
        self.sends.is_empty() && self.batches.is_empty()
    }

    /// Returns the records of `batch` as ranges of ids.
    #[inline]
    pub fn id_ranges<'a>(&'a self, batch: &'a Batch) -> &'a [Run] {
        batch.spilled().map_or(std::slice::from_ref(&batch.runs), |range| &self.runs[range])
    }

    /// Like [`KeyLog::id_ranges`], but searches for `batch` so that the result does not borrow it.
    #[cfg(test)]
    pub(crate) fn runs(&self, batch: &Batch) -> &[Run] {
        let first = self.batches.partition_point(|stored| stored.op < batch.op);
        let stored = self.batches[first..].iter().find(|stored| *stored == batch);
        stored.map_or(&[], |stored| self.id_ranges(stored))
    }

    /// Iterates over the record ids of `batch`.
    #[inline]
    pub fn ids(&self, batch: &Batch) -> impl Iterator<Item = RecordId> + '_ {
        let spilled = &self.runs[batch.spilled().unwrap_or_default()];
        batch.runs.ids().chain(spilled.iter().flat_map(Run::ids))
    }
}

/// An operation that may change a consumer's assignment or position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setup {
    /// An assign, a subscribe, a crash, or a poll during which a rebalance occurred.
    pub op: OpId,
    pub change: Change,
}

/// A change to a consumer's assignment or position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The assignment was replaced.
    Assign {
        /// Partition name ids, in ascending order.
        keys: Vec<NameId>,
        seek_to_beginning: bool,
    },
    /// The consumer subscribed to topics, so the group determines its assignment.
    Subscribe { seek_to_beginning: bool },
    /// Partitions were assigned or revoked.
    Rebalance {
        /// Partition name ids, in ascending order.
        keys: Vec<NameId>,
    },
    /// The client was dropped.
    Crash,
}

/// A parsed `txn-end` event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxnEnd {
    pub op: OpId,
    /// Index of the event.
    pub index: u32,
    /// Nanoseconds since the start of the run.
    pub time_ns: u64,
    /// See [`TxnInitValue::producer`].
    pub producer: u64,
    /// False for an abort.
    pub commit: bool,
}

/// The transactional events of a history.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Transactions {
    pub workloads: Vec<TxnWorkloadValue>,
    pub inits: Vec<At<TxnInitValue>>,
    /// Each transaction's first commit request, or else its first abort request. Sorted by `op`.
    pub ends: Vec<TxnEnd>,
    /// Sorted by operation.
    pub offsets: Vec<(OpId, At<TxnOffsetsValue>)>,
    /// The polls of `read_uncommitted` consumers, indexed by partition name id. They are not in
    /// [`History::logs`], where a poll implies that its records committed.
    pub uncommitted_polls: Vec<KeyLog>,
    pub lso_samples: Vec<At<LsoValue>>,
    pub lso_waits: Vec<At<LsoWaitValue>>,
    pub closing: Vec<At<TxnClosingValue>>,
    pub logs: Vec<At<TxnLogValue>>,
}

impl Transactions {
    /// Returns true if the history's `txn` operations come from Highwater's own clients, and so
    /// contain no polls. Imported ones may.
    pub fn is_recorded(&self) -> bool {
        !self.inits.is_empty() || !self.workloads.is_empty()
    }

    /// Returns the request that ended the transaction `op`.
    pub fn end(&self, op: OpId) -> Option<&TxnEnd> {
        self.ends.binary_search_by_key(&op, |end| end.op).ok().map(|found| &self.ends[found])
    }

    /// Iterates over the `txn-log` events of a partition, in offset order.
    pub fn logs_of<'a>(&'a self, partition: &'a str) -> impl Iterator<Item = &'a At<TxnLogValue>> {
        self.logs.iter().filter(move |event| event.value.partition == partition)
    }
}

/// A parsed history. Lists of events are in history order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    /// Client operations, indexed by [`OpId`].
    pub operations: Vec<Operation>,
    /// The file's process numbers, indexed by [`Operation::process`].
    pub processes: Vec<u64>,
    /// Names of operations.
    pub functions: Names,
    /// Names of partitions and topics.
    pub names: Names,
    /// Sends and polls, indexed by partition name id. The entries for topic names are empty.
    pub logs: Vec<KeyLog>,
    /// Consumer assignment changes by [`Operation::process`], in completion order.
    pub setups: BTreeMap<u32, Vec<Setup>>,
    /// Fault injections and heals.
    pub nemesis: Vec<Note>,
    pub fault_cache: FaultCache,
    /// `recovery` events: the cluster's state after healing.
    pub recovery: Vec<At<RecoveryValue>>,
    /// Observer events whose `f` starts with `custom.`, for user-defined checkers.
    pub custom: Vec<Note>,
    /// `shortage` events: resource exhaustion on the host.
    pub shortages: Vec<At<ShortageValue>>,
    /// `rig-failure` events.
    pub rig_failures: Vec<At<RigFailureValue>>,
    /// `client` events. Empty unless a client driver ran the workload.
    pub client: Vec<At<ClientValue>>,
    /// `client-crash` events.
    pub client_crashes: Vec<At<ClientCrashValue>>,
    /// `busy` events: CPU contention from other programs on the host.
    pub busy: Vec<At<BusyValue>>,
    /// Intervals in which the run was starved of CPU, in order.
    pub starved: Vec<At<StarvedValue>>,
    /// Waits for recovery and for the expectations of scenarios, in order.
    pub waits: Vec<At<WaitValue>>,
    /// Batches of idempotent producers that were persistently rejected as out of sequence.
    pub refused_sequences: Vec<At<SequenceRefusedValue>>,
    /// Operations of the log workload.
    pub extra: Vec<At<ExtraValue>>,
    /// Producer ids that brokers allocated.
    pub producer_ids: Vec<At<ProducerIdValue>>,
    /// Topics whose state differs from the requested one.
    pub topics: Vec<At<TopicValue>>,
    /// Writes, reads and waits of the admin, group and log clients.
    pub observations: Vec<At<Observation>>,
    /// Reassignments that did not complete.
    pub reassignments: Vec<At<ReassignmentValue>>,
    /// SCRAM users whose credentials differ from those last set.
    pub users: Vec<At<UserValue>>,
    /// Responses that violate the protocol.
    pub answers: Vec<At<AnswerValue>>,
    /// Attempts at conformance suites.
    pub conformance: Vec<At<AttemptValue>>,
    /// Requests of the group workload.
    pub members: Vec<At<MemberValue>>,
    /// `AlterPartition` requests and responses.
    pub isr_changes: Vec<At<IsrChangeValue>>,
    /// Partitions of intentionally deleted topics, named as in `names`.
    pub deleted: BTreeSet<String>,
    /// The run's service level objectives.
    pub slos: Vec<SloLimit>,
    /// Events imported from brokers' log files and segments.
    pub broker_events: Vec<At<BrokerEvent>>,
    /// `probe` events: samples of replica state.
    pub probes: Vec<Probe>,
    /// `fetch` events: leaders' responses to raw Fetch requests.
    pub fetches: Vec<Fetched>,
    /// `follower-fetch` events: followers' responses to the same requests.
    pub follower_fetches: Vec<Fetched>,
    pub session_fetches: Vec<At<SessionFetchValue>>,
    pub read_replicas: Vec<At<ReadReplicaValue>>,
    pub assignments: Vec<At<AssignmentValue>>,
    pub deposed_leaders: Vec<At<DeposedLeaderValue>>,
    /// `node-log` events.
    pub node_logs: Vec<At<NodeLogValue>>,
    /// `disk` events: the on-disk state of replicas after the nodes stopped.
    pub disks: Vec<OnDisk>,
    /// `disk-unread` events: replicas that could not be read from disk.
    pub unread: Vec<Unread>,
    /// `log` events: the batches found on disk.
    pub stored: Vec<Stored>,
    /// `commit` events: offset commits.
    pub commits: Vec<At<CommitValue>>,
    /// `committed` events: fetches of committed offsets.
    pub committed: Vec<At<CommittedValue>>,
    pub committed_unread: Vec<At<CommittedUnreadValue>>,
    /// Durability configs: the initial ones, then each change, recorded before it was requested.
    /// Empty if the history does not state them.
    pub promises: Vec<At<PromiseValue>>,
    /// The system under test. If `None`, every checker uses whatever evidence the history has.
    pub system: Option<SystemValue>,
    /// Values that were not sent with acks=all.
    pub exempt: Vec<ExemptValue>,
    /// Node and partition names used by `probes`, `fetches`, `disks` and `stored`.
    pub probed: Names,
    /// The configuration of the run. `None` if the history states none, as an import does. The
    /// reader rejects a run or a watch that has begun its workload without it.
    pub run_config: Option<RunConfigValue>,
    /// True if the workload's producers use acks=all, except for the `exempt` values.
    pub has_acks_all: bool,
    pub unrecorded: BTreeSet<Unrecorded>,
    /// The run's plan, without credentials and host-specific settings.
    pub plan: Option<serde_json::Value>,
    pub keyed_records: Vec<KeyedRecordsValue>,
    /// Requested changes to the retention of topics.
    pub retention: Vec<RetentionValue>,
    /// The event of each entry of `retention`.
    pub retention_requests: Vec<Moment>,
    /// `decision` events.
    pub decisions: Vec<At<DecisionValue>>,
    /// `cleanup-config` events.
    pub cleanup_configs: Vec<At<CleanupValue>>,
    /// The entries of `reported-configs` events.
    pub reported_configs: Vec<At<ReportedConfig>>,
    /// Whether each kind of episode of a steered run has run to its end.
    pub episodes: BTreeMap<String, bool>,
    /// Outcomes of the closing writes. The final reads follow the last one.
    pub closing: Vec<At<ClosingValue>>,
    /// `library-closing` events.
    pub library_closings: Vec<At<LibraryClosingValue>>,
    /// The offsets that leaders reported around the final reads.
    pub log_bounds: Vec<At<LogBoundsValue>>,
    pub transactions: Transactions,
    /// Error counts by `f` and error code.
    pub errors: BTreeMap<(NameId, String), u64>,
    /// The completions that have an error, in order.
    pub client_errors: Vec<ClientError>,
    pub error_texts: Names,
    /// `consumer-group` events, by the file's process number.
    pub consumer_groups: BTreeMap<u64, String>,
    /// `producer` events.
    pub producers: Vec<At<ProducerValue>>,
    /// `record-check` events.
    pub record_checks: Vec<At<RecordCheckValue>>,
    /// `application` events.
    pub application: Vec<At<ApplicationValue>>,
    /// `lane` events.
    pub lanes: Vec<At<LaneValue>>,
    /// The partitions that lanes wrote or read, as brokers name them.
    pub lane_partitions: BTreeSet<String>,
    /// The nodes of the broker IDs in the `discovery` and `lane` events.
    pub brokers: super::brokers::Brokers,
    /// `operator` events.
    pub operator: Vec<At<OperatorValue>>,
    /// The nodes that lost power during an earlier run on the same cluster.
    pub earlier_power_losses: Vec<At<String>>,
    /// Set for a run on a system that is not built in.
    pub discovery: Option<DiscoveryValue>,
    /// The position of every known observer event, except `txn-end` and those that describe the
    /// disks of stopped nodes, whose time says nothing about when a state arose.
    pub observed_at: Vec<Moment>,
    /// Observer events that this build does not know, by name.
    pub unknown_events: BTreeMap<String, UnknownEvents>,
    /// The files, lines and record ids of an imported history.
    pub source: Provenance,
    /// The number of events read.
    pub events: u64,
    /// True if the first of them is a header.
    pub has_header: bool,
    /// Time of the last event.
    pub duration_ns: u64,
    /// Warnings about the file for the user, one sentence each.
    pub warnings: Vec<String>,
    /// The event that a warning cites, by its position in `warnings`. Those warnings quote nothing.
    pub warning_events: BTreeMap<usize, u64>,
}

impl History {
    /// Returns the faults of the cluster. Those that hit only an application's instances and
    /// services are left out, because they excuse nothing that the cluster does.
    pub fn faults(&self) -> &Faults {
        match self.declared_application() {
            Some(application) => self.fault_cache.without(application, &self.nemesis),
            None => self.all_faults(),
        }
    }

    /// Returns the faults that [`History::nemesis`] describes at the time of the first call.
    pub fn all_faults(&self) -> &Faults {
        self.fault_cache.all(&self.nemesis)
    }

    /// Returns true if `value` was sent to `partition` without acks=all, unlike the workload's.
    pub fn is_exempt(&self, partition: &str, value: i64) -> bool {
        self.exempt.iter().any(|it| it.key == partition && (it.first..=it.last).contains(&value))
    }

    /// Returns the application under test, if any.
    pub fn declared_application(&self) -> Option<&Declaration> {
        self.application.iter().find_map(|event| match &event.value {
            ApplicationValue::Declared(declaration) => Some(declaration),
            _ => None,
        })
    }

    /// Returns true if nothing was recorded but a header.
    pub fn is_empty(&self) -> bool {
        self.events <= u64::from(self.has_header)
    }

    /// Returns true if the absence of the events that state `fact` means nothing.
    pub fn omits(&self, fact: Unrecorded) -> bool {
        self.unrecorded.contains(&fact)
    }

    /// Adds a warning that cites the event at `index`.
    pub(crate) fn warn_at(&mut self, index: u64, warning: String) {
        self.warning_events.insert(self.warnings.len(), index);
        self.warnings.push(warning);
    }

    /// Returns the partition name for an id.
    pub fn key(&self, key: NameId) -> &str {
        self.names.get(key)
    }

    #[inline]
    pub fn op(&self, op: OpId) -> &Operation {
        &self.operations[op as usize]
    }

    /// Maps each polled value of a partition to the time of its first read, in nanoseconds since
    /// the start of the run.
    pub fn first_reads(&self, log: &KeyLog) -> HashMap<i64, u64> {
        let mut first: HashMap<i64, u64> = HashMap::with_capacity(log.sends.len());
        for batch in &log.batches {
            let at = self.op(batch.op).completed_ns;
            for id in log.ids(batch) {
                if let Some((_, value)) = log.records.get(id as usize) {
                    first.entry(*value).and_modify(|first| *first = at.min(*first)).or_insert(at);
                }
            }
        }
        first
    }
}
