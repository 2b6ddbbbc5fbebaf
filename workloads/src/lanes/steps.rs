//! Executes one step.

use std::time::Duration;

use history::lane::{
    AdminRequest, Committed, GroupRequest, Member, NewTopic, Outcome, Reply, Request, Step,
};
use wire::requests::LATEST;

use super::lane::{ForcedTimeout, Lane};
use super::reads::{Query, offset_at};
use super::routes::Role;
use super::transcript::note_unsupported;

/// Limits the load of a long lane.
const MAX_PARTITIONS: i32 = 4;

impl Lane {
    /// Returns `None` if the step did not apply.
    pub(super) async fn execute(&mut self, step: Step) -> Option<()> {
        let step = self.brokers.support.fit(step, self.compared.is_some());
        let step = step.inspect_err(|feature| note_unsupported(feature.name())).ok()?;
        self.repetition.note(&step);
        match step {
            Step::Name { .. } | Step::Keep => {}
            Step::Create { .. } if self.topic.lifetime.is_resumed => {}
            Step::Share(step) => Box::pin(self.execute_share(step)).await?,
            Step::Create { replicas, configs } => {
                let replicas = replicas.iter().map(|it| self.brokers.assign(it)).collect();
                self.replace_topic(Some(NewTopic { replicas, configs })).await;
            }
            Step::Delete => self.replace_topic(None).await,
            Step::AddPartition => self.add_partition().await?,
            Step::Configure { name, value } => {
                self.partition(0).await?;
                self.admin(AdminRequest::Configure { name, value }).await;
            }
            Step::ReplaceConfigs { configs } => {
                self.partition(0).await?;
                self.admin(AdminRequest::ReplaceConfigs(configs)).await;
            }
            Step::Reassign { partition, replicas } => self.reassign(partition, &replicas).await?,
            Step::CancelReassignment { partition } => self.cancel_reassignment(partition).await?,
            Step::Elect { partition } => {
                let partition = self.partition(partition).await?;
                self.admin(AdminRequest::Elect { partition }).await;
            }
            Step::Lead { partition, broker } => Box::pin(self.lead(partition, broker)).await?,
            Step::MoveReplica { partition, replica, dir } => {
                self.move_replica(partition, replica, dir).await?;
            }
            Step::Offload { partition } => self.offload(partition).await?,
            Step::SetUser { mechanism, iterations } => {
                self.mechanisms.insert(mechanism);
                self.admin(AdminRequest::SetUser { mechanism, iterations }).await;
            }
            Step::Produce { partition, producer, codec, records, max_time_ms } => {
                let partition = self.partition(partition).await?;
                self.produce(partition, producer, codec, &records, max_time_ms).await?;
            }
            Step::ProduceAll { codec, records } => {
                self.produce_all(codec, &records).await?;
            }
            Step::Resend { partition } => self.resend(partition).await?,
            Step::BumpEpoch => self.bump_epoch(),
            Step::NewProducer => self.new_producer().await,
            Step::DeleteRecords { partition, percent } => {
                self.delete_records(partition, percent).await?;
            }
            Step::Read { partition, percent, committed, max_bytes } => {
                let partition = self.partition(partition).await?;
                self.read(partition, Query { percent, committed, max_bytes, ..Query::ALL })
                    .await
                    .ok()?;
            }
            Step::ReadReplica { partition, broker, percent, committed } => {
                self.read_replica((partition, broker), percent, committed).await?;
            }
            Step::Lookup { partition } => {
                let partition = self.partition(partition).await?;
                self.uses_lookups = true;
                self.read(partition, Query { lookups: true, ..Query::ALL }).await.ok()?;
            }
            Step::InitTransactions { v2, timeout_ms, resume } => {
                self.restart_transactions(v2, timeout_ms, resume).await;
            }
            Step::EndTransaction { commit } => _ = self.end_transaction(commit).await,
            Step::Commit { partition, transactional, metadata_bytes } => {
                self.commit(partition, transactional, metadata_bytes.into()).await?;
            }
            Step::DeleteOffset { partition } => {
                let partition = self.partition(partition).await?;
                self.write(Request::Group(GroupRequest::DeleteOffset { partition })).await;
            }
            Step::DeleteGroup => drop(self.write(Request::Group(GroupRequest::Delete)).await),
            Step::Join { is_static } => _ = self.join(is_static).await,
            Step::Leave => {
                let member = self.member.take()?;
                self.write(Request::Group(GroupRequest::Leave { member })).await;
            }
            Step::Consumer(step) => Box::pin(self.execute_consumer(step)).await?,
            Step::Describe => self.query_coordinators().await.ok()?,
            Step::Inspect => Box::pin(self.inspect()).await,
            Step::Delay { api, retried } | Step::Overlap { api, retried } => {
                let is_held = matches!(step, Step::Delay { .. });
                self.timeout = Some(ForcedTimeout { api, retried, is_held });
            }
            Step::Deliver => self.deliver(|_| true).await,
            Step::Sleep { ms } => tokio::time::sleep(Duration::from_millis(ms.into())).await,
        }
        Some(())
    }

    async fn restart_transactions(&mut self, v2: bool, timeout_ms: i32, resume: bool) {
        // A client keeps its protocol version, so another version is another client.
        let resume = resume && v2 == self.transactions.prefers_v2;
        (self.transactions.prefers_v2, self.transactions.timeout_ms) = (v2, Some(timeout_ms));
        self.init_transactions(resume).await;
    }

    async fn add_partition(&mut self) -> Option<()> {
        self.partition(0).await?;
        let total = Some(self.topic.partitions + 1).filter(|total| *total <= MAX_PARTITIONS)?;
        let mut replicas = None;
        if self.compared.is_some() {
            // The controller's placement is random, and would change the later responses.
            let last = self.routes.describe(0).await.ok()?.partitions.into_iter();
            let last = last.max_by_key(|it| it.partition_index)?;
            replicas = Some(last.replica_nodes.iter().rev().map(|id| id.0).collect());
        }
        if let Outcome::Ok(_) = self.admin(AdminRequest::AddPartitions { total, replicas }).await {
            self.topic.partitions = total;
        }
        Some(())
    }

    async fn delete_records(&mut self, partition: u8, percent: Option<u8>) -> Option<()> {
        let partition = self.partition(partition).await?;
        // The read also verifies the records before they are deleted.
        let bounds = self.read(partition, Query::ALL).await.ok()?.bounds?;
        let before = percent.map_or(LATEST, |percent| offset_at(bounds, percent));
        self.write(Request::DeleteRecords { partition, before }).await;
        Some(())
    }

    /// Returns true if the coordinator accepted the offset.
    pub(super) async fn commit(
        &mut self,
        partition: u8,
        transactional: bool,
        metadata_bytes: usize,
    ) -> Option<bool> {
        let partition = self.partition(partition).await?;
        let txn = if transactional {
            Some(self.add_to_transaction(Role::GroupCoordinator).await?)
        } else {
            None
        };
        // A consumer may rewind, and may commit beyond the log end.
        let number = i64::from(self.unique());
        let (offset, leader_epoch) =
            if number % 3 == 0 { (i64::MAX - number, 0) } else { (number, -1) };
        let (value, member) =
            (Committed { offset, leader_epoch, metadata_bytes }, self.member.clone());
        self.committed_partitions.insert(partition);
        let outcome = self
            .write(Request::Group(GroupRequest::Commit { partition, value, member, txn }))
            .await;
        if transactional && !matches!(outcome, Outcome::Ok(_)) {
            self.fail_transaction().await;
        }
        Some(outcome.is_ok())
    }

    /// Returns true if the member has its assignment.
    pub(super) async fn join(&mut self, is_static: bool) -> bool {
        // A static member restarts without its member ID, and replaces its former instance.
        let known = self.member.clone().filter(|member| !(member.is_static && is_static));
        let member = known.unwrap_or(Member { id: String::new(), generation: -1, is_static });
        let assignment = self.unique().to_string();
        let outcome = self.write(Request::Group(GroupRequest::Join { member, assignment })).await;
        if let Outcome::Ok(Reply::Joined { member, .. }) = &outcome {
            self.member = Some(member.clone());
        } else if outcome.is_error(&["UNKNOWN_MEMBER_ID", "FENCED_INSTANCE_ID"]) {
            self.member = None;
        }
        outcome.is_ok()
    }
}
