//! The errors of client operations.

use crate::names::NameId;

/// The error with which an operation completed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientError {
    /// The [`crate::OpId`] of the operation.
    pub op: u32,
    /// The code and message, interned in [`crate::History::error_texts`].
    pub text: NameId,
}
