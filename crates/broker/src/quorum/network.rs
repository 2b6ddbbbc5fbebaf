//! Sends Raft's requests to the other nodes of the quorum.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use openraft::BasicNode;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use replication::types::NodeId;
use tokio::time::{Instant, sleep};

use super::chunks::{self, Chunk};
use super::contacts::Contacts;
use super::incarnation::{Identity, Incarnation};
use super::messages::{Appended, Candidacy, ChunkReceipt, Envelope, Message, Reply};
use super::parts::Outgoing;
use super::standing::Position;
use super::types::{LogId, Snapshot, Types, Vote};
use super::{Transport, TransportError};

/// Short and constant, to notice quickly when a peer returns.
const BACKOFF: Duration = Duration::from_millis(100);
/// Retries of a snapshot's chunk before the transfer starts again.
const CHUNK_RETRIES: usize = 5;

/// Factory for [`Link`]s.
#[derive(Clone)]
pub(super) struct Network {
    pub(super) transport: Arc<dyn Transport>,
    pub(super) cluster: Arc<str>,
    pub(super) identity: Identity,
    /// Configured voter addresses. Observers supply theirs when they join.
    pub(super) voters: Arc<BTreeMap<u64, String>>,
    pub(super) contacts: Contacts,
}

/// An RPC client for one peer.
pub(super) struct Link {
    network: Network,
    to: u64,
    address: String,
    /// The unfinished transfer of a large entry.
    outgoing: Option<Outgoing>,
}

impl Network {
    fn link(&self, to: u64, address: &str) -> Link {
        // The configured address may be newer than the one in the log.
        let address = self.voters.get(&to).map_or(address, String::as_str).to_owned();
        Link { network: self.clone(), to, address, outgoing: None }
    }

    /// Requests a pre-vote from `to` for a log ending at `last`. Returns false if it is denied or
    /// times out.
    pub(super) async fn pre_vote(&self, to: u64, last: Option<LogId>, limit: Duration) -> bool {
        let link = self.link(to, "");
        let response = link.call(Message::PreVote(last), limit).await;
        matches!(response, Ok(Reply::PreVote(true)))
    }

    /// Returns the term and last log ID of `to`.
    pub(super) async fn position(&self, to: u64, limit: Duration) -> Option<Position> {
        let request = Message::Vote(Candidacy::default());
        let (response, is_complete) = match self.link(to, "").call(request, limit).await {
            Ok(Reply::Vote(Ok(response))) => (response, true),
            Ok(Reply::PartialPosition(response)) => (response, false),
            _ => return None,
        };
        Some(Position { term: response.vote.term(), last: response.last_log_id, is_complete })
    }

    /// Returns the incarnation at the configured address of voter `to`, if it is another one.
    pub(super) async fn other_incarnation(&self, to: u64, limit: Duration) -> Option<Incarnation> {
        let link = self.link(to, self.voters.get(&to)?);
        let request = Message::Vote(Candidacy::default());
        match link.exchange(request, limit).await {
            Ok(Reply::OtherIncarnation(other)) => Some(other),
            _ => None,
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> Link {
        self.link(target, &node.addr)
    }
}

/// Openraft backs off after this error. An immediate retry would fail too.
fn unreachable(reason: &impl ToString) -> RPCError<Types> {
    Unreachable::from_string(reason.to_string()).into()
}

/// Returns the error for a response that is not the successful one of its request.
fn failure(response: Result<Reply, TransportError>) -> RPCError<Types> {
    match response {
        Err(error) => unreachable(&error),
        Ok(
            Reply::Nonsense(reason)
            | Reply::Append(Err(reason))
            | Reply::Vote(Err(reason))
            | Reply::Snapshot(Err(reason)),
        ) => unreachable(&reason),
        Ok(other) => unreachable(&format!("unexpected response: {other:?}")),
    }
}

impl Link {
    async fn call(&self, message: Message, limit: Duration) -> Result<Reply, TransportError> {
        let reason = match self.exchange(message, limit).await? {
            Reply::Misdirected(reason) => reason,
            Reply::OtherIncarnation(other) => format!("the node has incarnation {other}"),
            response => {
                self.network.contacts.on_response(self.to);
                return Ok(response);
            }
        };
        Err(TransportError::new(format!("{}: {reason}", self.address)))
    }

    async fn exchange(&self, message: Message, limit: Duration) -> Result<Reply, TransportError> {
        let transport_error = |error: serde_json::Error| TransportError::new(error.to_string());
        let envelope = Envelope {
            cluster: self.network.cluster.to_string(),
            to: Some(self.to),
            incarnation: self.network.identity.incarnation(),
            message,
        };
        let bytes = serde_json::to_vec(&envelope).map_err(transport_error)?;
        let to = NodeId(i32::try_from(self.to).unwrap_or(-1));
        let response = self.network.transport.call(to, &self.address, bytes.into(), limit).await?;
        serde_json::from_slice(&response).map_err(transport_error)
    }

    /// Sends a leader's RPC, or fails immediately while heartbeats are suspended.
    async fn call_as_leader(
        &self,
        message: Message,
        option: &RPCOption,
    ) -> Result<Reply, TransportError> {
        if self.network.contacts.is_silent() {
            let reason =
                "this leader lost its majority and is pausing heartbeats to allow an election"
                    .to_owned();
            return Err(TransportError::new(reason));
        }
        self.network.contacts.on_request(self.to);
        self.call(message, option.hard_ttl()).await
    }

    /// If `rpc` has one large entry, sends parts of it for a fraction of the RPC timeout. Returns
    /// `None` if `rpc` must be sent as it is.
    async fn append_in_parts(
        &mut self,
        rpc: &AppendEntriesRequest<Types>,
        option: &RPCOption,
    ) -> Option<Result<Reply, TransportError>> {
        let [entry] = &rpc.entries[..] else { return None };
        if self.outgoing.as_ref().is_none_or(|outgoing| outgoing.log_id != entry.log_id) {
            self.outgoing = Outgoing::of(entry);
        }
        let until = Instant::now() + option.hard_ttl() / 4;
        loop {
            let empty = AppendEntriesRequest { entries: Vec::new(), ..*rpc };
            let message = Message::AppendPart(empty, self.outgoing.as_ref()?.next_part());
            let received = match self.call_as_leader(message, option).await {
                Ok(Reply::AppendPart(Ok(Appended::Success), received)) => received,
                Ok(Reply::AppendPart(response, _)) => return Some(Ok(Reply::Append(response))),
                // An earlier release accepts only whole entries.
                Ok(Reply::Nonsense(_)) => return None,
                other => return Some(other),
            };
            self.outgoing.as_mut()?.received = received;
            if self.outgoing.take_if(|outgoing| outgoing.is_complete()).is_some() {
                return Some(Ok(Reply::Append(Ok(Appended::Success))));
            }
            if Instant::now() >= until {
                // Openraft calls again with the same entry.
                let progress = Appended::PartialSuccess(rpc.prev_log_id);
                return Some(Ok(Reply::Append(Ok(progress))));
            }
        }
    }

    async fn send_chunk(
        &self,
        chunk: Chunk,
        option: &RPCOption,
    ) -> Result<ChunkReceipt, RPCError<Types>> {
        let mut retries = 0..CHUNK_RETRIES;
        loop {
            match self.call_as_leader(Message::Snapshot(chunk.clone()), option).await {
                Ok(Reply::Snapshot(Ok(receipt))) => return Ok(receipt),
                Err(_) if retries.next().is_some() => sleep(BACKOFF).await,
                other => return Err(failure(other)),
            }
        }
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Vec<u8>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let (prev, last) = (rpc.prev_log_id, rpc.last_log_id());
        let response = match self.append_in_parts(&rpc, &option).await {
            Some(response) => response,
            None => self.call_as_leader(Message::Append(rpc), &option).await,
        };
        match response {
            Ok(Reply::Append(Ok(appended))) if let Some(result) = appended.result(prev, last) => {
                Ok(result)
            }
            other => Err(failure(other)),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let mut cancel = pin!(cancel);
        let mut theirs = None;
        for chunk in chunks::split(vote, &snapshot) {
            theirs = tokio::select! {
                closed = &mut cancel => return Err(closed.into()),
                receipt = self.send_chunk(chunk, &option) => receipt?.vote.0,
            };
            if theirs > Some(vote) {
                break;
            }
        }
        // Openraft takes any vote that is not higher for a completed installation.
        match theirs {
            Some(theirs) if theirs >= vote => Ok(SnapshotResponse::new(theirs)),
            _ => Err(unreachable(&"the follower has not accepted this leader").into()),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.call(Message::Vote(rpc.into()), option.hard_ttl()).await {
            Ok(Reply::Vote(Ok(ballot))) if let Some(vote) = ballot.vote.0 => {
                Ok(VoteResponse::new(vote, ballot.last_log_id, ballot.is_granted))
            }
            other => Err(failure(other)),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(BACKOFF)))
    }
}
