//! Tests auxiliary nodes on a cluster without brokers. The nodes are small shell scripts.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use cluster::highwater::{Highwater, Program};
use cluster::network::Cut;
use cluster::{AuxiliarySpec, CommandLine, INCOMPLETE_LINE, NodeDefinition, Ready};
use cluster::{Backend, BackendError, Cluster, NodeName, Signal, Status, SystemOptions};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Longer than the supervisor takes for a first restart.
const QUIET_PERIOD: Duration = Duration::from_millis(1_200);
const APP: NodeName = NodeName::instance(1);

/// Exits at its first start. Afterwards a child process writes ticks, and handles SIGTERM slowly.
const INSTANCE: &str = "cd {{data-dir}}; [ -e started ] || { : >started; printf cut; exit 3; }
    (trap 'sleep 0.2; echo graceful; exit' TERM; while :; do echo >>ticks; sleep 0.02; done) & wait";
/// Hangs if the file `hang` exists.
const QUERY: &str =
    "[ ! -e {{data-dir}}/hang ] || sleep 600; echo $DB; cat {{config-dir}}/a/b; exit 4";

/// Checks the life cycle of auxiliary nodes that run in `image`, or else on the host.
pub(crate) async fn auxiliary_nodes(backend: Arc<dyn Backend>, image: Option<&str>) {
    let dir = tempfile::tempdir().unwrap();
    let db = NodeName::service("db").unwrap();
    let system = Highwater::new(Program::InImage, "0", SystemOptions::default(), 0);
    let specs = specs(db, image, dir.path());
    let cluster = Cluster::create_with(Box::new(system), backend, &[], specs, dir.path(), vec![]);
    let cluster = cluster.await.unwrap();
    cluster.start_services(&[db].into(), TIMEOUT).await.unwrap();
    let user = if image.is_some() { "0\n" } else { "65534\n" };
    assert_eq!(read(&dir.path().join("service-db/data/set-up")), user);
    check_query(&cluster, dir.path()).await;
    let links = cluster.network().cut(1, [Cut::nodes(APP, db)].into()).await.unwrap();
    assert_eq!(links[0].holds(), Some(true));

    cluster.start_instances().await.unwrap();
    let exits = Mutex::new(Vec::new());
    let on_exit = |node: NodeName, code: i32| exits.lock().unwrap().push((node, code));
    let instance_dir = dir.path().join("app1");
    tokio::select! {
        () = cluster.supervise(&on_exit) => unreachable!("the supervisor never ends"),
        () = check_faults(&cluster, &instance_dir) => {}
    }
    assert_eq!(*exits.lock().unwrap(), [(APP, 3)]);
    cluster.destroy().await.unwrap();
}

fn specs(db: NodeName, image: Option<&str>, dir: &Path) -> Vec<AuxiliarySpec> {
    let shell = |script: &str| CommandLine(["sh", "-c", script].map(str::to_owned).into());
    let running = |script: &str| NodeDefinition {
        command: Some(shell(script)),
        image: image.map(str::to_owned),
        env: [("DB".into(), "{{services.db}}".into())].into(),
        ..NodeDefinition::default()
    };
    let service = NodeDefinition {
        prepare: vec![shell("id -u >{{data-dir}}/prepared")],
        ready: Some(Ready::Command(shell("test -e {{data-dir}}/ready"))),
        setup: vec![shell("cp {{data-dir}}/ready {{data-dir}}/set-up")],
        ..running("mv {{data-dir}}/prepared {{data-dir}}/ready; sleep 600")
    };
    let nodes = [(APP, running(INSTANCE)), (db, service), (NodeName::QUERY, running(QUERY))];
    let spec = |(name, definition)| AuxiliarySpec {
        name,
        definition,
        work_dir: dir.to_owned(),
        files: [("a/b".into(), "{{services.db}}".into())].into(),
        values: BTreeMap::new(),
        read_only: Vec::new(),
    };
    nodes.map(spec).into()
}

async fn check_query(cluster: &Cluster, dir: &Path) {
    let (output, db) = (cluster.run_query(TIMEOUT).await.unwrap(), cluster.auxiliary()[1].address);
    assert_eq!((output.code, output.stdout), (4, format!("{db}\n{db}")));
    fs::write(dir.join("query/data/hang"), "").unwrap();
    let result = cluster.run_query(Duration::from_millis(100)).await;
    assert!(matches!(result, Err(BackendError::Deadline { .. })), "{result:?}");
}

async fn check_faults(cluster: &Cluster, dir: &Path) {
    let ticks = || read(&dir.join("data/ticks")).len();
    // A restarted process can tick before the backend's `start` has returned.
    let has_exited =
        async || matches!(cluster.backend().status(APP).await.unwrap(), Status::Exited { .. });
    let ticks_again = async || {
        let (before, started_at) = (ticks(), Instant::now());
        while ticks() == before || has_exited().await {
            assert!(started_at.elapsed() < TIMEOUT, "{}", cluster.auxiliary()[0].log_tail());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let stays_idle = async |period: Duration| {
        let before = ticks();
        tokio::time::sleep(period).await;
        assert_eq!(ticks(), before);
    };
    ticks_again().await;
    cluster.backend().pause(APP).await.unwrap();
    stays_idle(QUIET_PERIOD / 4).await;
    cluster.restore_auxiliary(APP).await.unwrap();
    ticks_again().await;

    cluster.terminate(APP, Signal::Term).await.unwrap();
    assert_eq!(cluster.backend().wait_stopped(APP, TIMEOUT).await.unwrap(), 143);
    assert_eq!(
        read(&cluster.auxiliary()[0].stdout_log()),
        format!("cut{INCOMPLETE_LINE}\ngraceful\n")
    );
    stays_idle(QUIET_PERIOD).await;
    cluster.start(APP).await.unwrap();
    ticks_again().await;

    cluster.stop_instances().await.unwrap();
    cluster.start(APP).await.unwrap();
    stays_idle(QUIET_PERIOD / 4).await;
    assert_eq!(cluster.backend().status(APP).await.unwrap(), Status::Exited { code: 137 });
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}
