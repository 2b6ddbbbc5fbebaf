use super::*;

/// Returns a file with one service per line, from line 2 on.
fn compose(services: &[&str]) -> String {
    format!("services:\n  {}\n", services.join("\n  "))
}

fn node(name: &str, environment: &str) -> String {
    format!("{name}: {{image: 'apache/kafka:4.0.0', environment: [{environment}]}}")
}

fn read(services: &[&str]) -> Result<ConfigFile, String> {
    parsed(Scope::System, &compose(services))
}

const MIN_ISR_1: &str = "KAFKA_MIN_INSYNC_REPLICAS=1";
const MIN_ISR_2: &str = "KAFKA_MIN_INSYNC_REPLICAS=2";

#[test]
fn variables_are_read_and_other_keys_are_not() {
    let text = "services:\n  kafka:\n    image: apache/kafka\n    environment:\n      KAFKA_NODE_ID: 1\n      \
                KAFKA_UNCLEAN_LEADER_ELECTION_ENABLE: \"true\"\n    healthcheck:\n      retries: 5";
    let file = parsed(Scope::System, text).unwrap();
    assert_eq!(citations(&file), ["unclean.leader.election.enable=true (f:6)"]);
    assert_eq!(file.summary(), "f: 1 of 2 configs applied");
    assert_rejected(parsed(Scope::Topic, text), "f is a compose file, which only --system-config");
    let first_version = node("kafka", MIN_ISR_1);
    assert_eq!(cited(Scope::System, &first_version), ["min.insync.replicas=1 (f:1)"]);
}

#[test]
fn own_key_overrides_a_merged_one_and_an_earlier_anchor_a_later_one() {
    let text = "x-a: &a {KAFKA_NUM_IO_THREADS: 1, KAFKA_NUM_PARTITIONS: 1}\n\
                x-b: &b {KAFKA_NUM_IO_THREADS: 2, KAFKA_MIN_INSYNC_REPLICAS: 2}\n\
                x-c: &c {image: apache/kafka, environment: {KAFKA_LOG_RETENTION_HOURS: 9}}\n\
                services:\n  k: {<<: *c, environment: {KAFKA_NUM_PARTITIONS: 3, <<: [*a, *b]}}";
    assert_eq!(
        cited(Scope::System, text),
        ["num.partitions=3 (f:5)", "num.io.threads=1 (f:1)", "min.insync.replicas=2 (f:2)"]
    );
}

#[test]
fn brokers_may_differ_only_in_what_is_not_applied() {
    let a = node("a", &format!("KAFKA_NODE_ID=1, {MIN_ISR_2}"));
    let file = read(&[&a, &node("b", &format!("KAFKA_NODE_ID=2, {MIN_ISR_2}"))]).unwrap();
    assert_eq!(file.summary(), "f: 1 of 2 configs applied");
    let text = compose(&[&a, &node("b", MIN_ISR_1)]);
    let load = |argument| loaded(Scope::System, argument, &[("f", &text)]);
    assert_rejected(load("f"), "min.insync.replicas is 2 on a (f:2), but 1 on b (f:3);");
    assert_eq!(citations(&load("f#b").unwrap()), ["min.insync.replicas=1 (f:3)"]);
    assert_rejected(load("f#c"), "f has no service `c`, only a, b");
}

#[test]
fn config_of_some_brokers_is_applied_unless_it_hides_an_unsafe_default() {
    let file = read(&[&node("a", MIN_ISR_1), &node("b", "")]).unwrap();
    assert_reports(
        &file,
        "min.insync.replicas is applied to all nodes of a role, although it is not set on b",
    );
    let hiding = read(&[&node("a", MIN_ISR_2), &node("b", "")]);
    assert_rejected(hiding, "min.insync.replicas is 2 on a (f:2), but is not set on b;");
}

#[test]
fn roles_may_differ_but_not_the_nodes_of_one_role() {
    let of_role = |name, role, variables| {
        node(name, &format!("'KAFKA_PROCESS_ROLES={role}', KAFKA_NUM_IO_THREADS=2, {variables}"))
    };
    let (controller, broker) =
        (of_role("c", "controller", MIN_ISR_2), of_role("b", "broker", MIN_ISR_1));
    let file = read(&[&controller, &broker]).unwrap();
    assert_eq!(
        citations(&file),
        [
            "num.io.threads=2 (f:3)",
            "min.insync.replicas=1 on the brokers (f:3)",
            "min.insync.replicas=2 on the controllers (f:2)"
        ]
    );
    assert_reports(&file, "brokers: b; controllers: c");
    let conflict = read(&[&controller, &of_role("d", "broker,controller", MIN_ISR_1)]);
    assert_rejected(conflict, "min.insync.replicas is 2 on c (f:2), but 1 on d");
    let hiding = read(&[&controller, &of_role("d", "controller", "")]);
    assert_rejected(hiding, "min.insync.replicas is 2 on c (f:2), but is not set on d");
}

#[test]
fn only_services_that_run_kafka_count() {
    for (service, runs_kafka) in [
        ("s: {image: 'localhost:5000/confluentinc/cp-server:${TAG}',", true),
        ("s: {image: apache/kafka, command: sh -c 'kafka-topics & /etc/kafka/docker/run',", true),
        ("s: {image: acme/log, env_file: node.env,", true),
        ("kafka2: {build: .,", true),
        ("app-kafka: {build: ., env_file: node.env,", true),
        ("kafka-app: {build: .,", false),
        ("kafka-init: {image: apache/kafka,", true),
        ("kafka-init: {image: apache/kafka, command: /create.sh, env_file: node.env,", false),
        ("s: {image: apache/kafka, command: [kafka-topics.sh], env_file: node.env,", false),
        ("s: {image: apache/kafka, entrypoint: bin/connect-distributed.sh,", false),
        ("s: {image: confluentinc/cp-kafka-connect, command: /etc/confluent/docker/run,", false),
        ("s: {image: provectuslabs/kafka-ui, env_file: missing.env,", false),
        ("s: {image: confluentinc/cp-zookeeper, env_file: node.env,", false),
        ("billing: {build: .,", false),
    ] {
        let service = format!("{service} environment: [KAFKA_NUM_IO_THREADS=2]}}");
        let text = compose(&[&node("k", MIN_ISR_1), &service]);
        let file = loaded(Scope::System, "f", &[("f", &text), ("node.env", "KAFKA_NODE_ID=1")]);
        assert_eq!(file.unwrap().applied.len(), 1 + usize::from(runs_kafka), "{service}");
    }
    assert_rejected(read(&["db: {image: postgres}"]), "f is a compose file without a Kafka broker");
}

#[test]
fn image_decides_which_prefix_counts() {
    let applied = |image: &str| {
        let variables =
            "KAFKA_CFG_MIN_INSYNC_REPLICAS=1, KAFKA_BACKGROUND_THREADS=2, KAFKA_NUM_PARTITIONS=3";
        let file = read(&[&format!("k: {{image: {image}, environment: [{variables}]}}")]).unwrap();
        file.applied.into_iter().map(|it| it.value).collect::<String>()
    };
    assert_eq!(
        ["bitnamilegacy/kafka", "apache/kafka", "acme/kafka"].map(applied),
        ["13", "23", "123"]
    );
}

#[test]
fn reference_is_to_the_environment_then_dot_env_then_its_default() {
    let variables = "'KAFKA_NUM_IO_THREADS=${A:-9}', 'KAFKA_NUM_PARTITIONS=${B:-9}', \
        'KAFKA_MIN_INSYNC_REPLICAS=${C:-3}', KAFKA_BACKGROUND_THREADS, KAFKA_LOG_RETENTION_HOURS=1$D";
    let text = compose(&[&node("k", variables)]);
    let files = [("d/f", &*text), ("$A", "1"), ("d/.env", "A=9\nB=2\nKAFKA_BACKGROUND_THREADS=4")];
    let file = loaded(Scope::System, "d/f", &files).unwrap();
    assert_eq!(file.applied.iter().map(|it| &*it.value).collect::<String>(), "1234");
    assert_reports(&file, "num.io.threads=1 is from $A in the environment");
    assert_reports(&file, "num.partitions=2 is from $B (d/.env:2)");
    assert_reports(&file, "min.insync.replicas=3 is the default for $C");
    assert_reports(&file, "or pass KEY=VALUE): log.retention.hours");
}

#[test]
fn environment_overrides_env_files_and_the_extended_service() {
    let text = compose(&[
        "k: {environment: [KAFKA_NUM_IO_THREADS=1], env_file: [./e, {path: x, required: false}], \
         extends: {file: base/f, service: b}}",
    ]);
    let base =
        compose(&[&node("a", "KAFKA_NUM_IO_THREADS=9, KAFKA_NUM_PARTITIONS=2"), "b: {extends: a}"]);
    let variables = "KAFKA_NUM_PARTITIONS=9\nKAFKA_MIN_INSYNC_REPLICAS=3";
    let files = [("d/f", &*text), ("d/base/f", &base), ("d/e", variables)];
    assert_eq!(
        citations(&loaded(Scope::System, "d/f", &files).unwrap()),
        [
            "min.insync.replicas=3 (d/e:2)",
            "num.partitions=2 (d/base/f:2)",
            "num.io.threads=1 (d/f:2)"
        ]
    );
    assert_rejected(
        loaded(Scope::System, "d/f", &files[..2]),
        "d/f:2: env_file d/e does not exist",
    );
}

#[test]
fn command_that_starts_the_server_has_only_its_overrides() {
    let file = read(&["k: {image: strimzi/kafka, environment: [N=4, KAFKA_NUM_PARTITIONS=9], command: \
        [sh, -c, 'bin/kafka-server-start.sh c --override num.io.threads=$${N} --override=log.dirs=/7391']}"])
    .unwrap();
    assert_eq!(citations(&file), ["num.io.threads=4 (f:2)"]);
    assert_reports(&file, "reads variables): KAFKA_NUM_PARTITIONS");
    assert_reports(&file, "directories): log.dirs");
}

#[test]
fn configs_that_are_elsewhere_are_reported() {
    let service =
        "k: {image: apache/kafka, KAFKA_NUM_PARTITIONS: 1, volumes: [./7391:/c/server.properties]}";
    let file = parsed(Scope::System, &(compose(&[service]) + "include: [a]")).unwrap();
    assert_reports(&file, "not read: the properties that f:2 mounts");
    assert_reports(&file, "not read: `include`");
    assert_reports(&file, "k has no variables under `environment`");
    assert_reports(&file, "below `environment`): KAFKA_NUM_PARTITIONS");
    assert!(!format!("{file:?}").contains("7391"), "{file:?}");
}

#[test]
fn mistake_is_rejected_with_its_line() {
    for (service, expected) in [
        (&*node("k", "KAFKA_A: 7391"), "f:2: `environment` takes lines of"),
        (
            &node("k", "KAFKA_MIN_INSYNC_REPLICAS=\"1\""),
            "f:2: min.insync.replicas must be a number",
        ),
        ("kafka: {environment: KAFKA_A=7391}", "f:2: `environment` takes lines of"),
        ("kafka: {extends: kafka}", "f:2: `extends` forms a cycle"),
        ("kafka: {extends: other}", "f:2: `extends` names a service that does not exist"),
        ("kafka: {}\n---\nservices: {}", "f:4: a second document starts"),
    ] {
        assert_rejected(read(&[service]), expected);
    }
}

#[test]
fn repeated_env_files_are_limited() {
    let load = |count| {
        let service = format!("k: {{image: apache/kafka, env_file: [{}]}}", "e,".repeat(count));
        let variables = "\n".repeat(10_000) + MIN_ISR_1;
        loaded(Scope::System, "f", &[("f", &compose(&[&service])), ("e", &variables)])
    };
    assert_eq!(load(10).unwrap().applied.len(), 1);
    assert_rejected(load(30), "f: the services expand to more than");
}

#[test]
fn variable_without_its_dash_is_reported() {
    let text = |dash| {
        format!(
            "services:\n  kafka:\n    environment:\n    - KAFKA_NODE_ID=1\n    {dash} {MIN_ISR_1}"
        )
    };
    assert_eq!(cited(Scope::System, &text("-")), ["min.insync.replicas=1 (f:5)"]);
    let file = parsed(Scope::System, &text(" ")).unwrap();
    assert_reports(&file, "value of another variable): KAFKA_MIN_INSYNC_REPLICAS");
}

#[test]
fn built_service_without_variables_is_a_broker_only_by_its_exact_name() {
    let beside = |name| read(&[&node("a", MIN_ISR_2), &format!("{name}: {{build: .}}")]);
    assert_reports(&beside("kafka-2").unwrap(), "brokers: a, kafka-2");
    assert_reports(&beside("kafka-audit").unwrap(), "not Kafka, so not read: kafka-audit");
}

#[test]
fn reference_in_an_env_file_is_to_the_project_then_the_service_then_earlier_lines() {
    let text = compose(&["k: {image: apache/kafka, env_file: [a, b], environment: [A=9, B=2]}"]);
    let second = "A=9\nB=9\nC=3\nKAFKA_NUM_IO_THREADS=$A$B$C$D";
    let files = [("f", &*text), (".env", "A=1"), ("a", "C=9\nD=4"), ("b", second)];
    assert_eq!(
        citations(&loaded(Scope::System, "f", &files).unwrap()),
        ["num.io.threads=1234 (b:4)"]
    );
}

#[test]
fn file_is_rejected_if_compose_would_merge_another_into_a_broker() {
    let text = compose(&[&node("k", MIN_ISR_2), "app: {build: .}"]);
    let load = |service: &str, name: &str, extra: (&str, &str)| {
        let files = [("d/compose.yaml", &*text), (name, &compose(&[service])), extra];
        loaded(Scope::System, "d/compose.yaml", &files)
    };
    let (beside, unsafe_broker) =
        ("d/compose.override.yml", format!("k: {{environment: [{MIN_ISR_1}]}}"));
    let listed = ("d/.env", "COMPOSE_FILE=compose.yaml:dev.yaml");
    for (service, name, extra) in [
        (&*unsafe_broker, beside, ("", "")),
        (&node("new", ""), beside, ("", "")),
        ("k: {volumes: ['./a:/mnt/shared/config']}", beside, ("", "")),
        (&unsafe_broker, "d/dev.yaml", listed),
    ] {
        let error = load(service, name, extra).unwrap_err();
        assert!(
            error.starts_with(&format!("{name}:2:")) && error.contains("`docker compose config`"),
            "{error}"
        );
    }
    for (service, extra) in [
        ("k: {ports: ['9092:9092']}", ("", "")),
        ("app: {environment: [A=1]}", ("", "")),
        (&unsafe_broker, listed),
        (&unsafe_broker, ("@d/compose.override.yml", "")),
    ] {
        assert_eq!(load(service, beside, extra).unwrap().applied[0].value, "2");
    }
}

#[test]
fn merge_tag_is_rejected_only_among_the_configs_of_a_broker() {
    assert_rejected(
        read(&["kafka: {environment: !override [A=1]}"]),
        "f:2: `!override` and `!reset`",
    );
    assert!(read(&["kafka: {ports: !reset []}", "app: {environment: !reset []}"]).is_ok());
}
