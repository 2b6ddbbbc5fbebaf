use super::*;

/// Has `min.insync.replicas` on line 7.
const CLUSTER: &str = "apiVersion: kafka.strimzi.io/v1beta2\nkind: Kafka\nmetadata: {name: main}\n\
                       spec:\n  kafka:\n    config:\n      min.insync.replicas: 1\n";

/// Returns a document of five lines.
fn topic(name: &str, min_isr: u32) -> String {
    format!(
        "---\napiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic\nmetadata: {{name: {name}}}\n\
         spec: {{replicas: 3, config: {{min.insync.replicas: \"{min_isr}\"}}}}\n"
    )
}

#[test]
fn each_flag_reads_only_its_own_kind() {
    let text = format!("{CLUSTER}{}---\nkind: Secret\ndata: {{a.b: 7391}}", topic("audit", 2));
    let file = parsed(Scope::System, &text).unwrap();
    assert_eq!(citations(&file), ["min.insync.replicas=1 (f:7)"]);
    assert_reports(&file, "(of a KafkaTopic; pass the file to --topic-config too): min.insync");
    assert_reports(&file, "not read: Secret/unnamed");
    assert!(!format!("{file:?}").contains("7391"), "{file:?}");
    let file = parsed(Scope::Topic, &text).unwrap();
    assert_eq!(citations(&file), ["min.insync.replicas=2 (f:12)"]);
    assert_eq!(file.replicas, Some(3));
    let unresolved = text.replace("replicas: 3", "replicas: '${N}'");
    assert_rejected(
        parsed(Scope::Topic, &unresolved),
        "f:12: `replicas` must be a positive number",
    );
    assert_rejected(parsed(Scope::System, &topic("a", 2)), "f has no Kafka resource");
    assert_rejected(parsed(Scope::Topic, CLUSTER), "f has no KafkaTopic resource");
    assert_rejected(parsed(Scope::Producer, CLUSTER), "f has Strimzi resources");
}

#[test]
fn list_of_kubectl_is_read_as_yaml_and_as_json() {
    let yaml = format!("apiVersion: v1\nitems:\n- {}\nkind: List", CLUSTER.replace('\n', "\n  "));
    assert_eq!(cited(Scope::System, &yaml), ["min.insync.replicas=1 (f:9)"]);
    let json = "{\n\t\"kind\":\"List\",\"items\":[{\"kind\":\"Kafka\",\n\t\t\"spec\":{\"kafka\":{\"config\":\n\
                {\"min.insync.replicas\":1,\"log.cleanup.policy\":[\"compact\",\"delete\"]}}}}]}";
    assert_eq!(
        cited(Scope::System, json),
        ["min.insync.replicas=1 (f:4)", "log.cleanup.policy=compact,delete (f:4)"]
    );
}

#[test]
fn one_of_several_resources_must_be_selected() {
    let text = topic("a", 1) + &topic("b, namespace: n", 2);
    let load = |argument| loaded(Scope::Topic, argument, &[("f", &text)]);
    assert_rejected(
        load("f"),
        "f has several KafkaTopic resources: a, n/b; select one, as in @f#a",
    );
    assert_rejected(load("f#c"), "f has no KafkaTopic `c`, only a, n/b");
    for argument in ["f#b", "f#n/b"] {
        assert_eq!(citations(&load(argument).unwrap()), ["min.insync.replicas=2 (f:10)"]);
    }
}

#[test]
fn only_the_config_of_the_brokers_is_read() {
    let text = format!(
        "{CLUSTER}    num.io.threads: 2\n  cruiseControl:\n    config: {{num.partitions: 2}}"
    );
    let file = parsed(Scope::System, &text).unwrap();
    assert_eq!(citations(&file), ["min.insync.replicas=1 (f:7)"]);
    assert_reports(&file, "not indented below it): num.io.threads");
    let misplaced = parsed(Scope::System, &CLUSTER.replace("  kafka:", "  zookeeper:"));
    assert_rejected(misplaced, "f:1: the Kafka main has no `name: value` under spec.kafka.config");
}
