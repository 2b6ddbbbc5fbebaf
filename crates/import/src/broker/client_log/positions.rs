//! Reads the messages with which consumers report that they lost their position.

use history::broker::BrokerChange as Change;

use super::fields::{self, Fields};
use crate::broker::messages::{self, Meaning};

/// Returns the partition and the changes of its position in `message`.
pub(in crate::broker) fn find(message: &str) -> Option<(String, Vec<Change>)> {
    if !message.contains("ffset") && !message.contains("runcation") {
        return None;
    }
    // Brokers' logs may have the messages of the Java client and librdkafka too.
    if let Meaning::Changes(Some(partition), changes) = messages::parse(message)
        && changes.iter().all(Change::is_from_client)
    {
        return Some((partition, changes));
    }
    let offset = |forms: &[&str]| fields::find(forms, message)?.offset;
    let change = if message.contains("lost records; ") {
        let position = offset(&["consumed to offset <o>"]);
        Change::TruncationDetected { position, offset: offset(&["reset to offset <o>"]) }
    } else if message.contains("Truncation detected for ") {
        let forms = ["diverging offset OffsetAndMetadata(offset=<o>", "diverging offset <o>"];
        Change::TruncationDetected {
            position: offset(&["at position <o>"]),
            offset: offset(&forms),
        }
    } else if message.contains(" is out of range for topic-partition ") {
        Change::OffsetReset { from: Some(offset(&["Fetch offset <o>"])?), to: String::new() }
    } else if message.contains("Resetting offset for partition ") {
        Change::OffsetReset { from: None, to: offset(&[" to offset <o>"])?.to_string() }
    } else {
        return None;
    };
    Some((Fields::of_text(message).partition()?, vec![change]))
}
