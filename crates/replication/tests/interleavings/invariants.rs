//! The safety invariants, and the failure bound within which they must hold.
//!
//! A record is committed once it is below the high watermark of any replica, because a consumer may
//! then have read it. That includes every write acknowledged with acks=all.

use replication::controller::features::has_elr;
use replication::metadata::Resource;
use replication::partition::{Acked, latest_offset, visible_end};
use replication::types::{NodeId, Recovery};

use crate::cluster::{Cluster, Setup};
use crate::node::{Entry, Node, index};
use crate::requests::{Level, Request, UNCLEAN};
use crate::steps::{Exit, Step};

#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub(crate) enum Violation {
    ElectableLacksCommitted(NodeId),
    NoReplicaHasCommitted,
    /// Only an unclean election could ever give the partition a leader.
    NoCandidate,
    CommittedChanged(NodeId),
    UncommittedVisible(NodeId),
    LatestOffsetBelowCommitted(NodeId),
    HighWatermarkAboveLogEnd(NodeId),
    HighWatermarkDecreased(NodeId),
    LeaderOutsideIsr(NodeId),
    /// This leader's ISR flaps, which harms no record.
    LaggingFollowerProposed(NodeId),
}

/// What the invariants and the failure bound need to know about earlier states.
#[derive(Clone, Default, PartialEq, Hash)]
pub(crate) struct Observer {
    pub(crate) committed: Vec<Entry>,
    pub(crate) violation: Option<Violation>,
    /// One bit per broker that has crashed or was unregistered. The controller cannot tell which of
    /// them lost data.
    suspects: u8,
    has_lost_data: bool,
    lowest_min_isr: usize,
    /// The operator has accepted a loss, which ends the invariants but not the duty to recover.
    pub(crate) has_elected_uncleanly: bool,
    pub(crate) exceeds_failure_bound: bool,
}

impl Observer {
    pub(crate) fn new(setup: Setup) -> Self {
        let lowest_min_isr = setup.replicas.len().min(setup.min_isr.try_into().unwrap());
        Self { lowest_min_isr, ..Self::default() }
    }

    pub(crate) fn after(&self, before: &Cluster, step: Step, after: &Cluster) -> Self {
        let mut next = self.clone();
        next.count_failures(step, after);
        next.has_elected_uncleanly |= is_permitted_unclean_election(before, step, after);
        if !next.has_elected_uncleanly {
            next.violation = self.violation.or(next.check(before, after).err());
        }
        next
    }

    /// Data loss is tolerated only with the ELR, and with fewer suspects than the minimum ISR.
    fn count_failures(&mut self, step: Step, cluster: &Cluster) {
        match step {
            Step::Stop(id, exit) if exit != Exit::Clean => {
                self.suspects |= 1 << id;
                self.has_lost_data |= exit.loses_data();
            }
            Step::Controller(Request::Unregister(id)) => self.suspects |= 1 << id,
            Step::StaticMinIsr(..)
            | Step::Controller(Request::SetMinIsr(..) | Request::ResetConfigs(_)) => {
                let values = cluster.nodes.iter().map(|node| node.min_isr(&cluster.image));
                self.lowest_min_isr = values.fold(self.lowest_min_isr, usize::min);
            }
            _ => {}
        }
        let state = cluster.partition();
        self.lowest_min_isr = self.lowest_min_isr.min(state.replicas.len() - state.removing.len());
        self.exceeds_failure_bound |= self.has_lost_data
            && (!has_elr(&cluster.image)
                || self.suspects.count_ones() as usize >= self.lowest_min_isr);
    }

    fn check(&mut self, before: &Cluster, after: &Cluster) -> Result<(), Violation> {
        for (previous, node) in before.nodes.iter().zip(&after.nodes) {
            check_high_watermark(previous, node)?;
            let prefix = &node.log[..index(node.high_watermark)];
            if !self.committed.starts_with(prefix) {
                ensure(prefix.starts_with(&self.committed), Violation::CommittedChanged(node.id))?;
                self.committed = prefix.to_vec();
            }
        }
        let state = after.partition();
        let is_complete = |id: &NodeId| after.node(id.0).log.starts_with(&self.committed);
        for id in state.isr.iter().chain(&state.elr).chain(&state.leader) {
            // The controller learns of lost data when the broker registers, before it can lead.
            let is_unreported = after.node(id.0).exit.is_some_and(Exit::loses_data);
            ensure(is_unreported || is_complete(id), Violation::ElectableLacksCommitted(*id))?;
        }
        ensure(state.replicas.iter().any(is_complete), Violation::NoReplicaHasCommitted)?;
        let mut candidates = state.isr.iter().chain(&state.elr).chain(&state.last_known_elr);
        ensure(candidates.any(|id| state.replicas.contains(id)), Violation::NoCandidate)?;
        let Some(id) = state.leader else { return Ok(()) };
        ensure(state.isr.contains(&id), Violation::LeaderOutsideIsr(id))?;
        let leader = after.node(id.0).leader().filter(|it| it.leader_epoch() == state.leader_epoch);
        let latest = leader
            .and_then(|it| latest_offset(it.high_watermark(), it.epoch_start(), it.log_end()).ok());
        ensure(
            latest.is_none_or(|latest| index(latest) >= self.committed.len()),
            Violation::LatestOffsetBelowCommitted(id),
        )
    }
}

/// Returns the violation if a leader has just proposed a follower that would leave the ISR again.
pub(crate) fn flapping(before: &Cluster, after: &Cluster) -> Option<Violation> {
    let is_pending = |node: &Node| node.leader().is_some_and(|it| it.pending().is_some());
    let mut nodes = before.nodes.iter().zip(&after.nodes);
    let (_, node) = nodes.find(|(old, new)| !is_pending(old) && new.proposes_lagging_follower())?;
    Some(Violation::LaggingFollowerProposed(node.id))
}

fn check_high_watermark(previous: &Node, node: &Node) -> Result<(), Violation> {
    let (id, high_watermark, log_end) = (node.id, node.high_watermark, node.log_end());
    ensure(high_watermark <= log_end, Violation::HighWatermarkAboveLogEnd(id))?;
    ensure(
        visible_end(high_watermark, log_end) <= high_watermark,
        Violation::UncommittedVisible(id),
    )?;
    let Some(leader) = node.leader() else { return Ok(()) };
    ensure(leader.acked(high_watermark + 1) != Acked::Yes, Violation::UncommittedVisible(id))?;
    ensure(high_watermark >= previous.high_watermark, Violation::HighWatermarkDecreased(id))
}

/// Returns true if the step elected a replica outside the ISR and ELR with the operator's consent.
fn is_permitted_unclean_election(before: &Cluster, step: Step, after: &Cluster) -> bool {
    let state = before.partition();
    after.partition().leader.is_some_and(|id| !state.isr.contains(&id) && !state.elr.contains(&id))
        && after.partition().recovery == Recovery::Recovering
        && (step == Step::Controller(Request::ElectUnclean)
            || after.image.setting(&Resource::from(Level::Topic), UNCLEAN).is_some())
}

fn ensure(holds: bool, violation: Violation) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(violation) }
}
