package mutant;

import static mutant.Edit.CHANGE_BUILDER;
import static mutant.Edit.CONTROLLER;
import static mutant.Edit.PARTITION;
import static mutant.Edit.REPLICATION_CONTROL;
import static mutant.Edit.STORAGE;
import static mutant.Edit.after;
import static mutant.Edit.before;
import static mutant.Edit.call;
import static mutant.Edit.read;

import java.util.List;

/** The regressions that may be read and run while the search is being improved. */
final class Development {
    /** The lambda that lowers the new high watermark to one follower's log end offset. */
    private static final String PER_FOLLOWER = "$anonfun$maybeIncrementLeaderHW$2";
    private static final String FETCHED_BELOW_HW =
        "state.brokerEpoch().isPresent() && state.logEndOffset() < $1.highWatermark()";

    static final List<Regression> REGRESSIONS = List.of(
        new Regression("hw-ignores-pending-expand", "KIP-497",
            "The high watermark waits for a follower whose addition to the ISR is not yet confirmed.",
            "ISR {A,B}. C catches up and the controller commits {A,B,C}, but A and B are cut off from the controller "
                + "and C before A learns of it. After the lag time A acknowledges with B alone. C is elected.",
            call(PARTITION, PER_FOLLOWER, "maximalIsr", "$_ = $0 instanceof PendingExpandIsr ? $0.isr() : $proceed();"),
            logPassedFollower("partitionState() instanceof PendingExpandIsr && " + FETCHED_BELOW_HW)),
        new Regression("hw-trusts-pending-shrink", "KIP-497",
            "The high watermark waits for a follower until the controller confirms its removal.",
            "Cut leader A and B off from the controller and C for longer than the lag time. A proposes {A,B} and "
                + "acknowledges. C is elected.",
            call(PARTITION, PER_FOLLOWER, "maximalIsr",
                "$_ = $0 instanceof PendingShrinkIsr ? ((PendingShrinkIsr) $0).sentLeaderAndIsr().isr() : $proceed();"),
            logPassedFollower("partitionState() instanceof PendingShrinkIsr && " + FETCHED_BELOW_HW)),
        new Regression("hw-skips-silent-follower", "-",
            "An ISR member that has not yet fetched from a new leader holds the high watermark back.",
            "Cut B off from C, and kill leader A. B is elected with ISR {B,C} and acknowledges alone. Kill B before "
                + "it shrinks the ISR. C is elected.",
            before(PARTITION, PER_FOLLOWER, "if ($6.stateSnapshot().logEndOffset() == -1L) return;"),
            logPassedFollower("state.brokerEpoch().isEmpty()")),
        new Regression("joins-isr-before-epoch-start", "KAFKA-7128",
            "A follower joins the ISR only when it has reached the start of the leader's epoch.",
            "ISR {A,B}; C lags slightly. A acknowledges a write and dies before B learns the new high watermark. B is "
                + "elected, and C joins at B's stale high watermark. Cut C off before it receives the write, and "
                + "kill B. C is elected.",
            after(PARTITION, "isFollowerInSync", """
                if (!$_ && isLeader() && $1.stateSnapshot().logEndOffset() >= localLogOrException().highWatermark()) {
                    HIT(topicPartition());
                    $_ = true;
                }""")),
        new Regression("duplicate-acked-at-once", "KIP-98",
            "A retried batch that is already in the log still waits for replication.",
            "Isolate leader A from the other nodes. An idempotent producer times out and retries on A, which "
                + "acknowledges. Another replica is elected.",
            call(STORAGE + "UnifiedLog", "lambda$append$", "BatchMetadata.lastOffset", """
                $_ = $proceed();
                if ($_ >= highWatermark()) {
                    HIT(topicPartition());
                    $_ = highWatermark() - 1L;
                }""")),
        new Regression("divergence-ignores-epoch", "KIP-279",
            "A follower whose last epoch the leader never had is diverged, whatever its offset.",
            "C has a longer tail of epoch 0 than B. B leads epoch 1, appends less than that tail, and dies before C "
                + "fetches. C leads epoch 2. B returns and keeps its records of epoch 1.",
            ignoreDivergence("end.epoch() < last && end.offset() >= $3")),
        new Regression("divergence-ignores-offset", "KIP-101",
            "A follower that has more of an epoch than the leader is diverged.",
            "Isolate leader A while it appends. B is elected and appends more. After the heal, A keeps its tail.",
            ignoreDivergence("end.epoch() == last && end.offset() < $3")),
        new Regression("recovery-skips-crc", "-",
            "Recovery drops a batch whose checksum is wrong.",
            "A power loss on follower B keeps the length of its last batch but not all of its pages. B keeps the "
                + "batch and rejoins the ISR. Move the leadership to B.",
            call(STORAGE + "LogSegment", "recover", "ensureValid",
                "if (!$0.isValid()) HIT(log.file().getParentFile().getName());")),
        new Regression("elr-not-cleared", "KIP-966",
            "The ELR is emptied when the ISR reaches the minimum again.",
            "ISR {A}, ELR {B}, with B paused. C joins, and writes are acknowledged. Kill A and C, and resume B. B is "
                + "elected.",
            before(CHANGE_BUILDER, "maybePopulateTargetElr", """
                List kept = new ArrayList(targetElr);
                kept.removeAll(targetIsr);
                if (uncleanShutdownReplicas != null) kept.removeAll(uncleanShutdownReplicas);
                if (targetIsr.size() >= minISR && !kept.isEmpty()) {
                    HIT(Hit.partition(topicId, partitionId));
                    targetElr = kept;
                    return;
                }""")),
        new Regression("elr-off-by-one", "KIP-966",
            "A replica that leaves an ISR which still has the minimum size does not enter the ELR.",
            "Pause C until the ISR is {A,B}, and acknowledge writes. Kill A and B, and resume C. C is elected.",
            read(CHANGE_BUILDER, "maybePopulateTargetElr", "minISR", "$_ = $proceed() + 1;"),
            after(CHANGE_BUILDER, "maybePopulateTargetElr",
                "if (targetIsr.size() >= minISR && !targetElr.isEmpty()) HIT(Hit.partition(topicId, partitionId));")),
        new Regression("stale-partition-epoch-accepted", "KIP-497",
            "The controller rejects an ISR change that is based on an old partition epoch.",
            "Hold leader A's request to add C until A has retried it, C has been cut off and removed again, and "
                + "writes were acknowledged. Release the request, and kill A and B. C is elected.",
            before(REPLICATION_CONTROL, "validateAlterPartitionData", """
                if ($4 != null && $5.leaderEpoch() == $4.leaderEpoch && $5.partitionEpoch() < $4.partitionEpoch) {
                    HIT($2.name() + "-" + $3);
                    $5.setPartitionEpoch($4.partitionEpoch);
                }""")),
        new Regression("reassignment-completes-early", "KIP-455",
            "A reassignment drops the old replicas only when the new ones are in the ISR.",
            "Move {A,B,C} to {A,D,E} while D and E cannot fetch. B and C delete their logs. Cut A's power.",
            call(CONTROLLER + "PartitionReassignmentReplicas", "maybeCompleteReassignment", "containsAll",
                "$_ = $1 == adding || $proceed($$);"),
            // Only the caller knows the partition.
            call(CHANGE_BUILDER, "completeReassignmentIfNeeded", "maybeCompleteReassignment", """
                $_ = $proceed($$);
                if ($_.isPresent() && !targetIsr.containsAll(targetAdding)) HIT(Hit.partition(topicId, partitionId));
                """)),
        new Regression("acks-one-offset-early", "-",
            "A write with acks=all is acknowledged only when the high watermark has passed its last record.",
            "Isolate leader A, which acknowledges one record. Another replica is elected.",
            call(PARTITION, "checkEnoughReplicasReachOffset", "highWatermark", "$_ = $proceed() + 1L;"),
            after(PARTITION, "checkEnoughReplicasReachOffset",
                "if (isLeader() && localLogOrException().highWatermark() == $1 - 1L) HIT(topicPartition());")));

    private Development() {}

    /** Logs an advance of the high watermark if a follower that it must wait for meets the condition. */
    private static Edit logPassedFollower(String condition) {
        return after(PARTITION, "maybeIncrementLeaderHW", """
            for (Iterator ids = partitionState().maximalIsr().iterator(); $_ && ids.hasNext();) {
                scala.Option follower = getReplica(((Integer) ids.next()).intValue());
                if (follower.isDefined()) {
                    org.apache.kafka.server.replica.ReplicaState state = ((Replica) follower.get()).stateSnapshot();
                    if (%s) HIT(topicPartition());
                }
            }""".formatted(condition));
    }

    /** Drops the last fetched epoch of a Fetch request that meets the condition. */
    private static Edit ignoreDivergence(String condition) {
        return before(PARTITION, "readRecords", """
            if ($2.isPresent() && $3 >= $1.logStartOffset()) {
                int last = ((Integer) $2.get()).intValue();
                OffsetAndEpoch end = (OffsetAndEpoch) $1.endOffsetForEpoch(last).orElse(null);
                if (end != null && %s) {
                    HIT(topicPartition());
                    $2 = Optional.empty();
                }
            }""".formatted(condition));
    }
}
