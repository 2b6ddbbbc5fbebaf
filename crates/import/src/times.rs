//! Parses timestamps in common formats.

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime};
use history::source::printable;

pub(crate) const DAY_NS: i64 = 86_400_000_000_000;

/// Upper bound for epoch seconds, around the year 5000. Larger numbers must be in a finer unit.
const MAX_SECONDS: i128 = 100_000_000_000;

/// Parses a timestamp into nanoseconds since the Unix epoch. Assumes UTC if there is no time zone,
/// since only differences between timestamps matter.
///
/// # Errors
/// Fails if the timestamp is unrecognized, ambiguous or out of range.
pub fn time(text: &str) -> Result<i64, String> {
    let text = text.trim();
    if let Ok(known) = DateTime::parse_from_rfc3339(text) {
        return nanoseconds(known.timestamp_nanos_opt(), text);
    }
    if let Some(time_ns) = number(text) {
        return Ok(time_ns);
    }
    for form in ["%Y-%m-%d %H:%M:%S%.f", "%B %d, %Y @ %H:%M:%S%.f", "%B %d, %Y %H:%M:%S%.f"] {
        if let Ok(known) = NaiveDateTime::parse_from_str(text, form) {
            return nanoseconds(known.and_utc().timestamp_nanos_opt(), text);
        }
    }
    // log4j uses a comma as the decimal separator.
    let plain = text.replace(',', ".");
    if let Ok(known) = DateTime::parse_from_rfc3339(&plain.replacen(' ', "T", 1)) {
        return nanoseconds(known.timestamp_nanos_opt(), text);
    }
    for form in [
        "%Y-%m-%dT%H:%M:%S%.f%z",
        "%Y-%m-%d %H:%M:%S%.f%#z",
        "%Y-%m-%d %H:%M:%S%.f %z",
        "%d/%b/%Y:%H:%M:%S %z",
    ] {
        if let Ok(known) = DateTime::parse_from_str(&plain, form) {
            return nanoseconds(known.timestamp_nanos_opt(), text);
        }
    }
    let utc = plain.trim_end_matches(" UTC").trim_end_matches('Z');
    if let Some((day, hour)) = utc.split_once(['T', ' '])
        && day.contains(['-', '/', '.'])
        && !day.ends_with('.')
        && !is_time_of_day(day)
    {
        let at = date(day)?.and_time(time_of_day(hour.trim())?);
        return nanoseconds(at.and_utc().timestamp_nanos_opt(), text);
    }
    if let Ok(hour) = time_of_day(utc) {
        let at = NaiveDateTime::new(NaiveDate::default(), hour);
        return nanoseconds(at.and_utc().timestamp_nanos_opt(), text);
    }
    let known = DateTime::parse_from_rfc2822(text).map_err(|_| unknown(text))?;
    nanoseconds(known.timestamp_nanos_opt(), text)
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
        assert_eq!(time("00:00:01"), Ok(1_000_000_000));
    }

    #[test]
    fn ambiguous_or_invalid_timestamps_are_rejected() {
        for (text, cause) in [
            ("03/04/2026 10:00", "ambiguous"),
            ("2026-13-01 10:00", "invalid date"),
            ("yesterday", "invalid time"),
            ("", "invalid time"),
            ("12:61", "invalid time"),
        ] {
            assert!(time(text).unwrap_err().contains(cause), "{text}: {:?}", time(text));
        }
    }
}
