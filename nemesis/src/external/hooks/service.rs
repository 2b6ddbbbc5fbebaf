//! Completes a heal once the fault's nodes serve again.
//!
//! A heal has two parts. The first undoes the fault, and the second waits for its nodes. A node that
//! exits meanwhile is started again: a restarted broker does so while `ZooKeeper` has its old session.
//!
//! Invariants:
//! - A fault leaves the journal only after both parts. Both can be repeated, so the journal does not
//!   tell them apart.
//! - No heal waits while another fault is active, because that fault may keep the node from serving,
//!   and its own heal must not be delayed. The heal of the last fault waits for all.
//! - No node is started while a fault holds it down, or may be about to.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use cluster::deadline::Deadline;
use cluster::{NodeName, check_listening, check_serving, security};
use futures_util::future::{join_all, select_ok};
use history::Effect;
use tokio::time::sleep;
use tracing::{info, warn};

use super::awaited::Undone;
use super::executor::{HookError, Hooks, Injector};
use super::injection::Node;
use super::journal::{Pending, Service};
use crate::external::pods::recovery::READY_TIMEOUT;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The shortest time between two starts of a node.
const START_INTERVAL: Duration = Duration::from_secs(3);
/// A shorter wait is not announced.
const QUIET_TIME: Duration = Duration::from_secs(10);
/// Covers a `ZooKeeper` session and two starts of Kafka.
const CONTAINER_TIMEOUT: Duration = Duration::from_secs(90);

impl Hooks {
    /// Waits for the nodes of all undone faults, unless another fault is active. Returns the faults
    /// whose time has run out, which stay in the journal.
    pub(super) async fn await_service(&self) -> Vec<(Pending, HookError)> {
        let (deadline, mut is_announced) = (Deadline::after(self.service_timeout()), false);
        loop {
            if self.has_unhealed_fault() {
                return Vec::new();
            }
            let (waited, has_expired) = (deadline.elapsed(), deadline.expiry().is_some());
            let waiting = self.check_awaited().await;
            // A fault gets its time only once, however often a run repeats its heal.
            let has_failed = |pending: &Pending| self.failed_heals().contains_key(&pending.number);
            if has_expired || waiting.iter().all(|(pending, _)| has_failed(pending)) {
                for (pending, error) in &waiting {
                    self.failed_heals().insert(pending.number, error.to_string());
                }
                return waiting;
            }
            if waited >= QUIET_TIME && !std::mem::replace(&mut is_announced, true) {
                let seconds = deadline.budget().as_secs();
                for (Pending { injection, .. }, error) in &waiting {
                    info!(target: "nemesis", "waiting up to {seconds} s to heal {injection}: {error}");
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Completes the heals that could not wait, while other faults are active. Cancel safe.
    pub(super) async fn follow_awaited(&self) -> Infallible {
        loop {
            if self.has_unhealed_fault() {
                self.check_awaited().await;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns true if the heal of an active fault is still to come.
    fn has_unhealed_fault(&self) -> bool {
        self.active().iter().any(|it| !self.failed_heals().contains_key(&it.number))
    }

    fn service_timeout(&self) -> Duration {
        let of_run = self.journal().service().recovery_limit_ms;
        Duration::from_millis(of_run).max(match &self.injector {
            Injector::File { file, .. } => {
                let faults = self.awaited.faults();
                let hooks = faults.values().filter_map(|it| file.hook(it.pending.injection.fault));
                hooks.map(|hook| file.timeout(hook)).max().unwrap_or_default()
            }
            Injector::Pods(_) => READY_TIMEOUT,
            Injector::Project(_) => CONTAINER_TIMEOUT,
        })
    }

    /// Removes the faults whose nodes serve from the journal, and returns the others.
    async fn check_awaited(&self) -> Vec<(Pending, HookError)> {
        let _checking = self.awaited.checking.lock().await;
        let mut faults: Vec<_> =
            self.awaited.faults().values().map(|it| it.pending.clone()).collect();
        faults.sort_by_key(Pending::rank);
        let nodes = faults.iter().flat_map(|it| it.injection.nodes()).map(|it| (it.name, it));
        let nodes: BTreeMap<NodeName, &Node> = nodes.collect();
        let checks = nodes.values().map(|it| async { (it.name, self.check_node(it).await) });
        let results: BTreeMap<_, _> = join_all(checks).await.into_iter().collect();
        let mut waiting = Vec::new();
        for pending in &faults {
            let problem = pending.injection.nodes().find_map(|&Node { name: node, .. }| {
                let reason = results.get(&node)?.clone().err()?;
                Some(match self.awaited.repeats_of(pending.number) {
                    0 => HookError::NotServing { node, reason },
                    repeats => HookError::KeepsExiting { node, starts: repeats + 1 },
                })
            });
            let result = match problem {
                Some(problem) => self.start_if_down(pending).await.and(Err(problem)),
                None => self.complete(pending),
            };
            waiting.extend(result.err().map(|error| (pending.clone(), error)));
        }
        waiting
    }

    async fn check_node(&self, node: &Node) -> Result<(), String> {
        let Service { brokers, controllers, security_protocol, .. } =
            self.journal().service().clone();
        // Only its hook can reach a dedicated controller whose address is unknown.
        let Some(endpoint) = node.endpoint.as_ref().or_else(|| controllers.get(&node.name)) else {
            return Ok(());
        };
        let direct = match &self.injector {
            // The rig starts no node that it has not stopped, so waiting cannot help.
            Injector::Project(faults) if Box::pin(faults.project.has_lost(node.name)).await => {
                return Ok(());
            }
            Injector::Project(faults) => Box::pin(faults.project.direct_addresses(endpoint)).await,
            Injector::File { .. } | Injector::Pods(_) => Ok(Vec::new()),
        };
        let (addresses, brokers) = match direct.map_err(|error| error.to_string())? {
            direct if direct.is_empty() => (vec![endpoint.clone()], brokers),
            // This process cannot resolve the names of the other brokers either.
            direct => (direct, Vec::new()),
        };
        let has_metadata =
            node.endpoint.is_some() && security_protocol == security::current().protocol();
        let (name, brokers) = (node.name, &brokers);
        let checks = addresses.into_iter().map(|address| {
            Box::pin(async move {
                if has_metadata {
                    check_serving(name, &address, brokers).await
                } else {
                    check_listening(&address).await
                }
            })
        });
        select_ok(checks).await.map(drop)
    }

    /// Undoes `pending` again if its node has exited since.
    async fn start_if_down(&self, pending: &Pending) -> Result<(), HookError> {
        let is_due = |it: &Undone| it.started_at.elapsed() >= START_INTERVAL;
        if !self.awaited.faults().get(&pending.number).is_some_and(is_due) {
            return Ok(());
        }
        let _changing = self.awaited.changing.write().await;
        let (injection, node) = (&pending.injection, pending.injection.node.name);
        if self.is_down(node) || !self.has_exited(pending).await? {
            return Ok(());
        }
        let repeats = self.awaited.repeats_of(pending.number);
        if repeats == 0 {
            warn!(target: "nemesis", "{node} has exited after the heal of {injection}; starting it until it serves");
        }
        self.awaited.repeats().insert(pending.number, repeats + 1);
        self.awaited.add(pending);
        self.undo(pending).await.map(drop)
    }

    /// Returns true if the node of `pending` is down, and the heal would start it.
    async fn has_exited(&self, pending: &Pending) -> Result<bool, HookError> {
        let has_effect = |effect| pending.injection.fault.has_effect(effect);
        match &self.injector {
            Injector::File { .. } if has_effect(Effect::Crash) || has_effect(Effect::Shutdown) => {
                let (hook, invoker) = self.prepare(&pending.injection)?;
                Ok(invoker.run(&hook.verify, &invoker.deadline(hook), drop).await.is_ok())
            }
            Injector::Project(faults) => Ok(Box::pin(faults.has_exited(pending)).await?),
            // The kubelet starts the containers of pods.
            Injector::File { .. } | Injector::Pods(_) => Ok(false),
        }
    }

    pub(super) fn complete(&self, pending: &Pending) -> Result<(), HookError> {
        self.excuse_targets();
        self.journal().healed(pending.number)?;
        if let (Injector::Project(faults), None) = (&self.injector, &pending.injection.peer) {
            faults.project.release(pending.injection.node.name);
        }
        self.awaited.faults().remove(&pending.number);
        self.failed_heals().remove(&pending.number);
        Ok(())
    }
}
