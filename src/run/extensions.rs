//! The parts of a run that a library user supplies as code, and that a plan cannot store.

use std::fmt;

use checkers::CustomChecker;
use workloads::Workload;

#[derive(Clone, Default)]
pub(crate) struct Extensions {
    pub(crate) workloads: Vec<&'static dyn Workload>,
    pub(crate) checkers: Vec<&'static dyn CustomChecker>,
}

impl fmt::Debug for Extensions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.workloads.iter().map(|workload| workload.name()))
            .entries(self.checkers.iter().map(|checker| checker.name()))
            .finish()
    }
}
