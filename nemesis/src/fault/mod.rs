//! What a fault is. Each implements [`Fault`], and describes itself with a [`spec::FaultSpec`].

pub(crate) mod args;
pub(crate) mod form;
pub(crate) mod outcome;
pub(crate) mod spec;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::network::Cut;
use cluster::probe::Placement;
use cluster::{Cluster, NodeName};
use history::Record;
use history::fault::FaultTargets;

use crate::fault::outcome::Outcome;

/// A fault instance that is injected once and later healed.
#[async_trait]
pub(crate) trait Fault: Send {
    /// Describes the fault's targets for the history.
    fn targets(&self) -> FaultTargets;

    /// Injects the fault and remembers the affected targets for healing.
    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome;

    /// Waits for the work that [`Fault::inject`] left running in the background. Cancel safe.
    async fn completion(&mut self) {}

    /// Reverts only the changes made by [`Fault::inject`].
    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome;

    /// Returns the nodes that [`Fault::heal`] will heal, or `None` if the fault cannot be healed
    /// per node.
    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        None
    }

    /// Returns the links that the fault blocks, if it is a network partition.
    fn cuts(&self) -> Option<&BTreeSet<Cut>> {
        None
    }

    /// Passes the runner's context to a fault that needs it. Called once, before `inject`.
    fn configure(&mut self, _context: &Context) {}
}

/// The runner's recorder and settings.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) recorder: Arc<dyn Record>,
    /// Time allowed for a restarted node to rejoin its ISRs.
    pub(crate) recovery_timeout: Duration,
    /// Time allowed for an injection to take effect, if the caller cannot continue without it.
    pub(crate) step_timeout: Option<Duration>,
    /// The placement of added partitions.
    pub(crate) placement: Placement,
}
