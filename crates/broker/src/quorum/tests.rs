//! In-process quorum tests with simulated links and a paused clock, and openraft's storage test
//! suite.

mod damage;
mod edge_cases;
mod empty_voters;
mod large_entries;
mod strangers;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Mutex, Weak};

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use replication::metadata::Record;
use replication::types::BrokerEpoch;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::files::Files;
use super::state_machine::Machine;
use super::store::LogStore;
use super::types::{Types, log_id};
use super::*;
use crate::quorum::entry::Entry;

const ELECTION: Duration = Duration::from_secs(1);

/// The links between the nodes.
#[derive(Default)]
struct Links {
    nodes: Mutex<BTreeMap<String, Quorum>>,
    /// Blocked (sender, receiver) pairs.
    cut: Mutex<BTreeSet<(NodeId, NodeId)>>,
    /// One-way latency.
    delay: Mutex<Duration>,
    /// Additional latency of a request per KiB.
    delay_per_kib: Mutex<Duration>,
}

/// One node's transport.
struct From {
    me: NodeId,
    links: Weak<Links>,
}

impl Links {
    fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut.lock().unwrap().contains(&(from, to))
    }

    /// Blocks traffic between `node` and its peers in the given directions.
    fn isolate(&self, node: NodeId, outward: bool, inward: bool) {
        let mut cut = self.cut.lock().unwrap();
        for other in (1..=3).map(NodeId).filter(|other| *other != node) {
            if outward {
                cut.insert((node, other));
            }
            if inward {
                cut.insert((other, node));
            }
        }
    }

    fn heal(&self) {
        self.cut.lock().unwrap().clear();
    }
}

#[async_trait]
impl Transport for From {
    async fn call(
        &self,
        to: NodeId,
        address: &str,
        rpc: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, TransportError> {
        let lost = || TransportError::new("lost".to_owned());
        let exchange = async {
            let links = self.links.upgrade().ok_or_else(lost)?;
            let delay = *links.delay.lock().unwrap();
            assert!(rpc.len() <= MAX_MESSAGE_BYTES as usize, "{} bytes", rpc.len());
            let kib = u32::try_from(rpc.len() / 1024).unwrap();
            let transmission = *links.delay_per_kib.lock().unwrap() * kib;
            sleep(delay + transmission).await;
            let node = links.nodes.lock().unwrap().get(address).cloned();
            let Some(node) = node.filter(|_| !links.is_cut(self.me, to)) else {
                // The sender notices a lost message only by timing out.
                return std::future::pending().await;
            };
            let response = node.handle(rpc).await;
            sleep(delay).await;
            if links.is_cut(to, self.me) {
                return std::future::pending().await;
            }
            Ok(response)
        };
        timeout(deadline, exchange).await.unwrap_or_else(|_| Err(lost()))
    }
}

struct Cluster {
    links: Arc<Links>,
    dirs: BTreeMap<NodeId, TempDir>,
    /// The nodes up to this ID are the voters.
    voters: i32,
    snapshot_after_entries: u64,
}

fn address(node: NodeId) -> String {
    format!("n{}", node.0)
}

impl Cluster {
    /// Returns three voters that are not running.
    fn new() -> Self {
        let dir = || tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let dirs = (1..=3).map(|id| (NodeId(id), dir())).collect();
        Self { links: Arc::default(), dirs, voters: 3, snapshot_after_entries: 20 }
    }

    async fn start() -> Self {
        let cluster = Self::new();
        for id in 1..=3 {
            cluster.open(NodeId(id), "abc").await.unwrap();
        }
        cluster
    }

    async fn open(&self, id: NodeId, cluster: &str) -> Result<(), QuorumError> {
        let config = QuorumConfig {
            dir: self.dirs[&id].path().to_owned(),
            me: id,
            voters: (1..=self.voters).map(|id| (NodeId(id), address(NodeId(id)))).collect(),
            election_timeout_ms: u64::try_from(ELECTION.as_millis()).unwrap(),
            snapshot_after_entries: self.snapshot_after_entries,
            cluster_id: cluster.to_owned(),
        };
        let transport = From { me: id, links: Arc::downgrade(&self.links) };
        let quorum = Quorum::open(config, Arc::new(transport)).await?;
        self.links.nodes.lock().unwrap().insert(address(id), quorum);
        Ok(())
    }

    async fn close(&self, id: NodeId) {
        let node = self.links.nodes.lock().unwrap().remove(&address(id));
        node.unwrap().shutdown().await;
    }

    fn node(&self, id: NodeId) -> Quorum {
        self.links.nodes.lock().unwrap()[&address(id)].clone()
    }

    fn leaders(&self) -> Vec<(NodeId, u64)> {
        let nodes = self.links.nodes.lock().unwrap().clone();
        nodes
            .values()
            .map(|node| node.leadership().borrow().clone())
            .filter(|leadership| leadership.i_lead)
            .filter_map(|leadership| Some((leadership.leader?.0, leadership.term)))
            .collect()
    }

    /// Waits for a sole leader other than `except`. Returns its id and term.
    async fn leader(&self, except: Option<NodeId>) -> (NodeId, u64) {
        let result = eventually("a leader", || match self.leaders()[..] {
            [one] if Some(one.0) != except => Some(one),
            _ => None,
        });
        result.await
    }

    /// Commits an entry that sets the next producer ID. Returns the leader.
    async fn commit(&self, next: i64) -> NodeId {
        let (leader, term) = self.leader(None).await;
        self.node(leader).write(ids_to(next), term).await.unwrap();
        leader
    }

    /// Waits until the next producer id on node `id` is `next`.
    async fn has(&self, id: NodeId, next: i64) {
        eventually("an applied entry", || {
            let state = self.node(id).state().borrow().clone();
            (state.state.0.next_producer_id() == next).then_some(())
        })
        .await;
    }
}

async fn eventually<T>(what: &str, mut seen: impl FnMut() -> Option<T>) -> T {
    let until = Instant::now() + ELECTION * 30;
    loop {
        if let Some(seen) = seen() {
            return seen;
        }
        assert!(Instant::now() < until, "timed out waiting for {what}");
        sleep(Duration::from_millis(10)).await;
    }
}

/// Returns the two voters other than `id`.
fn others(id: NodeId) -> [NodeId; 2] {
    [1, 2].map(|step| NodeId((id.0 + step - 1) % 3 + 1))
}

fn ids_to(next: i64) -> Entry {
    Entry {
        records: vec![Record::ProducerIds {
            broker: NodeId(1),
            broker_epoch: BrokerEpoch(0),
            next,
        }],
    }
}

#[tokio::test(start_paused = true)]
async fn new_quorum_elects_one_leader_and_replicates_its_writes() {
    let cluster = Cluster::start().await;
    let (leader, term) = cluster.leader(None).await;
    cluster.node(leader).write(ids_to(1000), term).await.unwrap();
    for id in 1..=3 {
        cluster.has(NodeId(id), 1000).await;
    }
}

#[tokio::test(start_paused = true)]
async fn isolated_leader_steps_down_and_is_replaced() {
    let cluster = Cluster::start().await;
    let (old, term) = cluster.leader(None).await;
    let began = Instant::now();
    cluster.links.isolate(old, true, true);
    let (new, later) = cluster.leader(Some(old)).await;
    assert!(later > term && new != old);
    assert!(began.elapsed() < ELECTION * 3, "{:?}", began.elapsed());
    let quorum = cluster.node(old).describe();
    assert_ne!(quorum.leader, Some(old));
    cluster.links.heal();
    cluster.node(new).write(ids_to(7), later).await.unwrap();
    cluster.has(old, 7).await;
}

/// Simultaneous candidates would split the vote.
#[tokio::test(start_paused = true)]
async fn voters_do_not_split_elections() {
    let cluster = Cluster::start().await;
    let (leader, term) = cluster.leader(None).await;
    cluster.close(leader).await;
    let (_, later) = cluster.leader(None).await;
    assert_eq!(later, term + 1);
}

#[tokio::test(start_paused = true)]
async fn rejoining_voter_does_not_depose_leader() {
    let cluster = Cluster::start().await;
    let (leader, term) = cluster.leader(None).await;
    let away = NodeId(if leader == NodeId(1) { 2 } else { 1 });
    cluster.links.isolate(away, true, true);
    sleep(ELECTION * 10).await;
    cluster.links.heal();
    cluster.node(leader).write(ids_to(5), term).await.unwrap();
    cluster.has(away, 5).await;
    assert_eq!(cluster.leader(None).await, (leader, term));
}

/// The leader's heartbeats would otherwise prevent the election of a working leader.
#[tokio::test(start_paused = true)]
async fn leader_that_cannot_receive_is_replaced() {
    let cluster = Cluster::start().await;
    let (deaf, _) = cluster.leader(None).await;
    cluster.links.isolate(deaf, false, true);
    let (new, term) = cluster.leader(Some(deaf)).await;
    cluster.node(new).write(ids_to(9), term).await.unwrap();
    cluster.links.heal();
    cluster.has(deaf, 9).await;
}

/// A timed-out write may commit later, and the next decision must see it.
#[tokio::test(start_paused = true)]
async fn leader_applies_timed_out_write_before_reporting_ready() {
    let cluster = Cluster::start().await;
    let (leader, term) = cluster.leader(None).await;
    let node = cluster.node(leader);
    cluster.links.isolate(leader, true, false);
    let written = timeout(Duration::from_millis(300), node.write(ids_to(4000), term)).await;
    assert!(written.is_err(), "the write cannot commit without a majority");
    cluster.links.heal();
    assert_eq!(node.await_ready_to_lead().await, Ok(term));
    assert_eq!(node.state().borrow().state.0.next_producer_id(), 4000);
}

/// The old leader's entry is committed only if it is elected again.
#[tokio::test(start_paused = true)]
async fn restarted_leader_applies_log_before_it_is_ready() {
    let cluster = Cluster::start().await;
    let (leader, term) = cluster.leader(None).await;
    cluster.links.isolate(leader, true, true);
    let node = cluster.node(leader);
    let written = timeout(Duration::from_millis(300), node.write(ids_to(4000), term)).await;
    assert!(written.is_err(), "the write cannot commit without a majority");
    cluster.close(leader).await;
    cluster.links.heal();
    cluster.open(leader, "abc").await.unwrap();
    let (now, _) = cluster.leader(None).await;
    let node = cluster.node(now);
    node.await_ready_to_lead().await.unwrap();
    let has = node.state().borrow().state.0.next_producer_id();
    assert_eq!(has == 4000, now == leader, "the current leader's log must prevail");
}

#[tokio::test(start_paused = true)]
async fn vote_write_failure_is_fatal() {
    let cluster = Cluster::start().await;
    let (leader, _) = cluster.leader(None).await;
    let voter = (1..=3).map(NodeId).find(|id| *id != leader).unwrap();
    let node = cluster.node(voter);
    assert!(timeout(ELECTION, node.broken()).await.is_err(), "the node must not fail yet");

    std::fs::remove_dir_all(cluster.dirs[&voter].path()).unwrap();
    cluster.links.isolate(leader, true, true);
    let result = timeout(ELECTION * 30, node.broken()).await.expect("the node should fail");
    assert!(result.contains("vote"), "{result}");
}

/// A failure such as a full disk must not look like replication lag.
#[tokio::test(start_paused = true)]
async fn snapshot_write_failure_is_immediately_fatal() {
    let cluster = Cluster::start().await;
    let (leader, term) = cluster.leader(None).await;
    let away = (1..=3).map(NodeId).find(|id| *id != leader).unwrap();
    cluster.close(away).await;
    for next in 1..=100 {
        cluster.node(leader).write(ids_to(next), term).await.unwrap();
    }
    cluster.links.isolate(away, true, true);
    cluster.open(away, "abc").await.unwrap();
    std::fs::remove_dir_all(cluster.dirs[&away].path()).unwrap();
    cluster.links.heal();
    let result =
        timeout(ELECTION * 10, cluster.node(away).broken()).await.expect("the node should fail");
    assert!(result.contains("snapshot"), "{result}");
}

#[tokio::test(start_paused = true)]
async fn quorum_commits_and_keeps_leader_over_slow_links() {
    let cluster = Cluster::start().await;
    let (leader, term) = cluster.leader(None).await;
    *cluster.links.delay.lock().unwrap() = ELECTION / 3;
    cluster.node(leader).write(ids_to(3), term).await.unwrap();
    for id in 1..=3 {
        cluster.has(NodeId(id), 3).await;
    }
    assert_eq!(cluster.leader(None).await, (leader, term));
}

fn files(dir: &Path, begin: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    entries.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with(begin)).collect()
}

#[tokio::test(start_paused = true)]
async fn lagging_voter_installs_snapshot_and_needs_it_to_restart() {
    let cluster = Cluster::start().await;
    let (leader, term) = cluster.leader(None).await;
    let away = NodeId(if leader == NodeId(1) { 2 } else { 1 });
    cluster.close(away).await;
    for next in 1..=100 {
        cluster.node(leader).write(ids_to(next), term).await.unwrap();
    }
    cluster.open(away, "abc").await.unwrap();
    cluster.has(away, 100).await;
    let dir = cluster.dirs[&away].path().to_owned();
    assert!(!files(&dir, "snapshot-").is_empty());
    cluster.close(away).await;
    cluster.open(away, "abc").await.unwrap();
    cluster.has(away, 100).await;
    cluster.close(away).await;
    for snapshot in files(&dir, "snapshot-") {
        let mut bytes = std::fs::read(&snapshot).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(&snapshot, bytes).unwrap();
    }
    let rejected = cluster.open(away, "abc").await.unwrap_err();
    assert!(rejected.to_string().contains("replicate it from them"), "{rejected}");
}

#[tokio::test(start_paused = true)]
async fn messages_from_another_cluster_are_rejected() {
    let cluster = Cluster::start().await;
    let (leader, term) = cluster.leader(None).await;
    let other = NodeId(if leader == NodeId(1) { 2 } else { 1 });
    cluster.close(other).await;
    cluster.open(other, "xyz").await.unwrap();
    cluster.node(leader).write(ids_to(5), term).await.unwrap();
    sleep(ELECTION * 10).await;
    assert_eq!(cluster.node(other).state().borrow().state.0.next_producer_id(), 0);
    assert_eq!(cluster.leader(None).await, (leader, term));
}

#[tokio::test(start_paused = true)]
async fn commit_index_is_recent_only_while_a_leader_sends_it() {
    let cluster = Cluster::start().await;
    let leader = cluster.commit(1).await;
    let [away, _] = others(leader);
    let committed = cluster.node(leader).recent_commit();
    assert_eq!(committed, Some(cluster.node(leader).state().borrow().index));
    let is_current = || (cluster.node(away).recent_commit() == committed).then_some(());
    eventually("the commit index", is_current).await;
    cluster.links.isolate(away, false, true);
    sleep(ELECTION * 11 / 10).await;
    for _ in 0..20 {
        assert_eq!(cluster.node(away).recent_commit(), None, "a pre-vote is no leader contact");
        sleep(ELECTION / 4).await;
    }
}

struct Stores;

impl StoreBuilder<Types, LogStore, Machine, TempDir> for Stores {
    async fn build(&self) -> Result<(TempDir, LogStore, Machine), StorageError<Types>> {
        let dir = tempfile::tempdir().unwrap();
        let machine = Machine::open(dir.path()).unwrap();
        // Pretend that a snapshot covers every entry, because openraft's test suite purges without
        // taking one.
        let last = log_id(u64::MAX, u64::MAX);
        let files = Files::read(dir.path()).unwrap();
        let store = LogStore::open(files, watch::Sender::new(Ok(Some(last))).subscribe()).unwrap();
        Ok((dir, store, machine))
    }
}

#[tokio::test]
async fn the_store_passes_openrafts_own_tests() {
    Suite::test_all(Stores).await.unwrap();
}
