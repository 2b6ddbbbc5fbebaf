//! Checks each metadata value as a single-writer register: a broker that has applied all
//! acknowledged writes must return the last of them, or the value of an indeterminate write.

use std::collections::BTreeSet;

use history::observation::{Metadata, Observed, WriteOutcome};

use super::series::{Series, Violation};
use crate::checks::findings::Findings;
use crate::verdict::anomaly::AnomalyKind;

/// The values that a read may return.
struct Register<'a> {
    /// The possible results of the acknowledged requests.
    current: BTreeSet<&'a Metadata>,
    /// Values of indeterminate requests, which may take effect at any time.
    indeterminate: BTreeSet<&'a Metadata>,
    /// Values that cancelling a reassignment may restore.
    rollback: BTreeSet<&'a Metadata>,
    /// True after an indeterminate cancellation, which may still undo any later reassignment.
    cancel_pending: bool,
}

impl<'a> Register<'a> {
    fn new(initial: &'a Metadata) -> Self {
        Self {
            current: [initial].into(),
            indeterminate: BTreeSet::new(),
            rollback: [initial].into(),
            cancel_pending: false,
        }
    }

    fn write(&mut self, value: &'a Metadata, outcome: WriteOutcome) {
        if outcome == WriteOutcome::Fail {
            return;
        }
        self.rollback.extend(&self.current);
        if self.cancel_pending {
            self.indeterminate.extend(&self.rollback);
        }
        if outcome == WriteOutcome::Ok {
            self.current = [value].into();
        } else {
            self.indeterminate.insert(value);
        }
    }

    fn cancel(&mut self, outcome: WriteOutcome) {
        match outcome {
            WriteOutcome::Ok if self.indeterminate.is_empty() => {
                self.current.clone_from(&self.rollback);
            }
            // Accept both the current and the rolled-back replicas. A successful request may have
            // cancelled a delayed reassignment that followed the current one. A failed request may
            // have taken effect: brokers retry forwarded requests, and the retry then returns
            // NO_REASSIGNMENT_IN_PROGRESS.
            WriteOutcome::Ok | WriteOutcome::Fail => self.current.extend(&self.rollback),
            WriteOutcome::Info => {
                self.cancel_pending = true;
                self.indeterminate.extend(&self.rollback);
            }
        }
    }

    fn allowed(&self) -> impl Iterator<Item = &'a Metadata> {
        self.current.union(&self.indeterminate).copied()
    }
}

pub(super) fn check(series: &Series<'_>, anomaly: AnomalyKind, findings: &mut Findings) {
    let mut register = Register::new(&Metadata::Absent);
    let mut changed_ns = 0;
    for event in &series.events {
        match event.value {
            Observed::Initial(value) => register = Register::new(value),
            Observed::Write { value, outcome } => register.write(value, *outcome),
            Observed::Cancel(outcome) => register.cancel(*outcome),
            Observed::NotReassigning {} => register.rollback.clone_from(&register.current),
            Observed::Read { broker, as_of_ns, value } => {
                if *as_of_ns < changed_ns {
                    series.inconclusive(&format!("{broker} may have stale metadata"), findings);
                } else if register.allowed().any(|allowed| allowed == value) {
                    series.pass(findings);
                } else {
                    let expected: Vec<_> = register.allowed().map(ToString::to_string).collect();
                    let text = format!(
                        "{broker} returned {value} after applying a later metadata write; \
                         expected {}",
                        expected.join(" or ")
                    );
                    series.fail(Violation { anomaly, index: event.index, text }, findings);
                }
                continue;
            }
            _ => continue,
        }
        changed_ns = event.time_ns;
    }
    series.require_final_read(findings);
}
