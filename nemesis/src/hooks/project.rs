//! Injects and heals the faults of a Docker Compose project, through the journal of hooks.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cluster::compose::{BlockedLink, Project};
use cluster::{BackendError, Status};
use history::fault::Evidence;
use serde_json::{Value, json};

use super::injection::Injection;
use super::journal::{Journal, Pending};
use crate::catalog::FaultKind;

/// The faults that a project can have.
pub const PROJECT_FAULTS: [FaultKind; 3] =
    [FaultKind::KILL, FaultKind::PAUSE, FaultKind::PARTITION];

/// A project, and its blocked links by journal entry.
pub(super) struct ProjectFaults {
    pub(super) project: Arc<Project>,
    links: Mutex<BTreeMap<u64, BlockedLink>>,
}

type Applied = Result<Value, Box<dyn Error + Send + Sync>>;

impl ProjectFaults {
    pub(super) fn new(project: Arc<Project>) -> Self {
        Self { project, links: Mutex::default() }
    }

    fn links(&self) -> MutexGuard<'_, BTreeMap<u64, BlockedLink>> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the evidence. After an error the fault stays in the journal, unless it had no effect.
    pub(super) async fn inject(&self, journal: &Mutex<Journal>, injection: &Injection) -> Applied {
        let journal = || journal.lock().unwrap_or_else(PoisonError::into_inner);
        let (project, node) = (&self.project, injection.node.name);
        if !PROJECT_FAULTS.contains(&injection.fault) {
            return Err(format!("a project cannot have {}", injection.fault).into());
        }
        let site = project.site(node)?;
        if let Some(peer) = &injection.peer {
            let number = journal().injecting_into(injection, site)?;
            let link = project.block(number, peer.name, node).await;
            if link.is_err() {
                journal().healed(number)?;
            }
            let link = link?;
            let passes = if link.is_verified { "no" } else { "no-network" };
            self.links().insert(number, link);
            return Ok(json!({ "passes": passes }));
        }
        project.require_running(node).await?;
        let number = journal().injecting_into(injection, site)?;
        journal().started(number)?;
        let evidence = if injection.fault == FaultKind::KILL {
            json!(Evidence::exited(project.kill(node).await?))
        } else {
            project.pause(node).await?;
            json!({ "paused": true })
        };
        journal().completed(number)?;
        Ok(evidence)
    }

    /// Returns true if the container of `pending` has been removed after its run.
    pub(super) async fn is_gone(&self, pending: &Pending) -> bool {
        let Some(site) = pending.container.as_ref().filter(|_| !self.project.is_under_test())
        else {
            return false;
        };
        matches!(self.project.status_at(pending.injection.node.name, site).await, Ok(None))
    }

    /// Returns true if the container that `pending` killed or paused is down.
    pub(super) async fn has_exited(&self, pending: &Pending) -> Result<bool, BackendError> {
        let (Some(site), None) = (&pending.container, &pending.injection.peer) else {
            return Ok(false);
        };
        let node = pending.injection.node.name;
        let status = self.project.status_at(node, site).await?;
        if matches!(status, Some(Status::Running { .. })) {
            // Its restart policy may have started it.
            self.project.follow_address(node, site).await?;
        }
        Ok(matches!(status, Some(Status::Exited { .. })))
    }

    pub(super) async fn heal(&self, pending: &Pending) -> Applied {
        let Pending { number, injection, container, in_flight_since, .. } = pending;
        let (node, link) = (injection.node.name, self.links().remove(number));
        match (&injection.peer, link, container) {
            (Some(peer), Some(link), _) => {
                self.project.unblock(link, peer.name, node).await?;
                Ok(json!({ "passes": "yes" }))
            }
            // The filters have ended with the process that held them.
            (Some(_), None, _) => Ok(json!({ "filters": "removed" })),
            (None, _, Some(site)) => {
                let found = self.project.restore(node, site, in_flight_since.is_some()).await?;
                // The start would otherwise hide a crash.
                if let Status::Exited { code } = found
                    && injection.fault != FaultKind::KILL
                {
                    self.project.report_exit(node, code);
                }
                Ok(json!({ "running": true }))
            }
            (None, _, None) => Err("the journal names no container".into()),
        }
    }
}
