//! The wall clock and the monotonic clock.
//!
//! Tests can skew or step a node's wall clock with `clock.offset.file`. Timeouts must never use the
//! wall clock.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI64, Ordering};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use replication::types::Millis;
use tokio::time::Instant;
use tracing::info;

/// Poll interval for the offset file.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

static OFFSET_MS: AtomicI64 = AtomicI64::new(0);

#[cfg(test)]
thread_local! {
    /// The time of both clocks in epoch ms, while this thread runs a simulation.
    pub(crate) static SIMULATED_MS: std::cell::Cell<Option<i64>> = const { std::cell::Cell::new(None) };
}

/// Returns the monotonic time since the first call. Uses tokio's clock, which tests can pause.
pub fn now() -> Millis {
    static ORIGIN: OnceLock<Instant> = OnceLock::new();
    #[cfg(test)]
    if let Some(now_ms) = SIMULATED_MS.get() {
        return Millis(now_ms.unsigned_abs());
    }
    let origin = *ORIGIN.get_or_init(Instant::now);
    Millis(u64::try_from(origin.elapsed().as_millis()).unwrap_or(u64::MAX))
}

/// Returns the wall-clock time in epoch milliseconds, as used in record timestamps.
pub fn wall_ms() -> i64 {
    #[cfg(test)]
    if let Some(now_ms) = SIMULATED_MS.get() {
        return now_ms;
    }
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let machine_ms = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
    machine_ms.saturating_add(OFFSET_MS.load(Ordering::Relaxed))
}

/// Spawns a thread that polls `path` for the wall clock offset, in signed seconds such as `+12.5`
/// or `-3`. A missing or malformed file leaves the offset unchanged.
///
/// # Errors
///
/// Fails if the thread cannot be spawned.
pub(crate) fn follow_offset(path: PathBuf) -> std::io::Result<()> {
    reload_offset(&path);
    let follow = move || {
        loop {
            thread::sleep(POLL_INTERVAL);
            reload_offset(&path);
        }
    };
    thread::Builder::new().name("clock".to_owned()).spawn(follow).map(drop)
}

fn reload_offset(path: &Path) {
    let Ok(text) = fs::read_to_string(path) else { return };
    // Keep the current offset if parsing fails: the file is briefly empty while it is rewritten.
    let Some(offset_ms) = offset_ms(&text) else { return };
    let before_ms = OFFSET_MS.swap(offset_ms, Ordering::Relaxed);
    if before_ms != offset_ms {
        info!(before_ms, offset_ms, "wall clock offset changed");
    }
}

/// Parses signed seconds, such as `+12.5`, into milliseconds.
fn offset_ms(text: &str) -> Option<i64> {
    let seconds: f64 = text.trim().parse().ok().filter(|seconds: &f64| seconds.is_finite())?;
    #[expect(clippy::cast_possible_truncation, reason = "casts from floats saturate")]
    Some((seconds * 1_000.0).round() as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offset_is_parsed_as_signed_seconds() {
        assert_eq!(offset_ms("+12.5\n"), Some(12_500));
        assert_eq!(offset_ms("-3"), Some(-3_000));
        for text in ["", "soon", "+12s", "nan", "inf"] {
            assert_eq!(offset_ms(text), None, "{text}");
        }
    }

    /// Returns true if a one-hour wait has elapsed after only tokio's clock advances by a day.
    async fn wait_expires() -> bool {
        let started = now();
        tokio::time::advance(Duration::from_hours(24)).await;
        now().since(started) >= 3_600_000
    }

    #[tokio::test(start_paused = true)]
    async fn monotonic_clock_is_independent_of_wall_clock() {
        assert!(wait_expires().await);
    }
}
