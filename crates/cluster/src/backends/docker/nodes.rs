//! The `Backend` implementation for Docker.

mod startup;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, io};

use async_trait::async_trait;
use futures_util::future::{BoxFuture, join_all};
use nix::sys::signal::{self, kill};
use nix::unistd::{Pid, getegid, geteuid};
use serde_json::{Value, json};

use super::container::{self, ContainerTemplate};
use super::copy::{Copy, Original};
use super::engine::Engine;
use super::engine_error::EngineError;
use super::labels::{self, Lifetime, Owner};
use super::launcher::{self, Launcher};
use super::leftovers::remove_run;
use super::monitor::{HOLDER_SUFFIX, Monitor};
use super::reaper::Reaper;
use super::{auxiliary, namespaces, one_off, subnet};
use crate::backend::{Backend, BackendError, Output, Signal, Status};
use crate::backends::namespaces::processes::{self, Processes};
use crate::mechanisms::local_nodes::LocalNodes;
use crate::nodes::auxiliary_launch::AuxiliaryLaunch;
use crate::nodes::node::{Launch, NodeName, NodeSpec};
use crate::nodes::node_name::as_members;
use crate::shared::host::netns::NetworkNamespace;
use crate::shared::host::packets::Dropped;

/// Timeout of the request that waits for an auxiliary node's command, which its caller cancels.
const MAX_COMMAND_TIME: Duration = Duration::from_hours(24);
/// Name of the socket on which the rig receives a node's seccomp listener.
const LAUNCHER_SOCKET: &str = "highwater-file-calls";

/// The `docker` backend: the containers and the network of one run.
pub struct Docker {
    engine: Engine,
    monitor: Monitor,
    lifetime: Lifetime,
    reaper: Mutex<Option<Reaper>>,
    run: String,
    template: ContainerTemplate,
    slots: Mutex<BTreeMap<NodeName, Arc<NodeSlot>>>,
    local: LocalNodes,
    /// The auxiliary nodes that run on the host.
    processes: Processes,
    /// Set if file system calls are intercepted.
    launcher: Option<Launcher>,
    /// The image of the nodes in `upgraded`.
    upgrade_image: Option<String>,
    upgraded: Mutex<BTreeSet<NodeName>>,
    /// The directories that all nodes can write to.
    shared_dirs: Vec<PathBuf>,
    /// Counter for the names of one-off containers.
    one_offs: AtomicU64,
    /// Set if the nodes are the services of a Compose file.
    copy: Option<Copy>,
    /// The containers that Compose has started, until the cluster asks for their first start.
    unclaimed: tokio::sync::Mutex<Option<BTreeMap<NodeName, String>>>,
}

struct NodeSlot {
    /// The id of the container that holds the node's network namespace.
    holder: String,
    container: Mutex<Option<Container>>,
    starting: tokio::sync::Mutex<()>,
}

#[derive(Clone)]
struct Container {
    id: String,
    digest: String,
}

impl Docker {
    /// Creates a backend without nodes for `run`, whose containers will use `image`.
    ///
    /// # Errors
    /// Returns [`BackendError::Failed`] if `run` is not valid in a container name, or
    /// [`BackendError::Unsupported`] without root.
    pub fn new(
        engine: Engine,
        run: &str,
        image: &str,
        lifetime: Lifetime,
    ) -> Result<Self, BackendError> {
        let fits = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        if run.is_empty() || run.len() > 100 || !run.chars().all(fits) {
            return Err(BackendError::Failed {
                context: format!("run ID `{run}` is not valid in a container name"),
                reason: "expected 1 to 100 letters, digits, `_`, `.` or `-`".into(),
            });
        }
        namespaces::check_root()?;
        Ok(Self {
            engine,
            monitor: Monitor::default(),
            lifetime,
            reaper: Mutex::default(),
            run: run.to_owned(),
            template: ContainerTemplate {
                image: image.to_owned(),
                user: format!("{}:{}", geteuid(), getegid()),
                labels: labels::of_run(run, &Owner::current(lifetime)),
            },
            slots: Mutex::default(),
            local: LocalNodes::default(),
            processes: Processes::default(),
            launcher: None,
            upgrade_image: None,
            upgraded: Mutex::default(),
            shared_dirs: Vec::new(),
            one_offs: AtomicU64::new(0),
            copy: None,
            unclaimed: tokio::sync::Mutex::default(),
        })
    }

    /// Enables fault injection at file system calls. The program's `main` must call
    /// `run_launcher_if_requested`.
    pub fn watching_file_calls(mut self) -> Result<Self, BackendError> {
        let launcher = Launcher::current()
            .map_err(|error| BackendError::cannot("locate the current executable", &error))?;
        (self.launcher, self.local.watches_file_calls) = (Some(launcher), true);
        Ok(self)
    }

    /// Makes the nodes a copy of `original`, whose node directories are in `dir`.
    #[must_use]
    pub fn copying(mut self, original: Arc<Original>, dir: PathBuf) -> Self {
        self.copy = Some(Copy::new(original, dir));
        self
    }

    /// Sets the image that upgraded nodes run.
    #[must_use]
    pub fn upgrading_to(mut self, image: &str) -> Self {
        self.upgrade_image = Some(image.to_owned());
        self
    }

    /// Creates `dir`, and lets all nodes write to it.
    pub fn sharing(mut self, dir: PathBuf) -> Result<Self, BackendError> {
        fs::create_dir_all(&dir)
            .map_err(|error| BackendError::cannot(&format!("create {}", dir.display()), &error))?;
        self.shared_dirs.push(dir);
        Ok(self)
    }

    /// Returns the network's name, which is also the prefix of all container names.
    fn network(&self) -> String {
        format!("highwater-{}", self.run)
    }

    fn slot(&self, node: NodeName, action: &'static str) -> Result<Arc<NodeSlot>, BackendError> {
        lock(&self.slots)
            .get(&node)
            .cloned()
            .ok_or_else(|| BackendError::state(node, action, "no such node in this cluster"))
    }

    async fn status_of(&self, node: NodeName, slot: &NodeSlot) -> Result<Status, BackendError> {
        let Some(container) = slot.container() else {
            return Ok(Status::NotStarted);
        };
        let inspection = container::inspect(&self.engine, &container.id).await;
        // An engine that hangs keeps its stream of events open.
        match inspection.inspect_err(|error| self.monitor.report(error.to_string()))? {
            Some(inspection) => Ok(inspection.state.status()),
            None => Err(BackendError::state(
                node,
                "get its status",
                "its container was removed externally",
            )),
        }
    }

    /// Removes container `id`, which kills it if it is running.
    async fn remove(&self, id: &str) -> Result<(), EngineError> {
        self.monitor.requesting(id, container::remove(&self.engine, id)).await
    }

    /// Returns the container id and status of a running or paused node.
    async fn alive(
        &self,
        node: NodeName,
        action: &'static str,
    ) -> Result<(String, Status), BackendError> {
        let slot = self.slot(node, action)?;
        let status = self.status_of(node, &slot).await?;
        match (slot.container(), status) {
            (Some(container), status) if status.is_alive() => Ok((container.id, status)),
            (Some(_), Status::Exited { .. }) => {
                Err(BackendError::state(node, action, "its process has exited"))
            }
            _ => Err(BackendError::state(node, action, "it was never started")),
        }
    }

    /// Starts the container that holds the node's network namespace.
    async fn add_node(
        &self,
        node: NodeName,
        address: Ipv4Addr,
        driver: Ipv4Addr,
    ) -> Result<(), BackendError> {
        let mut body = self.template.holder(node, address, &self.network());
        self.copy.iter().for_each(|copy| copy.name_holder(node, &self.network(), &mut body));
        let name = format!("{}-{node}{HOLDER_SUFFIX}", self.network());
        let holder = container::create(&self.engine, &name, &body).await?;
        self.engine.act(&format!("/containers/{holder}/start"), &[]).await?;
        let Some(process) = namespaces::open(&self.engine, node, &holder, &holder).await? else {
            return Err(self.ended_early(node, &holder).await);
        };
        self.local.insert(node, NetworkNamespace(process.network), address, driver);
        let slot = NodeSlot {
            holder,
            container: Mutex::default(),
            starting: tokio::sync::Mutex::default(),
        };
        lock(&self.slots).insert(node, Arc::new(slot));
        Ok(())
    }
}

impl NodeSlot {
    fn container(&self) -> Option<Container> {
        lock(&self.container).clone()
    }
}

#[async_trait]
impl Backend for Docker {
    fn name(&self) -> &'static str {
        "docker"
    }

    fn local_nodes(&self) -> Result<&LocalNodes, BackendError> {
        Ok(&self.local)
    }

    async fn failure(&self) -> String {
        let Some(copy) = &self.copy else { return self.monitor.failure().await };
        tokio::select! {
            biased;
            reason = self.monitor.failure() => reason,
            reason = copy.service_failure(&self.engine) => reason,
        }
    }

    fn select_release(&self, node: NodeName, is_upgraded: bool) {
        if is_upgraded {
            lock(&self.upgraded).insert(node);
        } else {
            lock(&self.upgraded).remove(&node);
        }
    }

    async fn create_network(
        &self,
        nodes: &[NodeName],
    ) -> Result<(Vec<Ipv4Addr>, Ipv4Addr), BackendError> {
        if !lock(&self.slots).is_empty() {
            return Err(BackendError::Failed {
                context: "cannot create the network".into(),
                reason: "it already exists".into(),
            });
        }
        if self.lifetime == Lifetime::Driver {
            *lock(&self.reaper) = Reaper::start(&self.engine, &self.run).map_err(|error| {
                BackendError::cannot("start the reaper of the containers", &error)
            })?;
        }
        let own = json!({ "label": [format!("{}={}", labels::RUN, self.run)] });
        self.monitor.start(&self.engine, own).await?;
        let name = self.network();
        let block = subnet::create(&self.engine, &name, &self.template.labels).await?;
        self.copy.iter().try_for_each(|copy| copy.resolve_names(block))?;
        let mut addresses = Vec::new();
        for (node, member) in nodes.iter().zip(as_members(nodes)) {
            let address = block.node(member).ok_or_else(|| {
                failed(*node, "allocate an address", "the subnet is limited to 244 nodes")
            })?;
            addresses.push(address);
        }
        let added = nodes.iter().zip(&addresses);
        let added = added.map(|(node, address)| self.add_node(*node, *address, block.driver()));
        // Finish every request even after an error, so that `destroy` finds all containers.
        join_all(added).await.into_iter().collect::<Result<(), _>>()?;
        Ok((addresses, block.driver()))
    }

    async fn start(
        &self,
        node: &NodeSpec,
        launch: &Launch,
        dropped: &Dropped,
    ) -> Result<(), BackendError> {
        let slot = self.slot(node.name, "start")?;
        let _starting = slot.starting.lock().await;
        if self.status_of(node.name, &slot).await?.is_alive() {
            return Err(BackendError::state(node.name, "start", "it is already running"));
        }
        self.drop_packets(node.name, dropped).await?;
        if let Some(copy) = &self.copy {
            return self.start_service(copy, node.name, &slot).await;
        }
        let (gate, log) = (node.dir.join("gate"), node.stdout_log());
        let wrapped = self.launcher.as_ref().map(|it| it.wrap(launch, LAUNCHER_SOCKET));
        let launch = wrapped.as_ref().unwrap_or(launch);
        let mut body = self.prepare(node, &slot, launch, (&gate, Some(&log)))?;
        let mut socket = None;
        if let Some(launcher) = &self.launcher {
            let files = launcher.files().map(|(from, to)| container::bind(from, to.as_ref(), true));
            if let Some(mounts) = body["HostConfig"]["Mounts"].as_array_mut() {
                mounts.extend(files);
            }
            let bind = || launcher::bind(LAUNCHER_SOCKET);
            socket = Some(self.local.in_network(node.name, "open a Unix socket", bind).await?);
        }
        let id = self.container_for(node.name, &slot, &body).await?;
        let started = match (self.run_container(node, &slot, &id, &gate).await, socket) {
            (Ok(pid), Some(socket)) => self.supervise(node, &id, pid, &socket).await,
            (started, _) => started.map(drop),
        };
        if started.is_err() {
            // Remove the container. Otherwise its wrapper script, still blocked on the gate FIFO,
            // would be reported as a running node.
            let killed = self.remove(&id).await;
            if killed.is_ok() {
                *lock(&slot.container) = None;
            }
        }
        started
    }

    async fn exec(
        &self,
        node: &NodeSpec,
        launch: &Launch,
        deadline: Duration,
    ) -> Result<Output, BackendError> {
        let slot = self.slot(node.name, "run a command")?;
        let name = format!("exec-{}", self.one_offs.fetch_add(1, Ordering::Relaxed));
        let gate = node.dir.join(format!("gate-{name}"));
        let mut body = self.prepare(node, &slot, launch, (&gate, None))?;
        body["HostConfig"]["LogConfig"] = json!({ "Type": "json-file" });
        let name = format!("{}-{}-{name}", self.network(), node.name);
        let id = container::create(&self.engine, &name, &body).await?;
        let output = match self.run_container(node, &slot, &id, &gate).await {
            Ok(_) => one_off::output(&self.engine, &id, deadline).await.map_err(Into::into),
            Err(error) => Err(error),
        };
        let removed = self.remove(&id).await;
        let output = output?;
        removed?;
        output.ok_or_else(|| BackendError::Deadline {
            node: node.name,
            awaited: format!("`{}` to exit", launch.argv.first().map_or("", String::as_str)),
            waited_ms: deadline.as_millis(),
        })
    }

    async fn start_auxiliary(
        &self,
        node: NodeName,
        launch: &AuxiliaryLaunch,
    ) -> Result<(), BackendError> {
        let Some(image) = launch.image.as_deref() else {
            return self.processes.start_auxiliary(&self.local, node, launch).await;
        };
        let slot = self.slot(node, "start")?;
        let (network, process) = ((node, slot.holder.as_str()), (launch, image));
        let body =
            auxiliary::create_request(&self.engine, &self.template, network, process).await?;
        let id = self.container_for(node, &slot, &body).await?;
        self.start_image(node, &id, image).await
    }

    async fn run_auxiliary(
        &self,
        node: NodeName,
        launch: &AuxiliaryLaunch,
        cancel: BoxFuture<'_, ()>,
    ) -> Result<Option<i32>, BackendError> {
        let Some(image) = launch.image.as_deref() else {
            return processes::run_auxiliary(&self.local, node, launch, cancel).await;
        };
        let slot = self.slot(node, "run a command")?;
        let (network, process) = ((node, slot.holder.as_str()), (launch, image));
        let body =
            auxiliary::create_request(&self.engine, &self.template, network, process).await?;
        let number = self.one_offs.fetch_add(1, Ordering::Relaxed);
        let name = format!("{}-{node}-exec-{number}", self.network());
        let id = container::create(&self.engine, &name, &body).await?;
        let exit = async {
            self.start_image(node, &id, image).await?;
            Ok(one_off::wait(&self.engine, &id, MAX_COMMAND_TIME).await?)
        };
        let code = tokio::select! {
            biased;
            code = exit => code,
            () = cancel => Ok(None),
        };
        self.remove(&id).await?;
        code
    }

    async fn signal(&self, node: NodeName, signal: Signal) -> Result<(), BackendError> {
        if self.processes.contains(node) {
            return self.processes.signal(node, signal);
        }
        let (name, action) = match signal {
            Signal::Term => ("SIGTERM", "send SIGTERM"),
            Signal::Kill => ("SIGKILL", "send SIGKILL"),
            Signal::Quit => ("SIGQUIT", "send SIGQUIT"),
        };
        let (id, status) = self.alive(node, action).await?;
        if let (Status::Paused { pid }, Signal::Term) = (status, signal) {
            // Signal the process directly, so that the signal stays pending until the node is
            // resumed. Signalling through Docker would unpause the container.
            return kill(Pid::from_raw(pid), signal::Signal::SIGTERM)
                .map_err(|error| failed(node, action, &error.to_string()));
        }
        if let Some(copy) = self.copy.as_ref().filter(|_| signal == Signal::Kill) {
            copy.note_kill(node);
        }
        match self.monitor.act_on(&self.engine, &id, "kill", &[("signal", name)]).await {
            Err(EngineError::Refused { status: 404 | 409, .. }) => {
                Err(BackendError::state(node, action, "its process has exited"))
            }
            other => other.map_err(Into::into),
        }
    }

    async fn pause(&self, node: NodeName) -> Result<(), BackendError> {
        if self.processes.contains(node) {
            return self.processes.pause(node).await;
        }
        match self.alive(node, "pause").await? {
            (id, Status::Running { .. }) => {
                Ok(self.monitor.act_on(&self.engine, &id, "pause", &[]).await?)
            }
            _ => Ok(()),
        }
    }

    async fn resume(&self, node: NodeName) -> Result<(), BackendError> {
        if self.processes.contains(node) {
            return self.processes.resume(node).await;
        }
        match self.alive(node, "resume").await? {
            (id, Status::Paused { .. }) => {
                Ok(self.monitor.act_on(&self.engine, &id, "unpause", &[]).await?)
            }
            _ => Ok(()),
        }
    }

    async fn status(&self, node: NodeName) -> Result<Status, BackendError> {
        if self.processes.contains(node) {
            return self.processes.status(node);
        }
        self.status_of(node, &*self.slot(node, "get its status")?).await
    }

    async fn wait_exit(&self, node: NodeName, deadline: Duration) -> Result<i32, BackendError> {
        if self.processes.contains(node) {
            return self.processes.wait_exit(node, deadline).await;
        }
        let action = "wait for its exit";
        let slot = self.slot(node, action)?;
        let container = slot
            .container()
            .ok_or_else(|| BackendError::state(node, action, "it was never started"))?;
        one_off::wait(&self.engine, &container.id, deadline).await?.ok_or_else(|| {
            BackendError::Deadline {
                node,
                awaited: "its process to exit".into(),
                waited_ms: deadline.as_millis(),
            }
        })
    }

    async fn was_killed_by_others(&self, node: NodeName) -> Result<bool, BackendError> {
        let Some(container) = self.slot(node, "get its status")?.container() else {
            return Ok(false);
        };
        let inspection = container::inspect(&self.engine, &container.id).await?;
        Ok(inspection.is_some_and(|inspection| inspection.state.oom_killed))
    }

    async fn collect(&self, node: &NodeSpec) -> Result<Vec<PathBuf>, BackendError> {
        let container = self.slot(node.name, "collect diagnostics")?.container();
        // The variables of a team's service may have its credentials.
        let Some(container) = container.filter(|_| self.copy.is_none()) else {
            return Ok(Vec::new());
        };
        let path = format!("/containers/{}/json", container.id);
        let Some(inspection) = self.engine.find::<Value>(&path).await? else {
            return Ok(Vec::new());
        };
        let file = node.logs_dir().join("container.json");
        fs::write(&file, format!("{inspection:#}\n"))
            .map_err(|error| failed(node.name, "write container.json", &error.to_string()))?;
        Ok(vec![file])
    }

    async fn destroy(&self) -> Result<(), BackendError> {
        let killed = self.processes.kill_all().await;
        self.processes.clear();
        self.monitor.stop().await;
        let released = self.copy.iter().try_for_each(Copy::release);
        // After an interrupted start, Compose may still be creating containers. The reaper ends it.
        let is_starting = self.copy.is_some() && self.unclaimed.lock().await.is_none();
        let reaper = lock(&self.reaper).take().filter(|_| !is_starting);
        remove_run(&self.engine, &self.run).await?;
        reaper.into_iter().for_each(Reaper::dismiss);
        lock(&self.slots).clear();
        self.local.clear();
        killed.and(released)
    }
}

fn create_dirs(node: &NodeSpec) -> io::Result<()> {
    [node.config_dir(), node.data_dir(), node.logs_dir()].iter().try_for_each(fs::create_dir_all)
}

/// Locks a mutex, ignoring poisoning. The protected data is never left partially updated.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn failed(node: NodeName, action: &str, reason: &str) -> BackendError {
    BackendError::Failed { context: format!("{node}: cannot {action}"), reason: reason.to_owned() }
}
