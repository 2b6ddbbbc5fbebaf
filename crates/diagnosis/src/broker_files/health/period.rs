//! A time during which something was unhealthy.

use serde::Serialize;

use crate::causes::Cause;
use crate::evidence::broker_logs::Event;
use crate::evidence::faults::broker_id;
use crate::finding::{Basis, Conclusion, Diagnosis, Severity, duration};

pub(super) const SECOND_NS: u64 = 1_000_000_000;
pub(super) const MINUTE_NS: u64 = 60 * SECOND_NS;
/// A broker that is away for longer is no longer part of a routine restart.
pub(super) const MAX_RESTART_NS: u64 = 15 * MINUTE_NS;

/// What was unhealthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Condition {
    Shutdown,
    /// The graceful shutdown of all nodes with which the logs end.
    FinalShutdown,
    /// The node started again, and no line shows how it had stopped.
    Restarted,
    Fenced,
    Crashed,
    Exited,
    StartupFailed,
    /// The logs end during a startup.
    Starting,
    LogDirFailed,
    ResourceExhausted,
    ThreadDied,
    MetadataFault,
    MetadataLogTruncated,
    ClusterIdMismatch,
    ControllerUnreachable,
    RegistrationRejected,
    NoQuorum,
    ControllerElections,
    ControllerOverloaded,
    ZookeeperUnreachable,
    /// The process was paused, or blocked on its disk.
    Stalled,
    PeerUnreachable,
    MisdirectedRequests,
    AuthenticationFailures,
    /// Connections used another protocol than Kafka's.
    ForeignProtocol,
    TooFewBrokers,
    TopicNotCreated,
    TransactionTimedOut,
    /// The node left the ISRs of several partitions, and no log shows why.
    LeftIsrs,
    TopicDeleted,
    Offline,
    UnderMinIsr,
    IsrChangeRejected,
    FollowerStuck,
    /// The logs end just after a fetcher failed.
    FetcherFailed,
    StrayLog,
    CorruptFetch,
    FetchRejected,
    ReplicaDamaged,
    UnderReplicated,
    HighWatermarkDecreased,
    Uncleanable,
    Rebalancing,
    OffsetsExpired,
    Unconsumed,
    /// A second process tried to use the directories of a running node.
    SecondProcess,
}

impl Condition {
    /// Returns the cause of the conditions that `replay` can reproduce.
    pub const fn cause(self) -> Option<Cause> {
        match self {
            Self::LogDirFailed => Some(Cause::DiskFailed),
            Self::Offline => Some(Cause::PartitionOffline),
            Self::UnderMinIsr => Some(Cause::PartitionUnderMinIsr),
            Self::FollowerStuck => Some(Cause::FollowerStuck),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Period {
    pub condition: Condition,
    pub severity: Severity,
    pub node: Option<String>,
    pub partition: Option<String>,
    pub group: Option<String>,
    /// The Unix time of its first evidence, or of the start of a stall that a line states, in nanoseconds.
    pub started_ns: Option<i64>,
    /// The same for its last evidence.
    pub last_seen_ns: Option<i64>,
    /// 0 unless the logs show both its start and its end, or state the length of a stall.
    pub duration_ms: u64,
    /// True if it may have lasted longer than `duration_ms`.
    pub is_lower_bound: bool,
    /// True if it had not ended by the end of the logs.
    pub is_ongoing: bool,
    /// A description in complete sentences.
    pub summary: String,
    /// The file and line of its first evidence.
    pub source: Option<String>,
    /// What its root exception calls for, in place of the remedy of the condition's cause.
    pub remedy: Option<&'static str>,
    #[serde(skip)]
    pub(super) events: Vec<u64>,
    /// The only replica that an under-replicated partition's ISR lost.
    #[serde(skip)]
    pub(super) departed: Option<i32>,
}

impl Period {
    /// Returns true unless routine operations explain the period.
    pub fn is_alarm(&self) -> bool {
        self.severity > Severity::Changed
    }

    /// Returns true if the files do not show whether it was a failure.
    pub fn is_undecided(&self) -> bool {
        let is_open = self.is_ongoing && self.condition != Condition::FinalShutdown;
        !self.is_alarm() && (is_open || self.condition == Condition::Restarted)
    }

    /// Returns the time from its first evidence to its last.
    pub fn seen_ns(&self) -> u64 {
        self.started_ns.zip(self.last_seen_ns).map_or(0, |(first, last)| first.abs_diff(last))
    }

    pub(crate) fn diagnosis(&self) -> Option<Diagnosis> {
        let cause = self.condition.cause().filter(|_| self.is_alarm() && self.remedy.is_none())?;
        let conclusion =
            Conclusion::new(cause, Basis::Observed, &self.summary).citing(self.events.clone());
        let diagnosis = conclusion.into_diagnosis("outage", self.partition.as_deref());
        Some(Diagnosis { old_leader: self.node.clone(), ..diagnosis })
    }
}

/// The first and last event at which a condition is known to have held.
#[derive(Clone, Copy)]
pub(super) struct Span<'a> {
    pub(super) first: &'a Event,
    pub(super) last: &'a Event,
    /// Once the span is closed, its last evidence. `last` may be only the end of a log.
    seen: Option<&'a Event>,
    /// True if `first` began the condition and, once the span is closed, `last` ended it.
    pub(super) is_exact: bool,
    pub(super) is_ongoing: bool,
}

/// What is known about the end of a [`Span`].
#[derive(Clone, Copy)]
pub(super) enum End<'a> {
    At(&'a Event),
    /// It ended, or could no longer be observed, at some time after this event.
    After(&'a Event),
    /// It still held at this event, the last that could show its end.
    Ongoing(&'a Event),
}

impl<'a> Span<'a> {
    pub(super) const fn new(first: &'a Event, is_exact: bool) -> Self {
        Self { first, last: first, seen: None, is_exact, is_ongoing: false }
    }

    pub(super) fn closed(self, end: End<'a>) -> Self {
        let (End::At(last) | End::After(last) | End::Ongoing(last)) = end;
        Self {
            first: self.first,
            last: later(self.last, last),
            seen: Some(if matches!(end, End::At(_)) { later(self.last, last) } else { self.last }),
            is_exact: self.is_exact && matches!(end, End::At(_)),
            is_ongoing: matches!(end, End::Ongoing(_)),
        }
    }

    pub(super) const fn length_ns(self) -> u64 {
        elapsed_ns(self.first, self.last)
    }

    pub(super) const fn inexact(self) -> Self {
        Self { is_exact: false, ..self }
    }

    /// Returns 0 unless both ends are logged.
    const fn duration_ms(self) -> u64 {
        if self.is_exact { self.length_ns() / 1_000_000 } else { 0 }
    }

    /// Returns ` for 3 h`, or nothing if the length is unknown.
    pub(super) fn length(self) -> String {
        match self.duration_ms() {
            0 => String::new(),
            ms => format!(" for {}", duration(ms)),
        }
    }

    /// Returns a period of the node and partition of the first event.
    pub(super) fn period(self, condition: Condition, severity: Severity, text: &str) -> Period {
        let first = &self.first.value;
        Period {
            condition,
            severity,
            node: Some(first.node.clone()),
            partition: first.partition.clone(),
            group: None,
            started_ns: first.wall_ns,
            last_seen_ns: self.seen.unwrap_or(self.last).value.wall_ns,
            duration_ms: self.duration_ms(),
            is_lower_bound: !self.is_exact || self.length_ns() == 0,
            is_ongoing: self.is_ongoing,
            summary: format!("{}.", text.trim_end_matches(['.', ' '])),
            source: None,
            remedy: None,
            events: vec![self.first.index, self.last.index],
            departed: None,
        }
    }
}

pub(super) const fn later<'a>(a: &'a Event, b: &'a Event) -> &'a Event {
    if a.index < b.index { b } else { a }
}

/// Returns 0 if `to` is the earlier event.
pub(super) const fn elapsed_ns(from: &Event, to: &Event) -> u64 {
    to.time_ns.saturating_sub(from.time_ns)
}

/// Names a node at the start of a sentence. One without an id is known by its file.
pub(super) fn subject(node: &str) -> String {
    if broker_id(node).is_some() { node.to_owned() } else { format!("The node of {node}") }
}
