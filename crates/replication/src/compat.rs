//! Deprecated aliases that keep the paths of renamed items compiling.
//!
//! Each module here is re-exported by the module that used to define its items.

use crate::controller::ClusterState;
use crate::controller::election::PartitionChangeBuilder;
use crate::metadata::Record;
use crate::partition::{
    AlterPartitionError, AlterPartitionOk, Brokers, Effects, IsrProposal, Leader,
};
use crate::types::{Millis, NodeId};

pub(crate) mod root {
    pub mod epochs {
        #[deprecated(note = "use `leader_epoch_cache::EpochEnd`")]
        pub type EpochEnd = crate::leader_epoch_cache::EpochEnd;
        #[deprecated(note = "use `leader_epoch_cache::EpochStart`")]
        pub type EpochStart = crate::leader_epoch_cache::EpochStart;
        #[deprecated(note = "use `leader_epoch_cache::LeaderEpochCache`")]
        pub type LeaderEpochs = crate::leader_epoch_cache::LeaderEpochCache;
    }
}

pub(crate) mod controller {
    #[deprecated(note = "use `ClusterState`")]
    pub type World<'a> = crate::controller::ClusterState<'a>;
}

pub(crate) mod alter_partition {
    #[deprecated(note = "use `IsrChangeRequest`")]
    pub type Asked = crate::controller::alter_partition::IsrChangeRequest;
}

pub(crate) mod election {
    #[deprecated(note = "use `PartitionChangeBuilder`")]
    pub type Wanted<'a> = crate::controller::election::PartitionChangeBuilder<'a>;
}

impl PartitionChangeBuilder<'_> {
    #[doc(hidden)]
    #[deprecated(note = "use `build`")]
    pub fn record(self, cluster: ClusterState<'_>) -> Option<Record> {
        self.build(cluster)
    }
}

impl Leader {
    #[doc(hidden)]
    #[deprecated(note = "use `on_response`")]
    pub fn answered(
        &mut self,
        proposal: &IsrProposal,
        response: Result<AlterPartitionOk, AlterPartitionError>,
        now: Millis,
        brokers: &impl Brokers,
    ) -> Effects {
        self.on_response(proposal, response, now, brokers)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `has_current_broker_epoch`")]
    pub fn is_in_known_life(&self, id: NodeId, brokers: &impl Brokers) -> bool {
        self.has_current_broker_epoch(id, brokers)
    }
}
