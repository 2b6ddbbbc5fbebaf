//! The `application` event: observations of a user's application and of its topics.
//!
//! A run records, in this order:
//!
//! 1. `declared`;
//! 2. `sending`, `sent`, `reported`, `offsets` and `records`, while the application runs;
//! 3. `settled`, after the faults and the wait for the application;
//! 4. for a mirror's failover, more inputs, `disaster`, another `settled`, and `translated`;
//! 5. the final read of each input and output: `records` with `is_final`, and then `read`.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::run::wait::Timing;

pub(crate) const APPLICATION: &str = "application";

/// What an application does with records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// Consumes input topics and produces to output topics.
    Processor,
    /// Consumes input topics and writes to an external store.
    Sink,
    /// Produces to output topics, and reports the ids that it considers written.
    Source,
    /// A processor whose output topics are on another cluster.
    Mirror,
}

/// The number of outputs that an application promises for each input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Guarantee {
    AtLeastOnce,
    AtMostOnce,
    ExactlyOnce,
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl fmt::Display for Guarantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The application under test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Declaration {
    pub mode: Mode,
    pub guarantee: Guarantee,
    /// True if the inputs of one partition and key must first appear in an output in their order.
    #[serde(default)]
    pub ordered: bool,
    /// Every output partition, such as `out-0`, as far as they are known at the start.
    #[serde(default)]
    pub outputs: Vec<String>,
    /// The node names of the instances.
    pub instances: Vec<String>,
    /// The node names of the application's services, such as a mirror's target cluster.
    #[serde(default)]
    pub services: Vec<String>,
    /// True if the run is to end with the loss of a mirror's source cluster.
    #[serde(default)]
    pub failover: bool,
}

/// Where records are stored.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Location {
    /// A partition of an input topic, such as `orders-0`.
    Input(String),
    /// A partition of an output topic.
    Output(String),
    /// The external store of a sink.
    Store,
}

/// The result of sending an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SendResult {
    /// The record was acknowledged at this offset, with acks=all.
    Ok(i64),
    /// The record was definitely not written.
    Fail,
    /// The outcome is indeterminate.
    Info,
}

/// The value of an `application` event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "did", rename_all = "kebab-case")]
pub enum ApplicationValue {
    /// Recorded once, before all others.
    Declared(Declaration),
    /// An input is about to be sent. Ids are unique within the run.
    Sending { id: String, key: String, partition: String },
    /// The completion of `Sending`.
    Sent { id: String, result: SendResult },
    /// An instance of a source considers these ids written.
    Reported { instance: String, ids: Vec<String> },
    /// A sample of a consumer group of the application, recorded when it differs from the last.
    Offsets {
        group: String,
        /// Committed offsets by input partition. Partitions without one are absent.
        offsets: BTreeMap<String, i64>,
        /// The instance that each input partition is assigned to, where known.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        owners: BTreeMap<String, String>,
    },
    /// Records that were read with `read_committed`, in offset order.
    Records {
        location: Location,
        /// True for a part of the final read, which starts at the beginning. False for the outputs
        /// that have appeared since the last such event.
        #[serde(default)]
        is_final: bool,
        /// The offset, or the row in a store, and the id if one was found. A record with several
        /// ids has an entry for each.
        records: Vec<(i64, Option<String>)>,
    },
    /// The end of a final read.
    Read {
        location: Location,
        /// The log start offset. 0 for a store.
        #[serde(default)]
        log_start: i64,
        /// Why the read did not reach the high watermark, or why the query failed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error: Option<String>,
    },
    /// The end of a wait for the application to process its remaining inputs.
    Settled(Settled),
    /// Every broker of a mirror's source cluster was killed. None restarts while the mirror runs.
    Disaster,
    /// The offset at which a consumer group would resume on a mirror's target cluster.
    Translated(Translated),
}

/// The end of the wait for an application.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settled {
    /// The deadline restarts whenever an output or a higher committed offset appears. `expiry` is
    /// `Elapsed` if the application was idle for `budget_ms`, and `None` if it had finished
    /// before that, or the run was interrupted.
    #[serde(flatten)]
    pub timing: Timing,
    /// The last lines of each instance's log.
    pub logs: BTreeMap<String, String>,
    /// The instances and services that were not running, each with its state, such as `exited with
    /// code 1`.
    pub exited: BTreeMap<String, String>,
}

/// A consumer group's position in one partition on both clusters of a mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Translated {
    pub group: String,
    /// The partition on the source cluster.
    pub input: String,
    /// The highest offset that the group tried to commit there.
    pub committed: i64,
    /// The partition on the target cluster.
    pub output: String,
    /// The group's offset there, if it has one.
    pub offset: Option<i64>,
}
