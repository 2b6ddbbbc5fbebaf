//! The facts that a history can be marked as not recording.

/// A fact whose events a history need not have. Only the migration sets these marks. Without one,
/// the absence of the events is itself evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unrecorded {
    /// The group at whose offsets each consumer starts.
    ConsumerGroups,
    /// The controller's decisions.
    Decisions,
    /// The closing writes and final reads of the workload's client library.
    LibraryClosings,
    /// The probes of followers and of fetch sessions, the waits, the numbers of steps, and the
    /// verification of records.
    Observers,
    /// The kinds of traffic that each lane repeated on the healed cluster.
    RepeatedTraffic,
    /// Whether a run on an existing cluster created its topics.
    TopicOrigin,
}
