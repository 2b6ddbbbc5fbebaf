//! Lets a group converge on the healed cluster.
//!
//! The running members only poll, because any other change would make the coordinator compute a new
//! assignment and hide one that it had missed. The wait ends when the assignment is complete, or
//! when every request has succeeded and nothing has changed for longer than a coordinator may defer
//! an assignment. The model decides in both cases.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use cluster::deadline::Deadline;
use history::Expiry;
use history::lane::{
    ConsumerConfig, ConsumerEvent, LEAVE_EPOCH, MemberApi, MemberRequest, SubscribedTopic,
    Subscription,
};
use kafka_protocol::messages::DescribeGroupsRequest;
use wire::{WireError, check_code};

use super::{COORDINATOR, messages};
use crate::clients::protocol::client::send;
use crate::lanes::consumer_member::Consumer;
use crate::lanes::consumer_state::Consumers;
use crate::lanes::lane::Lane;
use crate::lanes::writes::first;

/// The number of group epochs after which the model has enough evidence of an endless rebalance.
const MAX_EPOCHS: i32 = 32;
const QUIET_PERIOD: Duration = Duration::from_secs(4);
/// Kafka evaluates a group's regular expressions at most this often.
const REGEX_REFRESH_INTERVAL: Duration = Duration::from_secs(10);
/// A coordinator computes a group's assignment at most this often.
const ASSIGNMENT_INTERVAL_CONFIG: &str = "group.consumer.assignment.interval.ms";

/// The group as its coordinator lists it.
pub(super) struct Listing {
    /// The group epoch, or `None` for a classic group.
    epoch: Option<i32>,
    /// The leave request of each member that is not running.
    stopped: Vec<MemberRequest>,
}

impl Consumers {
    /// Returns true if each subscribed partition has one owner, and no other partition has any.
    fn is_fully_assigned(&self) -> bool {
        let mut expected = 0;
        for (name, (id, count)) in &self.sizes {
            let subscribers = || self.running.values().filter(|it| it.topics.contains(name));
            for index in (0..*count).filter(|_| subscribers().next().is_some()) {
                let mut owned = subscribers().flat_map(|it| &it.owned);
                if !owned.any(|it| it.1 == index && [name, id].contains(&&it.0)) {
                    return false;
                }
                expected += 1;
            }
        }
        self.running.values().map(|it| it.owned.len()).sum::<usize>() == expected
    }
}

impl Lane {
    /// Makes one attempt to settle the group, with the metadata as of `since_us` or later.
    pub(in crate::lanes) async fn settle_consumers(&mut self, since_us: u64) -> anyhow::Result<()> {
        if !self.consumers.is_used {
            return Ok(());
        }
        // Any failure restarts the quiet period.
        let quiet = self.consumers.quiet.take();
        let expiry = quiet.as_ref().and_then(Deadline::expiry);
        let result = self.await_sizes(since_us).await;
        result.inspect_err(|_| self.routes.invalidate(COORDINATOR))?;
        // A member that misses a short timeout between two attempts must not miss it again.
        for consumer in self.consumers.running.values_mut() {
            consumer.config.rebalance_timeout_ms = ConsumerConfig::default().rebalance_timeout_ms;
        }
        let before = self.consumers.running.clone();
        let listing = self.evict_stopped().await?;
        if before.is_empty() {
            let (names, pattern) = ([SubscribedTopic::Own].into(), BTreeSet::new());
            self.start_member(0, ConsumerConfig::default(), &Subscription { names, pattern });
        }
        for member in std::mem::take(&mut self.consumers.timed_out) {
            self.update_member(member, |it, _| it.resend());
        }
        self.consumers.last_failure = None;
        let polled = self.poll_members().await;
        self.query_coordinators().await?;
        let epoch = self.list_members().await?.epoch;
        if epoch.is_some_and(|it| {
            it.saturating_sub(*self.consumers.healed_epoch.get_or_insert(it)) > MAX_EPOCHS
        }) {
            return Ok(());
        }
        if let Some((api, outcome)) = &self.consumers.last_failure {
            bail!("{api:?} got {outcome:?}");
        }
        polled.context("the coordinator is unavailable")?;
        ensure!(listing.stopped.is_empty(), "the group lists members that have left");
        ensure!(self.consumers.running.values().all(Consumer::is_stable), "it is rebalancing");
        ensure!(epoch == listing.epoch, "its epoch is changing");
        if !self.consumers.is_fully_assigned() {
            ensure!(self.consumers.running == before, "its assignment is changing");
            if listing.epoch.is_none() {
                // The leader is responsible, and the restart of a static member does not notify it.
                self.consumers.running.values_mut().for_each(Consumer::resend);
                bail!("its members lack the leader's assignment");
            } else if expiry != Some(Expiry::Elapsed) {
                let quiet = quiet.filter(|_| expiry.is_none());
                self.consumers.quiet = quiet.or_else(|| Some(Deadline::after(self.quiet_period())));
                bail!("its assignment is incomplete");
            }
        }
        let members = self.consumers.running.values().map(|it| (it.id.clone(), it.topics.clone()));
        self.record_consumer(ConsumerEvent::Settled(members.collect()));
        Ok(())
    }

    pub(in crate::lanes) fn quiet_period(&self) -> Duration {
        let intervals =
            self.defaults.iter().filter_map(|it| it.get(ASSIGNMENT_INTERVAL_CONFIG)?.parse().ok());
        let has_regex = self.consumers.running.values().any(|it| !it.selection.regex.is_empty());
        QUIET_PERIOD
            + Duration::from_millis(intervals.max().unwrap_or(0))
            + if has_regex { REGEX_REFRESH_INTERVAL } else { Duration::ZERO }
    }

    async fn await_sizes(&mut self, since_us: u64) -> Result<(), WireError> {
        let (mut connection, _) = self.routes.connect(COORDINATOR).await?;
        self.brokers.catch_up(&mut connection, since_us).await?;
        self.refresh_sizes(&mut connection).await
    }

    /// Leaves on behalf of the members that are not running, so that no session has to expire.
    pub(super) async fn evict_stopped(&mut self) -> Result<Listing, WireError> {
        let listing =
            self.list_members().await.inspect_err(|_| self.routes.invalidate(COORDINATOR))?;
        for request in &listing.stopped {
            self.send_leave(request.clone()).await;
        }
        Ok(listing)
    }

    async fn list_members(&mut self) -> Result<Listing, WireError> {
        let (mut connection, _) = self.routes.connect(COORDINATOR).await?;
        let leave = |is_classic, id, instance| MemberRequest {
            api: if is_classic { MemberApi::LeaveGroup } else { MemberApi::ConsumerGroupHeartbeat },
            id,
            instance,
            epoch: LEAVE_EPOCH,
            subscription: None,
            owned: None,
        };
        let group = messages::describe(&mut connection, self.names.group()).await?;
        let epoch = group.as_ref().map(|it| it.epoch);
        let mut stopped: Vec<_> = if let Some(group) = group {
            group
                .members
                .into_iter()
                .map(|(id, it)| leave(it.is_classic, id, it.instance))
                .collect()
        } else {
            let request = DescribeGroupsRequest::default().with_groups(vec![self.names.group()]);
            // Version 4 has instance IDs.
            let response = send(&mut connection, 4..=5, &request).await?;
            let group = first(&response.groups)?;
            check_code("DescribeGroups", group.error_code)?;
            let members = group.members.iter().map(|it| {
                let instance = it.group_instance_id.as_deref().map(str::to_owned);
                leave(true, it.member_id.to_string(), instance)
            });
            members.collect()
        };
        // A static classic member learns its ID only when its join completes.
        stopped.retain(|listed| {
            !self.consumers.running.values().any(|it| {
                it.id == listed.id
                    || (it.id.is_empty() && it.instance.is_some() && it.instance == listed.instance)
            })
        });
        Ok(Listing { epoch, stopped })
    }

    /// Empties the group, so that it can be deleted.
    pub(in crate::lanes) async fn remove_consumers(&mut self) {
        for member in self.consumers.numbers() {
            self.leave_member(member, true, false).await;
        }
    }
}
