//! The consumer context: rebalance callbacks and log forwarding.

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rdkafka::client::OAuthToken;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext, RebalanceProtocol};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::types::RDKafkaRespErr;
use rdkafka::{ClientContext, Offset, TopicPartitionList};
use wire::TopicPartition;

use super::link::Link;
use crate::clients::librdkafka::logs::Level;
use crate::clients::librdkafka::messages::{Committed, GroupChange, GroupStart};

/// How long to wait for committed offsets.
const OFFSET_FETCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Minimum timeout for one watermark query.
const MIN_WAIT: Duration = Duration::from_millis(100);

/// Start offset for a group without commits. The run's topics start at offset 0.
///
/// `Offset::Beginning` would need a `ListOffsets` request. If a rebalance precedes the response,
/// librdkafka 2.12 treats it as outdated, retries, and seeks to the result regardless of its
/// position by then (`rd_kafka_toppar_handle_Offset`). If offset 0 is out of range, the replacement
/// client queries the log start offset.
const FIRST: Offset = Offset::Offset(0);

/// Notes rebalances and chooses the start offsets of newly assigned partitions.
pub(super) struct GroupContext {
    /// Whether the group commits offsets and resumes from them.
    commits: bool,
    /// Read the next assignment from the beginning, ignoring committed offsets.
    from_beginning: AtomicBool,
    /// When the present poll began, and what it has changed. Only polls and closing run callbacks.
    poll: Mutex<(Instant, Vec<GroupChange>)>,
    /// librdkafka's description of the last error, which the poll's result omits.
    reason: Mutex<String>,
    link: Arc<Link>,
}

impl GroupContext {
    pub(super) fn new(start: GroupStart, link: &Arc<Link>) -> Self {
        Self {
            commits: start.commits,
            from_beginning: AtomicBool::new(start.from_beginning),
            poll: Mutex::new((Instant::now(), Vec::new())),
            reason: Mutex::default(),
            link: Arc::clone(link),
        }
    }

    fn poll(&self) -> MutexGuard<'_, (Instant, Vec<GroupChange>)> {
        self.poll.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn begin_poll(&self) -> Instant {
        let now = Instant::now();
        self.poll().0 = now;
        now
    }

    pub(super) fn take_changes(&self) -> Vec<GroupChange> {
        std::mem::take(&mut self.poll().1)
    }

    pub(super) fn take_reason(&self) -> String {
        std::mem::take(&mut *self.reason.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn note(&self, change: GroupChange) {
        self.poll().1.push(change);
    }

    fn log_failure(&self, level: Level, action: &str, error: &KafkaError) {
        self.link.log(level, "GROUP", &format!("cannot {action}: {error}"));
    }

    /// Resumes from the committed offsets and notes them. The coordinator has just completed a
    /// rebalance, so the offsets cannot come from one that was deposed long ago.
    fn resume(
        &self,
        consumer: &BaseConsumer<Self>,
        partitions: &mut TopicPartitionList,
    ) -> KafkaResult<()> {
        let asked_after = self.poll().0.elapsed();
        let offsets = read_committed(&start_where_committed(consumer, partitions, FIRST)?)?;
        self.note(GroupChange::Resumed { asked_after, offsets });
        Ok(())
    }

    fn gained(
        &self,
        consumer: &BaseConsumer<Self>,
        partitions: &mut TopicPartitionList,
    ) -> KafkaResult<()> {
        if self.from_beginning.swap(false, Ordering::Relaxed) {
            start_at_beginning(consumer, partitions)?;
        } else if !self.commits {
            partitions.set_all_offsets(FIRST)?;
        } else if let Err(error) = self.resume(consumer, partitions) {
            // Assign the partitions anyway. librdkafka then fetches the offsets itself, and reports
            // an error if none is committed.
            self.log_failure(Level::Debug, "fetch committed offsets yet", &error);
        }
        match consumer.rebalance_protocol() {
            RebalanceProtocol::Cooperative => consumer.incremental_assign(partitions),
            _ => consumer.assign(partitions),
        }
    }
}

/// Sets `partitions` to their log start offsets. Falls back to [`FIRST`], which may be out of
/// range, if a query fails.
fn start_at_beginning(
    consumer: &BaseConsumer<GroupContext>,
    partitions: &mut TopicPartitionList,
) -> KafkaResult<()> {
    let until = Instant::now() + OFFSET_FETCH_TIMEOUT;
    for (topic, partition) in names(partitions) {
        let left = until.saturating_duration_since(Instant::now()).max(MIN_WAIT);
        let begins = consumer.fetch_watermarks(&topic, partition, left);
        let first = begins.map_or(FIRST, |(first, _)| Offset::Offset(first));
        partitions.set_partition_offset(&topic, partition, first)?;
    }
    Ok(())
}

/// Sets `partitions` to their committed offsets, or to `otherwise` if there is none. Returns the
/// committed offsets.
///
/// # Errors
/// Fails without modifying `partitions` if `OffsetFetch` fails.
fn start_where_committed(
    consumer: &BaseConsumer<GroupContext>,
    partitions: &mut TopicPartitionList,
    otherwise: Offset,
) -> KafkaResult<TopicPartitionList> {
    let committed = fetch_committed(consumer, partitions)?;
    for element in committed.elements() {
        element.error()?;
    }
    for element in committed.elements() {
        let offset = match element.offset() {
            Offset::Offset(offset) => Offset::Offset(offset),
            _ => otherwise,
        };
        partitions.set_partition_offset(element.topic(), element.partition(), offset)?;
    }
    Ok(committed)
}

/// Fetches the group's committed offsets. For an unknown group, Kafka returns no offsets, and some
/// other brokers return `GROUP_ID_NOT_FOUND`.
pub(super) fn fetch_committed(
    consumer: &BaseConsumer<GroupContext>,
    partitions: &TopicPartitionList,
) -> KafkaResult<TopicPartitionList> {
    match consumer.committed_offsets(partitions.clone(), OFFSET_FETCH_TIMEOUT) {
        Err(error) if error.rdkafka_error_code() == Some(RDKafkaErrorCode::GroupIdNotFound) => {
            let mut none = partitions.clone();
            none.set_all_offsets(Offset::Invalid).map(|()| none)
        }
        result => result,
    }
}

/// Converts an `OffsetFetch` result. Fails if any partition has an error.
pub(super) fn read_committed(committed: &TopicPartitionList) -> KafkaResult<Committed> {
    let elements = committed.elements();
    let offsets = elements.iter().map(|element| {
        element.error()?;
        let offset = match element.offset() {
            Offset::Offset(offset) => Some(offset),
            _ => None,
        };
        Ok(((element.topic().to_owned(), element.partition()), offset))
    });
    offsets.collect()
}

pub(super) fn offset_list(offsets: &[(TopicPartition, i64)]) -> KafkaResult<TopicPartitionList> {
    let mut list = TopicPartitionList::new();
    for ((topic, partition), offset) in offsets {
        list.add_partition_offset(topic, *partition, Offset::Offset(*offset))?;
    }
    Ok(list)
}

fn names(partitions: &TopicPartitionList) -> Vec<TopicPartition> {
    partitions.elements().iter().map(|it| (it.topic().to_owned(), it.partition())).collect()
}

/// Waits until librdkafka has applied the last assignment change.
///
/// librdkafka stops partitions asynchronously, and aborts the process if a second change affects a
/// partition that is still stopping (`rktp->rktp_started`, seen in 2.12.1). Its main thread serves
/// one queue in order, so the first call returns after the stop has started and the second after it
/// has completed.
pub(super) fn settle(consumer: &BaseConsumer<GroupContext>) {
    for _ in 0..2 {
        if let Err(error) = consumer.assignment() {
            consumer.context().log_failure(Level::Debug, "read the assignment", &error);
        }
    }
}

impl ClientContext for GroupContext {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, _: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
        self.link.token()
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        self.link.log(level.into(), facility, text);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        reason.clone_into(&mut self.reason.lock().unwrap_or_else(PoisonError::into_inner));
        self.link.log_error(&error, reason);
    }
}

impl ConsumerContext for GroupContext {
    fn rebalance(
        &self,
        consumer: &BaseConsumer<Self>,
        event: RDKafkaRespErr,
        partitions: &mut TopicPartitionList,
    ) {
        let done = if event == RDKafkaRespErr::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS {
            self.note(GroupChange::Assigned(names(partitions)));
            self.gained(consumer, partitions)
        } else {
            self.note(GroupChange::Revoked(names(partitions)));
            match consumer.rebalance_protocol() {
                RebalanceProtocol::Cooperative => consumer.incremental_unassign(partitions),
                _ => consumer.unassign(),
            }
        };
        if let Err(error) = done {
            self.log_failure(Level::Warn, "apply a rebalance", &error);
        }
        settle(consumer);
    }
}
