//! The proxies that intercept individual messages, and their rules.

use history::IsrChangeValue;
use tokio::sync::mpsc::UnboundedReceiver;

use super::Cluster;
use crate::backend::BackendError;
use crate::faults::relay::produce_errors::ProduceErrors;
use crate::faults::relay::{ClientRules, ProxyRule, Stopped, Traffic};

impl Cluster {
    /// Installs proxies between the nodes so that individual messages can be intercepted. Call it
    /// before the first start.
    ///
    /// # Errors
    /// Returns [`BackendError::Unsupported`] if the backend cannot proxy traffic.
    pub async fn give_relays(&mut self) -> Result<(), BackendError> {
        self.proxies.install(Traffic::Nodes, &self.backend, &self.nodes, &[]).await
    }

    /// Installs proxies between clients and brokers. Call it before any client connects.
    ///
    /// # Errors
    /// Returns [`BackendError::Unsupported`] if the backend cannot proxy traffic.
    pub async fn install_client_proxies(&mut self) -> Result<(), BackendError> {
        self.proxies
            .install(Traffic::Clients, &self.backend, &self.nodes, self.auxiliary.all())
            .await
    }

    pub(crate) fn client_entry_port(&self) -> u16 {
        self.proxies.client_entry_port()
    }

    /// Returns the interception rules for client connections. Fails if they are not proxied.
    pub fn client_rules(&self) -> Result<&ClientRules, BackendError> {
        self.proxies.rules(Traffic::Clients)
    }

    /// Returns the collector of Produce errors, which sees only proxied client connections.
    pub fn produce_errors(&self) -> &ProduceErrors {
        self.proxies.produce_errors()
    }

    /// Subscribes to the controller's responses to ISR changes. Supports one subscriber. Returns
    /// `None` if no proxies are installed.
    pub fn isr_changes(&self) -> Option<UnboundedReceiver<IsrChangeValue>> {
        self.proxies.isr_changes()
    }

    /// Like [`Cluster::intercept`], with any action.
    pub fn add_node_rule(&self, id: u64, rule: ProxyRule) -> Result<(), BackendError> {
        self.proxies.rules_for(&rule)?.insert(id, rule);
        Ok(())
    }

    /// Returns the number of messages that rule `id` has intercepted. Fails if no proxies are
    /// installed.
    pub fn intercepted(&self, id: u64) -> Result<Stopped, BackendError> {
        Ok(self.client_rules().or_else(|_| self.proxies.node_rules())?.counters(id))
    }

    /// Removes rule `id` and returns the number of messages it intercepted. Fails if no proxies are
    /// installed.
    pub fn let_through(&self, id: u64) -> Result<Stopped, BackendError> {
        let rules = self.proxies.node_rules()?;
        rules.deactivate(id);
        Ok(rules.counters(id))
    }
}
