//! Translates the in-repo broker's page `/v1/metadata-log` into Kafka's metadata records.

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::committed::MetadataBatch;
use super::record::{
    BROKER_RESOURCE, Broker, BrokerChange, Config, Feature, Partition, Record, TOPIC_RESOURCE,
    Topic,
};

/// One node's position in the quorum, and entries that it has applied.
#[derive(Debug, Deserialize)]
pub struct AppliedEntries {
    pub term: i32,
    pub leads: bool,
    /// The index of the last entry in its log, committed or not.
    pub last_index: i64,
    pub applied_index: i64,
    entries: Vec<Entry>,
}

impl AppliedEntries {
    pub fn into_batches(self) -> Vec<MetadataBatch> {
        let batch = |Entry { index, term, records }| MetadataBatch {
            first: index,
            last: index,
            epoch: term,
            records: records.into_iter().map(|it| it.translate(index)).collect(),
        };
        self.entries.into_iter().map(batch).collect()
    }
}

#[derive(Debug, Deserialize)]
struct Entry {
    index: i64,
    term: i32,
    records: Vec<Applied>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Applied {
    RegisterBroker { id: i32 },
    ChangeBroker { id: i32, fenced: Option<bool>, in_controlled_shutdown: Option<bool> },
    UnregisterBroker(Broker),
    Topic { name: String, id: String },
    RemoveTopic { id: String },
    Partition { id: PartitionId, state: Box<Fields> },
    ChangePartition { id: PartitionId, change: Box<Fields> },
    Setting { resource: Resource, name: String, value: Option<String> },
    ProducerIds(IgnoredAny),
    Feature(Feature),
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Resource {
    AllBrokers,
    Broker(i32),
    Topic(String),
    Group(IgnoredAny),
}

#[derive(Debug, Deserialize)]
struct PartitionId {
    topic: String,
    index: i32,
}

#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Recovery {
    Recovered,
    Recovering,
}

/// The state of a partition, or the fields that change.
#[derive(Debug, Deserialize)]
struct Fields {
    replicas: Option<Vec<i32>>,
    adding: Option<Vec<i32>>,
    removing: Option<Vec<i32>>,
    isr: Option<Vec<i32>>,
    elr: Option<Vec<i32>>,
    last_known_elr: Option<Vec<i32>>,
    leader: Option<i32>,
    leader_epoch: Option<i32>,
    partition_epoch: Option<i32>,
    recovery: Option<Recovery>,
}

impl Fields {
    fn of(self, id: PartitionId) -> Partition {
        Partition {
            index: id.index,
            topic_id: id.topic,
            replicas: self.replicas,
            adding_replicas: self.adding,
            removing_replicas: self.removing,
            isr: self.isr,
            leader: self.leader,
            leader_epoch: self.leader_epoch,
            epoch: self.partition_epoch,
            leader_recovery_state: self.recovery.map(|it| (it == Recovery::Recovering).into()),
            eligible_leader_replicas: self.elr,
            last_known_elr: self.last_known_elr,
        }
    }
}

impl Applied {
    /// `index` is that of the record's entry.
    fn translate(self, index: i64) -> Record {
        let sign = |flag: Option<bool>| flag.map_or(0, |it| if it { 1 } else { -1 });
        match self {
            Self::RegisterBroker { id } => Record::RegisterBroker(Broker {
                id,
                epoch: index,
                fenced: true,
                ..Broker::default()
            }),
            Self::ChangeBroker { id, fenced, in_controlled_shutdown } => {
                Record::BrokerChange(BrokerChange {
                    broker_id: id,
                    fenced: sign(fenced),
                    in_controlled_shutdown: sign(in_controlled_shutdown),
                    log_dirs: Vec::new(),
                })
            }
            Self::UnregisterBroker(broker) => Record::UnregisterBroker(broker),
            Self::Topic { name, id } => Record::Topic(Topic { name, id }),
            Self::RemoveTopic { id } => Record::RemoveTopic(Topic { id, ..Topic::default() }),
            Self::Partition { id, state } => Record::Partition(state.of(id).into()),
            Self::ChangePartition { id, change } => Record::PartitionChange(change.of(id).into()),
            Self::Setting { resource, name, value } => {
                let (resource_type, resource_name) = match resource {
                    Resource::AllBrokers => (BROKER_RESOURCE, String::new()),
                    Resource::Broker(id) => (BROKER_RESOURCE, id.to_string()),
                    Resource::Topic(topic) => (TOPIC_RESOURCE, topic),
                    Resource::Group(_) => return Record::Other,
                };
                Record::Config(Config { resource_type, resource_name, name, value })
            }
            Self::ProducerIds(_) => Record::Other,
            Self::Feature(feature) => Record::Feature(feature),
        }
    }
}
