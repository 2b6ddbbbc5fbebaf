//! The client state of one lane, and the path of every write: delay, retry and record.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use history::ObserverEvent;
use history::lane::{
    AdminRequest, Batch, Configs, DelayedApi, LaneEvent, LanePlan, LaneValue, Member, NewTopic,
    Outcome, Producer, Request, Txn, Write,
};
use kafka_protocol::ResponseError;
use uuid::Uuid;
use wire::{WireError, error_name};

use super::brokers::{Brokers, Retry};
use super::cancellations::Cancellations;
use super::compared_state::Compared;
use super::consumer_state::Consumers;
use super::echoes::Witness;
use super::repetition_state::Repetition;
use super::routes::{Names, Role, Routes};
use super::share_state::ShareGroup;
use super::transcript::Mark;
use super::transient::is_transient;
use super::values::MAX_TXN_TIMEOUT_MS;
use super::writes::{Received, perform, produce};
use crate::shared::clock::now_ms;

/// How long a request is retried. It is short, so that a lane keeps acting during an outage.
pub(super) const RETRY_TIMEOUT: Duration = Duration::from_millis(1_500);
/// A compared lane runs on a healthy cluster, and must not give up on a slow one.
const COMPARED_RETRY_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const DEFAULT_TXN_TIMEOUT_MS: i32 = 60_000;
/// The number of a producer's batches whose retries a broker recognizes.
const RETRIED_BATCHES: usize = 5;

/// The lane's topic. Steps use it only while it is live, so its ID is always certain.
#[derive(Default)]
pub(super) struct Topic {
    /// Zero unless the topic is live.
    pub(super) partitions: i32,
    /// A deletion and a creation that are not confirmed yet, to be completed in this order.
    pub(super) deleting: Option<Uuid>,
    pub(super) creating: Option<NewTopic>,
    pub(super) deleted: BTreeSet<Uuid>,
    /// The timestamps that were sent to or read from each partition.
    pub(super) timestamps: BTreeMap<i32, BTreeSet<i64>>,
    /// True if the last view showed a retention that the closing lane waits for.
    pub(super) expires: bool,
    /// True once an `offload` step has found remote storage enabled.
    pub(super) is_tiered: bool,
    /// True once the closing lane has ended the local retention.
    pub(super) is_remote_only: bool,
    /// The offset after the last acknowledged closing write, by partition.
    pub(super) closing_ends: BTreeMap<i32, i64>,
    /// The earliest and latest offsets in the last read of each partition's leader.
    pub(super) bounds: BTreeMap<i32, (i64, i64)>,
    /// The last idempotent batches of each partition, outside transactions.
    pub(super) recent: BTreeMap<i32, VecDeque<Batch>>,
    pub(super) cancellations: Cancellations,
    pub(super) lifetime: Lifetime,
}

/// How a topic relates to the other runs on its cluster.
#[derive(Default)]
pub(super) struct Lifetime {
    /// True if the topic outlives the run.
    pub(super) is_kept: bool,
    /// True if an earlier run has created it.
    pub(super) is_resumed: bool,
}

impl Topic {
    /// Notes a batch for later lookups and `resend` steps.
    pub(super) fn remember(&mut self, batch: &Batch) {
        let times = batch.records.iter().map(|it| it.time_ms);
        self.timestamps.entry(batch.partition).or_default().extend(times);
        let recent = self.recent.entry(batch.partition).or_default();
        if batch.sequence.is_some() && batch.txn.is_none() && recent.back() != Some(batch) {
            recent.push_back(batch.clone());
            recent.drain(..recent.len().saturating_sub(RETRIED_BATCHES));
        }
    }
}

/// A producer epoch, with the next sequence number of each partition.
pub(super) struct Session {
    pub(super) producer: Producer,
    pub(super) sequences: BTreeMap<i32, i32>,
}

#[derive(Default)]
pub(super) struct Transactions {
    pub(super) session: Option<Session>,
    pub(super) open: Option<Txn>,
    /// The partitions and the group of the open transaction.
    pub(super) added: BTreeSet<Role>,
    pub(super) timeout_ms: Option<i32>,
    pub(super) prefers_v2: bool,
    pub(super) cluster_has_v2: bool,
    /// A request of this epoch may still be in flight, so the next transaction needs another epoch.
    pub(super) needs_new_epoch: bool,
}

/// Makes the client stop waiting for its next request of `api` at once.
#[derive(Clone, Copy)]
pub(super) struct ForcedTimeout {
    pub(super) api: DelayedApi,
    pub(super) retried: bool,
    /// True if the request waits for a `deliver` step. Otherwise it races with the next ones.
    pub(super) is_held: bool,
}

pub(super) struct Lane {
    pub(super) brokers: Arc<Brokers>,
    pub(super) names: Names,
    pub(super) routes: Routes,
    pub(super) topic: Topic,
    pub(super) idempotent: Option<Session>,
    pub(super) transactions: Transactions,
    pub(super) member: Option<Member>,
    pub(super) consumers: Consumers,
    /// The roles that the lane has sent a write to.
    pub(super) used: BTreeSet<Role>,
    /// The roles whose last request failed in this phase. They get no retries.
    pub(super) unavailable: BTreeSet<Role>,
    pub(super) committed_partitions: BTreeSet<i32>,
    pub(super) mechanisms: BTreeSet<i8>,
    pub(super) uses_lookups: bool,
    pub(super) share: ShareGroup,
    /// The last requested log directory of each (partition, broker).
    pub(super) moved: BTreeMap<(i32, i32), usize>,
    pub(super) timeout: Option<ForcedTimeout>,
    pub(super) delayed: Vec<Request>,
    /// The broker defaults that are already recorded.
    pub(super) defaults: BTreeSet<Configs>,
    pub(super) compared: Option<Compared>,
    pub(super) repetition: Repetition,
    pub(super) counter: u32,
}

impl Lane {
    pub(super) fn start(
        brokers: &Arc<Brokers>,
        plan: &LanePlan,
        number: usize,
        preset: Option<&str>,
    ) -> Self {
        let names = Names::of(plan);
        let is_kept = plan.is_kept();
        let lane = Self {
            brokers: Arc::clone(brokers),
            routes: Routes::new(Arc::clone(brokers), names.clone(), number),
            names,
            topic: Topic { lifetime: Lifetime { is_kept, is_resumed: false }, ..Topic::default() },
            idempotent: None,
            transactions: Transactions {
                timeout_ms: plan.compared.then_some(MAX_TXN_TIMEOUT_MS),
                ..Transactions::default()
            },
            member: None,
            consumers: Consumers::default(),
            used: BTreeSet::new(),
            unavailable: BTreeSet::new(),
            committed_partitions: BTreeSet::new(),
            mechanisms: BTreeSet::new(),
            uses_lookups: false,
            share: ShareGroup::default(),
            moved: BTreeMap::new(),
            timeout: None,
            delayed: Vec::new(),
            defaults: BTreeSet::new(),
            compared: plan.compared.then(Compared::new),
            repetition: Repetition::default(),
            counter: 0,
        };
        let (topic, preset) = (lane.names.topic.clone(), preset.map(str::to_owned));
        lane.record(LaneEvent::Started { topic, brokers: brokers.ids(), preset });
        lane
    }

    pub(super) fn witness(&self) -> Witness {
        Witness { lane: self.names.lane.clone(), journal: Arc::clone(&self.brokers.journal) }
    }

    pub(super) fn record(&self, event: LaneEvent) {
        let value = LaneValue { lane: self.names.lane.clone(), wall_ms: now_ms(), event };
        self.brokers.journal.observe(ObserverEvent::Lane(value));
    }

    /// Returns a positive number that the lane has not used.
    pub(super) const fn unique(&mut self) -> u32 {
        self.counter += 1;
        self.counter
    }

    pub(super) const fn retry_timeout(&self) -> Duration {
        if self.compared.is_some() { COMPARED_RETRY_TIMEOUT } else { RETRY_TIMEOUT }
    }

    pub(super) async fn admin(&mut self, request: AdminRequest) -> Outcome {
        self.write(Request::Admin(request)).await
    }

    /// Sends a request, with retries. Returns the outcome that the client sees.
    pub(super) async fn write(&mut self, request: Request) -> Outcome {
        if let Some(ForcedTimeout { retried, is_held, .. }) =
            self.timeout.take_if(|it| Some(it.api) == request.delayed_api())
        {
            if is_held {
                self.delayed.push(request.clone());
            } else {
                Box::pin(self.send_without_waiting(request.clone())).await;
            }
            if !retried {
                return Outcome::NoResponse;
            }
        }
        let (role, mut retry) = (role_of(&request), Retry::within(self.retry_timeout()));
        let was_unavailable = self.unavailable.remove(&role);
        loop {
            let mark = Mark::now();
            let outcome = Box::pin(self.attempt(&request, false)).await;
            if !is_transient(&outcome) || was_unavailable || !retry.again().await {
                self.unavailable.extend(is_transient(&outcome).then_some(role));
                return outcome;
            }
            if !outcome.is_error(&["REQUEST_TIMED_OUT"]) {
                mark.rewind();
            }
        }
    }

    /// Sends a request on a connection of its own. It is recorded without a response, so the models
    /// let it take effect at any later time.
    async fn send_without_waiting(&mut self, request: Request) {
        let (role, mut retry) = (role_of(&request), Retry::within(self.retry_timeout()));
        // Just after a topic's creation or an election, the broker for `role` is not known yet.
        let (mut connection, route) = loop {
            if let Ok(connected) = self.routes.connect(role).await {
                break connected;
            }
            if self.unavailable.contains(&role) || !retry.again().await {
                self.unavailable.insert(role);
                return;
            }
        };
        self.used.insert(role);
        self.transactions.needs_new_epoch |= request.txn().is_some_and(|txn| !txn.v2);
        self.record(LaneEvent::Write(Write {
            request: request.clone(),
            outcome: Outcome::NoResponse,
            broker: route.broker,
            sent_ns: self.brokers.journal.now_ns(),
            late: true,
            append_time_ms: None,
        }));
        let names = self.names.clone();
        tokio::spawn(async move { perform(&mut connection, &names, &request).await.is_ok() });
    }

    /// Delivers the delayed requests that `is_due` selects. The client sees no response to them.
    pub(super) async fn deliver(&mut self, is_due: impl Fn(&Request) -> bool) {
        let due: Vec<Request>;
        (due, self.delayed) = std::mem::take(&mut self.delayed).into_iter().partition(is_due);
        for request in due {
            let outcome = Box::pin(self.attempt(&request, true)).await;
            if outcome == Outcome::NoResponse && request.txn().is_some() {
                self.abandon_transactions();
            }
        }
    }

    /// Forgets the transactional producer, as if it had crashed.
    pub(super) fn abandon_transactions(&mut self) {
        (self.transactions.session, self.transactions.open) = (None, None);
    }

    /// Sends `batches` of different partitions once, in one request to each leader. Returns the
    /// outcome of each batch that was sent, by partition.
    pub(super) async fn attempt_together(&mut self, batches: &[Batch]) -> BTreeMap<i32, Outcome> {
        let mut by_leader = BTreeMap::new();
        for batch in batches {
            if let Ok((connection, route)) =
                self.routes.connect(Role::Leader(batch.partition)).await
            {
                by_leader.entry(route.broker).or_insert((connection, Vec::new())).1.push(batch);
            }
        }
        let mut outcomes = BTreeMap::new();
        for (broker, (mut connection, batches)) in by_leader {
            let sent_ns = self.brokers.journal.now_ns();
            let results = produce(&mut connection, &self.names, &batches).await;
            for (index, &batch) in batches.iter().enumerate() {
                let result = results.as_ref().map(|all| all[index].clone());
                let request = Request::Produce(batch.clone());
                let outcome = self.conclude(request, result, (broker, sent_ns), false);
                outcomes.insert(batch.partition, outcome);
            }
        }
        outcomes
    }

    pub(super) async fn attempt(&mut self, request: &Request, late: bool) -> Outcome {
        let (role, brokers) = (role_of(request), Arc::clone(&self.brokers));
        let _turn = if role == Role::AnyBroker { brokers.forwarding_turn().await } else { None };
        let Ok((mut connection, route)) = self.routes.connect(role).await else {
            return Outcome::NoResponse;
        };
        let sent_ns = self.brokers.journal.now_ns();
        let result = perform(&mut connection, &self.names, request).await;
        self.conclude(request.clone(), result.as_ref().cloned(), (route.broker, sent_ns), late)
    }

    /// Records the `result` of a request, and updates the routes.
    fn conclude(
        &mut self,
        request: Request,
        result: Result<Received, &WireError>,
        (broker, sent_ns): (i32, u64),
        late: bool,
    ) -> Outcome {
        let role = role_of(&request);
        self.used.insert(role);
        let append_time_ms = result.as_ref().ok().and_then(|it| it.2);
        let outcome = match result {
            Ok((code, reply, _)) => ResponseError::try_from_code(code)
                .map_or(Outcome::Ok(reply), |error| Outcome::Error(error_name(error))),
            Err(WireError::Unsupported { .. }) => {
                Outcome::Error(error_name(ResponseError::UnsupportedVersion))
            }
            Err(error) => {
                tracing::debug!(lane = self.names.lane, "{error}");
                self.brokers.set_suspected(broker, true);
                self.transactions.needs_new_epoch |= request.txn().is_some_and(|txn| !txn.v2);
                Outcome::NoResponse
            }
        };
        if is_transient(&outcome) {
            self.routes.invalidate(role);
        }
        if !outcome.is_ok() {
            self.repetition.failure = Some(outcome.clone());
        }
        if let Some(compared) = &mut self.compared {
            compared.note(&request, &outcome);
        }
        self.record(LaneEvent::Write(Write {
            request,
            outcome: outcome.clone(),
            broker,
            sent_ns,
            late,
            append_time_ms,
        }));
        outcome
    }
}

const fn role_of(request: &Request) -> Role {
    match request {
        Request::Admin(_) => Role::AnyBroker,
        Request::Produce(batch) => Role::Leader(batch.partition),
        Request::DeleteRecords { partition, .. } => Role::Leader(*partition),
        Request::Txn(_) => Role::TxnCoordinator,
        Request::Group(_) => Role::GroupCoordinator,
    }
}
