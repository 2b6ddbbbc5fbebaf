//! Parses duration flags and converts them to milliseconds.

use std::time::Duration;

use crate::process::exit::Failure;

/// Parses a duration such as `60s`, `5min` or `1h 30min`.
pub fn duration(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text.trim())
        .map_err(|_| "write a number with its unit, such as 60s, 5min or 500ms".to_owned())
}

/// Converts the value of `flag` to milliseconds, rejecting values outside 1 ms to 31 days.
pub fn millis(flag: &str, duration: Duration) -> Result<u64, Failure> {
    match millis_or_zero(flag, duration)? {
        0 => Err(Failure::usage(format!("{flag}: must be at least 1ms"))),
        ms => Ok(ms),
    }
}

/// Like [`millis`], but accepts zero.
pub(crate) fn millis_or_zero(flag: &str, duration: Duration) -> Result<u64, Failure> {
    /// 31 days. Keeps nanosecond and deadline arithmetic clear of overflow.
    const MAX_MS: u128 = 31 * 24 * 3_600_000;
    match duration.as_millis() {
        ms if ms <= MAX_MS => Ok(u64::try_from(ms).unwrap_or(u64::MAX)),
        _ => Err(Failure::usage(format!("{flag}: must be at most 31 days"))),
    }
}

/// Like [`millis_or_zero`], but returns the `u32` that client configs use.
pub(crate) fn small_millis(flag: &str, duration: Duration) -> Result<u32, Failure> {
    u32::try_from(millis_or_zero(flag, duration)?)
        .map_err(|_| Failure::usage(format!("{flag}: is too long")))
}

/// Converts a measured duration to whole milliseconds.
pub fn as_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
