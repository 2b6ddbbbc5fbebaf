//! A file that is being read, and its access to other files and to the environment.

use std::fmt;
use std::path::Path;

/// The input that a file can refer to.
pub(super) trait Host {
    /// Returns the text of a file, or `None` if it does not exist.
    fn read(&self, path: &str) -> Result<Option<String>, String>;
    fn variable(&self, name: &str) -> Option<String>;
    /// Returns true if the same flag also names this file.
    fn is_given(&self, path: &str) -> bool;
}

#[derive(Clone, Copy)]
pub(super) struct Source<'a> {
    pub(super) path: &'a str,
    /// The service or resource that `@PATH#NAME` selects.
    pub(super) selected: Option<&'a str>,
    pub(super) host: &'a dyn Host,
}

impl Source<'_> {
    pub(super) fn at(self, line: usize) -> Location {
        Location { path: self.path.to_owned(), line }
    }

    /// Formats an error on a line of the file.
    pub(super) fn error(self, line: usize, reason: impl fmt::Display) -> String {
        format!("{}: {reason}", self.at(line))
    }

    /// Resolves a path that is relative to the file's directory.
    pub(super) fn sibling(self, path: &str) -> String {
        if path.starts_with("~/") {
            return path.to_owned();
        }
        let directory = Path::new(self.path).parent().unwrap_or(Path::new(""));
        directory.join(path.trim_start_matches("./")).display().to_string()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Location {
    pub(super) path: String,
    pub(super) line: usize,
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.path, self.line)
    }
}
