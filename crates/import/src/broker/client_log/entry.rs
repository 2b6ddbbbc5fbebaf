//! One entry of an application's log, in whatever layout it was written.

use history::LogLevel;

use super::exception::Thrown;
use super::fields::Fields;
use super::layout::Layout;
use crate::broker::entry_text::{Exception, abridged};
use crate::broker::fields::after;
use crate::broker::messages::CONTEXTS;
use crate::container::members::Members;
use crate::times::Timestamp;

/// The part of a line that is examined.
const MAX_TEXT_BYTES: usize = 2_000;
const MAX_CAUSES: usize = 12;

/// The starts of the loggers of client libraries, also as Spring and Quarkus abbreviate them.
const LIBRARY_LOGGERS: &str = "org.apache.kafka.clients o.apache.kafka.clients o.a.kafka.clients \
    o.a.k.clients o.a.k.c.c. o.a.k.c.p. org.apa.kaf.cli aiokafka kafkajs rdkafka librdkafka sarama \
    Sarama kgo";
const FRAMEWORK_LOGGERS: &str = "org.apache.kafka.streams org.apache.kafka.connect \
    o.apache.kafka.streams o.a.kafka.streams o.a.k.s. o.a.k.streams o.a.k.connect o.a.k.c.r. \
    org.apa.kaf.str org.springframework.kafka. o.s.k. o.s.kafka. io.smallrye.reactive.messaging.kafka";
/// sarama has no logger, and starts its messages with the component.
const SARAMA_COMPONENTS: [&str; 4] = ["client/", "consumer/", "consumergroup/", "producer/"];

/// What logged an entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::broker) enum Author {
    /// A client library, whose entries are all about Kafka.
    Library,
    /// Kafka Streams, Kafka Connect or Spring, which also report the errors of the user's code.
    Framework,
    /// The application, or a library that logs through it without a name.
    #[default]
    Application,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker) enum Role {
    Producer,
    Consumer,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::broker) struct Entry {
    pub(in crate::broker) line: u32,
    pub(in crate::broker) time: Option<Timestamp>,
    pub(in crate::broker) level: Option<LogLevel>,
    pub(in crate::broker) pid: Option<u32>,
    pub(in crate::broker) author: Author,
    pub(in crate::broker) role: Option<Role>,
    pub(in crate::broker) client: Option<String>,
    /// The message without its log context, and without a payload that it quotes.
    pub(in crate::broker) message: String,
    /// The exceptions, outermost first.
    pub(super) causes: Vec<Thrown>,
    /// The values of the log context and of structured members.
    pub(in crate::broker) stated: Fields,
    /// True if a member says that the library retries the request.
    pub(super) will_retry: bool,
    /// True if the logger is one of Kafka's config classes.
    pub(super) is_about_config: bool,
}

impl Entry {
    pub(super) fn new(layout: Layout<'_>) -> Self {
        let Layout { time, level, pid, logger, client, message, .. } = layout;
        let (context, message) = split_context(message);
        let value = |label| Some(after(context, label)?.split([',', ']']).next()?.to_owned());
        let has_logger = |known: &str| known.split(' ').any(|it| logger.starts_with(it));
        // A broker's loggers start alike, but end with a class.
        let is_python = logger.starts_with("kafka.") && !logger.contains(char::is_uppercase);
        let author = if !context.is_empty()
            || has_logger(LIBRARY_LOGGERS)
            || is_python
            || SARAMA_COMPONENTS.iter().any(|it| message.starts_with(it))
        {
            Author::Library
        } else if has_logger(FRAMEWORK_LOGGERS) || message.starts_with("stream-") {
            Author::Framework
        } else {
            Author::Application
        };
        let is_a = |java, name| context.starts_with(java) || client.contains(name);
        let role = is_a("[Producer", "#producer").then_some(Role::Producer);
        Self {
            time,
            level,
            pid,
            author,
            role: role.or(is_a("[Consumer", "#consumer").then_some(Role::Consumer)),
            client: value("clientId=").or((!client.is_empty()).then(|| client.to_owned())),
            is_about_config: author != Author::Application && logger.ends_with("Config"),
            message: without_payload(message),
            stated: Fields {
                group: value("groupId=").filter(|it| it != "null"),
                ..Fields::default()
            },
            ..Self::default()
        }
    }

    /// Adds the members of a structured entry, except its message and stack trace.
    pub(super) fn add_members(&mut self, members: Members<'_>) {
        let text = |names: &[&str]| members.get(names).map(str::to_owned);
        self.pid = self.pid.or_else(|| members.get(&["pid", "processid"])?.parse().ok());
        self.client = self.client.take().or_else(|| text(&["clientid"]));
        self.stated = std::mem::take(&mut self.stated).or(Fields::of_members(members));
        self.will_retry = members.get(&["retrytime"]).is_some();
        let error = members.error().or_else(|| members.get(&["why", "reason"]));
        if let Some(error) = error.filter(|it| !self.message.contains(it)) {
            self.message.extend([": ", &abridged(error, MAX_TEXT_BYTES)]);
        }
        for (class, message) in members.thrown() {
            self.add_cause(Thrown { path: class.to_owned(), message: message.to_owned() });
        }
    }

    pub(super) fn add_cause(&mut self, mut cause: Thrown) {
        cause.message = without_payload(&cause.message);
        // The root matters most, and comes last.
        self.causes.truncate(MAX_CAUSES - 1);
        self.causes.push(cause);
    }

    /// Returns the innermost exception, or else one that the message quotes.
    pub(in crate::broker) fn root(&self) -> Option<Exception<'_>> {
        let mut causes = self.causes.iter().rev();
        let root = causes.find_map(|it| {
            Some(Exception { before: "", class: it.class()?, message: &it.message })
        });
        root.or_else(|| Exception::find(&self.message))
    }
}

/// Splits a message into its log context and the rest.
fn split_context(message: &str) -> (&str, &str) {
    let mut starts = message.match_indices('[').map(|(at, _)| &message[at..]).take(3);
    let context = starts.find(|rest| CONTEXTS.iter().any(|it| rest.starts_with(it)));
    let split = context.and_then(|it| it.split_once(']'));
    split.map_or(("", message), |(context, rest)| (context, rest.trim_start_matches([':', ' '])))
}

/// Removes the key and payload that Spring quotes. They are the user's data, and may have any words.
fn without_payload(message: &str) -> String {
    let quoted = message.split_once(" with key='").and_then(|(before, rest)| {
        Some(format!("{before} to topic {}", rest.rsplit_once("' to topic ")?.1))
    });
    abridged(quoted.as_deref().unwrap_or(message), MAX_TEXT_BYTES).into_owned()
}
