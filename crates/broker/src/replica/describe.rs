//! The state of a replica, for the admin listener.

use replication::leader_epoch_cache::EpochStart;
use replication::metadata::Image;
use replication::partition::FollowerSnapshot;
use replication::types::{NodeId, Offset, TopicId};
use serde::Serialize;

use crate::clock;
use crate::replica::partition::{Partition, Role};

/// A replica's local view of its state.
#[derive(Clone, Debug, Serialize)]
pub struct Description {
    /// The partition name, such as `orders-0`.
    pub key: String,
    pub topic_id: TopicId,
    /// `leader` or `follower`.
    pub role: &'static str,
    /// The current leader, which may be this replica.
    pub leader: Option<NodeId>,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    /// The ISR that the controller has committed.
    pub isr: Vec<NodeId>,
    /// Eligible leader replicas (KIP-966). `None` if the metadata has a different partition epoch.
    pub elr: Option<Vec<NodeId>>,
    /// The ISR including pending additions, which writes wait for (R9, R10); leaders only.
    pub maximal_isr: Option<Vec<NodeId>>,
    /// The ISR proposed to the controller; leaders only.
    pub pending_isr: Option<Vec<NodeId>>,
    /// The `min.insync.replicas` value in effect on this replica.
    pub min_insync_replicas: usize,
    pub high_watermark: Offset,
    pub log_end: Offset,
    pub log_start: Offset,
    /// The leader epoch cache (R21).
    pub epochs: Vec<EpochStart>,
    /// Empty on a follower.
    pub followers: Vec<FollowerDescription>,
}

/// The leader's view of a follower.
#[derive(Clone, Debug, Serialize)]
pub struct FollowerDescription {
    pub id: NodeId,
    /// Log end offset according to the follower's last fetch.
    pub log_end: Option<Offset>,
    /// Milliseconds since it was caught up (R8).
    pub caught_up_ms_ago: Option<u64>,
    /// The broker epoch of its last fetch.
    pub broker_epoch: Option<i64>,
}

impl Partition {
    /// Describes the replica, adding the ELR from `metadata`.
    pub(crate) fn describe_with(&self, metadata: &Image) -> Description {
        let mut description = self.describe();
        description.elr = metadata
            .partition(self.id)
            .filter(|state| state.partition_epoch.0 == description.partition_epoch)
            .map(|state| state.elr.clone());
        description
    }

    /// Returns the leader and its in-sync followers, or `None` unless this replica leads.
    pub(crate) fn in_sync_replicas(&self) -> Option<(NodeId, Vec<FollowerSnapshot>)> {
        let mut state = self.lock();
        state.refresh_parked_followers();
        let Role::Leader(leader) = &state.role else { return None };
        Some((self.me, leader.followers().filter(|it| leader.isr().contains(&it.id)).collect()))
    }

    /// Describes the replica's local state.
    pub(crate) fn describe(&self) -> Description {
        let mut state = self.lock();
        state.refresh_parked_followers();
        let now = clock::now();
        let mut description = Description {
            key: self.key(),
            topic_id: self.id.topic,
            role: "follower",
            leader: None,
            leader_epoch: state.role.leader_epoch().0,
            partition_epoch: -1,
            isr: Vec::new(),
            elr: None,
            maximal_isr: None,
            pending_isr: None,
            min_insync_replicas: state.settings.replication.min_insync_replicas,
            high_watermark: state.role.high_watermark(),
            log_end: state.store.log_end(),
            log_start: state.store.log_start(),
            epochs: state.store.epochs().entries().to_vec(),
            followers: Vec::new(),
        };
        match &state.role {
            Role::Leader(leader) => {
                description.role = "leader";
                description.leader = Some(self.me);
                description.partition_epoch = leader.partition_epoch().0;
                description.isr = leader.isr().iter().copied().collect();
                description.maximal_isr = Some(leader.maximal_isr().iter().copied().collect());
                description.pending_isr =
                    leader.pending().map(|pending| pending.isr.iter().map(|(id, _)| *id).collect());
                description.followers = leader
                    .followers()
                    .map(|follower| FollowerDescription {
                        id: follower.id,
                        log_end: follower.log_end,
                        caught_up_ms_ago: follower.last_caught_up.map(|at| now.since(at)),
                        broker_epoch: follower.broker_epoch.map(|epoch| epoch.0),
                    })
                    .collect();
            }
            Role::Follower(follower) => {
                description.leader = follower.leader;
                description.partition_epoch = follower.partition_epoch.0;
                description.isr.clone_from(&follower.isr);
            }
        }
        description
    }
}
