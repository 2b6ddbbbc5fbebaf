//! Access to the version orders of all partitions.
//!
//! An order takes about as much memory as its partition's operations, so it is built on demand and
//! dropped after use. Only the transaction checkers need all orders at once.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use history::{At, Change, History, KeyLog, LogBoundsValue, NameId, OpId, Outcome};

use super::PartitionOrder;
use super::values::PartitionValues;
use crate::algorithms::parallel::{into_map_parallel, join, map_parallel};
use crate::model::decisions::Decisions;
use crate::model::horizon::Horizon;
use crate::model::permissions::Permissions;
use crate::model::removal::{Removal, Removals};
use crate::model::replicas::{ReplicatedLog, replicated_logs};

/// The sends and polls of a partition, without its version order.
pub(crate) struct Partition<'a> {
    pub(crate) history: &'a History,
    pub(crate) log: &'a KeyLog,
    id: NameId,
    has_resent_values: OnceLock<bool>,
}

impl<'a> Partition<'a> {
    pub(crate) fn name(&self) -> &'a str {
        self.history.key(self.id)
    }

    /// Returns true if more than one operation sent the same value.
    pub(crate) fn has_resent_values(&self) -> bool {
        *self.has_resent_values.get_or_init(|| !self.values().resent.is_empty())
    }

    fn values(&self) -> PartitionValues {
        PartitionValues::new(self.history, self.log)
    }
}

/// Returns the id of the function `txn` if Highwater's own clients recorded the transactions.
/// Unlike imported ones, these contain no polls, and the isolation level of every poll is known.
pub(crate) fn recorded_txn(history: &History) -> Option<NameId> {
    history.transactions.is_recorded().then(|| history.functions.find("txn")).flatten()
}

/// Returns the id of the function `txn` if transactions may contain polls.
pub(crate) fn polling_txn(history: &History) -> Option<NameId> {
    history.functions.find("txn").filter(|_| !history.transactions.is_recorded())
}

/// A set of operations.
#[derive(Default)]
pub(crate) struct OpSet(Vec<bool>);

impl OpSet {
    pub(crate) fn contains(&self, op: OpId) -> bool {
        self.0.get(op as usize) == Some(&true)
    }
}

/// The partitions of a history and the state that their version orders share.
pub(crate) struct Orders<'a> {
    /// The partitions that have sends or polls, sorted by name.
    pub(crate) partitions: Vec<Partition<'a>>,
    /// The orders of all `partitions` if the history has transactions, otherwise empty.
    pub(crate) transactional: Vec<PartitionOrder<'a>>,
    /// Operations of which a value was successfully polled. Empty unless the history has
    /// transactions.
    pub(crate) seen_txns: OpSet,
    pub(crate) permissions: Arc<Permissions<'a>>,
    pub(crate) replicas: Vec<ReplicatedLog<'a>>,
    pub(crate) decisions: Decisions<'a>,
    logs_rebalances: bool,
    kept: BTreeMap<&'a str, i64>,
    removals: Removals<'a>,
    bounds: BTreeMap<&'a str, Vec<&'a At<LogBoundsValue>>>,
    horizon: Horizon,
}

impl<'a> Orders<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        let mut partitions: Vec<_> = (0..)
            .zip(&history.logs)
            .filter(|(_, log)| !log.is_empty())
            .map(|(id, log)| Partition { history, log, id, has_resent_values: OnceLock::new() })
            .collect();
        partitions.sort_by_key(Partition::name);
        let mut bounds: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for event in &history.log_bounds {
            bounds.entry(&event.value.partition).or_default().push(event);
        }
        let mut setups = history.setups.values().flatten();
        let (horizon, has_multi_sends) =
            join(|| Horizon::new(history), || history.operations.iter().any(|op| op.sends > 1));
        let decisions = Decisions::new(history);
        let replicas = replicated_logs(history, &decisions);
        let permissions = Arc::new(Permissions::new(history, &decisions, &replicas));
        let mut orders = Self {
            partitions,
            transactional: Vec::new(),
            seen_txns: OpSet::default(),
            logs_rebalances: setups.any(|setup| matches!(setup.change, Change::Rebalance { .. })),
            kept: kept(history, &permissions),
            permissions,
            replicas,
            decisions,
            removals: Removals::new(history),
            bounds,
            horizon,
        };
        if has_multi_sends || history.functions.find("txn").is_some() {
            let values = map_parallel(&orders.partitions, Partition::values);
            orders.seen_txns.0 = vec![false; history.operations.len()];
            for (partition, values) in orders.partitions.iter().zip(&values) {
                values
                    .seen_ops(partition.log)
                    .for_each(|op| orders.seen_txns.0[op as usize] = true);
            }
            let inputs = orders.partitions.iter().zip(values).collect();
            orders.transactional = into_map_parallel(inputs, |(partition, values)| {
                orders.build_from(partition, values)
            });
        }
        orders
    }

    /// Applies `work` to the version order of each partition, in parallel.
    pub(crate) fn map<R: Send>(&self, work: impl Fn(&PartitionOrder<'a>) -> R + Sync) -> Vec<R> {
        if self.transactional.is_empty() {
            map_parallel(&self.partitions, |partition| work(&self.build(partition)))
        } else {
            map_parallel(&self.transactional, work)
        }
    }

    /// Returns the removals that are permitted on a partition, without building its version order.
    pub(crate) fn removal(&self, partition: &str, log: &KeyLog) -> Removal {
        self.removals.of(partition, log, &self.permissions)
    }

    /// Returns the version order of a partition, if the history has transactions.
    pub(crate) fn find(&self, name: &str) -> Option<&PartitionOrder<'a>> {
        let found = self.transactional.binary_search_by_key(&name, PartitionOrder::name);
        found.ok().map(|position| &self.transactional[position])
    }

    /// Returns true if the transaction `op` succeeded, or is indeterminate and was read.
    pub(crate) fn is_committed(&self, history: &History, op: OpId) -> bool {
        match history.op(op).outcome {
            Outcome::Ok => true,
            Outcome::Fail => false,
            Outcome::Info | Outcome::Open => self.seen_txns.contains(op),
        }
    }

    fn build(&self, partition: &Partition<'a>) -> PartitionOrder<'a> {
        self.build_from(partition, partition.values())
    }

    fn build_from(&self, partition: &Partition<'a>, values: PartitionValues) -> PartitionOrder<'a> {
        let name = partition.name();
        partition.has_resent_values.get_or_init(|| !values.resent.is_empty());
        PartitionOrder {
            logs_rebalances: self.logs_rebalances,
            kept_from: self.kept.get(name).copied(),
            removal: self.removal(name, partition.log),
            permissions: Arc::clone(&self.permissions),
            bounds: self.bounds.get(name).cloned().unwrap_or_default(),
            horizon: self.horizon,
            ..PartitionOrder::new(
                partition.history,
                partition.id,
                partition.log,
                values,
                |sent, outcome| outcome != Outcome::Fail && self.seen_txns.contains(sent.op),
            )
        }
    }

    #[cfg(test)]
    pub(crate) fn first(&self) -> PartitionOrder<'a> {
        self.build(&self.partitions[0])
    }
}

/// Returns, for each partition, the offset from which no replica has deleted records by retention.
/// Log start offsets only increase, so this is the highest one on disk after the run. Omits
/// partitions that may have lost records, or have an unread replica.
fn kept<'a>(history: &'a History, permissions: &Permissions<'_>) -> BTreeMap<&'a str, i64> {
    let mut starts: BTreeMap<&str, Vec<i64>> = BTreeMap::new();
    for disk in &history.disks {
        starts.entry(&disk.value.key).or_default().push(disk.value.log_start);
    }
    starts.retain(|key, starts| {
        let promise = history.promises.first().and_then(|event| event.value.of(key));
        promise.is_some_and(|promise| promise.replicas == starts.len())
            && permissions.losses(key).starts_ns().next().is_none()
    });
    starts.into_iter().filter_map(|(key, starts)| Some((key, starts.into_iter().max()?))).collect()
}
