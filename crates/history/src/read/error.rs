//! Errors from reading a history.

use std::io;

use thiserror::Error;

use crate::format::FormatError;

/// An error from reading a history. The caller adds the file name.
#[derive(Debug, Error)]
pub enum ReadError {
    /// Reading or decompression failed.
    #[error("failed to read the history: {0}")]
    Io(#[from] io::Error),
    /// The header is malformed, or has a higher version.
    #[error("line 1: {0}")]
    Header(FormatError),
    /// An event on which the rules depend was removed. It has this name.
    #[error("the history lacks a `{0}` event that was recorded with it; use the complete file")]
    Missing(&'static str),
    /// A line is malformed.
    #[error("line {line}: expected {expected}, found {found}")]
    Line {
        /// The 1-based line number.
        line: u64,
        expected: String,
        found: String,
    },
}
