//! Compares the last sample of a wait with its expectation, regardless of timing.

use crate::verdict::anomaly::AnomalyKind;
use std::collections::BTreeSet;

use history::wait::{
    Expectation, ObservedState, PartitionCondition, PartitionState, Response, WaitValue,
};
use serde_json::{Value as Json, json};

/// A difference between the expected and the observed state of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The anomaly to report if the difference is confirmed.
    pub anomaly: &'static str,
    pub(crate) kind: AnomalyKind,
    /// The partition.
    pub key: String,
    /// A description of the observed state.
    pub found: String,
    /// The replicas or offsets concerned, as `recovery` events list them, or null.
    pub details: Json,
}

/// Returns the differences between a wait's expectation and its last sample.
pub fn violations(wait: &WaitValue) -> Vec<Violation> {
    Comparison::of(wait).violations
}

/// The result of a comparison. The expectation holds if both lists are empty.
#[derive(Default)]
pub(crate) struct Comparison {
    pub(crate) violations: Vec<Violation>,
    /// Descriptions of required state that the sample does not contain.
    pub(crate) unobserved: Vec<String>,
}

impl Comparison {
    pub(crate) fn of(wait: &WaitValue) -> Self {
        let mut comparison = Self::default();
        match &wait.expectation {
            Expectation::Recovered => comparison.recovered(&wait.observed),
            Expectation::Rejoined(node) => comparison.rejoined(node, &wait.observed),
            Expectation::Partition { key, condition } => {
                if comparison.partition(key, condition, &wait.observed).is_none() {
                    comparison.unobserved.push(format!("no usable response for {key}"));
                }
            }
        }
        comparison
    }

    fn recovered(&mut self, observed: &ObservedState) {
        let ObservedState { partitions, unresponsive, stale, exited, .. } = observed;
        let running = unresponsive.iter().filter(|node| !exited.contains_key(*node));
        self.unobserved.extend(running.map(|node| format!("{node} did not respond")));
        // Without any response, the sample shows nothing of the partitions.
        if !self.unobserved.is_empty() && partitions.values().all(|it| it.replicas.is_empty()) {
            return;
        }
        for (key, state) in partitions {
            let Some(leader) = self.require_leader(key, state) else { continue };
            self.isr(
                AnomalyKind::StuckReplica,
                key,
                state,
                &(&(&state.replicas - &state.isr) - unresponsive),
            );
            if !unresponsive.contains(leader) {
                let high_watermark = state.high_watermarks.get(leader).copied();
                self.high_watermark(key, leader, high_watermark, state.initial_log_end);
            }
        }
        self.unobserved.extend(stale.iter().map(|node| format!("metadata of {node} is stale")));
    }

    fn rejoined(&mut self, node: &str, observed: &ObservedState) {
        if observed.unresponsive.contains(node) {
            return self.unobserved.push(format!("{node} did not respond"));
        }
        let required = BTreeSet::from([node.to_owned()]);
        for (key, state) in &observed.partitions {
            if state.replicas.contains(node) && self.require_leader(key, state).is_some() {
                self.isr(AnomalyKind::StuckReplica, key, state, &(&required - &state.isr));
            }
        }
    }

    /// Returns `None` if the sample lacks the state that the condition refers to.
    fn partition(
        &mut self,
        key: &str,
        condition: &PartitionCondition,
        observed: &ObservedState,
    ) -> Option<()> {
        let state = observed.partitions.get(key);
        match condition {
            PartitionCondition::LeaderIs(nodes) if nodes.is_empty() && state?.leader.is_none() => {}
            PartitionCondition::LeaderIs(nodes) => {
                self.leader(key, state?, |node| nodes.contains(node));
            }
            PartitionCondition::LeaderIsNot(nodes) => {
                self.leader(key, state?, |node| !nodes.contains(node));
            }
            PartitionCondition::IsrIs(nodes) => {
                self.isr(AnomalyKind::StuckReplica, key, state?, &(nodes ^ &state?.isr));
            }
            PartitionCondition::IsrHas(nodes) => {
                self.isr(AnomalyKind::StuckReplica, key, state?, &(nodes - &state?.isr));
            }
            PartitionCondition::IsrLacks(nodes) => {
                self.isr(AnomalyKind::IsrInvalid, key, state?, &(nodes & &state?.isr));
            }
            PartitionCondition::HighWatermark { nodes, offset } => {
                let reported = &state?.high_watermarks;
                let known = nodes.iter().filter_map(|node| Some((*reported.get(node)?, node)));
                let (lowest, node) = known.min()?;
                self.high_watermark(key, node, Some(lowest), Some(*offset));
                return nodes.iter().all(|node| reported.contains_key(node)).then_some(());
            }
            PartitionCondition::Committed => {
                if let Some(leader) = self.require_leader(key, state?) {
                    let reported = *state?.high_watermarks.get(leader)?;
                    self.high_watermark(key, leader, Some(reported), Some(state?.initial_log_end?));
                }
            }
            PartitionCondition::Lookup(expected) => {
                let Some(Response::Offset(actual)) = &observed.response else { return None };
                if actual != expected {
                    self.add(
                        AnomalyKind::WrongLookup,
                        key,
                        format!("ListOffsets returned {actual}"),
                        Json::Null,
                    );
                }
            }
            PartitionCondition::KeyValue(expected) => {
                let Some(Response::KeyValue(actual)) = &observed.response else { return None };
                if actual != expected {
                    let found = actual.map_or("absent".to_owned(), |it| format!("at offset {it}"));
                    self.add(
                        AnomalyKind::WrongAnswer,
                        key,
                        format!("the key is {found}"),
                        Json::Null,
                    );
                }
            }
            PartitionCondition::Rejected => {
                if *observed.response.as_ref()? == Response::Accepted {
                    self.add(
                        AnomalyKind::WronglyAccepted,
                        key,
                        "the request was accepted".to_owned(),
                        Json::Null,
                    );
                }
            }
        }
        Some(())
    }

    fn require_leader<'a>(&mut self, key: &str, state: &'a PartitionState) -> Option<&'a str> {
        if state.leader.is_none() {
            self.add(AnomalyKind::Leaderless, key, "there is no leader".to_owned(), Json::Null);
        }
        state.leader.as_deref()
    }

    fn leader(&mut self, key: &str, state: &PartitionState, is_allowed: impl Fn(&str) -> bool) {
        if let Some(leader) = self.require_leader(key, state).filter(|node| !is_allowed(node)) {
            self.add(AnomalyKind::WrongLeader, key, format!("the leader is {leader}"), Json::Null);
        }
    }

    /// Adds a violation unless `mismatched`, the replicas wrongly in or out of the ISR, is empty.
    fn isr(
        &mut self,
        anomaly: AnomalyKind,
        key: &str,
        state: &PartitionState,
        mismatched: &BTreeSet<String>,
    ) {
        if !mismatched.is_empty() {
            let list =
                |nodes: &BTreeSet<String>| nodes.iter().cloned().collect::<Vec<_>>().join(",");
            let (actual, expected) = (list(&state.isr), list(&(&state.isr ^ mismatched)));
            self.add(
                anomaly,
                key,
                format!("the ISR is [{actual}], not [{expected}]"),
                json!(mismatched),
            );
        }
    }

    fn high_watermark(&mut self, key: &str, node: &str, actual: Option<i64>, target: Option<i64>) {
        let found = match actual.zip(target) {
            Some((actual, target)) if actual >= target => return,
            Some((actual, target)) => {
                format!("the high watermark of {node} is {actual}, below {target}")
            }
            None => format!("leader {node} does not serve ListOffsets"),
        };
        self.add(
            AnomalyKind::StuckHw,
            key,
            found,
            json!({ "high_watermark": actual, "log_end": target }),
        );
    }

    fn add(&mut self, anomaly: AnomalyKind, key: &str, found: String, details: Json) {
        self.violations.push(Violation {
            anomaly: anomaly.name(),
            kind: anomaly,
            key: key.to_owned(),
            found,
            details,
        });
    }
}
