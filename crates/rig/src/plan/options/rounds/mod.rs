//! Plans the rounds that share one cluster.
//!
//! [`draw_cluster`] derives a base plan from a seed. Each round is that plan with a scenario of its
//! own: the lanes, the steps of the shared faults, and a new topic for the ordinary clients, by
//! which the rig observes replication and recovery.

mod draw;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use history::lane::LanePlan;
use history::{Capability, FlushPolicy};
use nemesis::{Aim, FaultClass, PowerLoss, Program, Round, RoundConfig, Site, generate_round};
use nemesis::{FaultKind, Needs};
use workloads::LaneStorage;
use workloads::rng::stream;

pub use self::draw::{draw_aimed_cluster, draw_cluster, unsupported};
use crate::plan::nodes::system::SystemKind;
use crate::plan::{Expectation, Plan, ScenarioPlan};
use crate::process::exit::Failure;

/// Everything that determines the faults of a round on a given cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoundFaults {
    pub seed: u64,
    /// The episode that replaces the random ones.
    pub aim: Option<Aim>,
    /// The positions of the episodes that run without their faults.
    pub omitted: BTreeSet<usize>,
    pub precise: Option<(Site, FaultClass)>,
}

/// The plan of a round, without its lanes.
#[derive(Clone, Debug)]
pub struct RoundPlan {
    pub plan: Plan,
    /// The stages, without the precise fault.
    pub round: Round,
    pub config: RoundConfig,
    pub program: Program,
    /// The ID of the precise fault in the program.
    pub precise_id: Option<u64>,
}

impl RoundPlan {
    /// Plans the round with this `number` on the cluster of `base`.
    ///
    /// # Errors
    /// Fails if the generated steps are invalid.
    pub fn new(base: &Plan, number: u64, faults: &RoundFaults) -> Result<Self, Failure> {
        let mut plan = base.clone();
        plan.queue.topics = vec![format!("t{number}")];
        let config = round_config(&plan);
        let mut round = generate_round(&config, faults.aim, &mut stream(faults.seed, "round"));
        for episode in &faults.omitted {
            round.omit_episode(*episode);
        }
        let rng = &mut stream(faults.seed, "precise fault");
        let precise = faults.precise.as_ref();
        let added = precise
            .and_then(|(site, class)| round.clone().with_fault_at((site, class), &config, rng));
        let (program, precise_id) = added.unzip();
        let program = program.unwrap_or_else(|| round.program());
        if !program.has_load() {
            // Only episodes need every replica order. Partitions remain, and slow down restarts.
            plan.queue.partitions_per_topic = plan.cluster.brokers;
        }
        let kept = round.episodes().enumerate().filter(|(it, _)| !faults.omitted.contains(it));
        let names = kept.map(|(_, name)| name.to_owned());
        let names: Vec<_> = names.chain(precise.map(|(_, class)| class.to_string())).collect();
        let name = if names.is_empty() { "no fault".to_owned() } else { names.join(", ") };
        let (steps, expected) = (program.to_string(), Expectation::Valid);
        let mut plan = plan.with_scenario(ScenarioPlan { name, steps, expected })?;
        // The cluster also has what its other rounds need.
        plan.cluster.clone_from(&base.cluster);
        Ok(Self { plan, round, config, program, precise_id })
    }

    /// Returns the storage features that generated lanes can use.
    pub const fn storage(&self) -> LaneStorage {
        let features = self.plan.cluster.features;
        LaneStorage {
            is_tiered: features.tiered_storage,
            has_log_dirs: features.log_dirs.is_some(),
        }
    }

    pub fn with_lanes(&self, lanes: Vec<LanePlan>) -> Plan {
        Plan { lanes, ..self.plan.clone() }
    }
}

/// Returns the episodes that the aimed rounds on the cluster of `base` can have.
pub fn aims(base: &Plan) -> Vec<Aim> {
    round_config(base).aims()
}

fn round_config(plan: &Plan) -> RoundConfig {
    use FaultKind as K;
    let (cluster, episodes) = (&plan.cluster, plan.episode_config());
    let nodes = |are_brokers: bool| {
        let roles = cluster.roles().into_iter();
        roles.filter(|(_, role)| role.is_broker() == are_brokers).map(|(name, _)| name).collect()
    };
    let has_disks = cluster.node_needs.contains(&Needs::Disks);
    let has_copies = cluster.brokers >= 3 && episodes.min_isr >= 2;
    let is_usable = |fault: &FaultKind| match *fault {
        _ if cluster.system.definition().lacks_for(*fault).is_some() => false,
        K::KILL | K::STOP | K::PAUSE | K::PARTITION => true,
        K::INTERCEPT => cluster.system.definition().lacks(Needs::Relays).is_none(),
        // The other faults rely on what Kafka's replicas promise.
        _ if !cluster.supports(Capability::ReplicaProbes) => false,
        K::REPLACE_DISK if !has_copies => false,
        K::REPLACE_CONTROLLER if cluster.controllers == 0 && !has_copies => false,
        K::DECOMMISSION if cluster.system != SystemKind::Kafka => false,
        // Kafka's documentation forbids it while another voter lags.
        K::REFORMAT_CONTROLLER if cluster.system != SystemKind::Highwater => false,
        _ if fault.spec().needs == Needs::Disks && !has_disks => false,
        _ => cluster.lacks_for(*fault).is_none(),
    };
    let tuning = cluster.system.tuning();
    // Lanes have the defaults of the brokers, and the queue has its topic configs too.
    let of_brokers = FlushPolicy::of(|name| cluster.system_config.get(name).map(String::as_str));
    let power_loss = match [of_brokers, plan.flush_policy()].map(FlushPolicy::syncs_each_write) {
        _ if !has_disks => PowerLoss::None,
        [true, true] => PowerLoss::AnyNodes,
        _ if has_copies && tuning.tolerates_unsynced_power_off => PowerLoss::OneBroker,
        _ => PowerLoss::None,
    };
    let mut steered = plan.steered_config();
    // The lanes' traffic is neither light nor even.
    steered.tolerable_delay = None;
    RoundConfig {
        brokers: nodes(true),
        controllers: nodes(false),
        services: cluster.fault_services().into_iter().map(|(name, _)| name).collect(),
        partitions: plan.queue.keys().into_iter().take(cluster.brokers as usize).collect(),
        faults: FaultKind::all().filter(is_usable).collect(),
        power_loss,
        has_eligible_replicas: has_copies && cluster.has_elr(),
        session: Duration::from_millis(episodes.session_ms),
        recovery_limit: Duration::from_millis(plan.recovery_limit_ms),
        steered: plan.is_steered_by_replicas().then_some((episodes, steered)),
    }
}
