//! Input files, read line by line or as a whole.

use std::fmt::Display;
use std::io::{self, BufRead as _, BufReader, Cursor, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use history::MAX_LINE_BYTES;
use serde::Deserialize;

use crate::error::ImportError;

/// The maximum decompressed size of a file that is parsed as a whole. Kafka's default
/// `segment.bytes` fits.
const MAX_FILE_BYTES: u64 = 1 << 30;
/// The amount of a file that is inspected to detect its format.
pub(crate) const HEAD_BYTES: usize = 256 << 10;

/// A file that can be read more than once: first to detect its format, then to parse it.
pub trait Source {
    /// Returns the name shown in messages.
    fn name(&self) -> &str;
    /// Returns a reader at the start of the file, which may be compressed.
    fn open(&self) -> io::Result<Box<dyn Read + '_>>;
    /// Returns true if the file was found in a directory or archive rather than named by the user.
    /// Such a file is skipped if it is unrelated, or if opening it is
    /// [unsupported](io::ErrorKind::Unsupported).
    fn is_discovered(&self) -> bool {
        false
    }
    /// Returns the number of bytes that [`Source::open`] yields, or 0 if it is unknown.
    fn size(&self) -> u64 {
        0
    }
}

/// A file in memory.
#[derive(Clone, Debug)]
pub struct Input {
    /// The file name shown in messages.
    pub name: String,
    pub bytes: Vec<u8>,
}

impl Source for Input {
    fn name(&self) -> &str {
        &self.name
    }

    fn open(&self) -> io::Result<Box<dyn Read + '_>> {
        Ok(Box::new(self.bytes.as_slice()))
    }

    fn size(&self) -> u64 {
        self.bytes.len() as u64
    }
}

pub(crate) fn file_error(source: &dyn Source, reason: impl Display) -> ImportError {
    ImportError::new(source.name(), None, reason.to_string())
}

/// Returns up to `limit` decompressed bytes, and whether the compressed stream was truncated.
pub(crate) fn read_prefix(source: &dyn Source, limit: u64) -> Result<(Vec<u8>, bool), ImportError> {
    let read = || -> io::Result<_> {
        let (input, truncated) = history::decoded(source.open()?)?;
        let mut bytes = Vec::new();
        input.take(limit).read_to_end(&mut bytes)?;
        Ok((bytes, truncated.load(Ordering::Relaxed)))
    };
    read().map_err(|error| file_error(source, error))
}

/// Returns the decompressed text of a file.
pub(crate) fn read_text(source: &dyn Source) -> Result<String, ImportError> {
    match read_prefix(source, MAX_FILE_BYTES + 1)? {
        (_, true) => Err(file_error(source, TRUNCATED)),
        (bytes, _) if bytes.len() as u64 > MAX_FILE_BYTES => Err(file_error(source, TOO_LARGE)),
        (bytes, _) => Ok(encoding::escaped(&bytes).into_owned()),
    }
}

/// Like [`read_text`] for a binary file, which has neither lines nor a byte order mark.
pub(crate) fn read_binary(source: &dyn Source) -> Result<Vec<u8>, ImportError> {
    let mut bytes = Vec::new();
    match decompressed(source)
        .and_then(|(_, it)| it.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes))
    {
        Ok(count) if count as u64 > MAX_FILE_BYTES => Err(file_error(source, TOO_LARGE)),
        Ok(_) => Ok(bytes),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            Err(file_error(source, TRUNCATED))
        }
        Err(error) => Err(file_error(source, error)),
    }
}

/// Returns the first block of a file and a reader of all of it, without gzip or zstd compression.
pub(crate) fn decompressed(file: &dyn Source) -> io::Result<(Vec<u8>, impl Read + '_)> {
    let (head, input) = peek(file.open()?)?;
    peek(match head.as_slice() {
        [0x1f, 0x8b, ..] => Box::new(flate2::read::MultiGzDecoder::new(input)),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(zstd::stream::read::Decoder::new(input)?),
        _ => Box::new(input),
    })
}

fn peek<'a>(mut input: Box<dyn Read + 'a>) -> io::Result<(Vec<u8>, impl Read + 'a)> {
    let mut head = Vec::new();
    (&mut input).take(512).read_to_end(&mut head)?;
    Ok((head.clone(), Cursor::new(head).chain(input)))
}

const TOO_LARGE: &str = "the file exceeds the limit of 1 GiB for its format";
const TRUNCATED: &str =
    "the compressed file is truncated; decompress it to use the part that remains";

/// An entry of Docker's `json-file` log driver.
#[derive(Deserialize)]
struct DockerEntry {
    log: String,
    #[serde(rename = "stream")]
    _stream: String,
    #[serde(default)]
    time: String,
}

/// The lines of a file, decompressed, decoded and unwrapped from Docker's JSON log format.
pub(crate) struct Lines<'a> {
    source: &'a dyn Source,
    input: BufReader<Box<dyn Read + 'a>>,
    truncated: Arc<AtomicBool>,
    terminator: u8,
    bytes: Vec<u8>,
    /// The current line, without its terminator.
    pub(crate) text: String,
    /// The 1-based number of the current line.
    pub(crate) number: u32,
    /// The time at which Docker captured the current line.
    pub(crate) docker_time: Option<String>,
}

impl<'a> Lines<'a> {
    pub(crate) fn open(source: &'a dyn Source) -> Result<Self, ImportError> {
        let (mut input, truncated) =
            source.open().and_then(history::decoded).map_err(|error| file_error(source, error))?;
        let mut head = Vec::new();
        (&mut input).take(4096).read_to_end(&mut head).map_err(|e| file_error(source, e))?;
        let is_classic_mac = !head.contains(&b'\n') && head.contains(&b'\r');
        let input: Box<dyn Read> = Box::new(Cursor::new(head).chain(input));
        Ok(Self {
            source,
            input: BufReader::with_capacity(1 << 16, input),
            truncated,
            terminator: if is_classic_mac { b'\r' } else { b'\n' },
            bytes: Vec::new(),
            text: String::new(),
            number: 0,
            docker_time: None,
        })
    }

    /// Moves to the next line. Returns false at the end of the file.
    pub(crate) fn advance(&mut self) -> Result<bool, ImportError> {
        self.text.clear();
        self.docker_time = None;
        while self.read_line()? {
            let line = encoding::escaped(&self.bytes);
            let is_wrapped = line.starts_with("{\"log\":");
            if is_wrapped && let Ok(entry) = serde_json::from_str::<DockerEntry>(&line) {
                self.text.push_str(&entry.log);
                self.docker_time = Some(entry.time);
                // Docker splits a long line into entries of 16 KiB.
                if entry.log.len() >= 16 << 10 && !entry.log.ends_with('\n') {
                    continue;
                }
            } else {
                self.text.push_str(&line);
            }
            self.text.truncate(self.text.trim_end_matches(['\n', '\r']).len());
            return Ok(true);
        }
        Ok(!self.text.is_empty())
    }

    fn read_line(&mut self) -> Result<bool, ImportError> {
        self.bytes.clear();
        self.number = self.number.saturating_add(1);
        let mut input = (&mut self.input).take(MAX_LINE_BYTES as u64 + 1);
        let count = input.read_until(self.terminator, &mut self.bytes);
        let count = count.map_err(|error| self.error(error))?;
        if self.text.len() + count > MAX_LINE_BYTES {
            let limit = MAX_LINE_BYTES >> 20;
            return Err(self.error(format!("a line exceeds the limit of {limit} MiB")));
        }
        if self.truncated.load(Ordering::Relaxed) {
            return Err(file_error(self.source, TRUNCATED));
        }
        Ok(count > 0)
    }

    /// Returns true if the file ends without a terminator in what may be part of a number.
    pub(crate) fn ends_within_number(&self) -> bool {
        self.bytes.last().is_some_and(u8::is_ascii_digit)
    }

    pub(crate) fn is_last(&mut self) -> bool {
        self.input.fill_buf().is_ok_and(<[u8]>::is_empty)
    }

    /// Returns an error at the current line.
    pub(crate) fn error(&self, reason: impl Display) -> ImportError {
        ImportError::new(self.source.name(), u64::from(self.number), reason.to_string())
    }
}

/// Returns the lines in the first [`HEAD_BYTES`] of a file.
pub(crate) fn head_lines(file: &dyn Source) -> Result<Vec<String>, ImportError> {
    let (mut lines, mut head, mut bytes) = (Lines::open(file)?, Vec::new(), 0);
    while bytes < HEAD_BYTES && lines.advance()? {
        bytes += lines.text.len() + 1;
        head.push(std::mem::take(&mut lines.text));
    }
    Ok(head)
}

/// Converts ascending byte positions in a text to line numbers.
pub(crate) struct LineCounter<'a> {
    text: &'a str,
    position: usize,
    line: usize,
}

impl<'a> LineCounter<'a> {
    pub(crate) const fn new(text: &'a str) -> Self {
        Self { text, position: 0, line: 1 }
    }

    /// Returns the line on which `part`, a slice of the text, starts.
    pub(crate) fn line_of(&mut self, part: &str) -> u32 {
        let position = part.as_ptr().addr().saturating_sub(self.text.as_ptr().addr());
        let between = self.text.get(self.position..position).unwrap_or_default();
        self.line += between.matches('\n').count();
        self.position += between.len();
        u32::try_from(self.line).unwrap_or(u32::MAX)
    }
}
