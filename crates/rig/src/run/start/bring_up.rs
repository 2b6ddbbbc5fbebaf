//! Starts the cluster of a plan and waits until it is ready.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use checkers::GapOrigin;
use checkers::counted;
use cluster::AuxiliarySpec;
use cluster::deadline::Stopwatch;
use cluster::docker::{
    Docker, Engine, ImageChoice, Lifetime, Sweep, ensure_image, image_date, remove_leftovers,
};
use cluster::namespaces::Namespaces;
use cluster::probe::{self, TopicSpec};
use cluster::{Backend, BackendError, Cluster, NotReady};
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use history::Key;
use nemesis::Needs;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tracing::{info, warn};
use workloads::{Setup, Workload};

use super::auxiliary::{Auxiliary, start_services};
use super::discovery;
use super::extensions::Extensions;
use super::host::Host;
use crate::plan::nodes::preflight;
use crate::plan::nodes::system::BackendKind;
use crate::plan::{ClusterPlan, Plan};
use crate::process::exit::{Exit, Failure};
use crate::process::quoting::sanitized;
use crate::run::existing::attachment::Attachment;
use crate::run::observe::transactions;
use crate::store::{RunDir, TestFile};
use crate::systems::Installation;

/// Timeout for fetching a ready node's configs.
const DESCRIBE_CONFIGS_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for creating the workloads' topics on a ready cluster.
const CREATE_TOPICS_TIMEOUT: Duration = Duration::from_secs(30);
/// The least CPU starvation that can make a starting node time out.
const MIN_STARTUP_STARVATION: Duration = Duration::from_secs(2);
/// The longest part of a run's ID that is taken from the name of its directory.
const MAX_ID_CHARS: usize = 24;

/// The software that a cluster runs. It must be resolved before entering the sandbox, which has no
/// network for downloads.
#[derive(Clone, Debug)]
pub struct Prepared {
    pub installation: Arc<dyn Installation>,
    /// The release to upgrade to.
    pub upgrade: Option<Arc<dyn Installation>>,
    /// The container image, if the backend is Docker.
    pub image: Option<ImageChoice>,
    pub extensions: Extensions,
}

/// Downloads what [`prepare`] would, without checking the host. Blocks the thread.
///
/// # Errors
/// Fails if the version does not exist, or with a hint on what to install.
pub fn download(plan: &ClusterPlan) -> Result<(), Failure> {
    plan.install()?;
    plan.upgraded().map_or(Ok(()), |plan| plan.install().map(drop))
}

/// Checks the host's prerequisites and downloads the system if necessary. Blocks the thread. The
/// second call, inside the sandbox, finds everything in the cache.
///
/// # Errors
/// Fails if the version does not exist, or with a hint on what to install.
pub fn prepare(plan: &ClusterPlan) -> Result<Prepared, Failure> {
    if plan.existing.is_some() {
        return Err(Failure::usage(
            "this plan is from a run on an existing cluster. Use --bootstrap-server to test that \
             cluster again, or `highwater replay` to repeat the run on a local one",
        ));
    }
    preflight::cluster(plan)?;
    let prepared = install(plan)?;
    Auxiliary::locate(plan)?;
    Ok(prepared)
}

pub(super) fn install(plan: &ClusterPlan) -> Result<Prepared, Failure> {
    let in_namespaces = plan.backend == BackendKind::Namespaces;
    let installation = plan.install()?;
    let image = installation.image().filter(|_| !in_namespaces);
    if !in_namespaces && image.is_none() {
        return Err(Failure::usage(format!("{} needs --backend namespaces", plan.system)));
    }
    let upgrade = plan.upgraded().map(|plan| plan.install()).transpose()?;
    Ok(Prepared { installation, upgrade, image, extensions: Extensions::default() })
}

/// The first phase of a run.
pub(crate) struct Startup<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) workloads: &'a [&'static dyn Workload],
    pub(crate) stored: &'a RunDir,
    pub(crate) attachment: Option<&'a Attachment>,
    pub(crate) host: &'a Host,
}

impl Startup<'_> {
    /// Brings the cluster up. If its nodes fail, stores whether the host explains that.
    pub(crate) async fn start_cluster(
        &self,
        prepared: Prepared,
        test: &mut TestFile,
    ) -> Result<Arc<Cluster>, Failure> {
        let stopwatch = Stopwatch::start();
        let started = self.provide_cluster(prepared, test).await;
        if started.as_ref().is_err_and(|failure| failure.exit == Exit::Unavailable)
            && let Some(cluster) = self.host.cluster.get()
        {
            let is_starved =
                stopwatch.starved() >= MIN_STARTUP_STARVATION.max(stopwatch.elapsed() / 2);
            let by_host = is_starved || !self.host.new_shortages(cluster).await.is_empty();
            let origin =
                if cluster.has_failed_service() { GapOrigin::Test } else { GapOrigin::Cluster };
            test.startup_failure = Some(if by_host { GapOrigin::Host } else { origin });
            self.stored.write_test(test)?;
        }
        started
    }

    /// Returns true if the backend has failed since the checks before the run.
    pub(crate) async fn has_backend_failed(&self) -> bool {
        let failure = self.host.cluster.get().and_then(|it| it.backend().failure().now_or_never());
        failure.is_some()
            || (self.plan.cluster.backend == BackendKind::Docker
                && Engine::connect().await.is_err())
    }

    /// Returns the existing cluster, the host's or a new one, with the topics of the run.
    async fn provide_cluster(
        &self,
        prepared: Prepared,
        test: &mut TestFile,
    ) -> Result<Arc<Cluster>, Failure> {
        if let Some(attachment) = self.attachment {
            return Ok(Arc::new(attachment.cluster(self.plan, self.stored.path())));
        }
        let topics = self.plan.topics();
        if let Some(cluster) = self.host.cluster.get() {
            replace_topics(cluster, &self.plan.cluster, &topics).await?;
            self.create_workload_topics(cluster).await?;
            return Ok(Arc::clone(cluster));
        }
        let dir: &Path = self.stored.path();
        let written = |cluster: &Arc<Cluster>| {
            let _ = self.host.cluster.set(Arc::clone(cluster));
            test.settings = json!(cluster.settings());
            self.stored.write_test(test).map_err(Failure::from)
        };
        let options = BringUp {
            plan: &self.plan.cluster,
            seed: self.plan.seed,
            dir,
            topics: &topics,
            lifetime: Lifetime::Driver,
        };
        let (cluster, took) = bring_up(&options, prepared, written).await?;
        self.create_workload_topics(&cluster).await?;
        test.ready_ms = u64::try_from(took.as_millis()).ok();
        test.effective_settings = effective_settings(&cluster).await;
        self.stored.write_test(test)?;
        Ok(cluster)
    }

    async fn create_workload_topics(&self, cluster: &Cluster) -> Result<(), Failure> {
        let setup = Setup {
            seed: self.plan.seed,
            replication_factor: i16::try_from(self.plan.replication_factor).unwrap_or(i16::MAX),
            capabilities: cluster.system().capabilities(),
        };
        let mut names = BTreeSet::new();
        let topics = self.workloads.iter().flat_map(|workload| workload.topics(&setup));
        let topics: Vec<_> = topics.filter(|topic| names.insert(topic.name.clone())).collect();
        if !topics.is_empty() {
            probe::create_topics(cluster.nodes(), &topics, CREATE_TOPICS_TIMEOUT).await?;
        }
        if let Some(id) = self.plan.transactional_ids().first() {
            transactions::await_coordinator(cluster, id).await;
        }
        Ok(())
    }
}

/// Returns the effective configs that each node reports, or the error for that node.
async fn effective_settings(cluster: &Cluster) -> serde_json::Value {
    let requests = cluster.nodes().iter().map(|node| async move {
        let configs = match probe::effective_configs(node, DESCRIBE_CONFIGS_TIMEOUT).await {
            Ok(settings) => json!(settings),
            Err(error) => json!({ "unknown": error.to_string() }),
        };
        (node.name.to_string(), configs)
    });
    join_all(requests).await.into_iter().collect::<serde_json::Map<_, _>>().into()
}

/// Parameters of [`bring_up`].
pub struct BringUp<'a> {
    pub plan: &'a ClusterPlan,
    /// Seed for the cluster ID.
    pub seed: u64,
    /// Absolute path of the directory that holds the node directories.
    pub dir: &'a Path,
    /// Topics to create.
    pub topics: &'a [TopicSpec],
    /// Whether containers outlive the rig.
    pub lifetime: Lifetime,
}

/// Starts a cluster and waits until its topics have full ISRs. Also returns the startup time.
///
/// Calls `on_created` as soon as the cluster exists, so that the caller can destroy it after a failure.
///
/// # Errors
/// If the cluster does not become ready, the error gives the unmet condition and the log tail of
/// the responsible node.
pub async fn bring_up(
    params: &BringUp<'_>,
    prepared: Prepared,
    on_created: impl FnOnce(&Arc<Cluster>) -> Result<(), Failure>,
) -> Result<(Arc<Cluster>, Duration), Failure> {
    let BringUp { plan, topics, .. } = *params;
    let auxiliary = Auxiliary::locate(plan)?;
    if plan.backend == BackendKind::Docker {
        auxiliary.prepare_docker(params.lifetime).await?;
    }
    let backend: Arc<dyn Backend> = match &prepared.image {
        None if plan.node_needs.contains(&Needs::FileCalls) => {
            Arc::new(Namespaces::new().watching_file_calls())
        }
        None => Arc::new(Namespaces::new()),
        Some(choice) => Arc::new(containers(params, choice, &prepared).await?),
    };
    let started_at = Instant::now();
    let cluster = match create(params, prepared, auxiliary.specs(), Arc::clone(&backend)).await {
        Ok(cluster) => Arc::new(cluster),
        Err(failure) => {
            if let Err(error) = backend.destroy().await {
                warn!("{error}");
            }
            return Err(failure);
        }
    };
    on_created(&cluster)?;
    let limit = Duration::from_millis(plan.ready_limit_ms);
    start_services(&cluster, &auxiliary.of_system, limit).await?;
    // The version of a user's executable is not that of the rig.
    let program = plan.build.program().map(|path| path.display().to_string());
    info!(
        "starting {} of {} {} ({})",
        counted(cluster.nodes().len() as u64, "node"),
        cluster.system().name(),
        program.as_deref().unwrap_or_else(|| cluster.system().version()),
        cluster.backend().name()
    );
    // Kafka's broker never learns the voters if it must truncate their first, uncommitted record.
    let controllers = cluster.nodes().iter().filter(|it| it.role.is_controller()).count();
    let started = if plan.has_dynamic_quorum() && controllers > 1 {
        cluster.start_controllers_first(limit).await
    } else {
        cluster.start_all().await
    };
    started.map_err(|error| Failure::unavailable(error.to_string()))?;
    tokio::select! {
        biased;
        failure = cluster.backend().failure() => return Err(Failure::unavailable(failure)),
        mismatch = cluster.protocol_mismatch() => return Err(Failure::usage(mismatch)),
        ready = await_ready(&cluster, cluster.keys(), topics, plan, limit) => ready?,
        // Fail fast if a node exits.
        died = cluster.first_exit() => return Err(Failure::unavailable(died)),
    }
    start_services(&cluster, &auxiliary.of_application, limit).await?;
    let took = started_at.elapsed();
    info!("ready after {:.1} s", took.as_secs_f64());
    Ok((cluster, took))
}

/// Creates the cluster, with everything that its faults need, without starting a node.
async fn create(
    params: &BringUp<'_>,
    prepared: Prepared,
    auxiliary: Vec<AuxiliarySpec>,
    backend: Arc<dyn Backend>,
) -> Result<Cluster, Failure> {
    let BringUp { plan, seed, dir, topics, .. } = *params;
    let system = prepared.installation.configure(plan.setup(dir, seed))?;
    let definition = plan.system.definition();
    // The two capability lists must agree: planning uses the definition's, and the checkers use the
    // system's.
    debug_assert_eq!(system.capabilities(), definition.capabilities_of(system.version()));
    let mut cluster =
        Cluster::create_with(system, backend, &plan.roles(), auxiliary, dir, partitions_of(topics))
            .await
            .map_err(|error| Failure::unavailable(error.to_string()))?;
    for (node, config) in cluster.settings() {
        check_log_dirs(config.get("log.dirs").map_or("", String::as_str), dir)?;
        let checked = definition.check_node_config(config);
        checked.map_err(|error| Failure::usage(format!("{node}: {error}")))?;
    }
    if let Some((target, plan)) = prepared.upgrade.zip(plan.upgraded().as_ref()) {
        cluster.set_upgrade_target(target.configure(plan.setup(dir, seed))?);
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
    if plan.client_proxies {
        cluster.install_client_proxies().await?;
    }
    Ok(cluster)
}

/// Rejects a directory that a node would split at a comma, and so write outside of.
fn check_log_dirs(log_dirs: &str, dir: &Path) -> Result<(), Failure> {
    let dir = dir.to_string_lossy();
    if dir.contains(',') && log_dirs.contains(&*dir) {
        return Err(Failure::usage(format!(
            "{dir} has a comma, which separates the directories in log.dirs; use --results or \
             --dir with a path that has none"
        )));
    }
    Ok(())
}

async fn containers(
    params: &BringUp<'_>,
    choice: &ImageChoice,
    prepared: &Prepared,
) -> Result<Docker, BackendError> {
    let engine = Engine::connect().await?;
    let removed = remove_leftovers(&engine, Sweep::OwnerGone).await?;
    if !removed.is_empty() {
        let names = [removed.containers, removed.networks, removed.volumes].concat();
        info!("removed orphaned containers, networks and volumes: {}", names.join(", "));
    }
    let progress = |text: &str| info!("{text}");
    let image = ensure_image(&engine, choice, &progress).await?;
    if params.plan.build.image().is_some()
        && let Some(date) = image_date(&engine, &image.id).await
    {
        // A tag such as `nightly` is pulled only once.
        info!("using the local image {}, created on {}", image.reference, sanitized(&date));
    }
    // Containers name their image by its ID, because a tag can move while the run lasts.
    let mut docker = Docker::new(engine.clone(), &run_id(params.dir), &image.id, params.lifetime)?;
    let upgrade = prepared.upgrade.as_deref().and_then(Installation::image);
    if let Some(target) = upgrade.filter(|target| target != choice) {
        docker = docker.upgrading_to(&ensure_image(&engine, &target, &progress).await?.id);
    }
    if let Some(dir) = prepared.installation.shared_dir() {
        docker = docker.sharing(params.dir.join(dir))?;
    }
    if let Some(original) = prepared.installation.original() {
        docker = docker.copying(original, params.dir.to_owned());
    }
    if params.plan.node_needs.contains(&Needs::FileCalls) {
        docker = docker.watching_file_calls()?;
    }
    Ok(docker)
}

/// Creates the topics of the next run on `cluster`, and waits until they have full ISRs.
async fn replace_topics(
    cluster: &Cluster,
    plan: &ClusterPlan,
    topics: &[TopicSpec],
) -> Result<(), Failure> {
    cluster.replace_keys(partitions_of(topics));
    let limit = Duration::from_millis(plan.ready_limit_ms);
    await_ready(cluster, cluster.keys(), topics, plan, limit).await
}

async fn await_ready(
    cluster: &Cluster,
    keys: &[Key],
    topics: &[TopicSpec],
    plan: &ClusterPlan,
    limit: Duration,
) -> Result<(), Failure> {
    // Give each startup stage the full timeout, because completing a stage shows that the cluster
    // is making progress.
    let nodes = cluster.nodes();
    let checked = cluster.await_ready_checks(limit).await;
    checked.map_err(|error| match error {
        NotReady::Unsupported { .. } => Failure::usage(error.to_string()),
        _ => Failure::unavailable(error.to_string()),
    })?;
    if plan.system.definition().needs_discovery() {
        discovery::discover(cluster, limit).await?;
    }
    probe::await_brokers(nodes, limit).await.map_err(Failure::unavailable)?;
    if !topics.is_empty() {
        let are_created = discovery::prepare_topics(cluster, topics, limit).await?;
        match plan.assignments(topics) {
            _ if are_created => {}
            Some(all) => {
                probe::create_assigned_topics(nodes, topics, &all, limit).await?;
            }
            None => probe::create_topics_with(nodes, topics, plan.placement(), limit).await?,
        }
        cluster.await_new_partitions(keys, limit).await.map_err(Failure::unavailable)?;
    }
    let links = cluster.network().reset().await?;
    if let Some(broken) = links.iter().find(|link| link.holds() != Some(true)) {
        return Err(Failure::unavailable(format!(
            "the link {} drops packets although no fault is active",
            broken.link
        )));
    }
    Ok(())
}

pub(crate) fn partitions_of(topics: &[TopicSpec]) -> Vec<Key> {
    topics
        .iter()
        .flat_map(|topic| (0..topic.partitions).map(|partition| Key::new(&topic.name, partition)))
        .collect()
}

/// Derives the ID for container and network names from the absolute path of the run directory, whose
/// name alone is unique only among its siblings.
pub fn run_id(dir: &Path) -> String {
    let text = dir.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let name: String =
        text.chars().filter(char::is_ascii_alphanumeric).take(MAX_ID_CHARS).collect();
    let hash = hex::encode(Sha256::digest(dir.as_os_str().as_encoded_bytes()));
    format!("{name}-{hash:.8}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_that_start_together_in_two_directories_have_different_ids() {
        let [one, other] = ["/a", "/b"].map(|it| run_id(&Path::new(it).join("20270104T1.2Z")));
        assert!(one.starts_with("20270104t12z-") && one != other, "{one} {other}");
    }
}
