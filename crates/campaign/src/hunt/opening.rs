//! The runs with which a hunt opens.
//!
//! The default run takes every kind of traffic through every risky state in the time of a few rounds.
//! A short run without a nemesis then sends every request that has only one correct response.
//! Together they find most in the first minutes. Rounds vary far more, and get the rest of the time.

use std::time::Duration;

use rig::plan::Plan;
use rig::plan::options::patch::PlanPatch;
use rig::plan::options::resolve::resolve;
use rig::plan::syntax::flag::GivenFlag;

use crate::runner::Timeout;

/// The part of a budget in which a run's workload must end, so that it is read back and checked.
const WORKLOAD_SHARE: f64 = 0.75;
/// The largest part of the time of all concurrent jobs that the default run may take.
const MAX_SHARE: f64 = 1.0 / 3.0;
/// The flags of the run without faults. Its workloads do most of their work after the time limit.
const WITHOUT_NEMESIS: [(&str, &str); 3] = [
    ("workload", "queue,conformance,log,groups,admin,restart"),
    ("nemesis", "none"),
    ("time-limit", "3s"),
];

/// One of the first jobs of a hunt.
#[derive(Clone, Debug)]
pub struct Opening {
    pub(crate) patch: PlanPatch,
    /// The flags of `test` that repeat the run, without its seed.
    pub(crate) flags: Vec<String>,
    pub(crate) timeout: Timeout,
}

impl Opening {
    /// Returns the runs with the user's options, which are given both as a patch and as flags. An
    /// error names a run that is omitted, with the reason. The second needs the first.
    pub fn all(
        own: &PlanPatch,
        flags: &[GivenFlag],
        budget: Duration,
        jobs: usize,
    ) -> Vec<Result<Self, String>> {
        let mut own = own.clone();
        own.run.swarm = None;
        let first = match Self::default_run(&own, flags, budget, jobs) {
            Ok(first) => first,
            Err(reason) => return vec![Err(format!("the default run ({reason})"))],
        };
        let second = Self::new(&own, flags, &WITHOUT_NEMESIS).map(|(opening, _)| opening);
        vec![Ok(first), second.map_err(|reason| format!("the run without faults ({reason})"))]
    }

    fn default_run(
        own: &PlanPatch,
        flags: &[GivenFlag],
        budget: Duration,
        jobs: usize,
    ) -> Result<Self, String> {
        let tuning = resolve(&[own]).map_err(|it| it.to_string())?.cluster.system.tuning();
        let usual =
            own.workload.time_limit.unwrap_or(Duration::from_millis(tuning.all_episodes_ms));
        let limit = time_limit(usual, budget, jobs).ok_or("it needs a larger --budget")?;
        let seconds = format!("{}s", limit.as_secs());
        let added = [("time-limit", seconds.as_str())];
        // Without a limit, the run completes its cycle even if that takes longer than usual.
        let is_whole = own.workload.time_limit.is_none() && limit == usual;
        let (opening, plan) = Self::new(own, flags, if is_whole { &[] } else { &added })?;
        if plan.is_steered() {
            Ok(opening)
        } else {
            Err("these flags rule out its episodes".to_owned())
        }
    }

    /// Adds flags to the user's. Fails if they give no plan.
    fn new(
        own: &PlanPatch,
        flags: &[GivenFlag],
        added: &[(&str, &str)],
    ) -> Result<(Self, Plan), String> {
        let added: Vec<_> = added.iter().map(|(name, value)| GivenFlag::new(name, value)).collect();
        let patch = own.clone().then(&PlanPatch::from_flags(&added).map_err(|it| it.to_string())?);
        let plan = resolve(&[&patch]).map_err(|it| it.to_string())?;
        let flags = flags.iter().chain(&added).flat_map(GivenFlag::words).collect();
        Ok((Self { patch, flags, timeout: Timeout::of_plan(&plan) }, plan))
    }
}

/// Shortens the `usual` time limit to fit, unless fewer than half of the episodes would remain.
fn time_limit(usual: Duration, budget: Duration, jobs: usize) -> Option<Duration> {
    let available = budget.mul_f64(WORKLOAD_SHARE.min(MAX_SHARE * jobs as f64));
    (available >= usual / 2).then(|| Duration::from_secs(usual.min(available).as_secs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_ends_within_the_budget_and_leaves_most_time_to_rounds() {
        let cases = [(900, 1, Some(60)), (60, 4, Some(45)), (100, 1, Some(33)), (60, 1, None)];
        for (budget, jobs, expected) in cases {
            let limit = time_limit(Duration::from_secs(60), Duration::from_secs(budget), jobs);
            assert_eq!(limit.map(|it| it.as_secs()), expected, "{budget} s, {jobs} jobs");
        }
    }

    /// Returns the flags of each run, or why it is omitted.
    fn with_budget(seconds: u64, flags: &[GivenFlag]) -> Vec<String> {
        let own = PlanPatch::from_flags(flags).unwrap();
        let all = Opening::all(&own, flags, Duration::from_secs(seconds), 2);
        all.into_iter().map(|it| it.map_or_else(|reason| reason, |it| it.flags.join(" "))).collect()
    }

    fn openings(name: &str, value: &str) -> Vec<String> {
        with_budget(900, &[GivenFlag::new(name, value)])
    }

    #[test]
    fn omitted_run_has_its_reason() {
        assert_eq!(with_budget(30, &[]), ["the default run (it needs a larger --budget)"]);
        let ruled_out = "the default run (these flags rule out its episodes)";
        assert_eq!(openings("nemesis", "kill"), [ruled_out]);
    }

    #[test]
    fn runs_keep_the_flags_of_the_user() {
        assert_eq!(openings("allow", "duplicate")[0], "--allow=duplicate");
        assert_eq!(with_budget(60, &[])[0], "--time-limit=40s");
        let second = "--system=kafka --workload=queue,conformance,log,groups,admin,restart \
                      --nemesis=none --time-limit=3s";
        assert_eq!(openings("system", "kafka"), ["--system=kafka", second]);
    }
}
