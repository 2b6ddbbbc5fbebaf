//! Standard error for logs and the progress panel, without errors or unbounded waits.
//!
//! A closed terminal fails every write. A stalled SSH connection, Ctrl-S or a full pipe blocks it.
//! Neither may keep a run from healing its faults, so one thread does the writing. A caller waits
//! for that thread, which keeps its output in order with the rest of the process's. After one
//! timeout, callers only queue their output until the thread has caught up.

use std::io::{self, Write};
use std::mem::take;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;
use std::time::Duration;

use console::Term;
use indicatif::TermLike;

const STALL_TIMEOUT: Duration = Duration::from_millis(500);
/// Further output is dropped. `driver.log` has every line.
const MAX_QUEUED_BYTES: usize = 1 << 20;

/// `None` if the thread could not be started.
static STDERR: OnceLock<Option<Arc<Screen>>> = OnceLock::new();

/// Writes to standard error. The first call starts a thread.
pub(super) fn write(bytes: &[u8]) {
    match STDERR.get_or_init(|| Screen::start(io::stderr()).ok()) {
        Some(screen) => screen.write(bytes),
        None => drop(io::stderr().write_all(bytes)),
    }
}

/// Waits until all queued output has been written or has failed. Call it before the process exits.
pub fn drain() {
    if let Some(Some(screen)) = STDERR.get() {
        screen.drain();
    }
}

#[derive(Default)]
struct Screen {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    queued: Vec<u8>,
    /// True from a write until the thread has emptied the queue.
    is_busy: bool,
    is_stalled: bool,
}

impl Screen {
    fn start(mut output: impl Write + Send + 'static) -> io::Result<Arc<Self>> {
        let screen = Arc::new(Self::default());
        let shared = Arc::clone(&screen);
        thread::Builder::new().name("screen".into()).spawn(move || {
            loop {
                let _ = output.write_all(&shared.next());
            }
        })?;
        Ok(screen)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for the next bytes to write.
    fn next(&self) -> Vec<u8> {
        let mut state = self.lock();
        while state.queued.is_empty() {
            (state.is_busy, state.is_stalled) = (false, false);
            self.changed.notify_all();
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        take(&mut state.queued)
    }

    fn write(&self, bytes: &[u8]) {
        let mut state = self.lock();
        if state.queued.len() < MAX_QUEUED_BYTES {
            state.queued.extend_from_slice(bytes);
        }
        state.is_busy = true;
        self.changed.notify_all();
        let must_wait = |state: &mut State| state.is_busy && !state.is_stalled;
        let waited = self.changed.wait_timeout_while(state, STALL_TIMEOUT, must_wait);
        let (mut state, timeout) = waited.unwrap_or_else(PoisonError::into_inner);
        state.is_stalled |= timeout.timed_out();
    }

    fn drain(&self) {
        drop(self.changed.wait_while(self.lock(), |state| state.is_busy));
    }
}

/// The terminal of the progress panel. `indicatif` panics if a write to its own terminal fails.
#[derive(Debug, Default)]
pub(super) struct PanelTerminal {
    frame: Mutex<String>,
}

impl PanelTerminal {
    fn frame(&self) -> MutexGuard<'_, String> {
        self.frame.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn move_cursor(&self, cells: usize, direction: char) -> io::Result<()> {
        // Terminals take a count of 0 to mean 1.
        if cells == 0 { Ok(()) } else { self.write_str(&format!("\x1b[{cells}{direction}")) }
    }
}

impl TermLike for PanelTerminal {
    fn width(&self) -> u16 {
        Term::stderr().size().1
    }

    fn height(&self) -> u16 {
        Term::stderr().size().0
    }

    fn move_cursor_up(&self, lines: usize) -> io::Result<()> {
        self.move_cursor(lines, 'A')
    }

    fn move_cursor_down(&self, lines: usize) -> io::Result<()> {
        self.move_cursor(lines, 'B')
    }

    fn move_cursor_right(&self, columns: usize) -> io::Result<()> {
        self.move_cursor(columns, 'C')
    }

    fn move_cursor_left(&self, columns: usize) -> io::Result<()> {
        self.move_cursor(columns, 'D')
    }

    fn write_line(&self, text: &str) -> io::Result<()> {
        self.write_str(&format!("{text}\n"))
    }

    fn write_str(&self, text: &str) -> io::Result<()> {
        self.frame().push_str(text);
        Ok(())
    }

    fn clear_line(&self) -> io::Result<()> {
        self.write_str("\r\x1b[2K")
    }

    fn flush(&self) -> io::Result<()> {
        let frame = take(&mut *self.frame());
        write(frame.as_bytes());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[test]
    fn blocked_output_is_queued_up_to_a_limit_and_closed_output_is_dropped() {
        let (mut reader, writer) = io::pipe().unwrap();
        let screen = Screen::start(writer).unwrap();
        for byte in 0..40 {
            screen.write(&vec![byte; 100_000]);
        }
        assert!(screen.lock().queued.len() < 2 * MAX_QUEUED_BYTES);
        let mut first = vec![0; 500_000];
        reader.read_exact(&mut first).unwrap();
        assert!(first.is_sorted() && first.last() == Some(&4));
        drop(reader);
        screen.drain();
    }
}
