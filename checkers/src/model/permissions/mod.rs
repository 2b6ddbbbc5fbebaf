//! Permissions: the only way in which a checker may excuse a loss, a repetition or a regression.
//!
//! A [`Permission`] allows one [`Act`]. It names its cause, which is a config, a request, or a
//! fault that took effect or may have. It is limited to a [`Scope`], a time interval and a [`Size`].
//! `grants.rs` derives all permissions from the history, and no checker reads faults or configs to
//! excuse such an anomaly itself. A checker that relies on a permission calls
//! [`Findings::waive`](crate::checks::findings::Findings::waive), so that the verdict lists it.
//!
//! Invariants:
//!
//! - A skipped fault grants nothing.
//! - No permission starts before its cause was requested.
//! - A permission to lose records names them, and a rule must name the missing one (`losses.rs`).
//! - A permission that lacks evidence excuses nothing: it leaves the contradiction undecided.
//! - Each permission ends at an event, or states why it does not (`permission::Draft`).
//! - A fault on nodes covers a partition only if one of them may hold a replica. If the history
//!   does not show the replicas, every node may.

mod damages;
mod delete_records;
mod election_configs;
mod fault_index;
mod grants;
mod guarantee;
mod lanes;
pub(crate) mod late_requests;
mod losses;
mod old_sessions;
mod open_commits;
mod outages;
mod periods;
mod permission;
mod removals;
mod replica_losses;
mod report;
mod skew;

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use history::History;
use history::PartitionName;
pub(crate) use history::topic_of;

use crate::model::decisions::Decisions;
use crate::model::replicas::ReplicatedLog;
use crate::model::replicas::assignments::Nodes;

use damages::Damage;
pub(crate) use lanes::admin_api;
pub(crate) use losses::{Losses, Missing};
pub(crate) use outages::{Copies, Outages, may_stop_nodes};
pub(crate) use periods::Periods;
use permission::Loss;
pub(crate) use permission::{Act, Permission, Scope, Size};
pub(crate) use report::Waivers;
pub(crate) use skew::{Skew, due_ns};

/// How long after its heal a failing disk can still make a node stop. Kafka handles a failed log
/// directory asynchronously, and then shuts down gracefully.
const EXIT_GRACE_NS: u64 = 60_000_000_000;
/// How long after its heal a fault can still break connections and move leaders.
pub const SETTLE_NS: u64 = 10_000_000_000;

/// What a checker needs a permission for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Subject<'a> {
    /// A partition, or any of its replicas.
    Partition(&'a str),
    Replica {
        partition: &'a str,
        node: &'a str,
    },
    Node(&'a str),
    Group(&'a str),
    /// Something that cannot be attributed to a partition or node. Every scope covers it.
    Cluster,
}

impl<'a> Subject<'a> {
    const fn partition(self) -> Option<&'a str> {
        match self {
            Self::Partition(partition) | Self::Replica { partition, .. } => Some(partition),
            Self::Node(_) | Self::Group(_) | Self::Cluster => None,
        }
    }
}

/// All permissions of a history.
#[derive(Debug, Default)]
pub struct Permissions<'a> {
    /// The permissions that do not name replicas. Each list is sorted by start time.
    by_act: BTreeMap<Act, Vec<Arc<Permission>>>,
    /// The others, by the brokers' name of their partition.
    by_partition: BTreeMap<Act, BTreeMap<String, Vec<Arc<Permission>>>>,
    /// The probed partitions, each with the nodes that may have held a replica if those are known.
    probed: BTreeMap<&'a str, Option<Nodes<'a>>>,
    /// What the faults did to replicas. The permissions of lanes depend on it too ([`Outages`]).
    damages: Vec<Damage<'a>>,
    /// True if the controller's record has every election.
    has_record: bool,
}

impl<'a> Permissions<'a> {
    pub fn new(
        history: &'a History,
        decisions: &Decisions<'a>,
        logs: &[ReplicatedLog<'a>],
    ) -> Self {
        let (mut all, damages) = grants::all(history, decisions, logs);
        let mut permissions =
            Self { damages, has_record: decisions.gap.is_none(), ..Self::default() };
        all.sort_by_key(|permission| permission.from_ns);
        for permission in all {
            let list = match &permission.scope {
                Scope::Replicas(partition) | Scope::Replica { partition, .. } => {
                    let lists = permissions.by_partition.entry(permission.act).or_default();
                    lists.entry(partition.clone()).or_default()
                }
                _ => permissions.by_act.entry(permission.act).or_default(),
            };
            list.push(Arc::new(permission));
        }
        for log in logs.iter().filter(|log| !log.probes.is_empty()) {
            let nodes = log.assignments.during(0, u64::MAX).map(|replicas| replicas.nodes);
            // The incarnations of a topic may have different replicas.
            permissions.probed.entry(log.name).and_modify(|it| *it = None).or_insert(nodes);
        }
        permissions
    }

    /// Iterates over the permissions for `act` that cover `subject`. Those of one partition come
    /// earliest first.
    pub(crate) fn all<'s>(
        &'s self,
        act: Act,
        subject: Subject<'_>,
    ) -> impl Iterator<Item = &'s Arc<Permission>> {
        self.started_by(act, subject, u64::MAX)
    }

    /// Like [`Self::all`], but leaves each list at its first permission that starts after `to_ns`.
    pub(crate) fn started_by<'s>(
        &'s self,
        act: Act,
        subject: Subject<'_>,
        to_ns: u64,
    ) -> impl Iterator<Item = &'s Arc<Permission>> {
        let lists = self.by_partition.get(&act);
        let own = lists.and_then(|lists| by_broker_name(lists, subject.partition()?));
        let others = lists.filter(|_| matches!(subject, Subject::Cluster));
        let lists = self
            .by_act
            .get(&act)
            .into_iter()
            .chain(own)
            .chain(others.into_iter().flat_map(BTreeMap::values));
        let started =
            lists.flat_map(move |list| list.iter().take_while(move |it| it.from_ns <= to_ns));
        started.filter(move |permission| self.covers(&permission.scope, subject))
    }

    /// Returns the earliest permission for `act` that covers `subject` at some time in `during_ns`.
    pub(crate) fn find(
        &self,
        act: Act,
        subject: Subject<'_>,
        during_ns: RangeInclusive<u64>,
    ) -> Option<&Arc<Permission>> {
        self.any(&[act], subject, during_ns)
    }

    /// Like [`Self::find`], for the first of `acts` that is permitted.
    pub(crate) fn any(
        &self,
        acts: &[Act],
        subject: Subject<'_>,
        during_ns: RangeInclusive<u64>,
    ) -> Option<&Arc<Permission>> {
        let (from_ns, to_ns) = during_ns.into_inner();
        acts.iter()
            .find_map(|act| self.started_by(*act, subject, to_ns).find(|it| from_ns <= it.until_ns))
    }

    /// Returns the periods in which `subject` has no permission for any of `acts`.
    pub(crate) fn periods(&self, acts: &[Act], subject: Subject<'_>) -> Periods<'_> {
        let permissions = acts.iter().flat_map(|act| self.all(*act, subject));
        Periods::new(permissions)
    }

    pub(crate) fn losses(&self, partition: &str) -> Losses<'_> {
        let subject = Subject::Partition(partition);
        Losses::new(Act::LOSSES.iter().flat_map(|act| self.all(*act, subject)))
    }

    /// Returns an election that can have dropped a record whose partition is unknown.
    pub(crate) fn loss_anywhere(&self, missing: Missing) -> Option<&Arc<Permission>> {
        Losses::new(self.all(Act::Lose(Loss::Committed), Subject::Cluster)).of_partition(missing)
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
        let partition = subject.partition();
        let names = |name: &str| partition.is_some_and(|it| it == name || is_recreated(it, name));
        match (scope, subject) {
            (Scope::All, _) | (_, Subject::Cluster) => true,
            (Scope::Nodes(nodes), Subject::Node(node) | Subject::Replica { node, .. }) => {
                nodes.iter().any(|it| it == node)
            }
            (Scope::Nodes(nodes), Subject::Partition(partition)) => {
                let replicas = self.probed.get(partition).and_then(Option::as_ref);
                replicas.is_none_or(|replicas| {
                    nodes.iter().any(|node| replicas.contains(node.as_str()))
                })
            }
            (Scope::Topic(topic), _) => partition.is_some_and(|it| topic == topic_of(it)),
            (Scope::Partition(name), _) => partition == Some(name),
            (Scope::Replica { partition, node }, Subject::Replica { node: own, .. }) => {
                node == own && names(partition)
            }
            (Scope::Replicas(partition) | Scope::Replica { partition, .. }, _) => names(partition),
            (Scope::Unprobed(scope), _) => partition.is_some_and(|it| {
                by_broker_name(&self.probed, it).is_none()
                    && self.covers(scope, Subject::Partition(it))
            }),
            (Scope::Group(name), Subject::Group(group)) => name == group,
            (Scope::Group(_), _) | (_, Subject::Group(_)) => false,
        }
    }
}

/// Looks up a partition by its own name, or else by that of the topic that it recreates.
fn by_broker_name<'m, K: Borrow<str> + Ord, V>(
    map: &'m BTreeMap<K, V>,
    name: &str,
) -> Option<&'m V> {
    map.get(name).or_else(|| map.get(&PartitionName::parse(name)?.original()?.to_string()))
}

/// Returns true if clients call `original` by `name`, such as `t.2-0` for `t-0`, because its topic
/// was recreated.
fn is_recreated(name: &str, original: &str) -> bool {
    let name = PartitionName::parse(name).and_then(PartitionName::original);
    name.is_some() && name == PartitionName::parse(original)
}
