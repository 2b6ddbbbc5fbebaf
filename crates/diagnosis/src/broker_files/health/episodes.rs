//! Groups the symptoms of each node, partition and group into episodes.
//!
//! No message marks the end of a symptom. An episode ends after a pause, or with an event that shows
//! a recovery. It has a count, and the times of its first and last entry. It is ongoing if the node's
//! log ends before another entry was due. A retry is an alarm only once it has lasted. A line that
//! states a stall shows that on its own, and moves the start back by the stated time.

use std::collections::{BTreeMap, BTreeSet};

use history::broker::BrokerChange as Change;
use history::{Complaint, Symptom, topic_of};

use super::episode_kinds::{Course, Kind, kind_of};
use super::episode_text;
use super::nodes::{Absence, Nodes};
use super::period::{Condition, End, MINUTE_NS, Period, SECOND_NS, Span, elapsed_ns, subject};
use super::root_cause::RootCause;
use crate::evidence::broker_logs::Event;
use crate::evidence::faults::broker_id;
use crate::finding::Severity;
use crate::finding::duration;

/// The time for which nodes retry after an election.
const SETTLING_NS: u64 = 10 * SECOND_NS;
const MAX_RETRY_PAUSE_NS: u64 = 5 * MINUTE_NS;
/// A longer delay is a failure even during a restart, or if the node kept its session.
const MAX_DELAY_NS: u64 = MINUTE_NS / 2;
/// Rebalances and controller elections are routine unless this many follow each other closely.
const MIN_CHURN: u64 = 5;
/// Deployments alone do not take a group to this generation.
const HIGH_GENERATION: i64 = 1_000;

/// The partition, group, topic or transaction, the condition, and the peer or exception that distinguishes an episode.
type Key<'a> = (Option<&'a str>, Condition, Option<i64>, Option<&'a str>);

struct Episode<'a> {
    kind: Kind,
    span: Span<'a>,
    complaint: Option<&'a Complaint>,
    count: u64,
    /// The number of episodes that closely preceded it.
    relapses: u64,
    /// True if it is a delay at the controller, and the node is known to have kept its session.
    is_survived: bool,
    /// The number of rebalances for each reason, and whether that is a failure.
    reasons: BTreeMap<(bool, &'a str), u64>,
    /// The number of rebalances in which no member joined or left.
    rejoins: u64,
    generation: Option<i64>,
    /// The high watermarks of the first and last rejected ISR shrink.
    high_watermarks: (Option<i64>, Option<i64>),
    /// The longest stall that an entry states.
    stall: Option<Stall<'a>>,
    /// The Unix time at which the earliest stall began.
    stalled_since_ns: Option<i64>,
    has_lost_session: bool,
}

#[derive(Clone, Copy)]
struct Stall<'a> {
    event: &'a Event,
    complaint: &'a Complaint,
    ms: u64,
}

impl<'a> Stall<'a> {
    fn of(event: &'a Event, complaint: Option<&'a Complaint>) -> Option<Self> {
        Some(Self { event, complaint: complaint?, ms: complaint?.stalled_ms? })
    }

    const fn length_ns(self) -> u64 {
        self.ms.saturating_mul(1_000_000)
    }
}

/// What one node has logged so far.
#[derive(Default)]
struct Reporter<'a> {
    open: BTreeMap<Key<'a>, Episode<'a>>,
    /// The last role change of each partition.
    roles: BTreeMap<&'a str, &'a Event>,
    /// The high watermark in the last proposed ISR shrink of each partition.
    high_watermarks: BTreeMap<&'a str, i64>,
    /// The groups that were removed since offsets last expired.
    removed: Vec<(&'a str, &'a Event)>,
    cluster: Option<&'a str>,
    periods: Vec<Period>,
}

pub(super) fn periods<'a>(events: &'a [Event], nodes: &Nodes<'a>) -> Vec<Period> {
    let mut reporters: BTreeMap<&str, Reporter> = BTreeMap::new();
    for event in events {
        if matches!(&event.value.change, Change::Complaint(it) if it.symptom == Symptom::ControllerElected)
        {
            for reporter in reporters.values_mut() {
                reporter.close(&(None, Condition::NoQuorum, None, None));
            }
        }
        if let Change::Unfenced { broker } = event.value.change
            && let Some(reporter) = reporters.get_mut(format!("n{broker}").as_str())
        {
            reporter.close(&(None, Condition::ControllerUnreachable, None, None));
            reporter.close(&(None, Condition::NoQuorum, None, None));
            reporter.close(&(None, Condition::RegistrationRejected, None, None));
        }
        // A follower that is in sync can reach its leader.
        if let Change::Isr { isr } = &event.value.change
            && let Some(leader) = broker_id(&event.value.node).filter(|id| isr.contains(id))
        {
            for (node, peer) in isr.iter().flat_map(|id| [(*id, leader), (leader, *id)]) {
                if let Some(reporter) = reporters.get_mut(format!("n{node}").as_str()) {
                    reporter.close(&(None, Condition::PeerUnreachable, Some(peer.into()), None));
                }
            }
        }
        if let Change::Isr { isr } = &event.value.change {
            let partition = event.value.partition.as_deref();
            for reporter in reporters.values_mut() {
                for id in isr {
                    reporter.close(&(
                        partition,
                        Condition::IsrChangeRejected,
                        Some((*id).into()),
                        None,
                    ));
                }
            }
        }
        if event.value.change.is_from_cluster() {
            reporters.entry(&event.value.node).or_default().add(event, nodes);
        }
    }
    let clusters: Vec<_> =
        reporters.iter().filter_map(|(node, it)| Some((*node, it.cluster?))).collect();
    let mut periods = Vec::new();
    if let Some(&(first, id)) = clusters.first() {
        periods.extend(clusters.iter().filter(|it| it.1 != id).filter_map(|(node, other)| {
            let text = format!("{} is in cluster {other}, but {first} in {id}", subject(node));
            let period = notice(nodes.end_of(node)?, Condition::ClusterIdMismatch, &text);
            Some(Period { node: Some((*node).to_owned()), partition: None, ..period })
        }));
    }
    for (node, reporter) in reporters {
        periods.extend(reporter.periods);
        periods.extend(reporter.open.values().filter_map(|it| it.period(nodes.end_of(node))));
    }
    excuse_strays_of_deleted_topics(events, &mut periods);
    periods
}

/// A broker that was down when a topic was deleted finds its logs at the next start.
fn excuse_strays_of_deleted_topics(events: &[Event], periods: &mut [Period]) {
    let deleted = events.iter().filter_map(|it| match &it.value.change {
        Change::TopicDeleted { topic, .. } => Some(topic.as_str()),
        _ => None,
    });
    let deleted: BTreeSet<&str> = deleted.collect();
    for period in periods.iter_mut().filter(|it| it.condition == Condition::StrayLog) {
        if period.partition.as_deref().is_some_and(|it| deleted.contains(topic_of(it))) {
            period.severity = Severity::Changed;
        }
    }
}

/// Returns true if `complaint` is about the removal of one member from its group.
fn is_removal(complaint: &Complaint) -> bool {
    complaint.symptom == Symptom::MemberRemoved
}

fn notice(event: &Event, condition: Condition, text: &str) -> Period {
    Span::new(event, true).period(condition, Severity::Degraded, text)
}

impl<'a> Reporter<'a> {
    fn add(&mut self, event: &'a Event, nodes: &Nodes<'a>) {
        let (change, partition) = (&event.value.change, event.value.partition.as_deref());
        match change {
            Change::Ready => self.open.retain(|_, episode| {
                let is_over = nodes.absence_at(&event.value.node, event).is_some_and(|absence| {
                    episode.kind.1 != Course::Churn
                        && episode.span.last.index < absence.span.first.index
                });
                self.periods.extend(is_over.then(|| episode.period(None)).flatten());
                !is_over
            }),
            Change::Leader { .. }
            | Change::Follower { .. }
            | Change::Isr { .. }
            | Change::Deleted => {
                self.close(&(partition, Condition::IsrChangeRejected, None, None));
                self.close(&(partition, Condition::FetchRejected, None, None));
                self.close(&(partition.map(topic_of), Condition::TopicNotCreated, None, None));
                self.roles.extend(partition.zip(Some(event)));
            }
            Change::IsrShrinkRequested { high_watermark, log_end, .. }
                if high_watermark < log_end =>
            {
                self.high_watermarks.extend(partition.zip(*high_watermark));
            }
            Change::ClusterId { id } => {
                if let Some(old) = self.cluster.replace(id).filter(|old| old != id) {
                    let node = subject(&event.value.node);
                    let text = format!("{node} started in cluster {id}, but had been in {old}");
                    self.periods.push(notice(event, Condition::ClusterIdMismatch, &text));
                }
            }
            Change::TopicDeleted { topic, .. } => {
                let period =
                    notice(event, Condition::TopicDeleted, &format!("Topic {topic} was deleted"));
                self.periods.push(Period { severity: Severity::Changed, ..period });
            }
            Change::Complaint(it) => self.add_complaint(event, it, nodes),
            _ => self.count(event, None, nodes),
        }
    }

    fn add_complaint(&mut self, event: &'a Event, complaint: &'a Complaint, nodes: &Nodes<'a>) {
        match complaint.symptom {
            Symptom::GroupRemoved => {
                self.removed.extend(complaint.group.as_deref().zip(Some(event)));
            }
            // The node's exit is reported with this error.
            Symptom::AllLogDirsFailed => {
                let key = (None, Condition::LogDirFailed, None, None);
                let first = self.open.get(&key).map(|it| it.span.first);
                if first.is_some_and(|first| elapsed_ns(first, event) < MINUTE_NS) {
                    self.open.remove(&key);
                }
            }
            Symptom::OffsetsExpired => {
                self.removed.retain(|(_, it)| elapsed_ns(it, event) < SETTLING_NS);
                if self.removed.is_empty() {
                    self.count(event, Some(complaint), nodes);
                }
                self.periods.extend(self.removed.drain(..).map(|(group, removal)| {
                    let text = format!(
                        "The offsets of group {group} expired (offsets.retention.minutes), so its \
                         consumers would restart from auto.offset.reset"
                    );
                    let period = notice(removal, Condition::OffsetsExpired, &text);
                    Period { group: Some(group.to_owned()), ..period }
                }));
            }
            // The removal of a member is reported only if the rebalance that it forces is not.
            Symptom::ForcedRebalance | Symptom::MemberRemoved => {
                let group = complaint.group.as_deref();
                let removals: Key<'a> = (group, Condition::Rebalancing, Some(1), None);
                let rebalances: Key<'a> = (group, Condition::Rebalancing, None, None);
                let is_forced = |it: &Episode<'a>| {
                    !it.is_over_at(event) && matches!(it.reason(), Some((true, ..)))
                };
                if is_removal(complaint) {
                    if self.open.get(&rebalances).is_some_and(is_forced) {
                        return;
                    }
                } else if self.open.get(&removals).is_some_and(is_forced) {
                    self.open.remove(&removals);
                }
                self.count(event, Some(complaint), nodes);
            }
            _ => self.count(event, Some(complaint), nodes),
        }
    }

    fn count(&mut self, event: &'a Event, complaint: Option<&'a Complaint>, nodes: &Nodes<'a>) {
        let Some(kind @ (condition, course, ..)) = kind_of(&event.value.change) else { return };
        let peer = complaint.and_then(|it| match it.symptom {
            Symptom::PeerUnreachable | Symptom::ExpansionRejected => it.number,
            _ => None,
        });
        let stall = Stall::of(event, complaint);
        if matches!(course, Course::Retry | Course::Churn)
            && stall.is_none_or(|it| it.length_ns() < MAX_DELAY_NS)
            && self.is_excused(event, peer, nodes)
        {
            return;
        }
        let (partition, group) =
            (event.value.partition.as_deref(), complaint.and_then(|it| it.group.as_deref()));
        let name = complaint.and_then(|it| it.subject.as_deref());
        let variant = complaint.and_then(|it| match condition {
            Condition::ForeignProtocol => it.meaning.as_deref()?.split(' ').next(),
            _ => it.exception.as_deref(),
        });
        let key = match course {
            _ if condition == Condition::LogDirFailed => (None, condition, None, None),
            _ if condition == Condition::Stalled => (name, condition, None, None),
            _ if complaint.is_some_and(is_removal) => (group, condition, Some(1), None),
            Course::Retry => (partition.or(name), condition, peer, None),
            _ => (partition.or(group).or(name), condition, None, variant),
        };
        let mut relapses = 0;
        if let Some(previous) = self.open.get(&key).filter(|it| it.is_over_at(event)) {
            if elapsed_ns(previous.span.last, event) <= MAX_RETRY_PAUSE_NS {
                relapses = previous.relapses + 1;
            }
            self.close(&key);
        }
        let high_watermark = partition.and_then(|it| self.high_watermarks.remove(it));
        let episode = self.open.entry(key).or_insert(Episode {
            kind,
            span: Span::new(event, false),
            complaint,
            count: 0,
            relapses,
            is_survived: nodes.has_sessions
                && matches!(
                    condition,
                    Condition::ControllerUnreachable | Condition::ControllerOverloaded
                ),
            reasons: BTreeMap::new(),
            rejoins: 0,
            generation: None,
            high_watermarks: (high_watermark, None),
            stall: None,
            stalled_since_ns: None,
            has_lost_session: false,
        });
        let count = complaint.map_or(1, |it| it.count);
        if episode.count > 0 {
            episode.high_watermarks.1 = high_watermark;
        }
        let absence = nodes.absence_at(&event.value.node, event);
        let end = nodes.end_of(&event.value.node);
        episode.is_survived &= absence.is_none()
            && end
                .is_some_and(|end| nodes.is_past_end(end) || elapsed_ns(event, end) > SETTLING_NS);
        episode.count += count;
        episode.span.last = event;
        episode.has_lost_session |= event.value.change == Change::SessionExpired;
        if let Some(stall) = stall {
            episode.add_stall(stall);
        }
        if let Some(complaint) = complaint {
            episode.observe(complaint);
        }
    }

    /// Returns true if a restart, an election or a peer's reported absence explains a retry.
    fn is_excused(&self, event: &Event, peer: Option<i64>, nodes: &Nodes) -> bool {
        let role = event.value.partition.as_deref().and_then(|it| self.roles.get(it));
        let peer = peer.and_then(|id| nodes.absence_at(&format!("n{id}"), event));
        nodes.is_past_end(event)
            || role.is_some_and(|it| (1..SETTLING_NS).contains(&elapsed_ns(it, event)))
            || peer.is_some_and(|it| it.condition.is_some() || it.is_routine())
            || nodes.absence_at(&event.value.node, event).is_some_and(Absence::is_routine)
    }

    fn close(&mut self, key: &Key<'a>) {
        self.periods.extend(self.open.remove(key).and_then(|it| it.period(None)));
    }
}

impl<'a> Episode<'a> {
    fn add_stall(&mut self, stall: Stall<'a>) {
        let end_ns = stall.event.value.wall_ns;
        let since_ns = end_ns.map(|it| it.saturating_sub_unsigned(stall.length_ns()));
        self.stalled_since_ns = self.stalled_since_ns.into_iter().chain(since_ns).min();
        self.stall = self.stall.filter(|it| it.ms >= stall.ms).or(Some(stall));
    }

    fn observe(&mut self, it: &'a Complaint) {
        if it.meaning.is_some() && self.complaint.is_some_and(|first| first.meaning.is_none()) {
            self.complaint = Some(it);
        }
        if it.group.is_none() {
            return;
        }
        self.generation = self.generation.max(it.number);
        self.rejoins += if it.symptom == Symptom::Rejoin { it.count } else { 0 };
        if !it.detail.is_empty() {
            let is_forced = it.symptom == Symptom::ForcedRebalance || is_removal(it);
            *self.reasons.entry((is_forced, &it.detail)).or_default() += it.count;
        }
    }

    /// Returns true if the generation shows that the rebalances of an excerpt are part of a loop.
    fn is_rebalance_loop(&self) -> bool {
        let limit = if self.rejoins > 2 { HIGH_GENERATION } else { 10 * HIGH_GENERATION };
        self.count > 2 && self.generation >= Some(limit) && self.mean_pause_ns() <= MINUTE_NS
    }

    fn mean_pause_ns(&self) -> u64 {
        self.span.length_ns() / self.count.saturating_sub(1).max(1)
    }

    /// Returns true if an entry at `event` starts another episode.
    fn is_over_at(&self, event: &Event) -> bool {
        let max_pause_ns = match self.kind {
            // A successful change ends these.
            (Condition::IsrChangeRejected, _, Severity::Unavailable, _)
            | (_, Course::Lasting | Course::Instant, ..) => {
                return false;
            }
            // Bursts that keep recurring are one episode.
            (_, Course::Retry, ..) if self.count > 1 && self.relapses < MIN_CHURN => {
                SETTLING_NS.max(self.mean_pause_ns().saturating_mul(10))
            }
            (_, Course::Retry, ..) => MAX_RETRY_PAUSE_NS,
            (_, Course::Churn, ..) => 10 * MINUTE_NS,
            (_, Course::Recurring, ..) => 60 * MINUTE_NS,
        };
        // An event that stands for several entries has the time of the last.
        let is_single = !matches!(&event.value.change, Change::Complaint(it) if it.count > 1);
        is_single && elapsed_ns(self.span.last, event) > max_pause_ns
    }

    /// `end` is the end of the node's log, unless the episode is known to be over.
    fn period(&self, end: Option<&'a Event>) -> Option<Period> {
        let ((condition, course, severity, _), last) = (self.kind, self.span.last);
        let due_ns = self.mean_pause_ns().saturating_mul(3).max(3 * SECOND_NS);
        let span = self.span.closed(match (course, end) {
            _ if matches!(condition, Condition::TransactionTimedOut | Condition::Stalled) => {
                End::After(last)
            }
            (Course::Instant, _) | (_, None) => End::After(last),
            (Course::Lasting, Some(end)) => End::Ongoing(end),
            (_, Some(end)) if elapsed_ns(last, end) <= due_ns => End::Ongoing(last),
            _ => End::After(last),
        });
        let length_ns = span.length_ns().max(self.stall.map_or(0, Stall::length_ns));
        let is_alarm = match (course, condition) {
            _ if self.is_survived && length_ns < MAX_DELAY_NS => false,
            _ if self.stall.is_some() || self.has_lost_session => true,
            // Clients request a topic repeatedly while it is being created.
            (_, Condition::TopicNotCreated)
                if self.count < 3 || span.length_ns() < MINUTE_NS / 2 =>
            {
                return None;
            }
            (_, Condition::StrayLog) => self.complaint.is_none_or(|it| it.number != Some(0)),
            (Course::Churn, _) if self.is_rebalance_loop() => true,
            (Course::Churn, _) => match self.reason() {
                Some((true, count, _)) => count > 1,
                _ if self.count < MIN_CHURN => return None,
                // A deployment replaces all members within minutes.
                Some(_) => span.length_ns() > 5 * MINUTE_NS,
                None => true,
            },
            // The peer may have restarted, if its log is missing.
            (_, Condition::PeerUnreachable) => self.span.length_ns() > 5 * MINUTE_NS,
            (Course::Retry, _) => self.count > 2 && self.span.length_ns() > SETTLING_NS,
            _ => true,
        };
        let period = span.period(
            condition,
            if is_alarm { severity } else { Severity::Changed },
            &self.text(),
        );
        // No line would end these, so the end of the log leaves nothing open.
        let is_ongoing = period.is_ongoing && severity > Severity::Changed;
        let partition = period
            .partition
            .clone()
            .filter(|_| !matches!(condition, Condition::LogDirFailed | Condition::Stalled));
        // The stall of another process is not the node's.
        let is_own = self.stall.is_none_or(|it| it.complaint.subject.is_none());
        let is_of_files =
            matches!(condition, Condition::LogDirFailed | Condition::ResourceExhausted);
        let remedy =
            self.complaint.filter(|_| is_of_files).and_then(RootCause::of).map(RootCause::remedy);
        Some(Period {
            group: self.complaint.and_then(|it| it.group.clone()),
            node: period.node.clone().filter(|_| is_own),
            started_ns: period.started_ns.into_iter().chain(self.stalled_since_ns).min(),
            duration_ms: self.stall.map_or(period.duration_ms, |it| it.ms),
            is_ongoing,
            partition,
            remedy,
            ..period
        })
    }

    /// Returns the most frequent reason for the rebalances. A member that is removed joins again, so
    /// joining and leaving count only if there is no other.
    fn reason(&self) -> Option<(bool, u64, &'a str)> {
        self.reasons.iter().map(|(&(is_forced, text), &count)| (is_forced, count, text)).max()
    }

    fn text(&self) -> String {
        let mut text = match self.stall {
            Some(Stall { event, complaint, ms }) => {
                episode_text::stall(&event.value, complaint, ms)
            }
            None => self.entries_text(),
        };
        if self.has_lost_session && (self.stall.is_some() || self.kind.1 == Course::Retry) {
            text = format!("{}. Its session expired", text.trim_end_matches('.'));
        }
        if self.stall.is_some() && self.span.length_ns() > SETTLING_NS {
            let length = duration(self.span.length_ns() / 1_000_000);
            text = format!("{text}. It logged {} related entries in {length}", self.count);
        }
        text
    }

    fn entries_text(&self) -> String {
        let ((condition, _, _, action), first) = (self.kind, &self.span.first.value);
        let times = match (self.count, self.span.length_ns() / 1_000_000) {
            _ if self.count == 1 || condition == Condition::LogDirFailed => String::new(),
            (count, 0) => format!(" {count} times"),
            (count, ms) => format!(" {count} times in {}", duration(ms)),
        };
        if let Some(text) = self.complaint.and_then(|it| episode_text::describe(first, it, &times))
        {
            return text;
        }
        if let Some(group) = self.complaint.and_then(|it| it.group.as_ref()) {
            let generation = self.generation.filter(|it| *it >= HIGH_GENERATION);
            let generation = generation.map(|it| format!(". It reached generation {it}"));
            let reason = self.reason().map(|(_, count, reason)| match count {
                count if count == self.count => format!(", because {reason}"),
                count => format!(", {count} of them because {reason}"),
            });
            return format!(
                "Group {group} {action}{times}{}{}",
                reason.unwrap_or_default(),
                generation.unwrap_or_default()
            );
        }
        let partition = first.partition.as_ref().map_or_default(|it| format!(" {it}"));
        let object = match (condition, self.complaint.and_then(|it| it.number)) {
            (Condition::PeerUnreachable, Some(id @ 0..)) => format!(" n{id}"),
            (Condition::PeerUnreachable, _) => " another node".to_owned(),
            (Condition::CorruptFetch, Some(offset)) => format!("{partition} at offset {offset}"),
            (Condition::MetadataLogTruncated, Some(offset)) => format!(", to offset {offset}"),
            (Condition::LogDirFailed, _) => String::new(),
            _ => partition,
        };
        let times = if times.is_empty() { times } else { format!(",{times}") };
        let stall = match self.high_watermarks {
            (Some(first), Some(last)) if first == last => {
                format!(", and its high watermark did not advance from {first}")
            }
            _ => String::new(),
        };
        let detail = match (&first.change, self.complaint) {
            (Change::LogDirFailed { dir }, _) => dir.clone(),
            (_, Some(it))
                if !matches!(condition, Condition::NoQuorum | Condition::ControllerUnreachable) =>
            {
                it.text()
            }
            (_, Some(it)) => it.meaning.clone().unwrap_or_default(),
            _ => String::new(),
        };
        let colon = if detail.is_empty() { "" } else { ": " };
        format!("{} {action}{object}{times}{stall}{colon}{detail}", subject(&first.node))
    }
}
