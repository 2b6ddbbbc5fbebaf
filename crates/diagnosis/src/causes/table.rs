//! One entry per cause: its meaning, its id, and calls of the builder methods of [`CauseSpec`].
//!
//! The doc comments are the text of `docs/reference/causes.md`. Ids are stable, because known-issues
//! files refer to them.

use super::Weakness::{
    DeferredFlush, LeaderAcks, ProducerTimestamps, SingleCopy, UncleanElections,
};
use super::{CauseSpec, Outage, Replay};

macro_rules! causes {
    ($(
        $(#[doc = $line:literal])+
        $variant:ident = $id:literal $(, $method:ident($($argument:expr),*))*;
    )*) => {
        /// A cause that a diagnosis can name.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Cause {
            $($variant,)*
        }

        impl Cause {
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            pub const fn id(self) -> &'static str {
                match self {
                    $(Self::$variant => $id,)*
                }
            }

            /// Returns `None` for an id that names only a symptom, such as `lost-write.unexplained`.
            pub fn from_id(id: &str) -> Option<Self> {
                match id {
                    $($id => Some(Self::$variant),)*
                    _ => None,
                }
            }

            pub fn meaning(self) -> &'static str {
                match self {
                    $(Self::$variant => concat!($($line),+).trim_start(),)*
                }
            }

            pub(super) fn build_spec(self) -> CauseSpec {
                match self {
                    $(Self::$variant => CauseSpec::default()$(.$method($($argument),*))*,)*
                }
            }
        }
    };
}

causes! {
    // Elections

    /// The leader kept acknowledging while its successor could not fetch.
    AcksOneIsolatedLeader = "acks-1.isolated-leader",
        title("An isolated leader acknowledged writes with acks=1 that were then lost"),
        circumstance_of(Cause::AcksOneUnreplicatedWrites),
        permitted_by(&[LeaderAcks]),
        replay(Replay::IsolatedLeader),
        advice(&[LeaderAcks, SingleCopy]);
    /// The leader was paused and replaced, with unreplicated writes.
    AcksOnePausedLeader = "acks-1.paused-leader",
        title("A paused leader was replaced, and its writes with acks=1 were lost"),
        circumstance_of(Cause::AcksOneUnreplicatedWrites),
        permitted_by(&[LeaderAcks]),
        replay(Replay::IsolatedLeader),
        advice(&[LeaderAcks, SingleCopy]);
    /// Leadership moved before the last writes, at most one second's worth, were replicated.
    AcksOneFailoverRace = "acks-1.failover-race",
        title("A failover lost the last writes with acks=1"),
        circumstance_of(Cause::AcksOneUnreplicatedWrites),
        permitted_by(&[LeaderAcks]),
        replay(Replay::IsolatedLeader),
        advice(&[LeaderAcks, SingleCopy]);
    /// A clean election discarded uncommitted records, which are lost only if a producer did not use
    /// `acks=all`.
    AcksOneUnreplicatedWrites = "acks-1.unreplicated-writes",
        title("An election discarded writes with acks=1 that were not yet replicated"),
        permitted_by(&[LeaderAcks]),
        replay(Replay::IsolatedLeader),
        advice(&[LeaderAcks, SingleCopy]);
    /// A leader lacked acknowledged or committed records. The evidence does not show whether a config, a
    /// disk or a defect is to blame.
    LeaderLackedRecords = "leader.lacked-records",
        rule();
    /// The logs record an unclean election, or the config allowed one and the new leader was out of
    /// sync.
    UncleanElection = "unclean-election",
        title("An unclean election discarded committed records"),
        parent(Cause::LeaderLackedRecords),
        permitted_by(&[UncleanElections, SingleCopy]),
        replay(Replay::UncleanElection),
        advice(&[UncleanElections, SingleCopy]);
    /// A leader lacked committed records, although unclean elections were disabled and no fault damaged
    /// a disk. The evidence does not show which rule was broken.
    ReplicationLostRecords = "replication.lost-records",
        title("A leader was elected without committed records"),
        parent(Cause::LeaderLackedRecords),
        rule();
    /// The controller elected a leader from outside the ISR and the ELR, and no config is known to have
    /// allowed that.
    ElectionOutsideIsr = "election.outside-isr",
        title("The controller elected a leader from outside the ISR and the ELR"),
        rule(),
        parent(Cause::ReplicationLostRecords),
        permitted_by(&[UncleanElections]),
        replay(Replay::UncleanElection),
        advice(&[UncleanElections, SingleCopy]);
    /// A replica was elected while the ISR and ELR were empty.
    ElectionNoEligibleReplica = "election.no-eligible-replica",
        rule(),
        parent(Cause::ReplicationLostRecords),
        permitted_by(&[UncleanElections, SingleCopy]),
        advice(&[DeferredFlush, SingleCopy]),
        replay(Replay::PowerLoss);
    /// An ELR member was elected after a reassignment had deleted its log.
    ElrReassignedReplicaElected = "elr.reassigned-replica-elected",
        parent(Cause::ElrMemberLackedRecords);
    /// A leader committed records without an ELR member before it saw a raised minimum ISR.
    ElrRaisedMinIsrUnseen = "elr.raised-min-isr-unseen",
        parent(Cause::LeaderCommittedBelowMinIsr);
    /// A cleanly stopped replica was elected after its directory had been removed, although another
    /// ELR member had the records.
    ElrMissingLogElected = "elr.missing-log-elected",
        parent(Cause::LeaderLackedRecords);
    /// An ELR member was stopped while it started, and a replica that had lost data was elected.
    ElrInterruptedStart = "elr.interrupted-start",
        parent(Cause::LeaderLackedRecords);
    /// The controller had a replica in the ELR although the ISR was large enough to commit without it.
    /// From broker logs alone: an ELR member was elected without committed records.
    ElrMemberLackedRecords = "elr.member-lacked-records",
        title("A replica stayed in the ELR without committed records"),
        rule(),
        parent(Cause::IsrMemberLackedRecords);
    /// A broker that had crashed stayed in the ISR or the ELR, although it can have lost committed
    /// records.
    ElrCrashedMemberKept = "elr.crashed-member-kept",
        title("A replica stayed eligible after a crash"),
        rule(),
        parent(Cause::IsrMemberLackedRecords),
        replay(Replay::PowerLoss);
    /// A fault damaged a voter's metadata log, and a replica without the records was then elected.
    QuorumDamagedLog = "quorum.damaged-log",
        parent(Cause::LeaderLackedRecords);
    /// A delayed AlterPartition request added a lagging replica to the ISR.
    IsrDelayedExpansion = "isr.delayed-expansion",
        parent(Cause::IsrJoinedWithoutRecords);
    /// The controller accepted an AlterPartition request although the partition had changed, or a
    /// proposed member had restarted or begun to shut down.
    IsrOutdatedRequestAccepted = "isr.outdated-request-accepted",
        title("The controller accepted an outdated request to change an ISR"),
        rule();
    /// A member of the ISR or the ELR lacked committed records. The evidence does not show why.
    IsrMemberLackedRecords = "isr.member-lacked-records",
        rule(),
        parent(Cause::ReplicationLostRecords),
        bugs(&["KAFKA-14617", "KAFKA-18991"]);
    /// A replica had committed records and then lacked them, without a fault on its disk.
    IsrMemberLostRecords = "isr.member-lost-records",
        title("A replica lost committed records that it had stored"),
        rule(),
        parent(Cause::IsrMemberLackedRecords);
    /// A replica joined the ISR without committed records.
    IsrJoinedWithoutRecords = "isr.joined-without-records",
        parent(Cause::IsrMemberLackedRecords),
        rule();
    /// A leader exposed records before every member had them, or with too small an ISR.
    LeaderDidNotWait = "leader.did-not-wait",
        title("A leader acknowledged or served records before they were replicated"),
        parent(Cause::IsrMemberLackedRecords),
        rule();
    /// A leader's high watermark passed records that a member of the controller's ISR lacked.
    LeaderHwPassedMember = "leader.hw-passed-member",
        title("The high watermark passed records that an ISR member lacked"),
        parent(Cause::LeaderDidNotWait),
        rule();
    /// The record of an ISR shrink reached the leader after it had requested the follower's return.
    LeaderForgotExpansion = "leader.forgot-expansion",
        title("A leader forgot its pending ISR expansion"),
        parent(Cause::LeaderHwPassedMember);
    /// A leader's high watermark advanced while the ISR was smaller than `min.insync.replicas`.
    LeaderCommittedBelowMinIsr = "leader.committed-below-min-isr",
        parent(Cause::LeaderDidNotWait),
        rule();
    /// Records that were acknowledged with `acks=all` were then not below the high watermark of their
    /// leader, before any election.
    AckNotCommitted = "ack.not-committed",
        title("acks=all was acknowledged before it was replicated"),
        rule(),
        parent(Cause::LeaderDidNotWait);
    /// A consumer received records that were then not below the high watermark of their leader.
    FetchAboveHighWatermark = "fetch.above-high-watermark",
        title("A consumer received records above the high watermark"),
        rule(),
        parent(Cause::LeaderDidNotWait);
    /// A replica truncated a batch but kept it in its producer state, and as the leader acknowledged
    /// the retry without appending it.
    ProducerStateNotTruncated = "producer.state-not-truncated",
        title("A retry was acknowledged as a duplicate of a truncated batch"),
        rule(),
        parent(Cause::LeaderDidNotWait);
    /// Forged Fetch requests advanced the high watermark.
    IsrSpoofedFetch = "isr.spoofed-fetch",
        parent(Cause::IsrMemberLackedRecords);
    /// From broker logs alone: a replica was elected right after a crash, so it lacks records if
    /// its host lost power. Only a symptom.
    FailoverLeaderCrashed = "failover.leader-crashed",
        parent(Cause::LeaderLackedRecords),
        advice(&[DeferredFlush, SingleCopy]),
        replay(Replay::PowerLoss);
    /// A new leader wrote other records at the lost offsets. Only a symptom.
    FailoverOffsetsReused = "failover.offsets-reused",
        title("Acknowledged writes were lost, and their offsets were reused");

    // Disks and log recovery

    /// A power loss removed the records from the new leader's disk, or it logged a crash and lacked
    /// them.
    DiskUnsyncedDataLost = "disk.unsynced-data-lost",
        title("A power loss removed acknowledged records that were not synced"),
        parent(Cause::RecoveryTruncatedLog),
        permitted_by(&[DeferredFlush, SingleCopy]),
        advice(&[DeferredFlush, SingleCopy]),
        replay(Replay::PowerLoss);
    /// A fault replaced or corrupted the replica's disk, or a new leader logged an empty replica
    /// and lacked the records.
    DiskReplacedOrCorrupted = "disk.replaced-or-corrupted",
        title("A replica with a replaced or corrupted disk lacked committed records"),
        parent(Cause::LeaderLackedRecords),
        permitted_by(&[SingleCopy]),
        advice(&[SingleCopy]),
        replay(Replay::ReplacedDisk);
    /// A broker took a log directory offline after an I/O error, or exited because all had failed.
    DiskFailed = "disk.failed",
        replay(Replay::Outage(Outage::FailedDisk)),
        remedy("Free or replace the disk, and restart the broker.");
    /// After a fault on its disk, a replica lacked records at the start or in the middle of its log, and led.
    RecoveryKeptHole = "recovery.kept-hole";
    /// A replica kept a batch that a power loss had torn, although its CRC was wrong.
    RecoveryKeptTornBatch = "recovery.kept-torn-batch",
        title("The recovery of a log kept a torn batch"),
        rule();
    /// A power loss emptied a segment that the replica had rolled seconds earlier, and the replica then led.
    LogRolledSegmentNotSynced = "log.rolled-segment-not-synced",
        title("A replica did not sync a segment that it had rolled");
    /// The new leader recovered from a crash on a full or failing disk.
    RecoveryTruncatedAfterIoError = "recovery.truncated-after-io-error",
        parent(Cause::RecoveryTruncatedLog);
    /// The new leader logged that recovery discarded segments.
    RecoveryTruncatedLog = "recovery.truncated-log",
        parent(Cause::FailoverLeaderCrashed),
        advice(&[SingleCopy]),
        replay(Replay::PowerLoss),
        bugs(&["KAFKA-15375", "findings/recovery-io-error.md"]);

    // Topics and retention

    /// A topic was deleted although it had records.
    TopicDeleted = "topic.deleted";
    /// A replica of a recreated topic restarted with the deleted topic's high watermark.
    TopicInheritedHighWatermark = "topic.inherited-high-watermark";
    /// A recreated topic got the deleted topic's configs after a restart.
    TopicInheritedConfigs = "topic.inherited-configs",
        lanes(&[
            "lane.inherited-config",
            "lane.deleted-early.former-config",
            "lane.divergent-follower.former-config",
            "lane.empty-lookup.former-config",
            "lane.hidden-record.former-config",
            "lane.lost-record.former-config",
            "lane.share-skipped.former-config",
            "lane.vanished-record.former-config",
        ]);
    /// After a power loss, retention deleted a segment whose largest timestamp was 0.
    RetentionTimeIndexLost = "retention.time-index-lost",
        lanes(&["lane.deleted-early.synced-power-loss", "lane.vanished-record.synced-power-loss"]);
    /// After an I/O error during a shutdown, retention deleted a segment whose largest timestamp
    /// was 0.
    RetentionIndexNotClosed = "retention.index-not-closed";
    /// Retention deleted a segment less than half the retention time after it was written.
    RetentionOldTimestamps = "retention.old-timestamps",
        advice(&[ProducerTimestamps, SingleCopy]);
    /// Retention used the default of 7 days, although the broker logged a longer time.
    RetentionBrokerConfigIgnored = "retention.broker-config-ignored",
        parent(Cause::LogStartOffsetAdvanced),
        bugs(&["KAFKA-17584"]);

    // Log contents

    /// The log start offset passed the records, and no `retention.*` or `topic.*` cause explains
    /// it.
    LogStartOffsetAdvanced = "log.start-offset-advanced",
        title("The log start offset passed records that should have been kept");
    /// Only the compacted logs of lanes lack committed records, which no later one of their key
    /// supersedes, and the probes show no election that dropped them.
    CleanerRemovedLiveRecord = "cleaner.removed-live-record",
        title("Compaction removed the latest record of a key");
    /// A replica was away for longer than `delete.retention.ms`, and missed a tombstone or a marker.
    CleanerOvertookReplica = "cleaner.overtook-replica",
        title("A replica missed a record that compaction had removed"),
        remedy("Keep `delete.retention.ms` above any outage of a replica, or empty its log first."),
        lanes(&[
            "lane.hanging-transaction.expired-while-away",
            "lane.hidden-record.expired-while-away",
            "lane.revived-key.expired-while-away",
            "lane.uncommitted-record.expired-while-away",
        ]);
    /// A lane's read goes past a committed record and returns nothing at its offset, and the probes
    /// show no election that dropped every such record.
    LogRecordSkipped = "log.record-skipped",
        title("A read skipped a committed record");
    /// Imported segments lack offsets although the topic is not known to be compacted.
    LogHole = "log.hole";
    /// A batch in the imported segments has a bad CRC.
    LogCorruptBatch = "log.corrupt-batch";
    /// A segment has bytes that are neither a batch nor preallocated space.
    LogInvalidBytes = "log.invalid-bytes",
        remedy("Rebuild the replica from an intact one. Recovery would discard all later records.");
    /// The last segment ends within a batch, after a crash or because it was copied during a write.
    LogTornTail = "log.torn-tail";
    /// The offsets in a replica's segments repeat or decrease.
    LogOffsetsOutOfOrder = "log.offsets-out-of-order",
        remedy("Rebuild the replica from an intact one.");
    /// A replica's segments end below its checkpointed high watermark.
    LogShortOfCheckpoint = "log.short-of-checkpoint";
    /// `kafka-dump-log` found an index entry that disagrees with its segment.
    LogIndexMismatch = "log.index-mismatch",
        remedy("Stop the broker and delete the index file, which it rebuilds at startup.");
    /// A part of a dump or of the metadata log could not be read, so it may hide damage.
    LogUnreadable = "log.unreadable";
    /// A replica's log end offset fell without a truncation. Other replicas may have the records.
    LogEndDecreased = "log.end-decreased";
    /// A follower logged that its log is longer than its leader's.
    LogAheadOfLeader = "log.ahead-of-leader",
        remedy("Copy the follower's partition directory before it truncates the records.");
    /// A broker logged a truncation, and client records do not settle the verdict.
    LogTruncated = "log.truncated";
    /// Imported segments differ at the same offset.
    ReplicasDiverged = "replicas.diverged",
        bugs(&["KAFKA-17076"]);

    // Replication and availability

    /// A reassignment that replaced another left too many replicas.
    ReassignmentReplacedNeverCompletes = "reassignment.replaced-never-completes",
        lanes(&["lane.stuck-reassignment.reassigned-again"]);
    /// A reassignment that replaced another left too few replicas.
    ReassignmentReplacedDropsReplica = "reassignment.replaced-drops-replica",
        lanes(&["lane.wrong-replicas.reassigned-again"]);
    /// A replica kept divergent records, because its leader had copied a log in which compaction had
    /// removed the first records of the next epoch.
    EpochStartCompacted = "follower.epoch-start-compacted",
        parent(Cause::FollowerNotTruncated),
        lanes(&[
            "lane.divergent-follower.compacted-divergence",
            "lane.lost-record.compacted-divergence",
            "lane.share-skipped.compacted-divergence",
            "lane.vanished-record.compacted-divergence",
        ]);
    /// A replica kept divergent records, or their producer state, below its leader's log start
    /// offset.
    DivergenceDeleted = "follower.divergence-below-log-start",
        parent(Cause::FollowerNotTruncated),
        lanes(&[
            "lane.divergent-follower.deleted-divergence",
            "lane.lost-record.deleted-divergence",
            "lane.share-skipped.deleted-divergence",
            "lane.vanished-record.deleted-divergence",
        ]);
    /// A replica whose records had all been deleted truncated its log after a crash, and then led.
    EmptiedLogTruncated = "follower.emptied-log-truncated",
        parent(Cause::IsrMemberLostRecords);
    /// A follower kept records that differ from its leader's, because the leader did not report the
    /// divergence or the follower did not truncate.
    FollowerNotTruncated = "follower.not-truncated",
        title("A follower kept records that differ from its leader's"),
        rule(),
        lanes(&["lane.divergent-follower.not-truncated"]),
        parent(Cause::IsrMemberLackedRecords);
    /// A follower truncated below a high watermark that it had just taken from a new leader.
    FollowerHwAdoptedBeforeTruncation = "follower.hw-adopted-before-truncation";
    /// A follower stayed out of the ISR after an I/O error while it opened its log.
    FollowerStoppedAfterIoError = "follower.stopped-after-io-error";
    /// A broker stayed out of the ISR after its registration request arrived later than the retry.
    LateRegistration = "broker.late-registration";
    /// A broker applied no metadata, because the deletion of a tiered topic blocked its thread.
    BlockedByRemoteDeletion = "broker.blocked-by-remote-deletion";
    /// A crashed broker could not register, because the controller's ELR index named a deleted topic.
    ElrStaleIndex = "elr.stale-index";
    /// A partition stayed without a leader after its minimum ISR changed while it may have been
    /// offline.
    ElrErasedByMinIsrChange = "elr.erased-by-min-isr-change",
        lanes(&["lane.leaderless.min-isr-changed"]);
    /// The controller erased the ELR when it recorded a replica's new log directory.
    ElrErasedByLogDirMove = "elr.erased-by-log-dir-move";
    /// A follower stayed out of the ISR after its disk was full.
    FollowerStoppedAfterDiskFull = "follower.stopped-after-disk-full";
    /// A broker exited because a segment needs more entries than its index can hold.
    FollowerIndexOverflow = "follower.index-overflow";
    /// A controller or broker does not keep up with the metadata log.
    QuorumReplicaLagging = "quorum.replica-lagging",
        remedy("Check that the node runs and can reach the active controller.");
    /// A follower stopped fetching and did not rejoin the ISR.
    FollowerStuck = "follower.stuck",
        replay(Replay::Outage(Outage::StuckFollower)),
        remedy("Fix the error, then restart the follower or move leadership to resume fetching.");
    /// A leader did not serve its partition after an I/O error while it opened its log.
    LeaderStoppedAfterIoError = "leader.stopped-after-io-error";
    /// A leader lost its own epoch when its replica moved to another log directory.
    LeaderEpochLostInMove = "leader.epoch-lost-in-move",
        lanes(&["lane.wrong-epoch-end.moved"]);
    /// A partition had no leader, because no eligible replica was available.
    PartitionOffline = "partition.offline",
        replay(Replay::Outage(Outage::Offline)),
        remedy("Start a broker of the last ISR or the ELR. An unclean election can lose records.");
    /// The ISR was smaller than `min.insync.replicas`, so writes with `acks=all` were rejected.
    PartitionUnderMinIsr = "partition.under-min-isr",
        replay(Replay::Outage(Outage::UnderMinIsr)),
        remedy("Restore the replicas that left the ISR.");

    // Requests and clients

    /// A user disappeared after a deletion and a restart.
    ScramUserLostAfterRestart = "scram.user-lost-after-restart",
        lanes(&["lane.lost-credential"]);
    /// A timestamp lookup found nothing, or skipped remote segments, after DeleteRecords or compaction.
    ListOffsetsEmptyAfterDeleteRecords = "list-offsets.empty-after-delete-records",
        lanes(&["lane.lookup-at-deleted", "lane.wrong-lookup.deleted-match"]);
    /// A timestamp lookup skipped records after a power loss.
    ListOffsetsTimeIndexLost = "list-offsets.time-index-lost",
        lanes(&[
            "lane.empty-lookup.synced-power-loss",
            "lane.wrong-lookup.synced-power-loss",
            "lane.wrong-max-timestamp.synced-power-loss",
        ]);
    /// A timestamp lookup missed a segment after a replica restarted cleanly and truncated its log.
    ListOffsetsTimestampLostInTruncation = "list-offsets.timestamp-lost-in-truncation";
    /// A batch was retried after `producer.id.expiration.ms`, so the leader appended it again.
    ProducerIdExpired = "producer.id-expired";
    /// A retried batch was rejected as out of sequence after a restart.
    ProducerRetryRejectedAfterRestart = "producer.retry-rejected-after-restart";
    /// A lane's idempotent retry was acknowledged at the offset of other records, and the probes
    /// show no election that dropped them.
    ProducerRetryMisplaced = "producer.retry-misplaced",
        title("An idempotent retry was acknowledged at the offset of other records");
    /// A client driver acknowledged records that no broker appears to have received.
    ClientEarlyAck = "client.early-ack";
    /// librdkafka processed a partition of its first KIP-848 assignment that another member already
    /// had.
    ClientStaleAssignment = "client.stale-assignment";
    /// A group's committed offset exceeds the log end offset.
    ConsumerCommitBeyondLogEnd = "consumer.commit-beyond-log-end",
        remedy("Find out why the log shrank, and reset the group's offset before new records pass it.");
    /// Retention deleted records that a consumer had not read.
    ConsumerOvertakenByRetention = "consumer.overtaken-by-retention",
        replay(Replay::Outage(Outage::OvertakenConsumer)),
        remedy("Raise the retention, or set auto.offset.reset=none to fail instead of skipping.");

    // Tiered storage

    /// A replica that was added, moved or out of sync lacks the producer state of the remote
    /// segments.
    TieredProducerSnapshotDeleted = "tiered.producer-snapshot-deleted",
        lanes(&[
            "lane.forgotten-producer.tiered",
            "lane.rejected-sequence.tiered",
            "lane.uncommitted-record.tiered",
        ]);
    /// After remote storage was disabled and enabled again, older records were deleted or
    /// unreadable.
    TieredEnabledAgain = "tiered.enabled-again",
        lanes(&[
            "lane.deleted-early.tiered-again",
            "lane.share-stuck.tiered-again",
            "lane.unreadable.tiered-again",
            "lane.vanished-record.tiered-again",
        ]);
    /// ListOffsets missed the largest timestamp, whose record was only in the remote store.
    TieredMaxTimestampIgnored = "tiered.max-timestamp-ignored",
        lanes(&["lane.wrong-max-timestamp.tiered"]);

    // Groups

    /// The group epoch kept rising without a change, as if two assignors were requested equally
    /// often.
    GroupEndlessRebalance = "group.endless-rebalance",
        lanes(&["lane.endless-rebalance"]);
    /// A partition had two owners or a stale assignment in a group that used both protocols.
    GroupRebalanceDroppedInMigration = "group.rebalance-dropped-in-migration",
        lanes(&[
            "lane.stale-assignment.mixed",
            "lane.two-owners.mixed",
        ]);
    /// The coordinator failed the join that would have created the consumer group.
    GroupUpgradeWhileForming = "group.upgrade-while-forming",
        lanes(&[
            "lane.coordinator-error.failed-first-join",
            "lane.stuck-group.failed-first-join",
        ]);
    /// The coordinator failed after the topic of classic members was recreated with fewer
    /// partitions.
    GroupUpgradeAfterTopicShrank = "group.upgrade-after-topic-shrank",
        lanes(&["lane.coordinator-error.shrunk-topic"]);
    /// A `read_committed` ShareFetch failed in the broker after it had acquired records.
    ShareStartInAbortedBatch = "share.start-in-aborted-batch",
        lanes(&[
            "lane.share-skipped.read-committed-error",
            "lane.share-stuck.read-committed-error",
            "lane.share-wrong-count.read-committed-error",
        ]);
    /// A share group of a compacted topic was stuck after the leader may have changed.
    ShareStartOffsetCompacted = "share.start-offset-compacted",
        lanes(&["lane.share-stuck.compacted"]);
    /// A share group with `by_duration` never started on a tiered topic.
    ShareTieredLookupNotAwaited = "share.tiered-lookup-not-awaited",
        lanes(&["lane.share-stuck.tiered-by-duration"]);
    /// A share group was stuck after its state was deleted, and a coordinator rejected its
    /// initialization.
    ShareFencedByDeletedState = "share.fenced-by-deleted-state",
        lanes(&["lane.share-stuck.fenced-state"]);

    // Transactions

    /// With transaction version 1, a fault held an EndTxn request until a later transaction of the
    /// same producer was open, which it then ended.
    TransactionDelayedEndTxn = "transaction.delayed-end-txn",
        lanes(&[
            "lane.hidden-record.late-end-txn-v1",
            "lane.lost-txn-offset.late-end-txn-v1",
            "lane.passed-transaction.late-end-txn-v1",
            "lane.share-skipped.late-end-txn-v1",
            "lane.uncommitted-offset.late-end-txn-v1",
            "lane.uncommitted-record.late-end-txn-v1",
            "lane.wrong-offset.late-end-txn-v1",
        ]);
    /// With transaction version 1, a broker with outdated metadata verified a delayed write of an aborted
    /// transaction, probably as its former coordinator.
    TransactionDeposedCoordinator = "transaction.deposed-coordinator",
        lanes(&[
            "lane.hanging-transaction.deposed-coordinator",
            "lane.uncommitted-record.deposed-coordinator",
        ]);
    /// A coordinator did not know a transactional ID, just after a broker had been elected for a
    /// partition of the transaction log and deposed again. It probably served what it had loaded until then.
    TransactionInterruptedLoad = "transaction.interrupted-load",
        lanes(&["lane.epoch-regressed.interrupted-load"]);
    /// A topic was recreated while a broker's metadata was delayed, and a transaction then never ended
    /// in it. That broker probably sent the marker to the deleted topic.
    TransactionMarkerForDeletedTopic = "transaction.marker-for-deleted-topic",
        lanes(&["lane.hanging-transaction.recreated-unseen"]);
    /// The coordinator ended a transaction without the marker of a partition that had no leader. The
    /// marker of the producer's next transaction there decides both.
    TransactionSkippedMarker = "transaction.skipped-marker",
        lanes(&[
            "lane.hanging-transaction.skipped-marker",
            "lane.hidden-record.skipped-marker",
            "lane.lost-txn-offset.skipped-marker",
            "lane.stuck-coordinator.skipped-marker",
            "lane.uncommitted-offset.skipped-marker",
            "lane.uncommitted-record.skipped-marker",
        ]);
    /// A marker contradicts the transaction's outcome or its other markers, or precedes the commit
    /// request, and neither a delayed EndTxn nor a skipped marker explains it.
    TransactionWrongMarker = "transaction.wrong-marker",
        title("A marker contradicts its transaction's outcome");
    /// `read_committed` consumers received records despite a correct abort marker.
    TransactionAbortedRecordsServed = "transaction.aborted-records-served";
    /// `read_committed` consumers skipped records despite a correct commit marker.
    TransactionCommittedRecordsSkipped = "transaction.committed-records-skipped";
    /// The transaction of a fenced producer has a commit marker.
    TransactionZombieCommitted = "transaction.zombie-committed",
        parent(Cause::TransactionWrongMarker);
    /// A hanging transaction has no marker.
    TransactionMissingMarker = "transaction.missing-marker",
        bugs(&["KAFKA-14884"]);
    /// A group resumed without the offsets of a committed transaction.
    TransactionOffsetsNotApplied = "transaction.offsets-not-applied";
    /// A group resumed with the offsets of an aborted transaction.
    TransactionAbortedOffsetsApplied = "transaction.aborted-offsets-applied";
    /// Two concurrent transactions committed an output for the same input.
    TransactionMemberNotFenced = "transaction.member-not-fenced";
    /// A hanging transaction has a marker that did not advance the last stable offset (LSO).
    LsoMarkerIgnored = "lso.marker-ignored";
    /// The LSO passed an open transaction.
    LsoOpenTransactionIgnored = "lso.open-transaction-ignored";
    /// A new leader reported offsets before its high watermark had caught up.
    LsoStaleAfterElection = "lso.stale-after-election";
    /// Fetch passed a correct LSO.
    FetchLsoIgnored = "fetch.lso-ignored";

    // Applications

    /// An instance committed an offset before it had stored the output, and then stopped.
    ApplicationCommitBeforeOutput = "application.commit-before-output";
    /// A partition got a new consumer before its group had committed, and that consumer started at
    /// the log end.
    ApplicationOffsetReset = "application.offset-reset";
    /// The application went past a record during a fault, without a durable output.
    ApplicationFailedWriteIgnored = "application.failed-write-ignored";
    /// The application worked, and then consumed its inputs without any further output.
    ApplicationStoppedDelivering = "application.stopped-delivering";
    /// The application processed inputs of an aborted transaction.
    ApplicationReadUncommitted = "application.read-uncommitted";
    /// The application partitions its outputs by something other than the input's key.
    ApplicationKeyNotPreserved = "application.key-not-preserved";
    /// Every result that differs from the reference is higher, as if inputs were applied twice.
    ApplicationOvercount = "application.overcount";
    /// Every result that differs from the reference is lower, as if state or inputs were lost.
    ApplicationUndercount = "application.undercount";
    /// A source reported an id as written, and stopped before the cluster had it.
    ApplicationReportBeforeAck = "application.report-before-ack";
    /// An instance stopped between its output and its commit, so the next consumer repeated the
    /// output.
    ApplicationReplayAfterStop = "application.replay-after-stop";
    /// The group rebalanced between an output and its commit.
    ApplicationReplayAfterRebalance = "application.replay-after-rebalance";
    /// The application repeated an output after a fault, without a restart or a new owner.
    ApplicationRetryAfterFault = "application.retry-after-fault";
    /// A source reported the same id more than once.
    ApplicationIdReportedTwice = "application.id-reported-twice";
    /// Two records of one key changed their order during a fault.
    ApplicationReorderedInFault = "application.reordered-in-fault";
    /// Two records of one key changed their order although no fault was active.
    ApplicationConcurrentProcessing = "application.concurrent-processing";
    /// The application stalled, and an instance or service was down or exited after the last fault.
    ApplicationExited = "application.exited";
    /// The application stalled although all of its nodes were running.
    ApplicationStalled = "application.stalled";
    /// The cluster lost an acknowledged input of the application.
    ClusterLostInput = "cluster.lost-input";
    /// The cluster lost an output of the application that had been read.
    ClusterLostOutput = "cluster.lost-output";
    /// The cluster lost inputs and reused their offsets, which the application had already passed.
    ClusterReusedOffsets = "cluster.reused-offsets";
    /// An output disappeared from a sink's store or a mirror's target cluster.
    ServiceLostOutput = "service.lost-output";
    /// A mirror translated a group's offset to one past an unconsumed record.
    MirrorOffsetTooFar = "mirror.offset-too-far";
}
