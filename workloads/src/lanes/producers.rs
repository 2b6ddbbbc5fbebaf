//! The idempotent and transactional producers of a lane.
//!
//! They follow the rules of a correct client: after a write has failed, its epoch is not used for
//! another batch, and its transaction is aborted.
//!
//! Transaction version 1 cannot distinguish the transactions of one epoch, so no broker can reject
//! a late `TxnOffsetCommit` once the next transaction has added the group. Such a request is
//! delivered before that. The same holds for a late `EndTxn`, unless the cluster lacks version 2
//! and so leaves its clients no way to avoid the defect.

use std::collections::BTreeMap;

use history::lane::{
    AdminRequest, Batch, Codec, DelayedApi, Outcome, Producer, ProducerKind, RecordShape, Reply,
    Request, Txn, TxnRequest,
};
use kafka_protocol::messages::ApiVersionsRequest;
use wire::WireError;

use super::batches::new_record;
use super::lane::{DEFAULT_TXN_TIMEOUT_MS, Lane, Session};
use super::routes::Role;
use super::transcript::note_unsupported;
use super::transient::is_transient;
use crate::clients::protocol::client::send;
use crate::shared::clock::now_ms;
use crate::shared::lane_support::LaneFeature;

impl Session {
    pub(super) const fn new(producer: Producer) -> Self {
        Self { producer, sequences: BTreeMap::new() }
    }

    fn from_outcome(outcome: &Outcome) -> Option<Self> {
        let Outcome::Ok(Reply::Producer(producer)) = outcome else { return None };
        Some(Self::new(*producer))
    }

    /// Reserves `count` sequence numbers, and returns the first.
    fn reserve(&mut self, partition: i32, count: usize) -> (Producer, i32) {
        let next = self.sequences.entry(partition).or_default();
        let base = *next;
        *next += i32::try_from(count).unwrap_or(0);
        (self.producer, base)
    }
}

impl Lane {
    /// Sends one batch. Returns `None` if its producer or transaction could not be opened.
    pub(super) async fn produce(
        &mut self,
        partition: i32,
        kind: ProducerKind,
        codec: Codec,
        shapes: &[RecordShape],
        max_time_ms: Option<i64>,
    ) -> Option<Outcome> {
        let batch = self.new_batch(partition, kind, codec, shapes, max_time_ms).await?;
        let outcome = self.write(Request::Produce(batch)).await;
        match (&outcome, kind) {
            (Outcome::Ok(_), _) | (_, ProducerKind::LeaderOnly | ProducerKind::Plain) => {}
            (_, ProducerKind::Idempotent) => self.bump_epoch(),
            (_, ProducerKind::Transactional) => self.fail_transaction().await,
        }
        Some(outcome)
    }

    /// Sends an idempotent batch to each partition, and retries those that fail one by one. Returns
    /// true if all were acknowledged.
    pub(super) async fn produce_all(
        &mut self,
        codec: Codec,
        shapes: &[RecordShape],
    ) -> Option<bool> {
        self.partition(0).await?;
        let (mut batches, mut has_failed) = (Vec::new(), false);
        for partition in 0..self.topic.partitions {
            let kind = ProducerKind::Idempotent;
            batches.push(self.new_batch(partition, kind, codec, shapes, None).await?);
        }
        let mut outcomes = Box::pin(self.attempt_together(&batches)).await;
        for batch in batches {
            let outcome = match outcomes.remove(&batch.partition) {
                Some(outcome) if !is_transient(&outcome) => outcome,
                _ => self.write(Request::Produce(batch)).await,
            };
            has_failed |= !matches!(outcome, Outcome::Ok(_));
        }
        if has_failed {
            self.bump_epoch();
        }
        Some(!has_failed)
    }

    /// Sends the last idempotent batches again, until the leader is unavailable.
    pub(super) async fn resend(&mut self, partition: u8) -> Option<()> {
        let partition = self.partition(partition).await?;
        for batch in self.topic.recent.get(&partition)?.clone() {
            if is_transient(&Box::pin(self.attempt(&Request::Produce(batch), true)).await) {
                break;
            }
        }
        Some(())
    }

    async fn new_batch(
        &mut self,
        partition: i32,
        kind: ProducerKind,
        codec: Codec,
        shapes: &[RecordShape],
        max_time_ms: Option<i64>,
    ) -> Option<Batch> {
        let (txn, session) = match kind {
            ProducerKind::LeaderOnly | ProducerKind::Plain => (None, None),
            ProducerKind::Idempotent => {
                if self.idempotent.is_none() {
                    self.new_producer().await;
                }
                (None, Some(self.idempotent.as_mut()?))
            }
            ProducerKind::Transactional => {
                let txn = self.add_to_transaction(Role::Leader(partition)).await?;
                (Some(txn), Some(self.transactions.session.as_mut()?))
            }
        };
        let sequence = session.map(|session| session.reserve(partition, shapes.len()));
        let (mut records, now_ms) = (Vec::new(), now_ms());
        for shape in shapes {
            let id = self.unique();
            let now_ms = self.compared.as_ref().map_or(now_ms, |it| it.origin_ms + i64::from(id));
            records.push(new_record(&self.names.lane, id, *shape, now_ms));
        }
        let acks = if kind == ProducerKind::LeaderOnly { 1 } else { -1 };
        let batch = Batch { partition, acks, codec, sequence, txn, records, max_time_ms };
        self.topic.remember(&batch);
        Some(batch)
    }

    pub(super) async fn new_producer(&mut self) {
        self.idempotent = Session::from_outcome(&self.admin(AdminRequest::NewProducer).await);
    }

    /// If the brokers reject such an epoch, the next write gets a new producer instead.
    pub(super) fn bump_epoch(&mut self) {
        let has_bumps = self.brokers.support.has(LaneFeature::EpochBumps);
        let session = self.idempotent.take().filter(|_| has_bumps);
        self.idempotent = session.and_then(|Session { producer, .. }| {
            Some(Session::new(Producer { epoch: producer.epoch.checked_add(1)?, ..producer }))
        });
    }

    /// Obtains a new epoch, which aborts an open transaction.
    pub(super) async fn init_transactions(&mut self, resume: bool) -> Outcome {
        let resume = self.transactions.session.as_ref().filter(|_| resume).map(|it| it.producer);
        self.abandon_transactions();
        let timeout_ms = self.transactions.timeout_ms.unwrap_or(DEFAULT_TXN_TIMEOUT_MS);
        let outcome = self.write(Request::Txn(TxnRequest::Init { timeout_ms, resume })).await;
        if outcome.is_error(&["INVALID_TRANSACTION_TIMEOUT"]) {
            self.transactions.timeout_ms = Some(timeout_ms / 10);
        }
        if let Some(session) = Session::from_outcome(&outcome)
            && let Some(has_v2) = self.has_transaction_v2().await
        {
            if self.transactions.prefers_v2 && !has_v2 {
                note_unsupported("transaction version 2");
            }
            self.transactions.session = Some(session);
            (self.transactions.cluster_has_v2, self.transactions.needs_new_epoch) = (has_v2, false);
        }
        outcome
    }

    async fn has_transaction_v2(&mut self) -> Option<bool> {
        let (mut connection, _) = self.routes.connect(Role::TxnCoordinator).await.ok()?;
        let request = ApiVersionsRequest::default()
            .with_client_software_name("highwater".into())
            .with_client_software_version("1".into());
        let features = match send(&mut connection, 3..=4, &request).await {
            Err(WireError::Unsupported { .. }) => Vec::new(),
            result => result.ok()?.finalized_features,
        };
        Some(
            features
                .iter()
                .any(|it| it.name.as_str() == "transaction.version" && it.max_version_level >= 2),
        )
    }

    /// Adds a partition or the group to the open transaction, or to a new one.
    pub(super) async fn add_to_transaction(&mut self, role: Role) -> Option<Txn> {
        if self.transactions.open.is_none() {
            self.transactions.added.clear();
            if self.transactions.cluster_has_v2 {
                self.deliver_from_this_epoch(DelayedApi::EndTxn).await;
            }
        }
        if role == Role::GroupCoordinator && !self.transactions.added.contains(&role) {
            self.deliver_from_this_epoch(DelayedApi::TxnOffsetCommit).await;
        }
        let txn = match self.transactions.open {
            Some(txn) => txn,
            None => self.begin_transaction().await?,
        };
        if self.transactions.added.insert(role) && !txn.v2 {
            let request = match role {
                Role::Leader(partition) => TxnRequest::AddPartition { txn, partition },
                _ => TxnRequest::AddOffsets { txn },
            };
            if !matches!(self.write(Request::Txn(request)).await, Outcome::Ok(_)) {
                self.fail_transaction().await;
            }
        }
        self.transactions.open
    }

    async fn deliver_from_this_epoch(&mut self, api: DelayedApi) {
        let producer = self.transactions.session.as_ref().map(|it| it.producer);
        self.deliver(move |request| {
            request.delayed_api() == Some(api) && request.txn().map(|txn| txn.producer) == producer
        })
        .await;
    }

    async fn begin_transaction(&mut self) -> Option<Txn> {
        if self.transactions.session.is_none() || self.transactions.needs_new_epoch {
            self.init_transactions(false).await;
        }
        let producer = self.transactions.session.as_ref()?.producer;
        let v2 = self.transactions.prefers_v2 && self.transactions.cluster_has_v2;
        self.transactions.added.clear();
        self.transactions.open = Some(Txn { number: self.unique(), producer, v2 });
        self.transactions.open
    }

    /// Returns true if the coordinator accepted the request.
    pub(super) async fn end_transaction(&mut self, commit: bool) -> bool {
        let Some(txn) = self.transactions.open.take() else { return false };
        let outcome = self.write(Request::Txn(TxnRequest::End { txn, commit })).await;
        if txn.v2 || !matches!(outcome, Outcome::Ok(_)) {
            self.transactions.session = Session::from_outcome(&outcome);
        }
        outcome.is_ok()
    }

    /// Aborts the open transaction after one of its writes has failed.
    pub(super) async fn fail_transaction(&mut self) {
        self.transactions.needs_new_epoch |= self.transactions.open.is_some_and(|txn| !txn.v2);
        self.end_transaction(false).await;
    }
}
