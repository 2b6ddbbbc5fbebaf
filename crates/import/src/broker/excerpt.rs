//! Decides whether a text has lines that only a broker or controller writes.

use history::Symptom;
use history::broker::BrokerChange as Change;

use super::entry_text::Exception;
use super::messages::{self, Meaning, node, symptoms};
use crate::container::prefix::find_level;

/// The packages and classes below `kafka` that only brokers and controllers use.
const PACKAGES: &str = "cluster. controller. coordinator. image. log. metadata. network. raft. \
    server. storage. utils. zk. zookeeper. Kafka$ Kafka.";
/// The symptoms whose messages other programs log too.
const SHARED_SYMPTOMS: [Symptom; 8] = [
    Symptom::ResourceExhausted,
    Symptom::ThreadDeath,
    Symptom::FatalExit,
    Symptom::StartupFailure,
    Symptom::StartupExit,
    Symptom::PeerUnreachable,
    Symptom::Misdirected,
    Symptom::TooFewBrokers,
];

/// Returns true if `text` has a logger or a log context of a broker.
pub(super) fn is_from_broker(text: &str) -> bool {
    text.contains("Log partition=")
        || names_class(text, "server. log. coordinator.")
        || text.lines().any(|it| node::author(it).is_some())
}

/// Returns true if `text` has a line that a broker wrote. If the user named the file, the line needs
/// no level.
pub(super) fn is_excerpt(text: &str, is_named: bool) -> bool {
    text.lines().any(|line| {
        let is_entry = find_level(line).is_some_and(|(_, rest)| rest.trim().contains(' '))
            || Exception::find(line).is_some()
            || line.trim_start().starts_with("at ");
        let is_known = || match messages::parse(line) {
            Meaning::Changes(partition, changes) => {
                let is_shared = |it: &Change| {
                    it.is_from_client()
                        || (partition.is_none()
                            && matches!(it, Change::Complaint(it) if it.symptom == Symptom::Stalled))
                        || matches!(
                            it,
                            Change::Version { .. } | Change::Started | Change::ShuttingDown
                        )
                };
                !changes.iter().any(is_shared) && (partition.is_some() || is_named)
            }
            Meaning::Symptom if is_named => {
                symptoms::find(line, None).is_some_and(|it| !SHARED_SYMPTOMS.contains(&it.symptom))
            }
            _ => false,
        };
        let ends_with_logger = line.trim_end().ends_with(')');
        node::author(line).is_some()
            || ((is_entry || ends_with_logger) && names_class(line, PACKAGES))
            || ((is_entry || is_named) && is_known())
    })
}

/// Returns true if `text` names a Java class in one of these `packages` of Kafka.
fn names_class(text: &str, packages: &str) -> bool {
    text.match_indices("kafka.").any(|(at, word)| {
        let (before, rest) = (&text[..at], &text[at + word.len()..]);
        let mut name = rest.chars().take_while(|c| c.is_ascii_alphabetic() || *c == '.');
        // Applications have packages such as `com.example.kafka.controller`, and kafka-python has
        // modules such as `kafka.coordinator.consumer`.
        (!before.ends_with(|c: char| c == '.' || c.is_alphabetic())
            || before.ends_with("org.apache."))
            && packages.split(' ').any(|package| rest.starts_with(package))
            && name.any(|c| c.is_ascii_uppercase())
    })
}
