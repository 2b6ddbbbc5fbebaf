//! Permissions: the only way in which a checker may excuse a loss, a repetition or a regression.
//!
//! A [`Permission`] allows one [`Act`]. It names its cause, which is a config, a request, or a
//! fault that took effect or may have. It is limited to a [`Scope`], a time interval and a [`Size`].
//! `grants.rs` derives all permissions from the history, and no checker reads faults or configs to
//! excuse such an anomaly itself. A checker that relies on a permission calls
//! [`Findings::waive`](crate::verdict::findings::Findings::waive), so that the verdict lists it.
//!
//! Invariants:
//!
//! - A skipped fault grants nothing.
//! - No permission starts before its cause was requested.
//! - A fault on nodes covers a partition only if one of them may hold a replica. If the history
//!   does not show the replicas, every node may.

mod convergence;
mod grants;
pub(crate) mod late_requests;
mod open_commits;
mod permission;
mod removals;
mod report;
mod skew;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use history::internal::PartitionName;
pub(crate) use history::internal::topic_of;
use history::{Effect, History};

pub(crate) use permission::{Act, Permission, Scope, Size};
pub use report::UsedPermission;
pub(crate) use report::{Waivers, merge_permissions};
pub(crate) use skew::{Skew, due_ns};

/// What a checker needs a permission for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Subject<'a> {
    Partition(&'a str),
    Node(&'a str),
    Group(&'a str),
    /// Something that cannot be attributed to a partition or node. Every scope covers it.
    Cluster,
}

/// All permissions of a history.
#[derive(Debug, Default)]
pub(crate) struct Permissions<'a> {
    /// Each list is sorted by start time.
    by_act: BTreeMap<Act, Vec<Arc<Permission>>>,
    /// The nodes of each partition whose replicas are all known.
    replicas: BTreeMap<&'a str, BTreeSet<&'a str>>,
    /// When each partition converged after each [`Permission::healed_ns`], if it was seen to.
    converged_ns: BTreeMap<&'a str, BTreeMap<u64, u64>>,
}

impl<'a> Permissions<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        let mut by_act: BTreeMap<Act, Vec<Arc<Permission>>> = BTreeMap::new();
        for permission in grants::all(history) {
            by_act.entry(permission.act).or_default().push(Arc::new(permission));
        }
        for permissions in by_act.values_mut() {
            permissions.sort_by_key(|permission| permission.from_ns);
        }
        let heals = by_act.values().flatten().filter_map(|it| it.healed_ns).collect();
        let replicas = replicas(history);
        let converged_ns = convergence::times(history, &replicas, &heals);
        Self { by_act, replicas, converged_ns }
    }

    /// Returns the last time at which `permission` applies to `subject`.
    pub(crate) fn end_ns(&self, permission: &Permission, subject: Subject<'_>) -> u64 {
        let converged_ns = match (subject, permission.healed_ns) {
            (Subject::Partition(key), Some(healed_ns)) => {
                self.converged_ns.get(key).and_then(|times| times.get(&healed_ns))
            }
            _ => None,
        };
        converged_ns.map_or(permission.until_ns, |time_ns| permission.until_ns.min(*time_ns))
    }

    /// Iterates over the permissions for `act` that cover `subject`, earliest first.
    pub(crate) fn all<'b>(
        &'b self,
        act: Act,
        subject: Subject<'b>,
    ) -> impl Iterator<Item = &'b Arc<Permission>> {
        let permissions = self.by_act.get(&act).into_iter().flatten();
        permissions.filter(move |permission| self.covers(&permission.scope, subject))
    }

    /// Returns the earliest permission for `act` that covers `subject` at some time in `during_ns`.
    pub(crate) fn find(
        &self,
        act: Act,
        subject: Subject<'_>,
        during_ns: RangeInclusive<u64>,
    ) -> Option<&Arc<Permission>> {
        let permissions = self.by_act.get(&act)?.iter();
        let mut started = permissions.take_while(|it| it.from_ns <= *during_ns.end());
        started.find(|it| {
            *during_ns.start() <= self.end_ns(it, subject) && self.covers(&it.scope, subject)
        })
    }

    /// Returns the earliest permission for `act` that covers `subject` at `time_ns`.
    pub(crate) fn at(
        &self,
        act: Act,
        subject: Subject<'_>,
        time_ns: u64,
    ) -> Option<&Arc<Permission>> {
        self.find(act, subject, time_ns..=time_ns)
    }

    /// Returns the clock faults that may have changed the age of data on `subject`.
    pub(crate) fn skew(&self, subject: Subject<'_>) -> Skew {
        Skew::new(self.all(Act::SkewTimers, subject))
    }

    fn covers(&self, scope: &Scope, subject: Subject<'_>) -> bool {
        match (scope, subject) {
            (Scope::All, _) | (_, Subject::Cluster) => true,
            (Scope::Nodes(nodes), Subject::Node(node)) => nodes.iter().any(|it| it == node),
            (Scope::Nodes(nodes), Subject::Partition(partition)) => self
                .replicas
                .get(partition)
                .is_none_or(|replicas| nodes.iter().any(|node| replicas.contains(node.as_str()))),
            (Scope::Topic(topic), Subject::Partition(partition)) => topic == topic_of(partition),
            (Scope::Partition(name), Subject::Partition(partition)) => name == partition,
            (Scope::Replicas(name), Subject::Partition(partition)) => {
                name == partition || is_recreated(partition, name)
            }
            (Scope::Group(name), Subject::Group(group)) => name == group,
            (Scope::Topic(_) | Scope::Partition(_) | Scope::Replicas(_), Subject::Node(_))
            | (Scope::Group(_), _)
            | (_, Subject::Group(_)) => false,
        }
    }
}

/// Returns true if clients call `original` by `name`, such as `t.2-0` for `t-0`, because its topic
/// was recreated.
fn is_recreated(name: &str, original: &str) -> bool {
    let name = PartitionName::parse(name).and_then(PartitionName::original);
    name.is_some() && name == PartitionName::parse(original)
}

/// Returns the nodes of each partition that was not reassigned, and for which the number of probed
/// nodes equals the replication factor.
fn replicas(history: &History) -> BTreeMap<&str, BTreeSet<&str>> {
    let probed: BTreeSet<_> = history.probes.iter().map(|probe| (probe.key, probe.node)).collect();
    let mut replicas: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (key, node) in probed {
        replicas.entry(history.probed.get(key)).or_default().insert(history.probed.get(node));
    }
    for fault in history.faults().with_effects(&[Effect::Reassignment]) {
        match &fault.targets.key {
            Some(key) => drop(replicas.remove(key.as_str())),
            None => replicas.clear(),
        }
    }
    let factor = |key: &str| Some(history.promises.first()?.value.of(key)?.replicas);
    replicas.retain(|key, nodes| factor(key) == Some(nodes.len()));
    replicas
}
