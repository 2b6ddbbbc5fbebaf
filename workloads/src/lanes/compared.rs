//! Runs a compared lane, whose responses depend only on its steps and on the system.
//!
//! A broker may acknowledge a request before all of its effects are visible. Before each step, the
//! lane therefore waits until:
//!
//! - every broker has applied the metadata, no reassignment is pending, and each ISR is full
//! - the high watermark covers the acknowledged records
//! - the markers of the last transaction are written
//!
//! A restart moves leaders and coordinators. Each later phase thus starts by electing the preferred
//! leaders. The responses during these waits are not compared.

use std::time::Duration;

use anyhow::ensure;
use futures_util::future::try_join_all;
use history::lane::{AdminRequest, Goal, LaneEvent, Step, StepResponses};
use kafka_protocol::ResponseError::{GroupIdNotFound, TransactionalIdNotFound};
use kafka_protocol::messages::{DescribeGroupsRequest, DescribeTransactionsRequest};
use wire::{WireError, check_code};

use super::brokers::Retry;
use super::compared_state::Pending;
use super::lane::Lane;
use super::reads::Query;
use super::routes::Role;
use super::transcript::{send, transcribe};
use super::writes::first;
use crate::shared::lane_support::LaneFeature;

const SETTLE_TIMEOUT: Duration = Duration::from_secs(20);

impl Lane {
    /// Executes the steps of `phase`, and records their responses.
    pub(super) async fn run_compared(&mut self, phase: usize, steps: &[Step]) {
        for (index, step) in steps.iter().enumerate() {
            if self.compared.as_ref().is_none_or(|it| it.has_ended) {
                return;
            }
            self.unavailable.clear();
            let settled = Box::pin(self.prepare(phase > 0 && index == 0)).await;
            let unsettled = settled.err().map(|error| error.to_string());
            let responses = if unsettled.is_none() {
                transcribe(Box::pin(self.execute(step.clone()))).await
            } else {
                Vec::new()
            };
            if let Some(compared) = &mut self.compared {
                compared.has_ended = unsettled.is_some();
            }
            let responses = StepResponses { phase, step: index, responses, unsettled };
            self.record(LaneEvent::Responses(responses));
        }
        // Otherwise a restart could interrupt the last step's effects. The next wait reports a failure.
        let _ = Box::pin(self.settle()).await;
    }

    async fn prepare(&mut self, may_have_restarted: bool) -> anyhow::Result<()> {
        if let Some(compared) = self.compared.as_mut().filter(|_| may_have_restarted) {
            (compared.pending.metadata, compared.pending.markers) = (true, true);
            self.settle().await?;
            // A plain lane leaves the choice of leaders to the brokers.
            let is_plain = self.brokers.support.is_plain;
            for partition in (0..self.topic.partitions).filter(|_| !is_plain) {
                self.admin(AdminRequest::Elect { partition }).await;
            }
        }
        self.settle().await
    }

    async fn settle(&mut self) -> anyhow::Result<()> {
        let Some(compared) = &mut self.compared else { return Ok(()) };
        let pending = std::mem::take(&mut compared.pending);
        let mut retry = Retry::within(SETTLE_TIMEOUT);
        while let Err(error) = Box::pin(self.check_settled(&pending)).await {
            if !retry.again().await {
                if let Some(compared) = &mut self.compared {
                    compared.pending = pending;
                }
                return Err(error);
            }
        }
        Ok(())
    }

    async fn check_settled(&mut self, pending: &Pending) -> anyhow::Result<()> {
        if pending.metadata {
            self.reach(Goal::Reassignments, 0).await?;
            self.await_metadata().await?;
            self.reach(Goal::FullIsr, 0).await?;
            // A broker publishes metadata before it acts on it, but acts before it publishes more.
            self.await_metadata().await?;
            for partition in 0..self.topic.partitions {
                self.routes.invalidate(Role::Leader(partition));
            }
        }
        if pending.markers {
            self.check_coordinators().await.inspect_err(|_| {
                self.routes.invalidate(Role::TxnCoordinator);
                self.routes.invalidate(Role::GroupCoordinator);
            })?;
        }
        for (&partition, &offset) in &pending.offsets {
            let end = self.read(partition, Query::END).await?.high_watermark;
            ensure!(end > offset, "partition {partition} has not committed offset {offset}");
            // The next batch must get a later append time.
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        Ok(())
    }

    async fn await_metadata(&self) -> Result<(), WireError> {
        let (brokers, now_us) = (&self.brokers, self.brokers.now_us());
        let waits = brokers.ids().into_iter().map(|id| async move {
            brokers.catch_up(&mut *brokers.connect(id).await?, now_us).await
        });
        try_join_all(waits).await.map(drop)
    }

    /// Fails unless the coordinators are loaded, and no transaction is being completed.
    async fn check_coordinators(&mut self) -> anyhow::Result<()> {
        let (mut connection, _) = self.routes.connect(Role::GroupCoordinator).await?;
        if self.brokers.support.has(LaneFeature::Membership) {
            let request = DescribeGroupsRequest::default().with_groups(vec![self.names.group()]);
            let code = first(&send(&mut connection, 0..=5, &request).await?.groups)?.error_code;
            if code != GroupIdNotFound.code() {
                check_code("DescribeGroups", code)?;
            }
        }
        if !self.used.contains(&Role::TxnCoordinator)
            || !self.brokers.support.has(LaneFeature::TransactionStates)
        {
            return Ok(());
        }
        let (mut connection, _) = self.routes.connect(Role::TxnCoordinator).await?;
        let request = DescribeTransactionsRequest::default()
            .with_transactional_ids(vec![self.names.transactional_id()]);
        let response = send(&mut connection, 0..=0, &request).await?;
        let found = first(&response.transaction_states)?;
        if found.error_code != TransactionalIdNotFound.code() {
            check_code("DescribeTransactions", found.error_code)?;
        }
        let state = found.transaction_state.as_str();
        ensure!(!state.starts_with("Prepare"), "the transaction is in the state {state}");
        Ok(())
    }
}
