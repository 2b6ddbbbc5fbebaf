//! Makes the verdict unknown if faults were injected but no successful write started before the
//! last one ended. Such a run does not test fault tolerance.

use history::History;

use super::checker::{Checker, Scope};
use crate::class::Class;
use crate::findings::Findings;
use crate::horizon::last_fault;
use crate::ledger::Ledger;

pub(crate) const NAME: &str = "exposure";

pub(super) const CHECKER: Checker = Checker {
    name: NAME,
    anomalies: &[],
    scope: Scope::Ledger(check),
    is_gray_box: false,
    requires: None,
};

fn check(ledger: &Ledger, history: &History, findings: &mut Findings) {
    if let Some(fault) = last_fault(history)
        && ledger.acknowledged > 0
        && ledger.exposed_to_faults + ledger.exposed_unacknowledged == 0
    {
        findings.unknown(
            Class::Safety,
            format!(
                "every acknowledged write was sent after the last fault (index {}); write records \
             before or during the faults",
                fault.index
            ),
        );
    }
}
