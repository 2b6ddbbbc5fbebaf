//! Tests the probes against real Apache Kafka brokers on the `namespaces` backend. Set
//! `HIGHWATER_KAFKA=4.1.1` to use another version.

#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::print_stderr,
    reason = "tests may panic"
)]

mod needs;

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::SystemOptions;
use cluster::kafka::{DEFAULT_VERSION, FAULT_FRIENDLY, Kafka};
use cluster::namespaces::Namespaces;
use cluster::probe::{self, LogOffset, TopicSpec};
use cluster::{Backend, Cluster, NodeName, NodeSpec, Role};
use history::Key;
use libtest_mimic::Failed;
use needs::Need;
use needs::machine::{distribution, kafka_version};

/// Timeout for operations that normally take seconds, with margin for a busy host.
const TIMEOUT: Duration = Duration::from_secs(90);
/// Timeout for waits that are expected to expire.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);

type Case = fn(Cluster) -> Pin<Box<dyn Future<Output = Cluster>>>;

fn main() {
    let arguments = needs::arguments();
    let cases: [(&str, &[Role], Case); 2] = [
        ("three_combined_nodes", &[Role::Combined; 3], |it| Box::pin(three_combined_nodes(it))),
        ("a_broker_and_a_controller", &[Role::Broker, Role::Controller], |it| {
            Box::pin(a_broker_and_a_controller(it))
        }),
    ];
    // Resolve Kafka first, because it cannot be downloaded inside the sandbox.
    let needs = [Need::Kafka, Need::Namespaces];
    let trials =
        cases.map(|(name, roles, case)| needs::trial(name, &needs, move || run(roles, case)));
    needs::run_in_sandbox(&arguments, trials.into(), &needs);
}

fn run(roles: &'static [Role], case: Case) -> Result<(), Failed> {
    let distribution = distribution().clone()?;
    let dir = tempfile::tempdir()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let backend: Arc<dyn Backend> = Arc::new(Namespaces::new());
        let options = SystemOptions {
            overrides: [("num.recovery.threads.per.data.dir".into(), "3".into())].into(),
            ..SystemOptions::default()
        };
        let system = Box::new(Kafka::new(distribution, options, 7)?);
        let roles: Vec<_> = (1..).map(NodeName::new).zip(roles.iter().copied()).collect();
        let cluster = Cluster::create(system, backend, &roles, dir.path(), keys().into()).await?;
        let started_at = Instant::now();
        cluster.start_all().await?;
        probe::await_brokers(cluster.nodes(), TIMEOUT).await?;
        eprintln!("{} nodes are up after {:.1} s", roles.len(), started_at.elapsed().as_secs_f64());
        let cluster = case(cluster).await;
        cluster.destroy().await.map_err(Failed::from)
    })
}

fn keys() -> [Key; 2] {
    [Key::new("orders", 0), Key::new("orders", 1)]
}

async fn make_topic(cluster: &Cluster, replication_factor: i16) {
    let topic = TopicSpec {
        name: "orders".into(),
        partitions: 2,
        replication_factor,
        config: [("min.insync.replicas".to_owned(), "1".to_owned())].into(),
    };
    let nodes = cluster.nodes();
    // Create it twice to check that an existing topic counts as success.
    for _ in 0..2 {
        let made = probe::create_topics(nodes, std::slice::from_ref(&topic), TIMEOUT).await;
        made.expect("create the topic");
    }
    probe::await_full_isr(nodes, &keys(), TIMEOUT).await.expect("full ISR");
}

async fn three_combined_nodes(cluster: Cluster) -> Cluster {
    let nodes = cluster.nodes();
    invalid_and_missing_topics_are_reported(nodes).await;
    make_topic(&cluster, 3).await;
    let all = [1, 2, 3].map(NodeName::new).into();
    let view = cluster.view().await;
    for key in &keys() {
        let seen = &view.keys[key];
        assert!(seen.leader.is_some() && seen.leader_epoch >= 0, "{seen:?}");
        let replicas = seen.replicas.iter().copied().collect();
        assert_eq!((&seen.isr, &replicas, seen.offline.len()), (&all, &all, 0));
    }
    assert!(view.answers.values().all(Result::is_ok), "{view:?}");

    let quorum = probe::quorum_view(nodes).await.expect("an active controller");
    assert_eq!(quorum.leader, view.controller);
    assert_eq!(quorum.voters.keys().copied().collect::<std::collections::BTreeSet<_>>(), all);
    assert!(quorum.voters.values().any(|end| *end > 0), "{quorum:?}");

    every_replica_reports_its_log_end(&cluster).await;
    configs_are_applied(&cluster).await;
    killed_node_is_detected_and_recovers(&cluster).await;
    cluster
}

async fn invalid_and_missing_topics_are_reported(nodes: &[NodeSpec]) {
    let topic = TopicSpec {
        name: "or/ders".into(),
        partitions: 1,
        replication_factor: 1,
        config: BTreeMap::new(),
    };
    let error = probe::create_topics(nodes, &[topic], TIMEOUT)
        .await
        .expect_err("the topic name is invalid");
    assert!(error.to_string().contains("cannot create topic or/ders"), "{error}");
    let unknown = [Key::new("missing-topic", 0)];
    let error = probe::await_full_isr(nodes, &unknown, SHORT_TIMEOUT)
        .await
        .expect_err("the partition does not exist");
    assert!(error.contains("n1 has no metadata for missing-topic-0"), "{error}");
    assert!(error.contains("stdout.log"), "the error includes the log tail: {error}");
}

async fn every_replica_reports_its_log_end(cluster: &Cluster) {
    let view = cluster.view().await;
    for node in cluster.nodes() {
        // A partition appears in metadata shortly before the broker creates its replica.
        let started_at = Instant::now();
        let ends = loop {
            let ends = probe::offsets(node, &keys(), LogOffset::End).await.expect("get a response");
            if ends.values().all(|end| *end == Ok(0)) || started_at.elapsed() > TIMEOUT {
                break ends;
            }
        };
        let marks =
            probe::offsets(node, &keys(), LogOffset::HighWatermark).await.expect("get a response");
        for key in &keys() {
            assert_eq!(ends[key], Ok(0), "{} of {}", key, node.name);
            let is_leader = view.keys[key].leader == Some(node.name);
            assert_eq!(marks[key].is_ok(), is_leader, "{key} of {}: {:?}", node.name, marks[key]);
        }
    }
}

/// Checks that the effective configs match those that the rig wrote, and that Kafka's defaults
/// match the rig's table.
async fn configs_are_applied(cluster: &Cluster) {
    let configured = cluster.settings();
    for node in cluster.nodes() {
        let effective = probe::effective_configs(node, TIMEOUT).await.expect("settings");
        assert!(effective.len() > 200, "only {} configs", effective.len());
        for (key, value) in &configured[&node.name] {
            let setting =
                effective.get(key).unwrap_or_else(|| panic!("Kafka does not report {key}"));
            assert_eq!(setting.value.as_ref(), Some(value), "{key}");
        }
        let ours = FAULT_FRIENDLY.iter().filter(|_| kafka_version() == DEFAULT_VERSION);
        for default in ours {
            let kafkas = effective[default.key].default.as_deref();
            assert_eq!(kafkas, Some(default.kafka), "Kafka's default of {}", default.key);
        }
    }
}

async fn killed_node_is_detected_and_recovers(cluster: &Cluster) {
    let nodes = cluster.nodes();
    let view = cluster.view().await;
    let active = view.controller.expect("an active controller");
    cluster.kill(active).await.expect("kill the node");
    let started_at = Instant::now();
    let view = cluster.view().await;
    assert!(started_at.elapsed() < Duration::from_secs(4), "a dead node must not delay the view");
    assert!(view.answers[&active].is_err() && view.controller != Some(active), "{view:?}");

    let report = probe::await_recovery(nodes, &keys(), SHORT_TIMEOUT).await;
    assert!(!report.is_recovered() && report.silent.contains(&active), "{report:?}");
    assert!(report.waited_ms >= report.deadline_ms, "{report:?}");

    cluster.start(active).await.expect("restart the node");
    let report = probe::await_recovery(nodes, &keys(), TIMEOUT).await;
    assert!(report.is_recovered(), "{report:?}");
    probe::await_full_isr(nodes, &keys(), TIMEOUT).await.expect("full ISR");
}

async fn a_broker_and_a_controller(cluster: Cluster) -> Cluster {
    make_topic(&cluster, 1).await;
    let view = cluster.view().await;
    assert_eq!(view.controller, Some(NodeName::new(2)));
    assert_eq!(view.answers.len(), 1, "only brokers receive Metadata requests");
    let quorum = probe::quorum_view(cluster.nodes()).await.expect("an active controller");
    assert!(quorum.observers.contains_key(&NodeName::new(1)), "{quorum:?}");
    let configured = cluster.settings();
    for node in cluster.nodes() {
        let effective = probe::effective_configs(node, TIMEOUT).await.expect("settings");
        for (key, value) in &configured[&node.name] {
            assert_eq!(effective[key].value.as_ref(), Some(value), "{key} of {}", node.name);
        }
    }
    let report = probe::await_recovery(cluster.nodes(), &keys(), TIMEOUT).await;
    assert!(report.is_recovered(), "{report:?}");
    cluster
}
