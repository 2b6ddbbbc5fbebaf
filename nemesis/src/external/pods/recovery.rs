//! Waits for faults to end. A fault on a pod ends by itself, so a heal only reads the pod's status.

use std::time::Duration;

use cluster::deadline::Deadline;
use cluster::kubernetes::{Pod, Scope};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tracing::warn;

use super::container::{Session, is_agent};
use super::safety::PodFault;
use super::wait::{POLL_INTERVAL, await_pod};
use crate::faults::FaultKind;

/// Covers an agent that gets its order at the last moment, and then no heartbeat.
const EXIT_TIMEOUT: Duration = Duration::from_secs(90);
/// The kubelet delays the restart of a container that has often exited by up to five minutes.
pub const READY_TIMEOUT: Duration = Duration::from_secs(600);

/// The place of a fault, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FaultSite {
    pub(super) name: String,
    /// The agent's container. An eviction has none.
    pub(super) agent: Option<String>,
}

impl FaultSite {
    /// Ends the fault if this process holds its `session`, and waits until it is gone.
    pub(crate) async fn heal(
        &self,
        scope: &Scope,
        kind: FaultKind,
        mut session: Option<Session>,
    ) -> Result<Value, String> {
        let (name, mut evidence) = (&self.name, json!({ "pod": self.name }));
        if let Some(session) = &mut session
            && !session.release().await
        {
            warn!(target: "nemesis", "the {kind} of {name} ended early, with its container or stream");
            evidence["ended_early"] = true.into();
        }
        if let Some(agent) = &self.agent {
            let has_exited = |pod: Option<Pod>| match pod.unwrap_or_default().state(agent) {
                state if state.running.is_some() => Err(format!("{agent} is still running")),
                state => Ok(state.terminated.map(|it| it.exit_code)),
            };
            let exit_code = await_pod(scope, name, EXIT_TIMEOUT, has_exited).await?;
            evidence["agent_exit_code"] = json!(exit_code);
        }
        if PodFault::of(kind).is_some_and(PodFault::restarts) {
            let is_ready = |pod: Option<Pod>| {
                impairment(&pod.unwrap_or_default()).map_or(Ok(()), |it| Err(format!("it {it}")))
            };
            await_pod(scope, name, READY_TIMEOUT, is_ready).await?;
        }
        Ok(evidence)
    }
}

/// Describes a pod that does not serve, or soon will not.
pub(super) fn impairment(pod: &Pod) -> Option<String> {
    if !pod.is_ready() {
        return Some("is not ready".to_owned());
    }
    pod.pending_restart().map(|annotation| format!("awaits a restart ({annotation})"))
}

/// Describes each pod that has a running agent, of any run, is not ready, or awaits a restart.
pub fn unrestored(pods: &[Pod]) -> Vec<String> {
    let describe = |pod: &Pod| {
        let mut names = pod.spec.ephemeral_containers.iter().map(|container| &container.name);
        match names.find(|it| is_agent(it) && pod.state(it).running.is_some()) {
            Some(agent) => Some(format!("{agent} is running in pod {}", pod.name())),
            None => impairment(pod).map(|problem| format!("pod {} {problem}", pod.name())),
        }
    };
    pods.iter().filter_map(describe).collect()
}

/// Waits until no pod of `scope` is [`unrestored`].
pub async fn await_restored(scope: &Scope, timeout: Duration) -> Result<(), String> {
    let deadline = Deadline::for_attempt(timeout);
    while let Some(problem) = unrestored(&scope.pods().await?).pop() {
        if deadline.expiry().is_some() {
            return Err(problem);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ready_pod_with_a_pending_restart_is_not_restored() {
        for (value, expected) in [("true", 1), ("false", 0)] {
            let pod = json!({
                "metadata": { "annotations": { "strimzi.io/manual-rolling-update": value } },
                "status": { "conditions": [{ "type": "Ready", "status": "True" }] },
            });
            assert_eq!(unrestored(&[serde_json::from_value(pod).unwrap()]).len(), expected);
        }
    }
}
