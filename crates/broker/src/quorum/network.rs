//! Raft messages between the nodes of the quorum, as JSON.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::error::{
    InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, Unreachable,
};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{BasicNode, Raft};
use replication::types::NodeId;
use serde::{Deserialize, Serialize};

use super::contacts::Contacts;
use super::types::{LogId, Types};
use super::{Transport, TransportError};

/// A message tagged with its cluster id, so that messages from other clusters can be rejected.
#[derive(Debug, Serialize, Deserialize)]
struct Envelope<M> {
    cluster: String,
    message: M,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Message {
    /// A pre-vote request with the candidate's last log id. Keeps its earlier wire name,
    /// `MayStand`.
    #[serde(rename = "MayStand")]
    PreVote(Option<LogId>),
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<u64>),
    Snapshot(InstallSnapshotRequest<Types>),
}

type AppendAnswer = Result<AppendEntriesResponse<u64>, RaftError<u64>>;
type VoteAnswer = Result<VoteResponse<u64>, RaftError<u64>>;
type SnapshotAnswer = Result<InstallSnapshotResponse<u64>, RaftError<u64, InstallSnapshotError>>;

/// The response to a [`Message`].
#[derive(Debug, Serialize, Deserialize)]
enum Answer {
    #[serde(rename = "MayStand")]
    PreVote(bool),
    Append(AppendAnswer),
    Vote(VoteAnswer),
    Snapshot(SnapshotAnswer),
    /// The request was malformed or from another cluster.
    Nonsense(String),
}

/// Decodes a request. If it is malformed or from another cluster, returns the encoded error
/// response.
pub(super) fn open(cluster: &str, bytes: &[u8]) -> Result<Message, Bytes> {
    match serde_json::from_slice::<Envelope<Message>>(bytes) {
        Ok(envelope) if envelope.cluster == cluster => Ok(envelope.message),
        Ok(envelope) => {
            let reason =
                format!("cluster ID mismatch: expected {cluster}, got {}", envelope.cluster);
            Err(seal(&Answer::Nonsense(reason)))
        }
        Err(error) => Err(seal(&Answer::Nonsense(error.to_string()))),
    }
}

fn seal(answer: &Answer) -> Bytes {
    serde_json::to_vec(answer).unwrap_or_default().into()
}

/// Dispatches a request to `raft`. Openraft has no pre-votes, so those go to `grants_pre_vote`.
pub(super) async fn handle(
    raft: &Raft<Types>,
    message: Message,
    contacts: &Contacts,
    grants_pre_vote: impl FnOnce(Option<LogId>) -> bool,
) -> Bytes {
    let (answer, hears_leader) = match message {
        Message::PreVote(last) => (Answer::PreVote(grants_pre_vote(last)), false),
        Message::Append(rpc) => {
            let answer = raft.append_entries(rpc).await;
            let refused = |answer| matches!(answer, &AppendEntriesResponse::HigherVote(_));
            let heard = answer.as_ref().is_ok_and(|answer| !refused(answer));
            (Answer::Append(answer), heard)
        }
        Message::Vote(rpc) => {
            let answer = raft.vote(rpc).await;
            let granted = answer.as_ref().is_ok_and(|answer| answer.vote_granted);
            (Answer::Vote(answer), granted)
        }
        Message::Snapshot(rpc) => {
            let vote = rpc.vote;
            let answer = raft.install_snapshot(rpc).await;
            let heard = answer.as_ref().is_ok_and(|answer| answer.vote == vote);
            (Answer::Snapshot(answer), heard)
        }
    };
    if hears_leader {
        contacts.heard(Duration::ZERO);
    }
    seal(&answer)
}

/// Factory for [`Link`]s.
#[derive(Clone)]
pub(super) struct Network {
    pub(super) transport: Arc<dyn Transport>,
    pub(super) cluster: Arc<str>,
    /// Configured voter addresses. Observers supply theirs when they join.
    pub(super) voters: Arc<BTreeMap<u64, String>>,
    pub(super) contacts: Contacts,
}

/// An RPC client for one peer.
pub(super) struct Link {
    network: Network,
    to: u64,
    address: String,
}

impl Network {
    fn link(&self, to: u64, address: &str) -> Link {
        // The configured address may be newer than the one in the log.
        let address = self.voters.get(&to).map_or(address, String::as_str).to_owned();
        Link { network: self.clone(), to, address }
    }

    /// Requests a pre-vote from `to` for a log ending at `last`. Returns false if it is denied or
    /// times out.
    pub(super) async fn pre_vote(&self, to: u64, last: Option<LogId>, limit: Duration) -> bool {
        let link = self.link(to, "");
        let answer = link.ask(Message::PreVote(last), limit).await;
        matches!(answer, Ok(Answer::PreVote(true)))
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> Link {
        self.link(target, &node.addr)
    }
}

type Failed<E> = RPCError<u64, BasicNode, RaftError<u64, E>>;

impl Link {
    async fn ask(&self, message: Message, limit: Duration) -> Result<Answer, TransportError> {
        let transport_error = |error: serde_json::Error| TransportError::new(error.to_string());
        let envelope = Envelope { cluster: self.network.cluster.to_string(), message };
        let bytes = serde_json::to_vec(&envelope).map_err(transport_error)?;
        let to = NodeId(i32::try_from(self.to).unwrap_or(-1));
        let answer = self.network.transport.call(to, &self.address, bytes.into(), limit).await?;
        self.network.contacts.answered(self.to);
        serde_json::from_slice(&answer).map_err(transport_error)
    }

    /// Sends a leader's RPC, or fails immediately while heartbeats are suspended.
    async fn ask_as_leader(
        &self,
        message: Message,
        option: &RPCOption,
    ) -> Result<Answer, TransportError> {
        if self.network.contacts.is_silent() {
            let reason =
                "this leader lost its majority and is pausing heartbeats to allow an election"
                    .to_owned();
            return Err(TransportError::new(reason));
        }
        self.ask(message, option.hard_ttl()).await
    }

    /// Extracts the expected response variant and converts errors for openraft.
    #[expect(clippy::result_large_err, reason = "openraft defines the error type")]
    fn take<T, E: std::error::Error + 'static>(
        &self,
        answer: Result<Answer, TransportError>,
        pick: impl FnOnce(Answer) -> Option<Result<T, RaftError<u64, E>>>,
    ) -> Result<T, Failed<E>> {
        let answer = answer.map_err(|error| RPCError::Unreachable(Unreachable::new(&error)))?;
        if let Answer::Nonsense(reason) = answer {
            // Back off, since an immediate retry would fail too.
            return Err(RPCError::Unreachable(Unreachable::new(&TransportError::new(reason))));
        }
        match pick(answer) {
            Some(Ok(answer)) => Ok(answer),
            Some(Err(error)) => Err(RemoteError::new(self.to, error).into()),
            None => {
                let reason = "unexpected response type".to_owned();
                Err(NetworkError::new(&TransportError::new(reason)).into())
            }
        }
    }
}

impl RaftNetwork<Types> for Link {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, Failed<openraft::error::Infallible>> {
        let answer = self.ask_as_leader(Message::Append(rpc), &option).await;
        self.take(answer, |answer| match answer {
            Answer::Append(answer) => Some(answer),
            _ => None,
        })
    }

    async fn install_snapshot(
        &mut self,
        rpc: InstallSnapshotRequest<Types>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, Failed<InstallSnapshotError>> {
        let answer = self.ask_as_leader(Message::Snapshot(rpc), &option).await;
        self.take(answer, |answer| match answer {
            Answer::Snapshot(answer) => Some(answer),
            _ => None,
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        option: RPCOption,
    ) -> Result<VoteResponse<u64>, Failed<openraft::error::Infallible>> {
        let answer = self.ask(Message::Vote(rpc), option.hard_ttl()).await;
        self.take(answer, |answer| match answer {
            Answer::Vote(answer) => Some(answer),
            _ => None,
        })
    }

    /// Uses a short, constant backoff to notice quickly when a peer returns.
    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(Duration::from_millis(100)))
    }
}
