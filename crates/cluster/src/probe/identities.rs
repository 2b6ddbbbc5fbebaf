//! Translates between the rig's node names and the IDs that brokers choose for themselves.
//!
//! Most brokers take the ID that the rig gives them, and then nothing is registered. Others derive
//! it from their address, or share one. Those are recognized by the host that they advertise. The
//! table belongs to the process, because probes get only responses and node specs.

use std::collections::BTreeSet;
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use kafka_protocol::messages::BrokerId;

use crate::nodes::node::NodeName;

static REGISTERED: RwLock<Identities> =
    RwLock::new(Identities { brokers: Vec::new(), has_standbys: false });

/// A broker as it describes itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) name: NodeName,
    pub(crate) host: String,
    pub(crate) id: i32,
}

#[derive(Debug, Default)]
pub(crate) struct Identities {
    /// Empty if all have the rig's IDs.
    brokers: Vec<Identity>,
    /// True if a healthy broker may serve no client. Only its host then identifies it.
    pub(super) has_standbys: bool,
}

/// Replaces the table with the brokers of a new cluster.
pub(crate) fn register(brokers: Vec<Identity>, has_standbys: bool) {
    let identities =
        if has_standbys { Identities { brokers, has_standbys } } else { Identities::new(brokers) };
    *REGISTERED.write().unwrap_or_else(PoisonError::into_inner) = identities;
}

pub(crate) fn registered() -> RwLockReadGuard<'static, Identities> {
    REGISTERED.read().unwrap_or_else(PoisonError::into_inner)
}

/// Converts a broker ID to a node name. Returns `None` for Kafka's "no node" ID, -1.
pub(super) fn name_of(id: BrokerId) -> Option<NodeName> {
    registered().name_of(id, None)
}

/// Returns the ID by which requests refer to `node`.
pub(crate) fn id_of(node: NodeName) -> i32 {
    registered().id_of(node)
}

impl Identities {
    pub(super) fn new(mut brokers: Vec<Identity>) -> Self {
        if brokers.iter().all(|it| u32::try_from(it.id) == Ok(it.name.id())) {
            brokers.clear();
        }
        Self { brokers, has_standbys: false }
    }

    /// Returns the broker that a response means by `id`, which it may list at `host`. Without a
    /// host, an ID that several brokers share means none of them.
    pub(super) fn name_of(&self, id: BrokerId, host: Option<&str>) -> Option<NodeName> {
        if self.brokers.is_empty() {
            return u32::try_from(id.0).ok().map(NodeName::new);
        }
        let at_host = self.brokers.iter().find(|it| Some(it.host.as_str()) == host);
        let mut with_id = self.brokers.iter().filter(|it| it.id == id.0);
        at_host.or(with_id.next().filter(|_| with_id.next().is_none())).map(|it| it.name)
    }

    fn id_of(&self, node: NodeName) -> i32 {
        let found = self.brokers.iter().find(|it| it.name == node);
        found.map_or(i32::try_from(node.id()).unwrap_or(i32::MAX), |it| it.id)
    }

    /// Returns true if two brokers have the same ID, so that no response can list both.
    pub(super) fn are_shared(&self) -> bool {
        self.brokers.iter().map(|it| it.id).collect::<BTreeSet<_>>().len() < self.brokers.len()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Returns n1 and n2 with these IDs, on the hosts `h1` and `h2`.
    pub(in crate::probe) fn with_ids(ids: [i32; 2]) -> Identities {
        let broker =
            |(number, id)| Identity { name: NodeName::new(number), host: format!("h{number}"), id };
        Identities::new((1_u32..).zip(ids).map(broker).collect())
    }

    #[test]
    fn own_ids_are_translated_in_both_directions() {
        let (hashed, n2) = (with_ids([907, 1]), NodeName::new(2));
        assert_eq!((hashed.name_of(BrokerId(1), None), hashed.id_of(n2)), (Some(n2), 1));
        assert_eq!(hashed.name_of(BrokerId(2), None), None);
        assert!(!hashed.are_shared());
    }

    #[test]
    fn shared_id_needs_a_host() {
        let shared = with_ids([111, 111]);
        assert_eq!(shared.name_of(BrokerId(111), Some("h2")), Some(NodeName::new(2)));
        assert_eq!(shared.name_of(BrokerId(111), None), None);
        assert!(shared.are_shared());
    }

    #[test]
    fn ids_of_the_rig_need_no_table() {
        let own = with_ids([1, 2]);
        assert_eq!(own.name_of(BrokerId(0), Some("h1")), Some(NodeName::new(0)));
        assert_eq!(own.name_of(BrokerId(-1), None), None);
    }
}
