//! The messages between the nodes of the quorum, as JSON.
//!
//! Nodes of different releases exchange them during a rolling upgrade, so the shapes are fixed here
//! and not taken from openraft, except for those that the files also have.

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};

use super::chunks::Chunk;
use super::incarnation::Incarnation;
use super::parts::Part;
use super::types::{LogId, Types, Vote};

/// A message with what its receiver needs to reject one that is meant for another node or cluster.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Envelope {
    pub(super) cluster: String,
    /// The intended receiver. Earlier releases omit it.
    #[serde(default)]
    pub(super) to: Option<u64>,
    /// The sender's incarnation, if it knows one.
    #[serde(default)]
    pub(super) incarnation: Option<Incarnation>,
    pub(super) message: Message,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Message {
    /// A pre-vote request with the candidate's last log id. Keeps its earlier wire name,
    /// `MayStand`.
    #[serde(rename = "MayStand")]
    PreVote(Option<LogId>),
    Append(AppendEntriesRequest<Types>),
    /// A request without entries, and a part of the entry that follows its `prev_log_id`.
    AppendPart(AppendEntriesRequest<Types>, Part),
    Vote(Candidacy),
    Snapshot(Chunk),
}

impl Message {
    /// Returns the sender's vote if only a leader sends this message.
    pub(super) const fn leader(&self) -> Option<Vote> {
        match self {
            Self::Append(rpc) | Self::AppendPart(rpc, _) => Some(rpc.vote),
            Self::Snapshot(chunk) => Some(chunk.vote),
            Self::PreVote(_) | Self::Vote(_) => None,
        }
    }

    /// Returns an entry of the sender's log that cannot precede or be `applied`, although its index
    /// says so.
    pub(super) fn contradiction(&self, applied: LogId) -> Option<LogId> {
        let (Self::Append(rpc) | Self::AppendPart(rpc, _)) = self else { return None };
        let mut ids = rpc.prev_log_id.into_iter().chain(rpc.entries.iter().map(|it| it.log_id));
        ids.find(|id| id.index <= applied.index && id.leader_id.term > applied.leader_id.term)
    }
}

/// The response to a [`Message`]. An error is the reason why Raft could not handle it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    #[serde(rename = "MayStand")]
    PreVote(bool),
    Append(Result<Appended, String>),
    /// Also has the number of bytes of the entry that the follower has.
    AppendPart(Result<Appended, String>, usize),
    Vote(Result<Ballot, String>),
    /// The position of a voter that is not complete. Earlier releases get `Vote` instead.
    PartialPosition(Ballot),
    Snapshot(Result<ChunkReceipt, String>),
    /// The request was malformed, from another cluster, or refused.
    Nonsense(String),
    /// The responder is not the node that the sender meant, so this is no contact with that node.
    Misdirected(String),
    /// Likewise, from a node of this other incarnation.
    OtherIncarnation(Incarnation),
}

impl Reply {
    pub(super) fn encode(&self) -> Bytes {
        serde_json::to_vec(self).unwrap_or_default().into()
    }
}

/// A vote, or none, which is encoded as a vote in term 0 without a candidate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "VoteFields", into = "VoteFields")]
pub(super) struct MaybeVote(pub(super) Option<Vote>);

impl MaybeVote {
    pub(super) fn term(self) -> u64 {
        self.0.map_or(0, |vote| vote.leader_id.term)
    }
}

#[derive(Serialize, Deserialize)]
struct VoteFields {
    leader_id: LeaderFields,
    committed: bool,
}

#[derive(Serialize, Deserialize)]
struct LeaderFields {
    term: u64,
    voted_for: Option<u64>,
}

impl From<VoteFields> for MaybeVote {
    fn from(VoteFields { leader_id, committed }: VoteFields) -> Self {
        Self(leader_id.voted_for.map(|node| Vote { committed, ..Vote::new(leader_id.term, node) }))
    }
}

impl From<MaybeVote> for VoteFields {
    fn from(vote: MaybeVote) -> Self {
        let voted_for = vote.0.map(|vote| vote.leader_id.voted_for);
        Self {
            leader_id: LeaderFields { term: vote.term(), voted_for },
            committed: vote.0.is_some_and(|vote| vote.committed),
        }
    }
}

/// A request for a vote. Without a vote, it only asks for the receiver's position.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Candidacy {
    pub(super) vote: MaybeVote,
    pub(super) last_log_id: Option<LogId>,
}

impl From<VoteRequest<Types>> for Candidacy {
    fn from(rpc: VoteRequest<Types>) -> Self {
        Self { vote: MaybeVote(Some(rpc.vote)), last_log_id: rpc.last_log_id }
    }
}

/// The response to a [`Candidacy`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Ballot {
    pub(super) vote: MaybeVote,
    #[serde(rename = "vote_granted")]
    pub(super) is_granted: bool,
    pub(super) last_log_id: Option<LogId>,
}

impl From<VoteResponse<Types>> for Ballot {
    fn from(response: VoteResponse<Types>) -> Self {
        Self {
            vote: MaybeVote(Some(response.vote)),
            is_granted: response.vote_granted,
            last_log_id: response.last_log_id,
        }
    }
}

/// The response to a [`Chunk`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ChunkReceipt {
    pub(super) vote: MaybeVote,
}

/// The outcome of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Appended {
    Success,
    /// The follower's log matches only up to this log ID.
    PartialSuccess(Option<LogId>),
    /// The follower lacks the entry that precedes those of the request.
    Conflict,
    HigherVote(Vote),
}

impl Appended {
    /// Describes the `result` of a request whose last log ID is `last`.
    pub(super) fn of(result: &AppendResult<Types>, last: Option<LogId>) -> Self {
        match result {
            Ok(matched) if *matched == last => Self::Success,
            Ok(matched) => Self::PartialSuccess(*matched),
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(*vote),
        }
    }

    /// The inverse of [`Self::of`], for a request with the entries after `prev` up to `last`. Returns
    /// `None` for a conflict at the start of the log, which cannot occur.
    pub(super) fn result(
        self,
        prev: Option<LogId>,
        last: Option<LogId>,
    ) -> Option<AppendResult<Types>> {
        Some(match self {
            Self::Success => Ok(last),
            Self::PartialSuccess(matched) => Ok(matched),
            Self::Conflict => Err(AppendError::Conflict { log_id: prev?, hint: None }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;

    use super::*;

    const NO_VOTE: &str = r#"{"leader_id":{"term":0,"voted_for":null},"committed":false}"#;
    const LEADER: &str = r#"{"leader_id":{"term":3,"voted_for":2},"committed":true}"#;

    fn decode<T: Serialize + DeserializeOwned>(json: &str) -> T {
        let value = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&value).unwrap(), json);
        value
    }

    #[test]
    fn requests_of_release_86e889a5_keep_their_shape() {
        let position = decode(&format!(r#"{{"Vote":{{"vote":{NO_VOTE},"last_log_id":null}}}}"#));
        assert!(matches!(position, Message::Vote(Candidacy { vote: MaybeVote(None), .. })));
        let append = format!(
            r#"{{"Append":{{"vote":{LEADER},"prev_log_id":{{"leader_id":3,"index":7}},"entries":[],"leader_commit":null}}}}"#
        );
        let meta = r#"{"last_log_id":null,"last_membership":{"log_id":null,"membership":{"configs":[],"nodes":{}}},"snapshot_id":"7"}"#;
        let snapshot = format!(
            r#"{{"Snapshot":{{"vote":{LEADER},"meta":{meta},"offset":0,"data":[1],"done":true}}}}"#
        );
        for json in [append, snapshot] {
            assert_eq!(decode::<Message>(&json).leader(), Some(Vote::new_committed(3, 2)));
        }
    }

    #[test]
    fn replies_of_release_86e889a5_keep_their_shape() {
        let ballot = format!(r#"{{"vote":{LEADER},"vote_granted":false,"last_log_id":null}}"#);
        let Reply::Vote(Ok(ballot)) = decode(&format!(r#"{{"Vote":{{"Ok":{ballot}}}}}"#)) else {
            panic!("not a ballot")
        };
        assert_eq!(ballot.vote, MaybeVote(Some(Vote::new_committed(3, 2))));
        let higher = decode(&format!(r#"{{"Append":{{"Ok":{{"HigherVote":{LEADER}}}}}}}"#));
        assert!(matches!(higher, Reply::Append(Ok(Appended::HigherVote(_)))));
        let part = decode(r#"{"AppendPart":[{"Ok":"Success"},9]}"#);
        assert!(matches!(part, Reply::AppendPart(Ok(Appended::Success), 9)));
        let receipt = decode(&format!(r#"{{"Snapshot":{{"Ok":{{"vote":{NO_VOTE}}}}}}}"#));
        assert!(matches!(receipt, Reply::Snapshot(Ok(ChunkReceipt { vote: MaybeVote(None) }))));
    }
}
