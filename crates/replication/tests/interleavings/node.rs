//! A broker with its replica. It calls the rules as `broker::replica` does, on a log in memory.

use replication::controller::MIN_ISR;
use replication::leader_epoch_cache::{EpochEnd, LeaderEpochCache};
use replication::metadata::Image;
use replication::metadata::settings::{Defaults, effective_number};
use replication::partition::{
    AlterPartitionError, AlterPartitionOk, Assignment, BrokerState, Brokers, Effects,
    FollowerFetch, IsrProposal, Leader, ProposalKind, Settings, Truncation, check_leader_epoch,
    diverging, follower_high_watermark, on_becoming_follower, on_diverging,
};
use replication::types::{BrokerEpoch, LeaderEpoch, Millis, NodeId, Offset, PartitionEpoch};

use crate::requests::{PARTITION, TOPIC};
use crate::shared::Shared;
use crate::steps::Exit;

const LAG_MAX_MS: u64 = 20;
const NO_ROLE: Role = Role::Follower { leader: None, epoch: LeaderEpoch::UNDEFINED };

/// A record: its leader epoch and a unique value.
pub(crate) type Entry = (LeaderEpoch, u32);
pub(crate) type AlterResponse = Result<AlterPartitionOk, AlterPartitionError>;

#[derive(Clone, PartialEq, Hash)]
enum Role {
    /// The rules compare times only within a leader epoch, so each leader's clock starts at zero.
    Leader(Box<Leader>, Millis),
    Follower {
        leader: Option<NodeId>,
        epoch: LeaderEpoch,
    },
}

#[derive(Clone, Copy, PartialEq, Hash)]
pub(crate) struct FetchRequest {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    broker_epoch: BrokerEpoch,
    leader_epoch: LeaderEpoch,
    offset: Offset,
    last_epoch: Option<LeaderEpoch>,
}

#[derive(Clone, Copy, PartialEq, Hash)]
pub(crate) enum FetchResponse {
    /// At most one record, so that a follower passes through every offset, and the high watermark.
    Records(Option<Entry>, Offset),
    Diverging(EpochEnd),
}

#[derive(Clone, PartialEq, Hash)]
pub(crate) struct Node {
    pub(crate) id: NodeId,
    /// How the process ended, or `None` while it runs.
    pub(crate) exit: Option<Exit>,
    pub(crate) broker_epoch: BrokerEpoch,
    pub(crate) static_min_isr: i16,
    pub(crate) log: Vec<Entry>,
    epochs: LeaderEpochCache,
    pub(crate) high_watermark: Offset,
    role: Role,
    /// The ISR change that the leader sends until it gets a final response.
    pub(crate) proposal: Option<IsrProposal>,
    /// The metadata that the broker has applied.
    pub(crate) image: Shared<Image>,
    /// The later images, while the broker's metadata lags.
    pub(crate) backlog: Option<Vec<Shared<Image>>>,
}

impl Brokers for Shared<Image> {
    fn broker(&self, id: NodeId) -> Option<BrokerState> {
        Image::broker(self, id).map(BrokerState::from)
    }
}

pub(crate) fn index(offset: Offset) -> usize {
    usize::try_from(offset.0).unwrap()
}

impl Node {
    pub(crate) fn new(id: NodeId, static_min_isr: i16) -> Self {
        Self {
            id,
            exit: Some(Exit::Clean),
            broker_epoch: BrokerEpoch(0),
            static_min_isr,
            log: Vec::new(),
            epochs: LeaderEpochCache::default(),
            high_watermark: Offset::ZERO,
            role: NO_ROLE,
            proposal: None,
            image: Shared::default(),
            backlog: None,
        }
    }

    pub(crate) fn is_up(&self) -> bool {
        self.exit.is_none()
    }

    pub(crate) fn log_end(&self) -> Offset {
        Offset(i64::try_from(self.log.len()).unwrap())
    }

    pub(crate) fn leader(&self) -> Option<&Leader> {
        match &self.role {
            Role::Leader(leader, _) => Some(leader),
            Role::Follower { .. } => None,
        }
    }

    pub(crate) fn min_isr(&self, image: &Image) -> usize {
        let defaults = Defaults::from([(MIN_ISR.to_owned(), self.static_min_isr.to_string())]);
        usize::try_from(effective_number(image, &defaults, Some(self.id), TOPIC, MIN_ISR)).unwrap()
    }

    /// Runs a transition of the leader, if this is one, and applies its effects.
    fn lead(&mut self, transition: impl FnOnce(&mut Leader, Millis, &Shared<Image>) -> Effects) {
        let Role::Leader(leader, now) = &mut self.role else { return };
        if let Some(proposal) = transition(leader, *now, &self.image).propose {
            self.proposal = Some(proposal);
        }
        self.high_watermark = leader.high_watermark();
    }

    pub(crate) fn apply(&mut self, image: &Shared<Image>) {
        self.image = image.clone();
        self.lead(Leader::brokers_changed);
        let assigned = image.partition(PARTITION).filter(|it| it.replicas.contains(&self.id));
        let Some(state) = assigned else {
            (self.role, self.proposal) = (NO_ROLE, None);
            return self.truncate_to(Offset::ZERO);
        };
        if state.leader != Some(self.id) {
            let role = Role::Follower { leader: state.leader, epoch: state.leader_epoch };
            if self.role != role {
                (self.role, self.proposal) = (role, None);
                self.truncate(on_becoming_follower(
                    &self.epochs,
                    self.log_end(),
                    self.high_watermark,
                ));
            }
            return;
        }
        let assignment = Assignment::from(state);
        let settings =
            Settings { lag_max_ms: LAG_MAX_MS, min_insync_replicas: self.min_isr(image) };
        if self.leader().is_some_and(|leader| leader.leader_epoch() == state.leader_epoch) {
            return self.lead(|leader, now, brokers| {
                leader.set_settings(settings);
                leader.assigned(assignment, now, brokers)
            });
        }
        let (end, now) = (self.log_end(), Millis(0));
        self.epochs.assign(state.leader_epoch, end);
        let leader = Leader::elected(self.id, assignment, settings, end, self.high_watermark, now);
        (self.role, self.proposal) = (Role::Leader(Box::new(leader), now), None);
        self.lead(|leader, now, brokers| leader.appended(end, now, brokers));
    }

    fn truncate(&mut self, truncation: Truncation) {
        if let Truncation::To { offset, .. } = truncation {
            self.truncate_to(offset);
        }
    }

    fn truncate_to(&mut self, offset: Offset) {
        self.log.truncate(index(offset));
        self.epochs.truncate_from_end(offset);
        self.high_watermark = self.high_watermark.min(self.log_end());
    }

    /// Appends a record whatever the size of the ISR, as a write with acks=1 does.
    pub(crate) fn append(&mut self, value: u32) {
        self.log.push((self.leader().unwrap().leader_epoch(), value));
        let end = self.log_end();
        self.lead(|leader, now, brokers| leader.appended(end, now, brokers));
    }

    /// Lets `replica.lag.time.max.ms` pass.
    pub(crate) fn elapse(&mut self) {
        if let Role::Leader(_, now) = &mut self.role {
            *now = *now + (LAG_MAX_MS + 1);
        }
    }

    pub(crate) fn tick(&mut self) {
        self.lead(Leader::tick);
    }

    /// Returns true if this leader, below its minimum ISR, proposes a follower that it would remove
    /// again as soon as the controller has accepted it.
    pub(crate) fn proposes_lagging_follower(&self) -> bool {
        let Role::Leader(leader, now) = &self.role else { return false };
        let Some(proposal @ IsrProposal { kind: ProposalKind::Expand(id), .. }) = leader.pending()
        else {
            return false;
        };
        let accepted = AlterPartitionOk {
            leader_epoch: proposal.leader_epoch,
            partition_epoch: PartitionEpoch(proposal.partition_epoch.0 + 1),
            isr: proposal.isr.iter().map(|(id, _)| *id).collect(),
            recovery: proposal.recovery,
        };
        let mut next = leader.clone();
        let _ = next.on_response(proposal, Ok(accepted), *now, &self.image);
        let shrink = next.tick(*now, &self.image).propose;
        leader.isr().len() < leader.effective_min_isr()
            && shrink.is_some_and(|it| it.isr.iter().all(|(member, _)| member != id))
    }

    pub(crate) fn fetch_request(&self) -> Option<FetchRequest> {
        let Role::Follower { leader, epoch } = self.role else { return None };
        Some(FetchRequest {
            from: self.id,
            to: leader?,
            broker_epoch: self.broker_epoch,
            leader_epoch: epoch,
            offset: self.log_end(),
            last_epoch: self.epochs.latest().map(|latest| latest.epoch),
        })
    }

    /// Handles a follower's request. Returns `None` for an error response.
    pub(crate) fn serve_fetch(&mut self, request: FetchRequest) -> Option<FetchResponse> {
        let FetchRequest { from, broker_epoch, leader_epoch, offset, last_epoch, .. } = request;
        check_leader_epoch(self.leader()?.leader_epoch(), Some(leader_epoch)).ok()?;
        let end = self.log_end();
        if let Some(end) = last_epoch.and_then(|last| diverging(&self.epochs, end, last, offset)) {
            return Some(FetchResponse::Diverging(end));
        }
        if offset > end {
            // The fetcher treats OFFSET_OUT_OF_RANGE as a divergence at the leader's log end.
            let epoch = last_epoch.unwrap_or(leader_epoch);
            return Some(FetchResponse::Diverging(EpochEnd { epoch, end }));
        }
        let mut is_accepted = false;
        self.lead(|leader, now, brokers| {
            let fetch = FollowerFetch { from, broker_epoch, offset, now, log_start: Offset::ZERO };
            let result = leader.fetched(fetch, brokers);
            is_accepted = result.is_ok();
            result.unwrap_or_default()
        });
        let entry = self.log.get(index(offset)).copied();
        is_accepted.then_some(FetchResponse::Records(entry, self.high_watermark))
    }

    pub(crate) fn on_fetch_response(&mut self, request: FetchRequest, response: FetchResponse) {
        if self.fetch_request() != Some(FetchRequest { broker_epoch: self.broker_epoch, ..request })
        {
            return;
        }
        let own = self.high_watermark;
        match response {
            FetchResponse::Diverging(end) => {
                self.truncate(on_diverging(&self.epochs, self.log_end(), own, end));
            }
            FetchResponse::Records(entry, leaders) => {
                if let Some(entry) = entry {
                    self.epochs.assign(entry.0, request.offset);
                    self.log.push(entry);
                }
                self.high_watermark =
                    follower_high_watermark(own, leaders, Offset::ZERO, self.log_end()).value;
            }
        }
    }

    pub(crate) fn on_alter_response(&mut self, proposal: &IsrProposal, response: AlterResponse) {
        let mut retry = false;
        self.lead(|leader, now, brokers| {
            let effects = leader.on_response(proposal, response, now, brokers);
            retry = effects.retry;
            effects
        });
        self.proposal.take_if(|unsent| unsent == proposal && !retry);
    }

    pub(crate) fn stop(&mut self, exit: Exit) {
        match exit {
            Exit::Clean | Exit::Killed => {}
            Exit::LostRecord => self.truncate_to((self.log_end() + -1).max(Offset::ZERO)),
            Exit::LostDisk => self.truncate_to(Offset::ZERO),
        }
        if exit != Exit::Clean {
            // The checkpoint is stale.
            self.high_watermark.0 /= 2;
        }
        (self.exit, self.role, self.proposal) = (Some(exit), NO_ROLE, None);
        (self.image, self.backlog) = (Shared::default(), None);
    }
}
