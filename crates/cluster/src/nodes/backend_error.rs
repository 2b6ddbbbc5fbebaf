//! The errors of backends and of the faults that use them.

use std::fmt::Display;

use thiserror::Error;

use crate::nodes::node::NodeName;

/// An error from a backend. The variants differ in how the caller can react.
#[derive(Debug, Error)]
pub enum BackendError {
    /// The host lacks a prerequisite of the backend.
    #[error("the {backend} backend cannot run here: {reason}. {remedy}")]
    Unsupported {
        /// `namespaces` or `docker`.
        backend: &'static str,
        reason: String,
        /// The suggested fix, as a full sentence.
        remedy: String,
    },
    /// The host lacks a feature that only some runs need.
    #[error("cannot set up {what}: {reason}. {remedy}")]
    Missing {
        /// The unavailable feature.
        what: &'static str,
        reason: String,
        /// The suggested fix, as a full sentence.
        remedy: String,
    },
    /// A wait timed out.
    #[error("{node}: timed out after {waited_ms} ms waiting for {awaited}")]
    Deadline { node: NodeName, awaited: String, waited_ms: u128 },
    /// The node's state does not allow the action.
    #[error("{node}: cannot {action}: {reason}")]
    State { node: NodeName, action: &'static str, reason: String },
    /// Any other error from the operating system or the Docker engine.
    #[error("{context}: {reason}")]
    Failed {
        /// The failed action and its node.
        context: String,
        reason: String,
    },
}

impl BackendError {
    pub(crate) fn state(node: NodeName, action: &'static str, reason: &str) -> Self {
        Self::State { node, action, reason: reason.to_owned() }
    }

    pub(crate) fn cannot(action: &str, reason: &dyn Display) -> Self {
        Self::Failed { context: format!("cannot {action}"), reason: reason.to_string() }
    }
}
