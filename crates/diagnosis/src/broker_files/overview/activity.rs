//! Counts the state changes of one partition. Several nodes log each of them, so they are
//! identified by epoch or by their effect.

use std::collections::{BTreeMap, BTreeSet};

use history::broker::BrokerChange as Change;
use history::topic_of;
use serde::Serialize;

use crate::broker_files::health::{Condition, Period};
use crate::broker_files::offset_resets::resets;
use crate::evidence::broker_logs::{BrokerLogs, Event};
use crate::evidence::epochs::Epochs;
use crate::evidence::faults::broker_id;
use crate::finding::Risk;

/// A shorter `retention.ms` deletes records before a restarted consumer is likely to read them.
const SHORT_RETENTION_MS: i64 = 3_600_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Activity {
    pub elections: usize,
    pub isr_shrinks: usize,
    pub truncations: usize,
    pub truncations_below_hw: usize,
    pub offline_periods: usize,
    /// The total length of the offline periods whose start and end are logged.
    pub offline_ms: u64,
    /// True if another period ended too.
    pub offline_is_lower_bound: bool,
    /// True if no leader was logged after the last offline period began.
    pub is_offline: bool,
    /// Findings about retention, and deletions by `DeleteRecords`, `retention.bytes` or a
    /// `retention.ms` of less than an hour.
    pub early_deletions: usize,
    /// The highest log start offset after such a deletion.
    pub deleted_before: Option<i64>,
    pub failed_fetchers: usize,
    /// Offset resets and truncations that consumers logged.
    pub consumer_resets: usize,
    /// The last deletion by `retention.bytes` or a short `retention.ms`: config, limit and event.
    #[serde(skip)]
    pub(super) tight_retention: Option<(String, i64, u64)>,
}

impl Activity {
    pub(super) fn of(logs: &BrokerLogs, partition: &str, all: &[Epochs], risks: &[Risk]) -> Self {
        let mut activity = Self::default();
        for epochs in all {
            activity.elections += elections(&epochs.events);
            activity.isr_shrinks += isr_shrinks(&epochs.events);
            activity.truncations += epochs.truncations.len();
            activity.truncations_below_hw +=
                epochs.truncations.iter().filter(|it| it.is_below_high_watermark()).count();
        }
        // Kafka Streams purges its repartition topics continuously.
        if !topic_of(partition).ends_with("-repartition") {
            activity.add_deletions(logs.of(partition));
        }
        let findings = risks.iter().filter(|it| it.diagnosis.anomaly == "early-deletion");
        activity.early_deletions = activity.early_deletions.max(findings.count());
        for change in logs.of(partition).iter().map(|event| &event.value.change) {
            activity.failed_fetchers += usize::from(*change == Change::FetcherFailed);
            activity.consumer_resets +=
                usize::from(matches!(change, Change::TruncationDetected { .. }));
        }
        // A consumer without a position is new, or has sought.
        let resets = resets(logs.of(partition));
        activity.consumer_resets += resets.iter().filter(|it| it.from.is_some()).count();
        activity
    }

    pub(super) const fn total(&self) -> usize {
        self.elections
            + self.isr_shrinks
            + self.truncations
            + self.offline_periods
            + self.early_deletions
            + self.failed_fetchers
            + self.consumer_resets
    }

    pub(super) fn add_period(&mut self, period: &Period) {
        if period.condition == Condition::Offline {
            self.offline_periods += 1;
            self.is_offline |= period.is_ongoing;
            if !period.is_ongoing {
                self.offline_ms += period.duration_ms;
                self.offline_is_lower_bound |= period.is_lower_bound;
            }
        }
    }

    fn add_deletions(&mut self, events: &[&Event]) {
        let (mut bases, mut requested, mut starts) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for event in events {
            match &event.value.change {
                Change::SegmentDeleted { base_offset, config, limit: Some(limit), .. }
                    if config == "retention.bytes" || *limit < SHORT_RETENTION_MS =>
                {
                    bases.insert(*base_offset);
                    self.tight_retention = Some((config.clone(), *limit, event.index));
                }
                Change::LogStart { offset, reason } => {
                    starts.insert(*offset);
                    requested.extend(reason.contains("delete records").then_some(*offset));
                }
                _ => {}
            }
        }
        self.early_deletions = bases.len() + requested.len();
        let after = bases.last().and_then(|base| starts.range(base.saturating_add(1)..).next());
        self.deleted_before = after.max(requested.last()).copied();
    }
}

/// Counts the epochs that have another leader than the previous one, or that follow a gap. Kafka
/// also increments the epoch for some ISR changes.
fn elections(events: &[&Event]) -> usize {
    let mut leaders: BTreeMap<i32, (Option<i32>, bool)> = BTreeMap::new();
    for event in events {
        match event.value.change {
            Change::Leader { epoch, .. } => {
                leaders.insert(epoch, (broker_id(&event.value.node), true));
            }
            Change::Elected { epoch, leader, .. } => {
                leaders.insert(epoch, (Some(leader), true));
            }
            // A follower that has restarted reports an old election, so this one may not count.
            Change::Follower { epoch, leader: leader @ Some(_), .. } => {
                leaders.entry(epoch).or_insert((leader, false));
            }
            _ => {}
        }
    }
    let mut previous = None;
    let elected = leaders.into_iter().filter(|&(epoch, (leader, is_new))| {
        match previous.replace((epoch, leader)) {
            Some((last, other)) => other != leader || (is_new && last + 1 < epoch),
            None => is_new && epoch > 0,
        }
    });
    elected.count()
}

/// Counts the messages after which the ISR lacked a previous member.
fn isr_shrinks(events: &[&Event]) -> usize {
    let mut current: Option<&[i32]> = None;
    let shrinks = events.iter().filter(|event| {
        let (isr, is_shrink) = match &event.value.change {
            Change::IsrShrinkRequested { isr, .. } => (isr, true),
            Change::Isr { isr } | Change::Leader { isr: Some(isr), .. } => (isr, false),
            _ => return false,
        };
        let previous = current.replace(isr);
        previous.map_or(is_shrink, |previous| previous.iter().any(|id| !isr.contains(id)))
    });
    shrinks.count()
}
