//! A seeded bug and the runs that should expose it.

use seeded_bugs::Definition;

/// Flags of the random schedules that follow a bug's scenarios.
const FAULT_FLAGS: &str = "--nemesis kill,pause,partition --nemesis-interval 4s --time-limit 20s";

/// Flags for bugs without a scenario: a randomized configuration and all workloads.
const SWARM_FLAGS: &str =
    "--swarm --extra-topics=true --time-limit 15s --recovery-limit 10s --probe-interval 200ms";

/// Flags of `prove --random`, which ignores what is known about a bug and runs as `hunt` does.
pub(super) const HUNT_FLAGS: &str =
    "--swarm --time-limit=15s --recovery-limit=10s --probe-interval=200ms";

/// A bug's [`Definition`] with the defaults of `prove` applied.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// The name used in `seeded.bugs`.
    pub bug: &'static str,
    /// The violated replication rule, or `general`.
    pub(crate) rule: &'static str,
    /// The bug's description.
    pub(crate) mistake: &'static str,
    /// Scenarios written to expose the bug, most effective first.
    pub scenarios: &'static [String],
    /// Flags of `highwater test` for the random schedules that follow.
    pub random: &'static str,
    /// The reason why the bug has no externally visible effect, if it has none.
    pub(crate) unobservable: Option<&'static str>,
}

impl From<&'static Definition> for Case {
    fn from(bug: &'static Definition) -> Self {
        let default_flags = if bug.scenarios.is_empty() { SWARM_FLAGS } else { FAULT_FLAGS };
        Self {
            bug: &bug.name,
            rule: bug.rule.as_deref().unwrap_or("general"),
            mistake: &bug.description,
            scenarios: &bug.scenarios,
            random: bug.flags.as_deref().unwrap_or(default_flags),
            unobservable: bug.unobservable.as_deref(),
        }
    }
}
