//! The events that clients and frameworks log without an error code, and their routine messages.
//!
//! The tables need not be complete: a warning or error that is in none is reported as unexplained.
//! If an entry has several phrases, the earliest row decides. `phrases.rs` has the notation.

use std::sync::LazyLock;

use history::ClientSymptom as Symptom;

use super::phrases::Phrases;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker) enum Event {
    /// The outcome of a failure, whichever error code the entry has as its reason.
    Outcome(Symptom),
    /// A symptom that an error code in the same entry overrides.
    Sign(Symptom),
    /// An error that only says what a client does about the previous one.
    Sequel,
    /// A fetch that found no record, which kafka-go logs with a timeout as its error.
    EmptyFetch,
    /// A warning that healthy clients log.
    ConfigRemark,
    /// A message that healthy clients repeat, or that only accompanies a symptom.
    Routine,
}

/// An event, the phrases of Apache Kafka's jars, and those of other libraries.
#[rustfmt::skip]
const ROWS: &[(Event, &str, &str)] = {
    use Event::{ConfigRemark, EmptyFetch, Outcome, Routine, Sequel, Sign};
    &[
    (Outcome(Symptom::TaskFailed), "uncaught and unrecoverable exception|Tolerance exceeded in error handler", ""),
    (Outcome(Symptom::RecordSkipped), "Skipping record due to deserialization error", "?Backoff&exhausted for"),
    (Outcome(Symptom::RecordUnreadable), "Exception caught during Deserialization", ""),
    (Outcome(Symptom::ProducerFailed), "Transiting to fatal error state", "?Fatal error&idempotent producer|Fatal idempotent producer error"),
    (Outcome(Symptom::TransactionFailed), "Transiting to abortable error state", "?Current transaction failed"),
    (Outcome(Symptom::WriteFailed), "Aborting producer batches due to|Error encountered sending record to topic", "KafkaProducerException|?still in queue or transit|?timed out&message(s) from&toppar"),
    (Sign(Symptom::WriteFailed), FORCED_CLOSE, ""),
    (Sign(Symptom::WriteFailed), "?failed to send record to", "?ProduceRequest for&message(s) failed"),
    (Sign(Symptom::CommitFailed), "CommitFailedException|Commit cannot be completed since|Failing OffsetCommit request", "CommitFailedError|timed out while waiting for producer to flush"),
    (Outcome(Symptom::Evicted), "Lost previously assigned partitions|?no longer part of the group|Detected that the thread is being fenced|?failed because member&is unknown|?failed for member&because epoch&is fenced", "Consumer group session timed out|Group partition assignment lost|?lost membership|?transitioned from&to FENCED"),
    (Sign(Symptom::WriteRetried), "Got error produce response", "Cancelled in-flight PRODUCE|state change to [retrying|?Retrying batch for"),
    (Sign(Symptom::MetadataUnavailable), "metadata response from the cluster reported a recoverable issue", "Error while fetching metadata with|No partition metadata for topic"),
    (Sign(Symptom::NoLeader), "", "found some partitions to be leaderless"),
    (Sign(Symptom::CoordinatorUnavailable), "?is unavailable or invalid|is either not started or not valid", "Marking the coordinator dead|Heartbeat session expired|Failed to find group coordinator"),
    (Routine, "Successfully joined group with generation", "Successfully joined group|Consumer has joined the group|new group session begun"),
    (EmptyFetch, "", "no messages received from kafka within the allocated time"),
    (Sequel, "", "?Restarting the consumer in|Bumping producer epoch for"),
    (Routine, "worker initializing", "Starting&using Java&with PID"),
    (Routine, "Discovered group coordinator|Successfully synced group|Setting offset for partition|Adding newly assigned partitions|Cluster ID: ", "Discovered coordinator|Setting newly assigned partitions|added subscription to|state change to [normal|?transitioned from&to STABLE|?State transition from&to RUNNING"),
    (ConfigRemark, "supplied but are not used yet|Error registering AppInfo mbean|Using an OS temp directory in the state.dir property", "?Configuration property|was supplied but isn't a known config|switched default partitioner|?is deprecated|?has been deprecated"),
    (Routine, "Closing the Kafka producer|Closing reporter|Metrics reporters closed|Metrics scheduler closed|App info", "Shutting down|Shutdown complete"),
    (Routine, "(Re-)joining group|Assigned to partition(s)|Attempt to heartbeat|Cancelled in-flight|Client requested disconnect|Finished assignment for group|Found no committed offset for partition|Instantiated an idempotent producer|Kafka version|Kafka commitId|Kafka startTimeMs|Notifying assignor about|ProducerId set to|Request joining group due to|Requesting disconnect from|Resetting generation|Resetting the last seen epoch|Revoke previously assigned|?Seeking to|Subscribed to topic|initializing Kafka metrics collector|?transitioned from", "was unable to process the fetch request with|?Node disconnected|Config values:"),
    ]
};

/// The Java producer logs this for any `close` without a timeout, even if nothing is pending.
pub(super) const FORCED_CLOSE: &str = "pending requests could not be completed within timeout ";

static PHRASES: LazyLock<Phrases> =
    LazyLock::new(|| Phrases::new(ROWS.iter().map(|row| [row.1, row.2])));

/// Returns the event in `folded`, and its rank among events.
pub(super) fn find(folded: &str, is_about_kafka: impl Fn() -> bool) -> Option<(usize, Event)> {
    PHRASES.find(folded, is_about_kafka).map(|(rank, _)| (rank, ROWS[rank].0))
}

/// Returns the lists of the phrases that are in Apache Kafka's jars.
pub(super) fn java_phrases() -> impl Iterator<Item = &'static str> {
    ROWS.iter().map(|row| row.1)
}
