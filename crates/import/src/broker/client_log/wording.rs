//! Reads from the words of any message what was attempted, how it ended, and whether Kafka took part.

use history::LogLevel;

use super::entry::{Author, Entry, Role};
use super::exception::is_panic;
use super::phrases::before;

const FAILURES: &str = "fail|error|unable|cannot|can't|could not|couldn't|exception|timed out|\
    refused|panic|fatal";
const RETRIES: &str = "retrying|will retry|will be retried|to retry|attempts left|retries left|\
    attempts remaining|backing off|triggering metadata update|requeu|response produce(";
const LAST_ATTEMPTS: &str = "not retrying|done retrying|failed retrying|giving up|exhausted";
const WRITES: &str = "produce |produce(|produce:|producerequest|produceexception|produced |\
    producing|production error|producer/|publish|deliver|write message|write record|\
    writing message|write to kafka|kafka write";
/// Words that name another system, whose errors have the same texts as a client's.
const OTHER_SYSTEMS: &str = "http|jdbc|sql|postgres|database|redis|mongo|elastic|registry|smtp|\
    mail|grpc|rabbit|:5432|:3306|:6379|:443|:80";
const KAFKA_NOUNS: &str = "kafka|topic|partition|offset|broker|consumer|producer|rebalanc";

/// The request that an entry is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Write,
    Commit,
    Fetch,
    Other,
}

fn has_any(lowercase: &str, words: &str) -> bool {
    words.split('|').any(|word| lowercase.contains(word))
}

/// An entry, and its message in lowercase.
pub(in crate::broker) struct Wording<'a> {
    entry: &'a Entry,
    text: String,
}

impl<'a> Wording<'a> {
    pub(in crate::broker) fn new(entry: &'a Entry) -> Self {
        Self { entry, text: entry.message.to_ascii_lowercase() }
    }

    fn has(&self, words: &str) -> bool {
        has_any(&self.text, words)
    }

    pub(super) fn has_failure(&self) -> bool {
        // Counters and members of healthy entries have these words too.
        let is_denied = || {
            self.has("err=<nil>|error=<nil>|error: <nil>|no error|0 error|0 fail|errors=0|errors: 0|failed: 0|failed=0")
        };
        self.has(FAILURES) && !is_denied()
    }

    fn will_retry(&self) -> bool {
        self.entry.will_retry || (self.has(RETRIES) && !self.has(LAST_ATTEMPTS))
    }

    /// Returns true if an entry at `level` reports that its operation has failed for good. A library
    /// repeats a request that fails, and reports separately when it gives up on the records.
    pub(super) fn is_final(&self, level: LogLevel) -> bool {
        let is_attempt = self.entry.author == Author::Library
            && (self.entry.level.is_none()
                || self.has("produce request|producerequest|commitrequest"));
        level >= LogLevel::Warn && !is_attempt && !self.will_retry()
    }

    /// Returns true if an entry below `WARN` only mentions an error, as in a setting or a counter.
    pub(super) fn is_mention(&self) -> bool {
        self.has("ignoring the error")
            || (self.entry.author != Author::Library && !self.has_failure() && !self.will_retry())
    }

    pub(in crate::broker) fn names_producer(&self) -> bool {
        self.has("produce")
    }

    pub(super) fn is_panic(&self) -> bool {
        is_panic(&self.text)
    }

    /// Reads only the letters before `end`, because the standard text of an error names operations too.
    pub(super) fn operation(&self, end: Option<usize>) -> Operation {
        let text = end.map_or(&*self.text, |end| before(&self.text, end));
        let has = |words| has_any(text, words);
        let has_class = |word| self.entry.causes.iter().any(|it| it.path.contains(word));
        // A client sends requests of every kind, so the word alone does not show a write.
        let sends_records =
            has("send") && (has("message|record|topic") || self.entry.role == Some(Role::Producer));
        let is_other_request = has("request") && !has("produce") && !self.has_destination();
        let is_write =
            ((has(WRITES) || sends_records) && !is_other_request) || has_class("ProduceException");
        if (has("commit") && !has("committed offset|transaction|uncommitted"))
            || has_class("CommitFailed")
        {
            Operation::Commit
        } else if has("fetch") && !has("metadata|produce") {
            Operation::Fetch
        } else if is_write && self.entry.role != Some(Role::Consumer) {
            Operation::Write
        } else {
            Operation::Other
        }
    }

    /// Returns true if an error in `text`, which is the message or an exception, is Kafka's.
    pub(super) fn is_from_kafka(&self, text: &str) -> bool {
        let text = text.to_ascii_lowercase();
        let texts = [&text, &self.text];
        let broker = self.entry.stated.broker.as_deref();
        self.entry.author == Author::Library
            || texts.iter().any(|it| has_kafka_port(it))
            || (self.has_destination() && !has_any(&text, OTHER_SYSTEMS))
            || broker.is_some_and(has_kafka_port)
            || has_any(&text, "broker: |local: |kafka server: |kafka: |kafkajs|kafkaerror")
            || (!texts.iter().any(|it| has_any(it, OTHER_SYSTEMS))
                && (texts.iter().any(|it| names_kafka(it)) || self.has("connection to broker")))
    }

    /// Returns true if the message says that its write was meant for Kafka.
    pub(super) fn has_destination(&self) -> bool {
        let is_named =
            self.has("to topic|to kafka|kafka message|kafka record|kafka event|kafka write");
        let is_stated = self.entry.stated.topic.is_some() && self.has("produce|publish|deliver");
        (is_named || is_stated) && !self.has(OTHER_SYSTEMS)
    }

    /// Returns false if the entry has no connection with Kafka.
    pub(in crate::broker) fn may_concern_kafka(&self) -> bool {
        let is_kafkas = |text: &str| names_kafka(&text.to_ascii_lowercase());
        self.entry.author != Author::Application
            || self.entry.stated.topic.is_some()
            || self.has(KAFKA_NOUNS)
            || has_kafka_port(&self.text)
            || self.entry.causes.iter().any(|it| is_kafkas(&it.path) || is_kafkas(&it.message))
    }
}

/// Returns true if `text` mentions Kafka other than in a package of the application.
fn names_kafka(text: &str) -> bool {
    text.match_indices("kafka").any(|(at, _)| {
        let before = &text[..at];
        !before.ends_with('.') || before.ends_with("apache.") || before.ends_with("confluent.")
    })
}

/// Returns true if `text` has a port such as 9092 or 29093.
fn has_kafka_port(text: &str) -> bool {
    text.split(':').skip(1).any(|rest| {
        let port = &rest.as_bytes()[..rest.bytes().take_while(u8::is_ascii_digit).count()];
        matches!(port, [b'9', b'0', b'9', b'2'..=b'8'] | [_, b'9', b'0', b'9', b'2'..=b'8'])
    })
}
