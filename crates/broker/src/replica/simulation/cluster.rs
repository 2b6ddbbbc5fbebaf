//! The state of a run, and the effect of each step.

use std::any::Any;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use anyhow::{Context as _, Error, Result, anyhow, ensure};
use kafka_protocol::ResponseError;
use replication::types::{NodeId, Offset};
use tempfile::TempDir;
use tokio::time::Instant;

use super::bound::FailureBound;
use super::clients::Clients;
use super::controller::{Controller, id_of, node_id};
use super::ledger::{Ledger, Waiver};
use super::machine::{Crashed, Machine};
use super::message::{Message, Waiter};
use super::reads::{self, CONSUMER};
use super::sessions::Sessions;
use super::steps::{BROKERS, Crash, Id, Loss, Setup, Step};
use super::view::View;
use crate::clock::{self, SIMULATED_MS};
use crate::log::crash_states;
use crate::replica::store::SIMULATED_SNAPSHOT_BYTES;
use crate::replica::tests::read_as;
use crate::replica::{Isolation, Partition, Requester, housekeeping};

/// The year 2200, so that every file's modification time is in the past.
pub(super) const START_MS: i64 = 7_258_118_400_000;
const STEP_MS: i64 = 10;

/// The offsets that a stopped broker's log must have when it is opened again.
#[derive(Clone, Copy)]
struct Stored {
    start: Offset,
    end: Offset,
    synced_end: Offset,
}

pub(super) struct Cluster {
    setup: Setup,
    pub(super) controller: Controller,
    pub(super) delayed: Vec<Message>,
    pub(super) waiters: Vec<Waiter>,
    pub(super) sessions: Sessions,
    pub(super) machines: [Machine; BROKERS],
    pub(super) clients: Clients,
    pub(super) ledger: Ledger,
    pub(super) views: [Option<View>; BROKERS],
    stored: [Option<Stored>; BROKERS],
    bound: FailureBound,
    /// A deadline that has passed.
    pub(super) started: Instant,
    /// The number of steps that were possible.
    pub(super) steps: usize,
    _root: TempDir,
}

pub(super) fn panic_error(panic: &(dyn Any + Send)) -> Error {
    let message = panic.downcast_ref::<String>().map(String::as_str);
    anyhow!("panic: {}", message.or(panic.downcast_ref::<&str>().copied()).unwrap_or("?"))
}

impl Drop for Cluster {
    fn drop(&mut self) {
        SIMULATED_MS.set(None);
        SIMULATED_SNAPSHOT_BYTES.set(None);
        crash_states::set_sync_hook(None);
    }
}

impl Cluster {
    /// Starts all brokers and creates the topic. A thread can have one cluster at a time.
    pub(super) fn new(setup: &Setup, loses_power: bool, started: Instant) -> Result<Self> {
        SIMULATED_MS.set(Some(START_MS));
        SIMULATED_SNAPSHOT_BYTES.set(Some(setup.snapshot_bytes));
        let root = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir())?;
        let mut cluster = Self {
            setup: setup.clone(),
            controller: Controller::new(setup.has_elr),
            delayed: Vec::new(),
            waiters: Vec::new(),
            sessions: Sessions::default(),
            machines: std::array::from_fn(|id| {
                Machine::new(id, root.path(), setup.fsync, loses_power)
            }),
            clients: Clients::default(),
            ledger: Ledger::default(),
            views: Default::default(),
            stored: [None; BROKERS],
            bound: FailureBound::new(setup, 0),
            started,
            steps: 0,
            _root: root,
        };
        for broker in 0..BROKERS {
            cluster.run(Step::Start(broker))?;
            cluster.run(Step::Register { broker, is_response_lost: false })?;
            cluster.deliver_metadata();
            cluster.run(Step::Heartbeat(broker))?;
        }
        cluster.controller.create_topic(setup);
        cluster.ledger.configured(cluster.controller.image());
        cluster.play(Step::Elapse(0))?;
        Ok(cluster)
    }

    /// Runs `step` and checks the invariants. Returns false if the step is impossible.
    pub(super) fn play(&mut self, step: Step) -> Result<bool> {
        let Some(bound) = self.bound.after(step) else { return Ok(false) };
        let before = self.controller.partition().clone();
        if !self.catch_crash(|cluster| cluster.run(step))?.unwrap_or(true) {
            return Ok(false);
        }
        (self.bound, self.steps) = (bound, self.steps + 1);
        self.bound.changed(&before, self.controller.partition());
        if !self.bound.holds() {
            self.ledger.waiver = Some(Waiver::BeyondFailureBound);
        }
        SIMULATED_MS.set(Some(clock::wall_ms() + STEP_MS));
        // Check before the metadata arrives, which may delete a replica that has just committed.
        self.check()?;
        while self.catch_crash(|cluster| Ok(cluster.deliver_metadata()))? != Some(false) {
            self.check()?;
        }
        if self.is_healthy() {
            let min_isr = self.controller.min_isr().min(self.controller.partition().replicas.len());
            self.bound = FailureBound::new(&self.setup, min_isr);
        }
        Ok(true)
    }

    /// Returns `None` if a broker crashes at an fsync of `work`. Any other panic is a failure.
    fn catch_crash<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        match catch_unwind(AssertUnwindSafe(|| work(self)))
            .map_err(Box::<dyn Any + Send>::downcast::<Crashed>)
        {
            Ok(result) => result.map(Some),
            Err(Ok(crashed)) => {
                let Crashed(id, crash) = *crashed;
                self.end_process(id);
                // The interrupted operation may have been a truncation.
                self.stored[id] = None;
                self.crash(id, crash);
                Ok(None)
            }
            Err(Err(panic)) => Err(panic_error(&*panic)),
        }
    }

    /// Returns true if every broker is active and current, and every replica is in the ISR.
    pub(super) fn is_healthy(&self) -> bool {
        let (image, state) = (self.controller.image(), self.controller.partition());
        let is_ready = |(id, machine): (Id, &Machine)| {
            let epoch = image.broker(node_id(id)).map(|broker| broker.epoch);
            let is_current = machine.process.as_ref().is_some_and(|process| {
                Some(process.broker_epoch()) == epoch
                    && process.applied == Some(self.controller.index())
            });
            is_current && image.is_active(node_id(id)) && !machine.has_fuse()
        };
        state.isr.len() == state.replicas.len()
            && !state.is_reassigning()
            && self.machines.iter().enumerate().all(is_ready)
    }

    /// Applies the current metadata wherever it is not held back. Returns true if any was new.
    fn deliver_metadata(&mut self) -> bool {
        let (images, index) = (&self.controller.images, self.controller.index());
        let mut is_new = false;
        for machine in &mut self.machines {
            if machine.process.as_ref().is_some_and(|it| !it.lags && it.applied < Some(index)) {
                is_new |=
                    machine.enter().is_some_and(|process| process.apply(images, index).is_some());
            }
        }
        is_new
    }

    fn run(&mut self, step: Step) -> Result<bool> {
        let produce = |write: Option<_>, to, hops, cluster: &mut Self| {
            write.map_or(Ok(false), |write| cluster.send(Message::Produce(to, write), hops))
        };
        match step {
            Step::Write { to, .. } | Step::Retry { to, .. } | Step::EndTransaction { to, .. }
                if !self.machines[to].leads() =>
            {
                Ok(false)
            }
            Step::Write { producer, shape, to, hops } => {
                produce(self.clients.next_batch(producer, shape), to, hops, self)
            }
            Step::Retry { producer, back, to, hops } => {
                produce(self.clients.earlier_batch(producer, back), to, hops, self)
            }
            Step::EndTransaction { producer, commit, to, hops } => {
                produce(self.clients.marker(producer, commit), to, hops, self)
            }
            Step::Respond(id) => self.respond(id),
            Step::Fetch { by, max_bytes, hops } => self.fetch(by, max_bytes, hops),
            Step::AlterPartition(id, hops) => self.alter_partition(id, hops),
            Step::Deliver(index, hops) => self.deliver(index, hops),
            Step::TimeOut(index) if index < self.delayed.len() => {
                let message = self.delayed.remove(index);
                if let Some(fetch) = message.fetch() {
                    self.sessions.reconnect(id_of(fetch.partition.me));
                }
                self.delayed.extend(message.timed_out());
                Ok(true)
            }
            Step::Elapse(ms) => {
                SIMULATED_MS.set(Some(clock::wall_ms() + ms));
                Ok(true)
            }
            Step::Read { from: id, .. }
            | Step::ListOffsets(id)
            | Step::DeleteRecords { to: id, .. }
            | Step::Tick(id)
            | Step::CheckpointEpochs(id)
            | Step::Retain(id) => {
                self.run_on_replica(id, step).with_context(|| format!("broker {id}"))
            }
            Step::Sync { on: id, .. }
            | Step::Flush(id)
            | Step::CheckpointHighWatermark(id)
            | Step::Compact { on: id, .. }
            | Step::Register { broker: id, .. }
            | Step::Heartbeat(id)
            | Step::Leave(id)
            | Step::Stop(id)
            | Step::Lag(id)
            | Step::Apply(id, _)
            | Step::CatchUp(id) => {
                self.run_on_process(id, step).with_context(|| format!("broker {id}"))
            }
            Step::Start(id) if self.machines[id].process.is_none() => {
                self.machines[id].start().map(|()| true)
            }
            Step::Remove(id, loss) if self.machines[id].process.is_none() => {
                let is_removed = self.machines[id].remove(loss);
                self.stored[id].take_if(|_| is_removed);
                Ok(is_removed)
            }
            // A running broker keeps using the removed file, and then stops without an error.
            Step::Remove(id, Loss::LastSegment) if self.machines[id].remove(Loss::LastSegment) => {
                self.run(Step::Stop(id))?;
                self.stored[id] = None;
                Ok(true)
            }
            Step::Crash(id, Crash::Kill) if self.machines[id].process.is_none() => Ok(false),
            Step::TimeOut(_) | Step::Start(_) | Step::Remove(..) => Ok(false),
            Step::Crash(id, crash) => {
                self.end_process(id);
                self.crash(id, crash);
                Ok(true)
            }
            Step::CrashAtFsync(id, fsyncs, crash) => {
                self.machines[id].set_fuse(Some((fsyncs, crash)));
                Ok(true)
            }
            Step::ControllerStalls { stalled_ms, running_ms } => {
                let live = self.live_brokers();
                self.controller.stall(stalled_ms, running_ms, &live).map(|()| true)
            }
            _ => {
                let is_new = self.controller.decide(step);
                self.ledger.configured(self.controller.image());
                if is_new && step == Step::ElectUnclean {
                    self.ledger.waiver = Some(Waiver::UncleanElection);
                }
                Ok(is_new)
            }
        }
    }

    /// Returns the brokers whose heartbeats the controller accepts.
    fn live_brokers(&self) -> Vec<NodeId> {
        let brokers = self.controller.image().brokers().filter(|broker| {
            let process = self.machines[id_of(broker.id)].process.as_ref();
            process.is_some_and(|it| !it.must_register && it.broker_epoch() == broker.epoch)
        });
        brokers.map(|broker| broker.id).collect()
    }

    fn run_on_process(&mut self, id: Id, step: Step) -> Result<bool> {
        let Some(process) = self.machines[id].enter() else { return Ok(false) };
        let (replicas, controller) = (&process.replicas, &mut self.controller);
        match step {
            Step::Sync { completes, .. } => return process.sync(completes),
            Step::Flush(_) => housekeeping::flush_and_checkpoint(replicas)?,
            Step::CheckpointHighWatermark(_) => replicas.checkpoint_high_watermarks()?,
            Step::Compact { completes, .. } => process.compact(completes)?,
            Step::Register { is_response_lost, .. } if process.must_register => {
                process.register(controller, is_response_lost);
            }
            Step::Heartbeat(_) if !process.must_register => {
                let index = controller.index();
                let reply = process.heartbeat(controller);
                if process.is_leaving && reply.is_some_and(|reply| reply.should_shut_down) {
                    return self.run(Step::Stop(id));
                }
                return Ok(process.must_register
                    || process.is_leaving
                    || controller.index() > index);
            }
            Step::Leave(_) => return Ok(!std::mem::replace(&mut process.is_leaving, true)),
            Step::Stop(_) => {
                replicas.close_logs(Some(process.broker_epoch()))?;
                self.end_process(id);
            }
            Step::Lag(_) => return Ok(!std::mem::replace(&mut process.lags, true)),
            Step::CatchUp(_) => return Ok(std::mem::take(&mut process.lags)),
            Step::Apply(_, count) => {
                let first = process.broker_epoch().0.try_into().unwrap_or(0);
                let index = process.applied.map_or(first, |applied| applied + count);
                return Ok(process
                    .apply(&controller.images, index.min(controller.index()))
                    .is_some());
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn run_on_replica(&mut self, id: Id, step: Step) -> Result<bool> {
        let (Some(partition), Some(view)) = (self.machines[id].partition(), &self.views[id]) else {
            return Ok(false);
        };
        let replicas = &self.machines[id].enter().unwrap().replicas;
        let (start, progress) = (view.extent.start, view.extent.progress);
        match step {
            Step::Read { back, max_bytes, committed, .. } if self.ledger.waiver.is_none() => {
                let from = (progress.high_watermark + -back).max(start);
                let isolation = Isolation::from_level(committed.into());
                reads::check_consumer(
                    (&partition, &view.log),
                    &self.ledger,
                    (from, max_bytes),
                    isolation,
                )?;
                // A deposed leader cannot know how far the log reaches.
                if progress.leader_epoch == self.controller.partition().leader_epoch {
                    reads::check_position(&partition, self.ledger.end)?;
                }
            }
            Step::ListOffsets(_) => reads::check_lookups(&partition, &view.log, start)?,
            Step::DeleteRecords { back, .. } if progress.leads => {
                let before = progress.high_watermark + -back;
                if replicas.get(partition.id).is_some_and(|it| it.lock().settings.log.deletes) {
                    self.ledger.deletable = self.ledger.deletable.max(before);
                }
                return match partition.delete_records((back > 0).then_some(before)) {
                    Ok(_) => Ok(true),
                    Err(ResponseError::PolicyViolation | ResponseError::OffsetOutOfRange) => {
                        Ok(false)
                    }
                    Err(error) => Err(Error::new(error).context("DeleteRecords")),
                };
            }
            Step::Tick(_) if progress.leads => partition.tick(),
            Step::CheckpointEpochs(_) => partition.checkpoint_epochs()?,
            Step::Retain(_) => {
                self.ledger.permit_retention(&replicas.image().0, &view.log);
                housekeeping::apply_retention(replicas);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Drops the broker's process and everything that refers to it.
    fn end_process(&mut self, id: Id) {
        if let Some(partition) = self.machines[id].partition() {
            let store = &partition.lock().store;
            let (start, end, synced_end) = (store.log_start(), store.log_end(), store.synced_end());
            // After an unclean election, a log can end in a gap, which a restart does not keep.
            let last = self.views[id].as_ref().and_then(|view| view.log.last());
            let last_end = last.map_or(start, |entry| entry.batch.next_offset());
            let end = if self.ledger.waiver.is_some() { end.min(last_end) } else { end };
            self.stored[id] = Some(Stored { start, end, synced_end: synced_end.min(end) });
        }
        self.delayed = self.delayed.drain(..).filter_map(|message| message.without(id)).collect();
        self.waiters.retain(|waiter| waiter.broker() != id);
        self.sessions.process_ended(id);
        self.machines[id].process = None;
        self.controller.disconnected(node_id(id));
    }

    fn crash(&mut self, id: Id, crash: Crash) {
        if let Crash::PowerLoss(seed) = crash {
            self.machines[id].lose_power(seed);
            self.stored[id] = self.stored[id].map(|it| Stored { end: it.synced_end, ..it });
        }
    }

    /// Checks every replica that is open.
    fn check(&mut self) -> Result<()> {
        let mut replicas = Vec::with_capacity(BROKERS);
        for id in 0..BROKERS {
            let has_changed = self.observe(id).with_context(|| format!("broker {id}"))?;
            replicas.extend(self.machines[id].partition().map(|it| (id, it, has_changed)));
        }
        let state = self.controller.partition();
        for (id, partition, has_changed) in replicas {
            self.sessions.check(id, &partition).with_context(|| format!("broker {id}"))?;
            let (Some(view), None) = (&mut self.views[id], self.ledger.waiver) else { continue };
            let is_electable = state.isr.iter().chain(&state.elr).any(|it| *it == node_id(id));
            view.check((&partition, has_changed), is_electable, (&mut self.ledger, &self.clients))
                .with_context(|| format!("broker {id}"))?;
            if let Ok((latest, _)) = partition.latest(&CONSUMER, Some(state.leader_epoch)) {
                ensure!(
                    latest >= self.ledger.end,
                    "broker {id}: its latest offset is only {latest}"
                );
            }
        }
        Ok(())
    }

    /// A replica that knows of a loss is accountable for no record, so it must serve and lead none.
    fn check_damaged(&mut self, id: Id, partition: &Partition) -> Result<()> {
        self.stored[id] = None;
        let state = self.controller.partition();
        let is_electable = state.isr.iter().chain(&state.elr).any(|it| *it == node_id(id));
        ensure!(
            !is_electable || self.ledger.waiver.is_some(),
            "it could be elected, but its log is damaged"
        );
        let requester = Requester::Consumer { leader_only: false };
        let read = partition.read(&read_as(requester, partition.log_start().0, None));
        ensure!(read.is_err(), "it serves consumers from a damaged log");
        Ok(())
    }

    /// Reads the broker's replica, and commits what its high watermark has passed. Returns true if
    /// the replica has changed.
    fn observe(&mut self, id: Id) -> Result<bool> {
        let (machine, view) = (&self.machines[id], self.views[id].take());
        if let Some(reason) =
            machine.process.as_ref().and_then(|it| it.replicas.context().fatal.current())
        {
            return Err(anyhow!("fatal error: {reason}"));
        }
        if !self.controller.partition().replicas.contains(&node_id(id)) {
            self.stored[id] = None;
        }
        let Some(partition) = machine.partition() else { return Ok(false) };
        if partition.lock().store.is_damaged() {
            return self.check_damaged(id, &partition).map(|()| false);
        }
        let (view, has_changed) = View::update(view, &partition)?;
        if let Some(Stored { start, end, .. }) = self.stored[id].take() {
            let found = (view.extent.start, view.extent.progress.log_end);
            ensure!(
                found.0 >= start && found.1 >= end,
                "the log had the offsets from {start} to {end}, but has {} to {} after the restart",
                found.0,
                found.1
            );
        }
        if has_changed && self.ledger.waiver.is_none() {
            view.commit(&mut self.ledger, &self.clients)?;
        }
        self.views[id] = Some(view);
        Ok(has_changed)
    }
}

/// Formats the state as in `epoch 2 leader 0 isr [0] elr [2]; 0: 3..5 hw 4; 1: down`.
impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.controller.partition();
        let ids = |nodes: &[NodeId]| nodes.iter().map(|id| id.0).collect::<Vec<_>>();
        let leader = state.leader.map_or("none".to_owned(), |leader| leader.to_string());
        write!(f, "epoch {} leader {leader} isr {:?}", state.leader_epoch, ids(&state.isr))?;
        write!(f, " elr {:?}", ids(&state.elr))?;
        for (id, machine) in self.machines.iter().enumerate() {
            if let Some(partition) = machine.partition() {
                let (start, progress) = (partition.lock().store.log_start(), partition.progress());
                write!(f, "; {id}: {start}..{} hw {}", progress.log_end, progress.high_watermark)?;
            } else if machine.process.is_none() {
                write!(f, "; {id}: down")?;
            }
        }
        Ok(())
    }
}
