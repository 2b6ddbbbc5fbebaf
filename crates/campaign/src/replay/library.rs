//! Chooses the built-in scenarios that `shrink` tries before any slice. They force the state in which a rule
//! can break, which a recording may owe to a race or to a slow host.

use diagnosis::Cause;
use rig::plan::options::patch::PlanPatch;
use rig::scenario::{Expectation, Scenario, ours};

use super::reduce::{HOST_OPTIONS, TIMING_CONFIGS};
use super::starts::{RATE_PER_S, Recording};

const MAX_SCENARIOS: usize = 4;

impl Recording<'_> {
    /// Returns the built-in scenarios that expose the main cause, or else a related one, shortest first.
    pub fn library(&self) -> Vec<Scenario> {
        let cause = self.diagnoses.first().and_then(|it| it.known_cause());
        let Some(cause) = cause.filter(|_| self.needs_starts()) else { return Vec::new() };
        let exposes = |scenario: &Scenario, is_match: fn(Cause, Cause) -> bool| {
            scenario
                .exposes
                .iter()
                .filter_map(|it| Cause::from_id(it))
                .any(|it| is_match(it, cause))
        };
        let mut found = ours().unwrap_or_default();
        found.retain(|it| exposes(it, Cause::is_within));
        found.sort_by_key(|it| (!exposes(it, |own, cause| own == cause), it.steps.lines().count()));
        // The defect may depend on a config of the run, but the scenario depends on its own timeouts.
        let mut recorded = self.scenario(Vec::new(), RATE_PER_S);
        recorded.cluster.config.retain(|name, _| !TIMING_CONFIGS.contains(&name.as_str()));
        let host =
            |options: &PlanPatch| options.clone().filtered(|name, _| HOST_OPTIONS.contains(&name));
        let adapted = found.into_iter().map(|mut it| {
            let own = std::mem::replace(&mut it.cluster.config, recorded.cluster.config.clone());
            it.cluster.config.extend(own);
            let options = it.options.clone().then(&host(&recorded.options));
            Scenario { options, exposes: Vec::new(), ..it }
        });
        let flags = host(&PlanPatch::of(self.plan));
        let can_run = |it: &Scenario| {
            let expected =
                it.plan(&flags).ok().and_then(|plan| plan.scenario).map(|it| it.expected);
            expected == Some(Expectation::Valid)
        };
        adapted.filter(can_run).take(MAX_SCENARIOS).collect()
    }
}

#[cfg(test)]
mod tests {
    use checkers::Verdict;
    use diagnosis::Diagnosis;
    use history::History;
    use rig::plan::options::resolve::resolve;

    use super::super::fixtures::patch;
    use super::*;

    #[test]
    fn library_has_short_scenarios_for_a_rule_with_the_configs_of_the_run() {
        let flags = "--system kafka:4.4.0 --system-config num.io.threads=3 \
                 --system-config replica.lag.time.max.ms=77000";
        let (plan, history) = (&resolve(&[&patch(flags)]).unwrap(), &History::default());
        let library = |cause: Cause| {
            let diagnosis = Diagnosis { cause: cause.id().to_owned(), ..Diagnosis::default() };
            Recording { plan, history, verdict: &Verdict::default(), diagnoses: &[&diagnosis] }
                .library()
        };
        let found = library(Cause::LeaderHwPassedMember);
        let names: Vec<_> = found.iter().map(|it| it.name.as_str()).collect();
        assert_eq!(names, ["pending-shrink", "silent-follower", "pending-expansion"]);
        for it in found {
            assert_eq!(it.cluster.config["num.io.threads"], "3");
            assert_ne!(it.cluster.config["replica.lag.time.max.ms"], "77000");
            assert_eq!(it.options.cluster.system.as_deref(), Some("kafka:4.4.0"));
        }
        assert_eq!(library(Cause::LeaderDidNotWait).len(), 4);
        assert_eq!(library(Cause::TopicDeleted), []);
        for it in ours().unwrap().iter().filter(|it| !it.exposes.is_empty()) {
            assert!(it.parsed_steps().unwrap().len() <= 15 && it.variant.is_empty(), "{}", it.name);
        }
    }
}
