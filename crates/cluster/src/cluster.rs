//! The rig's handle to a cluster: a system's nodes on a backend, and the network between them.

mod auxiliary;
mod health;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use history::internal::fault::{CrashedValue, Evidence};
use history::{IsrChangeValue, Key};
use serde_json::{Value, json};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::spawn_blocking;
use tracing::{debug, info, warn};
use wire::security::{HIDDEN, is_secret};

use crate::auxiliary::node::{AuxiliarySpec, SERVICE_PREFIX};
use crate::auxiliary::nodes::AuxiliaryNodes;
use crate::backend::{Backend, BackendError, Signal, Status};
use crate::config::node_secrets;
use crate::deadline::{hard_limit, watch_process};
use crate::external::unmanaged::Unmanaged;
use crate::file_calls::{AtCall, AwaitedCalls, CallMet, CutPower, Side};
use crate::network::Network;
use crate::node::{CLIENT_PORT, Launch, NodeName, NodeSpec, OBSERVER_PORT, Role};
use crate::node_logs::log_excerpt::excerpt;
use crate::relay::{ClientRules, Proxies, ProxyRule, Rule, Stopped, Traffic};
use crate::storage::corruption::Corruption;
use crate::storage::disk::{DiskFault, Disks};
use crate::system::{System, SystemError};

/// Timeout for a killed process to exit. Tearing down a large address space takes time.
pub const KILL_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for formatting a node's storage. Three JVMs may be starting at once on a busy host.
const FORMAT_TIMEOUT: Duration = Duration::from_secs(120);

/// A cluster under test.
pub struct Cluster {
    system: Box<dyn System>,
    backend: Arc<dyn Backend>,
    nodes: Vec<NodeSpec>,
    auxiliary: AuxiliaryNodes,
    network: Network,
    keys: Vec<Key>,
    /// The partitions that have replaced `keys`.
    later_keys: Mutex<Option<&'static [Key]>>,
    application_keys: OnceLock<Vec<Key>>,
    /// Held while a node starts, so that concurrent heals cannot start it twice.
    starting: tokio::sync::Mutex<()>,
    disks: Option<Arc<Disks>>,
    proxies: Proxies,
    pub(crate) upgrade: Option<UpgradeTarget>,
    /// Nodes that had a process killed externally, with a description of each incident.
    killed_by_others: Mutex<BTreeMap<NodeName, String>>,
    /// The position in each log before which the shortages have been taken.
    pub(crate) shortages_from: Mutex<BTreeMap<NodeName, u64>>,
}

/// The release to upgrade to, and the nodes that start with it.
pub(crate) struct UpgradeTarget {
    pub(crate) system: Box<dyn System>,
    pub(crate) nodes: Mutex<BTreeSet<NodeName>>,
}

impl Cluster {
    /// Creates the network and every node's files, without starting any node. Node directories go
    /// under `dir`, which must be absolute. `keys` are the partitions that [`Cluster::view`]
    /// reports.
    pub async fn create(
        system: Box<dyn System>,
        backend: Arc<dyn Backend>,
        roles: &[(NodeName, Role)],
        dir: &Path,
        keys: Vec<Key>,
    ) -> Result<Self, SystemError> {
        Self::create_with(system, backend, roles, Vec::new(), dir, keys).await
    }

    /// Like [`Cluster::create`], with auxiliary nodes on the same network.
    #[doc(hidden)]
    pub async fn create_with(
        mut system: Box<dyn System>,
        backend: Arc<dyn Backend>,
        roles: &[(NodeName, Role)],
        others: Vec<AuxiliarySpec>,
        dir: &Path,
        keys: Vec<Key>,
    ) -> Result<Self, SystemError> {
        let mut names: Vec<NodeName> = roles.iter().map(|(name, _)| *name).collect();
        names.extend(others.iter().map(|spec| spec.name));
        let (addresses, driver) = backend.create_network(&names).await?;
        let nodes: Vec<NodeSpec> = roles
            .iter()
            .zip(&addresses)
            .map(|((name, role), address)| NodeSpec {
                name: *name,
                role: *role,
                address: *address,
                dir: dir.join(name.to_string()),
            })
            .collect();
        let mut by_name: BTreeMap<_, _> = names.into_iter().zip(addresses.clone()).collect();
        by_name.remove(&NodeName::QUERY);
        let mut values = service_addresses(&by_name);
        system.set_service_addresses(&values);
        values.insert("driver".to_owned(), driver.to_string());
        values.insert("bootstrap".to_owned(), bootstrap_of(&nodes));
        let mut auxiliary = AuxiliaryNodes::empty(Arc::clone(&backend));
        for (spec, address) in others.into_iter().zip(addresses.into_iter().skip(roles.len())) {
            auxiliary.add(spec, address, dir, &values)?;
        }
        for node in &nodes {
            system.write_config(node, &nodes)?;
            if !system.has_observer_listener() {
                backend.redirect(node.name, OBSERVER_PORT, CLIENT_PORT).await?;
            }
        }
        let network = Network::new(Arc::clone(&backend), by_name, driver);
        let killed_by_others = Mutex::default();
        Ok(Self {
            system,
            backend,
            nodes,
            auxiliary,
            network,
            keys,
            later_keys: Mutex::default(),
            application_keys: OnceLock::new(),
            starting: tokio::sync::Mutex::default(),
            disks: None,
            proxies: Proxies::default(),
            upgrade: None,
            killed_by_others,
            shortages_from: Mutex::default(),
        })
    }

    /// Wraps running brokers from [`NodeSpec::external`]. They can be probed, but not controlled.
    pub fn external(system: Box<dyn System>, nodes: Vec<NodeSpec>, keys: Vec<Key>) -> Self {
        let backend: Arc<dyn Backend> = Arc::new(Unmanaged);
        let network = Network::new(Arc::clone(&backend), BTreeMap::new(), Ipv4Addr::LOCALHOST);
        let killed_by_others = Mutex::default();
        Self {
            system,
            auxiliary: AuxiliaryNodes::empty(Arc::clone(&backend)),
            backend,
            nodes,
            network,
            keys,
            later_keys: Mutex::default(),
            application_keys: OnceLock::new(),
            starting: tokio::sync::Mutex::default(),
            disks: None,
            proxies: Proxies::default(),
            upgrade: None,
            killed_by_others,
            shortages_from: Mutex::default(),
        }
    }

    pub fn is_external(&self) -> bool {
        self.nodes.iter().any(NodeSpec::is_external)
    }

    /// Gives every node a dedicated disk for power loss faults. If `slowed` is set, the disks also
    /// support latency injection. Call it before the first start.
    ///
    /// # Errors
    /// Fails if the backend or the host does not support dedicated disks.
    pub fn give_disks(&mut self, dir: &Path, slowed: bool) -> Result<(), BackendError> {
        self.backend.local_nodes()?;
        self.disks = Some(Arc::new(Disks::create(dir, &self.nodes, slowed)?));
        Ok(())
    }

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

    /// Returns the interception rules for client connections. Fails if they are not proxied.
    pub fn client_rules(&self) -> Result<&ClientRules, BackendError> {
        self.proxies.rules(Traffic::Clients)
    }

    /// Subscribes to the controller's responses to ISR changes. Supports one subscriber. Returns
    /// `None` if no proxies are installed.
    pub fn isr_changes(&self) -> Option<UnboundedReceiver<IsrChangeValue>> {
        self.proxies.isr_changes()
    }

    /// Adds an interception rule under `id`. Fails if no proxies are installed.
    pub fn intercept(&self, id: u64, rule: Rule) -> Result<(), BackendError> {
        self.intercept_first(id, rule, None)
    }

    /// Like [`Cluster::intercept`], for at most `limit` messages.
    pub fn intercept_first(
        &self,
        id: u64,
        rule: Rule,
        limit: Option<u64>,
    ) -> Result<(), BackendError> {
        let mut rule = ProxyRule::from(rule);
        rule.limit = limit;
        self.add_node_rule(id, rule)
    }

    /// Like [`Cluster::intercept`], with any action.
    #[doc(hidden)]
    pub fn add_node_rule(&self, id: u64, rule: ProxyRule) -> Result<(), BackendError> {
        self.proxies.rules(Traffic::Nodes)?.insert(id, rule);
        Ok(())
    }

    /// Returns the number of messages that rule `id` has intercepted. Fails if no proxies are
    /// installed.
    pub fn intercepted(&self, id: u64) -> Result<Stopped, BackendError> {
        Ok(self.client_rules().or_else(|_| self.proxies.rules(Traffic::Nodes))?.counters(id))
    }

    /// Removes rule `id` and returns the number of messages it intercepted. Fails if no proxies are
    /// installed.
    pub fn let_through(&self, id: u64) -> Result<Stopped, BackendError> {
        let rules = self.proxies.rules(Traffic::Nodes)?;
        rules.deactivate(id);
        Ok(rules.counters(id))
    }

    pub(crate) fn killed_by_others(&self) -> MutexGuard<'_, BTreeMap<NodeName, String>> {
        self.killed_by_others.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Simulates a simultaneous power loss on `nodes`: discards their unsynced writes and kills
    /// their processes. Returns the exit codes.
    pub async fn power_off(
        &self,
        nodes: &BTreeSet<NodeName>,
    ) -> BTreeMap<NodeName, Result<i32, BackendError>> {
        let Some(disks) = &self.disks else {
            let none = |node: &NodeName| {
                let reason = "the cluster was created without per-node disks".to_owned();
                (*node, Err(BackendError::State { node: *node, action: "power off", reason }))
            };
            return nodes.iter().map(none).collect();
        };
        // Pause first. A process that keeps running after its file system is shut down may see an
        // fsync succeed although the data is lost (jbd2 reports success for a transaction that it
        // is aborting), and then acknowledge that data. Pausing an exited process fails harmlessly.
        let _paused = join_all(nodes.iter().map(|node| self.backend.pause(*node))).await;
        let mut lost = BTreeMap::new();
        for (node, cut) in disks.cut_power(nodes) {
            let ended = async {
                cut?;
                // Tolerate a process that has already exited because of an I/O error.
                let code = match self.kill(node).await {
                    Ok(code) => code,
                    Err(error) => match self.backend.status(node).await? {
                        Status::Exited { code } => code,
                        _ => return Err(error),
                    },
                };
                disks.unmount(node).map(|()| code)
            };
            lost.insert(node, ended.await);
        }
        lost
    }

    /// Simulates a power loss before, during or after the node's next file system call that matches
    /// `calls`. Returns that call.
    ///
    /// # Errors
    /// Fails if the node has no dedicated disk or no call matches within `deadline`.
    pub async fn power_off_at(
        &self,
        node: NodeName,
        (side, calls): (Side, &AwaitedCalls),
        deadline: Duration,
    ) -> Result<CallMet, BackendError> {
        let disks = self.disks.clone().ok_or_else(|| {
            let reason = "the cluster was created without per-node disks".to_owned();
            BackendError::State { node, action: "power off", reason }
        })?;
        let mounted = Arc::clone(&disks);
        let cut = CutPower(Box::new(move || {
            let cut = mounted.cut_power(&BTreeSet::from([node])).remove(&node);
            cut.unwrap_or(Ok(())).map_err(|error| error.to_string())
        }));
        let then = AtCall::CutPower(side, cut);
        let met = self.backend.at_file_call(node, calls, then, deadline).await?;
        self.backend.wait_exit(node, hard_limit(KILL_TIMEOUT)).await?;
        disks.unmount(node)?;
        Ok(met)
    }

    /// Injects a disk fault while the node keeps running. Returns the result of a test write.
    ///
    /// # Errors
    /// Fails if the node has no dedicated disk or the fault had no effect.
    pub async fn break_disk(
        &self,
        node: NodeName,
        fault: DiskFault,
    ) -> Result<String, BackendError> {
        let state_error =
            |reason| BackendError::State { node, action: "inject a disk fault", reason };
        let Some(disks) = &self.disks else {
            return Err(state_error("the cluster was created without per-node disks".to_owned()));
        };
        let disks = Arc::clone(disks);
        // Run on the blocking thread pool, because the test write may block on a faulty disk.
        let broken = spawn_blocking(move || disks.inject(node, fault)).await;
        broken.map_err(|error| state_error(error.to_string()))?
    }

    /// Heals a disk fault, preserving the data. Restarts the node if it has exited, has an offline log
    /// directory, or its file system must be remounted.
    pub async fn repair_disk(
        &self,
        node: NodeName,
        fault: DiskFault,
    ) -> Result<Value, BackendError> {
        let Some(disks) = &self.disks else { return Ok(Value::Null) };
        let mut status = self.backend.status(node).await?;
        let was_killed = match fault {
            DiskFault::Full(_) => {
                disks.free(node)?;
                let was_killed = self.kill_if_log_dir_is_offline(node).await?;
                if !was_killed {
                    // It may have exited while it was queried.
                    status = self.backend.status(node).await?;
                }
                was_killed
            }
            DiskFault::Slow => disks.remove_latency(node).map(|()| false)?,
            DiskFault::Failing => {
                if status.is_alive() {
                    self.kill(node).await?;
                }
                disks.unmount(node).map(|()| true)?
            }
        };
        let has_exited = matches!(status, Status::Exited { .. });
        let evidence = Evidence { ended_by_itself: Some(has_exited), ..Evidence::default() };
        if !has_exited && !was_killed {
            return Ok(json!(evidence));
        }
        Ok(evidence.with_details(self.start(node).await?))
    }

    /// Corrupts a stopped node's replica of partition `key`. Returns a description of the previous
    /// state.
    ///
    /// # Errors
    /// Fails if the node is running or has no such replica.
    pub async fn corrupt_replica(
        &self,
        node: NodeName,
        key: &Key,
        corruption: Corruption,
    ) -> Result<Value, BackendError> {
        self.corrupt_files(node, |spec| corruption.apply(spec, key)).await
    }

    /// Runs `corrupt` on the files of `node`, which must be stopped.
    pub(crate) async fn corrupt_files(
        &self,
        node: NodeName,
        corrupt: impl FnOnce(&NodeSpec) -> std::io::Result<Value>,
    ) -> Result<Value, BackendError> {
        let state_error =
            |reason: String| BackendError::State { node, action: "corrupt a replica", reason };
        if self.backend.status(node).await?.is_alive() {
            return Err(state_error("the node is running".to_owned()));
        }
        corrupt(self.spec(node)?).map_err(|error| state_error(error.to_string()))
    }

    /// Flushes the node's file system, if it has a dedicated disk.
    pub fn sync(&self, node: NodeName) -> Result<(), BackendError> {
        self.disks.as_ref().map_or(Ok(()), |disks| disks.sync(node))
    }

    /// Formats and starts every node, without waiting for them to become ready.
    pub async fn start_all(&self) -> Result<(), SystemError> {
        // Format concurrently, since each JVM waits for I/O as much as for a CPU.
        try_join_all(self.nodes.iter().map(|node| self.prepare(node))).await?;
        for node in &self.nodes {
            self.start(node.name).await?;
        }
        Ok(())
    }

    pub(crate) async fn prepare(&self, node: &NodeSpec) -> Result<(), SystemError> {
        self.format(node, self.system_of(node.name).prepare(node, &self.nodes)).await
    }

    pub(crate) async fn format(
        &self,
        node: &NodeSpec,
        commands: Vec<Launch>,
    ) -> Result<(), SystemError> {
        for launch in commands {
            let output = self.backend.exec(node, &launch, hard_limit(FORMAT_TIMEOUT)).await?;
            if output.code != 0 {
                let printed = format!("{}\n{}", output.stdout, output.stderr);
                let mut lines = excerpt(&printed);
                let path = node.logs_dir().join("format.log");
                let location = format!("(full output in {})", path.display());
                lines.extend(std::fs::write(&path, &printed).is_ok().then_some(location.as_str()));
                return Err(SystemError::Prepare {
                    node: node.name,
                    code: output.code,
                    said: format!("  {}", lines.join("\n  ")),
                });
            }
        }
        // Formatting is not under test, and Kafka 3.7 does not sync `bootstrap.checkpoint`.
        Ok(self.sync(node.name)?)
    }

    /// Returns every node's configuration, with credentials masked.
    pub fn settings(&self) -> BTreeMap<NodeName, BTreeMap<String, String>> {
        let masked = |node: &NodeSpec| {
            let mut configs = self.system.settings(node, &self.nodes);
            for (_, value) in configs.iter_mut().filter(|(name, _)| is_secret(name)) {
                HIDDEN.clone_into(value);
            }
            (node.name, configs)
        };
        self.nodes.iter().map(masked).collect()
    }

    pub fn system(&self) -> &dyn System {
        &*self.system
    }

    pub fn backend(&self) -> &dyn Backend {
        &*self.backend
    }

    pub fn nodes(&self) -> &[NodeSpec] {
        &self.nodes
    }

    /// The links between nodes and clients.
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// Returns the partitions that the run uses.
    pub fn keys(&self) -> &[Key] {
        self.later_keys.lock().unwrap_or_else(PoisonError::into_inner).unwrap_or(&self.keys)
    }

    /// Replaces the partitions, for the next run on this cluster. The list is never freed, because
    /// tasks of the previous run may still borrow theirs.
    #[doc(hidden)]
    pub fn replace_keys(&self, keys: Vec<Key>) {
        *self.later_keys.lock().unwrap_or_else(PoisonError::into_inner) = Some(keys.leak());
    }

    /// Adds the partitions of an application to the views and to the waits for recovery. They are
    /// not among [`Cluster::keys`], to which the workloads write. Only the first call has an effect.
    #[doc(hidden)]
    pub fn set_application_keys(&self, keys: Vec<Key>) {
        self.application_keys.get_or_init(|| keys);
    }

    #[doc(hidden)]
    pub fn application_keys(&self) -> &[Key] {
        self.application_keys.get().map_or(&[], Vec::as_slice)
    }

    /// Returns the partitions of the workloads and of the application.
    #[doc(hidden)]
    pub fn observed_keys(&self) -> Vec<Key> {
        [self.keys(), self.application_keys()].concat()
    }

    /// Returns the bootstrap servers as a comma-separated list of `host:port`.
    pub fn bootstrap(&self) -> String {
        bootstrap_of(&self.nodes)
    }

    /// Starts or restarts a node. Active network partitions apply before its process runs. Returns
    /// evidence of the start for the history.
    pub async fn start(&self, node: NodeName) -> Result<Value, BackendError> {
        if node.is_auxiliary() {
            return self.auxiliary.start(node).await;
        }
        let spec = self.spec(node)?;
        let starting = self.starting.lock().await;
        self.note_killed_by_others(node).await;
        self.mount_disk(node)?;
        let launch = self.system_of(node).launch(spec, &self.nodes);
        let dropped = self.network.dropped(node).await;
        self.backend.start(spec, &launch, &dropped).await?;
        drop(starting);
        if let Ok(Status::Running { pid }) = self.backend.status(node).await {
            watch_process(pid.cast_unsigned());
        }
        let mut evidence = json!({ "started": true });
        let cuts = self.network.look_at(node).await?;
        if !cuts.is_empty() {
            evidence["links"] = json!(cuts);
        }
        Ok(evidence)
    }

    /// Mounts the node's dedicated disk, if it has one.
    pub(crate) fn mount_disk(&self, node: NodeName) -> Result<(), BackendError> {
        self.disks.as_ref().map_or(Ok(()), |disks| disks.mount(node))
    }

    /// Sends SIGTERM or SIGKILL to a node. No supervisor restarts it before [`Cluster::start`].
    #[doc(hidden)]
    pub async fn terminate(&self, node: NodeName, signal: Signal) -> Result<(), BackendError> {
        if node.is_auxiliary() {
            self.auxiliary.terminate(node, signal).await
        } else {
            self.backend.signal(node, signal).await
        }
    }

    /// Sends SIGKILL to a node, waits for it to exit and returns its exit code.
    pub async fn kill(&self, node: NodeName) -> Result<i32, BackendError> {
        self.terminate(node, Signal::Kill).await?;
        self.backend.wait_exit(node, hard_limit(KILL_TIMEOUT)).await
    }

    /// Starts or resumes a node that is not running, and returns a description of its previous
    /// state. Returns `None` if it was already running.
    pub async fn ensure_running(&self, node: NodeName) -> Result<Option<String>, BackendError> {
        Ok(self.start_or_resume(node).await?.map(|crash| crash.found))
    }

    /// Like [`Self::ensure_running`], but returns the previous state as a history event.
    #[doc(hidden)]
    pub async fn start_or_resume(
        &self,
        node: NodeName,
    ) -> Result<Option<CrashedValue>, BackendError> {
        let name = node.to_string();
        match self.backend.status(node).await? {
            Status::Running { .. } => Ok(None),
            Status::Paused { .. } => {
                self.backend.resume(node).await?;
                Ok(Some(CrashedValue::not_running(name, "it was paused".into())))
            }
            Status::NotStarted => {
                self.start(node).await?;
                Ok(Some(CrashedValue::not_running(name, "it had never been started".into())))
            }
            Status::Exited { code } => {
                self.start(node).await?;
                Ok(Some(CrashedValue::exited(name, code)))
            }
        }
    }

    /// Collects backend diagnostics into the node directories, then tears the cluster down.
    /// Continues after an error and returns the first one.
    pub async fn destroy(&self) -> Result<(), BackendError> {
        for node in &self.nodes {
            if let Err(error) = self.backend.collect(node).await {
                debug!("{}: failed to collect logs: {error}", node.name);
            }
        }
        info!("shutting down the cluster");
        let destroyed = self.backend.destroy().await;
        for node in &self.nodes {
            if let Err(error) = node_secrets::erase(node, &self.system.settings(node, &self.nodes))
            {
                warn!("{}: its config files and logs may contain credentials: {error}", node.name);
            }
        }
        self.auxiliary.erase_secrets();
        let unmounted = self.disks.as_ref().map_or(Ok(()), |disks| disks.unmount_all());
        destroyed.and(unmounted)
    }

    /// Returns a node's spec, or an error if the cluster has no such node.
    pub fn spec(&self, node: NodeName) -> Result<&NodeSpec, BackendError> {
        self.nodes.iter().find(|spec| spec.name == node).ok_or_else(|| BackendError::State {
            node,
            action: "use",
            reason: "no such node in this cluster".into(),
        })
    }
}

fn bootstrap_of(nodes: &[NodeSpec]) -> String {
    let brokers = nodes.iter().filter(|node| node.role.is_broker());
    brokers.map(NodeSpec::client_endpoint).collect::<Vec<_>>().join(",")
}

/// Returns the placeholders for the services among `nodes`.
fn service_addresses(nodes: &BTreeMap<NodeName, Ipv4Addr>) -> BTreeMap<String, String> {
    let placeholder = |(node, address): (&NodeName, &Ipv4Addr)| {
        Some(([SERVICE_PREFIX, node.service_name()?].concat(), address.to_string()))
    };
    nodes.iter().filter_map(placeholder).collect()
}
