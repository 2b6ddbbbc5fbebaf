//! Records and committed offsets that a broker may remove through `DeleteRecords`, retention or
//! compaction.

use std::collections::BTreeMap;

use history::{At, ExtraValue, History, KeyLog, Operation, Retention, Sent};

use crate::compaction::{compactable, tombstone_retention_ms};
use crate::faults::clocks_jumped;

/// The tolerance applied to a record's age. Record timestamps have millisecond resolution and come
/// from the wall clock, while the history uses the monotonic clock.
const TIMESTAMP_TOLERANCE_MS: u64 = 100;

#[derive(Clone, Copy, Debug)]
struct DeleteRecords {
    requested_ns: u64,
    before: i64,
}

/// The removals permitted on one partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Removal {
    deletions: Vec<DeleteRecords>,
    /// Age at which `retention.ms` permits deleting a record.
    max_age_ns: Option<u64>,
    /// Offset below which `retention.bytes` may have deleted records.
    oversize_before: i64,
    /// See [`compactable`].
    compactable: BTreeMap<u32, u64>,
}

impl Removal {
    /// Returns true if `DeleteRecords` was requested for `offset` by `time_ns`.
    pub(crate) fn is_requested(&self, offset: i64, time_ns: u64) -> bool {
        self.deletions
            .iter()
            .any(|request| request.requested_ns <= time_ns && offset < request.before)
    }

    /// Returns true if the record that `send` wrote at `offset` may be gone by `time_ns`.
    pub(crate) fn permits(&self, offset: i64, send: Option<&Operation>, time_ns: u64) -> bool {
        let age_ns = time_ns.saturating_sub(send.map_or(0, |send| send.invoked_ns));
        self.is_requested(offset, time_ns)
            || self.max_age_ns.is_some_and(|max| age_ns >= max)
            || offset < self.oversize_before
            || send.is_some_and(|send| self.may_compact(send, time_ns))
    }

    /// Permits compaction to remove the records of `send` at any time.
    pub(crate) fn permit_compaction(&mut self, send: &Operation) {
        self.compactable.insert(send.invoked, 0);
    }

    /// Returns true if compaction may have removed the record of `send` by `time_ns`.
    pub(crate) fn may_compact(&self, send: &Operation, time_ns: u64) -> bool {
        self.compactable.get(&send.invoked).is_some_and(|from_ns| *from_ns <= time_ns)
    }
}

/// The removals permitted in a history.
pub(crate) struct Removals<'a> {
    history: &'a History,
    deletions: BTreeMap<&'a str, Vec<DeleteRecords>>,
    clocks_jumped: bool,
}

impl<'a> Removals<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        let mut deletions: BTreeMap<&str, Vec<DeleteRecords>> = BTreeMap::new();
        for At { value, .. } in &history.extra {
            if let ExtraValue::Deleted { partition, asked_ns, before } = value {
                let request = DeleteRecords { requested_ns: *asked_ns, before: *before };
                deletions.entry(partition).or_default().push(request);
            }
        }
        Self { history, deletions, clocks_jumped: clocks_jumped(history) }
    }

    pub(crate) fn of(&self, partition: &str, log: &KeyLog) -> Removal {
        let deletions = self.deletions.get(partition).cloned().unwrap_or_default();
        let Some(config) = &self.history.run_config else {
            return Removal { deletions, ..Removal::default() };
        };
        let topic = partition.rsplit_once('-').map_or(partition, |(topic, _)| topic);
        // Brokers apply a config change at different times, so the shortest retention counts.
        let changes = self.history.retention.iter().filter(|change| change.topic == topic);
        let retention =
            changes.map(|change| change.retention).fold(config.retention, Retention::shortest);
        let compactable = tombstone_retention_ms(self.history, topic)
            .map_or_else(BTreeMap::new, |ms| {
                compactable(self.history, partition, log, max_age_ns(ms, self.clocks_jumped))
            });
        let max_age_ns = retention.ms.map(|ms| max_age_ns(ms, self.clocks_jumped));
        let oversize_before = retention.bytes.map_or(0, |bytes| {
            let min_records = bytes / config.max_record_bytes.max(1);
            max_log_end(log).saturating_sub_unsigned(min_records)
        });
        Removal { deletions, max_age_ns, oversize_before, compactable }
    }
}

/// Returns the age from which a broker may expire data under a retention of `ms`.
const fn max_age_ns(ms: u64, clocks_jumped: bool) -> u64 {
    // A broker whose clock jumped ahead expires data early.
    let ms = if clocks_jumped && ms < Retention::DEFAULT_MS { 0 } else { ms };
    ms.saturating_sub(TIMESTAMP_TOLERANCE_MS).saturating_mul(1_000_000)
}

/// The age from which `offsets.retention.minutes` permits deleting a committed offset. The history
/// does not show when a group became empty, so the age counts from the commit.
#[derive(Clone, Copy)]
pub(crate) struct OffsetRetention {
    max_age_ns: u64,
}

impl OffsetRetention {
    pub(crate) fn new(history: &History) -> Self {
        let ms = history.run_config.as_ref().and_then(|config| config.offsets_retention_ms);
        Self { max_age_ns: ms.map_or(u64::MAX, |ms| max_age_ns(ms, clocks_jumped(history))) }
    }

    pub(crate) const fn may_have_expired(self, commit_sent_ns: u64, fetched_ns: u64) -> bool {
        fetched_ns.saturating_sub(commit_sent_ns) >= self.max_age_ns
    }
}

/// Returns an upper bound on the log end offset, by assuming that every send without a known offset
/// was appended after the highest known one.
fn max_log_end(log: &KeyLog) -> i64 {
    let polled = log.records.iter().map(|(offset, _)| *offset);
    let highest = log.sends.iter().filter_map(Sent::offset).chain(polled).max().unwrap_or(-1);
    let unplaced = log.sends.iter().filter(|sent| sent.offset().is_none()).count() as u64;
    highest.saturating_add_unsigned(unplaced + 1)
}
