//! The model's state and transitions: three brokers, the controller's metadata, and the network.
//!
//! Messages and metadata arrive within the step that sends them, unless a step delays them. That
//! makes a delay a fault, whose number a search can bound.

use std::fmt;

use replication::metadata::{Image, PartitionState, Record};
use replication::partition::IsrProposal;
use replication::types::{BrokerEpoch, NodeId};

use crate::invariants::Observer;
use crate::node::{AlterResponse, FetchRequest, FetchResponse, Node};
use crate::requests::{self, PARTITION, Request};
use crate::shared::Shared;
use crate::steps::{Delivery, Step};

pub(crate) const NODES: [i32; 3] = [0, 1, 2];

/// The initial configuration.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setup {
    pub(crate) replicas: &'static [i32],
    /// The static `min.insync.replicas` of every broker.
    pub(crate) min_isr: i16,
    pub(crate) elr: bool,
}

impl Setup {
    pub(crate) const DEFAULT: Self = Self { replicas: &NODES, min_isr: 2, elr: true };
}

#[derive(Clone, PartialEq, Hash)]
enum Message {
    FetchRequest(FetchRequest),
    FetchResponse(FetchRequest, FetchResponse),
    AlterRequest(NodeId, BrokerEpoch, IsrProposal),
    AlterResponse(NodeId, IsrProposal, AlterResponse),
}

#[derive(Clone, PartialEq, Hash)]
pub(crate) struct Cluster {
    pub(crate) image: Shared<Image>,
    pub(crate) nodes: [Shared<Node>; 3],
    delayed: Vec<Message>,
    writes: u32,
    pub(crate) observer: Observer,
}

impl Cluster {
    pub(crate) fn new(setup: Setup) -> Self {
        let mut cluster = Self {
            image: Shared::default(),
            nodes: NODES.map(|id| Node::new(NodeId(id), setup.min_isr).into()),
            delayed: Vec::new(),
            writes: 0,
            observer: Observer::new(setup),
        };
        for id in NODES {
            cluster.play(Step::Start(id));
            cluster.play(Step::Controller(Request::Heartbeat(id)));
        }
        cluster.commit(0, &requests::bootstrap(&cluster.image, setup));
        cluster
    }

    pub(crate) fn node(&self, id: i32) -> &Node {
        &self.nodes[usize::try_from(id).unwrap()]
    }

    fn node_mut(&mut self, id: i32) -> &mut Node {
        &mut self.nodes[usize::try_from(id).unwrap()]
    }

    pub(crate) fn partition(&self) -> &PartitionState {
        self.image.partition(PARTITION).unwrap()
    }

    pub(crate) fn is_enabled(&self, step: Step) -> bool {
        let broker = |id| self.image.broker(NodeId(id));
        match step {
            Step::Append(id) | Step::Elapse(id) | Step::Tick(id) => {
                self.node(id).leader().is_some()
            }
            Step::Fetch(id, _) => self.node(id).fetch_request().is_some(),
            Step::Alter(id, _) => self.node(id).proposal.is_some(),
            Step::Deliver(index) => index < self.delayed.len(),
            Step::Lag(id) => self.node(id).is_up() && self.node(id).backlog.is_none(),
            Step::Metadata(id, count) => {
                self.node(id).backlog.as_ref().is_some_and(|images| count <= images.len())
            }
            Step::CatchUp(id) => {
                self.node(id).backlog.as_ref().is_some_and(|images| !images.is_empty())
            }
            Step::Stop(id, _) | Step::Controller(Request::Shutdown(id)) => self.node(id).is_up(),
            Step::Start(id) => !self.node(id).is_up() || broker(id).is_none(),
            Step::StaticMinIsr(id, _) => !self.node(id).is_up(),
            Step::Controller(Request::Heartbeat(id)) => {
                self.node(id).is_up() && !self.image.is_active(NodeId(id))
            }
            Step::Controller(_) => true,
        }
    }

    /// Returns the next state, or `None` if the step is impossible or changes nothing.
    pub(crate) fn after(&self, step: Step) -> Option<Self> {
        let mut next = self.is_enabled(step).then(|| self.clone())?;
        next.play(step);
        if next == *self {
            return None;
        }
        next.observer = self.observer.after(self, step, &next);
        Some(next)
    }

    fn play(&mut self, step: Step) {
        match step {
            Step::Append(id) => {
                let value = self.writes;
                self.writes += 1;
                self.node_mut(id).append(value);
            }
            Step::Fetch(id, delivery) => {
                self.send(Message::FetchRequest(self.node(id).fetch_request().unwrap()), delivery);
            }
            Step::Alter(id, delivery) => {
                // A retry abandons the previous request's response (R16: one request in flight).
                self.delayed
                    .retain(|it| !matches!(it, Message::AlterResponse(to, ..) if to.0 == id));
                let node = self.node(id);
                let proposal = node.proposal.clone().unwrap();
                self.send(Message::AlterRequest(node.id, node.broker_epoch, proposal), delivery);
            }
            Step::Deliver(index) => {
                // The sender of a delayed request has timed out, so it gets no response.
                let message = self.delayed.remove(index);
                self.receive(message);
            }
            Step::Lag(id) => self.node_mut(id).backlog = Some(Vec::new()),
            Step::Metadata(id, count) => {
                let node = self.node_mut(id);
                let image = node.backlog.as_mut().unwrap().drain(..count).next_back();
                node.apply(&image.unwrap());
            }
            Step::CatchUp(id) => {
                let node = self.node_mut(id);
                let image = node.backlog.take().unwrap().pop();
                node.apply(&image.unwrap());
            }
            Step::Elapse(id) => self.node_mut(id).elapse(),
            Step::Tick(id) => self.node_mut(id).tick(),
            Step::Stop(id, exit) => {
                self.node_mut(id).stop(exit);
                self.delayed.retain(|message| match message {
                    Message::FetchResponse(FetchRequest { from: to, .. }, _)
                    | Message::AlterResponse(to, ..) => to.0 != id,
                    Message::FetchRequest(_) | Message::AlterRequest(..) => true,
                });
            }
            Step::Start(id) => {
                let records = requests::register(&self.image, self.node(id));
                let node = self.node_mut(id);
                let epoch = node.broker_epoch.0 + 1;
                (node.exit, node.broker_epoch) = (None, BrokerEpoch(epoch));
                self.commit(epoch, &records);
            }
            Step::StaticMinIsr(id, value) => self.node_mut(id).static_min_isr = value,
            Step::Controller(request) => self.commit(0, &request.decide(self)),
        }
    }

    /// Commits one metadata entry. Its `index` matters only as the epoch of a registration. Counting
    /// those per broker lets different orders of the same steps reach the same state.
    fn commit(&mut self, index: i64, records: &[Record]) {
        if records.is_empty() {
            return;
        }
        for record in records {
            self.image.apply(index, record).unwrap();
        }
        for node in self.nodes.iter_mut().filter(|node| node.is_up()) {
            match &mut node.backlog {
                Some(images) => images.push(self.image.clone()),
                None => node.apply(&self.image),
            }
        }
    }

    fn send(&mut self, request: Message, delivery: Delivery) {
        let delayed = match delivery {
            Delivery::Now => self.receive(request).and_then(|response| self.receive(response)),
            Delivery::LateRequest => Some(request),
            Delivery::LateResponse => self.receive(request),
        };
        self.delayed.extend(delayed);
    }

    /// Delivers a message and returns its response.
    fn receive(&mut self, message: Message) -> Option<Message> {
        match message {
            Message::FetchRequest(request) => {
                let response = self.node_mut(request.to.0).serve_fetch(request)?;
                Some(Message::FetchResponse(request, response))
            }
            Message::AlterRequest(from, epoch, proposal) => {
                let (records, response) = requests::alter_isr(&self.image, from, epoch, &proposal);
                self.commit(0, &records);
                Some(Message::AlterResponse(from, proposal, response))
            }
            Message::FetchResponse(request, response) => {
                self.node_mut(request.from.0).on_fetch_response(request, response);
                None
            }
            Message::AlterResponse(to, proposal, response) => {
                self.node_mut(to.0).on_alter_response(&proposal, response);
                None
            }
        }
    }
}

/// Formats the state as in `epoch 2 leader 0 isr [0] elr [2]; 0: end 5 hw 4; 2: down, end 3 hw 1`.
impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.partition();
        let [isr, elr] =
            [&state.isr, &state.elr].map(|ids| ids.iter().map(|id| id.0).collect::<Vec<_>>());
        let leader = state.leader.map_or("none".to_owned(), |leader| leader.to_string());
        write!(f, "epoch {} leader {leader} isr {isr:?} elr {elr:?}", state.leader_epoch)?;
        for node in &self.nodes {
            let down = if node.is_up() { "" } else { "down, " };
            write!(f, "; {}: {down}end {} hw {}", node.id, node.log_end(), node.high_watermark)?;
        }
        Ok(())
    }
}
