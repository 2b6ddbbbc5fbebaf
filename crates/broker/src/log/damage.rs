//! Remembers that a log lacks records before its end.
//!
//! A follower's fetch offset says that it has everything below it, so such a log would rejoin the ISR
//! as it is. As a leader, it would then make the others delete or skip the same records. A damaged log
//! therefore reports no position, and is emptied once a leader responds. It is kept until then,
//! because it may be the last copy. If it is elected nevertheless, it becomes the reference.
//!
//! # Invariants
//!
//! - Damage is found only in a start that counts as unclean, so the replica is in no ISR or ELR when
//!   it is emptied. A false alarm costs only the copy.
//! - The file is durable before recovery removes the evidence, and until the log is empty or has led.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;

use tracing::warn;

use crate::log::{LogError, durable_dir};

const FILE: &str = "damaged";

/// Whether a log is known to lack records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Damage {
    None,
    Known,
    /// The replica has been elected since. Its file remains until the log is closed.
    Accepted,
}

impl Damage {
    pub(super) fn read(dir: &Path) -> Result<Self, LogError> {
        let path = dir.join(FILE);
        Ok(if path.try_exists().map_err(LogError::disk(&path))? { Self::Known } else { Self::None })
    }

    /// Marks the log in `dir` durably.
    pub(super) fn record(dir: &Path, reason: &str) -> Result<Self, LogError> {
        warn!(log = %dir.display(), reason, "log lacks records; fetching it again unless it leads");
        let path = dir.join(FILE);
        File::create(&path).and_then(|_| durable_dir::sync(dir)).map_err(LogError::disk(&path))?;
        Ok(Self::Known)
    }

    /// Removes the mark of the log in `dir` durably, if it has one.
    pub(super) fn forget(&mut self, dir: &Path) -> Result<(), LogError> {
        if *self == Self::None {
            return Ok(());
        }
        let path = dir.join(FILE);
        match fs::remove_file(&path).and_then(|()| durable_dir::sync(dir)) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(LogError::disk(&path)(error)),
            _ => {
                *self = Self::None;
                Ok(())
            }
        }
    }
}
