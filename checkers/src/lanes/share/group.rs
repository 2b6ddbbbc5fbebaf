//! The configs, sessions and resets of a share group, from which the terms for its records follow.

use std::collections::{BTreeMap, BTreeSet};

use history::Effect;
use history::internal::lane::ShareEvent;

use super::partition::{Conflict, Library, SharePartition, Terms};
use crate::lanes::conditions::Conditions;
use crate::lanes::log::Log;
use crate::lanes::metadata::Metadata;
use crate::lanes::rule::{Now, Rule};
use crate::lanes::transactions::Transactions;

/// Errors that a broker returns before it changes a config or a start offset.
const REJECTIONS: [&str; 4] =
    ["GROUP_ID_NOT_FOUND", "INVALID_CONFIG", "INVALID_REQUEST", "NON_EMPTY_GROUP"];
/// Errors that a broker returns before it acquires records.
const FETCH_REJECTIONS: [&str; 4] = [
    "COORDINATOR_NOT_AVAILABLE",
    "NOT_LEADER_OR_FOLLOWER",
    "UNKNOWN_TOPIC_ID",
    "UNKNOWN_TOPIC_OR_PARTITION",
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reset {
    OffsetAltered,
    /// The group or its offsets were deleted.
    StateDeleted,
}

impl Reset {
    const fn context(self) -> &'static str {
        match self {
            Self::OffsetAltered => "offset-altered",
            Self::StateDeleted => "state-deleted",
        }
    }
}

/// The other models of the lane.
pub(in super::super) struct Surroundings<'a> {
    pub(in super::super) metadata: &'a Metadata<'a>,
    pub(in super::super) logs: &'a BTreeMap<i32, Log>,
    pub(in super::super) transactions: &'a Transactions,
    pub(in super::super) conditions: Conditions<'a>,
}

#[derive(Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Unused,
    Started,
    Unsupported,
    Drained,
}

#[derive(Default)]
pub(in super::super) struct ShareGroup<'a> {
    stage: Stage,
    /// Every value that a config may have had. `None` is its default.
    configs: Vec<(&'a str, Option<&'a str>)>,
    /// The configs whose default every broker had replaced before the first member joined.
    overridden: BTreeSet<&'a str>,
    partitions: BTreeMap<i32, SharePartition>,
    /// By the session that held the lock. A broker releases the locks of a session that it has
    /// lost, so a conflict counts only once that session has proved to be alive.
    conflicts: BTreeMap<u32, Conflict>,
    library: Library,
    /// The fetches that failed with `UNKNOWN_SERVER_ERROR`.
    internal_errors: usize,
    /// An overloaded host can cause a failover without any fault.
    may_have_failed_over: bool,
    last_reset: Option<Reset>,
    /// True if any reset had no definite result.
    is_uncertain: bool,
    /// The index of the last event.
    index: Option<u64>,
}

fn suggests_failover(event: &ShareEvent) -> bool {
    match event {
        ShareEvent::FetchFailed { .. } => true,
        ShareEvent::Acknowledged { error: Some(error), .. } => error != "INVALID_RECORD_STATE",
        ShareEvent::Delivered(delivery) => {
            delivery.leader.is_some_and(|(epoch, _)| epoch > 0)
                || delivery.records.iter().any(|it| it.epoch > 0)
        }
        _ => false,
    }
}

impl<'a> ShareGroup<'a> {
    pub(in super::super) fn apply(
        &mut self,
        event: &'a ShareEvent,
        lane: &Surroundings<'_>,
        now: &mut Now,
    ) {
        self.index = Some(now.index);
        self.may_have_failed_over |= suggests_failover(event);
        match event {
            ShareEvent::Configured { error: Some(error), .. }
            | ShareEvent::Reset { error: Some(error), .. }
                if REJECTIONS.contains(&error.as_str()) => {}
            ShareEvent::Configured { name, value, error } => {
                self.configs.push((name, value.as_deref()));
                if self.stage == Stage::Unused && error.is_none() {
                    self.overridden.insert(name);
                }
            }
            &ShareEvent::Started { has_configs, library_members } => {
                (self.stage, self.library.members) = (Stage::Started, library_members);
                let faults = lane.conditions.history.faults();
                if !has_configs {
                    self.overridden.clear();
                } else if faults.with_effects(&[Effect::ReleaseChange]).next().is_some() {
                    // Release 4.2 ignores this group config.
                    self.overridden.remove("share.delivery.count.limit");
                }
            }
            ShareEvent::Unsupported => self.stage = Stage::Unsupported,
            ShareEvent::Drained => self.stage = Stage::Drained,
            ShareEvent::Delivered(delivery) => {
                self.confirm_session(delivery.session, now);
                let (partition, terms) = self.partition(delivery.partition, lane, now);
                let conflicts = partition.deliver(delivery, &terms, now);
                self.conflicts.extend(conflicts);
            }
            ShareEvent::FetchFailed { partition, error } => {
                // Without a fault, a broker's own exception must not use up deliveries.
                let may_acquire = if error == "UNKNOWN_SERVER_ERROR" {
                    self.internal_errors += 1;
                    lane.conditions.is_disturbed(now.time_ns, now.time_ns)
                } else {
                    !FETCH_REJECTIONS.contains(&error.as_str())
                };
                self.partitions.entry(*partition).or_default().fail_fetch(may_acquire);
            }
            ShareEvent::Acknowledged { session, partition, sent_ns, offsets, error } => {
                if matches!(error.as_deref(), None | Some("INVALID_RECORD_STATE")) {
                    self.confirm_session(*session, now);
                }
                let (partition, terms) = self.partition(*partition, lane, now);
                partition.acknowledge((*session, *sent_ns), offsets, error.is_none(), &terms, now);
            }
            &ShareEvent::Closed { session, was_alive } => {
                if was_alive {
                    self.confirm_session(session, now);
                }
                self.library.closes_ns.push(now.time_ns);
            }
            ShareEvent::Reset { start, error } => {
                self.is_uncertain |= error.is_some();
                self.last_reset =
                    Some(if start.is_some() { Reset::OffsetAltered } else { Reset::StateDeleted });
                if let Some((partition, offset)) = *start {
                    self.partitions.entry(partition).or_default().reset(Some((offset, now.index)));
                } else {
                    self.partitions.values_mut().for_each(|it| it.reset(None));
                }
            }
            &ShareEvent::StartOffset { partition, offset } => {
                let (partition, terms) = self.partition(partition, lane, now);
                partition.check_start(offset, &terms, now);
            }
        }
    }

    fn confirm_session(&mut self, session: u32, now: &mut Now) {
        if let Some(Conflict { index, text }) = self.conflicts.remove(&session) {
            now.report(Rule::ShareLockBroken, Some(index), text);
        }
    }

    /// Returns every value that a config may have had. `None` is an unknown default.
    fn values<'b>(&'b self, name: &str, metadata: &Metadata<'b>) -> Vec<Option<&'b str>> {
        let set = self.configs.iter().filter(|it| it.0 == name).map(|it| it.1);
        let mut values: Vec<_> = set.collect();
        if values.contains(&None) || !self.overridden.contains(name) {
            let default = format!("group.{name}");
            values.retain(Option::is_some);
            values.extend(metadata.defaults.iter().map(|it| it.get(&default).map(String::as_str)));
            values.extend(metadata.defaults.is_empty().then_some(None));
        }
        values
    }

    fn partition<'b>(
        &'b mut self,
        partition: i32,
        lane: &Surroundings<'b>,
        now: &Now,
    ) -> (&'b mut SharePartition, Terms<'b>) {
        let &Surroundings { metadata, logs, transactions, conditions } = lane;
        let range = |name| {
            let numbers = self.values(name, metadata).into_iter().map(|it| it?.parse::<i64>().ok());
            numbers.fold((i64::MAX, 0), |(min, max), it| {
                (min.min(it.unwrap_or(0)), it.unwrap_or(i64::MAX).max(max))
            })
        };
        let is_always =
            |name, value| self.values(name, metadata).iter().all(|it| *it == Some(value));
        let terms = Terms {
            partition,
            log: logs.get(&partition),
            cleanup: metadata.cleanup(),
            transactions,
            conditions,
            library: &self.library,
            limits: range("share.delivery.count.limit"),
            lock_ms: range("share.record.lock.duration.ms").0,
            first: is_always("share.auto.offset.reset", "earliest").then_some(0),
            is_read_committed: is_always("share.isolation.level", "read_committed"),
            is_uncertain: self.is_uncertain,
            is_calm: !self.may_have_failed_over
                && !metadata.moves.contains_key(&partition)
                && !conditions.is_disturbed(0, now.time_ns),
        };
        (self.partitions.entry(partition).or_default(), terms)
    }

    /// Forgets the state of a deleted topic.
    pub(in super::super) fn delete_topic(&mut self) {
        self.partitions.clear();
    }

    /// Returns true if the current event is one of the share group's.
    pub(in super::super) fn has_event(&self, now: &Now) -> bool {
        self.index == Some(now.index)
    }

    pub(in super::super) fn has_deleted_state(&self) -> bool {
        self.last_reset == Some(Reset::StateDeleted)
    }

    pub(in super::super) fn may_start_by_duration(&self) -> bool {
        let mut strategies = self.configs.iter().filter(|it| it.0 == "share.auto.offset.reset");
        strategies.any(|it| it.1.is_some_and(|value| value.starts_with("by_duration")))
    }

    pub(in super::super) fn context(
        &self,
        rule: Rule,
        compacted: Option<String>,
    ) -> Option<String> {
        let filters = self.configs.contains(&("share.isolation.level", Some("read_committed")));
        let error =
            (filters && self.internal_errors > 0).then(|| "read-committed-error".to_owned());
        let reset = self.last_reset.map(|it| it.context().to_owned());
        // Progress depends on the log's current gaps, and the other rules on the group's past.
        error.or(if rule == Rule::ShareStuck { compacted.or(reset) } else { reset.or(compacted) })
    }

    /// Returns the evidence that is missing.
    pub(in super::super) fn gap(&self) -> Option<String> {
        let gap = match self.stage {
            Stage::Unsupported => "the cluster has no share groups",
            Stage::Started if !self.partitions.is_empty() => "its share group was not drained",
            _ => return None,
        };
        Some(gap.to_owned())
    }
}
