//! The configs, sessions and resets of a share group, from which the terms for its records follow.

use std::collections::{BTreeMap, BTreeSet};

use history::fault::Moment;
use history::lane::ShareEvent;

use super::partition::{Conflict, Isolation, Library, SharePartition, Terms};
use crate::lanes::log::Log;
use crate::lanes::rules::broken::{Broken, Now};
use crate::lanes::rules::conditions::Conditions;
use crate::lanes::rules::rule::Rule;
use crate::lanes::topic::metadata::Metadata;
use crate::lanes::transactions::Transactions;
use crate::model::permissions::Act;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::lane_report::LaneGap;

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
const DELIVERY_LIMIT: &str = "share.delivery.count.limit";
const ISOLATION: &str = "share.isolation.level";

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
pub(crate) struct Surroundings<'a> {
    pub(crate) metadata: &'a Metadata<'a>,
    pub(crate) logs: &'a BTreeMap<i32, Log>,
    pub(crate) transactions: &'a Transactions,
    pub(crate) conditions: Conditions<'a>,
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
pub(crate) struct ShareGroup<'a> {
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
    /// The partition and index of each fetch that failed with `UNKNOWN_SERVER_ERROR`.
    internal_errors: Vec<(i32, u64)>,
    /// The first event.
    pub(crate) started: Option<Moment>,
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
    pub(crate) fn apply(&mut self, event: &'a ShareEvent, lane: &Surroundings<'_>, now: &mut Now) {
        self.index = Some(now.index);
        self.started.get_or_insert(Moment { index: now.index, time_ns: now.time_ns });
        if lane.conditions.permits(Act::IgnoreConfig, now.time_ns, now.time_ns) {
            // Release 4.2 ignores this group config.
            self.overridden.remove(DELIVERY_LIMIT);
        }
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
                if !has_configs {
                    self.overridden.clear();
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
            ShareEvent::FetchFailed { partition, error, has_response } => {
                // Without a fault, a broker's own exception must not use up deliveries.
                let may_acquire = if error == "UNKNOWN_SERVER_ERROR" {
                    self.internal_errors.push((*partition, now.index));
                    lane.conditions.permits(Act::FailOver, now.time_ns, now.time_ns)
                } else {
                    !FETCH_REJECTIONS.contains(&error.as_str())
                };
                let until = if *has_response { now.index } else { u64::MAX };
                let partition = self.partitions.entry(*partition).or_default();
                partition.fail_fetch(may_acquire.then_some(until));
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
        now: &mut Now,
    ) -> (&'b mut SharePartition, Terms<'b>) {
        now.partition = Some(partition);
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
            configs: metadata.cleanup_configs(),
            transactions,
            conditions,
            library: &self.library,
            limits: range(DELIVERY_LIMIT),
            lock_ms: range("share.record.lock.duration.ms").0,
            first: is_always("share.auto.offset.reset", "earliest").then_some(0),
            isolation: match (is_always(ISOLATION, "read_committed"), self.may_filter()) {
                (true, _) => Isolation::ReadCommitted,
                (_, true) => Isolation::Either,
                _ => Isolation::ReadUncommitted,
            },
            is_uncertain: self.is_uncertain,
            is_calm: self.is_calm(Some(partition), metadata, conditions, now),
        };
        (self.partitions.entry(partition).or_default(), terms)
    }

    /// Forgets the state of a deleted topic.
    pub(crate) fn delete_topic(&mut self) {
        self.partitions.clear();
    }

    /// Returns true if the current event is one of the share group's.
    pub(crate) fn has_event(&self, now: &Now) -> bool {
        self.index == Some(now.index)
    }

    pub(crate) fn has_deleted_state(&self) -> bool {
        self.last_reset == Some(Reset::StateDeleted)
    }

    pub(crate) fn may_start_by_duration(&self) -> bool {
        let mut strategies = self.configs.iter().filter(|it| it.0 == "share.auto.offset.reset");
        strategies.any(|it| it.1.is_some_and(|value| value.starts_with("by_duration")))
    }

    /// Returns true if `read_committed` was ever requested. It is not the default.
    fn may_filter(&self) -> bool {
        self.configs.contains(&(ISOLATION, Some("read_committed")))
    }

    /// Returns true if a `read_committed` fetch failed in the broker while it may have held the record.
    pub(crate) fn follows_filter_error(&self, broken: &Broken) -> bool {
        let is_its = |&(partition, index): &(i32, u64)| {
            broken.partition.is_none_or(|it| it == partition) && broken.earlier < Some(index)
        };
        self.may_filter() && self.internal_errors.iter().any(is_its)
    }

    /// Returns true if no permission, reassignment or error suggests that a coordinator has moved
    /// since the group's first event, or the leader of `partition`, or else of any partition.
    pub(crate) fn is_calm(
        &self,
        partition: Option<i32>,
        metadata: &Metadata<'_>,
        conditions: Conditions<'_>,
        now: &Now,
    ) -> bool {
        let since_ns = self.started.map_or(0, |it| it.time_ns);
        !self.may_have_failed_over
            && metadata.moves.keys().all(|it| partition.is_some_and(|own| own != *it))
            && !conditions.permits(Act::FailOver, since_ns, now.time_ns)
    }

    /// Returns the context of the last reset.
    pub(crate) fn last_reset(&self) -> Option<&'static str> {
        self.last_reset.map(Reset::context)
    }

    /// Returns the evidence that is missing.
    pub(crate) fn gap(&self) -> Option<LaneGap> {
        let (origin, reason) = match self.stage {
            Stage::Unsupported => (GapOrigin::Test, "the cluster has no share groups"),
            Stage::Started if !self.partitions.is_empty() => {
                (GapOrigin::Unexplained, "its share group was not drained")
            }
            _ => return None,
        };
        Some(LaneGap::new(origin, reason))
    }
}
