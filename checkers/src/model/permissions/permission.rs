//! A permission and its limits.

use std::fmt;

use crate::verdict::sentence::Sentence;
use history::fault::{Fault, Moment};

/// Something that a correct cluster does only under certain conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Act {
    /// Advance the log start offset.
    RemovePrefix,
    /// Remove superseded records and expired tombstones.
    Compact,
    /// Remove every record of a partition.
    DeleteTopic,
    /// Remove a group's committed offsets.
    ExpireOffsets,
    /// Lack records. Only [`Losses`](super::Losses) finds these permissions.
    Lose(Loss),
    /// Replace one replica with a shorter copy, which excuses only the comparison with its own past.
    RebuildReplica,
    /// Start a new process, which lacks the sessions and the latest metadata of the old one.
    Restart,
    /// Resume a leader epoch with the high watermark of the last checkpoint.
    RestoreCheckpoint,
    /// Return bytes other than those that were written.
    Corrupt,
    /// Deliver a response with other bytes than the broker sent.
    DamageResponse,
    /// Serve clients from an outdated log, without knowing of a newer leader.
    LeadWhileDeposed,
    /// Stop a node or one of its threads.
    Exit,
    /// Run out of disk space.
    FillDisk,
    /// Let wall-clock timers expire early or late.
    SkewTimers,
    /// Apply an offset commit again after a later one.
    RepeatCommit,
    /// Apply an earlier offset commit when a coordinator loads its log.
    ApplyCommit,
    /// Append a producer's pending records again.
    RepeatRecords,
    /// Append a producer's concurrent sends in another order.
    Reorder,
    /// Move a leader, a coordinator or the controller, whose successor has only its durable state.
    FailOver,
    /// Act on a request whose response never reaches a client library.
    LoseResponse,
    /// Apply a forwarded request again after its response.
    RepeatRequest,
    /// Put a replica in another log directory than the requested one.
    ChangeLogDir,
    /// Use the default of a config that the broker's release does not know.
    IgnoreConfig,
    /// Drop the epoch and the sequence numbers of a producer.
    ForgetProducer,
    /// Elect a leader that lacks records which were acknowledged with acks=1.
    LoseUnreplicated,
    /// Hand a node's partitions to a peer, on a system that need not change their leader epochs.
    ReplaceLeader,
    /// Describe a topic without some of its partitions.
    OmitPartitions,
    /// Keep a group member whose client has given up on it.
    KeepMember,
    /// Show the new ends of a log with its old high watermark.
    TruncateLog,
}

impl Act {
    pub(super) const LOSSES: [Self; 3] =
        [Self::Lose(Loss::Committed), Self::Lose(Loss::Shortened), Self::Lose(Loss::Removed)];

    /// The acts after which a node may have a new process.
    pub(crate) const RESTARTS: [Self; 2] = [Self::Restart, Self::Exit];

    /// Returns the name used in `verdict.json`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::RemovePrefix => "remove-prefix",
            Self::Compact => "compact",
            Self::DeleteTopic => "delete-topic",
            Self::ExpireOffsets => "expire-offsets",
            Self::Lose(Loss::Shortened) => "shorten-replica",
            Self::Lose(Loss::Removed) => "remove-replica",
            Self::RebuildReplica => "rebuild-replica",
            Self::Lose(Loss::Committed) => "lose-committed",
            Self::Restart | Self::RestoreCheckpoint => "restore-checkpoint",
            Self::Corrupt => "corrupt",
            Self::DamageResponse => "damage-response",
            Self::LeadWhileDeposed => "lead-while-deposed",
            Self::Exit => "exit",
            Self::FillDisk => "fill-disk",
            Self::SkewTimers => "skew-timers",
            Self::RepeatCommit => "repeat-commit",
            Self::ApplyCommit => "apply-commit",
            Self::RepeatRecords => "repeat-records",
            Self::Reorder => "reorder",
            Self::FailOver | Self::ReplaceLeader | Self::OmitPartitions => "fail-over",
            Self::KeepMember => "keep-member",
            Self::TruncateLog => "truncate-log",
            Self::LoseResponse => "lose-response",
            Self::RepeatRequest => "repeat-request",
            Self::ChangeLogDir => "change-log-dir",
            Self::IgnoreConfig => "ignore-config",
            Self::ForgetProducer => "forget-producer",
            Self::LoseUnreplicated => "lose-unreplicated",
        }
    }
}

/// Who has lost records. It is not exported, so that no rule can look a loss up by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Loss {
    /// One replica lacks records that it had.
    Shortened,
    /// One replica was deleted, which the controller knows.
    Removed,
    /// A leader was elected without committed records.
    Committed,
}

/// The records that a loss can have taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Extent {
    /// The lowest offset.
    pub(super) from: i64,
    pub(super) sent_by_ns: u64,
    /// The leader epoch whose election dropped them.
    pub(super) epoch: Option<i32>,
    /// The decision that added their replica to the ISR again.
    pub(super) rejoined: Option<Moment>,
}

impl Extent {
    /// Every record, until the replicas have recovered.
    pub(super) const ALL: Self =
        Self { from: 0, sent_by_ns: u64::MAX, epoch: None, rejoined: None };

    pub(super) fn union(self, other: Self) -> Self {
        let sent_by_ns = self.sent_by_ns.max(other.sent_by_ns);
        Self { from: self.from.min(other.from), sent_by_ns, ..Self::ALL }
    }

    pub(super) const fn of(permission: &Permission) -> Self {
        match permission.size {
            Size::Tail(extent) => extent,
            _ => Self::ALL,
        }
    }
}

/// Where a permission applies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    All,
    Topic(String),
    /// A partition, as client operations name it.
    Partition(String),
    /// A partition, as brokers name it, in any incarnation of its topic.
    Replicas(String),
    /// One replica of such a partition.
    Replica {
        partition: String,
        node: String,
    },
    /// The partitions of another scope that have no probes.
    Unprobed(Box<Self>),
    /// These nodes, and the partitions of which they hold a replica.
    Nodes(Vec<String>),
    /// A consumer group.
    Group(String),
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all partitions"),
            Self::Topic(topic) => write!(f, "topic {topic}"),
            Self::Partition(partition) | Self::Replicas(partition) => f.write_str(partition),
            Self::Replica { partition, node } => write!(f, "{partition} on {node}"),
            Self::Unprobed(scope) => scope.fmt(f),
            Self::Nodes(nodes) => f.write_str(&nodes.join(", ")),
            Self::Group(group) => write!(f, "group {group}"),
        }
    }
}

/// How much a permission allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Size {
    /// The history gives no bound.
    Unbounded,
    /// Data of at least this age.
    OlderThan { ms: u64 },
    /// Offsets below this one.
    Below(i64),
    /// The end of a log.
    Tail(Extent),
    /// Records that are followed by at least this many others.
    AllButLast(u64),
    /// Records that have a successor with the same key, and tombstones of at least this age.
    Superseded { tombstone_ms: u64 },
    /// Records past the expiry time that the history states for each.
    Expired,
    /// Records that are not the latest value of their key.
    Keyed,
    /// A clock that is ahead by this much, or behind if it is negative.
    Skew { ms: i64 },
    /// The sends that one producer had not completed.
    Pending,
    /// Data that was last written or read before the permission's end.
    SeenEarlier,
    /// Data that was written before the permission's end.
    WrittenEarlier,
    /// One response to each client.
    OneResponse,
    /// The state of one producer.
    OneProducer,
    /// The earlier records of one key.
    OneKey,
    /// Records with acks=1 that no read has returned.
    Unreplicated,
    /// The requests of one API.
    Requests(&'static str),
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unbounded => f.write_str("unbounded"),
            Self::OlderThan { ms } => write!(f, "older than {ms} ms"),
            Self::Below(offset) => write!(f, "below offset {offset}"),
            Self::Tail(Extent { from, .. }) => write!(f, "earlier records from offset {from} on"),
            Self::AllButLast(count) => write!(f, "all but the last {count} records"),
            Self::Superseded { tombstone_ms } => {
                write!(f, "superseded records, and tombstones older than {tombstone_ms} ms")
            }
            Self::Expired => f.write_str("expired records"),
            Self::Keyed => f.write_str("superseded records and tombstones"),
            Self::Skew { ms } => write!(f, "by {ms:+} ms"),
            Self::Pending => f.write_str("one producer's pending sends"),
            Self::SeenEarlier => f.write_str("data that was last seen before its end"),
            Self::WrittenEarlier => f.write_str("data that was written before its end"),
            Self::OneResponse => f.write_str("one response to each client"),
            Self::OneProducer => f.write_str("one producer, until its next acknowledged batch"),
            Self::Requests(api) => write!(f, "{api} requests"),
            Self::OneKey => f.write_str("the earlier records of one key"),
            Self::Unreplicated => f.write_str("unread records with acks=1"),
        }
    }
}

/// An [`Act`] that one cause allows. The field order is the order in which verdicts list them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Permission {
    /// Nanoseconds since the start of the run, inclusive.
    pub(crate) from_ns: u64,
    /// Inclusive. `u64::MAX` if the permission does not end.
    pub(crate) until_ns: u64,
    pub(crate) act: Act,
    /// A noun phrase, such as `the power-off fault` or `retention.ms=5000`.
    pub cause: String,
    /// The index of the event that records the cause, if a single one does.
    pub evidence: Option<u64>,
    pub(crate) scope: Scope,
    pub(crate) size: Size,
    /// Why the permission does not end. Set exactly if `until_ns` is `u64::MAX`.
    pub(crate) open_end: Option<&'static str>,
    /// The evidence that the history lacks for it. What only such a permission explains is undecided.
    pub(crate) doubt: Option<&'static str>,
}

impl Permission {
    /// Starts a permission at the start of the run.
    pub(crate) fn draft(act: Act, cause: impl Into<String>, scope: Scope, size: Size) -> Draft {
        let (cause, until_ns) = (cause.into(), u64::MAX);
        Draft(Self {
            from_ns: 0,
            until_ns,
            act,
            cause,
            evidence: None,
            scope,
            size,
            open_end: None,
            doubt: None,
        })
    }

    /// Starts a permission at the request of `fault`.
    pub(super) fn of_fault(act: Act, Fault { name, requested, .. }: &Fault, scope: Scope) -> Draft {
        Self::draft(act, format!("the {name} fault"), scope, Size::Unbounded)
            .since(requested.index, requested.time_ns)
    }
}

/// Becomes a [`Permission`] once its grant states an end, or the reason why it has none.
#[derive(Clone, Debug)]
pub(crate) struct Draft(Permission);

impl Draft {
    /// Starts the permission at the event that records its cause.
    pub(crate) fn since(self, index: u64, from_ns: u64) -> Self {
        Self(Permission { from_ns, evidence: Some(index), ..self.0 })
    }

    /// Postpones the start, and keeps the evidence.
    pub(super) fn starting(self, from_ns: u64) -> Self {
        Self(Permission { from_ns, ..self.0 })
    }

    pub(super) fn sized(self, size: Size) -> Self {
        Self(Permission { size, ..self.0 })
    }

    pub(super) fn doubted(self, doubt: Option<&'static str>) -> Self {
        Self(Permission { doubt: self.0.doubt.or(doubt), ..self.0 })
    }

    pub(super) const fn start_ns(&self) -> u64 {
        self.0.from_ns
    }

    /// Ends the permission at an event. `u64::MAX` stands for one that did not occur.
    pub(crate) fn until(self, until_ns: u64) -> Permission {
        let open_end = (until_ns == u64::MAX).then_some("its cause was not observed to end");
        Permission { until_ns, open_end, ..self.0 }
    }

    pub(crate) fn open(self, reason: &'static str) -> Permission {
        Permission { open_end: Some(reason), ..self.0 }
    }
}

impl Permission {
    /// Returns the cause, with its event.
    pub(crate) fn sentence(&self) -> Sentence {
        let cause = Sentence::new(self.cause.as_str());
        match self.evidence {
            Some(index) => cause.then(" at ").cite(index),
            None => cause,
        }
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sentence().fmt(f)
    }
}
