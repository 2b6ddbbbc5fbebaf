//! Former names of items in this module and in the `wire` crate.

pub use wire::requests::topic_name;
pub use wire::versions::METADATA as METADATA_VERSIONS;

pub use super::client::send_once as ask;
pub use super::configs::effective_configs as effective_settings;
pub use super::view::partition_view as glance;

#[deprecated(note = "use `wire::Connection`")]
pub type Dialogue = wire::Connection;
#[deprecated(note = "use `BrokerMetadata`")]
pub type BrokerAnswer = super::view::BrokerMetadata;
#[deprecated(note = "use `EffectiveConfig`")]
pub type Setting = super::configs::EffectiveConfig;

pub(crate) mod crate_root {
    pub use wire::requests::{
        delete_records, reassignment, set_broker_config as broker_setting,
        set_topic_config as topic_setting,
    };
    pub use wire::versions::DELETE_RECORDS as DELETE_RECORDS_VERSIONS;
}

pub mod fetches {
    use history::Key;
    use kafka_protocol::messages::FetchRequest;
    pub use wire::requests::{CONSUMER, NO_EPOCH, NO_EPOCH as ANY_EPOCH};
    use wire::requests::{FetchPosition, fetch};
    pub use wire::versions::FETCH as VERSIONS;

    use crate::probe::client::target;

    /// One partition of a Fetch request.
    #[derive(Clone, Copy, Debug)]
    pub struct Asked<'a> {
        /// The partition.
        pub key: &'a Key,
        /// The current leader epoch, or [`ANY_EPOCH`].
        pub leader_epoch: i32,
        /// The fetch offset.
        pub from: i64,
        /// The last fetched epoch, or [`NO_EPOCH`].
        pub last_epoch: i32,
    }

    #[deprecated(note = "use `wire::requests::fetch`")]
    pub fn request<'a>(
        partitions: impl IntoIterator<Item = Asked<'a>>,
        partition_max_bytes: i32,
        max_bytes: i32,
    ) -> FetchRequest {
        let positions =
            partitions.into_iter().filter_map(|Asked { key, leader_epoch, from, last_epoch }| {
                let target = target(key, leader_epoch)?;
                Some(FetchPosition { target, offset: from, last_fetched_epoch: last_epoch })
            });
        fetch(&positions.collect::<Vec<_>>(), partition_max_bytes).with_max_bytes(max_bytes)
    }
}
