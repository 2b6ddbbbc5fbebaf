//! Removes instances from their groups, so that a rebalance need not wait for `session.timeout.ms`.
//!
//! The coordinator then does what it does when the session expires. A member is recognized by its
//! client host, so this covers every group of the application, and none of the rig's.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use cluster::{NodeName, Status};
use futures_util::future::join_all;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, DescribeGroupsRequest, GroupId,
    ListGroupsRequest,
};
use tokio::time::sleep;
use tracing::{debug, info};
use wire::requests::{self, Member};
use wire::{WireError, check_code, versions};

use super::groups::{CONSUMER_GROUP_DESCRIBE, DESCRIBE_GROUPS};
use super::{Application, SAMPLE_INTERVAL};
use crate::clients::protocol::client::send_to;

/// The member epoch with which a member leaves a consumer group (KIP-848).
const LEAVE_EPOCH: i32 = -1;

struct Membership {
    group: GroupId,
    is_classic: bool,
    member: Member,
    client_host: String,
}

impl Application {
    /// Removes the members of `instances` from all groups.
    ///
    /// # Errors
    /// Fails if a broker does not respond. The groups of the other brokers are still handled.
    pub async fn evict(&self, instances: &BTreeSet<NodeName>) -> Result<(), WireError> {
        let evictions = self.bootstrap.split(',').map(|broker| async move {
            self.remove(broker, memberships(broker).await?, instances).await
        });
        join_all(evictions).await.into_iter().collect()
    }

    /// Makes [`Self::observe`] evict each instance that is down.
    pub fn start_evicting(&self) {
        self.is_evicting.store(true, Ordering::Relaxed);
    }

    /// Runs until it is dropped. Each broker has its own loop, so that a paused one delays no other.
    pub(super) async fn evict_exited(&self) {
        let mut loops = Vec::new();
        for broker in self.bootstrap.split(',') {
            loops.push(self.evict_exited_on(broker));
        }
        join_all(loops).await;
    }

    async fn evict_exited_on(&self, broker: &str) {
        loop {
            sleep(SAMPLE_INTERVAL).await;
            if !self.is_evicting.load(Ordering::Relaxed) || self.exited_instances().await.is_empty()
            {
                continue;
            }
            let Ok(members) = memberships(broker).await else { continue };
            // An instance may have restarted and joined in the meantime.
            if let Err(error) = self.remove(broker, members, &self.exited_instances().await).await {
                debug!("cannot evict an instance: {error}");
            }
        }
    }

    async fn exited_instances(&self) -> BTreeSet<NodeName> {
        let mut exited = BTreeSet::new();
        for name in self.instances().map(|node| node.name).collect::<Vec<_>>() {
            if let Ok(Status::Exited { .. }) = self.cluster.backend().status(name).await {
                exited.insert(name);
            }
        }
        exited
    }

    async fn remove(
        &self,
        broker: &str,
        members: Vec<Membership>,
        instances: &BTreeSet<NodeName>,
    ) -> Result<(), WireError> {
        for Membership { group, is_classic, member, client_host } in members {
            let node = self.instances().find(|node| node.is_client_host(&client_host));
            let Some(node) = node.filter(|node| instances.contains(&node.name)) else { continue };
            let code = if is_classic {
                let request = requests::leave_group(&group, vec![member]);
                let response = send_to(broker, versions::LEAVE_GROUP, &request).await?;
                response.members.first().map_or(response.error_code, |it| it.error_code)
            } else {
                let request = ConsumerGroupHeartbeatRequest::default()
                    .with_group_id(group.clone())
                    .with_member_id(member.id)
                    .with_instance_id(member.instance)
                    .with_member_epoch(LEAVE_EPOCH);
                send_to(broker, 0..=1, &request).await?.error_code
            };
            match check_code(&group, code) {
                Ok(()) => {
                    info!(target: "nemesis", "removed {} from group {:?}", node.name, group.as_str());
                }
                // The member may have left by itself.
                Err(error) => debug!("cannot evict {}: {error}", node.name),
            }
        }
        Ok(())
    }
}

/// Returns the members of the groups that `broker` coordinates.
async fn memberships(broker: &str) -> Result<Vec<Membership>, WireError> {
    let mut all = Vec::new();
    for listed in send_to(broker, 0..=5, &ListGroupsRequest::default()).await?.groups {
        let (group, is_classic) =
            (listed.group_id, !listed.group_type.eq_ignore_ascii_case("consumer"));
        let members: Vec<_> = if is_classic {
            let request = DescribeGroupsRequest::default().with_groups(vec![group.clone()]);
            let groups = send_to(broker, DESCRIBE_GROUPS, &request).await?.groups;
            let members = groups.into_iter().flat_map(|it| it.members);
            members.map(|it| (it.member_id, it.group_instance_id, it.client_host)).collect()
        } else {
            let request =
                ConsumerGroupDescribeRequest::default().with_group_ids(vec![group.clone()]);
            let groups = send_to(broker, CONSUMER_GROUP_DESCRIBE, &request).await?.groups;
            let members = groups.into_iter().flat_map(|it| it.members);
            members.map(|it| (it.member_id, it.instance_id, it.client_host)).collect()
        };
        all.extend(members.into_iter().map(|(id, instance, host)| Membership {
            group: group.clone(),
            is_classic,
            member: Member { id, instance, ..Member::unjoined() },
            client_host: host.to_string(),
        }));
    }
    Ok(all)
}
