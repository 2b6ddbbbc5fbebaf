//! Generates the sessions of a campaign, and collects their results.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nemesis::Aim;
use nemesis::Needs;
use rig::plan::ClusterPlan;
use rig::plan::nodes::preflight;
use rig::plan::nodes::system::SystemKind;
use rig::plan::options::patch::PlanPatch;
use rig::plan::options::rounds::{aims, draw_aimed_cluster, draw_cluster, unsupported};
use rig::process::exit::Failure;
use rig::run::download;
use rig::store::newest;
use tracing::warn;

use super::avoid::describe_avoided;
use super::claims::Claims;
use super::coverage::Coverage;
use super::report::SessionReport;
use super::session::{Goal, Session};
use super::store::{self, Store};
use super::variety::Tried;
use crate::known::KnownIssues;
use crate::result::{Release, RunRecord, command_line};
use crate::runner::{Job, Shard, run_flags};

/// The options that rounds can take from their campaign. All others choose a workload, faults or a
/// cluster shape, which the seed does.
const OPTIONS: [&str; 22] = [
    "system",
    "backend",
    "system-config",
    "kafka-home",
    "kafka-image",
    "program",
    "upgrade-to",
    "log-dirs",
    "tiered-storage",
    "node-log",
    "stock-jvm",
    "jvm-option",
    "build-label",
    "coverage",
    "ready-limit",
    "client",
    "allow",
    "recovery-limit",
    "probe-interval",
    "probe-jitter",
    "seed",
    "swarm",
];
/// The duration of a session, in typical random runs. Longer ones save starts, but try fewer configs.
const SESSION_RUNS: u64 = 3;
/// One session in this many has only aimed rounds.
const AIMED_SESSION_INTERVAL: u64 = 4;
/// The ordinal of the first of them. A hunt opens with the same episodes in the default run.
const FIRST_AIMED_SESSION: u64 = 1;
/// The fraction of a campaign's budget for shrinking. One failure takes about six rounds, so a
/// system with many defects would otherwise leave no time to search.
const REDUCTION_SHARE: f64 = 0.1;
/// The probed partitions are mostly idle, and episodes take their own samples.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Returns an option of `flags` that rules out rounds.
pub fn conflicting_option(flags: &PlanPatch) -> Option<String> {
    flags.entries().into_iter().map(|(name, _)| name).find(|name| !OPTIONS.contains(&name.as_str()))
}

/// Returns the duration of a session on `system`, without the reduction of its last failures.
pub(crate) fn session_duration(system: SystemKind) -> Duration {
    Duration::from_millis(SESSION_RUNS * system.tuning().typical_run_ms)
}

/// Returns the command that repeats the last round of the session in `dir` on a new cluster.
pub(crate) fn last_round(dir: &Path) -> String {
    let file = newest(dir).map_or_else(|| dir.join("plan.json"), |it| it.path().join("test.json"));
    command_line(&["test".to_owned(), format!("--plan={}", file.display())])
}

/// The search of one release by one campaign.
#[derive(Debug)]
pub struct Search {
    flags: PlanPatch,
    known: KnownIssues,
    /// The reason why the host cannot give nodes their own file systems.
    without_disks: Option<String>,
    /// The reason why the plugins for tiered storage cannot be installed.
    without_tiers: Option<String>,
    /// Describes the triggers of known issues that most clusters omit.
    avoided: Option<String>,
    shard: Option<Shard>,
    release: String,
    store: Store,
    path: PathBuf,
    /// The signatures of the finished sessions, each with whether it is confirmed.
    seen: BTreeMap<String, bool>,
    /// The signatures that had been seen when each running session started, by its seed.
    running: BTreeMap<u64, BTreeSet<String>>,
    /// The ordinal of the next session. Aimed ones follow each other until every episode has run.
    ordinal: u64,
    /// The episodes of each running session that has only aimed rounds, by its seed.
    aiming: BTreeMap<u64, Vec<Aim>>,
    tried: Tried,
    /// The time that remains for shrinking. `None` before the first session.
    reduction_budget: Option<Duration>,
}

impl Search {
    /// Continues the search that is stored in `results`. The inner error says why the system cannot
    /// run rounds.
    ///
    /// # Errors
    /// Fails if the flags are invalid or the store is unreadable.
    pub fn open(
        flags: &PlanPatch,
        known: KnownIssues,
        results: &Path,
        shard: Option<Shard>,
    ) -> Result<Result<Self, String>, Failure> {
        let cluster = ClusterPlan::from_args(&flags.cluster)?;
        if let Some(reason) = unsupported(&cluster) {
            return Ok(Err(reason));
        }
        let (system, image) = (cluster.system, cluster.build.image());
        let mut defaults = PlanPatch::from_flags(&run_flags(system))?;
        defaults.probing.probe_interval = Some(PROBE_INTERVAL);
        let flags =
            defaults.then(flags).filtered(|name, _| OPTIONS.contains(&name) && name != "swarm");
        draw_cluster(&flags, 0, false)?;
        let disks = preflight::fault_prerequisite(Needs::Disks, system, cluster.backend, image);
        let release = format!("{} {}", system.portable_name(), cluster.version);
        let path = store::path(results, &release, shard);
        Ok(Ok(Self {
            without_disks: disks.err().map(|error| format!("power loss and disk faults ({error})")),
            without_tiers: None,
            avoided: describe_avoided(&known.avoided_configs(&Release::of(&cluster))),
            store: Store::read(&path)?,
            seen: BTreeMap::new(),
            running: BTreeMap::new(),
            ordinal: 0,
            aiming: BTreeMap::new(),
            tried: Tried::default(),
            reduction_budget: None,
            flags,
            known,
            shard,
            release,
            path,
        }))
    }

    /// Returns the attempts of all shards that use this results directory.
    fn attempts(&self) -> Store {
        let mut sum = store::sum_of_others(&self.path, &self.release);
        sum.add(&self.store.classes, &self.store.aims);
        sum
    }

    /// Plans the session with `seed`, for a campaign that has `left` of its budget. Its `ordinal`
    /// decides whether it gets a cluster for the steered episodes, and only aimed rounds.
    pub(crate) fn session(
        &self,
        (seed, goal): (u64, Goal),
        left: Duration,
        ordinal: u64,
    ) -> Result<Session, Failure> {
        let (has_disks, attempts) = (self.without_disks.is_none(), self.attempts());
        let aimed = (ordinal % AIMED_SESSION_INTERVAL == FIRST_AIMED_SESSION)
            .then(|| draw_aimed_cluster(&self.flags, seed));
        let aimed = aimed.and_then(Result::ok).filter(|base| !aims(base).is_empty());
        let tries_episodes = aimed.is_some();
        let draw = |seed| draw_cluster(&self.flags, seed, has_disks);
        let base = aimed.map_or_else(|| self.tried.choose(seed, ordinal == 0, draw), Ok)?;
        let budget = left.min(session_duration(base.cluster.system));
        let mut session = Session::new(base, goal, budget, self.known.clone());
        session.limit = session.limit.min(left);
        let classes = attempts.classes.into_iter();
        session.attempts = classes.map(|(class, it)| (class, it.attempts())).collect();
        Ok(Session { aims: attempts.aims, tries_episodes, ..session })
    }

    /// Plans the next session. Stops drawing tiered storage if its plugins cannot be installed.
    fn next_session(&mut self, seed: u64, goal: Goal, left: Duration) -> Result<Session, Failure> {
        let mut session = self.session((seed, goal), left, self.ordinal)?;
        if self.flags.cluster.tiered_storage.is_none()
            && session.base.cluster.features.tiered_storage
            && let Err(error) = download(&session.base.cluster)
        {
            self.flags.cluster.tiered_storage = Some(false);
            self.without_tiers = Some(format!("tiered storage ({error})"));
            session = self.session((seed, goal), left, self.ordinal)?;
        }
        // Aimed rounds have no episodes for most features.
        if !session.tries_episodes {
            self.tried.add(&session.base.cluster);
        }
        Ok(session)
    }

    /// Returns the job of the next session.
    pub(crate) fn next_job(
        &mut self,
        seed: u64,
        goal: Goal,
        dir: PathBuf,
        left: Duration,
    ) -> Option<Job> {
        let name = self.path.with_extension("claims");
        let claims = Some(Claims(dir.with_file_name(name.file_name()?)));
        let reduction_budget = *self.reduction_budget.get_or_insert(left.mul_f64(REDUCTION_SHARE));
        let session = self.next_session(seed, goal, left);
        let aimed = session.as_ref().ok().filter(|it| it.tries_episodes).map(|it| aims(&it.base));
        let job = session.and_then(|it| Session { claims, reduction_budget, ..it }.job(dir));
        let job = job.inspect_err(|error| warn!("cannot plan the rounds: {error}")).ok()?;
        self.running.insert(seed, self.seen.keys().cloned().collect());
        self.aiming.extend(aimed.map(|aims| (seed, aims)));
        self.ordinal += 1;
        Some(job)
    }

    /// Adds the results of the session with `seed`, if there is one, to `record` and to the store.
    pub(crate) fn finish(&mut self, seed: u64, record: &mut RunRecord) -> Option<Coverage> {
        let earlier = self.running.remove(&seed)?;
        let mut report = SessionReport::read(&record.dir);
        for (signature, failure) in &mut report.failures {
            // One stall of the host can make concurrent sessions miss the same deadline.
            let is_confirmed = self.seen.entry(signature.clone()).or_default();
            failure.has_recurred |= *is_confirmed || earlier.contains(signature);
            *is_confirmed = failure.has_recurred;
        }
        report.add_to(record, &self.known);
        self.reduction_budget =
            self.reduction_budget.map(|it| it.saturating_sub(report.reduction_time));
        self.store.add(&report.classes, &report.aims);
        if let Err(error) = self.store.write(&self.path) {
            warn!("cannot store the attempted faults: {error:#}");
        }
        let (mut coverage, Store { classes, aims, .. }) = (report.coverage, self.attempts());
        if self.aiming.remove(&seed).is_some_and(|all| all.iter().any(|it| !aims.is_tried(*it))) {
            self.ordinal = FIRST_AIMED_SESSION;
        }
        coverage.covered = classes.values().filter(|tally| tally.judged > 0).count();
        (coverage.enumerated, coverage.shard) = (classes.len(), self.shard);
        coverage.omitted.extend(self.without_disks.clone());
        coverage.omitted.extend(self.without_tiers.clone());
        coverage.omitted.extend(self.avoided.clone());
        Some(coverage)
    }
}
