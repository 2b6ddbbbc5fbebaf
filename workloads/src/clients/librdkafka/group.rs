//! The consumer context: rebalance callbacks, offset commits and log forwarding.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use history::ObserverEvent;
use history::{CommitPhase, CommitValue, CommittedValue, Rebalance, RebalanceKind};
use rdkafka::client::OAuthToken;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, RebalanceProtocol};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::types::RDKafkaRespErr;
use rdkafka::{ClientContext, Offset, TopicPartitionList};

use super::{logs, oauth};
use crate::shared::journal::Journal;
use crate::shared::partitions::PartitionTable;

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

/// Records rebalances and chooses the start offsets of newly assigned partitions.
pub(crate) struct GroupContext {
    group: String,
    keys: Arc<PartitionTable>,
    /// Whether the group commits offsets and resumes from them.
    commits: bool,
    /// Read the next assignment from the beginning, ignoring committed offsets.
    from_beginning: AtomicBool,
    log: Mutex<Vec<Rebalance>>,
    /// librdkafka's description of the last error, which the poll's result omits.
    reason: Mutex<String>,
    /// Whether a commit is in flight.
    commit_open: AtomicBool,
    journal: Arc<Journal>,
}

impl GroupContext {
    pub(crate) fn new(
        group: &str,
        journal: &Arc<Journal>,
        keys: &Arc<PartitionTable>,
        commits: bool,
        from_beginning: bool,
    ) -> Self {
        Self {
            group: group.to_owned(),
            keys: Arc::clone(keys),
            commits,
            from_beginning: AtomicBool::new(from_beginning),
            log: Mutex::default(),
            reason: Mutex::default(),
            commit_open: AtomicBool::new(false),
            journal: Arc::clone(journal),
        }
    }

    pub(crate) fn is_commit_open(&self) -> bool {
        self.commit_open.load(Ordering::Relaxed)
    }

    /// Records a phase of commit `id` in the history.
    fn record_commit(&self, id: u64, phase: CommitPhase, offsets: &TopicPartitionList) {
        let elements = offsets.elements();
        let committed_offsets = elements.iter().filter_map(|element| match element.offset() {
            Offset::Offset(offset) => {
                let key = self.keys.key(element.topic(), element.partition());
                Some((key.to_string(), offset))
            }
            _ => None,
        });
        let value = CommitValue {
            id,
            group: self.group.clone(),
            phase,
            offsets: committed_offsets.collect(),
        };
        self.journal.observe(ObserverEvent::Commit(value));
    }

    /// Commits `offsets` in the background, so that an unavailable coordinator does not block polls
    /// during a fault.
    ///
    /// librdkafka's asynchronous commit does not report its result to clients that use the event
    /// API, as these do. A thread therefore commits synchronously, bounded by the session and
    /// request timeouts.
    pub(crate) fn commit(consumer: &Arc<BaseConsumer<Self>>, offsets: TopicPartitionList) {
        let context = consumer.context();
        let id = context.journal.fresh_commit();
        context.record_commit(id, CommitPhase::Asked, &offsets);
        context.commit_open.store(true, Ordering::Relaxed);
        let waiting = thread::Builder::new().name(format!("commit-{id}")).spawn({
            let consumer = Arc::clone(consumer);
            move || {
                let result = consumer.commit(&offsets, CommitMode::Sync);
                consumer.context().ended(id, result, &offsets);
            }
        });
        if let Err(error) = waiting {
            tracing::warn!(%error, "cannot start a thread for an offset commit");
            context.commit_open.store(false, Ordering::Relaxed);
        }
    }

    /// Records the outcome of a commit.
    fn ended(&self, id: u64, result: KafkaResult<()>, offsets: &TopicPartitionList) {
        let phase = match result {
            Ok(()) => CommitPhase::Acknowledged,
            Err(error) => {
                tracing::debug!(%error, "offset commit failed");
                self.journal.live().failed_commits.fetch_add(1, Ordering::Relaxed);
                CommitPhase::Unknown
            }
        };
        self.record_commit(id, phase, offsets);
        self.commit_open.store(false, Ordering::Relaxed);
    }

    /// The rebalances since the last call.
    pub(crate) fn take_rebalances(&self) -> Vec<Rebalance> {
        std::mem::take(&mut *self.log.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn take_reason(&self) -> String {
        std::mem::take(&mut *self.reason.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn note(&self, event: RebalanceKind, partitions: &TopicPartitionList) {
        let keys = partitions
            .elements()
            .iter()
            .map(|element| self.keys.key(element.topic(), element.partition()))
            .collect();
        let mut log = self.log.lock().unwrap_or_else(PoisonError::into_inner);
        log.push(Rebalance { event, keys });
    }

    /// Resumes from the committed offsets and records them. The coordinator has just completed a
    /// rebalance, so the offsets cannot come from one that was deposed long ago.
    fn resume(
        &self,
        consumer: &BaseConsumer<Self>,
        partitions: &mut TopicPartitionList,
    ) -> KafkaResult<()> {
        let asked_ns = self.journal.now_ns();
        let committed = start_where_committed(consumer, partitions, FIRST)?;
        let offsets = committed_by_key(&self.keys, &committed)?;
        let value = CommittedValue { group: self.group.clone(), asked_ns, offsets };
        self.journal.observe(ObserverEvent::Committed(value));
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
            tracing::debug!(%error, "cannot fetch committed offsets yet");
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
    let places: Vec<(String, i32)> = partitions
        .elements()
        .iter()
        .map(|element| (element.topic().to_owned(), element.partition()))
        .collect();
    let until = Instant::now() + OFFSET_FETCH_TIMEOUT;
    for (topic, partition) in places {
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
pub(crate) fn fetch_committed(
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

/// Converts an `OffsetFetch` result to a map by partition, with `None` for partitions without a
/// commit. Fails if any partition has an error.
pub(crate) fn committed_by_key(
    keys: &PartitionTable,
    committed: &TopicPartitionList,
) -> KafkaResult<BTreeMap<String, Option<i64>>> {
    let elements = committed.elements();
    elements
        .iter()
        .map(|element| {
            element.error()?;
            let offset = match element.offset() {
                Offset::Offset(offset) => Some(offset),
                _ => None,
            };
            let key = keys.key(element.topic(), element.partition());
            Ok((key.to_string(), offset))
        })
        .collect()
}

/// Waits until librdkafka has applied the last assignment change.
///
/// librdkafka stops partitions asynchronously, and aborts the process if a second change affects a
/// partition that is still stopping (`rktp->rktp_started`, seen in 2.12.1). Its main thread serves
/// one queue in order, so the first call returns after the stop has started and the second after it
/// has completed.
pub(crate) fn settle(consumer: &BaseConsumer<GroupContext>) {
    for _ in 0..2 {
        if let Err(error) = consumer.assignment() {
            tracing::debug!(%error, "cannot read the assignment");
        }
    }
}

impl ClientContext for GroupContext {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, _: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
        oauth::token()
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        logs::line(level, facility, text);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        reason.clone_into(&mut self.reason.lock().unwrap_or_else(PoisonError::into_inner));
        logs::error(&error, reason);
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
            self.note(RebalanceKind::Assign, partitions);
            self.gained(consumer, partitions)
        } else {
            self.note(RebalanceKind::Revoke, partitions);
            match consumer.rebalance_protocol() {
                RebalanceProtocol::Cooperative => consumer.incremental_unassign(partitions),
                _ => consumer.unassign(),
            }
        };
        if let Err(error) = done {
            tracing::warn!(%error, "cannot apply a rebalance");
        }
        settle(consumer);
    }
}
