//! A running project of Docker Compose with brokers that the rig did not start.
//!
//! | file | purpose |
//! |---|---|
//! | `member.rs` | a node's container and process |
//! | `resolver.rs` | resolves a name as a container does |
//! | `clusters.rs` | groups the nodes into clusters, and selects one |
//! | `routes.rs` | finds the brokers' IDs, and the listener at which this host reaches them |
//! | `faults.rs` | kills and pauses containers, and restores them |
//! | `links.rs`, `layout.rs` | cuts links, and keeps them cut across restarts |
//! | `watch.rs` | records the nodes' exits, and stores their output |
//!
//! Invariants:
//! - Only containers with the project's label are touched, and always by their IDs.
//! - Nothing is created, removed or reconfigured. The engine does not restart a container that it was
//!   asked to kill, so restart policies stay as they are.
//! - Packet filters belong to a socket of the rig, and end with it.

mod clusters;
mod faults;
mod layout;
mod links;
mod member;
mod resolver;
mod routes;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use tokio::sync::OnceCell;
use wire::security;

pub use self::faults::ContainerSite;
use self::links::Links;
use self::member::{Container, Member};
use self::routes::{Address, Route};
pub use self::watch::ProjectLogs;
use super::engine::Engine;
use super::engine_error::EngineError;
use super::hosts::HostsFile;
use super::monitor::Monitor;
pub use super::node_process::ParseProperties;
use crate::backend::BackendError;
use crate::nodes::node::{NodeName, Role};
use crate::shared::text::suggestions::no_such;

const PROJECT_LABEL: &str = "com.docker.compose.project";
/// The time in which a new container may still be writing its node's config.
const STARTUP_TIME: Duration = Duration::from_secs(30);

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

/// The nodes of one cluster in a project.
#[derive(Default)]
pub struct Project {
    name: String,
    members: BTreeMap<NodeName, Member>,
    /// The advertised address of each broker.
    addresses: BTreeMap<NodeName, Address>,
    /// The containers of the brokers from which the others fetch through the host.
    indirect: Vec<String>,
    /// The containers with the image of a node that are not running.
    stopped: Vec<String>,
    /// The value of `--bootstrap-server` that selects each other cluster.
    other_clusters: Vec<String>,
    engine: OnceCell<Engine>,
    hosts: Mutex<HostsFile>,
    monitor: Monitor,
    links: Links,
    /// The nodes that have not served since the rig killed or paused them.
    held: Mutex<BTreeSet<NodeName>>,
    /// Held while a container starts, because the engine gives each the lowest free address, and one
    /// end of each cut link must have its filter.
    starting: tokio::sync::Mutex<()>,
    found_at: DateTime<Utc>,
}

impl Project {
    /// Finds the cluster of project `name` that has a broker in `bootstrap`, or else the largest one,
    /// without changing anything.
    ///
    /// A new container with the image of a node may become one, but may also be a job that keeps
    /// restarting. It therefore counts as starting only if it began before the caller has `waited`.
    pub async fn find(
        name: &str,
        bootstrap: Option<&str>,
        waited: Duration,
        parse: ParseProperties,
    ) -> Result<Self, ProjectError> {
        let engine = Engine::connect().await.map_err(BackendError::from)?;
        let (mut nodes, mut others) = (Vec::new(), Vec::new());
        for id in containers_of(&engine, name).await? {
            let Some(container) = Container::inspect(&engine, &id).await? else { continue };
            match Member::read(&engine, container, parse).await? {
                Ok(member) => nodes.push(member),
                Err(container) => others.push(container),
            }
        }
        let has_brokers = nodes.iter().any(|it| it.process.role().is_broker());
        let may_be_node = |other: &&Container| {
            !has_brokers || nodes.iter().any(|it| it.container.image == other.image)
        };
        let min_age = if has_brokers { waited } else { Duration::ZERO };
        let is_new = |other: &&Container| {
            other.age().is_some_and(|it| (min_age..STARTUP_TIME).contains(&it))
        };
        let stopped = others.iter().filter(may_be_node).filter(|it| it.age().is_none());
        let stopped = stopped.map(|it| it.name.clone()).collect();
        if let Some(new) = others.iter().filter(may_be_node).find(is_new) {
            return Err(ProjectError::Starting(format!("{} runs no broker yet", new.name)));
        } else if !has_brokers {
            return Err(ProjectError::Unsuitable(format!(
                "no container of {name} runs a broker, which is a process that names a broker's \
                 properties file; for other brokers, use --bootstrap-server and --hooks"
            )));
        }
        let mut clusters = clusters::group(nodes, &others).await;
        let selected = clusters::select(&clusters, bootstrap).map_err(ProjectError::Unsuitable)?;
        let nodes = clusters.remove(selected);
        let other_clusters = clusters.iter().map(clusters::selector).collect();
        let mut project =
            Self { stopped, other_clusters, engine: engine.into(), ..Self::for_healing(name) };
        project.add(nodes, bootstrap.unwrap_or_default()).await?;
        Ok(Self { found_at: Utc::now(), ..project })
    }

    /// Adds the `nodes` of a cluster, under the IDs that its brokers list.
    async fn add(&mut self, nodes: Vec<Member>, bootstrap: &str) -> Result<(), ProjectError> {
        let (brokers, controllers): (Vec<_>, Vec<_>) =
            nodes.into_iter().partition(|it| it.process.role().is_broker());
        security::current().await_token().await.map_err(ProjectError::Starting)?;
        let protocol = security::current().protocol();
        let listed = routes::choose(&Vec::from_iter(&brokers), protocol, bootstrap).await?;
        for broker in &brokers {
            if routes::replicates_indirectly(broker).await {
                self.indirect.push(broker.container.name.clone());
            }
        }
        let brokers = listed.iter().map(|(node, _)| *node).zip(brokers);
        let controllers = controllers.into_iter();
        let controllers = controllers.filter_map(|it| Some((NodeName::new(it.process.id()?), it)));
        for (node, member) in brokers.chain(controllers) {
            let own = member.container.name.clone();
            if let Some(other) = self.members.insert(node, member) {
                return Err(ProjectError::Unsuitable(format!(
                    "{} and {own} are in one cluster, but both have the node ID {}",
                    other.container.name,
                    node.id()
                )));
            }
        }
        self.addresses = listed.into_iter().collect();
        Ok(())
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
        let entries = self.addresses.iter().filter_map(|(node, it)| {
            let addresses = &self.members.get(node)?.container.addresses;
            Some((*node, it.host.clone(), *addresses.get(it.network_of_name()?)?))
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
        self.members.iter().map(|(node, it)| (*node, it.process.role())).collect()
    }

    /// Returns the address of each dedicated controller, for [`Self::direct_addresses`].
    pub fn controllers(&self) -> BTreeMap<NodeName, String> {
        let dedicated = self.members.iter().filter(|(_, it)| !it.process.role().is_broker());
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
        let (engine, host) =
            (self.engine().await.map_err(BackendError::from)?, host.to_lowercase());
        for id in containers_of(engine, &self.name).await? {
            let found = Container::inspect(engine, &id).await?;
            let Some(it) = found.filter(|it| it.names.contains(&host) && !it.has_host_network)
            else {
                continue;
            };
            if it.age().is_none() {
                return Err(ProjectError::Starting(format!("{} is not running", it.name)));
            }
            let port = it.published.get(&port).unwrap_or(&port);
            return Ok(it.addresses.values().map(|address| format!("{address}:{port}")).collect());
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
        self.members.values().map(|it| it.process.session_timeout()).max().unwrap_or_default()
    }

    /// Returns the reason why no node may be killed.
    pub fn obstacle_to_kills(&self) -> Option<String> {
        self.members.values().find_map(Member::obstacle_to_kills)
    }

    /// Returns the reason why packet filters cannot separate the nodes.
    pub fn obstacle_to_partitions(&self) -> Option<String> {
        self.members.values().find_map(|it| it.container.obstacle_to_filters()).or_else(|| {
            let name = self.indirect.first()?;
            Some(format!("the other brokers do not reach {name} at its own address"))
        })
    }

    fn member(&self, node: NodeName) -> Result<&Member, BackendError> {
        let missing = || BackendError::state(node, "use it", "no container of the project runs it");
        self.members.get(&node).ok_or_else(missing)
    }

    /// Describes the container of `node` as it is now.
    async fn inspect(&self, node: NodeName) -> Result<Container, BackendError> {
        let (engine, id) = (self.engine().await?, &self.member(node)?.container.id);
        Ok(Container::inspect(engine, id).await?.unwrap_or_default())
    }

    fn held(&self) -> MutexGuard<'_, BTreeSet<NodeName>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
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
            let role = match member.process.role() {
                Role::Broker => "broker",
                Role::Controller => "controller",
                Role::Combined => "broker and controller",
            };
            write!(f, "\n  {node}: {}, {role}", member.container.name)?;
            match self.addresses.get(node) {
                Some(it @ Address { route: Route::Container(_), .. }) => {
                    write!(f, ", at {it} in its network")?;
                }
                Some(it) => write!(f, ", at {it}")?,
                None => {}
            }
        }
        for bootstrap in &self.other_clusters {
            write!(
                f,
                "\n  another cluster is not tested; --bootstrap-server {bootstrap} selects it"
            )?;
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
        "expected the name of a running project, as `docker compose ls` lists it; to test a copy of a \
         file, use --system FILE"
            .to_owned()
    } else if projects.is_empty() {
        "the Docker engine has no Compose project; start yours with `docker compose up --detach`"
            .to_owned()
    } else {
        no_such("Compose project", project, projects)
    }))
}
