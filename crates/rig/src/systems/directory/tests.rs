use std::fs;

use cluster::{NodeName, NodeSpec, Role};
use tempfile::TempDir;

use super::manifest::{FILE, Manifest, PLACEHOLDERS};
use crate::plan::nodes::system::{parse_system, system_text};
use crate::plan::{ClusterPlan, Plan};

fn directory(manifest: &str) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(FILE), format!("program = 'sh'\n{manifest}")).unwrap();
    dir
}

fn cluster(dir: &TempDir) -> ClusterPlan {
    let (system, version) = parse_system(dir.path().to_str().unwrap()).unwrap();
    ClusterPlan { system, version, ..ClusterPlan::default() }
}

#[test]
fn mistakes_are_reported_with_their_line() {
    for (manifest, expected) in [
        ("arg = []", "did you mean `args`?"),
        ("args = ['{{adress}}']", "did you mean `address`?"),
        ("args = ['{{id']", "is not closed"),
        ("args = ['{{config.a}}']", "has no default"),
        ("config.log.size = 1", "would have no effect"),
        ("capabilities = ['replica-probe']", "did you mean `replica-probes`?"),
        ("ports = [19092]", "expected port 9092"),
        ("ports = [9094]", "must include 9092"),
        ("templates = ['../a']", "without `..`"),
        ("args = ['{{services.db}}']", "unknown placeholder"),
        ("[services.DB]", "invalid service name"),
        ("[services.db]", "needs a `command` or an `image`"),
        ("services.db.ready = { port = 1, command = 'a' }", "either `port` or `command`"),
        ("services.db.command = 'a | b'", "needs a shell"),
        ("services.db.command = 'a {{instance}}'", "unknown placeholder"),
        ("services.db = { command = 'a', templates = ['b.conf'] }", "cannot read"),
        ("image = 'acme:1'", "`name` and `program`"),
        ("failover-time = '15'", "such as \"15s\""),
        ("services.a = { command = 'a', after = ['b'] }", "no service `b`"),
        ("services.a = { command = 'a', after = ['a'] }", "forms a cycle"),
        ("services.a = { command = 'a', protocol = 'grpc' }", "`tcp` or `http`"),
        ("services.a = { command = 'a', protocol = 'http' }", "needs `port` or `ready.port`"),
        ("services.a = { command = 'a', port = 80 }", "without `protocol`"),
    ] {
        let error = Manifest::read(directory(manifest).path()).unwrap_err().to_string();
        assert!(error.contains("system.toml:2: ") && error.contains(expected), "{error}");
    }
}

#[test]
fn every_placeholder_is_rendered_and_overrides_take_precedence() {
    let args = PLACEHOLDERS.map(|name| format!("'{{{{{name}}}}}'")).join(",");
    let dir = directory(&format!(
        "args = [{args}]\ntemplates = ['a.json']\n[config]\na.b = 1\nc = 'n{{{{id}}}}'"
    ));
    fs::write(dir.path().join("a.json"), "\u{feff}{x: {{ config.a.b }}, y: {{config.c}}}\r\n")
        .unwrap();
    let mut plan = cluster(&dir);
    plan.system_config.insert("a.b".into(), "{{id}}".into());
    let system = plan.install().unwrap().configure(plan.setup(dir.path(), 0)).unwrap();
    let (name, address) = (NodeName::new(2), [10, 0, 0, 12].into());
    let nodes = [NodeSpec::new(name, Role::Combined, address, dir.path().join("n2"))];
    let command = system.launch(&nodes[0], &nodes).argv;
    assert_eq!(command[1..3], ["2", "10.0.0.12"]);
    assert!(command.iter().all(|value| !value.is_empty() && !value.contains("{{")), "{command:?}");
    system.write_config(&nodes[0], &nodes).unwrap();
    let rendered = fs::read_to_string(nodes[0].config_dir().join("a.json")).unwrap();
    assert_eq!(rendered, "{x: {{id}}, y: n2}\n");
}

#[test]
fn plan_of_a_history_cannot_run_the_system() {
    let dir = directory("");
    let plan = Plan { cluster: cluster(&dir), ..Plan::default() };
    let stored: Plan = serde_json::from_value(serde_json::json!(plan)).unwrap();
    assert!(stored.cluster.install().is_ok());
    let shared = stored.portable().cluster;
    assert_eq!(shared.system.name(), plan.cluster.system.name());
    assert!(shared.install().is_err());
    assert!(!system_text(shared.system, "").contains('/'));
}

#[test]
fn kfake_example_limits_the_cluster() {
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/systems/kfake/system.toml");
    let system = parse_system(example).unwrap().0;
    let plan = ClusterPlan { system, brokers: 1, ..ClusterPlan::default() };
    assert!(plan.validate().is_ok());
    assert_eq!(plan.roles(), [(NodeName::new(0), Role::Combined)]);
    assert!(ClusterPlan { brokers: 2, ..plan.clone() }.validate().is_err());
    assert!(ClusterPlan { controllers: 1, ..plan }.validate().is_err());
}
