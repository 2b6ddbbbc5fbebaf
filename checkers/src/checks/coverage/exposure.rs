//! Makes the verdict unknown if faults were requested, but none was verified or no successful write
//! started before the last verified one ended. Such a run does not test fault tolerance.

use history::History;

use crate::checks::checker::{Checker, Scope};
use crate::checks::findings::Findings;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::ledger::Ledger;
use crate::verdict::names::EXPOSURE;
use crate::verdict::sentence::{GapKind, Sentence};

pub(crate) const CHECKER: Checker = Checker {
    name: EXPOSURE,
    anomalies: &[],
    scope: Scope::Ledger(check),
    is_gray_box: false,
    requires: None,
    input: None,
    listed: &[],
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
            let problem =
                result.problems.values().next().map_or("no reason was recorded", String::as_str);
            Sentence::new(format!("no requested fault took effect; the last attempt, {name}"))
                .at(result.at.index)
                .then(format!(", was {}: {problem}", result.outcome))
                .of_kind(GapKind::NoFault)
        }
        Some(index)
            if ledger.acknowledged > 0
                && ledger.exposed_to_faults + ledger.exposed_unacknowledged == 0 =>
        {
            Sentence::new("every acknowledged write was sent after the last fault")
                .at(index)
                .then("; write records before or during the faults")
        }
        Some(_) => return,
    };
    findings.unknown_due_to(GapOrigin::Test, Class::Safety, reason);
}
