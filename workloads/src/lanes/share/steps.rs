//! Executes the steps of a share group, and drains the group on the healed cluster.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use history::lane::{AckType, Codec, LaneEvent, ProducerKind, ShareEvent, ShareLimits, ShareStep};
use wire::WireError;

use super::coordinator::Reset;
use crate::lanes::brokers::Retry;
use crate::lanes::closing::CLOSING_RECORD;
use crate::lanes::lane::{Lane, RETRY_TIMEOUT};
use crate::lanes::reads::{Query, offset_at};
use crate::lanes::share_state::MEMBERS;

/// The member that drains the group. No step uses it.
const CLOSING_MEMBER: u8 = MEMBERS;
/// Ends an attempt to drain a partition that delivers the same records again and again.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

impl Lane {
    pub(super) fn record_share(&self, event: ShareEvent) {
        self.record(LaneEvent::Share(event));
    }

    pub(super) const fn has_share_group(&self) -> bool {
        self.share.is_started && !self.share.is_unsupported
    }

    /// Returns `None` if the step did not apply.
    pub(in crate::lanes) async fn execute_share(&mut self, step: ShareStep) -> Option<()> {
        if !matches!(step, ShareStep::Configure { .. }) {
            self.partition(0).await?;
            self.start_share_group().await?;
        }
        let uses_library = self.share.library.is_some();
        match step {
            ShareStep::Configure { name, value } => self.configure_share_group(name, value).await,
            ShareStep::Fetch { member, .. } if uses_library => self.poll(member % MEMBERS).await?,
            ShareStep::Fetch { member, partition, limits } => {
                let assigned = self.share_assignment(member % MEMBERS).await;
                let partition = assigned[usize::from(partition).checked_rem(assigned.len())?];
                self.acquire(member % MEMBERS, partition, limits).await.ok()?;
            }
            ShareStep::Acknowledge { member, types, .. } if uses_library => {
                self.acknowledge_polled(member % MEMBERS, &types).await?;
            }
            ShareStep::Acknowledge { member, types, fetch } => {
                self.acknowledge(member % MEMBERS, &types, fetch).await.ok()?;
            }
            ShareStep::Close { member, abrupt } if !uses_library => {
                self.close_sessions(member % MEMBERS, abrupt).await;
            }
            ShareStep::Close { member, .. } | ShareStep::Leave { member } => {
                self.stop_member(member % MEMBERS).await.ok()?;
            }
            ShareStep::AlterOffset { partition, percent } => {
                let partition = self.partition(partition).await?;
                let offset = offset_at(self.share_log_bounds(partition).await.ok()?, percent);
                self.reset_share_group(Reset::Offset { partition, offset }).await.ok()?;
            }
            ShareStep::DeleteOffsets => self.reset_share_group(Reset::Topic).await.ok()?,
            ShareStep::DeleteGroup => self.reset_share_group(Reset::Group).await.ok()?,
            ShareStep::Describe => drop(self.describe_start_offsets().await),
        }
        Some(())
    }

    async fn start_share_group(&mut self) -> Option<()> {
        if !std::mem::replace(&mut self.share.is_started, true) {
            let has_configs = self.await_share_configs().await.is_ok();
            let library_members = if self.share.library.is_some() { MEMBERS } else { 0 };
            self.record_share(ShareEvent::Started { has_configs, library_members });
        }
        let topic_id = self.routes.topic_id;
        self.share.sessions.retain(|_, session| session.topic_id == topic_id);
        self.has_share_group().then_some(())
    }

    /// A broker exposes new metadata before it applies the group configs in it. It handles one
    /// update at a time, so a second barrier proves that it has finished with the first.
    async fn await_share_configs(&self) -> Result<(), WireError> {
        for _ in 0..2 {
            let required_us = self.brokers.now_us();
            for broker in self.brokers.ids() {
                let mut connection = self.brokers.connect(broker).await?;
                self.brokers.catch_up(&mut connection, required_us).await?;
            }
        }
        Ok(())
    }

    async fn share_log_bounds(&mut self, partition: i32) -> anyhow::Result<(i64, i64)> {
        let read = self.read(partition, Query { percent: 100, ..Query::ALL }).await?;
        read.bounds.context("the leader returned no offsets")
    }

    pub(super) async fn stop_member(&mut self, member: u8) -> Result<(), WireError> {
        self.close_consumer(member).await;
        self.close_sessions(member, false).await;
        self.leave_share_group(member).await
    }

    /// Accepts every record with one new member. Succeeds once the start offsets have passed the
    /// closing writes, which proves that the group will deliver no earlier record again.
    pub(in crate::lanes) async fn drain_share_group(&mut self) -> anyhow::Result<()> {
        if !self.has_share_group() {
            return Ok(());
        }
        if self.share.library.is_some() {
            ensure!(self.library_makes_progress().await, "no share consumer could accept a record");
            self.share.library = None;
        }
        for member in 0..MEMBERS {
            self.stop_member(member).await?;
        }
        // A join without a response may still take effect.
        self.share.members.extend((0..MEMBERS).map(|member| (member, <_>::default())));
        self.share_heartbeat(CLOSING_MEMBER).await?;
        let mut result = Ok(());
        for partition in 0..self.topic.partitions {
            result = result.and(self.drain_partition(partition).await);
        }
        result.inspect(|()| self.record_share(ShareEvent::Drained))
    }

    /// Writes to every partition, and returns true if a library's member then accepts a record.
    async fn library_makes_progress(&mut self) -> bool {
        for partition in 0..self.topic.partitions {
            self.produce(partition, ProducerKind::Plain, Codec::None, &[CLOSING_RECORD], None)
                .await;
        }
        let mut is_confirmed = false;
        for member in 0..MEMBERS {
            self.poll(member).await;
            is_confirmed |= self.acknowledge_polled(member, &[AckType::Accept]).await == Some(true);
        }
        is_confirmed
    }

    async fn drain_partition(&mut self, partition: i32) -> anyhow::Result<()> {
        let (log_start, end) = self.share_log_bounds(partition).await?;
        let end = *self.share.ends.entry(partition).or_insert(end);
        let is_assigned = self.assigned_partitions(CLOSING_MEMBER).contains(&partition);
        ensure!(is_assigned, "the only member is not assigned partition {partition}");
        let backlog = self.accept_all(partition).await;
        // A leader stores its start offset only with the next change of a record's state. With
        // `by_duration`, it returns `OFFSET_NOT_AVAILABLE` until the log has a recent record.
        self.produce(partition, ProducerKind::Plain, Codec::None, &[CLOSING_RECORD], None).await;
        self.accept_all(partition).await.and(backlog)?;
        let start = self.describe_start_offsets().await?.remove(&partition).unwrap_or(-1);
        ensure!(
            start.max(log_start) >= end,
            "the start offset of partition {partition} is {start}, and must reach {end}"
        );
        Ok(())
    }

    async fn accept_all(&mut self, partition: i32) -> Result<(), WireError> {
        let deadline = Retry::within(DRAIN_TIMEOUT).deadline;
        while deadline.expiry().is_none()
            && self.acquire(CLOSING_MEMBER, partition, ShareLimits::default()).await?
        {
            self.acknowledge(CLOSING_MEMBER, &[AckType::Accept], false).await?;
        }
        Ok(())
    }

    /// Deletes the group and its configs.
    pub(in crate::lanes) async fn remove_share_group(&mut self) {
        if self.has_share_group() {
            let removal = Box::pin(self.reset_share_group(Reset::Group));
            let _ = Retry::within(RETRY_TIMEOUT).deadline.run(removal).await;
        }
        for name in self.share.configs.clone() {
            self.configure_share_group(name, None).await;
        }
    }
}
