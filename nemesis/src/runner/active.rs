//! The faults that have been injected and not healed.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use history::fault::{FaultTargets, FaultValue};

use super::progress::summary;
use crate::fault::Fault;
use crate::faults::FaultKind;

/// The currently active faults, shared with observers. Each has its request and its summary.
#[derive(Debug, Default)]
pub struct ActiveFaults(Mutex<BTreeMap<u64, (String, String)>>);

impl ActiveFaults {
    /// Returns a short description of each fault, oldest first.
    pub fn list(&self) -> Vec<String> {
        self.lock().values().map(|(request, _)| request.clone()).collect()
    }

    /// Like [`Self::list`], with resolved nodes in place of selectors.
    pub fn summaries(&self) -> Vec<String> {
        self.lock().values().map(|(_, summary)| summary.clone()).collect()
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, (String, String)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct ActiveFault {
    pub(super) kind: FaultKind,
    pub(super) text: String,
    pub(super) fault: Box<dyn Fault>,
}

impl ActiveFault {
    /// Describes the fault on the nodes that its next heal covers.
    pub(super) fn summary(&mut self) -> String {
        let mut targets = self.fault.targets();
        if let Some(nodes) = self.fault.injected().filter(|nodes| !nodes.is_empty()) {
            targets.nodes = Some(FaultTargets::names(&*nodes));
        }
        summary(self.kind, &targets)
    }

    /// Returns the fields that identify this fault in its heal events.
    pub(super) fn heal_fields(&self) -> FaultValue {
        let heals = Some(self.kind.spec().effects.to_vec());
        FaultValue { of: Some(self.text.clone()), heals, ..FaultValue::default() }
    }
}
