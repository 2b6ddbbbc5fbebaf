//! Selects messages by their API.

use std::fmt;
use std::str::FromStr;

use kafka_protocol::messages::ApiKey;

use crate::nodes::node::CONTROLLER_PORT;
use crate::shared::text::suggestions::nearest;

/// The API key of the in-repo broker's metadata quorum, which is outside Kafka's range.
const HIGHWATER_QUORUM: i16 = 0x7000;
/// The APIs with which KRaft elects a leader and replicates its log.
const KRAFT: [ApiKey; 5] = [
    ApiKey::Vote,
    ApiKey::BeginQuorumEpoch,
    ApiKey::EndQuorumEpoch,
    ApiKey::Fetch,
    ApiKey::FetchSnapshot,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Api {
    Any,
    /// Elections and replication of the metadata log, in either system.
    Quorum,
    Key(ApiKey),
    /// The HTTP method with this [key](method_key).
    Method(i16),
}

/// The key of a service's messages that only `any` selects. Like those of [`METHODS`], it is
/// negative and so outside Kafka's range.
pub(super) const OTHER_KEY: i16 = -1;
const METHODS: [(&str, i16); 6] =
    [("GET", -2), ("HEAD", -3), ("PUT", -4), ("POST", -5), ("PATCH", -6), ("DELETE", -7)];

/// Returns the key that stands for an HTTP method in rules.
pub(super) fn method_key(method: &str) -> Option<i16> {
    METHODS.into_iter().find(|(name, _)| *name == method).map(|(_, key)| key)
}

impl Api {
    /// Returns the narrowest selector for a message with API `key` on a connection to `port`.
    pub(super) fn of(key: i16, port: u16) -> Option<Self> {
        let is_replication = [HIGHWATER_QUORUM, ApiKey::Fetch as i16].contains(&key);
        if is_replication && Self::Quorum.matches(key, port) {
            return Some(Self::Quorum);
        }
        ApiKey::try_from(key).ok().map(Self::Key)
    }

    /// Returns true for a message with API `key` on a connection to `port`.
    pub(super) fn matches(self, key: i16, port: u16) -> bool {
        match self {
            Self::Any => true,
            Self::Quorum => {
                let is_kraft = KRAFT.iter().any(|api| *api as i16 == key);
                key == HIGHWATER_QUORUM || (is_kraft && port == CONTROLLER_PORT)
            }
            Self::Key(api) => api as i16 == key,
            Self::Method(method) => method == key,
        }
    }
}

impl fmt::Display for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("any"),
            Self::Quorum => f.write_str("quorum"),
            Self::Key(api) => write!(f, "{api:?}"),
            Self::Method(key) => {
                f.write_str(METHODS.into_iter().find(|it| it.1 == *key).map_or("", |it| it.0))
            }
        }
    }
}

impl FromStr for Api {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        find_named(ApiKey::iter().map(Self::Key).chain([Self::Any, Self::Quorum]), text, "API")
    }
}

/// Finds the item that displays as `text`. There are too many to list them in the error.
pub(super) fn find_named<T: fmt::Display>(
    all: impl Iterator<Item = T>,
    text: &str,
    what: &str,
) -> Result<T, String> {
    let mut names = Vec::new();
    for item in all {
        match item.to_string() {
            name if name == text => return Ok(item),
            name => names.push(name),
        }
    }
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    Err(match nearest(text, &names) {
        Some(name) => format!("unknown {what} `{text}`; did you mean `{name}`?"),
        None => format!("unknown {what} `{text}`; use its name in Kafka's protocol guide"),
    })
}
