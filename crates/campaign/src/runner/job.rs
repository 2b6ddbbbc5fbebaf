//! The description of one run, and the defaults that depend on the system under test.

use std::num::NonZero;
use std::path::PathBuf;
use std::time::Duration;

use cluster::deadline::hard_limit;
use rig::plan::Plan;
use rig::plan::nodes::system::SystemKind;
use rig::plan::options::patch::PlanPatch;
use rig::plan::syntax::flag::GivenFlag;
use rig::scenario::Scenario;

/// The broker config that turns seeded bugs on.
pub(crate) const SEEDED_BUGS: &str = "seeded.bugs";
/// The time allowed for startup, final reads and checking on an idle host.
const HANG_MARGIN: Duration = Duration::from_secs(180);

/// The time after which a run is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timeout {
    /// Detects a hung run, given the longest time that the run needs on an idle host.
    Hang(Duration),
    /// Enforces a wall-clock budget that the user set.
    Budget(Duration),
}

impl Timeout {
    /// Returns the hang timeout for a run that normally takes up to `expected_ms`.
    pub(crate) fn expecting(expected_ms: u64) -> Self {
        Self::Hang(Duration::from_millis(expected_ms) + HANG_MARGIN)
    }

    /// Returns the hang timeout for a run of `plan`.
    pub fn of_plan(plan: &Plan) -> Self {
        let patience_ms = plan.cluster.app.as_ref().map_or(0, |app| app.patience_ms);
        // A run waits for an application at its start, after the faults and in the final read, and
        // as often in each of two reference runs.
        let waits =
            if plan.cluster.app.as_ref().is_some_and(|it| it.has_reference) { 9 } else { 3 };
        Self::expecting(plan.longest_ms() + 2 * plan.recovery_limit_ms + waits * patience_ms)
    }

    /// Returns the wall-clock limit. A starved run extends each wait up to its hard limit, and
    /// only the run itself can measure that starvation, so a hang timeout assumes the worst case.
    pub(crate) const fn wall_time(self) -> Duration {
        match self {
            Self::Hang(idle) => hard_limit(idle),
            Self::Budget(budget) => budget,
        }
    }
}

/// One invocation of this program in a child process.
#[derive(Clone, Debug)]
pub struct Job {
    /// The arguments, without `--results` and `--plan`.
    pub args: Vec<String>,
    /// The options of the run. They are resolved when it starts, and passed as `--plan`.
    pub(crate) patch: Option<Box<PlanPatch>>,
    /// The scenarios that `patch` applies to. Empty for a `test` run.
    pub(crate) scenarios: Vec<Scenario>,
    /// The child's results directory, which also holds its `output.log`.
    pub dir: PathBuf,
    pub timeout: Timeout,
    /// The number of concurrency slots that the run occupies.
    pub(crate) weight: usize,
    /// The name of the job's group. Findings without a cause confirm each other only within a
    /// group.
    pub group: String,
    /// True for a session of rounds, which reports its lanes itself.
    pub(crate) is_session: bool,
}

impl Job {
    /// Creates a job that occupies one slot, in the default group.
    pub(crate) const fn new(args: Vec<String>, dir: PathBuf, timeout: Timeout) -> Self {
        Self {
            args,
            patch: None,
            scenarios: Vec::new(),
            dir,
            timeout,
            weight: 1,
            group: String::new(),
            is_session: false,
        }
    }

    /// Creates a job that runs the plan of `patch` with `seed`.
    pub fn test(patch: &PlanPatch, seed: u64, dir: PathBuf, timeout: Timeout) -> Self {
        let mut patch = Box::new(patch.clone());
        patch.run.seed = Some(seed);
        Self { patch: Some(patch), ..Self::new(vec!["test".to_owned()], dir, timeout) }
    }
}

/// Returns the default flags of a campaign's short runs. The low recovery limit keeps one stuck
/// cluster from using up the budget, and frequent probes catch short-lived states.
pub fn run_flags(system: SystemKind) -> Vec<GivenFlag> {
    // A copy keeps its own timeouts, for which only the plan's limit allows.
    let has_short_timeouts = system.definition().session_timeout().is_none();
    let recovery = has_short_timeouts.then_some(("recovery-limit", system.tuning().recovery_limit));
    let flags = [Some(("time-limit", "15s")), recovery, Some(("probe-interval", "200ms"))];
    flags.into_iter().flatten().map(|(name, value)| GivenFlag::new(name, value)).collect()
}

/// Returns the number of CPUs available to this process.
pub fn cpus() -> usize {
    std::thread::available_parallelism().map_or(1, NonZero::get)
}

/// Returns how many concurrent runs of `system` this host sustains when it is otherwise idle.
pub fn default_jobs(system: SystemKind) -> usize {
    (100 * cpus()).div_ceil(system.tuning().cpu_percent)
}

/// Returns how many of a night's `slots` a run of `system` occupies. A slot is a run of the in-repo broker.
pub(crate) fn weight(system: SystemKind, slots: usize) -> usize {
    (default_jobs(SystemKind::Highwater) / default_jobs(system)).clamp(1, slots)
}

/// How many attempts to repeat a failure run at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Concurrency {
    /// As many as the host sustains.
    Default,
    Attempts(usize),
    /// As many as fit into a night's slots. A baseline can be heavier than the system that failed.
    Slots(usize),
}

impl Concurrency {
    pub fn of_flag(jobs: Option<usize>) -> Self {
        jobs.map_or(Self::Default, Self::Attempts)
    }

    /// Returns the number of attempts on `system`.
    pub fn on(self, system: SystemKind) -> usize {
        match self {
            Self::Default => default_jobs(system).min(cpus()),
            Self::Attempts(count) => count,
            Self::Slots(slots) => (slots / weight(system, slots)).min(cpus()),
        }
    }

    /// Returns the `--jobs` of `shrink`, which has its own default. An unknown system gets one.
    pub(crate) fn as_flag(self, system: Option<SystemKind>) -> Option<usize> {
        match self {
            Self::Default => None,
            Self::Attempts(count) => Some(count),
            Self::Slots(_) => Some(system.map_or(1, |it| self.on(it))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafka_takes_several_slots_but_only_one_of_the_requested_attempts() {
        let counts = |it: Concurrency| SystemKind::ALL.map(|system| (system, it.on(system)));
        for (system, count) in counts(Concurrency::Slots(2)) {
            assert_eq!(count, if system == SystemKind::Kafka { 1 } else { cpus().min(2) });
        }
        assert!(counts(Concurrency::Attempts(3)).iter().all(|(_, count)| *count == 3));
    }
}
