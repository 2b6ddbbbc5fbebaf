//! Recognizes the log messages of Kafka brokers, controllers and consumers.
//!
//! Each [`Rule`] has a phrase and a parser. The wording is that of Apache Kafka 1.1 to 4.4 and of
//! Confluent Server. One automaton finds all phrases, so a line without any is rejected in a single
//! pass. A phrase whose parser fails marks a line that looks relevant but is not understood.

mod client;
pub(super) mod configs;
mod controller;
pub(super) mod node;
mod replica;
#[cfg(test)]
mod tests;

use std::sync::LazyLock;

use aho_corasick::{AhoCorasick, AhoCorasickKind, MatchKind};
use history::broker::BrokerChange;

use super::fields::{is_partition, name};
use crate::container::lines::DISGUISES;

/// A phrase, and the parser of the messages that contain it.
type Rule = (&'static str, fn(Message<'_>) -> Option<Meaning>);

/// Words that appear only in messages about replication.
const KEYWORDS: &[Rule] = &[
    ("Truncating", |_| None),
    ("Truncated", |_| None),
    ("ISR ", |_| None),
    ("UNCLEAN", |_| None),
    (" starts at ", |_| None),
    ("log start offset to", |_| None),
    ("data loss", |_| None),
];

static RULES: LazyLock<Vec<Rule>> = LazyLock::new(|| {
    [replica::RULES, controller::RULES, node::RULES, configs::RULES, client::RULES, KEYWORDS]
        .concat()
});
static PHRASES: LazyLock<AhoCorasick> = LazyLock::new(|| automaton(RULES.iter().map(|it| it.0)));
static FILTER: LazyLock<AhoCorasick> = LazyLock::new(|| {
    let phrases = RULES.iter().map(|rule| rule.0).chain(node::labels()).chain(DISGUISES);
    automaton(phrases.map(str::to_owned).chain(configs::listed_phrases()))
});

#[expect(clippy::expect_used, reason = "building fails only for millions of patterns")]
fn automaton(phrases: impl Iterator<Item = impl AsRef<[u8]>>) -> AhoCorasick {
    let mut builder = AhoCorasick::builder();
    builder.match_kind(MatchKind::LeftmostLongest).kind(Some(AhoCorasickKind::DFA));
    builder.build(phrases).expect("a small automaton")
}

/// What a line reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    /// The line has no known phrase.
    Irrelevant,
    /// A known message that reports no change.
    Routine,
    /// The line has a phrase, but no parser understands it.
    Unrecognized,
    /// Changes, and the partition that the message is about.
    Changes(Option<String>, Vec<BrokerChange>),
    /// The message supplies what another one lacks: the id of the node that logs the change or, for
    /// a leader, its ISR.
    Claim(Option<String>, BrokerChange),
}

/// A line, split around the phrase of a rule.
#[derive(Clone, Copy)]
struct Message<'a> {
    text: &'a str,
    before: &'a str,
    rest: &'a str,
}

impl Message<'_> {
    fn has(self, phrase: &str) -> bool {
        self.text.contains(phrase)
    }

    /// Reports `changes` of the partition in the message's context, as in `[Log partition=t-0]`.
    fn in_context(self, changes: impl Into<Vec<BrokerChange>>) -> Option<Meaning> {
        let labels = ["[Partition ", " partition="];
        of(labels.iter().find_map(|label| partition(self.text, label)), changes)
    }

    /// Reports `changes` of the partition that follows the phrase.
    fn of_next(self, changes: impl Into<Vec<BrokerChange>>) -> Option<Meaning> {
        of(partition(self.rest, ""), changes)
    }
}

/// Returns the partition that follows `label`.
fn partition<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    name(text, label).map(|name| name.trim_end_matches('.')).filter(|name| is_partition(name))
}

fn of(partition: Option<&str>, changes: impl Into<Vec<BrokerChange>>) -> Option<Meaning> {
    Some(match partition? {
        // The metadata log is replicated by Raft, where truncation and recovery are routine.
        "__cluster_metadata-0" | "@metadata-0" => Meaning::Routine,
        name => Meaning::Changes(Some(name.to_owned()), changes.into()),
    })
}

#[expect(clippy::unnecessary_wraps, reason = "it is the result of a rule")]
fn of_node(changes: impl Into<Vec<BrokerChange>>) -> Option<Meaning> {
    Some(Meaning::Changes(None, changes.into()))
}

#[expect(clippy::unnecessary_wraps, reason = "it is the parser of a rule")]
const fn routine(_: Message<'_>) -> Option<Meaning> {
    Some(Meaning::Routine)
}

/// Returns false if a row can contain neither a known message nor a node's id.
pub(super) fn may_matter(row: &str) -> bool {
    FILTER.is_match(row)
}

pub(super) fn parse(text: &str) -> Meaning {
    let mut meaning = Meaning::Irrelevant;
    // The limit keeps a long line that repeats a phrase from taking quadratic time.
    for found in PHRASES.find_iter(text).take(8) {
        let message = Message { text, before: &text[..found.start()], rest: &text[found.end()..] };
        match RULES[found.pattern().as_usize()].1(message) {
            None if meaning == Meaning::Irrelevant => meaning = Meaning::Unrecognized,
            None => {}
            Some(Meaning::Routine) => meaning = Meaning::Routine,
            Some(known) => return known,
        }
    }
    meaning
}

/// Returns true if `text` has a message that only a broker or controller logs.
pub(super) fn is_from_broker(text: &str) -> bool {
    let loggers = ["kafka.server.", "kafka.log.", "kafka.coordinator.", "Log partition="];
    node::labels().chain(loggers).any(|label| text.contains(label))
}

/// Returns true if `text` has a message of the Java client or librdkafka.
pub(super) fn is_from_client(text: &str) -> bool {
    let labels = ["[Consumer ", "[Producer clientId=", "[thrd:"];
    labels.into_iter().chain(client::RULES.iter().map(|rule| rule.0)).any(|it| text.contains(it))
}
