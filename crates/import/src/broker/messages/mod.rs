//! Recognizes the log messages of Kafka brokers, controllers and consumers.
//!
//! Each [`Rule`] has a phrase and a parser. The wording is that of Apache Kafka 1.1 to 4.4 and of
//! Confluent Server. One automaton finds all phrases, so a line without any is rejected in a single
//! pass. A phrase whose parser fails marks a line that looks relevant but is not understood.
//!
//! Imports and runs share these rules; `node_events.rs` converts their result for a run.

mod client;
pub(super) mod configs;
mod controller;
pub(super) mod levels;
pub(super) mod meanings;
pub(super) mod node;
pub(super) mod node_events;
mod replica;
pub(super) mod stalls;
pub(super) mod symptoms;
#[cfg(test)]
mod tests;

use std::sync::LazyLock;

use aho_corasick::{AhoCorasick, AhoCorasickKind, MatchKind};
use history::NodeEvent;
use history::broker::BrokerChange;
use history::{Complaint, Symptom};

use super::entry_text::UUID_CHARS;
use super::fields::{after, is_partition, name, number};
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

/// Words of which each warning, error and exception has one, also in a log platform's export.
const ALARMS: &str = "WARN ERROR FATAL SEVERE Exception Error \"warn \"error\" \"fatal\" ,warn \
    ,error, ,fatal,";
/// The log contexts that mark a line of the Java client or librdkafka in any log.
pub(super) const CONTEXTS: [&str; 5] =
    ["[Consumer ", "[Producer clientId=", "[AdminClient clientId=", "[ShareConsumer ", "[thrd:"];
/// Words with which any message says that its node waits for something, or tries it again.
pub(super) const WAITS: [&str; 11] = [
    "aiting for ",
    "aiting on ",
    "aiting to ",
    "aiting until ",
    "till waiting",
    "till catching up",
    " not ready",
    " not yet ready",
    "Retrying",
    " retrying",
    "ill retry",
];
const METADATA_LOGS: [&str; 2] = ["__cluster_metadata-0", "@metadata-0"];

static RULES: LazyLock<Vec<Rule>> = LazyLock::new(|| {
    let tables = [
        replica::RULES,
        controller::RULES,
        node::RULES,
        configs::RULES,
        client::RULES,
        node_events::RULES,
        stalls::RULES,
        KEYWORDS,
    ];
    let symptom = |phrase| -> Rule { (phrase, |_| Some(Meaning::Symptom)) };
    tables.concat().into_iter().chain(symptoms::phrases().map(symptom)).collect()
});
static PHRASES: LazyLock<AhoCorasick> = LazyLock::new(|| automaton(RULES.iter().map(|it| it.0)));
static FILTER: LazyLock<AhoCorasick> = LazyLock::new(|| {
    let phrases = RULES.iter().map(|rule| rule.0).chain(node::labels()).chain(DISGUISES);
    let phrases = phrases.chain(levels::phrases()).chain(CONTEXTS).chain(WAITS);
    automaton(phrases.chain(ALARMS.split(' ')).map(str::to_owned).chain(configs::listed_phrases()))
});

#[expect(clippy::expect_used, reason = "building fails only for millions of patterns")]
pub(super) fn automaton(phrases: impl Iterator<Item = impl AsRef<[u8]>>) -> AhoCorasick {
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
    /// The line has the phrase of a symptom, whose meaning may depend on the stack trace.
    Symptom,
    /// An event that only runs record, in each of these partitions, or on the node if there are none.
    Event(NodeEvent, Vec<String>),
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
        if let Some(name) = labels.iter().find_map(|label| partition(self.text, label)) {
            return of(Some(name), changes);
        }
        // Releases before 1.0 write `Partition [t,0]`.
        let name = after(self.before, "Partition [")?.split(']').next()?.replace(',', "-");
        of(partition(&name, ""), changes)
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
    Some(Meaning::Changes(Some(partition?.to_owned()), changes.into()))
}

/// Returns the topic or cluster ID that follows `label`. Kafka prints zeros for an unknown one.
fn uuid(text: &str, label: &str) -> Option<String> {
    let rest = after(text, label)?.trim_start_matches("Some(").trim_start_matches("Optional[");
    let id = name(rest, "")?.trim_end_matches('.');
    (id.len() == UUID_CHARS && id.contains(|c| c != 'A')).then(|| id.to_owned())
}

/// Returns `change`, preceded by the topic ID that follows `label` if there is one.
fn with_topic_id(text: &str, label: &str, change: BrokerChange) -> Vec<BrokerChange> {
    uuid(text, label).map(|id| BrokerChange::TopicId { id }).into_iter().chain([change]).collect()
}

#[expect(clippy::unnecessary_wraps, reason = "it is the result of a rule")]
fn of_node(changes: impl Into<Vec<BrokerChange>>) -> Option<Meaning> {
    Some(Meaning::Changes(None, changes.into()))
}

#[expect(clippy::unnecessary_wraps, reason = "it is the parser of a rule")]
const fn routine(_: Message<'_>) -> Option<Meaning> {
    Some(Meaning::Routine)
}

/// Returns false if a row can contain no known message, warning, exception or node id.
pub(super) fn may_matter(row: &str) -> bool {
    FILTER.is_match(row)
}

pub(super) fn parse(text: &str) -> Meaning {
    match first_match(text).0 {
        // The metadata log is replicated by Raft, where only corruption is not routine.
        Meaning::Changes(Some(name), changes) if METADATA_LOGS.contains(&name.as_str()) => {
            if changes != [BrokerChange::RecoveryTruncated] {
                return Meaning::Routine;
            }
            let complaint = Complaint {
                number: number(text, "truncating to offset "),
                ..Complaint::new(Symptom::MetadataLogTruncated)
            };
            Meaning::Changes(None, vec![BrokerChange::Complaint(Box::new(complaint))])
        }
        meaning => meaning,
    }
}

/// Returns the meaning of a line, and the phrase of the rule that found a change in it.
fn first_match(text: &str) -> (Meaning, &str) {
    let mut meaning = Meaning::Irrelevant;
    // The limit keeps a long line that repeats a phrase from taking quadratic time.
    for found in PHRASES.find_iter(text).take(8) {
        let message = Message { text, before: &text[..found.start()], rest: &text[found.end()..] };
        match RULES[found.pattern().as_usize()].1(message) {
            None if meaning == Meaning::Irrelevant => meaning = Meaning::Unrecognized,
            None => {}
            Some(Meaning::Routine) => meaning = Meaning::Routine,
            Some(known) => return (known, &text[found.range()]),
        }
    }
    (meaning, "")
}
