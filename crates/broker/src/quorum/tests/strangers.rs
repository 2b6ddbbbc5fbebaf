//! Messages from nodes that are not who or what their receiver expects.

use super::super::incarnation::Incarnation;
use super::*;

const VOTER: NodeId = NodeId(1);
const OBSERVER: NodeId = NodeId(2);

impl Cluster {
    /// Starts a sole voter and an observer that has applied the next producer ID 3.
    async fn with_observer() -> Self {
        let cluster = Self { voters: 1, ..Self::new() };
        cluster.open(OBSERVER, "abc").await.unwrap();
        cluster.form().await;
        cluster.has(OBSERVER, 3).await;
        cluster
    }

    /// Starts the sole voter without a log, and writes what its controller would.
    async fn form(&self) {
        self.open(VOTER, "abc").await.unwrap();
        let (_, term) = self.leader(None).await;
        let records = Incarnation::random().records();
        self.node(VOTER).write(Entry { records }, term).await.unwrap();
        self.node(VOTER).ensure_learner(OBSERVER, address(OBSERVER)).await.unwrap();
        for next in 1..=3 {
            self.commit(next).await;
        }
    }

    async fn assert_stops(&self, id: NodeId, expected: &str) {
        let reason = timeout(ELECTION * 10, self.node(id).broken()).await.expect("it should stop");
        assert!(reason.contains(expected), "{reason}");
    }

    fn log_path(&self, id: NodeId) -> PathBuf {
        self.dirs[&id].path().join("metadata.log")
    }
}

#[tokio::test(start_paused = true)]
async fn observer_stops_instead_of_following_a_new_cluster_of_the_same_name() {
    for is_restarted in [false, true] {
        let cluster = Cluster::with_observer().await;
        cluster.close(VOTER).await;
        if is_restarted {
            cluster.close(OBSERVER).await;
            cluster.open(OBSERVER, "abc").await.unwrap();
        }
        std::fs::remove_dir_all(cluster.dirs[&VOTER].path()).unwrap();
        cluster.form().await;
        cluster.assert_stops(OBSERVER, "formed a new cluster").await;
    }
}

#[tokio::test(start_paused = true)]
async fn observer_stops_if_the_sole_voter_has_lost_applied_entries() {
    let cluster = Cluster::with_observer().await;
    cluster.close(VOTER).await;
    let log = std::fs::read_to_string(cluster.log_path(VOTER)).unwrap();
    let last_line = log.trim_end().rfind('\n').unwrap() + 1;
    std::fs::write(cluster.log_path(VOTER), &log[..last_line]).unwrap();
    cluster.open(VOTER, "abc").await.unwrap();
    cluster.assert_stops(OBSERVER, "has lost committed entries").await;
}

#[tokio::test(start_paused = true)]
async fn sole_voter_restarts_after_a_torn_write_but_not_without_its_log() {
    let cluster = Cluster::with_observer().await;
    cluster.close(VOTER).await;
    let log = std::fs::read_to_string(cluster.log_path(VOTER)).unwrap();
    std::fs::write(cluster.log_path(VOTER), log + "0123").unwrap();
    cluster.open(VOTER, "abc").await.unwrap();
    cluster.commit(4).await;
    cluster.has(OBSERVER, 4).await;
    cluster.close(VOTER).await;
    std::fs::remove_file(cluster.log_path(VOTER)).unwrap();
    let refusal = cluster.open(VOTER, "abc").await.unwrap_err().to_string();
    assert!(refusal.contains("the log of the only voter is missing"), "{refusal}");
}

/// The address of a stopped voter leads to a node that does not vote.
#[tokio::test(start_paused = true)]
async fn node_at_a_voters_address_does_not_count_toward_a_majority() {
    let mut cluster = Cluster::start().await;
    let (leader, stranger) = (cluster.commit(1).await, NodeId(4));
    cluster.dirs.insert(stranger, tempfile::tempdir().unwrap());
    cluster.open(stranger, "abc").await.unwrap();
    let (_, term) = cluster.leader(None).await;
    for voter in others(leader) {
        cluster.close(voter).await;
    }
    let node = cluster.node(stranger);
    cluster.links.nodes.lock().unwrap().insert(address(others(leader)[0]), node);
    assert_eq!(cluster.node(leader).write(ids_to(2), term).await, Err(WriteError::Unknown));
}

#[tokio::test(start_paused = true)]
async fn observer_only_rejects_a_leader_that_is_not_one_of_its_voters() {
    let (old, new) = (Cluster::with_observer().await, Cluster::with_observer().await);
    old.close(OBSERVER).await;
    old.links.nodes.lock().unwrap().insert(address(OBSERVER), new.node(OBSERVER));
    old.commit(9).await;
    let stopped = timeout(ELECTION * 10, new.node(OBSERVER).broken()).await;
    assert!(stopped.is_err(), "{stopped:?}");
    new.commit(4).await;
    new.has(OBSERVER, 4).await;
}

#[tokio::test(start_paused = true)]
async fn unregistered_observer_is_removed_and_can_return() {
    let cluster = Cluster::with_observer().await;
    let voter = cluster.node(VOTER);
    voter.remove_unregistered_observers().await.unwrap();
    cluster.commit(4).await;
    assert_eq!(voter.describe().observers, []);
    voter.ensure_learner(OBSERVER, address(OBSERVER)).await.unwrap();
    cluster.has(OBSERVER, 4).await;
}

#[tokio::test(start_paused = true)]
async fn node_does_not_start_with_other_voters_than_its_log_has() {
    let mut cluster = Cluster::with_observer().await;
    cluster.voters = 3;
    for node in [VOTER, OBSERVER] {
        cluster.close(node).await;
        let error = cluster.open(node, "abc").await.unwrap_err().to_string();
        assert!(error.contains("[1, 2, 3], but the cluster was formed with [1]"), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn sole_voter_keeps_leading_without_its_observer() {
    let cluster = Cluster::with_observer().await;
    let leader = cluster.leader(None).await;
    cluster.close(OBSERVER).await;
    sleep(ELECTION * 5).await;
    assert_eq!(cluster.leaders(), [leader]);
}
