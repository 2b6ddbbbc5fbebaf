//! Moves replicas between the log directories of a broker (KIP-113).

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use history::Key;
use history::operator::OperatorGoal;
use kafka_protocol::messages::DescribeLogDirsRequest;
use wire::log_dirs::{self, LogDirs};

use super::handle::{Operator, REQUEST_TIMEOUT};
use crate::nodes::node::NodeName;
use crate::probe::client::send;

impl Operator<'_> {
    /// Returns the next log directory for the broker's replica of `partition`, or for each replica.
    pub async fn plan_log_dir_moves(
        self,
        node: NodeName,
        partition: Option<&Key>,
    ) -> Result<BTreeMap<Key, String>> {
        let LogDirs { paths, replicas } = self.log_dirs(node).await?;
        let moves = replicas.iter().filter(|it| !it.is_future).map(|it| {
            (Key::new(&it.topic, it.partition), paths[(it.dir + 1) % paths.len()].clone())
        });
        let moves: BTreeMap<_, _> =
            moves.filter(|it| partition.is_none_or(|key| it.0 == *key)).collect();
        ensure!(!moves.is_empty(), "it has no such replica");
        Ok(moves)
    }

    /// Requests `moves`, and returns the number that the broker accepted.
    pub async fn start_log_dir_moves(
        self,
        node: NodeName,
        moves: &BTreeMap<Key, String>,
    ) -> Result<usize> {
        let moves = moves.iter().filter_map(|(key, path)| Some((key.split()?, path.as_str())));
        let request = log_dirs::alter(&moves.collect::<Vec<_>>());
        let response =
            send(self.cluster.spec(node)?, log_dirs::ALTER, &request, self.timeout).await?;
        let mut codes =
            response.results.iter().flat_map(|it| &it.partitions).map(|it| it.error_code);
        let accepted = codes.clone().filter(|code| *code == 0).count();
        if accepted == 0 {
            wire::check_code("AlterReplicaLogDirs", codes.next().unwrap_or(-1))?;
        }
        Ok(accepted)
    }

    /// Waits until no replica of `moves` is being copied. Returns the number at their destination.
    pub async fn await_log_dir_moves(
        self,
        node: NodeName,
        moves: &BTreeMap<Key, String>,
    ) -> Result<usize> {
        self.reach(OperatorGoal::LogDirMove, node, || Box::pin(self.count_arrivals(node, moves)))
            .await
    }

    async fn count_arrivals(self, node: NodeName, moves: &BTreeMap<Key, String>) -> Result<usize> {
        let (LogDirs { paths, replicas }, mut arrived) = (self.log_dirs(node).await?, 0);
        for replica in replicas {
            let key = Key::new(&replica.topic, replica.partition);
            if let Some(path) = moves.get(&key) {
                ensure!(!replica.is_future, "{key} still has a future replica");
                arrived += usize::from(*path == paths[replica.dir]);
            }
        }
        Ok(arrived)
    }

    async fn log_dirs(self, node: NodeName) -> Result<LogDirs> {
        let request = DescribeLogDirsRequest::default().with_topics(None);
        let response =
            send(self.cluster.spec(node)?, log_dirs::DESCRIBE, &request, REQUEST_TIMEOUT);
        Ok(LogDirs::read(response.await?)?)
    }
}
