//! Applies the rules of `standing` to a voter that may have lost entries or its vote.
//!
//! The empty file `catching-up` exists from before the log is created or repaired until the voter is
//! complete, so that a restart, after which the loss is no longer evident, does not end the
//! restrictions.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::raft::VoteRequest;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::{error, info, warn};

use super::files::Loss;
use super::messages::Message;
use super::network::Network;
use super::standing::{Finding, Position, Standing};
use super::state_machine::Raft;
use super::store::LogStore;
use super::types::{NO_CANDIDATE, Vote};
use crate::blocking;
use crate::log::durable_dir;

const MARKER: &str = "catching-up";
const SURVEY_INTERVAL: Duration = Duration::from_millis(50);

/// A voter's standing, shared between clones.
#[derive(Clone, Debug)]
pub(super) struct Rejoin {
    marker: PathBuf,
    standing: watch::Sender<Standing>,
}

impl Rejoin {
    /// Reads the standing from `dir`, which must exist. Must precede opening the log, which removes
    /// the signs of `loss`. `has_peers` is false for an observer or a sole voter, which no rule
    /// restricts.
    pub(super) fn open(dir: &Path, loss: Option<Loss>, has_peers: bool) -> io::Result<Self> {
        let marker = dir.join(MARKER);
        let is_incomplete = loss.is_some() || marker.try_exists()?;
        let standing = if has_peers && is_incomplete {
            File::create(&marker)?;
            durable_dir::sync(dir)?;
            if let Some(reason) = loss.filter(|loss| *loss != Loss::Everything) {
                warn!(%reason, "metadata may be lost; not voting until the other voters respond");
            }
            if loss == Some(Loss::Everything) { Standing::New } else { Standing::Lost }
        } else {
            Standing::Complete
        };
        Ok(Self { marker, standing: watch::Sender::new(standing) })
    }

    pub(super) fn standing(&self) -> Standing {
        *self.standing.borrow()
    }

    /// Returns true if Raft may handle `message`.
    pub(super) async fn admits(&self, message: &Message) -> bool {
        let standing = self.standing();
        match message {
            Message::PreVote(last) => standing.may_vote_for(*last),
            // The winner of the first election may need this vote again before it has replicated
            // anything.
            Message::Vote(rpc) if standing == Standing::New => {
                standing.may_vote_for(rpc.last_log_id) && self.complete().await
            }
            Message::Vote(rpc) => standing.may_vote_for(rpc.last_log_id),
            Message::Append(_) | Message::AppendPart(..) | Message::Snapshot(_) => {
                standing.may_follow()
            }
        }
    }

    /// Ends the restrictions durably. Returns false if that fails.
    async fn complete(&self) -> bool {
        let marker = self.marker.clone();
        let remove = move || match fs::remove_file(&marker) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => durable_dir::sync_parent(&marker),
        };
        match blocking::run(remove).await.map_err(io::Error::other).and_then(|result| result) {
            Ok(()) => self.advance(Standing::Complete),
            Err(error) => error!(path = %self.marker.display(), %error, "cannot remove the file"),
        }
        self.standing() == Standing::Complete
    }

    /// Changes the standing, unless a vote has completed it meanwhile.
    fn advance(&self, next: Standing) {
        self.standing.send_modify(|standing| {
            if *standing != Standing::Complete {
                *standing = next;
            }
        });
    }

    /// Surveys the other voters and catches up, until the voter is complete or Raft stops. Does not
    /// conclude before `found_at` that the cluster is new.
    pub(super) async fn run(&self, voter: &Voter, found_at: Instant) {
        while voter.raft.is_initialized().await.is_ok() {
            match self.standing() {
                Standing::Complete => {}
                Standing::CatchingUp(bound) => {
                    if voter.store.last() >= bound && self.complete().await {
                        info!("caught up with the metadata log; voting again");
                    }
                }
                standing => {
                    let finding =
                        Finding::of(standing, &voter.survey().await, voter.network.voters.len());
                    self.conclude(finding, voter, found_at).await;
                }
            }
            if self.standing() == Standing::Complete {
                return;
            }
            sleep(SURVEY_INTERVAL).await;
        }
    }

    async fn conclude(&self, finding: Finding, voter: &Voter, found_at: Instant) {
        match finding {
            Finding::NewCluster if Instant::now() >= found_at => {
                self.complete().await;
            }
            Finding::ExistingCluster if self.standing() == Standing::New => {
                info!("this voter has no metadata log; waiting for more voters to respond");
                self.advance(Standing::Lost);
            }
            Finding::Bounds(bounds) => {
                if voter.adopt_term(bounds.term).await {
                    self.advance(Standing::CatchingUp(bounds.last));
                }
            }
            Finding::Inconclusive | Finding::NewCluster | Finding::ExistingCluster => {}
        }
    }
}

/// The parts of the local voter that a survey uses.
pub(super) struct Voter {
    pub(super) id: u64,
    pub(super) raft: Raft,
    pub(super) store: LogStore,
    pub(super) network: Network,
    pub(super) survey_timeout: Duration,
}

impl Voter {
    async fn survey(&self) -> Vec<Position> {
        let others = self.network.voters.keys().filter(|voter| **voter != self.id);
        let responses = others.map(|voter| self.network.position(*voter, self.survey_timeout));
        join_all(responses).await.into_iter().flatten().collect()
    }

    /// Makes Raft reject the leaders of earlier terms and all candidates of `term`. Returns true
    /// once that is durable.
    async fn adopt_term(&self, term: u64) -> bool {
        let request = VoteRequest::new(Vote::new(term, NO_CANDIDATE), self.store.last());
        self.raft.vote(request).await.is_ok_and(|response| response.vote.leader_id.term >= term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marker_keeps_the_name_that_877d77e4_stored() {
        let dir = tempfile::tempdir().unwrap();
        Rejoin::open(dir.path(), Some(Loss::Everything), true).unwrap();
        assert!(dir.path().join("catching-up").exists());
    }
}
