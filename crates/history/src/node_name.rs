//! The names of a cluster's nodes, and of the auxiliary nodes on its network.

use std::fmt;

use serde::{Deserialize, Serialize};

const MAX_SERVICE_CHARS: usize = 15;

/// `n1`, `n2`, … The number is the node's id in the cluster.
///
/// Auxiliary nodes are not members of the cluster and have no id. They are an application's
/// instances `app1`, `app2`, … and the services, such as `service-db`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct NodeName(Kind);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Kind {
    Member(u32),
    AllInstances,
    Instance(u32),
    /// The name, padded with zeros.
    Service([u8; MAX_SERVICE_CHARS]),
    Query,
}

impl NodeName {
    /// `app`, which stands for every instance in steps and targets.
    pub const ALL_INSTANCES: Self = Self(Kind::AllInstances);
    /// The auxiliary node that runs the rig's queries. No fault can name it.
    pub const QUERY: Self = Self(Kind::Query);

    /// Creates the name for a node id. The rig numbers its own nodes from 1.
    pub const fn new(id: u32) -> Self {
        Self(Kind::Member(id))
    }

    /// Creates the name of an application's instance. They are numbered from 1.
    pub const fn instance(number: u32) -> Self {
        Self(Kind::Instance(number))
    }

    /// Creates the name of the node that runs the service `name`.
    pub fn service(name: &str) -> Result<Self, String> {
        let is_legal = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if name.len() > MAX_SERVICE_CHARS
            || !name.starts_with(|c: char| c.is_ascii_lowercase())
            || !name.chars().all(is_legal)
        {
            return Err(format!(
                "invalid service name `{name}`: use up to {MAX_SERVICE_CHARS} lowercase letters, \
                 digits and `-`, starting with a letter"
            ));
        }
        let mut padded = [0; MAX_SERVICE_CHARS];
        padded[..name.len()].copy_from_slice(name.as_bytes());
        Ok(Self(Kind::Service(padded)))
    }

    /// Returns the node's `node.id` (`broker.id`). For an auxiliary node, returns `u32::MAX`, which
    /// no broker can have.
    pub const fn id(self) -> u32 {
        match self.0 {
            Kind::Member(id) => id,
            _ => u32::MAX,
        }
    }

    pub const fn is_auxiliary(self) -> bool {
        !matches!(self.0, Kind::Member(_))
    }

    pub const fn is_instance(self) -> bool {
        matches!(self.0, Kind::Instance(_))
    }

    /// Returns the name of the service that the node runs, if it runs one.
    pub fn service_name(&self) -> Option<&str> {
        let Kind::Service(padded) = &self.0 else { return None };
        Some(str::from_utf8(padded).ok()?.trim_end_matches('\0'))
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Kind::Member(id) => write!(f, "n{id}"),
            Kind::AllInstances => f.write_str("app"),
            Kind::Instance(number) => write!(f, "app{number}"),
            Kind::Service(_) => write!(f, "service-{}", self.service_name().unwrap_or_default()),
            Kind::Query => f.write_str("query"),
        }
    }
}

impl From<NodeName> for String {
    fn from(name: NodeName) -> Self {
        name.to_string()
    }
}

impl TryFrom<String> for NodeName {
    type Error = String;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let number = |prefix: &str| text.strip_prefix(prefix)?.parse().ok();
        (number("n").map(Self::new))
            .or_else(|| number("app").map(Self::instance))
            .or_else(|| (text == "app").then_some(Self::ALL_INSTANCES))
            .or_else(|| Self::service(text.strip_prefix("service-")?).ok())
            .ok_or_else(|| format!("`{text}` is not a node name; expected n1, n2, …"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_and_only_members_have_an_id() {
        for text in ["n0", "app", "app12", "service-db", "service-schema-registry"] {
            let name = NodeName::try_from(text.to_owned()).unwrap();
            assert_eq!(name.to_string(), text);
            assert_eq!(name.id() == u32::MAX, text != "n0");
        }
        for text in ["query", "apple", "service-", "service-DB", "service-schema-registry2"] {
            assert!(NodeName::try_from(text.to_owned()).is_err(), "{text}");
        }
    }
}
