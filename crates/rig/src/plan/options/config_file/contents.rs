//! What a config file says, whatever its format is.

use cluster::Role;

use super::source::Location;

/// Configs that a broker's file has at least one of, and a client's file never.
const BROKER_ONLY: &str = "listeners advertised.listeners node.id broker.id process.roles log.dirs \
    log.dir zookeeper.connect controller.quorum.voters controller.quorum.bootstrap.servers";

#[derive(Default)]
pub(super) struct Contents {
    pub(super) sections: Vec<Section>,
    /// The entries that do not configure the recipient in the original deployment either.
    pub(super) skipped: Vec<Skipped>,
    pub(super) notes: Vec<String>,
    /// True if the format shows that the sections are brokers.
    pub(super) has_brokers: bool,
    /// True if the sections only extend the services of another compose file.
    pub(super) is_fragment: bool,
    /// The files that were read because a service mounts them.
    pub(super) mounted: Vec<String>,
    /// The replication factor of the topic that it describes.
    pub(super) replicas: Option<u32>,
}

impl Contents {
    /// Returns true if the sections are nodes, and not just some of their configs.
    pub(super) fn describes_nodes(&self) -> bool {
        let mut properties = self.sections.iter().flat_map(|it| &it.properties);
        let is_of_broker = |it: &Property| BROKER_ONLY.split(' ').any(|name| name == it.name);
        self.has_brokers || properties.any(is_of_broker)
    }
}

/// The properties of one node, topic or client. Later ones take precedence.
pub(super) struct Section {
    /// Empty if the format has only one section.
    pub(super) name: String,
    /// `Combined` also stands for a broker with `ZooKeeper`, a topic and a client.
    pub(super) role: Role,
    pub(super) properties: Vec<Property>,
    /// Describes a further source of its configs, which was not read.
    pub(super) unread: Option<String>,
}

impl Section {
    pub(super) fn new(name: String, properties: Vec<Property>) -> Self {
        let role =
            match properties.iter().rfind(|it| it.name == "process.roles").map(|it| &it.value) {
                None => Role::Combined,
                Some(Value::Text(roles)) => {
                    let has = |role| roles.split(',').any(|it| it.trim() == role);
                    match (has("broker"), has("controller")) {
                        (true, true) => Role::Combined,
                        (false, true) => Role::Controller,
                        // A node with unknown roles does not stand for the controllers.
                        (_, false) => Role::Broker,
                    }
                }
                Some(Value::Unknown(_)) => Role::Broker,
            };
        Self { name, role, properties, unread: None }
    }
}

pub(super) struct Property {
    pub(super) at: Location,
    pub(super) name: String,
    pub(super) value: Value,
    /// Where the value is from, if its line has only a reference.
    pub(super) origin: Option<String>,
}

pub(super) enum Value {
    Text(String),
    /// The reason why the value is not known.
    Unknown(&'static str),
}

impl Value {
    pub(super) const EMPTY: Self = Self::Unknown("it has no value");
}

pub(super) struct Skipped {
    pub(super) at: Location,
    /// `None` if the name may be a fragment of a credential.
    pub(super) name: Option<String>,
    pub(super) reason: &'static str,
}
