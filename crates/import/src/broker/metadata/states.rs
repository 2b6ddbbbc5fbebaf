//! Applies a metadata log without gaps, and returns the whole state that each record produces.
//!
//! The log has only the fields that change, and leaves the epochs implicit: every change of a
//! partition increments its partition epoch, and one that names a leader also its leader epoch. The
//! records of a transaction (KIP-868) take effect at its end.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use history::PartitionName;
use history::decision::{
    BrokerState, ConfigResource, ELR_FEATURE, MetadataChange as Change, PartitionState,
    RECORDED_CONFIGS,
};

use super::committed::MetadataBatch;
use super::record::{
    BROKER_RESOURCE, Broker, BrokerChange, Config, Feature, NO_LEADER, Partition, RECOVERING,
    Record, TOPIC_RESOURCE,
};

/// The metadata that the replication rules depend on.
#[derive(Debug, Default)]
pub struct MetadataStates {
    /// The name and the partitions of each topic, by ID.
    topics: BTreeMap<String, (String, BTreeMap<i32, PartitionState>)>,
    brokers: BTreeMap<i32, BrokerState>,
    configs: BTreeMap<ConfigResource, BTreeMap<String, Change>>,
    elr_feature: Option<Change>,
    transaction: Option<Vec<Record>>,
}

impl MetadataStates {
    /// Returns the changes that produce the current state from nothing.
    pub fn snapshot(&self) -> Vec<Change> {
        let configs = self.configs.values().flat_map(BTreeMap::values);
        let partitions = self.topics.values().flat_map(|(_, partitions)| partitions.values());
        (self.elr_feature.iter().chain(configs).cloned())
            .chain(self.brokers.values().copied().map(Change::Broker))
            .chain(partitions.map(|it| Change::Partition(it.clone().into())))
            .collect()
    }

    /// Applies the next batch. Returns `None` if it changes something that does not exist.
    pub fn apply(&mut self, batch: MetadataBatch) -> Option<Vec<Change>> {
        let mut changes = Vec::new();
        for record in batch.records {
            match (record, &mut self.transaction) {
                (Record::BeginTransaction, _) => self.transaction = Some(Vec::new()),
                (Record::AbortTransaction, _) => self.transaction = None,
                (Record::EndTransaction, _) => {
                    for record in self.transaction.take()? {
                        self.apply_record(record, &mut changes)?;
                    }
                }
                (record, Some(pending)) => pending.push(record),
                (record, None) => self.apply_record(record, &mut changes)?,
            }
        }
        Some(changes)
    }

    fn apply_record(&mut self, record: Record, changes: &mut Vec<Change>) -> Option<()> {
        match record {
            Record::RegisterBroker(Broker {
                id, epoch, fenced, in_controlled_shutdown, ..
            }) => {
                let state = BrokerState { id, epoch, fenced, in_controlled_shutdown };
                self.brokers.insert(id, state);
                changes.push(Change::Broker(state));
            }
            Record::BrokerChange(BrokerChange {
                broker_id,
                fenced,
                in_controlled_shutdown,
                ..
            }) => {
                let state = self.brokers.get_mut(&broker_id)?;
                let set = |flag: &mut bool, sign: i8| *flag = sign > 0 || (sign == 0 && *flag);
                set(&mut state.fenced, fenced);
                set(&mut state.in_controlled_shutdown, in_controlled_shutdown);
                changes.push(Change::Broker(*state));
            }
            Record::UnregisterBroker(Broker { id, .. }) => {
                self.brokers.remove(&id);
                changes.push(Change::Unregistered { id });
            }
            Record::Topic(topic) => {
                self.topics.insert(topic.id, (topic.name, BTreeMap::new()));
            }
            Record::RemoveTopic(removed) => {
                let (topic, _) = self.topics.remove(&removed.id)?;
                self.configs.remove(&ConfigResource::Topic(topic.clone()));
                changes.push(Change::TopicDeleted { topic, topic_id: hyphenated(&removed.id) });
            }
            Record::Partition(fields) => {
                let (topic, partitions) = self.topics.get_mut(&fields.topic_id)?;
                let state = partitions.entry(fields.index).or_default();
                let key = PartitionName { topic, index: fields.index }.to_string();
                let topic_id = hyphenated(&fields.topic_id);
                *state = PartitionState { key, topic_id, ..PartitionState::default() };
                changes.push(merge(state, *fields));
            }
            Record::PartitionChange(fields) => {
                let state = self.topics.get_mut(&fields.topic_id)?.1.get_mut(&fields.index)?;
                changes.push(merge(state, *fields));
            }
            Record::ClearElr(named) => {
                let topics = self.topics.values_mut();
                let topics =
                    topics.filter(|(name, _)| named.name.is_empty() || *name == named.name);
                for state in topics.flat_map(|(_, partitions)| partitions.values_mut()) {
                    if !state.elr.is_empty() || !state.last_known_elr.is_empty() {
                        (state.elr, state.last_known_elr) = (Vec::new(), Vec::new());
                        changes.push(merge(state, Partition::default()));
                    }
                }
            }
            Record::Config(config) => changes.extend(self.configure(config)),
            Record::Feature(Feature { name, level }) if name == ELR_FEATURE => {
                changes.push(self.elr_feature.insert(Change::Feature { name, level }).clone());
            }
            Record::Feature(_)
            | Record::BeginTransaction
            | Record::EndTransaction
            | Record::AbortTransaction
            | Record::Other => {}
        }
        Some(())
    }

    fn configure(&mut self, config: Config) -> Option<Change> {
        let Config { resource_type, resource_name, name, value } = config;
        let resource = match resource_type {
            _ if !RECORDED_CONFIGS.contains(&name.as_str()) => return None,
            TOPIC_RESOURCE => ConfigResource::Topic(resource_name),
            BROKER_RESOURCE => {
                resource_name.parse().map_or(ConfigResource::Cluster, ConfigResource::Broker)
            }
            _ => return None,
        };
        let value = value.filter(|it| !it.is_empty());
        let change = Change::Config { resource: resource.clone(), name: name.clone(), value };
        self.configs.entry(resource).or_default().insert(name, change.clone());
        Some(change)
    }
}

fn merge(state: &mut PartitionState, fields: Partition) -> Change {
    if let Some(leader) = fields.leader.filter(|it| *it >= NO_LEADER) {
        state.leader = (leader != NO_LEADER).then_some(leader);
        state.leader_epoch = state.leader_epoch.saturating_add(1);
    }
    state.leader_epoch = fields.leader_epoch.unwrap_or(state.leader_epoch);
    state.partition_epoch = fields.epoch.unwrap_or(state.partition_epoch.saturating_add(1));
    if let Some(recovery) = fields.leader_recovery_state.filter(|it| *it >= 0) {
        state.recovering = recovery == RECOVERING;
    }
    for (field, ids) in [
        (&mut state.replicas, fields.replicas),
        (&mut state.adding, fields.adding_replicas),
        (&mut state.removing, fields.removing_replicas),
        (&mut state.isr, fields.isr),
        (&mut state.elr, fields.eligible_leader_replicas),
        (&mut state.last_known_elr, fields.last_known_elr),
    ] {
        if let Some(ids) = ids {
            *field = ids;
        }
    }
    Change::Partition(state.clone().into())
}

/// Converts a topic ID from Kafka's Base64 to the format of RFC 9562, unless it has that.
fn hyphenated(id: &str) -> String {
    let bytes = URL_SAFE_NO_PAD.decode(id).ok().and_then(|it| it.try_into().ok());
    let Some(bytes) = bytes else { return id.to_owned() };
    let hex = format!("{:032x}", u128::from_be_bytes(bytes));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const ID: &str = "AAAAAAAAAAAAAAAAAAAAAQ";

    fn apply(states: &mut MetadataStates, records: &[(&str, Value)]) -> Value {
        let texts = records
            .iter()
            .map(|(kind, data)| json!({"type": format!("{kind}_RECORD"), "data": data}));
        let records = texts.map(|it| Record::from_json(&it.to_string()).unwrap()).collect();
        json!(states.apply(MetadataBatch { first: 0, last: 0, epoch: 1, records }))
    }

    fn config(name: &str) -> (&'static str, Value) {
        ("CONFIG", json!({"resourceType": 4, "resourceName": "", "name": name, "value": "2"}))
    }

    #[test]
    fn changes_become_whole_states_with_their_epochs() {
        let mut states = MetadataStates::default();
        let change = json!({"partitionId": 0, "topicId": ID, "leader": 2, "isr": [2], "eligibleLeaderReplicas": [1]});
        let change = ("PARTITION_CHANGE", change);
        assert_eq!(apply(&mut states, std::slice::from_ref(&change)), Value::Null);
        let created = json!({
            "partitionId": 0, "topicId": ID, "replicas": [1, 2], "isr": [1, 2], "leader": 1,
            "leaderEpoch": 0, "partitionEpoch": 0,
        });
        let topic = ("TOPIC", json!({"name": "t", "topicId": ID}));
        let changes =
            apply(&mut states, &[topic, ("PARTITION", created), change, ("CLEAR_ELR", json!({}))]);
        assert_eq!(changes[1]["partition"]["elr"], json!([1]));
        let last = json!({"partition": {
            "key": "t-0", "topic_id": "00000000-0000-0000-0000-000000000001", "leader": 2,
            "leader_epoch": 1, "partition_epoch": 2, "replicas": [1, 2], "isr": [2],
        }});
        assert_eq!((&changes[2], json!(states.snapshot())), (&last, json!([last])));
    }

    #[test]
    fn transaction_takes_effect_at_its_end_and_without_secrets() {
        for (end, count) in [("END_TRANSACTION", 1), ("ABORT_TRANSACTION", 0)] {
            let mut states = MetadataStates::default();
            let begin = ("BEGIN_TRANSACTION", json!({}));
            let open = [begin, config("min.insync.replicas"), config("ssl.key.password")];
            assert_eq!(apply(&mut states, &open), json!([]));
            assert_eq!(apply(&mut states, &[(end, json!({}))]).as_array().unwrap().len(), count);
        }
    }
}
