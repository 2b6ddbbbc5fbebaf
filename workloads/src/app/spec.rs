//! What the workload needs to know about an application.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::NodeName;
use history::Key;
use history::application::{Guarantee, Location, Mode};
use schemas::Schema;
use serde::Deserialize;
use wire::TopicPartition;

use super::inputs::Input;

/// Longer ids are treated as absent, which keeps whole payloads out of the history.
pub const MAX_ID_BYTES: usize = 256;
/// The field that stands for all of a value.
pub const WHOLE_VALUE: &str = "$";

/// A function that returns the ids in a text.
pub type Extract = Arc<dyn Fn(&str) -> Vec<String> + Send + Sync>;

/// An application's inputs, outputs and guarantee.
#[derive(Clone)]
pub struct AppSpec {
    pub guarantee: Guarantee,
    pub is_ordered: bool,
    /// Empty for a source. Either all are topics, or all are HTTP endpoints.
    pub inputs: Vec<Input>,
    /// Finds the ids in each line that an instance of a source prints.
    pub printed: Option<IdRule>,
    pub outputs: Vec<Output>,
    /// The brokers of another cluster, on which the application creates the output topics.
    pub mirror: Option<String>,
    /// The topics that the file declares besides the inputs and outputs.
    pub other_topics: Vec<String>,
    pub require: Require,
    /// True if the outputs may have ids that were never sent.
    pub has_foreign_ids: bool,
    /// False if a service is the schema registry.
    pub serves_registry: bool,
    /// The consumer group to sample, or `None` for every group that consumes the input.
    pub group: Option<String>,
    pub failover: Option<Failover>,
    pub services: Vec<NodeName>,
    /// The time without progress after which a wait ends.
    pub patience: Duration,
    /// The longest time by which an output may follow the commit of its input's offset.
    pub output_delay: Duration,
}

/// The outputs in which each id must appear.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Require {
    #[default]
    Any,
    All,
}

/// A topic or an external store to which an application delivers its results.
#[derive(Clone)]
pub struct Output {
    /// `None` for the store, which the cluster's query prints.
    pub topic: Option<String>,
    /// Applies only to a topic on the tested cluster.
    pub partitions: i32,
    /// Finds the ids in each record, or in each line of the store's query.
    pub ids: IdRule,
    /// Decodes the values whose schema the registry does not know.
    pub schema: Option<Arc<Schema>>,
    pub reference: Option<Reference>,
}

/// The part of an output that must equal that of a reference run.
#[derive(Clone, Default)]
pub struct Reference {
    /// If set, the output has no ids, and only the last value of each of these keys counts.
    pub key: Option<IdRule>,
    /// Dotted paths into the JSON value, or [`WHOLE_VALUE`].
    pub fields: Vec<String>,
}

/// The loss of a mirror's source cluster.
#[derive(Clone)]
pub struct Failover {
    /// A consumer group whose offsets the mirror translates.
    pub group: Option<String>,
}

/// The location and the form of the ids in a record.
#[derive(Clone)]
pub struct IdRule {
    pub part: RecordPart,
    pub extract: Extract,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordPart {
    Key,
    Value,
    Header(String),
}

impl AppSpec {
    pub(super) fn mode(&self) -> Mode {
        if self.input_topics().is_empty() {
            Mode::Source
        } else if self.mirror.is_some() {
            Mode::Mirror
        } else if self.outputs.iter().all(|output| output.topic.is_none()) {
            Mode::Sink
        } else {
            Mode::Processor
        }
    }

    /// Returns the input topics with their numbers of partitions.
    pub fn input_topics(&self) -> BTreeMap<String, i32> {
        self.inputs.iter().filter_map(|it| Some((it.topic()?.to_owned(), it.partitions))).collect()
    }

    /// Returns the output topics on the tested cluster with their numbers of partitions.
    pub fn output_topics(&self) -> BTreeMap<String, i32> {
        let outputs = self.outputs.iter().filter(|_| self.mirror.is_none());
        outputs.filter_map(|it| Some((it.topic.clone()?, it.partitions))).collect()
    }

    pub(super) fn is_input(&self, topic: &str) -> bool {
        self.inputs.iter().any(|input| input.topic() == Some(topic))
    }

    pub(super) fn has_store(&self) -> bool {
        self.outputs.iter().any(|output| output.topic.is_none())
    }

    pub fn has_reference(&self) -> bool {
        self.outputs.iter().any(|output| output.reference.is_some())
    }

    pub(super) fn failover_group(&self) -> Option<&str> {
        self.failover.as_ref()?.group.as_deref()
    }
}

pub(super) fn partitions_of(topics: &BTreeMap<String, i32>) -> Vec<TopicPartition> {
    topics.iter().flat_map(|(topic, count)| (0..*count).map(|it| (topic.clone(), it))).collect()
}

impl Output {
    pub(super) fn name(&self) -> &str {
        self.topic.as_deref().unwrap_or("the store")
    }

    /// Returns the rule for the keys of an output that has no ids.
    pub(super) fn keys(&self) -> Option<&IdRule> {
        self.reference.as_ref()?.key.as_ref()
    }

    pub(super) fn location(&self, partition: i32) -> Location {
        let partition = self.topic.as_ref().map(|topic| Key::new(topic, partition).to_string());
        partition.map_or(Location::Store, Location::Output)
    }
}

impl IdRule {
    /// Returns the ids in `text`, without surrounding whitespace.
    pub fn ids_in(&self, text: &str) -> Vec<String> {
        let ids = (self.extract)(text);
        let ids = ids.iter().map(|id| id.trim());
        ids.filter(|id| (1..=MAX_ID_BYTES).contains(&id.len())).map(str::to_owned).collect()
    }
}
