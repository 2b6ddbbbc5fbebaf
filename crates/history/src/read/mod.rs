//! Parses a history file into operations.
//!
//! The input is split into chunks of complete lines, which are parsed in parallel. [`assemble`]
//! merges them in order and detects errors that span lines: index gaps, unmatched completions and
//! reused processes.

mod assemble;
mod chunk;
mod events;
mod fast;
mod line;
mod observed;
mod processes;
mod records;
mod saved;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::io::{self, Read};
use std::panic::catch_unwind;
use std::sync::atomic::Ordering;
use std::sync::mpsc;
use std::thread;

use memchr::memrchr;

use crate::error::ReadError;
use crate::operations::History;
use assemble::Assembly;
use chunk::Chunk;
pub use line::LineError;
pub use saved::{MAX_LINE_BYTES, decoded};

/// Large enough to amortize the handoff between threads, and small enough to fit in the CPU cache
/// and keep memory use low.
const CHUNK_BYTES: usize = 1 << 20;
/// The number of parser threads.
const SIDE_BY_SIDE: usize = 2;

impl History {
    /// Reads a plain, zstd or gzip history, encoded as UTF-8 or as UTF-16 with a byte order mark. A
    /// truncated last line or compressed stream produces a warning, and the preceding events are
    /// kept.
    ///
    /// # Errors
    /// Fails on an I/O error or a malformed line.
    pub fn read(input: impl Read) -> Result<Self, ReadError> {
        let (text, cut) = decoded(input)?;
        let mut history = read_lines(text)?;
        if cut.load(Ordering::Relaxed) {
            let warning = "the compressed file is truncated; only its readable part was checked";
            history.warnings.push(warning.to_owned());
        }
        Ok(history)
    }
}

fn read_lines(input: impl Read) -> Result<History, ReadError> {
    let mut cutter = Cutter::new(input);
    let mut assembly = Assembly::default();
    // Starting threads would cost more than parsing a short history.
    if let Some(text) = cutter.next()? {
        let chunk = catch_unwind(|| Chunk::parse(&text)).map_err(|_| panicked())?;
        assembly.add(&chunk, text.ends_with(b"\n"))?;
        cutter.give_back(text);
    }
    let mut next = cutter.next()?;
    if next.is_none() {
        return Ok(assembly.finish());
    }
    thread::scope(|scope| {
        // Each parser thread runs until its channel closes, so it can reuse its memory.
        let parsers: Vec<_> = (0..SIDE_BY_SIDE)
            .map(|_| {
                let (texts, to_parse) = mpsc::channel::<Vec<u8>>();
                let (done, parsed) = mpsc::channel();
                scope.spawn(move || {
                    for text in to_parse {
                        // Returning closes the channel, which signals the panic to the receiver.
                        let Ok(chunk) = catch_unwind(|| Chunk::parse(&text)) else { return };
                        if done.send((chunk, text)).is_err() {
                            return;
                        }
                    }
                });
                (texts, parsed)
            })
            .collect();
        // Pending chunks in file order: the result channel, and whether the chunk ends with a
        // newline.
        let mut under_way = VecDeque::new();
        let mut turns = parsers.iter().cycle();
        loop {
            while under_way.len() < 2 * SIDE_BY_SIDE
                && let Some(text) = next.take()
            {
                next = cutter.next()?;
                let Some((texts, parsed)) = turns.next() else { break };
                under_way.push_back((parsed, text.ends_with(b"\n")));
                texts.send(text).map_err(|_| panicked())?;
            }
            let Some((parsed, ended)) = under_way.pop_front() else { break };
            let (chunk, text) = parsed.recv().map_err(|_| panicked())?;
            cutter.give_back(text);
            assembly.add(&chunk, ended)?;
        }
        Ok(assembly.finish())
    })
}

fn panicked() -> io::Error {
    io::Error::other("a parser thread panicked")
}

/// Splits its input into chunks of complete lines. Only the last chunk may lack a final newline.
struct Cutter<R> {
    input: R,
    /// The partial line carried over to the next chunk.
    begun: Vec<u8>,
    spare: Vec<Vec<u8>>,
    ended: bool,
}

impl<R: Read> Cutter<R> {
    fn new(input: R) -> Self {
        Self { input, begun: Vec::new(), spare: Vec::new(), ended: false }
    }

    fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        if self.ended {
            return Ok(None);
        }
        let mut text = self.spare.pop().unwrap_or_default();
        text.clear();
        text.append(&mut self.begun);
        loop {
            let before = text.len();
            let read = (&mut self.input).take(CHUNK_BYTES as u64).read_to_end(&mut text)?;
            if read == 0 {
                self.ended = true;
                return Ok((!text.is_empty()).then_some(text));
            }
            // Keep reading if a line is longer than a chunk.
            if let Some(end) = memrchr(b'\n', &text[before..]) {
                self.begun.extend_from_slice(&text[before + end + 1..]);
                text.truncate(before + end + 1);
                return Ok(Some(text));
            }
        }
    }

    /// Recycles a buffer.
    fn give_back(&mut self, text: Vec<u8>) {
        self.spare.push(text);
    }
}
