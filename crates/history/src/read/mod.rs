//! Parses a history file into operations.
//!
//! The input is split into chunks of complete lines, which are parsed in parallel. [`assemble`]
//! merges them in order and detects errors that span lines: index gaps, unmatched completions and
//! reused processes.

mod assemble;
mod chunk;
mod column;
pub(crate) mod error;
mod events;
mod fast;
mod line;
mod observed;
mod parse;
mod processes;
mod records;
mod samples;
mod saved;
mod scanner;
#[cfg(test)]
mod tests;
mod version;

use std::collections::VecDeque;
use std::io::{self, Read};
use std::panic::catch_unwind;
use std::sync::atomic::Ordering;
use std::sync::mpsc;

use memchr::memrchr;
use rayon::{ThreadBuilder, ThreadPool, ThreadPoolBuilder};

use crate::model::operations::History;
use crate::read::error::ReadError;
use assemble::Assembly;
use chunk::Chunk;
pub use saved::{MAX_LINE_BYTES, decoded};

/// The target size of a chunk. It is large enough to amortize the handoff between threads, and
/// small enough to fit in the CPU cache and keep memory use low.
const CHUNK_BYTES: usize = 1 << 19;
const MIN_READ_BYTES: usize = 1 << 13;
/// The number of chunks read ahead for each parser thread.
const CHUNKS_PER_THREAD: usize = 3;

impl History {
    /// Reads a plain, zstd or gzip history, encoded as UTF-8 or as UTF-16 with a byte order mark. A
    /// truncated last line or compressed stream produces a warning, and the preceding events are
    /// kept.
    ///
    /// # Errors
    /// Fails on an I/O error, a malformed line, a higher version or a lost event.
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
    let mut splitter = Splitter::new(input);
    let mut assembly = Assembly::default();
    // Parse the first chunks on this thread, because starting threads would cost more than parsing
    // a short history.
    for _ in 0..3 {
        let Some(text) = splitter.next()? else { return assembly.finish() };
        assembly.add(parse(&text)?, text.ends_with(b"\n"))?;
        splitter.recycle(text);
    }
    // The pool is scoped because a process with threads cannot enter a user namespace.
    let pooled = ThreadPoolBuilder::new()
        .build_scoped(ThreadBuilder::run, |pool| read_parallel(pool, &mut splitter, &mut assembly));
    if let Ok(result) = pooled {
        return result.and_then(|()| assembly.finish());
    }
    // A process that has created a pid namespace cannot start threads.
    while let Some(text) = splitter.next()? {
        assembly.add(parse(&text)?, text.ends_with(b"\n"))?;
    }
    assembly.finish()
}

/// Parses chunks on `pool`, while this thread reads ahead and merges the results in order.
fn read_parallel(
    pool: &ThreadPool,
    splitter: &mut Splitter<impl Read>,
    assembly: &mut Assembly,
) -> Result<(), ReadError> {
    let mut pending = VecDeque::new();
    loop {
        while pending.len() < CHUNKS_PER_THREAD * pool.current_num_threads()
            && let Some(text) = splitter.next()?
        {
            let (sender, receiver) = mpsc::sync_channel(1);
            // Ignore a send error: the receiver is gone only if an earlier chunk was malformed.
            pool.spawn(move || drop(sender.send((parse(&text), text))));
            pending.push_back(receiver);
        }
        let Some(receiver) = pending.pop_front() else { return Ok(()) };
        let (chunk, text) = receiver.recv().map_err(io::Error::other)?;
        assembly.add(chunk?, text.ends_with(b"\n"))?;
        splitter.recycle(text);
    }
}

fn parse(text: &[u8]) -> io::Result<Chunk> {
    catch_unwind(|| Chunk::parse(text)).map_err(|_| io::Error::other("the parser panicked"))
}

/// Splits its input into chunks of complete lines. Only the last chunk may lack a final newline.
struct Splitter<R> {
    input: R,
    /// The partial line carried over to the next chunk.
    partial: Vec<u8>,
    spare: Vec<Vec<u8>>,
    ended: bool,
}

impl<R: Read> Splitter<R> {
    fn new(input: R) -> Self {
        Self { input, partial: Vec::new(), spare: Vec::new(), ended: false }
    }

    fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        if self.ended {
            return Ok(Some(std::mem::take(&mut self.partial)).filter(|last| !last.is_empty()));
        }
        let mut text = self.spare.pop().unwrap_or_default();
        // Overwrite the recycled buffer, because clearing it would require zeroing it again.
        let mut filled = self.partial.len();
        text.resize(filled + text.len().clamp(MIN_READ_BYTES, CHUNK_BYTES), 0);
        text[..filled].copy_from_slice(&self.partial);
        self.partial.clear();
        loop {
            let limit = text.len().min(filled + CHUNK_BYTES);
            match self.input.read(&mut text[filled..limit]) {
                Ok(0) => {
                    self.ended = true;
                    // An unterminated last line is a chunk of its own, as only it may be truncated.
                    let end = memrchr(b'\n', &text[..filled]).map_or(filled, |end| end + 1);
                    self.partial.extend_from_slice(&text[end..filled]);
                    text.truncate(end);
                    return Ok((end > 0).then_some(text));
                }
                Ok(read) => filled += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
            if filled < text.len() {
                continue;
            }
            if filled > CHUNK_BYTES / 2
                && let Some(end) = memrchr(b'\n', &text)
            {
                self.partial.extend_from_slice(&text[end + 1..]);
                text.truncate(end + 1);
                return Ok(Some(text));
            }
            text.resize(2 * filled, 0);
        }
    }

    fn recycle(&mut self, text: Vec<u8>) {
        self.spare.push(text);
    }
}
