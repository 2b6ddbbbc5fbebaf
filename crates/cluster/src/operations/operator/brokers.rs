//! Decommissions a broker, and assigns replicas to its successor.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use futures_util::future::select_ok;
use history::Key;
use history::fault::FaultEvent;
use history::operator::OperatorValue;
use kafka_protocol::ResponseError;
use wire::{requests, versions};

use super::handle::{Operator, REQUEST_TIMEOUT, TIMEOUT_MS};
use crate::backend::Signal;
use crate::nodes::node::{NodeName, Role};
use crate::operations::admin::{reassign_all, unregister_broker};
use crate::probe::client::send;
use crate::probe::identities::id_of;
use crate::probe::{BrokerMetadata, all_partitions};
use crate::shared::deadline::Deadline;

/// The reassignments that take every replica off one broker.
#[derive(Clone, Debug)]
pub struct Evacuation {
    node: NodeName,
    /// The replicas of each partition, before and after.
    moves: BTreeMap<Key, [Vec<NodeName>; 2]>,
}

impl Evacuation {
    fn new(node: NodeName, metadata: &BrokerMetadata) -> Self {
        let mut evacuation = Self { node, moves: BTreeMap::new() };
        evacuation.extend(metadata);
        evacuation
    }

    /// Plans a move for each partition that is on the broker, and returns their targets. The other
    /// brokers replace it in turn, and a partition that is on all of them shrinks.
    fn extend(&mut self, metadata: &BrokerMetadata) -> BTreeMap<Key, Vec<NodeName>> {
        let node = self.node;
        let hosted = metadata.keys.iter().filter(|(_, it)| it.replicas.contains(&node));
        let moves = hosted.enumerate().map(|(turn, (key, partition))| {
            let before = &partition.replicas;
            let spare = metadata.brokers.iter().filter(|it| !before.contains(it)).cycle().nth(turn);
            let after = before.iter().filter_map(|it| if *it == node { spare } else { Some(it) });
            (key.clone(), [before.clone(), after.copied().collect()])
        });
        let moves = moves.collect();
        let targets = targets_of(&moves);
        self.moves.extend(moves);
        targets
    }

    /// Returns the former replicas of the partitions that no other client has reassigned since.
    fn reversal(&self, metadata: &BrokerMetadata) -> BTreeMap<Key, Vec<NodeName>> {
        let others = |replicas: &[NodeName]| -> BTreeSet<NodeName> {
            replicas.iter().copied().filter(|it| *it != self.node).collect()
        };
        let unchanged = self.moves.iter().filter(|(key, [_, after])| {
            metadata.keys.get(*key).is_some_and(|it| others(&it.replicas) == others(after))
        });
        unchanged.map(|(key, [before, _])| (key.clone(), before.clone())).collect()
    }
}

fn targets_of(moves: &BTreeMap<Key, [Vec<NodeName>; 2]>) -> BTreeMap<Key, Vec<NodeName>> {
    moves.iter().map(|(key, [_, after])| (key.clone(), after.clone())).collect()
}

impl Operator<'_> {
    /// Plans the evacuation of a running broker, which includes the internal topics.
    pub async fn plan_evacuation(self, node: NodeName) -> Result<Evacuation> {
        let spec = self.cluster.spec(node)?;
        ensure!(spec.role == Role::Broker, "it is a controller");
        let metadata = all_partitions(spec).await?;
        ensure!(metadata.brokers.iter().any(|it| *it != node), "no other broker is alive");
        Ok(Evacuation::new(node, &metadata))
    }

    /// Reassigns the broker's partitions, and waits until it has none. Returns their number.
    ///
    /// A topic that is created in the meantime, such as an internal one, is added to `evacuation`.
    pub async fn evacuate(self, evacuation: &mut Evacuation) -> Result<usize> {
        let (node, deadline) = (evacuation.node, Deadline::after(self.timeout));
        let mut targets = targets_of(&evacuation.moves);
        loop {
            let is_last = deadline.expiry().is_some();
            self.reassign(&targets).await?;
            let metadata = self.retry(|| Box::pin(self.check_moved(node, &targets))).await?;
            targets = evacuation.extend(&metadata);
            let Some(key) = targets.keys().next() else { return Ok(evacuation.moves.len()) };
            ensure!(!is_last, "it keeps getting new replicas, such as one of {key}");
        }
    }

    /// Stops and unregisters an evacuated broker. Returns the time of the acknowledgement.
    pub async fn retire(self, node: NodeName) -> Result<u64> {
        self.cluster.terminate(node, Signal::Term).await?;
        if let Err(error) = self.cluster.await_shutdown(node, &Deadline::after(self.timeout)).await
        {
            // Otherwise it could exit after the heal has found it running.
            self.cluster.kill(node).await?;
            bail!(error);
        }
        // A client may have assigned another replica to it in the meantime.
        self.cluster.await_out_of_sync(node, self.timeout).await.map_err(|it| anyhow!(it))?;
        unregister_broker(self.cluster.nodes(), node, self.timeout)
            .await
            .map_err(|it| anyhow!("{it}"))?;
        Ok(self.recorder.now_ns())
    }

    /// Records whether the controller would accept a replica on a retired broker. Metadata responses
    /// cannot show that, because they also omit a broker that is only fenced.
    pub async fn probe_registration(self, node: NodeName, since_ns: u64) -> Result<()> {
        ensure!(!self.cluster.backend().status(node).await?.is_alive(), "it is running");
        let brokers = self.metadata().await?.brokers;
        let other = brokers.into_iter().find(|it| *it != node).context("no broker is alive")?;
        let replicas = [other, node].map(id_of).to_vec();
        let topic = requests::new_assigned_topic("highwater-registration", &[replicas]);
        let request = requests::create_topics(vec![topic], TIMEOUT_MS).with_validate_only(true);
        let response =
            send(self.cluster.spec(other)?, versions::CREATE_TOPICS, &request, REQUEST_TIMEOUT);
        let code = response.await?.topics.first().map_or(-1, |it| it.error_code);
        if code != ResponseError::InvalidReplicaAssignment.code() {
            wire::check_code("CreateTopics", code)?;
        }
        let (node, accepts_replicas) = (node.to_string(), code == 0);
        self.record(OperatorValue::Unregistered { node, since_ns, accepts_replicas });
        Ok(())
    }

    /// Waits until the broker is unfenced, and starts to move its former replicas back. Returns
    /// their number. The wait for the cluster's recovery checks that they arrive.
    pub async fn repopulate(self, evacuation: &Evacuation) -> Result<usize> {
        let metadata = self.retry(|| Box::pin(self.own_metadata(evacuation.node))).await?;
        let targets = &evacuation.reversal(&metadata);
        self.reassign(targets).await?;
        // A later fault may rely on the replicas of internal topics, which that wait omits.
        let arrived = self.retry(|| Box::pin(self.check_in_sync(evacuation.node, targets))).await;
        if let Err(error) = arrived {
            tracing::warn!("{}: {error}", evacuation.node);
        }
        Ok(targets.len())
    }

    async fn reassign(self, targets: &BTreeMap<Key, Vec<NodeName>>) -> Result<()> {
        for (key, replicas) in targets {
            self.recorder.record(FaultEvent::reassignment(key.as_str(), replicas).into());
        }
        reassign_all(self.cluster.nodes(), targets, self.timeout)
            .await
            .map_err(|it| anyhow!("{it}"))
    }

    async fn check_moved(
        self,
        node: NodeName,
        targets: &BTreeMap<Key, Vec<NodeName>>,
    ) -> Result<BrokerMetadata> {
        let metadata = self.own_metadata(node).await?;
        let is_hosted =
            |key: &&Key| metadata.keys.get(*key).is_some_and(|it| it.replicas.contains(&node));
        if let Some(key) = targets.keys().find(is_hosted) {
            bail!("it still has a replica of {key}");
        }
        Ok(metadata)
    }

    async fn check_in_sync(
        self,
        node: NodeName,
        targets: &BTreeMap<Key, Vec<NodeName>>,
    ) -> Result<()> {
        let metadata = self.own_metadata(node).await?;
        let mut moved = metadata.keys.iter().filter(|(key, _)| targets.contains_key(*key));
        let lagging = moved.find(|(_, it)| !it.isr.contains(&node));
        lagging.map_or(Ok(()), |(key, _)| bail!("it is not in the ISR of {key}"))
    }

    async fn own_metadata(self, node: NodeName) -> Result<BrokerMetadata> {
        let metadata = all_partitions(self.cluster.spec(node)?).await?;
        ensure!(metadata.brokers.contains(&node), "it is fenced");
        Ok(metadata)
    }

    async fn metadata(self) -> Result<BrokerMetadata> {
        let brokers = self.cluster.nodes().iter().filter(|it| it.role.is_broker());
        let queries: Vec<_> = brokers.map(|it| Box::pin(all_partitions(it))).collect();
        Ok(select_ok(queries).await?.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::PartitionView;

    fn names(ids: &[u32]) -> Vec<NodeName> {
        ids.iter().copied().map(NodeName::new).collect()
    }

    fn metadata(partitions: &[&[u32]]) -> BrokerMetadata {
        let view = |ids| PartitionView { replicas: names(ids), ..PartitionView::default() };
        let keys = (0..).zip(partitions).map(|(index, &ids)| (Key::new("t", index), view(ids)));
        BrokerMetadata { brokers: names(&[1, 2, 3]).into_iter().collect(), keys: keys.collect() }
    }

    #[test]
    fn evacuation_replaces_or_drops_the_broker_and_reverts_only_its_own_moves() {
        let plan = Evacuation::new(NodeName::new(1), &metadata(&[&[1], &[1], &[2, 1, 3], &[2]]));
        let targets: Vec<_> = plan.moves.values().map(|[_, after]| after.clone()).collect();
        assert_eq!(targets, [names(&[2]), names(&[3]), names(&[2, 3])]);
        // The first move is still in progress, and a client has overridden the second.
        let back = plan.reversal(&metadata(&[&[2, 1], &[2], &[2, 3], &[2]]));
        assert_eq!(back, [("t-0".into(), names(&[1])), ("t-2".into(), names(&[2, 1, 3]))].into());
    }

    #[test]
    fn partition_that_is_created_during_an_evacuation_moves_away_and_back() {
        let mut plan = Evacuation::new(NodeName::new(1), &metadata(&[&[1, 2]]));
        let targets = plan.extend(&metadata(&[&[3, 2], &[2, 1, 3]]));
        assert_eq!(targets, [("t-1".into(), names(&[2, 3]))].into());
        let evacuated = metadata(&[&[3, 2], &[2, 3]]);
        assert!(plan.extend(&evacuated).is_empty());
        let back = [("t-0".into(), names(&[1, 2])), ("t-1".into(), names(&[2, 1, 3]))];
        assert_eq!(plan.reversal(&evacuated), back.into());
    }
}
