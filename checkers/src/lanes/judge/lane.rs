//! Passes the events of one lane to the models of its subjects, and classifies what they report.

use std::collections::{BTreeMap, BTreeSet};

use history::fault::Moment;
use history::lane::{
    AdminRequest, Committed, Goal, LaneEvent, LaneValue, LogRead, MIX, Mismatch, Outcome, Request,
    StorageEvent, Write, expires_soon,
};
use history::{At, Expiry};

use super::judgment::{Judgment, Key, LaneFailure, Occurrence};
use super::preset_checks::PresetChecks;
use crate::lanes::groups::consumers::Consumers;
use crate::lanes::groups::deletions::TopicDeletions;
use crate::lanes::groups::group::Group;
use crate::lanes::late::LateRequests;
use crate::lanes::log::last_stable::LastStable;
use crate::lanes::log::timestamps::Timestamps;
use crate::lanes::log::{Log, NextRead, Topic};
use crate::lanes::rules::broken::{Broken, Detail, Now, Subject};
use crate::lanes::rules::conditions::Conditions;
use crate::lanes::rules::register::Certainty;
use crate::lanes::rules::rule::Rule;
use crate::lanes::rules::signature::LaneSignature;
use crate::lanes::share::{ShareGroup, Surroundings};
use crate::lanes::topic::metadata::Metadata;
use crate::lanes::topic::storage::Storage;
use crate::lanes::traffic::TrafficEvidence;
use crate::lanes::transactions::Transactions;
use crate::model::permissions::Act;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::lane_report::LaneGap;
use crate::verdict::ledger::RecordState;

/// The session timeout of a lane's group member, which sends no heartbeats.
const SESSION_TIMEOUT_MS: i64 = 1_800_000;

pub(crate) struct Lane<'a> {
    pub(crate) judgment: Judgment<'a>,
    pub(crate) conditions: Conditions<'a>,
    /// The events up to the last observation.
    events: &'a [&'a At<LaneValue>],
    /// All reads of leaders with their times, by partition and index.
    leader_reads: BTreeMap<(i32, u64), (u64, &'a LogRead)>,
    /// The indices of all requests to delete the topic.
    topic_deletions: BTreeSet<u64>,
    /// The admin requests that got a response, but of which a forwarded copy may still be in
    /// flight. Each entry has the request's event index, and the last time at which that copy can
    /// arrive.
    repetitions: Vec<(u64, u64)>,
    pub(crate) topic: &'a str,
    pub(crate) brokers: &'a [i32],
    started_ms: i64,
    pub(crate) metadata: Metadata<'a>,
    pub(crate) logs: BTreeMap<i32, Log>,
    last_stable: LastStable<'a>,
    timestamps: Timestamps,
    pub(crate) share: ShareGroup<'a>,
    pub(crate) storage: Storage<'a>,
    /// The operator's reassignments that the lane has not reached yet.
    reassignments: Vec<(u64, i32, BTreeSet<i32>)>,
    pub(crate) transactions: Transactions,
    group: Group<'a>,
    deletions: TopicDeletions<'a>,
    pub(crate) consumers: Consumers<'a>,
    pub(crate) late: LateRequests,
    pub(crate) traffic: TrafficEvidence<'a>,
    pub(crate) has_v1: bool,
    /// The outcome of the last `CreateTopics` request.
    pub(crate) creation: Option<&'a Outcome>,
    /// The brokers with a final view.
    pub(crate) surveyed: BTreeSet<i32>,
    /// The partitions of which a read on the healed cluster ended below its end offset.
    pub(crate) stalled: BTreeSet<i32>,
    /// The lost records that the run's own unclean elections explain.
    pub(crate) expected_losses: BTreeSet<u32>,
}

/// Checks a lane as if its topics could have the `inherited` configs of their predecessors.
pub(crate) fn replay<'a>(
    name: &'a str,
    events: &'a [&'a At<LaneValue>],
    conditions: Conditions<'a>,
    inherited: &'a [&'a str],
) -> Judgment<'a> {
    // After its last observation, a lane only removes its resources. It finishes again if a
    // restart follows.
    let finished = events.iter().rposition(|it| it.value.event == LaneEvent::Finished);
    let mut lane = Lane::new(name, &events[..finished.unwrap_or(events.len())], conditions);
    lane.metadata.inherited = inherited;
    for &event in events {
        match &event.value.event {
            LaneEvent::Defaults(defaults) => lane.metadata.defaults.push(defaults),
            LaneEvent::Log(read) if read.bounds.is_some() => {
                lane.leader_reads.insert((read.partition, event.index), (event.time_ns, read));
            }
            LaneEvent::Write(Write {
                request: Request::Admin(AdminRequest::Delete { .. }),
                ..
            }) => {
                lane.topic_deletions.insert(event.index);
            }
            LaneEvent::Storage(StorageEvent::Tiers { local_start, .. }) => {
                let partition = lane.partition_of_last_read(event.index);
                lane.storage
                    .local_starts
                    .extend(partition.map(|it| (event.index, it, *local_start)));
            }
            _ => {}
        }
    }
    let mut now = Now::default();
    for &event in lane.events {
        (now.index, now.time_ns, now.wall_ms) = (event.index, event.time_ns, event.value.wall_ms);
        now.skew_ms = conditions.skew_ms(event.time_ns);
        now.partition = None;
        lane.apply(&event.value.event, &mut now);
        lane.last_stable.check_commits(&lane.transactions, &mut now);
        for broken in std::mem::take(&mut now.broken) {
            lane.classify(&broken, &now);
        }
        for (rule, permission) in now.waived.drain(..) {
            let key = Key { rule, record: None, index: Some(event.index) };
            lane.judgment.waived.insert(key, permission);
        }
        for (partition, exemption) in now.exemptions.drain(..) {
            let during = (lane.start_ns(exemption.cause.index), event.time_ns);
            lane.judgment.exemptions.add(lane.partition_name(partition), exemption, during);
        }
    }
    lane.conclude(finished.is_some(), &now)
}

fn events_before<'a>(events: &'a [&'a At<LaneValue>], index: u64) -> &'a [&'a At<LaneValue>] {
    &events[..events.partition_point(|it| it.index < index)]
}

/// Returns the earliest time at which a broker can have acted on the request of an event.
fn start_ns(events: &[&At<LaneValue>], index: u64) -> u64 {
    let earlier = events_before(events, index);
    let previous_ns = earlier.last().or(events.first()).map_or(0, |it| it.time_ns);
    let event = events.get(earlier.len()).filter(|it| it.index == index);
    match event.map(|it| &it.value.event) {
        Some(LaneEvent::Write(write)) => write.sent_ns.max(previous_ns),
        Some(LaneEvent::Log(read)) => read.requested_ns.unwrap_or(0).max(previous_ns),
        _ => previous_ns,
    }
}

impl<'a> Lane<'a> {
    fn new(name: &'a str, events: &'a [&'a At<LaneValue>], conditions: Conditions<'a>) -> Self {
        Self {
            judgment: Judgment { name, ..Judgment::default() },
            conditions,
            events,
            leader_reads: BTreeMap::new(),
            topic_deletions: BTreeSet::new(),
            repetitions: Vec::new(),
            topic: "",
            brokers: &[],
            started_ms: 0,
            metadata: Metadata::default(),
            logs: BTreeMap::new(),
            last_stable: LastStable::default(),
            timestamps: Timestamps::default(),
            share: ShareGroup::default(),
            storage: Storage::default(),
            reassignments: Vec::new(),
            transactions: Transactions::default(),
            group: Group::default(),
            deletions: TopicDeletions::default(),
            consumers: Consumers::default(),
            late: LateRequests::default(),
            traffic: TrafficEvidence::default(),
            has_v1: false,
            creation: None,
            surveyed: BTreeSet::new(),
            stalled: BTreeSet::new(),
            expected_losses: BTreeSet::new(),
        }
    }

    fn partition_of_last_read(&self, index: u64) -> Option<i32> {
        events_before(self.events, index).iter().rev().find_map(|it| match &it.value.event {
            LaneEvent::Log(read) => Some(read.partition),
            _ => None,
        })
    }

    /// Returns the first read of the partition's leader from the current event on.
    fn next_read(&self, partition: i32, broker: i32, now: &Now) -> Option<NextRead> {
        let (_, &(time_ns, read)) = self
            .leader_reads
            .range((partition, now.index)..=(partition, self.deletion_after(now)))
            .next()?;
        let since_ns = self.start_ns(now.index);
        let restart = self.conditions.on_broker(&Act::RESTARTS, read.broker, since_ns..=time_ns);
        Some(NextRead {
            log_start: read.log_start.max(read.bounds?.0),
            is_same_broker: read.broker == broker,
            has_restarted: restart.is_some(),
        })
    }

    /// Returns the index of the next request to delete the topic, or `u64::MAX`.
    fn deletion_after(&self, now: &Now) -> u64 {
        self.topic_deletions.range(now.index..).next().copied().unwrap_or(u64::MAX)
    }

    pub(crate) fn start_ns(&self, index: u64) -> u64 {
        start_ns(self.events, index)
    }

    /// Returns the time of the lane's last event up to `index`.
    pub(crate) fn time_ns(&self, index: u64) -> Option<u64> {
        events_before(self.events, index + 1).last().map(|it| it.time_ns)
    }

    pub(crate) fn partition_name(&self, partition: Option<i32>) -> String {
        format!("{}-{}", self.topic, partition.unwrap_or(0))
    }

    /// Records `broken` as waived or as a failure, and updates the state of a lost record.
    fn classify(&mut self, broken: &Broken, now: &Now) {
        let &Broken { rule, partition, subject, earlier, ref text } = broken;
        let record = subject.record.map(|it| it.id);
        let key = Key { rule, record, index: record.is_none().then_some(now.index) };
        let (permission, is_loss) =
            (self.permission(broken, now), matches!(subject.detail, Some(Detail::Lost { .. })));
        if let Some((partition, id)) = partition.zip(record).filter(|_| is_loss) {
            let state = if permission.is_some() { RecordState::Excused } else { RecordState::Lost };
            self.logs.entry(partition).or_default().set_state(id, state);
            if permission.is_none() && self.follows_unclean_election(broken, now) {
                self.expected_losses.insert(id);
            }
        }
        if let Some(permission) = permission {
            self.judgment.waived.entry(key).or_insert(permission);
        } else if self.judgment.occurrences.iter().all(|it| it.key != key) {
            let (name, index) = (self.judgment.name, now.index);
            let earlier = earlier.filter(|it| *it < index);
            let since = earlier.map_or_default(|index| format!("; see index {index}"));
            let failure = LaneFailure {
                signature: LaneSignature { rule, context: self.context(broken, now) },
                cause: None,
                text: format!("In lane {name}, {text} (index {index}{since})."),
                indices: earlier.into_iter().chain([index]).collect(),
            };
            let created_ns = self.start_ns(self.metadata.created_index.unwrap_or(0));
            // The cleaner removes a record that it takes for aborted. Otherwise that stays in the log.
            let is_loss = is_loss && (rule != Rule::HiddenRecord || self.is_compacted());
            let evidence = self.evidence(broken, now);
            let occurrence = Occurrence { key, failure, evidence, index, created_ns, is_loss };
            self.judgment.occurrences.push(occurrence);
        }
    }

    fn apply(&mut self, event: &'a LaneEvent, now: &mut Now) {
        let conditions = self.conditions;
        for (index, partition, target) in self.reassignments.extract_if(.., |it| it.0 < now.index) {
            self.metadata.may_have_moved(partition, target, index);
        }
        let has_ended = |it: &mut (u64, u64)| it.1 < start_ns(self.events, now.index);
        for (index, _) in self.repetitions.extract_if(.., has_ended) {
            self.metadata.settle(index);
        }
        match event {
            LaneEvent::Started { topic, brokers, preset } => {
                self.judgment.preset_checks = PresetChecks::new(preset.as_deref(), self.events);
                (self.topic, self.brokers) = (topic.as_str(), brokers.as_slice());
                self.started_ms = now.wall_ms;
                self.traffic.is_mixed = preset.as_deref() == Some(MIX);
                self.reassignments = conditions.reassignments(topic);
            }
            LaneEvent::Write(write) => self.write(write, now),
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
                self.metadata.check(view, self.brokers, now);
                self.deletions.view(view, now.time_ns);
                if self.metadata.stays_tiered() {
                    self.storage.tiered_brokers.insert(view.broker);
                }
            }
            LaneEvent::Storage(event) => {
                // A request names the topic, so it may have reached a deleted topic's replica.
                let Metadata { incarnations, moves, .. } = &self.metadata;
                self.storage.apply(event, |it| *incarnations == 1 && !moves.contains_key(&it), now);
            }
            LaneEvent::Log(read) => self.read(read, now),
            &LaneEvent::Offset { partition, committed } => self.offset(partition, committed, now),
            LaneEvent::Members(members)
                if !now.may_have_elapsed(self.started_ms, SESSION_TIMEOUT_MS) =>
            {
                let since_ns = self.start_ns(now.index);
                self.group.check_members(members, since_ns, now);
            }
            LaneEvent::Transactional { producer } => {
                let expiration_ms = self.metadata.lowest("transactional.id.expiration.ms");
                let may_expire = now.may_have_elapsed(self.started_ms, expiration_ms.unwrap_or(0));
                self.transactions.check(*producer, may_expire, now);
            }
            LaneEvent::Repeated(kinds) => self.traffic.repeated = Some(kinds),
            LaneEvent::Mismatch(Mismatch { api, field, expected, found, omits_partitions }) => {
                let text =
                    format!("a {api} response has {found} as its {field}, expected {expected}");
                let subject = Subject::default().with(Detail::OmittedPartitions, *omits_partitions);
                now.report_on(subject, Rule::MismatchedResponse, None, text);
            }
            LaneEvent::Closing => now.is_closing = true,
            LaneEvent::Unmet { goal, expiry, state } => self.unmet(*goal, *expiry, state, now),
            // Only another system's run can judge responses and versions.
            LaneEvent::Responses(_)
            | LaneEvent::Resumed
            | LaneEvent::ApiVersions(_)
            | LaneEvent::Defaults(_)
            | LaneEvent::Members(_)
            | LaneEvent::Finished => {}
        }
    }

    fn read(&mut self, read: &'a LogRead, now: &mut Now) {
        self.storage.last_read = Some(read);
        now.partition = Some(read.partition);
        if now.is_closing && read.bounds.is_some_and(|(_, end)| read.next < end) {
            self.stalled.insert(read.partition);
        }
        let next_read = self.next_read(read.partition, read.broker, now);
        let log = self.logs.entry(read.partition).or_default();
        log.next_read = next_read;
        log.check(read, &self.metadata.cleanup_configs(), &mut self.transactions, now);
        self.timestamps.read(read, self.metadata.is_append_time(), now);
        self.last_stable.read(read, log, &self.transactions, now);
        self.traffic.read(read, now);
        log.high_watermark.check(read, now);
        let retained = self.storage.retained_from(read, self.brokers, &self.metadata);
        log.retained_from = log.retained_from.into_iter().chain(retained).min();
    }

    fn offset(&mut self, partition: i32, found: Option<Committed>, now: &mut Now) {
        now.partition = Some(partition);
        let Self { group, transactions, deletions, events, topic, conditions, .. } = self;
        let time_ns = now.time_ns;
        let permission = |written| {
            let deletion =
                deletions.permission(topic, start_ns(events, written), conditions.outages);
            deletion.or_else(|| conditions.offset_expiry(start_ns(events, 0), time_ns))
        };
        group.check_offset((partition, found), permission, transactions, now);
    }

    fn write(&mut self, write: &'a Write, now: &mut Now) {
        self.has_v1 |= write.request.txn().is_some_and(|txn| !txn.v2);
        self.late.write(write, &self.transactions);
        self.transactions.write(write, now);
        self.consumers.write(write, now);
        match &write.request {
            Request::Admin(request) => self.admin(request, write, now),
            Request::Produce(batch) => {
                now.partition = Some(batch.partition);
                self.metadata.count_bytes(batch);
                self.timestamps.produce(batch, write, self.metadata.is_append_time(), now);
                let configs = &self.metadata.cleanup_configs();
                let topic = Topic { configs, transactions: &self.transactions };
                // Another broker shows only what it has replicated from this one.
                let is_replicated = batch.acks == -1 && Certainty::of(write) != Certainty::Rejected;
                let next_read = self.next_read(batch.partition, write.broker, now);
                let log = self.logs.entry(batch.partition).or_default();
                log.next_read = next_read.filter(|it| it.is_same_broker || is_replicated);
                log.produce(batch, write, topic, now);
            }
            Request::DeleteRecords { partition, before } => {
                self.logs.entry(*partition).or_default().deletions.request(*before, write, now);
            }
            Request::Group(request) => {
                let settled_ns = self.conditions.outages.settled_ns(now.time_ns);
                self.group.write((request, write), settled_ns, now);
            }
            Request::Txn(_) => {}
        }
        self.traffic.write(write, &self.metadata, now);
    }

    fn admin(&mut self, request: &'a AdminRequest, write: &'a Write, now: &Now) {
        let conditions = self.conditions;
        // A broker may forward a request twice, so a deletion can fail because it has succeeded.
        let is_absent = write.outcome.is_error(&["RESOURCE_NOT_FOUND", "UNKNOWN_TOPIC_ID"]);
        let certainty = if is_absent { Certainty::Applied } else { Certainty::of(write) };
        if certainty != Certainty::Rejected && self.metadata.writes_min_isr(request) {
            // Not every lane is probed, so only faults can suggest an offline partition.
            let disturbed = conditions.disturbed_brokers(self.brokers, write.sent_ns, now.time_ns);
            self.metadata.has_changed_min_isr_offline |= self.metadata.may_depend_on(&disturbed);
        }
        self.metadata.write(request, certainty, now.index);
        if let AdminRequest::Reassign { partition, .. } = request
            && write.outcome.is_error(&["NO_REASSIGNMENT_IN_PROGRESS"])
        {
            self.metadata.end_reassignment(*partition);
        }
        if let Some(until_ns) = conditions.repeatable_until_ns(write, now.time_ns) {
            self.metadata.write(request, Certainty::Unknown, now.index);
            self.repetitions
                .extend((certainty != Certainty::Unknown).then_some((now.index, until_ns)));
        }
        if !self.metadata.stays_tiered() {
            self.storage.tiered_brokers.clear();
            self.logs.values_mut().for_each(|log| log.retained_from = None);
        }
        match request {
            AdminRequest::Create(_) => self.creation = Some(&write.outcome),
            AdminRequest::Delete { id } => {
                self.share.delete_topic();
                self.last_stable.delete_topic();
                self.logs.values_mut().for_each(Log::delete);
                let requested = Moment { index: now.index, time_ns: self.start_ns(now.index) };
                self.deletions.request(id, requested, self.brokers);
            }
            AdminRequest::Reassign { partition, replicas: None }
                if conditions.permits(Act::FailOver, write.sent_ns, now.time_ns) =>
            {
                self.metadata.may_have_cancelled(*partition);
            }
            _ => {}
        }
    }

    /// Returns true if retention was due to delete every record of the topic.
    fn must_have_expired(&self, now: &Now) -> bool {
        now.skew_ms == 0
            && !self.metadata.is_tiered()
            && expires_soon(|name, condition| self.metadata.is_certainly(name, condition))
    }

    fn unmet(&mut self, goal: Goal, expiry: Option<Expiry>, state: &str, now: &mut Now) {
        let (rule, awaited) = match goal {
            Goal::Topic => (Rule::StuckTopic, "the topic's creation or deletion"),
            Goal::Leaders => (Rule::Leaderless, "leaders"),
            Goal::Reassignments => (Rule::StuckReassignment, "reassignments"),
            Goal::FullIsr => (Rule::StuckReplica, "full ISRs"),
            Goal::Retention if !self.must_have_expired(now) => return,
            Goal::Retention => (Rule::RetainedRecords, "the deletion of expired records"),
            Goal::Fencing => (Rule::StuckTransactionalId, "a new producer epoch"),
            Goal::Traffic => (Rule::FailedTraffic, "each kind of its traffic"),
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
        self.traffic.has_unmet_goal = true;
        self.metadata.has_stuck_move |= goal == Goal::Reassignments;
        // If a whole node has failed, the recovery checker reports that once for all lanes.
        let history = self.conditions.history;
        let recovery = history.recovery.iter().rfind(|it| it.index < now.index);
        let has_failed_node =
            recovery.is_some_and(|it| !it.value.silent.is_empty() || !it.value.ended.is_empty());
        let origin = match expiry {
            _ if history.faults().active_at(now.index).is_some() => Some(GapOrigin::Test),
            _ if goal == Goal::Offload && self.metadata.has_pending_tiering() => {
                Some(GapOrigin::Test)
            }
            _ if has_failed_node => Some(GapOrigin::Cluster),
            Some(Expiry::HardLimit) => Some(GapOrigin::Host),
            Some(Expiry::Elapsed) => None,
            // The lane did not wait, because an earlier wait had failed.
            None => Some(GapOrigin::Unexplained),
        };
        let text = format!("the wait for {awaited} timed out on the healed cluster: {state}");
        let broken =
            Broken { rule, partition: None, subject: Subject::default(), earlier: None, text };
        match origin.filter(|_| self.permission(&broken, now).is_none()) {
            Some(origin) => {
                let reason = format!("the wait for {awaited} was inconclusive: {state}");
                self.judgment.gap.get_or_insert(LaneGap::new(origin, reason));
            }
            None => now.broken.push(broken),
        }
    }
}
