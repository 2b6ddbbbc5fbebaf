//! Checks, injects and verifies the faults on pods.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use cluster::NodeName;
use cluster::deadline::Deadline;
use cluster::kubernetes::{BrokerPod, Budget, KubectlError, Order, Pod, PodMap, Scope};
use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tracing::info;

use super::container::{AgentContainer, DRY_RUN, Session};
use super::image::pull;
use super::recovery::{FaultSite, impairment, unrestored};
use super::safety::{PodFault, check_budgets};
use super::wait::await_pod;
use crate::faults::FaultKind;

const BUDGETS: &str = "poddisruptionbudgets.policy";
/// Time for the kubelet to report that a container has exited.
const STATUS_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for the nodes to pull the image before the run.
const PULL_TIMEOUT: Duration = Duration::from_secs(600);

/// The pods of a run, and the image of its agents.
#[derive(Clone, Debug)]
pub struct PodFaults {
    pub map: PodMap,
    pub image: Option<String>,
}

/// A fault that has had no effect yet.
pub(crate) struct PreparedFault<'a> {
    pub(crate) site: FaultSite,
    scope: &'a Scope,
    broker: &'a BrokerPod,
    pod: Pod,
    order: Option<Order>,
}

pub(crate) enum InjectError {
    /// The fault had no effect.
    Rejected(String),
    Unverified(String),
}

impl PodFaults {
    /// Returns the faults that exist for pods.
    pub fn kinds() -> impl Iterator<Item = FaultKind> {
        FaultKind::all().filter(|kind| PodFault::of(*kind).is_some())
    }

    /// Returns the reason, with its remedy, for each of `kinds` that cannot be injected into every
    /// broker. Changes nothing.
    pub async fn preflight(
        &self,
        kinds: &[FaultKind],
    ) -> Result<BTreeMap<FaultKind, String>, String> {
        let (scope, mut obstacles) = (&self.map.scope, BTreeMap::new());
        if kinds.is_empty() {
            return Ok(obstacles);
        }
        scope.denial("list", BUDGETS).await?.map_or(Ok(()), Err)?;
        let (pods, budgets) = (scope.pods().await?, scope.list(BUDGETS).await?);
        for &kind in kinds {
            if let Err(reason) = Box::pin(self.check(kind, &pods, &budgets)).await {
                obstacles.insert(kind, reason);
            }
        }
        Ok(obstacles)
    }

    async fn check(&self, kind: FaultKind, pods: &[Pod], budgets: &[Budget]) -> Result<(), String> {
        let (scope, fault, mut sample) = (&self.map.scope, fault_of(kind)?, None);
        for node in self.map.brokers.keys() {
            let (broker, pod) = *sample.insert(self.locate(*node, pods)?);
            fault.check(pod, broker)?;
            check_budgets(budgets, &[pod])?;
        }
        if fault == PodFault::Evict {
            scope.denial("create", "pods/eviction").await?.map_or(Ok(()), Err)?;
            for node in self.map.brokers.keys() {
                check_eviction(scope, self.locate(*node, pods)?.1).await?;
            }
            return Ok(());
        }
        let (broker, pod) = sample.ok_or("the cluster has no brokers")?;
        let container = self.container(fault, broker, pod)?;
        let update = scope.denial("update", "pods/ephemeralcontainers").await?;
        let attach = scope.denial("create", "pods/attach").await?;
        match update.into_iter().chain(attach).reduce(|a, b| format!("{a}, and {b}")) {
            Some(remedy) => Err(remedy),
            None => container.dry_run(scope).await,
        }
    }

    /// Runs the image once in every broker's pod if one of `kinds` needs it, so that no fault waits
    /// for a pull.
    pub async fn pull_image(&self, kinds: &[FaultKind]) -> Result<(), String> {
        let needs_agent = |kind: &FaultKind| PodFault::of(*kind) != Some(PodFault::Evict);
        let Some(image) = self.image.as_deref().filter(|_| kinds.iter().any(needs_agent)) else {
            return Ok(());
        };
        info!(target: "nemesis", "waiting up to {PULL_TIMEOUT:?} for the brokers' nodes to pull {image}");
        let (scope, pods) = (&self.map.scope, self.map.scope.pods().await?);
        let brokers = self.map.brokers.keys().filter_map(|node| self.locate(*node, &pods).ok());
        let pulls = brokers.map(|(_, pod)| pull(scope, pod, image, PULL_TIMEOUT));
        try_join_all(pulls).await.map(drop)
    }

    /// Describes each pod of the run that is missing from `pods` or does not serve, by its name.
    pub(crate) fn impaired(&self, pods: &[Pod]) -> BTreeMap<String, String> {
        let names = self.map.brokers.values().map(|it| &it.pod).chain(self.map.others.keys());
        let describe = |name: &String| {
            let pod = pods.iter().find(|pod| pod.name() == name);
            let problem = pod.map_or(Some("was deleted".to_owned()), impairment)?;
            Some((name.clone(), format!("pod {name} {problem}")))
        };
        names.filter_map(describe).collect()
    }

    /// Fails unless the budgets allow faults on all `nodes` at once. With `needs_health`, also fails
    /// if a pod is not ready or has another run's fault. Returns the pods that are already impaired.
    pub(crate) async fn admit(
        &self,
        nodes: &BTreeSet<NodeName>,
        needs_health: bool,
    ) -> Result<Vec<String>, String> {
        let scope = &self.map.scope;
        let (pods, budgets) = tokio::try_join!(scope.pods(), scope.list::<Budget>(BUDGETS))?;
        if let Some(problem) = unrestored(&pods).first().filter(|_| needs_health) {
            return Err(format!("the cluster is not healthy: {problem}"));
        }
        let affected = nodes.iter().filter_map(|node| Some(self.locate(*node, &pods).ok()?.1));
        check_budgets(&budgets, &affected.collect::<Vec<_>>())?;
        Ok(self.impaired(&pods).into_keys().collect())
    }

    /// Checks the pod again, because a rollout may have changed it, and starts an idle agent in it.
    pub(crate) async fn prepare(
        &self,
        kind: FaultKind,
        node: NodeName,
    ) -> Result<PreparedFault<'_>, String> {
        let (scope, fault) = (&self.map.scope, fault_of(kind)?);
        let pods = scope.pods().await?;
        let (broker, pod) = self.locate(node, &pods)?;
        fault.check(pod, broker)?;
        pod.incarnation(&broker.container).ok_or("its container is not running")?;
        let log_dir = broker.log_dirs.first().cloned().unwrap_or_default();
        let order = match fault {
            PodFault::Evict => None,
            PodFault::Kill => Some(Order::Kill { log_dir }),
            PodFault::Pause => Some(Order::Pause { log_dir }),
            PodFault::Partition => Some(Order::Partition { peers: self.peers(pod, &pods) }),
        };
        let agent = match order {
            Some(_) => Some(self.container(fault, broker, pod)?.start(scope).await?),
            None => check_eviction(scope, pod).await.map(|()| None)?,
        };
        let site = FaultSite { name: broker.pod.clone(), agent };
        Ok(PreparedFault { site, scope, broker, pod: pod.clone(), order })
    }

    fn locate<'p>(&self, node: NodeName, pods: &'p [Pod]) -> Result<(&BrokerPod, &'p Pod), String> {
        let broker =
            self.map.brokers.get(&node).ok_or("only the pods of brokers can be targets")?;
        let pod = pods.iter().find(|pod| pod.name() == broker.pod);
        Ok((broker, pod.ok_or_else(|| format!("pod {} does not exist", broker.pod))?))
    }

    fn container<'a>(
        &'a self,
        fault: PodFault,
        broker: &'a BrokerPod,
        pod: &'a Pod,
    ) -> Result<AgentContainer<'a>, &'static str> {
        let image = self.image.as_deref().ok_or("name Highwater's image with --fault-image")?;
        Ok(AgentContainer { pod, target: &broker.container, image, fault })
    }

    /// Returns the addresses of the other selected pods and of their services.
    fn peers(&self, isolated: &Pod, pods: &[Pod]) -> Vec<Ipv4Addr> {
        let others = pods.iter().filter(|pod| pod.name() != isolated.name());
        let services =
            |pod: &Pod| self.map.service_ips.get(pod.name()).cloned().unwrap_or_default();
        let all: BTreeSet<_> =
            others.flat_map(|pod| pod.addresses().chain(services(pod))).collect();
        all.into_iter()
            .filter_map(|ip| if let IpAddr::V4(ip) = ip { Some(ip) } else { None })
            .collect()
    }
}

fn fault_of(kind: FaultKind) -> Result<PodFault, &'static str> {
    PodFault::of(kind).ok_or("pods support kill, stop, pause and partition; use --hooks for others")
}

/// Fails if the API server would not evict `pod`. A webhook may answer a real eviction with a later
/// restart, but must have no side effects in a dry run.
async fn check_eviction(scope: &Scope, pod: &Pod) -> Result<(), String> {
    send_eviction(scope, pod, DRY_RUN).await.map_err(|error| {
        format!(
            "a dry run of the eviction of {} failed ({error}); if a webhook such as Strimzi's \
             Drain Cleaner denies evictions, use `kill`, or a hook that deletes the pod",
            pod.name()
        )
    })
}

async fn send_eviction(scope: &Scope, pod: &Pod, query: &str) -> Result<(), KubectlError> {
    let eviction = json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": { "name": pod.name() },
        // A delayed request must not evict the pod's successor.
        "deleteOptions": { "preconditions": { "uid": pod.metadata.uid } },
    });
    scope.send("create", &format!("{}/eviction{query}", pod.name()), &eviction).await
}

impl PreparedFault<'_> {
    /// Injects and verifies the fault. Returns the evidence, and the session if one holds the fault.
    pub(crate) async fn inject(&self) -> Result<(Value, Option<Session>), InjectError> {
        use InjectError::{Rejected, Unverified};
        let (name, mut evidence) = (&self.site.name, json!({ "pod": self.site.name }));
        let Some((agent, order)) = self.site.agent.as_ref().zip(self.order.as_ref()) else {
            return self.evict().await.map(|()| (evidence, None));
        };
        let mut session = Session::open(self.scope, name, agent, order).map_err(Rejected)?;
        let report = session.report().await;
        if !matches!(order, Order::Kill { .. }) {
            evidence["agent"] = report.and_then(|report| report).map_err(Unverified)?;
            return Ok((evidence, Some(session)));
        }
        // The stream can end with the broker's container, before it has delivered the report.
        if let Ok(report) = &report {
            evidence["agent"] = report.clone().map_err(Unverified)?;
        }
        let exited = self.await_exit(STATUS_TIMEOUT).await;
        exited.map_err(|reason| Unverified(report.err().unwrap_or(reason)))?;
        Ok((evidence, None))
    }

    /// Ends the idle agent, which would otherwise fail the health check while it awaits an order.
    pub(crate) async fn dismiss(&self) {
        let Some(agent) = &self.site.agent else { return };
        let (pod, agent) = (format!("pod/{}", self.site.name), format!("--container={agent}"));
        let mut attach = self.scope.command(&["attach", "--stdin", "--quiet", &pod, &agent]);
        if let Ok(kubectl) = attach.spawn() {
            // This closes the agent's input. If it fails, the agent exits by itself.
            let _ = Deadline::for_attempt(STATUS_TIMEOUT).run(kubectl.wait_with_output()).await;
        }
    }

    async fn evict(&self) -> Result<(), InjectError> {
        let sent = send_eviction(self.scope, &self.pod, "").await;
        if let Err(KubectlError::Rejected(reason)) = sent {
            // A webhook may have scheduled a restart before the request was rejected.
            let pod = self.scope.pod(&self.site.name).await;
            if pod.is_ok_and(|pod| pod.is_none_or(|it| it.pending_restart().is_none())) {
                return Err(InjectError::Rejected(reason));
            }
            return Err(InjectError::Unverified(reason));
        }
        let grace = Duration::from_secs(self.pod.spec.termination_grace_period_seconds.into());
        let exited = self.await_exit(grace + STATUS_TIMEOUT).await;
        exited.map_err(|reason| InjectError::Unverified(sent.err().map_or(reason, String::from)))
    }

    async fn await_exit(&self, timeout: Duration) -> Result<(), String> {
        let container = &self.broker.container;
        let has_exited = |pod: Option<Pod>| {
            if pod.unwrap_or_default().incarnation(container) == self.pod.incarnation(container) {
                return Err(format!("container {container} has not exited"));
            }
            Ok(())
        };
        await_pod(self.scope, &self.site.name, timeout, has_exited).await
    }
}
