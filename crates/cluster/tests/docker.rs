//! Runs the backend contract tests and Docker-specific tests on the `docker` backend.

#![allow(
    clippy::expect_used,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "tests may panic, and test nodes print to stdout"
)]

mod contract;
#[path = "needs/engine.rs"]
mod engine;
mod needs;

use std::io::{BufRead as _, BufReader};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use cluster::docker::{
    BASE_TAG, BaseSource, Docker, Engine, ImageChoice, Lifetime, Sweep, ensure_base, ensure_image,
    remove_leftovers,
};
use cluster::{Backend, Launch, Signal};
use contract::{Case, Lan};
use engine::labelled;
use libtest_mimic::{Failed, Trial};
use needs::Need;
use tokio::runtime::Runtime;

/// If this variable is set, the test binary acts as a driver that the test will kill.
const DOOMED: &str = "HIGHWATER_TEST_DOOMED_DRIVER";
const TIMEOUT: Duration = Duration::from_secs(30);
const NEEDS: [Need; 2] = [Need::Root, Need::Docker];

fn main() {
    cluster::run_launcher_if_requested();
    contract::play_role();
    if std::env::var_os(DOOMED).is_some() {
        runtime().block_on(doomed_driver());
    }
    let arguments = needs::arguments();
    let trials = trials();
    if needs::any_runs(&arguments, &trials, &NEEDS) {
        runtime().block_on(async {
            let engine = Engine::connect().await.expect("connect to Docker");
            let base = ensure_base(&engine, &BaseSource::from_environment(), &|_| {}).await;
            base.expect("build the base image");
            // Clean up after earlier runs.
            remove_leftovers(&engine, Sweep::OwnerGone).await.expect("remove orphaned resources");
        });
    }
    needs::run(&arguments, trials);
}

fn trials() -> Vec<Trial> {
    let own: [(&str, Case); 3] = [
        ("container_files_survive_a_kill", |lan| Box::pin(writable_layer(lan))),
        ("container_start_failure_is_reported", |lan| Box::pin(bad_mount(lan))),
        ("container_inspection_is_collected", |lan| Box::pin(collect(lan))),
    ];
    let shared = contract::cases().into_iter().chain(own);
    let mut trials: Vec<Trial> =
        shared.map(|(name, case)| needs::trial(name, &NEEDS, move || run(case))).collect();
    trials.push(needs::trial("leftovers_of_a_killed_driver_are_removed", &NEEDS, || {
        runtime().block_on(leftovers());
    }));
    for (name, image) in [
        ("auxiliary_nodes_run_on_the_host", None),
        ("auxiliary_nodes_run_in_an_image", Some(BASE_TAG)),
    ] {
        trials.push(needs::trial(name, &NEEDS, move || runtime().block_on(auxiliary_nodes(image))));
    }
    trials.push(needs::trial("error_names_missing_image", &NEEDS, || {
        runtime().block_on(missing_images());
    }));
    trials
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("create the runtime")
}

fn fresh_run() -> String {
    static NUMBER: AtomicU32 = AtomicU32::new(0);
    format!("test-{}-{}", std::process::id(), NUMBER.fetch_add(1, Ordering::Relaxed))
}

/// Runs a case on a new cluster and checks that no Docker resources leak.
fn run(case: Case) -> Result<(), Failed> {
    let runtime = runtime();
    let run = fresh_run();
    let engine = runtime.block_on(Engine::connect()).map_err(|error| error.to_string())?;
    let docker = Docker::new(engine, &run, BASE_TAG, Lifetime::Driver)
        .and_then(Docker::watching_file_calls)?;
    let backend: Arc<dyn Backend> = Arc::new(docker);
    let lan = runtime.block_on(Lan::create(Arc::clone(&backend)));
    let result = catch_unwind(AssertUnwindSafe(|| runtime.block_on(case(&lan))));
    let destroyed = runtime.block_on(backend.destroy());
    if let Err(panic) = result {
        resume_unwind(panic);
    }
    destroyed.map_err(|error| error.to_string())?;
    let left = labelled(&format!("highwater.run={run}"));
    if left.is_empty() { Ok(()) } else { Err(format!("leaked resources: {left:?}").into()) }
}

async fn auxiliary_nodes(image: Option<&str>) {
    let (engine, run) = (Engine::connect().await.expect("connect to Docker"), fresh_run());
    let docker = Docker::new(engine, &run, BASE_TAG, Lifetime::Driver).expect("create the backend");
    contract::auxiliary_nodes(Arc::new(docker), image).await;
    assert_eq!(labelled(&format!("highwater.run={run}")), [""; 0]);
}

async fn start(lan: &Lan, script: &str) {
    let dropped = lan.network.dropped(lan.nodes[0].name).await;
    let launch = Launch::new(["sh", "-c", script]);
    lan.backend.start(&lan.nodes[0], &launch, &dropped).await.expect("start the node");
}

async fn writable_layer(lan: &Lan) {
    let node = &lan.nodes[0];
    let script = "cat /tmp/kept; echo kept >>/tmp/kept; exec sleep 600";
    let log = || std::fs::read_to_string(node.stdout_log()).unwrap_or_default();
    for round in 0..3 {
        start(lan, script).await;
        let written = Launch::new(["sh", "-c", "exit 0"]);
        lan.backend.exec(node, &written, TIMEOUT).await.expect("run a command on the node");
        let started_at = std::time::Instant::now();
        while log().matches("kept\n").count() < round * (round + 1) / 2 {
            assert!(started_at.elapsed() < TIMEOUT, "round {round}: {}", log());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        lan.backend.signal(node.name, Signal::Kill).await.expect("signal the node");
        lan.backend.wait_exit(node.name, TIMEOUT).await.expect("wait for the node to exit");
    }
    start(lan, "cat /tmp/kept || echo a new container").await;
    lan.backend.wait_exit(node.name, TIMEOUT).await.expect("wait for the node to exit");
    assert!(log().ends_with("a new container\n"), "{}", log());
}

async fn bad_mount(lan: &Lan) {
    let launch = Launch::new(["true"]).reading("/no/such/path".as_ref());
    let dropped = lan.network.dropped(lan.nodes[0].name).await;
    let error =
        lan.backend.start(&lan.nodes[0], &launch, &dropped).await.expect_err("no such path");
    assert!(error.to_string().contains("/no/such/path"), "{error}");
    start(lan, "exit 5").await;
    assert_eq!(
        lan.backend.wait_exit(lan.nodes[0].name, TIMEOUT).await.expect("wait for the node to exit"),
        5
    );
}

async fn collect(lan: &Lan) {
    let node = &lan.nodes[0];
    assert!(lan.backend.collect(node).await.expect("collect diagnostics").is_empty());
    start(lan, "exit 9").await;
    lan.backend.wait_exit(node.name, TIMEOUT).await.expect("wait for the node to exit");
    let files = lan.backend.collect(node).await.expect("files");
    let reported = std::fs::read_to_string(&files[0]).expect("access the file");
    let reported: serde_json::Value = serde_json::from_str(&reported).expect("JSON");
    assert_eq!(reported["State"]["ExitCode"], 9);
    assert_eq!(reported["HostConfig"]["RestartPolicy"]["Name"], "no");
}

async fn doomed_driver() {
    let engine = Engine::connect().await.expect("connect to Docker");
    let run = std::env::var(DOOMED).expect("read the run ID");
    let backend: Arc<dyn Backend> = Arc::new(
        Docker::new(engine, &run, BASE_TAG, Lifetime::Driver).expect("create the backend"),
    );
    let lan = Lan::create(backend).await;
    start(&lan, "exec sleep 600").await;
    lan.backend.pause(lan.nodes[0].name).await.expect("pause the node");
    println!("ready");
    std::future::pending::<()>().await;
}

/// A child process that is killed when the test returns or panics.
struct KilledOnDrop(Child);

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

async fn leftovers() {
    let engine = Engine::connect().await.expect("connect to Docker");
    let (run, mine) = (fresh_run(), fresh_run());
    let mut command = Command::new(std::env::current_exe().expect("locate the current executable"));
    command.env(DOOMED, &run).stdout(Stdio::piped());
    let mut driver = KilledOnDrop(command.spawn().expect("spawn the driver"));
    let mut lines = BufReader::new(driver.0.stdout.take().expect("capture stdout")).lines();
    assert_eq!(lines.next().expect("read a line").expect("text"), "ready");
    let kept =
        Docker::new(engine.clone(), &mine, BASE_TAG, Lifetime::Driver).expect("create the backend");
    kept.create_network(&[]).await.expect("create the network");

    let its = format!("highwater.run={run}");
    remove_leftovers(&engine, Sweep::OwnerGone).await.expect("remove orphaned resources");
    assert_eq!(labelled(&its).len(), 5, "a live driver keeps its network, holders and node");
    drop(driver);
    let removed =
        remove_leftovers(&engine, Sweep::OwnerGone).await.expect("remove orphaned resources");
    assert!(removed.containers.contains(&format!("highwater-{run}-n1")), "{removed:?}");
    assert!(removed.networks.contains(&format!("highwater-{run}")), "{removed:?}");
    assert_eq!(labelled(&its), Vec::<String>::new());
    assert_eq!(
        labelled(&format!("highwater.run={mine}")).len(),
        1,
        "this process's network must remain"
    );
    kept.destroy().await.expect("destroy the backend");
}

async fn missing_images() {
    let engine = Engine::connect().await.expect("connect to Docker");
    // A registry address on a closed local port.
    let theirs = ImageChoice::Named("127.0.0.1:1/no/such:image".into());
    let error =
        ensure_image(&engine, &theirs, &|_| {}).await.expect_err("the registry port is closed");
    assert!(error.to_string().contains("127.0.0.1:1/no/such:image"), "{error}");
    assert!(error.to_string().contains("docker load"), "{error}");
}
