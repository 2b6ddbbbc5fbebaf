//! Randomizes a run's configs, clients and faults from its seed (swarm testing, Groce et al. 2012).
//!
//! The choices are options of `highwater test`, so a run can be repeated and modified without
//! `--swarm`. Each option keeps its default in many runs, because enabling everything at once hides
//! bugs. No generated combination permits data loss.
//!
//! The steps of [`draw`] add typed choices to a list, and may remove earlier ones that conflict.
//! The last step removes those that the user has set or that the system cannot run, and the rest
//! become a patch.
//!
//! A seed must keep its plan. The steps that share a random stream therefore keep their order, and
//! consume the same numbers on every system and host. A new choice gets a stream of its own.

pub(crate) mod background;
mod choice;
mod clients;
mod configs;
mod draw;
mod faults;
mod features;
mod load;
mod records;
mod support;
#[cfg(test)]
mod tests;
mod timeouts;

use nemesis::FaultKind;

use self::choice::Choice;
use self::draw::Draw;
use crate::plan::load::client::JavaVersion;
use crate::plan::nodes::system::SystemKind;
use crate::plan::options::patch::PlanPatch;
use crate::plan::{ClusterPlan, all_faults, fresh_seed};
use crate::process::exit::Failure;

/// The inputs to randomization other than the seed and the user's options.
#[derive(Clone, Debug)]
struct Environment {
    system: SystemKind,
    version: String,
    /// Faults available on this host.
    faults: Vec<FaultKind>,
    /// Starts a JVM, and so is called only if the seed chooses the Java client.
    has_java: fn() -> bool,
    /// The version of that client, or `None` for the default.
    java_client: Option<JavaVersion>,
}

/// Returns the options that the seed chooses for those that `given` leaves open.
pub(crate) fn randomize(given: &PlanPatch) -> Result<PlanPatch, Failure> {
    let cluster = ClusterPlan::from_args(&given.cluster)?;
    // Include the faults that only need an option, which can be randomized too.
    let mut equipped = ClusterPlan { controllers: 1, ..cluster.clone() };
    equipped.features.log_dirs = Some(2);
    if equipped.check_features().is_err() {
        equipped.features = cluster.features;
    }
    let environment = Environment {
        system: cluster.system,
        java_client: clients::java_version(&cluster),
        version: cluster.version,
        faults: all_faults(&equipped).0,
        has_java: clients::has_java,
    };
    Ok(draw(given.run.seed.unwrap_or_else(fresh_seed), &environment, given))
}

fn draw(seed: u64, environment: &Environment, given: &PlanPatch) -> PlanPatch {
    let mut draw = Draw::new(seed, environment, given);
    draw.interval();
    draw.topology_and_load();
    draw.rhythm();
    draw.episode_load();
    draw.timeouts();
    draw.configs();
    draw.groups();
    draw.final_steps();
    draw.timer_configs();
    draw.background_work();
    let has_high_latency = draw.high_latency();
    draw.faults();
    draw.follower_reads();
    draw.triggers();
    draw.records();
    if !has_high_latency {
        draw.transactions();
    }
    draw.client_library();
    draw.many_partitions();
    draw.cold_load();
    let choices = draw.into_usable();

    let mut patch = choices.iter().fold(PlanPatch::default(), |all, it| all.then(&it.patch()));
    patch.run.seed = Some(seed);
    patch.run.drawn = Some(choices.iter().map(Choice::flag).collect());
    patch.run.keeps_acknowledged = Some(true);
    patch
}
