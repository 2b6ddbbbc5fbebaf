//! What a run's faults mean for a lane: the permissions that its models may rely on, and the facts
//! that describe its failures.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use history::COORDINATOR_TOPICS;
use history::fault::Fault;
use history::lane::{Request, Write};
use history::{Effect, History};

use crate::model::permissions::{
    Act, Outages, Permission, Permissions, SETTLE_NS, Size, Subject, admin_api, may_stop_nodes,
};
use crate::model::starvation::stalled;

/// The shortest time after which a broker gives up on the controller and forwards a request again.
const FORWARDING_TIMEOUT_NS: u64 = 2_000_000_000;

#[derive(Clone, Copy)]
pub(crate) struct Conditions<'a> {
    pub(crate) history: &'a History,
    pub(crate) permissions: &'a Permissions<'a>,
    pub(crate) outages: &'a Outages<'a>,
    /// The acts that [`Self::permitting`] ignores, to find out what they excuse.
    pub(crate) withheld: &'a [Act],
}

impl<'a> Conditions<'a> {
    /// Iterates over the permissions for `act` that overlap the inclusive interval.
    pub(crate) fn permitting(
        self,
        act: Act,
        from_ns: u64,
        to_ns: u64,
    ) -> impl Iterator<Item = &'a Arc<Permission>> {
        let started = self.permissions.started_by(act, Subject::Cluster, to_ns);
        started.filter(move |it| from_ns <= it.until_ns && !self.withheld.contains(&act))
    }

    pub(crate) fn permits(self, act: Act, from_ns: u64, to_ns: u64) -> bool {
        self.permitting(act, from_ns, to_ns).next().is_some()
    }

    fn faults(self, from_ns: u64, to_ns: u64) -> impl Iterator<Item = &'a Fault> {
        let faults = self.history.faults().possible();
        faults.filter(move |it| {
            it.is_disruptive() && it.overlaps(from_ns.saturating_sub(SETTLE_NS), to_ns)
        })
    }

    /// Returns those of `brokers` that a fault involved during the interval, or shortly before it.
    pub(crate) fn disturbed_brokers(
        self,
        brokers: &[i32],
        from_ns: u64,
        to_ns: u64,
    ) -> BTreeSet<i32> {
        let nodes: BTreeSet<&str> =
            self.faults(from_ns, to_ns).flat_map(Fault::involved_nodes).collect();
        let is_disturbed = |id: &i32| self.history.brokers.nodes(*id).any(|it| nodes.contains(it));
        brokers.iter().copied().filter(is_disturbed).collect()
    }

    /// Returns the first permission for one of `acts` on the node of broker `id`.
    pub(crate) fn on_broker(
        self,
        acts: &[Act],
        id: i32,
        during_ns: RangeInclusive<u64>,
    ) -> Option<&'a Arc<Permission>> {
        let mut nodes = self.history.brokers.nodes(id);
        nodes.find_map(|node| self.permissions.any(acts, Subject::Node(node), during_ns.clone()))
    }

    /// Iterates over the permissions to repeat an admin request, whose response came at `received_ns`.
    pub(crate) fn repetitions(
        self,
        write: &'a Write,
        received_ns: u64,
    ) -> impl Iterator<Item = &'a Arc<Permission>> {
        self.permitting(Act::RepeatRequest, write.sent_ns, received_ns).filter(|it| {
            let Request::Admin(request) = &write.request else { return false };
            !matches!(it.size, Size::Requests(api) if api != admin_api(request))
        })
    }

    /// Returns the time until which a copy of a forwarded request may be in flight after its response.
    /// A broker that has given up on the controller leaves a request without any response.
    pub(crate) fn repeatable_until_ns(self, write: &'a Write, received_ns: u64) -> Option<u64> {
        if received_ns.saturating_sub(write.sent_ns) >= FORWARDING_TIMEOUT_NS {
            return Some(u64::MAX);
        }
        self.repetitions(write, received_ns).map(|it| self.outages.settled_ns(it.until_ns)).max()
    }

    pub(crate) fn has_intercepted_markers(self, time_ns: u64) -> bool {
        self.faults(0, time_ns)
            .filter_map(|it| it.targets.rule.as_ref())
            .any(|rule| rule.api == "WriteTxnMarkers")
    }

    /// Returns the index, partition and target of each reassignment of `topic` by an operator.
    pub(crate) fn reassignments(self, topic: &str) -> Vec<(u64, i32, BTreeSet<i32>)> {
        let faults = self.history.faults().with_effects(&[Effect::Reassignment]);
        let own = faults.filter_map(|it| {
            let (_, partition) =
                it.targets.key.as_ref()?.rsplit_once('-').filter(|it| it.0 == topic)?;
            let ids = it.targets.to.iter().flatten().filter_map(|it| self.history.brokers.id(it));
            Some((it.requested.index, partition.parse().ok()?, ids.collect()))
        });
        own.collect()
    }

    /// Returns true if a fault with one of `effects` had started by `time_ns`.
    pub(crate) fn has_had(self, effects: &[Effect], time_ns: u64) -> bool {
        self.history.faults().with_effects(effects).any(|it| it.requested.time_ns <= time_ns)
    }

    pub(crate) fn skew_ms(self, time_ns: u64) -> i64 {
        let skew = self.permissions.skew(Subject::Cluster);
        skew.at(time_ns).map_or(0, |(_, ms)| ms.try_into().unwrap_or(i64::MAX))
    }

    /// Returns the permission under which offsets from `since_ns` may have expired by `time_ns`.
    pub(crate) fn offset_expiry(self, since_ns: u64, time_ns: u64) -> Option<Arc<Permission>> {
        let skew = self.permissions.skew(Subject::Cluster);
        let mut retentions = self.permissions.all(Act::ExpireOffsets, Subject::Cluster);
        retentions.find_map(|retention| skew.expiry(retention, since_ns, time_ns).cloned())
    }

    /// Returns the replication factor of the coordinators' topics, or 1 if it is unknown.
    pub(crate) fn coordinator_replicas(self) -> usize {
        let topics = self.history.promises.iter().flat_map(|it| &it.value.topics);
        let own = topics.filter(|(name, _)| COORDINATOR_TOPICS.contains(&name.as_str()));
        own.map(|(_, promise)| promise.replicas).min().unwrap_or(1)
    }

    /// Returns true if any node may have started during the inclusive interval.
    pub(crate) fn has_restart(self, from_ns: u64, to_ns: u64) -> bool {
        let faults = self.history.faults();
        faults.possible().any(|it| may_stop_nodes(it) && it.overlaps(from_ns, to_ns))
            || faults.crashes.iter().any(|it| (from_ns..=to_ns).contains(&it.time_ns))
    }

    pub(crate) fn has_stall(self, from_ns: u64, to_ns: u64) -> bool {
        stalled(self.history, &(from_ns..to_ns))
    }
}
