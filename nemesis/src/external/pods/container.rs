//! The rig's side of an agent: its ephemeral container, and the stream that renews its lease.

use std::time::Duration;

use cluster::deadline::Deadline;
use cluster::kubernetes::{
    AGENT_ARGUMENT, ContainerState, LEASE, Order, Pod, Report, Scope, error_line,
};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Child;
use tokio::task::JoinSet;

use super::ephemeral::{add_container, container_manifest};
use super::image::{PULL_PREFIX, pull, require_runnable};
use super::safety::PodFault;
use super::wait::await_pod;

pub(super) const DRY_RUN: &str = "?dryRun=All";
const NAME_PREFIX: &str = "highwater-";
/// Bounds the age of the health check at the injection. A slower image pull serves the next attempt.
const START_TIMEOUT: Duration = Duration::from_secs(20);
const REPORT_TIMEOUT: Duration = Duration::from_secs(20);
const HEARTBEATS_PER_LEASE: u32 = 15;

/// An ephemeral container for one fault.
pub(super) struct AgentContainer<'a> {
    pub(super) pod: &'a Pod,
    /// The broker's container.
    pub(super) target: &'a str,
    pub(super) image: &'a str,
    pub(super) fault: PodFault,
}

/// Returns the remedy if `denial`, a message of the API server, is from Pod Security.
fn pod_security_remedy(denial: &str, namespace: &str) -> Option<String> {
    let (_, policy) = denial.split_once("violates PodSecurity")?;
    let level = if policy.starts_with(" \"baseline") { "baseline" } else { "restricted" };
    Some(format!(
        "Pod Security forbids the capabilities of its ephemeral container; run `kubectl label \
         --overwrite namespace {namespace} pod-security.kubernetes.io/enforce=privileged`. That \
         lifts the policy for every pod in the namespace, so restore `enforce={level}` after the \
         test"
    ))
}

impl AgentContainer<'_> {
    /// Returns an unused name. Ephemeral containers are never removed from a pod.
    fn name(&self) -> String {
        let containers = self.pod.spec.ephemeral_containers.iter();
        let number = containers.filter(|it| !it.name.starts_with(PULL_PREFIX)).count();
        format!("{NAME_PREFIX}{:?}-{number}", self.fault).to_lowercase()
    }

    fn manifest(&self) -> Value {
        let (target, capabilities) = match self.fault {
            PodFault::Partition => (None, &["NET_ADMIN"][..]),
            // `DAC_OVERRIDE` lists the open files of another user's process.
            _ => (Some(self.target), &["SYS_PTRACE", "DAC_OVERRIDE"][..]),
        };
        let mut manifest =
            container_manifest(&self.name(), self.image, AGENT_ARGUMENT, capabilities);
        manifest["targetContainerName"] = json!(target);
        manifest["stdin"] = true.into();
        manifest["stdinOnce"] = true.into();
        manifest
    }

    /// Checks that the admission controllers accept the container, without adding it.
    pub(super) async fn dry_run(&self, scope: &Scope) -> Result<(), String> {
        add_container(scope, self.pod, self.manifest(), DRY_RUN).await.map_err(|error| {
            pod_security_remedy(&error.to_string(), &scope.namespace)
                .unwrap_or_else(|| format!("its ephemeral container is not admitted: {error}"))
        })
    }

    /// Starts an idle agent, and returns the name of its container.
    pub(super) async fn start(&self, scope: &Scope) -> Result<String, String> {
        let not_running = |state: ContainerState| {
            let reason = state.waiting.or(state.terminated).unwrap_or_default().reason;
            format!("the agent does not start ({reason}); see the events of the pod")
        };
        // Each retry would otherwise leave another container that cannot start.
        let earlier = self.pod.spec.ephemeral_containers.iter();
        for agent in earlier.filter(|it| it.image == self.image && is_agent(&it.name)) {
            let state = self.pod.state(&agent.name);
            if state.waiting.is_some()
                || state.terminated.as_ref().is_some_and(|it| it.reason == "StartError")
            {
                return Err(not_running(state));
            }
        }
        // A pod that was recreated during the run may be on another node.
        require_runnable(self.pod, self.image)?;
        pull(scope, self.pod, self.image, START_TIMEOUT).await?;
        add_container(scope, self.pod, self.manifest(), "").await?;
        let name = self.name();
        let is_running = |pod: Option<Pod>| {
            let state = pod.unwrap_or_default().state(&name);
            if state.running.is_some() { Ok(()) } else { Err(not_running(state)) }
        };
        await_pod(scope, self.pod.name(), START_TIMEOUT, is_running).await?;
        Ok(name)
    }
}

/// Returns true if `container` is the name of an agent, of any run.
pub(super) fn is_agent(container: &str) -> bool {
    container.starts_with(NAME_PREFIX) && !container.starts_with(PULL_PREFIX)
}

/// A `kubectl attach` to an agent. The fault ends when this is released or dropped.
pub(crate) struct Session {
    kubectl: Child,
    heartbeats: JoinSet<()>,
}

impl Session {
    pub(super) fn open(
        scope: &Scope,
        pod: &str,
        agent: &str,
        order: &Order,
    ) -> Result<Self, String> {
        let (pod, agent) = (format!("pod/{pod}"), format!("--container={agent}"));
        let kubectl = scope.command(&["attach", "--stdin", "--quiet", &pod, &agent]).spawn();
        let mut kubectl = kubectl.map_err(|error| format!("cannot start kubectl: {error}"))?;
        let mut input = kubectl.stdin.take().ok_or("kubectl has no input")?;
        let (mut line, mut heartbeats) = (format!("{}\n", json!(order)), JoinSet::new());
        heartbeats.spawn(async move {
            while input.write_all(line.as_bytes()).await.is_ok() {
                "\n".clone_into(&mut line);
                tokio::time::sleep(LEASE / HEARTBEATS_PER_LEASE).await;
            }
        });
        Ok(Self { kubectl, heartbeats })
    }

    /// Reads the agent's report. Fails if there is none.
    pub(super) async fn report(&mut self) -> Result<Report, String> {
        let Child { stdout: Some(stdout), stderr: Some(stderr), .. } = &mut self.kubectl else {
            return Err("kubectl has no output".to_owned());
        };
        let reading = async {
            let mut lines = BufReader::new(stdout).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                if let Ok(report) = serde_json::from_str(&line) {
                    return Ok(report);
                }
            }
            let mut error = Vec::new();
            let _ = stderr.read_to_end(&mut error).await;
            Err(format!("kubectl attach: {}", error_line(&error)))
        };
        let report = Deadline::for_attempt(REPORT_TIMEOUT).run(reading).await;
        report.map_err(|_| format!("the agent did not respond within {REPORT_TIMEOUT:?}"))?
    }

    /// Closes the agent's input. Returns false if the stream had already ended.
    pub(super) async fn release(&mut self) -> bool {
        let was_open = matches!(self.kubectl.try_wait(), Ok(None));
        self.heartbeats.shutdown().await;
        was_open
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pod_security_remedy_names_the_level_to_restore() {
        for level in ["baseline", "restricted"] {
            let denial = format!(r#"pods "k" is forbidden: violates PodSecurity "{level}:latest""#);
            let remedy = pod_security_remedy(&denial, "kafka").unwrap();
            assert!(remedy.contains(&format!("restore `enforce={level}`")), "{remedy}");
        }
        assert_eq!(pod_security_remedy("denied by a webhook", "kafka"), None);
    }
}
