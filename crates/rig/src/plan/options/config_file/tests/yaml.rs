use super::*;

#[test]
fn other_yaml_is_rejected_by_name() {
    for (text, expected) in [
        (
            "apiVersion: v1\nkind: ConfigMap\ndata:\n  a: |\n    min.insync.replicas=1",
            "f is a Kubernetes manifest (ConfigMap);",
        ),
        ("apiVersion: other/v1\nkind: Kafka", "f is a Kubernetes manifest whose apiVersion"),
        ("spring:\n  kafka:\n    retries: 7391", "f is YAML that looks like a Spring Boot"),
        ("controller:\n  replicaCount: 3", "f is YAML that looks like the values of a Helm"),
        ("- hosts: all", "f is YAML that looks like an Ansible playbook"),
        ("a:\n  min.insync.replicas: 1\npassword=7391: 1", "f is YAML with the keys a, ?;"),
    ] {
        assert_rejected(parsed(Scope::System, text), expected);
    }
}

#[test]
fn invalid_yaml_is_rejected_with_its_line() {
    for (text, expected) in [
        ("a:\n  b: 1\n   c: 7391", "f:3: invalid YAML"),
        ("a:\n  b: 1\n  b: 7391", "f:3: invalid YAML: line 2 already has this key"),
        ("a:\n  <<: 7391", "f:2: invalid YAML: `<<` can merge only mappings"),
        ("a: &a\n  b: *a", "f:2: invalid YAML: an alias is inside its own anchor"),
        ("```\na:\n  b: 1", "f:1: invalid YAML: unexpected character; remove the Markdown fence"),
        ("a:\n  b: 1\n  c=7391\n  d: 1", "f:4: invalid YAML: this line or the one before it lacks"),
        (
            "apiVersion: a\napiVersion: b",
            "f:2: invalid YAML: line 1 already has this key; separate",
        ),
        ("a:\n  b: *p7391", "f:2: invalid YAML"),
        ("a:\n  b: {{ .Values.b }}", "f:2: invalid YAML: a key is not a string; render a template"),
    ] {
        assert_rejected(parsed(Scope::System, text), expected);
    }
}

#[test]
fn aliases_and_nesting_are_limited() {
    let doubled = |levels| {
        let lines = (1..=levels).map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}]", n - 1));
        format!("a0: &a0\n  b: 1\n{}", lines.collect::<Vec<_>>().join("\n"))
    };
    assert_rejected(parsed(Scope::System, &doubled(10)), "f is YAML with the keys");
    assert_rejected(parsed(Scope::System, &doubled(60)), "f:17: aliases expand to more than");
    let nested = |levels| "- ".repeat(levels) + "a";
    assert_rejected(parsed(Scope::System, &nested(90)), "f is YAML with a list");
    assert_rejected(parsed(Scope::System, &nested(200)), "f:1: the YAML is nested more than");
}

#[test]
fn surrogate_pair_of_json_is_valid_and_a_short_escape_is_not() {
    assert_rejected(
        parsed(Scope::System, r#"{"\u0061": "\ud83d\ude00"}"#),
        "f is JSON with the keys a;",
    );
    assert_rejected(parsed(Scope::System, r#"{"a": "\ud83"}"#), "f:1: invalid YAML");
}
