//! Moves replicas, and makes a chosen one show its log, as the leader or as a follower.

use history::lane::{AdminRequest, LogRead, Outcome};
use kafka_protocol::ResponseError;
use wire::requests::{NO_EPOCH, Target};

use super::batches::decode;
use super::brokers::Retry;
use super::lane::{Lane, RETRY_TIMEOUT};
use super::reads::offset_at;
use super::routes::Role;

/// Returns the assignment with `leader` first and as many replicas as before.
fn led_by(leader: i32, replicas: &[i32]) -> Vec<i32> {
    let others = replicas.iter().copied().filter(|id| *id != leader);
    [leader].into_iter().chain(others).take(replicas.len()).collect()
}

impl Lane {
    pub(super) async fn reassign(&mut self, partition: u8, replicas: &[u8]) -> Option<()> {
        let partition = self.partition(partition).await?;
        self.topic.cancellations.allows_reassignment(partition).then_some(())?;
        let replicas = Some(self.brokers.assign(replicas));
        self.admin(AdminRequest::Reassign { partition, replicas }).await;
        Some(())
    }

    pub(super) async fn cancel_reassignment(&mut self, partition: u8) -> Option<()> {
        let partition = self.partition(partition).await?;
        let outcome = self.admin(AdminRequest::Reassign { partition, replicas: None }).await;
        self.topic.cancellations.note(partition, &outcome);
        Some(())
    }

    /// Executes a `lead` step. It does nothing during a reassignment, which it would replace.
    pub(super) async fn lead(&mut self, partition: u8, broker: Option<u8>) -> Option<()> {
        let partition = self.partition(partition).await?;
        self.check_reassignments().await.ok()?;
        let found = self.routes.describe(0).await.ok()?.partitions;
        let found = found.into_iter().find(|it| it.partition_index == partition)?;
        let replicas: Vec<i32> = found.replica_nodes.iter().map(|id| id.0).collect();
        let leader = match broker {
            Some(index) => self.brokers.nth(index.into()),
            None => found.replica_nodes.iter().rfind(|id| found.isr_nodes.contains(id))?.0,
        };
        if replicas.first() != Some(&leader) {
            let replicas = Some(led_by(leader, &replicas));
            let outcome = self.admin(AdminRequest::Reassign { partition, replicas }).await;
            matches!(outcome, Outcome::Ok(_)).then_some(())?;
        }
        let (role, mut retry) = (Role::Leader(partition), Retry::within(RETRY_TIMEOUT));
        loop {
            let outcome = self.admin(AdminRequest::Elect { partition }).await;
            if matches!(outcome, Outcome::Ok(_)) || outcome.is_error(&["ELECTION_NOT_NEEDED"]) {
                break;
            }
            retry.again().await.then_some(())?;
        }
        loop {
            self.routes.invalidate(role);
            if self.routes.connect(role).await.is_ok_and(|(_, route)| route.broker == leader) {
                return Some(());
            }
            retry.again().await.then_some(())?;
        }
    }

    /// Waits until a follower serves the closing record before `end`, or has deleted it. A follower
    /// learns the high watermark only with its next Fetch.
    pub(super) async fn await_follower(
        &self,
        broker: i32,
        partition: i32,
        end: i64,
    ) -> anyhow::Result<()> {
        if end <= 0 || self.topic.is_tiered {
            return Ok(());
        }
        let target = Target { topic: &self.names.topic, partition, leader_epoch: NO_EPOCH };
        let (mut connection, offset) = (self.brokers.connect(broker).await?, end - 1);
        let mut retry = Retry::within(RETRY_TIMEOUT);
        loop {
            let data = self.routes.fetch(&mut connection, target.at(offset), false, 1).await?;
            let code = data.error_code;
            if code == ResponseError::OffsetOutOfRange.code()
                || decode(&self.names.lane, data, offset)?.1 >= end
            {
                return Ok(());
            }
            anyhow::ensure!(
                retry.again().await,
                "the in-sync follower {broker} returned nothing at offset {offset} of partition \
                 {partition}, with error code {code}"
            );
        }
    }

    /// Executes a `read-replica` step.
    ///
    /// The Fetch has the epoch of the lane's leader. A follower of a later one could return records
    /// that the lane's own leader does not know to be committed.
    pub(super) async fn read_replica(
        &mut self,
        (partition, broker): (u8, u8),
        percent: u8,
        committed: bool,
    ) -> Option<()> {
        let partition = self.partition(partition).await?;
        let (_, route) = self.routes.connect(Role::Leader(partition)).await.ok()?;
        let from = self.topic.bounds.get(&partition).map_or(0, |it| offset_at(*it, percent));
        let range = LogRead { partition, committed, from, ..LogRead::default() };
        let broker = self.brokers.nth(broker.into());
        self.read_follower(broker, route.leader_epoch, &range).await.ok().map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_leader_moves_to_the_front_or_replaces_the_last_replica() {
        assert_eq!(led_by(3, &[1, 2, 3]), [3, 1, 2]);
        assert_eq!(led_by(2, &[1, 2, 3]), [2, 1, 3]);
        assert_eq!(led_by(4, &[1, 2, 3]), [4, 1, 2]);
    }
}
