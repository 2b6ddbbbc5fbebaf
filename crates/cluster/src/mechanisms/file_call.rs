//! The file system calls that faults can intercept, and that a trace records.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A kind of file system call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FileCall {
    /// Creation of a file or directory.
    Create,
    /// `fsync` or `fdatasync`.
    Sync,
    /// A rename, identified by its destination path.
    Rename,
    /// `truncate` or `ftruncate`, which may also extend the file.
    Truncate,
    /// Removal of a file or directory.
    Unlink,
}

impl FileCall {
    pub(crate) const ALL: [Self; 5] =
        [Self::Create, Self::Sync, Self::Rename, Self::Truncate, Self::Unlink];
}

impl fmt::Display for FileCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Create => "create",
            Self::Sync => "sync",
            Self::Rename => "rename",
            Self::Truncate => "truncate",
            Self::Unlink => "unlink",
        })
    }
}

impl FromStr for FileCall {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|call| call.to_string() == text).ok_or_else(|| {
            let all = Self::ALL.map(|call| call.to_string()).join(", ");
            format!("unknown file system call `{text}`; expected one of {all}")
        })
    }
}
