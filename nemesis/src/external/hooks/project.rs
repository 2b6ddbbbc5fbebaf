//! Injects and heals the faults of a Docker Compose project, through the journal of hooks.

use std::error::Error;
use std::sync::{Arc, Mutex, PoisonError};

use cluster::compose::Project;
use cluster::{BackendError, Status};
use history::fault::Evidence;
use serde_json::{Value, json};

use super::injection::Injection;
use super::journal::{Journal, Pending};
use crate::faults::FaultKind;

/// The faults that a project can have.
pub const PROJECT_FAULTS: [FaultKind; 3] =
    [FaultKind::KILL, FaultKind::PAUSE, FaultKind::PARTITION];

pub(super) struct ProjectFaults {
    pub(super) project: Arc<Project>,
}

type Applied = Result<Value, Box<dyn Error + Send + Sync>>;

impl ProjectFaults {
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
            let is_verified = project.block(peer.name, node).await;
            if is_verified.is_err() {
                journal().healed(number)?;
            }
            return Ok(json!({ "passes": if is_verified? { "no" } else { "no-network" } }));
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
        let status = self.project.status_at(pending.injection.node.name, site).await?;
        Ok(matches!(status, Some(Status::Exited { .. })))
    }

    pub(super) async fn heal(&self, pending: &Pending) -> Applied {
        let Pending { injection, container, in_flight_since, .. } = pending;
        let node = injection.node.name;
        match (&injection.peer, container) {
            (Some(peer), _) if self.project.unblock(peer.name, node).await? => {
                Ok(json!({ "passes": "yes" }))
            }
            // The filters have ended with the process that held them.
            (Some(_), _) => Ok(json!({ "filters": "removed" })),
            (None, Some(site)) => {
                self.project.restore(node, site, in_flight_since.is_some()).await?;
                Ok(json!({ "running": true }))
            }
            (None, None) => Err("the journal names no container".into()),
        }
    }
}
