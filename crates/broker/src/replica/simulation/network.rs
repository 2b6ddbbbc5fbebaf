//! Sends, delays and handles messages.
//!
//! Handling a message yields the next one of its exchange. A step runs an exchange for some hops and
//! leaves the rest delayed, until another step continues it or it times out.

use std::sync::Arc;

use anyhow::{Error, Result, bail, ensure};
use futures_util::FutureExt as _;
use kafka_protocol::ResponseError;
use replication::types::{BrokerEpoch, Offset};

use super::clients::{Content, WriteId};
use super::cluster::Cluster;
use super::controller::{PARTITION, id_of, node_id};
use super::machine::{followed, sync_before_fetch};
use super::message::{Message, Waiter};
use super::steps::{Hops, Id};
use crate::clock;
use crate::producers::Guard;
use crate::replica::follow::FromLeader;
use crate::replica::partition_fetch::{FetchOutcome, PartitionFetch};
use crate::replica::{FetchedByFollower, Found, Partition, ReadRequest, Requester, isr_requests};

/// Beyond this number, the oldest delayed message is lost.
const MAX_DELAYED: usize = 12;

impl Cluster {
    pub(super) fn send(&mut self, message: Message, hops: Hops) -> Result<bool> {
        let mut next = Some(message);
        for _ in 0..hops {
            next = next.map_or(Ok(None), |message| self.handle(message))?;
        }
        self.delayed.extend(next);
        self.delayed.drain(..self.delayed.len().saturating_sub(MAX_DELAYED));
        Ok(true)
    }

    pub(super) fn deliver(&mut self, index: usize, hops: Hops) -> Result<bool> {
        if index >= self.delayed.len() {
            return Ok(false);
        }
        let message = self.delayed.remove(index);
        self.send(message, hops)
    }

    /// Does the work of the replica fetcher for one request.
    pub(super) fn fetch(&mut self, id: Id, max_bytes: usize, hops: Hops) -> Result<bool> {
        let Some(process) = self.machines[id].enter() else { return Ok(false) };
        let Some(partition) = process.replicas.get(PARTITION) else { return Ok(false) };
        let Some((leader, epoch)) = followed(&partition) else { return Ok(false) };
        let is_own =
            |it: &PartitionFetch| Arc::ptr_eq(&it.partition, &partition) && it.epoch == epoch;
        if let Some(index) = self.delayed.iter().position(|it| it.fetch().is_some_and(is_own)) {
            return self.deliver(index, hops);
        }
        let Some((request, fetch)) = process.begin_fetch(partition, (leader, epoch), max_bytes)?
        else {
            return Ok(false);
        };
        let on = self.sessions.connection(id_of(leader), id);
        self.send(Message::Fetch { on, request, waiting: Some(fetch) }, hops)
    }

    /// Does the work of `isr_requests` for one request.
    pub(super) fn alter_partition(&mut self, id: Id, hops: Hops) -> Result<bool> {
        if let Some(index) = self.delayed.iter().position(|it| it.proposer() == Some(id)) {
            return self.deliver(index, hops);
        }
        let Some(process) = self.machines[id].enter() else { return Ok(false) };
        process.proposed.take_if(|proposed| !isr_requests::is_current(proposed));
        while let Ok(newer) = process.proposals.try_recv() {
            if process.proposed.as_ref().is_none_or(|it| isr_requests::replaces(&newer, it)) {
                process.proposed = Some(newer);
            }
        }
        let Some(proposed) = &process.proposed else { return Ok(false) };
        let (from, proposal) = ((id, process.broker_epoch()), proposed.proposal.clone());
        self.send(Message::AlterPartition { from, proposal, waiting: true }, hops)
    }

    /// Sends the responses that a broker has for waiting writes. Returns false if it has none.
    pub(super) fn respond(&mut self, id: Id) -> Result<bool> {
        let waiting = self.waiters.len();
        for waiter in std::mem::take(&mut self.waiters) {
            let Waiter(partition, write, appended) = &waiter;
            // The deadline has passed, so a write that must still wait times out at once.
            let poll = || partition.wait_for_acks_all(appended, self.started).now_or_never();
            match (waiter.broker() == id).then(poll).flatten() {
                None | Some(Err(ResponseError::RequestTimedOut)) => self.waiters.push(waiter),
                Some(Err(_)) => {}
                Some(Ok(())) => {
                    self.ledger.check_acknowledgement(&self.clients, *write, appended)?;
                    self.clients.acknowledged(*write);
                }
            }
        }
        Ok(self.waiters.len() < waiting)
    }

    fn handle(&mut self, message: Message) -> Result<Option<Message>> {
        Ok(match message {
            Message::Produce(to, write) => self.verify(to, write),
            Message::Verified(partition, write, guard) => {
                self.append(partition, write, guard)?;
                None
            }
            Message::Fetch { on, request, waiting } => {
                let Some(leader) = self.machines[on.0].partition() else { return Ok(None) };
                let error = self.sessions.begin(on, &leader, &request)?;
                waiting.and_then(|fetch| match error {
                    None => Some(Message::LongPoll(leader, (on, request), fetch)),
                    Some(error) => rejected(&leader, fetch, error),
                })
            }
            Message::LongPoll(leader, (on, request), fetch) => {
                match leader.read(&ReadRequest { records_progress: false, ..request }) {
                    Ok(found) => {
                        self.sessions.end(on, &request, &found);
                        Some(Message::Fetched(fetch, found))
                    }
                    Err(error) => rejected(&leader, fetch, error),
                }
            }
            Message::Fetched(
                fetch,
                Found { records, high_watermark, log_start, all_cleaned_to, diverging, .. },
            ) => {
                let response =
                    FromLeader { records, high_watermark, log_start, all_cleaned_to, diverging };
                self.follow(&fetch, || fetch.apply_fetched(&response))?
            }
            Message::Range(fetch, range) => self.follow(&fetch, || fetch.out_of_range(range))?,
            Message::AlterPartition { from: (id, epoch), proposal, waiting } => {
                let response =
                    self.controller.alter_partition((node_id(id), epoch), PARTITION, &proposal);
                response.filter(|_| waiting).map(|it| Message::Altered(id, proposal, it))
            }
            Message::Altered(id, proposal, response) => {
                let Some(process) = self.machines[id].enter() else { return Ok(None) };
                let outcome = isr_requests::outcome(&response);
                process.proposed.take_if(|it| !it.partition.on_response(&proposal, outcome));
                None
            }
        })
    }

    fn follow(
        &mut self,
        fetch: &PartitionFetch,
        apply: impl FnOnce() -> Result<FetchOutcome, String>,
    ) -> Result<Option<Message>> {
        self.machines[id_of(fetch.partition.me)].enter();
        let outcome = apply().map_err(Error::msg)?;
        ensure!(outcome != FetchOutcome::Bad, "a follower cannot append its leader's records");
        sync_before_fetch(&fetch.partition).map(|()| None)
    }

    /// Starts a write, and asks the coordinator about its transaction (T10).
    fn verify(&mut self, to: Id, id: WriteId) -> Option<Message> {
        let partition = self.machines[to].partition().filter(|it| it.progress().leads)?;
        let guard = match &self.clients.writes[id].content {
            Content::Records { header, .. } if header.is_transactional() => {
                partition.start_verification(header.producer(), header.base_sequence)
            }
            _ => None,
        };
        (guard.is_none() || self.clients.is_ongoing(id))
            .then_some(Message::Verified(partition, id, guard))
    }

    fn append(
        &mut self,
        partition: Arc<Partition>,
        id: WriteId,
        guard: Option<Guard>,
    ) -> Result<()> {
        self.machines[id_of(partition.me)].enter();
        let (write, end) = (&self.clients.writes[id], partition.progress().log_end);
        let (result, acks_all) = match &write.content {
            // A marker is not delayed for longer than the log remembers its first copy.
            Content::Marker(_) if write.is_acknowledged && self.ledger.may_have_forgotten(id) => {
                return Ok(());
            }
            Content::Marker(marker) => (partition.append_marker(*marker, None), true),
            Content::Records { bytes, acks_all, .. } => {
                (partition.append_verified(bytes, *acks_all, guard), *acks_all)
            }
        };
        match result {
            Ok(appended) => {
                if partition.progress().log_end > end {
                    let time_ms = appended.log_append_time_ms;
                    ensure!(
                        time_ms.is_none_or(|ms| ms == clock::wall_ms()),
                        "wrong log append time"
                    );
                    self.ledger.appended(&self.clients, id, &appended);
                }
                self.waiters.extend(acks_all.then_some(Waiter(partition, id, appended)));
            }
            Err(refused) => match refused.error {
                ResponseError::OutOfOrderSequenceNumber => self.clients.out_of_order(id),
                ResponseError::NotLeaderOrFollower
                | ResponseError::UnknownTopicOrPartition
                | ResponseError::NotEnoughReplicas
                | ResponseError::InvalidProducerEpoch
                | ResponseError::InvalidTxnState => {}
                error => bail!("a valid write gets {error:?}: {}", refused.reason),
            },
        }
        Ok(())
    }
}

/// Returns the offsets that the fetcher requests after `OFFSET_OUT_OF_RANGE`. After any other error,
/// it only fetches again.
fn rejected(leader: &Partition, fetch: PartitionFetch, error: ResponseError) -> Option<Message> {
    let (from, broker_epoch) = (fetch.partition.me, BrokerEpoch::BYPASS);
    let requester = Requester::Follower(FetchedByFollower {
        from,
        broker_epoch,
        log_start: Offset::ZERO,
        cleaned_to: Offset::ZERO,
    });
    let (latest, _) = leader.latest(&requester, Some(fetch.epoch)).ok()?;
    let (earliest, _) = leader.earliest(&requester, Some(fetch.epoch)).ok()?;
    (error == ResponseError::OffsetOutOfRange).then_some(Message::Range(fetch, (earliest, latest)))
}
