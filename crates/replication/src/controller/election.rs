//! Leader elections: R29 and R30, and the builder of every partition change.

use std::collections::BTreeSet;

use crate::controller::{ClusterState, ControllerError, ErrorKind, features, lowest_min_isr};
use crate::metadata::settings::effective_flag;
use crate::metadata::{PartitionChange, PartitionState, Record};
use crate::types::{NodeId, PartitionId, Recovery};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// Keeps the current leader if possible, otherwise elects an active ISR or ELR member.
    Clean,
    /// Elects the first replica if it is active and in the ISR, otherwise acts like `Clean`.
    Preferred,
    /// Like `Clean`, but falls back to any active replica (R29).
    Unclean,
}

/// Builder for one partition change record.
#[derive(Clone, Debug)]
pub struct PartitionChangeBuilder<'a> {
    pub id: PartitionId,
    /// The current state.
    pub state: &'a PartitionState,
    /// The target ISR, or `None` to keep it.
    pub isr: Option<Vec<NodeId>>,
    /// The target replicas, adding replicas and removing replicas, or `None` to keep them.
    pub replicas: Option<[Vec<NodeId>; 3]>,
    pub election: Election,
    /// A broker to treat as inactive before the image reflects that.
    pub going: Option<NodeId>,
    /// A broker to treat as active before the image reflects that.
    pub coming: Option<NodeId>,
    /// A broker that may have lost unflushed records, and so belongs in neither the ISR nor the
    /// ELR.
    pub unclean: Option<NodeId>,
    /// The recovery state that a leader proposes.
    pub recovery: Option<Recovery>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leaving {
    /// The broker may have lost unflushed records.
    pub unclean: bool,
}

impl<'a> PartitionChangeBuilder<'a> {
    /// Creates a builder with no changes.
    pub(crate) const fn as_is(id: PartitionId, state: &'a PartitionState) -> Self {
        Self {
            id,
            state,
            isr: None,
            replicas: None,
            election: Election::Clean,
            going: None,
            coming: None,
            unclean: None,
            recovery: None,
        }
    }

    fn is_active(&self, cluster: ClusterState<'_>, id: NodeId) -> bool {
        self.coming == Some(id) || (cluster.image.is_active(id) && self.going != Some(id))
    }

    /// Returns the change record, or `None` if nothing changes.
    pub(crate) fn build(self, cluster: ClusterState<'_>) -> Option<Record> {
        let topic = cluster.image.topic(self.id.topic)?;
        let allowed = effective_flag(
            cluster.image,
            cluster.defaults,
            &topic.name,
            "unclean.leader.election.enable",
        );
        let election = if self.election == Election::Clean && allowed {
            Election::Unclean
        } else {
            self.election
        };
        let change = self.change(cluster, election, &topic.name);
        (change != PartitionChange::default())
            .then_some(Record::ChangePartition { id: self.id, change })
    }

    fn change(
        &self,
        cluster: ClusterState<'_>,
        election: Election,
        topic: &str,
    ) -> PartitionChange {
        let state = self.state;
        let [replicas, adding, removing] = self.replicas.clone().unwrap_or_else(|| {
            [state.replicas.clone(), state.adding.clone(), state.removing.clone()]
        });
        let mut isr = self.isr.clone().unwrap_or_else(|| state.isr.clone());
        let with_elr = features::has_elr(cluster.image);
        let min_isr = lowest_min_isr::of_partition(cluster, topic, &replicas);
        let (mut elr, mut last_known) = self.elr(&replicas, &isr, min_isr, with_elr);
        let elected = self.elect(cluster, election, &replicas, &isr, (&elr, &last_known));
        let mut recovery = self.recovery.unwrap_or(state.recovery);
        if let Some(Elected { id, how }) = elected {
            match how {
                ElectionKind::FromIsr => {}
                ElectionKind::FromElr => {
                    isr = vec![id];
                    elr.retain(|member| *member != id);
                    if isr.len() >= min_isr {
                        // The new leader commits records that the other members will lack.
                        elr.clear();
                    }
                    last_known.clear();
                }
                ElectionKind::Uncleanly => {
                    isr = vec![id];
                    elr.clear();
                    last_known.clear();
                    recovery = Recovery::Recovering;
                }
            }
        } else if isr.is_empty() && !with_elr {
            // R30: keep the last ISR member, the only candidate for a clean election.
            isr.clone_from(&state.isr);
        }
        let leader = elected.map(|elected| elected.id);
        // Bump the leader epoch so that a removed replica stops fetching.
        let loses_replica = state.replicas.iter().any(|id| !replicas.contains(id));
        let changed = |new: Vec<NodeId>, old: &Vec<NodeId>| (new != *old).then_some(new);
        PartitionChange {
            leader: (leader != state.leader || (loses_replica && leader.is_some()))
                .then_some(leader),
            isr: changed(isr, &state.isr),
            replicas: changed(replicas, &state.replicas),
            adding: changed(adding, &state.adding),
            removing: changed(removing, &state.removing),
            recovery: (recovery != state.recovery).then_some(recovery),
            elr: changed(elr, &state.elr),
            last_known_elr: changed(last_known, &state.last_known_elr),
        }
    }

    /// Returns the new ELR and last known ELR (KIP-966).
    ///
    /// Nothing commits while the ISR is below its minimum size, so a replica that leaves then has
    /// all committed records. When the ISR empties, the last leader becomes the last known ELR.
    /// Unassigned replicas are dropped from both; an ELR member then replaces the last leader.
    fn elr(
        &self,
        replicas: &[NodeId],
        isr: &[NodeId],
        min_isr: usize,
        with_elr: bool,
    ) -> (Vec<NodeId>, Vec<NodeId>) {
        if !with_elr || isr.len() >= min_isr {
            return (Vec::new(), Vec::new());
        }
        let state = self.state;
        let trusted: BTreeSet<NodeId> = state
            .elr
            .iter()
            .chain(&state.isr)
            .copied()
            .filter(|id| !isr.contains(id) && self.unclean != Some(*id) && replicas.contains(id))
            .collect();
        let mut last_known = match state.leader {
            Some(leader) if isr.is_empty() => vec![leader],
            _ => state.last_known_elr.clone(),
        };
        if last_known.iter().any(|id| !replicas.contains(id)) {
            // Without a successor, no replica could be elected once all ELR members have crashed.
            last_known = trusted.first().copied().into_iter().collect();
        }
        (trusted.into_iter().collect(), last_known)
    }

    fn elect(
        &self,
        cluster: ClusterState<'_>,
        election: Election,
        replicas: &[NodeId],
        isr: &[NodeId],
        (elr, last_known): (&[NodeId], &[NodeId]),
    ) -> Option<Elected> {
        let active = |id: &NodeId| self.is_active(cluster, *id);
        let from_isr = |id: &NodeId| isr.contains(id) && active(id);
        let elected = |id: NodeId, how| Elected { id, how };
        if election == Election::Preferred
            && let Some(first) = replicas.first().filter(|id| from_isr(id))
        {
            return Some(elected(*first, ElectionKind::FromIsr));
        }
        if let Some(leader) = self.state.leader.filter(|id| from_isr(id)) {
            return Some(elected(leader, ElectionKind::FromIsr));
        }
        if let Some(member) = replicas.iter().find(|id| from_isr(id)) {
            return Some(elected(*member, ElectionKind::FromIsr));
        }
        if let Some(member) = replicas.iter().find(|id| elr.contains(id) && active(id)) {
            return Some(elected(*member, ElectionKind::FromElr));
        }
        // All candidates shut down uncleanly. Elect the last leader, whose log is most likely
        // complete, or the partition would stay offline.
        if isr.is_empty()
            && elr.is_empty()
            && let [last] = last_known
            && active(last)
        {
            return Some(elected(*last, ElectionKind::Uncleanly));
        }
        if election == Election::Unclean {
            return replicas
                .iter()
                .find(|id| active(id))
                .map(|id| elected(*id, ElectionKind::Uncleanly));
        }
        None
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Elected {
    id: NodeId,
    how: ElectionKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ElectionKind {
    FromIsr,
    FromElr,
    Uncleanly,
}

/// R29: elects leaders for leaderless partitions whose topic allows unclean election. Returns up to
/// `limit` records, and true if the limit was reached and the caller should repeat.
pub fn unclean_sweep(cluster: ClusterState<'_>, limit: usize) -> (Vec<Record>, bool) {
    let leaderless = cluster.image.partitions().filter(|(_, state)| state.leader.is_none());
    let records: Vec<Record> = leaderless
        .filter_map(|(id, state)| PartitionChangeBuilder::as_is(id, state).build(cluster))
        .take(limit)
        .collect();
    let again = records.len() == limit;
    (records, again)
}

/// Moves leadership back to preferred replicas. `limit` and the return value are as in
/// [`unclean_sweep`].
pub fn preferred_sweep(cluster: ClusterState<'_>, limit: usize) -> (Vec<Record>, bool) {
    let astray = cluster
        .image
        .partitions()
        .filter(|(_, state)| state.leader != state.replicas.first().copied());
    let records: Vec<Record> = astray
        .filter_map(|(id, state)| {
            PartitionChangeBuilder {
                election: Election::Preferred,
                ..PartitionChangeBuilder::as_is(id, state)
            }
            .build(cluster)
        })
        .take(limit)
        .collect();
    let again = records.len() == limit;
    (records, again)
}

/// Handles `ElectLeaders` (unclean or preferred) for one partition. As in Kafka,
/// `ELECTION_NOT_NEEDED` is an error.
pub fn elect(
    cluster: ClusterState<'_>,
    id: PartitionId,
    unclean: bool,
) -> Result<Record, ControllerError> {
    let state = cluster.image.partition(id).ok_or_else(|| {
        ControllerError::new(
            ErrorKind::UnknownTopicOrPartition,
            format!("partition {id} does not exist"),
        )
    })?;
    let rejected = |kind, reason: &str| Err(ControllerError::new(kind, reason));
    let leader = state.leader;
    if unclean && leader.is_some() {
        return rejected(ErrorKind::ElectionNotNeeded, "the partition already has a leader");
    }
    if !unclean && leader.is_some() && leader == state.replicas.first().copied() {
        return rejected(
            ErrorKind::ElectionNotNeeded,
            "the preferred replica is already the leader",
        );
    }
    let election = if unclean { Election::Unclean } else { Election::Preferred };
    let record = PartitionChangeBuilder { election, ..PartitionChangeBuilder::as_is(id, state) }
        .build(cluster);
    let elects = |record: &Record| matches!(record, Record::ChangePartition { change, .. } if change.leader.is_some());
    match record.filter(elects) {
        Some(record) => Ok(record),
        None if unclean => rejected(ErrorKind::EligibleLeadersNotAvailable, "no replica is active"),
        None => rejected(
            ErrorKind::PreferredLeaderNotAvailable,
            "the preferred replica is not in the ISR, or not active",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::testing::Cluster;

    #[test]
    fn r29_unclean_election_requires_topic_config() {
        let mut cluster =
            Cluster::of(3).with_topic("safe", &[&[1, 2, 3]]).with_topic("risky", &[&[1, 2, 3]]);
        cluster.set("risky", "unclean.leader.election.enable", "true");
        for topic in ["safe", "risky"] {
            cluster.shrink(topic, 0, &[1]);
        }
        cluster.fence(1);
        let safe = cluster.partition("safe", 0);
        assert_eq!((safe.leader, safe.isr.clone()), (None, vec![NodeId(1)]));
        let risky = cluster.partition("risky", 0);
        assert_eq!(risky.leader, Some(NodeId(2)));
        assert_eq!((risky.isr.clone(), risky.recovery), (vec![NodeId(2)], Recovery::Recovering));
    }

    #[test]
    fn r29_election_pass_stops_at_limit_and_requests_another() {
        let mut cluster = Cluster::of(3);
        let replicas: &[&[i32]] = &[&[1, 2] as &[i32]; 5];
        cluster = cluster.with_topic("t", replicas);
        for index in 0..5 {
            cluster.shrink("t", index, &[1]);
        }
        cluster.fence(1);
        assert_eq!(unclean_sweep(cluster.state(), 2), (Vec::new(), false));
        cluster.set("t", "unclean.leader.election.enable", "true");
        let (records, again) = unclean_sweep(cluster.state(), 2);
        assert_eq!((records.len(), again), (2, true));
        cluster.apply(&records);
        let (records, again) = unclean_sweep(cluster.state(), 4);
        assert_eq!((records.len(), again), (3, false));
    }

    #[test]
    fn r30_last_isr_member_is_retained_and_is_the_only_candidate() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2, 3]]);
        cluster.fence(2);
        cluster.fence(3);
        cluster.fence(1);
        let state = cluster.partition("t", 0);
        assert_eq!((state.leader, state.isr.clone()), (None, vec![NodeId(1)]));
        cluster.unfence(2);
        assert_eq!(cluster.partition("t", 0).leader, None);
        cluster.unfence(1);
        assert_eq!(cluster.partition("t", 0).leader, Some(NodeId(1)));
    }

    #[test]
    fn r30_with_elr_the_isr_may_empty_and_its_members_stay_eligible() {
        let mut cluster = Cluster::of(3).with_elr().with_topic("t", &[&[1, 2, 3]]);
        cluster.set("t", "min.insync.replicas", "2");
        cluster.fence(3);
        cluster.fence(2);
        assert_eq!(cluster.partition("t", 0).elr, [NodeId(2)]);
        cluster.fence(1);
        let state = cluster.partition("t", 0);
        assert_eq!((state.isr.clone(), state.leader), (Vec::new(), None));
        assert_eq!(state.elr, [NodeId(1), NodeId(2)]);
        cluster.unfence(3);
        assert_eq!(cluster.partition("t", 0).leader, None, "the replica missed writes");
        cluster.unfence(2);
        let state = cluster.partition("t", 0);
        assert_eq!((state.leader, state.isr.clone()), (Some(NodeId(2)), vec![NodeId(2)]));
    }

    #[test]
    fn r30_last_leader_is_elected_when_isr_and_elr_are_empty() {
        let mut cluster = Cluster::of(3).with_elr().with_topic("t", &[&[1, 2, 3]]);
        cluster.set("t", "min.insync.replicas", "2");
        // All brokers crash and re-register without a clean shutdown epoch.
        for id in [3, 2, 1] {
            cluster.restart_uncleanly(id);
        }
        let state = cluster.partition("t", 0);
        assert_eq!((state.isr.clone(), state.elr.clone()), (Vec::new(), Vec::new()));
        assert_eq!((state.leader, state.last_known_elr.clone()), (None, vec![NodeId(1)]));
        cluster.unfence(3);
        assert_eq!(cluster.partition("t", 0).leader, None, "the replica may lack records");
        cluster.unfence(1);
        let state = cluster.partition("t", 0);
        assert_eq!((state.leader, state.recovery), (Some(NodeId(1)), Recovery::Recovering));
    }

    #[test]
    fn r30_last_leader_is_not_elected_while_elr_is_nonempty() {
        let mut cluster = Cluster::of(2).with_elr().with_topic("t", &[&[1, 2]]);
        cluster.set("t", "min.insync.replicas", "2");
        cluster.fence(2);
        cluster.restart_uncleanly(1);
        let state = cluster.partition("t", 0);
        assert_eq!((state.isr.clone(), state.elr.clone()), (Vec::new(), vec![NodeId(2)]));
        assert_eq!(state.last_known_elr, [NodeId(1)]);
        cluster.unfence(1);
        assert_eq!(cluster.partition("t", 0).leader, None);
        cluster.unfence(2);
        let state = cluster.partition("t", 0);
        assert_eq!((state.leader, state.recovery), (Some(NodeId(2)), Recovery::Recovered));
    }

    #[test]
    fn preferred_replica_is_elected_once_in_sync() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2, 3]]);
        cluster.fence(1);
        cluster.unfence(1);
        let id = cluster.id("t", 0);
        let early = elect(cluster.state(), id, false).unwrap_err();
        assert_eq!(early.kind, ErrorKind::PreferredLeaderNotAvailable);
        cluster.grow("t", 0, &[1, 2, 3]);
        let record = elect(cluster.state(), id, false).unwrap();
        cluster.apply(&[record]);
        assert_eq!(cluster.partition("t", 0).leader, Some(NodeId(1)));
        let twice = elect(cluster.state(), id, false).unwrap_err();
        assert_eq!(twice.kind, ErrorKind::ElectionNotNeeded);
    }

    /// KIP-460: the requested election type overrides the topic config.
    #[test]
    fn unclean_election_applies_only_to_leaderless_partitions() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2, 3]]);
        let id = cluster.id("t", 0);
        let rejected =
            |cluster: &Cluster| elect(cluster.state(), id, true).map_err(|error| error.kind);
        assert_eq!(rejected(&cluster), Err(ErrorKind::ElectionNotNeeded));
        cluster.shrink("t", 0, &[1]);
        for broker in [1, 2, 3] {
            cluster.fence(broker);
        }
        assert_eq!(rejected(&cluster), Err(ErrorKind::EligibleLeadersNotAvailable));
        cluster.unfence(3);
        cluster.apply(&[elect(cluster.state(), id, true).unwrap()]);
        let state = cluster.partition("t", 0);
        assert_eq!((state.leader, state.isr.clone()), (Some(NodeId(3)), vec![NodeId(3)]));
        assert_eq!(state.recovery, Recovery::Recovering);
        let unknown = PartitionId { index: 9, ..id };
        let error = elect(cluster.state(), unknown, true).unwrap_err();
        assert_eq!(error.kind, ErrorKind::UnknownTopicOrPartition);
    }

    #[test]
    fn preferred_election_requires_active_replica() {
        let mut cluster = Cluster::of(2).with_topic("t", &[&[1, 2]]);
        cluster.fence(2);
        cluster.fence(1);
        let id = cluster.id("t", 0);
        let error = elect(cluster.state(), id, false).unwrap_err();
        assert_eq!(error.kind, ErrorKind::PreferredLeaderNotAvailable);
    }

    #[test]
    fn preferred_sweep_elects_only_in_sync_preferred_replicas() {
        let mut cluster = Cluster::of(3)
            .with_topic("t", &[&[1, 2], &[1, 2], &[1, 2], &[2, 1], &[1, 2]])
            .with_topic("alone", &[&[1]]);
        cluster.fence(1);
        cluster.unfence(1);
        for index in 0..4 {
            cluster.grow("t", index, &[1, 2]);
        }
        // Broker 1 is not in the last partition's ISR yet, and `alone` never changed leader.
        let (records, again) = preferred_sweep(cluster.state(), 2);
        assert_eq!((records.len(), again), (2, true));
        cluster.apply(&records);
        let (records, again) = preferred_sweep(cluster.state(), 2);
        assert_eq!((records.len(), again), (1, false));
        cluster.apply(&records);
        let leaders: Vec<Option<NodeId>> =
            (0..5).map(|index| cluster.partition("t", index).leader).collect();
        assert_eq!(leaders, [1, 1, 1, 2, 2].map(|id| Some(NodeId(id))));
        assert_eq!(preferred_sweep(cluster.state(), 2), (Vec::new(), false));
    }

    #[test]
    fn isr_change_keeps_non_preferred_leader() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2, 3]]);
        cluster.fence(1);
        cluster.unfence(1);
        cluster.grow("t", 0, &[1, 2, 3]);
        let before = cluster.partition("t", 0).clone();
        cluster.fence(3);
        let state = cluster.partition("t", 0);
        assert_eq!((state.leader, state.isr.clone()), (before.leader, vec![NodeId(1), NodeId(2)]));
        assert_eq!(state.leader_epoch, before.leader_epoch, "no election took place");
    }

    /// KIP-966.
    #[test]
    fn elr_holds_replicas_that_left_cleanly_below_min_isr() {
        let mut cluster = Cluster::of(4).with_elr().with_topic("t", &[&[1, 2, 3, 4]]);
        cluster.set("t", "min.insync.replicas", "3");
        cluster.fence(4);
        let state = cluster.partition("t", 0);
        assert_eq!(
            (state.isr.len(), state.elr.clone()),
            (3, Vec::new()),
            "the ISR is large enough"
        );
        cluster.fence(3);
        cluster.restart_uncleanly(2);
        let state = cluster.partition("t", 0);
        assert_eq!((state.isr.clone(), state.elr.clone()), (vec![NodeId(1)], vec![NodeId(3)]));
        assert_eq!(state.last_known_elr, [], "the partition already has a leader");
        cluster.restart_uncleanly(3);
        assert_eq!(cluster.partition("t", 0).elr, [], "the replica may have lost records");
        cluster.unfence(2);
        cluster.unfence(3);
        cluster.grow("t", 0, &[1, 2, 3]);
        assert_eq!(cluster.partition("t", 0).elr, []);
    }

    /// Broker 3 may lack committed records, because brokers 1 and 2 could still commit after it
    /// left the ISR.
    #[test]
    fn replica_that_left_at_min_isr_is_not_electable() {
        let mut cluster = Cluster::of(3).with_elr().with_topic("t", &[&[1, 2, 3]]);
        cluster.set("t", "min.insync.replicas", "2");
        cluster.fence(3);
        cluster.unfence(3);
        cluster.fence(1);
        cluster.fence(2);
        assert_eq!(cluster.partition("t", 0).leader, None);
    }

    #[test]
    fn preferred_replica_outside_isr_is_not_elected() {
        let mut cluster = Cluster::of(2).with_topic("t", &[&[1, 2]]);
        cluster.fence(1);
        cluster.unfence(1);
        assert!(elect(cluster.state(), cluster.id("t", 0), false).is_err());
    }

    #[test]
    fn leader_elected_from_elr_joins_isr() {
        let mut cluster = Cluster::of(2).with_elr().with_topic("t", &[&[1, 2]]);
        cluster.set("t", "min.insync.replicas", "2");
        cluster.fence(2);
        cluster.fence(1);
        cluster.unfence(2);
        let state = cluster.partition("t", 0);
        assert_eq!(state.leader, Some(NodeId(2)));
        assert_eq!(state.isr.clone(), vec![NodeId(2)]);
    }

    /// Without this rule, a single-replica partition would stay offline permanently after a crash.
    #[test]
    fn last_known_leader_is_reelected_after_its_crash() {
        let mut cluster = Cluster::of(1).with_elr().with_topic("t", &[&[1]]);
        cluster.restart_uncleanly(1);
        cluster.unfence(1);
        assert_eq!(cluster.partition("t", 0).leader, Some(NodeId(1)));
    }
}
