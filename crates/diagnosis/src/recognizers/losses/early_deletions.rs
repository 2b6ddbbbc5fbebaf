//! Finds the segments that retention deleted sooner than their topic's configs ask for.
//!
//! Retention deletes segments all day. A deletion is early only if the logs contradict its reason:
//! the segment was written more recently than its timestamps say, or the retention time is not the
//! topic's.

use std::collections::BTreeMap;

use history::broker::BrokerChange as Change;

use crate::causes::Cause;
use crate::evidence::broker_logs::{BrokerLogs, Event};
use crate::evidence::epochs::Epochs;
use crate::evidence::incarnations::incarnations;
use crate::finding::duration;
use crate::finding::{Basis, Conclusion, Diagnosis, Risk, Severity};

const RETENTION: &str = "retention.ms";
const HOUR_MS: i64 = 3_600_000;
const RECOVERY_MS: u64 = 60_000;
const DEFAULT_RETENTION_MS: i64 = 168 * HOUR_MS;

/// The deletion of one segment by `retention.ms`.
struct Deletion<'a> {
    event: &'a Event,
    base_offset: i64,
    limit_ms: Option<i64>,
    largest_timestamp_ms: Option<i64>,
}

/// Returns one finding for each cause in each of a partition's `incarnations`.
pub(crate) fn early_deletions<'a>(
    logs: &BrokerLogs<'a>,
    partition: &'a str,
    incarnations: &[Epochs<'a>],
) -> Vec<Risk> {
    let risks =
        causes(logs, partition, incarnations).into_iter().map(|(conclusion, first, last)| {
            let diagnosis = Diagnosis {
                offsets: last.map(|last| (first, last)),
                ..conclusion.into_diagnosis("early-deletion", Some(partition))
            };
            Risk { severity: Severity::Lost, first: Some(first), diagnosis }
        });
    risks.collect()
}

/// Returns the cause of an early deletion that removed `offset`.
pub(crate) fn logged_deletion<'a>(
    logs: &BrokerLogs<'a>,
    partition: &'a str,
    offset: i64,
) -> Option<Conclusion> {
    let mut found = causes(logs, partition, &incarnations(logs, partition)).into_iter();
    Some(found.find(|(_, first, last)| *first <= offset && Some(offset) <= *last)?.0)
}

/// A cause, with the first and last offset that it deleted.
type Deleted = (Conclusion, i64, Option<i64>);

fn causes<'a>(logs: &BrokerLogs<'a>, partition: &'a str, all: &[Epochs<'a>]) -> Vec<Deleted> {
    let previous = [None].into_iter().chain(all.iter().map(Some));
    let pairs = all.iter().zip(previous);
    pairs.flat_map(|(epochs, previous)| of_incarnation(logs, partition, epochs, previous)).collect()
}

/// `previous` belongs to a deleted topic of the same name.
fn of_incarnation<'a>(
    logs: &BrokerLogs<'a>,
    partition: &'a str,
    epochs: &Epochs<'a>,
    previous: Option<&Epochs>,
) -> Vec<Deleted> {
    // The start offsets of each node's own epochs, and all log start offsets.
    let mut led: BTreeMap<&str, BTreeMap<i64, &Event>> = BTreeMap::new();
    let mut log_starts: BTreeMap<i64, u64> = BTreeMap::new();
    let mut found: BTreeMap<Option<Cause>, (Conclusion, i64, i64)> = BTreeMap::new();
    let mut written_ms = None;
    for &event in &epochs.events {
        let node = event.value.node.as_str();
        match &event.value.change {
            Change::Leader { log_end, .. } => {
                led.entry(node).or_default().insert(*log_end, event);
            }
            Change::SegmentBackdated { modified_ms } => written_ms = Some(*modified_ms),
            Change::LogStart { offset, .. } => {
                log_starts.entry(*offset).or_insert(event.index);
            }
            &Change::SegmentDeleted { base_offset, ref config, limit, largest_timestamp_ms }
                if config == RETENTION =>
            {
                let deletion =
                    Deletion { event, base_offset, limit_ms: limit, largest_timestamp_ms };
                let written_ms = written_ms.take();
                let before = led.get(node).and_then(|it| it.range(..=base_offset).next_back());
                let conclusion = (deletion.undated(logs))
                    .or_else(|| deletion.inherited(logs, partition, previous?.deleted_at?))
                    .or_else(|| deletion.by_default_retention(logs, partition))
                    .or_else(|| deletion.expired_when_written(logs, written_ms?))
                    .or_else(|| deletion.backdated(before?.1));
                if let Some(conclusion) = conclusion {
                    let conclusion = conclusion.citing([event.index]);
                    let (_, first, last) = found.entry(conclusion.cause).or_insert((
                        conclusion,
                        base_offset,
                        base_offset,
                    ));
                    (*first, *last) = (base_offset.min(*first), base_offset.max(*last));
                }
            }
            _ => {}
        }
    }
    let deleted = found.into_values().map(|(conclusion, first, last_base)| {
        let start = log_starts.range(last_base.saturating_add(1)..).next();
        let conclusion = conclusion.citing(start.map(|(_, index)| *index));
        (conclusion, first, start.map(|(start, _)| start - 1))
    });
    deleted.collect()
}

impl<'a> Deletion<'a> {
    fn node(&self) -> &'a str {
        &self.event.value.node
    }

    fn action(&self) -> String {
        format!("Retention on {} deleted the segment at offset {}", self.node(), self.base_offset)
    }

    fn undated(&self, logs: &BrokerLogs) -> Option<Conclusion> {
        self.largest_timestamp_ms.filter(|it| *it == 0)?;
        let start = logs.start(self.node(), self.event.index);
        let crash = logs.crash(self.node(), self.event.index).filter(|it| Some(*it) > start);
        let (cause, reason) = match (crash, start) {
            (Some(_), _) => {
                (Cause::RetentionTimeIndexLost, "a power loss before the unclean start")
            }
            (None, Some(_)) => {
                (Cause::RetentionIndexNotClosed, "an I/O error during the last shutdown")
            }
            (None, None) => (Cause::LogStartOffsetAdvanced, "an earlier restart"),
        };
        let text = format!(
            "{}, because its largest timestamp was 0. Unless a producer set that timestamp, {reason} \
             left its time index unwritten.",
            self.action()
        );
        Some(Conclusion::new(cause, Basis::Inferred, text).citing(crash.or(start)))
    }

    /// Matches a retention time that was logged for the deleted topic, and not for the new one
    /// until the node restarted.
    fn inherited(
        &self,
        logs: &BrokerLogs<'a>,
        partition: &'a str,
        deleted_at: u64,
    ) -> Option<Conclusion> {
        let start = logs.start(self.node(), self.event.index).filter(|it| *it > deleted_at)?;
        // A restarted controller logs the old topic's configs again, so stop at the first restart.
        let old = logs.topic_config(partition, RETENTION, logs.first_start(deleted_at)?)?;
        let limit_ms = self.limit_ms.filter(|it| old.value.parse() == Ok(*it))?;
        let text = format!(
            "{} with retention.ms={limit_ms}. The logs show that value only for a deleted topic \
             with the same name, so the broker appears to have applied it after its restart.",
            self.action()
        );
        let conclusion = Conclusion::new(Cause::TopicInheritedConfigs, Basis::Inferred, text);
        (old.event.index < deleted_at)
            .then(|| conclusion.citing([old.event.index, deleted_at, start]))
    }

    /// Matches Kafka's default retention time on a broker that logged a longer one.
    fn by_default_retention(
        &self,
        logs: &BrokerLogs<'a>,
        partition: &'a str,
    ) -> Option<Conclusion> {
        let before = self.event.index;
        if self.limit_ms != Some(DEFAULT_RETENTION_MS)
            || logs.topic_config(partition, RETENTION, before).is_some()
        {
            return None;
        }
        let units = [
            ("log.retention.ms", 1),
            ("log.retention.minutes", 60_000),
            ("log.retention.hours", HOUR_MS),
        ];
        let (config, unit_ms) = units.into_iter().find_map(|(name, unit_ms)| {
            Some((logs.broker_config(Some(self.node()), name, before)?, unit_ms))
        })?;
        let configured_ms = config.value.parse::<i64>().ok()?.saturating_mul(unit_ms);
        let text = format!(
            "{} after Kafka's default of 7 days, although the broker logged {}={}. That is \
             expected only if the topic has its own retention.ms, which the logs do not show.",
            self.action(),
            config.name,
            config.value
        );
        let conclusion =
            Conclusion::new(Cause::RetentionBrokerConfigIgnored, Basis::Inferred, text);
        (!(0..=DEFAULT_RETENTION_MS).contains(&configured_ms))
            .then(|| conclusion.citing([config.event.index]))
    }

    /// Matches a segment whose file was modified long after its timestamps had expired.
    fn expired_when_written(&self, logs: &BrokerLogs, written_ms: i64) -> Option<Conclusion> {
        // Recovery after a long downtime modifies expired segments too.
        let (node, index) = (self.node(), self.event.index);
        if logs.started_ms(node, index).is_some_and(|ms| ms.abs_diff(written_ms) < RECOVERY_MS) {
            return None;
        }
        let age_ms = self.event.value.wall_ns.map(|ns| (ns / 1_000_000).saturating_sub(written_ms));
        let age = age_ms.and_then(|ms| u64::try_from(ms).ok()).map(duration);
        let text = format!(
            "{} with retention.ms={}, {} after it was last written (lastModifiedTime). Its \
             timestamps were already {} old then.",
            self.action(),
            self.limit_ms?,
            age.as_deref().unwrap_or("soon"),
            duration(written_ms.abs_diff(self.largest_timestamp_ms?))
        );
        Some(Conclusion::new(Cause::RetentionOldTimestamps, Basis::Inferred, text))
    }

    /// Matches a segment that was written after `leader`, less than half the retention time ago.
    fn backdated(&self, leader: &Event) -> Option<Conclusion> {
        let age_ms =
            i64::try_from(self.event.time_ns.checked_sub(leader.time_ns)? / 1_000_000).ok()?;
        // A shorter time could be explained by a producer's retries or a change of the time zone.
        let limit_ms = self.limit_ms.filter(|it| *it > 2 * HOUR_MS && age_ms < it / 2)?;
        let text = format!(
            "{} with retention.ms={limit_ms}, at most {age_ms} ms after its records were written. \
             Their timestamps must be older than that, or the broker's clock jumped.",
            self.action()
        );
        Some(
            Conclusion::new(Cause::RetentionOldTimestamps, Basis::Inferred, text)
                .citing([leader.index]),
        )
    }
}
