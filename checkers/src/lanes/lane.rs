//! Passes the events of one lane to the models of its subjects, and classifies what they report.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::internal::lane::{
    AdminRequest, DelayedApi, Goal, LaneEvent, LaneValue, Request, Write,
};
use history::{At, Effect, Expiry, NodeEvent};
use serde::{Deserialize, Serialize};

use super::conditions::Conditions;
use super::consumers::Consumers;
use super::group::Group;
use super::log::Log;
use super::metadata::{MIN_ISR, Metadata};
use super::register::Certainty;
use super::rule::{Area, LaneSignature, Now, Rule};
use super::share::{ShareGroup, Surroundings};
use super::storage::Storage;
use super::transactions::{Transactions, TxnState};
use crate::model::permissions::{Act, Permission, Scope, Size};
use crate::verdict::guarantees::VisibilityEvidence;
use crate::verdict::ledger::{Ledger, RecordState, counted};

/// The `min.insync.replicas` that the rig gives the coordinators' topics.
const COORDINATOR_COPIES: usize = 2;
/// The session timeout of a lane's group member, which sends no heartbeats.
const SESSION_TIMEOUT_MS: i64 = 1_800_000;
/// The effects that can undo a move between log directories.
const DISPLACING: [Effect; 7] = [
    Effect::DiskError,
    Effect::DiskFull,
    Effect::DiskLoss,
    Effect::IoException,
    Effect::LogDirFailure,
    Effect::LogDirMove,
    Effect::UnsyncedDataLoss,
];

/// A broken rule, with its evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneFailure {
    pub signature: LaneSignature,
    pub anomaly: String,
    pub text: String,
    /// The events that contradict each other.
    pub indices: Vec<u64>,
}

/// Everything that the events of one lane show.
#[derive(Debug, Default)]
pub(crate) struct Judgment<'a> {
    pub(crate) name: &'a str,
    /// The first failure of each rule, in order. Later ones may be consequences of earlier ones.
    pub(crate) failures: Vec<LaneFailure>,
    pub(crate) waived: BTreeMap<Rule, Arc<Permission>>,
    /// The evidence that is missing.
    pub(crate) gap: Option<String>,
    pub(crate) ledger: Ledger,
    pub(crate) visibility: VisibilityEvidence,
}

#[derive(Default)]
struct Lane<'a> {
    judgment: Judgment<'a>,
    topic: &'a str,
    brokers: &'a [i32],
    started_ns: u64,
    started_ms: i64,
    metadata: Metadata<'a>,
    logs: BTreeMap<i32, Log>,
    share: ShareGroup<'a>,
    storage: Storage<'a>,
    /// The operator's reassignments that the lane has not reached yet.
    reassignments: Vec<(u64, i32, BTreeSet<i32>)>,
    transactions: Transactions,
    group: Group<'a>,
    consumers: Consumers<'a>,
    /// The context of the last late request that a broker did not reject.
    late: Option<String>,
    /// True once a broker has rejected a late batch of an older producer epoch.
    has_fenced_batch: bool,
    has_v1: bool,
    /// The brokers with a final view.
    surveyed: BTreeSet<i32>,
}

/// Checks a lane as if its topics could have the `inherited` configs of their predecessors.
pub(super) fn replay<'a>(
    name: &'a str,
    events: &[&'a At<LaneValue>],
    conditions: Conditions<'_>,
    inherited: &'a [&'a str],
) -> Judgment<'a> {
    let mut lane = Lane { judgment: Judgment { name, ..Judgment::default() }, ..Lane::default() };
    lane.metadata.inherited = inherited;
    for &event in events {
        if let LaneEvent::Defaults(defaults) = &event.value.event {
            lane.metadata.defaults.push(defaults);
        }
    }
    let mut now = Now::default();
    // After its last observation, a lane only removes its resources.
    let finished = events.iter().position(|it| it.value.event == LaneEvent::Finished);
    for &event in &events[..finished.unwrap_or(events.len())] {
        (now.index, now.time_ns, now.wall_ms) = (event.index, event.time_ns, event.value.wall_ms);
        now.skew_ms = conditions.skew_ms(event.time_ns);
        now.has_skew = conditions.has_had(&[Effect::ClockSkew], event.time_ns);
        lane.apply(&event.value.event, conditions, &mut now);
        for (rule, earlier, text) in std::mem::take(&mut now.broken) {
            if let Some(permission) = lane.permission(rule, conditions, &now) {
                lane.judgment.waived.insert(rule, permission);
            } else if lane.judgment.failures.iter().all(|it| it.signature.rule != rule) {
                let since = earlier.map(|index| format!("; see index {index}")).unwrap_or_default();
                let failure = LaneFailure {
                    signature: LaneSignature {
                        rule,
                        context: lane.context(rule, conditions, &now),
                    },
                    anomaly: rule.anomaly().name().to_owned(),
                    text: format!("In lane {name}, {text} (index {}{since}).", now.index),
                    indices: earlier
                        .filter(|it| *it < now.index)
                        .into_iter()
                        .chain([now.index])
                        .collect(),
                };
                lane.judgment.failures.push(failure);
            }
        }
    }
    lane.conclude(finished.is_some(), conditions)
}

impl<'a> Lane<'a> {
    fn apply(&mut self, event: &'a LaneEvent, conditions: Conditions<'_>, now: &mut Now) {
        for (index, partition, target) in self.reassignments.extract_if(.., |it| it.0 < now.index) {
            self.metadata.may_have_moved(partition, target, index);
        }
        match event {
            LaneEvent::Started { topic, brokers } => {
                (self.topic, self.brokers) = (topic.as_str(), brokers.as_slice());
                (self.started_ns, self.started_ms) = (now.time_ns, now.wall_ms);
                self.reassignments = conditions.reassignments(topic);
            }
            LaneEvent::Write(write) => self.write(write, conditions, now),
            LaneEvent::Created { id } => {
                self.metadata.create(id, now.index);
                self.storage.tiered_brokers.clear();
                self.consumers.topic_id = id;
            }
            LaneEvent::Consumer(event) => {
                let session_ms = self.metadata.lowest("group.consumer.session.timeout.ms");
                self.consumers.apply(event, session_ms, conditions, now);
            }
            LaneEvent::Share(event) => {
                let Self { share, metadata, logs, transactions, .. } = self;
                share.apply(event, &Surroundings { metadata, logs, transactions, conditions }, now);
            }
            LaneEvent::View(view) => {
                self.surveyed.extend(now.is_closing.then_some(view.broker));
                self.metadata.check(view, now);
                if self.metadata.stays_tiered() {
                    self.storage.tiered_brokers.insert(view.broker);
                }
            }
            LaneEvent::Storage(event) => {
                // A request names the topic, so it may have reached a deleted topic's replica.
                let is_calm = self.metadata.incarnations == 1
                    && !conditions.has_had(&DISPLACING, now.time_ns);
                self.storage.apply(
                    event,
                    |it| is_calm && !self.metadata.moves.contains_key(&it),
                    now,
                );
            }
            LaneEvent::Log(read) => {
                self.storage.last_read = Some(read);
                let log = self.logs.entry(read.partition).or_default();
                // Kafka checkpoints log start offsets only periodically, and a new replica learns
                // its own with a delay.
                if self.metadata.moves.contains_key(&read.partition)
                    || conditions.is_disturbed(0, now.time_ns)
                {
                    log.deleted = None;
                }
                log.check(read, self.metadata.cleanup(), &mut self.transactions, now);
                let retained = self.storage.retained_from(read, self.brokers, &self.metadata);
                log.retained_from = log.retained_from.into_iter().chain(retained).min();
            }
            &LaneEvent::Offset { partition, committed } => {
                let may_expire = conditions.may_expire_offsets(self.started_ns, now.time_ns);
                self.group.check_offset(
                    (partition, committed),
                    may_expire,
                    &mut self.transactions,
                    now,
                );
            }
            LaneEvent::Members(members)
                if !now.may_have_elapsed(self.started_ms, SESSION_TIMEOUT_MS) =>
            {
                self.group.check_members(members, now);
            }
            LaneEvent::Transactional { producer } => {
                let expiration_ms = self.metadata.lowest("transactional.id.expiration.ms");
                let may_expire = now.may_have_elapsed(self.started_ms, expiration_ms.unwrap_or(0));
                self.transactions.check(*producer, may_expire, now);
            }
            LaneEvent::Closing => now.is_closing = true,
            LaneEvent::Unmet { goal, expiry, state } => {
                self.unmet(*goal, *expiry, state, conditions, now);
            }
            LaneEvent::Defaults(_) | LaneEvent::Members(_) | LaneEvent::Finished => {}
        }
    }

    fn write(&mut self, write: &'a Write, conditions: Conditions<'_>, now: &mut Now) {
        let txn = write.request.txn();
        self.has_v1 |= txn.is_some_and(|txn| !txn.v2);
        if let Some(api) = write.request.delayed_api().filter(|_| write.late)
            && Certainty::of(write) != Certainty::Rejected
        {
            let api = match api {
                DelayedApi::Produce => "produce",
                DelayedApi::OffsetCommit => "offset-commit",
                DelayedApi::TxnOffsetCommit => "txn-offset-commit",
                DelayedApi::EndTxn => "end-txn",
            };
            // A transactional request is the more unusual one.
            if txn.is_some() || self.late.is_none() {
                let version = txn.map_or("", |txn| if txn.v2 { "-v2" } else { "-v1" });
                self.late = Some(format!("late-{api}{version}"));
            }
        }
        self.transactions.write(write, now);
        self.consumers.write(write, now);
        match &write.request {
            Request::Admin(request) => self.admin(request, write, conditions, now),
            Request::Produce(batch) => {
                self.has_fenced_batch |=
                    write.late && write.outcome.is_error(&["INVALID_PRODUCER_EPOCH"]);
                self.logs.entry(batch.partition).or_default().produce(
                    batch,
                    write,
                    self.metadata.cleanup(),
                    now,
                );
            }
            Request::DeleteRecords { partition, before } => {
                self.logs.entry(*partition).or_default().delete_records(*before, write, now);
            }
            Request::Group(request) => self.group.write(request, write, now),
            Request::Txn(_) => {}
        }
    }

    fn admin(
        &mut self,
        request: &'a AdminRequest,
        write: &Write,
        conditions: Conditions<'_>,
        now: &Now,
    ) {
        // A broker may forward a request twice, so a deletion can fail because it has succeeded.
        let is_absent = write.outcome.is_error(&["RESOURCE_NOT_FOUND", "UNKNOWN_TOPIC_ID"]);
        let certainty = if is_absent { Certainty::Applied } else { Certainty::of(write) };
        if certainty != Certainty::Rejected && self.metadata.writes_min_isr(request) {
            // No probes show a lane's leaders, so only faults can suggest an offline partition.
            let disturbed = conditions.disturbed_brokers(self.brokers, write.sent_ns, now.time_ns);
            self.metadata.has_changed_min_isr_offline |= self.metadata.may_depend_on(&disturbed);
        }
        self.metadata.write(request, certainty, now.index);
        if conditions.may_repeat(write.sent_ns, now.time_ns) {
            self.metadata.write(request, Certainty::Unknown, now.index);
        }
        if !self.metadata.stays_tiered() {
            self.storage.tiered_brokers.clear();
            self.logs.values_mut().for_each(|log| log.retained_from = None);
        }
        match request {
            AdminRequest::Delete { .. } => {
                self.share.delete_topic();
                self.logs.values_mut().for_each(Log::delete);
                self.group.may_lose_offsets = true;
            }
            AdminRequest::Reassign { partition, replicas: None }
                if conditions.is_disturbed(write.sent_ns, now.time_ns) =>
            {
                self.metadata.may_have_cancelled(*partition);
            }
            _ => {}
        }
    }

    fn unmet(
        &mut self,
        goal: Goal,
        expiry: Option<Expiry>,
        state: &str,
        conditions: Conditions<'_>,
        now: &mut Now,
    ) {
        let (rule, awaited) = match goal {
            Goal::Topic => (Rule::StuckTopic, "the topic's creation or deletion"),
            Goal::Leaders => (Rule::Leaderless, "leaders"),
            Goal::Reassignments => (Rule::StuckReassignment, "reassignments"),
            Goal::FullIsr => (Rule::StuckReplica, "full ISRs"),
            Goal::Fencing => (Rule::StuckTransactionalId, "a new producer epoch"),
            Goal::Writes => (Rule::Unwritable, "a closing write"),
            Goal::StableLog => (Rule::HangingTransaction, "the last stable offset"),
            Goal::ShareGroup => (Rule::ShareStuck, "the share group"),
            Goal::Reads => (Rule::Unreadable, "the final reads"),
            Goal::Assignment => (Rule::StuckGroup, "the group's rebalance"),
            Goal::LogDirs => (Rule::StuckLogDirMove, "the moves between log directories"),
            Goal::Offload => (Rule::StuckOffload, "the upload and local deletion of all segments"),
            Goal::RemoteReads => (Rule::Unreadable, "the reads from the remote store"),
            Goal::Coordinators => (Rule::StuckCoordinator, "the coordinators' state"),
        };
        self.metadata.has_stuck_move |= goal == Goal::Reassignments;
        let expiry =
            expiry.filter(|_| goal != Goal::Offload || !self.metadata.has_pending_tiering());
        // If a whole node has failed, the recovery checker reports that once for all lanes.
        let history = conditions.history;
        let recovery = history.recovery.iter().rfind(|it| it.index < now.index);
        let is_healed = history.faults().active_at(now.index).is_none()
            && recovery.is_none_or(|it| it.value.silent.is_empty() && it.value.ended.is_empty());
        if (is_healed && expiry == Some(Expiry::Elapsed))
            || self.permission(rule, conditions, now).is_some()
        {
            now.report(
                rule,
                None,
                format!("the wait for {awaited} timed out on the healed cluster: {state}"),
            );
        } else {
            self.judgment
                .gap
                .get_or_insert(format!("the wait for {awaited} was inconclusive: {state}"));
        }
    }

    fn permission(
        &self,
        rule: Rule,
        conditions: Conditions<'_>,
        now: &Now,
    ) -> Option<Arc<Permission>> {
        let default = self.metadata.defaults.iter().filter_map(|it| it.get(MIN_ISR)?.parse().ok());
        let coordinators = default.fold(COORDINATOR_COPIES.min(self.brokers.len()), usize::min);
        let copies = match rule.area() {
            Area::Metadata | Area::Lookup => return None,
            _ if matches!(rule, Rule::WrongReplicas | Rule::ForeignRecord) => return None,
            Area::Replicas | Area::Log => self.metadata.min_copies(),
            Area::Share | Area::Transaction => self.metadata.min_copies().min(coordinators),
            Area::Group | Area::Members => coordinators,
        };
        if let Some(permission) =
            conditions.loss(self.brokers, copies, self.metadata.is_synced(), now.time_ns)
        {
            return Some(Arc::clone(permission));
        }
        let is_unclean = self.metadata.values("unclean.leader.election.enable").contains(&"true");
        let tombstone_ms = self.metadata.cleanup().tombstone_ms;
        let (act, cause) = match rule {
            _ if is_unclean && rule.area() != Area::Replicas => {
                (Act::LoseCommitted, "unclean.leader.election.enable=true")
            }
            // A replica misses a marker if it is offline for longer than markers are retained.
            Rule::UncommittedRecord | Rule::HiddenRecord | Rule::HangingTransaction
                if tombstone_ms.is_some_and(|ms| now.may_have_elapsed(self.started_ms, ms))
                    && conditions.is_disturbed(0, now.time_ns) =>
            {
                (Act::Compact, "a short delete.retention.ms")
            }
            _ => return None,
        };
        let draft =
            Permission::draft(act, cause, Scope::Topic(self.topic.to_owned()), Size::Unbounded);
        Some(Arc::new(draft.open("no probes show the replicas of a lane")))
    }

    fn context(&self, rule: Rule, conditions: Conditions<'_>, now: &Now) -> Option<String> {
        let named = |applies: bool, name: &str| applies.then(|| name.to_owned());
        let recreated = named(self.metadata.incarnations > 1, "recreated");
        let reassigned =
            named(self.metadata.moves.values().any(|count| *count > 1), "reassigned-again")
                .or(named(!self.metadata.moves.is_empty(), "reassigned"));
        let compacted = named(self.metadata.cleanup().tombstone_ms.is_some(), "compacted");
        let markers = if self.has_v1 { "late-markers-v1" } else { "late-markers-v2" };
        let markers = named(conditions.has_intercepted_markers(now.time_ns), markers);
        let has_moves =
            self.storage.has_moves || conditions.has_had(&[Effect::LogDirMove], now.time_ns);
        let stored = named(self.metadata.is_tiered(), "tiered").or(named(has_moves, "moved"));
        match (rule, rule.area()) {
            (Rule::ShareStuck, _)
                if self.metadata.is_tiered() && self.share.may_start_by_duration() =>
            {
                Some("tiered-by-duration".to_owned())
            }
            (Rule::ShareStuck, _)
                if self.share.has_deleted_state()
                    && conditions.has_just_logged(NodeEvent::FencedShareState, now.time_ns) =>
            {
                Some("fenced-state".to_owned())
            }
            (Rule::ShareStuck, _) if self.metadata.is_tiered_again() => {
                Some("tiered-again".to_owned())
            }
            (Rule::CoordinatorError, _)
                if self.metadata.has_shrunk() && self.consumers.has_had_classic_member() =>
            {
                Some("shrunk-topic".to_owned())
            }
            (_, Area::Share) => self.share.context(rule, compacted).or(reassigned).or(recreated),
            _ if self.share.has_event(now) => markers.or(Some("share".to_owned())),
            (Rule::EndlessRebalance | Rule::LookupAtDeleted | Rule::RevivedOffset, _)
            | (_, Area::Metadata) => None,
            (Rule::WrongLogDir | Rule::StuckLogDirMove, _) => {
                named(self.metadata.is_tiered(), "tiered")
            }
            (Rule::StuckReassignment, _) if self.metadata.moves.values().any(|it| *it > 1) => {
                reassigned
            }
            (Rule::UncommittedRecord | Rule::HiddenRecord, _) => {
                markers.or(self.late.clone()).or(stored)
            }
            (
                Rule::DeletedEarly
                | Rule::EmptyLookup
                | Rule::WrongLookup
                | Rule::WrongMaxTimestamp,
                _,
            ) if self.metadata.is_synced()
                && conditions.has_had(&[Effect::UnsyncedDataLoss], now.time_ns) =>
            {
                Some("synced-power-loss".to_owned())
            }
            (Rule::WrongEpochEnd, _) if has_moves => Some("moved".to_owned()),
            (Rule::DeletedEarly | Rule::Unreadable, _) if self.metadata.is_tiered_again() => {
                Some("tiered-again".to_owned())
            }
            (Rule::Leaderless, _) if self.metadata.has_changed_min_isr_offline => {
                Some("min-isr-changed".to_owned())
            }
            // The controller decides these without regard to storage.
            (Rule::WrongReplicas | Rule::Leaderless, _) => reassigned.or(recreated),
            (_, Area::Replicas | Area::Log | Area::Lookup) if stored.is_some() => stored,
            (Rule::RejectedSequence, _) if self.has_fenced_batch => Some("fenced-batch".to_owned()),
            (Rule::DuplicateRecord | Rule::RejectedSequence, _) => self.late.clone().or(compacted),
            (Rule::DeletedEarly | Rule::ForeignRecord | Rule::StuckReplica, _) => {
                recreated.or(reassigned)
            }
            (_, Area::Replicas) => reassigned.or(recreated),
            (_, Area::Log) => compacted.or(reassigned).or(recreated),
            (_, Area::Members) => self.consumers.context().map(str::to_owned),
            (_, Area::Lookup) => compacted,
            (_, Area::Transaction | Area::Group) => markers.or(self.late.clone()),
        }
    }

    fn conclude(self, is_finished: bool, conditions: Conditions<'_>) -> Judgment<'a> {
        let mut judgment = self.judgment;
        let last_fault = conditions.history.faults().last_verified();
        let has_no_guarantee = !judgment.waived.is_empty() && judgment.failures.is_empty();
        for log in self.logs.values() {
            judgment.visibility.append(log.evidence);
            for record in log.acknowledged.values() {
                let is_waived = has_no_guarantee
                    && matches!(record.state, RecordState::Lost | RecordState::Unverified);
                if self.transactions.state(record.txn) == TxnState::Committed && !is_waived {
                    judgment.ledger.count(record.state);
                    judgment.ledger.exposed_to_faults += u64::from(Some(record.index) < last_fault);
                }
            }
        }
        let unverified = judgment.ledger.unverified;
        let gap = if !is_finished {
            Some("it did not finish".to_owned())
        } else if self.brokers.is_empty() || self.surveyed.len() < self.brokers.len() {
            Some("its final metadata was not read from every broker".to_owned())
        } else if self.metadata.is_creating && self.metadata.incarnations == 0 {
            Some("its topic could not be created".to_owned())
        } else if self.consumers.is_unsettled {
            Some("its group did not settle".to_owned())
        } else {
            (unverified > 0)
                .then(|| format!("no final read covered {}", counted(unverified, "record")))
        };
        judgment.gap = judgment.gap.or(gap).or(self.share.gap());
        judgment
    }
}
