//! Decides which end-to-end tests run every time, and which take turns.
//!
//! A test of a module in [`SUBJECTS`] takes turns, unless it is in [`ALWAYS`]. It also runs after a
//! change of its own file or of its subjects. Any other module runs every time.

use std::path::Path;
use std::{env, fs};

use libtest_mimic::Trial;

use crate::needs;
use crate::needs::shard::Turn;

/// Environment variable that names a file with the changed paths, one per line.
pub(crate) const CHANGES: &str = "HIGHWATER_TEST_CHANGES";

/// Slow tests that do not run by default. The default set has similar tests.
const LONG: [&str; 6] = [
    "rounds::failed_lane_is_shrunk_to_a_scenario_that_needs_the_bug",
    "runs::highwater_separate_controllers",
    "runs::highwater_an_unclean_election_loses_acknowledged_writes",
    "scenarios::highwater_all",
    "scenarios::highwater_track_record",
    "bench::records_all_metrics",
];

/// The tests that are in every shard.
pub(crate) const ALWAYS: &[&str] = &[
    // The three uses.
    "guide::a_failed_night_in_a_few_minutes",
    "comparison::scenarios_are_compared_and_reused",
    "guide::reproduce_an_incident",
    // Kill, pause and partition, and each system in containers.
    "runs::highwater_in_namespaces_is_valid_and_recheck_agrees",
    "runs::highwater_in_docker_is_valid_and_recheck_agrees",
    "runs::kafka_in_docker_is_valid_and_recheck_agrees",
    // The default run passes on a correct cluster, and fails on an unsafe one.
    "runs::highwater_works_without_root",
    "runs::highwater_default_run_exposes_an_unsafe_config",
    // It divides the library between the shards itself.
    "scenarios::highwater_all",
];

const APPLICATIONS: &[&str] = &[
    "checkers/src/application",
    "crates/rig/src/plan/app",
    "crates/schemas",
    "examples/apps",
    "workloads/src/app",
];
const EXISTING_CLUSTERS: &[&str] =
    &["crates/cluster/src/external", "crates/wire", "nemesis/src/external/hooks", "src/cli"];
const NIGHTS: &[&str] = &[
    "crates/campaign/src/bisect",
    "crates/campaign/src/findings",
    "crates/campaign/src/follow_up",
    "crates/campaign/src/night",
    "crates/campaign/src/reporting",
    "crates/campaign/src/runner",
    "src/cli/commands/nightly",
];
const OTHER_SYSTEMS: &[&str] = &[
    "crates/cluster/src/operations/lifecycle",
    "crates/rig/src/run",
    "crates/rig/src/systems",
    "workloads/src/clients",
];

/// Each module whose tests take turns, with the paths that they test most directly.
pub(crate) const SUBJECTS: &[(&str, &[&str])] = &[
    ("app_runs", APPLICATIONS),
    ("app_shapes", APPLICATIONS),
    ("applications", APPLICATIONS),
    ("bench", &["crates/bench", "crates/client"]),
    ("client_crashes", &["workloads/src/clients"]),
    ("client_drivers", &["drivers", "workloads/src/clients"]),
    ("clients", &["crates/broker/src", "tests/e2e/every_version.rs"]),
    ("comparison", &["crates/campaign/src/comparison"]),
    ("compose", &["crates/cluster/src/backends/docker", "nemesis/src/external/hooks", "src/cli"]),
    ("compose_file", &["crates/cluster/src/backends/docker", "crates/rig/src/systems"]),
    ("existing_cluster", EXISTING_CLUSTERS),
    ("features", &["crates/campaign/src/replay", "crates/rig/src/plan"]),
    ("findings", NIGHTS),
    ("follow_up", NIGHTS),
    ("guide", &["crates/report/src", "docs/examples", "docs/guide.md", "src/cli"]),
    ("harmless", &["crates/rig/src/plan", "crates/rig/src/process"]),
    ("hooks", EXISTING_CLUSTERS),
    ("hunt", &["crates/campaign/src/hunt", "crates/campaign/src/runner"]),
    ("interrupted", &["crates/cluster/src/backends/namespaces", "crates/rig/src/process"]),
    ("ledger", &["checkers/src/checks/durability", "checkers/src/model/survival"]),
    ("librdkafka", &["crates/broker/src", "crates/broker/tests", "crates/replication/src"]),
    ("manual_cluster", &["src/cli/commands/cluster"]),
    ("mock_cluster", &["crates/client", "workloads/src/clients", "workloads/src/queue"]),
    ("namespaces", &["crates/cluster"]),
    ("nights", NIGHTS),
    ("pages", &["crates/report/src/page", "src/serve"]),
    ("records", &["workloads/src/shared/records"]),
    ("removals", OTHER_SYSTEMS),
    ("replay", &["crates/campaign/src/replay", "crates/report/src/bundle", "docs/examples"]),
    ("rounds", &["crates/campaign/src/rounds", "workloads/src/lanes"]),
    ("runs", &["crates/rig/src/run", "crates/rig/src/store", "nemesis"]),
    ("scenarios", &["crates/rig/src/scenario", "nemesis", "scenarios"]),
    ("system_directory", OTHER_SYSTEMS),
    ("watch", &["checkers/src/windows", "src/watch"]),
];

pub(crate) fn mark_long(trials: Vec<Trial>) -> Vec<Trial> {
    for name in LONG.iter().chain(ALWAYS) {
        assert!(trials.iter().any(|trial| trial.name() == *name), "there is no case {name}");
    }
    let marked =
        |trial: Trial| if LONG.contains(&trial.name()) { needs::long(trial) } else { trial };
    trials.into_iter().map(marked).collect()
}

/// Returns the function that gives each test its turn, after the changes in [`CHANGES`].
pub(crate) fn turns() -> impl Fn(&Trial) -> Turn {
    let changes = env::var_os(CHANGES).map(|file| {
        fs::read_to_string(&file)
            .unwrap_or_else(|error| panic!("{CHANGES}: cannot read {}: {error}", file.display()))
    });
    move |trial| match trial.name() {
        name if ALWAYS.contains(&name) => Turn::Always,
        _ if trial.has_ignored_flag() => Turn::InShard,
        name => turn_after(changes.as_deref().unwrap_or_default(), name),
    }
}

fn turn_after(changes: &str, test: &str) -> Turn {
    let module = test.split("::").next().unwrap_or_default();
    let Some((_, subjects)) = SUBJECTS.iter().find(|(name, _)| *name == module) else {
        return Turn::Always;
    };
    let own = Path::new("tests/e2e").join(module);
    let is_tested = |path: &Path| {
        path.with_extension("").starts_with(&own) || subjects.iter().any(|it| path.starts_with(it))
    };
    if changes.lines().map(Path::new).any(is_tested) { Turn::Changed } else { Turn::InShard }
}
