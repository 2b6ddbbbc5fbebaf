//! Resolves a program's names, selectors and labels. All tracks share one scope.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use cluster::NodeName;
use cluster::deadline::Deadline;
use cluster::probe::{CoordinatorKind, View, coordinator};
use serde_json::{Value, json};

use crate::nodes::selector::{Names, Selector};
use crate::nodes::situation::Situation;
use crate::nodes::target::auxiliary_nodes;
use crate::program::step::DEFAULT_TIMEOUT;
use crate::program::step_error::StepError;
use crate::runner::NemesisRunner;

const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// A selector resolver that holds a program's `let` bindings.
pub struct Scope<'a> {
    runner: &'a NemesisRunner,
    names: RefCell<Names>,
    /// Skip nodes that do not respond promptly, at the risk of missing a leader.
    is_quick: bool,
}

impl<'a> Scope<'a> {
    pub(super) fn new(runner: &'a NemesisRunner, is_quick: bool) -> Self {
        let all = runner.auxiliary();
        let names = all.iter().copied().chain([NodeName::ALL_INSTANCES]);
        let names = names.map(|name| (name.to_string(), auxiliary_nodes(name, &all)));
        let names = names.filter(|(_, nodes)| !nodes.is_empty()).collect();
        Self { runner, names: RefCell::new(names), is_quick }
    }

    pub(super) fn names(&self) -> Names {
        self.names.borrow().clone()
    }

    pub(super) fn bind_one(&self, name: &str, nodes: BTreeSet<NodeName>) {
        self.names.borrow_mut().insert(name.to_owned(), nodes);
    }

    /// Binds a single name to all `nodes`, or several names to one node each.
    pub(super) fn bind(&self, names: &[String], nodes: Vec<NodeName>) -> Result<Value, StepError> {
        let found = json!(nodes);
        match (names, nodes.len()) {
            ([name], _) => self.bind_one(name, nodes.into_iter().collect()),
            (_, count) if count == names.len() => {
                names.iter().zip(nodes).for_each(|(name, node)| self.bind_one(name, [node].into()));
            }
            (_, count) => {
                let reason = format!("cannot bind {} names to {count} nodes", names.len());
                return Err(StepError(reason));
            }
        }
        Ok(found)
    }

    /// Binds `name` to the coordinator of `id`, once it has one.
    pub(super) async fn bind_coordinator(
        &self,
        name: &str,
        kind: CoordinatorKind,
        id: &str,
    ) -> Result<Value, StepError> {
        let deadline = Deadline::after(DEFAULT_TIMEOUT);
        while deadline.expiry().is_none() {
            if let Some(node) = coordinator(self.runner.cluster().nodes(), kind, id).await {
                self.bind_one(name, [node].into());
                return Ok(json!([node]));
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
        Err(StepError(format!("{id} has no coordinator")))
    }

    /// Returns the ID of the active fault with this step label.
    pub fn fault(&self, label: &str) -> Result<u64, StepError> {
        self.runner.by_label(label).map_err(StepError)
    }

    pub async fn nodes(&self, who: &[Selector]) -> Result<BTreeSet<NodeName>, StepError> {
        Ok(self.in_order(who).await?.into_iter().collect())
    }

    /// Resolves the selectors of a `let` step. Followers are in the order in which the controller would
    /// elect them, so that steps can name the next leader wherever the system has placed the replicas.
    pub(super) async fn to_bind(&self, who: &[Selector]) -> Result<Vec<NodeName>, StepError> {
        let [followers @ Selector::Followers(key)] = who else {
            return Ok(self.nodes(who).await?.into_iter().collect());
        };
        let situation = self.situation(true).await;
        let nodes = followers.nodes(&situation, &self.names.borrow()).map_err(StepError)?;
        let replicas = situation.keys.get(key).into_iter().flat_map(|it| &it.replicas);
        Ok(replicas.copied().filter(|it| nodes.contains(it)).collect())
    }

    /// Resolves selectors, preserving their order.
    pub async fn in_order(&self, who: &[Selector]) -> Result<Vec<NodeName>, StepError> {
        let situation = self.situation(who.iter().any(Selector::depends_on_view)).await;
        let mut nodes = Vec::new();
        for one in who {
            nodes.extend(one.nodes(&situation, &self.names.borrow()).map_err(StepError)?);
        }
        Ok(nodes)
    }

    /// Returns a snapshot of the nodes. If `query_metadata` is set, also queries the brokers for
    /// partition leaders and the active controller.
    pub(super) async fn situation(&self, query_metadata: bool) -> Situation {
        let cluster = self.runner.cluster();
        let view = match (query_metadata, self.is_quick) {
            (false, _) => View::default(),
            (true, true) => cluster.quick_view().await,
            (true, false) => cluster.view().await,
        };
        self.runner.describe(view)
    }
}
