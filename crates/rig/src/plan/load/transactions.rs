//! The parts of a plan that concern transactions.

use std::time::Duration;

use history::{Capability, Retention};
use workloads::Isolation;

use crate::plan::Plan;
use crate::plan::run_config::run_config;

const CLEANUP_INTERVAL: &str = "transaction.abort.timed.out.transaction.cleanup.interval.ms";
/// Kafka's default for [`CLEANUP_INTERVAL`].
const DEFAULT_CLEANUP_INTERVAL_MS: u64 = 10_000;
/// The topic that is added for a workload that needs a second one.
const EXTRA_TOPIC: &str = "output";

/// The time limits of a transaction that its producer has abandoned.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TransactionTimeouts {
    /// An upper bound of the producers' `transaction.timeout.ms`.
    pub(crate) transaction_ms: u64,
    /// The time in which a recovered cluster must have ended the transaction.
    pub resolution: Duration,
}

impl Plan {
    /// Returns the transactional IDs of the workloads and steps.
    pub(crate) fn transactional_ids(&self) -> Vec<String> {
        let program = self.scenario_program();
        let of_steps = program.transactional_ids();
        let workloads = self.workloads();
        workloads.iter().flat_map(|it| it.transactional_ids()).chain(of_steps).collect()
    }

    pub(crate) fn has_transactions(&self) -> bool {
        !self.transactional_ids().is_empty()
    }

    /// Returns `None` if the run has no transactions.
    pub(crate) fn transaction_timeouts(&self) -> Option<TransactionTimeouts> {
        let transaction_ms = u64::from(workloads::transaction_timeout_ms(&self.queue.producer));
        let cleanup_ms = self.cluster.system_config.get(CLEANUP_INTERVAL);
        let cleanup_ms = cleanup_ms.and_then(|ms| ms.parse().ok());
        let parts = [
            transaction_ms,
            cleanup_ms.unwrap_or(DEFAULT_CLEANUP_INTERVAL_MS),
            self.recovery_limit_ms,
        ];
        let resolution = Duration::from_millis(parts.into_iter().fold(0, u64::saturating_add));
        self.has_transactions().then_some(TransactionTimeouts { transaction_ms, resolution })
    }

    /// Adds the `queue` topics that the workloads need.
    pub(crate) fn add_workload_topics(&mut self) {
        let required = self.workloads().iter().map(|it| it.min_queue_topics()).max().unwrap_or(1);
        let topics = &mut self.queue.topics;
        while let Some(last) = topics.last().filter(|_| topics.len() < required) {
            topics.push(format!("{last}-{EXTRA_TOPIC}"));
        }
    }

    /// Rejects a system or configs with which transactions cannot run or cannot be checked.
    pub(crate) fn check_transactions(&self) -> Result<(), String> {
        let (system, consumer) = (self.cluster.system, &self.queue.consumer);
        let mut workloads = self.workloads().into_iter();
        let workload = workloads.find(|it| !it.transactional_ids().is_empty());
        let subject = match workload {
            Some(workload) => format!("the {} workload", workload.name()),
            None if self.has_transactions() => "a scenario with transactions".to_owned(),
            None => return Ok(()),
        };
        let isolation = consumer.extra.get("isolation.level");
        let is_uncommitted = isolation
            .map_or(consumer.isolation != Isolation::ReadCommitted, |it| it != "read_committed");
        let config = run_config(self, &self.scenario_program());
        let Retention { ms, bytes } = config.retention;
        let removes_records = bytes.is_some()
            || ms.is_some_and(|ms| ms < Retention::DEFAULT_MS)
            || !config.compacted_topics.is_empty();
        let needed = Capability::Transactions;
        Err(if !system.supports(needed) {
            format!("{subject} needs the capability {needed}, which {system} lacks")
        } else if is_uncommitted {
            format!("{subject} needs isolation.level=read_committed for the final reads")
        } else if self.queue.producer.extra.contains_key("transactional.id") {
            format!("{subject} sets transactional.id itself")
        } else if workload.is_some() && removes_records {
            format!("{subject} cannot be combined with compaction or a retention limit")
        } else {
            return Ok(());
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::nodes::system::SystemKind;

    fn plan(workload: &str, change: fn(&mut Plan)) -> Result<Plan, String> {
        let mut plan = Plan { workload: workload.to_owned().into(), ..Plan::default() };
        plan.cluster.system = SystemKind::Kafka;
        change(&mut plan);
        plan.resolve().map_err(|failure| failure.message)
    }

    #[test]
    fn eos_adds_an_output_topic_only_if_there_is_one_topic() {
        let one = plan("eos", |plan| plan.queue.topics.truncate(1)).unwrap();
        assert_eq!(one.queue.topics, ["orders", "orders-output"]);
        assert_eq!(one.clone().resolve().unwrap(), one);
        assert_eq!(plan("eos", |_| {}).unwrap().queue.topics, ["orders", "payments"]);
    }

    #[test]
    fn configs_that_defeat_the_checkers_are_rejected_only_with_transactions() {
        type Change = fn(&mut Plan);
        let changes: [(Change, &str); 3] = [
            (|plan| plan.queue.consumer.isolation = Isolation::ReadUncommitted, "isolation.level"),
            (|plan| plan.topic_config = [("retention.ms".into(), "9".into())].into(), "retention"),
            (|plan| plan.nemesis.faults.clear(), ""),
        ];
        for (change, expected) in changes {
            assert!(plan("queue", change).is_ok());
            let error = plan("txn", change).err().unwrap_or_default();
            assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{error}");
        }
    }

    #[test]
    fn txn_coordinator_target_needs_transactions() {
        let target =
            |plan: &mut Plan| plan.nemesis.targets = vec!["txn-coordinator".parse().unwrap()];
        assert!(plan("queue", target).unwrap_err().contains("--workload txn"));
        assert!(plan("txn", target).is_ok());
    }
}
