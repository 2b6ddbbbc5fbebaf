//! Log messages with a known meaning. Each system under test selects those that apply to its nodes.

use history::{LogMeaning, LogPattern, NodeEvent, Resource};

fn exhaustion(messages: &[(&str, Resource)]) -> Vec<LogPattern> {
    let pattern = |&(text, resource): &(&str, Resource)| LogPattern {
        text: text.to_owned(),
        meaning: LogMeaning::Exhausted { resource },
    };
    messages.iter().map(pattern).collect()
}

/// Returns the `strerror` messages for resource exhaustion, which any program may log.
pub(crate) fn libc() -> Vec<LogPattern> {
    exhaustion(&[
        ("Too many open files", Resource::OpenFiles),
        ("No space left on device", Resource::DiskSpace),
        ("Disk quota exceeded", Resource::DiskSpace),
        ("Cannot allocate memory", Resource::Memory),
    ])
}

/// Returns the JVM's resource exhaustion messages. Heap exhaustion is excluded because it is not a
/// host limit.
pub fn jvm() -> Vec<LogPattern> {
    exhaustion(&[
        ("unable to create native thread", Resource::Threads),
        ("insufficient memory for the Java Runtime", Resource::Memory),
    ])
}

/// Returns the messages that tokio, the Rust standard library and this program log when they cannot
/// spawn a thread.
pub(crate) fn rust() -> Vec<LogPattern> {
    exhaustion(&[
        ("OS can't spawn worker thread", Resource::Threads),
        ("failed to spawn thread", Resource::Threads),
        ("cannot start the async runtime", Resource::Threads),
    ])
}

/// Returns the resource exhaustion messages of every known runtime.
pub fn all() -> Vec<LogPattern> {
    [jvm(), rust(), libc()].concat()
}

/// Returns the patterns for a user's container, which may run Kafka or the in-repo broker.
pub fn any_broker() -> Vec<LogPattern> {
    [all(), kafka_events(), highwater_events()].concat()
}

fn events(messages: &[(&str, NodeEvent)]) -> Vec<LogPattern> {
    let pattern = |&(text, event): &(&str, NodeEvent)| LogPattern {
        text: text.to_owned(),
        meaning: LogMeaning::Event { event },
    };
    messages.iter().map(pattern).collect()
}

/// Returns the state changes and failures that Kafka 3.3 and later log. For a system that
/// declares all of them, the rig uses the parser of imported logs instead.
pub fn kafka_events() -> Vec<LogPattern> {
    events(&[
        ("] Leader {partition} {}starts at leader epoch", NodeEvent::Election),
        (
            "] Follower {partition} {}starts at leader epoch {}high watermark {offset}",
            NodeEvent::Following,
        ),
        ("[Partition {partition} {}Shrinking ISR{}(highWatermark: {offset}", NodeEvent::IsrShrink),
        ("[Partition {partition} {}Shrinking ISR", NodeEvent::IsrShrink),
        ("[Partition {partition} {}ISR updated to", NodeEvent::IsrExpansion),
        ("Log partition={partition}, {}Truncating to offset {offset}", NodeEvent::Truncation),
        ("Becoming the active controller at epoch", NodeEvent::ControllerElection),
        ("Successfully wrote snapshot", NodeEvent::Snapshot),
        ("Creating a new snapshot", NodeEvent::Snapshot),
        (
            "partition={partition}, {}Non-monotonic update of high watermark {} to (offset={offset}",
            NodeEvent::HighWatermarkDecrease,
        ),
        (
            "Truncating {partition} to offset {offset} below high watermark",
            NodeEvent::TruncationBelowHighWatermark,
        ),
        (
            "Log partition={partition}, {}Deleting segment LogSegment(baseOffset={offset}, \
             {}largestRecordTimestamp=0) due to {}retention time",
            NodeEvent::UndatedSegmentDeletion,
        ),
        ("Unable to start fetching {partition} {}due to IOException", NodeEvent::FollowerIoError),
        // FileSystemException or FileNotFoundException.
        ("Unable to start fetching {partition} {}due to File", NodeEvent::FollowerIoError),
        ("metadata publishing fault: Error applying topics delta", NodeEvent::TopicChangeError),
        ("]: Error due to", NodeEvent::ThreadDeath),
        ("Uncaught exception in thread", NodeEvent::ThreadDeath),
        ("Encountered fatal fault", NodeEvent::FatalFault),
    ])
}

/// Returns the state changes and failures that the in-repo broker logs.
pub(crate) fn highwater_events() -> Vec<LogPattern> {
    events(&[
        ("became leader partition=\"{partition}\" {}log_end_offset={offset}", NodeEvent::Election),
        ("became leader partition=\"{partition}\"", NodeEvent::Election),
        ("ISR changed partition=\"{partition}\" {}expanded=true", NodeEvent::IsrExpansion),
        ("truncating log partition=\"{partition}\" {}to_offset={offset}", NodeEvent::Truncation),
        ("became the active controller", NodeEvent::ControllerElection),
        ("created metadata snapshot", NodeEvent::Snapshot),
        (
            "truncating {partition} to offset {offset} below high watermark",
            NodeEvent::TruncationBelowHighWatermark,
        ),
        ("fatal error; shutting down", NodeEvent::FatalFault),
        ("panicked at", NodeEvent::Panic),
    ])
}
