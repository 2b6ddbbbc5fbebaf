//! The rig's handle to a cluster: a system's nodes on a backend, and the network between them.

mod auxiliary;
mod disks;
mod health;
mod log_dirs;
mod proxies;
pub(crate) mod replace_disk;
pub(crate) mod shortages;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use futures_util::future::try_join_all;
use history::Key;
use history::fault::CrashedValue;
use serde_json::{Value, json};
use tracing::{debug, info, warn};
use wire::security::{HIDDEN, SECRET_VARIABLE_PREFIX, is_secret};

use crate::auxiliary::node::{AuxiliarySpec, SERVICE_PREFIX};
use crate::auxiliary::nodes::AuxiliaryNodes;
use crate::backend::{Backend, BackendError, Signal, Status};
use crate::external::features::Discovery;
use crate::external::unmanaged::Unmanaged;
use crate::faults::network::Network;
use crate::faults::relay::Proxies;
use crate::faults::storage::config_changes::ConfigChanges;
use crate::faults::storage::disk::Disks;
use crate::nodes::config::node_secrets::mask_of;
use crate::nodes::node::{CLIENT_PORT, Launch, NodeName, NodeSpec, OBSERVER_PORT, Role};
use crate::nodes::node_logs::log_excerpt::excerpt;
use crate::nodes::private_files;
use crate::nodes::system::{System, SystemError};
use crate::shared::deadline::{hard_limit, watch_process};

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
    config_changes: Mutex<ConfigChanges>,
    proxies: Proxies,
    pub(crate) discovery: OnceLock<Discovery>,
    has_failed_service: AtomicBool,
    pub(crate) upgrade: Option<UpgradeTarget>,
    /// Nodes that had a process killed externally, with a description of each kill.
    killed_by_others: Mutex<BTreeMap<NodeName, String>>,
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
                ports: system.ports(*name),
            })
            .collect();
        let mut by_name: BTreeMap<_, _> = names.into_iter().zip(addresses.clone()).collect();
        by_name.remove(&NodeName::QUERY);
        let mut values = service_addresses(&by_name);
        system.set_service_addresses(&values);
        values.insert("driver".to_owned(), driver.to_string());
        values.insert("bootstrap".to_owned(), bootstrap_of(&nodes));
        values.extend(nodes.first().map(|it| ("first-address".to_owned(), it.address.to_string())));
        let mask = mask_of(&all_configs(&*system, &nodes, &others));
        let node_dirs = nodes.iter().map(|node| &*node.dir);
        private_files::open(dir, node_dirs, mask).map_err(|error| {
            BackendError::cannot("create a private directory for the credentials", &error)
        })?;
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
        let network = Network::new(Arc::clone(&backend), by_name, driver).with_ports(&nodes);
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
            discovery: OnceLock::new(),
            has_failed_service: AtomicBool::new(false),
            upgrade: None,
            killed_by_others,
            config_changes: Mutex::default(),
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
            discovery: OnceLock::new(),
            has_failed_service: AtomicBool::new(false),
            upgrade: None,
            killed_by_others,
            config_changes: Mutex::default(),
        }
    }

    pub fn is_external(&self) -> bool {
        self.nodes.iter().any(NodeSpec::is_external)
    }

    pub(crate) fn killed_by_others(&self) -> MutexGuard<'_, BTreeMap<NodeName, String>> {
        self.killed_by_others.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Formats and starts every node, without waiting for them to become ready.
    pub async fn start_all(&self) -> Result<(), SystemError> {
        self.prepare_all().await?;
        self.start_where(|_| true).await
    }

    /// Like [`Self::start_all`], but starts the other nodes only once the controllers have committed
    /// a record, one of them has exited, or `timeout` has passed.
    pub async fn start_controllers_first(&self, timeout: Duration) -> Result<(), SystemError> {
        self.prepare_all().await?;
        self.start_where(Role::is_controller).await?;
        self.await_first_commit(timeout).await;
        self.start_where(|role| !role.is_controller()).await
    }

    /// Formats concurrently, since each JVM waits for I/O as much as for a CPU.
    async fn prepare_all(&self) -> Result<(), SystemError> {
        try_join_all(self.nodes.iter().map(|node| self.prepare(node))).await.map(drop)
    }

    async fn start_where(&self, is_wanted: fn(Role) -> bool) -> Result<(), SystemError> {
        for node in self.nodes.iter().filter(|it| is_wanted(it.role)) {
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
                let printed = node.hide_secrets(&format!("{}\n{}", output.stdout, output.stderr));
                let mut lines = excerpt(&printed);
                let path = node.stored_log().with_file_name("format.log");
                let location = format!("(full output in {})", path.display());
                let written = std::fs::write(node.logs_dir().join("format.log"), &printed);
                private_files::update_copies(&node.dir);
                lines.extend(written.is_ok().then_some(location.as_str()));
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
            for (name, value) in &mut configs {
                *value = if is_secret(name) { HIDDEN.to_owned() } else { node.hide_secrets(value) };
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
    pub fn replace_keys(&self, keys: Vec<Key>) {
        *self.later_keys.lock().unwrap_or_else(PoisonError::into_inner) = Some(keys.leak());
    }

    /// Adds the partitions of an application to the views and to the waits for recovery. They are
    /// not among [`Cluster::keys`], to which the workloads write. Only the first call has an effect.
    pub fn set_application_keys(&self, keys: Vec<Key>) {
        self.application_keys.get_or_init(|| keys);
    }

    pub fn application_keys(&self) -> &[Key] {
        self.application_keys.get().map_or(&[], Vec::as_slice)
    }

    /// Returns the partitions of the workloads and of the application.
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

    /// Sends SIGTERM or SIGKILL to a node. No supervisor restarts it before [`Cluster::start`].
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

    /// Starts or resumes a node that is not running, and returns its previous state as a history event.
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
        if let Some(Err(error)) = self.any_node_dir().map(private_files::close) {
            warn!("the nodes' stored config files and logs may be incomplete: {error}");
        }
        let unmounted = self.disks.as_ref().map_or(Ok(()), |disks| disks.unmount_all());
        destroyed.and(unmounted)
    }

    /// Lets the files that hold credentials outlive this process, like the nodes. Returns their
    /// directory, if there are any.
    pub fn keep_private_files(&self) -> Result<Option<PathBuf>, BackendError> {
        let kept = self.any_node_dir().map_or(Ok(None), private_files::keep);
        kept.map_err(|error| BackendError::cannot("keep the nodes' private files", &error))
    }

    fn any_node_dir(&self) -> Option<&Path> {
        let auxiliary = self.auxiliary.all().iter().map(|it| &*it.dir);
        self.nodes.iter().map(|it| &*it.dir).chain(auxiliary).next()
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

/// Returns the names and values of everything that the nodes are given.
fn all_configs(
    system: &dyn System,
    nodes: &[NodeSpec],
    others: &[AuxiliarySpec],
) -> Vec<(String, String)> {
    let mut configs = Vec::new();
    for node in nodes {
        configs.extend(system.settings(node, nodes));
        configs.extend(system.other_configs(node, nodes));
    }
    // A config with any name can refer to a variable.
    let is_used = |(_, value): &(String, String)| configs.iter().any(|it| it.1 == *value);
    let referred = variables().filter(|(name, _)| name.starts_with(SECRET_VARIABLE_PREFIX));
    let referred: Vec<_> = referred.filter(is_used).collect();
    configs.extend(referred);
    if !others.is_empty() {
        // Auxiliary nodes inherit the environment.
        configs.extend(others.iter().flat_map(AuxiliarySpec::configs).chain(variables()));
    }
    configs
}

fn variables() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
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
