//! The effects of faults, which checkers and reports use instead of fault names.
//!
//! An injection event lists its fault's effects under `effects`, and a heal event under `heals`.

use serde::{Deserialize, Serialize};

/// Something that a fault may do to a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// Kills `nodes`, which stay down until the heal.
    Crash,
    /// Shuts `nodes` down gracefully. They stay down until the heal.
    Shutdown,
    /// Restarts `nodes` one at a time. The evidence has the duration of each shutdown.
    RollingRestart,
    /// Suspends the processes of `nodes`.
    Pause,
    /// Drops all packets on `links`.
    NetworkPartition,
    /// Delays, throttles, drops or damages some packets.
    DegradedNetwork,
    /// Holds, drops or rejects the requests or responses described by `messages`.
    InterceptedRequests,
    /// Sends Fetch requests on behalf of followers.
    ForgedFetches,
    /// Shifts the wall clock of `nodes`, which can make records expire early.
    ClockSkew,
    /// Makes writes fail with `ENOSPC`.
    DiskFull,
    /// Makes disk I/O fail with `EIO`.
    DiskError,
    /// Delays disk I/O.
    SlowDisk,
    /// Discards data that `nodes` have not synced.
    UnsyncedDataLoss,
    /// Discards all data of `nodes`.
    DiskLoss,
    /// Damages replicas of the partition `key`.
    ReplicaCorruption,
    /// Changes the replica set of the partition `key`.
    Reassignment,
    /// The fault only sends requests that an admin or any client may send, so it excuses no outage.
    AdminOnly,
    /// Makes one log directory of `nodes` inaccessible, without destroying its data.
    LogDirFailure,
    /// Changes the configs of running brokers.
    BrokerConfigChange,
    /// Changes the release that `nodes` run, or the cluster's `metadata.version`.
    ReleaseChange,
    /// Suspends some threads of `nodes`, while their other threads keep running.
    ThreadPause,
    /// Makes a method of `nodes` throw an `IOException`, without damaging their data.
    IoException,
    /// Removes `nodes` from the voters of the metadata quorum, or adds them.
    VoterChange,
    /// Moves replicas between the log directories of `nodes`.
    LogDirMove,
    /// Delays or fails the calls of `nodes` to the remote store, without damaging its data.
    RemoteStoreFailure,
}

/// (fault name, heal name, effects) for events that list no effects: those of imported and
/// hand-written histories. New faults need no entry.
const BY_NAME: &[(&str, &str, &[Effect])] = &[
    ("kill", "start", &[Effect::Crash]),
    ("stop", "start", &[Effect::Shutdown]),
    ("pause", "resume", &[Effect::Pause]),
    ("partition", "heal", &[Effect::NetworkPartition]),
    ("slow", "hurry", &[Effect::DegradedNetwork]),
    ("power-off", "power-on", &[Effect::Crash, Effect::UnsyncedDataLoss]),
    ("disk-full", "free-disk", &[Effect::DiskFull]),
    ("disk-error", "mend-disk", &[Effect::DiskError]),
    ("slow-disk", "hurry-disk", &[Effect::SlowDisk]),
    ("impair", "repair", &[Effect::DegradedNetwork]),
    ("intercept", "let-through", &[Effect::InterceptedRequests]),
    ("restart", "restarted", &[Effect::RollingRestart]),
    ("reassign", "reassign-back", &[Effect::Reassignment, Effect::AdminOnly]),
    ("topics", "delete-topics", &[Effect::AdminOnly]),
    ("clock", "set-right", &[Effect::ClockSkew]),
    ("crash-at", "start", &[Effect::Crash]),
    ("io-error-at", "start", &[Effect::DiskFull, Effect::DiskError, Effect::SlowDisk]),
    ("replace-disk", "start", &[Effect::Crash, Effect::DiskLoss]),
    ("spoil", "leave", &[Effect::ReplicaCorruption]),
    ("spoof", "unspoof", &[Effect::ForgedFetches]),
];

impl Effect {
    /// Returns the effects assumed for an event named `fault` that does not list its own.
    pub fn implied_by(fault: &str) -> Option<&'static [Self]> {
        BY_NAME.iter().find(|(name, ..)| *name == fault).map(|(.., effects)| *effects)
    }

    /// Returns true if `event` is the name of an injection or heal with known effects.
    pub(crate) fn is_known_event(event: &str) -> bool {
        BY_NAME.iter().any(|(name, heal, _)| [*name, *heal].contains(&event))
    }
}
