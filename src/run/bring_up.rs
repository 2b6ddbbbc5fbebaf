//! Starts the cluster of a plan and waits until it is ready.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use broker::config::Config;
use cluster::docker::{
    Docker, Engine, ImageChoice, Lifetime, Sweep, ensure_image, remove_leftovers,
};
use cluster::highwater::{Highwater, Program};
use cluster::kafka::{Distribution, DistributionError, Kafka};
use cluster::namespaces::Namespaces;
use cluster::probe::{self, TopicSpec};
use cluster::{Backend, BackendError, Cluster, System, SystemOptions};
use history::Key;
use nemesis::Needs;
use tracing::info;

use crate::plan::ClusterPlan;
use crate::plan::preflight;
use crate::plan::system::{BackendKind, SystemKind};
use crate::process::console::print_notice;
use crate::process::exit::Failure;

/// The software that a cluster runs. It must be resolved before entering the sandbox, which has no
/// network for downloads.
#[derive(Clone, Debug)]
pub(crate) struct Prepared {
    pub(crate) system: PreparedSystem,
    /// The container image, if the backend is Docker.
    pub(crate) image: Option<ImageChoice>,
}

/// The location of the system under test, as seen from the nodes.
#[derive(Clone, Debug)]
pub(crate) enum PreparedSystem {
    /// A Kafka distribution and a Java runtime.
    Kafka(Distribution),
    /// Path of the current executable.
    Highwater(PathBuf),
}

impl PreparedSystem {
    pub(crate) fn version(&self) -> &str {
        match self {
            Self::Kafka(distribution) => &distribution.version,
            Self::Highwater(_) => env!("CARGO_PKG_VERSION"),
        }
    }
}

/// Checks the host's prerequisites and downloads the system if necessary. Blocks the thread. The
/// second call, inside the sandbox, finds everything in the cache.
///
/// # Errors
/// Fails if the Kafka version does not exist, or with a hint on what to install.
pub(crate) fn prepare(plan: &ClusterPlan) -> Result<Prepared, Failure> {
    let in_namespaces = plan.backend == BackendKind::Namespaces;
    if in_namespaces {
        preflight::namespaces()?;
    }
    for needs in &plan.node_needs {
        preflight::fitting(*needs, plan.system)?;
    }
    if plan.system == SystemKind::Highwater {
        let program = std::env::current_exe().map_err(|error| {
            Failure::internal(format!("this program cannot find itself: {error}"))
        })?;
        let image = (!in_namespaces).then(|| ImageChoice::Highwater(program.clone()));
        return Ok(Prepared { system: PreparedSystem::Highwater(program), image });
    }
    // Logging is not initialized outside the sandbox.
    let is_logged = tracing::dispatcher::has_been_set();
    let mut log = |text: &str| if is_logged { info!("{text}") } else { print_notice(text) };
    let unavailable = |error: DistributionError| match error {
        DistributionError::NoRelease { .. } => Failure::usage(format!("--system: {error}")),
        _ => Failure::unavailable(error.to_string()),
    };
    if in_namespaces {
        let distribution =
            Distribution::resolve(&plan.version, plan.kafka_home.as_deref(), &mut log)
                .map_err(unavailable)?;
        return Ok(Prepared { system: PreparedSystem::Kafka(distribution), image: None });
    }
    let image = match &plan.kafka_image {
        Some(image) => ImageChoice::Named(image.clone()),
        None => ImageChoice::Kafka(plan.version.clone()),
    };
    let system = PreparedSystem::Kafka(Distribution::in_image(&plan.version));
    Ok(Prepared { system, image: Some(image) })
}

/// Configures the system under test. Links or copies the in-repo broker's executable into `dir`, so
/// that restarted nodes run the same binary even after a rebuild.
fn system_of(
    prepared: Prepared,
    plan: &ClusterPlan,
    dir: &Path,
    seed: u64,
) -> Result<Box<dyn System>, Failure> {
    let options = SystemOptions {
        overrides: plan.system_config.clone(),
        stock_timeouts: plan.stock_timeouts,
        stock_jvm: plan.stock_jvm,
        own_clocks: plan.node_needs.contains(&Needs::Clocks),
    };
    Ok(match prepared.system {
        PreparedSystem::Kafka(distribution) => Box::new(Kafka::new(distribution, options, seed)?),
        PreparedSystem::Highwater(program) => {
            let program = match prepared.image {
                Some(_) => Program::InImage,
                None => Program::OnHost(put_beside(&program, dir)?),
            };
            let broker = Highwater::new(program, &plan.version, options, seed);
            Box::new(broker.logging(plan.node_log.clone()))
        }
    })
}

fn put_beside(program: &Path, dir: &Path) -> Result<PathBuf, Failure> {
    let folder = dir.join("program");
    let place = folder.join("highwater");
    fs::create_dir_all(&folder)
        .and_then(|()| match fs::hard_link(program, &place) {
            // Hard links fail across file systems and for other users' files.
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                fs::copy(program, &place).map(drop)
            }
            _ => Ok(()),
        })
        .map_err(|error| Failure::unavailable(format!("{}: {error}", place.display())))?;
    Ok(place)
}

/// Parameters of [`bring_up`].
pub(crate) struct BringUp<'a> {
    pub(crate) plan: &'a ClusterPlan,
    /// Seed for the cluster ID.
    pub(crate) seed: u64,
    /// Absolute path of the directory that holds the node directories.
    pub(crate) dir: &'a Path,
    /// Topics to create.
    pub(crate) topics: &'a [TopicSpec],
    /// Whether containers outlive the driver.
    pub(crate) lifetime: Lifetime,
}

/// Starts a cluster and waits until its topics have full ISRs. Also returns the startup time.
///
/// Calls `made` as soon as the cluster exists, so that the caller can destroy it after a failure.
///
/// # Errors
/// If the cluster does not become ready, the error gives the unmet condition and the log tail of
/// the responsible node.
pub(crate) async fn bring_up(
    how: &BringUp<'_>,
    prepared: Prepared,
    made: impl FnOnce(&Arc<Cluster>) -> Result<(), Failure>,
) -> Result<(Arc<Cluster>, Duration), Failure> {
    let BringUp { plan, seed, dir, topics, lifetime } = *how;
    let backend: Arc<dyn Backend> = match &prepared.image {
        None if plan.node_needs.contains(&Needs::FileCalls) => {
            Arc::new(Namespaces::new().watching_file_calls())
        }
        None => Arc::new(Namespaces::new()),
        Some(choice) => Arc::new(containers(choice, dir, lifetime).await?),
    };
    let system = system_of(prepared, plan, dir, seed)?;
    let keys = keys_of(topics);
    let begun = Instant::now();
    let mut cluster = Cluster::create(system, backend, &plan.roles(), dir, keys.clone())
        .await
        .map_err(|error| Failure::unavailable(error.to_string()))?;
    if plan.system == SystemKind::Highwater {
        understood(&cluster)?;
    }
    let slowed = plan.node_needs.contains(&Needs::SlowDisks);
    if slowed || plan.node_needs.contains(&Needs::Disks) {
        cluster.give_disks(dir, slowed)?;
    }
    if plan.node_needs.contains(&Needs::Clocks) {
        cluster.give_clocks()?;
    }
    if plan.node_needs.contains(&Needs::Relays) {
        cluster.give_relays().await?;
    }
    let cluster = Arc::new(cluster);
    made(&cluster)?;
    info!(
        "starting {} nodes of {} {} ({})",
        cluster.nodes().len(),
        cluster.system().name(),
        cluster.system().version(),
        cluster.backend().name()
    );
    cluster.start_all().await.map_err(|error| Failure::unavailable(error.to_string()))?;
    let limit = Duration::from_millis(plan.ready_limit_ms);
    tokio::select! {
        biased;
        ready = await_ready(&cluster, &keys, topics, limit) => ready?,
        // Fail fast if a node exits.
        died = cluster.first_exit() => return Err(Failure::unavailable(died)),
    }
    let took = begun.elapsed();
    info!("ready after {:.1} s", took.as_secs_f64());
    Ok((cluster, took))
}

async fn containers(
    choice: &ImageChoice,
    dir: &Path,
    lifetime: Lifetime,
) -> Result<Docker, BackendError> {
    let engine = Engine::connect().await?;
    let removed = remove_leftovers(&engine, Sweep::OwnerGone).await?;
    if !removed.is_empty() {
        let names = [removed.containers, removed.networks].concat();
        info!("removed what a killed run left behind: {}", names.join(", "));
    }
    let image = ensure_image(&engine, choice, &|text: &str| info!("{text}")).await?;
    Docker::new(engine, &run_id(dir), &image.reference, lifetime)
}

/// Validates the in-repo broker's configs up front. The nodes would report the same error later.
fn understood(cluster: &Cluster) -> Result<(), Failure> {
    cluster.settings().into_iter().try_for_each(|(node, settings)| {
        let read = Config::from_settings(settings).map(drop);
        read.map_err(|error| Failure::usage(format!("{node}: {error}")))
    })
}

async fn await_ready(
    cluster: &Cluster,
    keys: &[Key],
    topics: &[TopicSpec],
    limit: Duration,
) -> Result<(), Failure> {
    // Completing a stage is progress, so each stage has the whole budget.
    let nodes = cluster.nodes();
    probe::await_brokers(nodes, limit).await.map_err(Failure::unavailable)?;
    if !topics.is_empty() {
        probe::create_topics(nodes, topics, limit).await?;
        probe::await_full_isr(nodes, keys, limit).await.map_err(Failure::unavailable)?;
        probe::await_open_replicas(nodes, keys, limit).await.map_err(Failure::unavailable)?;
    }
    let links = cluster.network().reset().await?;
    if let Some(broken) = links.iter().find(|link| link.holds() != Some(true)) {
        return Err(Failure::unavailable(format!(
            "packets do not pass on the link {} of a cluster without faults",
            broken.link
        )));
    }
    Ok(())
}

fn keys_of(topics: &[TopicSpec]) -> Vec<Key> {
    topics
        .iter()
        .flat_map(|topic| (0..topic.partitions).map(|partition| Key::new(&topic.name, partition)))
        .collect()
}

/// Derives the ID for container and network names from the run directory.
pub(crate) fn run_id(dir: &Path) -> String {
    let text = dir.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    text.chars().filter(char::is_ascii_alphanumeric).collect()
}
