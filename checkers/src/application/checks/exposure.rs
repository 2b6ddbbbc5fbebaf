//! Makes the verdict unknown if the faults mostly met an idle application.

use crate::application::model::observations::Observations;
use crate::checks::findings::Findings;
use crate::measure::risky_states::risky_states;
use crate::verdict::application_ledger::ApplicationLedger;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::names::APPLICATION_EXPOSURE;
use crate::verdict::sentence::Sentence;

pub(super) fn check(seen: &Observations<'_>, ledger: &ApplicationLedger, findings: &mut Findings) {
    let (met, all) = (ledger.incidents_while_working, ledger.incidents);
    // Histories without a `started` event do not show the work before the first fault.
    let idle = (seen.has_started && 3 * met < all).then(|| {
        format!(
            "only {met} of {all} episodes met a working application; leave more time between the \
             faults, or omit the fault options"
        )
    });
    match unexposed(seen).or_else(|| missed_aims(seen).or(idle).map(Sentence::new)) {
        Some(reason) => {
            findings.inconclusive_due_to(
                GapOrigin::Test,
                APPLICATION_EXPOSURE,
                Class::Safety,
                reason,
            );
        }
        None if all > 0 => findings.passed(APPLICATION_EXPOSURE, Class::Safety),
        None => {}
    }
}

/// A steered run must reach at least half of its aims. It cannot be all of them: an application
/// with acks=0 gets no response to lose, and one without a group commits nothing.
fn missed_aims(seen: &Observations<'_>) -> Option<String> {
    if seen.aims.is_empty() {
        return None;
    }
    let all = risky_states(seen.history);
    let missed: Vec<&str> =
        all.iter().filter(|(_, it)| !it.reached).map(|(name, _)| &**name).collect();
    (2 * missed.len() > all.len()).then(|| {
        format!(
            "the run reached only {} of {} risky states, and not {}; each waits for the application \
             to work again, so raise --time-limit",
            all.len() - missed.len(),
            all.len(),
            missed.join(", ")
        )
    })
}

/// Returns why the run does not test the application under faults, if it had any.
fn unexposed(seen: &Observations<'_>) -> Option<Sentence> {
    let last_fault = seen.history.all_faults().last_verified()?;
    let mut records = seen.records.iter();
    let first = records.find(|it| it.acknowledged_offset().is_some() || it.reports > 0)?;
    (first.started.index > last_fault).then(|| {
        Sentence::new("the application got its first record after the last fault").at(last_fault)
    })
}
