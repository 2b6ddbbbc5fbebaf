//! Brings a lane to rest on the healed cluster, reads its state back, and removes it.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use cluster::deadline::Deadline;
use history::lane::{
    AdminRequest, Codec, Goal, LaneEvent, Outcome, ProducerKind, RecordShape, Reply, Step,
};
use kafka_protocol::messages::ListPartitionReassignmentsRequest;
use wire::requests::NO_EPOCH;
use wire::{check_code, versions};

use super::brokers::Retry;
use super::lane::{Lane, RETRY_TIMEOUT};
use super::reads::{Query, check_complete};
use super::routes::Role;
use super::transient::is_transient;
use crate::clients::protocol::client::send;
use crate::clients::protocol::topic_admin::TIMEOUT_MS;
use crate::shared::clock::now_ms;
use crate::workload::Recovered;

/// Each goal may depend on the earlier ones.
const GOALS: &[Goal] = &[
    Goal::Topic,
    Goal::Leaders,
    Goal::Reassignments,
    Goal::FullIsr,
    Goal::Retention,
    Goal::Writes,
    Goal::Fencing,
    Goal::StableLog,
    Goal::ShareGroup,
    Goal::Reads,
    Goal::Coordinators,
    Goal::Assignment,
    Goal::Traffic,
    Goal::LogDirs,
    Goal::Offload,
    Goal::RemoteReads,
];

/// The goals after a restart that follows the closing.
const REPEATED_GOALS: &[Goal] = &[Goal::Leaders, Goal::Reads, Goal::Coordinators];

/// No generated record has this key, so it supersedes none.
pub(super) const CLOSING_RECORD: RecordShape =
    RecordShape { key: Some(9), bytes: Some(1), age_ms: 0 };

/// Returns true if `goal` only gets a short try after the goals in `unmet` have failed. The reads
/// verify the lane's records, so they get their full time unless a failure prevents them.
pub(super) fn is_shortened(goal: Goal, unmet: &[Goal]) -> bool {
    match goal {
        Goal::Reads | Goal::RemoteReads => {
            unmet.iter().any(|it| matches!(it, Goal::Topic | Goal::Leaders | Goal::Reads))
        }
        _ => !unmet.is_empty(),
    }
}

impl Lane {
    /// Ends the lane's requests, and waits for every goal.
    pub(super) async fn close(&mut self, recovered: Recovered) {
        self.timeout = None;
        self.unavailable.clear();
        self.deliver(|_| true).await;
        self.record(LaneEvent::Closing);
        self.await_goals(GOALS, recovered).await;
    }

    /// Reads the state of a closed lane again.
    pub(super) async fn read_again(&mut self, recovered: Recovered) {
        self.await_goals(REPEATED_GOALS, recovered).await;
    }

    /// Waits for each goal in turn, unless an earlier failure [shortens](is_shortened) that.
    async fn await_goals(&mut self, goals: &[Goal], recovered: Recovered) {
        let (mut unmet, mut since_us) = (Vec::new(), 0);
        for &goal in goals {
            let timeout = match (goal, recovered.retention_timeout) {
                (Goal::Retention, Some(timeout)) if unmet.is_empty() => timeout,
                (Goal::Retention, _) => continue,
                // New traffic would only fail for the same reason.
                (Goal::Traffic, _) if !unmet.is_empty() => continue,
                _ => recovered.timeout,
            };
            let is_short = is_shortened(goal, &unmet);
            let mut retry = if is_short {
                Retry::within(RETRY_TIMEOUT)
            } else {
                Retry::until(Deadline::after(timeout + self.permitted_delay(goal)))
            };
            if goal == Goal::Leaders {
                since_us = self.brokers.now_us();
            }
            loop {
                // Only an attempt that starts after the deadline proves that it was missed.
                let expiry = retry.deadline.expiry();
                let progress = self.repetition.progress;
                self.routes.has_failed_barrier = false;
                let Err(error) = Box::pin(self.reach(goal, since_us)).await else { break };
                // Each kind of traffic gets the whole time.
                if self.repetition.progress > progress {
                    retry.deadline.progress();
                } else if expiry.is_some() {
                    // Without the barrier, the attempt has not tested the goal.
                    let is_untested =
                        self.routes.has_failed_barrier && self.brokers.support.is_tried;
                    let expiry = expiry.filter(|_| !is_short && !is_untested);
                    self.record(LaneEvent::Unmet { goal, expiry, state: error.to_string() });
                    // No other goal depends on retention.
                    unmet.extend((goal != Goal::Retention).then_some(goal));
                    break;
                }
                retry.again().await;
            }
        }
    }

    /// Returns the time for which a correct, healthy cluster may leave `goal` unmet.
    fn permitted_delay(&self, goal: Goal) -> Duration {
        match goal {
            Goal::ShareGroup => self.share.max_lock,
            Goal::Assignment => self.quiet_period(),
            _ => Duration::ZERO,
        }
    }

    pub(super) async fn reach(&mut self, goal: Goal, since_us: u64) -> anyhow::Result<()> {
        let has_transactions = self.used.contains(&Role::TxnCoordinator);
        match goal {
            Goal::Topic => {
                // A plan may describe a topic that no cluster accepts, which the model notices.
                let outcome = self.settle_topic().await.err();
                let outcome =
                    outcome.filter(|it| is_transient(it) || it.is_error(&["TOPIC_ALREADY_EXISTS"]));
                outcome.map_or(Ok(()), |it| Err(anyhow!("the last request got {it:?}")))?;
            }
            Goal::Fencing | Goal::StableLog if !has_transactions => {}
            Goal::Reassignments if self.brokers.support.is_plain => {}
            Goal::Fencing => {
                let outcome = self.init_transactions(false).await;
                ensure!(matches!(outcome, Outcome::Ok(_)), "InitProducerId got {outcome:?}");
            }
            Goal::Coordinators => self.query_coordinators().await?,
            Goal::Assignment => Box::pin(self.settle_consumers(since_us)).await?,
            _ if self.topic.partitions == 0 => {}
            Goal::Leaders | Goal::FullIsr => {
                for it in self.routes.describe(since_us).await?.partitions {
                    let (index, isr, replicas) =
                        (it.partition_index, it.isr_nodes, it.replica_nodes);
                    ensure!(it.leader_id.0 >= 0, "partition {index} on {replicas:?} has no leader");
                    let is_met = goal == Goal::Leaders || isr.len() == replicas.len();
                    ensure!(is_met, "partition {index} on {replicas:?} has the ISR {isr:?}");
                }
            }
            Goal::Reassignments => {
                self.check_reassignments()
                    .await
                    .inspect_err(|_| self.routes.invalidate(Role::AnyBroker))?;
            }
            Goal::Retention if !self.topic.expires || self.topic.is_tiered => {}
            Goal::Retention => self.check_retention().await?,
            Goal::Writes => {
                for partition in 0..self.topic.partitions {
                    self.write_closing_to(partition).await?;
                }
            }
            Goal::Traffic => Box::pin(self.repeat_traffic(since_us)).await?,
            Goal::StableLog => {
                for partition in 0..self.topic.partitions {
                    let read = self.read(partition, Query::END).await?;
                    let (stable, end) = (read.last_stable, read.high_watermark);
                    ensure!(
                        stable >= end,
                        "partition {partition} has LSO {stable} and high watermark {end}"
                    );
                }
            }
            Goal::ShareGroup => Box::pin(self.drain_share_group()).await?,
            Goal::Reads => self.read_replicas(since_us).await?,
            Goal::LogDirs => self.check_log_dirs().await?,
            Goal::Offload | Goal::RemoteReads if !self.topic.is_tiered => {}
            Goal::Offload => self.offload_all().await?,
            Goal::RemoteReads => self.read_remote().await?,
        }
        Ok(())
    }

    pub(super) async fn check_reassignments(&mut self) -> anyhow::Result<()> {
        let (mut connection, _) = self.routes.connect(Role::AnyBroker).await?;
        let request = ListPartitionReassignmentsRequest::default()
            .with_timeout_ms(TIMEOUT_MS)
            .with_topics(None);
        let response = send(&mut connection, versions::LIST_REASSIGNMENTS, &request).await?;
        check_code("ListPartitionReassignments", response.error_code)?;
        let own = response.topics.iter().find(|it| it.name.as_str() == self.names.topic);
        own.and_then(|it| it.partitions.first()).map_or(Ok(()), |it| {
            let (index, adding, removing) =
                (it.partition_index, &it.adding_replicas, &it.removing_replicas);
            Err(anyhow!("partition {index} is adding {adding:?} and removing {removing:?}"))
        })
    }

    async fn check_retention(&mut self) -> anyhow::Result<()> {
        for partition in 0..self.topic.partitions {
            // A record from the future keeps its segment and all later ones.
            let newest_ms = self.topic.timestamps.get(&partition).and_then(BTreeSet::last);
            if newest_ms.is_some_and(|ms| *ms <= now_ms()) {
                let read = self.read(partition, Query::END).await?;
                let (start, end) = read.bounds.unwrap_or((0, 0));
                // An open transaction may do the same.
                let is_open = read.last_stable < read.high_watermark;
                ensure!(
                    is_open || start >= end,
                    "partition {partition} keeps the offsets {start} to {end}"
                );
            }
        }
        Ok(())
    }

    pub(super) async fn write_closing_to(&mut self, partition: i32) -> anyhow::Result<()> {
        let kind =
            if self.idempotent.is_some() { ProducerKind::Idempotent } else { ProducerKind::Plain };
        let outcome = self.produce(partition, kind, Codec::None, &[CLOSING_RECORD], None).await;
        let outcome = outcome.unwrap_or(Outcome::NoResponse);
        if let Outcome::Ok(Reply::Offset(offset)) = outcome {
            self.topic.closing_ends.insert(partition, offset.saturating_add(1));
        }
        // Older releases reject records and markers if the partition has fewer replicas than
        // `min.insync.replicas`, until an operator lowers it.
        if outcome.is_error(&["NOT_ENOUGH_REPLICAS"]) {
            let (name, value) = ("min.insync.replicas".to_owned(), Some("1".to_owned()));
            self.admin(AdminRequest::Configure { name, value }).await;
        }
        let is_final = matches!(outcome, Outcome::Ok(_))
            || outcome.is_error(&["INVALID_TIMESTAMP", "MESSAGE_TOO_LARGE"]);
        ensure!(is_final, "a write to partition {partition} got {outcome:?}");
        Ok(())
    }

    /// Reads every partition, even if one fails.
    async fn read_replicas(&mut self, since_us: u64) -> anyhow::Result<()> {
        let mut result = Ok(());
        for partition in self.routes.describe(since_us).await?.partitions {
            let isr = partition.isr_nodes.iter().map(|it| it.0).collect();
            result = result.and(self.read_partition(partition.partition_index, isr).await);
        }
        result
    }

    /// Reads the leader to its end, and then the followers in `isr`.
    async fn read_partition(&mut self, partition: i32, isr: Vec<i32>) -> anyhow::Result<()> {
        // Older releases return no batch for a tail that compaction has emptied, such as a last
        // marker. Only the closing record is certain to remain.
        let limit = self.topic.closing_ends.get(&partition).copied().unwrap_or(0);
        let reads = self.read_all(partition).await?;
        reads.iter().try_for_each(|read| check_complete(read, limit))?;
        let Some(read) = reads.last() else { return Ok(()) };
        for follower in isr {
            if follower != read.broker && !self.brokers.support.is_plain {
                self.await_follower(follower, partition, limit).await?;
                // Replicas apply retention independently, so this may be out of range.
                let _ = self.read_follower(follower, NO_EPOCH, read).await;
            }
        }
        Ok(())
    }

    /// Frees the lane's resources for the next round on the same cluster.
    pub(super) async fn remove(&mut self) {
        self.remove_consumers().await;
        self.remove_share_group().await;
        let mut steps = vec![Step::Leave];
        steps.extend((!self.topic.lifetime.is_kept).then_some(Step::Delete));
        steps.extend(self.used.contains(&Role::GroupCoordinator).then_some(Step::DeleteGroup));
        steps.extend(
            self.mechanisms.iter().map(|&mechanism| Step::SetUser { mechanism, iterations: None }),
        );
        for step in steps {
            self.execute(step).await;
        }
    }
}
