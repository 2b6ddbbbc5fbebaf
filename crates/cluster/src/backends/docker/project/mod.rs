//! A running project of Docker Compose with brokers that the rig did not start.
//!
//! | file | purpose |
//! |---|---|
//! | `member.rs` | a node's container, and the config file of its process |
//! | `routes.rs` | chooses the listener at which this host reaches the brokers |
//! | `faults.rs` | kills, pauses and partitions containers, and restores them |
//!
//! Invariants:
//! - Only containers with the project's label are touched, and always by their IDs.
//! - Nothing is created, removed or reconfigured. The engine does not restart a container that it was
//!   asked to kill, so restart policies stay as they are.
//! - Packet filters belong to a socket of the rig, and end with it.

mod faults;
mod member;
mod routes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fmt, fs};

use serde_json::{Value, json};
use tokio::sync::OnceCell;
use wire::security;

pub use self::faults::{BlockedLink, ContainerSite};
pub(crate) use self::member::ParseProperties;
use self::member::{Container, Member};
use self::routes::{Address, Route};
use super::engine::Engine;
use super::engine_error::EngineError;
use super::hosts::HostsFile;
use super::monitor::Monitor;
use super::stream::split_outputs;
use crate::backend::BackendError;
use crate::nodes::config::node_secrets::hide_named_secrets;
use crate::nodes::node::{NodeName, Role};
use crate::shared::text::suggestions::no_such;

const PROJECT_LABEL: &str = "com.docker.compose.project";
/// The time in which a new container may still be writing its node's config.
const STARTUP_TIME: Duration = Duration::from_secs(30);
/// Kafka's default `broker.session.timeout.ms`.
const DEFAULT_SESSION_MS: u64 = 9_000;
/// Kafka's default `zookeeper.session.timeout.ms`.
const DEFAULT_ZOOKEEPER_SESSION_MS: u64 = 18_000;
const MAX_LOG_LINES: &str = "2000000";

/// The reason why a project cannot be tested.
#[derive(Debug, thiserror::Error)]
pub enum ProjectError {
    #[error(transparent)]
    Engine(#[from] BackendError),
    /// Waiting does not help.
    #[error("{0}")]
    Unsuitable(String),
    #[error("{0}")]
    Starting(String),
}

/// The nodes of a project.
#[derive(Default)]
pub struct Project {
    name: String,
    members: BTreeMap<NodeName, Member>,
    /// The advertised address of each broker.
    addresses: BTreeMap<NodeName, Address>,
    /// The containers with the image of a node that are not running.
    stopped: Vec<String>,
    engine: OnceCell<Engine>,
    hosts: Mutex<HostsFile>,
    monitor: Monitor,
    /// Held while a container starts, because the engine gives each the lowest free address.
    starting: tokio::sync::Mutex<()>,
    /// The time of the discovery, in seconds since the epoch.
    found_at: u64,
}

impl Project {
    /// Finds the nodes of project `name`, without changing anything.
    pub async fn find(name: &str, parse: ParseProperties) -> Result<Self, ProjectError> {
        let engine = Engine::connect().await.map_err(BackendError::from)?;
        let (mut members, mut others) = (BTreeMap::<NodeName, Member>::new(), Vec::new());
        for id in containers_of(&engine, name).await? {
            let Some(container) = Container::inspect(&engine, &id).await? else { continue };
            match Member::read(&engine, container, parse).await? {
                Ok(member) => {
                    let (node, own) = (member.node, member.container.name.clone());
                    if let Some(other) = members.insert(node, member) {
                        return Err(ProjectError::Unsuitable(format!(
                            "{} and {own} both have the node ID {}, but a run tests one cluster",
                            other.container.name,
                            node.id()
                        )));
                    }
                }
                Err(container) => others.push(container),
            }
        }
        let has_brokers = members.values().any(|it| it.role.is_broker());
        let may_be_node = |other: &&Container| {
            !has_brokers || members.values().any(|it| it.container.image == other.image)
        };
        let is_new = |other: &&Container| other.age().is_some_and(|age| age < STARTUP_TIME);
        let stopped = others.iter().filter(may_be_node).filter(|it| it.age().is_none());
        let stopped = stopped.map(|it| it.name.clone()).collect();
        if let Some(new) = others.iter().filter(may_be_node).find(is_new) {
            return Err(ProjectError::Starting(format!("{} runs no broker yet", new.name)));
        } else if !has_brokers {
            return Err(ProjectError::Unsuitable(format!(
                "no container of {name} runs a broker, which is a process that names a properties \
                 file with node.id or broker.id; for other brokers, use --bootstrap-server and --hooks"
            )));
        }
        let addresses = routes::choose(&members, security::current().protocol());
        let addresses = addresses.map_err(ProjectError::Unsuitable)?;
        let found_at = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        Ok(Self {
            members,
            addresses,
            stopped,
            engine: engine.into(),
            found_at,
            ..Self::for_healing(name)
        })
    }

    /// Returns a project that can only restore its containers.
    pub fn for_healing(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Lets this thread, and the threads and processes that it starts from now on, resolve the names
    /// that the brokers advertise.
    pub fn resolve_names(&self) -> Result<(), BackendError> {
        let named = self.addresses.iter().filter(|(_, it)| it.needs_name());
        let entries = named.filter_map(|(node, it)| {
            Some((*node, it.host.clone(), *self.members.get(node)?.container.addresses.first()?))
        });
        *self.hosts() = HostsFile::mount(entries.collect())?;
        Ok(())
    }

    /// Undoes [`Self::resolve_names`], on the same thread.
    pub fn forget_names(self) -> Result<(), BackendError> {
        std::mem::take(&mut *self.hosts()).unmount()
    }

    /// Returns the advertised addresses, separated by commas.
    pub fn bootstrap(&self) -> String {
        self.addresses.values().map(Address::to_string).collect::<Vec<_>>().join(",")
    }

    pub fn roles(&self) -> BTreeMap<NodeName, Role> {
        self.members.iter().map(|(node, it)| (*node, it.role)).collect()
    }

    /// Returns the address of each dedicated controller, for [`Self::direct_addresses`].
    pub fn controllers(&self) -> BTreeMap<NodeName, String> {
        let dedicated = self.members.iter().filter(|(_, it)| it.role == Role::Controller);
        dedicated.filter_map(|(node, it)| Some((*node, routes::controller_address(it)?))).collect()
    }

    /// Returns the addresses that `endpoint` has now, if it names a container that this process
    /// cannot resolve. Fails if that container is down.
    pub async fn direct_addresses(&self, endpoint: &str) -> Result<Vec<String>, ProjectError> {
        let is_resolved = self.addresses.values().any(|it| it.to_string() == endpoint);
        let parts = endpoint.rsplit_once(':').filter(|_| !is_resolved);
        let Some((host, Ok(port))) = parts.map(|(host, port)| (host, port.parse::<u16>())) else {
            return Ok(Vec::new());
        };
        let engine = self.engine().await.map_err(BackendError::from)?;
        for id in containers_of(engine, &self.name).await? {
            let found = Container::inspect(engine, &id).await?;
            let Some(it) = found.filter(|it| it.names.contains(host) && !it.has_host_network)
            else {
                continue;
            };
            if it.age().is_none() {
                return Err(ProjectError::Starting(format!("{} is not running", it.name)));
            }
            let port = it.published.get(&port).unwrap_or(&port);
            return Ok(it.addresses.iter().map(|address| format!("{address}:{port}")).collect());
        }
        Ok(Vec::new())
    }

    /// Returns the name of each node's container.
    pub fn containers(&self) -> BTreeMap<NodeName, String> {
        self.members.iter().map(|(node, it)| (*node, it.container.name.clone())).collect()
    }

    /// Returns the names of the containers that may be nodes, but are not running.
    pub fn stopped(&self) -> &[String] {
        &self.stopped
    }

    /// Returns the time after which the cluster gives up on a silent broker.
    pub fn session_timeout(&self) -> Duration {
        let of = |member: &Member| {
            let (name, default) = if member.config("process.roles").is_some() {
                ("broker.session.timeout.ms", DEFAULT_SESSION_MS)
            } else {
                ("zookeeper.session.timeout.ms", DEFAULT_ZOOKEEPER_SESSION_MS)
            };
            member.config(name).and_then(|it| it.parse().ok()).unwrap_or(default)
        };
        Duration::from_millis(self.members.values().map(of).max().unwrap_or(DEFAULT_SESSION_MS))
    }

    /// Returns the reason why no node may be killed.
    pub fn obstacle_to_kills(&self) -> Option<String> {
        self.members.values().find_map(Member::obstacle_to_kills)
    }

    /// Returns the reason why packet filters cannot separate the nodes.
    pub fn obstacle_to_partitions(&self) -> Option<String> {
        self.members.values().find_map(|member| {
            let name = &member.container.name;
            member.container.obstacle_to_filters().or_else(|| {
                routes::replicates_indirectly(member)
                    .then(|| format!("the other brokers do not reach {name} at its own address"))
            })
        })
    }

    /// Resolves once the engine has stopped, or another program has signalled or paused a node.
    pub async fn failure(&self) -> String {
        let ids: Vec<_> = self.members.values().map(|it| &it.container.id).collect();
        let started =
            async { self.monitor.start(self.engine().await?, json!({ "container": ids })).await };
        match started.await {
            Ok(()) => self.monitor.failure().await,
            Err(error) => error.to_string(),
        }
    }

    /// Stores each node's output since the discovery in `NODE/logs/stdout.log` under `dir`. Returns a
    /// message for each failure.
    pub async fn store_logs(&self, dir: &Path) -> Vec<String> {
        let mut problems = Vec::new();
        for (node, Member { container, .. }) in &self.members {
            let store = async {
                let since = self.found_at.to_string();
                let query =
                    [("stdout", "1"), ("stderr", "1"), ("since", &since), ("tail", MAX_LOG_LINES)];
                let path = format!("/containers/{}/logs", container.id);
                let bytes = self.engine().await?.bytes(&path, &query).await?;
                let text = if container.has_terminal {
                    String::from_utf8_lossy(&bytes).into_owned()
                } else {
                    <[String; 2]>::from(split_outputs(&bytes)).concat()
                };
                let text: String = text.split_inclusive('\n').map(hide_named_secrets).collect();
                let logs = dir.join(node.to_string()).join("logs");
                fs::create_dir_all(&logs)?;
                anyhow::Ok(fs::write(logs.join("stdout.log"), security::current().redact(&text))?)
            };
            if let Err(error) = store.await {
                problems.push(format!("cannot store the log of {}: {error}", container.name));
            }
        }
        problems
    }

    async fn engine(&self) -> Result<&Engine, EngineError> {
        self.engine.get_or_try_init(Engine::connect).await
    }

    fn hosts(&self) -> MutexGuard<'_, HostsFile> {
        self.hosts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Lists the nodes, one per line.
impl fmt::Display for Project {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the Compose project {} has these nodes:", self.name)?;
        for (node, member) in &self.members {
            let role = match member.role {
                Role::Broker => "broker",
                Role::Controller => "controller",
                Role::Combined => "broker and controller",
            };
            write!(f, "\n  {node}: {}, {role}", member.container.name)?;
            match self.addresses.get(node) {
                Some(it) if it.route == Route::Container => write!(f, ", at {it} in its network")?,
                Some(it) => write!(f, ", at {it}")?,
                None => {}
            }
        }
        self.stopped.iter().try_for_each(|name| write!(f, "\n  {name} is not running"))
    }
}

/// Returns the IDs of the containers of `project`, of which one must be running.
async fn containers_of(engine: &Engine, project: &str) -> Result<Vec<String>, ProjectError> {
    let filters = json!({ "label": [PROJECT_LABEL] }).to_string();
    let query = [("all", "1"), ("filters", &filters)];
    let all: Vec<Value> =
        engine.get("/containers/json", &query).await.map_err(BackendError::from)?;
    let projects: BTreeSet<&str> =
        all.iter().filter_map(|it| it["Labels"][PROJECT_LABEL].as_str()).collect();
    let own = all.iter().filter(|it| it["Labels"][PROJECT_LABEL] == project);
    let is_up =
        |it: &Value| ["running", "paused", "restarting"].iter().any(|up| it["State"] == *up);
    if own.clone().any(is_up) {
        return Ok(own.filter_map(|it| Some(it["Id"].as_str()?.to_owned())).collect());
    }
    Err(ProjectError::Unsuitable(if projects.contains(project) {
        format!(
            "no container of {project} is running; start them with `docker compose -p {project} start`"
        )
    } else if Path::new(project).is_file() || project.contains('/') {
        "expected the name of a running project, as `docker compose ls` lists it, and not a path"
            .to_owned()
    } else if projects.is_empty() {
        "the Docker engine has no Compose project; start yours with `docker compose up --detach`"
            .to_owned()
    } else {
        no_such("Compose project", project, projects)
    }))
}
