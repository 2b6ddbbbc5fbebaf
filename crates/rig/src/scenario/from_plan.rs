//! Converts a run plan into a scenario. `plan.rs` is the inverse.

use serde_json::{Value as Json, json};
use workloads::registry::TRANSACTIONAL;

use super::file::{ClusterShape, LoadShape, Scenario, TopicShape};
use super::plan::defaults;
use crate::plan::options::patch::{PlanPatch, is_replaced_by_steps};
use crate::plan::{Expectation, Plan};
use crate::process::exit::Failure;
use crate::systems::SystemKind;

impl Scenario {
    /// Returns the scenario that runs `plan`, with only the options that differ from the defaults.
    pub fn of(plan: &Plan) -> Self {
        let (cluster, queue, steps) = (&plan.cluster, &plan.queue, plan.scenario.as_ref());
        let implied = PlanPatch::of(&Plan::default()).then(&defaults()).entries();
        let options = PlanPatch::of(plan).filtered(|name, value| match name {
            _ if Self::defines(name) || (steps.is_some() && is_replaced_by_steps(name)) => false,
            // Without these, the file would need steps and would name the run after itself.
            "nemesis" | "name" => true,
            "nemesis-interval" if plan.incident_interval_ms.is_some() => true,
            _ => implied.get(name) != Some(value),
        });
        let transactional = plan.workload.names().filter(|name| TRANSACTIONAL.contains(name));
        let expected = steps.map(|it| it.expected.clone()).filter(|it| *it != Expectation::Valid);
        let mut scenario = Self {
            name: steps.map_or(&plan.name, |steps| &steps.name).clone(),
            steps: steps.map_or_default(|steps| steps.steps.clone()),
            cluster: ClusterShape {
                brokers: cluster.brokers,
                controllers: cluster.controllers,
                first_id: cluster.system.definition().topology().first_id,
                config: cluster.configs(),
                follower_reads: cluster.features.follower_reads,
                log_dirs: cluster.features.log_dirs.unwrap_or(1),
                zones: cluster.features.zones.unwrap_or(1),
                tiered_storage: cluster.features.tiered_storage,
                ..ClusterShape::default()
            },
            topic: TopicShape {
                names: queue.topics.clone(),
                partitions: queue.partitions_per_topic,
                replication_factor: Some(plan.replication_factor)
                    .filter(|factor| *factor != cluster.brokers.min(3) || cluster.has_standbys()),
                config: plan.topic_config.clone(),
            },
            load: LoadShape {
                rate: queue.rate_per_s,
                poll_share: queue.poll_share,
                producers: queue.producers,
                consumers: queue.consumers,
                consumer_mode: queue.consumer.mode,
                static_members: queue.consumer.static_membership,
                workloads: transactional.filter(|_| steps.is_some()).map(str::to_owned).collect(),
            },
            producer: queue.producer.extra.clone(),
            consumer: queue.consumer.extra.clone(),
            expect: expected.map(|it| (cluster.system.portable_name(), it)).into_iter().collect(),
            lane: plan.lanes.clone(),
            plain_lanes: plan.plain_lanes,
            options,
            ..Self::default()
        };
        if cluster.system.definition().required_backend().is_some() {
            // The scenario must still run once the system's own file has been corrected.
            let configs = std::mem::take(&mut scenario.cluster.config);
            let built_in = SystemKind::ALL.map(|it| (it.portable_name(), configs.clone()));
            scenario.cluster.system_config = built_in.into();
        }
        if plan.name == scenario.run_name() {
            scenario.options.run.name = None;
        }
        scenario
    }
}

/// Returns a scenario file for `plan`. Like a stored plan, it has no client credentials.
///
/// # Errors
/// Names a field of the plan that the file would lose, which only a program or an edited plan can
/// set.
pub fn scenario_file(plan: &Plan) -> Result<String, Failure> {
    // A scenario has the configs themselves, without their origins.
    let mut stored = json!(Plan {
        config_files: Vec::new(),
        // A recorded plan keeps these when its faults or its cluster are replaced.
        steered: plan.is_steered(),
        whole_cycle: plan.completes_cycle(),
        ..plan.clone()
    });
    if let Some(steps) = &plan.scenario {
        // A round's cluster also has the proxies and disks that the other rounds needed.
        stored["cluster"] = json!(plan.clone().with_scenario(steps.clone())?.cluster);
    }
    if plan.has_episodes() {
        // Episodes do not use this interval, so no option of theirs sets it.
        stored["nemesis"]["interval_ms"] = json!(Plan::default().nemesis.interval_ms);
    }
    let plan: Plan = serde_json::from_value(stored.clone()).map_err(anyhow::Error::from)?;
    let mut scenario = Scenario::of(&plan);
    scenario.title = format!("{} on {}, seed {}", plan.name, plan.cluster.label(), plan.seed);
    "Repeat this run with `highwater scenario run FILE`.".clone_into(&mut scenario.about);
    scenario.validate().map_err(Failure::bad_data)?;
    match first_difference(&stored, &json!(scenario.plan(&scenario.options)?)) {
        None => scenario.to_toml(),
        Some(path) => Err(Failure::usage(format!(
            "no scenario file can set `plan{path}` as this run does; use --print-plan --format json"
        ))),
    }
}

/// Returns the path of the first field in which two documents differ, such as `.queue.topics`.
fn first_difference(left: &Json, right: &Json) -> Option<String> {
    let (Json::Object(left_fields), Json::Object(right_fields)) = (left, right) else {
        return (left != right).then(String::new);
    };
    let mut names = left_fields.keys().chain(right_fields.keys());
    names.find_map(|name| Some(format!(".{name}{}", first_difference(&left[name], &right[name])?)))
}

#[cfg(test)]
mod tests {
    use super::super::file::ours;
    use super::*;
    use crate::plan::options::patch::tests::{patch, plan};

    fn assert_round_trip(plan: &Plan, name: &str) {
        let text = scenario_file(plan).unwrap_or_else(|error| panic!("{error}: {plan:?}"));
        let read = Scenario::parse(name, &text).unwrap().plan(&PlanPatch::default());
        assert_eq!(&read.unwrap(), plan, "{text}");
    }

    #[test]
    fn swarm_plans_round_trip_through_a_scenario_file() {
        for system in ["highwater", "kafka"] {
            for seed in 0..50 {
                let flags = format!("--swarm --system {system} --seed {seed}");
                assert_round_trip(&plan(&flags).unwrap(), "any");
            }
        }
    }

    #[test]
    fn options_that_swarm_never_draws_round_trip() {
        for flags in [
            "",
            "--nemesis none --target n1 --seed 18446744073709551615 --name x --keep-data",
            "--nemesis all --backend docker --stock-timeouts --node-log broker=debug",
            "--nemesis-script=1s~kill~leader~as~k;2s~partition~n1~from~n2;3s~heal~k;4s~heal-partition;\
             5s~partition~halves --nemesis-trigger election",
            "--system kafka:3.9.1 --upgrade-to kafka:4.1.1 --rollback --tiered-storage --stock-jvm \
             --client java:3.9.1 --workload queue,eos --topics a --warm-up 1500ms",
            "--acks 1 --idempotence false --retries 2 --max-in-flight 3 --commits false \
             --producer-config acks=0 --slo=gap~<~1s --allow liveness --probe-interval 0s \
             --probe-jitter 9 --partition halves --ready-limit 9s --recovery-limit 8s \
             --replication-factor 2 --poll-share 0.3 --consumers 1 --partitions 400",
            "--nemesis-rhythm incidents --nemesis-interval 10s",
            "--workload txn --extra-topics --compare-after-restart --compression zstd",
            "--compression gzip --producer-config compression.type=zstd",
        ] {
            assert_round_trip(&plan(flags).unwrap(), "any");
        }
    }

    #[test]
    fn plans_of_built_in_scenarios_round_trip() {
        for scenario in ours().unwrap().iter().flat_map(Scenario::variants).step_by(5) {
            let plan = scenario.plan(&patch("--stock-timeouts")).unwrap();
            assert_round_trip(&plan, &scenario.name);
        }
    }

    #[test]
    fn cluster_features_that_no_step_needs_are_omitted() {
        let scenario = Scenario::parse("s", "title='x'\nabout='y'\nsteps='heal'").unwrap();
        let mut plan = scenario.plan(&PlanPatch::default()).unwrap();
        let alone = scenario_file(&plan).unwrap();
        plan.cluster.client_proxies = true;
        plan.cluster.node_needs.insert(nemesis::Needs::Relays);
        assert_eq!(scenario_file(&plan).unwrap(), alone);
    }

    #[test]
    fn field_without_an_option_is_reported_and_credentials_are_omitted() {
        let mut plan = plan("--producer-config sasl.password=hunter2").unwrap();
        assert!(!scenario_file(&plan).unwrap().contains("hunter2"));
        plan.queue.producer.batch_bytes = 9;
        let error = scenario_file(&plan).unwrap_err().message;
        assert!(error.contains("`plan.queue.producer.batch_bytes`"), "{error}");
    }

    #[test]
    fn invalid_or_unused_options_and_unconfirmed_programs_are_rejected() {
        let plan = |options: &str, flags: &str| {
            let text = format!("title='x'\nabout='y'\nsteps='heal'\n[options]\n{options}");
            Scenario::parse("s", &text)?.plan(&patch(flags)).map_err(|failure| failure.message)
        };
        for (options, flags, expected) in [
            ("lingr='1ms'", "", "did you mean `linger`?"),
            ("acks=2", "", "line 5"),
            ("brokers=5", "", "[cluster], [topic]"),
            ("target='n1'", "", "`options.target` has no effect with steps"),
            ("", "--time-limit 5s", "--time-limit has no effect with steps"),
            ("", "--brokers 5", "--brokers cannot override"),
            ("client='exec:x'", "", "confirm or replace it with --client"),
            ("system='.'", "", "confirm or replace it with --system"),
            ("system='kafka:4.1.1@build'", "", "confirm or replace it with --system"),
            ("value-bytes=9\nvary-records=9", "", "cannot be combined"),
        ] {
            let error = plan(options, flags).unwrap_err();
            assert!(error.contains(expected), "{options} {flags}: {error}");
        }
        let plan =
            plan("client='exec:x'\nlinger='1ms'\nacks=1", "--client exec:y --acks 0").unwrap();
        let producer = plan.queue.producer;
        assert_eq!(plan.client.to_string(), "exec:y");
        assert_eq!((producer.linger_ms, producer.acks.as_str()), (1, "0"));
    }
}
