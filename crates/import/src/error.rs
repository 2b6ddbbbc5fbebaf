//! The error of an import.

use thiserror::Error;

/// An error from importing a file.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{file}{}: {reason}", line.map_or_default(|line| format!(", line {line}")))]
pub struct ImportError {
    pub file: String,
    /// The 1-based line number, if the error concerns one line.
    pub line: Option<u64>,
    /// A description of the problem and the expected input.
    pub reason: String,
}

impl ImportError {
    pub(crate) fn new(file: &str, line: impl Into<Option<u64>>, reason: impl Into<String>) -> Self {
        Self { file: file.to_owned(), line: line.into(), reason: reason.into() }
    }
}

/// Malformed input, before its file and line are attached.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct ParseError(pub(crate) String);

impl ParseError {
    pub(crate) fn at(self, file: &str, line: u32) -> ImportError {
        ImportError::new(file, u64::from(line), self.0)
    }
}

pub(crate) type Parsed<T> = Result<T, ParseError>;

/// The maximum nesting depth of EDN values and of JSON objects.
pub(crate) const MAX_DEPTH: usize = 64;

pub(crate) fn check_depth(depth: usize) -> Parsed<()> {
    if depth > MAX_DEPTH {
        return Err(ParseError(format!("nesting exceeds the limit of {MAX_DEPTH} levels")));
    }
    Ok(())
}
