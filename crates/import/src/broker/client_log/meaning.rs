//! Decides what an entry means, from its error code, its operation and its outcome.
//!
//! In order of precedence, the symptom is
//!
//! 1. that of an event which is an outcome, such as a failed task;
//! 2. that of the error code for this operation;
//! 3. that of another event;
//! 4. the failure of a write, commit or fetch for an unknown reason.
//!
//! A write has failed only if a warning or error reports it for good; see [`Wording::is_final`].

use history::{ClientSymptom as Symptom, LogLevel};

use super::codes::{self, Code, Fault};
use super::entry::{Author, Entry, Role};
use super::events::{self, Event, FORCED_CLOSE};
use super::fields::Fields;
use super::phrases::fold;
use super::wording::{Operation, Wording};
use crate::broker::fields::number;
use crate::broker::messages::{levels, symptoms};

const EXPECTED: &str = "a normal step of Kafka's protocol";

/// A symptom and the values in its entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::broker) struct Sign {
    pub(super) symptom: Symptom,
    /// True if a failed commit also shows that the consumer lost its membership.
    pub(super) is_evicted: bool,
    /// The name of the code, or else the class of the root exception.
    pub(super) error: Option<String>,
    pub(super) detail: String,
    pub(super) fields: Fields,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::broker) struct Meaning {
    /// The stated level, or else the one that the words imply.
    pub(in crate::broker) level: LogLevel,
    pub(in crate::broker) sign: Option<Sign>,
    pub(in crate::broker) event: Option<Event>,
    /// The reason why a warning or error is harmless, if it is.
    pub(in crate::broker) harmless: Option<&'static str>,
}

impl Meaning {
    pub(in crate::broker) fn of(entry: &Entry) -> Self {
        let wording = Wording::new(entry);
        let level = level(entry, &wording);
        let mut meaning = Self { level, sign: None, event: None, harmless: None };
        if level == LogLevel::Debug {
            return meaning;
        }
        let (code, event) = search(entry, &wording);
        meaning.event = event.filter(|_| number::<u64>(&entry.message, FORCED_CLOSE) != Some(0));
        let is_final = wording.is_final(level);
        let symptom = match (meaning.event, code) {
            (Some(Event::Outcome(symptom)), _) | (Some(Event::Sign(symptom)), None) => {
                Some(symptom)
            }
            (Some(Event::Sign(Symptom::WriteRetried)), Some((code, _))) => {
                symptom(code.fault, Operation::Write, false)
            }
            (event, Some(_))
                if event == Some(Event::EmptyFetch)
                    || (level < LogLevel::Warn && wording.is_mention()) =>
            {
                None
            }
            (_, Some((code, text))) => {
                let end = (text == entry.message).then_some(code.position);
                symptom(code.fault, wording.operation(end), is_final)
            }
            (Some(_), None) if level < LogLevel::Warn => None,
            (_, None) => without_reason(entry, &wording, level),
        };
        meaning.harmless = match (meaning.event, code) {
            (Some(Event::EmptyFetch), _) | (_, Some((Code { fault: Fault::Expected, .. }, _))) => {
                Some(EXPECTED)
            }
            _ if level > LogLevel::Warn => None,
            (event, _) if entry.is_about_config || event == Some(Event::ConfigRemark) => {
                Some(symptoms::CONFIG_REMARK)
            }
            _ => None,
        };
        meaning.sign = symptom.map(|symptom| Sign::new(entry, symptom, code));
        meaning
    }
}

impl Sign {
    fn new(entry: &Entry, symptom: Symptom, code: Option<(Code, &str)>) -> Self {
        let root = entry.root();
        let name = code.map(|it| it.0.name).filter(|it| !it.is_empty());
        let causes = entry.causes.iter().rev().map(|it| it.message.as_str());
        let texts = [entry.message.as_str()].into_iter().chain(causes);
        let reason = root.map(|it| it.message).or(code.map(|it| it.1)).filter(|it| !it.is_empty());
        Self {
            symptom,
            is_evicted: symptom == Symptom::CommitFailed
                && code.is_some_and(|it| it.0.fault == Fault::NotMember),
            error: name.or(root.map(|it| it.class).filter(|it| *it != "Error")).map(str::to_owned),
            detail: reason.unwrap_or(&entry.message).to_owned(),
            fields: texts.map(Fields::of_text).fold(entry.stated.clone(), Fields::or),
        }
    }
}

fn level(entry: &Entry, wording: &Wording<'_>) -> LogLevel {
    let has_exception = entry.causes.iter().any(|it| it.class().is_some());
    let is_kafkas = |text: &str| text.contains("kafka.common.errors.");
    let has_kafka_error =
        || entry.causes.iter().any(|it| is_kafkas(&it.path) || is_kafkas(&it.message));
    match entry.level {
        // The level at which an application logs a failure does not make it harmless.
        Some(LogLevel::Debug)
            if entry.author == Author::Application
                && wording.has_failure()
                && has_kafka_error() =>
        {
            LogLevel::Warn
        }
        Some(LogLevel::Info) if has_exception && entry.author != Author::Library => LogLevel::Warn,
        Some(level) => level,
        None if wording.is_panic() => LogLevel::Fatal,
        None if has_exception || entry.message.starts_with("Traceback ") => LogLevel::Error,
        // Text without a time may be a remark of the user.
        None if wording.has_failure() && (entry.time.is_some() || wording.may_concern_kafka()) => {
            LogLevel::Warn
        }
        None => levels::implied(&entry.message).unwrap_or(LogLevel::Info),
    }
}

/// Returns the code with the text that has it, and the event, in the message and all exceptions.
fn search<'a>(entry: &'a Entry, wording: &Wording<'_>) -> (Option<(Code, &'a str)>, Option<Event>) {
    let causes = entry.causes.iter().rev().map(|it| (it.path.as_str(), it.message.as_str()));
    let (mut codes, mut events) = (Vec::new(), Vec::new());
    for (class, text) in causes.chain([("", entry.message.as_str())]) {
        let folded = fold(class) + &fold(text);
        let is_kafkas = || wording.is_from_kafka(&format!("{class} {text}"));
        codes.extend(codes::find(&folded, is_kafkas).map(|code| (code, text)));
        events.extend(events::find(&folded, || entry.author == Author::Framework || is_kafkas()));
    }
    let code = codes.into_iter().min_by_key(|it| it.0.rank);
    (code, events.into_iter().min_by_key(|it| it.0).map(|it| it.1))
}

/// Returns what `fault` means for an operation, which `is_final` if it is not retried.
const fn symptom(fault: Fault, operation: Operation, is_final: bool) -> Option<Symptom> {
    Some(match (fault, operation) {
        (Fault::Expected, _) => return None,
        (Fault::ProducerFenced, _) => Symptom::ProducerFailed,
        (Fault::TransactionAborted, _) => Symptom::TransactionFailed,
        (Fault::PollTimeout, _) => Symptom::PollTimeout,
        (Fault::Truncated, _) => Symptom::Truncated,
        (Fault::OutOfRange, _) => Symptom::OutOfRange,
        // The consumer finds the new coordinator, and commits again.
        (Fault::NoCoordinator, _) => Symptom::CoordinatorUnavailable,
        (Fault::NotMember | Fault::Rebalancing, Operation::Commit) => Symptom::CommitFailed,
        (Fault::NotMember, _) => Symptom::Evicted,
        (Fault::Rebalancing, _) => Symptom::Rebalancing,
        (_, Operation::Commit) if is_final => Symptom::CommitFailed,
        (Fault::BadRecord, Operation::Fetch) => Symptom::RecordUnreadable,
        (Fault::Expired, _) => Symptom::WriteFailed,
        (Fault::TooFewReplicas | Fault::BadRecord, _) | (_, Operation::Write) if is_final => {
            Symptom::WriteFailed
        }
        (Fault::TooFewReplicas, _) => Symptom::WriteRejected,
        (Fault::Denied, _) => Symptom::Denied,
        (Fault::NoBrokers, _) => Symptom::AllBrokersDown,
        (Fault::Unreachable, _) => Symptom::BrokerUnreachable,
        (Fault::BadRecord, _) | (_, Operation::Write) => Symptom::WriteRetried,
        (Fault::Unreadable, _) => Symptom::RecordUnreadable,
        (Fault::Rejected, _) => Symptom::RequestRejected,
        (Fault::NoLeader, _) => Symptom::NoLeader,
        (Fault::WrongLeader, _) => Symptom::WrongLeader,
        (Fault::UnknownTopic, _) => Symptom::MetadataUnavailable,
        (Fault::Timeout | Fault::Disconnected, Operation::Fetch) => Symptom::FetchFailed,
        (Fault::Timeout, _) => Symptom::RequestTimedOut,
        (Fault::Disconnected, _) => Symptom::Disconnected,
    })
}

/// Returns the symptom of an entry that has neither a code nor an event.
fn without_reason(entry: &Entry, wording: &Wording<'_>, level: LogLevel) -> Option<Symptom> {
    let is_library = entry.author == Author::Library;
    if (level < LogLevel::Warn && !is_library) || !wording.has_failure() {
        return None;
    }
    let is_final = wording.is_final(level);
    let names_partition = || Fields::of_text(&entry.message).partition().is_some();
    match wording.operation(None) {
        Operation::Write if wording.has_destination() || names_partition() => {
            Some(if is_final { Symptom::WriteFailed } else { Symptom::WriteRetried })
        }
        Operation::Commit if is_final && entry.role != Some(Role::Producer) => {
            entry.message.contains("ffset").then_some(Symptom::CommitFailed)
        }
        Operation::Fetch if is_library && level < LogLevel::Warn => Some(Symptom::FetchFailed),
        _ => None,
    }
}
