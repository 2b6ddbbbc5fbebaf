//! Errors from reading a history.

use std::io;

use thiserror::Error;

/// An error from reading a history. The caller adds the file name.
#[derive(Debug, Error)]
pub enum ReadError {
    /// Reading or decompression failed.
    #[error("failed to read the history: {0}")]
    Io(#[from] io::Error),
    /// A line is malformed.
    #[error("line {line}: expected {expected}, found {found}")]
    Line {
        /// The 1-based line number.
        line: u64,
        expected: String,
        found: String,
    },
}
