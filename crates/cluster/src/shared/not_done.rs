//! The error type of admin operations.

use std::fmt;

/// The reason that an admin operation failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotDone {
    /// The cluster returned a non-retriable error. The message names its source and the error.
    Refused(String),
    /// The operation timed out. The message includes the last error.
    InTime(String),
}

impl fmt::Display for NotDone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Refused(message) | Self::InTime(message)) = self;
        f.write_str(message)
    }
}
