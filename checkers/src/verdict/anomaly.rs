//! The anomalies of the built-in checkers, by class. Their doc comments are the definitions in
//! `docs/reference/anomalies.md` and in bug reports. The clause after each name stands for it in
//! summaries, whose readers do not know the names.

use std::fmt;

use crate::verdict::class::Class;

macro_rules! anomalies {
    ($($class:ident {
        $($(#[doc = $line:literal])+ $variant:ident = $name:literal: $clause:literal,)*
    })*) => {
        /// A kind of anomaly.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum AnomalyKind {
            $($($variant,)*)*
            /// An anomaly of a user-defined checker, which states the class of each finding.
            Custom(&'static str),
        }

        impl AnomalyKind {
            pub(crate) const BUILT_IN: &[Self] = &[$($(Self::$variant,)*)*];

            /// Returns the name used in reports, JSON and `--allow`.
            pub const fn name(self) -> &'static str {
                match self {
                    $($(Self::$variant => $name,)*)*
                    Self::Custom(name) => name,
                }
            }

            fn definition(self) -> &'static str {
                match self {
                    $($(Self::$variant => concat!($($line),+).trim_start(),)*)*
                    Self::Custom(_) => "",
                }
            }

            const fn clause(self) -> &'static str {
                match self {
                    $($(Self::$variant => $clause,)*)*
                    Self::Custom(name) => name,
                }
            }

            /// Returns the class of its findings, unless they depend on a timeout.
            pub const fn class(self) -> Class {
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
        /// A send with acks=all was acknowledged although too few replicas had it.
        AckUnderReplicated = "ack-under-replicated": "a write was acknowledged on too few replicas",
        /// A record's value, key, headers, timestamp or timestamp type differs from what was sent,
        /// or a poll failed on bytes that nobody wrote.
        CorruptRecord = "corrupt-record": "a record differs from what was sent",
        /// A batch on disk does not match its checksum; `kafka-dump-log.sh` shows it.
        DamagedBatch = "damaged-batch": "a batch on disk has a wrong checksum",
        /// A `read_uncommitted` consumer received a record of an aborted transaction. Always
        /// allowed.
        DirtyRead = "dirty-read": "an aborted record was read with read_uncommitted",
        /// One value appears at several offsets. Allowed if its own producer bumped its epoch in
        /// between while the send was pending, because the broker cannot deduplicate across epochs;
        /// never allowed in a transaction.
        Duplicate = "duplicate": "a record is at several offsets",
        /// An input record has several visible outputs, in the `eos` workload or in an application
        /// that promises exactly-once or at-most-once delivery.
        DuplicateOutput = "duplicate-output": "an input has several outputs",
        /// A consumer lost a position inside the log, as after `OFFSET_OUT_OF_RANGE`. Within 30 s
        /// of a fault, the verdict is unknown.
        FalseOutOfRange = "false-out-of-range": "a consumer lost a valid position",
        /// A fenced group member committed an offset.
        FencedCommit = "fenced-commit": "a fenced member committed an offset",
        /// An intact record belongs to another partition, topic incarnation or run.
        ForeignRecord = "foreign-record": "a record belongs to another partition or run",
        /// Transactions have a cycle of write-write dependencies. Always allowed.
        G0 = "G0": "the writes of transactions interleave",
        /// Transactions have a cycle of write-write dependencies and process order. Always allowed.
        G0Process = "G0-process": "transactions wrote against their producer's order",
        /// Transactions have a cycle of write-write dependencies and real-time order. Always
        /// allowed.
        G0Realtime = "G0-realtime": "transactions wrote against their order in time",
        /// A value was read whose send had failed or, without a fault, had been rejected as
        /// invalid; or whose transaction was aborted.
        G1a = "G1a": "a failed or aborted write was read",
        /// Transactions have a cycle of write-write and write-read dependencies. Allowed where the
        /// writes of two open transactions interleave.
        G1c = "G1c": "transactions depend on each other",
        /// Transactions have a cycle of write-write and write-read dependencies and process order.
        G1cProcess = "G1c-process":
            "transactions depend on each other against their producer's order",
        /// Transactions have a cycle of write-write and write-read dependencies and real-time
        /// order.
        G1cRealtime = "G1c-realtime":
            "transactions depend on each other against their order in time",
        /// A leader's high watermark decreased within a leader epoch; or the leader of a later
        /// epoch lacks an offset that an earlier leader had committed, or has a record of another
        /// epoch there; or the high watermark after a recovery, or a disk, excludes committed
        /// records.
        HwRegression = "hw-regression": "a high watermark went back",
        /// A record above its leader's high watermark was consumed, served, or acknowledged with
        /// acks=all; or a leader advanced its high watermark while the ISR was below
        /// `min.insync.replicas`, or past records that fewer than that many replicas hold.
        HwViolation = "hw-violation": "a record counted as committed too early",
        /// The controller committed a leader, an ISR, an ELR or the end of a reassignment that the
        /// replication rules forbid. Records need not have been lost yet.
        IllegalDecision = "illegal-decision": "the controller broke a replication rule",
        /// One offset has several values.
        InconsistentOffsets = "inconsistent-offsets": "one offset had different records",
        /// An application's output has an id that no input had.
        InventedOutput = "invented-output": "an output has no input",
        /// A consumer rewound within one poll.
        IntNonmonotonicPoll = "int-nonmonotonic-poll": "a consumer rewound within a poll",
        /// The sends of one operation are out of order.
        IntNonmonotonicSend = "int-nonmonotonic-send": "the sends of one operation were reordered",
        /// A consumer skipped values within one poll.
        IntPollSkip = "int-poll-skip": "a consumer skipped records within a poll",
        /// The sends of one operation have gaps. Always allowed.
        IntSendSkip = "int-send-skip": "the sends of one operation have gaps",
        /// A replica in the ISR lacked committed records, was in the ELR too, or was excluded by a
        /// scenario; or one partition epoch had two ISRs, or one leader epoch two leaders; or a
        /// leader was outside its own ISR; or a replica in the ELR lacked committed records; or a
        /// replica used a role or an ISR that the controller had not committed.
        IsrInvalid = "isr-invalid": "an ISR or its leader was invalid",
        /// An acknowledged value is missing: a later read went past it, or it is outside the
        /// leader's log.
        LostWrite = "lost-write": "an acknowledged write was lost",
        /// The LSO in ListOffsets, or in a lane's Fetch, decreased. Allowed at a deposed leader.
        LsoRegression = "lso-regression": "a last stable offset went back",
        /// A leader reported an LSO above its high watermark, or past a transaction whose commit
        /// was not yet requested.
        LsoViolation = "lso-violation": "a last stable offset was too high",
        /// A batch on disk does not continue its producer's sequence numbers.
        MisnumberedBatch = "misnumbered-batch": "a batch on disk has a wrong sequence number",
        /// In a history with `extra` events, a record is in another partition, or
        /// in a later topic of the same name.
        MisplacedRecord = "misplaced-record": "a record is in another partition or topic",
        /// A leader's leader epoch cache lacks the epoch in which it leads.
        MissingLeaderEpoch = "missing-leader-epoch": "a leader's epoch cache lacks its epoch",
        /// An input record has no output although the group's committed offset is past it, in the
        /// `eos` workload or in an application that promises at-least-once or exactly-once
        /// delivery. For an application without committed offsets, a later record's output is the
        /// proof, and for a source its own report.
        MissingOutput = "missing-output": "a consumed input has no output",
        /// A value was read but never sent. The verdict is only unknown if others may have written
        /// it: on an existing or recreated topic, in an imported history, or with a transaction
        /// left open.
        NoWriter = "no-writer": "a record was read but never sent",
        /// A consumer rewound between polls, or its first record precedes its seek, its committed
        /// offset or the log start. Allowed across a rebalance, like `poll-skip`.
        NonmonotonicPoll = "nonmonotonic-poll": "a consumer rewound",
        /// A process's later send has a lower offset.
        NonmonotonicSend = "nonmonotonic-send": "a producer's later write got a lower offset",
        /// A group resumes after the highest committed offset.
        OffsetCommitAhead = "offset-commit-ahead": "a group resumed past its committed offset",
        /// A group resumes before its last acknowledged commit, at a deleted offset, or without an
        /// offset before `offsets.retention.minutes` has passed.
        OffsetCommitLost = "offset-commit-lost": "a group's committed offset was lost",
        /// A consumer skipped values between polls, or its first record is past its seek, its
        /// committed offset or the log start. Allowed in a group across a rebalance of the
        /// partition, except on its first assignment to a member.
        PollSkip = "poll-skip": "a consumer skipped records",
        /// An operation read a value that it sent itself.
        PrecommittedRead = "precommitted-read": "an operation read its own write",
        /// Two clients got the same producer id.
        ProducerIdTwice = "producer-id-twice": "two clients got one producer id",
        /// Two concurrent, acknowledged sends of one producer were appended in the opposite order.
        ProducerReorder = "producer-reorder": "a producer's concurrent writes were reordered",
        /// A poll returned a value before its send was invoked.
        ReadBeforeSend = "read-before-send": "a record was read before it was sent",
        /// A `read_committed` consumer received a record at or above the last stable offset (LSO):
        /// past a transaction whose commit was not yet requested, or past the LSO that the leader
        /// reported afterwards.
        ReadBeyondLso = "read-beyond-lso": "a record was read past the last stable offset",
        /// A value was read and later disappeared, or is missing from the disk of a replica that
        /// had committed its offset; or leaders or followers served one offset in two different
        /// batches.
        ReadUncommittedHw = "read-uncommitted-hw": "a record was read and then disappeared",
        /// A send that began after another was acknowledged has a lower offset.
        RealtimeOrder = "realtime-order": "a later write got a lower offset",
        /// Two input records with the same partition and key first appear in an output partition in
        /// the opposite order, in an application that promises order per key.
        ReorderedOutput = "reordered-output": "the outputs of a key were reordered",
        /// The outputs of one key are in several partitions of a topic, where they have no order, in
        /// an application that promises order per key.
        ScatteredKey = "scattered-key": "the outputs of a key are in several partitions",
        /// A replica violates log start <= high watermark <= log end, or its leader epoch decreased
        /// while its node kept running.
        ReplicaBounds = "replica-bounds": "a replica's offsets or epochs are inconsistent",
        /// Two replicas differ in records that both had committed.
        ReplicaDivergence = "replica-divergence": "replicas differ in committed records",
        /// A share group received a record after a broker had confirmed that it was accepted or
        /// rejected, or while a member held its acquisition lock.
        ShareRedelivery = "share-redelivery": "a share group got a finished or locked record",
        /// A share group's start offset passed a record that no member had accepted or rejected,
        /// and that had not reached its delivery limit.
        ShareSkip = "share-skip": "a share group skipped a record",
        /// Only part of a transaction was ever read, or its offsets took effect without its
        /// records.
        TornTxn = "torn-txn": "only part of a transaction took effect",
        /// After a mirror's source cluster is lost, a consumer group's offset on the target is past
        /// a mirrored record that the group had not consumed.
        TranslatedOffsetSkip = "translated-offset-skip": "a mirrored group offset skips records",
        /// A replica logged that it truncated records below its high watermark, or its log ended
        /// below its own earlier high watermark.
        TruncationBelowHw = "truncation-below-hw": "a replica truncated committed records",
        /// A controller accepted an ISR change with an outdated partition or broker epoch, or with
        /// a broker that was shutting down.
        UncheckedIsrChange = "unchecked-isr-change": "a controller accepted an outdated ISR change",
        /// An acknowledged value was not read, and no read went past it. The verdict is unknown.
        Unseen = "unseen": "an acknowledged write was never read",
        /// Compaction removed a tombstone, but a read has an older value of its key. In a history
        /// with `extra` or `observation` events, it may also have removed a key's latest record.
        WrongCompaction = "wrong-compaction": "compaction removed the wrong record",
        /// A replica's log starts higher than any permission allows, in a probe or on disk. In a
        /// lane, expired records that are not deleted.
        WrongDeletion = "wrong-deletion": "records were deleted too early or not at all",
        /// An application's output has another value than in two reference runs without faults, or
        /// has an id or a key that they do not have.
        WrongOutput = "wrong-output": "an output differs from a run without faults",
        /// A commit took effect although it was requested after another producer had taken over the
        /// transactional id. Allowed if a fenced producer's record was appended but never became
        /// visible.
        ZombieWrite = "zombie-write": "a fenced producer committed",
    }
    Liveness {
        /// A stuck reassignment both adds and removes the same replica.
        ContradictoryReassignment = "contradictory-reassignment":
            "a reassignment adds and removes one replica",
        /// The active controller logged an unexpected exception, after which it usually resigns.
        ControllerFault = "controller-fault": "the active controller failed on an exception",
        /// A node logged that a background thread, such as a replica fetcher or the log cleaner,
        /// ended with an error.
        DeadThread = "dead-thread": "a broker's background thread died",
        /// A node logged an unrecoverable error or a panic.
        FatalFault = "fatal-fault": "a node logged a fatal error",
        /// With all faults healed and all producers closed, a transaction holds back the LSO for
        /// longer than `transaction.timeout.ms` and the recovery limit.
        HangingTxn = "hanging-txn": "a transaction never ended",
        /// A partition has no leader at the recovery deadline, with all faults healed.
        Leaderless = "leaderless": "a partition stayed without a leader",
        /// A node exited although no fault had stopped it. After SIGKILL from outside the run, or
        /// exit code 1 on a stalled host, the verdict is unknown.
        NodeCrash = "node-crash": "a node exited by itself",
        /// After recovery, a leader keeps rejecting an idempotent producer's next batch as out of
        /// sequence. Or a send fails so although the partition has all earlier records of its producer.
        SequenceRefused = "sequence-refused":
            "a leader keeps rejecting a producer's sequence number",
        /// On the healed cluster, an application stopped making progress before it had reached all
        /// of its inputs, or a source reported no further id. Those records are not lost.
        StalledApplication = "stalled-application": "the application stopped making progress",
        /// After recovery, the members of a group are not assigned their subscribed partitions in
        /// time, or a share group does not get past the closing writes.
        StuckGroup = "stuck-group": "a group did not recover",
        /// An acks=all write is not acknowledged by the recovery deadline.
        StuckHw = "stuck-hw": "a write was not acknowledged after the faults",
        /// After recovery, a reassignment does not complete in time; or one that replaces replicas
        /// is still pending although all new ones are in the ISR.
        StuckReassignment = "stuck-reassignment": "a reassignment did not complete",
        /// A live replica is outside the ISR at the recovery deadline.
        StuckReplica = "stuck-replica": "a replica did not rejoin the ISR",
        /// A rolling restart had to kill a node that was still stopping after a minute, without
        /// another fault.
        StuckShutdown = "stuck-shutdown": "a node did not finish its shutdown",
        /// A partition of the healed cluster accepts no closing write, a transactional id commits
        /// no closing transaction, or the offsets of a group with an acknowledged commit cannot be
        /// fetched. In a lane or a conformance suite, a request
        /// does not succeed after recovery.
        Unavailable = "unavailable": "requests still fail after the faults",
    }
    Conformance {
        /// A reassignment to fewer replicas completed while one of them was down, which took the
        /// ISR below `min.insync.replicas`.
        EarlyReassignment = "early-reassignment": "a reassignment completed too early",
        /// A leader retried an ISR change after a non-retriable error.
        IsrThrash = "isr-thrash": "a leader retried a rejected ISR change",
        /// A broker returns the id of a topic that was recreated without configs, and then config
        /// overrides for it.
        LeftoverSettings = "leftover-settings": "a recreated topic kept old configs",
        /// A timestamp lookup that matches a deleted or compacted record
        /// returned nothing, although matching records remain.
        LookupAtDeleted = "lookup-at-deleted": "a timestamp lookup found no remaining record",
        /// An acks=0 write failed but the connection stayed open, so the
        /// producer cannot detect the failure.
        SilentFailure = "silent-failure": "an acks=0 write failed silently",
        /// A leader served a fetch with a wrong leader epoch, or far beyond its log end.
        UncheckedFetch = "unchecked-fetch": "a leader served an invalid fetch",
        /// A replaced static member got `UNKNOWN_MEMBER_ID` instead of `FENCED_INSTANCE_ID`, so it
        /// would join again.
        UnfencedInstance = "unfenced-instance": "a replaced static member was not fenced",
        /// After recovery, a request with exactly one correct response gets a different one; or a
        /// fetch session shows less than a plain Fetch just did; or a leader directs a consumer to
        /// a follower that it knows to have deleted the fetch offset. A timeout or a retriable
        /// error never counts.
        WrongAnswer = "wrong-answer": "a request got a wrong response",
        /// A member received a different assignment than the group leader sent, or the leader
        /// received a different subscription than the member sent, or two members of a group own
        /// the same partition.
        WrongAssignment = "wrong-assignment": "a group's assignment was wrong",
        /// A scenario expected a different leader.
        WrongLeader = "wrong-leader": "the wrong replica became leader",
        /// In a lane or a scenario, a read by offset or timestamp started at the wrong
        /// position or returned the wrong record, or the reported log end precedes an acknowledged
        /// record.
        WrongLookup = "wrong-lookup": "a read by offset or timestamp was wrong",
        /// A broker with current metadata returns other configs or replicas, or fewer partitions,
        /// than requested, or does not enforce a topic's record limits.
        WrongTopic = "wrong-topic": "a topic differs from what was requested",
        /// After recovery, a broker with current metadata returns an overwritten or deleted SCRAM
        /// credential, or has lost one.
        WrongUser = "wrong-user": "a SCRAM credential was outdated or lost",
        /// A request succeeded that a scenario expected to be rejected, or a broker still acts as
        /// the leader after it has applied the election of its successor.
        WronglyAccepted = "wrongly-accepted": "a request succeeded that must fail",
    }
    Performance {
        /// After recovery, a long-polling fetch returns seconds after a new
        /// record was acknowledged.
        LateFetch = "late-fetch": "a waiting fetch returned late",
        /// After 3 s without a fault, an `--slo` limit was exceeded, or median send latency was at
        /// least 0.5 s and 10 times that before the first fault. Periods of CPU starvation, or in
        /// which other programs used 20% of the CPUs, are excluded.
        Sluggish = "sluggish": "latency stayed high after the faults",
    }
}

impl AnomalyKind {
    pub fn named(name: &str) -> Option<Self> {
        Self::BUILT_IN.iter().copied().find(|kind| kind.name() == name)
    }
}

/// Returns the definition of a built-in anomaly, in complete sentences.
pub fn definition_of(anomaly: &str) -> Option<&'static str> {
    AnomalyKind::named(anomaly).map(AnomalyKind::definition)
}

/// Returns what a built-in anomaly means, as a short clause without commas.
pub fn clause_of(anomaly: &str) -> Option<&'static str> {
    AnomalyKind::named(anomaly).map(AnomalyKind::clause)
}

/// Returns true if the offsets of `anomaly` are those of a group's commits, and name no record.
pub fn is_of_commits(anomaly: &str) -> bool {
    use AnomalyKind::{FencedCommit, OffsetCommitAhead, OffsetCommitLost};
    matches!(AnomalyKind::named(anomaly), Some(FencedCommit | OffsetCommitAhead | OffsetCommitLost))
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn clauses_tell_the_anomalies_apart_in_a_list() {
        let clauses: BTreeSet<_> = AnomalyKind::BUILT_IN.iter().map(|it| it.clause()).collect();
        assert_eq!(clauses.len(), AnomalyKind::BUILT_IN.len());
        assert!(clauses.iter().all(|it| !it.contains([',', '.'])));
        assert_eq!(clause_of("user-defined"), None);
    }
}
