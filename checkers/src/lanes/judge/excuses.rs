//! Finds the permission that excuses one occurrence of a broken rule.
//!
//! A rule that follows from a loss can be excused only by a loss of the data that it concerns,
//! after that data was last observed. `model/permissions/outages.rs` decides whether such a loss
//! was possible, and `guarantee.rs` there whether the lost records themselves are excused. The other permissions explain only these rules:
//!
//! | permission | explains |
//! |---|---|
//! | `restore-checkpoint` | `stable-regressed` on that node, and `undeleted-records` |
//! | `lose-unreplicated` | the loss of an unread record with acks=1 after an election; `restore-checkpoint` does after a restart |
//! | `damage-response` | `rejected-batch` |
//! | `skew-timers` | `altered-record` for a `LogAppendTime`, and whatever expires |
//! | `change-log-dir` | `wrong-log-dir` on that node |
//! | `expire-offsets` | `lost-offset` and `lost-txn-offset` |
//! | `fail-over` | `coordinator-error`, a member's timeout despite its heartbeat, a cancellation that was reported as rejected, and the state that a share group's leader does not store |
//! | `fail-over`, of a restart | a topic without some of its partitions, on a system without Kafka's replication |
//! | `lose-response` | a library's deliveries that the history does not show |
//! | `repeat-request` | metadata that returns to the value of an earlier request |
//! | `ignore-config` | the default delivery limit of a share group |
//!
//! The [`TOLERATED`] acts widen the state that a model accepts, often long before the event that would
//! break a rule. [`add_tolerated`] finds what they have excused by checking the lane again without them.

use std::sync::Arc;

use history::At;
use history::lane::{LaneEvent, LaneValue};

use super::judgment::Judgment;
use super::lane::{Lane, replay};
use crate::lanes::rules::broken::{Broken, Detail, Leadership, Now};
use crate::lanes::rules::conditions::Conditions;
use crate::lanes::rules::rule::{Area, Loss, Rule};
use crate::model::permissions::{Act, Copies, Permission, Scope, Size, Subject};
use crate::model::replicas::lane_topics::UNCLEAN;

/// The acts that the models tolerate themselves, the most specific first.
const TOLERATED: &[Act] =
    &[Act::IgnoreConfig, Act::RepeatRequest, Act::LoseResponse, Act::FailOver];
/// The rules that state the loss of a committed record, and not a consequence of one.
const RECORD_LOSSES: [Rule; 3] = [Rule::LostRecord, Rule::DeletedEarly, Rule::VanishedRecord];

/// Adds the occurrences that the [`TOLERATED`] acts have prevented to the waived ones. The acts are
/// withheld cumulatively, and an occurrence belongs to the latest permission for the act without
/// which it first appears.
pub(crate) fn add_tolerated(
    judgment: &mut Judgment<'_>,
    events: &[&At<LaneValue>],
    conditions: Conditions<'_>,
) {
    let Judgment { name, occurrences, waived, .. } = judgment;
    let further = |withheld| {
        let mut all = replay(name, events, Conditions { withheld, ..conditions }, &[]).occurrences;
        all.retain(|it| occurrences.iter().all(|known| known.key != it.key));
        all
    };
    let is_granted = TOLERATED.iter().any(|act| conditions.permits(*act, 0, u64::MAX));
    if !is_granted || further(TOLERATED).is_empty() {
        return;
    }
    for (last, act) in TOLERATED.iter().enumerate() {
        for occurrence in further(&TOLERATED[..=last]) {
            let permission = if *act == Act::RepeatRequest {
                let mut earlier = events.iter().rev().filter(|it| it.index <= occurrence.index);
                earlier.find_map(|event| match &event.value.event {
                    LaneEvent::Write(write) => {
                        conditions.repetitions(write, event.time_ns).next().cloned()
                    }
                    _ => None,
                })
            } else {
                conditions.permitting(*act, 0, occurrence.evidence.time_ns).last().cloned()
            };
            if let Some(permission) = permission {
                waived.entry(occurrence.key).or_insert(permission);
            }
        }
    }
}

impl Lane<'_> {
    fn node_names(&self, ids: &[i32]) -> Vec<String> {
        let brokers = &self.conditions.history.brokers;
        ids.iter().flat_map(|id| brokers.nodes(*id)).map(str::to_owned).collect()
    }

    /// Returns where a partition may be stored, or else where each partition may.
    pub(crate) fn copies(&self, partition: Option<i32>) -> Vec<Copies> {
        let metadata = &self.metadata;
        let of_partition = |partition: i32| {
            let assignments = metadata.assignments(partition, self.brokers).into_iter();
            let moves = metadata.move_indices(partition).chain(self.storage.moves_of(partition));
            Copies {
                partition: Some(format!("{}-{partition}", self.topic)),
                topic_id: metadata.live.unwrap_or_default().to_owned(),
                assignments: assignments
                    .map(|(ids, count)| (self.node_names(ids), count))
                    .collect(),
                moves_ns: moves.map(|index| self.start_ns(index)).collect(),
                is_synced: metadata.is_synced(),
                has_unclean_elections: metadata.values(UNCLEAN).contains(&"true"),
            }
        };
        let partitions =
            partition.map_or(0..metadata.max_partitions(), |it| it..it.saturating_add(1));
        partitions.map(of_partition).collect()
    }

    fn coordinator_copies(&self) -> Copies {
        let mut defaults = self.metadata.defaults.iter();
        Copies {
            assignments: vec![(
                self.node_names(self.brokers),
                self.conditions.coordinator_replicas(),
            )],
            is_synced: self.metadata.is_synced(),
            has_unclean_elections: defaults
                .any(|it| it.get(UNCLEAN).is_some_and(|it| it == "true")),
            ..Copies::default()
        }
    }

    /// Returns the earliest time at which the state that `broken` contradicts was last observed.
    pub(crate) fn since_ns(&self, broken: &Broken) -> u64 {
        let index = match (broken.rule.area(), broken.rule.follows_from()) {
            // A share group keeps its offsets when a log is truncated, and so misses later records.
            (Area::Share, _) => self.share.started.map(|it| it.index),
            (_, Loss::Log) => {
                broken.subject.since.or(broken.earlier).or(self.metadata.created_index)
            }
            _ => broken.subject.since.or(broken.earlier),
        };
        self.start_ns(index.unwrap_or(0))
    }

    /// Returns the permission to lose a record that a partition held at `since_ns`. Without its `offset`,
    /// any loss of the partition can have taken it.
    pub(crate) fn record_loss(
        &self,
        partition: Option<i32>,
        offset: Option<i64>,
        since_ns: u64,
        now_ns: u64,
    ) -> Option<Arc<Permission>> {
        let (outages, offset) = (self.conditions.outages, offset.unwrap_or(i64::MAX));
        let copies = self.copies(partition);
        copies.iter().find_map(|it| outages.record_loss(it, offset, since_ns, now_ns))
    }

    pub(crate) fn follows_unclean_election(&self, broken: &Broken, now: &Now) -> bool {
        let (outages, since_ns) = (self.conditions.outages, self.since_ns(broken));
        let copies = self.copies(broken.partition);
        copies.iter().any(|it| outages.unclean_election(it, since_ns, now.time_ns).is_some())
    }

    pub(crate) fn permission(&self, broken: &Broken, now: &Now) -> Option<Arc<Permission>> {
        let Conditions { permissions, outages, .. } = self.conditions;
        let since_ns = self.since_ns(broken);
        let on_broker = |acts: &[Act], id: i32| {
            self.conditions.on_broker(acts, id, since_ns..=now.time_ns).cloned()
        };
        if broken.rule == Rule::RejectedBatch {
            let between = self.start_ns(now.index)..=now.time_ns;
            return permissions.find(Act::DamageResponse, Subject::Cluster, between).cloned();
        }
        if let Some(leader) = broken.subject.leader
            && let Some(permission) = self
                .new_leader(broken, leader, now)
                .or_else(|| on_broker(&Act::RESTARTS, leader.broker))
        {
            return Some(permission);
        }
        match broken.subject.detail {
            Some(Detail::Inexcusable) => return None,
            Some(Detail::AppendTime) => {
                let between = since_ns..=now.time_ns;
                return permissions.find(Act::SkewTimers, Subject::Cluster, between).cloned();
            }
            Some(Detail::OmittedPartitions) => return self.partial_metadata(now),
            Some(Detail::LogDir { broker }) => return on_broker(&[Act::ChangeLogDir], broker),
            // Without an election, only a leader's own restart can bring back an older state.
            Some(Detail::OneEpoch { leader }) => {
                let restart = on_broker(&Act::RESTARTS, leader)?;
                if broken.rule == Rule::StableRegressed {
                    return Some(restart);
                }
            }
            _ => {}
        }
        if RECORD_LOSSES.contains(&broken.rule) && broken.subject.leader.is_none() {
            let offset = broken.subject.lost_offset();
            return self.record_loss(broken.partition, offset, since_ns, now.time_ns);
        }
        let of_log = || {
            let copies = self.copies(broken.partition);
            copies.iter().find_map(|it| outages.loss(it, since_ns, now.time_ns))
        };
        let of_coordinator = || outages.loss(&self.coordinator_copies(), since_ns, now.time_ns);
        let loss = match broken.rule.follows_from() {
            Loss::Nothing => return None,
            Loss::Log => of_log(),
            Loss::Coordinator => of_coordinator(),
            Loss::Either => of_log().or_else(of_coordinator),
        };
        loss.or_else(|| {
            // Kafka checkpoints log start offsets only periodically, and a new replica learns its
            // own with a delay.
            let missed = (Act::RestoreCheckpoint, "a replica's outage or move");
            let copies =
                (broken.rule == Rule::UndeletedRecords).then(|| self.copies(broken.partition))?;
            copies.iter().find_map(|it| outages.absence(missed, it, since_ns, now.time_ns))
        })
    }

    /// Returns the permission to lack a record with acks=1 because `leader` may have been replaced.
    fn new_leader(
        &self,
        broken: &Broken,
        leader: Leadership,
        now: &Now,
    ) -> Option<Arc<Permission>> {
        let (since_ns, is_plain) = (self.since_ns(broken), self.metadata.is_plain());
        if leader.has_changed.unwrap_or(!is_plain) {
            let scope = Scope::Replicas(self.partition_name(broken.partition));
            let cause = "acks=1 and a new leader";
            let draft = Permission::draft(Act::LoseUnreplicated, cause, scope, Size::Unreplicated);
            return Some(Arc::new(draft.since(now.index, since_ns).until(now.time_ns)));
        }
        // Another system may fail over without a new leader epoch.
        let acts = [Act::ReplaceLeader, Act::LoseUnreplicated];
        let fault = self.conditions.on_broker(&acts, leader.broker, since_ns..=now.time_ns);
        fault.filter(|_| is_plain).cloned()
    }

    /// Returns the permission of a restarted broker to know only some partitions of a topic.
    ///
    /// Without a metadata log, a broker learns of each partition separately. A new controller of Kafka
    /// with `ZooKeeper` sends it only those that have a live replica.
    fn partial_metadata(&self, now: &Now) -> Option<Arc<Permission>> {
        let since_ns = self.start_ns(now.index);
        let restart = self.conditions.permitting(Act::OmitPartitions, since_ns, now.time_ns).next();
        restart.filter(|_| self.metadata.is_plain() && self.brokers.len() > 1).cloned()
    }
}
