//! Connects the application of `--app` to the phases of a run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use cluster::probe::{self, TopicSpec};
use history::Record;
use nemesis::Ending;
use workloads::ClusterControl as _;
use workloads::{Application, Interrupted, Replay};

use crate::plan::Plan;
use crate::plan::app::Topic;
use crate::process::exit::Failure;
use crate::run::finish::recovery::Recovery;

/// Topic configs that keep every record, whatever the run sets for its other topics.
const KEEP_ALL: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];

/// Creates the topics and the clients of the plan's application, if it has one.
pub(crate) async fn create(
    plan: &Plan,
    cluster: &Arc<Cluster>,
    recorder: Arc<dyn Record>,
) -> Result<Option<Arc<Application>>, Failure> {
    let Some(app) = &plan.cluster.app else { return Ok(None) };
    let mut file = app.read()?;
    if let Some(bootstrap) = &mut file.spec.mirror {
        *bootstrap = cluster.expand(bootstrap);
    }
    let topic = |(name, Topic { partitions, config })| TopicSpec {
        name,
        partitions,
        replication_factor: i16::try_from(plan.replication_factor).unwrap_or(i16::MAX),
        config: topic_config(plan).into_iter().chain(config).collect(),
    };
    let topics: Vec<TopicSpec> = file.topics.into_iter().map(topic).collect();
    let timeout = Duration::from_millis(plan.cluster.ready_limit_ms);
    probe::create_topics_with(cluster.nodes(), &topics, plan.cluster.placement(), timeout).await?;
    let partitions = crate::run::start::bring_up::partitions_of(&topics);
    cluster.await_partitions(&partitions, timeout).await.map_err(Failure::unavailable)?;
    cluster.set_application_keys(partitions);
    let application = Application::new(file.spec, plan.seed, Arc::clone(cluster), recorder).await;
    Ok(Some(Arc::new(application.map_err(|error| Failure::unavailable(format!("{error:#}")))?)))
}

fn topic_config(plan: &Plan) -> BTreeMap<String, String> {
    let mut config = plan.topic_config.clone();
    let mut names = config.keys().chain(plan.cluster.system_config.keys());
    // Not every system knows these configs, so set them only if they may be needed.
    if names.any(|name| name.contains("retention") || name.contains("cleanup.policy")) {
        config.extend(KEEP_ALL.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    config
}

/// Waits for the application after the faults. For a failover, then kills and restarts the cluster.
pub(crate) async fn finish(
    application: &Application,
    recovery: &mut Recovery<'_>,
    interrupted: Interrupted<'_>,
) -> Result<(), Failure> {
    if !application.has_started() {
        return Ok(());
    }
    application.settle(recovery.is_recovered, interrupted).await;
    if application.has_failover() && recovery.is_recovered && !interrupted() {
        recovery.read_logs().await;
        let nodes = recovery.cluster.nodes().iter().map(|node| node.name).collect();
        let killing = async {
            recovery.nemesis.end(nodes, Ending::Kill).await;
        };
        application.fail_over(killing, interrupted).await?;
        recovery.start_killed().await;
    }
    Ok(())
}

/// Does the application's final reads, and stops it.
pub(crate) async fn read_back(
    application: Option<&Application>,
    recovery: &Recovery<'_>,
) -> Result<Option<Replay>, Failure> {
    let Some(application) = application else { return Ok(None) };
    let replay = application.read_back(recovery.is_recovered).await;
    recovery.cluster.stop_instances().await?;
    Ok(replay)
}
