//! The anomalies of the built-in checkers, by class. `docs/anomalies.md` defines them.

use std::fmt;

use crate::class::Class;

macro_rules! anomalies {
    ($($class:ident { $($variant:ident = $name:literal,)* })*) => {
        /// A kind of anomaly.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum AnomalyKind {
            $($($variant,)*)*
            /// An anomaly of a user-defined checker, which states the class of each finding.
            Custom(&'static str),
        }

        impl AnomalyKind {
            pub(crate) const BUILT_IN: &[Self] = &[$($(Self::$variant,)*)*];

            /// Returns the name used in reports, JSON and `--allow`.
            pub(crate) const fn name(self) -> &'static str {
                match self {
                    $($(Self::$variant => $name,)*)*
                    Self::Custom(name) => name,
                }
            }

            /// Returns the class of its findings, unless they depend on a timeout.
            pub(crate) const fn class(self) -> Class {
                match self {
                    $($(Self::$variant)|* => Class::$class,)*
                    Self::Custom(_) => Class::Safety,
                }
            }
        }
    };
}

anomalies! {
    Safety {
        AckUnderReplicated = "ack-under-replicated",
        CorruptRecord = "corrupt-record",
        DamagedBatch = "damaged-batch",
        DirtyRead = "dirty-read",
        Duplicate = "duplicate",
        DuplicateOutput = "duplicate-output",
        FalseOutOfRange = "false-out-of-range",
        FencedCommit = "fenced-commit",
        ForeignRecord = "foreign-record",
        G0 = "G0",
        G0Process = "G0-process",
        G0Realtime = "G0-realtime",
        G1a = "G1a",
        G1c = "G1c",
        G1cProcess = "G1c-process",
        G1cRealtime = "G1c-realtime",
        HwRegression = "hw-regression",
        HwViolation = "hw-violation",
        InconsistentOffsets = "inconsistent-offsets",
        IntNonmonotonicPoll = "int-nonmonotonic-poll",
        IntNonmonotonicSend = "int-nonmonotonic-send",
        IntPollSkip = "int-poll-skip",
        IntSendSkip = "int-send-skip",
        IsrInvalid = "isr-invalid",
        LostWrite = "lost-write",
        LsoRegression = "lso-regression",
        LsoViolation = "lso-violation",
        MisnumberedBatch = "misnumbered-batch",
        MisplacedRecord = "misplaced-record",
        MissingLeaderEpoch = "missing-leader-epoch",
        MissingOutput = "missing-output",
        NoWriter = "no-writer",
        NonmonotonicPoll = "nonmonotonic-poll",
        NonmonotonicSend = "nonmonotonic-send",
        OffsetCommitAhead = "offset-commit-ahead",
        OffsetCommitLost = "offset-commit-lost",
        PollSkip = "poll-skip",
        PrecommittedRead = "precommitted-read",
        ProducerIdTwice = "producer-id-twice",
        ProducerReorder = "producer-reorder",
        ReadBeforeSend = "read-before-send",
        ReadBeyondLso = "read-beyond-lso",
        ReadUncommittedHw = "read-uncommitted-hw",
        RealtimeOrder = "realtime-order",
        ReplicaBounds = "replica-bounds",
        ReplicaDivergence = "replica-divergence",
        TornTxn = "torn-txn",
        TruncationBelowHw = "truncation-below-hw",
        UncheckedIsrChange = "unchecked-isr-change",
        Unseen = "unseen",
        WrongCompaction = "wrong-compaction",
        WrongDeletion = "wrong-deletion",
        ZombieWrite = "zombie-write",
    }
    Liveness {
        ContradictoryReassignment = "contradictory-reassignment",
        DeadThread = "dead-thread",
        FatalFault = "fatal-fault",
        HangingTxn = "hanging-txn",
        Leaderless = "leaderless",
        NodeCrash = "node-crash",
        SequenceRefused = "sequence-refused",
        StuckGroup = "stuck-group",
        StuckHw = "stuck-hw",
        StuckReassignment = "stuck-reassignment",
        StuckReplica = "stuck-replica",
        StuckShutdown = "stuck-shutdown",
        Unavailable = "unavailable",
    }
    Conformance {
        EarlyReassignment = "early-reassignment",
        IsrThrash = "isr-thrash",
        LeftoverSettings = "leftover-settings",
        LookupAtDeleted = "lookup-at-deleted",
        SilentFailure = "silent-failure",
        UncheckedFetch = "unchecked-fetch",
        UnfencedInstance = "unfenced-instance",
        WrongAnswer = "wrong-answer",
        WrongAssignment = "wrong-assignment",
        WrongLeader = "wrong-leader",
        WrongLookup = "wrong-lookup",
        WrongTopic = "wrong-topic",
        WrongUser = "wrong-user",
        WronglyAccepted = "wrongly-accepted",
    }
    Performance {
        LateFetch = "late-fetch",
        Sluggish = "sluggish",
    }
}

impl AnomalyKind {
    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::BUILT_IN.iter().copied().find(|kind| kind.name() == name)
    }
}

impl fmt::Display for AnomalyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Class {
    /// Returns the class of `anomaly`. An unknown name is a safety anomaly, so that it cannot be
    /// excused.
    pub fn of(anomaly: &str) -> Self {
        AnomalyKind::named(anomaly).map_or(Self::Safety, AnomalyKind::class)
    }
}
