//! Splits a line of text into its header and its message, without knowing any message.
//!
//! The header is read field by field. A time or a level is an *anchor*, and a line without one has
//! no header. Groups in brackets, separators and one dotted name, the logger, may surround the
//! anchors. A plain word ends the header, unless an anchor or a separator soon follows: before the
//! time it is then the name of a pod or file, and after it that of a thread or logger.
//!
//! Three layouts whose fields have no spaces between them are known by their form: those of
//! librdkafka, glog and Python's `basicConfig`.

use history::LogLevel;

use super::{exception, timestamps};
use crate::broker::messages::CONTEXTS;
use crate::container::members::{named_level, numbered_level};
use crate::times::{Timestamp, timestamp};

const MAX_FIELDS: usize = 20;
/// The number of consecutive plain words that a header may have.
const MAX_WORDS: usize = 3;
const MAX_GROUP_BYTES: usize = 400;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Layout<'a> {
    /// The words before the time.
    pub(super) source: &'a str,
    pub(super) time: Option<Timestamp>,
    pub(super) level: Option<LogLevel>,
    pub(super) pid: Option<u32>,
    pub(super) logger: &'a str,
    /// The name of a librdkafka client.
    pub(super) client: &'a str,
    pub(super) message: &'a str,
}

#[derive(Clone, Copy)]
enum Field<'a> {
    Time(Timestamp),
    /// A level that is marked as one by its case or its brackets.
    Level(LogLevel),
    /// A lowercase level with punctuation, which ends a phrase if a word precedes it.
    Label(LogLevel),
    /// A lowercase level that may also be the first word of the message.
    LevelWord(LogLevel),
    Pid(u32),
    Logger(&'a str),
    /// A dotted name in brackets, which is the logger unless another one follows.
    Name(&'a str),
    /// A thread, trace ID or similar value in brackets.
    Group,
    Separator,
    Word(&'a str),
}

impl<'a> Layout<'a> {
    pub(super) fn of(line: &'a str) -> Self {
        let line = line.trim();
        // Go starts a panic with what would otherwise be a level.
        if exception::is_panic(line) {
            return Self { message: line, ..Self::default() };
        }
        let fixed = librdkafka(line).or_else(|| python(line)).or_else(|| glog(line));
        fixed.unwrap_or_else(|| {
            let (text, logger) = trailing_logger(line).unwrap_or((line, ""));
            let found = Self { logger, ..Self::default() }.read_fields(text);
            if found.has_header() {
                found
            } else {
                Self { logger, message: text, ..Self::default() }
            }
        })
    }

    pub(super) const fn has_header(&self) -> bool {
        self.time.is_some() || self.level.is_some()
    }

    fn read_fields(mut self, line: &'a str) -> Self {
        // Kafka's default layout has nothing between the level and the message.
        let ends_at_level = !self.logger.is_empty();
        let (mut rest, mut words, mut word) = (line, 0, "");
        let mut is_tentative = false;
        self.message = line;
        for _ in 0..MAX_FIELDS {
            let Some((field, after)) = field(rest) else { break };
            let is_complete = self.level.is_some() && !self.logger.is_empty();
            match field {
                Field::Time(time)
                    if self.time.is_none() && (words == 0 || self.level.is_none()) =>
                {
                    if words > 0 && word.len() > 2 && word.starts_with(char::is_alphabetic) {
                        self.source = line[..line.len() - rest.len()].trim_end_matches([' ', '[']);
                    }
                    self.time = Some(time);
                }
                // The first one was a collector's, whose date this one may lack.
                Field::Time(time) if words == 0 && self.level.is_none() => {
                    self.time = timestamps::best(Some(time), self.time);
                }
                Field::Level(level) if self.level.is_none() => self.level = Some(level),
                Field::Label(level) if self.level.is_none() && words == 0 => {
                    self.level = Some(level);
                }
                Field::LevelWord(level) if self.level.is_none() && words == 0 => {
                    self.level = self.time.and(Some(level));
                    if level < LogLevel::Error && self.time.is_some() {
                        self.message = after;
                    }
                    break;
                }
                Field::Pid(pid) => self.pid = Some(pid),
                Field::Logger(name) | Field::Name(name)
                    if words == 0 && (self.logger.is_empty() || is_tentative) =>
                {
                    (self.logger, is_tentative) = (name, matches!(field, Field::Name(_)));
                }
                Field::Separator if words == 1 && self.has_header() && self.logger.is_empty() => {
                    self.logger = word;
                }
                Field::Separator | Field::Group | Field::Name(_) if words > 0 => {
                    rest = after;
                    continue;
                }
                Field::Separator | Field::Group => {}
                Field::Word(text) | Field::Logger(text)
                    if words < MAX_WORDS
                        && (self.level.is_none() || words == 0)
                        && !is_complete =>
                {
                    (rest, words, word) = (after, words + 1, text);
                    continue;
                }
                _ => break,
            }
            (rest, words, self.message) = (after, 0, after);
            let is_last = matches!(field, Field::Separator);
            if self.level.is_some() && !self.logger.is_empty() && (is_last || ends_at_level) {
                break;
            }
        }
        Self { message: self.message.trim_start_matches([' ', '\t', ':']), ..self }
    }
}

/// Returns the first field of `text`, and the text after it.
fn field(text: &str) -> Option<(Field<'_>, &str)> {
    let (spaced, text) = (text, text.trim_start());
    if text.is_empty() || CONTEXTS.iter().any(|it| text.starts_with(it)) {
        return None;
    }
    // The bracket that a time opens may enclose further fields.
    if let Some((time, rest)) = timestamps::leading(text.strip_prefix('[').unwrap_or(text)) {
        return Some((Field::Time(time), rest.trim_start_matches([':', ']'])));
    }
    if let Some((inner, rest)) = group(text) {
        let field = match named_level(inner.trim()) {
            Some(level) => Field::Level(level),
            None if is_logger(inner) || inner.eq_ignore_ascii_case("sarama") => Field::Name(inner),
            // Some layouts put the message in brackets too.
            None if inner.starts_with(['"', '\'']) || rest.is_empty() => return None,
            None => Field::Group,
        };
        return Some((field, rest));
    }
    if let Some(rest) = text.strip_prefix('|') {
        return Some((Field::Separator, rest));
    }
    let (word, rest) = text.split_at(text.find([' ', '\t', '|']).unwrap_or(text.len()));
    // Celery appends `/PROCESS]` to the level, logrus `[SECONDS]`, and .NET `[EVENT]` to the logger.
    let name = word.split('[').next().unwrap_or(word).trim_end_matches([':', ']']);
    let level = name.split_once('/').filter(|_| word.ends_with(']')).map_or(name, |it| it.0);
    let is_marked = (name.len() < word.len() && !name.starts_with(char::is_uppercase))
        || spaced.starts_with('\t')
        || rest.starts_with(['\t', '|']);
    if let Some(level) = word.strip_prefix("level=").and_then(named_level) {
        return Some((Field::Level(level), rest));
    }
    let field = match named_level(level) {
        Some(named) if !level.contains(char::is_lowercase) => Field::Level(named),
        Some(level) if is_marked => Field::Label(level),
        Some(level) if name.starts_with(char::is_lowercase) => Field::LevelWord(level),
        _ if word.trim_matches(['-', ':']).is_empty() => Field::Separator,
        _ if rest.starts_with(" ---") => Field::Pid(word.parse().ok()?),
        _ if word.ends_with('=') => return None,
        _ if is_logger(name) => Field::Logger(name),
        _ => Field::Word(word),
    };
    Some((field, rest))
}

/// Splits `text` after the balanced brackets with which it starts.
fn group(text: &str) -> Option<(&str, &str)> {
    let (open, close) =
        [(b'[', b']'), (b'(', b')')].into_iter().find(|it| text.as_bytes()[0] == it.0)?;
    let mut depth = 0;
    let end = text.bytes().take(MAX_GROUP_BYTES).position(|byte| {
        depth += i32::from(byte == open) - i32::from(byte == close);
        depth == 0
    })?;
    let rest = &text[end + 1..];
    (rest.is_empty() || rest.starts_with([' ', '\t', ':', '['])).then(|| (&text[1..end], rest))
}

/// Returns true for `a.b.Class`, `crate::module`, `Class:12` and `dir/file.go:12`.
fn is_logger(name: &str) -> bool {
    let (path, line) = name.rsplit_once(':').filter(|it| it.1.parse::<u32>().is_ok()).unzip();
    let path = path.unwrap_or(name);
    let is_file =
        line.is_some() && [".go", ".py", ".rs", ".js"].iter().any(|it| path.ends_with(it));
    // A longer number is the port of a host.
    let is_name = line.is_none_or(|it| it.len() < 4)
        && (path.contains(['.', ':']) || line.is_some())
        && path.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_' || c == '.')
        && !path.ends_with('.')
        && path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._:$".contains(&byte));
    is_file || (is_name && !exception::is_class(path))
}

/// Splits off the `(LOGGER)` with which Kafka's default layout ends.
fn trailing_logger(line: &str) -> Option<(&str, &str)> {
    let (text, logger) = line.strip_suffix(')')?.rsplit_once(" (")?;
    let class = logger.rsplit_once('.').map_or("", |it| it.1);
    (class.starts_with(char::is_uppercase) && !logger.contains(' ')).then_some((text, logger))
}

/// Splits `%4|1748942070.120|OFFSET|client#consumer-1| message`.
fn librdkafka(line: &str) -> Option<Layout<'_>> {
    let (source, rest) = line.split_once('%').filter(|it| it.0.split(' ').count() <= MAX_WORDS)?;
    let mut fields = rest.splitn(5, '|');
    let level = Some(numbered_level(fields.next()?.parse().ok()?));
    let time = Some(timestamp(fields.next()?).ok()?);
    let (client, message) = (fields.nth(1)?, fields.next()?.trim_start());
    Some(Layout {
        source: source.trim(),
        time,
        level,
        pid: None,
        logger: "rdkafka",
        client,
        message,
    })
}

/// Splits `ERROR:kafka.conn:message`.
fn python(line: &str) -> Option<Layout<'_>> {
    let (level, rest) = line.split_once(':').filter(|it| !it.0.contains(char::is_lowercase))?;
    let (logger, message) = rest.split_once(':').filter(|it| !it.0.contains(' '))?;
    Some(Layout { level: Some(named_level(level)?), logger, message, ..Layout::default() })
}

/// Splits `E0304 10:00:00.123456      12 main.go:7] message`.
fn glog(line: &str) -> Option<Layout<'_>> {
    let level = match line.as_bytes().get(..6)? {
        [b'I', b'0' | b'1', .., b' '] => LogLevel::Info,
        [b'W', b'0' | b'1', .., b' '] => LogLevel::Warn,
        [b'E', b'0' | b'1', .., b' '] => LogLevel::Error,
        [b'F', b'0' | b'1', .., b' '] => LogLevel::Fatal,
        _ => return None,
    };
    let (time, rest) = timestamps::time_of_day(&line[6..])?;
    let (header, message) = rest.split_once("] ")?;
    let logger = header.rsplit(' ').next()?;
    Some(Layout { time: Some(time), level: Some(level), logger, message, ..Layout::default() })
}
