use std::collections::BTreeSet;

use clap::Parser;
use cluster::Role;
use nemesis::{FaultKind, NemesisPlan};

use super::*;
use crate::plan::Plan;
use crate::plan::options::resolve::resolve;
use crate::process::exit::Exit;

#[derive(Parser)]
#[command(no_binary_name = true)]
struct Flags {
    #[command(flatten)]
    patch: PlanPatch,
}

/// Parses flags of `test`, in which `~` stands for a space within a value.
pub(crate) fn patch(flags: &str) -> PlanPatch {
    Flags::try_parse_from(flags.split_whitespace().map(|word| word.replace('~', " ")))
        .unwrap()
        .patch
}

pub(crate) fn plan(flags: &str) -> Result<Plan, Failure> {
    resolve(&[&patch(flags)])
}

fn rejection(flags: &str) -> String {
    let failure = plan(flags).unwrap_err();
    assert_eq!(failure.exit, Exit::Usage);
    failure.message
}

#[test]
fn plan_round_trips_through_json() {
    let plan = plan("--system kafka --workload queue --nemesis kill,pause,partition").unwrap();
    assert_eq!(plan.cluster.roles().len(), 3);
    assert_eq!(plan.replication_factor, 3);
    let json = serde_json::to_string(&plan).unwrap();
    assert_eq!(serde_json::from_str::<Plan>(&json).unwrap(), plan);
}

#[test]
fn dedicated_controllers_are_numbered_after_brokers() {
    let roles = plan("--brokers 2 --controllers 1").unwrap().cluster.roles();
    let seen: Vec<_> = roles.iter().map(|(name, role)| (name.to_string(), *role)).collect();
    assert_eq!(
        seen,
        [("n1".into(), Role::Broker), ("n2".into(), Role::Broker), ("n3".into(), Role::Controller)]
    );
}

#[test]
fn nemesis_all_selects_available_faults_and_records_the_rest() {
    for backend in ["namespaces", "docker"] {
        let plan = plan(&format!("--nemesis all --backend {backend}")).unwrap();
        let NemesisPlan { faults, left_out, .. } = &plan.nemesis;
        let listed: BTreeSet<_> = faults.iter().chain(left_out.keys()).copied().collect();
        assert_eq!(listed, FaultKind::scheduled().collect());
        assert_eq!(faults.len() + left_out.len(), listed.len());
        assert!(faults.contains(&"kill".parse().unwrap()));
        assert!(faults.contains(&"intercept".parse().unwrap()));
        let json = serde_json::to_string(&plan).unwrap();
        assert_eq!(serde_json::from_str::<Plan>(&json).unwrap(), plan);
    }
}

#[test]
fn invalid_flags_are_rejected_with_a_hint() {
    assert!(rejection("--nemesis explode").contains("expected one of kill, stop, pause, "));
    assert!(rejection("--rate 0").contains("above 0"));
    assert!(rejection("--replication-factor 4").contains("from 1 to 3, the number of brokers"));
    assert!(rejection("--brokers 0").contains("from 1 to 60"));
    assert!(rejection("--system rabbit").contains("expected one of highwater, kafka"));
    assert!(rejection("--system kafka:").contains("is not a version"));
    assert!(rejection("--system highwater:1").contains("no other version"));
    assert!(rejection("--kafka-image a/b:1").contains("needs --system kafka"));
    assert!(rejection("--workload bank").contains("queue, log, groups"));
    assert!(rejection("--system-config acks").contains("write KEY=VALUE"));
    assert!(rejection("--system-config a=1 --system-config a=2").contains("given twice"));
    assert!(rejection("--target leader:nope-0").contains("its first is `orders-0`"));
    assert!(rejection("--target n9").contains("it has n1 to n3"));
    assert!(rejection("--network-partition majorities-ring").contains("at least 5 nodes"));
    assert!(rejection("--nemesis kill --network-partition halves").contains("not in --nemesis"));
    assert!(rejection("--nemesis kill --time-limit 5s").contains("no fault fits"));
    assert!(rejection("--time-limit 0s").contains("at least 1ms"));
    assert!(rejection("--topic-config retnetion.ms=5").contains("`retention.ms`?"));
    assert!(rejection("--producer-config linger.msx=5").contains("linger.msx=5: librdkafka"));
    assert!(rejection("--name ../x").contains("use letters"));
    assert!(rejection("--name latest").contains("not `latest`"));
    assert!(rejection("--nemesis-script ;").contains("has no steps"));
    assert!(rejection("--system kafka --kafka-image a/b:1").contains("needs --backend docker"));
    assert!(rejection("--idempotence true --acks 1").contains("acks=all"));
}

fn overridden(plan: Plan, flags: &str) -> Plan {
    patch(flags).apply(plan).unwrap().resolve().unwrap()
}

#[test]
fn later_patch_overrides_options_and_single_configs() {
    let first = patch(
        "--seed 1 --rate 5 --brokers 4 --topic-config flush.ms=1 --topic-config segment.ms=900",
    );
    let script = patch("--nemesis-script=1s~kill~n1");
    let last = patch("--rate 7 --topic-config flush.ms=2 --nemesis pause");
    let flags = "--seed 1 --rate 7 --brokers 4 --topic-config flush.ms=2 \
                 --topic-config segment.ms=900 --nemesis pause";
    assert_eq!(resolve(&[&first, &script, &last]).unwrap(), plan(flags).unwrap());
}

#[test]
fn each_flag_has_the_name_of_its_key() {
    let keys: Vec<String> = PlanPatch::default().slots().map(|(name, _)| name).collect();
    for flag in <Flags as clap::CommandFactory>::command().get_arguments() {
        assert!(keys.iter().any(|key| flag.get_long() == Some(key)), "{}", flag.get_id());
    }
}

#[test]
fn option_for_faults_is_unused_without_them() {
    let unused = |flags| patch(flags).unused_by(&plan(flags).unwrap()).next().map(|it| it.name);
    assert_eq!(unused("--nemesis none --target n1").as_deref(), Some("target"));
    assert_eq!(unused("--nemesis none --pause-writes false"), None);
    assert_eq!(unused("--nemesis kill --target n1"), None);
}

#[test]
fn compression_flag_replaces_any_codec() {
    let zstd = plan("--seed 1 --compression zstd").unwrap();
    assert_eq!(PlanPatch::of(&zstd).producer.compression, Some(history::lane::Codec::Zstd));
    let lz4 = overridden(zstd.clone(), "--compression lz4");
    assert_eq!(lz4, plan("--seed 1 --compression lz4").unwrap());
    assert_eq!(overridden(lz4.clone(), "--compression zstd"), zstd);
    assert_eq!(serde_json::json!(zstd)["queue"]["producer"]["compression"], "zstd");
    let configured = plan("--seed 1 --producer-config compression.type=zstd").unwrap();
    assert_eq!(overridden(configured.clone(), ""), zstd);
    assert_eq!(overridden(configured, "--compression lz4"), lz4);
}

#[test]
fn default_plan_is_the_timed_rotation() {
    assert_eq!(
        Plan { seed: 1, ..Plan::default() }.resolve().unwrap(),
        plan("--seed 1 --nemesis kill,pause,partition").unwrap()
    );
}

#[test]
fn override_changes_only_the_given_flags() {
    let flags = "--seed 1 --brokers 5 --rate 7 --nemesis kill --topic-config segment.ms=500";
    let base = plan(&format!("{flags} --producer-config acks=1")).unwrap();
    assert_eq!(overridden(base.clone(), ""), plan(&format!("{flags} --acks 1")).unwrap());
    assert_eq!(overridden(base, "--acks all"), plan(flags).unwrap());
}

#[test]
fn workload_flag_and_its_alias_flags_select_the_union_of_workloads() {
    let names = |flags| -> Vec<_> {
        plan(flags).unwrap().workloads().iter().map(|workload| workload.name()).collect()
    };
    assert_eq!(names(""), ["mix"]);
    assert!(names("--workload queue").is_empty());
    assert_eq!(names("--compare-after-restart"), ["restart"]);
    assert_eq!(names("--workload admin,log --workload log"), ["log", "admin"]);
    assert_eq!(
        names("--workload log --extra-topics --compare-after-restart"),
        ["log", "groups", "admin", "conformance", "restart"]
    );
}

#[test]
fn user_configs_override_those_of_a_workload() {
    let plan = plan("--workload log --system-config log.cleaner.backoff.ms=9").unwrap();
    assert_eq!(plan.cluster.system_config["log.cleaner.backoff.ms"], "9");
    assert_eq!(plan.cluster.system_config["log.retention.check.interval.ms"], "500");
}

#[test]
fn other_spellings_set_the_same_options() {
    let read = |text: &str| toml::from_str::<PlanPatch>(text).map_err(|error| error.to_string());
    let current = read("network-partition = 'halves'\nresubscribe-every = '2s'").unwrap();
    assert_eq!(read("partition = 'halves'\nreassign-every = '2s'"), Ok(current));
    let error = read("partition = 'halves'\nnetwork-partition = 'bridge'").unwrap_err();
    assert!(error.contains("`network-partition` is set twice"), "{error}");
}

#[test]
fn target_is_reported_if_no_shape_uses_it() {
    for (flags, is_unused) in [
        ("partition --network-partition halves --target leader", true),
        ("partition --network-partition leader-from-followers --target n1", true),
        ("partition --network-partition leader-from-followers --target leader:orders-0", false),
        ("partition --network-partition isolate-one --target n1", false),
        ("partition,kill --network-partition halves --target n1", false),
    ] {
        let patch = patch(&format!("--seed 1 --nemesis {flags}"));
        let plan = resolve(&[&patch]).unwrap();
        assert_eq!(patch.unused_by(&plan).any(|it| it.name == "target"), is_unused, "{flags}");
    }
}
