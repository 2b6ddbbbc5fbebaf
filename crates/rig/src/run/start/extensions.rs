//! The parts of a run that a plan cannot store: a library user's code, and an existing cluster.

use std::fmt;
use std::sync::Arc;

use checkers::CustomChecker;
use cluster::kubernetes::PodMap;
use workloads::Workload;

use crate::run::existing::attachment::Attachment;
use crate::run::existing::hooks::HookSource;

#[derive(Clone, Default)]
pub struct Extensions {
    pub workloads: Vec<&'static dyn Workload>,
    pub checkers: Vec<&'static dyn CustomChecker>,
    pub attachment: Option<Arc<Attachment>>,
    pub hooks: Option<HookSource>,
    /// The pods whose logs are collected.
    pub pods: Option<PodMap>,
}

impl fmt::Debug for Extensions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.workloads.iter().map(|workload| workload.name()))
            .entries(self.checkers.iter().map(|checker| checker.name()))
            .finish()
    }
}
