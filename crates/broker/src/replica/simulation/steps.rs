//! The initial state and the steps of a run. Both are plain data, and any sequence of steps is valid:
//! one that is impossible in the current state is skipped. Removing steps therefore shrinks a run.

/// A broker ID, from 0.
pub(super) type Id = usize;

/// The number of times that a message and its successors are handled before one is delayed.
pub(super) type Hops = u8;

/// Enough hops to complete any exchange.
pub(super) const NOW: Hops = 3;

pub(super) const BROKERS: usize = 4;
pub(super) const PRODUCERS: usize = 5;

/// A topic config and its value.
pub(super) type Config = (&'static str, &'static str);

#[derive(Clone, Debug)]
pub(super) struct Setup {
    /// The partition starts on this many brokers.
    pub(super) replicas: usize,
    pub(super) has_elr: bool,
    /// True for `log.durability=fsync`.
    pub(super) fsync: bool,
    /// The appended bytes after which a flush or a shutdown writes a producer snapshot.
    pub(super) snapshot_bytes: u64,
    pub(super) configs: Vec<Config>,
}

/// An end of a process without a shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Crash {
    Kill,
    /// The number selects the unsynced changes that survive. With 0, none does.
    PowerLoss(u8),
}

/// What is removed from a stopped broker. The last segment can also be removed just before a stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    Disk,
    PartitionDirectory,
    LastSegment,
    /// The first 512 bytes of the last segment become zeros.
    Sector,
    /// One of the log's files or of the broker's checkpoints. The number selects it.
    File(u8),
    /// The second half of such a file.
    HalfOfFile(u8),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Step {
    /// Sends a producer's next batch to a broker. `shape` selects its records.
    Write {
        producer: usize,
        shape: u16,
        to: Id,
        hops: Hops,
    },
    /// Sends the batch again that precedes the producer's last one by `back`.
    Retry {
        producer: usize,
        back: usize,
        to: Id,
        hops: Hops,
    },
    /// Decides the producer's transaction, unless that has happened, and sends its marker.
    EndTransaction {
        producer: usize,
        commit: bool,
        to: Id,
        hops: Hops,
    },
    /// Completes the writes that wait on a broker for acks=all.
    Respond(Id),
    /// Consumes a replica from `back` offsets before its high watermark.
    Read {
        from: Id,
        back: i64,
        max_bytes: usize,
        committed: bool,
    },
    /// Looks up the offsets of a replica's timestamps.
    ListOffsets(Id),
    /// Deletes up to `back` offsets before the high watermark.
    DeleteRecords {
        to: Id,
        back: i64,
    },

    /// Starts a follower's fetch, or continues the one in flight.
    Fetch {
        by: Id,
        max_bytes: usize,
        hops: Hops,
    },
    /// Sends a leader's AlterPartition request, or continues the one in flight.
    AlterPartition(Id, Hops),
    /// Continues the delayed message with this index.
    Deliver(usize, Hops),
    /// Times out the delayed message with this index. A request can still arrive.
    TimeOut(usize),

    /// Advances both clocks by these milliseconds.
    Elapse(i64),
    /// Checks for lagging followers.
    Tick(Id),
    /// Starts the fsync that a leader has requested, or completes the one in progress.
    Sync {
        on: Id,
        completes: bool,
    },
    /// Runs the periodic flush and checkpoints the recovery point.
    Flush(Id),
    CheckpointHighWatermark(Id),
    CheckpointEpochs(Id),
    Retain(Id),
    /// Starts a compaction pass, or swaps in the next segment of the one in progress.
    Compact {
        on: Id,
        completes: bool,
    },

    /// Starts a process, which opens its log directory.
    Start(Id),
    Register {
        broker: Id,
        is_response_lost: bool,
    },
    Heartbeat(Id),
    /// Requests a controlled shutdown in the following heartbeats.
    Leave(Id),
    /// Shuts a process down cleanly.
    Stop(Id),
    Crash(Id, Crash),
    /// Crashes the broker when it starts an fsync, after it has completed this many more.
    CrashAtFsync(Id, u8, Crash),
    Remove(Id, Loss),
    /// Holds back a broker's metadata.
    Lag(Id),
    /// Applies this many of the entries that were held back, as one image.
    Apply(Id, usize),
    CatchUp(Id),

    /// Expires a broker's session.
    Fence(Id),
    Unregister(Id),
    ElectPreferred,
    ElectUnclean,
    /// Moves the partition to the first so many of these brokers.
    Reassign([Id; BROKERS], usize),
    CancelReassignment,
    Configure(&'static str, &'static str),
    ControllerFailover,
    /// Stalls the controller after each `running_ms`, until it has run for one session in all.
    ControllerStalls {
        stalled_ms: u64,
        running_ms: u64,
    },
}

impl Step {
    /// Returns the step's power loss or kill, if any.
    pub(super) const fn crash(self) -> Option<(Id, Crash)> {
        match self {
            Self::Crash(id, crash) | Self::CrashAtFsync(id, _, crash) => Some((id, crash)),
            _ => None,
        }
    }
}
