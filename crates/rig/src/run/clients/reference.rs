//! Gives each reference run of an application a new cluster, after the tested one is destroyed.
//!
//! Only their results enter the history. Their logs stay in the run's directory.

use std::sync::Arc;

use cluster::Cluster;
use cluster::docker::Lifetime;
use history::{Draft, Record};
use tracing::info;
use workloads::Replay;

use super::application;
use crate::plan::Plan;
use crate::process::exit::Failure;
use crate::process::interrupt::Interrupts;
use crate::run::start::bring_up::{BringUp, Prepared, bring_up};
use crate::run::start::host::Host;
use crate::store::RunDir;

/// The directory in a run that has a directory for each reference run.
const REFERENCE_DIR: &str = "reference-runs";

struct Discard;

impl Record for Discard {
    fn record(&self, _: Draft) -> u64 {
        0
    }

    fn now_ns(&self) -> u64 {
        0
    }
}

/// Performs the reference runs that `replay` needs. A failure makes the comparison inconclusive.
pub(crate) async fn run_all(
    replay: Option<Replay>,
    plan: &Plan,
    prepared: &Prepared,
    run_dir: &RunDir,
    host: &Host,
    interrupts: &Interrupts,
) {
    let Some(mut replay) = replay else { return };
    if host.is_shared {
        return replay.fail("rounds share one cluster, and it needs its own".to_owned());
    }
    let mut plan = plan.clone();
    plan.cluster.node_needs.clear();
    plan.cluster.client_proxies = false;
    while let Some(number) = replay.next_run() {
        host.destroy_cluster().await;
        info!("reference run {number}: the same inputs on a new cluster, without faults");
        let dir = RunDir::open(run_dir.path().join(REFERENCE_DIR).join(number.to_string()));
        let result = tokio::select! {
            biased;
            () = interrupts.stopped() => Err("it was interrupted".to_owned()),
            result = run(&mut replay, &plan, prepared, &dir, host) => result.map_err(|it| it.message),
        };
        if let Err(error) = result {
            replay.fail(error);
        }
        host.destroy(&dir).await;
        dir.remove_data();
    }
}

async fn run(
    replay: &mut Replay,
    plan: &Plan,
    prepared: &Prepared,
    dir: &RunDir,
    host: &Host,
) -> Result<(), Failure> {
    let (seed, dir, lifetime) = (plan.seed, dir.path(), Lifetime::Driver);
    std::fs::create_dir_all(dir).map_err(anyhow::Error::from)?;
    let created = |cluster: &Arc<Cluster>| {
        host.set_successor(Some(Arc::clone(cluster)));
        Ok(())
    };
    let options = BringUp { plan: &plan.cluster, seed, dir, topics: &[], lifetime };
    let (cluster, _) = Box::pin(bring_up(&options, prepared.clone(), created)).await?;
    let application = application::create(plan, &cluster, Arc::new(Discard)).await?;
    let application =
        application.ok_or_else(|| Failure::internal("the plan has no application"))?;
    let on_exit = |node, code| info!("{node} exited with code {code} in a reference run");
    tokio::select! {
        () = Box::pin(application.replay(replay)) => {}
        () = cluster.supervise(&on_exit) => {}
    }
    Ok(())
}
