//! Edge cases of the metadata quorum and the active controller.

use openraft::storage::RaftStateMachine as _;
use openraft::type_config::alias::EntryPayloadOf;
use openraft::{EntryPayload, RaftSnapshotBuilder as _};
use replication::metadata::settings::Defaults;

use super::super::types::{Proposal, RaftEntry};
use super::*;
use crate::controller::{self, ActiveSettings, Controller, ControllerResult, DecisionError};

/// Starts a controller on the leader and waits until it is active.
async fn active(cluster: &Cluster) -> (Controller, NodeId) {
    let (leader, _) = cluster.leader(None).await;
    let settings = ActiveSettings {
        session: ELECTION,
        imbalance_check: None,
        leaderless_check: ELECTION * 1_000,
        elections: 1_000,
        eligible_leader_replicas: false,
        topic_defaults: Defaults::new(),
        most_replicas: 1_000,
        seed: 1,
    };
    let (controller, commands) = Controller::new();
    tokio::spawn(controller::run(cluster.node(leader), commands, settings));
    while next_ids(&controller).await.is_err() {
        sleep(Duration::from_millis(10)).await;
    }
    (controller, leader)
}

/// Allocates 1,000 producer ids and returns the first.
async fn next_ids(controller: &Controller) -> Result<i64, DecisionError> {
    let decided = controller.decide(|deciding| {
        let first = deciding.cluster.image.next_producer_id();
        ControllerResult { records: ids_to(first + 1_000).records, answer: first }
    });
    decided.await.map(|(first, _)| first)
}

async fn first_ids() -> [Result<i64, DecisionError>; 2] {
    let cluster = Cluster::start().await;
    let (controller, _) = active(&cluster).await;
    tokio::join!(next_ids(&controller), next_ids(&controller)).into()
}

/// Two brokers ask for producer ids at the same moment.
#[tokio::test(start_paused = true)]
async fn concurrent_allocations_get_distinct_producer_ids() {
    assert_eq!(first_ids().await, [Ok(1_000), Ok(2_000)]);
}

async fn decides_alone() -> Result<i64, DecisionError> {
    let cluster = Cluster::start().await;
    let (controller, leader) = active(&cluster).await;
    cluster.links.isolate(leader, true, true);
    next_ids(&controller).await
}

#[tokio::test(start_paused = true)]
async fn isolated_controller_reports_unknown_outcome() {
    assert_eq!(decides_alone().await, Err(DecisionError::Unknown));
}

/// Applies an entry of term 1.
async fn apply(machine: &mut Machine, index: u64, payload: EntryPayloadOf<Types>) {
    let entry = RaftEntry { log_id: log_id(1, index), payload };
    machine.apply(futures_util::stream::iter([Ok((entry, None))])).await.unwrap();
}

/// Takes snapshots at indexes 9 and 10, reopens, and returns the applied index.
async fn begins_with() -> Option<u64> {
    let dir = tempfile::tempdir().unwrap();
    let mut machine = Machine::open(dir.path()).unwrap();
    for index in [9, 10] {
        apply(&mut machine, index, EntryPayload::Blank).await;
        machine.build_snapshot().await.unwrap();
    }
    let (applied, _) = Machine::open(dir.path()).unwrap().applied_state().await.unwrap();
    applied.map(|log_id| log_id.index)
}

#[tokio::test]
async fn startup_loads_newest_snapshot() {
    assert_eq!(begins_with().await, Some(10));
}

/// An observer may not have read the last entries before every node stopped.
#[tokio::test]
async fn entries_before_a_snapshot_are_served_after_a_restart_and_an_installation() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [mut leader, mut follower] = dirs.each_ref().map(|dir| Machine::open(dir.path()).unwrap());
    let entry = |next| EntryPayload::Normal(Proposal { term: 1, entry: ids_to(next) });
    apply(&mut follower, 1, entry(1)).await;
    for index in 1..=3 {
        apply(&mut leader, index, entry(index.cast_signed())).await;
    }
    let built = leader.build_snapshot().await.unwrap();
    follower.install_snapshot(&built.meta, built.snapshot).await.unwrap();
    let served = |machine: &Machine| serde_json::json!(machine.applied_since(Some(0)).1);
    assert_eq!(served(&leader).as_array().unwrap().len(), 3);
    let restarted = dirs.each_ref().map(|dir| Machine::open(dir.path()).unwrap());
    for machine in restarted.iter().chain([&follower]) {
        assert_eq!(served(machine), served(&leader));
    }
}

/// Restarts all nodes after a snapshot and returns true if they elect a leader.
async fn has_a_leader_after_a_restart() -> bool {
    let cluster = Cluster::start().await;
    let (leader, term) = cluster.leader(None).await;
    for next in 1..=30 {
        cluster.node(leader).write(ids_to(next), term).await.unwrap();
    }
    for id in 1..=3 {
        cluster.has(NodeId(id), 30).await;
    }
    sleep(ELECTION).await;
    for id in 1..=3 {
        cluster.close(NodeId(id)).await;
    }
    for id in 1..=3 {
        cluster.open(NodeId(id), "abc").await.unwrap();
    }
    sleep(ELECTION * 10).await;
    !cluster.leaders().is_empty()
}

#[tokio::test(start_paused = true)]
async fn voters_are_known_after_a_restart() {
    assert!(has_a_leader_after_a_restart().await);
}

/// Installs a snapshot whose next producer ID is 1000 and returns the node's resulting value.
async fn next_id_after_a_snapshot() -> i64 {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [mut leader, mut follower] = dirs.each_ref().map(|dir| Machine::open(dir.path()).unwrap());
    let proposal = Proposal { term: 1, entry: ids_to(1_000) };
    apply(&mut leader, 1, EntryPayload::Normal(proposal)).await;
    let built = leader.build_snapshot().await.unwrap();
    follower.install_snapshot(&built.meta, built.snapshot).await.unwrap();
    follower.watch().borrow().state.0.next_producer_id()
}

/// The leader has purged the entries that the snapshot replaces.
#[tokio::test]
async fn installed_snapshot_replaces_state() {
    assert_eq!(next_id_after_a_snapshot().await, 1_000);
}

#[tokio::test]
async fn snapshot_includes_its_last_entry() {
    assert_eq!(next_id_after_a_snapshot().await, 1_000);
}

async fn has_a_leader_without_one_voter() -> bool {
    let cluster = Cluster::start().await;
    let (leader, _) = cluster.leader(None).await;
    cluster.close(leader).await;
    sleep(ELECTION * 10).await;
    !cluster.leaders().is_empty()
}

#[tokio::test(start_paused = true)]
async fn two_of_three_voters_elect_a_leader() {
    assert!(has_a_leader_without_one_voter().await);
}
