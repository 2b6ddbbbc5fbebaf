//! Memory of the brokers' processes.

use cluster::pids_in_namespace_of;
use cluster::{Cluster, NodeName};
use procfs::process::Process;
use serde::Serialize;
use serde_json::json;
use tokio::task::spawn_blocking;

use super::metric::{PSS_MAX_MIB, PSS_SUM_MIB, RSS_MAX_MIB, RSS_SUM_MIB};
use super::record::Numbers;

/// Memory of one node's processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
struct NodeMemory {
    node: NodeName,
    /// Resident set size. Shared pages count fully for each process.
    rss_kib: u64,
    /// Proportional set size. A page shared by n processes counts 1/n for each.
    pss_kib: u64,
}

/// Samples the brokers' current memory use.
///
/// # Errors
/// Fails if a broker has no process or its `/proc` files cannot be read.
pub(super) async fn of_brokers(cluster: &Cluster) -> Result<Numbers, String> {
    let mut nodes = Vec::new();
    for node in cluster.nodes().iter().filter(|node| node.role.is_broker()) {
        let name = node.name;
        let status = cluster.backend().status(name).await.map_err(|error| error.to_string())?;
        let Some(pid) = status.pid() else {
            return Err(format!("{name}: the node is not running ({status:?})"));
        };
        // Reading smaps_rollup blocks while the kernel walks all mappings.
        let read = spawn_blocking(move || of_node(name, pid)).await;
        nodes.push(read.map_err(|error| error.to_string())??);
    }
    Ok(numbers(&nodes))
}

fn numbers(nodes: &[NodeMemory]) -> Numbers {
    let mib = |kib: u64| kib as f64 / 1024.0;
    let sum = |pick: fn(&NodeMemory) -> u64| mib(nodes.iter().map(pick).sum());
    let max = |pick: fn(&NodeMemory) -> u64| mib(nodes.iter().map(pick).max().unwrap_or(0));
    Numbers::new([
        (RSS_SUM_MIB, sum(|node| node.rss_kib)),
        (RSS_MAX_MIB, max(|node| node.rss_kib)),
        (PSS_SUM_MIB, sum(|node| node.pss_kib)),
        (PSS_MAX_MIB, max(|node| node.pss_kib)),
    ])
    .with(json!({ "nodes": nodes }))
}

/// Memory of the node whose main process is `pid`.
fn of_node(node: NodeName, pid: i32) -> Result<NodeMemory, String> {
    let mut memory = NodeMemory { node, rss_kib: 0, pss_kib: 0 };
    for member in pids_in_namespace_of(pid) {
        match of_process(member) {
            Ok((rss_kib, pss_kib)) => {
                memory.rss_kib += rss_kib;
                memory.pss_kib += pss_kib;
            }
            // Children may have exited since the listing, but the main process must be readable.
            Err(reason) if member == pid => return Err(format!("{node}: {reason}")),
            Err(_) => {}
        }
    }
    Ok(memory)
}

fn of_process(pid: i32) -> Result<(u64, u64), String> {
    let read = Process::new(pid).and_then(|it| Ok((it.status()?, it.smaps_rollup()?)));
    let (status, rollup) = read.map_err(|error| error.to_string())?;
    let pss = rollup.memory_map_rollup.iter().find_map(|all| all.extension.map.get("Pss"));
    let kib = status.vmrss.zip(pss.map(|bytes| bytes >> 10));
    kib.ok_or_else(|| format!("/proc/{pid} reports no memory"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_metrics_are_sum_and_maximum_over_nodes() {
        let node = |id: u32, rss_kib: u64, pss_kib: u64| NodeMemory {
            node: NodeName::new(id),
            rss_kib,
            pss_kib,
        };
        let numbers = numbers(&[node(1, 1024, 512), node(2, 3072, 2048)]);
        let actual = [RSS_SUM_MIB, RSS_MAX_MIB, PSS_SUM_MIB, PSS_MAX_MIB]
            .map(|name| numbers.values[name].to_string());
        assert_eq!(actual, ["4", "3", "2.5", "2"]);
        assert_eq!(numbers.details["nodes"][1]["node"], "n2");
    }

    #[test]
    fn memory_is_readable_only_for_existing_process() {
        let (rss_kib, pss_kib) = of_process(std::process::id().cast_signed()).unwrap();
        assert!(rss_kib > 0 && pss_kib > 0);
        assert!(
            of_node(NodeName::new(7), i32::MAX)
                .unwrap_err()
                .starts_with("n7: File not found: /proc/")
        );
    }
}
