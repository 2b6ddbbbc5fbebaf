//! A unit of a suite, and the assignment of test cases to shards.

use nemesis::Needs;
use rig::plan::ClusterPlan;
use rig::plan::load::client::ClientChoice;
use rig::plan::nodes::system::{BackendKind, SystemKind};
use rig::systems::SystemFlag;
use serde::{Deserialize, Serialize};

use super::software::Software;
use crate::findings::digest;
use crate::result::{Release, command_line};
use crate::runner::{JobTemplate, Shard, Timeout};

/// The kind of run that a test case executes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// `highwater test`, with a different seed each time.
    Test,
    /// A scenario. Its steps are fixed, so it needs only one verdict per nightly.
    Scenario,
    /// Rounds of lanes, on a different cluster each time.
    Rounds,
    /// A seeded bug that must be caught.
    Bug,
}

/// A host prerequisite by which a suite can select test cases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Prerequisite {
    Root,
    Java,
    Docker,
}

/// The part of a test case that summaries need. It is stored with the night, so that merging needs
/// neither the suite's files nor its systems.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestCaseInfo {
    /// Name in reports, such as `kafka groups power`.
    pub name: String,
    /// The value of `--system`.
    pub system: String,
    pub release: Release,
    /// True if a night can pass without a verdict for this test case.
    pub optional: bool,
    /// The reason why the system cannot run the scenario or the faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsupported: Option<String>,
}

/// A unit of the suite that gets its own result.
#[derive(Clone, Debug)]
pub struct TestCase {
    pub info: TestCaseInfo,
    pub(super) kind: Kind,
    pub(super) software: Software,
    /// The timeout of a run, if its plan is known in advance.
    pub(super) timeout: Option<Timeout>,
    /// The time limit of a run's load, or 0 if the test case has none.
    pub(super) time_limit_ms: u64,
    /// True if the runs aim at the risky states of replication. An application's run has its own.
    pub(super) is_steered: bool,
    /// The cluster, with the prerequisites that every run of the test case has.
    pub(super) cluster: ClusterPlan,
    pub(super) client: ClientChoice,
    /// The options of the runs. `None` for a [`Kind::Bug`] test case, which starts a campaign.
    pub(super) flags: Option<JobTemplate>,
    /// The arguments with which a user repeats a run, without the seed.
    pub(super) words: Vec<String>,
}

impl TestCase {
    pub fn name(&self) -> &str {
        &self.info.name
    }

    /// Returns the name for a plan or a progress line. The name of a test case of rounds does not
    /// say so, and cannot change, because stored nights and acceptances refer to it.
    pub fn title(&self) -> String {
        match self.kind {
            Kind::Rounds => format!("{} (rounds)", self.name()),
            Kind::Test | Kind::Scenario | Kind::Bug => self.name().to_owned(),
        }
    }

    /// Returns the name or the file of the test case's scenario.
    pub(super) fn scenario(&self) -> Option<&str> {
        // The words are `scenario run NAME`, and then flags.
        self.words.get(2).filter(|_| self.kind == Kind::Scenario).map(String::as_str)
    }

    /// Returns a digest of what the test case runs. The description of a scenario and its comments
    /// are no part of that.
    pub(super) fn setup(&self) -> String {
        let scenarios = self.flags.iter().flat_map(JobTemplate::scenarios).map(|it| {
            let steps = it.steps.lines().filter_map(|line| line.split('#').next());
            let steps = steps.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ");
            let mut scenario = it.clone();
            (scenario.title, scenario.about, scenario.steps) =
                (String::new(), String::new(), steps);
            (scenario.source, scenario.rules) = (Vec::new(), Vec::new());
            rig::migrate::with_digested_keys(serde_json::json!(scenario))
        });
        digest(&serde_json::json!([self.words, scenarios.collect::<Vec<_>>()]).to_string())
    }

    /// Returns the flags that select the software under test.
    pub fn software_flags(&self) -> String {
        self.software.name()
    }

    /// Returns the command-line arguments of a run with `seed`.
    pub(super) fn words(&self, seed: u64) -> Vec<String> {
        let mut words = self.words.clone();
        words.push(format!("--seed={seed}"));
        words
    }

    /// Returns the shell command for a run with `seed`.
    pub(super) fn command(&self, seed: u64) -> String {
        command_line(&self.words(seed))
    }

    /// Returns the system without its version.
    pub(super) const fn system_kind(&self) -> SystemKind {
        self.cluster.system
    }

    pub(super) fn needs(&self, prerequisite: Prerequisite) -> bool {
        let ClusterPlan { system, backend, node_needs, .. } = &self.cluster;
        let in_docker = *backend == BackendKind::Docker;
        match prerequisite {
            Prerequisite::Root => {
                node_needs.contains(&Needs::Disks) || node_needs.contains(&Needs::SlowDisks)
            }
            Prerequisite::Java => {
                // Maven needs Java to download a release.
                let is_complete = in_docker && self.cluster.has_own_build();
                matches!(self.client, ClientChoice::Java(_))
                    || (!is_complete && system.accepts(SystemFlag::KafkaHome))
            }
            Prerequisite::Docker => in_docker,
        }
    }
}

/// Returns the test cases of `shard`, in suite order. A shard that is dealt no matrix test case
/// shares one with another shard, so that it can spend its budget on seeds. Every shard gets the
/// test cases of rounds, whose seeds differ between shards.
pub fn cases_of_shard(cases: &[TestCase], shard: Shard) -> Vec<TestCase> {
    let is_matrix = |index: &usize| cases[*index].kind == Kind::Test;
    // Deal test cases of similar cost in turn. In suite order, the systems of scenarios alternate.
    let (common, mut order): (Vec<_>, Vec<_>) =
        (0..cases.len()).partition(|index| cases[*index].kind == Kind::Rounds);
    order.sort_by_key(|index| {
        let TestCaseInfo { unsupported, system, .. } = &cases[*index].info;
        (unsupported.is_some(), !is_matrix(index), system)
    });
    let mut own =
        order.iter().copied().skip(shard.position()).step_by(shard.count()).collect::<Vec<_>>();
    if !own.iter().any(is_matrix) {
        own.extend(order.into_iter().filter(is_matrix).cycle().nth(shard.position()));
    }
    own.extend(common);
    own.sort_unstable();
    own.into_iter().map(|index| cases[index].clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::super::suite::cases;
    use super::*;

    #[test]
    fn every_case_has_a_shard_and_every_shard_has_a_matrix_case() {
        let suite =
            "systems=['highwater','kafka']\nscenarios=['calm','torn-tail']\nfaults.default=''";
        let cases = cases(suite, &[]).unwrap();
        for count in 1..9 {
            let all = format!("1/{count}").parse::<Shard>().unwrap().all();
            let shards = all.map(|shard| cases_of_shard(&cases, shard)).collect::<Vec<_>>();
            assert!(shards.iter().all(|own| own.iter().any(|case| case.kind == Kind::Test)));
            for case in &cases {
                let owners = shards.iter().flatten().filter(|it| it.info == case.info).count();
                let is_shared = case.kind == Kind::Test && count > 2;
                assert!(owners == 1 || (is_shared && owners > 1), "{} of {count}", case.name());
            }
        }
    }
}
