//! Decides whether a partition is under the durability guarantee that the run tests.
//!
//! The queue's topics have the replicas and the configs that the user chose. The loss of one of their
//! records is the result of the test, whatever fault explains it. The same holds for every other
//! partition that is at least as well protected: it has a replica on each node of some partition of the
//! queue, and no weaker config.
//!
//! Only where the test itself has weakened a partition, as a lane does that has a single replica, can a
//! fault excuse a lost record. A run in which the queue has no acknowledged write tests no guarantee.

use history::{FlushPolicy, History, Outcome, TopicPromise};

use crate::model::replicas::ReplicatedLog;
use crate::model::replicas::assignments::Nodes;
use crate::model::replicas::lane_topics::LanePartition;

/// The protection of one partition of the queue.
#[derive(Debug, PartialEq, Eq)]
struct Protection<'a> {
    /// `None` for a system that has no such configs.
    configs: Option<TopicPromise>,
    /// `None` if they are unknown, so that only all brokers certainly include them.
    nodes: Option<Nodes<'a>>,
}

#[derive(Debug)]
pub(super) struct Guarantee<'a> {
    history: &'a History,
    protections: Vec<Protection<'a>>,
}

impl<'a> Guarantee<'a> {
    pub(super) fn new(history: &'a History, logs: &[ReplicatedLog<'a>]) -> Self {
        let mut protections = Vec::new();
        // The closing writes follow the last fault, and so test nothing.
        let last_fault = history.faults().possible().map(|it| it.last().index).max();
        for (id, operations) in (0..).zip(&history.logs) {
            let mut sends = operations.sends.iter().map(|sent| history.op(sent.op));
            if !sends.any(|op| op.outcome == Outcome::Ok && Some(op.invoked.into()) < last_fault) {
                continue;
            }
            let name = history.key(id);
            let log = logs.binary_search_by_key(&name, |log| log.name).map(|it| &logs[it]);
            let replicas = log.ok().and_then(|log| log.assignments.during(0, u64::MAX));
            let promises = history.promises.iter().filter_map(|event| event.value.of(name));
            let protection = Protection {
                configs: promises.max_by_key(|it| (!it.unclean, it.min_isr)),
                nodes: replicas.map(|it| it.nodes),
            };
            if !protections.contains(&protection) {
                protections.push(protection);
            }
        }
        Self { history, protections }
    }

    /// Returns true if no fault excuses the loss of a record of `log`, whose replicas are on `nodes`.
    pub(super) fn covers(&self, log: &ReplicatedLog<'_>, nodes: &[String]) -> bool {
        let Some(LanePartition { topic, .. }) = &log.lane else { return true };
        let flushes_alike = FlushPolicy::TOPIC_CONFIGS.iter().all(|name| {
            let of_queue =
                self.history.plan.as_ref().and_then(|it| it["topic_config"][name].as_str());
            topic.values(name).iter().all(|own| *own == of_queue || *own == Some("1"))
        });
        let has_unclean_elections = topic.may_enable_unclean_elections();
        let is_as_safe = |Protection { configs, nodes: required }: &Protection<'_>| {
            let has_replicas = match required {
                Some(required) => required.iter().all(|it| nodes.iter().any(|own| own == it)),
                None => nodes.len() >= self.history.brokers.node_count(),
            };
            has_replicas
                && configs.is_none_or(|it| topic.min_isr() >= it.min_isr)
                && (!has_unclean_elections || configs.is_some_and(|it| it.unclean))
        };
        flushes_alike && self.protections.iter().any(is_as_safe)
    }
}
