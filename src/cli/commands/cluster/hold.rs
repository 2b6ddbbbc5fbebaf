//! The holder process that keeps a cluster's namespaces alive, and the startup code shared with the
//! Docker backend.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use cluster::Cluster;
use cluster::docker::Lifetime;
use cluster::namespaces::sandbox;
use cluster::probe::TopicSpec;
use nemesis::Needs;
use rig::plan::ClusterPlan;
use rig::plan::nodes::system::BackendKind;
use rig::process::console::Console;
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::run::bring_up;
use rig::run::{BringUp, prepare, run_id};
use tracing::info;

use super::control;
use super::state::{ClusterState, Holder, NodeState};
use crate::cli::ClusterUpArgs;

/// Starts a cluster in namespaces and keeps it running until a signal arrives.
pub(super) fn hold(args: &ClusterUpArgs, dir: &Path) -> Result<Exit, Failure> {
    let plan = manual_plan(args)?;
    let leave_terminal = || {
        // Start a new session to outlive the terminal. This can fail if `hold` was started
        // manually.
        let _ = nix::unistd::setsid();
        Ok(())
    };
    super::super::in_two_processes(BackendKind::Namespaces, leave_terminal, || async {
        let interrupts = Interrupts::watch()?;
        // On interruption, the started nodes die with the namespaces when this process exits.
        let cluster = tokio::select! {
            cluster = start_cluster(args, &plan, dir, Lifetime::Driver) => cluster?,
            () = interrupts.stopped() => return Err(Failure::unavailable("interrupted during cluster startup")),
        };
        let holder = sandbox::outer_pid()
            .and_then(|pid| Some(Holder { pid, start_ticks: sandbox::outer_start_ticks()? }));
        write_state(&cluster, BackendKind::Namespaces, dir, holder).await?;
        tokio::select! {
            () = interrupts.stopped() => {}
            Err(failure) = control::serve(&cluster) => {
                // The cluster remains usable without the control socket.
                tracing::warn!("manual faults are unavailable: {failure}");
                interrupts.stopped().await;
            }
        }
        info!("shutdown requested");
        ClusterState::remove()?;
        cluster.destroy().await?;
        Ok(Exit::Valid)
    })
}

/// Starts a cluster in Docker containers that outlive this process.
pub(super) fn keep_in_docker(
    args: &ClusterUpArgs,
    plan: &ClusterPlan,
    dir: &Path,
) -> Result<(), Failure> {
    super::super::runtime()?.block_on(async {
        let cluster = start_cluster(args, plan, dir, Lifetime::Kept).await?;
        if let Some(private) = cluster.keep_private_files()? {
            let private = private.display();
            info!(
                "the configs have credentials, so the nodes log to {private} until `cluster down`"
            );
        }
        write_state(&cluster, BackendKind::Docker, dir, None).await
    })
}

/// Validates the flags of `up` and builds the cluster plan. Enables automatic topic creation by
/// default, as interactive users expect.
pub(super) fn manual_plan(args: &ClusterUpArgs) -> Result<ClusterPlan, Failure> {
    let mut plan = ClusterPlan::from_args(&args.cluster)?;
    if plan.system.definition().required_backend().is_some() {
        return Err(Failure::usage(format!(
            "only a run can resolve the names in a copy of {}; start it with `docker compose up`",
            plan.system
        )));
    }
    topics(&args.topic, plan.brokers)?;
    if args.intercept {
        if plan.backend != BackendKind::Namespaces {
            return Err(Failure::usage("--intercept needs --backend namespaces"));
        }
        plan.client_proxies = true;
        if plan.system.definition().lacks(Needs::Relays).is_none() {
            plan.node_needs.insert(Needs::Relays);
        }
    }
    plan.add_default_config("auto.create.topics.enable", "true");
    Ok(plan)
}

/// Parses `NAME[:PARTITIONS]` arguments such as `orders:6`.
fn topics(specs: &[String], brokers: u32) -> Result<Vec<TopicSpec>, Failure> {
    let topic = |text: &String| {
        let (name, partitions) = text.split_once(':').unwrap_or((text, "1"));
        let partitions = partitions.parse().ok().filter(|partitions| *partitions > 0);
        let partitions = partitions.ok_or_else(|| {
            Failure::usage(format!("--topic {text}: expected NAME:PARTITIONS, such as orders:6"))
        })?;
        Ok(TopicSpec {
            name: name.to_owned(),
            partitions,
            replication_factor: i16::try_from(brokers.min(3)).unwrap_or(3),
            config: BTreeMap::new(),
        })
    };
    specs.iter().map(topic).collect()
}

async fn start_cluster(
    args: &ClusterUpArgs,
    plan: &ClusterPlan,
    dir: &Path,
    lifetime: Lifetime,
) -> Result<Arc<Cluster>, Failure> {
    // Ignore the error: a failure here only loses log output.
    let _ = Console::begin(&args.output, None);
    let prepared = prepare(plan)?;
    let mut created = None;
    let topics = topics(&args.topic, plan.brokers)?;
    let how = BringUp { plan, seed: args.seed, dir, topics: &topics, lifetime };
    let up = bring_up(&how, prepared, |cluster| {
        created = Some(Arc::clone(cluster));
        Ok(())
    })
    .await;
    match up {
        Ok((cluster, _)) => Ok(cluster),
        Err(failure) => {
            if let Some(cluster) = created {
                cluster.destroy().await?;
            }
            Err(failure)
        }
    }
}

async fn write_state(
    cluster: &Cluster,
    backend: BackendKind,
    dir: &Path,
    holder: Option<Holder>,
) -> Result<(), Failure> {
    let mut nodes = Vec::new();
    for spec in cluster.nodes() {
        let pid = cluster.backend().status(spec.name).await?.pid();
        nodes.push(NodeState { spec: spec.clone(), pid });
    }
    let system = cluster.system();
    let state = ClusterState {
        backend,
        system: format!("{} {}", system.name(), system.version()),
        run: run_id(dir),
        holder,
        bootstrap: cluster.bootstrap(),
        nodes,
    };
    state.write().map_err(Failure::from)
}
