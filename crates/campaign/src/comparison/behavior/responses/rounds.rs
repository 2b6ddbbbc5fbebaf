//! Generates the rounds that `compare --rounds` plays on several systems.

use rig::process::exit::Failure;
use rig::scenario::{CommonShape, Scenario};
use workloads::{generate_compared_lanes, make_plain};

use crate::rounds::round_seed;

/// More than a hunt's rounds have, because each of these starts a cluster twice.
pub(super) const LANES_PER_ROUND: usize = 100;

/// Returns `count` rounds that fit `shape`. They depend only on that and on `seed`, so a comparison can
/// be resumed.
///
/// Without Kafka's replication a system places its replicas as it likes, which would change most
/// responses. It is therefore compared as one broker, with plain lanes.
///
/// # Errors
/// Fails if the built-in scenario is invalid.
pub fn compared_rounds(
    count: u32,
    seed: u64,
    shape: CommonShape,
) -> Result<Vec<Scenario>, Failure> {
    let parse = |text| toml::from_str::<Scenario>(text).map_err(anyhow::Error::from);
    let (mut base, plain_lanes) = (parse(include_str!("round.toml"))?, !shape.has_replication);
    if plain_lanes || shape.max_brokers < base.cluster.brokers {
        base = Scenario { plain_lanes, ..parse(include_str!("lone_round.toml"))? };
    }
    let round = |number| {
        let mut lane = generate_compared_lanes(round_seed(seed, number), LANES_PER_ROUND);
        // A run would omit the other steps, and its responses would then not match the plan's.
        lane.iter_mut().filter(|_| plain_lanes).for_each(make_plain);
        Scenario { name: format!("round-{number}"), lane, ..base.clone() }
    };
    Ok((1..=count).map(round).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_have_one_broker_unless_all_systems_replicate_on_three() {
        for (max_brokers, has_replication, expected) in
            [(3, true, (3, false)), (2, true, (1, false)), (3, false, (1, true))]
        {
            let round =
                &compared_rounds(1, 0, CommonShape { max_brokers, has_replication }).unwrap()[0];
            assert_eq!((round.cluster.brokers, round.plain_lanes), expected);
            round.plan(&rig::plan::options::patch::PlanPatch::default()).unwrap();
        }
    }
}
