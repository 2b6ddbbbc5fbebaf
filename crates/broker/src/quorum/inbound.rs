//! Passes the requests of other nodes to Raft.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::raft::{AppendEntriesRequest, VoteRequest};

use super::chunks::{Chunk, Chunks};
use super::contacts::Contacts;
use super::elections::ElectionTiming;
use super::messages::{Appended, Ballot, Candidacy, ChunkReceipt, MaybeVote, Message, Reply};
use super::parts::{Incoming, Part};
use super::state_machine::Raft;
use super::store::LogStore;
use super::types::Types;

pub(super) struct Inbound {
    raft: Raft,
    store: LogStore,
    contacts: Contacts,
    timing: ElectionTiming,
    parts: Mutex<Incoming>,
    chunks: Mutex<Chunks>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Inbound {
    pub(super) fn new(
        raft: Raft,
        store: LogStore,
        contacts: Contacts,
        timing: ElectionTiming,
    ) -> Self {
        Self { raft, store, contacts, timing, parts: Mutex::default(), chunks: Mutex::default() }
    }

    pub(super) async fn handle(&self, message: Message) -> Reply {
        match message {
            Message::PreVote(last) => {
                let since = self.contacts.since_leader_contact();
                Reply::PreVote(self.timing.grants_pre_vote(since, last, self.store.last()))
            }
            Message::Append(rpc) => Reply::Append(self.append(rpc).await),
            Message::AppendPart(mut rpc, part) => {
                let received = self.assemble(&mut rpc, &part);
                Reply::AppendPart(self.append(rpc).await, received)
            }
            Message::Vote(candidacy) => Reply::Vote(self.vote(candidacy).await),
            Message::Snapshot(chunk) => Reply::Snapshot(self.install(chunk).await),
        }
    }

    /// Returns this node's vote and last log ID.
    pub(super) fn position(&self) -> Ballot {
        Ballot { vote: self.store.vote(), is_granted: false, last_log_id: self.store.last() }
    }

    /// Adds `part` to its entry, and completes `rpc` once the whole entry is there. Returns the
    /// number of bytes received.
    fn assemble(&self, rpc: &mut AppendEntriesRequest<Types>, part: &Part) -> usize {
        // The response to the last part was lost or late.
        if self.store.contains(part.log_id) {
            rpc.prev_log_id = Some(part.log_id);
            return part.total;
        }
        let (received, entry) = lock(&self.parts).add(part);
        rpc.entries.extend(entry);
        received
    }

    async fn append(&self, rpc: AppendEntriesRequest<Types>) -> Result<Appended, String> {
        let commit = rpc.leader_commit.map_or(-1, |id| i64::try_from(id.index).unwrap_or(i64::MAX));
        let last = rpc.last_log_id();
        let result = self.raft.append_entries(rpc).await.map_err(|error| error.to_string())?;
        let appended = Appended::of(&result, last);
        if !matches!(appended, Appended::HigherVote(_)) {
            self.contacts.on_commit(commit);
            self.contacts.heard(Duration::ZERO);
        }
        Ok(appended)
    }

    async fn vote(&self, candidacy: Candidacy) -> Result<Ballot, String> {
        let Some(vote) = candidacy.vote.0 else { return Ok(self.position()) };
        let response = self.raft.vote(VoteRequest::new(vote, candidacy.last_log_id)).await;
        let ballot = Ballot::from(response.map_err(|error| error.to_string())?);
        if ballot.is_granted {
            self.contacts.heard(Duration::ZERO);
        }
        Ok(ballot)
    }

    async fn install(&self, chunk: Chunk) -> Result<ChunkReceipt, String> {
        let (leader, mut vote) = (chunk.vote, self.store.vote());
        // A deposed leader must not interrupt the transfer of its successor.
        if Some(leader) >= vote.0 {
            let snapshot = lock(&self.chunks).add(chunk)?;
            if let Some(snapshot) = snapshot {
                let installed = self.raft.install_full_snapshot(leader, snapshot).await;
                vote = MaybeVote(Some(installed.map_err(|error| error.to_string())?.vote));
            }
        }
        if vote.0 == Some(leader) {
            self.contacts.heard(Duration::ZERO);
        }
        Ok(ChunkReceipt { vote })
    }
}
