//! Heals every fault and restarts every node, at the end of an episode or a run.

use cluster::NodeName;
use history::fault::FaultEvent;
use tracing::warn;

use super::NemesisRunner;
use crate::fault::outcome::Outcome;
use crate::fault::spec::HealFallback;

/// The result of the final heal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HealReport {
    /// Heal failures.
    pub problems: Vec<String>,
}

impl NemesisRunner {
    /// Restarts nodes that exited unexpectedly.
    async fn ensure_running(&self, report: &mut HealReport) {
        for node in self.cluster.nodes() {
            match self.start_if_down(node.name).await {
                Ok(None) => {}
                Ok(Some(found)) => {
                    warn!(target: "nemesis", "{} was started again: {found}", node.name);
                }
                Err(error) => report.problems.push(error),
            }
        }
        for node in self.auxiliary() {
            if let Err(error) = self.cluster.restore_auxiliary(node).await {
                report.problems.push(error.to_string());
            }
        }
    }

    /// Starts `node` unless it runs. Records and returns the state in which it was found, from which
    /// the checkers decide whether a fault had stopped it.
    pub(crate) async fn start_if_down(&self, node: NodeName) -> Result<Option<String>, String> {
        let crash = self.cluster.start_or_resume(node).await.map_err(|error| error.to_string())?;
        let Some(crash) = crash else { return Ok(None) };
        self.record(FaultEvent::Crashed(crash.clone()));
        Ok(Some(crash.found))
    }

    /// Unblocks every link, and returns the problems.
    async fn restore_links(&self) -> Vec<String> {
        match self.cluster.network().reset().await {
            Ok(links) => links
                .iter()
                .filter(|link| link.holds() == Some(false))
                .map(|link| format!("{}: the link is still blocked after the heal", link.link))
                .collect(),
            Err(error) => vec![error.to_string()],
        }
    }

    /// Repeats the parts of [`Self::heal_all`] that do not depend on the system under test: unblocking
    /// the links, and starting the nodes' processes. A problem that it returns is therefore the rig's.
    /// So is a fault on an existing cluster that is not healed: the rig cannot see why its node is down.
    pub async fn restore(&self) -> Vec<String> {
        if let Some(hooks) = &self.hooks {
            return Box::pin(hooks.problems()).await;
        }
        let mut problems = self.restore_links().await;
        for node in self.cluster.nodes() {
            problems.extend(self.start_if_down(node.name).await.err());
        }
        problems
    }

    /// Heals all active faults, newest first, then restores every link and starts any node that is
    /// down. Finally applies the fallback of each fault whose heal failed, now or earlier.
    pub async fn heal_all(&self) -> HealReport {
        let mut report = HealReport::default();
        let newest = || self.open.borrow().keys().next_back().copied();
        while let Some(id) = newest() {
            self.heal(id).await;
        }
        report.problems.extend(self.restore_links().await);
        self.ensure_running(&mut report).await;
        let is_healthy = report.problems.is_empty();
        for (id, mut open) in self.failed.take() {
            // The backend cannot see a hook's fault, so a healthy cluster proves nothing.
            let fallback = if self.hooks.is_some() {
                HealFallback::Retry
            } else {
                open.kind.spec().heal_fallback
            };
            let outcome = match fallback {
                HealFallback::Retry => open.fault.heal(&self.cluster).await,
                HealFallback::AcceptIfHealthy if is_healthy => Outcome::of_healthy_cluster(),
                HealFallback::AcceptIfHealthy | HealFallback::Nothing => {
                    report.problems.push(format!("{} could not be healed", open.text));
                    continue;
                }
            };
            let (name, fields) = (open.kind.spec().heal_name, open.heal_fields());
            self.note_outcome(name, id, &outcome, &fields, &open.summary());
            let problems = outcome.problems.iter();
            report.problems.extend(problems.map(|(target, why)| format!("{target}: {why}")));
            // Check the nodes again: a fault that was active until now, such as a full disk, may
            // have crashed one since the last check.
            self.ensure_running(&mut report).await;
        }
        for problem in &report.problems {
            warn!(target: "nemesis", "heal: {problem}");
        }
        report
    }
}
