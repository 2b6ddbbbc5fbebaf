//! The flags that select the pods of an existing cluster.

use std::time::Duration;

use clap::Args;
use cluster::NodeSpec;
use cluster::kubernetes::{PodMap, Scope};
use nemesis::await_restored;
use rig::plan::Plan;
use rig::process::console::print_notice;
use rig::process::exit::Failure;

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Options for a cluster that runs in Kubernetes.
#[derive(Debug, Args)]
#[command(next_help_heading = "Plan (Kubernetes)")]
pub(crate) struct PodArgs {
    /// Namespace of the cluster's pods.
    #[arg(long, value_name = "NAME", requires = "selector", value_parser = namespace)]
    namespace: Option<String>,
    /// Label selector for the pods of the brokers and controllers, such as app=kafka.
    ///
    /// `test` and `watch` collect their logs. Without --hooks, `test` also pauses and partitions
    /// the brokers, by default one per minute for four minutes. It kills or evicts them only if you
    /// name `kill` or `stop`. `heal` waits until the pods are ready and free of faults. Needs
    /// kubectl. See docs/existing-cluster.md#pods.
    #[arg(long, value_name = "LABELS", requires = "namespace", value_parser = selector)]
    pub(crate) selector: Option<String>,
    /// Context in the kubeconfig (default: the current one, or the pod's service account).
    #[arg(long, value_name = "NAME", requires = "selector")]
    kube_context: Option<String>,
}

fn namespace(text: &str) -> Result<String, &'static str> {
    let is_legal = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_valid = !text.is_empty() && text.chars().all(is_legal);
    is_valid.then(|| text.to_owned()).ok_or("expected lowercase letters, digits and `-`")
}

fn selector(text: &str) -> Result<String, &'static str> {
    (!text.trim().is_empty()).then(|| text.to_owned()).ok_or("it would select every pod")
}

impl PodArgs {
    pub(crate) async fn scope(&self) -> Result<Option<Scope>, Failure> {
        let Some((namespace, selector)) = self.namespace.clone().zip(self.selector.clone()) else {
            return Ok(None);
        };
        let scope = Scope { context: self.kube_context.clone(), namespace, selector };
        scope.pinned().await.map(Some).map_err(|error| Failure::unavailable(error.to_string()))
    }

    /// Like [`Self::scope`], but checks the permissions and gives the pods time to become ready,
    /// because a run discovers the brokers only once.
    pub(crate) async fn ready_scope(&self) -> Result<Option<Scope>, Failure> {
        let Some(scope) = self.scope().await? else { return Ok(None) };
        let mut remedies = Vec::new();
        for (verb, resource) in
            [("list", "pods"), ("get", "pods"), ("get", "pods/log"), ("list", "services")]
        {
            let denial = scope.denial(verb, resource).await;
            remedies.extend(denial.map_err(|error| Failure::unavailable(error.to_string()))?);
        }
        if !remedies.is_empty() {
            return Err(Failure::usage(format!(
                "cannot read the pods:\n  {}",
                remedies.join("\n  ")
            )));
        }
        if let Err(problem) = await_restored(&scope, Duration::ZERO).await {
            print_notice(&format!("{problem}; waiting up to {START_TIMEOUT:?}"));
            // The health check decides on faults, and a degraded cluster can be watched.
            let _ = await_restored(&scope, START_TIMEOUT).await;
        }
        Ok(Some(scope))
    }
}

/// Finds and prints the pod of each of `nodes`, and records it in `plan`.
pub(crate) async fn map_pods(
    scope: Option<Scope>,
    plan: &mut Plan,
    nodes: &[NodeSpec],
) -> Result<Option<PodMap>, Failure> {
    let Some((scope, existing)) = scope.zip(plan.cluster.existing.as_mut()) else {
        return Ok(None);
    };
    let map = Box::pin(PodMap::discover(scope, nodes, existing.cluster_id.as_deref())).await;
    let map = map.map_err(Failure::unavailable)?;
    existing.pods = map.brokers.iter().map(|(node, it)| (*node, it.pod.clone())).collect();
    print_notice(&map.to_string());
    Ok(Some(map))
}
