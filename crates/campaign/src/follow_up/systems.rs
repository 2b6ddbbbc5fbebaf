//! Resolves the values of `--system` that have no test case, such as a baseline or a kept build.

use rig::plan::ClusterPlan;
use rig::plan::options::patch::options::ClusterOptions;
use rig::process::exit::Failure;
use rig::store::build::Build;

/// Installs and identifies the build that the `--system` value selects. Blocks the thread.
pub(crate) fn identify(system: &str) -> Result<Build, Failure> {
    Build::installed(&cluster_of(system)?)
}

pub(crate) fn cluster_of(system: &str) -> Result<ClusterPlan, Failure> {
    let options = ClusterOptions { system: Some(system.to_owned()), ..ClusterOptions::default() };
    ClusterPlan::from_args(&options)
}

/// Returns true if two values of `--system` name the same files. A copy is another system.
pub(crate) fn is_same_system(one: &str, other: &str) -> bool {
    let resolved = |system| cluster_of(system).ok().map(|it| it.system_value());
    one == other || resolved(one).is_some_and(|it| Some(it) == resolved(other))
}
