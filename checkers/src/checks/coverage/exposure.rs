//! Makes the verdict unknown if faults were requested, but none was verified or no successful write
//! started before the last verified one ended. Such a run does not test fault tolerance.

use history::History;

use crate::checks::checker::{Checker, Scope};
use crate::checks::findings::Findings;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::ledger::Ledger;
use crate::verdict::names::{EXPOSURE, NO_FAULT};

pub(crate) const CHECKER: Checker = Checker {
    name: EXPOSURE,
    anomalies: &[],
    scope: Scope::Ledger(check),
    is_gray_box: false,
    requires: None,
    input: None,
};

fn check(ledger: &Ledger, history: &History, findings: &mut Findings) {
    let all = history.all_faults();
    let reason = match history.faults().last_verified() {
        // The application's checker requires exposure to its own faults.
        None if all.last_verified().is_some() => return,
        None => {
            let mut results = all.attempts.iter().rev();
            let last = results.find_map(|fault| Some((&fault.name, fault.injection.as_ref()?)));
            let Some((name, result)) = last else { return };
            format!(
                "{NO_FAULT}; the last attempt, {name} (index {}), was {}: {}",
                result.at.index,
                result.outcome,
                result.problems.values().next().map_or("no reason was recorded", String::as_str)
            )
        }
        Some(index)
            if ledger.acknowledged > 0
                && ledger.exposed_to_faults + ledger.exposed_unacknowledged == 0 =>
        {
            format!(
                "every acknowledged write was sent after the last fault (index {index}); write \
                 records before or during the faults"
            )
        }
        Some(_) => return,
    };
    findings.unknown_due_to(GapOrigin::Test, Class::Safety, reason);
}
