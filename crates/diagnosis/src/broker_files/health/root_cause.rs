//! Classifies the root exception of a node's failure, which decides the remedy.

use history::Complaint;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RootCause {
    /// Another process holds the lock of a log directory.
    Locked,
    /// Windows did not let the broker rename or delete a file that was open.
    OpenOnWindows,
    PermissionDenied,
    /// A file or directory was removed under the broker.
    MissingFile,
    TooManyFiles,
}

impl RootCause {
    /// Returns `None` if the exception leaves open whether the disk is at fault.
    pub(super) fn of(complaint: &Complaint) -> Option<Self> {
        let has = |phrase| complaint.detail.contains(phrase);
        let is = |class| complaint.exception.as_deref() == Some(class);
        let is_denied = is("AccessDeniedException") || has("Permission denied");
        Some(if has("Failed to acquire lock on file") {
            Self::Locked
        } else if has("being used by another process") || (is_denied && has(":\\") && has(" -> ")) {
            Self::OpenOnWindows
        } else if is_denied {
            Self::PermissionDenied
        } else if has("Too many open files") {
            Self::TooManyFiles
        } else if is("NoSuchFileException") || has("No such file or directory") {
            Self::MissingFile
        } else {
            return None;
        })
    }

    /// Returns true if the remedy holds whichever file the exception is about.
    pub(super) const fn is_unambiguous(self) -> bool {
        matches!(self, Self::Locked | Self::TooManyFiles)
    }

    pub(super) const fn remedy(self) -> &'static str {
        match self {
            Self::Locked => "Another process uses the log directory. Stop it, or change log.dirs.",
            Self::OpenOnWindows => {
                "Windows refused to rename or delete files that were open, as when a topic is \
                 deleted or a segment expires. That is no sign of a bad disk. Run the broker on \
                 Linux, in WSL or in a container."
            }
            Self::PermissionDenied => {
                "Let the broker's user write to its log directory, and restart the broker."
            }
            Self::MissingFile => {
                "A file in the log directory was missing. Check that nothing else deletes files \
                 there, as cleaners of /tmp do, and restart the broker."
            }
            Self::TooManyFiles => "Raise the broker's limit of open files, and restart it.",
        }
    }
}
