//! Errors of the Docker Engine API client.

use thiserror::Error;

use crate::backend::BackendError;

/// A failure to use the Docker engine.
#[derive(Debug, Error)]
pub enum EngineError {
    /// The engine is not listening, or access to its socket is denied.
    #[error("cannot connect to Docker at {socket}: {reason}. {remedy}")]
    Unreachable {
        socket: String,
        /// The operating system's error message.
        reason: String,
        /// The suggested fix, as a full sentence.
        remedy: String,
    },
    /// The engine's version or configuration is not supported.
    #[error("{reason}. {remedy}")]
    Unsuitable {
        reason: String,
        /// The suggested fix, as a full sentence.
        remedy: String,
    },
    /// The engine returned an error.
    #[error("{request}: Docker returned status {status}: {message}")]
    Refused {
        /// Method and path.
        request: String,
        /// HTTP status, or 0 for an error in the middle of a streamed response.
        status: u16,
        message: String,
    },
    /// The request timed out.
    #[error("{request}: no response from Docker within {waited_ms} ms")]
    Deadline {
        /// Method and path.
        request: String,
        waited_ms: u128,
    },
    /// The connection failed or the response is malformed.
    #[error("{request}: {reason}")]
    Broken {
        /// Method and path.
        request: String,
        reason: String,
    },
}

impl EngineError {}

impl From<EngineError> for BackendError {
    fn from(error: EngineError) -> Self {
        match error {
            EngineError::Unreachable { socket, reason, remedy } => Self::Unsupported {
                backend: "docker",
                reason: format!("cannot connect to Docker at {socket}: {reason}"),
                remedy,
            },
            EngineError::Unsuitable { reason, remedy } => {
                Self::Unsupported { backend: "docker", reason, remedy }
            }
            EngineError::Refused { request, status, message } => Self::Failed {
                context: format!("Docker rejected {request}"),
                reason: format!("{message} (status {status})"),
            },
            other => {
                Self::Failed { context: "Docker request failed".into(), reason: other.to_string() }
            }
        }
    }
}
