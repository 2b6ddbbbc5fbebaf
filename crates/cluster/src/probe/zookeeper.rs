//! Finds the controller of a cluster in ZooKeeper mode.
//!
//! Only there does Metadata name the controller: a KRaft broker names a random broker. The modes
//! are distinguished by `LeaderAndIsr`, which only brokers in ZooKeeper mode serve.

use std::time::Duration;

use futures_util::future::join_all;
use wire::{Pool, requests};

use super::client::{observer_address, request_timeout};
use super::identities::name_of;
use super::versions;
use crate::nodes::node::{NodeName, NodeSpec};

const LEADER_AND_ISR: i16 = 4;
const MAX_QUERIED: usize = 3;

/// Returns the controller that most of the responding brokers name, since an isolated one may be
/// outdated.
pub(super) async fn controller(nodes: &[NodeSpec], timeout: Duration) -> Option<NodeName> {
    let has_controllers = nodes.iter().any(|node| node.role.is_controller());
    let brokers = nodes.iter().filter(|_| !has_controllers).take(MAX_QUERIED);
    let named = join_all(brokers.map(|broker| named_by(broker, timeout))).await;
    let named: Vec<NodeName> = named.into_iter().flatten().collect();
    let votes = |node: &NodeName| named.iter().filter(|other| *other == node).count();
    named.iter().copied().find(|node| 2 * votes(node) > named.len())
}

async fn named_by(broker: &NodeSpec, timeout: Duration) -> Option<NodeName> {
    let address = observer_address(broker);
    let exchange = async {
        let mut connection = Pool::shared().lease(&address).await?;
        if connection.supported_versions(LEADER_AND_ISR).is_none() {
            return Ok(None);
        }
        let metadata = connection.send(versions::METADATA, &requests::metadata(&[])).await?;
        Ok(name_of(metadata.controller_id))
    };
    request_timeout(timeout).run(&address, exchange).await.ok()?
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use kafka_protocol::messages::{ApiKey, MetadataResponse};
    use wire::mock::MockBroker;

    use super::*;

    #[tokio::test]
    async fn controller_needs_a_majority_of_brokers_in_zookeeper_mode() {
        for (api, named, expected) in [
            (LEADER_AND_ISR, [1, 7, 7], Some(7)),
            (LEADER_AND_ISR, [1, 7, -1], None),
            (ApiKey::DescribeQuorum as i16, [7, 7, 7], None),
        ] {
            let (mut brokers, mut nodes) = (Vec::new(), Vec::new());
            for (id, controller) in (1..).zip(named) {
                let metadata = MetadataResponse::default().with_controller_id(controller.into());
                let broker = MockBroker::start(move |request| request.reply(&metadata));
                let apis = [(api, 1), (ApiKey::Metadata as i16, 7)];
                let broker = broker.await.unwrap().advertising(&apis);
                nodes.push(NodeSpec::external(NodeName::new(id), broker.address(), Path::new("")));
                brokers.push(broker);
            }
            let found = controller(&nodes, Duration::from_secs(600)).await;
            assert_eq!(found.map(NodeName::id), expected);
        }
    }
}
