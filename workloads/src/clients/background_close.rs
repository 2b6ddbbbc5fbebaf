//! Dropping clients without waiting for them.

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// Drops clients on background threads, because closing a librdkafka client can block for a long
/// time on unresponsive brokers. Clones share the count of clients that are still closing.
#[derive(Clone, Default)]
pub struct BackgroundClose(Arc<(Mutex<usize>, Condvar)>);

impl BackgroundClose {
    /// Drops `client` on another thread.
    pub fn close<T: Send + 'static>(&self, client: T) {
        self.change(1);
        let shared = self.clone();
        let thread = thread::Builder::new().name("client-drop".to_owned()).spawn(move || {
            drop(client);
            shared.change(-1);
        });
        if let Err(error) = thread {
            // The closure, and the client in it, is dropped by the failed spawn.
            tracing::warn!(%error, "cannot start a thread to close a client; closed it in place");
            self.change(-1);
        }
    }

    fn change(&self, by: isize) {
        let mut open = self.0.0.lock().unwrap_or_else(PoisonError::into_inner);
        *open = open.saturating_add_signed(by);
        self.0.1.notify_all();
    }

    /// Waits up to `limit` for all clients to close. Returns the number still closing.
    pub fn wait(&self, limit: Duration) -> usize {
        let until = Instant::now() + limit;
        let mut open = self.0.0.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            let left = until.saturating_duration_since(Instant::now());
            if *open == 0 || left.is_zero() {
                return *open;
            }
            open = self.0.1.wait_timeout(open, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_is_counted_until_its_drop_returns() {
        struct Slow(std::sync::mpsc::Receiver<()>);
        impl Drop for Slow {
            fn drop(&mut self) {
                let _ended = self.0.recv();
            }
        }
        let (release, wait) = std::sync::mpsc::channel();
        let closing = BackgroundClose::default();
        closing.close(Slow(wait));
        assert_eq!(closing.wait(Duration::from_millis(1)), 1);
        drop(release);
        assert_eq!(closing.wait(Duration::from_secs(30)), 0);
    }
}
