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
