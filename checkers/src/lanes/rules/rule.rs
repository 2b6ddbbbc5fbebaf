//! The rules that a lane can find broken.

use crate::verdict::anomaly::AnomalyKind;

/// The state that a rule is about. It determines which contexts apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Area {
    Metadata,
    Replicas,
    Log,
    Lookup,
    Share,
    Transaction,
    Group,
    Members,
}

/// The data whose loss can make a correct cluster break a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    Nothing,
    /// The log of the lane's partition.
    Log,
    /// The state of a coordinator.
    Coordinator,
    Either,
}

macro_rules! rules {
    ($($area:ident { $($variant:ident = $name:literal, $anomaly:ident, $loss:ident;)* })*) => {
        /// A way in which a cluster can contradict a lane's model.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Rule {
            $($($variant,)*)*
        }

        impl Rule {
            pub(crate) const ALL: &[Self] = &[$($(Self::$variant,)*)*];
            /// The anomaly of each rule, in the order of the variants.
            pub(crate) const ANOMALIES: &[AnomalyKind] = &[$($(AnomalyKind::$anomaly,)*)*];

            pub(crate) const fn name(self) -> &'static str {
                match self {
                    $($(Self::$variant => $name,)*)*
                }
            }

            pub const fn anomaly(self) -> AnomalyKind {
                Self::ANOMALIES[self as usize]
            }

            pub(crate) const fn follows_from(self) -> Loss {
                const LOSSES: &[Loss] = &[$($(Loss::$loss,)*)*];
                LOSSES[self as usize]
            }

            pub(crate) const fn area(self) -> Area {
                match self {
                    $($(Self::$variant)|* => Area::$area,)*
                }
            }
        }
    };
}

rules! {
    Metadata {
        WrongTopic = "wrong-topic", WrongTopic, Nothing;
        WrongConfig = "wrong-config", WrongTopic, Nothing;
        InheritedConfig = "inherited-config", LeftoverSettings, Nothing;
        LostCredential = "lost-credential", WrongUser, Nothing;
        WrongCredential = "wrong-credential", WrongUser, Nothing;
        StuckTopic = "stuck-topic", Unavailable, Nothing;
        MismatchedResponse = "mismatched-response", WrongAnswer, Log;
    }
    Replicas {
        WrongReplicas = "wrong-replicas", WrongTopic, Nothing;
        Leaderless = "leaderless", Leaderless, Log;
        StuckReassignment = "stuck-reassignment", StuckReassignment, Log;
        StuckReplica = "stuck-replica", StuckReplica, Log;
        Unwritable = "unwritable", Unavailable, Log;
        Unreadable = "unreadable", Unavailable, Log;
        FailedTraffic = "failed-traffic", Unavailable, Either;
        WrongLogDir = "wrong-log-dir", WrongAnswer, Nothing;
        StuckLogDirMove = "stuck-log-dir-move", StuckReassignment, Log;
        StuckOffload = "stuck-offload", Unavailable, Log;
    }
    Log {
        LostRecord = "lost-record", LostWrite, Log;
        DeletedEarly = "deleted-early", LostWrite, Log;
        VanishedRecord = "vanished-record", ReadUncommittedHw, Log;
        DivergentFollower = "divergent-follower", ReplicaDivergence, Log;
        EndRegressed = "end-regressed", HwRegression, Log;
        AboveHighWatermark = "above-high-watermark", HwViolation, Log;
        StableRegressed = "stable-regressed", LsoRegression, Nothing;
        UnorderedRead = "unordered-read", IntNonmonotonicPoll, Nothing;
        ForeignRecord = "foreign-record", ForeignRecord, Nothing;
        AlteredRecord = "altered-record", CorruptRecord, Log;
        WrongTimestamp = "wrong-timestamp", WrongAnswer, Nothing;
        RejectedRecord = "rejected-record", G1a, Nothing;
        RejectedBatch = "rejected-batch", WrongAnswer, Nothing;
        MisplacedRecord = "misplaced-record", InconsistentOffsets, Nothing;
        DuplicateRecord = "duplicate-record", Duplicate, Log;
        UndeletedRecords = "undeleted-records", WrongAnswer, Log;
        RetainedRecords = "retained-records", WrongDeletion, Log;
        RevivedKey = "revived-key", WrongCompaction, Log;
        RejectedSequence = "rejected-sequence", SequenceRefused, Log;
        FencedBatch = "fenced-batch", ZombieWrite, Log;
        ForgottenProducer = "forgotten-producer", WrongAnswer, Log;
        UnstableUpload = "unstable-upload", WrongAnswer, Log;
    }
    Lookup {
        LookupAtDeleted = "lookup-at-deleted", LookupAtDeleted, Nothing;
        EmptyLookup = "empty-lookup", WrongLookup, Nothing;
        WrongLookup = "wrong-lookup", WrongLookup, Nothing;
        WrongMaxTimestamp = "wrong-max-timestamp", WrongLookup, Nothing;
        WrongEpochEnd = "wrong-epoch-end", WrongLookup, Nothing;
    }
    Share {
        ShareSkipped = "share-skipped", ShareSkip, Either;
        ShareRedelivered = "share-redelivered", ShareRedelivery, Either;
        ShareLockBroken = "share-lock-broken", ShareRedelivery, Either;
        ShareStartRegressed = "share-start-regressed", OffsetCommitLost, Either;
        ShareCountRegressed = "share-count-regressed", WrongAnswer, Either;
        ShareWrongCount = "share-wrong-count", WrongAnswer, Either;
        ShareStuck = "share-stuck", StuckGroup, Either;
    }
    Transaction {
        UncommittedRecord = "uncommitted-record", G1a, Either;
        HiddenRecord = "hidden-record", TornTxn, Either;
        PassedTransaction = "passed-transaction", LsoViolation, Either;
        UnstableRecord = "unstable-record", ReadBeyondLso, Either;
        FencedTransaction = "fenced-transaction", ZombieWrite, Coordinator;
        EpochRegressed = "epoch-regressed", WrongAnswer, Coordinator;
        HangingTransaction = "hanging-transaction", HangingTxn, Either;
        StuckTransactionalId = "stuck-transactional-id", Unavailable, Coordinator;
    }
    Group {
        LostOffset = "lost-offset", OffsetCommitLost, Coordinator;
        LostTxnOffset = "lost-txn-offset", OffsetCommitLost, Coordinator;
        WrongOffset = "wrong-offset", OffsetCommitLost, Coordinator;
        WrongOffsetAttributes = "wrong-offset-attributes", WrongAnswer, Nothing;
        RevivedOffset = "revived-offset", OffsetCommitLost, Coordinator;
        UncommittedOffset = "uncommitted-offset", TornTxn, Coordinator;
        FencedCommit = "fenced-commit", FencedCommit, Coordinator;
        WrongAssignment = "wrong-assignment", WrongAssignment, Coordinator;
        StuckCoordinator = "stuck-coordinator", Unavailable, Coordinator;
    }
    Members {
        TwoOwners = "two-owners", WrongAssignment, Coordinator;
        OverlappingAssignments = "overlapping-assignments", WrongAssignment, Nothing;
        AlteredRebalance = "altered-rebalance", WrongAssignment, Coordinator;
        GroupEpochRegressed = "group-epoch-regressed", WrongAnswer, Coordinator;
        LostMember = "lost-member", WrongAnswer, Coordinator;
        RevivedMember = "revived-member", WrongAnswer, Coordinator;
        WrongMember = "wrong-member", WrongAnswer, Coordinator;
        CoordinatorError = "coordinator-error", WrongAnswer, Nothing;
        StaleAssignment = "stale-assignment", StuckGroup, Coordinator;
        EndlessRebalance = "endless-rebalance", StuckGroup, Nothing;
        StuckGroup = "stuck-group", StuckGroup, Coordinator;
    }
}

impl Rule {
    /// Returns the anomaly that shows the same state to be wrong in the other workloads: that of a
    /// partition's producers, of a coordinator, or else the rule's own.
    pub(crate) const fn like(self) -> AnomalyKind {
        match (self, self.follows_from(), self.area()) {
            (Self::ForgottenProducer | Self::RejectedSequence | Self::FencedBatch, ..) => {
                AnomalyKind::MisnumberedBatch
            }
            (_, Loss::Coordinator, Area::Transaction) => AnomalyKind::ZombieWrite,
            (_, Loss::Coordinator, _) => AnomalyKind::OffsetCommitLost,
            _ => self.anomaly(),
        }
    }
}
