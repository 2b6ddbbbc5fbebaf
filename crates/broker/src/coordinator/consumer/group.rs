//! A consumer group: membership, epochs and the target assignment.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_protocol::ResponseError;
use replication::types::TopicId;
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use super::assignors::{Subscriber, TopicSizes, assign};
use super::member::{Heartbeat, JOIN_EPOCH, Member, Partitions, STATIC_LEAVE_EPOCH};

/// An error code with its message.
pub(crate) type Rejection = (ResponseError, &'static str);

const UNKNOWN_MEMBER: Rejection =
    (ResponseError::UnknownMemberId, "the member is not in the group");
const FENCED_INSTANCE: Rejection =
    (ResponseError::FencedInstanceId, "the instance ID does not belong to this member ID");

/// The cluster's topics.
pub(crate) trait Topics {
    /// Returns a number that changes whenever the topics may have changed.
    fn version(&self) -> u64;
    fn names(&self) -> Vec<String>;
    /// Returns a topic's ID and partition count.
    fn find(&self, name: &str) -> Option<(TopicId, i32)>;
}

/// The inputs of a decision, other than the group and the request.
pub(crate) struct Context<'a> {
    pub(crate) now: Instant,
    pub(crate) session_timeout: Duration,
    pub(crate) max_size: usize,
    /// The enabled assignors, starting with the default.
    pub(crate) assignors: &'a [&'static str],
    pub(crate) topics: &'a dyn Topics,
}

/// The result of an accepted heartbeat.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Accepted {
    pub(crate) epoch: i32,
    /// `None` if the member already has its assignment.
    pub(crate) assignment: Option<Partitions>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ConsumerGroup {
    pub(crate) epoch: i32,
    /// The group epoch for which the members' targets were computed.
    pub(crate) assignment_epoch: i32,
    /// Hash of the IDs and partition counts of the subscribed topics.
    pub(super) metadata_hash: i64,
    pub(crate) members: BTreeMap<String, Member>,
    /// The [`Topics::version`] at which `metadata_hash` was last checked.
    pub(super) topics_version: Option<u64>,
}

impl ConsumerGroup {
    /// Creates a group without members. As in Kafka, it has the empty assignment of epoch 1.
    pub(crate) fn new() -> Self {
        Self { epoch: 1, assignment_epoch: 1, ..Self::default() }
    }

    /// Returns Kafka's name for the group's state.
    pub(crate) fn state(&self) -> &'static str {
        if self.members.is_empty() {
            "Empty"
        } else if self.epoch > self.assignment_epoch {
            "Assigning"
        } else if self.members.values().all(|it| it.current.is_reconciled(self.assignment_epoch)) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// Handles a heartbeat that changes nothing that is stored. Returns `None` for any other.
    pub(crate) fn keep_alive(
        &mut self,
        heartbeat: &Heartbeat,
        context: &Context<'_>,
    ) -> Option<Accepted> {
        let member = self.members.get_mut(&heartbeat.member_id)?;
        let is_unchanged = self.topics_version == Some(context.topics.version())
            && heartbeat.epoch == self.epoch
            && member.current.is_reconciled(self.epoch)
            && member.metadata.updated(heartbeat) == member.metadata;
        is_unchanged.then(|| {
            member.session_deadline = context.now + context.session_timeout;
            Accepted { epoch: heartbeat.epoch, assignment: member.assignment_to_send(heartbeat) }
        })
    }

    /// Handles a heartbeat. A rejected one changes nothing.
    pub(crate) fn heartbeat(
        &mut self,
        heartbeat: &Heartbeat,
        context: &Context<'_>,
    ) -> Result<Accepted, Rejection> {
        if heartbeat.epoch < JOIN_EPOCH {
            return self.leave(heartbeat);
        }
        let is_new = heartbeat.epoch == JOIN_EPOCH && self.admit(heartbeat, context)?;
        let member = self.sender_of(heartbeat)?;
        if heartbeat.epoch != JOIN_EPOCH && !member.current.accepts_epoch(heartbeat) {
            let reason = "the member epoch is not current; release all partitions and rejoin";
            return Err((ResponseError::FencedMemberEpoch, reason));
        }
        let metadata = member.metadata.updated(heartbeat);
        let has_resubscribed = is_new || !metadata.has_same_subscription(&member.metadata);
        member.metadata = metadata;
        member.session_deadline = context.now + context.session_timeout;
        self.update_target(has_resubscribed, context);

        let (id, mut member) =
            self.members.remove_entry(&heartbeat.member_id).ok_or(UNKNOWN_MEMBER)?;
        member.reconcile(heartbeat, self.assignment_epoch, self.members.values(), context.now);
        let assignment = member.assignment_to_send(heartbeat);
        let epoch = member.current.epoch;
        self.members.insert(id, member);
        Ok(Accepted { epoch, assignment })
    }

    fn by_instance(&self, instance_id: &str) -> Option<(&String, &Member)> {
        self.members.iter().find(|(_, it)| it.metadata.instance_id.as_deref() == Some(instance_id))
    }

    /// Returns the member that sent `heartbeat`, unless another has taken over its instance ID.
    fn sender_of(&mut self, heartbeat: &Heartbeat) -> Result<&mut Member, Rejection> {
        let member = self.members.get(&heartbeat.member_id);
        if let Some(instance_id) = &heartbeat.instance_id
            && member.is_none_or(|member| member.metadata.instance_id != heartbeat.instance_id)
        {
            return Err(self.by_instance(instance_id).map_or(UNKNOWN_MEMBER, |_| FENCED_INSTANCE));
        }
        self.members.get_mut(&heartbeat.member_id).ok_or(UNKNOWN_MEMBER)
    }

    /// G6: adds a joining member, or lets it replace the static member that left with its instance
    /// ID. Returns true if the group has grown.
    fn admit(&mut self, heartbeat: &Heartbeat, context: &Context<'_>) -> Result<bool, Rejection> {
        if let Some(member) = self.members.get(&heartbeat.member_id) {
            let is_same = member.metadata.instance_id == heartbeat.instance_id;
            return if is_same { Ok(false) } else { Err(FENCED_INSTANCE) };
        }
        let replaced = match heartbeat.instance_id.as_deref().and_then(|id| self.by_instance(id)) {
            Some((id, old)) if old.current.epoch == STATIC_LEAVE_EPOCH => Some(id.clone()),
            Some(_) => {
                let reason = "the member with this instance ID has not left the group";
                return Err((ResponseError::UnreleasedInstanceId, reason));
            }
            None if self.members.len() >= context.max_size => {
                let reason = "the group has group.consumer.max.size members";
                return Err((ResponseError::GroupMaxSizeReached, reason));
            }
            None => None,
        };
        let replaced = replaced.and_then(|id| self.members.remove(&id));
        let is_new = replaced.is_none();
        let mut member =
            replaced.unwrap_or_else(|| Member::new(context.now, context.session_timeout));
        member.metadata.instance_id.clone_from(&heartbeat.instance_id);
        self.members.insert(heartbeat.member_id.clone(), member);
        Ok(is_new)
    }

    /// G6: a static member that intends to return keeps its assignment until its session expires.
    fn leave(&mut self, heartbeat: &Heartbeat) -> Result<Accepted, Rejection> {
        let member = self.sender_of(heartbeat)?;
        if heartbeat.epoch == STATIC_LEAVE_EPOCH {
            member.current.epoch = STATIC_LEAVE_EPOCH;
            for partition in std::mem::take(&mut member.current.revoking) {
                member.current.held_since.remove(&partition);
            }
        } else {
            self.members.remove(&heartbeat.member_id);
            self.epoch += 1;
            self.assign_if_empty();
        }
        Ok(Accepted { epoch: heartbeat.epoch, assignment: None })
    }

    /// No heartbeat will compute the target assignment of an empty group.
    fn assign_if_empty(&mut self) {
        if self.members.is_empty() {
            self.assignment_epoch = self.epoch;
        }
    }

    /// G4: bumps the group epoch if a subscription or a subscribed topic has changed, and computes
    /// the target assignment of a new epoch.
    fn update_target(&mut self, has_resubscribed: bool, context: &Context<'_>) {
        let version = Some(context.topics.version());
        if !has_resubscribed
            && self.topics_version == version
            && self.epoch == self.assignment_epoch
        {
            return;
        }
        self.topics_version = version;
        let subscriptions = self.subscribed_topics(context.topics);
        let hash = metadata_hash(&subscriptions);
        if has_resubscribed || hash != self.metadata_hash {
            self.metadata_hash = hash;
            self.epoch += 1;
        }
        if self.epoch == self.assignment_epoch {
            return;
        }
        let subscribers: Vec<Subscriber<'_>> =
            std::iter::zip(self.members.values(), &subscriptions)
                .map(|(member, topics)| Subscriber {
                    instance_id: member.metadata.instance_id.as_deref(),
                    topics,
                    previous: &member.target,
                })
                .collect();
        let targets = assign(self.assignor(context.assignors), &subscribers);
        for (member, target) in self.members.values_mut().zip(targets) {
            member.target = target;
        }
        self.assignment_epoch = self.epoch;
    }

    /// Returns the existing topics of each member's subscription.
    fn subscribed_topics(&self, topics: &dyn Topics) -> Vec<TopicSizes> {
        // Members usually share their expression, so match each only once.
        let mut matched: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        let mut subscriptions = Vec::with_capacity(self.members.len());
        for Member { metadata, .. } in self.members.values() {
            let by_pattern = metadata.pattern.as_ref().map(|pattern| {
                &*matched.entry(&pattern.source).or_insert_with(|| {
                    topics.names().into_iter().filter(|name| pattern.matches(name)).collect()
                })
            });
            let names = metadata.topics.iter().chain(by_pattern.into_iter().flatten());
            subscriptions.push(names.filter_map(|name| topics.find(name)).collect());
        }
        subscriptions
    }

    /// Returns the assignor that most members request. Ties go to the earliest in `enabled`.
    pub(crate) fn assignor(&self, enabled: &[&'static str]) -> &'static str {
        let votes = |name: &&str| {
            self.members
                .values()
                .filter(|it| it.metadata.assignor.as_deref() == Some(*name))
                .count()
        };
        enabled.iter().copied().rev().max_by_key(votes).unwrap_or_default()
    }

    /// Extends a member's session without any other change.
    pub(crate) fn renew_session(&mut self, member_id: &str, context: &Context<'_>) {
        if let Some(member) = self.members.get_mut(member_id) {
            member.session_deadline = context.now + context.session_timeout;
        }
    }

    /// Returns the next time at which [`expire`](Self::expire) may remove a member.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.members.values().map(Member::deadline).min()
    }

    /// G5: removes the members whose session or rebalance timeout has expired, and returns their
    /// IDs.
    pub(crate) fn expire(&mut self, now: Instant) -> Vec<String> {
        let expired = self.members.iter().filter(|(_, member)| member.deadline() <= now);
        let expired: Vec<String> = expired.map(|(id, _)| id.clone()).collect();
        self.members.retain(|_, member| member.deadline() > now);
        self.epoch += i32::from(!expired.is_empty());
        self.assign_if_empty();
        expired
    }

    /// G7: accepts only a member in its current epoch.
    pub(crate) fn check_member(&self, member_id: &str, epoch: i32) -> Result<(), ResponseError> {
        let member = self.members.get(member_id).ok_or(ResponseError::UnknownMemberId)?;
        let is_current = epoch > JOIN_EPOCH && epoch == member.current.epoch;
        if is_current { Ok(()) } else { Err(ResponseError::StaleMemberEpoch) }
    }

    /// G7: accepts a member's current epoch, or an earlier one since which it has held all of
    /// `partitions` (KIP-1251). Any client may commit without an epoch while the group is empty.
    pub(crate) fn check_commit(
        &self,
        member_id: &str,
        epoch: i32,
        partitions: &[(TopicId, i32)],
    ) -> Result<(), ResponseError> {
        if epoch < 0 && self.members.is_empty() {
            return Ok(());
        }
        let has_held_all = self.members.get(member_id).is_some_and(|Member { current, .. }| {
            let has_held = |it| current.held_since.get(it).is_some_and(|since| *since <= epoch);
            epoch > JOIN_EPOCH && epoch < current.epoch && partitions.iter().all(has_held)
        });
        if has_held_all { Ok(()) } else { self.check_member(member_id, epoch) }
    }

    pub(crate) fn subscribes_to(&self, topic: &str) -> bool {
        self.members.values().any(|member| member.metadata.subscribes_to(topic))
    }
}

/// The hash is stored, so it must not depend on the process or the Rust version.
fn metadata_hash(subscriptions: &[TopicSizes]) -> i64 {
    let mut hasher = Sha256::new();
    for (id, size) in subscriptions.iter().flatten().collect::<BTreeMap<_, _>>() {
        hasher.update(id.0.as_bytes());
        hasher.update(size.to_be_bytes());
    }
    hasher.finalize().first_chunk().copied().map_or(0, i64::from_be_bytes)
}
