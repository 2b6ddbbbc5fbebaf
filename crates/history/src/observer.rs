//! The events of the observer. One table gives each event's name (`f`) and the type of its value.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::clients::application::{APPLICATION, ApplicationValue};
use crate::clients::client::{CLIENT, ClientCrashValue, ClientValue};
use crate::clients::commits::{
    COMMIT, COMMITTED, COMMITTED_UNREAD, CONSUMER_GROUP, CommitValue, CommittedUnreadValue,
    CommittedValue, ConsumerGroupValue,
};
use crate::clients::conformance::{AttemptValue, CONFORMANCE};
use crate::clients::deleted::{DELETED, DeletedValue};
use crate::clients::keyed_records::{KEYED_RECORDS, KeyedRecordsValue};
use crate::clients::producer::{PRODUCER, ProducerValue};
use crate::clients::read_back::{
    CLOSING, ClosingValue, LOG_BOUNDS, LibraryClosingValue, LogBoundsValue,
};
use crate::clients::record_check::{RECORD_CHECK, RecordCheckValue};
use crate::clients::sequence::{SEQUENCE_REFUSED, SequenceRefusedValue};
use crate::clients::transactions::{
    ISOLATION, IsolationValue, LSO, LSO_WAIT, LsoValue, LsoWaitValue, TXN_CLOSING, TXN_END,
    TXN_INIT, TXN_LOG, TXN_OFFSETS, TXN_WORKLOAD, TxnClosingValue, TxnEndValue, TxnInitValue,
    TxnLogValue, TxnOffsetsValue, TxnWorkloadValue,
};
use crate::event::{Draft, Process};
use crate::imported::broker::{BROKER_EVENT, BrokerEvent};
use crate::imported::source::{
    Origin, SOURCE, SOURCE_IDS, SOURCE_INFO, SOURCE_LINES, SourceInfo, SourceValue,
};
use crate::lane::LaneValue;
use crate::legacy::admin::{
    ANSWER, AnswerValue, PRODUCER_ID, ProducerIdValue, REASSIGNMENT, ReassignmentValue, TOPIC,
    TopicValue, USER, UserValue,
};
use crate::legacy::group_member::{MEMBER, MemberValue};
use crate::legacy::log_workload::{EXTRA, ExtraValue};
use crate::observation::{OBSERVATION, Observation};
use crate::replicas::consumer_fetch::{
    READ_REPLICA, ReadReplicaValue, SESSION_FETCH, SessionFetchValue,
};
use crate::replicas::decision::DecisionValue;
use crate::replicas::fetched::{FETCH, FOLLOWER_FETCH, FetchValue};
use crate::replicas::isr_change::{ISR_CHANGE, IsrChangeValue};
use crate::replicas::leadership::{
    ASSIGNMENT, AssignmentValue, DEPOSED_LEADER, DeposedLeaderValue,
};
use crate::replicas::node_log::{NODE_LOG, NodeLogValue};
use crate::replicas::on_disk::{DISK, DiskValue, LOG, LogValue, UNREAD, UnreadValue};
use crate::replicas::operator::OperatorValue;
use crate::replicas::probe::{PROBE, ProbeValue};
use crate::replicas::recovery::{INTERRUPTED, RECOVERY, RecoveryValue};
use crate::run::cleanup_config::CleanupValue;
use crate::run::discovery::{DiscoveryValue, TrailingBytesValue};
use crate::run::header::{HEADER, Header};
use crate::run::promise::{EXEMPT, ExemptValue, PROMISE, PromiseValue};
use crate::run::reported_configs::ReportedConfig;
use crate::run::run_config::{PLAN, RETENTION, RUN_CONFIG, RetentionValue, RunConfigValue};
use crate::run::shortage::{
    BUSY, BusyValue, RIG_FAILURE, RigFailureValue, SHORTAGE, ShortageValue,
};
use crate::run::slo::{SLO, SloLimit};
use crate::run::system::{SYSTEM, SystemValue};
use crate::run::wait::{STARVED, StarvedValue, WAIT, WaitValue};

/// The prefix of the names of events for user-defined checkers.
pub(crate) const CUSTOM_PREFIX: &str = "custom.";

macro_rules! observer_events {
    ($($variant:ident($value:ty) = $name:expr, $description:literal;)*) => {
        /// An observer event with its value.
        #[derive(Clone, Debug, PartialEq)]
        pub enum ObserverEvent {
            $($variant($value),)*
        }

        /// An [`ObserverEvent`] without its value.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ObserverKind {
            $($variant,)*
        }

        impl ObserverKind {
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the `f` field of such an event.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Describes the value, for the error about a malformed one.
            pub(crate) const fn description(self) -> &'static str {
                match self {
                    $(Self::$variant => $description,)*
                }
            }

            /// Parses the value of such an event.
            ///
            /// # Errors
            /// Fails if `value` does not match the event's schema.
            pub fn parse(self, value: &Json) -> serde_json::Result<ObserverEvent> {
                match self {
                    $(Self::$variant => <$value>::deserialize(value).map(ObserverEvent::$variant),)*
                }
            }
        }

        impl From<ObserverEvent> for Draft {
            fn from(event: ObserverEvent) -> Self {
                let (kind, value) = match event {
                    $(ObserverEvent::$variant(value) => (ObserverKind::$variant, json!(value)),)*
                };
                Self::note(Process::Observer, kind.name(), value)
            }
        }
    };
}

observer_events! {
    Header(Json) = HEADER, "a header";
    Recovery(RecoveryValue) = RECOVERY, "a recovery result";
    Probe(ProbeValue) = PROBE, "a replica state sample";
    Broker(BrokerEvent) = BROKER_EVENT, "a broker event";
    Fetch(FetchValue) = FETCH, "a Fetch response";
    FollowerFetch(FetchValue) = FOLLOWER_FETCH, "a Fetch response";
    SessionFetch(SessionFetchValue) = SESSION_FETCH, "a response in a fetch session";
    ReadReplica(ReadReplicaValue) = READ_REPLICA, "a redirection to a follower";
    Assignment(AssignmentValue) = ASSIGNMENT, "a partition's replicas";
    Decision(DecisionValue) = "decision", "a decision of the controller";
    DeposedLeader(DeposedLeaderValue) = DEPOSED_LEADER, "a former leader's response";
    NodeLog(NodeLogValue) = NODE_LOG, "a node's log message";
    Disk(DiskValue) = DISK, "a replica's on-disk state";
    Log(LogValue) = LOG, "a list of on-disk batches";
    DiskUnread(UnreadValue) = UNREAD, "a disk read error";
    Commit(CommitValue) = COMMIT, "an offset commit";
    Committed(CommittedValue) = COMMITTED, "a group's committed offsets";
    CommittedUnread(CommittedUnreadValue) = COMMITTED_UNREAD, "a failed offset fetch";
    ConsumerGroup(ConsumerGroupValue) = CONSUMER_GROUP, "the group of a process";
    Promise(PromiseValue) = PROMISE, "durability configs";
    Exempt(ExemptValue) = EXEMPT, "a range of values without acks=all";
    RunConfig(RunConfigValue) = RUN_CONFIG, "a run configuration";
    Plan(Json) = PLAN, "a plan";
    KeyedRecords(KeyedRecordsValue) = KEYED_RECORDS, "record keys";
    Retention(RetentionValue) = RETENTION, "a retention change";
    Cleanup(CleanupValue) = "cleanup-config", "a retention or compaction config";
    Closing(ClosingValue) = CLOSING, "the outcome of the closing writes";
    LogBounds(LogBoundsValue) = LOG_BOUNDS, "the log bounds of a partition";
    Interrupted(Json) = INTERRUPTED, "an interruption";
    Shortage(ShortageValue) = SHORTAGE, "a resource exhaustion report";
    RigFailure(RigFailureValue) = RIG_FAILURE, "a failure of the rig";
    Client(ClientValue) = CLIENT, "a client driver event";
    ClientCrash(ClientCrashValue) = "client-crash", "a crash of a client library";
    Busy(BusyValue) = BUSY, "an interval of CPU contention";
    Starved(StarvedValue) = STARVED, "an interval of CPU starvation";
    Wait(WaitValue) = WAIT, "the result of a wait";
    SequenceRefused(SequenceRefusedValue) = SEQUENCE_REFUSED, "a rejected producer sequence";
    Extra(ExtraValue) = EXTRA, "a log workload operation";
    Member(MemberValue) = MEMBER, "a group workload operation";
    Observation(Observation) = OBSERVATION, "an observation for a check";
    Slo(SloLimit) = SLO, "an SLO";
    System(SystemValue) = SYSTEM, "a system and its capabilities";
    Source(SourceValue) = SOURCE, "import notes";
    SourceInfo(SourceInfo) = SOURCE_INFO, "a description of imported files";
    SourceIds(Vec<Box<str>>) = SOURCE_IDS, "a list of record ids";
    SourceLines(Vec<Origin>) = SOURCE_LINES, "a list of source lines";
    ProducerId(ProducerIdValue) = PRODUCER_ID, "an allocated producer id";
    Topic(TopicValue) = TOPIC, "a topic state mismatch";
    Reassignment(ReassignmentValue) = REASSIGNMENT, "a stuck reassignment";
    User(UserValue) = USER, "a SCRAM credential mismatch";
    Answer(AnswerValue) = ANSWER, "a response mismatch";
    Conformance(AttemptValue) = CONFORMANCE, "a conformance attempt";
    Deleted(DeletedValue) = DELETED, "a topic deletion";
    IsrChange(IsrChangeValue) = ISR_CHANGE, "an AlterPartition result";
    TxnWorkload(TxnWorkloadValue) = TXN_WORKLOAD, "a workload";
    TxnInit(TxnInitValue) = TXN_INIT, "an initialized producer";
    TxnEnd(TxnEndValue) = TXN_END, "a commit or abort";
    TxnOffsets(TxnOffsetsValue) = TXN_OFFSETS, "transactional offsets";
    TxnLog(TxnLogValue) = TXN_LOG, "transactional batches";
    Isolation(IsolationValue) = ISOLATION, "an isolation level";
    Lso(LsoValue) = LSO, "an LSO sample";
    LsoWait(LsoWaitValue) = LSO_WAIT, "a wait for the LSO";
    TxnClosing(TxnClosingValue) = TXN_CLOSING, "a closing transaction";
    Producer(ProducerValue) = PRODUCER, "the producer of a process";
    RecordCheck(RecordCheckValue) = RECORD_CHECK, "the result of verifying records";
    Application(ApplicationValue) = APPLICATION, "an observation of an application";
    BrokerState(Json) = "broker-state", "a broker's state";
    WorkloadStopped(Json) = "workload-stopped", "the end of a watch";
    MetadataChange(Json) = "metadata-change", "a metadata change";
    UncheckedCommit(Json) = "unchecked-commit", "an offset commit of a watch";
    UncheckedCommitted(Json) = "unchecked-committed", "the committed offsets of a watch";
    Lane(LaneValue) = "lane", "a request or observation of a lane";
    Operator(OperatorValue) = "operator", "a request or observation of an operator";
    EarlierPowerLoss(String) = "earlier-power-loss", "a node's name";
    Discovery(DiscoveryValue) = "discovery", "a description of the brokers";
    TrailingBytes(TrailingBytesValue) = "trailing-bytes", "the excess bytes of a response";
    LibraryClosing(LibraryClosingValue) = "library-closing", "a client library's final result";
    ReportedConfigs(Vec<ReportedConfig>) = "reported-configs", "a list of topic configs";
    Episodes(BTreeMap<String, bool>) = "episodes", "whether each episode was completed";
}

impl From<Header> for Draft {
    fn from(header: Header) -> Self {
        ObserverEvent::Header(header.to_json()).into()
    }
}

impl ObserverKind {
    /// Returns the kind whose `f` field is `name`.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name() == name)
    }
}

/// The events with a name that this build does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownEvents {
    pub first_index: u64,
    pub count: u64,
}
