//! Splits a line into the prefix that collectors added, its time, and its message.
//!
//! No collector is recognized by name. The program's own timestamp is the one that a log level
//! follows, or else the last of the first two. All that precedes it is the prefix. Without the
//! words that change from line to line, such as times, process ids and line numbers, the prefix
//! identifies the source.

use chrono::NaiveDate;
use history::LogLevel;

use super::members::numbered_level;
use crate::times::{SECOND_NS, Timestamp, timestamp, zone_offset_s};

/// The longest prefix that may precede a timestamp.
const MAX_PREFIX_BYTES: usize = 320;
const LEVELS: [&str; 6] = ["INFO", "WARN", "ERROR", "DEBUG", "TRACE", "FATAL"];
/// Words of a prefix that do not identify a source.
const NOISE: &str = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec Mon Tue Wed Thu Fri Sat Sun \
    stdout stderr F P";

pub(super) fn has_level(text: &str) -> bool {
    text.split(|c: char| !c.is_ascii_alphabetic()).any(|word| LEVELS.contains(&word))
}

/// Returns the first level near the start of `text`, and the text after it.
pub(crate) fn find_level(text: &str) -> Option<(LogLevel, &str)> {
    let bytes = &text.as_bytes()[..text.len().min(MAX_PREFIX_BYTES)];
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    // Every level starts with two capitals, which few other words do.
    let pairs = bytes.windows(2).enumerate();
    pairs.filter(|(_, pair)| pair.iter().all(u8::is_ascii_uppercase)).find_map(|(start, _)| {
        if bytes[..start].last().is_some_and(is_word) {
            return None;
        }
        let word = bytes[start..].split(|byte| !is_word(byte)).next()?;
        let end = start + word.len();
        let level = match word {
            b"TRACE" | b"DEBUG" => LogLevel::Debug,
            b"INFO" => LogLevel::Info,
            b"WARN" | b"WARNING" => LogLevel::Warn,
            b"ERROR" | b"SEVERE" => LogLevel::Error,
            b"FATAL" => LogLevel::Fatal,
            _ => return None,
        };
        let rest = &text[end..];
        // A config or a JVM option may have a level as its value.
        let is_value = text[..start].trim_end().ends_with('=') && !rest.starts_with(' ');
        (!is_value).then_some((level, rest))
    })
}

/// Returns true if `text`, which precedes a date, starts a message or a stack trace.
fn is_message(text: &str) -> bool {
    let has_words = |(_, rest): (LogLevel, &str)| rest.split_whitespace().nth(2).is_some();
    text.contains("Exception") || find_level(text).is_some_and(has_words)
}

/// Returns the time and message of `line`, and appends the words that identify its source to
/// `source`. `outer` is the time that its container recorded.
pub(super) fn split<'a>(
    line: &'a str,
    outer: Option<Timestamp>,
    source: &mut String,
) -> (Option<Timestamp>, &'a str) {
    if let Some((_, time, client, message)) = split_librdkafka(line) {
        add_source(client, source);
        return (Some(time), message);
    }
    // A container that records times has no prefix, so a later date belongs to the message.
    let is_leading = |before: &str| before.len() <= 1 || outer.is_none();
    let Some((before, first, rest)) = find_time(line).filter(|(before, _, rest)| {
        is_leading(before) && (starts_with_level(rest) || !is_message(before))
    }) else {
        return (outer, if outer.is_some() { line } else { strip_prefix(line, source) });
    };
    add_source(before, source);
    if starts_with_level(rest) {
        return (Some(with_zone_of(first, outer)), rest);
    }
    match find_time(rest).filter(|(between, ..)| is_prefix(between)) {
        Some((between, own, message)) => {
            add_source(between, source);
            (Some(with_zone_of(own, Some(first))), message)
        }
        None => (Some(with_zone_of(first, outer)), strip_prefix(rest, source)),
    }
}

pub(crate) fn starts_with_level(text: &str) -> bool {
    LEVELS.iter().any(|level| text.starts_with(level))
}

/// Returns false if `text` contains the start of a message.
pub(super) fn is_prefix(text: &str) -> bool {
    let is_message =
        [" id=", "Id=", "artition", "Exception"].iter().any(|word| text.contains(word));
    text.len() <= MAX_PREFIX_BYTES && !is_message && !has_level(text)
}

/// Gives a local time the zone that the collector's time for the same line implies.
fn with_zone_of(own: Timestamp, collected: Option<Timestamp>) -> Timestamp {
    let collected = collected.filter(|time| time.offset_s.is_some());
    let implied = || own.offset_from(collected?.wall_ns(0) / SECOND_NS);
    Timestamp { offset_s: own.offset_s.or_else(implied), ..own }
}

/// Returns the level of a line in librdkafka's own layout, which uses the numbers of syslog.
pub(super) fn librdkafka_level(line: &str) -> Option<LogLevel> {
    Some(numbered_level(split_librdkafka(line)?.0))
}

/// Splits `%4|1748942070.120|OFFSET|client#consumer-1| message`.
fn split_librdkafka(line: &str) -> Option<(u8, Timestamp, &str, &str)> {
    let start = memchr::memchr(b'%', line.as_bytes()).filter(|at| *at <= MAX_PREFIX_BYTES)?;
    let mut fields = line[start + 1..].splitn(5, '|');
    let level = fields.next()?.parse().ok()?;
    let time = timestamp(fields.next()?).ok()?;
    Some((level, time, fields.nth(1)?, fields.next()?))
}

/// Removes the prefix of a line without a timestamp of its own, such as the second line of a
/// message.
fn strip_prefix<'a>(line: &'a str, source: &mut String) -> &'a str {
    // `str::find` would prepare a searcher for each mark of each line.
    let find = |mark: &str| {
        memchr::memchr_iter(mark.as_bytes()[0], line.as_bytes())
            .find(|at| line[*at..].starts_with(mark))
    };
    let tag = find("]: ").filter(|end| {
        // librdkafka names a partition as `orders [0]`.
        let is_tag = |(name, pid): (&str, &str)| !name.ends_with(' ') && pid.parse::<u32>().is_ok();
        line[..*end].rsplit_once('[').is_some_and(is_tag)
    });
    let pod = find("] ").filter(|_| line.starts_with("[pod/"));
    let ends = ["\t", "#011", " | "].map(|mark| find(mark).map(|at| (at, mark.len())));
    // The name of a client's thread may have a bar, as in `[heartbeat-thread | group]`.
    let is_in_brackets = |at: usize| line[..at].rfind('[') > line[..at].rfind(']');
    let ends = ends.map(|end| end.filter(|(at, _)| !is_in_brackets(*at)));
    let ends = ends.into_iter().chain([tag.map(|at| (at + 2, 1)), pod.map(|at| (at + 1, 1))]);
    match ends.flatten().min().filter(|(end, _)| is_prefix(&line[..*end])) {
        Some((end, length)) => {
            add_source(&line[..end], source);
            line[end + length..].trim_start_matches("#011")
        }
        None => line,
    }
}

/// Splits `line` around its first ISO 8601 timestamp.
pub(crate) fn find_time(line: &str) -> Option<(&str, Timestamp, &str)> {
    let start = line.as_bytes().windows(19).take(MAX_PREFIX_BYTES).position(|bytes| {
        matches!(
            [bytes[4], bytes[7], bytes[10], bytes[13], bytes[16]],
            [b'-' | b'/', b'-' | b'/', b' ' | b'T', b':', b':']
        ) && bytes[0].is_ascii_digit()
    })?;
    let (before, text) = line.split_at(start);
    let field = |at: usize| text.get(at..at + 2)?.parse::<u32>().ok();
    let date = NaiveDate::from_ymd_opt(text.get(..4)?.parse().ok()?, field(5)?, field(8)?)?;
    let time = date.and_hms_opt(field(11)?, field(14)?, field(17)?)?;
    let (mut local_ns, mut rest) = (time.and_utc().timestamp_nanos_opt()?, text.get(19..)?);
    if let Some(fraction) = rest.strip_prefix([',', '.']) {
        rest = fraction.trim_start_matches(|c: char| c.is_ascii_digit());
        let digits = fraction[..fraction.len() - rest.len()].bytes().chain([b'0'; 9]).take(9);
        let fraction_ns = digits.fold(0, |sum, digit| sum * 10 + i64::from(digit - b'0'));
        local_ns = local_ns.checked_add(fraction_ns)?;
    }
    let word = rest.strip_prefix(' ').unwrap_or(rest);
    let zone = word.split([']', ' ', '\t', ',', '"']).next().unwrap_or_default();
    let offset_s =
        (!zone.is_empty() && !LEVELS.contains(&zone)).then(|| zone_offset_s(zone)).flatten();
    if offset_s.is_some() {
        rest = &word[zone.len()..];
    }
    Some((before, Timestamp { local_ns, offset_s }, rest.trim_start_matches([']', ' ', '\t'])))
}

/// Appends the words of `prefix` that identify a source.
pub(super) fn add_source(prefix: &str, source: &mut String) {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    for word in prefix.split([' ', '\t', ',', ';', '"', '|']) {
        let mut word = word.trim_end_matches('[');
        if word.is_empty() {
            continue;
        }
        // Remove syslog's `<14>` and `[pid]`, and grep's `:line:` or `-line-`.
        if let Some((_, rest)) = word.strip_prefix('<').and_then(|it| it.split_once('>')) {
            word = rest;
        }
        for (open, close) in [('[', "]:"), (':', ":"), ('-', "-")] {
            if let Some((name, number)) =
                word.strip_suffix(close).and_then(|it| it.rsplit_once(open))
                && is_number(number)
            {
                word = name;
            }
        }
        let word = word.trim_matches(['[', ']', ':', '-']);
        let is_time = word.split([':', '.']).all(is_number) && word.matches('.').count() < 2;
        if word.is_empty()
            || is_time
            || LEVELS.contains(&word)
            || (word.len() <= 6 && NOISE.split(' ').any(|noise| noise == word))
        {
            continue;
        }
        if !source.is_empty() {
            source.push(' ');
        }
        source.push_str(word);
    }
}
