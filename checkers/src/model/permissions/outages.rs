//! Decides whether the partition of a lane, or a coordinator, may have lost committed data.
//!
//! Damage to one replica loses committed data only if that replica is elected, and a controller
//! elects it only if no other replica is in the ISR. A loss is therefore permitted if, between the
//! damage and the next recovery, every other replica may have been out of sync. With unclean
//! elections, an outage takes the place of the damage, unless the partition's timeline shows that no such
//! election happened. A lost record itself is excused only outside the run's guarantee (`guarantee.rs`).
//!
//! | cause | replicas that may be out of sync | until |
//! |---|---|---|
//! | a crash, a stop or a failing disk | those on its nodes | shortly after the next recovery |
//! | any other disruptive fault, or a stall of the host | all | the same |
//! | a reassignment | all of that partition | the same |
//! | an ISR shrink in a leader's log | all of that partition | shortly after its next expansion |
//!
//! A recovery shows only that all brokers serve the run's own topics. By then a controller has
//! elected any replica that it was waiting for, but other partitions may still be catching up.
//!
//! Invariants:
//!
//! - Data that was written or read after that recovery is not covered.
//! - With the controller's record, a damage spreads only by a recorded election, and an election
//!   loses no record below the offset that its winner is known to have reached.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::fault::{Fault, Moment};
use history::{Effect, History, NodeEvent, RecoveryValue};

use super::damages::Damage;
use super::guarantee::Guarantee;
use super::permission::{Act, Extent, Loss, Permission, Scope, Size};
use super::{Permissions, SETTLE_NS, Subject};
use crate::model::downtime::has_restarted;
use crate::model::replicas::{ReplicatedLog, find_log};
use crate::model::starvation::is_stall;

/// How long after a recovery the replicas of other topics may still be catching up.
const CATCH_UP_NS: u64 = 3_000_000_000;
/// How long before a node's log is read it may have written a line.
const LOG_DELAY_NS: u64 = 2_000_000_000;
/// The effects of the faults that fail a node's disk operations. The node may exit, or its heal may
/// restart it to bring a log directory back online.
const FAILING_IO: [Effect; 4] =
    [Effect::DiskFull, Effect::DiskError, Effect::LogDirFailure, Effect::IoException];

/// Returns true if `fault` may stop its nodes, and leaves the others in sync.
pub(crate) fn may_stop_nodes(fault: &Fault) -> bool {
    has_restarted(fault) || fault.has_any(&FAILING_IO)
}

/// Where some data is stored.
#[derive(Clone, Debug, Default)]
pub(crate) struct Copies {
    /// `None` for the internal topics.
    pub(crate) partition: Option<String>,
    pub(crate) topic_id: String,
    /// Each possible assignment, as some nodes and the number of them that have a replica.
    pub(crate) assignments: Vec<(Vec<String>, usize)>,
    /// The time of each request to move a replica.
    pub(crate) moves_ns: Vec<u64>,
    /// True if a replica syncs each write, so that a power loss does not damage it.
    pub(crate) is_synced: bool,
    pub(crate) has_unclean_elections: bool,
}

impl Copies {
    fn is_in(&self, partition: &str) -> bool {
        self.partition.as_ref().map_or(partition.starts_with("__"), |own| own == partition)
    }

    /// Iterates over the nodes that may have a replica, limited to `node` if it is given.
    pub(crate) fn nodes<'a>(&'a self, node: Option<&'a str>) -> impl Iterator<Item = &'a str> {
        let all = self.assignments.iter().flat_map(|it| &it.0).map(String::as_str);
        all.filter(move |it| node.is_none_or(|node| node == *it))
    }

    fn scope(&self, node: &str) -> Scope {
        let partition = self.partition.as_deref().unwrap_or("the internal topics").to_owned();
        Scope::Replica { partition, node: node.to_owned() }
    }
}

/// An interval in which replicas may have been out of sync.
#[derive(Clone, Copy, Debug)]
struct Outage<'a> {
    /// `None` for all nodes.
    node: Option<&'a str>,
    /// `None` for all partitions.
    partition: Option<&'a str>,
    from_ns: u64,
    until_ns: u64,
    /// The event that records the cause, if it is not the caller's own request.
    evidence: Option<u64>,
}

/// The damages and outages of a history.
pub(crate) struct Outages<'a> {
    logs: &'a [ReplicatedLog<'a>],
    permissions: &'a Permissions<'a>,
    guarantee: Guarantee<'a>,
    damages: Vec<&'a Damage<'a>>,
    intervals: Vec<Outage<'a>>,
    recoveries_ns: Vec<u64>,
}

impl<'a> Outages<'a> {
    pub(crate) fn new(
        history: &'a History,
        logs: &'a [ReplicatedLog<'a>],
        permissions: &'a Permissions<'a>,
    ) -> Self {
        let recoveries = history.recovery.iter().filter(|it| is_recovered(&it.value));
        let recoveries_ns = recoveries.map(|it| it.time_ns).collect();
        let damages = permissions.damages.iter().filter(|it| it.can_spread()).collect();
        let mut all = Self {
            logs,
            permissions,
            guarantee: Guarantee::new(history, logs),
            damages,
            intervals: Vec::new(),
            recoveries_ns,
        };
        for fault in history.faults().possible() {
            all.add_fault(fault);
        }
        for exit in &history.faults().crashes {
            // The node may have been down since the previous recovery.
            let earlier = all.recoveries_ns.iter().rfind(|it| **it < exit.time_ns);
            let outage = all.outage(earlier.copied().unwrap_or(0), exit.time_ns, Some(exit.index));
            all.intervals.push(Outage { node: Some(&exit.value.node), ..outage });
        }
        for stall in history.starved.iter().filter(|it| is_stall(it)) {
            all.intervals.push(all.outage(stall.value.since_ns, stall.time_ns, Some(stall.index)));
        }
        all.add_isr_shrinks(history);
        all
    }

    fn add_fault(&mut self, fault: &'a Fault) {
        let outage =
            self.outage(fault.requested.time_ns, fault.end().time_ns, Some(fault.requested.index));
        if may_stop_nodes(fault) && !fault.nodes().is_empty() {
            let nodes = fault.nodes().iter();
            self.intervals.extend(nodes.map(|node| Outage { node: Some(node), ..outage }));
        } else if fault.has_any(&[Effect::Reassignment, Effect::ReplicaCorruption]) {
            self.intervals.push(Outage { partition: fault.targets.key.as_deref(), ..outage });
        } else if fault.is_disruptive() {
            self.intervals.push(outage);
        }
    }

    fn add_isr_shrinks(&mut self, history: &'a History) {
        let mut expansions_ns: BTreeMap<&str, u64> = BTreeMap::new();
        for event in history.node_logs.iter().rev() {
            let Some(partition) = event.value.partition.as_deref() else { continue };
            if event.value.event == NodeEvent::IsrExpansion {
                expansions_ns.insert(partition, event.time_ns);
            } else if event.value.event == NodeEvent::IsrShrink {
                let expanded_ns = expansions_ns.get(partition).copied().unwrap_or(u64::MAX);
                self.intervals.push(Outage {
                    node: None,
                    partition: Some(partition),
                    from_ns: event.time_ns.saturating_sub(LOG_DELAY_NS),
                    until_ns: expanded_ns.saturating_add(CATCH_UP_NS),
                    evidence: Some(event.index),
                });
            }
        }
    }

    /// Returns the time of the first recovery from `time_ns` on, or `u64::MAX`.
    fn recovered_ns(&self, time_ns: u64) -> u64 {
        let earlier = self.recoveries_ns.partition_point(|it| *it < time_ns);
        self.recoveries_ns.get(earlier).copied().unwrap_or(u64::MAX)
    }

    /// Returns the time by which a request that was in flight at `time_ns` has arrived or is lost.
    pub(crate) fn settled_ns(&self, time_ns: u64) -> u64 {
        self.recovered_ns(time_ns).saturating_add(SETTLE_NS)
    }

    /// Returns the outage of all replicas whose cause lasted from `from_ns` to `end_ns`.
    fn outage(&self, from_ns: u64, end_ns: u64, evidence: Option<u64>) -> Outage<'a> {
        let until_ns = self.recovered_ns(end_ns).saturating_add(CATCH_UP_NS);
        Outage { node: None, partition: None, from_ns, until_ns, evidence }
    }

    /// Returns the outages of `copies` that overlap the inclusive interval.
    fn during(&self, copies: &Copies, from_ns: u64, to_ns: u64) -> Vec<Outage<'a>> {
        let own = self.intervals.iter().copied().filter(|it| {
            it.partition.is_none_or(|name| copies.is_in(name))
                && copies.nodes(it.node).next().is_some()
        });
        let moves = copies.moves_ns.iter().map(|time_ns| self.outage(*time_ns, *time_ns, None));
        own.chain(moves).filter(|it| it.from_ns <= to_ns && from_ns <= it.until_ns).collect()
    }

    /// Returns true if `node` may have been the only replica in the ISR during the interval.
    fn may_be_alone(&self, copies: &Copies, node: &str, from_ns: u64, to_ns: u64) -> bool {
        let outages = self.during(copies, from_ns, to_ns);
        let is_out = |other: &str| outages.iter().any(|it| it.node.is_none_or(|it| it == other));
        copies.assignments.iter().any(|(nodes, replicas)| {
            let others = nodes.iter().filter(|it| *it != node && is_out(it.as_str()));
            nodes.iter().any(|it| it == node) && others.count() + 1 >= *replicas
        })
    }

    fn log_of(&self, copies: &Copies) -> Option<&'a ReplicatedLog<'a>> {
        find_log(self.logs, copies.partition.as_ref()?, &copies.topic_id)
    }

    /// Like [`Self::loss`], for an acknowledged or consumed record itself. `offset` is the highest one
    /// whose loss can make that record disappear.
    pub(crate) fn record_loss(
        &self,
        copies: &Copies,
        offset: i64,
        seen_ns: u64,
        now_ns: u64,
    ) -> Option<Arc<Permission>> {
        let is_guaranteed = self.log_of(copies).is_some_and(|log| {
            // A move between brokers leaves a partition with new replicas that are still empty.
            let sets: BTreeSet<BTreeSet<_>> =
                copies.assignments.iter().map(|(nodes, _)| nodes.iter().collect()).collect();
            let mut assignments = copies.assignments.iter();
            sets.len() == 1
                && assignments.all(|(nodes, count)| {
                    nodes.len() == *count && self.guarantee.covers(log, nodes)
                })
        });
        let loss = self.loss(copies, seen_ns, now_ns).filter(|_| !is_guaranteed);
        loss.filter(|_| self.lowest_lost(copies, seen_ns, now_ns) <= Some(offset))
    }

    /// Returns false if the timeline of a partition rules out an unclean election in the interval.
    fn may_elect_uncleanly(&self, copies: &Copies, from_ns: u64, to_ns: u64) -> bool {
        let Some(log) = self.log_of(copies) else { return true };
        if let Some(elections) = &log.unclean_elections {
            return elections.values().any(|it| it.earliest_ns <= to_ns && from_ns <= it.latest_ns);
        }
        let is_probed = log.probes_from(to_ns).any(|(_, probe)| probe.leads);
        let granted = self.permissions.find(
            Act::Lose(Loss::Committed),
            Subject::Partition(log.name),
            from_ns..=to_ns,
        );
        (!is_probed || granted.is_some())
            && log.lane.as_ref().is_none_or(|lane| !lane.has_one_epoch(from_ns, to_ns))
    }

    /// Returns the lowest offset that the elections of the interval can have lost, if one can have.
    fn lowest_lost(&self, copies: &Copies, from_ns: u64, to_ns: u64) -> Option<i64> {
        if !self.permissions.has_record {
            return Some(0);
        }
        let subject = copies.partition.as_deref().map_or(Subject::Cluster, Subject::Partition);
        let elections = self.permissions.started_by(Act::Lose(Loss::Committed), subject, to_ns);
        let own = elections.filter(|it| {
            from_ns <= it.until_ns
                && matches!(&it.scope, Scope::Replicas(name) if copies.is_in(name))
        });
        own.map(|it| Extent::of(it).from).min()
    }

    /// Returns the permission to lack, at `now_ns`, data that was last observed at `seen_ns`.
    pub(crate) fn loss(
        &self,
        copies: &Copies,
        seen_ns: u64,
        now_ns: u64,
    ) -> Option<Arc<Permission>> {
        let damages = self.damages.iter().filter(|it| {
            it.from_ns <= now_ns
                && it.partition.is_none_or(|name| copies.is_in(name))
                && !(copies.is_synced && it.fault.has_any(&[Effect::UnsyncedDataLoss]))
        });
        for damage in damages {
            let (from_ns, until_ns) = (damage.from_ns, self.recovered_ns(damage.done_ns));
            let is_elected = |node: &&str| {
                seen_ns <= until_ns
                    && self.may_be_alone(copies, node, from_ns, until_ns.min(now_ns))
            };
            if let Some(node) = copies.nodes(damage.node).find(is_elected)
                && self.lowest_lost(copies, from_ns, now_ns).is_some()
            {
                let draft = Permission::of_fault(
                    Act::Lose(Loss::Committed),
                    damage.fault,
                    copies.scope(node),
                );
                let permission = draft.starting(from_ns).until(until_ns);
                return Some(Arc::new(Permission { size: Size::SeenEarlier, ..permission }));
            }
        }
        self.unclean_election(copies, seen_ns, now_ns)
    }

    pub(crate) fn unclean_election(
        &self,
        copies: &Copies,
        seen_ns: u64,
        now_ns: u64,
    ) -> Option<Arc<Permission>> {
        let is_replicated = copies.nodes(None).min() != copies.nodes(None).max();
        if !copies.has_unclean_elections || !is_replicated {
            return None;
        }
        // The leader must fail too, which no reassignment and no ISR shrink shows.
        let outages = self.during(copies, seen_ns, now_ns).into_iter();
        outages.filter(|it| it.evidence.is_some() && it.partition.is_none()).find_map(|outage| {
            let (from_ns, to_ns) = (outage.from_ns, outage.until_ns.min(now_ns));
            let mut nodes = copies.nodes(outage.node);
            let node = nodes.find(|node| self.may_be_alone(copies, node, from_ns, to_ns))?;
            let cause = "unclean.leader.election.enable=true";
            // A deposed leader can acknowledge records after the election.
            self.may_elect_uncleanly(copies, from_ns.min(seen_ns), now_ns)
                .then(|| outage.permit(Act::Lose(Loss::Committed), cause, copies.scope(node)))
        })
    }

    /// Returns a permission for `act` if any replica may have been out of sync since `seen_ns`.
    pub(crate) fn absence(
        &self,
        (act, cause): (Act, &str),
        copies: &Copies,
        seen_ns: u64,
        now_ns: u64,
    ) -> Option<Arc<Permission>> {
        let outage = *self.during(copies, seen_ns, now_ns).first()?;
        Some(outage.permit(act, cause, copies.scope(copies.nodes(outage.node).next()?)))
    }

    /// Returns the permission to remove the committed offsets of a topic whose deletion was
    /// `requested`, and which no broker reported any more at `applied_ns`.
    ///
    /// A coordinator removes them by name, and only after its broker has updated its metadata. It
    /// may thus remove those of the topic's successor too, for as long as an outage holds it up.
    pub(crate) fn deleted_offsets(
        &self,
        topic: &str,
        requested: Moment,
        applied_ns: u64,
    ) -> Arc<Permission> {
        let settled_ns = applied_ns.saturating_add(CATCH_UP_NS);
        let delays = self.intervals.iter().filter(|it| it.partition.is_none());
        let delays = delays.filter(|it| it.from_ns <= settled_ns);
        let until_ns = delays.map(|it| it.until_ns).fold(settled_ns, u64::max);
        let scope = Scope::Topic(topic.to_owned());
        let draft =
            Permission::draft(Act::ExpireOffsets, "DeleteTopics", scope, Size::WrittenEarlier);
        Arc::new(draft.since(requested.index, requested.time_ns).until(until_ns))
    }

    /// Returns how long a replica may have stayed out of sync within the inclusive interval, or
    /// `None` if all were in sync.
    pub(crate) fn longest_ns(&self, copies: &Copies, from_ns: u64, to_ns: u64) -> Option<u64> {
        let mut outages = self.during(copies, from_ns, to_ns);
        outages.sort_by_key(|it| it.from_ns);
        let (mut since_ns, mut until_ns) = (from_ns, from_ns);
        let lengths = outages.iter().map(|it| {
            if it.from_ns > until_ns {
                since_ns = it.from_ns;
            }
            until_ns = until_ns.max(it.until_ns.min(to_ns));
            until_ns.saturating_sub(since_ns)
        });
        lengths.max()
    }
}

impl Outage<'_> {
    fn permit(self, act: Act, cause: &str, scope: Scope) -> Arc<Permission> {
        let draft = Permission::draft(act, cause, scope, Size::SeenEarlier).starting(self.from_ns);
        Arc::new(Permission { evidence: self.evidence, ..draft.until(self.until_ns) })
    }
}

/// Returns true for a complete recovery. A scenario's other expectations have the same event.
fn is_recovered(value: &RecoveryValue) -> bool {
    value.step.is_none()
        && value.leaderless.is_empty()
        && value.stuck_replica.is_empty()
        && value.stuck_hw.is_empty()
        && value.silent.is_empty()
        && value.ended.is_empty()
        && value.behind.is_empty()
}
