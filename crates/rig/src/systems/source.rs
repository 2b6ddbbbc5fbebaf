//! Reads manifests and templates, and locates errors in them.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

use super::template::Template;
use crate::process::exit::Failure;
use crate::process::text_file;

#[derive(Debug, Error)]
pub(super) enum SourceError {
    #[error("cannot read {}: {source}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("{}{}: {reason}", path.display(), line.map_or_default(|line| format!(":{line}")))]
    Invalid { path: PathBuf, line: Option<usize>, reason: String },
}

/// A text file that a user has written.
pub(super) struct Source {
    pub(super) path: PathBuf,
    pub(super) text: String,
}

impl Source {
    pub(super) fn read(path: PathBuf) -> Result<Self, SourceError> {
        match text_file::read(&path) {
            Ok(text) => Ok(Self { path, text }),
            Err(source) => Err(SourceError::Read { path, source }),
        }
    }

    /// Creates an error for the first line that contains `text`.
    pub(super) fn error_at(&self, text: &str, reason: String) -> SourceError {
        let line = self.text.lines().position(|line| line.contains(text)).map(|index| index + 1);
        SourceError::Invalid { path: self.path.clone(), line, reason }
    }

    pub(super) fn check(&self, template: &Template, known: &[&str]) -> Result<(), SourceError> {
        template.check(known).map_err(|error| self.error_at(&error.source_text, error.to_string()))
    }
}

impl From<SourceError> for Failure {
    fn from(error: SourceError) -> Self {
        Self::bad_data(error.to_string())
    }
}
