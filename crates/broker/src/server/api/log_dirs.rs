//! `DescribeLogDirs`: the replicas on this node's disk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use kafka_protocol::messages::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, TopicName, describe_log_dirs_request,
};
use kafka_protocol::protocol::StrBytes;
use nix::sys::statvfs::statvfs;

use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, handled_by};
use crate::server::services::NodeServices;
use crate::wire::field::{Request, array, int32s, string};

pub(in crate::server) static DESCRIBE_LOG_DIRS: ServedApi = ServedApi::by_brokers(
    (1, 4),
    Request::of::<DescribeLogDirsRequest>(&[array("topics")
        .nullable()
        .of::<describe_log_dirs_request::DescribableLogDirTopic>(
        &[string("topic"), int32s("partitions")],
    )]),
    handled_by!(handle),
);

async fn handle(
    request: DescribeLogDirsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> DescribeLogDirsResponse {
    let replicas = match &request.topics {
        None => services.replicas.all(),
        Some(topics) => {
            let named = topics
                .iter()
                .flat_map(|it| it.partitions.iter().map(|index| (it.topic.as_str(), *index)));
            let named: BTreeSet<_> = named.collect();
            named
                .into_iter()
                .filter_map(|(topic, index)| services.replicas.by_name(topic, index))
                .collect()
        }
    };
    let mut topics: BTreeMap<String, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
    for replica in replicas {
        topics.entry(replica.topic.to_string()).or_default().push(
            DescribeLogDirsPartition::default()
                .with_partition_index(replica.id.index)
                .with_partition_size(i64::try_from(replica.log_bytes()).unwrap_or(i64::MAX)),
        );
    }
    let dir = &services.config.log_dir;
    let (total, usable) = statvfs(dir).map_or((-1, -1), |disk| {
        let bytes = |blocks: u64| {
            i64::try_from(blocks.saturating_mul(disk.fragment_size())).unwrap_or(i64::MAX)
        };
        (bytes(disk.blocks()), bytes(disk.blocks_available()))
    });
    let topics = topics.into_iter().map(|(name, partitions)| {
        DescribeLogDirsTopic::default()
            .with_name(TopicName(StrBytes::from_string(name)))
            .with_partitions(partitions)
    });
    DescribeLogDirsResponse::default().with_results(vec![
        DescribeLogDirsResult::default()
            .with_log_dir(StrBytes::from_string(dir.display().to_string()))
            .with_topics(topics.collect())
            .with_total_bytes(total)
            .with_usable_bytes(usable),
    ])
}
