//! Performs each kind of a lane's traffic once, with the code of all lanes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cluster::deadline::Deadline;
use history::lane::{Codec, Configs, GroupRequest, NewTopic, ProducerKind, Request};
use wire::{WireError, check_code, requests, versions};

use super::responses::setback;
use super::{BASICS, Failures, TIMEOUT};
use crate::lanes::brokers::Retry;
use crate::lanes::closing::CLOSING_RECORD;
use crate::lanes::lane::Lane;
use crate::lanes::reads::Query;
use crate::lanes::routes::Role;
use crate::lanes::transcript::{send, transcribe};
use crate::shared::lane_support::{LaneFeature, LaneSupport};
use crate::shared::setback::Setback;

/// Each feature in the order of the trial, with those that its requests and their checks need.
const FEATURES: [(LaneFeature, &[LaneFeature]); 11] = {
    use LaneFeature as F;
    [
        (F::Idempotence, &[]),
        (F::ProducerStates, &[F::Idempotence]),
        (F::EpochBumps, &[F::Idempotence]),
        (F::Transactions, &[F::Idempotence]),
        (F::TransactionStates, &[F::Transactions]),
        (F::Commits, &[]),
        (F::TransactionalCommits, &[F::Transactions, F::Commits]),
        (F::OffsetDeletion, &[F::Commits]),
        (F::Membership, &[F::Commits]),
        (F::GroupDeletion, &[F::Commits]),
        (F::RecordDeletion, &[]),
    ]
};

impl Lane {
    /// Removes the refused features from the lane's support. Fails if a write or a read is refused.
    pub(super) async fn try_features(&mut self, failures: &mut Failures) -> Result<(), String> {
        match self.persist(None, TIMEOUT).await {
            Ok(()) => {}
            Err(Setback::Refused(reason)) => return Err(reason),
            Err(Setback::Failed(reason)) => _ = failures.insert(BASICS, reason),
        }
        let mut failed = BTreeSet::new();
        for (feature, needed) in FEATURES {
            // Such a feature fails for the same reason. One attempt can still show a refusal.
            let is_blocked =
                failures.contains_key(BASICS) || needed.iter().any(|it| failed.contains(it));
            let timeout = if is_blocked { Duration::ZERO } else { TIMEOUT };
            let result = match needed.iter().find_map(|it| self.brokers.support.lacking.get(it)) {
                Some(reason) => Err(Setback::Refused(reason.clone())),
                None => self.persist(Some(feature), timeout).await,
            };
            match result {
                Ok(()) => {}
                Err(Setback::Refused(reason)) => self.do_without(feature, reason),
                Err(Setback::Failed(reason)) => {
                    failed.insert(feature);
                    failures.extend((!is_blocked).then_some((feature.name(), reason)));
                }
            }
        }
        Ok(())
    }

    /// Turns `feature` off, and drops the state for which the closing would use it.
    fn do_without(&mut self, feature: LaneFeature, reason: String) {
        let mut support = LaneSupport::clone(&self.brokers.support);
        support.lacking.insert(feature, reason);
        self.brokers = Arc::new(self.brokers.with_support(support));
        match feature {
            LaneFeature::Idempotence | LaneFeature::EpochBumps => self.idempotent = None,
            LaneFeature::Transactions => {
                self.abandon_transactions();
                self.used.remove(&Role::TxnCoordinator);
            }
            LaneFeature::Commits => _ = self.used.remove(&Role::GroupCoordinator),
            _ => {}
        }
    }

    /// Uses `feature`, or else what every lane needs, until that succeeds or no retry can help.
    async fn persist(
        &mut self,
        feature: Option<LaneFeature>,
        timeout: Duration,
    ) -> Result<(), Setback> {
        let mut retry = Retry::until(Deadline::after(timeout));
        loop {
            self.unavailable.clear();
            let mut result = Ok(false);
            let using = Box::pin(async { result = self.exercise(feature).await });
            let responses = transcribe(using).await;
            let (setback, is_curable) = match (result, setback(&responses, feature)) {
                (Ok(true), _) => return Ok(()),
                (_, Some(found @ (_, false))) => found,
                (Err(error @ WireError::Unsupported { .. }), _) => {
                    (Setback::Refused(error.to_string()), false)
                }
                (_, Some(curable)) => curable,
                (Err(error), None) => (Setback::Failed(error.to_string()), true),
                (Ok(false), None) => {
                    (Setback::Failed("no broker served its requests".into()), true)
                }
            };
            if !is_curable || timeout.is_zero() || !retry.again().await {
                return Err(setback);
            }
        }
    }

    /// Returns true if every request has succeeded.
    async fn exercise(&mut self, feature: Option<LaneFeature>) -> Result<bool, WireError> {
        use LaneFeature as F;
        let Some(feature) = feature else { return self.write_and_read().await };
        Ok(match feature {
            F::Idempotence => {
                // A failed attempt has bumped the epoch, which is another feature.
                self.idempotent = None;
                self.write_one(ProducerKind::Idempotent).await
            }
            F::EpochBumps => {
                self.bump_epoch();
                self.write_one(ProducerKind::Idempotent).await
            }
            F::ProducerStates => self.read(0, Query::END).await.map(|_| true)?,
            F::Transactions => {
                self.find_coordinator(Role::TxnCoordinator).await?;
                self.init_transactions(false).await.is_ok()
                    && self.write_one(ProducerKind::Transactional).await
                    && self.end_transaction(true).await
            }
            F::TransactionStates => {
                self.query_coordinator(Role::TxnCoordinator).await.map(|()| true)?
            }
            F::Commits => {
                self.find_coordinator(Role::GroupCoordinator).await?;
                self.commit(0, false, 0).await == Some(true)
                    && self.query_coordinator(Role::GroupCoordinator).await.map(|()| true)?
            }
            F::TransactionalCommits => {
                self.commit(0, true, 0).await == Some(true) && self.end_transaction(true).await
            }
            F::OffsetDeletion => self
                .write(Request::Group(GroupRequest::DeleteOffset { partition: 0 }))
                .await
                .is_ok(),
            F::Membership => self.join_and_leave().await?,
            F::GroupDeletion => {
                // A member that could not leave keeps the group, and an empty one may be gone.
                let outcome = self.write(Request::Group(GroupRequest::Delete)).await;
                // The closing must not query a deleted group, for which some brokers return an error.
                if outcome.is_ok() || outcome.is_error(&["GROUP_ID_NOT_FOUND"]) {
                    self.used.remove(&Role::GroupCoordinator);
                }
                outcome.is_ok() || outcome.is_error(&["GROUP_ID_NOT_FOUND", "NON_EMPTY_GROUP"])
            }
            F::RecordDeletion => {
                // Deleting a record would excuse its loss.
                self.write(Request::DeleteRecords { partition: 0, before: 0 }).await.is_ok()
            }
            // The surveys have tried it.
            F::TopicConfigs => true,
        })
    }

    async fn write_and_read(&mut self) -> Result<bool, WireError> {
        if self.topic.partitions == 0 {
            let replicas = vec![self.brokers.assign(&[0, 1, 2])];
            self.replace_topic(Some(NewTopic { replicas, configs: Configs::new() })).await;
        }
        if self.topic.partitions == 0 {
            return Ok(false);
        }
        self.routes.connect(Role::Leader(0)).await?;
        if !self.write_one(ProducerKind::Plain).await {
            return Ok(false);
        }
        self.read(0, Query::ALL).await.map(|_| true)
    }

    /// Connects to a coordinator. The routes keep their own lookup out of the transcript.
    async fn find_coordinator(&mut self, role: Role) -> Result<(), WireError> {
        let (mut connection, _) = self.routes.connect(Role::AnyBroker).await?;
        let request = requests::find_coordinator(&self.names.group())
            .with_key_type((role == Role::TxnCoordinator).into());
        let response = send(&mut connection, versions::FIND_COORDINATOR, &request).await?;
        check_code("FindCoordinator", response.error_code)?;
        drop(connection);
        self.routes.connect(role).await.map(drop)
    }

    async fn write_one(&mut self, kind: ProducerKind) -> bool {
        let outcome = self.produce(0, kind, Codec::None, &[CLOSING_RECORD], None).await;
        outcome.is_some_and(|it| it.is_ok())
    }

    async fn join_and_leave(&mut self) -> Result<bool, WireError> {
        if !self.join(false).await {
            return Ok(false);
        }
        let described = self.query_coordinator(Role::GroupCoordinator).await;
        let Some(member) = self.member.take() else { return Ok(false) };
        let outcome = self.write(Request::Group(GroupRequest::Leave { member })).await;
        described.map(|()| outcome.is_ok())
    }
}
