//! A durability config is set, omitted or unknown, for each role.

use std::fs;

use super::*;
use crate::process::exit::{Exit, Failure};

const MIN_ISR: &str = "min.insync.replicas";
const UNCLEAN: &str = "unclean.leader.election.enable";

/// Plans `flags`, in which `@` stands for the directory of `files`.
fn plan_with(files: &[(&str, &str)], flags: &str) -> Result<Plan, Failure> {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    plan(&flags.replace('@', &format!("@{}/", directory.path().display())))
}

/// Returns the keys that the refusal of a run asks for, after checking that they suffice.
#[track_caller]
fn requested(files: &[(&str, &str)], flags: &str) -> Vec<String> {
    let Err(failure) = plan_with(files, flags) else { return Vec::new() };
    assert_eq!(failure.exit, Exit::Usage);
    let (_, remedy) = failure.message.split_once("append ").expect(&failure.message);
    let supplied = remedy
        .replace("enable=VALUE", "enable=true")
        .replace("idempotence=VALUE", "idempotence=false")
        .replace("level=VALUE", "level=read_committed")
        .replace("VALUE", "1");
    plan_with(files, &format!("{flags} {supplied}")).unwrap();
    remedy.split(' ').filter_map(|it| it.strip_suffix("=VALUE")).map(str::to_owned).collect()
}

fn service(keys: &str) -> String {
    format!("services:\n  kafka: {{image: apache/kafka, {keys}}}")
}

/// Returns a compose file with a broker and a dedicated controller.
fn two_roles(broker: &str, controller: &str) -> String {
    let node = |role, variables| {
        format!(
            "  {role}: {{image: apache/kafka, environment: [KAFKA_PROCESS_ROLES={role}, {variables}]}}\n"
        )
    };
    format!("services:\n{}{}", node("broker", broker), node("controller", controller))
}

#[test]
fn key_that_resembles_a_clients_durability_config_makes_it_unknown() {
    for (scope, text, expected) in [
        ("producer", "spring.kafka.producer.acks=1", &["acks"][..]),
        ("producer", "ack=1", &["acks"]),
        ("producer", "kafka.request.required.acks=1", &["acks"]),
        ("producer", "producer.enable-idempotence=false", &["enable.idempotence"]),
        ("consumer", "spring.kafka.consumer.isolation-level=x", &["isolation.level"]),
        ("producer", "acks=all\nproducer.acks=1", &[]),
        ("producer", "app.racks=2", &[]),
    ] {
        let other = if scope == "producer" { "linger.ms=5" } else { "fetch.min.bytes=1" };
        let files = [("f", &*format!("{other}\n{text}"))];
        assert_eq!(requested(&files, &format!("--{scope}-config @f")), expected, "{text}");
    }
}

#[test]
fn placeholder_is_refused_only_in_a_durability_config() {
    let strimzi = "kind: KafkaTopic\nspec: {config: {flush.messages: '${env:UNSET_N}'}}";
    for (scope, text, expected) in [
        ("system", "node.id=${ID}\nmin.insync.replicas=${N}", &[MIN_ISR][..]),
        ("system", "unclean.leader.election.enable={{ unclean }}", &[UNCLEAN]),
        ("system", "default.replication.factor=${RF}", &["default.replication.factor"]),
        ("system", "log.flush.interval.messages=${file:/a:b}", &["log.flush.interval.messages"]),
        ("system", "KAFKA_MIN_INSYNC_REPLICAS=$UNSET_N", &[MIN_ISR]),
        ("system", "KAFKA_MIN_INSYNC_REPLICAS=", &[MIN_ISR]),
        ("system", &service("environment: [KAFKA_MIN_INSYNC_REPLICAS]"), &[MIN_ISR]),
        ("system", "{% if a %}\nmin.insync.replicas=2\n{% endif %}", &[MIN_ISR, UNCLEAN]),
        ("system", "node.id=${ID}\nlisteners={{ a }}\nnum.io.threads=${N}", &[]),
        ("topic", strimzi, &["flush.messages"]),
        ("producer", "request.required.acks=${A}", &["acks"]),
        ("producer", "acks=1\nenable.idempotence=${I}\nlinger.ms=${L}", &["enable.idempotence"]),
        ("consumer", "isolation.level=${I}", &["isolation.level"]),
    ] {
        assert_eq!(requested(&[("f", text)], &format!("--{scope}-config @f")), expected, "{text}");
    }
}

#[test]
fn placeholder_is_supplied_by_an_option_or_a_later_file() {
    let files = [("f", "min.insync.replicas=${N}"), ("g", "min.insync.replicas=3")];
    for flags in [
        "--system-config min.insync.replicas=3 --system-config @f",
        "--system-config @f --system-config @g",
    ] {
        let plan = plan_with(&files, flags).unwrap();
        assert_eq!(plan.cluster.system_config[MIN_ISR], "3");
        assert!(!plan.config_file_caveats().concat().contains(MIN_ISR));
    }
    assert_eq!(requested(&files, "--system-config @g --system-config @f"), [MIN_ISR]);
    assert!(plan_with(&[("f", "acks=${A}")], "--producer-config @f --acks 1").is_ok());
}

#[test]
fn source_that_was_not_read_makes_what_the_service_omits_unknown() {
    let requested = |text: &str| requested(&[("f", text)], "--system-config @f");
    for keys in [
        "volumes: ['./s:/mnt/shared/config/server.properties:ro']",
        "volumes: [{type: bind, source: ./d, target: /opt/kafka/config/}]",
        "volumes: ['named:/etc/kafka/kafka.properties']",
        "configs: [{source: c, target: /etc/kafka/docker/server.properties}]",
        "command: kafka-server-start.sh /etc/own.properties",
        "command: sh -c '/edit.sh && /etc/kafka/docker/run'",
        "env_file: [{path: absent.env, required: false}]",
        "environment: ['${UNSET_EXTRA}']",
        "build: .",
    ] {
        assert_eq!(requested(&service(keys)), [MIN_ISR, UNCLEAN], "{keys}");
    }
    let safe = "environment: [KAFKA_MIN_INSYNC_REPLICAS=2]";
    assert_eq!(requested(&(service(safe) + "\n  kafka-2: {build: .}")), [MIN_ISR, UNCLEAN]);
    assert_eq!(requested(&service("").replace("apache", "acme")), [MIN_ISR, UNCLEAN]);
    assert_eq!(requested(&(service("") + "\ninclude: [a]")), [MIN_ISR, UNCLEAN]);
    let own = "volumes: ['./s:/mnt/shared/config'], environment: [KAFKA_CFG_MIN_INSYNC_REPLICAS=2]";
    assert_eq!(requested(&service(&own.replace("CFG_", ""))), [UNCLEAN]);
    assert_eq!(requested(&service(own).replace("apache", "bitnami")), [MIN_ISR, UNCLEAN]);
    for keys in [
        "volumes: ['data:/bitnami/kafka', './k:/etc/kafka/secrets', './c:/etc/client.properties']",
        "command: /etc/kafka/docker/run",
    ] {
        assert!(requested(&service(keys)).is_empty(), "{keys}");
    }
}

#[test]
fn mounted_file_is_read_for_its_service_if_it_is_given() {
    let compose =
        two_roles("", "").replacen("image", "volumes: ['./d:/mnt/shared/config'], image", 1);
    let files = [
        ("f", &*compose),
        ("d/server.properties", "min.insync.replicas=2"),
        ("g", "num.io.threads=2"),
    ];
    for order in
        ["@f --system-config @d/server.properties", "@d/server.properties --system-config @f"]
    {
        let plan = plan_with(&files, &format!("--system kafka --system-config {order}")).unwrap();
        assert_eq!(plan.cluster.role_configs.brokers[MIN_ISR], "2");
        assert_eq!(plan.cluster.system_config[MIN_ISR], "1");
    }
    let keys = requested(&files, "--system-config @g --system-config @f");
    assert_eq!(keys, [MIN_ISR, UNCLEAN].map(|it| format!("broker:{it}")));
}

#[test]
fn each_role_has_its_own_value_or_else_kafkas_default() {
    let (safe, unclean) =
        ("KAFKA_MIN_INSYNC_REPLICAS=2", "KAFKA_UNCLEAN_LEADER_ELECTION_ENABLE=true");
    for (flags, broker, controller, expected) in [
        ("--system kafka --system-config @f", safe, "", ["1", "false"]),
        ("--system kafka --system-config @f#broker", safe, unclean, ["1", "true"]),
        ("--system kafka --system-config @f", unclean, safe, ["2", "false"]),
        ("--system kafka:3.9.1 --system-config @f", safe, "", ["2", "false"]),
        ("--system kafka:3.9.1 --system-config @f", "", safe, ["1", "false"]),
        ("--controllers 0 --system-config @f", safe, unclean, ["1", "true"]),
    ] {
        let plan = plan_with(&[("f", &two_roles(broker, controller))], flags).unwrap();
        let found = [MIN_ISR, UNCLEAN].map(|name| &*plan.cluster.system_config[name]);
        assert_eq!(found, expected, "{flags}: {broker}; {controller}");
    }
    let files = [("f", &*two_roles(safe, ""))];
    let caveats = plan_with(&files, "--system-config @f").unwrap().config_file_caveats().concat();
    assert!(
        caveats.contains("f:2) has no effect on records, because the value of the controllers"),
        "{caveats}"
    );
    let random = plan_with(&files, "--system-config @f --swarm --seed 1").unwrap();
    assert_eq!(random.topic_config[MIN_ISR], "1");
}

#[test]
fn file_of_brokers_needs_the_values_of_their_controllers() {
    let files = [
        ("b", "process.roles=broker\nmin.insync.replicas=2"),
        ("c", "process.roles=controller"),
        ("both", "process.roles=controller, broker\nmin.insync.replicas=2"),
        ("any", "process.roles=${ROLES}\nmin.insync.replicas=2"),
    ];
    let keys = [MIN_ISR, UNCLEAN].map(|it| format!("controller:{it}"));
    assert_eq!(requested(&files, "--system-config @b"), keys);
    assert_eq!(requested(&files, "--system-config @any"), keys);
    assert_eq!(requested(&files, "--system kafka:3.9.1 --system-config @b"), keys[1..]);
    let min_isr = |flags| plan_with(&files, flags).unwrap().cluster.system_config[MIN_ISR].clone();
    assert_eq!(min_isr("--system-config @b --system-config @c"), "1");
    assert_eq!(min_isr("--system-config @both"), "2");
}

#[test]
fn compose_file_that_extends_dedicated_roles_is_rejected() {
    let further = "services:\n  broker: {environment: [KAFKA_MIN_INSYNC_REPLICAS=2]}";
    let flags = "--system-config @f --system-config @g";
    let error = plan_with(&[("f", &two_roles("", "")), ("g", further)], flags).unwrap_err();
    assert!(error.message.contains("docker compose config"), "{error}");
    let alone = further.replace("broker", "kafka");
    assert_eq!(
        requested(&[("g", &alone)], "--system-config @g"),
        [format!("controller:{UNCLEAN}")]
    );
    let plan = plan_with(&[("f", &service("")), ("g", further)], flags).unwrap();
    assert_eq!(plan.cluster.system_config[MIN_ISR], "2");
}

#[test]
fn producer_without_idempotence_retries_unless_its_file_or_an_option_says_otherwise() {
    for (text, flags, expected) in [
        ("enable.idempotence=false", "", Some(2_147_483_647)),
        ("acks=1\nmessage.send.max.retries=0", "", Some(0)),
        ("acks=1", "--retries 2", Some(2)),
        ("acks=all", "", None),
    ] {
        let plan = plan_with(&[("f", text)], &format!("--producer-config @f {flags}")).unwrap();
        assert_eq!(plan.queue.producer.settled().retries, expected, "{text} {flags}");
    }
}

#[test]
fn producer_of_librdkafka_is_idempotent_only_if_its_file_or_an_option_says_so() {
    for (text, flags, expected) in [
        ("acks=all\nqueue.buffering.max.ms=5", "", false),
        ("batch.num.messages=50", "", false),
        ("batch.num.messages=50\nenable.idempotence=true", "", true),
        ("batch.num.messages=50", "--idempotence true", true),
        ("acks=all\nlinger.ms=5", "", true),
    ] {
        let plan = plan_with(&[("f", text)], &format!("--producer-config @f {flags}")).unwrap();
        let producer = plan.queue.producer.settled();
        let found = (producer.is_idempotent(), producer.retries.is_none());
        assert_eq!(found, (expected, expected), "{text} {flags}");
    }
}

#[test]
fn test_topics_have_no_more_replicas_than_a_file_states() {
    let topic = "kind: KafkaTopic\nspec: {replicas: 2, config: {min.insync.replicas: 1}}";
    let files = [
        ("one", "default.replication.factor=1"),
        ("five", "default.replication.factor=5"),
        ("t", topic),
    ];
    for (flags, expected) in [
        ("--system-config @one", 1),
        ("--system-config @one --swarm --seed 1", 1),
        ("--system-config @one --replication-factor 3", 3),
        ("--system-config @one --topic-config @t", 2),
        ("--topic-config @t --brokers 1", 1),
        ("--system-config @five", 3),
    ] {
        assert_eq!(plan_with(&files, flags).unwrap().replication_factor, expected, "{flags}");
    }
}
