//! On-disk storage for the Raft log. One file holds the entries, one per line. Separate files hold
//! the vote and the ID of the last purged entry.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::ops::RangeBounds;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use serde::Serialize;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::warn;

use super::QuorumError;
use super::files::{Files, LOG, PURGED, VOTE, unusable};
use super::log_format::line;
use super::messages::MaybeVote;
use super::state_machine::InSnapshot;
use super::types::{LogId, MAX_PAYLOAD_BYTES, NO_CANDIDATE, RaftEntry, Types, Vote};
use crate::blocking;
use crate::log::checkpoint::write_atomically;
use crate::log::durable_dir;

/// Bytes of purged entries that trigger a rewrite of the log file.
const REWRITE_AFTER: u64 = 64 * 1024;
/// Timeout for a snapshot to become durable.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);

/// The on-disk log, shared between clones.
#[derive(Clone, Debug)]
pub(super) struct LogStore {
    inner: Arc<Mutex<Inner>>,
    in_snapshot: watch::Receiver<InSnapshot>,
}

#[derive(Debug)]
struct Inner {
    dir: PathBuf,
    file: File,
    /// Entries, and where each begins in the file.
    entries: Entries,
    end: u64,
    purged: Option<LogId>,
    vote: Option<Vote>,
}

fn write_json<T: Serialize>(path: &Path, value: &T) -> io::Result<()> {
    let text = serde_json::to_string(value)?;
    write_atomically(path, &text).map_err(io::Error::other)
}

impl LogStore {
    /// Opens the log of `files`, truncating a torn tail with a warning. Entries are purged only once
    /// `in_snapshot` covers them.
    ///
    /// Fails on I/O errors and on missing entries.
    pub(super) fn open(
        files: Files,
        in_snapshot: watch::Receiver<InSnapshot>,
    ) -> Result<Self, QuorumError> {
        let torn_bytes = files.torn_bytes();
        let Files { dir, lines, purged, vote, .. } = files;
        let path = dir.join(LOG);
        let disk =
            |error: io::Error| QuorumError::Disk { path: path.clone(), reason: error.to_string() };
        durable_dir::create_all(&dir).map_err(disk)?;
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(disk)?;
        let end = lines.end as u64;
        if torn_bytes > 0 {
            warn!(
                path = %path.display(),
                bytes = torn_bytes,
                "truncating metadata log: its last entry was not written completely"
            );
            file.set_len(end).map_err(disk)?;
        }
        // A killed process may have left unsynced entries. Make them durable before reporting them.
        file.sync_all().and_then(|()| durable_dir::sync(&dir)).map_err(disk)?;
        let kept = lines.entries.into_iter().map(|(at, entry)| (entry.log_id.index, (at, entry)));
        let entries: Entries =
            kept.filter(|(index, _)| purged.is_none_or(|purged| *index > purged.index)).collect();
        let first = purged.map_or(0, |purged| purged.index + 1);
        if let Some((missing, _)) = (first..).zip(entries.keys()).find(|(at, index)| at != *index) {
            return Err(unusable(&path, &format!("entry {missing} is missing")));
        }
        let last = in_snapshot.borrow().clone().ok().flatten();
        if purged.is_some_and(|purged| last < Some(purged)) {
            let snapshot = last.map_or(-1, |id| i128::from(id.index));
            return Err(unusable(
                &path,
                &format!("the log starts at entry {first}, but the snapshot ends at {snapshot}"),
            ));
        }
        let inner = Inner { dir, file, entries, end, purged, vote };
        Ok(Self { inner: Arc::new(Mutex::new(inner)), in_snapshot })
    }

    /// Adjusts the vote with which node `me` starts Raft. The stored vote stays as it is.
    ///
    /// Openraft would let a leader resume its term. After an unnoticed loss, it would then write
    /// other entries under log IDs that its followers have, so it must be elected again instead.
    pub(super) fn resign(&self, me: u64) {
        let mut inner = self.lock();
        let (vote, last) = (MaybeVote(inner.vote), inner.last());
        let last_term = last.map_or(0, |last| last.leader_id.term);
        if vote.term() < last_term {
            inner.vote = Some(Vote::new(last_term, NO_CANDIDATE));
        } else if vote.0.is_some_and(|vote| vote.leader_id.voted_for == me) {
            inner.vote = Some(Vote::new(vote.term(), me));
        }
    }

    pub(super) fn vote(&self) -> MaybeVote {
        MaybeVote(self.lock().vote)
    }

    pub(super) fn contains(&self, log_id: LogId) -> bool {
        self.lock().entries.get(&log_id.index).is_some_and(|(_, entry)| entry.log_id == log_id)
    }

    /// Returns the log ID of the last entry.
    pub(super) fn last(&self) -> Option<LogId> {
        self.lock().last()
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs disk I/O on the blocking thread pool.
    async fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Inner) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let store = self.clone();
        blocking::run(move || work(&mut store.lock()))
            .await
            .unwrap_or_else(|error| Err(io::Error::other(error)))
    }
}

type Entries = BTreeMap<u64, (u64, RaftEntry)>;

impl Inner {
    fn append(&mut self, entries: Vec<RaftEntry>) -> io::Result<()> {
        let mut text = String::new();
        let mut places = Vec::with_capacity(entries.len());
        for entry in entries {
            places.push((self.end + text.len() as u64, entry.clone()));
            text.push_str(&line(self.end, &serde_json::to_string(&entry)?));
        }
        self.file.write_all_at(text.as_bytes(), self.end)?;
        self.file.sync_data()?;
        self.end += text.len() as u64;
        for (at, entry) in places {
            self.entries.insert(entry.log_id.index, (at, entry));
        }
        Ok(())
    }

    fn truncate(&mut self, from: u64) -> io::Result<()> {
        let gone = self.entries.split_off(&from);
        if let Some((at, _)) = gone.values().next() {
            self.file.set_len(*at)?;
            self.file.sync_data()?;
            self.end = *at;
        }
        Ok(())
    }

    fn purge(&mut self, up_to: LogId) -> io::Result<()> {
        self.entries = self.entries.split_off(&(up_to.index + 1));
        self.purged = Some(up_to);
        write_json(&self.dir.join(PURGED), &self.purged)?;
        let first = self.entries.values().next().map_or(self.end, |(at, _)| *at);
        if first < REWRITE_AFTER {
            return Ok(());
        }
        let path = self.dir.join(LOG);
        let other = self.dir.join("metadata.log.tmp");
        let mut file =
            OpenOptions::new().read(true).write(true).create(true).truncate(true).open(&other)?;
        let mut at = 0;
        for (begin, entry) in self.entries.values_mut() {
            let line = line(0, &serde_json::to_string(entry)?);
            file.write_all(line.as_bytes())?;
            *begin = at;
            at += line.len() as u64;
        }
        file.sync_all()?;
        fs::rename(&other, &path)?;
        durable_dir::sync(&self.dir)?;
        self.file = file;
        self.end = at;
        Ok(())
    }

    fn last(&self) -> Option<LogId> {
        self.entries.values().next_back().map(|(_, entry)| entry.log_id).or(self.purged)
    }
}

impl LogStore {
    /// Waits until a durable snapshot covers `log_id`.
    async fn await_snapshot(&self, log_id: LogId) -> Result<(), String> {
        let mut in_snapshot = self.in_snapshot.clone();
        let is_decided =
            |stored: &InSnapshot| stored.as_ref().map_or(true, |last| *last >= Some(log_id));
        match timeout(SNAPSHOT_TIMEOUT, in_snapshot.wait_for(is_decided)).await {
            Ok(Ok(stored)) => stored.as_ref().map(|_| ()).map_err(Clone::clone),
            Ok(Err(_)) => Err("the state machine has stopped".to_owned()),
            Err(_) => Err(format!("not persisted within {SNAPSHOT_TIMEOUT:?}")),
        }
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<RaftEntry>> {
        Ok(self.lock().entries.range(range).map(|(_, (_, entry))| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.lock().vote)
    }

    /// Returns the entries for one message: as many as fit, and at least one.
    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> io::Result<Vec<RaftEntry>> {
        let inner = self.lock();
        let position = |index| inner.entries.get(&index).map_or(inner.end, |(at, _)| *at);
        let limit = position(start) + MAX_PAYLOAD_BYTES as u64;
        let entries = inner.entries.range(start..end);
        let fitting = entries.take_while(|(at, _)| **at == start || position(**at + 1) <= limit);
        Ok(fitting.map(|(_, (_, entry))| entry.clone()).collect())
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let inner = self.lock();
        Ok(LogState { last_purged_log_id: inner.purged, last_log_id: inner.last() })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let vote = *vote;
        self.work(move |inner| {
            write_json(&inner.dir.join(VOTE), &vote)?;
            inner.vote = Some(vote);
            Ok(())
        })
        .await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<RaftEntry> = entries.into_iter().collect();
        self.work(move |inner| inner.append(entries)).await?;
        callback.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.work(move |inner| inner.truncate(last.map_or(0, |last| last.index + 1))).await
    }

    /// Waits for the snapshot before purging. Openraft purges concurrently with installing a
    /// snapshot, and a crash must leave either the entries or the snapshot.
    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        match self.await_snapshot(log_id).await {
            Ok(()) => self.work(move |inner| inner.purge(log_id)).await,
            Err(reason) => {
                Err(io::Error::other(format!("no snapshot with entry {log_id}: {reason}")))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::*;
    use crate::quorum::types::log_id;

    fn entry(term: u64, index: u64) -> RaftEntry {
        let log_id = log_id(term, index);
        RaftEntry { log_id, payload: EntryPayload::Blank }
    }

    /// Opens a store as if a snapshot covered all purged entries.
    fn open(dir: &Path) -> Result<LogStore, QuorumError> {
        let last = entry(u64::MAX, u64::MAX).log_id;
        LogStore::open(Files::read(dir)?, watch::Sender::new(Ok(Some(last))).subscribe())
    }

    /// The new leader lacks the last two entries.
    #[test]
    fn log_reopens_after_truncation_and_append() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path()).unwrap();
        let mut log = store.lock();
        log.append((0..3).map(|index| entry(1, index)).collect()).unwrap();
        log.truncate(1).unwrap();
        for index in 1..4 {
            log.append(vec![entry(2, index)]).unwrap();
        }
        drop(log);
        assert_eq!(
            open(dir.path()).ok().and_then(|store| store.last()).map(|last| last.index),
            Some(3)
        );
    }

    #[tokio::test]
    async fn vote_survives_restart() {
        let vote_after_a_restart = async || {
            let dir = tempfile::tempdir().unwrap();
            open(dir.path()).unwrap().save_vote(&Vote::new(3, 1)).await.unwrap();
            open(dir.path()).unwrap().read_vote().await.unwrap()
        };
        assert_eq!(vote_after_a_restart().await, Some(Vote::new(3, 1)));
    }

    #[tokio::test]
    async fn restarted_node_neither_leads_nor_has_a_term_below_its_log() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = open(dir.path()).unwrap();
        store.lock().append(vec![entry(3, 0)]).unwrap();
        for (stored, expected) in [
            (Vote::new_committed(3, 1), Vote::new(3, 1)),
            (Vote::new_committed(3, 2), Vote::new_committed(3, 2)),
            (Vote::new_committed(2, 1), Vote::new(3, NO_CANDIDATE)),
        ] {
            store.save_vote(&stored).await.unwrap();
            store.resign(1);
            assert_eq!(store.vote().0, Some(expected));
        }
    }

    #[test]
    fn log_reopens_after_purge() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path()).unwrap();
        let mut log = store.lock();
        log.append((0..3).map(|index| entry(1, index)).collect()).unwrap();
        log.purge(entry(1, 1).log_id).unwrap();
        assert!(open(dir.path()).is_ok());
    }

    #[test]
    fn new_metadata_log_directory_is_durable() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("metadata");
        open(&dir).unwrap();
        assert!(durable_dir::journal::is_durable(&dir));
    }
}
