//! A fault that takes its targets from a built-in fault and applies them through hooks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use async_trait::async_trait;
use cluster::network::{Cut, Endpoint};
use cluster::responds;
use cluster::{Cluster, NodeName, NodeSpec};
use futures_util::future::join_all;
use history::fault::{Evidence, FaultTargets};
use serde::Deserialize as _;
use serde_json::{Value, json};
use thiserror::Error;
use tracing::{error, warn};

use super::excuses::Excuses;
use super::executor::{HookError, Hooks, Injector, evidence};
use super::file::parameters;
use super::injection::{Injection, Node};
use super::journal::Pending;
use crate::fault::Fault;
use crate::fault::outcome::{Outcome, Status, TargetResults};
use crate::faults::FaultKind;

/// The reason why a hook cannot create a network partition.
#[derive(Debug, Error, PartialEq, Eq)]
pub(super) enum UnsupportedCuts {
    #[error("a hook cannot block only the clients or one listener")]
    Listener,
    #[error("the hook isolates whole nodes; use ${{peer.host}} in it to block single links")]
    Links,
}

pub(crate) struct Hooked {
    hooks: Arc<Hooks>,
    id: u64,
    kind: FaultKind,
    targets: FaultTargets,
    /// The links to block, if the fault is a network partition.
    cuts: Option<BTreeSet<Cut>>,
    injected: BTreeSet<NodeName>,
}

impl Hooked {
    pub(crate) fn new(hooks: &Arc<Hooks>, id: u64, kind: FaultKind, built_in: &dyn Fault) -> Self {
        let targets = FaultTargets { hook: true, ..built_in.targets() };
        let cuts = built_in.cuts().cloned();
        Self { hooks: Arc::clone(hooks), id, kind, targets, cuts, injected: BTreeSet::new() }
    }

    fn injections(&self, cluster: &Cluster) -> Result<Vec<Injection>, UnsupportedCuts> {
        let node =
            |name| Node { name, endpoint: cluster.spec(name).ok().map(NodeSpec::client_endpoint) };
        // Hook files name parameters as the history does.
        let fields = json!(self.targets);
        let parameter = |name: &&str| Some(((*name).to_owned(), fields[name].as_i64()?));
        let on = |name| Injection {
            id: self.id,
            fault: self.kind,
            node: node(name),
            peer: None,
            parameters: parameters(self.kind).iter().filter_map(parameter).collect(),
        };
        let Some(cuts) = &self.cuts else {
            let nodes = Vec::<NodeName>::deserialize(&fields["nodes"]).unwrap_or_default();
            return Ok(nodes.into_iter().map(on).collect());
        };
        let links = cuts.iter().map(|cut| match *cut {
            Cut { from: Endpoint::Node(from), to: Endpoint::Node(to), plane: None } => {
                Ok(Injection { peer: Some(node(from)), ..on(to) })
            }
            _ => Err(UnsupportedCuts::Listener),
        });
        let links: Vec<Injection> = links.collect::<Result<_, _>>()?;
        if self.hooks.blocks_links(self.kind) {
            return Ok(links);
        }
        // The links may include a dedicated controller, which is not among the cluster's nodes.
        let linked = links.iter().map(|link| link.node.name);
        let nodes = cluster.nodes().iter().map(|node| node.name).chain(linked).collect();
        Ok(nodes_to_isolate(cuts, &nodes)?.into_iter().map(on).collect())
    }

    async fn inject_one(
        &self,
        cluster: &Cluster,
        injection: &Injection,
    ) -> Result<Value, HookError> {
        let evidence = self.hooks.inject(injection).await?;
        // Commands such as `docker network disconnect` block more than the links between brokers.
        let isolates = self.cuts.is_some() && injection.peer.is_none();
        match cluster.spec(injection.node.name) {
            Ok(node) if isolates && !responds(node).await => {
                warn!(target: "nemesis", "{injection} has cut off the clients too");
                Ok(Evidence { clients_cut: true, ..Evidence::default() }.with_details(evidence))
            }
            _ => Ok(evidence),
        }
    }

    /// Returns true if another fault holds the target, and so decides when it is healed.
    fn conflicts(&self, new: &Injection) -> bool {
        let is_same = |it: &Injection| it.fault == new.fault && it.target() == new.target();
        self.hooks.active().iter().any(|it| is_same(&it.injection))
            || (new.peer.is_none() && self.hooks.is_down(new.node.name))
    }
}

/// Returns nodes whose isolation blocks exactly `cuts`.
pub(super) fn nodes_to_isolate(
    cuts: &BTreeSet<Cut>,
    nodes: &BTreeSet<NodeName>,
) -> Result<Vec<NodeName>, UnsupportedCuts> {
    let (mut isolated, mut blocked) = (Vec::new(), BTreeSet::new());
    for &node in nodes {
        let peers = nodes.iter().filter(|peer| **peer != node);
        let links: BTreeSet<Cut> =
            peers.flat_map(|peer| Cut::both(Endpoint::Node(node), Endpoint::Node(*peer))).collect();
        if links.is_subset(cuts) && !links.is_subset(&blocked) {
            isolated.push(node);
            blocked.extend(links);
        }
    }
    (blocked == *cuts).then_some(isolated).ok_or(UnsupportedCuts::Links)
}

#[async_trait]
impl Fault for Hooked {
    fn targets(&self) -> FaultTargets {
        self.targets.clone()
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        if !self.hooks.failed_heals().is_empty() {
            return Outcome::skipped("an earlier fault could not be healed");
        }
        let (taken, free): (Vec<_>, Vec<_>) = match self.injections(cluster) {
            Ok(all) if all.is_empty() => return Outcome::skipped("the target selects nothing"),
            Ok(all) => all.into_iter().partition(|injection| self.conflicts(injection)),
            Err(error) => return Outcome::skipped(error.to_string()),
        };
        let is_active = !self.hooks.active().is_empty();
        if let Err(reason) = self.hooks.limits.check(cluster.nodes(), is_active).await {
            return Outcome::skipped(reason);
        }
        if self.hooks.limits.needs_health && !is_active {
            if let Err(reason) = self.hooks.require_visible_health(self.kind, cluster.nodes()).await
            {
                return Outcome::skipped(reason);
            }
            // The targets of earlier faults have recovered.
            *self.hooks.excuses() = Excuses::default();
        }
        if let Injector::Pods(pods) = &self.hooks.injector {
            let nodes = self.hooks.unhealed().iter().chain(&free).map(|it| it.node.name).collect();
            match pods.admit(&nodes, self.hooks.limits.needs_health && !is_active).await {
                Ok(impaired) if !is_active => self.hooks.excuse_pods(impaired),
                Ok(_) => {}
                Err(reason) => return Outcome::skipped(reason),
            }
        }
        if let Err(reason) = self.hooks.require_timely(self.id) {
            return Outcome::skipped(reason);
        }
        let _changing = self.hooks.awaited.changing.read().await;
        let mut results = TargetResults::default();
        for injection in &taken {
            results.add(&injection.target(), Err("another fault is active on it"));
        }
        // A subset of the links would be a different network partition.
        let needs_all = self.cuts.is_some();
        if taken.is_empty() || !needs_all {
            let outcomes = join_all(free.iter().map(|it| self.inject_one(cluster, it))).await;
            for (injection, outcome) in free.iter().zip(outcomes) {
                results.add(&injection.target(), outcome);
            }
        }
        let own = self.hooks.unhealed().into_iter().filter(|it| it.id == self.id);
        self.injected = own.map(|it| it.node.name).collect();
        let mut outcome = Outcome::of_injection(results, !self.injected.is_empty());
        if needs_all && outcome.status == Status::Installed && !outcome.problems.is_empty() {
            outcome.status = Status::Indeterminate;
        }
        outcome
    }

    async fn heal(&mut self, _: &Arc<Cluster>) -> Outcome {
        let mut pending = self.hooks.journal().pending();
        pending.retain(|it| {
            let is_due = self.injected.contains(&it.injection.node.name)
                || self.hooks.failed_heals().contains_key(&it.number);
            it.injection.id == self.id && is_due
        });
        pending.sort_by_key(Pending::rank);
        let (hooks, started_at) = (&self.hooks, Instant::now());
        let undone = join_all(pending.iter().map(|it| hooks.begin_heal(it))).await;
        let own = pending.into_iter().zip(undone).map(|(it, result)| (it.number, (it, result)));
        let mut outcomes: BTreeMap<_, _> = own.collect();
        // These include earlier faults, whose heals could not wait while this one was active.
        for (pending, error) in Box::pin(hooks.await_service()).await {
            outcomes.insert(pending.number, (pending, Err(error)));
        }
        let mut results = TargetResults::default();
        for (number, (Pending { injection, .. }, outcome)) in outcomes {
            if let Err(reason) = &outcome {
                error!(target: "nemesis", "cannot heal {injection}: {reason}; injecting no more faults");
            }
            let outcome = outcome.map(|mut details| {
                details["awaits_other_heals"] = hooks.awaited.contains(number).into();
                details["repeats"] = hooks.awaited.repeats_of(number).into();
                evidence(details, started_at)
            });
            results.add(&injection.target(), outcome);
        }
        Outcome::of_heal(results)
    }

    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        self.cuts.is_none().then_some(&mut self.injected)
    }
}
