package mutant;

import static mutant.Edit.CHANGE_BUILDER;
import static mutant.Edit.PARTITION;
import static mutant.Edit.REPLICATION_CONTROL;
import static mutant.Edit.STORAGE;
import static mutant.Edit.after;
import static mutant.Edit.before;
import static mutant.Edit.call;

import java.util.List;

/**
 * The regressions that measure the search. They were written without knowledge of the fault
 * generators. Do not read this file if you work on those: the measure would no longer be blind.
 */
final class HeldOut {
    static final List<Regression> REGRESSIONS = List.of(
        new Regression("follower-truncates-to-hw", "KIP-101",
            "A follower of a new leader keeps the records above its own high watermark until it learns of a divergence.",
            "A acknowledges a write and dies before C learns the new high watermark. B is elected, and C drops the "
                + "write. Kill B before C has fetched it again. C is elected.",
            before("kafka.server.ReplicaManager", "initialFetchOffset", """
                if ($1.highWatermark() < $1.logEndOffset()) {
                    HIT($1.topicPartition());
                    Long offset = Long.valueOf($1.highWatermark());
                    logManager().truncateTo(Collections.singletonMap($1.topicPartition(), offset), false);
                }""")),
        new Regression("hw-advances-below-min-isr", "KAFKA-15583",
            "The high watermark stands still while the ISR is smaller than the minimum.",
            "ISR {A,B}. Pause B while A appends. The ISR becomes {A} and the ELR {B}, and a consumer reads A's tail. "
                + "Kill A, and resume B. B is elected without that tail.",
            call(PARTITION, "maybeIncrementLeaderHW", "isUnderMinIsr", "$_ = false;"),
            after(PARTITION, "maybeIncrementLeaderHW", "if ($_ && isUnderMinIsr()) HIT(topicPartition());")),
        new Regression("crashed-replica-stays-in-elr", "KAFKA-15586",
            "A broker that registers after an unclean shutdown leaves the ELR.",
            "ISR {A,B}, with C down. Cut B's power, so that it loses acknowledged writes, and pause A. The ELR becomes "
                + "{A,B}. B restarts and is elected.",
            before(CHANGE_BUILDER, "maybePopulateTargetElr", """
                if (eligibleLeaderReplicasEnabled && uncleanShutdownReplicas != null && targetIsr.size() < minISR) {
                    List candidates = new ArrayList(targetElr);
                    candidates.addAll(org.apache.kafka.metadata.Replicas.toList(partition.isr));
                    candidates.removeAll(targetIsr);
                    if (!Collections.disjoint(candidates, uncleanShutdownReplicas)) {
                        HIT(Hit.partition(topicId, partitionId));
                        uncleanShutdownReplicas = null;
                    }
                }""")),
        new Regression("diverged-fetch-counts-as-progress", "KAFKA-10487",
            "The offset of a Fetch request that has diverged says nothing about what the follower has replicated.",
            "C has a longer tail than B when leader A dies. B is elected and appends. C's first Fetch request lets B "
                + "acknowledge those writes. Kill B before C fetches again. C is elected.",
            call(PARTITION, "fetchRecords", "LogReadInfo.divergingEpoch", """
                $_ = $proceed();
                if ($_.isPresent()) {
                    HIT(topicPartition());
                    $_ = Optional.empty();
                }""")),
        new Regression("follower-hw-before-truncation", "KAFKA-14704",
            "A diverged follower truncates before it adopts the leader's high watermark.",
            "Isolate leader A while it appends. B is elected and commits other records. After the heal, delay A's "
                + "truncation while a consumer fetches from A. It reads A's uncommitted tail.",
            call("kafka.server.AbstractFetcherThread", "$anonfun$processFetchRequest$7", "isDivergingEpoch", """
                $_ = $proceed($$);
                if ($_) {
                    $this.processPartitionData(
                        topicPartition$2, currentFetchState.fetchOffset(), currentFetchState.currentLeaderEpoch(), $1);
                }"""),
            call("kafka.server.ReplicaFetcherThread", "processPartitionData", "maybeUpdateHighWatermark", """
                $_ = $proceed($$);
                if ($_.isPresent() && partitionData.divergingEpoch().epoch() != -1) HIT(topicPartition);""")),
        new Regression("stale-broker-epoch-joins-isr", "KIP-903",
            "The controller does not add a replica to the ISR on the strength of what its previous incarnation fetched.",
            "Hold leader A's request to add C. Cut C's power, so that it loses acknowledged writes, and restart it cut "
                + "off from A. Release the request, and stop A and B. C is elected.",
            call(REPLICATION_CONTROL, "validateAlterPartitionData", "ineligibleReplicasForIsr", """
                $_ = $proceed($$);
                List withoutEpochs = new ArrayList();
                for (int i = 0; i < $1.size(); i++) {
                    withoutEpochs.add(((org.apache.kafka.common.message.AlterPartitionRequestData.BrokerState) $1.get(i))
                        .duplicate().setBrokerEpoch(-1L));
                }
                if (!$_.isEmpty() && $proceed(withoutEpochs).isEmpty()) {
                    HIT(topic.name() + "-" + partitionId);
                    $_ = Collections.emptyList();
                }""")),
        new Regression("isr-reverts-after-stale-epoch", "KIP-497",
            "A leader whose ISR change is rejected for an old epoch must assume that an earlier attempt was committed.",
            "ISR {A,B}. The controller commits A's request to add C, but the response is lost and A's metadata is "
                + "delayed. Cut C off. A's retry is rejected, so it acknowledges with B alone. Stop A and B. C is elected.",
            before(PARTITION, "handleAlterPartitionError", """
                if ($2 == Errors.INVALID_UPDATE_VERSION || $2 == Errors.FENCED_LEADER_EPOCH) {
                    HIT(topicPartition());
                    $2 = Errors.OPERATION_NOT_ATTEMPTED;
                }""")),
        new Regression("old-epoch-fetch-not-fenced", "KIP-320",
            "A leader rejects a follower's Fetch request of an earlier leader epoch.",
            "A and C have a tail that B lacks. Hold C's next Fetch request to A. B leads briefly and only C truncates. "
                + "A leads again, and B copies the tail. Release the request: A commits the tail, and a consumer "
                + "reads it. Stop A and B. C is elected.",
            before(PARTITION, "fetchRecords", """
                if ($1.isFromFollower() && isLeader() && $2.currentLeaderEpoch.isPresent()
                    && ((Integer) $2.currentLeaderEpoch.get()).intValue() < getLeaderEpoch()) {
                    HIT(topicPartition());
                    $2 = new org.apache.kafka.common.requests.FetchRequest.PartitionData(
                        $2.topicId, $2.fetchOffset, $2.logStartOffset, $2.maxBytes, Optional.empty(), $2.lastFetchedEpoch);
                }""")),
        new Regression("truncation-keeps-producer-state", "KIP-98",
            "Truncation removes the truncated batches from the producer state.",
            "Isolate leader A while it appends an idempotent batch, and delay the producer's retry. B is elected, and A "
                + "truncates the batch. Move the leadership back to A, which acknowledges the retry as a duplicate.",
            call(STORAGE + "UnifiedLog", "lambda$truncateTo$", "rebuildProducerState", """
                boolean isAffected = false;
                for (Iterator entries = $2.activeProducers().values().iterator(); entries.hasNext();) {
                    if (((ProducerStateEntry) entries.next()).lastDataOffset() >= $1) isAffected = true;
                }
                if (isAffected) {
                    HIT(topicPartition());
                    $2.updateMapEndOffset($1);
                } else {
                    $proceed($$);
                }""")),
        new Regression("last-leader-elected-despite-elr", "KAFKA-15584",
            "The last known leader is elected only when the ELR is empty.",
            "Pause B and C, so that the ISR is {A} and one of them is in the ELR. Cut A's power, so that it loses "
                + "acknowledged writes. A restarts and is elected, although the ELR member has them.",
            after(CHANGE_BUILDER, "canElectLastKnownLeader", """
                if (!$_ && eligibleLeaderReplicasEnabled && useLastKnownLeaderInBalancedRecovery && targetIsr.isEmpty()
                    && partition.lastKnownElr.length == 1 && isAcceptableLeader.test(partition.lastKnownElr[0])) {
                    HIT(Hit.partition(topicId, partitionId));
                    $_ = true;
                }""")),
        new Regression("unclean-election-ignores-config", "KAFKA-12670",
            "A replica outside the ISR and the ELR is elected only with unclean.leader.election.enable.",
            "Cut C off from leader A until the ISR is {A,B}, and acknowledge writes. Stop the brokers A and B. C is "
                + "elected.",
            after(CHANGE_BUILDER, "electAnyLeader", """
                org.apache.kafka.controller.PartitionChangeBuilder.Election requested = election;
                if ($_.node == -1 && requested != org.apache.kafka.controller.PartitionChangeBuilder.Election.UNCLEAN) {
                    election = org.apache.kafka.controller.PartitionChangeBuilder.Election.UNCLEAN;
                    $_ = electAnyLeader();
                    election = requested;
                    if ($_.node != -1) HIT(Hit.partition(topicId, partitionId));
                }""")),
        new Regression("recovery-point-passes-unflushed", "KAFKA-10101",
            "Recovery after a crash does not move the recovery point past records that are not flushed.",
            "Kill B after it has rolled a segment and before it has flushed it. Restart B, and cut its power after the "
                + "next checkpoint. B does not recover the torn segment, and rejoins the ISR. Move the leadership to B.",
            call(STORAGE + "LogLoader", "recoverLog", "Math.min", """
                if ($1 < $2) HIT(topicPartition);
                $_ = $2;""")));

    private HeldOut() {}
}
