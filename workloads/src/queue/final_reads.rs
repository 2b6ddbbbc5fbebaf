//! Final reads: consumes every partition in full at the end of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::deadline::Deadline;
use history::{Draft, Function, Key, Kind, LogBoundsValue, MicroOp, Process, Value};

use super::clients::QueueClients;
use super::closing::{ClosingWrite, ClosingWrites};
use crate::clients::api::{Aftermath, Batch, Consumer, ConsumerSpec, DriverError, Position};
use crate::shared::plan::ConsumerPlan;
use crate::shared::stop::Stop;
use crate::shared::thread::{ClientError, on_thread};
use crate::workload::context::Context;

/// Maximum number of topics read concurrently.
const PARALLEL: usize = 4;
/// Maximum number of records per poll.
const POLL_RECORDS: usize = 5_000;
/// How long a poll waits for its first record.
const POLL_WAIT: Duration = Duration::from_millis(200);
/// Backoff before replacing a failed client.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// Time without a new record after which a read gives up on an unavailable partition. With the
/// full timeout, it would leave no time for the reader's other topics.
const UNAVAILABLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Partitions that were not read to the end, with the reason.
pub(crate) type UnreadKeys = BTreeMap<Key, String>;

/// The highest offset of each partition that was read to its end, or else the reason why it was not.
pub type Reads = BTreeMap<Key, Result<Option<i64>, String>>;

/// The record that a read must reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Target {
    /// The last record below this high watermark.
    HighWatermark(i64),
    /// The closing write with this value.
    ClosingWrite(i64),
    /// The record at this offset, which another client has read. Client drivers report no EOF.
    Offset(i64),
    /// There is nothing to read, because the leader reported an empty log.
    Empty,
    /// Neither the leader's offsets nor a closing write are available.
    Unknown,
    /// The closing write has failed, and no leader has reported its offsets.
    Unavailable,
}

impl Target {
    fn new(bounds: Option<&LogBoundsValue>, result: Option<&Result<ClosingWrite, String>>) -> Self {
        let closing = result.and_then(|it| it.as_ref().ok());
        // Prefer the closing write if a broker was unreachable, because the bounds may then come
        // from a deposed leader.
        match (bounds.filter(|bounds| bounds.unreachable.is_empty() || closing.is_none()), closing)
        {
            (Some(bounds), _) if bounds.log_start >= bounds.high_watermark => Self::Empty,
            (Some(bounds), _) => Self::HighWatermark(bounds.high_watermark),
            (None, Some(write)) => Self::ClosingWrite(write.value),
            (None, None) if result.is_some() => Self::Unavailable,
            (None, None) => Self::Unknown,
        }
    }
}

/// The state of reading one partition.
#[derive(Debug)]
struct Progress {
    target: Target,
    target_seen: bool,
    highest_offset: Option<i64>,
    at_end: bool,
    /// The partition holds a record that the consumer cannot decode.
    unreadable: bool,
}

impl Progress {
    const fn is_over(&self) -> bool {
        let is_reached = self.target_seen
            || matches!(self.target, Target::Empty | Target::Unknown | Target::Unavailable);
        self.unreadable || (is_reached && (self.at_end || matches!(self.target, Target::Offset(_))))
    }

    /// Returns an entry of [`Reads`]. `reason` is the client's last error.
    fn result(&self, reason: &str) -> Result<Option<i64>, String> {
        Err(match self.target {
            _ if self.unreadable => "it has a record that is not an integer".to_owned(),
            Target::Unknown | Target::Unavailable => {
                "no high watermark or closing write marks its end".to_owned()
            }
            _ if self.is_over() => return Ok(self.highest_offset),
            Target::HighWatermark(end) => format!("offset {end} was not reached: {reason}"),
            Target::Offset(last) => match self.highest_offset {
                Some(highest) => format!("it stopped at offset {highest} of {last}: {reason}"),
                None => format!("it returned no record: {reason}"),
            },
            Target::ClosingWrite(_) | Target::Empty => format!("its end was not reached: {reason}"),
        })
    }
}

impl QueueClients {
    /// Like [`read_back`](Self::read_back), without the leaders' offsets.
    pub async fn final_reads(
        &self,
        keys: &[Key],
        closing: &ClosingWrites,
        limit: Duration,
        stop: &Stop,
    ) -> Result<UnreadKeys, ClientError> {
        self.read_back(keys, closing, &BTreeMap::new(), limit, stop).await
    }

    /// Reads each partition from its log start offset to the high watermark in `bounds`, or else
    /// to its closing write. Gives up on `stop`, or after `limit` without a new record. Returns the
    /// partitions that were not read to their end, including those whose end is unknown.
    ///
    /// # Errors
    /// Fails if a thread cannot be spawned or panics. Broker errors and timeouts are reported per
    /// partition.
    pub(crate) async fn read_back(
        &self,
        keys: &[Key],
        closing: &ClosingWrites,
        bounds: &BTreeMap<Key, LogBoundsValue>,
        limit: Duration,
        stop: &Stop,
    ) -> Result<UnreadKeys, ClientError> {
        let reads = self.read_to_ends(keys, closing, bounds, limit, stop).await?;
        Ok(errors(reads))
    }

    /// Like [`read_back`](Self::read_back), but returns the result of every partition.
    pub async fn read_to_ends(
        &self,
        keys: &[Key],
        closing: &ClosingWrites,
        bounds: &BTreeMap<Key, LogBoundsValue>,
        limit: Duration,
        stop: &Stop,
    ) -> Result<Reads, ClientError> {
        let context = self.context().with_own_client();
        let targets = keys.iter().map(|key| {
            let closing = closing.get(key);
            // The last offset may hold a transaction marker, which consumers do not return.
            let ends_with_record =
                closing.is_none_or(Result::is_err) || !context.has_transactional_sends();
            (key, Target::new(bounds.get(key).filter(|_| ends_with_record), closing))
        });
        read(&context, targets.collect(), limit, stop).await
    }
}

/// Reads each partition with the client of `context`, up to its offset in `last`.
pub(super) async fn read_up_to(
    context: &Context,
    last: &BTreeMap<Key, i64>,
    limit: Duration,
    stop: &Stop,
) -> Result<UnreadKeys, ClientError> {
    let targets = last.iter().map(|(key, offset)| (key, Target::Offset(*offset)));
    read(context, targets.collect(), limit, stop).await.map(errors)
}

fn errors(reads: Reads) -> UnreadKeys {
    reads.into_iter().filter_map(|(key, result)| Some((key, result.err()?))).collect()
}

async fn read(
    context: &Context,
    targets: Vec<(&Key, Target)>,
    limit: Duration,
    stop: &Stop,
) -> Result<Reads, ClientError> {
    let mut reads = Reads::new();
    let mut topics: BTreeMap<String, BTreeMap<i32, Progress>> = BTreeMap::new();
    for (key, target) in targets {
        let Some((topic, partition)) = key.split() else {
            reads.insert(key.clone(), Err("it is not of the form topic-partition".to_owned()));
            continue;
        };
        topics.entry(topic.to_owned()).or_default().insert(
            partition,
            Progress {
                target,
                target_seen: false,
                highest_offset: None,
                at_end: false,
                unreadable: false,
            },
        );
    }
    // Use one client per topic, because a partition EOF event does not name its topic.
    let mut shares: Vec<Vec<(String, BTreeMap<i32, Progress>)>> = Vec::new();
    shares.resize_with(PARALLEL.min(topics.len()), Vec::new);
    let parallel = shares.len();
    for (place, topic) in topics.into_iter().enumerate() {
        shares[place % parallel].push(topic);
    }
    let mut readers = Vec::new();
    for (number, share) in shares.into_iter().enumerate() {
        let (context, stop) = (context.clone(), stop.clone());
        readers.push(on_thread(&format!("final-reads-{number}"), move || {
            let mut reads = Reads::new();
            let deadline = Deadline::after(limit);
            for (topic, keys) in share {
                let reader = TopicReader::new(&context, topic, keys);
                reads.extend(reader.read(&deadline, &stop));
            }
            reads
        })?);
    }
    for reader in readers {
        reads.extend(reader.joined().await?);
    }
    Ok(reads)
}

/// Reads one topic to its end.
struct TopicReader<'a> {
    context: &'a Context,
    topic: String,
    keys: BTreeMap<i32, Progress>,
    process: u64,
    client: Option<Box<dyn Consumer>>,
    incarnation: u32,
    last_error: Option<String>,
    unavailable_deadline: Deadline,
}

impl<'a> TopicReader<'a> {
    fn new(context: &'a Context, topic: String, keys: BTreeMap<i32, Progress>) -> Self {
        Self {
            context,
            topic,
            keys,
            process: context.journal.new_process(),
            client: None,
            incarnation: 0,
            last_error: None,
            unavailable_deadline: Deadline::after(UNAVAILABLE_TIMEOUT),
        }
    }

    fn is_over(&self) -> bool {
        let has_expired = self.unavailable_deadline.expiry().is_some();
        self.keys
            .values()
            .all(|it| it.is_over() || (has_expired && it.target == Target::Unavailable))
    }

    fn read(mut self, deadline: &Deadline, stop: &Stop) -> Reads {
        while !self.is_over() && deadline.expiry().is_none() && !stop.is_stopped() {
            if (self.client.is_some() || self.assign()) && self.poll(deadline) {
                continue;
            }
            self.retire();
            if stop.wait(RETRY_AFTER) {
                break;
            }
        }
        self.retire();
        let reason = self.last_error.unwrap_or_else(|| "timed out".to_owned());
        let results = self.keys.iter().map(|(partition, progress)| {
            (self.context.partitions.key(&self.topic, *partition), progress.result(&reason))
        });
        results.collect()
    }

    fn event(&self, kind: Kind, function: Function, value: Value) -> Draft {
        Draft::new(Process::Client(self.process), kind, function, value)
    }

    /// Drops the client and switches to a new history process ID.
    fn retire(&mut self) {
        if let Some(client) = self.client.take() {
            self.context.closing.close(client);
            self.incarnation += 1;
            self.process = self.context.journal.new_process();
        }
    }

    /// Creates a client and assigns the unfinished partitions from the beginning. Returns false on
    /// failure.
    fn assign(&mut self) -> bool {
        let partitions: BTreeSet<i32> = self
            .keys
            .iter_mut()
            .filter(|(_, progress)| !progress.is_over())
            .map(|(partition, progress)| {
                progress.at_end = false;
                progress.target_seen = false;
                *partition
            })
            .collect();
        let names =
            partitions.iter().map(|p| self.context.partitions.key(&self.topic, *p).as_str().into());
        let value = Value::Names(names.collect());
        let mut invoke = self.event(Kind::Invoke, Function::Assign, value.clone());
        invoke.seek_to_beginning = true;
        self.context.journal.record(invoke);
        let done = self.start(&partitions);
        let (kind, error) = match done {
            Ok(client) => {
                self.client = Some(client);
                (Kind::Ok, None)
            }
            Err(error) => (Kind::Fail, Some(error.code)),
        };
        let mut event = self.event(kind, Function::Assign, value);
        event.seek_to_beginning = true;
        event.error.clone_from(&error);
        self.context.journal.record(event);
        self.last_error = error.or_else(|| self.last_error.take());
        kind == Kind::Ok
    }

    fn start(&self, partitions: &BTreeSet<i32>) -> Result<Box<dyn Consumer>, DriverError> {
        let plan = ConsumerPlan { fetch_min_bytes: 1, ..self.context.plan.consumer.in_rack(None) };
        let (topic, incarnation) = (&self.topic, self.incarnation);
        let client_id = format!("highwater-final-{topic}-{incarnation}");
        let group = format!("{}-final", plan.group);
        let spec = ConsumerSpec { plan: &plan, ..self.context.consumer_spec(&client_id, &group) };
        let client = self.context.driver.consumer(&spec)?;
        let starts =
            partitions.iter().map(|partition| ((topic.clone(), *partition), Position::Beginning));
        client.assign(&starts.collect::<Vec<_>>())?;
        Ok(client)
    }

    /// Polls once. Returns false if the client must be replaced.
    fn poll(&mut self, deadline: &Deadline) -> bool {
        let Some(client) = &mut self.client else {
            return false;
        };
        let invocation = Value::Ops(vec![MicroOp::Poll]);
        self.context.journal.invoke(self.process, Function::Poll, invocation, None);
        // The plan limits the size of a client driver's responses.
        let max_records = if self.context.driver.is_external() {
            self.context.plan.consumer.max_poll_records as usize
        } else {
            POLL_RECORDS
        };
        let batch = client.poll(POLL_WAIT, max_records);
        self.note(&batch, deadline);
        self.context.journal.record(batch.completion(self.process));
        let Some(fault) = batch.fault else {
            return true;
        };
        let unreadable = fault.unreadable.and_then(|p| self.keys.get_mut(&p));
        if let Some(progress) = unreadable {
            progress.unreadable = true;
        }
        self.last_error = Some(fault.error);
        fault.aftermath == Aftermath::GoesOn
    }

    fn note(&mut self, batch: &Batch, deadline: &Deadline) {
        for (key, pairs) in &batch.records {
            let progress = key.split().and_then(|(_, partition)| self.keys.get_mut(&partition));
            let Some(progress) = progress else {
                continue;
            };
            progress.at_end = false;
            // Rereading records after a client error is not progress.
            let highest = pairs.last().map(|(offset, _)| *offset);
            if highest > progress.highest_offset {
                progress.highest_offset = highest;
                deadline.progress();
                self.unavailable_deadline.progress();
            }
            progress.target_seen |= pairs.iter().any(|(offset, value)| match progress.target {
                Target::HighWatermark(end) => *offset >= end - 1,
                Target::Offset(last) => *offset >= last,
                Target::ClosingWrite(closing) => *value == closing,
                Target::Empty | Target::Unknown | Target::Unavailable => false,
            });
        }
        for partition in &batch.at_end {
            if let Some(progress) = self.keys.get_mut(partition) {
                progress.at_end = true;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failed_closing_write_makes_a_partition_unavailable() {
        assert_eq!(Target::new(None, Some(&Err("timed out".to_owned()))), Target::Unavailable);
        assert_eq!(Target::new(None, None), Target::Unknown);
    }
}
