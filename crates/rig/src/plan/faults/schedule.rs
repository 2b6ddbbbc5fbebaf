//! Derives a run's program from its plan and seed.

use std::time::Duration;

use broker::topic_settings::find;
use history::Key;
use nemesis::Rhythm;
use nemesis::{
    Action, ApplicationConfig, ApplicationStep, EPISODE_SHAPES, EpisodeConfig, NodeTarget, Program,
    Start, Step, Trigger, application_episodes, episodes, pause_track, rotation_track,
    steered_episodes, under_load, upgrade_track, with_instance_faults, with_trigger,
};
use workloads::rng::stream;

use crate::plan::Plan;
use crate::process::exit::Failure;

/// The values of `--nemesis-trigger`, as [`history::NodeEvent`] serializes them.
pub(crate) const TRIGGERS: [&str; 4] = ["election", "isr-expansion", "truncation", "snapshot"];

/// Kafka's default of the replica lag limit, and of the fetch and controller socket timeouts.
const STOCK_TIMEOUT_MS: u64 = 30_000;
/// Typical minimum duration of an episode.
const MIN_EPISODE_MS: u64 = 500;
/// Less than any cycle of steered episodes takes.
const MIN_CYCLE_MS: u64 = 20_000;
const MIN_APPLICATION_CYCLE_MS: u64 = 10_000;
/// Time between two faults on an application's instances while episodes follow each other directly.
const INSTANCE_INTERVAL_MS: u64 = 4_000;

/// Byte configs that limit the size of a follower's Fetch response. Segment configs count because a
/// read stops at the end of a segment, and a segment rolls when its index is full.
pub(crate) const FETCH_SIZE_CONFIGS: [&str; 5] = [
    "fetch.max.bytes",
    "replica.fetch.max.bytes",
    "replica.fetch.response.max.bytes",
    "segment.bytes",
    "segment.index.bytes",
];
/// Overhead of a record that is alone in its batch.
const RECORD_AND_BATCH_BYTES: u32 = 80;
/// Typical size of a value without padding.
const MIN_VALUE_BYTES: u32 = 45;
/// Write rate that a high-latency link can sustain. TCP may never get past its initial congestion
/// window for each response, which gives 70 kB/s at a 200 ms round trip.
const LOW_RATE_BYTES_PER_S: f64 = 20_000.0;
/// Upper bound on the bytes written between two fetches in a run with episodes.
const MAX_BYTES_PER_FETCH: u64 = 50_000;

impl Plan {
    /// Returns everything that happens between the start of the cluster and its final recovery. The
    /// program's text is valid as the steps of a scenario.
    ///
    /// # Errors
    /// Fails if the plan has a scenario with invalid steps.
    pub fn program(&self) -> Result<Program, Failure> {
        match &self.scenario {
            Some(scenario) => scenario.steps.parse().map_err(Failure::bad_data),
            None => Ok(self.generated_program()),
        }
    }

    /// Returns the steps of the scenario, without generating any. [`Self::program`] reports invalid
    /// ones.
    pub(crate) fn scenario_program(&self) -> Program {
        self.scenario.as_ref().and_then(|it| it.steps.parse().ok()).unwrap_or_default()
    }

    /// Returns the program of a plan without a scenario.
    pub(crate) fn generated_program(&self) -> Program {
        let mut program = match self.application_config() {
            Some(config) => self.application_program(&config),
            None if self.has_episodes() => self.episode_program(),
            None => self.timed_program(),
        };
        // Otherwise the faults after a kill would meet a group that waits for a session to expire.
        if self.cluster.app.is_some()
            && self.nemesis.script.is_empty()
            && !self.nemesis.faults.is_empty()
        {
            program.steps.insert(0, Action::Application(ApplicationStep::EvictExited).into());
        }
        program
    }

    /// Returns the steps of a run whose faults are driven by cluster state instead of time.
    pub fn steps(&self) -> Option<String> {
        match &self.scenario {
            Some(scenario) => Some(scenario.steps.clone()),
            None => self.has_episodes().then(|| self.generated_program().to_string()),
        }
    }

    pub fn has_episodes(&self) -> bool {
        self.nemesis.rhythm == Rhythm::Incidents && !self.nemesis.faults.is_empty()
    }

    /// Returns the script, or else the rotations of faults on the nodes and on an application's
    /// instances. Episodes replace the rotation on the nodes.
    fn fault_track(&self) -> Program {
        let (mut track, mut rotation) = (self.nemesis.script_track(), self.nemesis.rotation());
        if track.steps.is_empty() {
            if self.has_episodes() {
                rotation.interval_ms = self.incident_interval_ms.unwrap_or(INSTANCE_INTERVAL_MS);
            }
            rotation.awaits_recovery =
                self.cluster.existing.as_ref().is_some_and(|it| !it.pods.is_empty());
            let (nodes, limit_ms) = (self.cluster.roles().len(), self.time_limit_ms);
            track = rotation_track(&rotation, nodes, limit_ms, &mut stream(self.seed, "nemesis"));
            track = self.adapt_rotation(track, &rotation);
            let instances = self.cluster.app.as_ref().map_or(0, |app| app.instances);
            let rng = &mut stream(self.seed, "instance-faults");
            track = with_instance_faults(track, &rotation, instances, limit_ms, rng);
        }
        track.delayed(Duration::from_millis(self.warm_up_ms))
    }

    fn timed_program(&self) -> Program {
        let (nemesis, ms) = (&self.nemesis, Duration::from_millis);
        let mut faults = self.fault_track();
        if !self.triggers.is_empty() {
            let trigger = Trigger { events: self.triggers.clone(), lead: ms(nemesis.interval_ms) };
            let prefers_logger = nemesis.targets.is_empty() && nemesis.script.is_empty();
            faults = with_trigger(faults, &trigger, prefers_logger);
        }
        let pauses = if self.pause_writes { pause_track(&faults) } else { Program::default() };
        let upgrade = self.cluster.upgrade.as_ref().map_or_else(Program::default, |upgrade| {
            let (start, length) = (ms(self.warm_up_ms), ms(self.time_limit_ms));
            upgrade_track(self.cluster.roles(), upgrade.rolls_back, start, length)
        });
        under_load(vec![faults, pauses, upgrade], ms(self.duration_ms()))
    }

    /// Generates more episodes than fit in the time limit, at which another track ends them.
    fn episode_program(&self) -> Program {
        let (config, rng) = (self.episode_config(), &mut stream(self.seed, "incidents"));
        let steps = if self.is_steered() {
            // Without cycles, there is only the warm-up.
            let cycles = self.time_limit_ms.div_ceil(MIN_CYCLE_MS);
            let cycles = if self.is_steered_by_replicas() { cycles } else { 0 };
            let mut steps = steered_episodes(&config, &self.steered_config(), cycles, rng).steps;
            self.add_black_box_episodes(&mut steps);
            steps
        } else {
            let mut steps = episodes(&config, 1 + self.time_limit_ms / MIN_EPISODE_MS, rng).steps;
            steps.push(Action::End.into());
            steps
        };
        let start = [Action::Load(true), Action::AwaitProgress(Duration::ZERO)];
        let mut program = Program { steps: start.map(Step::from).into() };
        let limit = Start::At(Duration::from_millis(self.duration_ms()), None);
        let overtime = Action::AwaitCycle(Duration::from_millis(self.overtime_ms()));
        let overtime = self.completes_cycle().then(|| overtime.may_fail());
        let mut ending: Vec<_> = overtime.into_iter().chain([Action::End.into()]).collect();
        ending[0].start = limit;
        program.add_track(ending);
        program.add_track(self.fault_track().steps);
        program.add_track(steps);
        program
    }

    /// Like [`Self::episode_program`], but completes the episode that the time limit falls into.
    fn application_program(&self, config: &ApplicationConfig) -> Program {
        let (cycles, ms) =
            (self.time_limit_ms.div_ceil(MIN_APPLICATION_CYCLE_MS), Duration::from_millis);
        let start = [Action::Load(true), Action::AwaitProgress(Duration::ZERO)];
        let warm_up = (self.warm_up_ms > 0).then(|| Action::Wait(ms(self.warm_up_ms)));
        let mut program =
            Program { steps: start.into_iter().chain(warm_up).map(Step::from).collect() };
        let limit =
            Step { start: Start::At(ms(self.duration_ms()), None), ..Action::AwaitHealed.into() };
        program.add_track(vec![limit, Action::End.into()]);
        program.add_track(
            application_episodes(config, cycles, &mut stream(self.seed, "incidents")).steps,
        );
        program
    }

    /// Rejects the targets and shapes that episodes cannot use.
    pub(crate) fn check_episodes(&self) -> Result<(), Failure> {
        let rotation = self.nemesis.rotation();
        if !self.has_episodes() {
            return Ok(());
        }
        if let Some(shape) = rotation.shapes.iter().find(|it| !EPISODE_SHAPES.contains(it)) {
            return Err(Failure::usage(format!(
                "--network-partition {shape} splits the whole cluster, but incidents block only \
                 the links of one partition's replicas; use {}, or another --nemesis-rhythm",
                EPISODE_SHAPES.map(|shape| shape.to_string()).join(", ")
            )));
        }
        // The user did not ask for a target that `--swarm` drew, so episodes may ignore it.
        if self.drawn.iter().any(|flag| flag.starts_with("--target")) {
            return Ok(());
        }
        let partitions = self.targeted_partitions();
        let is_usable = |target: &NodeTarget| match target {
            NodeTarget::Leader(Some(key)) | NodeTarget::Followers(Some(key)) => {
                partitions.contains(key)
            }
            _ => false,
        };
        rotation.targets.iter().find(|target| !is_usable(target)).map_or(Ok(()), |target| {
            Err(Failure::usage(format!(
                "--target {target}: an incident injects faults on both the leader and the followers \
                 of a partition; use --target leader:PARTITION,followers:PARTITION, or another \
                 --nemesis-rhythm"
            )))
        })
    }

    /// Returns the partitions whose leader and followers are both targets.
    fn targeted_partitions(&self) -> Vec<Key> {
        let (mut keys, targets) = (self.queue.keys(), self.nemesis.rotation().targets);
        keys.retain(|key| {
            let mut roles = [NodeTarget::Leader, NodeTarget::Followers].into_iter();
            roles.all(|role| targets.contains(&role(Some(key.clone()))))
        });
        keys
    }

    pub(crate) fn episode_config(&self) -> EpisodeConfig {
        let timeout = |name, shortened_ms| {
            self.setting(
                name,
                if self.cluster.stock_timeouts { STOCK_TIMEOUT_MS } else { shortened_ms },
            )
        };
        EpisodeConfig {
            keys: self.queue.keys(),
            replicas: self.replication_factor,
            outsiders: self.cluster.brokers.saturating_sub(self.replication_factor),
            spare_controllers: match self.cluster.controllers {
                0 => (self.cluster.brokers.saturating_sub(1)) / 2,
                // Episodes target only brokers and the active controller.
                _ => u32::MAX,
            },
            min_isr: u32::try_from(self.setting("min.insync.replicas", 2)).unwrap_or(u32::MAX),
            controller_timeout_ms: timeout("controller.socket.timeout.ms", 4_000),
            session_ms: self.setting("broker.session.timeout.ms", 9_000),
            lag_ms: timeout("replica.lag.time.max.ms", 3_000),
            fetch_timeout_ms: timeout("replica.socket.timeout.ms", 3_000),
            fetches_whole: self.has_low_write_rate()
                && self.config_override("segment.ms").is_none()
                && FETCH_SIZE_CONFIGS
                    .iter()
                    .all(|name| self.setting(name, MAX_BYTES_PER_FETCH) >= MAX_BYTES_PER_FETCH),
            recovery_limit_ms: self.recovery_limit_ms,
            faults: self.nemesis.faults.clone(),
            shapes: self.nemesis.partitions.clone(),
            targets: self.targeted_partitions(),
            pauses_writes: self.pause_writes,
            warm_up: Duration::from_millis(self.warm_up_ms),
            interval: self.incident_interval_ms.map(Duration::from_millis),
        }
    }

    /// Returns true if the write rate is low enough for a follower to keep up over a high-latency
    /// link. Any other workload that writes rules this out, because it may have 1 MB records.
    fn has_low_write_rate(&self) -> bool {
        self.workloads().iter().all(|workload| workload.name() == workloads::registry::RESTART)
            && self.queue.rate_per_s * self.record_bytes() <= LOW_RATE_BYTES_PER_S
    }

    /// Returns the size of a record that is alone in its batch.
    pub(crate) fn record_bytes(&self) -> f64 {
        let value_bytes = self.vary_records.unwrap_or(self.queue.producer.value_bytes);
        f64::from(value_bytes.max(MIN_VALUE_BYTES)) + f64::from(RECORD_AND_BATCH_BYTES)
    }

    /// Returns the topic override of a config, or else its broker override.
    pub(crate) fn config_override(&self, name: &str) -> Option<&String> {
        let broker_name = find(name).map_or(name, |setting| setting.broker_name);
        self.topic_config.get(name).or_else(|| self.cluster.system_config.get(broker_name))
    }

    /// Returns a numeric config override, or the rig's default `default`.
    fn setting(&self, name: &str, default: u64) -> u64 {
        self.config_override(name)
            .and_then(|config_override| config_override.parse().ok())
            .unwrap_or(default)
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::options::patch::tests::plan;

    fn episode_steps(flags: &str) -> Result<String, String> {
        let plan = plan(&format!("--seed 1 --nemesis-rhythm incidents {flags}"));
        plan.map(|plan| plan.steps().unwrap()).map_err(|failure| failure.message)
    }

    /// Returns true if a run with `flags` expects high-latency followers to stay in the ISR.
    fn expects_delayed_followers_in_isr(flags: &str) -> bool {
        let steps = episode_steps(&format!(
            "--nemesis kill,impair --rate 100 --value-bytes 100 \
             --system-config replica.lag.time.max.ms=2000 {flags}"
        ));
        steps.unwrap().contains("expect isr of")
    }

    #[test]
    fn episodes_use_or_reject_each_fault_option() {
        for (flags, expected) in [
            ("--stock-timeouts", "reaches end within 48s"),
            ("--nemesis-interval 7s --warm-up 1s", "at 15s: try let L"),
            ("--pause-writes", "heal\nsleep 1500ms"),
        ] {
            assert!(episode_steps(flags).unwrap().contains(expected), "{flags}");
            assert!(!episode_steps("").unwrap().contains(expected), "{flags}");
        }
        for (flags, excluded) in [
            ("--target leader:orders-1,followers:orders-1", "of orders-0"),
            ("--network-partition one-way", "try partition "),
        ] {
            assert!(!episode_steps(flags).unwrap().contains(excluded), "{flags}");
            assert!(episode_steps("").unwrap().contains(excluded), "{flags}");
        }
        for flags in ["--target n2", "--target leader:orders-0", "--network-partition halves"] {
            assert!(episode_steps(flags).unwrap_err().starts_with(flags), "{flags}");
        }
    }

    #[test]
    fn episodes_are_paced_only_by_a_given_interval() {
        assert!(!episode_steps("--swarm").unwrap().contains(": try let L"));
        assert!(!episode_steps("--time-limit 3s").unwrap().contains(": try let L"));
    }

    #[test]
    fn program_of_any_run_equals_its_parsed_text() {
        for flags in [
            "--nemesis none",
            "--nemesis-rhythm bursts --nemesis-trigger election,snapshot --pause-writes",
            "--nemesis-rhythm incidents --warm-up 2s",
            "--upgrade-to highwater --target group-coordinator,n1+n2",
        ] {
            let program = plan(flags).and_then(|plan| plan.program());
            let program = program.unwrap_or_else(|error| panic!("{error}"));
            assert_eq!(program.to_string().parse(), Ok(program), "{flags}");
        }
    }

    #[test]
    fn delayed_followers_are_expected_in_isr_only_without_small_fetch_limits() {
        assert!(expects_delayed_followers_in_isr(""));
        assert!(expects_delayed_followers_in_isr("--compare-after-restart"));
        for limit in [
            "--topic-config segment.index.bytes=100",
            "--system-config log.index.size.max.bytes=100",
            "--topic-config segment.bytes=1000",
            "--system-config log.segment.bytes=1000",
            "--topic-config segment.ms=500",
            "--system-config log.roll.ms=500",
            "--system-config replica.fetch.max.bytes=1000",
            "--extra-topics",
        ] {
            assert!(!expects_delayed_followers_in_isr(limit), "{limit}");
        }
        assert!(expects_delayed_followers_in_isr("--topic-config segment.bytes=100000000"));
    }
}
