//! Resolves a scenario's names and selectors to nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::deadline::Deadline;
use cluster::probe::{CoordinatorKind, View, coordinator};
use cluster::{Cluster, NodeName};
use nemesis::{Leadership, Names, Selector, Situation};
use serde_json::{Value, json};

use super::step::DEFAULT_TIMEOUT;
use super::step_error::StepError;

const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// A selector resolver that holds a scenario's `let` bindings.
pub(crate) struct NodeNames<'a> {
    cluster: &'a Cluster,
    names: Names,
    is_quick: bool,
}

impl<'a> NodeNames<'a> {
    pub(crate) fn new(cluster: &'a Cluster) -> Self {
        Self { cluster, names: Names::new(), is_quick: false }
    }

    /// Skips nodes that do not respond promptly, at the risk of missing a leader. Intended for
    /// steps that may fail.
    pub(super) const fn quick(mut self) -> Self {
        self.is_quick = true;
        self
    }

    /// Returns the `let` bindings.
    pub(crate) const fn names(&self) -> &Names {
        &self.names
    }

    /// Binds a single name to all `nodes`, or several names to one node each.
    pub(super) fn name(
        &mut self,
        names: &[String],
        nodes: BTreeSet<NodeName>,
    ) -> Result<(), StepError> {
        if let [name] = names {
            self.names.insert(name.clone(), nodes);
            return Ok(());
        }
        if names.len() != nodes.len() {
            return Err(StepError(format!(
                "cannot bind {} names to {} nodes",
                names.len(),
                nodes.len()
            )));
        }
        for (name, node) in names.iter().zip(nodes) {
            self.names.insert(name.clone(), BTreeSet::from([node]));
        }
        Ok(())
    }

    /// Binds `name` to the coordinator of `id`, once it has one.
    pub(super) async fn name_coordinator(
        &mut self,
        name: &str,
        kind: CoordinatorKind,
        id: &str,
    ) -> Result<Value, StepError> {
        let deadline = Deadline::after(DEFAULT_TIMEOUT);
        while deadline.expiry().is_none() {
            if let Some(node) = coordinator(self.cluster.nodes(), kind, id).await {
                self.names.insert(name.to_owned(), [node].into());
                return Ok(json!([node]));
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
        Err(StepError(format!("{id} has no coordinator")))
    }

    pub(super) async fn nodes(&self, who: &[Selector]) -> Result<BTreeSet<NodeName>, StepError> {
        Ok(self.in_order(who).await?.into_iter().collect())
    }

    /// Resolves selectors, preserving their order.
    pub(super) async fn in_order(&self, who: &[Selector]) -> Result<Vec<NodeName>, StepError> {
        let situation = self.situation(who.iter().any(Selector::depends_on_view)).await;
        let mut nodes = Vec::new();
        for one in who {
            nodes.extend(one.nodes(&situation, &self.names).map_err(StepError)?);
        }
        Ok(nodes)
    }

    /// Returns a snapshot of the nodes. If `query_metadata` is set, also queries the brokers for partition
    /// leaders and the active controller.
    pub(crate) async fn situation(&self, query_metadata: bool) -> Situation {
        let view = match (query_metadata, self.is_quick) {
            (false, _) => View::default(),
            (true, true) => self.cluster.quick_view().await,
            (true, false) => self.cluster.view().await,
        };
        let leadership = |seen: cluster::probe::PartitionView| Leadership {
            leader: seen.leader,
            replicas: seen.replicas,
        };
        Situation {
            nodes: self.cluster.nodes().iter().map(|node| (node.name, node.role)).collect(),
            alive: self.cluster.nodes().iter().map(|node| node.name).collect(),
            controller: view.controller,
            keys: view.keys.into_iter().map(|(key, seen)| (key, leadership(seen))).collect(),
        }
    }
}
