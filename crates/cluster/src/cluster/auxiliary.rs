//! The instances and services of an application, which run beside the cluster's nodes.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;

use super::Cluster;
use crate::auxiliary::node::AuxiliaryNode;
use crate::backend::{BackendError, Output};
use crate::nodes::node::NodeName;

/// Timeout for each step of the startup of an application's instances.
const INSTANCE_TIMEOUT: Duration = Duration::from_secs(120);

impl Cluster {
    /// Returns the instances and the services.
    pub fn auxiliary(&self) -> &[AuxiliaryNode] {
        self.auxiliary.all()
    }

    /// Starts the services `names`, and waits until they are ready and set up. `timeout` applies to
    /// each step.
    pub async fn start_services(
        &self,
        names: &BTreeSet<NodeName>,
        timeout: Duration,
    ) -> Result<(), BackendError> {
        // A broker must find the proxies, or its first connections would bypass them for good.
        let brokers: BTreeSet<_> = self.broker_services().map(|it| it.name).collect();
        for stage in [names - &brokers, names & &brokers] {
            let is_due = |name| stage.contains(&name);
            let started = self.auxiliary.bring_up(|it| names.contains(&it), is_due, timeout).await;
            started.inspect_err(|_| self.has_failed_service.store(true, Ordering::Relaxed))?;
            // An earlier proxy would make a service appear ready.
            for service in self.auxiliary().iter().filter(|it| stage.contains(&it.name)) {
                self.proxy_service(service).await?;
            }
        }
        Ok(())
    }

    async fn proxy_service(&self, service: &AuxiliaryNode) -> Result<(), BackendError> {
        let nodes = self.nodes.iter().map(|it| (it.address.into(), it.name));
        let brokers = self.broker_services().map(|it| (it.address.into(), it.name));
        self.proxies
            .install_for_service(&self.backend, service, nodes.chain(brokers).collect())
            .await
    }

    /// Returns the services that are brokers.
    pub fn broker_services(&self) -> impl Iterator<Item = &AuxiliaryNode> {
        self.auxiliary().iter().filter(|node| node.definition().broker)
    }

    /// Waits until a broker has used a service in another way than its `protocol` declares.
    pub async fn protocol_mismatch(&self) -> String {
        self.proxies.protocol_mismatch().await
    }

    /// Returns true if a service did not start, which says nothing about the brokers.
    pub fn has_failed_service(&self) -> bool {
        self.has_failed_service.load(Ordering::Relaxed)
    }

    pub async fn start_instances(&self) -> Result<(), BackendError> {
        self.auxiliary.bring_up(NodeName::is_instance, |_| true, INSTANCE_TIMEOUT).await
    }

    /// Kills the instances. Neither the supervisor nor a heal restarts them.
    pub async fn stop_instances(&self) -> Result<(), BackendError> {
        let mut kills = Vec::new();
        for node in self.auxiliary().iter().filter(|node| node.name.is_instance()) {
            kills.push(self.auxiliary.retire(node.name));
        }
        join_all(kills).await.into_iter().collect()
    }

    /// Resumes or starts an auxiliary node that a fault has left paused or down.
    pub async fn restore_auxiliary(&self, node: NodeName) -> Result<(), BackendError> {
        self.auxiliary.restore(node).await
    }

    /// Restarts each auxiliary node that exits by itself, after reporting its exit code to
    /// `on_exit`. Runs until it is dropped.
    pub async fn supervise(&self, on_exit: &(dyn Fn(NodeName, i32) + Sync)) {
        self.auxiliary.supervise(on_exit).await;
    }

    /// Runs the declared query, from an address that no fault affects.
    ///
    /// # Errors
    /// Kills it and fails if it exceeds `timeout` or the limit on its output.
    pub async fn run_query(&self, timeout: Duration) -> Result<Output, BackendError> {
        self.auxiliary.run_query(timeout).await
    }

    /// Fills in the placeholders of the application's file.
    pub fn expand(&self, text: &str) -> String {
        self.auxiliary.expand(text)
    }
}
