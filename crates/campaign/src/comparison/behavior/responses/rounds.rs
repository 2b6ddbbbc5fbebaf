//! Generates the rounds that `compare --experiments` plays on several systems.

use rig::internal::process::exit::Failure;
use rig::internal::scenario::Scenario;
use workloads::internal::generate_compared_lanes;

use crate::rounds::round_seed;

/// More than a hunt's rounds have, because each of these starts a cluster twice.
pub(super) const LANES_PER_ROUND: usize = 100;

/// Returns `count` rounds. They depend only on `seed`, so a comparison can be resumed.
///
/// # Errors
/// Fails if the built-in scenario is invalid.
pub fn compared_rounds(count: u32, seed: u64) -> Result<Vec<Scenario>, Failure> {
    let base: Scenario = toml::from_str(include_str!("round.toml")).map_err(anyhow::Error::from)?;
    let round = |number| Scenario {
        name: format!("round-{number}"),
        lane: generate_compared_lanes(round_seed(seed, number), LANES_PER_ROUND),
        ..base.clone()
    };
    Ok((1..=count).map(round).collect())
}
