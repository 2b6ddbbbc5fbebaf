//! The parts of a plan that concern consumer groups.

use std::collections::BTreeSet;

use history::Capability;

use crate::plan::{ClusterPlan, Plan};

/// Consumer configs that the coordinator replaces in KIP-848, and that both libraries reject there.
pub(crate) const CLASSIC_CONFIGS: [&str; 3] =
    ["session.timeout.ms", "heartbeat.interval.ms", "partition.assignment.strategy"];

/// Broker configs that give KIP-848 consumer groups the session timeout of classic groups.
pub(crate) const CONSUMER_PROTOCOL_SESSIONS: [(&str, &str); 4] = [
    ("group.consumer.min.session.timeout.ms", "6000"),
    ("group.consumer.session.timeout.ms", "6000"),
    ("group.consumer.min.heartbeat.interval.ms", "1000"),
    ("group.consumer.heartbeat.interval.ms", "1500"),
];

/// The config that enables the preview of KIP-848 in Kafka 3.
const REBALANCE_PROTOCOLS: &str = "group.coordinator.rebalance.protocols";

impl ClusterPlan {
    /// Returns true if the release has KIP-848, or a config enables its preview.
    pub(crate) fn has_consumer_group_protocol(&self) -> bool {
        let needed = Capability::ConsumerGroupProtocol;
        self.supports(needed)
            || (self.system_config.contains_key(REBALANCE_PROTOCOLS)
                && self.system.supports(needed))
    }
}

impl Plan {
    /// Returns the groups that commit offsets of the `queue` topics.
    pub(crate) fn groups(&self) -> Vec<String> {
        let of_queue = self.queue_groups().into_iter();
        let others = self.workloads().into_iter().flat_map(workloads::Workload::groups);
        of_queue
            .chain(others)
            .chain(self.scripted_groups())
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect()
    }

    /// Returns the groups of the `queue` workload's consumers.
    pub(crate) fn queue_groups(&self) -> Vec<String> {
        let groups = (0..self.queue.consumers).map(|number| self.queue.consumer.group_of(number));
        groups.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Returns the groups of the scenario's `send-offsets` steps.
    pub(crate) fn scripted_groups(&self) -> Vec<String> {
        self.scenario_program().offset_groups().collect()
    }

    /// Rejects `group.protocol=consumer` if the system or the other configs do not allow it.
    pub(crate) fn check_group_protocol(&self) -> Result<(), String> {
        let (cluster, consumer) = (&self.cluster, &self.queue.consumer);
        let needed = Capability::ConsumerGroupProtocol;
        if !consumer.uses_consumer_protocol() {
            return Ok(());
        }
        // An existing cluster declares no capabilities.
        if cluster.existing.is_none() && !cluster.has_consumer_group_protocol() {
            let system = cluster.label();
            return Err(format!(
                "group.protocol=consumer needs the capability {needed}, which {system} lacks"
            ));
        }
        match CLASSIC_CONFIGS.iter().find(|name| consumer.extra.contains_key(**name)) {
            Some(name) => Err(format!("{name} cannot be combined with group.protocol=consumer")),
            None => Ok(()),
        }
    }

    /// Shortens the sessions of KIP-848 groups, so that a crashed member is replaced within the run.
    pub(crate) fn add_group_protocol_configs(&mut self) {
        let cluster = &mut self.cluster;
        // The brokers require these configs to be consistent, so the user sets all or none.
        let configs = CONSUMER_PROTOCOL_SESSIONS;
        if self.queue.consumer.uses_consumer_protocol()
            && !cluster.stock_timeouts
            && cluster.existing.is_none()
            && !configs.iter().any(|(name, _)| cluster.system_config.contains_key(*name))
        {
            for (name, value) in configs {
                cluster.add_default_config(name, value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::nodes::system::SystemKind;

    #[test]
    fn consumer_protocol_gets_short_sessions_or_is_rejected() {
        let mut plan = Plan::default();
        plan.queue.consumer.extra.insert("group.protocol".into(), "consumer".into());
        let configs = plan.clone().resolve().unwrap().cluster.system_config;
        assert_eq!(configs["group.consumer.session.timeout.ms"], "6000");
        (plan.cluster.system, plan.cluster.version) = (SystemKind::Kafka, "3.9.1".to_owned());
        let error = plan.resolve().unwrap_err().message;
        assert!(error.contains("capability consumer-group-protocol"), "{error}");
    }
}
