//! The JSON-lines protocol between the rig and a client driver. `docs/reference/client-protocol.md`
//! specifies it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::time::Duration;

use history::lane::AckType;
use history::record_check::TimestampType;
use serde::{Deserialize, Serialize};
use wire::TopicPartition;

/// Changes only if existing drivers would break. New requests get a [`Feature`] instead.
pub(super) const VERSION: u32 = 1;

pub(super) type Config = BTreeMap<String, String>;

/// One line of the driver's stdin.
#[derive(Serialize)]
pub(super) struct Envelope<'a> {
    pub(super) id: u64,
    /// The producer or consumer, or 0 for the driver itself.
    pub(super) client: u64,
    #[serde(flatten)]
    pub(super) request: &'a Request<'a>,
}

/// Does not implement `Debug`, because configs contain credentials.
#[derive(Serialize)]
#[serde(tag = "op", rename_all = "kebab-case")]
pub(super) enum Request<'a> {
    Hello {
        protocol: u32,
    },
    OpenProducer {
        config: &'a Config,
    },
    OpenConsumer {
        config: &'a Config,
    },
    Send {
        topic: &'a str,
        partition: i32,
        key: Option<&'a str>,
        value: Option<&'a str>,
        headers: Headers,
        #[serde(skip_serializing_if = "Option::is_none")]
        timestamp: Option<i64>,
    },
    Assign {
        partitions: Vec<Partition>,
    },
    Subscribe {
        topics: &'a [&'a str],
        from_beginning: bool,
    },
    Poll {
        timeout_ms: u64,
        max_records: usize,
    },
    Commit {
        partitions: Vec<Partition>,
    },
    Committed {
        partitions: Vec<Partition>,
        timeout_ms: u64,
    },
    InitTransactions {
        timeout_ms: u64,
    },
    BeginTransaction,
    SendOffsets {
        consumer: u64,
        partitions: Vec<Partition>,
        timeout_ms: u64,
    },
    CommitTransaction {
        timeout_ms: u64,
    },
    AbortTransaction {
        timeout_ms: u64,
    },
    OpenShareConsumer {
        config: &'a Config,
        topic: &'a str,
    },
    Acquire {
        timeout_ms: u64,
    },
    Acknowledge {
        types: &'a [AckType],
        timeout_ms: u64,
    },
    Close,
}

impl Request<'_> {
    /// Returns the `op` field.
    pub(super) fn op(&self) -> String {
        serde_json::json!(self)["op"].as_str().unwrap_or_default().to_owned()
    }

    /// Returns how long the driver may wait by design, in addition to the response timeout.
    pub(super) const fn allowed_wait(&self) -> Duration {
        match self {
            // The driver's runtime may still be starting.
            Self::Hello { .. } => Duration::from_secs(15),
            // The first client loads the library.
            Self::OpenProducer { .. }
            | Self::OpenConsumer { .. }
            | Self::OpenShareConsumer { .. } => Duration::from_secs(45),
            Self::Poll { timeout_ms, .. } | Self::Committed { timeout_ms, .. } => {
                Duration::from_millis(*timeout_ms)
            }
            _ => Duration::ZERO,
        }
    }
}

/// The offset that assigns a partition from its log start, as in `ListOffsets`.
pub(super) const EARLIEST: i64 = -2;
/// The offset that assigns a partition from its end.
pub(super) const LATEST: i64 = -1;

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Partition {
    pub(super) topic: String,
    #[serde(rename = "partition")]
    pub(super) index: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) offset: Option<i64>,
}

impl Partition {
    pub(super) fn new((topic, index): &TopicPartition, offset: Option<i64>) -> Self {
        Self { topic: topic.clone(), index: *index, offset }
    }
}

/// One line of the driver's stdout. Lists may be null, which is how Go encodes an empty slice.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a JSON object")]
pub(super) struct Response {
    pub(super) id: u64,
    #[serde(rename = "type")]
    pub(super) status: Status,
    pub(super) error: Option<String>,
    /// The producer must be replaced.
    #[serde(default)]
    pub(super) fatal: bool,
    pub(super) driver: Option<Handshake>,
    /// The configs that a new client does not apply.
    pub(super) ignored: Option<Vec<String>>,
    pub(super) offset: Option<i64>,
    pub(super) records: Option<Vec<ConsumedRecord>>,
    pub(super) rebalances: Option<Vec<AssignmentChange>>,
    pub(super) partitions: Option<Vec<Partition>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Status {
    Ok,
    Fail,
    #[default]
    Info,
}

/// A driver's description of itself.
#[derive(Debug, Deserialize)]
pub(super) struct Handshake {
    pub(super) protocol: u32,
    pub(super) name: String,
    pub(super) version: String,
    pub(super) config_names: ConfigNames,
    pub(super) features: BTreeSet<Feature>,
}

/// The library whose config names a driver expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ConfigNames {
    Java,
    Librdkafka,
}

/// A set of requests that a driver implements.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Feature {
    Producer,
    Consumer,
    Transactions,
    /// Sends and polls carry whole records.
    Records,
    Share,
    /// A feature of a later release.
    #[serde(untagged)]
    Unknown(String),
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ConsumedRecord {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) value: Option<String>,
    pub(super) headers: Option<Headers>,
    pub(super) key: Option<String>,
    pub(super) timestamp: Option<i64>,
    pub(super) timestamp_type: Option<TimestampType>,
    pub(super) leader_epoch: Option<i32>,
    pub(super) delivery_count: Option<i16>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged, expecting = "headers as a list of pairs or an object of strings")]
pub(super) enum Headers {
    /// Names and values in order, with [`Feature::Records`].
    Pairs(Vec<(String, Option<String>)>),
    Object(BTreeMap<String, String>),
}

impl Headers {
    pub(super) fn into_pairs(self) -> Vec<(String, Option<String>)> {
        match self {
            Self::Pairs(pairs) => pairs,
            Self::Object(object) => {
                object.into_iter().map(|(name, value)| (name, Some(value))).collect()
            }
        }
    }
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum AssignmentChange {
    Assigned(Option<Vec<Partition>>),
    Revoked(Option<Vec<Partition>>),
}

#[derive(Debug, thiserror::Error)]
pub(super) enum InvalidResponse {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("`error` is required with `fail` and `info`, and not allowed with `ok`")]
    Error,
    #[error("only an `ok` response can have `records`")]
    Records,
    #[error("offset {0} is out of range")]
    Offset(i64),
}

impl Response {
    pub(super) fn parse(line: &[u8]) -> Result<Self, InvalidResponse> {
        /// Offsets above this lose precision in many JSON libraries.
        const MAX_OFFSET: i64 = 1 << 53;
        let mut json = Vec::with_capacity(line.len());
        encoding::reader(line).read_to_end(&mut json).map_err(serde_json::Error::io)?;
        let response: Self = serde_json::from_slice(&json)?;
        let is_ok = response.status == Status::Ok;
        let records = response.records.as_deref().unwrap_or_default();
        if is_ok == response.error.is_some() {
            return Err(InvalidResponse::Error);
        }
        if !is_ok && !records.is_empty() {
            return Err(InvalidResponse::Records);
        }
        // Libraries report the unknown offset of a send as a negative number.
        let sent = response.offset.filter(|offset| *offset >= 0);
        let mut offsets = records.iter().map(|record| record.offset).chain(sent);
        match offsets.find(|offset| !(0..MAX_OFFSET).contains(offset)) {
            Some(offset) => Err(InvalidResponse::Offset(offset)),
            None => Ok(response),
        }
    }

    /// Creates the response to a request that the driver did not answer.
    pub(super) fn missing(status: Status) -> Self {
        Self { status, error: Some("client-driver-failed".to_owned()), ..Self::default() }
    }
}
