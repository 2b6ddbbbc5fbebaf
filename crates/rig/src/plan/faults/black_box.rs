//! Plans the faults of a system that is not built in, from what its `system.toml` declares, and those of
//! a Compose project.

use std::time::Duration;

use cluster::NodeName;
use cluster::Protocol;
use history::Capability;
use nemesis::FaultKind;
use nemesis::{
    BlackBoxConfig, Program, Rotation, SERVICE_FAULTS, Step, black_box_episodes,
    with_service_faults, without_roles,
};
use workloads::rng::stream;

use crate::plan::nodes::existing::ProjectPlan;
use crate::plan::syntax::durations::as_millis;
use crate::plan::{ClusterPlan, Plan};

/// Less than any black-box episode takes.
const MIN_EPISODE_MS: u64 = 1_500;
/// Less than the mean of a Compose project's episodes, most of which wait for a failover.
const MIN_PROJECT_EPISODE_MS: u64 = 5_000;
/// Steering chooses among the next blocks only, which must leave room for those of replication.
const MAX_EPISODES_BESIDE_REPLICATION: usize = 24;
/// The time that the episodes on a service's messages add to a cycle.
const PROXY_TIME: Duration = Duration::from_secs(30);
/// The number of waits for a failover in the episodes that a default run should complete.
const FAILOVERS: u32 = 6;
/// A restarted broker waits for its old session to end, under each of several controllers.
const SESSIONS_PER_RECOVERY: u64 = 4;

impl ClusterPlan {
    /// Returns true if the system replicates as Kafka does, whether or not its replicas are checked.
    /// Its Metadata responses then have real ISRs, and it honors the assignment of replicas.
    pub(crate) fn has_kafka_replication(&self) -> bool {
        let has_listener = self.system.definition().has_broker_listener();
        self.supports(Capability::ReplicaProbes) || (has_listener && !self.has_standbys())
    }

    pub(crate) fn project(&self) -> Option<&ProjectPlan> {
        self.existing.as_ref()?.project.as_ref()
    }

    /// Returns the time after which the controller fences a silent broker, if the rig cannot set it.
    pub(crate) fn session_timeout(&self) -> Option<Duration> {
        let of_project = self.project().map(|it| Duration::from_millis(it.session_timeout_ms));
        of_project.or_else(|| self.system.definition().session_timeout())
    }

    /// Returns true if the system itself has chosen some nodes as controllers.
    pub(crate) fn has_own_controllers(&self) -> bool {
        let roles = self.system.definition().topology().fixed_roles;
        roles.unwrap_or_default().iter().any(|role| role.is_controller())
    }

    pub(crate) fn has_standbys(&self) -> bool {
        self.system.definition().topology().has_standbys
    }

    /// Returns the number of nodes that serve clients at one time.
    pub(crate) fn serving_brokers(&self) -> u32 {
        if self.has_standbys() { 1 } else { self.brokers }
    }

    /// Returns true for one discovered broker that has only its own disk.
    pub(crate) fn is_lone_broker(&self) -> bool {
        self.system.definition().needs_discovery()
            && self.brokers == 1
            && self.fault_services().is_empty()
    }

    /// Returns the system's services that generated faults may affect, with their protocols.
    pub(crate) fn fault_services(&self) -> Vec<(NodeName, Option<Protocol>)> {
        let services = self.system.definition().services().unwrap_or_default().services;
        let targets = services.iter().filter(|(_, service)| service.faults != Some(false));
        targets
            .filter_map(|(name, it)| Some((NodeName::service(name).ok()?, it.protocol)))
            .collect()
    }

    /// Returns the services that are brokers or, if there are none, the nodes that are.
    fn broker_names(&self) -> Vec<NodeName> {
        let services = self.system.definition().services().unwrap_or_default().services;
        let brokers = services.iter().filter(|(_, service)| service.broker);
        let brokers: Vec<_> = brokers.filter_map(|it| NodeName::service(it.0).ok()).collect();
        if !brokers.is_empty() {
            return brokers;
        }
        let nodes = self.roles().into_iter();
        nodes.filter(|(_, role)| role.is_broker()).map(|(name, _)| name).collect()
    }

    /// Returns the faults that the black-box episodes cannot do without, unless the system lacks them.
    pub(crate) fn black_box_faults(&self) -> &'static [FaultKind] {
        if self.is_lone_broker() { &[FaultKind::KILL] } else { &SERVICE_FAULTS }
    }

    /// Returns the time that a default run needs beyond the usual, for its black-box episodes.
    pub(crate) fn black_box_time(&self) -> Duration {
        let has_proxies = self.fault_services().iter().any(|(_, protocol)| protocol.is_some());
        let failovers = self.system.definition().failover_time().unwrap_or_default() * FAILOVERS;
        if has_proxies { failovers + PROXY_TIME } else { failovers }
    }
}

impl Plan {
    pub(crate) fn supports_black_box_steering(&self) -> bool {
        let cluster = &self.cluster;
        let has_faults = cluster.system.definition().needs_discovery()
            && cluster.black_box_faults().iter().all(|fault| {
                self.nemesis.faults.contains(fault) || self.nemesis.left_out.contains_key(fault)
            });
        (has_faults || cluster.project().is_some()) && cluster.app.is_none() && self.slos.is_empty()
    }

    /// Returns the time after which a leader has dropped a follower. It looks for one twice in each period
    /// of `replica.lag.time.max.ms`.
    pub(crate) fn shrink_time(&self) -> Duration {
        Duration::from_millis(self.episode_config().lag_ms).saturating_mul(3) / 2
    }

    /// Extends the limit for a recovery by the sessions that the rig cannot shorten.
    pub(crate) fn allow_for_sessions(&mut self) {
        let timeout_ms = self.cluster.session_timeout().map_or(0, as_millis);
        let sessions_ms = timeout_ms.saturating_mul(SESSIONS_PER_RECOVERY);
        self.recovery_limit_ms = self.recovery_limit_ms.saturating_add(sessions_ms);
    }

    /// Inserts the black-box episodes before those of replication in `steps`, if there are any.
    pub(crate) fn add_black_box_episodes(&self, steps: &mut Vec<Step>) {
        let (cluster, first) = (&self.cluster, steps.iter().position(|step| step.aims().is_some()));
        let definition = cluster.system.definition();
        let (brokers, mut services) = (cluster.broker_names(), cluster.fault_services());
        services.retain(|(name, _)| !brokers.contains(name));
        let config = BlackBoxConfig {
            has_standbys: cluster.has_standbys(),
            has_disks: self.nemesis.faults.contains(&FaultKind::POWER_OFF),
            brokers,
            services,
            partitions: self.queue.keys(),
            has_broker_listener: definition.has_broker_listener() && cluster.existing.is_none(),
            targets_brokers: first.is_none(),
            failover_time: definition.failover_time(),
            session_timeout: cluster.session_timeout(),
            shrink_time: definition.session_timeout().map(|_| self.shrink_time()),
            recovery_limit: Duration::from_millis(self.recovery_limit_ms),
            left_out: if cluster.existing.is_some() {
                FaultKind::all().filter(|fault| !self.nemesis.faults.contains(fault)).collect()
            } else {
                self.nemesis.left_out.keys().copied().collect()
            },
        };
        let min_ms = if cluster.session_timeout().is_some() {
            MIN_PROJECT_EPISODE_MS
        } else {
            MIN_EPISODE_MS
        };
        let count = usize::try_from(self.time_limit_ms.div_ceil(min_ms)).unwrap_or(1);
        let count =
            if first.is_some() { count.min(MAX_EPISODES_BESIDE_REPLICATION) } else { count };
        let last_id = steps.iter().filter_map(|step| step.id).max().unwrap_or(0);
        let rng = &mut stream(self.seed, "black-box incidents");
        let first = first.unwrap_or(steps.len());
        steps.splice(first..first, black_box_episodes(&config, count, last_id, rng).steps);
    }

    /// Makes the `track` of `rotation` fit the system's roles, and extends it to the services.
    pub(crate) fn adapt_rotation(&self, mut track: Program, rotation: &Rotation) -> Program {
        let cluster = &self.cluster;
        if !cluster.system.definition().needs_discovery() {
            return track;
        }
        if !cluster.has_kafka_replication() || self.replication_factor == 1 {
            track = without_roles(track, rotation);
        }
        // Targets that the user has named are meant to be the only ones.
        if !rotation.targets.is_empty() && self.drawn.is_empty() {
            return track;
        }
        let services: Vec<_> = cluster.fault_services().into_iter().map(|(name, _)| name).collect();
        let (brokers, rng) = (cluster.broker_names(), &mut stream(self.seed, "service-faults"));
        with_service_faults(track, rotation, (&brokers, &services), self.time_limit_ms, rng)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::options::patch::tests::plan;

    const STORE: &str = "services.s3 = { command = 'a', protocol = 'http', port = 1 }
services.stub = { command = 'a', faults = false }";

    fn plan_of(manifest: &str, flags: &str) -> Plan {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("system.toml"), format!("program = 'sh'\n{manifest}"))
            .unwrap();
        plan(&format!("--system {} {flags}", dir.path().display())).unwrap()
    }

    /// Returns whether the run is steered, and its steps.
    fn run(manifest: &str, flags: &str) -> (bool, String) {
        let plan = plan_of(manifest, flags);
        assert!(plan.cluster.node_needs.is_empty(), "{flags}");
        (plan.is_steered(), plan.program().unwrap().to_string())
    }

    #[test]
    fn default_run_is_steered_without_replica_probes() {
        for manifest in ["", "ports = [9091, 9092, 9093]", &*format!("max-brokers = 1\n{STORE}")] {
            assert!(run(manifest, "").0, "{manifest}");
        }
    }

    #[test]
    fn lone_broker_gets_the_mix_crashes_and_power_loss_unless_the_host_lacks_that() {
        let plan = plan_of("max-brokers = 1", "");
        let (steps, power_off) = (plan.program().unwrap().to_string(), FaultKind::POWER_OFF);
        assert_eq!(plan.workload.to_string(), "queue,mix");
        assert!(steps.contains("kill n1") && !steps.contains("pause"), "{steps}");
        assert_eq!(steps.contains("power-off n1"), cluster::check_disk_support(false).is_ok());
        assert_ne!(steps.contains("power-off"), plan.nemesis.left_out.contains_key(&power_off));
    }

    #[test]
    fn seed_draws_no_topic_config_that_another_broker_could_reject() {
        for seed in 1..=8 {
            let plan = plan_of("", &format!("--swarm --seed {seed}"));
            assert!(plan.drawn.iter().all(|it| !it.starts_with("--topic-config")), "{seed}");
        }
    }

    #[test]
    fn standby_is_no_replica() {
        let plan = plan_of("standby = true\nports = [9091, 9092]", "");
        assert_eq!((plan.replication_factor, plan.cluster.has_kafka_replication()), (1, false));
    }

    #[test]
    fn episodes_spare_a_proxy_whose_brokers_are_services() {
        let broker = "services.a = { command = 'a', broker = true }";
        let (_, steps) = run(&format!("max-brokers = 1\n{STORE}\n{broker}"), "");
        assert!(steps.contains("from service-a to service-s3") && !steps.contains("n1"), "{steps}");
    }

    #[test]
    fn services_get_faults_unless_they_opt_out_or_the_user_names_targets() {
        for (flags, expected) in [("", true), ("--nemesis kill", true), ("--target one", false)] {
            let (_, steps) = run(STORE, flags);
            assert_eq!(steps.contains("kill service-s3"), expected, "{flags}");
            assert!(!steps.contains("service-stub"), "{flags}");
        }
    }

    #[test]
    fn only_an_http_service_lowers_the_default_rate() {
        for (protocol, flags, expected) in
            [("http", "", 100), ("tcp", "", 1000), ("http", "--rate 7", 7)]
        {
            let dir = tempfile::tempdir().unwrap();
            let manifest = format!("program = 'sh'\n{}", STORE.replace("http", protocol));
            std::fs::write(dir.path().join("system.toml"), manifest).unwrap();
            let plan = plan(&format!("--system {} {flags}", dir.path().display())).unwrap();
            assert_eq!(plan.queue.rate_per_s.to_string(), expected.to_string());
        }
    }

    #[test]
    fn rule_for_a_service_needs_no_listener_between_brokers() {
        let script = "--nemesis-script 1s~reject~PUT~from~n1~to~service-s3~with~503";
        assert!(run(STORE, script).1.contains("with 503"));
    }

    #[test]
    fn rotation_never_targets_followers_that_the_system_lacks() {
        assert!(!run("", "--nemesis kill --nemesis-interval 100ms").1.contains("followers"));
    }
}
