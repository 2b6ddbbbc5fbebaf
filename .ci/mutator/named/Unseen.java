package mutant;

import java.util.List;

/** Regressions that were written from Kafka's source alone, without a view of the search. */
final class Unseen {
    static final List<Regression> REGRESSIONS = List.of(
        // The log, its recovery and flushing. The metadata log shares this code, but has no producer IDs.
        new Regression("shutdown-skips-active-segment", "KIP-966",
            "A broker that marks its shutdown as clean has forced its whole log to disk.",
            "C is down while A and B acknowledge writes. B stops cleanly, enters the ELR and then loses power. "
                + "A is killed. B returns without its tail and is elected.",
            Edit.call(Edit.STORAGE + "LogManager", "lambda$shutdown$", "UnifiedLog.flush", """
                long base = $0.activeSegment().baseOffset();
                if ($0.logEndOffset() > Math.max(base, $0.recoveryPoint())) {
                    HIT($0.topicPartition());
                    $0.flushUptoOffsetExclusive(base);
                } else {
                    $proceed($$);
                }
                """)),
        new Regression("recovery-forgets-aborts", "KIP-98",
            "Recovery empties a segment's index of aborted transactions, so it must fill it again.",
            "A transaction aborts. A is killed, restarts and later leads. A read_committed consumer reads those "
                + "offsets from A and gets the aborted records.",
            Edit.call(Edit.STORAGE + "LogSegment", "updateProducerState", "updateTxnIndex", """
                if ($1.isAborted()) {
                    HIT($0.log().file().getParentFile().getName());
                } else {
                    $proceed($$);
                }
                """)),
        new Regression("recovery-replays-only-transactions", "KIP-98",
            "Recovery restores the sequence numbers of idempotent producers that use no transactions.",
            "B and C copy an idempotent batch, but its acknowledgement is lost. B is killed, restarts and becomes "
                + "leader before the producer's retry gets through. B appends the batch again.",
            Edit.call(Edit.STORAGE + "LogSegment", "recover", "updateProducerState", """
                if ($2.hasProducerId() && !$2.isTransactional()) {
                    HIT($0.log().file().getParentFile().getName());
                    $1.updateMapEndOffset($2.lastOffset() + 1L);
                } else {
                    $proceed($$);
                }
                """)),

        // The replica fetchers and truncation.
        new Regression("truncation-keeps-target-offset", "-",
            "Truncation to an offset also removes the record at that offset.",
            "A is cut off and appends a batch of one record. B is elected and acknowledges another record at that "
                + "offset. A rejoins with both in its file, and serves its own once it leads.",
            Edit.call(Edit.STORAGE + "LocalLog", "truncateTo", "LogSegment.truncateTo", """
                int exact = $0.translateOffset($1) == null ? $0.size() : $0.translateOffset($1).position;
                int late = $0.translateOffset($1 + 1L) == null ? $0.size() : $0.translateOffset($1 + 1L).position;
                if (late != exact && !topicPartition().topic().equals("__cluster_metadata")) {
                    HIT(topicPartition());
                    $_ = $proceed($1 + 1L);
                } else {
                    $_ = $proceed($$);
                }
                """)),
        new Regression("truncation-stops-after-one-round", "KIP-279",
            "A follower that lacks the epoch in the leader's answer has its log checked again after it truncates.",
            "Replication is cut while elections move the lead from A to B, to A and to B, and each appends in its "
                + "turn. After the heal, A drops only its second tail and follows B with the first still there.",
            Edit.call("kafka.server.AbstractFetcherThread", "$anonfun$updateFetchOffsetAndMaybeMarkTruncationComplete$",
                "latestEpoch", """
                $_ = $proceed($$);
                if ($_.isPresent() && !offsetTruncationState.truncationCompleted()) {
                    HIT($1);
                    $_ = Optional.empty();
                }
                """)),

        // Fetch isolation.
        new Regression("reloaded-transaction-is-stable", "KIP-98",
            "An open transaction holds back the last stable offset even if its position in the file is unknown, "
                + "as it is after a restart or a truncation.",
            "B restarts or truncates while a transaction is open, and is then elected. A read_committed consumer "
                + "reads the transaction's records from B. The transaction aborts.",
            Edit.call(Edit.STORAGE + "UnifiedLog", "maybeIncrementFirstUnstableOffset",
                "ProducerStateManager.firstUnstableOffset", """
                $_ = $proceed($$);
                if ($_.isPresent() && ((LogOffsetMetadata) $_.get()).messageOffsetOnly()) {
                    HIT(topicPartition());
                    $_ = Optional.empty();
                }
                """)),
        new Regression("stable-offset-passes-watermark", "KIP-98",
            "A read_committed fetch ends at the high watermark if the first open transaction starts above it.",
            "The followers stop fetching. A appends plain records and then the start of a transaction. A "
                + "read_committed consumer reads the plain records. A is killed and B is elected without them.",
            Edit.before(Edit.STORAGE + "UnifiedLog", "read", """
                Optional open = firstUnstableOffsetMetadata;
                if ($3 == org.apache.kafka.server.storage.log.FetchIsolation.TXN_COMMITTED && open.isPresent()) {
                    LogOffsetMetadata limit = (LogOffsetMetadata) open.get();
                    if (limit.messageOffset > Math.max($1, highWatermark()) && !limit.messageOffsetOnly()) {
                        checkLogStartOffset($1);
                        HIT(topicPartition());
                        return localLog.read($1, $2, $4, limit, true);
                    }
                }
                """)),
        new Regression("follower-serves-whole-log", "KIP-392",
            "A follower serves consumers only up to the high watermark.",
            "C stops fetching but stays in the ISR. B copies new records from A, and a consumer reads them from B. "
                + "A is killed, C is elected, and B truncates them.",
            Edit.before(Edit.PARTITION, "readRecords", """
                if ($6 == org.apache.kafka.server.storage.log.FetchIsolation.HIGH_WATERMARK && !isLeader()
                    && $1.logEndOffset() > Math.max($3, $1.highWatermark())) {
                    HIT(topicPartition());
                    $6 = org.apache.kafka.server.storage.log.FetchIsolation.LOG_END;
                }
                """)),

        // The leader's ISR handling.
        new Regression("join-below-watermark", "-",
            "A follower joins the ISR only when it has every record below the high watermark.",
            "C leaves the ISR while A and B acknowledge writes in the same epoch. C fetches once, joins, and is cut "
                + "off from A before it catches up. A is killed and C is elected.",
            Edit.after(Edit.PARTITION, "isFollowerInSync", """
                scala.Option start = leaderEpochStartOffsetOpt();
                if (!$_ && isLeader() && start.isDefined()
                    && $1.stateSnapshot().logEndOffset() >= ((Long) start.get()).longValue()) {
                    HIT(topicPartition());
                    $_ = true;
                }
                """)),
        new Regression("ack-one-offset-early", "-",
            "An acks=all write waits until the high watermark is past its last record, not merely at it.",
            "A is cut off from B and C with everything replicated. It appends a batch of one record and "
                + "acknowledges it at once. B is elected without it.",
            Edit.before(Edit.PARTITION, "checkEnoughReplicasReachOffset", """
                scala.Option led = leaderLogIfLocal();
                if (led.isDefined() && ((UnifiedLog) led.get()).highWatermark() == $1 - 1L) {
                    HIT(topicPartition());
                    $1 = $1 - 1L;
                }
                """)),

        // The controller's elections.
        new Regression("preferred-replica-assumed-in-sync", "KIP-460",
            "A preferred election picks the first replica only if it is in sync, not just alive.",
            "A, the preferred replica, is cut off from the other brokers and leaves the ISR. B and C acknowledge "
                + "writes. A preferred election makes A the leader, and B and C truncate.",
            Edit.before(Edit.CHANGE_BUILDER, "electPreferredLeader", """
                Integer first = (Integer) targetReplicas.get(0);
                if (isAcceptableLeader.test(first.intValue()) && !isValidNewLeader(first.intValue())) {
                    HIT(Hit.partition(topicId, partitionId));
                    ArrayList widened = new ArrayList(targetIsr);
                    widened.add(first);
                    targetIsr = widened;
                }
                """)),
        new Regression("elr-drawn-from-all-replicas", "KIP-966",
            "Only a replica that was in the ISR when it fell below the minimum becomes an eligible leader.",
            "C is paused and leaves the ISR. A and B acknowledge writes and are then both killed. C resumes before "
                + "they return, and is elected from the ELR.",
            Edit.read(Edit.CHANGE_BUILDER, "maybePopulateTargetElr", "isr", """
                HashSet extra = new HashSet(org.apache.kafka.metadata.Replicas.toList($0.replicas));
                extra.removeAll(org.apache.kafka.metadata.Replicas.toList($0.isr));
                extra.removeAll(targetIsr);
                extra.removeAll(targetElr);
                if (uncleanShutdownReplicas != null) {
                    extra.removeAll(uncleanShutdownReplicas);
                }
                if (extra.isEmpty()) {
                    $_ = $proceed($$);
                } else {
                    HIT(Hit.partition(topicId, partitionId));
                    $_ = $0.replicas;
                }
                """)));

    private Unseen() {}
}
