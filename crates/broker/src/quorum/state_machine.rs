//! Raft's state machine: the metadata image, and snapshots of it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::{Stream, TryStreamExt as _};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tracing::{info, warn};

use super::journal::{self, AppliedEntry, Journal};
use super::types::{LogId, Membership, RaftEntry, Snapshot, SnapshotMeta, Types, WasApplied};
use super::{Applied, QuorumError};
use crate::blocking;
use crate::log::checkpoint::write_atomically;
use crate::log::durable_dir;
use crate::quorum::entry::{Entry, Metadata};

const PREFIX: &str = "snapshot-";
/// Number of snapshots to retain.
const RETAINED_SNAPSHOTS: usize = 2;

pub(super) type Raft = openraft::Raft<Types, Machine>;

/// The on-disk form of a snapshot.
#[derive(Debug, Serialize, Deserialize)]
struct Stored {
    meta: SnapshotMeta,
    state: Metadata,
    /// The last applied entries, for the journal.
    #[serde(default)]
    recent: Vec<Arc<AppliedEntry>>,
}

/// The state machine, shared between clones.
#[derive(Clone, Debug)]
pub(super) struct Machine(Arc<Mutex<Inner>>);

#[derive(Debug)]
struct Inner {
    dir: PathBuf,
    state: Arc<Metadata>,
    applied: Option<LogId>,
    membership: Membership,
    publisher: watch::Sender<Applied>,
    newest: Option<(SnapshotMeta, Vec<u8>)>,
    stored: watch::Sender<InSnapshot>,
    journal: Journal,
}

/// Last log id of the newest durable snapshot, or the error that stopped snapshotting.
pub(super) type InSnapshot = Result<Option<LogId>, String>;

/// Formats a snapshot file: the checksum in hex, a space, then `json`.
fn sealed(json: &str) -> String {
    format!("{:08x} {json}", crc32c::crc32c(json.as_bytes()))
}

/// Returns a snapshot file's JSON if the checksum matches.
fn unsealed(text: &str) -> Option<&str> {
    let (crc, json) = text.split_once(' ')?;
    let fits = u32::from_str_radix(crc, 16).ok()? == crc32c::crc32c(json.as_bytes());
    fits.then_some(json)
}

fn index_of(applied: Option<LogId>) -> i64 {
    applied.map_or(-1, |id| i64::try_from(id.index).unwrap_or(i64::MAX))
}

impl Machine {
    /// Loads the newest valid snapshot in `dir`.
    pub(super) fn open(dir: &Path) -> Result<Self, QuorumError> {
        let disk = |error: io::Error| QuorumError::Disk {
            path: dir.to_owned(),
            reason: error.to_string(),
        };
        durable_dir::create_all(dir).map_err(disk)?;
        let mut inner = Inner {
            dir: dir.to_owned(),
            state: Arc::default(),
            applied: None,
            membership: Membership::default(),
            publisher: watch::Sender::new(Applied { state: Arc::default(), index: -1 }),
            newest: None,
            stored: watch::Sender::new(Ok(None)),
            journal: Journal::default(),
        };
        let mut names = snapshots(dir).map_err(disk)?;
        while let Some(path) = names.pop() {
            let read = String::from_utf8(fs::read(&path).map_err(disk)?);
            let json = read.as_deref().ok().and_then(unsealed);
            let Some(stored) = json.and_then(|json| serde_json::from_str::<Stored>(json).ok())
            else {
                warn!(path = %path.display(), "damaged metadata snapshot; trying an older one");
                continue;
            };
            info!(path = %path.display(), "loaded metadata snapshot");
            drop(inner.stored.send_replace(Ok(stored.meta.last_log_id)));
            inner.take(stored, json.unwrap_or_default().as_bytes().to_vec());
            break;
        }
        Ok(Self(Arc::new(Mutex::new(inner))))
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Subscribes to the applied state.
    pub(super) fn watch(&self) -> watch::Receiver<Applied> {
        self.lock().publisher.subscribe()
    }

    /// Returns the log ID of the last applied entry.
    pub(super) fn last_applied(&self) -> Option<LogId> {
        self.lock().applied
    }

    /// Returns the last applied index, and the retained entries from index `from` on. Without `from`,
    /// returns the current state as one entry.
    pub(super) fn applied_since(&self, from: Option<i64>) -> (i64, Vec<Arc<AppliedEntry>>) {
        let inner = self.lock();
        let index = index_of(inner.applied);
        let summary = |id: &LogId| {
            Arc::new(AppliedEntry::new(index, id.leader_id.term, journal::summary(&inner.state.0)))
        };
        match from {
            Some(from) => (index, inner.journal.since(from)),
            None => (index, inner.applied.iter().map(summary).collect()),
        }
    }

    /// Subscribes to the position of the newest durable snapshot.
    pub(super) fn in_snapshot(&self) -> watch::Receiver<InSnapshot> {
        self.lock().stored.subscribe()
    }

    /// Writes a snapshot to disk. On failure Raft stops, and any purge waiting for the snapshot
    /// fails immediately.
    async fn store(&self, stored: Stored) -> io::Result<(SnapshotMeta, Vec<u8>)> {
        let written = self.write(stored).await;
        if let Err(error) = &written {
            drop(self.lock().stored.send_replace(Err(error.to_string())));
        }
        written
    }

    async fn write(&self, stored: Stored) -> io::Result<(SnapshotMeta, Vec<u8>)> {
        let machine = self.clone();
        let dir = machine.lock().dir.clone();
        let path = dir.join(file_name(stored.meta.last_log_id.map_or(0, |id| id.index)));
        blocking::run(move || {
            let text = serde_json::to_string(&stored)?;
            write_atomically(&path, &sealed(&text)).map_err(io::Error::other)?;
            let mut names = snapshots(&dir)?;
            names.truncate(names.len().saturating_sub(RETAINED_SNAPSHOTS));
            for old in names {
                fs::remove_file(old)?;
            }
            let newest = (stored.meta, text.into_bytes());
            let mut inner = machine.lock();
            // A later snapshot may have been installed while this one was built.
            if inner.newest.as_ref().is_none_or(|it| it.0.last_log_id <= newest.0.last_log_id) {
                inner.newest = Some(newest.clone());
            }
            inner.stored.send_if_modified(|stored| match stored {
                Ok(last) if *last < newest.0.last_log_id => {
                    *last = newest.0.last_log_id;
                    true
                }
                _ => false,
            });
            Ok(newest)
        })
        .await
        .unwrap_or_else(|error| Err(io::Error::other(error)))
    }
}

/// Returns the name of the snapshot ending at `index`. Names sort in index order.
fn file_name(index: u64) -> String {
    format!("{PREFIX}{index:020}.json")
}

/// Lists the snapshot files, oldest first.
fn snapshots(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found: Vec<PathBuf> = fs::read_dir(dir)?
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name.starts_with(PREFIX) && path.extension().is_some_and(|it| it == "json")
        })
        .collect();
    found.sort();
    Ok(found)
}

impl Inner {
    fn take(&mut self, stored: Stored, bytes: Vec<u8>) {
        self.state = Arc::new(stored.state);
        self.applied = stored.meta.last_log_id;
        self.membership = stored.meta.last_membership.clone();
        stored.recent.into_iter().for_each(|entry| self.journal.push(entry));
        self.newest = Some((stored.meta, bytes));
        self.publish();
    }

    fn publish(&self) {
        self.publisher.send_replace(Applied {
            state: Arc::clone(&self.state),
            index: index_of(self.applied),
        });
    }

    fn apply_and_retain(&mut self, entry: RaftEntry) -> WasApplied {
        let term = entry.log_id.leader_id.term;
        let mut records = match &entry.payload {
            EntryPayload::Normal(proposal) => proposal.entry.records.clone(),
            EntryPayload::Blank | EntryPayload::Membership(_) => Vec::new(),
        };
        let was_applied = self.apply(entry);
        records.retain(|_| was_applied.0);
        let applied = AppliedEntry::new(index_of(self.applied), term, Entry { records });
        self.journal.push(applied.into());
        was_applied
    }

    fn apply(&mut self, entry: RaftEntry) -> WasApplied {
        self.applied = Some(entry.log_id);
        match entry.payload {
            EntryPayload::Blank => WasApplied(true),
            EntryPayload::Membership(membership) => {
                self.membership = Membership::new(Some(entry.log_id), membership);
                WasApplied(true)
            }
            EntryPayload::Normal(proposal) => {
                if proposal.term != entry.log_id.leader_id.term {
                    warn!(
                        index = entry.log_id.index,
                        written_in_term = proposal.term,
                        term = entry.log_id.leader_id.term,
                        "ignoring metadata records of an earlier term"
                    );
                    return WasApplied(false);
                }
                let index = index_of(self.applied);
                Arc::make_mut(&mut self.state).apply(index, &proposal.entry);
                WasApplied(true)
            }
        }
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    type SnapshotData = Vec<u8>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let stored = {
            let inner = self.lock();
            let meta = SnapshotMeta {
                last_log_id: inner.applied,
                last_membership: inner.membership.clone(),
            };
            Stored { meta, state: Metadata::clone(&inner.state), recent: inner.journal.recent() }
        };
        let (meta, bytes) = self.store(stored).await?;
        info!(index = index_of(meta.last_log_id), bytes = bytes.len(), "created metadata snapshot");
        Ok(Snapshot { meta, snapshot: bytes })
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Self;
    type SnapshotData = Vec<u8>;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Membership)> {
        let inner = self.lock();
        Ok((inner.applied, inner.membership.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let entries: Vec<_> = entries.try_collect().await?;
        let mut inner = self.lock();
        let apply = |(entry, responder)| (inner.apply_and_retain(entry), responder);
        let outcomes: Vec<_> = entries.into_iter().map(apply).collect();
        // A writer reads the state as soon as it has its response.
        inner.publish();
        for (was_applied, responder) in outcomes {
            if let Some(responder) = responder {
                responder.send(was_applied);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, bytes: Vec<u8>) -> io::Result<()> {
        let stored: Stored = serde_json::from_slice(&bytes)?;
        let (state, recent) = (stored.state.clone(), stored.recent.clone());
        self.store(Stored { meta: meta.clone(), ..stored }).await?;
        info!(index = index_of(meta.last_log_id), "installed metadata snapshot of the leader");
        self.lock().take(Stored { meta: meta.clone(), state, recent }, bytes);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let newest = self.lock().newest.clone();
        Ok(newest.map(|(meta, bytes)| Snapshot { meta, snapshot: bytes }))
    }
}
