//! The causes that a diagnosis can name, for `docs/reference/causes.md`.

/// The prefixes of causes among which the timing of a run decides.
pub const FAMILIES: [&str; 2] = ["acks-1", "application"];

/// Returns the family of `cause`, or `cause` itself if it has none.
pub fn family_of(cause: &str) -> &str {
    cause.split('.').next().filter(|prefix| FAMILIES.contains(prefix)).unwrap_or(cause)
}

/// The id and meaning of each cause. Ids are stable, because known-issues files refer to them.
pub const CAUSES: &[(&str, &str)] = &[
    (
        "acks-1.isolated-leader",
        "The leader kept acknowledging while its successor could not fetch.",
    ),
    ("acks-1.paused-leader", "The leader was paused and replaced, with unreplicated writes."),
    (
        "acks-1.failover-race",
        "Leadership moved before the last writes, at most one second's worth, were replicated.",
    ),
    (
        "acks-1.unreplicated-writes",
        "From broker logs alone: a clean election discarded uncommitted records, which are lost \
         only if a producer did not use `acks=all`.",
    ),
    (
        "client.early-ack",
        "A client driver acknowledged records that no broker appears to have received.",
    ),
    (
        "client.stale-assignment",
        "librdkafka processed a partition of its first KIP-848 assignment that another member \
         already had.",
    ),
    (
        "unclean-election",
        "The logs record an unclean election, or the config allowed one and the new leader was \
         out of sync.",
    ),
    (
        "election.outside-isr",
        "The new leader was not in the last known ISR, without evidence of an unclean election.",
    ),
    ("election.no-eligible-replica", "A replica was elected while the ISR and ELR were empty."),
    (
        "elr.reassigned-replica-elected",
        "An ELR member was elected after a reassignment had deleted its log.",
    ),
    (
        "elr.raised-min-isr-unseen",
        "A leader committed records without an ELR member before it saw a raised minimum ISR.",
    ),
    (
        "isr.delayed-expansion",
        "A delayed AlterPartition request added a lagging replica to the ISR.",
    ),
    (
        "elr.member-lacked-records",
        "An ELR member was elected without committed records, and no reassignment explains it.",
    ),
    ("isr.member-lacked-records", "An ISR member was elected without committed records."),
    (
        "isr.member-lost-records",
        "An ISR member was elected without committed records that it once had.",
    ),
    ("isr.spoofed-fetch", "Forged Fetch requests advanced the high watermark."),
    (
        "disk.unsynced-data-lost",
        "A power loss removed the records from the new leader's disk, or it logged a crash and \
         lacked them.",
    ),
    (
        "disk.replaced-or-corrupted",
        "A fault replaced or corrupted the replica's disk, or a new leader logged an empty replica \
         and lacked the records.",
    ),
    (
        "failover.leader-crashed",
        "From broker logs alone: a replica was elected right after a crash, so it lacks records \
         if its host lost power. Only a symptom.",
    ),
    (
        "failover.offsets-reused",
        "A new leader wrote other records at the lost offsets. Only a symptom.",
    ),
    (
        "recovery.kept-hole",
        "After a fault on its disk, a replica lacked records in the middle of its log and led.",
    ),
    (
        "recovery.truncated-after-io-error",
        "The new leader recovered from a crash on a full or failing disk.",
    ),
    ("recovery.truncated-log", "The new leader logged that recovery discarded segments."),
    (
        "topic.inherited-configs",
        "A recreated topic got the deleted topic's configs after a restart.",
    ),
    (
        "retention.time-index-lost",
        "After a power loss, retention deleted a segment whose largest timestamp was 0.",
    ),
    (
        "retention.index-not-closed",
        "After an I/O error during a shutdown, retention deleted a segment whose largest \
         timestamp was 0.",
    ),
    (
        "retention.old-timestamps",
        "Retention deleted a segment less than half the retention time after it was written.",
    ),
    (
        "retention.broker-config-ignored",
        "Retention used the default of 7 days, although the broker logged a longer time.",
    ),
    (
        "log.start-offset-advanced",
        "The log start offset passed the records, and no `retention.*` or `topic.*` cause \
         explains it.",
    ),
    ("follower.not-truncated", "An ISR member kept records that differ from the leader's."),
    (
        "follower.hw-adopted-before-truncation",
        "A follower truncated below a high watermark that it had just taken from a new leader.",
    ),
    (
        "follower.stopped-after-disk-full",
        "A follower stayed out of the ISR after its disk was full.",
    ),
    (
        "follower.stopped-after-io-error",
        "A follower stayed out of the ISR after an I/O error while it opened its log.",
    ),
    (
        "leader.stopped-after-io-error",
        "A leader did not serve its partition after an I/O error while it opened its log.",
    ),
    (
        "follower.index-overflow",
        "A broker exited because a segment needs more entries than its index can hold.",
    ),
    (
        "reassignment.replaced-never-completes",
        "A reassignment that replaced another left too many replicas.",
    ),
    (
        "reassignment.replaced-drops-replica",
        "A reassignment that replaced another left too few replicas.",
    ),
    ("scram.user-lost-after-restart", "A user disappeared after a deletion and a restart."),
    (
        "list-offsets.empty-after-delete-records",
        "A timestamp lookup found nothing after DeleteRecords or compaction.",
    ),
    ("list-offsets.time-index-lost", "A timestamp lookup skipped records after a power loss."),
    (
        "list-offsets.timestamp-lost-in-truncation",
        "A timestamp lookup missed a segment after a replica restarted cleanly and truncated its \
         log.",
    ),
    (
        "producer.id-expired",
        "A batch was retried after `producer.id.expiration.ms`, so the leader appended it again.",
    ),
    (
        "producer.retry-rejected-after-restart",
        "A retried batch was rejected as out of sequence after a restart.",
    ),
    (
        "transaction.delayed-end-txn",
        "With transaction version 1, a fault held an EndTxn request until a later transaction of \
         the same producer was open, which it then ended.",
    ),
    (
        "transaction.wrong-marker",
        "A marker contradicts the transaction's outcome or its other markers, or precedes the \
         commit request, and no delayed EndTxn explains it.",
    ),
    (
        "transaction.aborted-records-served",
        "`read_committed` consumers received records despite a correct abort marker.",
    ),
    (
        "transaction.committed-records-skipped",
        "`read_committed` consumers skipped records despite a correct commit marker.",
    ),
    ("transaction.zombie-committed", "The transaction of a fenced producer has a commit marker."),
    ("transaction.missing-marker", "A hanging transaction has no marker."),
    (
        "lso.marker-ignored",
        "A hanging transaction has a marker that did not advance the last stable offset (LSO).",
    ),
    (
        "transaction.offsets-not-applied",
        "A group resumed without the offsets of a committed transaction.",
    ),
    (
        "transaction.aborted-offsets-applied",
        "A group resumed with the offsets of an aborted transaction.",
    ),
    (
        "transaction.member-not-fenced",
        "Two concurrent transactions committed an output for the same input.",
    ),
    ("lso.open-transaction-ignored", "The LSO passed an open transaction."),
    ("fetch.lso-ignored", "Fetch passed a correct LSO."),
    (
        "lso.stale-after-election",
        "A new leader reported offsets before its high watermark had caught up.",
    ),
    ("replicas.diverged", "Imported segments differ at the same offset."),
    ("log.hole", "Imported segments lack offsets although the topic is not known to be compacted."),
    ("log.corrupt-batch", "A batch in the imported segments has a bad CRC."),
    (
        "log.truncated",
        "A broker logged a truncation, and client records do not settle the verdict.",
    ),
    (
        "application.commit-before-output",
        "An instance committed an offset before it had stored the output, and then stopped.",
    ),
    (
        "application.offset-reset",
        "A partition got a new consumer before its group had committed, and that consumer \
         started at the log end.",
    ),
    (
        "application.failed-write-ignored",
        "The application went past a record during a fault, without a durable output.",
    ),
    (
        "application.report-before-ack",
        "A source reported an id as written, and stopped before the cluster had it.",
    ),
    (
        "application.replay-after-stop",
        "An instance stopped between its output and its commit, so the next consumer repeated \
         the output.",
    ),
    (
        "application.replay-after-rebalance",
        "The group rebalanced between an output and its commit.",
    ),
    (
        "application.retry-after-fault",
        "The application repeated an output after a fault, without a restart or a new owner.",
    ),
    ("application.id-reported-twice", "A source reported the same id more than once."),
    (
        "application.reordered-in-fault",
        "Two records of one key changed their order during a fault.",
    ),
    (
        "application.concurrent-processing",
        "Two records of one key changed their order although no fault was active.",
    ),
    (
        "application.exited",
        "The application stalled, and an instance or service was down or exited after the last \
         fault.",
    ),
    ("application.stalled", "The application stalled although all of its nodes were running."),
    ("cluster.lost-input", "The cluster lost an acknowledged input of the application."),
    ("cluster.lost-output", "The cluster lost an output of the application that had been read."),
    (
        "cluster.reused-offsets",
        "The cluster lost inputs and reused their offsets, which the application had already \
         passed.",
    ),
    (
        "service.lost-output",
        "An output disappeared from a sink's store or a mirror's target cluster.",
    ),
    (
        "mirror.offset-too-far",
        "A mirror translated a group's offset to one past an unconsumed record.",
    ),
];
