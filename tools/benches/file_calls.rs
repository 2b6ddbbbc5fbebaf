//! Measures the overhead of intercepting a node's file system calls, which `crash-at` and
//! `io-error-at` require.
//!
//! Run `cargo bench -p highwater-tools --bench file_calls` and compare `plain` with `watched`. The node only writes
//! checkpoints, which is the worst case: each one makes three intercepted calls (create, sync and
//! rename).
#![allow(clippy::expect_used, reason = "a benchmark may panic")]

use std::fs::{self, File};
use std::io::Write as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::namespaces::{Namespaces, sandbox};
use cluster::packets::Dropped;
use cluster::{Backend, Launch, NodeName, NodeSpec, Role};
use criterion::Criterion;

/// If this variable is set, the program acts as the node and writes that many checkpoints.
const CHECKPOINTS: &str = "HIGHWATER_BENCH_CHECKPOINTS";
const TIMEOUT: Duration = Duration::from_secs(300);

fn main() {
    if let Ok(count) = std::env::var(CHECKPOINTS) {
        write_checkpoints(count.parse().expect("parse the number"));
        return;
    }
    if !sandbox::is_inside() {
        let status = sandbox::run_inside().expect("create the sandbox");
        std::process::exit(status.code().unwrap_or(101));
    }
    sandbox::settle_inside().expect("initialize the sandbox");
    // In the sandbox, criterion cannot query cargo for the target directory. Derive it from this
    // executable, which is in `release/deps`.
    let program = std::env::current_exe().expect("locate the current executable");
    let target = program.ancestors().nth(3).expect("locate the target directory");
    let results = target.join("criterion");
    let mut criterion = Criterion::default().output_directory(&results).configure_from_args();
    let mut group = criterion.benchmark_group("checkpoint");
    group.sample_size(10);
    for (name, backend) in
        [("plain", Namespaces::new()), ("watched", Namespaces::new().watching_file_calls())]
    {
        let bench = Bench::new(Arc::new(backend));
        group.bench_function(name, |timer| timer.iter_custom(|count| bench.time(count)));
        bench.end();
    }
    group.finish();
    criterion.final_summary();
}

fn write_checkpoints(count: u64) {
    let [new, kept] = ["checkpoint.tmp", "checkpoint"];
    let started_at = Instant::now();
    for offset in 0..count {
        let mut file = File::create(new).expect("create the file");
        writeln!(file, "{offset}").expect("write the file");
        file.sync_all().expect("sync the file");
        fs::rename(new, kept).expect("rename the file");
    }
    fs::write("taken", started_at.elapsed().as_nanos().to_string()).expect("write the file");
}

/// A node that writes checkpoints on demand.
struct Bench {
    runtime: tokio::runtime::Runtime,
    backend: Arc<dyn Backend>,
    node: NodeSpec,
    _dir: tempfile::TempDir,
}

impl Bench {
    fn new(backend: Arc<dyn Backend>) -> Self {
        let runtime = tokio::runtime::Runtime::new().expect("create the runtime");
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let name = NodeName::new(1);
        let (addresses, _) =
            runtime.block_on(backend.create_network(&[name])).expect("create the network");
        let node = NodeSpec::new(name, Role::Combined, addresses[0], dir.path().into());
        Self { runtime, backend, node, _dir: dir }
    }

    fn time(&self, checkpoints: u64) -> Duration {
        let program = std::env::current_exe().expect("locate the current executable");
        let script =
            format!("cd '{}' && exec '{}'", self.node.data_dir().display(), program.display());
        let mut launch = Launch::new(["sh", "-c", &script]).reading(&program);
        launch.env.insert(CHECKPOINTS.into(), checkpoints.to_string());
        let code = self.runtime.block_on(async {
            self.backend.start(&self.node, &launch, &Dropped::default()).await?;
            self.backend.wait_exit(self.node.name, TIMEOUT).await
        });
        assert_eq!(code.expect("run the node"), 0);
        let taken =
            fs::read_to_string(self.node.data_dir().join("taken")).expect("read the elapsed time");
        Duration::from_nanos(taken.parse().expect("parse the number"))
    }

    fn end(self) {
        self.runtime.block_on(self.backend.destroy()).expect("destroy the backend");
    }
}
