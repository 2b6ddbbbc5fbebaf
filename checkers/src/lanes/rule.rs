//! The rules that a lane can find broken, and the signatures that identify its failures.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::verdict::anomaly::AnomalyKind;

/// The state that a rule is about. It determines which permissions and contexts apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Area {
    Metadata,
    Replicas,
    Log,
    Lookup,
    Share,
    Transaction,
    Group,
    Members,
}

macro_rules! rules {
    ($($area:ident { $($variant:ident = $name:literal, $anomaly:ident;)* })*) => {
        /// A way in which a cluster can contradict a lane's model.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Rule {
            $($(#[serde(rename = $name)] $variant,)*)*
        }

        impl Rule {
            #[cfg(test)]
            pub(super) const ALL: &[Self] = &[$($(Self::$variant,)*)*];
            /// The anomaly of each rule, in the order of the variants.
            pub(crate) const ANOMALIES: &[AnomalyKind] = &[$($(AnomalyKind::$anomaly,)*)*];

            pub const fn name(self) -> &'static str {
                match self {
                    $($(Self::$variant => $name,)*)*
                }
            }

            pub(crate) const fn anomaly(self) -> AnomalyKind {
                Self::ANOMALIES[self as usize]
            }

            pub(super) const fn area(self) -> Area {
                match self {
                    $($(Self::$variant)|* => Area::$area,)*
                }
            }
        }
    };
}

rules! {
    Metadata {
        WrongTopic = "wrong-topic", WrongTopic;
        WrongConfig = "wrong-config", WrongTopic;
        InheritedConfig = "inherited-config", LeftoverSettings;
        LostCredential = "lost-credential", WrongUser;
        WrongCredential = "wrong-credential", WrongUser;
        StuckTopic = "stuck-topic", Unavailable;
    }
    Replicas {
        WrongReplicas = "wrong-replicas", WrongTopic;
        Leaderless = "leaderless", Leaderless;
        StuckReassignment = "stuck-reassignment", StuckReassignment;
        StuckReplica = "stuck-replica", StuckReplica;
        Unwritable = "unwritable", Unavailable;
        Unreadable = "unreadable", Unavailable;
        WrongLogDir = "wrong-log-dir", WrongAnswer;
        StuckLogDirMove = "stuck-log-dir-move", StuckReassignment;
        StuckOffload = "stuck-offload", Unavailable;
    }
    Log {
        LostRecord = "lost-record", LostWrite;
        DeletedEarly = "deleted-early", LostWrite;
        VanishedRecord = "vanished-record", ReadUncommittedHw;
        DivergentFollower = "divergent-follower", ReplicaDivergence;
        EndRegressed = "end-regressed", HwRegression;
        AboveHighWatermark = "above-high-watermark", HwViolation;
        UnorderedRead = "unordered-read", IntNonmonotonicPoll;
        ForeignRecord = "foreign-record", ForeignRecord;
        AlteredRecord = "altered-record", CorruptRecord;
        RejectedRecord = "rejected-record", G1a;
        DuplicateRecord = "duplicate-record", Duplicate;
        UndeletedRecords = "undeleted-records", WrongAnswer;
        RejectedSequence = "rejected-sequence", SequenceRefused;
        FencedBatch = "fenced-batch", ZombieWrite;
        ForgottenProducer = "forgotten-producer", WrongAnswer;
        UnstableUpload = "unstable-upload", WrongAnswer;
    }
    Lookup {
        LookupAtDeleted = "lookup-at-deleted", LookupAtDeleted;
        EmptyLookup = "empty-lookup", WrongLookup;
        WrongLookup = "wrong-lookup", WrongLookup;
        WrongMaxTimestamp = "wrong-max-timestamp", WrongLookup;
        WrongEpochEnd = "wrong-epoch-end", WrongLookup;
    }
    Share {
        ShareSkipped = "share-skipped", ShareSkip;
        ShareRedelivered = "share-redelivered", ShareRedelivery;
        ShareLockBroken = "share-lock-broken", ShareRedelivery;
        ShareStartRegressed = "share-start-regressed", OffsetCommitLost;
        ShareCountRegressed = "share-count-regressed", WrongAnswer;
        ShareWrongCount = "share-wrong-count", WrongAnswer;
        ShareStuck = "share-stuck", StuckGroup;
    }
    Transaction {
        UncommittedRecord = "uncommitted-record", G1a;
        HiddenRecord = "hidden-record", TornTxn;
        FencedTransaction = "fenced-transaction", ZombieWrite;
        EpochRegressed = "epoch-regressed", WrongAnswer;
        HangingTransaction = "hanging-transaction", HangingTxn;
        StuckTransactionalId = "stuck-transactional-id", Unavailable;
    }
    Group {
        LostOffset = "lost-offset", OffsetCommitLost;
        LostTxnOffset = "lost-txn-offset", OffsetCommitLost;
        WrongOffset = "wrong-offset", OffsetCommitLost;
        RevivedOffset = "revived-offset", OffsetCommitLost;
        UncommittedOffset = "uncommitted-offset", TornTxn;
        FencedCommit = "fenced-commit", FencedCommit;
        WrongAssignment = "wrong-assignment", WrongAssignment;
        StuckCoordinator = "stuck-coordinator", Unavailable;
    }
    Members {
        TwoOwners = "two-owners", WrongAssignment;
        OverlappingAssignments = "overlapping-assignments", WrongAssignment;
        GroupEpochRegressed = "group-epoch-regressed", WrongAnswer;
        LostMember = "lost-member", WrongAnswer;
        RevivedMember = "revived-member", WrongAnswer;
        WrongMember = "wrong-member", WrongAnswer;
        CoordinatorError = "coordinator-error", WrongAnswer;
        StaleAssignment = "stale-assignment", StuckGroup;
        EndlessRebalance = "endless-rebalance", StuckGroup;
        StuckGroup = "stuck-group", StuckGroup;
    }
}

impl Rule {
    /// Returns true if breaking this rule cannot make the lane break another.
    pub(crate) fn is_isolated(self) -> bool {
        self.area() == Area::Lookup || matches!(self, Self::LostCredential | Self::WrongCredential)
    }
}

/// Identifies a failure without names, offsets or nodes, so that it is the same in another run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LaneSignature {
    pub rule: Rule,
    /// The most unusual thing that the lane had done to that state, such as `late-end-txn-v1`.
    pub context: Option<String>,
}

impl LaneSignature {
    pub(crate) const PREFIX: &str = "lane.";
}

impl fmt::Display for LaneSignature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", Self::PREFIX, self.rule.name())?;
        self.context.as_ref().map_or(Ok(()), |context| write!(f, ".{context}"))
    }
}

/// The event that the models are processing, and the rules that it breaks.
#[derive(Debug, Default)]
pub(super) struct Now {
    pub(super) index: u64,
    pub(super) time_ns: u64,
    pub(super) wall_ms: i64,
    /// The most by which clock faults can have increased the apparent age of data.
    pub(super) skew_ms: i64,
    /// True after a clock fault in either direction.
    pub(super) has_skew: bool,
    /// True after the last fault.
    pub(super) is_closing: bool,
    /// Each rule with the index of the event that this one contradicts, and an explanation.
    pub(super) broken: Vec<(Rule, Option<u64>, String)>,
}

impl Now {
    pub(super) fn report(&mut self, rule: Rule, earlier: Option<u64>, text: String) {
        self.broken.push((rule, earlier, text));
    }

    /// Returns true if a broker may consider `duration_ms` to have passed since `since_ms`.
    pub(super) const fn may_have_elapsed(&self, since_ms: i64, duration_ms: i64) -> bool {
        const TOLERANCE_MS: i64 = 100;
        let age_ms = self.wall_ms.saturating_sub(since_ms).saturating_add(self.skew_ms);
        age_ms.saturating_add(TOLERANCE_MS) >= duration_ms
    }
}
