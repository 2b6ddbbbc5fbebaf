//! The initial state and the steps of a run. Any sequence is valid, because impossible steps are skipped.

use super::super::steps::{Hops, Id};
use crate::log::Outcome;
use crate::transactions::state::Protocol;

pub(super) const BROKERS: usize = 3;
/// Producers whose indexes differ by two are instances of one transactional ID.
pub(super) const PRODUCERS: usize = 4;
pub(super) const TRANSACTIONAL_IDS: [&str; 2] = ["x", "y"];
/// The groups of the transactional IDs, and that of the consumer.
pub(super) const GROUPS: [&str; 3] = ["f", "g", "h"];
pub(super) const TOPICS: [&str; 2] = ["a", "b"];
pub(super) const MAX_PARTITIONS: i32 = 2;

/// Enough hops to deliver every message and its successors.
pub(super) const NOW: Hops = 12;

/// A topic and a partition index.
pub(super) type Place = (&'static str, i32);

/// The broker whose metadata a client uses, or `None` for the current metadata.
pub(super) type Via = Option<Id>;

#[derive(Clone, Debug)]
pub(super) struct Setup {
    /// The replication factors of the internal topics and of `TOPICS`.
    pub(super) replicas: (usize, usize),
    pub(super) min_isr: usize,
    /// The partition count of both internal topics.
    pub(super) shards: i32,
    /// The first leaders of the two internal topics and of `TOPICS`.
    pub(super) leaders: [Id; 4],
    pub(super) protocols: [Protocol; PRODUCERS],
    pub(super) timeout_ms: i32,
}

/// What a producer does next. One that has an unfinished request retries that, unless it aborts or
/// restarts.
#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    Write(Place),
    Commit(Place),
    End(Outcome),
    Restart,
}

/// What the consumer does to its group's offsets.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    Commit([Place; 2]),
    Delete(Place),
    DeleteGroup,
}

/// The part of a broker that receives no metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lag {
    Everything,
    /// The quorum applies entries, but the replicas and coordinators do not follow.
    Replicas,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Produce(usize, Action, Via),
    /// Ends a producer's wait. Its request can still arrive.
    TimeOut(usize),
    Consume(Change, Via),
    /// Reads a broker's records and offsets, and checks them.
    Inspect(Id),

    /// Continues the delayed message with this index, modulo their number.
    Deliver(usize),
    /// Closes the connection of a delayed message. A request can still arrive.
    Reset(usize),
    Lose(usize),
    /// Advances all clocks by these milliseconds.
    Elapse(u32),

    /// Registers or sends a heartbeat, fetches so many times, and changes ISRs. The session of a
    /// stopped broker expires instead.
    Routine(Id, u8),
    Compact(Id),
    Start(Id),
    Stop(Id),
    Kill(Id),
    Lag(Id, Lag),
    /// Withholds all metadata from the recipient of the latest delayed request.
    LagRecipient,
    /// Applies this many of the entries that were held back.
    Apply(Id, usize),
    CatchUp(Id),

    Fence(Id),
    /// Makes a replica the preferred one, and elects it.
    Elect(Place, Id),
    /// Elects another replica of the partition with this index, among those that a lagging broker leads.
    Depose(usize),
    /// Creates a topic with so many partitions, the first of which this broker leads.
    Create(&'static str, i32, Id),
    Delete(&'static str),
    Grow(&'static str),
}

/// A step, and the number of times that its messages and their successors are handled before they
/// are delayed.
pub(super) type Move = (Step, Hops);

/// Returns every partition that `TOPICS` can have.
pub(super) fn places() -> impl Iterator<Item = Place> {
    TOPICS.into_iter().flat_map(|topic| (0..MAX_PARTITIONS).map(move |index| (topic, index)))
}
