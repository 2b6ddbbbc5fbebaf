//! Finds the parts of a log entry among the cells that a log platform or a structured layout wrote.
//!
//! A column is known by the last component of its name, as in `_source.message`, or by the last two,
//! as in `host.name`. The members of an exception or a payload are never parts of the entry itself.

use history::LogLevel;
use rustc_hash::FxHashMap;

use super::cells::Cells;
use crate::text::normalize;
use crate::times::{Timestamp, is_time_of_day, timestamp};

// Normalized column names, in order of precedence.
const MESSAGE: &str = "message formattedmessage renderedmessage logmessage msg messagetemplate log \
    raw content textpayload body line shortmessage shortmsg";
const TIME: &str = "epochsecond timemillis timestamp time sourcerealtimetimestamp \
    realtimetimestamp ts asctime datetime date";
const SOURCE: &str = "host hostname sourcehost instance pod podname container containername \
    logstream logstreamname systemdunit source filename filepath";
const LEVEL: &str = "levelname level loglevel lvl severity severitytext";
const TRACE: &str = "stacktrace extendedstacktrace stack excinfo exception throwable";
const EXCEPTION: &str = "thrown throwable exception error err cause";
const CLASS: &str = "name classname exceptiontype type class kind";
const PAYLOAD: &str = "payload value headers";
/// The names of Serilog's compact format.
const COMPACT: [(&str, &str); 5] =
    [("@t", "time"), ("@m", "message"), ("@mt", "msg"), ("@l", "level"), ("@x", "exception")];

/// Bounds the cache of columns for logs whose field names vary without limit.
const MAX_CACHED: usize = 1024;

/// Returns the level that `word` names, in the spelling of any common logging library.
pub(crate) fn named_level(word: &str) -> Option<LogLevel> {
    const NAMES: [(LogLevel, &[&str]); 5] = [
        (LogLevel::Info, &["info", "information", "inf", "notice"]),
        (LogLevel::Warn, &["warn", "warning", "wrn"]),
        (LogLevel::Error, &["error", "err", "erro", "severe", "fail"]),
        (LogLevel::Debug, &["debug", "dbg", "dbug", "debu", "trace", "trce", "verbose", "fine"]),
        (LogLevel::Fatal, &["fatal", "fata", "ftl", "critical", "crit", "panic"]),
    ];
    let has_word = |names: &[&str]| names.iter().any(|name| name.eq_ignore_ascii_case(word));
    NAMES.iter().find(|(_, names)| has_word(names)).map(|it| it.0)
}

/// Returns the level with this number in syslog, which librdkafka and GELF follow, or else in pino.
pub(crate) const fn numbered_level(number: u8) -> LogLevel {
    match number {
        ..=2 | 60.. => LogLevel::Fatal,
        3 | 50.. => LogLevel::Error,
        4 | 40.. => LogLevel::Warn,
        5 | 6 | 30.. => LogLevel::Info,
        _ => LogLevel::Debug,
    }
}

/// The indices of the cells that may hold each part of an entry.
pub(super) struct Columns {
    pub(super) message: Vec<usize>,
    time: Vec<usize>,
    source: Vec<usize>,
    level: Vec<usize>,
    logger: Vec<usize>,
    trace: Vec<usize>,
    /// The class and message of each exception object, outermost first.
    thrown: Vec<(Option<usize>, Option<usize>)>,
    /// The two names of each column.
    names: Vec<[String; 2]>,
    is_compact: bool,
}

fn is_among(name: &str, known: &str) -> bool {
    known.split(' ').any(|it| it == name)
}

impl Columns {
    pub(super) fn new<'a>(paths: impl Iterator<Item = &'a str>) -> Self {
        let mut is_compact = false;
        let paths = paths.map(|path| {
            let compact = COMPACT.iter().find(|it| it.0 == path);
            is_compact |= compact.is_some();
            compact.map_or(path, |it| it.1).split('.').map(normalize).collect::<Vec<_>>()
        });
        let paths: Vec<Vec<String>> = paths.collect();
        let (mut names, mut trace) = (Vec::new(), Vec::new());
        let mut thrown: Vec<(&[String], Option<usize>, Option<usize>)> = Vec::new();
        for (at, path) in paths.iter().enumerate() {
            let Some((last, parents)) = path.split_last() else { continue };
            let parent = parents.last().map_or("", String::as_str);
            let is_below = |known| parents.iter().any(|it| is_among(it, known));
            let is_own = !is_below(EXCEPTION) && !is_below(PAYLOAD);
            let spellings = [parent.to_owned() + last, last.clone()];
            names.push(if is_own { spellings } else { Default::default() });
            trace.extend((is_among(last, TRACE) && !is_below(PAYLOAD)).then_some(at));
            if is_among(parent, EXCEPTION) && !is_below(PAYLOAD) {
                let known = thrown.iter().rposition(|it| it.0 == parents);
                thrown.extend(known.is_none().then_some((parents, None, None)));
                let position = known.unwrap_or(thrown.len() - 1);
                let (_, class, message) = &mut thrown[position];
                *class = class.or(is_among(last, CLASS).then_some(at));
                *message = message.or((last == "message").then_some(at));
            }
        }
        thrown.sort_by_key(|it| it.0.len());
        let find = |known: &str| {
            let columns = |known| {
                let all = names.iter().enumerate();
                all.filter(move |(_, names)| names.iter().any(|it| it == known)).map(|it| it.0)
            };
            known.split(' ').flat_map(columns).collect::<Vec<_>>()
        };
        // Python, pino and Bunyan call the logger `name`.
        let name = paths.iter().position(|it| it[..] == ["name"]);
        let logger = find("loggername logger sourcecontext category target");
        Self {
            message: find(MESSAGE),
            time: find(TIME),
            source: find(SOURCE),
            level: find(LEVEL),
            logger: logger.into_iter().chain(name).collect(),
            trace,
            thrown: thrown.into_iter().map(|it| (it.1, it.2)).collect(),
            names,
            is_compact,
        }
    }
}

/// The cells of one row, by their meaning.
#[derive(Clone, Copy)]
pub(crate) struct Members<'a> {
    columns: &'a Columns,
    cells: &'a Cells,
}

/// Returns false for an empty cell, and for an object, whose members are cells of their own.
fn is_plain(text: &str) -> bool {
    !["", "-", "null"].contains(&text) && !text.starts_with('{') && !text.starts_with("[{")
}

impl<'a> Members<'a> {
    fn texts(self, columns: &'a [usize]) -> impl Iterator<Item = &'a str> {
        columns.iter().map(|column| self.cells.get(*column)).filter(|text| is_plain(text))
    }

    /// Returns the first member that has one of these normalized names.
    pub(crate) fn get(self, names: &[&str]) -> Option<&'a str> {
        let cells = self.columns.names.iter().zip(self.cells.texts());
        let mut matching = cells.filter(|(known, _)| known.iter().any(|it| names.contains(&&**it)));
        matching.find(|(_, text)| is_plain(text)).map(|it| it.1)
    }

    /// Returns the message, if a member has the name of one. structlog calls it `event`.
    pub(crate) fn named_message(self) -> Option<&'a str> {
        let event = || self.level().and_then(|_| self.get(&["event"]));
        self.texts(&self.columns.message).next().or_else(event)
    }

    pub(crate) fn message(self) -> &'a str {
        let longest = || self.cells.texts().filter(|it| is_plain(it)).max_by_key(|it| it.len());
        self.named_message().or_else(longest).unwrap_or_default()
    }

    /// Returns the reason that structured loggers keep apart from the message.
    pub(crate) fn error(self) -> Option<&'a str> {
        self.get(&["error", "err"])
    }

    pub(crate) fn level(self) -> Option<LogLevel> {
        let parse = |text| named_level(text).or_else(|| text.parse().ok().map(numbered_level));
        let omitted = self.columns.is_compact.then_some(LogLevel::Info);
        self.texts(&self.columns.level).find_map(parse).or(omitted)
    }

    pub(crate) fn logger(self) -> Option<&'a str> {
        self.texts(&self.columns.logger).next()
    }

    pub(crate) fn trace(self) -> Option<&'a str> {
        self.texts(&self.columns.trace).next()
    }

    /// Returns the class and message of each exception object, outermost first.
    pub(crate) fn thrown(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let text = move |column: Option<usize>| {
            column.map(|it| self.cells.get(it)).filter(|it| is_plain(it)).unwrap_or_default()
        };
        let all = self.columns.thrown.iter().map(move |it| (text(it.0), text(it.1)));
        all.filter(|it| *it != ("", ""))
    }

    pub(crate) fn time(self) -> Option<Timestamp> {
        let time = self.texts(&self.columns.time).find_map(|time| {
            if is_time_of_day(time) {
                timestamp(&format!("{} {time}", self.get(&["date"])?)).ok()
            } else {
                timestamp(time).ok()
            }
        })?;
        let fraction = self.get(&["nanoofsecond"]);
        let fraction_ns = fraction.and_then(|ns| ns.trim_end_matches(".0").parse().ok());
        Some(Timestamp { local_ns: time.local_ns.saturating_add(fraction_ns.unwrap_or(0)), ..time })
    }

    /// Returns the names of the pod, host or file.
    pub(crate) fn source(self) -> Vec<&'a str> {
        let mut source: Vec<&str> = self.texts(&self.columns.source).collect();
        source.dedup();
        source
    }
}

/// Caches the columns of each set of names.
#[derive(Default)]
pub(crate) struct Schemas(FxHashMap<String, Columns>);

impl Schemas {
    pub(crate) fn members<'a>(&'a mut self, cells: &'a Cells) -> Members<'a> {
        if !self.0.contains_key(&cells.names) {
            if self.0.len() == MAX_CACHED {
                self.0.clear();
            }
            self.0.insert(cells.names.clone(), Columns::new(cells.names.split_terminator('\0')));
        }
        Members { columns: &self.0[&cells.names], cells }
    }
}
