//! A model of one partition's replicas and the controller. Invariants are checked after every step.

use std::collections::BTreeMap;
use std::fmt;

use replication::controller::alter_partition::{IsrChangeRequest, alter};
use replication::controller::sessions::Sessions;
use replication::controller::{ClusterState, fencing, registration};
use replication::leader_epoch_cache::{EpochEnd, LeaderEpochCache};
use replication::metadata::settings::Defaults;
use replication::metadata::{BrokerRegistration, Image, PartitionState, Record};
use replication::partition::{
    Acked, AlterPartitionError, AlterPartitionOk, Assignment, BrokerState, Effects, FollowerFetch,
    IsrProposal, Leader, Settings, Truncation, diverging, follower_high_watermark,
    on_becoming_follower, on_diverging,
};
use replication::types::{
    BrokerEpoch, LeaderEpoch, Millis, NodeId, Offset, PartitionEpoch, PartitionId, Recovery,
    TopicId,
};
use uuid::Uuid;

use crate::steps::Delivery;

pub(crate) const NODES: i32 = 3;
const LAG_MAX_MS: u64 = 20;

type Entry = (LeaderEpoch, u32);

enum Role {
    Leader(Box<Leader>),
    Follower { leader: Option<NodeId>, epoch: LeaderEpoch },
}

struct Node {
    id: NodeId,
    up: bool,
    broker_epoch: BrokerEpoch,
    log: Vec<Entry>,
    epochs: LeaderEpochCache,
    high_watermark: Offset,
    role: Role,
    proposal: Option<IsrProposal>,
}

/// A delayed response.
enum Late {
    Fetch {
        to: NodeId,
        from: NodeId,
        epoch: LeaderEpoch,
        offset: Offset,
        response: Reply,
    },
    Alter {
        to: NodeId,
        proposal: IsrProposal,
        response: Result<AlterPartitionOk, AlterPartitionError>,
    },
}

#[derive(Clone)]
struct Reply {
    /// The request's last fetched epoch.
    after: Option<LeaderEpoch>,
    entries: Vec<Entry>,
    high_watermark: Offset,
    diverging: Option<EpochEnd>,
}

/// The replicas of one partition, and the metadata.
pub(crate) struct Cluster {
    image: Image,
    defaults: Defaults,
    index: i64,
    pub(crate) now: Millis,
    nodes: Vec<Node>,
    late: Vec<Late>,
    /// Pending acks=all writes: leader, epoch, offset, value.
    waiting: Vec<(NodeId, LeaderEpoch, Offset, u32)>,
    pub(crate) acked: BTreeMap<Offset, u32>,
    seen: BTreeMap<Offset, Entry>,
    tops: BTreeMap<(NodeId, LeaderEpoch), Offset>,
    next_value: u32,
    registrations: u128,
    pub(crate) elections: usize,
    pub(crate) cuts: usize,
    pub(crate) expansions: usize,
}

fn partition() -> PartitionId {
    PartitionId { topic: TopicId(Uuid::from_u128(1)), index: 0 }
}

fn end(node: &Node) -> Offset {
    Offset(i64::try_from(node.log.len()).unwrap())
}

fn at(offset: Offset) -> usize {
    usize::try_from(offset.0).unwrap()
}

impl Cluster {
    pub(crate) fn new() -> Self {
        let ids: Vec<NodeId> = (0..NODES).map(NodeId).collect();
        let mut cluster = Self {
            image: Image::default(),
            defaults: Defaults::new(),
            index: 0,
            now: Millis(1_000),
            nodes: Vec::new(),
            late: Vec::new(),
            waiting: Vec::new(),
            acked: BTreeMap::new(),
            seen: BTreeMap::new(),
            tops: BTreeMap::new(),
            next_value: 0,
            registrations: 0,
            elections: 0,
            cuts: 0,
            expansions: 0,
        };
        for id in &ids {
            cluster.nodes.push(Node {
                id: *id,
                up: true,
                broker_epoch: BrokerEpoch(-1),
                log: Vec::new(),
                epochs: LeaderEpochCache::default(),
                high_watermark: Offset::ZERO,
                role: Role::Follower { leader: None, epoch: LeaderEpoch::UNDEFINED },
                proposal: None,
            });
            cluster.register(*id);
            cluster.unfence(*id);
        }
        let state = PartitionState {
            replicas: ids.clone(),
            isr: ids.clone(),
            leader: Some(ids[0]),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            recovery: Recovery::Recovered,
            adding: Vec::new(),
            removing: Vec::new(),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
        };
        let topic = Record::Topic { name: "t".to_owned(), id: partition().topic };
        cluster.commit(&[topic, Record::Partition { id: partition(), state }]);
        for id in ids {
            cluster.metadata(id);
        }
        cluster
    }

    fn commit(&mut self, records: &[Record]) {
        self.index += 1;
        for record in records {
            self.image.apply(self.index, record).unwrap();
        }
    }

    fn state(&self) -> ClusterState<'_> {
        ClusterState { image: &self.image, defaults: &self.defaults, most_replicas: usize::MAX }
    }

    fn node(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[usize::try_from(id.0).unwrap()]
    }

    fn brokers(&self) -> BTreeMap<NodeId, BrokerState> {
        self.image.brokers().map(|broker| (broker.id, BrokerState::from(broker))).collect()
    }

    pub(crate) fn is_up(&mut self, id: NodeId) -> bool {
        self.node(id).up
    }

    fn register(&mut self, id: NodeId) {
        self.registrations += 1;
        let requested = BrokerRegistration {
            id,
            incarnation: Uuid::from_u128(self.registrations),
            listeners: Vec::new(),
            log_dirs: Vec::new(),
            rack: None,
        };
        let records = registration::register(
            self.state(),
            &Sessions::default(),
            requested,
            BrokerEpoch::BYPASS,
            self.now,
        );
        self.commit(&records.unwrap());
        let broker_epoch = BrokerEpoch(self.index);
        self.node(id).broker_epoch = broker_epoch;
    }

    pub(crate) fn unfence(&mut self, id: NodeId) {
        let records = fencing::unfence(self.state(), id);
        self.commit(&records);
    }

    fn settle(&mut self, id: NodeId, effects: Effects) {
        if let Some(proposal) = effects.propose {
            self.node(id).proposal = Some(proposal);
        }
    }

    /// Delivers the latest metadata to node `id`.
    pub(crate) fn metadata(&mut self, id: NodeId) {
        let state = self.image.partition(partition()).unwrap().clone();
        let (brokers, now) = (self.brokers(), self.now);
        let node = self.node(id);
        if !node.up {
            return;
        }
        let assignment = Assignment::from(&state);
        let mut effects = Effects::default();
        match &mut node.role {
            Role::Leader(leader) if leader.leader_epoch() == state.leader_epoch => {
                effects = leader.assigned(assignment, now, &brokers);
                let more = leader.brokers_changed(now, &brokers);
                effects.propose = effects.propose.or(more.propose);
            }
            _ if state.leader == Some(id) => {
                let log_end = end(node);
                node.epochs.assign(state.leader_epoch, log_end);
                let settings = Settings { lag_max_ms: LAG_MAX_MS, min_insync_replicas: 1 };
                let hw = node.high_watermark;
                let mut leader =
                    Box::new(Leader::elected(id, assignment, settings, log_end, hw, now));
                effects = leader.appended(log_end, now, &brokers);
                node.role = Role::Leader(leader);
                node.proposal = None;
                self.elections += 1;
            }
            _ => {
                let is_new = !matches!(&node.role, Role::Follower { epoch, .. } if *epoch == state.leader_epoch);
                node.role = Role::Follower { leader: state.leader, epoch: state.leader_epoch };
                node.proposal = None;
                if is_new {
                    let cut = on_becoming_follower(&node.epochs, end(node), node.high_watermark);
                    self.cut(id, cut);
                }
            }
        }
        self.settle(id, effects);
    }

    fn cut(&mut self, id: NodeId, truncation: Truncation) {
        let node = self.node(id);
        let Truncation::To { offset, .. } = truncation else { return };
        let cuts = offset < end(node);
        if cuts {
            node.log.truncate(at(offset));
        }
        node.epochs.truncate_from_end(offset);
        node.high_watermark = node.high_watermark.min(end(node));
        self.cuts += usize::from(cuts);
    }

    pub(crate) fn append(&mut self, id: NodeId) {
        let (brokers, now) = (self.brokers(), self.now);
        self.next_value += 1;
        let value = self.next_value;
        let node = self.node(id);
        let Role::Leader(leader) = &mut node.role else { return };
        if !node.up || leader.refuse_acks_all().is_some() {
            return;
        }
        let (epoch, offset) =
            (leader.leader_epoch(), Offset(i64::try_from(node.log.len()).unwrap()));
        node.log.push((epoch, value));
        let effects = leader.appended(offset + 1, now, &brokers);
        self.waiting.push((id, epoch, offset, value));
        self.settle(id, effects);
    }

    /// Sends a fetch to the follower's leader. `delivery` controls delivery of the response.
    pub(crate) fn fetch(&mut self, id: NodeId, delivery: Delivery) {
        let (brokers, now) = (self.brokers(), self.now);
        let node = self.node(id);
        let Role::Follower { leader: Some(source), epoch } = node.role else { return };
        let (offset, broker_epoch) = (end(node), node.broker_epoch);
        let last = node.epochs.latest().map(|latest| latest.epoch);
        let up = node.up;
        let from = self.node(source);
        let log_end = end(from);
        let Role::Leader(leader) = &mut from.role else { return };
        if !up || !from.up || leader.leader_epoch() != epoch {
            return;
        }
        let parted = last.and_then(|last| diverging(&from.epochs, log_end, last, offset));
        if parted.is_none() && offset > log_end {
            // The fetch offset is out of range and there is no common epoch, so the follower
            // truncates to the leader's log end.
            let cut = Truncation::To { offset: log_end, settled: true };
            return self.cut(id, cut);
        }
        let mut effects = Effects::default();
        if parted.is_none() {
            let fetch =
                FollowerFetch { from: id, broker_epoch, offset, now, log_start: Offset::ZERO };
            match leader.fetched(fetch, &brokers) {
                Ok(done) => effects = done,
                Err(_) => return,
            }
        }
        let response = Reply {
            after: last,
            entries: if parted.is_some() { Vec::new() } else { from.log[at(offset)..].to_vec() },
            high_watermark: leader.high_watermark(),
            diverging: parted,
        };
        self.settle(source, effects);
        match delivery {
            Delivery::Lost => {}
            Delivery::Now => self.take(id, source, epoch, offset, &response),
            Delivery::Late => {
                self.late.push(Late::Fetch { to: id, from: source, epoch, offset, response });
            }
        }
    }

    fn take(
        &mut self,
        id: NodeId,
        source: NodeId,
        epoch: LeaderEpoch,
        offset: Offset,
        response: &Reply,
    ) {
        let node = self.node(id);
        let follows = matches!(node.role, Role::Follower { leader, epoch: own } if leader == Some(source) && own == epoch);
        // The log must be unchanged since the request, which the end offset alone does not prove.
        let same = node.epochs.latest().map(|latest| latest.epoch) == response.after;
        if !node.up || !follows || !same || end(node) != offset {
            return;
        }
        if let Some(parted) = response.diverging {
            let cut = on_diverging(&node.epochs, end(node), node.high_watermark, parted);
            return self.cut(id, cut);
        }
        for (number, entry) in response.entries.iter().enumerate() {
            node.epochs.assign(entry.0, offset + i64::try_from(number).unwrap());
            node.log.push(*entry);
        }
        let taken = follower_high_watermark(
            node.high_watermark,
            response.high_watermark,
            Offset::ZERO,
            end(node),
        );
        node.high_watermark = taken.value;
    }

    /// Sends the leader's proposal to the controller. `delivery` controls delivery of the response.
    pub(crate) fn alter(&mut self, id: NodeId, delivery: Delivery) {
        let node = self.node(id);
        let Some(proposal) = node.proposal.clone().filter(|_| node.up) else { return };
        let broker_epoch = node.broker_epoch;
        // A retry discards the previous request's response (R16: one request in flight).
        self.late.retain(|late| !matches!(late, Late::Alter { to, .. } if *to == id));
        let requested = [IsrChangeRequest {
            id: partition(),
            leader_epoch: proposal.leader_epoch,
            partition_epoch: proposal.partition_epoch,
            isr: proposal.isr.clone(),
            recovery: proposal.recovery,
        }];
        let Ok((records, mut outcomes)) = alter(self.state(), id, broker_epoch, &requested, 3)
        else {
            return;
        };
        let before = self.image.partition(partition()).unwrap().isr.len();
        self.commit(&records);
        let after = self.image.partition(partition()).unwrap().isr.len();
        self.expansions += usize::from(after > before);
        let response = match outcomes.remove(0).1 {
            Ok(state) => Ok(AlterPartitionOk {
                leader_epoch: state.leader_epoch,
                partition_epoch: state.partition_epoch,
                isr: state.isr,
                recovery: state.recovery,
            }),
            Err(error) if error.code() == 107 => Err(AlterPartitionError::IneligibleReplica),
            Err(error) if error.code() == 95 => Err(AlterPartitionError::InvalidUpdateVersion),
            Err(_) => Err(AlterPartitionError::FencedLeaderEpoch),
        };
        match delivery {
            Delivery::Lost => {}
            Delivery::Now => self.on_response(id, &proposal, response),
            Delivery::Late => self.late.push(Late::Alter { to: id, proposal, response }),
        }
    }

    fn on_response(
        &mut self,
        id: NodeId,
        proposal: &IsrProposal,
        response: Result<AlterPartitionOk, AlterPartitionError>,
    ) {
        let (brokers, now) = (self.brokers(), self.now);
        let node = self.node(id);
        let Role::Leader(leader) = &mut node.role else { return };
        if !node.up {
            return;
        }
        let effects = leader.on_response(proposal, response, now, &brokers);
        if node.proposal.as_ref() == Some(proposal) && !effects.retry {
            node.proposal = None;
        }
        self.settle(id, effects);
    }

    pub(crate) fn deliver(&mut self, which: usize) {
        if self.late.is_empty() {
            return;
        }
        let which = which % self.late.len();
        match self.late.swap_remove(which) {
            Late::Fetch { to, from, epoch, offset, response } => {
                self.take(to, from, epoch, offset, &response);
            }
            Late::Alter { to, proposal, response } => self.on_response(to, &proposal, response),
        }
    }

    pub(crate) fn tick(&mut self, id: NodeId) {
        let (brokers, now) = (self.brokers(), self.now);
        let node = self.node(id);
        let Role::Leader(leader) = &mut node.role else { return };
        let effects = leader.tick(now, &brokers);
        self.settle(id, effects);
    }

    /// Crashes a node. Its log survives, and its high watermark reverts to a stale checkpoint.
    pub(crate) fn kill(&mut self, id: NodeId) {
        let node = self.node(id);
        node.up = false;
        node.high_watermark = Offset(node.high_watermark.0 / 2);
        node.role = Role::Follower { leader: None, epoch: LeaderEpoch::UNDEFINED };
        node.proposal = None;
    }

    pub(crate) fn fence(&mut self, id: NodeId) {
        let records = fencing::fence(self.state(), id);
        self.commit(&records);
    }

    pub(crate) fn restart(&mut self, id: NodeId) {
        if self.node(id).up {
            return;
        }
        self.register(id);
        self.node(id).up = true;
        self.unfence(id);
        self.metadata(id);
    }

    /// Asserts the safety invariants.
    pub(crate) fn check(&mut self) {
        let mut acked = Vec::new();
        for node in &mut self.nodes {
            if let Role::Leader(leader) = &node.role {
                node.high_watermark = leader.high_watermark();
                assert!(node.high_watermark <= Offset(i64::try_from(node.log.len()).unwrap()));
                let top = self.tops.entry((node.id, leader.leader_epoch())).or_default();
                assert!(
                    node.high_watermark >= *top,
                    "R18: the high watermark of {} decreased",
                    node.id
                );
                *top = node.high_watermark;
                for (id, epoch, offset, value) in &self.waiting {
                    let is_here = *id == node.id && *epoch == leader.leader_epoch();
                    if is_here && leader.acked(*offset + 1) == Acked::Yes {
                        acked.push((*offset, *value));
                    }
                }
            }
            // Records below the high watermark must never change, since a consumer may have read
            // them.
            for (offset, entry) in node.log.iter().take(at(node.high_watermark)).enumerate() {
                let offset = Offset(i64::try_from(offset).unwrap());
                let known = self.seen.entry(offset).or_insert(*entry);
                assert_eq!(known, entry, "offset {offset} changed on {}", node.id);
            }
        }
        self.acked.extend(acked);
        let state = self.image.partition(partition()).unwrap();
        for id in &state.isr {
            let node = &self.nodes[usize::try_from(id.0).unwrap()];
            for (offset, value) in &self.acked {
                let held = node.log.get(at(*offset)).map(|(_, value)| *value);
                assert_eq!(held, Some(*value), "{id} is in the ISR and lacks offset {offset}");
            }
        }
    }

    /// Heals all faults and asserts that the logs converge and the ISR becomes full.
    pub(crate) fn heal(&mut self) {
        self.late.clear();
        for round in 0..40 {
            self.now = self.now + LAG_MAX_MS;
            for id in (0..NODES).map(NodeId) {
                self.restart(id);
                self.unfence(id);
                self.metadata(id);
            }
            for id in (0..NODES).map(NodeId) {
                self.fetch(id, Delivery::Now);
                self.alter(id, Delivery::Now);
                self.check();
            }
            let state = self.image.partition(partition()).unwrap();
            let whole = state.isr.len() == usize::try_from(NODES).unwrap();
            let same = self.nodes.windows(2).all(|pair| pair[0].log == pair[1].log);
            if whole && same && round > 3 {
                return;
            }
        }
        panic!("the cluster did not recover: {:?}", self.image.partition(partition()));
    }
}

/// Formats the state as in `epoch 2 leader 0 isr 0,1; 0: end 5 hw 4; 2: down, end 3 hw 1`.
impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.image.partition(partition()).unwrap();
        let isr: Vec<String> = state.isr.iter().map(ToString::to_string).collect();
        let leader = state.leader.map_or("none".to_owned(), |leader| leader.to_string());
        write!(f, "epoch {} leader {leader} isr {}", state.leader_epoch, isr.join(","))?;
        for node in &self.nodes {
            let down = if node.up { "" } else { "down, " };
            write!(f, "; {}: {down}end {} hw {}", node.id, end(node), node.high_watermark)?;
        }
        Ok(())
    }
}
