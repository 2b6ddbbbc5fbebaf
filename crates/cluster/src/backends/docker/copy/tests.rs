//! Tests the parts of a copy that need no engine, on files as Compose prints them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::super::node_process::NodeProcess;
use super::file::ComposeFile;
use super::host_files;
use super::layout::{Layout, Seen};
use super::rewrite::{Placement, Run, refusal, rewrite};
use crate::nodes::node::{Ports, Role};

fn file(services: Value) -> ComposeFile {
    let mut project = json!({
        "name": "team",
        "networks": { "shared": { "name": "company", "external": true } },
        "volumes": {
            "named": { "name": "company-data", "external": true },
            "device": { "driver_opts": { "type": "none", "o": "bind", "device": "/srv/kafka" } },
        },
    });
    project["services"] = services;
    ComposeFile(project)
}

#[test]
fn copy_shares_no_name_port_network_volume_or_path_with_the_original() {
    let file = file(json!({ "k1": {
        "image": "team/kafka",
        "container_name": "team-kafka",
        "restart": "always",
        "ports": [{ "published": "19092", "target": 19092 }],
        "labels": { "traefik.enable": "true" },
        "networks": { "shared": { "ipv4_address": "10.5.0.2" } },
        "environment": { "VOTERS": "1@10.5.0.2:9093,2@10.5.0.22:9093" },
        "depends_on": { "absent": { "required": false } },
        "volumes": [
            { "type": "volume", "source": "named", "target": "/named" },
            { "type": "volume", "source": "device", "target": "/device" },
            { "type": "bind", "source": "/srv/config", "target": "/config", "bind": { "selinux": "Z" } },
            { "type": "bind", "source": "/srv/keys", "target": "/keys", "read_only": true },
            { "type": "bind", "source": "/srv/data", "target": "/data/" },
        ],
    } }));
    let data = Some(("/results/$n1".into(), "/data".to_owned()));
    let placement = Placement { address: Ipv4Addr::new(10, 118, 0, 11), holder: None, data };
    let run = Run {
        name: "run",
        labels: &[("highwater".to_owned(), "1".to_owned())].into(),
        images: &[("k1".to_owned(), "sha256:1".to_owned())].into(),
        placements: &[("k1".to_owned(), placement)].into(),
        copies: &[("/srv/config".into(), "/private/0".into())].into(),
    };
    let copy = rewrite(&file, &run);
    let service = &copy["services"]["k1"];
    let text = copy.to_string();
    for shared in [
        "19092",
        "traefik",
        "always",
        "company-data",
        "/srv/kafka",
        "/srv/config",
        "/srv/data",
        "selinux",
        "absent",
        "container_name",
    ] {
        assert!(!text.contains(shared), "{shared} in {text}");
    }
    assert_eq!(copy["networks"], json!({ "default": { "name": "run", "external": true } }));
    assert!(service["networks"]["default"]["aliases"].to_string().contains("\"team-kafka\""));
    assert_eq!(service["environment"]["VOTERS"], "1@10.118.0.11:9093,2@10.5.0.22:9093");
    assert_eq!(service["volumes"][2]["source"], "/private/0");
    assert_eq!(service["volumes"][3]["read_only"], true);
    assert_eq!(copy["volumes"]["data-k1"]["driver_opts"]["device"], "/results/$$n1");
    let volumes = copy["volumes"].as_object().unwrap();
    assert_eq!(volumes.len(), 3);
    for volume in volumes.values().chain([service]) {
        assert_eq!(volume["labels"], json!(run.labels));
    }
}

#[test]
fn what_could_reach_the_host_is_refused_by_name() {
    let dir = tempfile::tempdir().unwrap();
    let (engine, other) = (dir.path().join("run/engine.sock"), dir.path().join("other.sock"));
    fs::create_dir(dir.path().join("run")).unwrap();
    let _sockets = [&engine, &other].map(|path| UnixListener::bind(path).unwrap());
    let mount =
        |path: &Path| json!({ "volumes": [{ "type": "bind", "source": path, "read_only": true }] });
    for (service, expected) in [
        (
            json!({ "image": "a", "privileged": false, "x-note": 1, "cap_add": ["cap_ipc_lock"] }),
            "",
        ),
        (mount(&dir.path().join("configs")), ""),
        (json!({ "network_mode": "host" }), "`network_mode`"),
        (json!({ "pid": "host" }), "`pid`"),
        (json!({ "privileged": true }), "`privileged`"),
        (json!({ "volumes_from": ["a"] }), "`volumes_from`"),
        (json!({ "key_of_a_later_release": 1 }), "`key_of_a_later_release`"),
        (json!({ "cap_add": ["SYS_ADMIN"] }), "`cap_add: SYS_ADMIN`"),
        (json!({ "deploy": { "replicas": 3 } }), "several replicas"),
        (mount(&other), "other.sock"),
        (mount(&dir.path().join("run")), "/run"),
    ] {
        let found = refusal(&file(json!({ "k1": service })), "k1", &engine).unwrap_or_default();
        assert!(
            found.ends_with(expected) && found.is_empty() == expected.is_empty(),
            "{service}: {found}"
        );
    }
}

#[test]
fn mounted_directory_keeps_its_configs_and_loses_its_data() {
    let (team, private) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    for name in [
        "config/server.properties",
        "logs/meta.properties",
        "logs/t-0/0.log",
        "zk/myid",
        "zk/version-2/log.1",
    ] {
        let path = team.path().join("kafka").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, name).unwrap();
    }
    let sources = ["kafka", "kafka/config", "missing"].map(|it| team.path().join(it));
    let copies = host_files::copy_all(&sources.clone().into(), private.path()).unwrap();
    let count = |path: PathBuf| fs::read_dir(path).unwrap().count();
    let copy = &copies[&sources[0]];
    assert_eq!(
        ["config", "logs", "zk", "zk/version-2"].map(|it| count(copy.join(it))),
        [1, 0, 2, 0]
    );
    assert_eq!(copies[&sources[1]], copy.join("config").canonicalize().unwrap());
    assert!(count(copies[&sources[2]].clone()) == 0 && !sources[2].exists());
    assert_eq!(host_files::config_files(&sources[0]), [sources[1].join("server.properties")]);
}

/// Returns the layout of `nodes`, each a service and its configs. The file has `others` too.
fn layout(nodes: &[(&str, String)], mut others: Value) -> Result<Layout, String> {
    let mut seen = BTreeMap::new();
    for (name, configs) in nodes {
        let pairs = configs.split_whitespace().filter_map(|it| it.split_once('='));
        let configs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let (process, address) =
            (NodeProcess { pid: 0, configs }, format!("10.0.0.{}", seen.len()));
        seen.insert(
            (*name).to_owned(),
            Seen { process, address, owner: (0, 0), volatile_data: None },
        );
        others[*name]["image"] = json!("team/kafka");
    }
    Layout::of(&file(others), seen)
}

fn broker(id: u32, listeners: &str) -> String {
    format!(
        "node.id={id} process.roles=broker controller.quorum.voters=1@c:9000 ssl.key.password=x \
         inter.broker.listener.name=IN listeners=IN://:2909{id},OUT://:9092 advertised.listeners={listeners}"
    )
}

#[test]
fn brokers_of_the_largest_cluster_come_first_with_their_own_ports() {
    let controller = "node.id=1 process.roles=controller controller.listener.names=C \
                      listeners=C://:9000 controller.quorum.voters=1@localhost:9000";
    let nodes = [
        ("a", broker(3, "IN://A:29093,OUT://localhost:19093")),
        ("b", broker(2, "IN://b.team.test:29092,OUT://localhost:19092")),
        ("c", controller.to_owned()),
        (
            "mirror",
            "node.id=1 process.roles=broker,controller controller.quorum.voters=1@localhost:9000"
                .to_owned(),
        ),
    ];
    let layout =
        layout(&nodes, json!({ "b": { "hostname": "b", "domainname": "team.test" } })).unwrap();
    let found: Vec<_> = layout.nodes.iter().map(|it| (&*it.service, it.role)).collect();
    assert_eq!(found, [("b", Role::Broker), ("a", Role::Broker), ("c", Role::Controller)]);
    let ports = Ports { client: 29092, broker: 29092, observer: 29092, ..Ports::OWN };
    assert_eq!((layout.nodes[0].ports, layout.nodes[2].ports.controller), (ports, 9000));
    assert_eq!(layout.other_nodes, ["mirror"]);
    assert!(!layout.nodes[0].configs.contains_key("ssl.key.password"));
}

#[test]
fn clients_are_never_sent_to_the_host_unless_its_name_can_mean_the_only_broker() {
    let two = |listeners: [&str; 2]| {
        layout(&[("a", broker(1, listeners[0])), ("b", broker(2, listeners[1]))], json!({}))
            .unwrap_err()
    };
    let error = two(["IN://host.docker.internal:1", "IN://host.docker.internal:2"]);
    assert!(error.contains("a advertises host.docker.internal:1 on IN"), "{error}");
    let secure = " listener.security.protocol.map=IN:SSL";
    let error = two([
        &format!("IN://a:1,OUT://localhost:1{secure}"),
        &format!("IN://b:1,OUT://localhost:2{secure}"),
    ]);
    assert!(error.contains("IN needs SSL; a advertises localhost:1 on OUT"), "{error}");
    let one = |listeners| layout(&[("a", broker(1, listeners))], json!({}));
    assert_eq!(one("IN://localhost:1").unwrap().nodes[0].host_alias.as_deref(), Some("localhost"));
    assert!(one("IN://127.0.0.1:1").is_err());
}

#[test]
fn nodes_need_their_dependencies_and_what_they_name_but_no_client() {
    let services = json!({
        "k1": { "depends_on": { "keys": {} }, "environment": { "URL": "http://registry:8081" } },
        "keys": {}, "zookeeper": {}, "ui": {}, "broker": {},
        "registry": { "depends_on": { "k1": {} } },
    });
    let nodes = [("k1", "zookeeper.connect=ZooKeeper:2181/a rack=broker".to_owned())];
    let layout = layout(&nodes, services).unwrap();
    assert_eq!(
        BTreeSet::from_iter(layout.services),
        ["keys", "zookeeper"].map(String::from).into()
    );
    assert!(layout.nodes[0].uses_zookeeper && layout.nodes[0].id.is_none());
}
