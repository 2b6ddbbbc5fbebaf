//! Plays the scenarios of fixed Kafka bugs on the affected and the fixed release.

mod table;

use std::ops::ControlFlow::Continue;
use std::path::Path;
use std::time::Duration;

use tracing::info;

pub use self::table::{Row, page, text};
use rig::plan::Plan;
use rig::plan::load::client::{ClientChoice, JavaVersion};
use rig::plan::nodes::system::BuildSource;
use rig::plan::options::patch::PlanPatch;
use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::scenario::{Bug, Expectation, Scenario};

use crate::runner::{plan_job, repeat};

/// Half the default, because a run on an affected release often waits for all of it.
const RECOVERY_LIMIT: Duration = Duration::from_secs(30);

/// A bug's scenario, planned for both releases.
pub struct Case {
    row: Row,
    affected: Plan,
    fixed: Plan,
}

impl Case {
    /// Plans `scenario`, which must have a `[bug]` table.
    pub fn new(scenario: &Scenario) -> Result<Self, Failure> {
        let invalid =
            |reason: String| Failure::bad_data(format!("scenario {}: {reason}", scenario.name));
        let bug =
            scenario.bug.as_ref().ok_or_else(|| invalid("it has no [bug] table".to_owned()))?;
        let [affected, fixed] = [&bug.affected, &bug.fixed].map(|version| {
            plan(scenario, bug, version).map_err(|failure| invalid(failure.message))
        });
        Ok(Self { row: Row::new(scenario, bug), affected: affected?, fixed: fixed? })
    }
}

pub(crate) fn plan(scenario: &Scenario, bug: &Bug, version: &str) -> Result<Plan, Failure> {
    let mut flags = PlanPatch::default();
    flags.cluster.system =
        Some(format!("kafka:{}", bug.upgrade_from.as_deref().unwrap_or(version)));
    flags.cluster.upgrade_to = bug.upgrade_from.as_ref().map(|_| format!("kafka:{version}"));
    flags.nemesis.recovery_limit = Some(RECOVERY_LIMIT);
    if scenario.needs_java_client {
        let version = JavaVersion::try_from(version.to_owned());
        let version = version.map_err(|error| Failure::bad_data(error.to_string()))?;
        flags.workload.client = Some(ClientChoice::Java(version));
    }
    let mut plan = scenario.plan(&flags)?;
    // `KAFKA_HOME` may hold a patched build of the release.
    plan.cluster.build = BuildSource::Release;
    match scenario.expectation(&plan.cluster, &plan.client) {
        Expectation::Unsupported(reason) => Err(Failure::bad_data(reason)),
        _ => Ok(plan),
    }
}

/// Plays `case` once per seed on each release, one run at a time, and stores the runs in `dir`.
/// Returns `None` if it was interrupted.
pub async fn play(
    case: Case,
    seeds: impl Iterator<Item = u64>,
    dir: &Path,
    interrupts: &Interrupts,
) -> Result<Option<Row>, Failure> {
    let Case { mut row, affected, fixed } = case;
    let releases =
        [(true, affected, row.affected.version.clone()), (false, fixed, row.fixed.version.clone())];
    let runs = seeds.flat_map(|seed| releases.iter().map(move |release| (seed, release)));
    let jobs = runs.map(|(seed, (is_affected, plan, version))| {
        let dir = dir.join(format!("{}-{version}-{seed}", plan.name));
        let tag = (*is_affected, format!("{version} with seed {seed}"));
        Ok((tag, plan_job(&plan.with_seed(seed), dir)?))
    });
    repeat(jobs, 1, interrupts, |(is_affected, name), record| {
        info!("{} on {name}: {record} ({} s)", row.bug, record.took.as_secs());
        row.add(is_affected, &record);
        Ok(Continue(()))
    })
    .await?;
    Ok((!interrupts.is_stopped()).then_some(row))
}

#[cfg(test)]
mod tests {
    use rig::scenario::track_record;

    use super::*;

    #[test]
    fn every_built_in_bug_can_be_planned_and_is_in_the_documented_table() {
        let scenarios = track_record().unwrap();
        assert!(!scenarios.is_empty());
        let page = include_str!("../../../../docs/data/track-record.md");
        for scenario in scenarios {
            let Case { row, .. } = Case::new(&scenario).unwrap();
            assert!(page.contains(&format!("| {} |", row.bug)), "{}", row.bug);
        }
    }
}
