//! A member of a consumer group, and its reconciliation with the target assignment.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regex_lite::{Regex, RegexBuilder};
use replication::types::TopicId;
use tokio::time::Instant;

use super::re2;

/// The member epoch of a heartbeat that joins the group.
pub(crate) const JOIN_EPOCH: i32 = 0;
/// The member epoch of a static member that has left and intends to return.
pub(crate) const STATIC_LEAVE_EPOCH: i32 = -2;
/// Memory limit for a compiled regular expression.
const MAX_REGEX_BYTES: usize = 256 * 1024;

/// Topic IDs with partition indexes.
pub(crate) type Partitions = BTreeSet<(TopicId, i32)>;

/// The member epoch in which each partition was assigned to a member (KIP-1251).
pub(crate) type AssignmentEpochs = BTreeMap<(TopicId, i32), i32>;

/// Groups partitions by topic, as requests and records list them.
pub(crate) fn by_topic(partitions: &Partitions) -> BTreeMap<TopicId, Vec<i32>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for (topic, index) in partitions {
        topics.entry(*topic).or_default().push(*index);
    }
    topics
}

/// A regular expression that must match a whole topic name or transactional ID.
#[derive(Clone, Debug)]
pub(crate) struct Pattern {
    pub(crate) source: String,
    regex: Regex,
}

impl Pattern {
    /// Returns `None` if `source` is invalid or too large.
    pub(crate) fn new(source: &str) -> Option<Self> {
        let compile = |text: &str| RegexBuilder::new(text).size_limit(MAX_REGEX_BYTES).build().ok();
        let translated = re2::translate(source);
        // The enclosing group would balance an invalid expression such as `a)(b`.
        compile(&translated)?;
        Some(Self { source: source.to_owned(), regex: compile(&format!("^(?:{translated})$"))? })
    }

    pub(crate) fn matches(&self, name: &str) -> bool {
        self.regex.is_match(name)
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

/// A validated ConsumerGroupHeartbeat request. `None` means unchanged since the last one.
#[derive(Clone, Debug, Default)]
pub(crate) struct Heartbeat {
    pub(crate) member_id: String,
    pub(crate) epoch: i32,
    pub(crate) instance_id: Option<String>,
    pub(crate) rack_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(crate) rebalance_timeout_ms: Option<i32>,
    pub(crate) topics: Option<BTreeSet<String>>,
    /// An empty expression ends the subscription by expression.
    pub(crate) pattern: Option<Pattern>,
    pub(crate) assignor: Option<String>,
    pub(crate) owned: Option<Partitions>,
}

impl Heartbeat {
    /// Returns true if the member may still own one of `partitions`.
    fn may_own_any(&self, partitions: &Partitions) -> bool {
        !partitions.is_empty() && self.owned.as_ref().is_none_or(|it| !it.is_disjoint(partitions))
    }

    /// Clients send every field when they join, and after an error.
    fn is_full(&self) -> bool {
        self.rebalance_timeout_ms.is_some() && self.owned.is_some()
    }
}

/// What a member has declared about itself.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct MemberMetadata {
    pub(crate) instance_id: Option<String>,
    pub(crate) rack_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(crate) topics: BTreeSet<String>,
    pub(crate) pattern: Option<Pattern>,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) assignor: Option<String>,
}

impl MemberMetadata {
    /// Returns the metadata after `heartbeat`. A join keeps nothing from before.
    pub(super) fn updated(&self, heartbeat: &Heartbeat) -> Self {
        let old = if heartbeat.epoch == JOIN_EPOCH { Self::default() } else { self.clone() };
        let new = heartbeat.clone();
        Self {
            instance_id: new.instance_id.or(old.instance_id),
            rack_id: new.rack_id.or(old.rack_id),
            client_id: new.client_id,
            client_host: new.client_host,
            topics: new.topics.unwrap_or(old.topics),
            pattern: new.pattern.or(old.pattern).filter(|pattern| !pattern.source.is_empty()),
            rebalance_timeout_ms: new.rebalance_timeout_ms.unwrap_or(old.rebalance_timeout_ms),
            assignor: new.assignor.or(old.assignor),
        }
    }

    /// Returns true if both lead to the same target assignment.
    pub(super) fn has_same_subscription(&self, other: &Self) -> bool {
        self.topics == other.topics
            && self.pattern == other.pattern
            && self.assignor == other.assignor
    }

    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        self.topics.contains(topic) || self.pattern.as_ref().is_some_and(|it| it.matches(topic))
    }

    fn rebalance_timeout(&self) -> Duration {
        Duration::from_millis(u64::try_from(self.rebalance_timeout_ms).unwrap_or(0))
    }
}

/// A member's progress towards its target assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CurrentAssignment {
    pub(crate) epoch: i32,
    /// The epoch that the member still has if it missed the last response.
    pub(crate) previous_epoch: i32,
    pub(crate) assigned: Partitions,
    /// Partitions that the member must release before its epoch advances.
    pub(crate) revoking: Partitions,
    /// Has an entry for each partition in `assigned` and `revoking`, and no other.
    pub(crate) held_since: AssignmentEpochs,
    /// True while other members hold partitions of this member's target.
    pub(crate) awaits_release: bool,
}

impl CurrentAssignment {
    /// Iterates over the partitions that no other member may receive.
    pub(super) fn held(&self) -> impl Iterator<Item = &(TopicId, i32)> {
        self.assigned.iter().chain(&self.revoking)
    }

    pub(super) fn is_reconciled(&self, assignment_epoch: i32) -> bool {
        self.epoch == assignment_epoch && self.revoking.is_empty() && !self.awaits_release
    }

    /// G3: accepts the member's epoch. After a lost response, also accepts the previous one if the
    /// member owns nothing that it should have released.
    pub(super) fn accepts_epoch(&self, heartbeat: &Heartbeat) -> bool {
        let is_held =
            |it: &(TopicId, i32)| self.assigned.contains(it) || self.revoking.contains(it);
        let missed_response = heartbeat.epoch == self.previous_epoch
            && heartbeat.epoch < self.epoch
            && heartbeat.owned.as_ref().is_some_and(|owned| owned.iter().all(is_held));
        heartbeat.epoch == self.epoch || missed_response
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) metadata: MemberMetadata,
    pub(crate) target: Partitions,
    pub(crate) current: CurrentAssignment,
    pub(super) session_deadline: Instant,
    /// When the last revocation began.
    revoking_since: Instant,
    /// True if the member has reported that it owns exactly its assigned partitions.
    is_acknowledged: bool,
}

impl Member {
    /// Creates a member without subscription or assignment.
    pub(super) fn new(now: Instant, session_timeout: Duration) -> Self {
        Self {
            metadata: MemberMetadata::default(),
            target: Partitions::new(),
            current: CurrentAssignment::default(),
            session_deadline: now + session_timeout,
            revoking_since: now,
            is_acknowledged: false,
        }
    }

    /// Returns when the member is removed, unless it sends a heartbeat and completes its revocation.
    pub(super) fn deadline(&self) -> Instant {
        if self.current.revoking.is_empty() {
            return self.session_deadline;
        }
        self.session_deadline.min(self.revoking_since + self.metadata.rebalance_timeout())
    }

    /// G1, G2: moves one step towards the target. `others` are the group's other members.
    pub(super) fn reconcile<'a>(
        &mut self,
        heartbeat: &Heartbeat,
        assignment_epoch: i32,
        others: impl Iterator<Item = &'a Self>,
        now: Instant,
    ) {
        let current = &self.current;
        if current.is_reconciled(assignment_epoch) || heartbeat.may_own_any(&current.revoking) {
            return;
        }
        let mut next = CurrentAssignment {
            epoch: current.epoch,
            previous_epoch: heartbeat.epoch,
            assigned: &current.assigned & &self.target,
            revoking: &current.assigned - &self.target,
            ..CurrentAssignment::default()
        };
        if heartbeat.may_own_any(&next.revoking) {
            self.revoking_since = now;
        } else {
            let mut free = &self.target - &next.assigned;
            for held in others.flat_map(|other| other.current.held()) {
                next.awaits_release |= free.remove(held);
            }
            next.assigned.append(&mut free);
            next.revoking.clear();
            next.epoch = assignment_epoch;
        }
        let since =
            |partition: &_| current.held_since.get(partition).copied().unwrap_or(next.epoch);
        next.held_since = next.held().map(|partition| (*partition, since(partition))).collect();
        self.is_acknowledged &= next.assigned == current.assigned;
        self.current = next;
    }

    /// Returns the assignment for the response to `heartbeat`. It is repeated until the member
    /// acknowledges it, because responses can be lost.
    pub(super) fn assignment_to_send(&mut self, heartbeat: &Heartbeat) -> Option<Partitions> {
        if let Some(owned) = &heartbeat.owned {
            self.is_acknowledged = *owned == self.current.assigned;
        }
        (!self.is_acknowledged || heartbeat.is_full()).then(|| self.current.assigned.clone())
    }
}
