//! Parses timestamps in common formats.

use std::borrow::Cow;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime};
use history::source::printable;

pub(crate) const SECOND_NS: i64 = 1_000_000_000;
pub(crate) const HOUR_NS: i64 = 3600 * SECOND_NS;
pub(crate) const DAY_NS: i64 = 24 * HOUR_NS;

/// Upper bound for epoch seconds, around the year 5000. Larger numbers must be in a finer unit.
const MAX_SECONDS: i128 = 100_000_000_000;

/// Zone abbreviations that have one common meaning, with their minutes east of UTC.
const ZONES: &[(&str, i32)] = &[
    ("HST", -600),
    ("AKST", -540),
    ("AKDT PST", -480),
    ("PDT MST", -420),
    ("MDT", -360),
    ("CDT EST", -300),
    ("EDT", -240),
    ("BRT", -180),
    ("Z UT UTC utc GMT WET", 0),
    ("WEST BST CET", 60),
    ("CEST EET SAST", 120),
    ("EEST MSK", 180),
    ("HKT SGT AWST", 480),
    ("JST KST", 540),
    ("ACST", 570),
    ("AEST", 600),
    ("ACDT", 630),
    ("AEDT", 660),
    ("NZST", 720),
    ("NZDT", 780),
];

/// A time as it was printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timestamp {
    /// The printed time, read as if it were UTC.
    pub(crate) local_ns: i64,
    /// The printed zone, in seconds east of UTC.
    pub(crate) offset_s: Option<i32>,
}

impl Timestamp {
    /// Returns nanoseconds since the Unix epoch, using `default_offset_s` if there is no zone.
    pub(crate) fn wall_ns(self, default_offset_s: i32) -> i64 {
        let offset_s = i64::from(self.offset_s.unwrap_or(default_offset_s));
        let wall_ns = self.local_ns.saturating_sub(offset_s * SECOND_NS);
        // A time of day must not acquire a date.
        if (0..DAY_NS).contains(&self.local_ns) { wall_ns.rem_euclid(DAY_NS) } else { wall_ns }
    }

    /// Derives the zone from the Unix time of an event at about the same moment.
    pub(crate) fn offset_from(self, unix_s: i64) -> Option<i32> {
        /// Every time zone is a multiple of 15 minutes from UTC.
        const STEP_S: i64 = 15 * 60;
        const MAX_DELAY_S: i64 = 120;
        let difference_s = self.local_ns / SECOND_NS - unix_s;
        let offset_s = (difference_s + STEP_S / 2).div_euclid(STEP_S) * STEP_S;
        let is_plausible =
            offset_s.abs() <= 14 * 3600 && (difference_s - offset_s).abs() <= MAX_DELAY_S;
        i32::try_from(offset_s).ok().filter(|_| is_plausible)
    }
}

/// Parses `CEST`, `+02`, `-0530` or `GMT+02:00` into seconds east of UTC.
pub(crate) fn zone_offset_s(text: &str) -> Option<i32> {
    let Some((name, digits)) = text.split_once(['+', '-']) else {
        let zone = ZONES.iter().find(|(names, _)| names.split(' ').any(|name| name == text));
        return zone.map(|(_, minutes)| minutes * 60);
    };
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None if digits.len() == 4 => digits.split_at_checked(2)?,
        None => (digits, "0"),
    };
    let (hours, minutes) = (hours.parse::<u8>().ok()?, minutes.parse::<u8>().ok()?);
    let sign = if text.contains('-') { -1 } else { 1 };
    (["", "UTC", "utc", "GMT"].contains(&name) && hours < 24 && minutes < 60)
        .then(|| sign * (i32::from(hours) * 3600 + i32::from(minutes) * 60))
}

/// Parses a timestamp into nanoseconds since the Unix epoch. Assumes UTC if there is no time zone,
/// since only differences between timestamps matter.
///
/// # Errors
/// Fails if the timestamp is unrecognized, ambiguous or out of range.
pub fn time(text: &str) -> Result<i64, String> {
    timestamp(text).map(|time| time.wall_ns(0))
}

pub(crate) fn timestamp(text: &str) -> Result<Timestamp, String> {
    let text = text.trim();
    // A name may follow the offset, as in Java's `+02:00[Europe/Berlin]` and Go's `+0200 CEST`.
    let before_name = || {
        let (time, name) = text.rsplit_once(['[', ' '])?;
        with_offset(time).filter(|_| time.contains(':') && name.starts_with(char::is_uppercase))
    };
    if let Some(time_ns) = with_offset(text).or_else(before_name) {
        return Ok(Timestamp { local_ns: nanoseconds(time_ns, text)?, offset_s: Some(0) });
    }
    let (rest, offset_s) = split_zone(text)?;
    let local = without_zone(&rest)?.and_utc();
    Ok(Timestamp { local_ns: nanoseconds(local.timestamp_nanos_opt(), text)?, offset_s })
}

/// Parses Unix time, or a time with a numeric offset. The inner value is `None` if it is out of
/// range.
#[expect(clippy::option_option, reason = "an unknown format and an overflow differ")]
fn with_offset(text: &str) -> Option<Option<i64>> {
    if let Ok(known) = DateTime::parse_from_rfc3339(text) {
        return Some(known.timestamp_nanos_opt());
    }
    if let Some(time_ns) = number(text) {
        return Some(Some(time_ns));
    }
    if let Ok(known) = DateTime::parse_from_rfc2822(text) {
        return Some(known.timestamp_nanos_opt());
    }
    // Most local times end here, which saves trying each form.
    text.rsplit_once(['+', '-']).filter(|(time, _)| time.contains(':'))?;
    // log4j uses a comma as the decimal separator.
    let plain = text.replace(',', ".");
    let forms = [
        "%Y-%m-%dT%H:%M:%S%.f%#z",
        "%Y-%m-%d %H:%M:%S%.f%#z",
        "%Y-%m-%d %H:%M:%S%.f %z",
        "%d/%b/%Y:%H:%M:%S %z",
    ];
    let known = forms.iter().find_map(|form| DateTime::parse_from_str(&plain, form).ok())?;
    Some(known.timestamp_nanos_opt())
}

/// Removes the name of a zone, which is the last word or, in Java's `Date`, precedes the year.
fn split_zone(text: &str) -> Result<(Cow<'_, str>, Option<i32>), String> {
    let mut words = text.rsplitn(3, ' ');
    let (last, previous) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let is_year = last.len() == 4 && last.parse::<u16>().is_ok();
    let zone = if is_year { previous } else { last };
    if let Some(offset_s) = zone_offset_s(zone)
        && let Some((before, after)) = text.rsplit_once(&format!(" {zone}"))
    {
        return Ok(([before, after].concat().into(), Some(offset_s)));
    }
    if (3..=5).contains(&zone.len()) && zone.bytes().all(|byte| byte.is_ascii_uppercase()) {
        return Err(format!(
            "the time zone `{zone}` is ambiguous or unknown; write it as an offset such as +02:00"
        ));
    }
    Ok(text.strip_suffix('Z').map_or((text.into(), None), |rest| (rest.into(), Some(0))))
}

fn without_zone(text: &str) -> Result<NaiveDateTime, String> {
    let forms = [
        "%Y-%m-%d %H:%M:%S%.f",
        "%B %d, %Y @ %H:%M:%S%.f",
        "%B %d, %Y %H:%M:%S%.f",
        "%a %b %d %H:%M:%S %Y",
    ];
    if let Some(at) = forms.iter().find_map(|form| NaiveDateTime::parse_from_str(text, form).ok()) {
        return Ok(at);
    }
    let plain = text.replace(',', ".");
    if let Some((day, hour)) = plain.split_once(['T', ' '])
        && day.contains(['-', '/', '.'])
        && !day.ends_with('.')
        && !is_time_of_day(day)
    {
        return Ok(date(day)?.and_time(time_of_day(hour.trim())?));
    }
    let hour = time_of_day(&plain).map_err(|_| unknown(text))?;
    Ok(NaiveDateTime::new(NaiveDate::default(), hour))
}

/// Returns true if `text` starts with an hour rather than a date.
pub(crate) fn is_time_of_day(text: &str) -> bool {
    text.find(':').is_some_and(|digits| digits <= 2)
}

fn unknown(text: &str) -> String {
    format!(
        "invalid time `{}`: expected ISO 8601, such as 2026-12-20T14:57:42.123Z, or Unix time",
        printable(text)
    )
}

fn nanoseconds(known: Option<i64>, text: &str) -> Result<i64, String> {
    known.ok_or_else(|| format!("the time `{}` is out of range", printable(text)))
}

/// Parses a numeric epoch timestamp, inferring the unit from its magnitude.
fn number(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
    let is_number = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    if whole.is_empty() || !is_number(whole) || !is_number(fraction) || text.ends_with(['.', ',']) {
        return None;
    }
    let whole: i128 = whole.parse().ok()?;
    let unit = [1_000_000_000, 1_000_000, 1_000, 1]
        .into_iter()
        .find(|unit| whole < MAX_SECONDS * (1_000_000_000 / unit))?;
    let digits = fraction.bytes().chain([b'0'; 9]).take(9);
    let billionths = digits.fold(0, |sum, digit| sum * 10 + i128::from(digit - b'0'));
    let parts = billionths * unit / 1_000_000_000;
    i64::try_from(whole * unit + parts).ok()
}

fn time_of_day(text: &str) -> Result<NaiveTime, String> {
    let afternoon = ["%I:%M:%S%.f %p", "%I:%M %p"].into_iter();
    let mut forms = ["%H:%M:%S%.f", "%H:%M"].into_iter().chain(afternoon);
    forms.find_map(|form| NaiveTime::parse_from_str(text, form).ok()).ok_or_else(|| unknown(text))
}

/// Parses a date that starts with the year or has an unambiguous order of day and month.
fn date(text: &str) -> Result<NaiveDate, String> {
    let parts: Vec<u32> = text.split(['-', '/', '.']).map_while(|part| part.parse().ok()).collect();
    let &[first, second, third] = parts.as_slice() else { return Err(unknown(text)) };
    let of = |year: u32, month: u32, day: u32| {
        let date = NaiveDate::from_ymd_opt(i32::try_from(year).unwrap_or(0), month, day);
        date.ok_or_else(|| format!("invalid date `{}`", printable(text)))
    };
    if first > 31 {
        return of(first, second, third);
    }
    // Dot-separated dates are always day.month.year.
    match (first > 12, second > 12) {
        _ if text.contains('.') => of(third, second, first),
        (true, _) => of(third, second, first),
        (_, true) => of(third, first, second),
        _ if first == second => of(third, first, second),
        _ => Err(format!("the date `{}` is ambiguous; write it as YYYY-MM-DD", printable(text))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_formats_parse_to_same_instant() {
        let expected = 1_797_778_662_123_000_000;
        for text in [
            "2026-12-20T14:57:42.123Z",
            "2026-12-20T14:57:42.123",
            "2026-12-20 14:57:42.123",
            "2026-12-20 14:57:42,123",
            "2026-12-20T15:57:42.123+01:00",
            "2026-12-20 15:57:42.123 +0100",
            "2026-12-20 14:57:42.123 UTC",
            "2026-12-20 14:57:42.123 GMT",
            "2026-12-20 15:57:42,123 CET",
            "2026-12-20 06:57:42.123 PST",
            "2026-12-20 20:27:42.123 GMT+05:30",
            "2026-12-20 22:57:42.123 +0800 CST",
            "2026-12-20T15:57:42.123+01:00[Europe/Berlin]",
            "Dec 20, 2026 @ 09:57:42.123 EST",
            "2026/12/20 14:57:42.123",
            "20.12.2026 14:57:42.123",
            "12/20/2026 02:57:42.123 PM",
            "Dec 20, 2026 @ 14:57:42.123",
            "1797778662.123",
            "1797778662123",
            "1797778662123000",
            "1797778662123000000",
            " 1797778662123 ",
        ] {
            assert_eq!(time(text), Ok(expected), "{text}");
        }
        assert_eq!(time("Sun Dec 20 15:57:42 CET 2026"), Ok(expected - 123_000_000));
        assert_eq!(time("00:00:01"), Ok(SECOND_NS));
        assert_eq!(time("09:00:00.000 GMT"), Ok(9 * HOUR_NS));
        assert_eq!(time("01:00:00 CEST"), Ok(23 * HOUR_NS));
    }

    #[test]
    fn ambiguous_or_invalid_timestamps_are_rejected() {
        for (text, cause) in [
            ("03/04/2026 10:00", "ambiguous"),
            ("2026-13-01 10:00", "invalid date"),
            ("2026-12-20 10:00:00 IST", "ambiguous"),
            ("yesterday", "invalid time"),
            ("", "invalid time"),
            ("12:61", "invalid time"),
        ] {
            assert!(time(text).unwrap_err().contains(cause), "{text}: {:?}", time(text));
        }
    }
}
