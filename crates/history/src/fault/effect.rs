//! The effects of faults, which checkers and reports use instead of fault names.
//!
//! An injection event lists its fault's effects under `effects`, and a heal event under `heals`.

use serde::{Deserialize, Serialize};

use crate::note::Note;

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

impl Note {
    /// Returns true if this event requests or completes the injection of a fault with `effect`,
    /// whatever its outcome.
    pub fn has_effect(&self, effect: Effect) -> bool {
        self.lists("effects", effect).unwrap_or_else(|| {
            Effect::implied_by(&self.function).is_some_and(|effects| effects.contains(&effect))
        })
    }

    /// Returns true if this event requests or completes the heal of a fault with `effect`. An event
    /// that lists no effects has those common to all faults with its heal name.
    pub fn heals_effect(&self, effect: Effect) -> bool {
        self.lists("heals", effect).unwrap_or_else(|| {
            let mut faults =
                BY_NAME.iter().filter(|(_, heal, _)| *heal == self.function).peekable();
            faults.peek().is_some() && faults.all(|(.., effects)| effects.contains(&effect))
        })
    }

    /// Returns whether `field` contains `effect`, or `None` if the event has no list of effects.
    fn lists(&self, field: &str, effect: Effect) -> Option<bool> {
        let mut names = self.value[field].as_array().into_iter().flatten();
        (self.value["effects"].is_array() || self.value["heals"].is_array())
            .then(|| names.any(|name| Effect::deserialize(name).is_ok_and(|it| it == effect)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn event(function: &str, value: Value) -> Note {
        Note { index: 0, time_ns: 0, function: function.to_owned(), value }
    }

    #[test]
    fn recorded_effects_take_precedence_over_the_name() {
        let hook = event("kill", json!({ "effects": ["from-a-later-release", "clock-skew"] }));
        assert!(hook.has_effect(Effect::ClockSkew));
        assert!(!hook.has_effect(Effect::Crash));
        assert!(!hook.heals_effect(Effect::ClockSkew));
        let heal = event("restart", json!({ "heals": ["crash"] }));
        assert!(heal.heals_effect(Effect::Crash));
        assert!(!heal.has_effect(Effect::RollingRestart));
    }

    #[test]
    fn effects_are_inferred_from_fault_name_if_not_recorded() {
        let named = |name| event(name, Value::Null);
        assert!(named("power-off").has_effect(Effect::UnsyncedDataLoss));
        assert!(!named("kill").has_effect(Effect::UnsyncedDataLoss));
        assert!(named("resume").heals_effect(Effect::Pause));
        assert!(!named("start").heals_effect(Effect::DiskLoss), "`start` also heals a kill");
        assert!(!named("step").heals_effect(Effect::Pause));
    }
}
