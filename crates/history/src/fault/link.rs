//! The network links that faults act on.

use std::fmt;

use serde::{Deserialize, Serialize, Serializer};

const CLIENTS: &str = "clients";

/// The source or destination of traffic, stored as its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(from = "String")]
pub enum LinkEnd {
    /// A node of the cluster or of an application.
    Node(String),
    /// All clients of the workloads.
    Clients,
}

impl LinkEnd {
    pub fn as_str(&self) -> &str {
        self.node().unwrap_or(CLIENTS)
    }

    pub fn node(&self) -> Option<&str> {
        match self {
            Self::Node(name) => Some(name),
            Self::Clients => None,
        }
    }
}

impl From<String> for LinkEnd {
    fn from(name: String) -> Self {
        if name == CLIENTS { Self::Clients } else { Self::Node(name) }
    }
}

impl Serialize for LinkEnd {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(self.as_str())
    }
}

/// A directed link, stored as `n1->n2`, or as `n1->n2:brokers` for one listener.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub struct Link {
    pub from: LinkEnd,
    pub to: LinkEnd,
    /// `None` means all traffic.
    pub listener: Option<String>,
}

impl Link {
    /// Returns the ends that are nodes.
    pub fn nodes(&self) -> impl Iterator<Item = &str> {
        [&self.from, &self.to].into_iter().filter_map(LinkEnd::node)
    }

    pub fn involves_clients(&self) -> bool {
        self.from == LinkEnd::Clients || self.to == LinkEnd::Clients
    }
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}->{}", self.from.as_str(), self.to.as_str())?;
        self.listener.iter().try_for_each(|listener| write!(f, ":{listener}"))
    }
}

impl TryFrom<String> for Link {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let (from, to) = text.split_once("->").ok_or_else(|| format!("`{text}` is not a link"))?;
        let (to, listener) =
            to.split_once(':').map_or((to, None), |(to, it)| (to, Some(it.into())));
        Ok(Self { from: from.to_owned().into(), to: to.to_owned().into(), listener })
    }
}

impl Serialize for Link {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_name_means_the_clients() {
        for (text, nodes) in [
            ("n1->n2:brokers", &["n1", "n2"][..]),
            ("clients->n1", &["n1"]),
            ("n1->clients", &["n1"]),
            ("clients-db->n1", &["clients-db", "n1"]),
        ] {
            let link = Link::try_from(text.to_owned()).unwrap();
            assert_eq!(link.nodes().collect::<Vec<_>>(), nodes);
            assert_eq!(link.involves_clients(), nodes.len() == 1);
            assert_eq!(link.to_string(), text);
        }
    }
}
