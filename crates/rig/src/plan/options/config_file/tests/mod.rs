mod compose;
mod env_file;
mod strimzi;
mod unknown;
mod yaml;

use super::read::load;
use super::source::{Host, Source};
use super::*;
use crate::plan::Plan;
use crate::plan::options::patch::tests::{patch, plan};
use crate::plan::syntax::flag::GivenFlag;
use crate::plan::syntax::scope::Scope;
use crate::scenario::scenario_file;
use crate::systems::SystemKind;

const SERVER: &str = "--system-config @../../docs/examples/configs/server.properties";
const PRODUCER: &str = "--producer-config @../../docs/examples/configs/producer.properties";
const RETRIES: &str = "Kafka's defaults for what the producer's file omits: retries=2147483647";

fn parsed(scope: Scope, text: &str) -> Result<ConfigFile, String> {
    parsed_for((4, 4), scope, text)
}

fn parsed_for(release: (u32, u32), scope: Scope, text: &str) -> Result<ConfigFile, String> {
    let contents =
        format::read(Source { path: "f", selected: None, host: &Files(&[]) }, text, scope)?;
    combine::combine("f", contents, recipient(release, scope)).map(|(file, _)| file)
}

fn recipient(release: (u32, u32), scope: Scope) -> Recipient {
    Recipient { scope, system: SystemKind::Kafka, release: Some(release), has_java_client: false }
}

/// Files by their paths, environment variables by `$NAME`, and further arguments by `@PATH`.
struct Files<'a>(&'a [(&'a str, &'a str)]);

impl Host for Files<'_> {
    fn read(&self, path: &str) -> Result<Option<String>, String> {
        Ok(self.0.iter().find(|it| it.0 == path).map(|it| it.1.to_owned()))
    }

    fn variable(&self, name: &str) -> Option<String> {
        self.read(&format!("${name}")).unwrap()
    }

    fn is_given(&self, path: &str) -> bool {
        self.read(&format!("@{path}")).unwrap().is_some()
    }
}

fn loaded(scope: Scope, argument: &str, files: &[(&str, &str)]) -> Result<ConfigFile, String> {
    load(argument, recipient((4, 4), scope), &Files(files)).map(|it| it.file)
}

fn citations(file: &ConfigFile) -> Vec<String> {
    file.applied.iter().map(|config| file.cite(config)).collect()
}

#[track_caller]
fn assert_reports(file: &ConfigFile, expected: &str) {
    assert!(file.details().contains(expected), "{}", file.details());
}

/// Asserts an error that starts with `expected` and lacks the tests' secret, 7391.
#[track_caller]
fn assert_rejected(result: Result<ConfigFile, String>, expected: &str) {
    let error = result.unwrap_err();
    assert!(error.starts_with(expected) && !error.contains("739"), "{error}");
}

fn cited(scope: Scope, text: &str) -> Vec<String> {
    citations(&parsed(scope, text).unwrap())
}

#[test]
fn files_give_the_plan_of_their_usable_configs() {
    let from_files = plan(&format!("--seed 1 {SERVER} {PRODUCER}")).unwrap();
    let flags = "--seed 1 --system-config log.retention.hours=168 \
        --system-config default.replication.factor=3 --system-config min.insync.replicas=1 \
        --system-config unclean.leader.election.enable=true --producer-config acks=1 \
        --producer-config linger.ms=10 --producer-config message.max.bytes=2097152 \
        --producer-config retries=2147483647";
    assert_eq!(from_files.config_file_caveats(), [RETRIES]);
    assert!(!scenario_file(&from_files).unwrap().contains(".properties"));
    assert_eq!(Plan { config_files: Vec::new(), ..from_files }, plan(flags).unwrap());
}

#[test]
fn kafka_and_the_java_client_get_their_own_configs() {
    let plan = plan(&format!("--system kafka --client java {SERVER} {PRODUCER}")).unwrap();
    assert_eq!(plan.cluster.system_config["num.replica.fetchers"], "2");
    let names = plan.queue.producer.extra.into_keys().collect::<Vec<_>>().join(" ");
    let expected = "acks buffer.memory linger.ms max.request.size retries";
    assert_eq!(names, expected);
}

#[test]
fn broker_config_is_applied_only_if_the_release_defines_it() {
    let text = "message.max.bytes=2000000\nmax.message.bytes=1\ntelemetry.max.bytes=9\n\
                log.message.downconversion.enable=false\nlog.unheard.of=1";
    for (release, expected) in [
        ((3, 5), ["log.message.downconversion.enable", "message.max.bytes"]),
        ((4, 4), ["message.max.bytes", "telemetry.max.bytes"]),
    ] {
        let file = parsed_for(release, Scope::System, text).unwrap();
        let mut applied: Vec<_> = file.applied.iter().map(|it| it.name.as_str()).collect();
        applied.sort_unstable();
        assert_eq!(applied, expected);
    }
}

#[test]
fn credentials_and_hosts_are_not_stored_under_any_name() {
    let text = "vendor.pin=7391\nlog.shipper=host7391:9\nmetrics.login=pw7391\nssl.key.password=7391\n\
                ssl.keystore.key=-----BEGIN\nMIIE7391\neyJ7391.eyJ\nuser_7391=\"x\";\n\
                min.insync.replicas=${vault:7391}\nplugin.library.paths=lib7391";
    for scope in Scope::ALL {
        let file = parsed(scope, text).unwrap();
        assert_eq!((file.applied.len(), file.not_applied.len()), (0, 10));
        assert!(!format!("{file:?}").contains("7391"), "{file:?}");
    }
}

#[test]
fn java_syntax_is_read_with_the_line_of_the_last_value() {
    let text =
        "! a \\\nflush.ms=x\rflush.ms : 1\\\r\n  0 \n\npre\\u0061llocate TRUE\na.b=\\ud83d\\ude00";
    assert_eq!(cited(Scope::Topic, text), ["flush.ms=10 (f:3)", "preallocate=true (f:6)"]);
}

#[test]
fn tuning_that_resembles_an_owned_config_is_applied() {
    let text = "producer.id.expiration.ms=9\nnum.recovery.threads.per.data.dir=2\nlog.dir.failure.timeout.ms=9";
    assert_eq!(cited(Scope::System, text).len(), 3);
}

#[test]
fn consumers_keep_the_groups_and_commits_of_the_workload() {
    let text = "group.id=billing\nenable.auto.commit=true\nauto.offset.reset=latest\n\
                fetch.max.wait.ms=9\n\
                partition.assignment.strategy=org.apache.kafka.clients.consumer.RangeAssignor";
    assert_eq!(
        cited(Scope::Consumer, text),
        ["fetch.wait.max.ms=9 (f:4)", "partition.assignment.strategy=range (f:5)"]
    );
}

#[test]
fn invalid_property_is_rejected_with_its_line() {
    for (scope, text, expected) in [
        (Scope::System, "\nmin.insync.replica=1", "f:2: unknown broker config"),
        (Scope::System, "min.insync.replicas=1 # 7391", "f:1: min.insync.replicas must be"),
        (Scope::System, "num.io.threads=many", "f:1: num.io.threads is `many`"),
        (Scope::System, r"ssl.key.password=\ux739", r"f:1: invalid \u escape"),
        (Scope::Producer, "acks=some", "f:1: producer setting acks=some"),
        (Scope::Topic, r#"{"flush.ms": 7391}"#, "f is JSON with the keys flush.ms;"),
        (Scope::Topic, "<flush.ms>7391</flush.ms>", "f has no Kafka configs"),
    ] {
        assert_rejected(parsed(scope, text), expected);
    }
    assert!(plan("--topic-config @/dev/null").unwrap_err().message.contains("not a regular file"));
}

#[test]
fn other_options_override_a_file_with_a_caveat() {
    for (flags, expected) in [
        ("--acks all", "acks=1"),
        ("--producer-config acks=all", "acks=1"),
        ("--system-config min.insync.replicas=2", "min.insync.replicas=1"),
        ("--topic-config min.insync.replicas=2", "min.insync.replicas=1"),
        ("--replication-factor 2", "default.replication.factor=3"),
    ] {
        let mut caveats =
            plan(&format!("{SERVER} {PRODUCER} {flags}")).unwrap().config_file_caveats();
        caveats.retain(|it| it != RETRIES);
        assert!(matches!(&caveats[..], [only] if only.starts_with(expected)), "{caveats:?}");
    }
}

#[test]
fn no_seed_overrides_a_file_and_its_command_does_not_need_it() {
    let read = patch(&format!("--swarm {SERVER} {PRODUCER}")).with_files_read().unwrap();
    let words: Vec<_> = read.inline_configs(Vec::new()).iter().flat_map(GivenFlag::words).collect();
    for seed in 0..20 {
        let from_files = plan(&format!("--swarm --seed {seed} {SERVER} {PRODUCER}")).unwrap();
        assert_eq!(from_files.config_file_caveats(), [RETRIES], "seed {seed}");
        let repeated = plan(&format!("--swarm --seed {seed} {}", words.join(" "))).unwrap();
        assert_eq!(Plan { config_files: Vec::new(), ..from_files }, repeated);
    }
}

#[test]
fn file_of_which_nothing_is_applied_is_rejected_with_the_reasons() {
    let load = |text| loaded(Scope::System, "f", &[("f", text)]);
    let error = load("bootstrap.servers=a").unwrap_err();
    assert!(error.starts_with("the run would test nothing of f") && error.ends_with("servers"));
    assert_eq!(load("node.id=1").unwrap().summary(), "f: 0 of 1 configs applied");
    assert_rejected(load("# min.insync.replicas=1"), "f has no Kafka configs");
    assert_eq!(load("node.id=1\nnum.io.threads=2").unwrap().summary(), "f: 1 of 2 configs applied");
}

#[test]
fn number_sign_selects_only_if_no_file_has_that_name() {
    let files = [("a#b", "num.io.threads=2"), ("a", "num.io.threads=3")];
    assert_eq!(
        citations(&loaded(Scope::System, "a#b", &files).unwrap()),
        ["num.io.threads=2 (a#b:1)"]
    );
    assert_rejected(loaded(Scope::System, "a#c", &files), "a has no services or resources");
}

#[test]
fn examples_of_all_formats_give_the_brokers_the_same_configs() {
    let plan_of = |name| plan(&format!("--system-config @../../docs/examples/configs/{name}"));
    let expected = plan_of("server.properties").unwrap().cluster.system_config;
    for name in ["compose.yaml", "kafka.env", "strimzi.yaml"] {
        let plan = plan_of(name).unwrap();
        assert_eq!(plan.cluster.system_config, expected, "{name}");
        let stored = serde_json::to_string(&plan).unwrap();
        assert!(!stored.contains("example-password"), "{stored}");
        assert_eq!(serde_json::from_str::<Plan>(&stored).unwrap().config_files, plan.config_files);
    }
}

#[test]
fn stored_file_with_notes_and_lines_of_other_files_is_read_completely() {
    let stored = serde_json::json!({"path": "f", "scope": "system", "notes": ["read as a compose file"],
        "applied": [{"line": 7, "name": "num.io.threads", "value": "2", "file": "e"}],
        "not_applied": [{"line": 1, "name": null, "reason": "not a KAFKA_* variable", "file": "e"}]});
    let file: ConfigFile = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(serde_json::json!(file), stored);
    assert_eq!(citations(&file), ["num.io.threads=2 (e:7)"]);
    assert_reports(&file, "(not a KAFKA_* variable): e:1");
}

#[test]
fn omitted_durability_config_has_kafkas_default_unless_anything_else_sets_it() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("server.properties");
    std::fs::write(&path, "node.id=1\nlisteners=PLAINTEXT://:9092").unwrap();
    let (file, min_isr) = (format!("--system-config @{}", path.display()), "min.insync.replicas");
    let safer = format!("--system-config {min_isr}=2");
    let alone = plan(&file).unwrap();
    assert_eq!(alone.cluster.system_config[min_isr], "1");
    let cited: Vec<_> = alone.effective_file_configs().map(|(file, it)| file.cite(it)).collect();
    assert_eq!(cited[0], "min.insync.replicas=1 (Kafka's default)");
    assert!(alone.config_file_caveats()[0].contains("omits: min.insync.replicas=1, unclean."));
    let stored: Plan = serde_json::from_value(serde_json::json!(alone)).unwrap();
    assert_eq!(stored.config_files, alone.config_files);
    for plan in [
        plan(&format!("{safer} {file}")).unwrap(),
        plan(&format!("{file} {safer}")).unwrap(),
        patch(&file).apply(plan(&safer).unwrap()).unwrap(),
    ] {
        assert_eq!(plan.cluster.system_config[min_isr], "2");
        assert!(!plan.config_file_caveats().concat().contains(min_isr));
    }
    for seed in 0..20 {
        assert_eq!(
            plan(&format!("--swarm --seed {seed} {file}")).unwrap().topic_config[min_isr],
            "1"
        );
    }
}

#[test]
fn stored_defaults_are_read_completely() {
    let stored = serde_json::json!({"path": "f", "scope": "system", "applied": [], "not_applied": [],
        "kafka_defaults": [{"line": 0, "name": "min.insync.replicas", "value": "1"},
            {"line": 0, "name": "min.insync.replicas", "value": "1", "role": "controller"}]});
    assert_eq!(
        serde_json::json!(serde_json::from_value::<ConfigFile>(stored.clone()).unwrap()),
        stored
    );
}
