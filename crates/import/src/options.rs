//! Import options: facts about the input that only the user knows.

use std::ops::RangeInclusive;
use std::path::Path;
use std::str::FromStr;

use history::Key;

use crate::error::{ImportError, ParseError, Parsed};
use crate::text::normalize;
use crate::vocabulary::configs;
use crate::vocabulary::event_names::EventName;
use crate::vocabulary::field::Field;

/// The format of the input files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// A Jepsen store's `history.edn`, of `jepsen.tests.kafka`.
    Jepsen,
    /// The output of `kafka-verifiable-producer` and `kafka-verifiable-consumer`.
    Verifiable,
    /// CSV or JSON rows of sends, acknowledgements and reads.
    Records,
}

/// The author of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogKind {
    Broker,
    Client,
}

/// Options for [`convert`](crate::convert). `docs/incidents.md` describes the corresponding flags.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// The format of files whose format is not detected.
    pub format: Option<Format>,
    /// The column to read a field from.
    pub map: Vec<FieldRule>,
    /// The value of a field in rows that lack it.
    pub fill: Vec<FieldRule>,
    pub events: Vec<EventAlias>,
    pub assume: Vec<AssumedConfig>,
    /// The start of the window to verify, in nanoseconds since the Unix epoch.
    pub since_ns: Option<i64>,
    /// The end of the window to verify, inclusive.
    pub until_ns: Option<i64>,
    pub offsets: Vec<OffsetRange>,
    pub max_skew_ns: Option<u64>,
    /// The UTC offset of broker log timestamps that have none.
    pub log_utc_offset_s: Option<i32>,
    /// The nodes that wrote log lines which do not name one.
    pub nodes: Vec<NodeRule>,
    /// The author of all text files, instead of the detected one.
    pub log_kind: Option<LogKind>,
}

impl Options {
    /// Fails if an option is set that would have no effect on the history called `name`.
    pub fn reject_for_history(&self, name: &str) -> Result<(), ImportError> {
        if *self == (Self { format: self.format, assume: self.assume.clone(), ..Self::default() }) {
            return Ok(());
        }
        let reason = "this is a history; options for columns, events, windows, clocks and nodes \
                      apply only to log files";
        Err(ImportError::new(name, None, reason))
    }
}

/// `[FILE:]FIELD=TEXT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldRule {
    pub(crate) file: Option<String>,
    pub(crate) field: Field,
    pub(crate) text: String,
}

impl FieldRule {
    pub(crate) fn applies_to(&self, file: &str) -> bool {
        self.file.as_ref().is_none_or(|suffix| Path::new(file).ends_with(suffix))
    }
}

impl FromStr for FieldRule {
    type Err = ParseError;

    fn from_str(rule: &str) -> Parsed<Self> {
        let (name, text) = assignment(rule)?;
        let (file, name) = name.rsplit_once(':').map_or((None, name), |(a, b)| (Some(a), b));
        let field = Field::ALL.into_iter().find(|field| field.name().eq_ignore_ascii_case(name));
        let field = field.ok_or_else(|| {
            let names = Field::ALL.map(Field::name).join(", ");
            ParseError(format!("unknown field `{name}`; expected one of {names}"))
        })?;
        Ok(Self { file: file.map(str::to_owned), field, text: text.to_owned() })
    }
}

/// `NAME=EVENT`: the meaning of an application's own event name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventAlias {
    pub(crate) name: String,
    pub(crate) event: EventName,
}

impl FromStr for EventAlias {
    type Err = ParseError;

    fn from_str(alias: &str) -> Parsed<Self> {
        let (name, event) = assignment(alias)?;
        let event = EventName::parse(event).ok_or_else(|| {
            ParseError(format!("unknown event `{event}`; expected {}", EventName::CHOICES))
        })?;
        Ok(Self { name: normalize(name), event })
    }
}

/// `SOURCE=ID`: the node that wrote the lines of a pod, host, file, `FILE:LINE` or log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeRule {
    pub(crate) source: String,
    pub(crate) id: i32,
}

impl FromStr for NodeRule {
    type Err = ParseError;

    fn from_str(rule: &str) -> Parsed<Self> {
        let parse = || {
            let (source, id) = rule.rsplit_once('=')?;
            let id = id.trim().trim_start_matches('n').parse().ok().filter(|id| *id >= 0)?;
            Some(Self { source: source.trim().to_owned(), id }).filter(|it| !it.source.is_empty())
        };
        parse().ok_or_else(|| ParseError("expected SOURCE=ID, such as kafka-1=1".into()))
    }
}

/// `[TOPIC:]CONFIG=VALUE`: a config that applied when the input was recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssumedConfig {
    pub(crate) name: String,
    pub(crate) value: String,
}

impl AssumedConfig {
    /// Adds the config to `info`, replacing any value that the input revealed.
    pub fn apply(&self, info: &mut history::source::SourceInfo) {
        info.configs.insert(self.name.clone(), self.value.clone());
    }
}

impl FromStr for AssumedConfig {
    type Err = ParseError;

    fn from_str(config: &str) -> Parsed<Self> {
        let (name, value) = assignment(config)?;
        let value = configs::validate(name.rsplit(':').next().unwrap_or(name), value)?;
        Ok(Self { name: name.to_owned(), value })
    }
}

/// `PARTITION@FIRST..LAST`, inclusive. Either bound may be omitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetRange {
    pub(crate) partition: Key,
    pub(crate) offsets: RangeInclusive<i64>,
}

impl FromStr for OffsetRange {
    type Err = ParseError;

    fn from_str(range: &str) -> Parsed<Self> {
        let bound = |text: &str, open| if text.is_empty() { Some(open) } else { text.parse().ok() };
        let parse = || {
            let (partition, offsets) = range.split_once('@')?;
            let (first, last) = offsets.split_once("..")?;
            let offsets = bound(first, 0)?..=bound(last, i64::MAX)?;
            (!offsets.is_empty()).then(|| Self { partition: partition.into(), offsets })
        };
        parse().ok_or_else(|| ParseError("expected a range such as orders-0@100..200".into()))
    }
}

fn assignment(text: &str) -> Parsed<(&str, &str)> {
    let parts = text.split_once('=').map(|(name, value)| (name.trim(), value.trim()));
    parts
        .filter(|(name, value)| !name.is_empty() && !value.is_empty())
        .ok_or_else(|| ParseError("expected NAME=VALUE".into()))
}
