//! Exit codes, and the mapping from errors to them.

use std::fmt;
use std::path::Path;
use std::process::ExitCode;

use checkers::Validity;
use cluster::{BackendError, NotDone};
use workloads::ClientError;

/// Process exit codes. Scripts rely on these values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// All checks passed, or the command succeeded.
    Valid = 0,
    /// A violation was found.
    Invalid = 1,
    /// The run was inconclusive or interrupted.
    Unknown = 2,
    /// The command line is invalid.
    Usage = 64,
    /// An input file is unreadable or malformed.
    BadData = 65,
    /// The cluster cannot be started on this host.
    Unavailable = 69,
    /// The rig itself failed.
    Internal = 70,
}

impl From<Validity> for Exit {
    fn from(validity: Validity) -> Self {
        match validity {
            Validity::True => Self::Valid,
            Validity::False => Self::Invalid,
            Validity::Unknown => Self::Unknown,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

/// A user-facing error message and its exit code.
#[derive(Clone, Debug)]
pub struct Failure {
    pub exit: Exit,
    pub message: String,
}

impl Failure {
    /// Creates a failure for invalid arguments.
    pub fn usage(message: impl Into<String>) -> Self {
        Self { exit: Exit::Usage, message: message.into() }
    }

    /// Creates a failure for unreadable or malformed input.
    pub fn bad_data(message: impl Into<String>) -> Self {
        Self { exit: Exit::BadData, message: message.into() }
    }

    /// Creates a failure for a missing host capability or an unavailable cluster.
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self { exit: Exit::Unavailable, message: message.into() }
    }

    pub fn interrupted_before_start() -> Self {
        let message = "interrupted before the cluster was ready: nothing to check".into();
        Self { exit: Exit::Unknown, message }
    }

    /// Creates the failure of a run in `run_dir` that the user aborted before its verdict.
    pub fn aborted(run_dir: &Path) -> Self {
        let message = format!("no verdict; `highwater check` can read {}", run_dir.display());
        Self { exit: Exit::Unknown, message }
    }

    /// Creates a failure for an error in the rig itself.
    pub fn internal(message: impl Into<String>) -> Self {
        Self { exit: Exit::Internal, message: message.into() }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self::internal(format!("{error:#}"))
    }
}

impl From<import::ImportError> for Failure {
    fn from(error: import::ImportError) -> Self {
        Self::bad_data(error.to_string())
    }
}

impl From<ClientError> for Failure {
    /// Maps a rejected plan or librdkafka config to a usage failure, and the rest to internal ones.
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Plan(_) | ClientError::Settings { .. } => Self::usage(error.to_string()),
            ClientError::Thread { .. } | ClientError::Panicked { .. } => {
                Self::internal(error.to_string())
            }
        }
    }
}

impl From<NotDone> for Failure {
    /// Maps a request that the cluster rejected to a usage failure, and a timeout to unavailable.
    fn from(error: NotDone) -> Self {
        match error {
            NotDone::Refused(message) => Self::usage(message),
            NotDone::InTime(message) => Self::unavailable(message),
        }
    }
}

impl From<BackendError> for Failure {
    fn from(error: BackendError) -> Self {
        Self::unavailable(error.to_string())
    }
}
