//! Measures the CPU time of the nodes, and that of their JIT compilers. Compilation competes with
//! the benchmark for CPU, and means that some code is not yet optimized.

use std::time::{Duration, Instant};

use cluster::{Cluster, Status};
use cluster::{cpu_time, pids_in_namespace_of};
use procfs::process::{Process, Task};
use tracing::warn;

/// Substring that identifies JIT compiler threads by name.
const NAME: &str = "Compil";

async fn processes(cluster: &Cluster) -> Vec<i32> {
    let mut processes = Vec::new();
    for node in cluster.nodes() {
        if let Ok(Status::Running { pid }) = cluster.backend().status(node.name).await {
            processes.extend(pids_in_namespace_of(pid));
        }
    }
    processes
}

/// Returns the CPU time of the running nodes so far, or `None` if their processes are not visible.
pub(super) async fn total(cluster: &Cluster) -> Option<Duration> {
    processes(cluster).await.into_iter().filter_map(cpu_time).reduce(|sum, time| sum + time)
}

/// Returns the CPU time in ms since [`total`] returned `before`, or warns that it is unknown.
pub(super) async fn ms_since(cluster: &Cluster, before: Option<Duration>) -> Option<f64> {
    let Some((before, after)) = before.zip(total(cluster).await) else {
        warn!("broker CPU is not measured, because the nodes' processes are not in /proc");
        return None;
    };
    Some(after.saturating_sub(before).as_secs_f64() * 1e3)
}

/// CPU usage tracker for the JIT compiler threads of a cluster.
pub(super) struct Compilers {
    processes: Vec<i32>,
    spent_ns: u64,
    since: Instant,
}

impl Compilers {
    /// Starts tracking the running nodes. Nodes without a JVM contribute nothing.
    pub(super) async fn of(cluster: &Cluster) -> Self {
        let processes = processes(cluster).await;
        let spent_ns = spent_ns(&processes);
        Self { processes, spent_ns, since: Instant::now() }
    }

    /// Returns the average number of CPUs used for compilation since the last call.
    pub(super) fn busy(&mut self) -> f64 {
        let spent_ns = spent_ns(&self.processes);
        let spent = spent_ns.saturating_sub(std::mem::replace(&mut self.spent_ns, spent_ns));
        let since = std::mem::replace(&mut self.since, Instant::now());
        spent as f64 / since.elapsed().as_nanos().max(1) as f64
    }
}

fn spent_ns(processes: &[i32]) -> u64 {
    let threads = processes.iter().filter_map(|pid| Process::new(*pid).ok()?.tasks().ok());
    let is_compiler = |thread: &Task| thread.stat().is_ok_and(|stat| stat.comm.contains(NAME));
    let compilers = threads.flatten().flatten().filter(is_compiler);
    compilers.filter_map(|thread| Some(thread.schedstat().ok()?.sum_exec_runtime)).sum()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::thread;

    use super::*;

    #[test]
    fn cpu_time_counts_only_compiler_threads() {
        let own = vec![std::process::id().cast_signed()];
        let done = AtomicBool::new(false);
        thread::scope(|scope| {
            let spin = || {
                while !done.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            };
            let named = |name: &str| thread::Builder::new().name(name.to_owned());
            named("other").spawn_scoped(scope, spin).unwrap();
            let before = spent_ns(&own);
            assert_eq!(before, 0);
            named("C2 CompilerThre").spawn_scoped(scope, spin).unwrap();
            while spent_ns(&own) == 0 {
                thread::yield_now();
            }
            done.store(true, Ordering::Relaxed);
        });
    }
}
