//! One consumer of the workload: a process that assigns or subscribes, polls, and crashes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use history::{Draft, Function, Key, Kind, MicroOp, Pair, Process, Rebalance, Value};
use wire::TopicPartition;

use crate::clients::api::{self, Aftermath, Batch, ConsumerSpec, DriverError, Position};
use crate::queue::schedule::{ConsumerAction, ConsumerSchedule};
use crate::shared::partitions::PartitionTable;
use crate::shared::stop::Stop;
use crate::workload::context::Context;

/// Steps that are more than this late are skipped, so a busy consumer does not catch up.
const SKIP_AFTER_NS: u64 = 1_000_000_000;
/// Backoff after a consumer loses its position or fails to start, since the cause may persist.
const BACKOFF_NS: u64 = 500_000_000;

/// A logical consumer, which outlives the clients that it uses.
pub(crate) struct Consumer {
    context: Context,
    number: u32,
    process: u64,
    /// Number of earlier clients of this consumer.
    incarnation: u32,
    client: Option<Box<dyn api::Consumer>>,
    /// Whether the current client has an assignment or a subscription.
    ready: bool,
    /// Next offset to read, by partition index.
    positions: BTreeMap<usize, Position>,
    /// Whether the current client has sent `ListOffsets` requests. Records do not show that all have
    /// completed: after a leader change, one can still be queued for the former leader.
    has_looked_up: bool,
    /// The number of records that the current client has returned.
    received: usize,
    /// The last assign or subscribe, to be repeated by a fresh client.
    last_setup: ConsumerAction,
    /// The last position was lost: read from the beginning next.
    from_beginning: bool,
    /// End of the current backoff.
    backoff_until_ns: u64,
    /// Offsets to commit next (last consumed offset + 1), by partition index.
    uncommitted: BTreeMap<usize, i64>,
    next_commit_ns: u64,
}

impl Consumer {
    /// Creates consumer `number` and its first client. Fails if the driver rejects the config.
    pub(crate) fn start(context: Context, number: u32) -> Result<Self, DriverError> {
        let mut consumer = Self {
            process: context.journal.new_process(),
            context,
            number,
            incarnation: 0,
            client: None,
            ready: false,
            positions: BTreeMap::new(),
            has_looked_up: false,
            received: 0,
            last_setup: ConsumerAction::Crash,
            from_beginning: false,
            backoff_until_ns: 0,
            uncommitted: BTreeMap::new(),
            next_commit_ns: 0,
        };
        consumer.record_group();
        consumer.client = Some(consumer.fresh_client()?);
        Ok(consumer)
    }

    fn record_group(&self) {
        let plan = &self.context.plan.consumer;
        // Other consumers start at the log end.
        if plan.subscribes(self.number) || plan.commits {
            self.context.record_group(self.process, &plan.group_of(self.number));
        }
    }

    fn fresh_client(&self) -> Result<Box<dyn api::Consumer>, DriverError> {
        let plan = &self.context.plan.consumer;
        let (number, incarnation) = (self.number, self.incarnation);
        let client_id = format!("highwater-consumer-{number}-{incarnation}");
        let subscribes = plan.subscribes(number);
        let group = plan.group_of(number);
        let instance_id = (subscribes && plan.static_membership).then_some(client_id.as_str());
        self.context.driver.consumer(&ConsumerSpec {
            plan: &plan.in_rack(Some(number.into())),
            instance_id,
            from_beginning: self.from_beginning,
            ..self.context.consumer_spec(&client_id, &group)
        })
    }

    /// Runs `schedule` until it ends or `stop` is requested. Its times are relative to `start_ns`
    /// on the run's clock.
    pub(crate) fn run(mut self, schedule: ConsumerSchedule, start_ns: u64, stop: &Stop) {
        let limit_ns = start_ns + self.context.plan.time_limit_ms * 1_000_000;
        for step in schedule {
            let scheduled_ns = start_ns + step.time_ns;
            let now_ns = self.context.journal.now_ns();
            let early = Duration::from_nanos(scheduled_ns.saturating_sub(now_ns));
            if stop.wait(early) || now_ns >= limit_ns {
                break;
            }
            let stale = self.context.journal.now_ns().saturating_sub(scheduled_ns) > SKIP_AFTER_NS;
            match step.action {
                ConsumerAction::Poll if stale => self.skip_poll(),
                ConsumerAction::Poll => self.poll_unless_backing_off(scheduled_ns),
                _ if stale && self.ready => {}
                ConsumerAction::Crash => self.crash(),
                setup => {
                    self.last_setup = setup;
                    self.set_up();
                }
            }
        }
        self.drop_client();
    }

    fn complete(&self, kind: Kind, function: Function, value: Value) -> Draft {
        Draft::new(Process::Client(self.process), kind, function, value)
    }

    fn close_client(&mut self) {
        if let Some(client) = self.client.take() {
            self.context.closing.close(client);
        }
        self.ready = false;
        self.has_looked_up = false;
        self.received = 0;
    }

    fn drop_client(&mut self) {
        self.close_client();
        self.positions.clear();
        self.uncommitted.clear();
    }

    /// Drops the client and switches to a new history process ID.
    fn retire(&mut self) {
        self.drop_client();
        self.incarnation += 1;
        self.process = self.context.journal.new_process();
        self.record_group();
    }

    fn back_off(&mut self) {
        self.backoff_until_ns = self.context.journal.now_ns() + BACKOFF_NS;
    }

    /// A dead member blocks each rebalance until its session expires. A successor that crashed
    /// meanwhile would block the next one, and the group might never read. It therefore stays.
    fn crash(&mut self) {
        if self.context.plan.consumer.subscribes(self.number) && self.received == 0 {
            return;
        }
        let journal = Arc::clone(&self.context.journal);
        journal.invoke(self.process, Function::Crash, Value::Null, None);
        self.drop_client();
        journal.record(self.complete(Kind::Info, Function::Crash, Value::Null));
        self.retire();
    }

    /// Repeats the last assign or subscribe, creating a client if necessary.
    fn set_up(&mut self) {
        let (function, value, seek) = match &self.last_setup {
            ConsumerAction::Assign { keys, seek_to_beginning } => {
                (Function::Assign, self.names(keys), *seek_to_beginning || self.from_beginning)
            }
            ConsumerAction::Subscribe { topics } => {
                let names = topics.iter().filter_map(|t| self.context.plan.topics.get(*t));
                let value = Value::Names(names.map(|name| name.as_str().into()).collect());
                (Function::Subscribe, value, self.from_beginning)
            }
            ConsumerAction::Poll | ConsumerAction::Crash => return,
        };
        let mut invoke = self.complete(Kind::Invoke, function.clone(), value.clone());
        invoke.seek_to_beginning = seek;
        self.context.journal.record(invoke);
        let done = self.apply_setup(seek);
        let kind = match &done {
            Ok(()) => Kind::Ok,
            Err(failure) => failure.kind,
        };
        let mut event = self.complete(kind, function, value);
        event.seek_to_beginning = seek;
        event.error = done.err().map(|failure| failure.reason.code);
        self.context.journal.record(event);
        match kind {
            Kind::Ok => {
                self.ready = true;
                self.from_beginning = false;
            }
            Kind::Info => {
                self.retire();
                self.back_off();
            }
            Kind::Fail | Kind::Invoke => self.back_off(),
        }
    }

    fn names(&self, keys: &[usize]) -> Value {
        let targets = keys.iter().filter_map(|key| self.context.partitions.get(*key));
        Value::Names(targets.map(|target| target.key.as_str().into()).collect())
    }

    fn apply_setup(&mut self, seek: bool) -> Result<(), SetupError> {
        // If a ListOffsets response arrives after its partition was assigned again, librdkafka 2.12
        // treats it as outdated, retries 500 ms later, and seeks to the result regardless of its
        // position by then (`rd_kafka_toppar_handle_Offset`). Use a new client to avoid that.
        if self.has_looked_up {
            self.close_client();
            self.incarnation += 1;
        }
        let client = match self.client.take() {
            Some(client) => client,
            None => self.fresh_client().map_err(SetupError::before)?,
        };
        let client = self.client.insert(client);
        match &self.last_setup {
            ConsumerAction::Subscribe { topics } => {
                let names: Vec<&str> = topics
                    .iter()
                    .filter_map(|topic| self.context.plan.topics.get(*topic))
                    .map(String::as_str)
                    .collect();
                client.subscribe(&names).map_err(SetupError::midway)
            }
            ConsumerAction::Assign { keys, .. } => {
                let plan = &self.context.plan.consumer;
                let next = starts(&**client, &self.context.partitions, keys, |key| {
                    if seek {
                        Some(Position::Beginning)
                    } else {
                        let other = (!plan.commits).then_some(Position::End);
                        self.positions.get(&key).copied().or(other)
                    }
                })
                .map_err(SetupError::before)?;
                client
                    .assign(&by_topic_partition(&self.context.partitions, &next))
                    .map_err(SetupError::midway)?;
                self.positions = next;
                let known = |position: &Position| matches!(position, Position::Offset(_));
                self.has_looked_up = !self.positions.values().all(known);
                Ok(())
            }
            ConsumerAction::Poll | ConsumerAction::Crash => Ok(()),
        }
    }

    fn skip_poll(&self) {
        let live = self.context.journal.live();
        live.skipped_polls.fetch_add(1, Relaxed);
    }

    fn poll_unless_backing_off(&mut self, scheduled_ns: u64) {
        if self.context.journal.now_ns() < self.backoff_until_ns {
            self.skip_poll();
        } else {
            self.poll(scheduled_ns);
        }
    }

    fn poll(&mut self, scheduled_ns: u64) {
        if !self.ready {
            self.set_up();
        }
        if !self.ready {
            return;
        }
        let Some(client) = &mut self.client else {
            return;
        };
        let plan = &self.context.plan.consumer;
        let journal = Arc::clone(&self.context.journal);
        let invocation = Value::Ops(vec![MicroOp::Poll]);
        journal.invoke(self.process, Function::Poll, invocation, Some(scheduled_ns));
        let batch = client.poll(
            Duration::from_millis(plan.max_poll_wait_ms.into()),
            plan.max_poll_records as usize,
        );
        journal.record(batch.completion(self.process));
        let Batch { records, rebalances, fault, .. } = batch;
        match fault {
            None => self.after_records(&records, &rebalances),
            Some(fault) if fault.aftermath == Aftermath::Lost => {
                self.from_beginning = true;
                self.retire();
                self.back_off();
            }
            Some(_) => {}
        }
    }

    fn after_records(&mut self, records: &BTreeMap<Key, Vec<Pair>>, rebalances: &[Rebalance]) {
        for (key, pairs) in records {
            if let (Some(index), Some((offset, _))) = (self.index(key), pairs.last()) {
                self.received += pairs.len();
                self.positions.insert(index, Position::Offset(offset + 1));
                self.uncommitted.insert(index, offset + 1);
            }
        }
        // Do not commit offsets of partitions that were revoked or reassigned.
        for key in rebalances.iter().flat_map(|rebalance| &rebalance.keys) {
            if let Some(index) = self.index(key) {
                self.uncommitted.remove(&index);
            }
        }
        let plan = &self.context.plan.consumer;
        let now_ns = self.context.journal.now_ns();
        if plan.commits && !self.uncommitted.is_empty() && now_ns >= self.next_commit_ns {
            self.next_commit_ns = now_ns + plan.commit_every_ms * 1_000_000;
            self.commit();
        }
    }

    fn index(&self, key: &Key) -> Option<usize> {
        self.context.partitions.index_in_history(key)
    }

    /// Commits the consumed offsets, unless a commit is already in flight.
    fn commit(&mut self) {
        let Some(client) = self.client.as_ref().filter(|c| !c.is_committing()) else {
            return;
        };
        let uncommitted = std::mem::take(&mut self.uncommitted);
        if let Err(error) =
            client.commit(&by_topic_partition(&self.context.partitions, &uncommitted))
        {
            tracing::warn!(consumer = self.number, %error, "cannot start an offset commit");
        }
    }
}

/// A failed assign or subscribe.
struct SetupError {
    kind: Kind,
    reason: DriverError,
}

impl SetupError {
    /// A failure before any client state changed.
    fn before(reason: DriverError) -> Self {
        Self { kind: Kind::Fail, reason }
    }

    /// A failure inside the client, which leaves its state unknown.
    fn midway(reason: DriverError) -> Self {
        Self { kind: Kind::Info, reason }
    }
}

/// Builds the assignment for `keys`. Each partition starts at the offset that `start` returns, or
/// else at the group's committed offset.
fn starts(
    client: &dyn api::Consumer,
    table: &PartitionTable,
    keys: &[usize],
    start: impl Fn(usize) -> Option<Position>,
) -> Result<BTreeMap<usize, Position>, DriverError> {
    let targets = || keys.iter().filter_map(|index| Some((*index, table.get(*index)?)));
    let unknown = targets().filter(|(index, _)| start(*index).is_none());
    let unknown: Vec<_> = unknown.map(|(_, target)| target.topic_partition()).collect();
    let committed =
        if unknown.is_empty() { BTreeMap::new() } else { client.committed(&unknown)? };
    let positions = targets().map(|(index, target)| {
        let committed = committed.get(target.key.as_str()).copied().flatten().map(Position::Offset);
        (index, start(index).or(committed).unwrap_or(Position::Beginning))
    });
    Ok(positions.collect())
}

fn by_topic_partition<T: Copy>(
    table: &PartitionTable,
    values: &BTreeMap<usize, T>,
) -> Vec<(TopicPartition, T)> {
    values
        .iter()
        .filter_map(|(index, value)| Some((table.get(*index)?.topic_partition(), *value)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::clients::QueueClients;
    use crate::shared::journal::tests::Deaf;
    use crate::shared::plan::{ConsumerMode, QueuePlan};

    #[test]
    fn client_that_looked_up_an_offset_is_replaced_even_after_it_returned_records() {
        let clients = QueueClients::new(QueuePlan::default(), "", Arc::new(Deaf)).unwrap();
        let mut consumer = Consumer::start(clients.context(), 0).unwrap();
        let key = consumer.context.partitions.get(0).unwrap().key.clone();
        for (seek_to_beginning, incarnation) in [(true, 0), (false, 1), (false, 1)] {
            consumer.last_setup = ConsumerAction::Assign { keys: vec![0], seek_to_beginning };
            consumer.set_up();
            assert_eq!(consumer.incarnation, incarnation);
            consumer.after_records(&[(key.clone(), vec![(0, 0)])].into(), &[]);
        }
    }

    #[test]
    fn member_of_a_group_crashes_only_after_its_first_record() {
        for (mode, crashes) in [(ConsumerMode::Subscribe, [0, 1]), (ConsumerMode::Assign, [2, 4])] {
            let mut plan = QueuePlan::default();
            plan.consumer.mode = mode;
            let clients = QueueClients::new(plan, "", Arc::new(Deaf)).unwrap();
            let mut consumer = Consumer::start(clients.context(), 0).unwrap();
            let key = consumer.context.partitions.get(0).unwrap().key.clone();
            for expected in crashes {
                consumer.crash();
                consumer.crash();
                assert_eq!(consumer.incarnation, expected, "{mode:?}");
                consumer.after_records(&[(key.clone(), vec![(0, 0)])].into(), &[]);
            }
        }
    }

    #[test]
    fn failed_assign_that_replaced_the_client_is_repeated_before_the_next_poll() {
        let clients = QueueClients::new(QueuePlan::default(), "", Arc::new(Deaf)).unwrap();
        let mut consumer = Consumer::start(clients.context(), 0).unwrap();
        consumer.last_setup = ConsumerAction::Assign { keys: vec![0], seek_to_beginning: true };
        consumer.set_up();
        assert!(consumer.ready);
        let plan = Arc::make_mut(&mut consumer.context.plan);
        plan.consumer.extra.insert("no.such.config".to_owned(), "1".to_owned());
        consumer.set_up();
        assert!(!consumer.ready);
    }
}
