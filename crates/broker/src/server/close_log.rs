//! Logs why the broker closes connections, at a limited rate. A client that repeats an invalid
//! request can reconnect a thousand times a second.

use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::{debug, warn};

const WINDOW: Duration = Duration::from_secs(10);
const MAX_WARNINGS_PER_WINDOW: u32 = 10;

#[derive(Debug, Default)]
pub(super) struct CloseLog(Mutex<Window>);

#[derive(Debug, Default)]
struct Window {
    started: Option<Instant>,
    warnings: u32,
    suppressed: u64,
}

impl Window {
    /// Returns the number of warnings that were suppressed since the last one, or `None` if this
    /// one must be suppressed too.
    fn admit(&mut self, now: Instant) -> Option<u64> {
        if self.started.is_none_or(|started| now - started >= WINDOW) {
            (self.started, self.warnings) = (Some(now), 0);
        }
        if self.warnings == MAX_WARNINGS_PER_WINDOW {
            self.suppressed += 1;
            return None;
        }
        self.warnings += 1;
        Some(std::mem::take(&mut self.suppressed))
    }
}

impl CloseLog {
    pub(super) fn closed(&self, peer: SocketAddr, listener: &str, reason: &str) {
        let admitted = self.0.lock().unwrap_or_else(PoisonError::into_inner).admit(Instant::now());
        if let Some(suppressed) = admitted {
            let suppressed = (suppressed > 0).then_some(suppressed);
            warn!(%peer, listener, reason, suppressed, "connection closed");
        } else {
            debug!(%peer, listener, reason, "connection closed");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_warning_of_the_next_window_counts_the_suppressed_ones() {
        let (mut window, start) = (Window::default(), Instant::now());
        assert_eq!((0..25).filter_map(|_| window.admit(start)).collect::<Vec<_>>(), [0; 10]);
        assert_eq!(window.admit(start + WINDOW / 2), None);
        assert_eq!([(); 2].map(|()| window.admit(start + WINDOW)), [Some(16), Some(0)]);
    }
}
