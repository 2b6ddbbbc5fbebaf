//! Reads a node's metadata log and vote at startup, and finds the signs that they lost data.
//!
//! A node syncs its vote before it appends an entry of that term, and appends an entry before a
//! snapshot that it builds includes it. Files that contradict this order have lost something. So
//! may a log with an incomplete tail: a torn write cannot be told from damage to synced entries.
//!
//! A log that ends at a line boundary, with a vote that fits it, shows no sign. One that has no entry
//! after a snapshot from the leader shows a false one, which only delays the voter.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use thiserror::Error;

use super::QuorumError;
use super::log_format::{self, Lines};
use super::standing::has_history;
use super::types::{LogId, Vote};

pub(super) const LOG: &str = "metadata.log";
pub(super) const VOTE: &str = "vote.json";
pub(super) const PURGED: &str = "purged.json";

/// The contents of the files, before any repair.
#[derive(Debug)]
pub(super) struct Files {
    pub(super) dir: PathBuf,
    /// The size of the log file, or `None` if it is missing.
    log_bytes: Option<usize>,
    pub(super) lines: Lines,
    pub(super) purged: Option<LogId>,
    pub(super) vote: Option<Vote>,
}

/// A sign that a node may have forgotten an entry that it acknowledged, or a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(super) enum Loss {
    /// Also the state of a new node.
    #[error("there are no entries and no vote")]
    Everything,
    #[error("{LOG} is missing")]
    LogFile,
    #[error("{LOG} ends in an incomplete write")]
    Tail,
    #[error("{LOG} is older than the vote or the snapshot")]
    Entries,
    #[error("{VOTE} is missing or older than the log")]
    Vote,
}

impl Files {
    /// Fails on an I/O error, or on corruption that no torn write explains.
    pub(super) fn read(dir: &Path) -> Result<Self, QuorumError> {
        let path = dir.join(LOG);
        let bytes = read_if_present(&path)?;
        let lines = log_format::read(bytes.as_deref().unwrap_or_default())
            .map_err(|at| unusable(&path, &format!("the entry at byte {at} is damaged")))?;
        Ok(Self {
            dir: dir.to_owned(),
            log_bytes: bytes.map(|bytes| bytes.len()),
            lines,
            purged: read_json(&dir.join(PURGED))?,
            vote: read_json(&dir.join(VOTE))?,
        })
    }

    /// Returns the number of bytes after the last valid line.
    pub(super) fn torn_bytes(&self) -> usize {
        self.log_bytes.unwrap_or(0) - self.lines.end
    }

    /// Returns the first sign of a loss, given the last entry of the newest valid snapshot.
    pub(super) fn loss(&self, snapshot: Option<LogId>) -> Option<Loss> {
        let last = self.lines.entries.last().map(|(_, entry)| entry.log_id);
        let known = last.max(self.purged).max(snapshot);
        let voted_in = self.vote.map_or(0, |vote| vote.leader_id.term);
        if self.vote.is_none() && !has_history(known) {
            Some(Loss::Everything)
        } else if self.log_bytes.is_none() {
            Some(Loss::LogFile)
        } else if self.torn_bytes() > 0 {
            Some(Loss::Tail)
        } else if !has_history(last) || last < known {
            Some(Loss::Entries)
        } else {
            last.is_some_and(|last| last.leader_id.term > voted_in).then_some(Loss::Vote)
        }
    }
}

fn read_if_present(path: &Path) -> Result<Option<Vec<u8>>, QuorumError> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(QuorumError::Disk { path: path.to_owned(), reason: error.to_string() }),
    }
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, QuorumError> {
    let parsed = read_if_present(path)?.map(|bytes| serde_json::from_slice(&bytes)).transpose();
    parsed.map_err(|error| unusable(path, &format!("the file is damaged ({error})")))
}

/// Returns the error for a damaged file, with the remedy.
pub(super) fn unusable(path: &Path, reason: &str) -> QuorumError {
    QuorumError::Disk {
        path: path.to_owned(),
        reason: format!(
            "{reason}. If the other voters are healthy, delete this node's metadata directory to \
             replicate it from them"
        ),
    }
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::super::types::RaftEntry;
    use super::*;
    use crate::quorum::types::log_id;

    #[test]
    fn each_sign_of_a_loss_is_found() {
        let at = |index| Some(log_id(2, index));
        let entry = || RaftEntry { log_id: at(5).unwrap(), payload: EntryPayload::Blank };
        let intact = || Files {
            dir: PathBuf::new(),
            log_bytes: Some(0),
            lines: Lines { entries: vec![(0, entry())], end: 0 },
            purged: at(5),
            vote: Some(Vote::new(2, 1)),
        };
        for (files, snapshot, loss) in [
            (intact(), at(5), None),
            (
                Files { lines: Lines::default(), purged: None, vote: None, ..intact() },
                None,
                Some(Loss::Everything),
            ),
            (Files { log_bytes: None, ..intact() }, at(5), Some(Loss::LogFile)),
            (Files { log_bytes: Some(512), ..intact() }, at(5), Some(Loss::Tail)),
            (intact(), at(6), Some(Loss::Entries)),
            (Files { purged: at(6), ..intact() }, at(6), Some(Loss::Entries)),
            (Files { vote: Some(Vote::new(1, 1)), ..intact() }, at(5), Some(Loss::Vote)),
        ] {
            assert_eq!(files.loss(snapshot), loss);
        }
    }
}
