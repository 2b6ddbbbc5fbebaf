//! Timestamps of broker logs. Kafka's default log4j layout prints local time without a zone.

use chrono::{FixedOffset, NaiveDateTime};

use super::fields::number;
use crate::ImportError;

const SECOND_NS: i64 = 1_000_000_000;
/// Every time zone is a multiple of 15 minutes from UTC.
const ZONE_STEP_S: i64 = 15 * 60;
const MAX_OFFSET_S: i64 = 14 * 3600;
/// The maximum difference between a Unix time quoted in a message and the line's timestamp, for the
/// pair to be used to derive the time zone.
const MAX_ANCHOR_AGE_S: i64 = 120;
/// The longest prefix, such as a container name, that may precede the timestamp.
const MAX_PREFIX_BYTES: usize = 160;

/// The timestamp of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Timestamp {
    /// The printed time, read as if it were UTC.
    pub(super) local_ns: i64,
    /// The printed zone, in seconds east of UTC.
    pub(super) offset_s: Option<i32>,
}

impl Timestamp {
    /// Splits `line` into the text before its timestamp, the timestamp, and the text after it.
    pub(super) fn split(line: &str) -> Option<(&str, Self, &str)> {
        let start = line.as_bytes().windows(17).take(MAX_PREFIX_BYTES).position(|bytes| {
            bytes[0].is_ascii_digit() && [bytes[4], bytes[7], bytes[13], bytes[16]] == *b"--::"
        })?;
        let (prefix, text) = line.split_at(start);
        let (time, mut rest) = ["%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M:%S"]
            .iter()
            .find_map(|format| NaiveDateTime::parse_and_remainder(text, format).ok())?;
        let mut local_ns = time.and_utc().timestamp_nanos_opt()?;
        if let Some(fraction) = rest.strip_prefix([',', '.']) {
            rest = fraction.trim_start_matches(|c: char| c.is_ascii_digit());
            let digits = &fraction[..fraction.len() - rest.len()];
            local_ns = local_ns.checked_add(format!("{digits:0<9.9}").parse().ok()?)?;
        }
        let zone = rest.trim_start().split([']', ' ']).next().unwrap_or_default();
        Some((prefix, Self { local_ns, offset_s: utc_offset(zone) }, rest))
    }

    /// Returns nanoseconds since the Unix epoch, using `default_offset_s` if there is no zone.
    pub(super) fn wall_ns(self, default_offset_s: i32) -> i64 {
        let offset_s = i64::from(self.offset_s.unwrap_or(default_offset_s));
        self.local_ns.saturating_sub(offset_s * SECOND_NS)
    }

    /// Derives the log's time zone from a message that contains a recent Unix time.
    pub(super) fn implied_offset_s(self, message: &str) -> Option<i32> {
        let labels = ["Kafka startTimeMs: ", "lastCaughtUpTimeMs: "];
        let unix_ms: i64 = labels.iter().find_map(|label| number(message, label))?;
        let difference_s = self.local_ns / SECOND_NS - unix_ms / 1000;
        let offset_s = (difference_s + ZONE_STEP_S / 2).div_euclid(ZONE_STEP_S) * ZONE_STEP_S;
        let is_plausible =
            offset_s.abs() <= MAX_OFFSET_S && (difference_s - offset_s).abs() <= MAX_ANCHOR_AGE_S;
        i32::try_from(offset_s).ok().filter(|_| is_plausible)
    }
}

fn utc_offset(text: &str) -> Option<i32> {
    let offset = ["UTC", "utc", "GMT", "Z"].iter().find_map(|zone| text.strip_prefix(zone));
    let offset = match offset.unwrap_or(text) {
        "" if !text.is_empty() => return Some(0),
        hours if hours.len() == 3 => format!("{hours}00"),
        full if full.len() <= 6 => full.to_owned(),
        _ => return None,
    };
    offset.parse::<FixedOffset>().ok().map(|offset| offset.local_minus_utc())
}

/// Parses `UTC`, `+02:00`, `-0530` or `+02` into seconds east of UTC.
pub fn parse_utc_offset(text: &str) -> Result<i32, ImportError> {
    utc_offset(text.trim())
        .ok_or_else(|| ImportError::new(text, None, "expected UTC or an offset such as +02:00"))
}

/// Formats an offset as in `UTC+02:00`.
pub(super) fn zone_name(offset_s: i32) -> String {
    FixedOffset::east_opt(offset_s).map_or_else(String::new, |offset| format!("UTC{offset}"))
}
