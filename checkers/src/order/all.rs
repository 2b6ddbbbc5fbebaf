//! Access to the version orders of all partitions.
//!
//! An order takes about as much memory as its partition's operations, so it is built on demand and
//! dropped after use. Only the transaction checkers need all orders at once.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use history::{At, Change, History, KeyLog, LogBoundsValue, NameId, OpId};
use rustc_hash::FxHashSet;

use super::PartitionOrder;
use super::values::PartitionValues;
use crate::horizon::Horizon;
use crate::losses::kept;
use crate::parallel::{join, map_parallel};
use crate::removal::Removals;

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

/// The partitions of a history and the state that their version orders share.
pub(crate) struct Orders<'a> {
    /// The partitions that have sends or polls, sorted by name.
    pub(crate) partitions: Vec<Partition<'a>>,
    /// The orders of all `partitions` if the history has transactions, otherwise empty.
    pub(crate) transactional: Vec<PartitionOrder<'a>>,
    /// Multi-send operations known to have committed, because one of their values was successfully
    /// polled.
    pub(crate) seen_txns: FxHashSet<OpId>,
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
        let mut orders = Self {
            partitions,
            transactional: Vec::new(),
            seen_txns: FxHashSet::default(),
            logs_rebalances: setups.any(|setup| matches!(setup.change, Change::Rebalance { .. })),
            kept: kept(history),
            removals: Removals::new(history),
            bounds,
            horizon,
        };
        if has_multi_sends || history.functions.find("txn").is_some() {
            let seen = map_parallel(&orders.partitions, |partition| {
                partition.values().seen_txns(history, partition.log)
            });
            orders.seen_txns.extend(seen.into_iter().flatten());
            orders.transactional =
                map_parallel(&orders.partitions, |partition| orders.build(partition));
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

    fn build(&self, partition: &Partition<'a>) -> PartitionOrder<'a> {
        let (name, values) = (partition.name(), partition.values());
        partition.has_resent_values.get_or_init(|| !values.resent.is_empty());
        PartitionOrder {
            logs_rebalances: self.logs_rebalances,
            kept_from: self.kept.get(name).copied(),
            removal: self.removals.of(name, partition.log),
            bounds: self.bounds.get(name).cloned().unwrap_or_default(),
            horizon: self.horizon,
            ..PartitionOrder::new(partition.history, partition.id, values, &self.seen_txns)
        }
    }

    #[cfg(test)]
    pub(crate) fn first(&self) -> PartitionOrder<'a> {
        self.build(&self.partitions[0])
    }
}
