//! Errors in loading and applying the catalog.

use std::io;
use std::path::{Path, PathBuf};

/// A failure to load the catalog or to apply it to the sources.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A catalog file is malformed.
    #[error("bugs/{0}.toml: {1}")]
    Parse(&'static str, Box<toml::de::Error>),
    /// A source file could not be read or written.
    #[error("{0}: {1}")]
    Io(PathBuf, io::Error),
    /// Some edits no longer match the source code. Holds one message per edit.
    #[error("update these edits in crates/seeded-bugs/bugs:\n{}", .0.join("\n"))]
    Stale(Vec<String>),
}

impl Error {
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::Io(path.to_owned(), error)
    }
}

/// The reason why one edit does not apply.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Mismatch {
    #[error("file not found")]
    NoFile,
    #[error("function `{0}` not found")]
    NoFunction(String),
    #[error("expected one match of `{pattern}`, found {count}")]
    Matches { pattern: String, count: usize },
    #[error("partially overlaps an edit of {0}")]
    Overlap(String),
}
