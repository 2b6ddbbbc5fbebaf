//! Blocks of producer ids.

use crate::controller::{ClusterState, ControllerError, ErrorKind};
use crate::metadata::Record;
use crate::types::{BrokerEpoch, NodeId};

/// Number of producer ids in a block.
const BLOCK: i64 = 1000;

/// A range of producer ids allocated to a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Block {
    pub first: i64,
    pub len: i32,
}

/// Allocates the next block of producer ids to `broker`.
///
/// # Errors
///
/// `STALE_BROKER_EPOCH` if `epoch` is not the broker's current epoch.
pub fn allocate(
    cluster: ClusterState<'_>,
    broker: NodeId,
    epoch: BrokerEpoch,
) -> Result<(Vec<Record>, Block), ControllerError> {
    if cluster.image.broker(broker).map(|broker| broker.epoch) != Some(epoch) {
        return Err(ControllerError::new(
            ErrorKind::StaleBrokerEpoch,
            format!("broker {broker} is not registered with epoch {epoch}"),
        ));
    }
    let first = cluster.image.next_producer_id();
    let record = Record::ProducerIds { broker, broker_epoch: epoch, next: first + BLOCK };
    Ok((vec![record], Block { first, len: 1000 }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::testing::Cluster;

    #[test]
    fn allocated_producer_id_blocks_do_not_overlap() {
        let mut cluster = Cluster::of(2);
        let mut firsts = Vec::new();
        for id in [1, 2, 1] {
            let epoch = cluster.image().broker(NodeId(id)).unwrap().epoch;
            let (records, block) = allocate(cluster.state(), NodeId(id), epoch).unwrap();
            cluster.apply(&records);
            firsts.push(block.first);
        }
        assert_eq!(firsts, [0, 1000, 2000]);
        assert!(allocate(cluster.state(), NodeId(1), BrokerEpoch(0)).is_err());
    }

    #[test]
    fn snapshot_preserves_next_producer_id() {
        use crate::metadata::Image;

        let mut cluster = Cluster::of(1);
        let epoch = cluster.image().broker(NodeId(1)).unwrap().epoch;
        let (records, _) = allocate(cluster.state(), NodeId(1), epoch).unwrap();
        cluster.apply(&records);
        let snapshot = serde_json::to_string(cluster.image()).unwrap();
        assert_eq!(serde_json::from_str::<Image>(&snapshot).unwrap().next_producer_id(), 1_000);
    }
}
