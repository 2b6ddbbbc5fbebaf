//! Converts the cells of a file into rows, and accounts for the rows that it skips.

use std::borrow::Cow;
use std::cell::Cell;
use std::rc::Rc;

use history::Names;
use history::source::{Origin, SourceFile, printable};
use rustc_hash::FxHashMap;

use super::mapping::{Mapping, ambiguous, is_named};
use super::numbers::{position, reject_rounded};
use super::row::{ABSENT, Row, RowKind, Rows};
use crate::container::cells::Cells;
use crate::error::{ImportError, ParseError, Parsed};
use crate::options::{FieldRule, Options};
use crate::text::{normalize, trim_padding};
use crate::times::{Timestamp, is_time_of_day, timestamp};
use crate::vocabulary::configs::LoggedConfigs;
use crate::vocabulary::event_names::{EventName, is_no_error};
use crate::vocabulary::field::Field;

pub(crate) const RECORDS: &str = "records";
pub(crate) const CONSOLE: &str = "console-consumer";
pub(crate) const VERIFIABLE: &str = "verifiable";
pub(crate) const KCAT: &str = "kcat";

const UNSTRUCTURED: &str = "unstructured text";
const NOT_A_RECORD: &str = "not a send or read";
/// The reasons for skipping rows that may be messages of a client library.
pub(crate) const OTHER_OUTPUT: [&str; 2] = [UNSTRUCTURED, NOT_A_RECORD];

/// Bounds the cache of mappings for logs whose field names vary without limit.
const MAX_MAPPINGS: usize = 1024;

/// Counts a skipped row.
pub(crate) fn skip(file: &mut SourceFile, line: u32, reason: &str) {
    let skipped = file.skipped.entry(reason.to_owned()).or_default();
    skipped.count += 1;
    skipped.first_line = Some(skipped.first_line.map_or(line, |first| first.min(line)));
}

/// Parses `% Reached end of topic orders [0] at offset 104`.
fn kcat_log_end(text: &str) -> Option<(&str, i32, i64)> {
    let (topic, rest) = text.trim().strip_prefix("% Reached end of topic ")?.split_once(" [")?;
    let (partition, offset) = rest.trim_end_matches(": exiting").split_once("] at offset ")?;
    Some((topic, partition.parse().ok()?, offset.parse().ok()?))
}

struct CachedMapping {
    mapping: Mapping,
    is_reported: Cell<bool>,
}

/// The parser of one file.
pub(crate) struct RowParser<'a> {
    options: &'a Options,
    rows: &'a mut Rows,
    configs: &'a mut LoggedConfigs,
    index: u16,
    pub(crate) file: SourceFile,
    pub(crate) format: &'static str,
    rules: Vec<&'a FieldRule>,
    fill: [Option<&'a str>; Field::ALL.len()],
    mappings: FxHashMap<String, Rc<CachedMapping>>,
    events: FxHashMap<String, EventName>,
    /// The error to report if the file turns out to have no usable row.
    hint: Option<ParseError>,
}

impl<'a> RowParser<'a> {
    pub(crate) fn new(
        name: &str,
        index: u16,
        options: &'a Options,
        rows: &'a mut Rows,
        configs: &'a mut LoggedConfigs,
    ) -> Self {
        let fill = |field| {
            let rule =
                options.fill.iter().rfind(|rule| rule.field == field && rule.applies_to(name));
            rule.map(|rule| rule.text.as_str())
        };
        Self {
            options,
            rows,
            configs,
            index,
            file: SourceFile { name: name.to_owned(), ..SourceFile::default() },
            format: RECORDS,
            rules: options.map.iter().filter(|rule| rule.applies_to(name)).collect(),
            fill: Field::ALL.map(fill),
            mappings: FxHashMap::default(),
            events: FxHashMap::default(),
            hint: None,
        }
    }

    /// Handles a line of unstructured log output.
    pub(crate) fn add_text(&mut self, line: u32, text: &str) {
        if self.configs.scan(text) {
            self.file.used += 1;
        } else if let Some((topic, partition, offset)) = kcat_log_end(text) {
            let end = self
                .rows
                .log_ends
                .entry(topic.to_owned())
                .or_default()
                .entry(partition)
                .or_default();
            *end = offset.max(*end);
            self.file.used += 1;
        } else if !text.trim().is_empty() {
            skip(&mut self.file, line, UNSTRUCTURED);
        }
    }

    pub(crate) fn add(&mut self, line: u32, cells: &Cells) -> Parsed<()> {
        let cached = self.mapping(cells);
        let view = View { cells, mapping: &cached.mapping, fill: self.fill };
        let Some(event) = self.event(&view)? else { return self.add_other(line, &view) };
        if event == EventName::Ignore {
            let reason = if self.format == VERIFIABLE { "status event" } else { "ignored event" };
            skip(&mut self.file, line, reason);
            return Ok(());
        }
        let Some(row) = self.row(line, event, &view)? else { return self.add_other(line, &view) };
        if !cached.is_reported.replace(true) {
            self.report(&cached.mapping)?;
        }
        self.file.used += 1;
        if row.id == ABSENT {
            self.rows.transaction_ends.push(row);
        } else {
            self.rows.records.push(row);
        }
        Ok(())
    }

    /// Returns the file's summary. Fails if no row was usable.
    pub(crate) fn finish(mut self) -> Result<SourceFile, ImportError> {
        if self.file.used == 0 {
            let hint = match self.hint {
                _ if self.format == VERIFIABLE => {
                    "; kafka-verifiable-consumer logs records only with --verbose".to_owned()
                }
                Some(hint) => format!(": {hint}"),
                None => String::new(),
            };
            let reason = format!("no row describes a send or a read{hint}");
            return Err(ImportError::new(&self.file.name, None, reason));
        }
        if self.format != RECORDS && self.rules.is_empty() {
            self.file.columns.clear();
        }
        Ok(SourceFile { format: self.format.to_owned(), ..self.file })
    }

    fn mapping(&mut self, cells: &Cells) -> Rc<CachedMapping> {
        if let Some(cached) = self.mappings.get(&cells.names) {
            return Rc::clone(cached);
        }
        if self.mappings.len() == MAX_MAPPINGS {
            self.mappings.clear();
        }
        let mapping = Mapping::new(cells.names.split_terminator('\0'), &self.rules);
        let cached = Rc::new(CachedMapping { mapping, is_reported: Cell::new(false) });
        self.mappings.insert(cells.names.clone(), Rc::clone(&cached));
        cached
    }

    /// Adds a mapping to the file's summary. Fails if rows take their ids from different columns
    /// without the user having said so, because such ids are unlikely to be comparable.
    fn report(&mut self, mapping: &Mapping) -> Parsed<()> {
        self.rows.has_unused_columns |= mapping.has_unused_columns;
        let is_stated = |name: &String| self.rules.iter().any(|rule| is_named(name, &rule.text));
        for field in Field::ALL.into_iter().filter(|field| !mapping.columns(*field).is_empty()) {
            let known = self.file.columns.entry(field.name().to_owned()).or_default();
            let before = known.len();
            known
                .extend(mapping.columns(field).iter().map(|column| mapping.names[*column].clone()));
            known.sort();
            known.dedup();
            let has_changed = before > 0 && known.len() > before;
            if field == Field::Value && has_changed && !known.iter().all(is_stated) {
                return Err(ambiguous(field, known.iter()));
            }
        }
        Ok(())
    }

    /// Returns the row's event, or `None` if the row is not about a record.
    fn event(&mut self, view: &View<'_>) -> Parsed<Option<EventName>> {
        let mut names = view.mapping.name_columns.iter().map(|column| view.cells.get(*column));
        if let Some(event) = names.find_map(EventName::of_verifiable_client) {
            self.format = VERIFIABLE;
            return Ok(Some(event));
        }
        let name = match view.get(Field::Event) {
            Ok(Some(name)) => name,
            Ok(None) if view.mapping.is_kcat => {
                self.format = KCAT;
                return Ok(Some(EventName::Read));
            }
            _ if !view.describes_record() => return Ok(None),
            other => view.mapping.require(Field::Event, other?)?,
        };
        if let Some(event) = self.events.get(name) {
            return Ok(Some(*event));
        }
        let alias = self.options.events.iter().rfind(|alias| alias.name == normalize(name));
        let event = alias.map(|alias| alias.event).or_else(|| EventName::parse(name));
        if event.is_none() && view.describes_record() {
            return Err(ParseError(format!(
                "unknown event `{}`; state its meaning with --event NAME=EVENT, where EVENT is {}",
                printable(name),
                EventName::CHOICES
            )));
        }
        self.events.extend(event.map(|event| (name.to_owned(), event)));
        Ok(event)
    }

    /// Handles a structured log entry that is not about a record.
    fn add_other(&mut self, line: u32, view: &View<'_>) -> Parsed<()> {
        if view.cells.has_malformed_json && view.cells.texts().any(|text| text.contains("\"topic"))
        {
            return Err(ParseError("a cell contains truncated or malformed JSON".into()));
        }
        let lines = view.cells.texts().flat_map(str::lines);
        if lines.filter(|text| self.configs.scan(text)).count() > 0 {
            self.file.used += 1;
        } else {
            let required = [Field::Event, Field::Topic, Field::Value];
            if self.hint.is_none() {
                let missing = required.into_iter().find(|field| !view.has(*field));
                self.hint = missing.map(|field| view.mapping.missing(field));
            }
            skip(&mut self.file, line, NOT_A_RECORD);
        }
        Ok(())
    }

    fn row(&mut self, line: u32, event: EventName, view: &View<'_>) -> Parsed<Option<Row>> {
        let offset: i64 = position(Field::Offset, view.get(Field::Offset)?)?;
        let error = view.joined(Field::Error, ": ").filter(|error| !is_no_error(error));
        let Some(kind) = event.row_kind(offset >= 0, error.as_deref()) else { return Ok(None) };
        let (topic, partition) = view.topic_partition()?;
        let (value, key) = (view.get(Field::Value)?, view.get(Field::Key)?);
        let transaction = view.get(Field::Transaction)?;
        let is_failure = matches!(kind, RowKind::Failed | RowKind::Indeterminate);
        let id = match (kind, value) {
            (RowKind::Aborted | RowKind::Committed, _) if transaction.is_some() => None,
            // Ignore the commit: it is an offset commit, or it ends a transaction whose records
            // already count as written.
            (RowKind::Committed, _) => return Ok(None),
            (RowKind::Read, None) if offset < 0 && key.is_none() => return Ok(None),
            _ if is_failure && topic.is_none() && !view.describes_record() => return Ok(None),
            (_, Some(value)) => reject_rounded(value).map(|()| Some(Cow::from(value)))?,
            (_, None) => {
                let has_column = !view.mapping.columns(Field::Value).is_empty();
                let key = key.or((self.format != RECORDS).then_some("")).filter(|_| has_column);
                Some(format!("tombstone({})", view.mapping.require(Field::Value, key)?).into())
            }
        };
        if id.is_some() && self.format != CONSOLE {
            view.mapping.require(Field::Topic, topic)?;
        }
        // Ignore kcat's timestamp, which is the record's own and not the time of the read.
        let time = if view.mapping.is_kcat { None } else { view.time()? };
        self.rows.has_local_times |= time.is_some_and(|time| time.offset_s.is_none());
        let time_ns = time.map(|time| time.wall_ns(0));
        let flags = if time_ns.is_none() { Origin::UNTIMED } else { 0 };
        let client = view.joined(Field::Client, "/");
        let intern =
            |names: &mut Names, text: Option<&str>| text.map_or(ABSENT, |t| names.intern(t));
        let rows = &mut *self.rows;
        Ok(Some(Row {
            time_ns: time_ns.unwrap_or(if kind == RowKind::Send { i64::MIN } else { i64::MAX }),
            // Discard the offset of a failed send, for which some clients report 0.
            offset: if is_failure { -1 } else { offset },
            partition,
            topic: intern(&mut rows.topics, topic),
            id: intern(&mut rows.ids, id.as_deref()),
            client: rows.clients.intern(client.as_deref().unwrap_or(&self.file.name)),
            key: intern(&mut rows.labels, key),
            error: intern(&mut rows.errors, error.as_deref().filter(|_| is_failure)),
            transaction: intern(&mut rows.labels, transaction),
            origin: Origin { file: self.index, line, flags },
            kind,
            is_tombstone: value.is_none(),
        }))
    }
}

/// The cells of a row, accessed by field.
struct View<'a> {
    cells: &'a Cells,
    mapping: &'a Mapping,
    fill: [Option<&'a str>; Field::ALL.len()],
}

impl<'a> View<'a> {
    fn texts(&self, field: Field) -> impl Iterator<Item = &'a str> {
        let texts = self.mapping.columns(field).iter().map(|column| self.cells.get(*column));
        // In an id, the byte of a no-break space may be a letter of another encoding.
        let is_id = matches!(field, Field::Value | Field::Key);
        let texts = texts.map(move |text| if is_id { text } else { trim_padding(text) });
        texts.filter(move |text| !is_null(field, text))
    }

    fn has(&self, field: Field) -> bool {
        self.texts(field).next().is_some()
    }

    /// Returns a field's text. Fails if equally likely columns disagree.
    fn get(&self, field: Field) -> Parsed<Option<&'a str>> {
        let mut texts = self.texts(field);
        let first = texts.next();
        if texts.any(|other| Some(other) != first) {
            let columns = self.mapping.columns(field).iter();
            return Err(ambiguous(field, columns.map(|column| &self.mapping.names[*column])));
        }
        Ok(first.or(self.fill[field as usize]))
    }

    fn joined(&self, field: Field, separator: &str) -> Option<Cow<'a, str>> {
        let texts = self.texts(field).map(Cow::from);
        let joined = texts.reduce(|all, text| [&all, separator, &text].concat().into());
        joined.or(self.fill[field as usize].map(Cow::from))
    }

    /// Returns true if skipping the row could hide an observation of a record.
    fn describes_record(&self) -> bool {
        let has_topic = self.has(Field::Topic)
            || self.has(Field::TopicPartition)
            || self.fill[Field::Topic as usize].is_some();
        (has_topic || self.has(Field::Partition))
            && (self.has(Field::Value) || self.has(Field::Offset))
    }

    fn topic_partition(&self) -> Parsed<(Option<&'a str>, i32)> {
        let combined = self.get(Field::TopicPartition)?;
        let (topic, partition) = match combined.and_then(|name| name.rsplit_once('-')) {
            // Java prints an unknown partition as `orders--1`.
            Some((topic, "1")) if topic.ends_with('-') => (topic.strip_suffix('-'), None),
            Some((topic, partition)) => (Some(topic), Some(partition)),
            None => (self.get(Field::Topic)?.or(combined), self.get(Field::Partition)?),
        };
        if let Some(topic) = topic.filter(|topic| topic.contains(char::is_control)) {
            return Err(ParseError(format!("invalid topic `{}`", printable(topic))));
        }
        Ok((topic, position(Field::Partition, partition)?))
    }

    fn time(&self) -> Parsed<Option<Timestamp>> {
        let parsed = match (self.get(Field::Date)?, self.get(Field::Time)?) {
            (Some(date), Some(clock)) if is_time_of_day(clock) => {
                Some(timestamp(&format!("{date} {clock}")))
            }
            (date, time) => time.or(date).map(timestamp),
        };
        parsed.transpose().map_err(ParseError)
    }
}

/// Returns true for the placeholders that tools print for a missing value. Most of them are valid
/// ids and topic names.
fn is_null(field: Field, text: &str) -> bool {
    const PLACEHOLDERS: [&str; 9] =
        ["null", "nil", "<nil>", "none", "n/a", "na", "nan", "undefined", "(empty)"];
    matches!(text, "" | "-" | "null")
        || (!matches!(field, Field::Value | Field::Key | Field::Topic)
            && PLACEHOLDERS.iter().any(|null| text.eq_ignore_ascii_case(null)))
}
