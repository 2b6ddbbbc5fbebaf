//! Stops the nodes after a run and records their on-disk logs for the checkers that compare
//! replicas. A batch that several nodes hold is recorded once.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use cluster::deadline::Deadline;
use cluster::{Cluster, NodeSpec, ReplicaLog, Signal};
use futures_util::future::join_all;
use history::ObserverEvent;
use history::record_check::RecordReader;
use history::{BatchMark, DiskValue, Key, LogValue, Record, UnreadValue};
use tracing::{info, warn};
use workloads::RecordVerifier;

/// Timeout for a graceful shutdown, after which the node is killed and its disk is read anyway. The
/// last node of a Kafka quorum cannot complete a controlled shutdown, and would wait for minutes.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);
/// Maximum number of batches per `log` event.
const MAX_BATCHES: usize = 400;

/// Stops all nodes, controllers last so that brokers can complete a controlled shutdown.
pub(crate) async fn stop_all(cluster: &Cluster) {
    let (voters, brokers): (Vec<&NodeSpec>, Vec<&NodeSpec>) =
        cluster.nodes().iter().partition(|node| node.role.is_controller());
    for group in [brokers, voters] {
        join_all(group.into_iter().map(|node| stop(cluster, node))).await;
    }
}

/// Pauses or resumes the brokers. While they are paused, their disks are as a crash would leave them.
pub(crate) async fn set_paused(cluster: &Cluster, is_paused: bool) {
    let backend = cluster.backend();
    let brokers = cluster.nodes().iter().filter(|node| node.role.is_broker());
    // A node that has exited needs neither, and the recovery check has reported it.
    join_all(
        brokers.map(|it| if is_paused { backend.pause(it.name) } else { backend.resume(it.name) }),
    )
    .await;
}

async fn stop(cluster: &Cluster, node: &NodeSpec) {
    let deadline = Deadline::for_attempt(STOP_TIMEOUT);
    if let Err(error) = cluster.backend().signal(node.name, Signal::Term).await {
        return warn!("{}: failed to stop the node before reading its disk: {error}", node.name);
    }
    match cluster.await_shutdown(node.name, &deadline).await {
        Ok(_) => info!("{} stopped after {:.1} s", node.name, deadline.elapsed().as_secs_f64()),
        Err(error) => {
            warn!("{}: {error}; sending SIGKILL", node.name);
            if let Err(error) = cluster.kill(node.name).await {
                warn!("{}: failed to kill the node: {error}", node.name);
            }
        }
    }
}

/// Records every on-disk replica of the partitions `keys`, and any read failures. Verifies the
/// records of each distinct batch.
pub(crate) fn record(
    nodes: &[NodeSpec],
    keys: &[Key],
    recorder: &dyn Record,
    verifier: &RecordVerifier,
) {
    for key in keys {
        record_partition(nodes, key, recorder, verifier);
    }
}

/// A cursor over the batches of one replica.
struct Cursor {
    log: ReplicaLog,
    /// The current batch, or `None` at the end of the log.
    head: Option<BatchMark>,
    failed: Option<io::Error>,
}

impl Cursor {
    fn begin(log: ReplicaLog) -> Self {
        let mut cursor = Self { log, head: None, failed: None };
        cursor.advance();
        cursor
    }

    fn advance(&mut self) {
        self.head = self.log.next_batch().unwrap_or_else(|error| {
            self.failed = Some(error);
            None
        });
    }
}

fn record_partition(
    nodes: &[NodeSpec],
    key: &Key,
    recorder: &dyn Record,
    verifier: &RecordVerifier,
) {
    let unread = |node: Option<String>, reason: String| {
        warn!(
            "{key}: cannot read the replica from {}: {reason}",
            node.as_deref().unwrap_or("any disk")
        );
        let value = UnreadValue { node, key: key.to_string(), reason };
        recorder.record(ObserverEvent::DiskUnread(value).into());
    };
    let mut replicas = Vec::new();
    let mut all_opened = true;
    for node in nodes.iter().filter(|node| node.role.is_broker()) {
        match ReplicaLog::open(node, key) {
            Ok(log) => replicas.extend(log.map(Cursor::begin)),
            Err(error) => {
                all_opened = false;
                unread(Some(node.name.to_string()), error.to_string());
            }
        }
    }
    if replicas.is_empty() && all_opened {
        unread(None, "no node has a replica of it".to_owned());
    }
    record_batches(key, &mut replicas, recorder, verifier);
    for Cursor { log, failed, .. } in replicas {
        match failed {
            None => drop(recorder.record(ObserverEvent::Disk(log.replica).into())),
            Some(error) => unread(Some(log.replica.node), error.to_string()),
        }
    }
}

/// Merges the replicas' batches in offset order and records which nodes hold each.
fn record_batches(
    key: &Key,
    replicas: &mut [Cursor],
    recorder: &dyn Record,
    verifier: &RecordVerifier,
) {
    let mut chunk = Chunk { key, holders: Vec::new(), batches: Vec::new(), recorder };
    while let Some(lowest) =
        replicas.iter().filter_map(|one| one.head).min_by_key(|mark| mark.first)
    {
        // Replicas may have diverged, so group the batches at this base offset by their content.
        let mut kinds: BTreeMap<BatchMark, Vec<String>> = BTreeMap::new();
        for replica in replicas.iter_mut() {
            if let Some(mark) = replica.head.filter(|mark| mark.first == lowest.first) {
                let DiskValue { node, log_start, .. } = &replica.log.replica;
                // Equal marks have equal CRCs, and a replica's damaged batches are recorded.
                if !kinds.contains_key(&mark) {
                    let batch = replica.log.last_batch();
                    verifier.verify_batches(RecordReader::Disk, node, key, *log_start, batch);
                }
                kinds.entry(mark).or_default().push(node.clone());
                replica.advance();
            }
        }
        for (mark, holders) in kinds {
            chunk.add(holders, mark);
        }
    }
    chunk.end();
}

/// Buffer of consecutive batches held by the same nodes, which become one event.
struct Chunk<'a> {
    key: &'a Key,
    holders: Vec<String>,
    batches: Vec<BatchMark>,
    recorder: &'a dyn Record,
}

impl Chunk<'_> {
    fn add(&mut self, holders: Vec<String>, mark: BatchMark) {
        if self.holders != holders || self.batches.len() >= MAX_BATCHES {
            self.end();
            self.holders = holders;
        }
        self.batches.push(mark);
    }

    fn end(&mut self) {
        let batches = std::mem::take(&mut self.batches);
        if !batches.is_empty() {
            let value =
                LogValue { key: self.key.to_string(), nodes: self.holders.clone(), batches };
            self.recorder.record(ObserverEvent::Log(value).into());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::Ipv4Addr;
    use std::os::unix::fs::symlink;
    use std::sync::{Arc, Mutex};

    use cluster::{NodeName, Role};
    use workloads::{QueueClients, QueuePlan};

    use super::*;

    #[derive(Default)]
    struct Events(Mutex<Vec<String>>);

    impl Record for Events {
        fn record(&self, draft: history::Draft) -> u64 {
            self.0.lock().unwrap().push(format!("{:?}", draft.value));
            0
        }

        fn now_ns(&self) -> u64 {
            0
        }
    }

    #[test]
    fn missing_and_unreadable_replicas_are_recorded() {
        let dir = tempfile::tempdir().unwrap();
        let node = |id: u32| {
            NodeSpec::new(
                NodeName::new(id),
                Role::Combined,
                Ipv4Addr::LOCALHOST,
                dir.path().join(id.to_string()),
            )
        };
        let nodes = [node(1), node(2)];
        let recorded = |keys: &[Key]| {
            let events = Events::default();
            let clients = QueueClients::new(QueuePlan::default(), "", Arc::new(Events::default()));
            record(&nodes, keys, &events, &clients.unwrap().verifier());
            events.0.into_inner().unwrap()
        };
        let keys = [Key::from("t-0")];
        let lost = recorded(&keys);
        assert_eq!(lost.len(), 2, "neither node has any data: {lost:?}");
        for node in &nodes {
            fs::create_dir_all(node.data_dir()).unwrap();
        }
        let nowhere = recorded(&keys);
        assert!(nowhere.len() == 1 && nowhere[0].contains("no node has a replica"), "{nowhere:?}");
        fs::create_dir_all(nodes[0].data_dir().join("t-0")).unwrap();
        // A symlink loop is unreadable even for root.
        let replica = nodes[1].data_dir().join("t-0");
        fs::create_dir_all(&replica).unwrap();
        let segment = "00000000000000000000.log";
        symlink(segment, replica.join(segment)).unwrap();
        let one = recorded(&keys);
        assert!(
            one.len() == 2 && one[0].contains("log_end") && one[1].contains("reason"),
            "{one:?}"
        );
    }

    #[test]
    fn batch_held_by_different_nodes_starts_a_new_event() {
        let events = Events::default();
        let key = Key::from("t-0");
        let mut chunk =
            Chunk { key: &key, holders: Vec::new(), batches: Vec::new(), recorder: &events };
        let mark = |first| BatchMark { first, last: first, epoch: 0, crc: 0 };
        let both = || vec!["n1".to_owned(), "n2".to_owned()];
        chunk.add(both(), mark(0));
        chunk.add(both(), mark(1));
        chunk.add(vec!["n1".to_owned()], mark(2));
        chunk.end();
        chunk.end();
        let events = events.0.into_inner().unwrap();
        assert_eq!(events.len(), 2, "{events:?}");
    }
}
