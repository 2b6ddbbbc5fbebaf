//! Checks a long history in bounded memory, by running the checkers on one window at a time.
//!
//! A window is a history of its own. It has the operations that completed in one period, the
//! consumers' positions at its start, and what the final reads returned for its records. Each send
//! is in exactly one window, so the ledgers add up.
//!
//! | file | purpose |
//! |---|---|
//! | `window.rs` | the events of one window |
//! | `splitter.rs` | assigns events to windows, and carries state between them |
//! | `sent_values.rs` | the values that earlier windows sent |
//! | `tail.rs` | an index of the final reads |
//! | `totals.rs` | statistics of the whole history |
//! | `merge.rs` | combines the windows' verdicts |

mod merge;
mod sent_values;
mod splitter;
mod tail;
#[cfg(test)]
mod tests;
mod totals;
mod window;

use std::io::{self, BufRead, Seek};

use history::{History, ReadError};

use crate::judge::{self, Options};
use crate::verdict::Verdict;
use splitter::Splitter;
use tail::Tail;
use totals::Totals;
use window::{Window, polled, read_event};

/// The size that a polled record can add to a window, as its final read and its send.
const POLLED_RECORD_BYTES: u64 = 128;

/// The parameters of [`check_in_windows`].
#[derive(Clone, Copy, Debug)]
pub struct Windowing {
    /// The index of the first event after the workload stopped. The closing writes, log bounds,
    /// retention changes and final reads follow it.
    pub tail_index: u64,
    /// The approximate size of each window as a history file.
    pub window_bytes: u64,
}

/// A window that was checked.
pub struct CheckedWindow {
    /// The window as a history file.
    pub text: Vec<u8>,
    pub history: History,
    pub verdict: Verdict,
    /// For each event, its index in the whole history.
    pub origins: Vec<u64>,
}

/// Checks an uncompressed history of single-record sends and polls, without faults, transactions
/// or offset commits. Memory is bounded if each partition's values count up without gaps. `visit`
/// receives each window.
///
/// # Errors
/// Fails on an I/O error or a malformed line, or if `visit` fails.
pub fn check_in_windows(
    mut input: impl BufRead + Seek,
    windowing: Windowing,
    mut visit: impl FnMut(CheckedWindow) -> io::Result<()>,
) -> Result<Verdict, ReadError> {
    let tail = Tail::index(&mut input, windowing.tail_index)?;
    let (mut splitter, mut totals) = (Splitter::default(), Totals::default());
    let (mut verdict, mut line, mut position) = (Verdict::default(), Vec::new(), 0_u64);
    loop {
        input.seek(io::SeekFrom::Start(position))?;
        let mut end = position.saturating_add(windowing.window_bytes.max(1));
        let mut window = splitter.begin()?;
        while position < tail.start && (position < end || !splitter.has_begun) {
            let event = read_event(&mut input, &mut line)?;
            position += line.len() as u64;
            let records: usize = polled(&event).map(|(_, records)| records.len()).sum();
            end = end.saturating_sub(records as u64 * POLLED_RECORD_BYTES);
            splitter.add(event, &mut window, &mut totals)?;
        }
        let is_last = position >= tail.start;
        if is_last {
            for event in &tail.unshared {
                splitter.add(event.clone(), &mut window, &mut totals)?;
            }
            splitter.add_open_sends(&mut window)?;
        } else {
            tail.add_closing_writes(&mut window)?;
        }
        let sent = &splitter.sent;
        window.add_other_sends(|key, value| sent.contains(key, value, value))?;
        tail.add_final_reads(&mut input, &mut window, is_last.then_some(sent))?;
        // A later window may send a value of the final reads. The last one reports it if none did.
        window.add_other_sends(|key, value| !is_last || sent.contains(key, value, value))?;
        let checked = check(window)?;
        merge::add_window(&mut verdict, checked.verdict.clone(), &checked.origins, is_last);
        visit(checked)?;
        if let Some(inversion) = splitter.take_inversion() {
            let checked = check(inversion)?;
            merge::add_inversion(&mut verdict, checked.verdict, &checked.origins);
        }
        if is_last {
            verdict.stats = totals.into_stats(tail.events, tail.end_ns);
            return Ok(verdict);
        }
    }
}

fn check(window: Window) -> Result<CheckedWindow, ReadError> {
    let (text, origins) = window.into_history()?;
    let history = History::read(text.as_slice())?;
    Ok(CheckedWindow {
        verdict: judge::without_causes(&history, &Options::default()),
        text,
        history,
        origins,
    })
}
