//! Runs the transaction state machine on the partitions of `__transaction_state` that this broker
//! leads.
//!
//! A decision builds on the latest appended state, so a producer's writes are pipelined. No
//! response or marker reveals that state before it is committed (T9).
//!
//! A deposed coordinator can commit nothing, but could still accept a request as a repetition. In
//! version 1, that request may belong to a later transaction of the same epoch. Such a response
//! therefore waits for a record without effect, the barrier.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use async_trait::async_trait;
use kafka_protocol::ResponseError;
use replication::types::{LeaderEpoch, Offset};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{debug, info, warn};

use super::records::{decode_key, decode_value, encode_key, encode_value};
use super::state::{self, Context, Decided, Decision, Partitions, Protocol, State, Transaction};
use crate::clock;
use crate::config::TransactionSettings;
use crate::coordinator::{OffsetsTopic, StoreError, StoredRecord, partition_for};
use crate::deadlines::Deadlines;
use crate::log::{Marker, Outcome, ProducerEpoch};
use crate::producers::ids::ProducerIds;

/// Maximum time that a request waits for the previous transaction's markers. Waiting here is faster
/// than the client's backoff after `CONCURRENT_TRANSACTIONS`.
const MARKER_WAIT: Duration = Duration::from_millis(500);
/// Delay before retrying a failed read, append or marker.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// Limit of the record key's length field.
const MAX_ID_BYTES: usize = i16::MAX as usize;

/// The partitions that receive a coordinator's markers.
#[async_trait]
pub(crate) trait MarkerSink: Send + Sync + 'static {
    /// Sends `marker` to the leaders of `partitions` once. Returns the partitions that still need
    /// it. `from` is the coordinator's partition and leader epoch.
    async fn write(
        &self,
        from: (i32, LeaderEpoch),
        marker: Marker,
        partitions: Partitions,
    ) -> Partitions;
}

/// A partition of `__transaction_state` in one leader epoch of this broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Term {
    partition: i32,
    epoch: LeaderEpoch,
}

/// The latest appended state of a transactional ID.
#[derive(Debug)]
struct Entry {
    transaction: Transaction,
    /// The offset after its record.
    end: Offset,
    /// Dropped with the entry, which wakes the requests that wait for the next state.
    replaced: watch::Sender<()>,
}

#[derive(Debug)]
struct Shard {
    term: Term,
    is_loaded: bool,
    entries: BTreeMap<String, Entry>,
    /// Monotonic time in ms of each transaction's timeout or ID's expiry.
    deadlines: Deadlines<u64>,
}

/// The next step of a request.
enum Step {
    /// Respond once the log is committed up to the offset.
    Respond(Term, Offset, Result<ProducerEpoch, ResponseError>),
    Wait(watch::Receiver<()>),
    AllocateProducerId,
}

/// What a request needs besides its rule.
#[derive(Clone, Copy)]
enum Condition<'a> {
    None,
    /// Its repetition cannot be told from a request of the next transaction.
    Barrier,
    /// The function must accept the coordinator's epoch at the time of the decision.
    Epoch(&'a (dyn Fn(LeaderEpoch) -> Result<(), ResponseError> + Sync)),
}

/// Coordinates the transactional IDs whose partitions this broker leads.
pub struct TransactionCoordinator {
    settings: TransactionSettings,
    store: Arc<dyn OffsetsTopic>,
    producer_ids: Arc<ProducerIds>,
    markers: Arc<dyn MarkerSink>,
    shards: Mutex<BTreeMap<i32, Shard>>,
}

impl std::fmt::Debug for TransactionCoordinator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TransactionCoordinator").finish_non_exhaustive()
    }
}

impl TransactionCoordinator {
    /// Creates an empty coordinator and starts its timer.
    pub(crate) fn new(
        settings: TransactionSettings,
        store: Arc<dyn OffsetsTopic>,
        producer_ids: Arc<ProducerIds>,
        markers: Arc<dyn MarkerSink>,
    ) -> Arc<Self> {
        Arc::new(Self { settings, store, producer_ids, markers, shards: Mutex::default() })
    }

    /// Starts the task that aborts timed-out transactions and expires transactional IDs.
    pub(crate) fn start_timer(self: &Arc<Self>) {
        tokio::spawn(run_timer(Arc::downgrade(self), self.settings.timeout_check));
    }

    /// Handles InitProducerId and returns the producer's new ID and epoch.
    pub(crate) async fn init_producer(
        self: &Arc<Self>,
        id: &str,
        expected: Option<ProducerEpoch>,
        timeout_ms: i32,
    ) -> Result<ProducerEpoch, ResponseError> {
        if !(1..=self.settings.max_timeout_ms).contains(&timeout_ms) {
            return Err(ResponseError::InvalidTransactionTimeout);
        }
        self.execute(id, Condition::None, |current, at| {
            state::init_producer(current, expected, timeout_ms, at)
        })
        .await
    }

    /// Adds partitions at the request of a version 1 producer.
    pub(crate) async fn add_partitions(
        self: &Arc<Self>,
        id: &str,
        producer: ProducerEpoch,
        partitions: &Partitions,
    ) -> Result<(), ResponseError> {
        let added = self.execute(id, Condition::Barrier, |current, context| {
            state::add_partitions(current, producer, (partitions, Protocol::V1), context.now_ms)
        });
        added.await.map(drop)
    }

    /// Verifies or implicitly adds partitions at the request of their leader, if `check` accepts the
    /// coordinator's epoch when it decides.
    pub(super) async fn admit_write_if(
        self: &Arc<Self>,
        check: impl Fn(LeaderEpoch) -> Result<(), ResponseError> + Sync,
        (id, producer): (&str, ProducerEpoch),
        partitions: &Partitions,
        verify_only: bool,
    ) -> Result<(), ResponseError> {
        let admitted = self.execute(id, Condition::Epoch(&check), |current, context| {
            if verify_only {
                return state::verify_partitions(current, producer, partitions);
            }
            state::add_partitions(current, producer, (partitions, Protocol::V2), context.now_ms)
        });
        admitted.await.map(drop)
    }

    /// Handles EndTxn and returns the ID and epoch for the next transaction. Responds once the
    /// outcome is committed, without waiting for the markers.
    pub(crate) async fn end_transaction(
        self: &Arc<Self>,
        id: &str,
        producer: ProducerEpoch,
        request: (Outcome, Protocol),
    ) -> Result<ProducerEpoch, ResponseError> {
        let condition =
            if request.1 == Protocol::V1 { Condition::Barrier } else { Condition::None };
        self.execute(id, condition, |current, at| {
            state::end_transaction(current, producer, request, at)
        })
        .await
    }

    /// Returns the committed state of a transactional ID.
    pub(crate) async fn describe(&self, id: &str) -> Result<Transaction, ResponseError> {
        let (term, end, transaction) = self.with_shard(id, |shard| {
            let entry = shard.entries.get(id).ok_or(ResponseError::TransactionalIdNotFound)?;
            Ok((shard.term, entry.end, entry.transaction.clone()))
        })?;
        self.await_commit(term, end).await.map(|()| transaction)
    }

    /// Returns the committed states that match `filter`, by transactional ID.
    pub(crate) async fn list(
        &self,
        filter: impl Fn(&Transaction) -> bool,
    ) -> Result<BTreeMap<String, Transaction>, ResponseError> {
        let (mut listed, mut ends) = (BTreeMap::new(), Vec::new());
        for shard in self.lock().values() {
            if !shard.is_loaded {
                return Err(ResponseError::CoordinatorLoadInProgress);
            }
            let matching = shard.entries.iter().filter(|(_, entry)| filter(&entry.transaction));
            ends.extend(matching.clone().map(|(_, it)| it.end).max().map(|end| (shard.term, end)));
            listed.extend(matching.map(|(id, entry)| (id.clone(), entry.transaction.clone())));
        }
        for (term, end) in ends {
            // Clients retry ListTransactions only after this error.
            let retry = |_| ResponseError::CoordinatorLoadInProgress;
            self.await_commit(term, end).await.map_err(retry)?;
        }
        Ok(listed)
    }

    /// Returns the partition of `__transaction_state` that stores `id`.
    pub(super) fn partition_of(&self, id: &str) -> i32 {
        partition_for(id, self.store.partitions())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<i32, Shard>> {
        self.shards.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work` on the shard of `id`. Fails if it is on another broker or still loading.
    fn with_shard<T>(
        &self,
        id: &str,
        work: impl FnOnce(&mut Shard) -> Result<T, ResponseError>,
    ) -> Result<T, ResponseError> {
        if id.is_empty() || id.len() > MAX_ID_BYTES {
            return Err(ResponseError::InvalidRequest);
        }
        let partition = self.partition_of(id);
        match self.lock().get_mut(&partition) {
            Some(shard) if shard.is_loaded => work(shard),
            Some(_) => Err(ResponseError::CoordinatorLoadInProgress),
            None => Err(ResponseError::NotCoordinator),
        }
    }

    /// Runs `work` on the shard of `term`. Returns `None` if the term has ended.
    fn during<T>(&self, term: Term, work: impl FnOnce(&mut Shard) -> T) -> Option<T> {
        self.lock().get_mut(&term.partition).filter(|shard| shard.term == term).map(work)
    }

    fn is_current(&self, term: Term) -> bool {
        self.during(term, |_| ()).is_some()
    }

    /// Carries out the decisions of `rule` until there is a response.
    async fn execute(
        self: &Arc<Self>,
        id: &str,
        condition: Condition<'_>,
        rule: impl Fn(Option<&Transaction>, Context) -> Decided,
    ) -> Result<ProducerEpoch, ResponseError> {
        let until = Instant::now() + MARKER_WAIT;
        let mut unused_producer_id = None;
        loop {
            let context = Context { now_ms: clock::wall_ms(), unused_producer_id };
            let step = self.with_shard(id, |shard| {
                if let Condition::Epoch(check) = condition {
                    check(shard.term.epoch)?;
                }
                let decided = rule(shard.entries.get(id).map(|entry| &entry.transaction), context);
                let needs_barrier =
                    matches!((condition, &decided), (Condition::Barrier, Ok(Decision::Accept)));
                match self.carry_out(shard, id, decided)? {
                    Step::Respond(term, _, response) if needs_barrier => {
                        Ok(Step::Respond(term, self.append_barrier(term)?, response))
                    }
                    step => Ok(step),
                }
            })?;
            match step {
                Step::Respond(term, end, response) => {
                    self.await_commit(term, end).await?;
                    return response;
                }
                Step::Wait(mut replaced) => {
                    let woken = timeout_at(until, replaced.changed()).await;
                    woken.map(drop).map_err(|_| ResponseError::ConcurrentTransactions)?;
                }
                Step::AllocateProducerId => {
                    let allocated = self.producer_ids.next().await.map_err(|error| {
                        debug!(%error, "cannot allocate a producer ID");
                        ResponseError::CoordinatorLoadInProgress
                    });
                    unused_producer_id = Some(allocated?);
                }
            }
        }
    }

    fn carry_out(
        self: &Arc<Self>,
        shard: &mut Shard,
        id: &str,
        decided: Decided,
    ) -> Result<Step, ResponseError> {
        let must_wait = matches!(decided, Ok(Decision::AbortFirst(_) | Decision::AwaitMarkers));
        let error = match decided {
            Ok(Decision::AllocateProducerId) => return Ok(Step::AllocateProducerId),
            Ok(Decision::Write(next) | Decision::AbortFirst(next)) => {
                self.write(shard, id, Some(next)).map(|()| None)?
            }
            Ok(Decision::Accept | Decision::AwaitMarkers) => None,
            Err(error) => Some(error),
        };
        let Some(entry) = shard.entries.get(id) else {
            return Err(error.unwrap_or(ResponseError::InvalidProducerIdMapping));
        };
        if must_wait {
            return Ok(Step::Wait(entry.replaced.subscribe()));
        }
        let response = error.map_or_else(|| Ok(entry.transaction.next_producer()), Err);
        Ok(Step::Respond(shard.term, entry.end, response))
    }

    /// Appends the next state of `id`, or a tombstone. Nothing changes on error.
    fn write(
        self: &Arc<Self>,
        shard: &mut Shard,
        id: &str,
        next: Option<Transaction>,
    ) -> Result<(), ResponseError> {
        let record = (encode_key(id), next.as_ref().map(encode_value));
        let Term { partition, epoch } = shard.term;
        let end = self.store.append(partition, epoch, vec![record]).map_err(client_error)?;
        if let Some(next) = next {
            self.install(shard, id.to_owned(), next, end);
        } else {
            shard.entries.remove(id);
            shard.deadlines.set(id, None);
        }
        Ok(())
    }

    /// Appends a tombstone for the empty ID, which no producer can have.
    fn append_barrier(&self, term: Term) -> Result<Offset, ResponseError> {
        self.store
            .append(term.partition, term.epoch, vec![(encode_key(""), None)])
            .map_err(client_error)
    }

    /// Makes an appended or loaded state current, and starts writing its markers if it has any.
    fn install(self: &Arc<Self>, shard: &mut Shard, id: String, next: Transaction, end: Offset) {
        if let State::Prepare(outcome) = next.state {
            let (term, id, next) = (shard.term, id.clone(), next.clone());
            tokio::spawn(Arc::clone(self).complete(term, id, (next, end), outcome));
        }
        let due_ms = match shard.entries.get(&id) {
            // Keep the monotonic deadline, which a step of the wall clock must not move.
            Some(entry) if [entry.transaction.state, next.state] == [State::Ongoing; 2] => {
                shard.deadlines.get(&id)
            }
            _ => next
                .remaining_ms(self.settings.id_expiration_ms, clock::wall_ms())
                .map(|remaining_ms| clock::now().0.saturating_add(remaining_ms)),
        };
        let replaced = watch::Sender::new(());
        shard.deadlines.set(&id, due_ms);
        shard.entries.insert(id, Entry { transaction: next, end, replaced });
    }

    /// T9: waits until the log is committed up to `end`. After an error, it still may be later.
    async fn await_commit(&self, term: Term, end: Offset) -> Result<(), ResponseError> {
        let Term { partition, epoch } = term;
        if self.store.committed(partition, epoch).map_err(client_error)? >= end {
            return Ok(());
        }
        self.store.await_committed(partition, epoch, end).await.map_err(client_error)
    }

    /// T9: writes the markers of a committed decision, then records the completion. Retries until
    /// the term ends, after which the next coordinator takes over.
    async fn complete(
        self: Arc<Self>,
        term: Term,
        id: String,
        (transaction, end): (Transaction, Offset),
        outcome: Outcome,
    ) {
        // T11: every coordinator sends the same marker for a decision, so partitions recognize it.
        let decided_in = self.store.leader_epoch_of(term.partition, Offset(end.0 - 1));
        let (producer, coordinator_epoch) =
            (transaction.producer, decided_in.unwrap_or(term.epoch).0);
        let marker = Marker { producer, outcome, coordinator_epoch, decided_at: Some(end) };
        let mut remaining = transaction.partitions.clone();
        while self.is_current(term) {
            if self.await_commit(term, end).await.is_ok() {
                remaining =
                    self.markers.write((term.partition, term.epoch), marker, remaining).await;
                if remaining.is_empty() {
                    let next = Some(transaction.completed(outcome, clock::wall_ms()));
                    if self.during(term, |shard| self.write(shard, &id, next)) == Some(Ok(())) {
                        return;
                    }
                }
            }
            sleep(RETRY_BACKOFF).await;
        }
    }

    /// Aborts timed-out transactions (T7) and removes expired IDs (T8). The next run retries failed
    /// writes.
    fn expire(self: &Arc<Self>) {
        let now_ms = clock::now().0;
        for shard in self.lock().values_mut() {
            for id in shard.deadlines.due(now_ms) {
                let Some(Entry { transaction, .. }) = shard.entries.get(&id) else { continue };
                let is_ongoing = transaction.state == State::Ongoing;
                let next = is_ongoing.then(|| transaction.timed_out(clock::wall_ms()));
                match self.write(shard, &id, next) {
                    Ok(()) if is_ongoing => info!(id, "transaction timed out; aborting it"),
                    Ok(()) => debug!(id, "transactional ID expired"),
                    Err(_) => break,
                }
            }
        }
    }

    /// Starts loading `partition` in the background after this broker becomes its leader.
    pub(crate) fn elected(self: &Arc<Self>, partition: i32, epoch: LeaderEpoch) {
        let term = Term { partition, epoch };
        let (entries, deadlines) = Default::default();
        self.lock().insert(partition, Shard { term, is_loaded: false, entries, deadlines });
        tokio::spawn(Arc::clone(self).load(term));
    }

    /// Unloads `partition` after this broker loses leadership.
    pub(crate) fn resigned(&self, partition: i32) {
        self.lock().remove(&partition);
    }

    /// Replays the whole log. Records above the high watermark may have been acknowledged by the
    /// previous leader, and count as appended in this term.
    async fn load(self: Arc<Self>, term: Term) {
        let Term { partition, epoch } = term;
        let (mut from, mut loaded) = (Offset::ZERO, BTreeMap::new());
        while self.is_current(term) {
            match self.store.read(partition, epoch, from).await {
                Ok((_, next)) if next == from => break,
                Ok((records, next)) => {
                    for record in records {
                        replay(&mut loaded, record);
                    }
                    from = next;
                    tokio::task::yield_now().await;
                }
                Err(StoreError(error)) => {
                    warn!(partition, ?error, "cannot load __transaction_state yet");
                    sleep(RETRY_BACKOFF).await;
                }
            }
        }
        self.during(term, |shard| {
            let (leader_epoch, transactional_ids) = (epoch.0, loaded.len());
            for (id, (transaction, end)) in loaded {
                self.install(shard, id, transaction, end);
            }
            shard.is_loaded = true;
            info!(partition, leader_epoch, transactional_ids, "loaded __transaction_state");
        });
    }
}

fn replay(loaded: &mut BTreeMap<String, (Transaction, Offset)>, record: StoredRecord) {
    match (record.key.and_then(decode_key), record.value.map(decode_value)) {
        (Some(id), Some(Some(state))) => drop(loaded.insert(id, (state, record.offset + 1))),
        (Some(id), None) => drop(loaded.remove(&id)),
        _ => warn!(offset = %record.offset, "unreadable record in __transaction_state"),
    }
}

fn client_error(error: StoreError) -> ResponseError {
    match error.0 {
        ResponseError::MessageTooLarge => ResponseError::UnknownServerError,
        _ => error.response(),
    }
}

async fn run_timer(coordinator: Weak<TransactionCoordinator>, interval: Duration) {
    loop {
        sleep(interval).await;
        let Some(coordinator) = coordinator.upgrade() else { return };
        coordinator.expire();
    }
}
