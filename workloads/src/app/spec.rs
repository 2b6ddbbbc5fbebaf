//! What the workload needs to know about an application.

use std::sync::Arc;
use std::time::Duration;

use cluster::NodeName;
use history::internal::application::{Guarantee, Mode};
use kafka_protocol::records::Record;

use super::inputs::Input;

/// Longer ids are treated as absent, which keeps whole payloads out of the history.
pub const MAX_ID_BYTES: usize = 256;

/// A function that returns the ids in a text.
pub type Extract = Arc<dyn Fn(&str) -> Vec<String> + Send + Sync>;

/// An application's inputs, outputs and guarantee.
#[derive(Clone)]
pub struct AppSpec {
    pub guarantee: Guarantee,
    pub is_ordered: bool,
    /// `None` for a source.
    pub input: Option<Input>,
    /// Finds the ids in each line that an instance of a source prints.
    pub printed: Option<IdRule>,
    pub output: Output,
    /// Finds the ids in each output record, or in each line of a store's query.
    pub output_ids: IdRule,
    /// The consumer group to sample, or `None` for every group that consumes the input.
    pub group: Option<String>,
    pub failover: Option<Failover>,
    pub services: Vec<NodeName>,
    /// The time without progress after which a wait ends.
    pub patience: Duration,
    /// The longest time by which an output may follow the commit of its input's offset.
    pub output_delay: Duration,
}

/// Where an application delivers its results.
#[derive(Clone)]
pub enum Output {
    /// Topics on the tested cluster, each with this many partitions.
    Topics(Vec<String>, i32),
    /// Topics that the application creates on the cluster at `bootstrap`.
    Mirrored { topics: Vec<String>, bootstrap: String },
    /// An external store, which the cluster's query prints.
    Store,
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
    pub(super) const fn mode(&self) -> Mode {
        match (&self.input, &self.output) {
            (None, _) => Mode::Source,
            (_, Output::Topics(..)) => Mode::Processor,
            (_, Output::Mirrored { .. }) => Mode::Mirror,
            (_, Output::Store) => Mode::Sink,
        }
    }

    pub(super) fn failover_group(&self) -> Option<&str> {
        self.failover.as_ref()?.group.as_deref()
    }
}

impl Output {
    pub(super) const fn is_store(&self) -> bool {
        matches!(self, Self::Store)
    }

    pub(super) fn topics(&self) -> &[String] {
        match self {
            Self::Topics(topics, _) | Self::Mirrored { topics, .. } => topics,
            Self::Store => &[],
        }
    }

    pub(super) fn bootstrap(&self) -> Option<&str> {
        match self {
            Self::Mirrored { bootstrap, .. } => Some(bootstrap),
            Self::Topics(..) | Self::Store => None,
        }
    }
}

impl IdRule {
    /// Returns the ids in `text`, without surrounding whitespace.
    pub fn ids_in(&self, text: &str) -> Vec<String> {
        let ids = (self.extract)(text);
        let ids = ids.iter().map(|id| id.trim());
        ids.filter(|id| (1..=MAX_ID_BYTES).contains(&id.len())).map(str::to_owned).collect()
    }

    /// Returns the part of `record` that has the ids. Invalid UTF-8 is replaced, so that a regular
    /// expression can find an id in a binary format.
    pub(super) fn text_of(&self, record: &Record) -> String {
        let bytes = match &self.part {
            RecordPart::Key => record.key.as_ref(),
            RecordPart::Value => record.value.as_ref(),
            RecordPart::Header(name) => {
                let mut headers = record.headers.iter();
                headers.find(|(key, _)| key.as_str() == name).and_then(|(_, value)| value.as_ref())
            }
        };
        bytes.map(|bytes| String::from_utf8_lossy(bytes).into_owned()).unwrap_or_default()
    }
}
