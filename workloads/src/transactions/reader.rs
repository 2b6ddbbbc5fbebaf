//! A consumer of a transactional worker, which records its operations in the history.

use std::collections::BTreeMap;
use std::time::Duration;

use history::ObserverEvent;
use history::{
    Draft, Function, IsolationLevel, IsolationValue, Key, Kind, MicroOp, Pair, Process, Rebalance,
    RebalanceKind, Value,
};

use crate::clients::api::{Aftermath, Consumer, ConsumerSpec, GroupMember, Position};
use crate::shared::plan::{ConsumerPlan, Isolation};
use crate::workload::context::Context;

pub(super) type Records = BTreeMap<Key, Vec<Pair>>;

/// One consumer instance and its history process.
pub(super) struct Reader {
    context: Context,
    process: u64,
    max_records: usize,
    /// `None` once the consumer has lost its position.
    client: Option<Box<dyn Consumer>>,
}

impl Reader {
    /// Starts a consumer that subscribes to `topic`, or else reads all partitions from the
    /// beginning.
    pub(super) fn start(
        context: &Context,
        plan: &ConsumerPlan,
        group: &str,
        topic: Option<&str>,
    ) -> Result<Self, String> {
        let process = context.journal.new_process();
        let client_id = format!("highwater-reader-{process}");
        let plan = &plan.in_rack(Some(process));
        let spec = ConsumerSpec { plan, ..context.consumer_spec(&client_id, group) };
        let client = context.driver.consumer(&spec).map_err(|error| error.to_string())?;
        if plan.isolation == Isolation::ReadUncommitted {
            let value = IsolationValue { process, level: IsolationLevel::ReadUncommitted };
            context.journal.observe(ObserverEvent::Isolation(value));
        }
        if topic.is_some() {
            context.record_group(process, group);
        }
        let all = context.partitions.all();
        let (function, names) = match topic {
            Some(topic) => (Function::Subscribe, vec![topic.into()]),
            None => (Function::Assign, all.iter().map(|it| it.key.as_str().into()).collect()),
        };
        let mut event =
            Draft::new(Process::Client(process), Kind::Invoke, function, Value::Names(names));
        event.seek_to_beginning = topic.is_none();
        context.journal.record(event.clone());
        let starts: Vec<_> =
            all.iter().map(|target| (target.topic_partition(), Position::Beginning)).collect();
        let result = topic.map_or_else(|| client.assign(&starts), |it| client.subscribe(&[it]));
        let error = result.err().map(|error| error.code);
        let kind = if error.is_none() { Kind::Ok } else { Kind::Info };
        context.journal.record(Draft { kind, error: error.clone(), ..event });
        let max_records = plan.max_poll_records as usize;
        let reader = Self { context: context.clone(), process, max_records, client: Some(client) };
        error.map_or(Ok(reader), Err)
    }

    /// Returns false if the consumer must be replaced.
    pub(super) const fn is_usable(&self) -> bool {
        self.client.is_some()
    }

    /// Polls once, and returns the records of the partitions that the consumer still owns.
    pub(super) fn poll(&mut self, wait: Duration) -> Records {
        let Some(client) = &mut self.client else { return Records::new() };
        let journal = &self.context.journal;
        journal.invoke(self.process, Function::Poll, Value::Ops(vec![MicroOp::Poll]), None);
        let mut batch = client.poll(wait, self.max_records);
        journal.record(batch.completion(self.process));
        if batch.fault.is_some_and(|fault| fault.aftermath == Aftermath::Lost) {
            self.close();
        }
        batch.records.retain(|key, _| !is_revoked(key, &batch.rebalances));
        batch.records
    }

    pub(super) fn group_member(&self) -> Option<GroupMember> {
        self.client.as_ref()?.group_member().ok()
    }

    fn close(&mut self) {
        if let Some(client) = self.client.take() {
            self.context.closing.close(client);
        }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.close();
    }
}

/// Returns true if the last change to `partition` revoked it. A librdkafka poll can end with a
/// rebalance, after it has returned records.
fn is_revoked(partition: &Key, rebalances: &[Rebalance]) -> bool {
    let last = rebalances.iter().rfind(|rebalance| rebalance.keys.contains(partition));
    last.is_some_and(|rebalance| rebalance.event == RebalanceKind::Revoke)
}

/// Returns the offset after the last record of each partition.
pub(super) fn next_offsets(records: &Records) -> BTreeMap<Key, i64> {
    records.iter().filter_map(|(key, pairs)| Some((key.clone(), pairs.last()?.0 + 1))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_is_revoked_unless_it_was_assigned_again() {
        let key = Key::new("t", 0);
        let [assign, revoke] = [RebalanceKind::Assign, RebalanceKind::Revoke]
            .map(|event| Rebalance { event, keys: vec![key.clone()] });
        assert!(is_revoked(&key, &[assign.clone(), revoke.clone()]));
        assert!(!is_revoked(&key, &[revoke.clone(), assign]));
        assert!(!is_revoked(&Key::new("t", 1), &[revoke]));
    }
}
