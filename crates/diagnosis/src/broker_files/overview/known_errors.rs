//! Recognizes the errors that known Kafka bugs log. Other defects can log them too.

use std::collections::BTreeSet;

use history::History;
use history::broker::BrokerChange;

use crate::evidence::broker_logs::BrokerLogs;

/// Two phrases of an entry or its root exception, and the end of the bug's link in the known issues.
pub const KNOWN_ERRORS: &[([&str; 2], &str)] = &[
    (["Out of order offsets found in append", ""], "KAFKA-19407"),
    (["Attempt to append a timestamp", "no larger than"], "KAFKA-19407"),
    (["Attempt to append an offset", ".timeindex"], "KAFKA-19407"),
    (["but log already contained topic ID", ""], "KAFKA-14616"),
    (["Duplicate log directories", ""], "KAFKA-16234"),
    (["directory assignment state of one or more replicas", ""], "KAFKA-16583"),
    (["does not have a topic ID", "not allowed when running in KRaft"], "KAFKA-16814"),
    (["because the partition is still owned at epoch", ""], "KAFKA-19862"),
    (["Histogram recorded value cannot be negative", ""], "KAFKA-19888"),
    (["Attempt to append to a full time index", ""], "findings/index-overflow.md"),
    (["InternalError", "processing data for partition"], "findings/failed-follower.md"),
    (["Unable to start fetching", "IOException"], "findings/log-not-created.md"),
    (["Error applying topics delta", "IOException"], "findings/log-not-created.md"),
    (["Unexpected acknowledgement from non-voter", ""], "findings/removed-voter.md"),
    (["Expected to be Follower", "Unattached"], "findings/unknown-voters.md"),
    (["fault: processBrokerHeartbeat", "RuntimeException"], "findings/stale-directory-index.md"),
    (["fault: registerBroker", "RuntimeException"], "findings/stale-elr-index.md"),
];

/// A logged error that a known bug also causes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownError {
    /// The class of its root exception, or else its phrase.
    pub name: String,
    /// The end of the bug's link.
    pub bug: &'static str,
    /// The Kafka release at the time.
    pub release: Option<String>,
}

pub(super) fn find(history: &History, logs: &BrokerLogs) -> Vec<KnownError> {
    let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
    for event in &history.broker_events {
        let BrokerChange::Messages(it) = &event.value.change else { continue };
        let texts = [Some(&it.example), it.exception.as_ref(), it.detail.as_ref()];
        let has = |phrase: &&str| texts.iter().flatten().any(|text| text.contains(phrase));
        for (phrases, bug) in KNOWN_ERRORS.iter().filter(|(phrases, _)| phrases.iter().all(has)) {
            let release = logs.release(event.index);
            if seen.insert((bug, release)) {
                let name = it.exception.clone().unwrap_or_else(|| format!("`{}`", phrases[0]));
                found.push(KnownError { name, bug, release: release.map(str::to_owned) });
            }
        }
    }
    found
}
