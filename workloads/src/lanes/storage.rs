//! Moves a lane's replicas between log directories, and its records to the remote store.

use std::time::Duration;

use anyhow::{Result, ensure};
use history::lane::{AdminRequest, LaneEvent, Outcome, StorageEvent};
use kafka_protocol::messages::DescribeLogDirsRequest;
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use wire::log_dirs::{self, LogDirs};
use wire::requests::{self, EARLIEST, LATEST, Target, topic_name};
use wire::{Connection, WireError, versions};

use super::brokers::Retry;
use super::lane::{Lane, RETRY_TIMEOUT};
use super::reads::{EARLIEST_LOCAL, check_complete, list_offset};
use super::routes::Role;
use super::storage_generator::{REMOTE_STORAGE, configs};
use crate::clients::protocol::client::send;
use crate::clients::protocol::configs::topic_overrides;

/// Time for a roll, an upload and a local deletion, each of which waits for a periodic task.
const OFFLOAD_TIMEOUT: Duration = Duration::from_secs(2);
/// The configs with which a broker keeps every record, but only in the remote store.
const REMOTE_ONLY: [(&str, &str); 3] =
    [(REMOTE_STORAGE, "true"), ("local.retention.bytes", "0"), ("retention.ms", "-1")];

impl Lane {
    pub(super) async fn move_replica(&mut self, partition: u8, replica: u8, dir: u8) -> Option<()> {
        let partition = self.partition(partition).await?;
        let topic = self.routes.describe(0).await.ok()?;
        let replicas =
            &topic.partitions.iter().find(|it| it.partition_index == partition)?.replica_nodes;
        let broker = replicas[usize::from(replica).checked_rem(replicas.len())?].0;
        let mut connection = self.brokers.connect(broker).await.ok()?;
        let paths = self.log_dirs(&mut connection, partition).await.ok()?.paths;
        let dir = usize::from(dir).checked_rem(paths.len()).filter(|_| paths.len() > 1)?;
        let request = log_dirs::alter(&[((&self.names.topic, partition), &paths[dir])]);
        let response = send(&mut connection, log_dirs::ALTER, &request).await.ok();
        let error_code =
            response.and_then(|it| Some(it.results.first()?.partitions.first()?.error_code));
        self.moved.insert((partition, broker), dir);
        self.record(LaneEvent::Storage(StorageEvent::Move { partition, broker, dir, error_code }));
        Some(())
    }

    /// Records the directory of each moved replica. Fails while one is being copied.
    pub(super) async fn check_log_dirs(&mut self) -> Result<()> {
        let mut retry = Retry::within(RETRY_TIMEOUT / 2);
        while let Some((&(partition, broker), &dir)) = self.moved.first_key_value() {
            let mut connection = self.brokers.connect(broker).await?;
            let replicas = self.log_dirs(&mut connection, partition).await?.replicas;
            ensure!(
                replicas.iter().all(|it| !it.is_future),
                "broker {broker} still has a future replica of partition {partition}"
            );
            let dirs: Vec<usize> = replicas.iter().map(|it| it.dir).collect();
            // A broker briefly lists only the old replica while the future one replaces it.
            if dirs == [dir] || dirs.is_empty() || !retry.again().await {
                self.record(LaneEvent::Storage(StorageEvent::Placed { partition, broker, dirs }));
                self.moved.pop_first();
            }
        }
        Ok(())
    }

    async fn log_dirs(
        &self,
        connection: &mut Connection,
        partition: i32,
    ) -> Result<LogDirs, WireError> {
        let topic = DescribableLogDirTopic::default()
            .with_topic(topic_name(&self.names.topic))
            .with_partitions(vec![partition]);
        let request = DescribeLogDirsRequest::default().with_topics(Some(vec![topic]));
        LogDirs::read(send(connection, log_dirs::DESCRIBE, &request).await?)
    }

    /// Waits briefly until some records of a tiered partition are only in the remote store.
    pub(super) async fn offload(&mut self, partition: u8) -> Option<()> {
        let partition = self.partition(partition).await?;
        let (mut connection, _) = self.routes.connect(Role::Leader(partition)).await.ok()?;
        let request = requests::describe_topic_configs(&self.names.topic, Some(REMOTE_STORAGE));
        let response = send(&mut connection, versions::DESCRIBE_CONFIGS, &request).await.ok()?;
        topic_overrides(response.results).get(REMOTE_STORAGE).filter(|it| *it == "true")?;
        drop(connection);
        self.topic.is_tiered = true;
        let mut retry = Retry::within(OFFLOAD_TIMEOUT);
        loop {
            let [start, local_start, end] = self.tier_bounds(partition).await.ok()?;
            if local_start > start || start == end || !retry.again().await {
                return Some(());
            }
        }
    }

    /// Ends the local retention of a tiered topic. Fails while a leader still has a local record.
    pub(super) async fn offload_all(&mut self) -> Result<()> {
        if !self.topic.is_remote_only {
            let outcome = self.admin(AdminRequest::ReplaceConfigs(configs(&REMOTE_ONLY))).await;
            ensure!(matches!(outcome, Outcome::Ok(_)), "AlterConfigs got {outcome:?}");
            self.topic.is_remote_only = true;
        }
        for partition in 0..self.topic.partitions {
            let [start, local_start, end] = self.tier_bounds(partition).await?;
            ensure!(
                start.max(local_start) >= end,
                "the leader of partition {partition} still has the offsets {local_start}..{end}"
            );
        }
        Ok(())
    }

    pub(super) async fn read_remote(&mut self) -> Result<()> {
        for partition in 0..self.topic.partitions {
            // A remote Fetch that times out returns no records and no error. A tiered topic is not
            // compacted, so every offset up to its end has a batch.
            for read in self.read_all(partition).await? {
                check_complete(&read, i64::MAX)?;
            }
        }
        Ok(())
    }

    /// Returns the leader's log start offset, local log start offset and high watermark.
    async fn tier_bounds(&mut self, partition: i32) -> Result<[i64; 3], WireError> {
        let (mut connection, route) = self.routes.connect(Role::Leader(partition)).await?;
        let target =
            Target { topic: &self.names.topic, partition, leader_epoch: route.leader_epoch };
        let mut offsets = [EARLIEST, EARLIEST_LOCAL, LATEST];
        for offset in &mut offsets {
            let found = list_offset(&mut connection, target, *offset).await;
            let found = found.inspect_err(|_| self.routes.invalidate(Role::Leader(partition)))?;
            *offset = found.map_or(-1, |it| it.0);
        }
        Ok(offsets)
    }
}
