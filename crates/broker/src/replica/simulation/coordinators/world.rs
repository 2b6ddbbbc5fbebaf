//! The state of a run, and the effect of each step.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Error, Result, bail, ensure};
use replication::controller::topics::{self, Layout, NewTopic};
use replication::controller::{election, fencing, reassignment};
use replication::types::{NodeId, PartitionId, TopicId};
use tempfile::TempDir;
use uuid::Uuid;

use super::super::cluster::START_MS;
use super::super::controller::{Controller, id_of, node_id};
use super::super::machine::{Machine, followed};
use super::super::steps::{Hops, Id};
use super::consumer::Consumer;
use super::history::History;
use super::node::Node;
use super::producer::Producer;
use super::requests::partition_id;
use super::steps::{BROKERS, Lag, MAX_PARTITIONS, Move, NOW, PRODUCERS, Setup, Step, TOPICS, Via};
use super::wire::{Content, Packet, Wire};
use crate::clock::{self, SIMULATED_MS};
use crate::log::crash_states;
use crate::quorum::entry::Metadata;
use crate::replica::follow::FromLeader;
use crate::replica::offsets_topic::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::replica::partition_fetch::FetchOutcome;
use crate::replica::{Found, Partition, housekeeping};

const STEP_MS: u32 = 40;
/// Beyond this number, the oldest delayed message is lost.
const MAX_DELAYED: usize = 12;

pub(super) struct World {
    setup: Setup,
    pub(super) controller: Controller,
    /// The coordinators of each broker that has a process.
    pub(super) nodes: [Option<Node>; BROKERS],
    machines: [Machine; BROKERS],
    wire: Arc<Wire>,
    pub(super) delayed: Vec<Packet>,
    producers: [Producer; PRODUCERS],
    consumer: Consumer,
    pub(super) history: History,
    _root: TempDir,
}

impl Drop for World {
    fn drop(&mut self) {
        SIMULATED_MS.set(None);
        crash_states::set_sync_hook(None);
    }
}

impl World {
    /// Starts all brokers and creates the topics. A thread can have one world at a time.
    pub(super) fn new(setup: &Setup) -> Result<Self> {
        SIMULATED_MS.set(Some(START_MS));
        let root = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir())?;
        let mut world = Self {
            setup: setup.clone(),
            controller: Controller::new(true),
            nodes: Default::default(),
            machines: std::array::from_fn(|id| Machine::new(id, root.path(), false, false)),
            wire: Arc::default(),
            delayed: Vec::new(),
            producers: std::array::from_fn(|index| Producer::new(index, setup)),
            consumer: Consumer::default(),
            history: History::default(),
            _root: root,
        };
        for id in 0..BROKERS {
            for step in [Step::Start(id), Step::Routine(id, 0), Step::Routine(id, 0)] {
                world.play((step, NOW))?;
            }
        }
        let topics = [OFFSETS_TOPIC, TRANSACTIONS_TOPIC].map(|name| (name, setup.shards));
        for ((name, count), leader) in
            topics.into_iter().chain(TOPICS.map(|name| (name, 1))).zip(setup.leaders)
        {
            ensure!(world.play((Step::Create(name, count, leader), NOW))?, "cannot create {name}");
        }
        Ok(world)
    }

    /// Runs a step and its messages. Returns false if the step is impossible.
    pub(super) fn play(&mut self, (step, hops): Move) -> Result<bool> {
        self.history.next_step();
        if !self.run(step)? {
            return Ok(false);
        }
        self.wire.metadata_index.store(self.controller.index().try_into()?, Ordering::Relaxed);
        for (node, machine) in self.nodes.iter().zip(&mut self.machines) {
            if let (Some(node), Some(process)) = (node, &mut machine.process) {
                node.apply(process, &self.controller, 0);
                if let Some(reason) = process.replicas.context().fatal.current() {
                    bail!("fatal error: {reason}");
                }
            }
        }
        self.elapse(if let Step::Elapse(ms) = step { ms } else { STEP_MS });
        self.exchange(hops);
        self.consumer.receive(&mut self.history);
        self.producers.iter_mut().try_for_each(|it| it.receive(&mut self.history)).map(|()| true)
    }

    pub(super) fn replica(&self, broker: Id, id: PartitionId) -> Option<Arc<Partition>> {
        self.machines[broker].process.as_ref()?.replicas.get(id)
    }

    fn elapse(&mut self, ms: u32) {
        SIMULATED_MS.set(Some(clock::wall_ms() + i64::from(ms)));
        for node in self.nodes.iter_mut().flatten() {
            node.run(Duration::from_millis(ms.into()), &self.wire);
        }
    }

    fn exchange(&mut self, hops: Hops) {
        for _ in 0..hops {
            let packets = self.wire.take();
            if packets.is_empty() {
                return;
            }
            for packet in packets {
                self.deliver(packet);
            }
            self.elapse(1);
        }
        self.delayed.extend(self.wire.take());
        self.delayed.drain(..self.delayed.len().saturating_sub(MAX_DELAYED));
    }

    fn deliver(&mut self, Packet { content, connection, .. }: Packet) {
        match content {
            Content::Request(to, handler) => {
                if let Some(node) = &mut self.nodes[to] {
                    let handling = handler(Arc::clone(&node.services));
                    node.requests.push((handling, connection));
                }
            }
            // The sender may have stopped waiting.
            Content::Response(response) => drop(connection.map(|it| it.send(response))),
        }
    }

    fn metadata(&self, via: Via) -> Arc<Metadata> {
        let process = via.and_then(|id| self.machines[id].process.as_ref());
        let index = process.and_then(|it| it.applied).unwrap_or(self.controller.index());
        Arc::clone(&self.controller.images[index])
    }

    fn run(&mut self, step: Step) -> Result<bool> {
        Ok(match step {
            Step::Produce(index, action, via) => {
                let metadata = self.metadata(via);
                self.producers[index].act(action, &metadata.0, (&self.wire, &mut self.history))
            }
            Step::TimeOut(index) => self.producers[index].time_out(),
            Step::Consume(change, via) => {
                let metadata = self.metadata(via);
                self.consumer.act(change, &metadata.0, (&self.wire, &mut self.history))
            }
            Step::Deliver(index) | Step::Reset(index) | Step::Lose(index) => {
                let Some(index) = index.checked_rem(self.delayed.len()) else { return Ok(false) };
                if let Step::Reset(_) = step {
                    self.delayed[index].connection = None;
                } else if let (packet, Step::Deliver(_)) = (self.delayed.remove(index), step) {
                    self.deliver(packet);
                }
                true
            }
            Step::Routine(id, _) if self.nodes[id].is_none() => self.run(Step::Fence(id))?,
            // The caller runs the checks, and time passes after every step.
            Step::Inspect(_) | Step::Elapse(_) => true,
            Step::Start(id) => {
                if self.nodes[id].is_some() {
                    return Ok(false);
                }
                self.machines[id].start()?;
                self.nodes[id] = self.machines[id]
                    .process
                    .as_ref()
                    .map(|it| Node::new(&it.replicas, &self.wire));
                true
            }
            Step::Routine(id, _)
            | Step::Compact(id)
            | Step::Stop(id)
            | Step::Kill(id)
            | Step::Lag(id, _)
            | Step::Apply(id, _)
            | Step::CatchUp(id) => self.run_on_broker(id, step)?,
            Step::Fence(id) => self.controller.change(|it| Ok(fencing::fence(it, node_id(id)))),
            Step::LagRecipient => match self.delayed.last().map(|it| &it.content) {
                Some(&Content::Request(id, _)) => self.run(Step::Lag(id, Lag::Everything))?,
                _ => false,
            },
            Step::Elect(place, broker) => partition_id(self.controller.image(), place)
                .is_some_and(|it| self.elect(it, broker)),
            Step::Depose(index) => self.depose(index),
            Step::Create(name, count, leader) => self.create(name, count, leader),
            Step::Delete(name) => self.controller.change(|it| {
                it.image
                    .topic_by_name(name)
                    .iter()
                    .map(|topic| topics::delete(it, topic.id))
                    .collect()
            }),
            Step::Grow(name) => {
                self.controller.change(|it| topics::grow(it, name, MAX_PARTITIONS, None, 0))
            }
        })
    }

    fn run_on_broker(&mut self, id: Id, step: Step) -> Result<bool> {
        let (Some(node), Some(process)) = (&mut self.nodes[id], &mut self.machines[id].process)
        else {
            return Ok(false);
        };
        match step {
            Step::Routine(..) if process.must_register => {
                process.register(&mut self.controller, false);
            }
            Step::Routine(_, fetches) => {
                process.heartbeat(&mut self.controller);
                let replicas = process.replicas.all();
                replicas.iter().filter(|it| it.progress().leads).for_each(|it| it.tick());
                node.alter_partitions(process, &mut self.controller);
                for replica in replicas {
                    for _ in 0..fetches {
                        if !self.fetch(id, &replica)? {
                            break;
                        }
                    }
                }
            }
            Step::Compact(_) => housekeeping::compact(&process.replicas),
            Step::Lag(_, lag) => node.lag = Some(lag),
            Step::Apply(_, count) => node.apply(process, &self.controller, count),
            Step::CatchUp(_) => return Ok(node.lag.take().is_some()),
            _ => {
                if matches!(step, Step::Stop(_)) {
                    process.replicas.close_logs(Some(process.broker_epoch()))?;
                }
                (self.nodes[id], self.machines[id].process) = (None, None);
                self.controller.disconnected(node_id(id));
            }
        }
        Ok(true)
    }

    /// Runs one fetch of a replica, if it is a follower. Returns true if that has changed its log.
    fn fetch(&mut self, id: Id, replica: &Arc<Partition>) -> Result<bool> {
        let Some(leader) = followed(replica) else { return Ok(false) };
        let (Some(source), Some(process)) =
            (self.replica(id_of(leader.0), replica.id), &mut self.machines[id].process)
        else {
            return Ok(false);
        };
        let Some((request, fetch)) = process.begin_fetch(Arc::clone(replica), leader, 1 << 20)?
        else {
            return Ok(false);
        };
        let Ok(Found {
            records, slice, high_watermark, log_start, all_cleaned_to, diverging, ..
        }) = source.read(&request)
        else {
            return Ok(false);
        };
        let records = slice.map_or(Ok(records), |slice| slice.read())?;
        let response = FromLeader { records, high_watermark, log_start, all_cleaned_to, diverging };
        let outcome = fetch.apply_fetched(&response).map_err(Error::msg)?;
        ensure!(outcome != FetchOutcome::Bad, "a follower cannot append its leader's records");
        Ok(replica.progress().log_end != request.from)
    }

    fn depose(&mut self, index: usize) -> bool {
        let lags = |it: &NodeId| self.nodes[id_of(*it)].as_ref().is_some_and(|it| it.lag.is_some());
        let mut moves = Vec::new();
        for topic in self.controller.image().topics() {
            for (index, state) in &topic.partitions {
                let Some(leader) = state.leader.filter(lags) else { continue };
                let id = PartitionId { topic: topic.id, index: *index };
                moves.extend(
                    state.isr.iter().filter(|it| **it != leader).map(|it| (id, id_of(*it))),
                );
            }
        }
        index.checked_rem(moves.len()).is_some_and(|it| self.elect(moves[it].0, moves[it].1))
    }

    fn elect(&mut self, id: PartitionId, broker: Id) -> bool {
        let image = self.controller.image();
        let mut replicas = image.partition(id).unwrap().replicas.clone();
        replicas.sort_by_key(|it| *it != node_id(broker));
        let is_reordered = self
            .controller
            .change(|it| reassignment::reassign(it, id, Some(&replicas)).map(Vec::from_iter));
        self.controller.change(|it| Ok(vec![election::elect(it, id, false)?])) || is_reordered
    }

    fn create(&mut self, name: &'static str, count: i32, leader: Id) -> bool {
        let factor =
            if topics::is_internal(name) { self.setup.replicas.0 } else { self.setup.replicas.1 };
        let replicas = |first: Id| (first..).take(factor).map(|id| node_id(id % BROKERS)).collect();
        let mut settings = vec![("min.insync.replicas", self.setup.min_isr.to_string())];
        if topics::is_internal(name) {
            let compacted = [
                ("cleanup.policy", "compact"),
                ("segment.bytes", "1000"),
                ("min.cleanable.dirty.ratio", "0"),
            ];
            settings.extend(compacted.map(|(name, value)| (name, value.to_owned())));
        }
        let topic = NewTopic {
            name: name.to_owned(),
            id: TopicId(Uuid::from_u128(self.history.now.try_into().unwrap())),
            layout: Layout::Explicit((0..count).zip((leader..).map(replicas)).collect()),
            settings: settings.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
        };
        let is_created = self.controller.change(|it| topics::create(it, &topic, 0));
        self.history.created.extend(is_created.then_some((name, self.history.now)));
        is_created
    }
}

/// Formats each partition's leader and the log end of each broker, as in `a-0 @1 [4 5 -]`.
impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for topic in self.controller.image().topics() {
            for (index, state) in &topic.partitions {
                let id = PartitionId { topic: topic.id, index: *index };
                let end = |broker| {
                    self.replica(broker, id)
                        .map_or("-".to_owned(), |it| it.progress().log_end.to_string())
                };
                let ends: Vec<_> = (0..BROKERS).map(end).collect();
                let leader = state.leader.map_or(-1, |it| it.0);
                write!(f, "{:.5}-{index} @{leader} [{}] ", topic.name, ends.join(" "))?;
            }
        }
        write!(f, "{} delayed", self.delayed.len())
    }
}
